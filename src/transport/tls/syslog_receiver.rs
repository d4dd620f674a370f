//! Judges the certificate of a syslog receiver, by the rules that hold for those of clients.

use super::handshake::{check_ecdsa, public_key};
use crate::credentials::certificates::parse;
use crate::credentials::x509::path::ChainPurpose;
use crate::credentials::x509::trust::{CheckTime, ClientTrust};
use ring::digest::{SHA256, SHA384, SHA512};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, Error, SignatureScheme};

/// Refuses a receiver with `Error::General`, whose text is the reason.
#[derive(Debug)]
pub(in crate::transport) struct ReceiverVerifier {
    pub(in crate::transport) trust: ClientTrust,
    pub(in crate::transport) time: CheckTime,
    pub(in crate::transport) algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for ReceiverVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let mut chain = vec![own.clone()];
        chain.extend(intermediates.iter().cloned());
        self.trust
            .accept_for(ChainPurpose::Server, &chain, self.time)
            .map_err(|(_, reason)| Error::General(reason))?;

        // A certificate that is listed itself needs no name (RFC 5425, 5.1).
        let is_listed = self.trust.authorities.iter().any(|listed| **listed == **own);
        if is_listed || names_host(own, host) {
            return Ok(ServerCertVerified::assertion());
        }
        Err(Error::General(format!("its certificate does not name {}", host.to_str())))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let digest = match signed.scheme {
            SignatureScheme::ECDSA_NISTP256_SHA256 => &SHA256,
            SignatureScheme::ECDSA_NISTP384_SHA384 => &SHA384,
            SignatureScheme::ECDSA_NISTP521_SHA512 => &SHA512,
            _ => return verify_tls12_signature(message, own, signed, &self.algorithms),
        };
        check_ecdsa(own, digest, message, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if signed.scheme == SignatureScheme::ECDSA_NISTP521_SHA512 {
            return check_ecdsa(own, &SHA512, message, signed);
        }
        verify_tls13_signature_with_raw_key(message, &public_key(own)?, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = self.algorithms.supported_schemes();
        schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
        schemes
    }
}

/// The common name counts only if there are no alternative names (RFC 5425, 5.2).
fn names_host(der: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    let Ok(certificate) = parse(der) else { return false };
    if !matches!(certificate.subject_alternative_name(), Ok(None)) {
        return ParsedCertificate::try_from(der)
            .is_ok_and(|own| verify_server_name(&own, host).is_ok());
    }

    let mut names = certificate.subject().iter_common_name().filter_map(|name| name.as_str().ok());
    names.any(|name| name.eq_ignore_ascii_case(&host.to_str()))
}
