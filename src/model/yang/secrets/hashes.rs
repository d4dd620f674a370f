//! The texts of password hashes.

use std::borrow::Cow;

/// The methods of crypt(3) and of routers. A value with another one counts as clear text.
const HASH_METHODS: [&str; 15] = [
    "1", "2a", "2b", "2x", "2y", "5", "6", "7", "8", "9", "argon2i", "argon2id", "gy", "sha1", "y",
];
/// The length of the shortest digest among them, that of MD5.
const DIGEST_CHARS_MIN: usize = 22;

/// Returns whether a text has the form `$METHOD$...$DIGEST`.
pub fn is_hash(text: &str) -> bool {
    let text = in_usual_spelling(text);
    let Some((method, fields)) = text.strip_prefix('$').and_then(|rest| rest.split_once('$'))
    else {
        return false;
    };
    let Some((_, digest)) = fields.rsplit_once('$') else { return false };

    HASH_METHODS.contains(&method)
        && digest.len() >= DIGEST_CHARS_MIN
        && digest.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"./+=".contains(&byte))
}

/// Returns a hash without `=` and `/`, which the patterns of passwords often forbid. So clients that
/// validate their data accept it. A hash that would not come back the same stays as it is.
pub(crate) fn respelled(hash: &str) -> String {
    match hash.strip_prefix("$6$rounds=").filter(|rest| !rest.contains('_')) {
        Some(rest) => format!("$6$rounds-{}", rest.replace('/', "_")),
        None => hash.to_owned(),
    }
}

/// Undoes `respelled`.
pub fn in_usual_spelling(hash: &str) -> Cow<'_, str> {
    match hash.strip_prefix("$6$rounds-") {
        Some(rest) => format!("$6$rounds={}", rest.replace('_', "/")).into(),
        None => hash.into(),
    }
}
