//! Tests of encrypted records, and of conversions that are interrupted.

use super::cipher::{CIPHER_CHUNK_BYTES, RecordLocation};
use crate::raft::{ConfState, LogPosition, SnapshotMeta};
use crate::storage::log::tests::{entries, model, open, sample};
use crate::storage::simulated_disk::{SimulatedDisk, Unsynced};
use crate::storage::{
    Cipher, Disk, LogError, MemberIdentity, SnapshotReader, SnapshotWriter, StorageKey, apply_key,
    read_file, replace_file, usize_of, verify,
};
use quorate_model::base::ids::{Boot, ClusterId, Incarnation, Lineage, LogIndex, Term};
use ring::rand::{SecureRandom, SystemRandom};
use std::sync::Arc;

/// The content of the snapshot, of a secret file and of the seed, and a part of entry 8 of the sample.
const MARKER: &[u8] = &[8; 16];

fn random_salt<const N: usize>() -> std::io::Result<[u8; N]> {
    let mut salt = [0; N];
    SystemRandom::new().fill(&mut salt).unwrap();
    Ok(salt)
}

fn cipher(key: Option<u8>, previous: Option<u8>) -> Cipher {
    let key_of = |byte: u8| StorageKey::new(&[byte; 32], random_salt);
    Cipher::new(key.map(key_of), previous.map(key_of))
}

fn with_keys(disk: &SimulatedDisk, key: Option<u8>, previous: Option<u8>) -> SimulatedDisk {
    let mut opened = disk.clone();
    opened.cipher = Arc::new(cipher(key, previous).for_directory(disk).unwrap());
    opened
}

fn convert(disk: &SimulatedDisk, from: Option<u8>, to: Option<u8>) -> bool {
    let disk: Arc<dyn Disk> = Arc::new(with_keys(disk, to, from));
    apply_key(&disk, &[]).is_ok()
}

fn empty(key: Option<u8>) -> SimulatedDisk {
    let disk = SimulatedDisk::new();
    assert!(convert(&disk, None, key));
    with_keys(&disk, key, None)
}

fn filled(key: Option<u8>) -> SimulatedDisk {
    let disk = empty(key);
    identity().create(&disk).unwrap();
    let mut log = open(&disk).unwrap().log;
    for write in sample() {
        log.append(&write).unwrap();
        log.flush().unwrap();
    }

    let position = LogPosition { index: LogIndex(3), term: Term(1) };
    let meta = SnapshotMeta { position, conf_state: ConfState::default() };
    let mut snapshot = SnapshotWriter::begin(Arc::new(disk.clone()), meta).unwrap();
    snapshot.write(MARKER).unwrap();
    snapshot.finish().unwrap();
    replace_file(&disk, "provisional", MARKER).unwrap();
    disk
}

fn identity() -> MemberIdentity {
    MemberIdentity {
        cluster: ClusterId(1),
        lineage: Lineage(2),
        incarnation: Incarnation(3),
        boot: Boot { counter: 4, nonce: 5 },
        tree_seed: [8; 16],
    }
}

/// Checks that this key alone reads all that `filled` has written, and that it is needed for that.
#[track_caller]
fn check(disk: &SimulatedDisk, key: Option<u8>) {
    let disk = with_keys(disk, key, None);
    let size = |file: &str| usize_of(disk.size(file).unwrap());
    assert_eq!(MemberIdentity::read(&disk).unwrap(), Some(identity()));
    assert_eq!(verify(&disk).unwrap().raft.entries, model(&sample()).entries[3..]);
    assert_eq!(read_file(&disk, "provisional", size("provisional")).unwrap(), MARKER);
    let mut snapshot = SnapshotReader::open(Arc::new(disk.clone()), LogIndex(3)).unwrap();
    assert_eq!(snapshot.read().unwrap().unwrap(), MARKER);

    let has_marker = disk.list().unwrap().iter().any(|file| {
        disk.read(file, 0, size(file)).unwrap().windows(MARKER.len()).any(|part| part == MARKER)
    });
    assert_eq!(has_marker, key.is_none());
}

#[test]
#[ignore = "slow"]
fn after_a_power_failure_at_any_point_a_conversion_can_be_completed_or_undone() {
    for (from, to) in [(None, Some(1)), (Some(1), Some(2)), (Some(1), None)] {
        let original = filled(from);
        for step in 0..u64::MAX {
            let disk = original.copy();
            disk.crash_at(disk.operations() + step);
            if convert(&disk, from, to) {
                break;
            }
            assert!(disk.has_crashed());
            disk.restart(Unsynced::Torn(step));

            for (previous, key) in [(from, to), (to, from)] {
                let disk = disk.copy();
                assert!(convert(&disk, previous, key), "step {step}");
                disk.restart(Unsynced::Lost);
                check(&disk, key);
            }
        }
    }
}

#[test]
fn a_long_record_and_a_flush_that_is_repeated_are_encrypted_once() {
    let disk = empty(Some(1));
    let writes = [entries(1, 1, 1, 9), entries(2, 2, 1, 9), entries(3, 4, 1, 300_001)];
    let mut log = open(&disk).unwrap().log;
    log.append(&writes[0]).unwrap();
    disk.fill(true);
    assert!(matches!(log.flush(), Err(LogError::NoSpace)));
    disk.fill(false);
    log.append(&writes[1]).unwrap();
    log.flush().unwrap();

    let long = log.begin_long_record(writes[2].clone()).unwrap();
    log.end_long_record(long.write()).unwrap();
    assert_eq!(verify(&disk).unwrap().raft, model(&writes));
}

#[test]
fn a_record_decrypts_only_complete_at_its_location_and_with_its_key() {
    let own = cipher(Some(1), None);
    let location = RecordLocation::Log { sequence: 7 };
    for length in [0, 1, CIPHER_CHUNK_BYTES - 1, CIPHER_CHUNK_BYTES, 2 * CIPHER_CHUNK_BYTES + 1] {
        let clear = vec![3_u8; length];
        let stored = own.to_stored(location, &clear).unwrap();
        assert_eq!(stored.len(), own.stored_len(length));
        assert_ne!(stored, own.to_stored(location, &clear).unwrap());
        assert_eq!(own.decrypt(location, &stored).unwrap(), clear);

        assert!(own.decrypt(location, &stored[..stored.len() - 16]).is_none());
        assert!(own.decrypt(RecordLocation::Log { sequence: 8 }, &stored).is_none());
        assert!(own.decrypt(RecordLocation::Event { number: 7 }, &stored).is_none());
        assert!(own.to_plaintext(location, clear.as_slice().into()).is_none());
        assert!(cipher(Some(2), None).decrypt(location, &stored).is_none());
    }
}
