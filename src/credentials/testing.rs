//! Makes certificates and revocation lists for tests.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, IsCa, Issuer,
    KeyIdMethod, KeyPair, date_time_ymd,
};
use rustls::pki_types::CertificateDer;

/// A certificate with its key. By default, it is valid from 2020 to 2040.
pub(super) struct TestCertificate {
    pub(super) der: CertificateDer<'static>,
    pub(super) key: KeyPair,
    parameters: CertificateParams,
}

impl TestCertificate {
    /// Makes a certificate. Without an issuer, it is self-signed.
    pub(super) fn new(
        name: &str,
        issuer: Option<&Self>,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Self {
        let mut parameters = CertificateParams::default();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.not_before = date_time_ymd(2020, 1, 1);
        parameters.not_after = date_time_ymd(2040, 1, 1);
        change(&mut parameters);

        let key = KeyPair::generate().unwrap();
        let certificate = match issuer {
            Some(issuer) => parameters.signed_by(&key, &issuer.as_issuer()),
            None => parameters.self_signed(&key),
        };
        Self { der: certificate.unwrap().into(), key, parameters }
    }

    /// Makes a certificate with `CA:TRUE`.
    pub(super) fn authority(
        name: &str,
        issuer: Option<&Self>,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Self {
        Self::new(name, issuer, |parameters| {
            parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            change(parameters);
        })
    }

    /// Signs a revocation list. By default, it is empty, and current from 2029 to 2031.
    pub(super) fn list(
        &self,
        change: impl FnOnce(&mut CertificateRevocationListParams),
    ) -> Vec<u8> {
        let mut list = CertificateRevocationListParams {
            this_update: date_time_ymd(2029, 1, 1),
            next_update: date_time_ymd(2031, 1, 1),
            crl_number: 1_u64.into(),
            issuing_distribution_point: None,
            revoked_certs: Vec::new(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        change(&mut list);
        list.signed_by(&self.as_issuer()).unwrap().der().to_vec()
    }

    fn as_issuer(&self) -> Issuer<'_, &KeyPair> {
        Issuer::from_params(&self.parameters, &self.key)
    }
}

/// Returns a block of PEM (RFC 7468).
pub(super) fn pem(label: &str, der: &[u8]) -> Vec<u8> {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der)).into()
}

/// Asserts that there is the expected value, or an error that contains the expected text.
#[track_caller]
pub(super) fn assert_outcome<T: PartialEq + std::fmt::Debug>(
    result: Result<T, impl ToString>,
    expected: Result<T, &str>,
) {
    match (result.map_err(|error| error.to_string()), expected) {
        (Err(error), Err(part)) => assert!(error.contains(part), "`{error}` lacks `{part}`"),
        (result, expected) => assert_eq!(result, expected.map_err(str::to_owned)),
    }
}
