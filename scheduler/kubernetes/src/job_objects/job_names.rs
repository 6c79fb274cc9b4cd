//! The names of Jobs, which `tminus run` may have to change.
//!
//! `tminus run` creates Indexed Jobs. Kubernetes gives each of their pods a host name such as `load-5`, made of the
//! Job's name and the pod's index. A host name has no dots and at most 63 characters. The name in the user's manifest
//! may break these rules, because they do not apply to other Jobs.

use ring::digest::{SHA256, digest};

const MAX_HOST_NAME_LEN: usize = 63;
/// A name that is too long is cut to this length. This leaves room for a hash, such as `-4f2a1c`, and for a pod's
/// index, up to `-99999`.
const KEPT_LENGTH: usize = 50;
/// Kubernetes limits the `parallelism` of an Indexed Job to this number.
const MAX_RUNNERS: usize = 100_000;

/// Reads `NAME`, or the forms that kubectl accepts and prints, such as `job/NAME` and `job.batch/NAME`.
pub fn parse_job_name(text: &str) -> Result<String, &'static str> {
    let Some((kind, name)) = text.trim().split_once('/') else {
        return Ok(text.trim().to_owned());
    };
    let resource = kind.split('.').next().unwrap_or_default().to_lowercase();
    let is_one_name = !name.is_empty() && !name.contains('/');
    if is_one_name && (resource == "job" || resource == "jobs") {
        Ok(name.to_owned())
    } else {
        Err("name one Job, as NAME or job.batch/NAME")
    }
}

/// The name that `tminus run` gives a Job.
///
/// `name`: the name in the manifest.
pub fn name_of_run(name: &str, runners: usize) -> String {
    let without_dots = name.replace('.', "-");
    let last_index = runners.saturating_sub(1);
    let longest_host_name = format!("{without_dots}-{last_index}");
    if longest_host_name.len() <= MAX_HOST_NAME_LEN {
        without_dots
    } else {
        shorten(&without_dots)
    }
}

/// All names that a Job may have in the cluster. Commands such as `tminus status` use them to find it.
///
/// `name`: the name in the manifest.
pub fn possible_names(name: &str) -> Vec<String> {
    let mut names = vec![name.to_owned()];
    // Whether the name was shortened depends on the number of runners, which is unknown here. Try both extremes.
    for runners in [1, MAX_RUNNERS] {
        let candidate = name_of_run(name, runners);
        if !names.contains(&candidate) {
            names.push(candidate);
        }
    }
    names
}

/// `nightly-load-test-of-the-checkout-…-zone1` becomes `nightly-load-test-of-the-checkout-service-in-the-s-4f2a1c`.
fn shorten(name: &str) -> String {
    let start: String = name.chars().take(KEPT_LENGTH).collect();
    let start = start.trim_end_matches('-');
    // The hash distinguishes long names that begin alike.
    let hash = digest(&SHA256, name.as_bytes());
    let bytes = hash.as_ref();
    format!("{start}-{:02x}{:02x}{:02x}", bytes[0], bytes[1], bytes[2])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_leaves_room_for_the_number_of_a_pod() {
        for (length, runners, stays_as_it_is) in [
            (20, 1000, true),
            (61, 10, true),
            (61, 11, false),
            (62, 1, false),
            (100, 1, false),
        ] {
            let name = "a".repeat(length);
            let changed = name_of_run(&name, runners);
            assert_eq!(changed == name, stays_as_it_is, "{length} {runners}");
            if !stays_as_it_is {
                // There is room for `-99999`.
                assert!(changed.len() <= 57, "{changed}");
            }
        }
        let long = "nightly-load-test-of-the-checkout-service-in-the-staging-zone";
        let first = format!("{long}-1");
        let second = format!("{long}-2");
        assert_ne!(name_of_run(&first, 1), name_of_run(&second, 1));
        assert!(name_of_run(&first, 1).starts_with("nightly-load-test-of-the-checkout-service"));
    }

    #[test]
    fn a_job_can_be_named_as_kubectl_does() {
        for text in ["a.b", "job/a.b", "jobs/a.b", "job.batch/a.b", "Job.v1.batch/a.b\r\n"] {
            assert_eq!(parse_job_name(text).as_deref(), Ok("a.b"), "{text}");
        }
        for text in ["pod/a", "cronjob.batch/a", "job/", "configmap/a\njob.batch/b", "job/a\njob/b"]
        {
            assert!(parse_job_name(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_job_is_found_by_the_name_in_its_manifest() {
        let long = "a.".repeat(31) + "a";
        for name in ["load", "load.test", &long] {
            for runners in [1, 6, 1000] {
                let name_of_job = name_of_run(name, runners);
                assert!(possible_names(name).contains(&name_of_job), "{name} {runners}");
            }
        }
        assert_eq!(possible_names("load"), ["load"]);
    }
}
