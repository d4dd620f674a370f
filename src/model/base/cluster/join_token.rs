//! The join token: a text that lets one node join a cluster.

use crate::base::ids::Digest;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::Digest as _;
use std::fmt;
use std::str::FromStr;

/// The prefix of the text. It names the format; another format needs another prefix.
const PREFIX: &str = "Q1-";
/// The length of the secret in bytes.
pub const SECRET_BYTES: usize = 16;
/// The length of the digest of the authority's certificate in bytes.
const DIGEST_BYTES: usize = 32;
/// The length of the secret, the digest and the checksum together.
const BYTES: usize = SECRET_BYTES + DIGEST_BYTES + 4;

/// The data that a node needs to join a cluster, apart from an address: a secret that the cluster
/// knows, and a digest by which the node recognizes the cluster.
///
/// The text is `Q1-`, followed by these fields in base64url (RFC 4648, 5): the secret, the SHA-256
/// digest of the authority's certificate, and the CRC-32 of both. The checksum distinguishes a text
/// that was cut off or mistyped from a token that is no longer valid.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct JoinToken {
    pub secret: [u8; SECRET_BYTES],
    /// The digest of the certificate of the cluster's authority in DER.
    pub authority: Digest,
}

/// Returns the digest of a token's secret. The log contains only this digest, not the secret.
pub fn secret_digest(secret: &[u8; SECRET_BYTES]) -> Digest {
    Digest(sha2::Sha256::digest(secret).into())
}

/// The reason why a text is not a join token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error(
        "a join token begins with `{PREFIX}`: create one with `quorate cluster token` on a member"
    )]
    Prefix,
    #[error("the join token contains an invalid character: copy the whole token again")]
    Character,
    #[error(
        "the join token has {found} characters instead of {expected}: copy the whole token again"
    )]
    Length { found: usize, expected: usize },
    #[error("the join token is mistyped: copy it again")]
    Checksum,
}

/// Leaves out the secret.
impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinToken").field("authority", &self.authority).finish_non_exhaustive()
    }
}

impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = self.secret.to_vec();
        bytes.extend_from_slice(&self.authority.0);
        bytes.extend_from_slice(&crc32fast::hash(&bytes).to_be_bytes());
        write!(f, "{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes))
    }
}

impl FromStr for JoinToken {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        let text = text.trim();
        let body = text.strip_prefix(PREFIX).ok_or(TokenError::Prefix)?;
        let expected = (BYTES * 4).div_ceil(3);
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        if !body.bytes().all(allowed) {
            return Err(TokenError::Character);
        }
        if body.len() != expected {
            let prefix = PREFIX.len();
            return Err(TokenError::Length { found: text.len(), expected: expected + prefix });
        }
        let bytes = URL_SAFE_NO_PAD.decode(body).or(Err(TokenError::Checksum))?;
        let parts = bytes.split_first_chunk::<SECRET_BYTES>().and_then(|(secret, rest)| {
            let (authority, crc) = rest.split_first_chunk::<DIGEST_BYTES>()?;
            Some((*secret, *authority, <[u8; 4]>::try_from(crc).ok()?))
        });
        let (secret, authority, crc) = parts.ok_or(TokenError::Checksum)?;
        let expected_crc = u32::from_be_bytes(crc);
        let summed = bytes.get(..BYTES - crc.len()).map(crc32fast::hash);
        if summed != Some(expected_crc) {
            return Err(TokenError::Checksum);
        }
        Ok(Self { secret, authority: Digest(authority) })
    }
}

#[cfg(test)]
mod tests {
    use super::{JoinToken, TokenError};
    use crate::base::ids::Digest;

    fn token() -> JoinToken {
        JoinToken { secret: [7; 16], authority: Digest([0xfe; 32]) }
    }

    #[test]
    fn the_text_of_a_token_is_one_word_and_parses_to_the_same_token() {
        let text = token().to_string();
        assert!(text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_'));
        assert_eq!(text.parse(), Ok(token()));
        assert_eq!(format!(" {text}\n").parse(), Ok(token()), "pasted with the line break");
    }

    #[test]
    fn a_badly_copied_token_is_rejected_with_a_precise_reason() {
        let text = token().to_string();
        let cut = text.get(..40).unwrap_or_default();
        let found = 40;
        let expected = text.len();
        let swapped = format!("Q1-A{}", text.get(4..).unwrap_or_default());
        for (text, error) in [
            ("", TokenError::Prefix),
            ("Q2-abc", TokenError::Prefix),
            (cut, TokenError::Length { found, expected }),
            (&*format!("{text}A"), TokenError::Length { found: expected + 1, expected }),
            (&*text.replace('_', "/"), TokenError::Character),
            (&*text.replace("Q1-", "Q1-…"), TokenError::Character),
            (&*swapped, TokenError::Checksum),
        ] {
            assert_eq!(text.parse::<JoinToken>(), Err(error), "{text}");
        }
    }

    #[test]
    fn every_mistyped_character_is_detected() {
        let text = token().to_string();
        for at in 3..text.len() {
            let mut bytes = text.clone().into_bytes();
            bytes[at] = if bytes[at] == b'x' { b'y' } else { b'x' };
            let mistyped = String::from_utf8(bytes).unwrap();
            assert_eq!(mistyped.parse::<JoinToken>(), Err(TokenError::Checksum), "{mistyped}");
        }
    }

    #[test]
    fn the_debug_output_does_not_contain_the_secret() {
        assert!(!format!("{:?}", token()).contains('7'));
    }
}
