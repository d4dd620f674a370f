//! Tests of the log: recovery returns every flushed record unchanged, or an error.

use super::prepare_spare;
use super::record::record_len;
use super::segment::{SEGMENT_HEADER_BYTES, segment_file};
use crate::raft::{
    ConfState, EntryKind, EntryPayload, HardState, LogEntry, LogPosition, LogWrite, RecoveredLog,
    SnapshotMeta,
};
use crate::storage::recovery::{RecoveryError, verify};
use crate::storage::simulated_disk::{SimulatedDisk, Unsynced};
use crate::storage::{Disk, Log, LogError, LogOptions, Recovered, SnapshotWriter, recover};
use quorate_model::base::ids::{Incarnation, LogIndex, Term};
use std::sync::Arc;

pub(in crate::storage) const OPTIONS: LogOptions =
    LogOptions { segment_bytes: 1536, record_bytes_max: 1 << 20 };

pub(in crate::storage) fn open(disk: &SimulatedDisk) -> Result<Recovered, RecoveryError> {
    recover(Arc::new(disk.clone()), OPTIONS)
}

pub(in crate::storage) fn entry(index: u64, term: u64, length: usize) -> LogEntry {
    let byte = u8::try_from(index % 256).unwrap();
    LogEntry {
        index: LogIndex(index),
        term: Term(term),
        kind: EntryKind::Normal,
        data: EntryPayload::from(vec![byte; length]),
    }
}

pub(in crate::storage) fn entries(first: u64, last: u64, term: u64, length: usize) -> LogWrite {
    LogWrite {
        entries: (first..=last).map(|index| entry(index, term, length)).collect(),
        ..LogWrite::default()
    }
}

pub(in crate::storage) fn hard_state(term: u64, vote: u64, committed: u64) -> LogWrite {
    let vote = Some(Incarnation(vote));
    let state = HardState { term: Term(term), vote, committed: LogIndex(committed) };
    LogWrite { hard_state: Some(state), ..LogWrite::default() }
}

/// Appends and flushes each write, so that it gets a record of its own.
fn write_all(log: &mut Log, writes: &[LogWrite]) {
    for write in writes {
        log.append(write).unwrap();
        log.flush().unwrap();
    }
}

/// Returns the log that results from the writes.
pub(in crate::storage) fn model(writes: &[LogWrite]) -> RecoveredLog {
    let mut model = RecoveredLog::default();
    for write in writes {
        model.hard_state = write.hard_state.unwrap_or(model.hard_state);
        for entry in &write.entries {
            model.entries.retain(|known| known.index < entry.index);
            model.entries.push(entry.clone());
        }
    }
    model
}

#[test]
fn a_flush_covers_only_the_writes_before_its_beginning() {
    let writes = [hard_state(1, 1, 0), entries(1, 1, 1, 9), entries(2, 2, 1, 9)];
    for (steps, durable) in [(0, 1), (1, 2), (2, 3)] {
        let disk = SimulatedDisk::new();
        let mut log = open(&disk).unwrap().log;
        write_all(&mut log, &writes[..1]);
        log.append(&writes[1]).unwrap();
        let record = log.begin_flush().unwrap().unwrap();
        log.append(&writes[2]).unwrap();

        if steps >= 1 {
            log.end_flush(record.sync()).unwrap();
        }
        if steps >= 2 {
            log.flush().unwrap();
        }
        disk.restart(Unsynced::Lost);
        assert_eq!(open(&disk).unwrap().raft, model(&writes[..durable]));
    }
}

/// Returns twelve writes. As records, they fill several segments.
pub(in crate::storage) fn sample() -> Vec<LogWrite> {
    vec![
        hard_state(1, 1, 0),
        entries(1, 1, 1, 0),
        entries(2, 3, 1, 30),
        hard_state(1, 1, 3),
        entries(4, 4, 1, 300),
        entries(5, 6, 1, 3),
        hard_state(2, 3, 4),
        entries(5, 5, 2, 200),
        entries(6, 6, 2, 700),
        entries(7, 7, 2, 5),
        entries(8, 8, 2, 900),
        hard_state(2, 3, 7),
    ]
}

fn sample_disk() -> SimulatedDisk {
    let disk = SimulatedDisk::new();
    write_all(&mut open(&disk).unwrap().log, &sample());
    assert!(disk.list().unwrap().len() > 3);
    disk
}

#[test]
fn an_empty_directory_gives_an_empty_log() {
    let recovered = open(&SimulatedDisk::new()).unwrap();
    assert_eq!(recovered.raft, RecoveredLog::default());
    assert_eq!(recovered.torn_record, None);
}

#[test]
fn recovery_returns_the_flushed_writes_and_no_others() {
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    write_all(&mut log, &sample());
    log.append(&entries(9, 9, 2, 10)).unwrap();
    assert!(log.has_pending());
    assert_eq!(log.durable_last(), LogPosition { index: LogIndex(8), term: Term(2) });
    disk.restart(Unsynced::Lost);
    assert_eq!(verify(&disk).unwrap().raft, model(&sample()));
    let mut recovered = open(&disk).unwrap();
    assert_eq!(recovered.raft, model(&sample()));
    write_all(&mut recovered.log, &[entries(9, 12, 3, 100)]);
    let mut all = sample();
    all.push(entries(9, 12, 3, 100));
    assert_eq!(open(&disk).unwrap().raft, model(&all));
}

#[test]
fn a_flush_of_many_appends_needs_one_write_and_one_sync() {
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    write_all(&mut log, &[hard_state(1, 1, 0)]);
    let (operations, syncs) = (disk.operations(), disk.syncs());
    for index in 1..=10 {
        log.append(&entries(index, index, 1, 1)).unwrap();
    }
    assert_eq!(disk.operations(), operations);
    log.flush().unwrap();
    log.flush().unwrap();
    assert_eq!((disk.operations(), disk.syncs()), (operations + 2, syncs + 1));
    disk.restart(Unsynced::Lost);
    assert_eq!(open(&disk).unwrap().raft.entries, entries(1, 10, 1, 1).entries);
}

#[test]
fn a_record_larger_than_a_segment_gets_its_own_segment() {
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    let writes = [hard_state(1, 1, 0), entries(1, 1, 1, 5000), entries(2, 2, 1, 5)];
    write_all(&mut log, &writes);
    assert_eq!(disk.list().unwrap().len(), 3);
    assert_eq!(open(&disk).unwrap().raft, model(&writes));
}

/// Otherwise, a full disk would keep the space of the long record after a snapshot.
#[test]
fn the_segment_of_a_long_record_can_be_deleted_after_the_next_write() {
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    let writes = [hard_state(1, 1, 0), entries(1, 1, 1, 5000), entries(2, 2, 1, 5)];
    write_all(&mut log, &writes[..1]);
    let record = log.begin_long_record(writes[1].clone()).unwrap();
    log.end_long_record(record.write()).unwrap();
    assert!(log.reclaimable_bytes(LogIndex(1)) > 5000);
    write_all(&mut log, &writes[2..]);
    assert!(log.prune(LogIndex(1)).unwrap() > 0);
    assert!(log.bytes() < 5000);
}

#[test]
fn a_long_record_is_pending_again_if_the_disk_is_full() {
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    let writes = [hard_state(1, 1, 0), entries(1, 1, 1, 5000), entries(2, 2, 1, 5)];
    write_all(&mut log, &writes[..1]);
    let files = disk.list().unwrap();
    disk.limit(Some(disk.used() + 4000));
    let record = log.begin_long_record(writes[1].clone()).unwrap();
    assert!(matches!(log.end_long_record(record.write()), Err(LogError::NoSpace)));
    assert!(log.has_pending());
    assert_eq!(disk.list().unwrap(), files);
    disk.limit(None);
    write_all(&mut log, &writes[2..]);
    disk.restart(Unsynced::Lost);
    assert_eq!(open(&disk).unwrap().raft, model(&writes));
}

#[test]
fn a_write_beyond_the_limit_is_rejected_and_a_full_record_is_flushed() {
    let disk = SimulatedDisk::new();
    let options = LogOptions { segment_bytes: 4096, record_bytes_max: 1000 };
    let mut log = recover(Arc::new(disk.clone()), options).unwrap().log;
    let refused = log.append(&entries(1, 1, 1, 1000));
    assert!(matches!(refused, Err(LogError::TooLong { limit: 1000, .. })));
    log.append(&entries(1, 1, 1, 600)).unwrap();
    log.append(&entries(2, 2, 1, 600)).unwrap();
    assert_eq!(log.durable_last().index, LogIndex(1));
    log.flush().unwrap();
    assert_eq!(log.durable_last().index, LogIndex(2));
}

#[test]
fn the_spare_file_becomes_the_next_segment() {
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    prepare_spare(&disk, OPTIONS).unwrap();
    prepare_spare(&disk, OPTIONS).unwrap();
    let operations = disk.operations();
    write_all(&mut log, &[hard_state(1, 1, 0)]);
    assert_eq!(disk.operations(), operations + 5, "two writes, sync, rename, sync");
    assert_eq!(disk.list().unwrap(), [segment_file(1)]);
    prepare_spare(&disk, OPTIONS).unwrap();
    write_all(&mut log, &[entries(1, 1, 1, 2000)]);
    let names = disk.list().unwrap();
    assert_eq!(
        names,
        [segment_file(1), segment_file(2), "spare".to_owned()],
        "the spare file was too short"
    );
    disk.restart(Unsynced::Lost);
    assert_eq!(open(&disk).unwrap().raft.entries.len(), 1);
}

#[test]
fn every_prefix_of_the_log_returns_its_complete_records() {
    let whole = sample_disk();
    let files = whole.list().unwrap();
    // The segment and the offset where each record ends.
    let mut ends = Vec::new();
    let mut location = (0, SEGMENT_HEADER_BYTES);
    for write in sample() {
        let mut payload = Vec::new();
        super::codec::encode(&write, &mut payload);
        let length = record_len(payload.len());
        if location.1 + length > 1536 {
            location = (location.0 + usize::from(!ends.is_empty()), SEGMENT_HEADER_BYTES);
        }
        location.1 += length;
        ends.push(location);
    }
    assert_eq!(ends.last().unwrap().0 + 1, files.len());
    for (number, file) in files.iter().enumerate() {
        let last = ends.iter().filter(|end| end.0 == number).map(|end| end.1).max().unwrap();
        let first = ends.iter().find(|end| end.0 == number).unwrap().1;
        // A segment appears with its first record or not at all, so shorter prefixes cannot occur.
        for length in first..=last {
            let disk = whole.copy();
            files.iter().skip(number + 1).for_each(|later| disk.remove(later).unwrap());
            disk.change(file, |bytes| bytes[length..].fill(0));
            let count = ends.iter().filter(|end| **end <= (number, length)).count();
            let recovered = open(&disk).unwrap();
            assert_eq!(recovered.raft, model(&sample()[..count]), "{length} bytes of {file}");
            let is_cut = !ends.contains(&(number, length));
            assert_eq!(recovered.torn_record.is_some(), is_cut, "{length} bytes of {file}");
            // Recovery has removed the torn record completely, even if the next record is shorter,
            // and the log can grow again.
            let mut log = recovered.log;
            let mut writes = sample()[..count].to_vec();
            writes.push(LogWrite { entries: Vec::new(), ..hard_state(9, 1, 0) });
            write_all(&mut log, &writes[count..]);
            disk.restart(Unsynced::Lost);
            let again = open(&disk).unwrap();
            assert_eq!(again.torn_record, None);
            assert_eq!(again.raft, model(&writes));
        }
    }
}

#[test]
#[ignore = "slow"]
fn no_flipped_bit_changes_or_loses_durable_data() {
    let whole = sample_disk();
    let expected = model(&sample());
    let (mut harmless, mut found) = (0, 0);
    for file in whole.list().unwrap() {
        let bits = usize::try_from(whole.size(&file).unwrap()).unwrap() * 8;
        for bit in 0..bits {
            whole.flip(&file, bit);
            let disk = whole.copy();
            whole.flip(&file, bit);
            match open(&disk) {
                Ok(recovered) => {
                    assert_eq!(recovered.raft, expected, "bit {bit} of {file}");
                    harmless += 1;
                }
                Err(RecoveryError::Corrupt { file: named, .. }) => {
                    assert_eq!(named, file, "bit {bit}");
                    found += 1;
                }
                Err(error) => panic!("{error}"),
            }
        }
    }
    assert!(harmless > 1000, "only {harmless} flipped bits were harmless");
    assert!(found > 10_000, "only {found} flipped bits were reported as damage");
}

#[test]
fn the_error_for_damage_names_the_place_and_the_remedy() {
    let disk = sample_disk();
    let file = segment_file(1);
    disk.flip(&file, (SEGMENT_HEADER_BYTES + 50) * 8);
    let Err(error) = open(&disk) else { panic!("damage was not found") };
    let text = error.to_string();
    assert!(text.starts_with(&format!("{file} is damaged at byte 512: ")), "{text}");
    assert!(text.contains("add the node again"), "{text}");
}

#[test]
fn a_missing_segment_is_damage() {
    for number in [1, 2, 3] {
        let disk = sample_disk();
        disk.remove(&segment_file(number)).unwrap();
        assert!(matches!(open(&disk), Err(RecoveryError::Corrupt { .. })), "segment {number}");
    }
}

#[test]
fn a_commit_index_beyond_the_log_is_damage() {
    let disk = SimulatedDisk::new();
    write_all(&mut open(&disk).unwrap().log, &[entries(1, 2, 1, 1), hard_state(1, 1, 3)]);
    assert!(matches!(open(&disk), Err(RecoveryError::Corrupt { .. })));
}

#[test]
fn a_full_disk_loses_nothing_and_a_later_flush_succeeds() {
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    write_all(&mut log, &[hard_state(1, 1, 0), entries(1, 1, 1, 900)]);
    disk.limit(Some(disk.used()));
    log.append(&entries(2, 2, 1, 900)).unwrap();
    for _ in 0..2 {
        assert!(matches!(log.flush(), Err(LogError::NoSpace)));
        assert_eq!(log.durable_last().index, LogIndex(1));
        let after_crash = disk.copy();
        after_crash.restart(Unsynced::Torn(3));
        assert_eq!(open(&after_crash).unwrap().raft.entries.len(), 1);
    }
    disk.limit(None);
    log.append(&entries(3, 3, 1, 900)).unwrap();
    log.flush().unwrap();
    disk.restart(Unsynced::Lost);
    assert_eq!(open(&disk).unwrap().raft.entries, entries(1, 3, 1, 900).entries);
}

#[test]
fn a_write_that_fails_halfway_on_a_full_disk_has_no_effect() {
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    write_all(&mut log, &[hard_state(1, 1, 0)]);
    disk.fill(true);
    log.append(&entries(1, 1, 1, 300)).unwrap();
    for _ in 0..2 {
        assert!(matches!(log.flush(), Err(LogError::NoSpace)));
        let after_crash = disk.copy();
        after_crash.fill(false);
        after_crash.restart(Unsynced::Kept);
        assert!(open(&after_crash).unwrap().raft.entries.is_empty());
    }
    disk.fill(false);
    log.flush().unwrap();
    write_all(&mut log, &[entries(2, 2, 1, 3)]);
    disk.restart(Unsynced::Lost);
    let recovered = open(&disk).unwrap();
    assert_eq!(recovered.torn_record, None);
    assert_eq!(recovered.raft.entries, [entry(1, 1, 300), entry(2, 1, 3)]);
}

#[test]
fn a_power_failure_after_a_full_disk_is_not_reported_as_damage() {
    for operation in 0..4 {
        let disk = SimulatedDisk::new();
        let mut log = open(&disk).unwrap().log;
        write_all(&mut log, &[hard_state(1, 1, 0)]);
        disk.fill(true);
        log.append(&entries(1, 1, 1, 700)).unwrap();
        assert!(matches!(log.flush(), Err(LogError::NoSpace)));
        disk.fill(false);
        log.append(&entries(2, 2, 1, 100)).unwrap();
        disk.crash_at(disk.operations() + operation);
        assert!(matches!(log.flush(), Err(LogError::Fatal(_))));
        for seed in 0..64 {
            let after_crash = disk.copy();
            after_crash.restart(Unsynced::Torn(seed));
            let count = open(&after_crash).unwrap().raft.entries.len();
            assert!(
                count == 0 || count == 2,
                "recovery returned {count} of the 2 entries of one record"
            );
        }
    }
}

#[test]
fn pruning_keeps_the_entries_after_the_snapshot() {
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    for index in 1..=9 {
        write_all(&mut log, &[entries(index, index, 1, 400)]);
    }
    let whole = disk.list().unwrap().len();
    assert_eq!(log.prune(LogIndex(0)).unwrap(), 0);
    let removed = log.prune(LogIndex(5)).unwrap();
    assert!(removed > 1 && disk.list().unwrap().len() == whole - removed);
    disk.restart(Unsynced::Lost);
    let Err(RecoveryError::Corrupt { what, .. }) = open(&disk) else {
        panic!("recovery accepted a gap")
    };
    assert!(what.contains("the newest valid snapshot ends at 0"), "{what}");
    // With the snapshot, recovery returns all entries after it.
    let position = LogPosition { index: LogIndex(5), term: Term(1) };
    let voters = vec![Incarnation(1)];
    let conf_state = ConfState { voters, ..ConfState::default() };
    let meta = SnapshotMeta { position, conf_state };
    SnapshotWriter::begin(Arc::new(disk.clone()), meta).unwrap().finish().unwrap();
    let mut recovered = open(&disk).unwrap();
    assert_eq!(recovered.raft.entries, entries(6, 9, 1, 400).entries);
    assert_eq!(
        recovered.log.prune(LogIndex(5)).unwrap(),
        0,
        "everything was deleted before the restart"
    );
}

#[test]
fn a_log_that_was_replaced_by_a_snapshot_is_pruned_completely() {
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    write_all(&mut log, &[entries(1, 9, 1, 100), entries(10, 19, 1, 100)]);
    let reset = LogPosition { index: LogIndex(10), term: Term(2) };
    write_all(&mut log, &[LogWrite { reset: Some(reset), ..hard_state(2, 1, 10) }]);
    write_all(&mut log, &[entries(11, 11, 2, 900)]);
    let reopened = disk.copy();
    assert!(log.prune(LogIndex(10)).unwrap() > 1);
    // This also works after the log was opened again.
    let conf_state = ConfState { voters: vec![Incarnation(1)], ..ConfState::default() };
    let meta = SnapshotMeta { position: reset, conf_state };
    for disk in [&disk, &reopened] {
        let writer = SnapshotWriter::begin(Arc::new(disk.clone()), meta.clone()).unwrap();
        writer.finish().unwrap();
        let mut recovered = open(disk).unwrap();
        recovered.log.prune(LogIndex(10)).unwrap();
        let segments = disk.list().unwrap();
        let kept = segments.iter().filter(|file| file.starts_with("log-")).count();
        assert_eq!(kept, 1, "{segments:?}");
        assert_eq!(open(disk).unwrap().raft.entries, [entry(11, 2, 900)]);
    }
}

#[test]
fn after_a_failed_sync_the_log_rejects_everything() {
    let disk = SimulatedDisk::new();
    let mut log = open(&disk).unwrap().log;
    write_all(&mut log, &[hard_state(1, 1, 0)]);
    disk.fail_syncs();
    log.append(&entries(1, 1, 1, 3)).unwrap();
    assert!(matches!(log.flush(), Err(LogError::Fatal(_))));
    let syncs = disk.syncs();
    assert!(matches!(log.flush(), Err(LogError::Failed)));
    assert!(matches!(log.append(&entries(2, 2, 1, 3)), Err(LogError::Failed)));
    assert_eq!(disk.syncs(), syncs);
    // Reads return the record from the page cache, but the disk does not have it. Recovery writes
    // it to the disk.
    disk.restart(Unsynced::Kept);
    assert_eq!(open(&disk).unwrap().raft.entries.len(), 1);
    disk.restart(Unsynced::Lost);
    assert_eq!(open(&disk).unwrap().raft.entries.len(), 1);
}

#[test]
fn recovery_makes_the_last_record_durable() {
    let disk = sample_disk();
    let recovered = open(&disk).unwrap();
    // Recovery wrote the last record again. A power failure right after it must not change
    // anything.
    disk.restart(Unsynced::Torn(9));
    assert_eq!(open(&disk).unwrap().raft, recovered.raft);
}
