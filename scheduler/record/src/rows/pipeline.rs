//! The commit and the build that a test ran for.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const COMMIT_DIGITS: usize = 8;
/// As many as a 64-bit number has.
const MAX_BUILD_DIGITS: usize = 20;

/// The pipeline that started tminus.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Pipeline {
    /// The commit that the pipeline runs for.
    pub commit: Option<String>,
    /// The URL of the pipeline's build.
    #[serde(rename = "pipeline")]
    pub address: Option<String>,
}

impl Pipeline {
    /// The build's address, if a page may link to it. Another scheme, such as `javascript:`, could run code.
    pub fn link(&self) -> Option<&str> {
        let is_web =
            |address: &&str| address.starts_with("https://") || address.starts_with("http://");
        self.address.as_deref().filter(is_web)
    }

    /// The number at the end of the build's link, where each known build server has it.
    pub fn build_number(&self) -> Option<&str> {
        let link = self.link()?.trim_end_matches('/');
        let (_start, end) = link.rsplit_once(['/', '='])?;
        let has_only_digits = end.bytes().all(|byte| byte.is_ascii_digit());
        let has_usual_length = (1..=MAX_BUILD_DIGITS).contains(&end.len());
        (has_only_digits && has_usual_length).then_some(end)
    }

    /// As many digits of the commit as people read.
    pub fn short_commit(&self) -> Option<String> {
        Some(self.commit.as_ref()?.chars().take(COMMIT_DIGITS).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_builds_number_is_the_end_of_its_link() {
        for (address, number) in [
            ("http://ci/job/load-2/4711/", Some("4711")),
            ("https://github.com/shop/shop/actions/runs/12345678901", Some("12345678901")),
            ("https://ci/My%20Shop/_build/results?buildId=7", Some("7")),
            ("https://ci/job/load-2/", None),
            ("https://ci/results?buildId=", None),
            ("https://ci/<b>7", None),
            ("https://ci/123456789012345678901", None),
            ("http://10.0.0.1:8080/", None),
            ("javascript:a=7", None),
        ] {
            let pipeline = Pipeline { commit: None, address: Some(address.to_owned()) };
            assert_eq!(pipeline.build_number(), number, "{address}");
        }
    }
}
