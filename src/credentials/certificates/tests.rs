use super::{
    CredentialError, certificates, check_pair, check_public, private_key, rejected_for_clients,
    revocation_lists,
};
use crate::credentials::testing::{TestCertificate, assert_outcome, pem};

/// Reads a file that consists of these parts.
#[track_caller]
fn check<T: PartialEq + std::fmt::Debug>(
    read: impl Fn(&[u8]) -> Result<T, CredentialError>,
    parts: &[&[u8]],
    expected: Result<T, &str>,
) {
    assert_outcome(read(&parts.concat()), expected);
}

fn root() -> TestCertificate {
    TestCertificate::authority("root", None, |_| {})
}

#[test]
fn certificates_and_lists_are_found_in_joined_files() {
    let root = root();
    let list = root.list(|_| {});
    let root_pem = pem("CERTIFICATE", &root.der);
    let list_pem = pem("X509 CRL", &list);

    check(certificates, &[&root.der, &root.der], Ok(vec![root.der.clone(); 2]));
    check(certificates, &[&list_pem, &root_pem], Ok(vec![root.der.clone()]));
    check(certificates, &[&list_pem], Err("contains no certificate"));
    check(certificates, &[&root_pem[..99]], Err("damaged or incomplete"));
    check(certificates, &[&root.der[..99]], Err("no certificate in PEM, DER or CMS"));

    check(revocation_lists, &[&root_pem, &list, &list_pem], Ok(vec![list.clone(); 2]));
    check(revocation_lists, &[&root.der], Err("contains no revocation list"));
    check(revocation_lists, &[&list, &list[..99]], Err("is no revocation list"));
}

#[test]
fn public_data_must_not_contain_a_private_key() {
    let root = root();
    let public = pem("CERTIFICATE", &root.der);
    let key = pem("PRIVATE KEY", root.key.serialized_der());
    check(check_public, &[&public], Ok(()));
    check(check_public, &[&public, &key], Err("others could read"));
}

#[test]
fn the_trust_settings_of_openssl_can_exclude_clients() {
    let der = root().der.to_vec();
    let [trusted, rejected] = [0x30, 0xa0];
    let [server_auth, client_auth] = [1, 2];
    for (tag, usage, expected) in [
        (trusted, client_auth, vec![]),
        (trusted, server_auth, vec![der.clone()]),
        (rejected, client_auth, vec![der.clone()]),
        (rejected, server_auth, vec![]),
    ] {
        let settings = [0x30, 12, tag, 10, 6, 8, 0x2b, 6, 1, 5, 5, 7, 3, usage];
        check(rejected_for_clients, &[&der, &settings], Ok(expected));
    }
    check(rejected_for_clients, &[&der, &der], Ok(vec![]));
}

#[test]
fn a_private_key_must_be_whole_and_unencrypted_and_fit_its_certificate() {
    let own = root();
    let key = own.key.serialized_der();
    check(private_key, &[&key[..99]], Err("is no private key"));
    check(private_key, &[&pem("ENCRYPTED PRIVATE KEY", key)], Err("is encrypted"));
    check(|chain| check_pair(key, chain), &[&root().der, &own.der], Ok(()));
    check(|chain| check_pair(key, chain), &[&root().der], Err("does not belong"));
}

/// RFC 5915, 3.
#[test]
fn an_ec_key_without_its_public_part_is_usable() {
    let is_usable =
        |der: &[u8]| Ok(rustls::crypto::ring::sign::any_ecdsa_type(&private_key(der)?).is_ok());
    let header = [0x30, 62, 2, 1, 1, 4, 48];
    let secp384r1 = [0xa0, 7, 6, 5, 0x2b, 0x81, 4, 0, 34];
    check(is_usable, &[&header, &[1; 48], &secp384r1], Ok(true));
}
