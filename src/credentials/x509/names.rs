//! Derives the name of a user from a certificate (RFC 7589, 7; RFC 7407).

use core::net::Ipv4Addr;
use serde::Deserialize;
use sha2::Digest;
use std::collections::BTreeSet;
use std::str::FromStr;
use x509_parser::asn1_rs::{Any, Tag};
use x509_parser::prelude::{GeneralName, X509Certificate, X509Name};
use x509_parser::x509::RelativeDistinguishedName;

/// Bytes of the name of a user.
const NAME_BYTES_MAX: usize = 256;

/// One entry of the map from certificates to names.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct CertToName {
    /// Without one, the entry applies to all certificates.
    pub(crate) fingerprint: Option<Fingerprint>,
    pub(crate) map_type: MapType,
    /// The user, for the type `specified`.
    pub(crate) name: Option<String>,
}

/// The part of a certificate that becomes the name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum MapType {
    Specified,
    SanRfc822Name,
    SanDnsName,
    SanIpAddress,
    SanAny,
    CommonName,
}

/// The digest of a certificate. Its length says which algorithm has made it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Fingerprint(Vec<u8>);

/// The numbers of SHA-1 to SHA-512 in a `tls-fingerprint`, with the bytes of their digests.
const ALGORITHMS: [(u8, usize); 5] = [(2, 20), (3, 28), (4, 32), (5, 48), (6, 64)];

impl FromStr for Fingerprint {
    type Err = String;

    /// Parses a `tls-fingerprint`, or the output of `openssl x509 -fingerprint`.
    fn from_str(text: &str) -> Result<Self, String> {
        let digits = Vec::from_iter(
            text.rsplit('=').next().unwrap_or_default().trim().chars().filter(|it| *it != ':'),
        );
        let byte = |pair: &[char]| {
            u8::try_from(pair.first()?.to_digit(16)? << 4 | pair.get(1)?.to_digit(16)?).ok()
        };
        let bytes: Vec<u8> = digits.chunks(2).map(byte).collect::<Option<_>>().unwrap_or_default();
        match bytes.split_first() {
            Some((algorithm, digest)) if ALGORITHMS.contains(&(*algorithm, digest.len())) => Ok(Self(digest.to_vec())),
            _ if ALGORITHMS.iter().any(|(_, length)| *length == bytes.len()) => Ok(Self(bytes)),
            _ => Err("a fingerprint must be a digest of SHA-1 or SHA-2 in hexadecimal, as `openssl x509 -fingerprint -sha256` prints it".to_owned()),
        }
    }
}

impl TryFrom<String> for Fingerprint {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl Fingerprint {
    fn is_of(&self, der: &[u8]) -> bool {
        self.0
            == match self.0.len() {
                20 => ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, der)
                    .as_ref()
                    .to_vec(),
                28 => sha2::Sha224::digest(der).to_vec(),
                32 => sha2::Sha256::digest(der).to_vec(),
                48 => sha2::Sha384::digest(der).to_vec(),
                _ => sha2::Sha512::digest(der).to_vec(),
            }
    }
}

/// Returns the `tls-fingerprint` of a certificate with SHA-256.
pub(crate) fn fingerprint(der: &[u8]) -> String {
    sha2::Sha256::digest(der)
        .iter()
        .fold("04".to_owned(), |text, byte| format!("{text}:{byte:02X}"))
}

/// Returns the user of `client`. `chain` has that certificate, and those that certify it. Without a map, the common name counts.
pub(super) fn user_of(
    map: &[CertToName],
    client: &X509Certificate<'_>,
    chain: &[&[u8]],
) -> Result<String, String> {
    let is_valid = |name: &String| {
        (1..=NAME_BYTES_MAX).contains(&name.len())
            && !name.contains(|it: char| it.is_control() || matches!(it, '\u{fffe}' | '\u{ffff}'))
    };
    if map.is_empty() {
        let name = name_in(client, MapType::CommonName).filter(is_valid);
        return name.ok_or_else(|| "the certificate has no common name that can be a user, and there is no cert-to-name".to_owned());
    }
    let applies = |entry: &&CertToName| {
        entry.fingerprint.as_ref().is_none_or(|it| chain.iter().any(|der| it.is_of(der)))
    };
    let name = |entry: &CertToName| {
        if entry.map_type == MapType::Specified {
            entry.name.clone()
        } else {
            name_in(client, entry.map_type)
        }
    };
    map.iter().filter(applies).filter_map(name).find(is_valid).ok_or_else(|| match map.iter().find(applies) {
        Some(_) => "the certificate lacks the kind of name that its entries of cert-to-name ask for".to_owned(),
        None => "no entry of cert-to-name has the fingerprint of the certificate, or of an authority above it".to_owned(),
    })
}

fn name_in(certificate: &X509Certificate<'_>, map_type: MapType) -> Option<String> {
    if map_type == MapType::CommonName {
        // The last one is the most specific.
        return directory_string(certificate.subject().iter_common_name().last()?.attr_value());
    }
    let mapped = |name: &GeneralName<'_>| match (name, map_type) {
        (GeneralName::RFC822Name(address), MapType::SanRfc822Name | MapType::SanAny) => address
            .rsplit_once('@')
            .map(|(local, host)| format!("{local}@{}", host.to_ascii_lowercase())),
        (GeneralName::DNSName(name), MapType::SanDnsName | MapType::SanAny) => {
            Some(name.to_ascii_lowercase())
        }
        (GeneralName::IPAddress(bytes), MapType::SanIpAddress | MapType::SanAny) => {
            match <[u8; 4]>::try_from(*bytes) {
                Ok(four) => Some(Ipv4Addr::from(four).to_string()),
                Err(_) => Some(format!("{:032x}", u128::from_be_bytes((*bytes).try_into().ok()?))),
            }
        }
        _ => None,
    };
    certificate.subject_alternative_name().ok()??.value.general_names.iter().find_map(mapped)
}

/// Converts each form of a `DirectoryString` (RFC 5280, 4.1.2.4) to UTF-8 (RFC 7407, 4.1).
pub(super) fn directory_string(value: &Any<'_>) -> Option<String> {
    let bytes_per_character = match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::NumericString => {
            return String::from_utf8(value.data.to_vec()).ok();
        }
        // OpenSSL reads and writes it as Latin-1.
        Tag::TeletexString => 1,
        Tag::BmpString => 2,
        Tag::UniversalString => 4,
        _ => return None,
    };

    let character = |bytes: &[u8]| {
        let number = bytes.iter().fold(0, |high, low| high << 8 | u32::from(*low));
        char::from_u32(number).filter(|_| bytes.len() == bytes_per_character)
    };
    value.data.chunks(bytes_per_character).map(character).collect()
}

/// A distinguished name without the differences that do not count: the types of its strings, the case of
/// ASCII letters, and extra spaces (RFC 5280, 7.1).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ComparableName(Vec<BTreeSet<[Vec<u8>; 2]>>);

impl ComparableName {
    pub(super) fn from_name(name: &X509Name<'_>) -> Self {
        Self(name.iter_rdn().map(Self::part).collect())
    }

    fn part(part: &RelativeDistinguishedName<'_>) -> BTreeSet<[Vec<u8>; 2]> {
        let comparable = |value: &Any<'_>| match directory_string(value) {
            Some(text) => Vec::from_iter(text.split_ascii_whitespace())
                .join(" ")
                .to_ascii_lowercase()
                .into_bytes(),
            None => value.data.to_vec(),
        };
        BTreeSet::from_iter(part.iter().map(|attribute| {
            [attribute.attr_type().as_bytes().to_vec(), comparable(attribute.attr_value())]
        }))
    }

    /// Returns whether this name is `base`, or below it.
    pub(super) fn is_within(&self, base: &Self) -> bool {
        self.0.starts_with(&base.0)
    }
}
