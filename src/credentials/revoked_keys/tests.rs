use super::fuzz::{key, section, string};
use super::krl::MAGIC;
use super::list::KeyRevocations;
use crate::credentials::testing::assert_outcome;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use russh::keys::ssh_key::certificate::Builder;
use russh::keys::ssh_key::private::Ed25519Keypair;
use russh::keys::{Certificate, PrivateKey};

// The seeds of keys.
const USER: u8 = 1;
const AUTHORITY: u8 = 2;
const OTHER: u8 = 3;

/// Returns the certificate of `USER`, with the serial 70 and the id `laptop`.
fn certificate() -> Certificate {
    let mut builder = Builder::new([0; 16], key(USER), 0, 1).unwrap();
    builder.serial(70).unwrap().key_id("laptop").unwrap().valid_principal("ann").unwrap();
    builder.sign(&PrivateKey::from(Ed25519Keypair::from_seed(&[AUTHORITY; 32]))).unwrap()
}

/// Checks whether a file revokes that certificate.
#[track_caller]
fn check(file: impl AsRef<[u8]>, expected: Result<bool, &str>) {
    let list = KeyRevocations::parse(file.as_ref());
    assert_outcome(list.map(|list| list.has_certificate(&certificate())), expected);
}

/// Returns a KRL with one section.
fn krl(kind: u8, parts: &[Vec<u8>]) -> Vec<u8> {
    [MAGIC, &[0, 0, 0, 1], &[0; 32], &section(kind, parts)].concat()
}

fn blob(seed: u8) -> Vec<u8> {
    key(seed).to_bytes().unwrap()
}

#[test]
fn a_text_revokes_all_keys_that_are_not_commented_out() {
    let [user, authority, other] =
        [USER, AUTHORITY, OTHER].map(|seed| key(seed).to_openssh().unwrap());
    check(&user, Ok(true));
    check(authority, Ok(true));
    check(certificate().to_openssh().unwrap(), Ok(true));
    check(format!("{other}\n\n# {user}"), Ok(false));
    check(format!("{other} no line end{user}"), Ok(true));
    check(format!("# no line end{user}"), Ok(true));
    check(format!("{other}\nserial: 70"), Err("line 2: not a public key"));
}

#[test]
fn a_krl_revokes_keys_and_their_hashes() {
    for (seed, expected) in [(USER, true), (OTHER, false)] {
        let hash = |algorithm| string(digest(algorithm, &blob(seed)).as_ref());
        check(krl(2, &[string(&blob(OTHER)), string(&blob(seed))]), Ok(expected));
        check(krl(3, &[hash(&SHA1_FOR_LEGACY_USE_ONLY)]), Ok(expected));
        check(krl(5, &[hash(&SHA256)]), Ok(expected));
    }
}

#[test]
fn a_krl_revokes_serials_and_ids_only_for_their_authority() {
    let number = |number: u64| number.to_be_bytes().to_vec();
    let [list, range, bitmap, ids] = [0x20, 0x21, 0x22, 0x23];
    for (kind, parts, expected) in [
        (list, [6, 70].map(number), Ok(true)),
        (list, [6, 71].map(number), Ok(false)),
        (list, [0, 70].map(number), Err("the serial 0")),
        (range, [70, 70].map(number), Ok(true)),
        (range, [1, 69].map(number), Ok(false)),
        (range, [71, 70].map(number), Err("ends before it begins")),
        (bitmap, [number(61), string(&[2, 0])], Ok(true)),
        (bitmap, [number(61), string(&[5, 255])], Ok(false)),
        (ids, [string(b"phone"), string(b"laptop")], Ok(true)),
        (ids, [string(b"phone"), string(b"lap")], Ok(false)),
    ] {
        let file =
            |authority: &[u8]| krl(1, &[string(authority), string(b""), section(kind, &parts)]);
        check(file(&blob(AUTHORITY)), expected);
        check(file(b""), expected);
        check(file(&blob(OTHER)), expected.and(Ok(false)));
    }
}

#[test]
fn a_krl_that_is_not_fully_understood_is_rejected() {
    check([MAGIC, &[0, 0, 0, 2], &[0; 32]].concat(), Err("unknown version"));
    check(krl(5, &[string(&[7; 20])]), Err("wrong length"));
    check(krl(6, &[]), Err("unknown type"));
    check(krl(255, &[string(b"a"), vec![1], string(b"")]), Err("critical"));
}
