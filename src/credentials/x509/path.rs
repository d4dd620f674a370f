//! The rules for a chain of certificates (RFC 5280, 6.1), as `openssl verify -purpose sslclient` applies them.
//! A chain begins with the client, and each certificate is followed by its issuer.

use super::constraints;
use super::names::ComparableName;
use super::signatures::{SignatureError, oid_name, uses_sha1, verify};
use super::trust::{CheckTime, Distrust, wall_time};
use crate::credentials::certificates::parse;
use quorate_model::base::time::WallTime;
use rustls::CertificateError;
use x509_parser::asn1_rs::Oid;
use x509_parser::oid_registry as oids;
use x509_parser::prelude::{ParsedExtension, X509Certificate, X509Version};

/// The extensions on which the verdict depends.
const CHECKED: [Oid<'static>; 6] = [
    oids::OID_X509_EXT_BASIC_CONSTRAINTS,
    oids::OID_X509_EXT_KEY_USAGE,
    oids::OID_X509_EXT_EXTENDED_KEY_USAGE,
    oids::OID_X509_EXT_CERT_TYPE,
    oids::OID_X509_EXT_SUBJECT_ALT_NAME,
    oids::OID_X509_EXT_NAME_CONSTRAINTS,
];

/// Further extensions that may be critical. The agent asks for no policy, and downloads no lists.
const WITHOUT_EFFECT: [Oid<'static>; 5] = [
    oids::OID_X509_EXT_CERTIFICATE_POLICIES,
    oids::OID_X509_EXT_POLICY_MAPPINGS,
    oids::OID_X509_EXT_POLICY_CONSTRAINTS,
    oids::OID_X509_EXT_INHIBIT_ANY_POLICY,
    oids::OID_X509_EXT_CRL_DISTRIBUTION_POINTS,
];

/// The end of a connection that a chain certifies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChainPurpose {
    Client,
    Server,
}

/// One certificate of a chain.
pub(super) struct ChainLink<'a> {
    pub(super) der: &'a [u8],
    pub(super) certificate: X509Certificate<'a>,
    pub(super) subject: ComparableName,
    pub(super) issuer: ComparableName,
}

impl<'a> ChainLink<'a> {
    pub(super) fn parse(der: &'a [u8]) -> Result<Self, String> {
        let certificate = parse(der)?;
        let subject = ComparableName::from_name(certificate.subject());
        let issuer = ComparableName::from_name(certificate.issuer());
        Ok(Self { der, certificate, subject, issuer })
    }

    pub(super) fn is_self_issued(&self) -> bool {
        self.subject == self.issuer
    }

    /// Returns whether this certificate may certify others if it is trusted. Old roots lack `CA:TRUE`.
    pub(super) fn can_be_anchor(&self) -> bool {
        let certificate = &self.certificate;
        match (certificate.basic_constraints(), certificate.key_usage()) {
            (Ok(Some(basic)), _) => basic.value.ca,
            (Ok(None), Ok(Some(usage))) => usage.value.key_cert_sign(),
            _ => certificate.version() == X509Version::V1 && self.is_self_issued(),
        }
    }

    fn refusal(&self, error: CertificateError, failure: &str) -> Distrust {
        (error, format!("the certificate {} {failure}", self.certificate.subject()))
    }

    /// Checks that the extensions are understood.
    fn check_form(&self) -> Result<(), Distrust> {
        for extension in self.certificate.extensions() {
            let oid = &extension.oid;
            if CHECKED.iter().any(|checked| checked == oid) {
                let is_damaged =
                    matches!(extension.parsed_extension(), ParsedExtension::ParseError { .. });
                if is_damaged || self.certificate.get_extension_unique(oid).is_err() {
                    let error = format!("has a damaged or repeated extension {}", oid_name(oid));
                    return Err(self.refusal(CertificateError::BadEncoding, &error));
                }
            } else if extension.critical && WITHOUT_EFFECT.iter().all(|known| known != oid) {
                let error =
                    format!("has the critical extension {}, which is not supported", oid_name(oid));
                return Err(self.refusal(CertificateError::UnhandledCriticalExtension, &error));
            }
        }
        Ok(())
    }

    /// Checks that the extensions permit the position above `below` in the chain of a client.
    fn check_position(
        &self,
        below: &[&ChainLink<'_>],
        purpose: ChainPurpose,
    ) -> Result<(), Distrust> {
        let is_client = below.is_empty();
        let is_for_server = purpose == ChainPurpose::Server;
        // A certificate for a new key of the same authority does not count.
        let depth = below.iter().skip(1).filter(|link| !link.is_self_issued()).count();
        let depth = u32::try_from(depth).unwrap_or(u32::MAX);

        for extension in self.certificate.extensions() {
            let error = match extension.parsed_extension() {
                ParsedExtension::ExtendedKeyUsage(usage) if is_for_server && !usage.server_auth => {
                    "lacks serverAuth in its extended key usage"
                }
                ParsedExtension::ExtendedKeyUsage(_) | ParsedExtension::NSCertType(_)
                    if is_for_server =>
                {
                    continue;
                }
                ParsedExtension::KeyUsage(usage)
                    if is_for_server && below.is_empty() && usage.key_encipherment() =>
                {
                    continue;
                }
                ParsedExtension::ExtendedKeyUsage(usage) if !usage.client_auth => {
                    "lacks clientAuth in its extended key usage"
                }
                ParsedExtension::KeyUsage(usage) if !is_client && !usage.key_cert_sign() => {
                    "lacks keyCertSign in its key usage"
                }
                ParsedExtension::KeyUsage(usage)
                    if is_client && !usage.digital_signature() && !usage.key_agreement() =>
                {
                    "lacks digitalSignature in its key usage"
                }
                ParsedExtension::NSCertType(kind) if is_client && !kind.ssl_client() => {
                    "lacks client in its nsCertType"
                }
                ParsedExtension::BasicConstraints(basic)
                    if basic.path_len_constraint.is_some_and(|max| depth > max) =>
                {
                    "has more authorities below it than its path length permits"
                }
                _ => continue,
            };
            return Err(self.refusal(CertificateError::InvalidPurpose, error));
        }
        Ok(())
    }
}

/// Checks the signatures. It begins at the trusted end, so that it never computes with the key of a stranger.
pub(super) fn check_signatures(chain: &[&ChainLink<'_>]) -> Result<(), Distrust> {
    for (link, issuer) in chain.iter().zip(chain.iter().skip(1)).rev() {
        let algorithm = &link.certificate.signature_algorithm.algorithm;
        let result = if *algorithm != link.certificate.signature.algorithm {
            Err(SignatureError::Wrong)
        } else if uses_sha1(algorithm) {
            Err(SignatureError::Unsupported("SHA-1".to_owned()))
        } else {
            verify(link.der, issuer.certificate.public_key())
        };

        let error = match result {
            Ok(()) => continue,
            Err(SignatureError::Wrong) => format!(
                "names the issuer {}, but another key has signed the certificate",
                issuer.certificate.subject()
            ),
            Err(SignatureError::Unsupported(what)) => {
                format!("is signed with {what}, which is not supported")
            }
        };
        return Err(link.refusal(CertificateError::BadSignature, &error));
    }
    Ok(())
}

/// Checks the extensions of all certificates, also those of the trusted ones.
pub(super) fn check_extensions(
    chain: &[&ChainLink<'_>],
    purpose: ChainPurpose,
) -> Result<(), Distrust> {
    for (at, link) in chain.iter().enumerate() {
        let below = chain.get(..at).unwrap_or_default();
        link.check_form()?;

        let is_intermediate = at > 0 && at + 1 < chain.len();
        if is_intermediate && !link.certificate.is_ca() {
            let error = "lacks CA:TRUE, so the chain of certificates is not valid";
            return Err(link.refusal(CertificateError::InvalidPurpose, error));
        }
        link.check_position(below, purpose)?;
        constraints::check(link, below)
            .map_err(|why| (CertificateError::ApplicationVerificationFailure, why))?;
    }
    Ok(())
}

/// Checks the dates, and returns the time at which the first certificate expires.
pub(super) fn check_dates(chain: &[&ChainLink<'_>], time: CheckTime) -> Result<WallTime, Distrust> {
    let (now, source) = if time.is_last_known {
        // An authority that has issued a certificate since then knew a later time.
        let begins = chain.iter().map(|link| wall_time(link.certificate.validity().not_before));
        (begins.fold(time.at, WallTime::max), "is not set. The last known time is")
    } else {
        (time.at, "says")
    };
    let dated = |what: &str, at: WallTime| {
        format!(
            "{what} {}, and the clock of this node {source} {}",
            at.date_and_time(),
            now.date_and_time()
        )
    };

    let mut until = WallTime(u64::MAX);
    for link in chain {
        let begin = wall_time(link.certificate.validity().not_before);
        let end = wall_time(link.certificate.validity().not_after);
        if now > end {
            return Err(link.refusal(CertificateError::Expired, &dated("has expired at", end)));
        }
        if now < begin {
            return Err(
                link.refusal(CertificateError::NotValidYet, &dated("is not valid before", begin))
            );
        }
        until = until.min(end);
    }
    Ok(until)
}
