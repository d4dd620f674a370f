//! Reads certificates, private keys and revocation lists in the forms in which tools save them.

#[cfg(test)]
mod tests;

use super::split_list::SplitList;
use p256::pkcs8::{AssociatedOid, PrivateKeyInfoRef};
use quorate_model::base::text::decode_lossy;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sec1::EcPrivateKey;
use x509_parser::asn1_rs::{self, Any, Class, FromDer, Tag};
use x509_parser::error::X509Error;
use x509_parser::prelude::X509Certificate;

/// The tag of the field `content` in a `ContentInfo` (RFC 5652, 3).
const CONTENT_TAG: u32 = 0;

/// The tags of the fields `certificates` and `crls` in a `SignedData` (RFC 5652, 5.1).
const CERTIFICATES_TAG: u32 = 0;
const LISTS_TAG: u32 = 1;

/// The encoded identifiers `clientAuth` and `anyExtendedKeyUsage` (RFC 5280, 4.2.1.12).
const CLIENT_USAGES: [&[u8]; 2] = [&[0x2b, 6, 1, 5, 5, 7, 3, 2], &[0x55, 0x1d, 0x25, 0]];

const PEM_BEGIN: &str = "-----BEGIN ";

/// The reason why a certificate, a key or a revocation list cannot be used. Callers put the name of
/// the file or leaf before the text.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CredentialError {
    #[error("a block of PEM is damaged or incomplete")]
    DamagedPem,
    #[error("a part in DER is damaged or incomplete")]
    DamagedDer,
    #[error("it is no X.509 certificate: {0}")]
    InvalidCertificate(asn1_rs::Err<X509Error>),
    #[error(
        "it is no certificate in PEM, DER or CMS. To convert PKCS #12, use `openssl pkcs12 -nodes`"
    )]
    UnknownCertificateFormat,
    #[error("it contains no certificate")]
    NoCertificate,
    #[error("it contains a private key, which others could read here")]
    ExposedKey,
    #[error("the private key is encrypted: save it without a passphrase, with `openssl pkey`")]
    EncryptedKey,
    #[error("it contains no private key")]
    NoKey,
    #[error("it is no private key in PKCS #8, PKCS #1 or SEC 1")]
    UnknownKeyFormat,
    #[error("it is no private key for SSH: {0}")]
    InvalidHostKey(Box<russh::keys::Error>),
    #[error("the private key does not belong to the certificate")]
    MismatchedKey,
    #[error("it cannot be sealed")]
    SealingFailed,
    #[error("another cluster has sealed it: send the key itself")]
    ForeignSeal,
    #[error("it contains no revocation list")]
    NoRevocationList,
    #[error("it is no revocation list: {0}")]
    InvalidRevocationList(asn1_rs::Err<X509Error>),
}

/// Transports collect the errors of their settings as texts, for alarms.
impl From<CredentialError> for String {
    fn from(error: CredentialError) -> Self {
        error.to_string()
    }
}

/// Returns the blocks of PEM whose label has one of these endings. Other data count as one block of
/// DER.
fn blocks(bytes: &[u8], endings: &[&str]) -> Result<Vec<Vec<u8>>, CredentialError> {
    let text = match decode_lossy(bytes) {
        Ok(mended) if mended.text.contains(PEM_BEGIN) => mended.text,
        _ if bytes.trim_ascii().is_empty() => return Ok(Vec::new()),
        _ => return Ok(vec![bytes.to_vec()]),
    };

    // The library skips a last block without an end.
    let all =
        pem::parse_many(&*text).ok().filter(|all| all.len() == text.matches(PEM_BEGIN).count());
    let mut found = Vec::new();
    for block in all.ok_or(CredentialError::DamagedPem)? {
        if !endings.iter().any(|ending| block.tag().ends_with(ending)) {
            continue;
        }
        // PKCS #8 says so in the label, and the older formats in a header.
        if block.tag().starts_with("ENCRYPTED") || block.headers().get("Proc-Type").is_some() {
            return Err(CredentialError::EncryptedKey);
        }
        found.push(block.into_contents());
    }
    Ok(found)
}

/// Like `blocks`, for data in which files of PEM and of DER may have been joined.
fn mixed_blocks(bytes: &[u8], endings: &[&str]) -> Result<Vec<Vec<u8>>, CredentialError> {
    if memchr::memmem::find(bytes, PEM_BEGIN.as_bytes()).is_none() {
        return blocks(bytes, endings);
    }

    let mut found = Vec::new();
    let mut text = Vec::new();
    let mut rest = bytes;
    // A long sequence of DER begins with two bytes that UTF-8 never has.
    while let Some(at) = rest.windows(2).position(|pair| matches!(pair, [0x30, 0x81..=0x84])) {
        let (before, der) = rest.split_at(at);
        let (after, _) = Any::from_der(der).or(Err(CredentialError::DamagedDer))?;
        text.extend_from_slice(before);
        found.extend(der.strip_suffix(after).map(<[u8]>::to_vec));
        rest = after;
    }

    text.extend_from_slice(rest);
    found.extend(blocks(&text, endings)?);
    Ok(found)
}

/// Parses a certificate.
pub(crate) fn parse(der: &[u8]) -> Result<X509Certificate<'_>, CredentialError> {
    match X509Certificate::from_der(der) {
        Ok((_, certificate)) => Ok(certificate),
        Err(error) => Err(CredentialError::InvalidCertificate(error)),
    }
}

/// Returns the certificates in PEM, in DER, or in a CMS structure (RFC 9640,
/// `trust-anchor-cert-cms`).
///
/// # Errors
/// There are none, or one is damaged.
pub(crate) fn certificates(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, CredentialError> {
    let mut all = Vec::new();
    for block in blocks(bytes, &["CERTIFICATE", "PKCS7", "CMS"])? {
        let count_before = all.len();
        let mut rest = signed_field(&block, CERTIFICATES_TAG).unwrap_or(&block);
        // A block with a trusted certificate has further data after it.
        while let Ok((after, _)) = X509Certificate::from_der(rest) {
            if let Some(der) = rest.get(..rest.len() - after.len()) {
                all.push(CertificateDer::from(der.to_vec()));
            }
            rest = after;
        }

        if all.len() == count_before {
            return Err(CredentialError::UnknownCertificateFormat);
        }
    }

    if all.is_empty() { Err(CredentialError::NoCertificate) } else { Ok(all) }
}

/// Checks certificates that other users can read. A file for a server often has the key too.
pub(crate) fn check_public(bytes: &[u8]) -> Result<(), CredentialError> {
    if decode_lossy(bytes).is_ok_and(|mended| mended.text.contains("PRIVATE KEY-----")) {
        return Err(CredentialError::ExposedKey);
    }

    certificates(bytes)?;
    enclosed_lists(bytes)?;
    Ok(())
}

/// Returns the certificates whose trust settings of OpenSSL (`x509 -trustout`) exclude clients.
pub(crate) fn rejected_for_clients(bytes: &[u8]) -> Result<Vec<Vec<u8>>, CredentialError> {
    let mut rejected = Vec::new();
    for block in blocks(bytes, &["TRUSTED CERTIFICATE"])? {
        let Ok((after, certificate)) = X509Certificate::from_der(&block) else { continue };
        // In joined files of DER, the next file follows instead of trust settings.
        if parse(after).is_ok() || SplitList::from_der(after).is_ok() {
            continue;
        }

        let Some(settings) = elements(after).next() else { continue };
        if elements(settings.data).any(|field| excludes_clients(&field)) {
            rejected.push(certificate.as_raw().to_vec());
        }
    }

    Ok(rejected)
}

/// Returns whether this field of the trust settings forbids the use for clients.
fn excludes_clients(field: &Any<'_>) -> bool {
    let names_clients = elements(field.data).any(|usage| CLIENT_USAGES.contains(&usage.data));

    // The trusted usages are a sequence, and the rejected ones have the tag 0.
    match field.class() {
        Class::ContextSpecific => field.tag() == Tag(0) && names_clients,
        _ => field.tag() == Tag::Sequence && !names_clients,
    }
}

/// Returns consecutive elements of DER, up to the first damaged one.
fn elements(mut der: &[u8]) -> impl Iterator<Item = Any<'_>> {
    std::iter::from_fn(move || {
        let (rest, element) = Any::from_der(der).ok()?;
        der = rest;
        Some(element)
    })
}

/// Returns the content of a field in the `SignedData` of a `ContentInfo` (RFC 5652, 5.1).
fn signed_field(der: &[u8], tag: u32) -> Option<&[u8]> {
    let signed_data = tagged_field(der, CONTENT_TAG)?;
    tagged_field(signed_data, tag)
}

/// Returns the content of the field with a context-specific tag in a sequence.
fn tagged_field(der: &[u8], tag: u32) -> Option<&[u8]> {
    let sequence = elements(der).next()?;
    let field = elements(sequence.data)
        .find(|field| field.class() == Class::ContextSpecific && field.tag() == Tag(tag))?;
    Some(field.data)
}

/// Returns the private key in PEM or DER: PKCS #8, PKCS #1 or SEC 1.
pub(crate) fn private_key(bytes: &[u8]) -> Result<PrivateKeyDer<'static>, CredentialError> {
    let der = blocks(bytes, &["PRIVATE KEY"])?.into_iter().next().ok_or(CredentialError::NoKey)?;
    let der = complete_ec_key(&der).unwrap_or(der);

    // The conversion looks only at the first bytes, so it would accept a truncated key.
    if Any::from_der(&der).is_err() {
        return Err(CredentialError::UnknownKeyFormat);
    }
    PrivateKeyDer::try_from(der).or(Err(CredentialError::UnknownKeyFormat))
}

/// Returns a key of P-256 or P-384 in the form that the libraries read. Java omits the public part
/// (RFC 5915, 3), and GnuTLS writes the private part as a signed number of any length.
fn complete_ec_key(der: &[u8]) -> Option<Vec<u8>> {
    let (key, curve) = match PrivateKeyInfoRef::try_from(der) {
        Ok(info) => {
            let key = EcPrivateKey::try_from(info.private_key.as_bytes()).ok()?;
            let curve = info.algorithm.parameters_oid().ok()?;
            (key, curve)
        }
        Err(_) => {
            let key = EcPrivateKey::try_from(der).ok()?;
            let curve = key.parameters?.named_curve()?;
            (key, curve)
        }
    };

    let number = key.private_key.strip_prefix(&[0]).unwrap_or(key.private_key);
    let complete = if curve == p256::NistP256::OID {
        p256::SecretKey::from_slice(number).ok()?.to_sec1_der()
    } else if curve == p384::NistP384::OID {
        p384::SecretKey::from_slice(number).ok()?.to_sec1_der()
    } else {
        return None;
    };
    Some(complete.ok()?.to_vec())
}

/// Returns a private key as a host key for SSH. It may also have the format of OpenSSH.
pub(crate) fn host_key(bytes: &[u8]) -> Result<russh::keys::PrivateKey, CredentialError> {
    let der = blocks(bytes, &["PRIVATE KEY"])?.into_iter().next().unwrap_or_default();
    let der = complete_ec_key(&der).unwrap_or(der);
    let label = match PrivateKeyDer::try_from(der.as_slice()) {
        Ok(PrivateKeyDer::Pkcs1(_)) => "RSA PRIVATE KEY",
        Ok(PrivateKeyDer::Sec1(_)) => "EC PRIVATE KEY",
        Ok(_) => "PRIVATE KEY",
        Err(_) => "OPENSSH PRIVATE KEY",
    };

    // The library reads only PEM, and takes the format from the label.
    russh::keys::decode_secret_key(&pem(label, &der), None)
        .map_err(|error| CredentialError::InvalidHostKey(Box::new(error)))
}

/// Returns a block of PEM (RFC 7468).
pub(crate) fn pem(label: &'static str, der: &[u8]) -> String {
    let with_line_feeds = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new(label, der), with_line_feeds)
}

/// Returns the revocation lists in PEM, DER or CMS, each in DER.
///
/// # Errors
/// There are none, or one is damaged.
pub(crate) fn revocation_lists(bytes: &[u8]) -> Result<Vec<Vec<u8>>, CredentialError> {
    let lists = enclosed_lists(bytes)?;
    if lists.is_empty() { Err(CredentialError::NoRevocationList) } else { Ok(lists) }
}

/// Like `revocation_lists`, but accepts data that have only certificates.
pub(crate) fn enclosed_lists(bytes: &[u8]) -> Result<Vec<Vec<u8>>, CredentialError> {
    let mut lists = Vec::new();
    for block in mixed_blocks(bytes, &["CRL", "PKCS7", "CMS"])? {
        let mut rest = match signed_field(&block, LISTS_TAG) {
            Some(field) => field,
            None if signed_field(&block, CERTIFICATES_TAG).is_some() => continue,
            None => block.as_slice(),
        };

        while !rest.trim_ascii().is_empty() {
            rest = rest.trim_ascii_start();
            if let Ok((after, _)) = X509Certificate::from_der(rest) {
                rest = after;
                continue;
            }

            rest = match SplitList::from_der(rest) {
                Ok((after, list)) => {
                    lists.push(list.whole.to_vec());
                    after
                }
                Err(error) => match Any::from_der(rest) {
                    // CMS can also have other kinds of revocation data, such as OCSP responses.
                    Ok((after, other)) if other.class() == Class::ContextSpecific => after,
                    // A trusted certificate of OpenSSL has further data after it.
                    _ if parse(&block).is_ok() => break,
                    _ => return Err(CredentialError::InvalidRevocationList(error)),
                },
            };
        }
    }

    Ok(lists)
}

/// Checks that one of the certificates has the public part of `key`.
pub(crate) fn check_pair(key: &[u8], chain: &[u8]) -> Result<(), CredentialError> {
    // A key that TLS cannot use is accepted, because it may be for an application.
    let Ok(key) = private_key(key) else { return Ok(()) };
    let Ok(signer) = rustls::crypto::ring::sign::any_supported_type(&key) else { return Ok(()) };
    let Some(public) = signer.public_key() else { return Ok(()) };

    for der in certificates(chain)? {
        if parse(&der).is_ok_and(|certificate| *certificate.public_key().raw == *public) {
            return Ok(());
        }
    }

    Err(CredentialError::MismatchedKey)
}
