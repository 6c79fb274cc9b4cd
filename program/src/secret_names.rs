//! Tells by its name whether a variable, a field or a parameter holds a secret.

/// The name of a password, key or token ends with one of these words, as in `DB_PASSWORD` and `apiToken`.
const SECRET_NAME_ENDINGS: [&str; 10] = [
    "auth",
    "credentials",
    "key",
    "pass",
    "passphrase",
    "passwd",
    "password",
    "pwd",
    "secret",
    "token",
];
/// A name that contains one of these, or of the endings, may be that of a secret too.
const HINTS: [&str; 10] =
    ["bearer", "code", "cookie", "cred", "jwt", "otp", "pin", "pw", "session", "sig"];

pub fn is_name_of_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    SECRET_NAME_ENDINGS
        .iter()
        .any(|ending| name.ends_with(ending))
}

/// For deciding whether to show a value, where hiding one too many does little harm.
pub fn may_be_name_of_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    SECRET_NAME_ENDINGS
        .iter()
        .chain(&HINTS)
        .any(|word| name.contains(word))
}
