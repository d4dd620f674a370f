//! Fuzzes the certificates and keys of users and of clients. A damaged certificate never names a user.

use super::constraints;
use super::path::ChainLink;
use super::revocation::RevocationList;
use super::trust::CheckTime;
use super::trust::ClientTrust;
use crate::credentials::certificates::{
    certificates, host_key, parse, private_key, revocation_lists,
};
use base64::Engine;
use quorate_model::base::time::WallTime;
use quorate_model::fuzz::{Chance, FuzzTarget, run};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, GeneralSubtree, IsCa, Issuer, KeyPair,
    NameConstraints,
};
use rustls::pki_types::CertificateDer;

#[test]
#[ignore = "slow"]
fn certificate() {
    let (authority_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let [authority, client, other] =
        [("ca", true), ("alice", false), ("alice", true)].map(|(name, is_ca)| {
            let mut parameters = CertificateParams::new(["a.example".to_owned()]).unwrap();
            parameters.distinguished_name.push(DnType::CommonName, name);
            parameters.is_ca =
                if is_ca { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::NoCa };
            parameters.name_constraints = is_ca.then(|| NameConstraints {
                permitted_subtrees: vec![GeneralSubtree::DnsName("example".to_owned())],
                excluded_subtrees: vec![GeneralSubtree::Rfc822Name(".example".to_owned())],
            });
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
    let list = rcgen::CertificateRevocationListParams {
        this_update: rcgen::date_time_ymd(2026, 1, 1),
        next_update: rcgen::date_time_ymd(2027, 1, 1),
        crl_number: 1_u64.into(),
        issuing_distribution_point: None,
        revoked_certs: Vec::new(),
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    let list = list.signed_by(&issuer).unwrap();
    let now = CheckTime { at: WallTime(1_800_000_000_000), is_last_known: false };
    let check = |input: &[u8], _: &mut Chance| {
        if trust.accept(&[CertificateDer::from(input)], now).is_ok() {
            let signed = |der| parse(der).unwrap().tbs_certificate.as_ref().to_vec();
            assert!(clients.iter().any(|it| signed(it) == signed(input)));
        }
        if let Ok(link) = ChainLink::parse(input) {
            drop(constraints::check(&link, &[&link]));
        }
        let lists =
            revocation_lists(input).map_err(String::from).and_then(RevocationList::parse_all);
        drop(ClientTrust::default().read_anchors(input));
        drop(host_key(input));
        certificates(input).is_ok() || private_key(input).is_ok() || lists.is_ok()
    };
    let corpus =
        [&clients[..], &[pem.into_bytes(), key.serialize_der(), list.der().repeat(2)]].concat();
    let tokens = ["-----BEGIN ", "-----END ", "PRIVATE KEY-----", "X509 CRL-----", "\n", "\0"];
    run(&FuzzTarget {
        name: "certificate",
        corpus,
        tokens: &tokens,
        cpu_ms_max: 2_000,
        check: &check,
    });
}
