//! Damaged files of revoked keys.

use super::krl::MAGIC;
use super::list::KeyRevocations;
use quorate_model::fuzz::{Chance, FuzzTarget, run};
use russh::keys::PublicKey;
use russh::keys::ssh_key::private::Ed25519Keypair;

pub(super) fn key(seed: u8) -> PublicKey {
    PublicKey::from(Ed25519Keypair::from_seed(&[seed; 32]).public)
}

pub(super) fn string(bytes: &[u8]) -> Vec<u8> {
    [&u32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat()
}

pub(super) fn section(kind: u8, parts: &[Vec<u8>]) -> Vec<u8> {
    [vec![kind], string(&parts.concat())].concat()
}

/// Returns a text, and a KRL for each type of section.
fn corpus() -> Vec<Vec<u8>> {
    let blob = string(&key(1).to_bytes().unwrap());
    let number = |number: u64| number.to_be_bytes().to_vec();
    let extension = [string(b"a@example.com"), vec![0], string(b"content")];
    let certificates = [
        section(0x20, &[number(1), number(900)]),
        section(0x21, &[number(5), number(u64::MAX)]),
        section(0x21, &[number(2), number(7)]),
        section(0x22, &[number(u64::MAX - 12), string(&[0x15, 0x55])]),
        section(0x23, &[string(b"laptop")]),
        section(0x39, &extension),
    ];
    let sections = [
        section(1, &[blob.clone(), string(b""), certificates.concat()]),
        section(1, &[string(b""), string(b""), certificates.concat()]),
        section(2, &[blob.clone(), blob.clone()]),
        section(3, &[string(&[7; 20])]),
        [vec![4], blob, string(b"signature")].concat(),
        section(5, &[string(&[7; 32])]),
        section(255, &extension),
    ];

    let mut corpus =
        vec![format!("# lost\n{} laptop\n", key(1).to_openssh().unwrap()).into_bytes()];
    corpus.extend(sections.map(|section| [MAGIC, &[0, 0, 0, 1], &[0; 32], &section].concat()));
    corpus
}

#[test]
#[ignore = "slow"]
fn krl() {
    let other = key(2);
    let addition = section(2, &[string(&other.to_bytes().unwrap())]);
    let check = |input: &[u8], _: &mut Chance| {
        let Ok(list) = KeyRevocations::parse(input) else { return false };
        assert!(!list.has_key(other.key_data()));

        if input.starts_with(MAGIC) {
            // No content hides the sections after it, and a missing end is noticed.
            let longer = KeyRevocations::parse(&[input, &addition].concat()).unwrap();
            assert!(longer.has_key(other.key_data()));
            assert!(KeyRevocations::parse(&input[..input.len() - 1]).is_err());
        }
        true
    };
    let tokens = &["\0\0\0\0", "\0\0\0\x01", "\r\n", "#", "\u{feff}", "-cert-v01@openssh.com"];
    run(&FuzzTarget { name: "krl", corpus: corpus(), tokens, cpu_ms_max: 1_000, check: &check });
}
