//! Hashes passwords with random salts.

use crate::credentials::password::PasswordHash;
use crate::runtime::random;
use std::io;

/// Hashes a password with a new salt.
///
/// # Errors
/// The system provides no random numbers, or the password is empty or too long.
pub(crate) fn new_hash(password: &str) -> io::Result<PasswordHash> {
    PasswordHash::with_salt(password, random::bytes()?)
}

/// Hashes a password of the configuration data (`request::passwords`).
pub(crate) fn new_hash_text(password: &str) -> Result<String, String> {
    new_hash(password).map(|hash| hash.as_str().to_owned()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::new_hash;

    #[test]
    fn each_hash_has_a_new_salt() {
        assert_ne!(new_hash("correct horse").unwrap(), new_hash("correct horse").unwrap());
    }
}
