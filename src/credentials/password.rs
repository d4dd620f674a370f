//! Password hashes in the format of crypt(3), methods `$6$` (SHA-512) and `$5$` (SHA-256).

use crate::limits::PASSWORD_BYTES_MAX;
use quorate_model::base::limits::PASSWORD_ROUNDS_MAX;
use quorate_model::yang::secrets::hashes::in_usual_spelling;
use sha_crypt::{CustomizedPasswordHasher, Params, PasswordVerifier, ShaCrypt};
use std::fmt;
use std::io;

/// Rounds of new hashes. With these, each guess of a password takes some milliseconds.
const ROUNDS: u32 = 20_000;
/// Bytes of salt in new hashes. They are encoded as 16 characters, the maximum of the format.
const SALT_BYTES: usize = 12;
/// Rounds of a hash that does not state them, and the fewest that the format allows.
const ROUNDS_DEFAULT: u32 = 5_000;
const ROUNDS_MIN: u32 = 1_000;

const SHA_512: CryptMethod = CryptMethod { prefix: "$6$", digest_characters: 86 };
const SHA_256: CryptMethod = CryptMethod { prefix: "$5$", digest_characters: 43 };

/// A valid hash.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PasswordHash {
    // Invariant: the text states this method and these rounds.
    pub(crate) text: String,
    method: CryptMethod,
    rounds: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct CryptMethod {
    prefix: &'static str,
    digest_characters: usize,
}

/// The most rounds of each method among the hashes of all users. Every wrong password costs this
/// effort, so the delay does not reveal which users exist, even if their hashes differ.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct PasswordEffort {
    sha_512: Option<u32>,
    sha_256: Option<u32>,
}

/// The reason why a text is not a password hash. The text itself is not part of the error, because
/// it could be a password in the wrong place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PasswordHashError {
    #[error(
        "a password hash begins with `$6$` (SHA-512 crypt): `quorate hash-password` creates one"
    )]
    Method,
    #[error("the rounds of a password hash must be `rounds=N`, with N from 1000 to 999999999")]
    Rounds,
    #[error("a password hash must have the form `$6$SALT$DIGEST` or `$6$rounds=N$SALT$DIGEST`")]
    Form,
}

impl PasswordHash {
    /// Parses a hash from the configuration file.
    ///
    /// # Errors
    /// If it is not `$6$SALT$DIGEST` or `$6$rounds=N$SALT$DIGEST`.
    pub(crate) fn parse(text: &str) -> Result<Self, PasswordHashError> {
        Self::parse_with(SHA_512, text)
    }

    /// Parses a value of the type `crypt-hash` (RFC 7317). Returns `None` for `$1$`, because MD5 is
    /// too weak, and for more than `PASSWORD_ROUNDS_MAX` rounds.
    pub(crate) fn from_running(text: &str) -> Option<Self> {
        let text = &*in_usual_spelling(text);
        let hash = Self::parse(text).or_else(|_| Self::parse_with(SHA_256, text));
        hash.ok().filter(|hash| hash.rounds <= PASSWORD_ROUNDS_MAX)
    }

    fn parse_with(method: CryptMethod, text: &str) -> Result<Self, PasswordHashError> {
        let fields = text.strip_prefix(method.prefix).ok_or(PasswordHashError::Method)?;
        let (rounds, fields) = match fields.strip_prefix("rounds=") {
            None => (ROUNDS_DEFAULT, fields),
            Some(rest) => {
                let (rounds, rest) = rest.split_once('$').ok_or(PasswordHashError::Form)?;
                let rounds = rounds.parse().ok().filter(|&rounds| Params::new(rounds).is_ok());
                (rounds.ok_or(PasswordHashError::Rounds)?, rest)
            }
        };
        let (salt, digest) = fields.split_once('$').ok_or(PasswordHashError::Form)?;
        let of_crypt = |text: &str| {
            text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'/'))
        };
        if of_crypt(salt) && of_crypt(digest) && digest.len() == method.digest_characters {
            Ok(Self { text: text.to_owned(), method, rounds })
        } else {
            Err(PasswordHashError::Form)
        }
    }

    /// Hashes a password.
    ///
    /// # Errors
    /// The password is empty, or longer than `PASSWORD_BYTES_MAX`.
    pub(crate) fn with_salt(password: &str, salt: [u8; SALT_BYTES]) -> io::Result<Self> {
        if !(1..=PASSWORD_BYTES_MAX).contains(&password.len()) {
            let message = format!("a password must have 1 to {PASSWORD_BYTES_MAX} bytes");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        let params = Params::new(ROUNDS).map_err(io::Error::other)?;
        let hash = ShaCrypt::SHA512
            .hash_password_customized(password.as_bytes(), &salt, None, None, params)
            .map_err(io::Error::other)?;
        Ok(Self { text: hash.as_str().to_owned(), method: SHA_512, rounds: ROUNDS })
    }

    /// Returns a hash that no known password matches.
    fn decoy(method: CryptMethod, rounds: u32) -> Self {
        let digest = ".".repeat(method.digest_characters);
        let text = format!("{}rounds={rounds}$no.such.password${digest}", method.prefix);
        Self { text, method, rounds }
    }

    /// Returns whether the password matches the hash. This takes milliseconds, so it must not run
    /// on an async thread.
    pub(crate) fn matches(&self, password: &str) -> bool {
        // Do not check a long password, because the time grows with the square of the length.
        password.len() <= PASSWORD_BYTES_MAX
            && ShaCrypt::SHA512.verify_password(password.as_bytes(), self.as_str()).is_ok()
    }

    /// Returns the hash in the form that the configuration file uses.
    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }
}

impl PasswordEffort {
    /// Returns the effort that covers all these hashes.
    pub(crate) fn for_hashes<'a>(hashes: impl Iterator<Item = &'a PasswordHash> + Clone) -> Self {
        let most =
            |method| hashes.clone().filter(|it| it.method == method).map(|it| it.rounds).max();
        Self { sha_512: most(SHA_512), sha_256: most(SHA_256) }
    }

    /// Returns the effort that covers both.
    pub(crate) fn max(self, other: Self) -> Self {
        Self { sha_512: self.sha_512.max(other.sha_512), sha_256: self.sha_256.max(other.sha_256) }
    }

    /// Returns whether there is a hash and the password matches it. This must not run on an async
    /// thread.
    pub(crate) fn check(self, hash: Option<&PasswordHash>, password: &str) -> bool {
        if hash.is_some_and(|hash| hash.matches(password)) {
            return true;
        }
        for decoy in self.decoys_after(hash) {
            std::hint::black_box(decoy.matches(password));
        }
        false
    }

    /// Returns the hashes that use up the rest of the effort. Together with `checked`, there are
    /// always two of each method, because a hash also has a cost that does not depend on its rounds.
    fn decoys_after(self, checked: Option<&PasswordHash>) -> Vec<PasswordHash> {
        let mut decoys = Vec::new();
        for (method, most) in [(SHA_512, self.sha_512), (SHA_256, self.sha_256)] {
            let Some(most) = most else { continue };
            let decoy = |rounds| PasswordHash::decoy(method, rounds);
            match checked.filter(|hash| hash.method == method) {
                Some(hash) => decoys.push(decoy(most.saturating_sub(hash.rounds) + ROUNDS_MIN)),
                None => decoys.extend([most, ROUNDS_MIN].map(decoy)),
            }
        }
        decoys
    }
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::{PasswordEffort, PasswordHash, PasswordHashError, SHA_256, SHA_512};

    /// The test vectors of the specification of the algorithm, hashed by crypt(3) of the system.
    const KNOWN: [(&str, &str); 3] = [
        (
            "Hello world!",
            "$6$saltstring$svn8UoSVapNtMuq1ukKS4tPQd8iKwSMHWjl/O817G3uBnIFNjnQJuesI68u4OTLiBFdcbYEdFCoEOfaS35inz1",
        ),
        (
            "Hello world!",
            "$6$rounds=10000$saltstringsaltst$OW1/O6BYHV6BcXZu8QVeXbDWra3Oeqh0sbHbbMCVNSnCM/UrjmM0Dp8vOuZeHBy/YTBmSK6H9qs/y3RnOaw5v.",
        ),
        (
            "we have a short salt string but not a short password",
            "$6$rounds=77777$short$WuQyW2YR.hBNpjjRhpYD/ifIw05xdfeEyQoMxIXbkvr0gge1a1x3yRULJ5CCaUeOxFmtlcGZelFl5CxtgfiAc0",
        ),
    ];

    #[test]
    #[ignore = "slow"]
    fn hashes_from_other_programs_are_accepted() {
        for (password, hash) in KNOWN {
            let hash = PasswordHash::parse(hash).unwrap();
            assert!(hash.matches(password), "{}", hash.as_str());
            assert!(!hash.matches(&password.to_lowercase().replace('w', "v")));
            assert!(!hash.matches(""));
        }
    }

    #[test]
    fn a_new_hash_matches_only_its_password() {
        let hash = PasswordHash::with_salt("correct horse", [7; _]).unwrap();
        assert_eq!(PasswordHash::parse(hash.as_str()).unwrap(), hash);
        assert!(hash.matches("correct horse"));
        assert!(!hash.matches("correct horsf"));
    }

    #[test]
    fn a_wrong_password_costs_the_same_for_all_users_and_for_strangers() {
        let hashes = [(SHA_512, 5_000), (SHA_512, 20_000), (SHA_256, 7_000)]
            .map(|(method, rounds)| PasswordHash::decoy(method, rounds));
        let effort = PasswordEffort::for_hashes(hashes.iter());
        for own in hashes.iter().map(Some).chain([None]) {
            let decoys = effort.decoys_after(own);
            for (method, expected) in [(SHA_512, 21_000), (SHA_256, 8_000)] {
                let computed = decoys.iter().chain(own).filter(|hash| hash.method == method);
                let rounds =
                    computed.map(|it| PasswordHash::from_running(&it.text).unwrap().rounds);
                assert_eq!((rounds.clone().count(), rounds.sum::<u32>()), (2, expected));
            }
            assert!(!effort.check(own, ""));
        }
    }

    #[test]
    fn a_too_long_password_never_matches_and_cannot_be_hashed() {
        let long = "x".repeat(1025);
        assert!(PasswordHash::with_salt(&long, [7; _]).is_err());
        assert!(!PasswordHash::with_salt("x", [7; _]).unwrap().matches(&long));
    }

    #[test]
    fn a_text_that_is_not_a_hash_is_rejected() {
        let digest = "x".repeat(86);
        for (text, expected) in [
            (String::new(), PasswordHashError::Method),
            ("secret".to_owned(), PasswordHashError::Method),
            (format!("$5$salt${digest}"), PasswordHashError::Method),
            (format!("$6$rounds=999$salt${digest}"), PasswordHashError::Rounds),
            (format!("$6$rounds=x$salt${digest}"), PasswordHashError::Rounds),
            ("$6$rounds=5000".to_owned(), PasswordHashError::Form),
            ("$6$salt".to_owned(), PasswordHashError::Form),
            ("$6$salt$short".to_owned(), PasswordHashError::Form),
            (format!("$6$sa:lt${digest}"), PasswordHashError::Form),
            (format!("$6$salt${digest}$"), PasswordHashError::Form),
        ] {
            assert_eq!(PasswordHash::parse(&text), Err(expected), "{text}");
        }
    }

    #[test]
    fn a_hash_is_not_shown_in_logs() {
        assert_eq!(format!("{:?}", PasswordHash::decoy(SHA_512, 1000)), "PasswordHash(..)");
    }
}
