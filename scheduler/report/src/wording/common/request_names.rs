//! Shortens the names of requests for people: `GET /orders` says as much as `GET https://shop/orders` if all requests
//! go to that host. Takes the secrets out of other names.

use program::url_text::name_without_secrets;
use protocol::error_message::{without_body, without_random_words};

/// The name of a check for the verdict and for Markdown, which people pass on.
pub fn public_name(name: &str) -> String {
    without_random_words(&without_body(&name_without_secrets(name)))
}

/// The same for a metric or a threshold, whose tags may name a check, a group or a URL.
pub fn public_metric(text: &str) -> String {
    match text.rsplit_once('}') {
        Some((with_tags, rest)) => format!("{}}}{rest}", name_without_secrets(with_tags)),
        None => text.to_owned(),
    }
}

/// The scheme and the host of all names that have one, such as `https://shop:8443`. None if they differ.
pub fn shared_origin<'a>(names: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let mut origins = names.into_iter().filter_map(origin);
    let first = origins.next()?;
    origins
        .all(|other| other == first)
        .then(|| first.to_owned())
}

/// Removes the origin from a name, or from a text that begins with one. A URL without a path becomes `/`.
pub fn without_origin(text: &str, shared: Option<&str>) -> String {
    let Some(own) = origin(text).filter(|own| Some(*own) == shared) else {
        return text.to_owned();
    };
    let (before, after) = text.split_once(own).unwrap_or((text, ""));
    let slash = if after.starts_with('/') { "" } else { "/" };
    format!("{before}{slash}{after}")
}

fn origin(text: &str) -> Option<&str> {
    let url = text.split(' ').find(|word| word.contains("://"))?;
    let start_of_host = url.find("://")? + "://".len();
    let host = url[start_of_host..].split(['/', '?', '#']).next()?;
    // In `GET http://shop: status 500`, the colon belongs to the sentence.
    Some(&url[..start_of_host + host.trim_end_matches(':').len()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_origin_that_all_requests_share_is_left_out() {
        for (names, expected) in [
            (["GET http://a:80/x", "POST http://a:80/y?z=…"], ["GET /x", "POST /y?z=…"]),
            (["GET http://a", "GET http://a?b: status 500"], ["GET /", "GET /?b: status 500"]),
            (["GET http://a: status 500", "GET login"], ["GET /: status 500", "GET login"]),
            (["GET http://a/x", "GET https://a/x"], ["GET http://a/x", "GET https://a/x"]),
            (["GET http://a/x", "GET http://ab/x"], ["GET http://a/x", "GET http://ab/x"]),
        ] {
            let origin = shared_origin(names);
            assert_eq!(names.map(|name| without_origin(name, origin.as_deref())), expected);
        }
    }

    #[test]
    fn a_name_that_people_pass_on_has_no_secrets() {
        for (name, expected) in [
            ("http://shop/?key=abc is found", "http://shop/?key=… is found"),
            ("Bearer 4f9c2a7be1d04c6f8a35 works", "Bearer … works"),
            (r#"got {"token":"abc"}"#, "got …"),
            ("TC_001_step_2_returns_200", "TC_001_step_2_returns_200"),
        ] {
            assert_eq!(public_name(name), expected);
        }
        assert_eq!(
            public_metric("checks{url:http://a/?key=b} rate>0"),
            "checks{url:http://a/?key=…} rate>0"
        );
    }
}
