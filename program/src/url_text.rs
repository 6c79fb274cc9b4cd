//! Takes out of URLs what differs from request to request: IDs, and the values in query strings, which may be secrets.
//! The rules look at one URL at a time, so that all runners give a request the same name.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use percent_encoding::percent_decode_str;

use crate::secret_names::may_be_name_of_secret;

/// Replaces an ID in a path.
const ID: &str = "{id}";
/// Replaces a value in a query string.
const VALUE: &str = "…";
/// A word with this many digits is an ID. Fewer occur in names, such as `oauth2` or `base64`.
const DIGITS_OF_ID: usize = 3;
/// A word of this length is an ID if it has any digit, unless it is a version or a numbered word.
const LENGTH_OF_ID: usize = 8;
/// How many letters a word beside a small number has, as in `service1`. Random IDs have shorter ones by chance.
const LETTERS_OF_WORD: RangeInclusive<usize> = 4..=24;
/// More words around an ID are a title, as in `red-wool-shirt-1234`, unless they name a file.
const MAX_WORDS_AROUND_ID: usize = 2;
/// A small number after these words is no ID.
const NUMBERED_WORDS: [&str; 3] = ["step", "stage", "phase"];
/// The query parameters in which applications choose an operation. The values of all others may be secrets.
const OPERATION_PARAMETERS: &str = "_method act action ajax cmd command controller do func function method mode \
    module op operation operationname option page request rest_route route service task type view wc-ajax";
const MAX_OPERATION_LEN: usize = 60;

/// `https://shop/products/{id}?key=…` for `https://shop/products/12?key=abc`. A name that is not a URL was chosen by
/// the script, and loses only what may be a secret.
pub fn without_ids(name: &str) -> String {
    let is_scheme = |text: &str| text.chars().all(char::is_alphanumeric);
    let Some((scheme, address)) = name
        .split_once("://")
        .filter(|(scheme, _)| is_scheme(scheme))
    else {
        return without_secrets(name, is_part_of_name);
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
        url += &segment_without_id(&with_letters_decoded(segment));
    }
    if !query.is_empty() {
        url.push('?');
        url += &without_values(query, names_operation);
    }
    url
}

/// `café` for `caf%C3%A9`, whose code would look like an ID. A segment in which anything else is encoded stays as it is.
fn with_letters_decoded(segment: &str) -> Cow<'_, str> {
    let is_plain_or_letter =
        |char: char| segment.contains(char) || (!char.is_ascii() && char.is_alphabetic());
    match percent_decode_str(segment).decode_utf8() {
        Ok(decoded) if decoded == segment || decoded.chars().all(is_plain_or_letter) => decoded,
        _ => Cow::Borrowed(segment),
    }
}

/// `{id}` for `12`, and `main.{id}.js` for `main.3f2a9c1b.js`.
fn segment_without_id(segment: &str) -> String {
    // Java servers put the session after a semicolon: `cart;jsessionid=abc`.
    if let Some((name, parameters)) = segment.split_once(';') {
        return format!(
            "{};{}",
            segment_without_id(name),
            without_values(parameters, names_operation)
        );
    }
    if !has_id(segment) {
        return segment.to_owned();
    }
    let (stem, extension) = split_extension(segment);
    let is_file = !matches!(extension, "" | ".html" | ".htm");
    let (before, after) = words_around_id(stem);
    let kept_words = words(before)
        .chain(words(after))
        .filter(|word| !word.is_empty());
    let is_title = !is_file && kept_words.count() > MAX_WORDS_AROUND_ID;
    let is_mail_address = stem.contains('@') || stem.contains("%40");
    if is_title || is_mail_address {
        format!("{ID}{extension}")
    } else {
        format!("{before}{ID}{after}{extension}")
    }
}

/// `("main", ".js")` for `main.js`. The second is empty if there is no extension.
fn split_extension(segment: &str) -> (&str, &str) {
    let Some((stem, extension)) = segment.rsplit_once('.') else {
        return (segment, "");
    };
    let letters = extension.trim_suffix(|char: char| char.is_ascii_digit());
    if (1..=4).contains(&letters.len()) && letters.bytes().all(|byte| byte.is_ascii_lowercase()) {
        segment.split_at(stem.len())
    } else {
        (segment, "")
    }
}

/// The plain words at the beginning and at the end of a text with an ID, each with its separator.
fn words_around_id(text: &str) -> (&str, &str) {
    // A token such as `ab-Xk9Qz` has short words by chance.
    let may_be_token = words(text).any(|word| !is_plain(word) && word.contains(char::is_uppercase));
    let is_kept = |word: &&str| is_plain(word) && (!may_be_token || !(1..3).contains(&word.len()));
    let with_separator = |word: &str| word.len() + 1;
    let before: usize = words(text).take_while(is_kept).map(with_separator).sum();
    let after: usize = words(text)
        .rev()
        .take_while(is_kept)
        .map(with_separator)
        .sum();
    if before + after >= text.len() {
        return ("", "");
    }
    (&text[..before], &text[text.len() - after..])
}

/// Splits a text at each ASCII punctuation mark. A `%` begins an encoded character, and so belongs to its word.
fn words(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split(|char: char| char.is_ascii_punctuation() && char != '%')
}

/// Whether a word is such as `main`, `ProductPage` or `v2`, and so no part of an ID. An empty word is.
fn is_plain(word: &str) -> bool {
    let is_in_lower_case = |letters: &str| letters.bytes().all(|byte| byte.is_ascii_lowercase());
    let mut parts = word.split(|char: char| char.is_ascii_uppercase());
    let are_words = parts.next().is_some_and(is_in_lower_case)
        && parts.all(|after_capital| after_capital.len() >= 2 && is_in_lower_case(after_capital));
    let is_hex = word.len() >= LENGTH_OF_ID && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    (are_words && !is_hex) || (is_version(word) && !is_word_id(word))
}

/// Whether a segment of a path is an ID, or contains one, such as `12`, `sku-12` or `3f2a9c`.
fn has_id(segment: &str) -> bool {
    let mut words = segment.split(|char: char| !char.is_ascii_alphanumeric());
    !is_version(segment) && !is_numbered_step(segment) && words.any(is_word_id)
}

fn is_small_number(text: &str) -> bool {
    (1..=2).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_numbered_step(segment: &str) -> bool {
    let (stem, _extension) = split_extension(segment);
    let word_and_number = stem.split_once(['-', '_']);
    word_and_number
        .is_some_and(|(word, number)| NUMBERED_WORDS.contains(&word) && is_small_number(number))
}

fn is_word_id(word: &str) -> bool {
    let digits = word.bytes().filter(u8::is_ascii_digit).count();
    let is_number = digits == word.len();
    let is_long = word.len() >= LENGTH_OF_ID;
    digits > 0 && (is_number || digits >= DIGITS_OF_ID || (is_long && !is_numbered_word(word)))
}

/// Whether a word is such as `service1` or `oauth2callback`.
fn is_numbered_word(word: &str) -> bool {
    let is_digit = |char: char| char.is_ascii_digit();
    let Some((before, rest)) = word.split_once(is_digit) else {
        return false;
    };
    let after = rest.trim_start_matches(is_digit);
    let is_word = |letters: &str| {
        LETTERS_OF_WORD.contains(&letters.len())
            && letters.contains(['a', 'e', 'i', 'o', 'u'])
            && !letters.contains(is_digit)
            && is_plain(letters)
    };
    let is_hex = word.bytes().all(|byte| byte.is_ascii_hexdigit());
    !is_hex && is_word(before) && (after.is_empty() || is_word(after))
}

/// Whether a segment is such as `v1`, `v2.1`, `v1alpha1` or `2.0`.
fn is_version(segment: &str) -> bool {
    if let Some((major, minor)) = segment.split_once('.')
        && major.len() == 1
        && is_small_number(major)
        && is_small_number(minor)
    {
        return true;
    }
    let Some(after_v) = segment.strip_prefix('v') else {
        return false;
    };
    let is_in_number = |char: char| char.is_ascii_digit() || char == '.';
    matches!(after_v.trim_matches(is_in_number), "" | "alpha" | "beta")
}

/// A text with single spaces between its words, and without the logins and the values of query strings in its URLs.
pub fn without_url_secrets(text: &str) -> String {
    without_secrets(text, names_operation)
}

/// The name of a check or a group, without the secrets in its URLs. Any other name stays exactly as it is.
pub fn name_without_secrets(name: &str) -> String {
    let has_query = name
        .split(' ')
        .any(|word| word.split_once('?').is_some_and(is_address_and_query));
    if name.contains("://") {
        without_url_secrets(name)
    } else if has_query {
        without_secrets(name, is_part_of_name)
    } else {
        name.to_owned()
    }
}

/// A check is often named after its code, such as `body?.id===1`.
fn is_address_and_query((_address, query): (&str, &str)) -> bool {
    query.contains('=') && !query.starts_with('.')
}

/// Decides by its name and its value whether a query parameter keeps that value.
type IsKept = fn(&str, &str) -> bool;

fn without_secrets(text: &str, is_kept: IsKept) -> String {
    let mut words = Vec::new();
    for word in text.split_whitespace() {
        // A quote ends a URL too, as in `Get "https://shop/?key=abc": EOF`.
        let parts: Vec<_> = word
            .split('"')
            .map(|part| without_login(&without_query_values(part, is_kept)))
            .collect();
        words.push(parts.join("\""));
    }
    words.join(" ")
}

fn without_query_values(word: &str, is_kept: IsKept) -> String {
    if let Some((address, query)) = word.split_once('?')
        && (address.contains('/') || query.contains('='))
    {
        return format!("{address}?{}", without_values(query, is_kept));
    }
    // After a value with a space, the query goes on in another word: `?q=red shoes&key=abc`.
    if let Some((before, query)) = word.split_once('&')
        && query.contains('=')
    {
        return format!("{before}&{}", without_values(query, is_kept));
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

/// Whether a query parameter is such as `action=add_to_cart` or `route=checkout/cart`.
fn names_operation(name: &str, value: &str) -> bool {
    let mut known_names = OPERATION_PARAMETERS.split(' ');
    known_names.any(|known| known.eq_ignore_ascii_case(name))
        && has_only_words(value, |word| is_plain(word) || is_in_capitals(word))
}

/// Whether a query parameter in a name that the script has set is such as `size=1000` or `sort=price`.
fn is_part_of_name(name: &str, value: &str) -> bool {
    let is_short = |word: &str| word.len() < LENGTH_OF_ID;
    !may_be_name_of_secret(name)
        && has_only_words(value, |word| is_short(word) || is_plain(word) || is_in_capitals(word))
}

fn has_only_words(value: &str, is_word: impl Fn(&str) -> bool) -> bool {
    value.len() <= MAX_OPERATION_LEN
        && !value.contains(['@', '=', '?', ':'])
        && words(&value.replace("%2F", "/")).all(is_word)
}

fn is_in_capitals(word: &str) -> bool {
    word.bytes().all(|byte| byte.is_ascii_uppercase())
}

/// `do=pay&id=…&key=…` for `do=pay&id=1&id=2&key=abc`.
fn without_values(query: &str, is_kept: IsKept) -> String {
    let mut parameters = Vec::new();
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        let without_value = match parameter.split_once('=') {
            Some((name, value)) if is_kept(name, value) => parameter.to_owned(),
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

/// `a b.js` for `a%20b.js`. k6 knows its script only by a URL, and agents of all versions report the end of that.
pub fn file_name_of_segment(segment: &str) -> String {
    percent_decode_str(segment).decode_utf8_lossy().into_owned()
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
                "http://a/{id}/sku-{id}/{id}/{id}",
            ),
            ("http://a/caf%C3%A9/%E5%95%86%E5%93%81/12", "http://a/café/商品/{id}"),
            (
                "http://a/%E5%95%86-12/%E2%80%AE/%1B%E5%95%86/%FF%11",
                "http://a/{id}/{id}/{id}/{id}",
            ),
            ("http://a/img/12.jpg", "http://a/img/{id}.jpg"),
            ("http://a/main.3f2a9c1b.js", "http://a/main.{id}.js"),
            ("http://a/jquery-3.7.1.min.js", "http://a/jquery-{id}.min.js"),
            ("http://a/CartPage-BxK3a9c1_f2.woff2", "http://a/CartPage-{id}.woff2"),
            ("http://a/Orders(12)/12:cancel", "http://a/Orders({id})/{id}:cancel"),
            ("http://a/2.0/step-1", "http://a/2.0/step-1"),
            ("http://a/red-wool-shirt-1234.html", "http://a/{id}.html"),
            (
                "http://a/deadbeef-1234/é-1234/ann.lee1984@mail.org",
                "http://a/{id}/{id}/{id}.org",
            ),
            ("http://a/ab-Xk9Qz7Rw1-sEcReT_cd", "http://a/{id}"),
            (
                "http://a/?do=add_to_cart&token=secret&page=2",
                "http://a/?do=add_to_cart&token=…&page=…",
            ),
            (
                "http://a/?route=cart%2Fadd&operationName=GetCart",
                "http://a/?route=cart%2Fadd&operationName=GetCart",
            ),
            (
                "http://a/?action=xKqPzRwT&do=ann@mail.org&op=a1b2",
                "http://a/?action=…&do=…&op=…",
            ),
            ("http://a/v2.1/v1alpha1/oauth2/${}", "http://a/v2.1/v1alpha1/oauth2/${}"),
            ("ws://me:secret@a?key=b c&id=1&id=2#secret", "ws://a?key=…&id=…"),
            ("http://a/?secret&c2VjcmV0==&next=http://b/1", "http://a/?…&next=…"),
            ("http://a/cart;jsessionid=secret?a=b", "http://a/cart;jsessionid=…?a=…"),
            ("/search?key=secret", "/search?key=…"),
            (
                "GET /items?size=1000&sort=price&id={id}",
                "GET /items?size=1000&sort=price&id={id}",
            ),
            ("GET http://me:secret@a/12?size=10", "GET http://a/12?size=10"),
            ("/a?pin=1234&t=xKq7PzRw9&to=ann@mail.org", "/a?pin=…&t=…&to=…"),
            (
                "http://a/service1/tenant12/oauth2callback",
                "http://a/service1/tenant12/oauth2callback",
            ),
            ("http://a/deadbee1/kqzmwpx7/abc4defg", "http://a/{id}/{id}/{id}"),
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

    #[test]
    fn the_name_of_a_check_loses_only_secrets() {
        for name in ["is it  200/201?", "a==1&&b==2", "body?.id===1", "/items?page=2 loads"] {
            assert_eq!(name_without_secrets(name), name);
        }
        assert_eq!(name_without_secrets("/items?api_key=abc loads"), "/items?api_key=… loads");
        assert_eq!(name_without_secrets("got ws://me:pw@shop/?s=abc"), "got ws://shop/?s=…");
    }
}
