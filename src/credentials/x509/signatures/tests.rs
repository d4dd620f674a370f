use super::{SignatureError, verify};
use crate::credentials::certificates::{certificates, parse};
use crate::credentials::x509::path::{ChainLink, check_signatures};

/// Returns the self-signed certificate whose options have this end.
fn sample(options: &str) -> Vec<u8> {
    let (_, rest) = include_str!("samples.pem").split_once(&format!("{options}\n")).unwrap();
    certificates(rest.as_bytes()).unwrap()[0].to_vec()
}

#[track_caller]
fn check(der: &[u8], signer: &str, expected: Result<(), SignatureError>) {
    assert_eq!(verify(der, parse(&sample(signer)).unwrap().public_key()), expected, "{signer}");
}

#[test]
fn a_signature_counts_only_if_it_is_intact_and_from_the_key() {
    for options in
        ["P-256 -sha384", "P-384 -sha256", "P-384 -sha384", "P-521 -sha512", "saltlen:32"]
    {
        let mut der = sample(options);
        check(&der, options, Ok(()));
        check(&sample("P-256 -sha1"), options, Err(SignatureError::Wrong));

        *der.last_mut().unwrap() ^= 1;
        check(&der, options, Err(SignatureError::Wrong));
    }
}

#[test]
fn an_unsupported_signature_is_not_reported_as_wrong() {
    for (options, name) in [
        ("P-256 -sha224", "the algorithm ecdsa-with-SHA224"),
        ("secp256k1", "the curve 1.3.132.0.10"),
        ("rsa:1024", "an RSA key of 1024 bits"),
        ("saltlen:20", "RSA-PSS whose salt and digest differ in length"),
    ] {
        check(&sample(options), options, Err(SignatureError::Unsupported(name.to_owned())));
    }
}

#[test]
fn a_correct_signature_with_sha_1_is_refused_in_a_chain() {
    let der = sample("P-256 -sha1");
    check(&der, "P-256 -sha1", Ok(()));

    let link = ChainLink::parse(&der).unwrap();
    assert!(check_signatures(&[&link, &link]).unwrap_err().1.contains("SHA-1"));
}
