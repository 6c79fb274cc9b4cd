//! The names of scripts. The Job or the runners of a script are named after it, and so are its results.

use std::collections::BTreeSet;
use std::path::Path;

use crate::{Error, check};

/// Kubernetes allows 63 characters. This leaves room for the suffixes that it adds to a Job's name to name the pods.
const MAX_NAME_LEN: usize = 40;

/// The name of each script. If two would be the same, all names include the directory: `pay-index` for `pay/index.js`.
pub fn script_names(scripts: &[&Path]) -> Result<Vec<String>, Error> {
    let mut names: Vec<String> = scripts
        .iter()
        .map(|script| name_of_script(script))
        .collect();
    if has_duplicates(&names) {
        names = scripts
            .iter()
            .map(|script| name_with_directory(script))
            .collect();
    }
    check(
        !has_duplicates(&names),
        "two of the scripts have the same name: rename one of them",
    )?;
    Ok(names)
}

/// A name that Kubernetes accepts, made from the file's name: `load/Check Out.js` becomes `check-out`.
pub fn name_of_script(script: &Path) -> String {
    valid_name(&script.file_stem().unwrap_or_default().to_string_lossy())
}

/// Like [`name_of_script`], but includes the directory: `load/pay/index.js` becomes `pay-index`.
fn name_with_directory(script: &Path) -> String {
    let directory = script
        .parent()
        .and_then(Path::file_name)
        .unwrap_or_default();
    let stem = script.file_stem().unwrap_or_default();
    let short_path = Path::new(directory).join(stem);
    valid_name(&short_path.to_string_lossy())
}

/// Changes a text into a name that Kubernetes accepts. Falls back to `k6` if there are no letters or digits to keep.
fn valid_name(text: &str) -> String {
    let name: String = text
        .to_lowercase()
        .chars()
        .take(MAX_NAME_LEN)
        .map(|char| if char.is_ascii_alphanumeric() { char } else { '-' })
        .collect();
    let trimmed = name.trim_matches('-');
    if trimmed.is_empty() { "k6".to_owned() } else { trimmed.to_owned() }
}

fn has_duplicates(names: &[String]) -> bool {
    let different_names: BTreeSet<_> = names.iter().collect();
    different_names.len() < names.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_script_has_a_name_of_its_own() {
        for (scripts, expected) in [
            (vec!["a/Check Out.js"], Some(vec!["check-out"])),
            (vec!["_.js"], Some(vec!["k6"])),
            (vec!["load_test.ts", "b.js"], Some(vec!["load-test", "b"])),
            (vec!["pay/index.js", "search/index.js"], Some(vec!["pay-index", "search-index"])),
            (vec!["a.js", "a.ts"], None),
        ] {
            let paths: Vec<&Path> = scripts.iter().map(Path::new).collect();
            let names = script_names(&paths).ok();
            let expected = expected.map(|names| names.into_iter().map(str::to_owned).collect());
            assert_eq!(names, expected, "{scripts:?}");
        }
    }
}
