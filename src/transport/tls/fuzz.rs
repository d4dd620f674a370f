//! Fuzzes the certificates and keys of users and of clients. A damaged certificate never names a user.

use super::trust::{ClientTrust, Presented};
use crate::fuzz::{Chance, FuzzTarget, run};
use crate::service::auth::certificates::{certificates, host_key, parse, private_key, revoked};
use base64::Engine;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::{CertificateDer, UnixTime};
use std::time::Duration;

#[test]
fn certificate() {
    let (authority_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let [authority, client, other] =
        [("ca", true), ("alice", false), ("alice", true)].map(|(name, is_ca)| {
            let mut parameters = CertificateParams::new(["a.example".to_owned()]).unwrap();
            parameters.distinguished_name.push(DnType::CommonName, name);
            parameters.is_ca =
                if is_ca { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::NoCa };
            parameters
        });
    let trust = ClientTrust {
        authorities: vec![authority.self_signed(&authority_key).unwrap().into()],
        ..ClientTrust::default()
    };
    let issuer = Issuer::new(authority, authority_key);
    let clients = [client, other].map(|it| it.signed_by(&key, &issuer).unwrap().der().to_vec());
    let text = base64::engine::general_purpose::STANDARD.encode(&clients[0]);
    let pem = format!(
        "Bag Attributes\r\n-----BEGIN CERTIFICATE-----\r\n{text}\r\n-----END CERTIFICATE-----"
    );
    let algorithms = rustls::crypto::ring::default_provider().signature_verification_algorithms.all;
    let check = |input: &[u8], _: &mut Chance| {
        let (client, now) = (
            &CertificateDer::from(input),
            UnixTime::since_unix_epoch(Duration::from_secs(1_800_000_000)),
        );
        if trust.user_of(&Presented { client, intermediates: &[], algorithms, now }).is_ok() {
            let signed = |der| parse(der).unwrap().tbs_certificate.as_ref().to_vec();
            assert!(clients.iter().any(|it| signed(it) == signed(input)));
        }
        drop((revoked(input), host_key(input)));
        certificates(input).is_ok() || private_key(input).is_ok()
    };
    let corpus = [&clients[..], &[pem.into_bytes(), key.serialize_der()]].concat();
    let tokens = ["-----BEGIN ", "-----END ", "PRIVATE KEY-----", "X509 CRL-----", "\n", "\0"];
    run(&FuzzTarget {
        name: "certificate",
        corpus,
        tokens: &tokens,
        cpu_ms_max: 2_000,
        check: &check,
    });
}
