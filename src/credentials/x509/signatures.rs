//! Verifies the signatures of certificates, revocation lists and handshakes.

#[cfg(test)]
mod tests;

use p521::ecdsa::signature::hazmat::PrehashVerifier;
use ring::digest::{self, SHA1_FOR_LEGACY_USE_ONLY, SHA256, SHA384, SHA512};
use ring::signature::{self, UnparsedPublicKey};
use x509_parser::asn1_rs::{Any, BitString, FromDer, Oid};
use x509_parser::error::X509Error;
use x509_parser::objects::{oid_registry, oid2sn};
use x509_parser::oid_registry as oids;
use x509_parser::public_key::PublicKey;
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

/// The name of ECDSA with SHA-1, which the registry of the parser lacks (RFC 3279, 2.2.3).
const ECDSA_WITH_SHA1: &str = "1.2.840.10045.4.1";

/// The reason why a signature does not count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SignatureError {
    /// Another key has made it, or the data have changed.
    Wrong,
    /// The text names the algorithm or the key.
    Unsupported(String),
}

/// Returns whether an algorithm for signatures uses SHA-1.
pub(super) fn uses_sha1(algorithm: &Oid<'_>) -> bool {
    *algorithm == oids::OID_PKCS1_SHA1WITHRSA
        || *algorithm == oids::OID_SHA1_WITH_RSA
        || algorithm.to_id_string() == ECDSA_WITH_SHA1
}

/// Returns the usual name of an identifier, or else its numbers.
pub(super) fn oid_name(oid: &Oid<'_>) -> String {
    oid2sn(oid, oid_registry()).map_or_else(|_| oid.to_id_string(), str::to_owned)
}

/// Checks that `key` has signed a certificate or a revocation list.
pub(super) fn verify(der: &[u8], key: &SubjectPublicKeyInfo<'_>) -> Result<(), SignatureError> {
    let (message, algorithm, signature) = parts(der).ok_or(SignatureError::Wrong)?;
    if let Some(hash) = ecdsa_hash(&algorithm.algorithm) {
        return verify_ecdsa(key, hash, message, &signature.data);
    }

    match x509_parser::verify::verify_signature(key, &algorithm, &signature, message) {
        Ok(()) => Ok(()),
        Err(X509Error::SignatureUnsupportedAlgorithm) => Err(SignatureError::Unsupported(format!(
            "the algorithm {}",
            oid_name(&algorithm.algorithm)
        ))),
        Err(_) => {
            Err(rsa_limit(key, &algorithm)
                .map_or(SignatureError::Wrong, SignatureError::Unsupported))
        }
    }
}

/// Splits signed data into the message, the algorithm and the signature (RFC 5280, 4.1 and 5.1).
fn parts(der: &[u8]) -> Option<(&[u8], AlgorithmIdentifier<'_>, BitString<'_>)> {
    let (_, whole) = Any::from_der(der).ok()?;
    let (rest, _) = Any::from_der(whole.data).ok()?;
    let message = whole.data.strip_suffix(rest)?;
    let (rest, algorithm) = AlgorithmIdentifier::from_der(rest).ok()?;
    let (_, signature) = BitString::from_der(rest).ok()?;
    Some((message, algorithm, signature))
}

fn ecdsa_hash(algorithm: &Oid<'_>) -> Option<&'static digest::Algorithm> {
    if *algorithm == oids::OID_SIG_ECDSA_WITH_SHA256 {
        Some(&SHA256)
    } else if *algorithm == oids::OID_SIG_ECDSA_WITH_SHA384 {
        Some(&SHA384)
    } else if *algorithm == oids::OID_SIG_ECDSA_WITH_SHA512 {
        Some(&SHA512)
    } else {
        (algorithm.to_id_string() == ECDSA_WITH_SHA1).then_some(&SHA1_FOR_LEGACY_USE_ONLY)
    }
}

/// Names what `ring` lacks for a signature of RSA. It reports that like a wrong signature.
fn rsa_limit(
    key: &SubjectPublicKeyInfo<'_>,
    algorithm: &AlgorithmIdentifier<'_>,
) -> Option<String> {
    if let Ok(PublicKey::RSA(rsa)) = key.parsed() {
        let bits = rsa.modulus.iter().skip_while(|byte| **byte == 0).count() * 8;
        if !(2048..=8192).contains(&bits) {
            return Some(format!("an RSA key of {bits} bits"));
        }
    }
    if algorithm.algorithm != oids::OID_PKCS1_RSASSAPSS {
        return None;
    }

    let parameters = RsaSsaPssParams::try_from(algorithm.parameters.as_ref()?).ok()?;
    let hash = parameters.hash_algorithm_oid();
    let has_usual_salt = match parameters.salt_length() {
        32 => *hash == oids::OID_NIST_HASH_SHA256,
        48 => *hash == oids::OID_NIST_HASH_SHA384,
        64 => *hash == oids::OID_NIST_HASH_SHA512,
        _ => false,
    };
    if !has_usual_salt {
        return Some("RSA-PSS whose salt and digest differ in length".to_owned());
    }
    let has_one_hash = parameters.mask_gen_algorithm().is_ok_and(|mask| mask.hash == *hash);
    (!has_one_hash).then(|| "RSA-PSS with two different digests".to_owned())
}

/// Checks a signature of ECDSA, for any pair of a curve and a digest.
pub(crate) fn verify_ecdsa(
    key: &SubjectPublicKeyInfo<'_>,
    hash: &'static digest::Algorithm,
    message: &[u8],
    signature: &[u8],
) -> Result<(), SignatureError> {
    if key.algorithm.algorithm != oids::OID_KEY_TYPE_EC_PUBLIC_KEY {
        return Err(SignatureError::Wrong);
    }
    let Some(curve) = key.algorithm.parameters.as_ref().and_then(|any| any.as_oid().ok()) else {
        return Err(SignatureError::Unsupported("a curve with explicit parameters".to_owned()));
    };
    let point: &[u8] = &key.subject_public_key.data;

    macro_rules! verifies_on {
        ($curve:ident) => {{
            let key = $curve::ecdsa::VerifyingKey::from_sec1_bytes(point)
                .or(Err(SignatureError::Wrong))?;
            let signature =
                $curve::ecdsa::Signature::from_der(signature).or(Err(SignatureError::Wrong))?;
            key.verify_prehash(digest::digest(hash, message).as_ref(), &signature).is_ok()
        }};
    }
    // `ring` is faster, but knows only some pairs, and only points that are not compressed.
    let ring_verifies = |algorithm: &'static signature::EcdsaVerificationAlgorithm| {
        UnparsedPublicKey::new(algorithm, point).verify(message, signature).is_ok()
    };
    let is_uncompressed = point.first() == Some(&4);

    let is_valid = if curve == oids::OID_EC_P256 && *hash == SHA256 && is_uncompressed {
        ring_verifies(&signature::ECDSA_P256_SHA256_ASN1)
    } else if curve == oids::OID_NIST_EC_P384 && *hash == SHA384 && is_uncompressed {
        ring_verifies(&signature::ECDSA_P384_SHA384_ASN1)
    } else if curve == oids::OID_EC_P256 {
        verifies_on!(p256)
    } else if curve == oids::OID_NIST_EC_P384 {
        verifies_on!(p384)
    } else if curve == oids::OID_NIST_EC_P521 {
        verifies_on!(p521)
    } else {
        return Err(SignatureError::Unsupported(format!("the curve {}", oid_name(&curve))));
    };
    if is_valid { Ok(()) } else { Err(SignatureError::Wrong) }
}
