//! Takes out of URLs what differs from request to request: IDs, and the values in query strings, which may be secrets.

/// Replaces an ID in a path.
const ID: &str = "{id}";
/// Replaces a value in a query string.
const VALUE: &str = "…";
/// A word with this many digits is an ID. Fewer occur in names, such as `oauth2` or `base64`.
const DIGITS_OF_ID: usize = 3;
/// A word of this length is an ID if it has any digit, unless it is a version.
const LENGTH_OF_ID: usize = 8;

/// `https://shop/products/{id}?key=…` for `https://shop/products/12?key=abc`. A name that is not a URL was chosen by
/// the script, and keeps its numbers.
pub fn without_ids(name: &str) -> String {
    let Some((scheme, address)) = name.split_once("://") else {
        return without_url_secrets(name);
    };
    let without_fragment = address.split('#').next().unwrap_or_default();
    let (host_and_path, query) = without_fragment
        .split_once('?')
        .unwrap_or((without_fragment, ""));
    let mut segments = host_and_path.split('/');
    let host = address_without_login(segments.next().unwrap_or_default());
    let mut url = format!("{scheme}://{host}");
    for segment in segments {
        url.push('/');
        url += &segment_without_id(segment);
    }
    if !query.is_empty() {
        url.push('?');
        url += &only_names(query);
    }
    url
}

/// `{id}` for `12`, and `{id}.jpg` for `12.jpg`.
fn segment_without_id(segment: &str) -> String {
    // Java servers put the session after a semicolon: `cart;jsessionid=abc`.
    if let Some((name, parameters)) = segment.split_once(';') {
        return format!("{};{}", segment_without_id(name), only_names(parameters));
    }
    if !is_id(segment) {
        return segment.to_owned();
    }
    match segment.rsplit_once('.') {
        Some((_, extension)) if is_extension(extension) => format!("{ID}.{extension}"),
        _ => ID.to_owned(),
    }
}

fn is_extension(text: &str) -> bool {
    (1..=4).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_lowercase())
}

/// Whether a segment of a path is an ID, or contains one, such as `12`, `sku-12` or `3f2a9c`.
fn is_id(segment: &str) -> bool {
    let mut words = segment.split(|char: char| !char.is_ascii_alphanumeric());
    !is_version(segment) && words.any(is_word_id)
}

fn is_word_id(word: &str) -> bool {
    let digits = word.bytes().filter(u8::is_ascii_digit).count();
    let is_number = digits == word.len();
    digits > 0 && (is_number || digits >= DIGITS_OF_ID || word.len() >= LENGTH_OF_ID)
}

/// Whether a segment is such as `v1`, `v2.1` or `v1alpha1`.
fn is_version(segment: &str) -> bool {
    let Some(after_v) = segment.strip_prefix('v') else {
        return false;
    };
    let is_in_number = |char: char| char.is_ascii_digit() || char == '.';
    matches!(after_v.trim_matches(is_in_number), "" | "alpha" | "beta")
}

/// A text with single spaces between its words, and without the logins and the values of query strings in its URLs.
pub fn without_url_secrets(text: &str) -> String {
    let mut words = Vec::new();
    for word in text.split_whitespace() {
        // A quote ends a URL too, as in `Get "https://shop/?key=abc": EOF`.
        let mut parts = Vec::new();
        for part in word.split('"') {
            parts.push(without_login(&without_query_values(part)));
        }
        words.push(parts.join("\""));
    }
    words.join(" ")
}

fn without_query_values(word: &str) -> String {
    if let Some((address, query)) = word.split_once('?')
        && (address.contains('/') || query.contains('='))
    {
        return format!("{address}?{}", only_names(query));
    }
    // After a value with a space, the query goes on in another word: `?q=red shoes&key=abc`.
    if let Some((before, query)) = word.split_once('&')
        && query.contains('=')
    {
        return format!("{before}&{}", only_names(query));
    }
    word.to_owned()
}

/// `https://shop/cart` for `https://me:secret@shop/cart`.
fn without_login(word: &str) -> String {
    match word.split_once("://") {
        Some((scheme, address)) => format!("{scheme}://{}", address_without_login(address)),
        None => word.to_owned(),
    }
}

/// `shop/cart` for `me:secret@shop/cart`.
fn address_without_login(address: &str) -> &str {
    let login_and_host = address.split('/').next().unwrap_or_default();
    match login_and_host.rfind('@') {
        Some(end_of_login) => &address[end_of_login + 1..],
        None => address,
    }
}

/// `id=…&key=…` for `id=1&id=2&key=abc`.
fn only_names(query: &str) -> String {
    let mut parameters = Vec::new();
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        let without_value = match parameter.split_once('=') {
            // Base64 ends with `=`, so such a parameter may be a value too.
            Some((name, value)) if !value.trim_matches('=').is_empty() => format!("{name}={VALUE}"),
            _ => VALUE.to_owned(),
        };
        if !parameters.contains(&without_value) {
            parameters.push(without_value);
        }
    }
    parameters.join("&")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_and_the_values_of_query_strings_are_left_out_of_names() {
        for (name, expected) in [
            (
                "http://10.0.0.1:80/products/12/reviews/",
                "http://10.0.0.1:80/products/{id}/reviews/",
            ),
            (
                "http://a/9b1deb4d-bbad-4bad/sku-7/a3f2c9/xKq7PzRw",
                "http://a/{id}/{id}/{id}/{id}",
            ),
            ("http://a/img/12.jpg", "http://a/img/{id}.jpg"),
            ("http://a/v2.1/v1alpha1/oauth2/${}", "http://a/v2.1/v1alpha1/oauth2/${}"),
            ("ws://me:secret@a?key=b c&id=1&id=2#secret", "ws://a?key=…&id=…"),
            ("http://a/?secret&c2VjcmV0==&next=http://b/1", "http://a/?…&next=…"),
            ("http://a/cart;jsessionid=secret?a=b", "http://a/cart;jsessionid=…?a=…"),
            ("/search?key=secret", "/search?key=…"),
            ("step 12/500 ok?", "step 12/500 ok?"),
        ] {
            assert_eq!(without_ids(name), expected);
        }
    }

    #[test]
    fn logins_and_the_values_of_query_strings_are_left_out_of_messages() {
        for (text, expected) in [
            (r#"Get "http://a/1?key=secret": EOF"#, r#"Get "http://a/1?key=…": EOF"#),
            (r#"["/a?b=secret","/c?secret"]"#, r#"["/a?b=…","/c?…"]"#),
            ("/?q=red shoes&key=secret failed", "/?q=… shoes&key=… failed"),
            ("at http://me:secret@a/@b", "at http://a/@b"),
            ("R&D && me@a", "R&D && me@a"),
            ("is a?.b \n set?", "is a?.b set?"),
        ] {
            assert_eq!(without_url_secrets(text), expected);
        }
    }
}
