//! Reads certificates, private keys and revocation lists in the forms in which tools save them.

use crate::base::text::decode;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use p256::pkcs8::{AssociatedOid, PrivateKeyInfoRef};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sec1::EcPrivateKey;
use x509_parser::asn1_rs::{Any, Class, FromDer, Tag};
use x509_parser::pem::Pem;
use x509_parser::prelude::{CertificateRevocationList, X509Certificate};

/// The tags of the fields `certificates` and `crls` in a `SignedData` (RFC 5652, 5.1).
const CERTIFICATES_TAG: u32 = 0;
const LISTS_TAG: u32 = 1;

/// The encoded identifiers `clientAuth` and `anyExtendedKeyUsage` (RFC 5280, 4.2.1.12).
const CLIENT_USAGES: [&[u8]; 2] = [&[0x2b, 6, 1, 5, 5, 7, 3, 2], &[0x55, 0x1d, 0x25, 0]];

/// Returns the blocks of PEM whose label has one of these endings. Other data count as one block of DER.
fn blocks(bytes: &[u8], endings: &[&str]) -> Result<Vec<Vec<u8>>, String> {
    let Some(text) = decode(bytes).ok().filter(|text| text.contains("-----BEGIN ")) else {
        return Ok(Vec::from_iter((!bytes.trim_ascii().is_empty()).then(|| bytes.to_vec())));
    };
    // Files that were joined may lack a line break between them.
    let text = text.replace("-----BEGIN ", "\n-----BEGIN ");
    let lines: String = text.split(['\r', '\n']).flat_map(|line| [line.trim(), "\n"]).collect();
    let mut found = Vec::new();
    for block in lines.split("-----BEGIN ").skip(1) {
        let label = block.split_once("-----").map_or("", |(label, _)| label);
        if !endings.iter().any(|it| label.ends_with(it)) {
            continue;
        }
        if block.contains("ENCRYPTED") {
            return Err(
                "the private key is encrypted: save it without a passphrase, with `openssl pkey`"
                    .to_owned(),
            );
        }
        let whole = format!("-----BEGIN {block}");
        let pem = Pem::iter_from_buffer(whole.as_bytes()).next().and_then(Result::ok);
        found
            .push(pem.ok_or_else(|| format!("a block {label} is damaged or incomplete"))?.contents);
    }
    Ok(found)
}

/// Does the same for data in which files of PEM and of DER may have been joined.
fn mixed_blocks(bytes: &[u8], endings: &[&str]) -> Result<Vec<Vec<u8>>, String> {
    if memchr::memmem::find(bytes, b"-----BEGIN ").is_none() {
        return blocks(bytes, endings);
    }

    let mut found = Vec::new();
    let mut text = Vec::new();
    let mut rest = bytes;
    // A long sequence of DER begins with two bytes that UTF-8 never has.
    while let Some(at) = rest.windows(2).position(|pair| matches!(pair, [0x30, 0x81..=0x84])) {
        let (before, der) = rest.split_at(at);
        let (after, _) = Any::from_der(der).or(Err("a part in DER is damaged or incomplete"))?;
        text.extend_from_slice(before);
        found.extend(der.strip_suffix(after).map(<[u8]>::to_vec));
        rest = after;
    }
    text.extend_from_slice(rest);
    found.extend(blocks(&text, endings)?);
    Ok(found)
}

/// Parses a certificate.
pub(crate) fn parse(der: &[u8]) -> Result<X509Certificate<'_>, String> {
    X509Certificate::from_der(der)
        .map(|(_, it)| it)
        .map_err(|error| format!("it is no X.509 certificate: {error}"))
}

/// Returns the certificates in PEM, in DER, or in a CMS structure (RFC 9640, `trust-anchor-cert-cms`).
///
/// # Errors
/// There are none, or one is damaged.
pub(crate) fn certificates(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let mut all = Vec::new();
    for block in blocks(bytes, &["CERTIFICATE", "PKCS7", "CMS"])? {
        let joined = signed_field(&block, CERTIFICATES_TAG).unwrap_or(&block);
        let (mut rest, first) = (joined, all.len());
        // A block with a trusted certificate has further data after it.
        while let Ok((after, _)) = X509Certificate::from_der(rest) {
            all.extend(
                rest.get(..rest.len() - after.len()).map(|it| CertificateDer::from(it.to_vec())),
            );
            rest = after;
        }
        if all.len() == first {
            return Err("it is no certificate in PEM, DER or CMS. To convert PKCS #12, use `openssl pkcs12 -nodes`".to_owned());
        }
    }
    if all.is_empty() { Err("it contains no certificate".to_owned()) } else { Ok(all) }
}

/// Checks certificates that other users can read. A file for a server often has the key too.
pub(crate) fn check_public(bytes: &[u8]) -> Result<(), String> {
    if decode(bytes).is_ok_and(|text| text.contains("PRIVATE KEY-----")) {
        return Err("it contains a private key, which others could read here".to_owned());
    }
    certificates(bytes)?;
    enclosed_lists(bytes).map(drop)
}

/// Returns the certificates whose trust settings of OpenSSL (`x509 -trustout`) exclude clients.
pub(crate) fn rejected_for_clients(bytes: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let has_clients =
        |field: &Any<'_>| elements(field.data).any(|usage| CLIENT_USAGES.contains(&usage.data));
    // The trusted usages are a sequence, and the rejected ones have the tag 0.
    let rejects = |field: Any<'_>| match field.class() {
        Class::ContextSpecific => field.tag().0 == 0 && has_clients(&field),
        _ => field.tag() == Tag::Sequence && !has_clients(&field),
    };

    let mut rejected = Vec::new();
    for block in blocks(bytes, &["TRUSTED CERTIFICATE"])? {
        let Ok((after, certificate)) = X509Certificate::from_der(&block) else { continue };
        let is_joined = parse(after).is_ok() || CertificateRevocationList::from_der(after).is_ok();
        if !is_joined
            && elements(after).take(1).flat_map(|settings| elements(settings.data)).any(rejects)
        {
            rejected.push(certificate.as_raw().to_vec());
        }
    }
    Ok(rejected)
}

fn elements(mut der: &[u8]) -> impl Iterator<Item = Any<'_>> {
    std::iter::from_fn(move || Any::from_der(der).ok().map(|(rest, it)| (der = rest, it).1))
}

/// Returns the content of a field in the `SignedData` of a `ContentInfo` (RFC 5652, 5.1).
fn signed_field(der: &[u8], tag: u32) -> Option<&[u8]> {
    let tagged = |der, tag: u32| {
        let content = elements(elements(der).next()?.data);
        content
            .into_iter()
            .find(|it| it.class() == Class::ContextSpecific && it.tag().0 == tag)
            .map(|it| it.data)
    };
    tagged(tagged(der, 0)?, tag)
}

/// Returns the private key in PEM or DER: PKCS #8, PKCS #1 or SEC 1.
pub(crate) fn private_key(bytes: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    let der =
        blocks(bytes, &["PRIVATE KEY"])?.into_iter().next().ok_or("it contains no private key")?;
    let der = complete_ec_key(&der).unwrap_or(der);
    let is_whole = Any::from_der(&der).is_ok();
    PrivateKeyDer::try_from(der)
        .ok()
        .filter(|_| is_whole)
        .ok_or_else(|| "it is no private key in PKCS #8, PKCS #1 or SEC 1".to_owned())
}

/// Returns a key of P-256 or P-384 in the form that the libraries read. Java omits the public part
/// (RFC 5915, 3), and GnuTLS writes the private part as a signed number of any length.
fn complete_ec_key(der: &[u8]) -> Option<Vec<u8>> {
    let (key, curve) = match PrivateKeyInfoRef::try_from(der) {
        Ok(info) => (
            EcPrivateKey::try_from(info.private_key.as_bytes()).ok()?,
            info.algorithm.parameters_oid().ok()?,
        ),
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
pub(crate) fn host_key(bytes: &[u8]) -> Result<russh::keys::PrivateKey, String> {
    let der = blocks(bytes, &["PRIVATE KEY"])?.into_iter().next().unwrap_or_default();
    let der = complete_ec_key(&der).unwrap_or(der);
    let label = match PrivateKeyDer::try_from(der.as_slice()) {
        Ok(PrivateKeyDer::Pkcs1(_)) => "RSA PRIVATE KEY",
        Ok(PrivateKeyDer::Sec1(_)) => "EC PRIVATE KEY",
        Ok(_) => "PRIVATE KEY",
        Err(_) => "OPENSSH PRIVATE KEY",
    };
    let pem = format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der));
    russh::keys::decode_secret_key(&pem, None)
        .map_err(|error| format!("it is no private key for SSH: {error}"))
}

/// Returns the revocation lists in PEM, DER or CMS, each in DER.
///
/// # Errors
/// There are none, or one is damaged.
pub(crate) fn revocation_lists(bytes: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let lists = enclosed_lists(bytes)?;
    if lists.is_empty() { Err("it contains no revocation list".to_owned()) } else { Ok(lists) }
}

/// Does the same for data that may have only certificates.
pub(crate) fn enclosed_lists(bytes: &[u8]) -> Result<Vec<Vec<u8>>, String> {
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
            rest = match (CertificateRevocationList::from_der(rest), Any::from_der(rest)) {
                (Ok((after, list)), _) => {
                    lists.push(list.as_raw().to_vec());
                    after
                }
                // CMS can also have other kinds of revocation data, such as OCSP responses.
                (_, Ok((after, other))) if other.class() == Class::ContextSpecific => after,
                // A trusted certificate of OpenSSL has further data after it.
                _ if parse(&block).is_ok() => break,
                (Err(error), _) => return Err(format!("it is no revocation list: {error}")),
            };
        }
    }
    Ok(lists)
}

/// Checks that one of the certificates has the public part of `key`. Keys that TLS cannot use may be for applications.
pub(crate) fn check_pair(key: &[u8], chain: &[u8]) -> Result<(), String> {
    let key = private_key(key)
        .ok()
        .and_then(|it| rustls::crypto::ring::sign::any_supported_type(&it).ok());
    let Some(public) = key.as_ref().and_then(|it| it.public_key()) else { return Ok(()) };
    let has_key = certificates(chain)?
        .iter()
        .any(|der| parse(der).is_ok_and(|it| *it.public_key().raw == *public));
    has_key
        .then_some(())
        .ok_or_else(|| "the private key does not belong to the certificate".to_owned())
}
