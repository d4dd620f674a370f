//! The certificate authority of the cluster, and the certificates that it signs.
//!
//! The certificate of a member contains its incarnation, lineage and cluster as one DNS name. So
//! the usual check of the name also checks the identity of the member (PROTOCOL F41). Certificates
//! do not expire: the log decides who is a member, and the clock of a device may be wrong.

use crate::credentials::certificates::pem;
use crate::limits::PREVIOUS_LINEAGES_MAX;
use quorate_cluster::replication::state::Authority;
use quorate_model::base::ids::{ClusterId, Digest, Incarnation, Lineage};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SanType,
    SignatureAlgorithm, date_time_ymd,
};
use rustls::pki_types::pem::{PemObject, SectionKind};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName};
use sha2::{Digest as _, Sha256};
use std::fmt::Write;

/// Bytes of a public key: an uncompressed point of P-256 (SEC 1, 2.3.3).
const PUBLIC_KEY_BYTES: usize = 65;
/// The number of hexadecimal digits of a lineage in a name.
const LINEAGE_DIGITS: usize = 32;
/// The domain of the names. It is reserved for private use.
const DOMAIN: &str = "quorate.internal";

/// The reason why there is no certificate.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AuthorityError {
    #[error("cannot create a certificate: {0}")]
    Signing(#[from] rcgen::Error),
    #[error("the public key is not a P-256 key")]
    PublicKey,
    #[error("the file is damaged: {0}")]
    File(&'static str),
}

/// The identity of a member, as its certificate states it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MemberName {
    pub(crate) cluster: ClusterId,
    pub(crate) lineage: Lineage,
    pub(crate) incarnation: Incarnation,
}

/// A member's key and certificate, and the certificate of the authority that signed it.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Credentials {
    /// The private key (PKCS #8, DER). It is secret.
    key: Vec<u8>,
    /// The certificate, in DER.
    certificate: Vec<u8>,
    /// The certificate of the authority, in DER.
    authority: Vec<u8>,
}

/// A new key, without a certificate yet.
pub(crate) struct MemberKey(KeyPair);

/// The key of this node, with its certificate if it has one already.
pub(crate) enum KeyOrCertificate {
    Certified(Credentials),
    /// A key without a certificate. It is certified as soon as the cluster has an authority.
    Key(Box<MemberKey>),
}

/// The public key of a member.
struct PublicKey<'a>(&'a [u8]);

impl PublicKeyData for PublicKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

/// Creates an authority for a new cluster. `cluster_name` is only information for people who read
/// the certificate.
///
/// # Errors
/// If the operating system provides no random numbers.
pub(crate) fn create(cluster_name: &str) -> Result<Authority, AuthorityError> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let mut parameters = authority_parameters(&key);
    let mut uri = "urn:quorate:cluster:".to_owned();
    for byte in cluster_name.bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_') {
            uri.push(char::from(byte));
        } else {
            // Percent-encoding (RFC 3986, 2.1). Writing to a string does not fail.
            write!(uri, "%{byte:02X}").unwrap_or_default();
        }
    }
    parameters.subject_alt_names = vec![SanType::URI(uri.try_into()?)];
    let certificate = parameters.self_signed(&key)?;
    Ok(Authority { certificate: certificate.der().to_vec(), key: key.serialize_der() })
}

/// Returns a certificate of the member `name` for this public key.
///
/// # Errors
/// If one of the keys is not a P-256 key.
pub(crate) fn sign(
    authority: &Authority,
    name: &MemberName,
    public_key: &[u8],
) -> Result<Vec<u8>, AuthorityError> {
    sign_for_lineages(authority, name, &[], public_key)
}

/// Signs a certificate that is valid for the member's current and `previous` lineages.
fn sign_for_lineages(
    authority: &Authority,
    name: &MemberName,
    previous: &[Lineage],
    public_key: &[u8],
) -> Result<Vec<u8>, AuthorityError> {
    check_public_key(public_key)?;
    let key = KeyPair::from_pkcs8_der_and_sign_algo(
        &PrivatePkcs8KeyDer::from(authority.key.as_slice()),
        &PKCS_ECDSA_P256_SHA256,
    )?;
    let issuer = Issuer::new(authority_parameters(&key), key);
    let mut parameters = parameters_without_expiry();
    parameters
        .distinguished_name
        .push(DnType::CommonName, format!("Quorate member {}", name.incarnation));
    for lineage in [name.lineage].iter().chain(previous).copied() {
        let name = MemberName { lineage, ..*name }.dns_name();
        parameters.subject_alt_names.push(SanType::DnsName(name.try_into()?));
    }
    parameters.is_ca = IsCa::ExplicitNoCa;
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    parameters.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    parameters.use_authority_key_identifier_extension = true;
    Ok(parameters.signed_by(&PublicKey(public_key), &issuer)?.der().to_vec())
}

/// Returns the digest of a public key as the log contains it for each member: the digest of the
/// SubjectPublicKeyInfo (RFC 5280, 4.1.2.7).
///
/// # Errors
/// If the key is not a P-256 key.
pub(crate) fn key_digest(public_key: &[u8]) -> Result<Digest, AuthorityError> {
    check_public_key(public_key)?;
    Ok(fingerprint(&PublicKey(public_key).subject_public_key_info()))
}

fn check_public_key(public_key: &[u8]) -> Result<(), AuthorityError> {
    let is_point = public_key.len() == PUBLIC_KEY_BYTES && public_key.first() == Some(&4);
    if is_point { Ok(()) } else { Err(AuthorityError::PublicKey) }
}

/// Returns the SHA-256 digest of a certificate.
pub(crate) fn fingerprint(certificate: &[u8]) -> Digest {
    Digest(Sha256::digest(certificate).into())
}

/// Returns the contents of the certificate of an authority with this key. They only depend on the
/// key, so the authority does not need its own certificate to sign others.
fn authority_parameters(key: &KeyPair) -> CertificateParams {
    let digest = fingerprint(key.public_key_raw()).to_string();
    let mut parameters = parameters_without_expiry();
    let name = format!("Quorate authority {}", digest.get(..16).unwrap_or_default());
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    parameters
}

/// Returns parameters of a certificate that is valid from 1970 and never expires (RFC 5280,
/// 4.1.2.5).
fn parameters_without_expiry() -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.not_before = date_time_ymd(1970, 1, 1);
    parameters.not_after = date_time_ymd(9999, 12, 31);
    parameters.distinguished_name = DistinguishedName::new();
    parameters
}

impl MemberName {
    /// Returns the identity of the member `incarnation` of the same cluster.
    pub(crate) fn with_incarnation(&self, incarnation: Incarnation) -> Self {
        Self { incarnation, ..*self }
    }

    fn dns_name(&self) -> String {
        let Self { cluster, lineage, incarnation } = self;
        format!("m{incarnation}.l{:032x}.c{:032x}.{DOMAIN}", lineage.0, cluster.0)
    }

    /// Returns the name to check a certificate against.
    pub(in crate::peer) fn server_name(&self) -> Option<ServerName<'static>> {
        ServerName::try_from(self.dns_name()).ok()
    }
}

impl MemberKey {
    /// Generates a new key.
    ///
    /// # Errors
    /// If the operating system provides no random numbers.
    pub(crate) fn generate() -> Result<Self, AuthorityError> {
        Ok(Self(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?))
    }

    /// Returns the public key.
    pub(crate) fn public_key(&self) -> &[u8] {
        self.0.public_key_raw()
    }

    /// Returns the digest of the public key.
    pub(crate) fn digest(&self) -> Digest {
        fingerprint(&self.0.subject_public_key_info())
    }

    /// Lets the authority certify this key for a member.
    ///
    /// # Errors
    /// If the key of the authority is not valid.
    pub(crate) fn certified_by(
        self,
        authority: &Authority,
        name: &MemberName,
    ) -> Result<Credentials, AuthorityError> {
        let certificate = sign(authority, name, self.public_key())?;
        Ok(self.with_certificate(certificate, authority.certificate.clone()))
    }

    /// Combines the key with its certificate and the certificate of the authority.
    pub(crate) fn with_certificate(self, certificate: Vec<u8>, authority: Vec<u8>) -> Credentials {
        Credentials { key: self.0.serialize_der(), certificate, authority }
    }
}

impl KeyOrCertificate {
    /// Returns the digest of the public key.
    pub(crate) fn key_digest(&self) -> Digest {
        match self {
            Self::Certified(credentials) => credentials.key_digest(),
            Self::Key(key) => key.digest(),
        }
    }
}

impl Credentials {
    /// Creates a new key and lets `authority` certify it.
    ///
    /// # Errors
    /// If the operating system provides no random numbers, or if the key of the authority is not
    /// valid.
    #[cfg(test)]
    pub(crate) fn issue(authority: &Authority, name: &MemberName) -> Result<Self, AuthorityError> {
        MemberKey::generate()?.certified_by(authority, name)
    }

    /// Returns the digest of the public key of the member. Returns zero, which is not the digest of
    /// any key, if the certificate is damaged.
    pub(crate) fn key_digest(&self) -> Digest {
        let certificate = CertificateDer::from(self.certificate.as_slice());
        super::tls::certificate_key(&certificate).unwrap_or_default()
    }

    /// Returns credentials with the same key for the new lineage of `name`. The certificate keeps the
    /// earlier names, so that members of those lineages can verify the node that announces the takeover.
    ///
    /// # Errors
    /// If one of the keys is not valid.
    pub(crate) fn reissue_for_lineage(
        self,
        authority: &Authority,
        name: &MemberName,
    ) -> Result<Self, AuthorityError> {
        let key = PrivatePkcs8KeyDer::from(self.key.as_slice());
        let key = KeyPair::from_pkcs8_der_and_sign_algo(&key, &PKCS_ECDSA_P256_SHA256)?;
        let start = format!("m{}.l", name.incarnation);
        let lineage_at = |at: usize| {
            let digits = self.certificate.get(at + start.len()..)?.get(..LINEAGE_DIGITS)?;
            u128::from_str_radix(str::from_utf8(digits).ok()?, 16).ok().map(Lineage)
        };
        let previous = memchr::memmem::find_iter(&self.certificate, &start).filter_map(lineage_at);
        let previous: Vec<Lineage> = previous.take(PREVIOUS_LINEAGES_MAX).collect();
        let certificate = sign_for_lineages(authority, name, &previous, key.public_key_raw())?;
        Ok(Self { certificate, ..self })
    }

    /// Returns the digest of the certificate of the authority.
    pub(crate) fn authority_fingerprint(&self) -> Digest {
        fingerprint(&self.authority)
    }

    /// Returns whether these are the credentials of this member.
    pub(crate) fn belong_to(&self, member: &MemberName) -> bool {
        super::tls::is_certificate_of(&CertificateDer::from(self.certificate.as_slice()), member)
    }

    /// Returns the contents of the file: the key, its certificate and the certificate of the
    /// authority, in PEM (RFC 7468).
    pub(crate) fn to_pem(&self) -> String {
        pem("PRIVATE KEY", &self.key)
            + &pem("CERTIFICATE", &self.certificate)
            + &pem("CERTIFICATE", &self.authority)
    }

    /// Parses a file that `to_pem` has created.
    ///
    /// # Errors
    /// If the file has another format.
    pub(crate) fn from_pem(text: &[u8]) -> Result<Self, AuthorityError> {
        let mut sections = Vec::new();
        for section in <(SectionKind, Vec<u8>)>::pem_slice_iter(text) {
            sections.push(section.or(Err(AuthorityError::File("it is not in PEM format")))?);
        }
        let mut sections = sections.into_iter();
        let mut next = |kind, what| match sections.next() {
            Some((found, bytes)) if found == kind => Ok(bytes),
            Some(_) | None => Err(AuthorityError::File(what)),
        };
        Ok(Self {
            key: next(SectionKind::PrivateKey, "it does not begin with a private key")?,
            certificate: next(SectionKind::Certificate, "its certificate is missing")?,
            authority: next(SectionKind::Certificate, "the authority's certificate is missing")?,
        })
    }

    pub(in crate::peer) fn key(&self) -> PrivateKeyDer<'static> {
        PrivatePkcs8KeyDer::from(self.key.clone()).into()
    }

    /// Returns the certificate of the member, followed by that of the authority. A node that joins
    /// needs the second one, because it only knows the digest.
    pub(in crate::peer) fn chain(&self) -> Vec<CertificateDer<'static>> {
        vec![CertificateDer::from(self.certificate.clone()), self.authority()]
    }

    pub(in crate::peer) fn authority(&self) -> CertificateDer<'static> {
        CertificateDer::from(self.authority.clone())
    }
}

/// Does not print the key.
impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::{
        AuthorityError, Credentials, KeyOrCertificate, MemberKey, MemberName, create, fingerprint,
        key_digest, sign,
    };
    use quorate_model::base::ids::{ClusterId, Incarnation, Lineage};

    const NAME: MemberName = MemberName {
        cluster: ClusterId(1),
        lineage: Lineage(u128::MAX),
        incarnation: Incarnation(3),
    };

    #[test]
    fn credentials_can_be_read_from_their_file() {
        let authority = create("lab – 1").unwrap();
        let credentials = Credentials::issue(&authority, &NAME).unwrap();
        assert_eq!(credentials.authority_fingerprint(), fingerprint(&authority.certificate));
        let pem = credentials.to_pem();
        assert_eq!(Credentials::from_pem(pem.as_bytes()).unwrap(), credentials);
        assert!(pem.lines().all(|line| line.len() <= 64));
    }

    #[test]
    fn a_certificate_keeps_only_its_latest_lineages() {
        let (authority, latest) =
            (create("lab").unwrap(), u128::try_from(super::PREVIOUS_LINEAGES_MAX + 1).unwrap());
        let name = |lineage| MemberName { lineage: Lineage(lineage), ..NAME };
        let first = Credentials::issue(&authority, &name(0)).unwrap();
        let last = (1..=latest)
            .fold(first, |it, next| it.reissue_for_lineage(&authority, &name(next)).unwrap());
        assert!((0..=latest).filter(|it| last.belong_to(&name(*it))).eq(1..=latest));
    }

    #[test]
    fn a_file_in_another_format_is_rejected() {
        let authority = create("lab").unwrap();
        let pem = Credentials::issue(&authority, &NAME).unwrap().to_pem();
        let (key, certificates) = pem.split_at(pem.find("-----BEGIN CERT").unwrap());
        let broken = pem.replace("END PRIVATE", "END PUBLIC");
        for text in ["", "garbage", key, certificates, pem.split_at(pem.len() / 2).0, &broken] {
            let error = Credentials::from_pem(text.as_bytes()).unwrap_err();
            assert!(matches!(error, AuthorityError::File(_)), "{error}");
        }
    }

    #[test]
    fn a_key_has_one_digest_with_and_without_a_certificate() {
        let key = MemberKey::generate().unwrap();
        let digest = key.digest();
        assert_eq!(key_digest(key.public_key()).unwrap(), digest);
        let credentials = key.certified_by(&create("lab").unwrap(), &NAME).unwrap();
        assert_eq!(credentials.key_digest(), digest);
        assert_eq!(KeyOrCertificate::Certified(credentials).key_digest(), digest);
    }

    #[test]
    fn only_p256_keys_are_signed() {
        let authority = create("lab").unwrap();
        for key in [&[][..], &[4; 64], &[2; 65], &[4; 66]] {
            assert!(matches!(sign(&authority, &NAME, key), Err(AuthorityError::PublicKey)));
        }
    }

    #[test]
    fn the_debug_output_contains_no_secrets() {
        let authority = create("lab").unwrap();
        let credentials = Credentials::issue(&authority, &NAME).unwrap();
        assert_eq!(format!("{credentials:?}"), "Credentials { .. }");
    }
}
