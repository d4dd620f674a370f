//! The content of a file of revoked keys, arranged for lookups.

use super::krl;
use quorate_model::base::text;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use russh::keys::ssh_key::public::KeyData;
use russh::keys::{Certificate, PublicKey};
use std::collections::{BTreeMap, BTreeSet};

/// The empty key, which stands for every authority.
const ANY_AUTHORITY: &[u8] = &[];

/// The name of each type of key begins with one of these.
const TYPE_PREFIXES: [&str; 3] = ["ssh-", "ecdsa-", "sk-"];

/// The length of the shortest key in base64, which is one of Ed25519.
const KEY_CHARACTERS_MIN: usize = 68;

/// Revoked keys and certificates. A *blob* is a key in the encoding of RFC 4253, 6.6.
#[derive(Default)]
pub(crate) struct KeyRevocations {
    /// The SHA-1 or SHA-256 of the blob of each revoked key.
    pub(super) hashes: BTreeSet<Vec<u8>>,
    /// By the blob of the authority.
    pub(super) certificates: BTreeMap<Vec<u8>, AuthorityRevocations>,
}

/// The revoked certificates of one authority.
#[derive(Default)]
pub(super) struct AuthorityRevocations {
    pub(super) ids: BTreeSet<Vec<u8>>,
    /// One bit for each serial, by the serial divided by 64.
    serials: BTreeMap<u64, u64>,
    /// The last serial of each range, by its first. Invariant: ranges do not overlap.
    ranges: BTreeMap<u64, u64>,
}

/// The reason why a file of revoked keys is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyRevocationsError {
    #[error("invalid KRL: {0}")]
    Krl(krl::KrlError),
    #[error(transparent)]
    NotText(#[from] text::TextError),
    #[error(
        "line {line}: not a public key; each needs a line of its own, and serials, ids and \
         hashes need a KRL of ssh-keygen -k"
    )]
    NotAKey { line: usize },
    #[error("line {line}: {}", text::LONE_RETURN)]
    LoneReturn { line: usize },
}

impl KeyRevocations {
    /// Parses a KRL or a text. Any mistake is an error, because a skipped entry would admit its
    /// key.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, KeyRevocationsError> {
        if let Some(content) = bytes.strip_prefix(krl::MAGIC) {
            return krl::parse(content).map_err(KeyRevocationsError::Krl);
        }

        let text = text::decode_lossy(bytes)?.text;
        let mut list = Self::default();
        for (line, content) in (1..).zip(text.lines()) {
            if content.trim_end().contains('\r') {
                return Err(KeyRevocationsError::LoneReturn { line });
            }
            for blob in blobs_in(content).ok_or(KeyRevocationsError::NotAKey { line })? {
                list.add_key(&blob);
            }
        }

        Ok(list)
    }

    pub(super) fn add_key(&mut self, blob: &[u8]) {
        self.hashes.insert(digest(&SHA256, blob).as_ref().to_vec());
    }

    pub(crate) fn has_key(&self, key: &KeyData) -> bool {
        if let Some(certificate) = key.certificate() {
            return self.has_certificate(certificate);
        }

        // A key that cannot be compared with the list is refused.
        let Some(blob) = blob_of(key) else { return true };
        [&SHA256, &SHA1_FOR_LEGACY_USE_ONLY]
            .into_iter()
            .any(|algorithm| self.hashes.contains(digest(algorithm, &blob).as_ref()))
    }

    pub(crate) fn has_certificate(&self, certificate: &Certificate) -> bool {
        if self.has_key(certificate.public_key()) || self.has_key(certificate.signature_key()) {
            return true;
        }

        let Some(authority) = blob_of(certificate.signature_key()) else { return true };
        let id = certificate.key_id().as_bytes();
        [authority.as_slice(), ANY_AUTHORITY]
            .into_iter()
            .filter_map(|blob| self.certificates.get(blob))
            .any(|revoked| revoked.ids.contains(id) || revoked.has_serial(certificate.serial()))
    }
}

impl AuthorityRevocations {
    pub(super) fn add_serial(&mut self, serial: u64) {
        *self.serials.entry(serial / 64).or_default() |= 1 << (serial % 64);
    }

    pub(super) fn add_range(&mut self, mut first: u64, mut last: u64) {
        // The new range absorbs all ranges that it overlaps.
        while let Some((&other_first, &other_last)) = self.ranges.range(..=last).next_back()
            && other_last >= first
        {
            self.ranges.remove(&other_first);
            first = first.min(other_first);
            last = last.max(other_last);
        }

        self.ranges.insert(first, last);
    }

    fn has_serial(&self, serial: u64) -> bool {
        self.serials.get(&(serial / 64)).is_some_and(|bits| bits & (1 << (serial % 64)) != 0)
            || self.ranges.range(..=serial).next_back().is_some_and(|(_, last)| serial <= *last)
    }
}

/// Returns the keys that a line revokes, or `None` if one is invalid. A line has several if a key
/// was appended to a file without a last line end. That key then looks like a part of a comment.
fn blobs_in(line: &str) -> Option<Vec<Vec<u8>>> {
    // Files that were joined have byte order marks in the middle.
    let line = line.trim_start_matches('\u{feff}').trim();
    let mut pairs = line.split_whitespace().zip(line.split_whitespace().skip(1));
    let is_comment = line.is_empty() || line.starts_with('#');

    let mut blobs = Vec::new();
    if !is_comment {
        let (kind, base64) = pairs.next()?;
        blobs.push(blob_in(kind, base64)?);
    }

    let later = pairs.filter(|(word, base64)| {
        base64.starts_with("AAAA")
            && base64.len() >= KEY_CHARACTERS_MIN
            && types_in(word).next().is_some()
    });
    for (index, (word, base64)) in later.enumerate() {
        // Unlike an appended key, one that is commented out does not begin within a word.
        let is_whole_word = types_in(word).any(|kind| kind == word.trim_start_matches('#'));
        if is_comment && index == 0 && is_whole_word {
            continue;
        }
        blobs.push(types_in(word).find_map(|kind| blob_in(kind, base64))?);
    }
    Some(blobs)
}

/// Returns the ends of a word that may be the type of a key.
fn types_in(word: &str) -> impl Iterator<Item = &str> {
    TYPE_PREFIXES.into_iter().filter_map(move |prefix| word.get(word.rfind(prefix)?..))
}

/// Decodes a key. As in sshd, a certificate stands for its key.
fn blob_in(kind: &str, base64: &str) -> Option<Vec<u8>> {
    let text = format!("{kind} {base64}");
    if text.contains("-cert-") {
        blob_of(Certificate::from_openssh(&text).ok()?.public_key())
    } else {
        PublicKey::from_openssh(&text).ok()?.to_bytes().ok()
    }
}

fn blob_of(key: &KeyData) -> Option<Vec<u8>> {
    PublicKey::from(key.clone()).to_bytes().ok()
}

#[cfg(test)]
mod tests {
    use super::AuthorityRevocations;

    #[test]
    fn ranges_can_overlap_in_any_order() {
        let ranges = [(5, 6), (9, 10), (3, 12), (4, 4), (20, 22), (22, 25), (18, 20), (14, 14)];
        let mut revoked = AuthorityRevocations::default();
        for (first, last) in ranges {
            revoked.add_range(first, last);
        }

        for serial in 0..30 {
            let expected = ranges.iter().any(|&(first, last)| (first..=last).contains(&serial));
            assert_eq!(revoked.has_serial(serial), expected, "{serial}");
        }
    }
}
