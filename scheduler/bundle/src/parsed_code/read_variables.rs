//! Finds the environment variables that a script reads, from all of its modules.

use std::collections::BTreeMap;

use crate::parsed_code::module::{Module, helpers_of};

/// Most shells have these, and a field with such a name is usually something else, such as a shop's language.
const UNRELATED_FIELDS: [&str; 4] = ["LANG", "SHELL", "TERM", "TZ"];

/// Whether a variable makes a difference to a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Certain,
    Possible,
}

/// The variables that a script with these modules may read.
pub fn variables_of(modules: &[Module]) -> BTreeMap<String, Effect> {
    let is_handed_on = modules.iter().any(|module| module.env_names.is_handed_on);
    let has_other_use = modules.iter().any(|module| module.env_names.has_other_use);
    let helpers = helpers_of(modules);
    let mut variables = BTreeMap::new();
    for module in modules {
        let names = &module.env_names;
        for name in names.certain.iter().chain(module.calls.variables(&helpers)) {
            variables.insert(name.clone(), Effect::Certain);
        }
        if is_handed_on {
            // Any object may then be a copy of `__ENV`, or hold its defaults.
            for name in names.fields.iter().filter(|name| looks_like_variable(name)) {
                variables.insert(name.clone(), Effect::Certain);
            }
        }
        if is_handed_on || has_other_use {
            for name in &names.possible {
                variables.entry(name.clone()).or_insert(Effect::Possible);
            }
        }
    }
    // Each shell sets `_` to its last command, and many libraries have such a field.
    variables.remove("_");
    variables
}

fn looks_like_variable(field: &str) -> bool {
    let is_upper_case = field.contains(char::is_uppercase) && !field.contains(char::is_lowercase);
    is_upper_case && !UNRELATED_FIELDS.contains(&field)
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;
    use std::path::Path;

    use oxc_span::SourceType;

    use super::*;
    use crate::parsed_code::env_helpers::Helpers;

    /// The variables that a script certainly reads. It may import `./config.ts`.
    fn certain_variables(config: &str, script: &str) -> String {
        let modules =
            [("/load/config.ts", config), ("/load/main.ts", script)].map(|(file, code)| {
                Module::new(
                    Path::new(file),
                    SourceType::ts(),
                    code,
                    &HashMap::new(),
                    &Helpers::default(),
                )
            });
        assert!(!modules.iter().any(|module| module.has_syntax_error), "{config} {script}");
        let mut variables = variables_of(&modules);
        variables.retain(|_name, effect| *effect == Effect::Certain);
        variables.into_keys().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_literal_that_a_helper_uses_as_a_key_is_a_variable() {
        for code in [
            "const env = (name, fallback) => __ENV[name] ?? fallback; env('A', 'B')",
            "env(`A`); function env(name: string) { return (__ENV as any)?.[name as string] }",
            "const env = function (fallback, name = 'C') { return __ENV[name] }; env('B', 'A')",
            "const all = __ENV; const env = (name) => all[name]; env('A')",
            "const env = (n) => __ENV[n]; const int = (d, n) => Number(env(n)) || d; int('B', 'A')",
            "const config = { get(name) { return __ENV[name] } }; config.get('A'); config.set('B')",
            "class Config { static get = (name) => __ENV[name] }; Config.get('A')",
            "class C { get(n) { return __ENV[n] } int(n) { return +this.get(n) } }; new C().int('A')",
            "(() => { function e(t) { return __ENV[t] } e('A') })(); (() => { const e = log; e('B') })()",
            "const env = (name) => __ENV[name] ?? env(name); env('A')",
        ] {
            assert_eq!(certain_variables("", code), "A", "{code}");
        }
    }

    #[test]
    fn a_helper_may_be_in_another_module() {
        for (export, script) in [
            ("export const get = env", "import { get as read } from './config.ts'; read('A')"),
            (
                "export function int(n) { env(n) }",
                "import * as c from './config.ts'; c.int('A')",
            ),
            ("export { env as get }", "import { get } from './config.ts'; get('A')"),
            (
                "export default env",
                "import a from './config.ts'; import b from './b.ts'; a('A'); b('B')",
            ),
            ("export default function (n) { env(n) }", "import a from './config.ts'; a('A')"),
            (
                "export default env",
                "export { default as get } from './config.ts'; import { get } from './main.ts'; get('A')",
            ),
            ("module.exports = { env }", "const { env: a } = require('./config.ts'); a('A')"),
            ("module.exports = env", "const a = require('./config.ts'); a('A')"),
            ("exports.get = env", "var c = require('./config.ts'); (0, c.get)('A')"),
            ("export { env }; env('A')", "function env(name) { log(name) }; env('B')"),
        ] {
            let config = format!("const env = (name) => __ENV[name]; {export}");
            assert_eq!(certain_variables(&config, script), "A", "{export}; {script}");
        }
    }

    #[test]
    fn a_field_in_upper_case_is_a_variable_once_env_is_handed_on() {
        for (config, script) in [
            ("", "const env = __ENV; env.A; env.b; env.Cd; env._; log('E')"),
            ("", "const config = { A: 1000, ...__ENV }; config[name]"),
            ("", "Object.assign({}, __ENV)?.['A']"),
            ("", "const read = ({ A = 1 }) => A; read(__ENV)"),
            ("", "let A; ({ A } = __ENV)"),
            ("", "const { ...rest } = __ENV; rest.A"),
            ("", "for (const name in __ENV) config[name] = __ENV[name]; config.A"),
            ("", "globalThis.__ENV.A; limits.B"),
            ("", "const env = globalThis.__ENV; env.A"),
            ("", "const env = typeof __ENV == 'object' ? __ENV : {}; env.A"),
            ("", "const env = (isK6 && __ENV) || {}; env.A"),
            ("export default { ...__ENV }", "import c from './config.ts'; const { A } = c"),
            ("", "log(__ENV); __ENV.A; process.env.B; globalThis.process?.env?.C"),
            ("", "log(__ENV); const { B = __ENV.A } = process.env"),
            ("", "const env = __ENV; env.A; shop.LANG; shop.SHELL; shop.TERM; shop.TZ"),
        ] {
            assert_eq!(certain_variables(config, script), "A", "{config} {script}");
        }
        assert_eq!(certain_variables("", "log(__ENV); __ENV.TZ; __ENV._"), "TZ");
    }

    #[test]
    fn a_field_is_no_variable_if_env_stays_where_it_is() {
        for code in [
            "",
            "__ENV[name]",
            "typeof __ENV",
            "name in __ENV",
            "__ENV && 1",
            "__ENV == null ? 1 : 2",
            "__ENV ? 1 : 2",
            "if (typeof __ENV !== 'undefined' && __ENV) {}",
            "isK6 && globalThis.__ENV && 1",
            "const {} = __ENV",
        ] {
            let script = format!("const limits = {{ A: 1 }}; limits.A; {code}");
            assert_eq!(certain_variables("", &script), "", "{code}");
        }
    }

    #[test]
    fn any_other_literal_is_only_a_guess() {
        for code in [
            "const env = (name) => __ENV['SHOP_' + name]; env('A')",
            "const env = (name) => __ENV[name.toLowerCase()]; env('A')",
            "function env(name) { name = `SHOP_${name}`; return __ENV[name] }; env('A')",
            "function set(name, value) { __ENV[name] = value }; set('A', 'B')",
            "const get = (name) => settings[name]; get('A'); log(__ENV)",
            "const env = (name) => __ENV[name]; function f(env) { env('A') }; env(...list, 'B')",
            "function env(name) { return list.map((name) => __ENV[name]) }; env('A')",
            "const name = 'A'; __ENV[name]",
            "import secrets from 'k6/secrets'; const c = { get: (n) => __ENV[n] }; secrets.get('A')",
        ] {
            assert_eq!(certain_variables("", code), "", "{code}");
        }
    }
}
