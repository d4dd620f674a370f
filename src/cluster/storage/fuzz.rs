//! Fuzzes the recovery of damaged logs. Recovery must return the state after one of the writes to
//! the log, or an error.

use super::encryption::cipher::{RecordLocation, StorageKey};
use super::log::segment::segment_number;
use super::log::tests::{entries, hard_state, model, open, sample};
use super::recovery::verify;
use super::simulated_disk::SimulatedDisk;
use super::{Cipher, Disk};
use crate::raft::RecoveredLog;
use quorate_model::fuzz::{Chance, FuzzTarget, run};

/// Replaces the content of one segment. The first byte of `input` selects the segment, and the rest
/// is its new content.
fn check(
    disk: &SimulatedDisk,
    segments: &[String],
    models: &[RecoveredLog],
    input: &[u8],
    chance: &mut Chance,
) -> bool {
    let Some((number, bytes)) = input.split_first() else { return false };
    let disk = disk.copy();
    let file = &segments[usize::from(*number) % segments.len()];
    disk.change(file, |content| *content = bytes.to_vec());
    if chance.next().is_multiple_of(16) {
        disk.remove(chance.pick(segments).as_str()).unwrap();
    }
    let looked = verify(&disk).map(|verified| verified.raft);
    let recovered = open(&disk).map(|recovered| (recovered.raft, recovered.log));
    let (Ok(looked), Ok((raft, mut log))) = (&looked, recovered) else {
        assert!(
            looked.is_err() || open(&disk).is_ok(),
            "`verify` accepted the log, but `recover` did not"
        );
        return false;
    };
    assert_eq!(*looked, raft, "`verify` and `recover` must return the same log");
    assert!(models.contains(&raft), "the log never had this content: {raft:?}");
    assert_eq!(open(&disk).unwrap().raft, raft, "a second recovery must return the same log");
    let next = raft.last().index.0 + 1;
    log.append(&entries(next, next, 9, 20)).unwrap();
    log.append(&hard_state(9, 1, 0)).unwrap();
    log.flush().unwrap();
    let last = open(&disk).unwrap().raft.last();
    assert_eq!(
        (last.index.0, last.term.0),
        (next, 9),
        "the entry written after the recovery is missing"
    );
    true
}

#[test]
#[ignore = "slow"]
fn log() {
    let writes = sample();
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    let mut models = vec![model(&[])];
    for (number, write) in writes.iter().enumerate() {
        log.append(write).unwrap();
        log.flush().unwrap();
        models.push(model(&writes[..=number]));
    }
    let mut segments = disk.list().unwrap();
    segments.retain(|file| segment_number(file).is_some());
    let content = |(number, file): (usize, &String)| {
        let size = usize::try_from(disk.size(file).unwrap()).unwrap();
        [vec![u8::try_from(number).unwrap()], disk.read(file, 0, size).unwrap()].concat()
    };
    let corpus = segments.iter().enumerate().map(content).collect();
    let check = |input: &[u8], chance: &mut Chance| check(&disk, &segments, &models, input, chance);
    let tokens = ["QREC", "QUORLOG\n", "\0\0\0\0\0\0\0\0", "\u{1}\0\0\0"];
    run(&FuzzTarget { name: "log", corpus, tokens: &tokens, cpu_ms_max: 2_000, check: &check });
}

/// No changed record can be decrypted, and any input can be the content of a record.
#[test]
#[ignore = "slow"]
fn encrypted() {
    let cipher = Cipher::new(Some(StorageKey::new(b"key", || Ok([1; 16]))), None);
    let record = |length: usize| {
        cipher.to_stored(RecordLocation::File, &vec![7; length]).unwrap().into_owned()
    };
    let records = [0, 1, 300, 65_536].map(record);
    let check = |input: &[u8], _: &mut Chance| {
        let is_valid = cipher.decrypt(RecordLocation::File, input).is_some();
        assert_eq!(is_valid, records.iter().any(|record| record == input));

        let stored = cipher.to_stored(RecordLocation::File, input).unwrap();
        assert_eq!(cipher.decrypt(RecordLocation::File, &stored).unwrap(), input);
        true
    };
    let corpus = records.to_vec();
    run(&FuzzTarget {
        name: "encrypted",
        corpus,
        tokens: &["\0"],
        cpu_ms_max: 2_000,
        check: &check,
    });
}
