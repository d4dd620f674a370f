//! Decides whether the certificate of a client is trusted (RFC 7589, 5), and says exactly why not.

use super::names::{CertToName, user_of};
use crate::base::time::WallTime;
use crate::service::auth::certificates::{IssuedSerial, parse};
use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use std::collections::BTreeSet;
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};
use x509_parser::prelude::{ASN1Time, GeneralName, ParsedExtension, X509Certificate};

/// The clients that an endpoint accepts.
#[derive(Debug, Clone, Default)]
pub(in crate::transport) struct ClientTrust {
    pub(in crate::transport) authorities: Vec<CertificateDer<'static>>,
    /// Certificates of clients that are trusted by themselves.
    pub(in crate::transport) pinned: Vec<CertificateDer<'static>>,
    pub(in crate::transport) revoked: BTreeSet<IssuedSerial>,
    pub(in crate::transport) map: Vec<CertToName>,
}

/// The reason why a client is refused: for its alert, and for the log.
pub(super) type Distrust = (CertificateError, String);

/// The certificates that a client has sent, and the means to check them.
pub(super) struct Presented<'a> {
    pub(super) client: &'a CertificateDer<'a>,
    pub(super) intermediates: &'a [CertificateDer<'a>],
    pub(super) algorithms: &'a [&'a dyn SignatureVerificationAlgorithm],
    pub(super) now: UnixTime,
}

/// Returns a time of a certificate.
pub(super) fn wall_time(time: ASN1Time) -> WallTime {
    WallTime(u64::try_from(time.timestamp()).unwrap_or_default().saturating_mul(1000))
}

fn parsed(der: &[u8]) -> Result<X509Certificate<'_>, Distrust> {
    parse(der).map_err(|why| (CertificateError::BadEncoding, why))
}

/// Returns whether a trusted certificate may certify others. The library takes any, also that of a
/// single client. Old roots have no extensions.
fn is_authority(certificate: &X509Certificate<'_>) -> bool {
    let is_root = certificate.subject().as_raw() == certificate.issuer().as_raw();
    certificate.basic_constraints().is_ok_and(|it| it.map_or(is_root, |it| it.value.ca))
}

impl ClientTrust {
    /// Returns the user of a client.
    pub(super) fn user_of(&self, presented: &Presented<'_>) -> Result<String, Distrust> {
        let client = parsed(presented.client)?;
        self.check_alone(&client, presented.now)?;
        let mut chain: Vec<&[u8]> = vec![presented.client];
        if !self.pinned.iter().chain(&self.authorities).any(|it| it == presented.client) {
            chain.extend(self.intermediates_of(&client, presented)?);
        }
        // A fingerprint or a revocation can also concern the authorities above the first one that is trusted.
        while let Some(issuer) = chain
            .last()
            .and_then(|last| self.issuer_of(&parse(last).ok()?, presented.now))
            .filter(|it| !chain.contains(it))
        {
            chain.push(issuer);
        }
        chain.iter().skip(1).try_for_each(|der| self.check_alone(&parsed(der)?, presented.now))?;
        user_of(&self.map, &client, &chain)
            .map_err(|why| (CertificateError::ApplicationVerificationFailure, why))
    }

    /// Checks the dates of a certificate, and that it is not revoked.
    fn check_alone(
        &self,
        certificate: &X509Certificate<'_>,
        now: UnixTime,
    ) -> Result<(), Distrust> {
        let (subject, now) = (certificate.subject(), WallTime(now.as_secs().saturating_mul(1000)));
        let [begin, end] =
            [certificate.validity().not_before, certificate.validity().not_after].map(wall_time);
        let dated = |what, at: WallTime| {
            format!(
                "the certificate {subject} {what} {}, and the clock of this node says {}",
                at.date_and_time(),
                now.date_and_time()
            )
        };
        if now > end {
            Err((
                CertificateError::Expired,
                dated("has expired at", end) + ". Sessions that are open go on",
            ))
        } else if now < begin {
            Err((CertificateError::NotValidYet, dated("is not valid before", begin)))
        } else if self
            .revoked
            .contains(&(certificate.issuer().as_raw().to_vec(), certificate.serial.to_bytes_be()))
        {
            Err((
                CertificateError::Revoked,
                format!(
                    "the certificate {subject} with the serial number {:X} is revoked",
                    certificate.serial
                ),
            ))
        } else {
            Ok(())
        }
    }

    /// Returns the authority that has signed a certificate. After a renewal, that is the one which is valid.
    fn issuer_of(&self, certificate: &X509Certificate<'_>, now: UnixTime) -> Option<&[u8]> {
        let has_signed = |it: &X509Certificate<'_>| {
            it.subject().as_raw() == certificate.issuer().as_raw()
                && it.subject().as_raw() != certificate.subject().as_raw()
                && is_authority(it)
                && certificate.verify_signature(Some(it.public_key())).is_ok()
        };
        let signers = self
            .authorities
            .iter()
            .filter_map(|der| Some((parse(der).ok().filter(has_signed)?, &**der)));
        signers.min_by_key(|(it, _)| self.check_alone(it, now).is_err()).map(|(_, der)| der)
    }

    /// Validates the path to an authority, and returns the certificates between the two.
    fn intermediates_of<'a>(
        &self,
        client: &X509Certificate<'_>,
        presented: &Presented<'a>,
    ) -> Result<Vec<&'a [u8]>, Distrust> {
        let Presented { intermediates, algorithms, now, .. } = *presented;
        let (mut valid, mut others) = (Vec::new(), Vec::new());
        for der in &self.authorities {
            match parse(der).ok().filter(is_authority).map(|it| self.check_alone(&it, now)) {
                Some(Ok(())) => valid.push(der),
                Some(Err(why)) => others.push((der, why)),
                None => {}
            }
        }
        let verify = |authorities: &[&CertificateDer<'_>]| {
            let anchors = Vec::from_iter(
                authorities.iter().filter_map(|it| anchor_from_trusted_cert(it).ok()),
            );
            let certificate = EndEntityCert::try_from(presented.client)?;
            let path = certificate.verify_for_usage(
                algorithms,
                &anchors,
                intermediates,
                now,
                KeyUsage::client_auth(),
                None,
                None,
            )?;
            let used = |der: &&CertificateDer<'_>| {
                path.intermediate_certificates().position(|it| it.der() == **der)
            };
            let mut between =
                Vec::from_iter(intermediates.iter().filter(|der| used(der).is_some()));
            between.sort_by_key(used);
            Ok(between.into_iter().map(|der| &**der).collect())
        };
        match verify(&valid) {
            Err(webpki::Error::UnsupportedCertVersion | webpki::Error::CaUsedAsEndEntity) => {
                self.check_direct(client, now).map(|()| Vec::new())
            }
            verified => verified.map_err(|error| {
                let invalid = others.into_iter().find(|(der, _)| verify(&[der]).is_ok());
                invalid.map_or_else(|| explained(self, client, presented, &error), |(_, why)| why)
            }),
        }
    }

    /// Checks a certificate of version 1, or with `CA:TRUE`. OpenSSL makes these by default and accepts them, but the
    /// library does not. They count if an authority without constraints has signed them itself.
    fn check_direct(&self, client: &X509Certificate<'_>, now: UnixTime) -> Result<(), Distrust> {
        let issuer = self.issuer_of(client, now).and_then(|der| parse(der).ok());
        let is_unconstrained = |it: &X509Certificate<'_>| matches!(it.name_constraints(), Ok(None));
        // SHA-1 is too weak, and the library accepts it nowhere else.
        let is_strong = client.signature_algorithm.algorithm
            != x509_parser::oid_registry::OID_PKCS1_SHA1WITHRSA
            && client.signature_algorithm.algorithm != x509_parser::oid_registry::OID_SHA1_WITH_RSA;
        if !issuer.as_ref().is_some_and(is_unconstrained) || !is_strong {
            let reason = format!(
                "the certificate {} has version 1 or CA:TRUE, and no trusted authority has signed it directly, with SHA-2. Its issuer is {}",
                client.subject(),
                client.issuer()
            );
            return Err((CertificateError::UnknownIssuer, reason));
        }
        let permits = |extension: &x509_parser::prelude::X509Extension<'_>| match extension
            .parsed_extension()
        {
            ParsedExtension::ExtendedKeyUsage(usage) => usage.client_auth,
            ParsedExtension::BasicConstraints(_)
            | ParsedExtension::KeyUsage(_)
            | ParsedExtension::SubjectAlternativeName(_) => true,
            _ => !extension.critical,
        };
        if client.extensions().iter().all(permits) {
            return Ok(());
        }
        Err((
            CertificateError::InvalidPurpose,
            "the certificate is not for clientAuth, or has an unknown critical extension"
                .to_owned(),
        ))
    }
}

/// Returns whether an authority constrains a form of names that the library always refuses then.
fn has_unsupported_constraint(der: &[u8]) -> bool {
    let Ok(authority) = parse(der) else { return false };
    let Ok(Some(constraints)) = authority.name_constraints() else { return false };

    [&constraints.value.permitted_subtrees, &constraints.value.excluded_subtrees]
        .into_iter()
        .flatten()
        .flatten()
        .any(|subtree| !matches!(subtree.base, GeneralName::DNSName(_) | GeneralName::IPAddress(_)))
}

fn explained(
    trust: &ClientTrust,
    client: &X509Certificate<'_>,
    presented: &Presented<'_>,
    error: &webpki::Error,
) -> Distrust {
    use webpki::Error;
    let last = presented.intermediates.last().and_then(|der| parse(der).ok());
    let issuer = last.as_ref().unwrap_or(client).issuer();
    let mut authorities = presented.intermediates.iter().chain(&trust.authorities);
    match error {
        Error::NameConstraintViolation => {
            let reason = if authorities.any(|der| has_unsupported_constraint(der)) {
                "name constraints refuse the certificate, and an authority has some that are not supported: only those \
                 on DNS names and IP addresses are. Trust the client's own certificate, or use another authority"
            } else {
                "a name in the certificate is outside the name constraints of its authority"
            };
            (CertificateError::ApplicationVerificationFailure, reason.to_owned())
        }
        Error::UnknownIssuer => (
            CertificateError::UnknownIssuer,
            format!("the issuer {issuer} is no trusted authority: add it to them, or let the client send its intermediate certificates"),
        ),
        Error::InvalidSignatureForPublicKey => (
            CertificateError::BadSignature,
            format!("a trusted authority has the name {issuer}, but another key has signed the certificate, or its key has less than 2048 bits"),
        ),
        Error::RequiredEkuNotFoundContext(_) => {
            (CertificateError::InvalidPurpose, "the extended key usage of the certificate or of an issuer lacks clientAuth".to_owned())
        }
        Error::UnsupportedCriticalExtension => (
            CertificateError::UnhandledCriticalExtension,
            "a certificate has a critical extension that is not checked here, such as certificatePolicies".to_owned(),
        ),
        Error::CertExpired { .. } => (CertificateError::Expired, "an intermediate certificate of the client has expired".to_owned()),
        Error::UnsupportedSignatureAlgorithmContext(_) | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => (
            CertificateError::BadSignature,
            "a certificate is signed with an algorithm that is not supported: use RSA with SHA-2 (PSS only with a salt as long as \
             the digest), P-256 or P-384 with SHA-256 or SHA-384, or Ed25519".to_owned(),
        ),
        other => (CertificateError::ApplicationVerificationFailure, format!("the chain of certificates is not valid: {other}")),
    }
}
