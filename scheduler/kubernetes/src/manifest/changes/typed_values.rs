//! Moves the values of `-e NAME=VALUE` from a container into the Job's Secret, and likewise those of flags such as
//! `--out KIND=SETTINGS` that have a login.
//!
//! They stay flags of k6, because a variable such as `HTTPS_PROXY` would mean more in k6's environment. So
//! `--env=NAME=VALUE` becomes `--env=NAME=$(TMINUS_VALUE_0)`, which the kubelet fills in from the Secret. It does not
//! expand what it has filled in, so the Secret's texts need no escaping.

use std::collections::BTreeMap;
use std::ffi::OsString;

use bundle::may_be_secret;
use program::K6Command;
use program::guessed_k6::read_command;
use program::k6_command::ADDED_FLAGS;
use program::secret_names::{is_name_of_secret, may_be_name_of_secret};
use serde_json::{Value, json};

use super::variables::{POD_NAME, PREFIX_OF_OPTIONS, env_flags, escape};
use crate::JobOptions;
use crate::manifest::lists::{insert, items_mut};

pub type SecretData = BTreeMap<String, Vec<u8>>;

/// How the names of these variables begin. Each is also a key in the Secret.
pub const PREFIX_OF_VALUES: &str = "TMINUS_VALUE_";

/// k6's flags whose value is `KIND=SETTINGS`, and may have the login for a service.
const FLAGS_FOR_SERVICES: [&str; 4] = ["log-output", "out", "secret-source", "traces-output"];
/// The kinds that name only files, whose paths may have an `@`.
const KINDS_FOR_FILES: [&str; 4] = ["csv", "file", "json", "web-dashboard"];

/// The value of one of k6's flags, whose part after the first `=` goes into the Secret.
#[derive(Clone)]
pub struct TypedValue {
    /// The long name, such as `env`.
    flag: String,
    /// Such as `NAME=VALUE`.
    text: String,
}

impl TypedValue {
    pub fn all_in(k6: &K6Command) -> Vec<Self> {
        k6.flags()
            .filter(|(flag, text)| is_for_secret(flag, text))
            .map(|(flag, text)| Self { flag: flag.to_owned(), text: text.to_owned() })
            .collect()
    }

    /// Those that the user adds to a manifest's commands, before or after `--`.
    pub fn all_in_options(options: &JobOptions) -> Vec<Self> {
        let mut words = vec!["k6".to_owned(), "run".to_owned()];
        words.extend(env_flags(options));
        words.extend_from_slice(&options.k6);
        Self::all_in(&read_command(words.into_iter().map(OsString::from).collect()))
    }

    /// `-e`, or a flag such as `--out`.
    pub fn option(&self) -> String {
        if self.flag == "env" {
            "-e".to_owned()
        } else {
            format!("--{}", self.flag)
        }
    }

    /// How a message can name it, such as `-e PASSWORD`. `None` if it does not look like a secret.
    pub fn name_if_confidential(&self) -> Option<String> {
        if self.flag == "env" {
            let (name, value) = self.text.split_once('=')?;
            may_be_secret(name, value).then(|| format!("-e {name}"))
        } else {
            let mut settings = self.text.split([',', '&', '?']);
            (self.flag == "secret-source" || settings.any(may_be_login)).then(|| self.option())
        }
    }
}

/// `setting`: such as `influxdb=http://me:abc@db` or `header.Authorization=abc`.
fn may_be_login(setting: &str) -> bool {
    let has_password = setting
        .split_once('@')
        .is_some_and(|(login, _host)| login.contains(':'));
    has_password || setting.rsplit('=').skip(1).any(may_be_name_of_secret)
}

fn is_for_secret(flag: &str, text: &str) -> bool {
    let Some((name, value)) = text.split_once('=') else {
        return false;
    };
    if FLAGS_FOR_SERVICES.contains(&flag) {
        name == "mock" || (!KINDS_FOR_FILES.contains(&name) && has_login_or_header(value))
    } else {
        flag == "env" && !value.is_empty()
    }
}

/// `settings`: such as `http://me:abc@db`, `http://loki,header.Authorization=abc` or `user=me,password=abc`.
fn has_login_or_header(settings: &str) -> bool {
    let is_confidential = |before_value: &str| {
        let name = before_value.rsplit([',', '&', '?']).next();
        name.is_some_and(|name| name.to_lowercase().contains("header") || is_name_of_secret(name))
    };
    // What follows the last `=` is no name.
    settings.contains('@') || settings.rsplit('=').skip(1).any(is_confidential)
}

/// Adds the values to `data`, which is that of the Secret with the name `secret`.
pub fn hide_typed_values(
    container: &mut Value,
    typed_values: &[TypedValue],
    secret: &str,
    data: &mut SecretData,
) {
    let mut keys = Vec::new();
    for field in ["command", "args"] {
        for word in items_mut(container, field) {
            let text = word.as_str().unwrap_or_default();
            if let Some((flag_and_name, value)) = split_before_value(text, typed_values) {
                *word = json!(flag_and_name.to_owned() + &hide(value, data, &mut keys));
            }
        }
    }
    for variable in items_mut(container, "env") {
        let text = variable["value"].as_str().unwrap_or_default();
        if variable["name"] == ADDED_FLAGS && has_typed_value(text, typed_values) {
            // A value with a `"` cannot be filled into JSON, so the Secret gets the whole list.
            variable["value"] = json!(hide(text, data, &mut keys));
        } else if let Some(option) = passed_option_with_pod_name(variable, secret, data) {
            let value = hide(&escape(&option), data, &mut keys);
            *variable = json!({"name": variable["name"], "value": value});
        }
    }
    if !keys.is_empty() {
        // A variable can refer only to earlier ones.
        let variables = keys
            .iter()
            .map(|key| variable_from_secret(key, secret, key));
        insert(&mut container["env"], 0, variables);
    }
}

pub fn variable_from_secret(name: &str, secret: &str, key: &str) -> Value {
    json!({"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": key}}})
}

/// The value of a variable such as `K6_OUT` that the container takes from the Secret, if it has [`POD_NAME`].
fn passed_option_with_pod_name(
    variable: &Value,
    secret: &str,
    data: &SecretData,
) -> Option<String> {
    let name = variable["name"].as_str()?;
    let value = String::from_utf8_lossy(data.get(name)?);
    let is_passed = *variable == variable_from_secret(name, secret, name);
    let is_option = name.starts_with(PREFIX_OF_OPTIONS);
    (is_passed && is_option && value.contains(POD_NAME)).then(|| value.into_owned())
}

/// Splits `--env=A=1` into `--env=A=` and `1`, and likewise `-eA=1` and `A=1`. `None` if the user has not typed `A=1`.
fn split_before_value<'a>(
    word: &'a str,
    typed_values: &[TypedValue],
) -> Option<(&'a str, &'a str)> {
    // One value may end with another, so the longest match counts.
    let flag = typed_values
        .iter()
        .filter_map(|typed| word.strip_suffix(&escape(&typed.text)))
        .filter(|flag| flag.is_empty() || flag.starts_with('-'))
        .min_by_key(|flag| flag.len())?;
    let (_name, value) = word[flag.len()..].split_once('=')?;
    Some(word.split_at(word.len() - value.len()))
}

fn has_typed_value(flags_as_json: &str, typed_values: &[TypedValue]) -> bool {
    let words: Vec<String> = serde_json::from_str(flags_as_json).unwrap_or_default();
    words
        .iter()
        .any(|word| split_before_value(word, typed_values).is_some())
}

/// Adds a text to the Secret's `data`, and its keys to `keys`. Returns what the kubelet expands to the same text.
fn hide(escaped_text: &str, data: &mut SecretData, keys: &mut Vec<String>) -> String {
    let mut references = Vec::new();
    // The pod's name must stay outside the Secret, or the kubelet would not fill it in.
    for part in escaped_text.split(POD_NAME) {
        let key = format!("{PREFIX_OF_VALUES}{}", data.len());
        data.insert(key.clone(), part.replace("$$", "$").into_bytes());
        references.push(format!("$({key})"));
        keys.push(key);
    }
    references.join(POD_NAME)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The changed container, and the Secret's texts.
    fn hidden(mut container: Value, typed_variables: &[&str]) -> (Value, Vec<String>) {
        let typed_values: Vec<_> = typed_variables
            .iter()
            .map(|text| TypedValue { flag: "env".to_owned(), text: (*text).to_owned() })
            .collect();
        let mut data = SecretData::new();
        hide_typed_values(&mut container, &typed_values, "s", &mut data);
        let texts = data
            .into_values()
            .map(|text| String::from_utf8(text).unwrap());
        (container, texts.collect())
    }

    #[test]
    fn a_flag_for_a_service_is_hidden_if_it_has_a_login_a_header_or_secrets() {
        for (flag, text, expected) in [
            ("env", "A=1", true),
            ("env", "A=", false),
            ("tag", "mail=me@shop", false),
            ("out", "influxdb=http://me:a,b=c@db:8086/k6", true),
            ("out", "influxdb=http://db:8086/k6?precision=s", false),
            ("out", "xk6-influxdb=http://db/k6?org=a&token=abc", true),
            ("out", "xk6-kafka=password=abc,user=me", true),
            ("out", "xk6-kafka=brokers=a:9092,topic=token", false),
            ("out", "json=/samples/build@2.json", false),
            ("out", "cloud", false),
            ("secret-source", "mock=a=b", true),
            ("secret-source", "file=keys.txt", false),
            ("secret-source", "url=urlTemplate=https://vault/{key}", false),
            ("secret-source", "url=config=a.json,headers.X-Vault=abc", true),
            ("log-output", "loki=http://loki/push,header.X-Scope-OrgID=shop", true),
            ("log-output", "loki=http://header-logs/push,label.team=shop", false),
            ("log-output", "file=k6.log,level=debug", false),
            ("traces-output", "otel=http://tempo,header.Authorization=Basic YQ==", true),
            ("traces-output", "otel=http://tempo,proto=http", false),
        ] {
            assert_eq!(is_for_secret(flag, text), expected, "{flag} {text}");
        }
    }

    #[test]
    fn only_a_login_is_too_confidential_for_a_job() {
        for (text, expected) in [
            ("loki=http://me:abc@loki/push", true),
            ("loki=http://loki/push,header.Authorization=Basic YQ==", true),
            ("loki=http://loki/push?token=abc", true),
            ("loki=http://loki/push,header.X-Scope-OrgID=shipping", false),
            ("loki=http://loki/push,label.job=shop@main", false),
        ] {
            let value = TypedValue { flag: "log-output".to_owned(), text: text.to_owned() };
            assert_eq!(value.name_if_confidential().is_some(), expected, "{text}");
        }
    }

    #[test]
    fn an_argument_keeps_all_but_its_value() {
        let typed = ["A=1", "B=x,A=1", "C=\"\\$$\n$(A)", "D=$$(HOSTNAME).json"];
        for (word, expected, texts) in [
            ("--env=A=1", "--env=A=$(TMINUS_VALUE_0)", &["1"][..]),
            ("-qeA=1", "-qeA=$(TMINUS_VALUE_0)", &["1"]),
            ("B=x,A=1", "B=$(TMINUS_VALUE_0)", &["x,A=1"]),
            ("--env=B=x,A=1", "--env=B=$(TMINUS_VALUE_0)", &["x,A=1"]),
            (typed[2], "C=$(TMINUS_VALUE_0)", &["\"\\$$\n$(A)"]),
            (typed[3], "D=$(TMINUS_VALUE_0)$(HOSTNAME)$(TMINUS_VALUE_1)", &["$", ".json"]),
            ("--env=A=2", "--env=A=2", &[]),
            ("k6 run a.js -e A=1", "k6 run a.js -e A=1", &[]),
        ] {
            let (container, in_secret) = hidden(json!({"args": [escape(word)]}), &typed);
            assert_eq!(container["args"], json!([expected]));
            assert_eq!(in_secret, texts, "{word}");
        }
    }

    #[test]
    fn only_an_option_of_k6_gets_the_pods_name_in_a_passed_value() {
        let value = "json=$(HOSTNAME).json";
        let mut data: SecretData = ["K6_OUT", "PASSWORD"]
            .map(|name| (name.to_owned(), value.into()))
            .into();
        let passed = |name| variable_from_secret(name, "s", name);
        let mut container = json!({"env": [passed("K6_OUT"), passed("PASSWORD")]});
        hide_typed_values(&mut container, &[], "s", &mut data);

        let out =
            json!({"name": "K6_OUT", "value": "$(TMINUS_VALUE_2)$(HOSTNAME)$(TMINUS_VALUE_3)"});
        assert_eq!(
            container["env"],
            json!([passed("TMINUS_VALUE_2"), passed("TMINUS_VALUE_3"), out, passed("PASSWORD")])
        );
        assert_eq!(data["TMINUS_VALUE_2"], b"json=");
        assert_eq!(data["TMINUS_VALUE_3"], b".json");
    }

    #[test]
    fn the_flags_for_a_shell_are_hidden_as_a_whole() {
        let flags = json!(["-e", "A=\"$\n", "--vus=2"]).to_string();
        let container = json!({"env": [{"name": ADDED_FLAGS, "value": escape(&flags)}]});
        assert_eq!(hidden(container.clone(), &["B=1"]).0, container);

        let (changed, in_secret) = hidden(container, &["A=\"$\n"]);
        let from_secret = variable_from_secret("TMINUS_VALUE_0", "s", "TMINUS_VALUE_0");
        let reference = json!({"name": ADDED_FLAGS, "value": "$(TMINUS_VALUE_0)"});
        assert_eq!(changed["env"], json!([from_secret, reference]));
        assert_eq!(in_secret, [flags]);
    }
}
