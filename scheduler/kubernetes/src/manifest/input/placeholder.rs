//! Finds placeholders that the user forgot to replace, such as `${TAG}` in a template.

use serde_json::Value;

use crate::manifest::lists::items;

/// How placeholders start and end in templates for envsubst, Helm and Azure Pipelines, and in handwritten ones.
const FORMS: [(&str, &str); 5] = [("${", "}"), ("{{", "}}"), ("#{", "}"), ("$(", ")"), ("<", ">")];

/// A placeholder in the JSON of a manifest.
#[derive(Debug, PartialEq)]
pub struct Placeholder<'a> {
    /// The placeholder itself, such as `${TAG}`.
    pub text: &'a str,
    /// The name of its field, such as `image`.
    pub field: &'a str,
}

/// Finds the first placeholder in a text.
pub fn find_in_text(text: &str) -> Option<&str> {
    let mut earliest_start = text.len();
    let mut placeholder = None;
    for (opening, closing) in FORMS {
        let Some(start) = text.find(opening) else {
            continue;
        };
        let Some(distance_to_closing) = text[start..].find(closing) else {
            continue;
        };
        if start < earliest_start {
            let end = start + distance_to_closing + closing.len();
            earliest_start = start;
            placeholder = Some(&text[start..end]);
        }
    }
    placeholder
}

/// Finds a placeholder in a manifest's names and images. In other fields, such as `command`, the text may be a shell
/// variable.
pub fn find_in_json(json: &Value) -> Option<Placeholder<'_>> {
    // The manifest as a whole has no field name.
    find_in_field("", json)
}

/// Searches a field's value, including all lists and objects inside it.
fn find_in_field<'a>(field: &'a str, value: &'a Value) -> Option<Placeholder<'a>> {
    if field == "annotations" {
        // Annotations may contain the templates of other programs.
        return None;
    }
    if let Some(text) = value.as_str() {
        let is_name_or_image = field.to_lowercase().contains("name") || field == "image";
        if !is_name_or_image {
            return None;
        }
        let placeholder_text = find_in_text(text)?;
        return Some(Placeholder { text: placeholder_text, field });
    }
    // If the value is a list, its items count as values of the same field. Any other value has no items.
    for item in items(value) {
        if let Some(placeholder) = find_in_field(field, item) {
            return Some(placeholder);
        }
    }
    let inner_fields = value.as_object()?;
    for (inner_field, inner_value) in inner_fields {
        if let Some(placeholder) = find_in_field(inner_field, inner_value) {
            return Some(placeholder);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_placeholder_is_found_where_it_does_harm() {
        let job = json!({"spec": [{"args": ["echo ${HOME}"], "env": [{"name": "A", "value": "${A}"}], "image": "k6:${TAG}"}]});
        let expected = Placeholder { text: "${TAG}", field: "image" };
        assert_eq!(find_in_json(&job), Some(expected));
        let shell = json!({"command": ["sh", "-c", "k6 run ${SCRIPT}"]});
        assert_eq!(find_in_json(&shell), None);
    }

    #[test]
    fn placeholders_have_many_forms() {
        for (text, placeholder) in [
            ("shop", None),
            ("a-${NAME}-b", Some("${NAME}")),
            ("{{ .Name }}", Some("{{ .Name }}")),
            ("a:{{ .Values.tag }}-${B}", Some("{{ .Values.tag }}")),
            ("#{Tag}#", Some("#{Tag}")),
            ("$(Build.BuildId)", Some("$(Build.BuildId)")),
            ("<custom-image>", Some("<custom-image>")),
            ("a < b", None),
        ] {
            assert_eq!(find_in_text(text), placeholder, "{text}");
        }
    }
}
