use super::*;
use crate::storage::simulated_disk::{SimulatedDisk, Unsynced};

/// The size of a file system on which the log has 512 KiB.
const SMALL: u64 = 16 << 20;

fn open(disk: &Arc<SimulatedDisk>, owner: u64) -> (EventLog, Option<EventRecord>) {
    EventLog::open(disk.clone(), owner, SMALL, EventTime(owner)).unwrap()
}

fn content(number: u64) -> Vec<u8> {
    vec![number.to_le_bytes()[0]; [0, 100, 3_000, 20_000, 40_000, 7][usize_of(number) % 6]]
}

fn append(log: &mut EventLog, count: u64) -> Result<(), DiskError> {
    (0..count).for_each(|_| log.add(log.record(EventTime(log.next() + 1), content(log.next()))));
    log.write()
}

/// Checks the content of all records, and returns their numbers.
#[track_caller]
fn check(log: &EventLog) -> Vec<u64> {
    let mut cursor = EventCursor::default();
    let batches = std::iter::repeat_with(|| log.files().read(&mut cursor));
    let records = batches.take_while(|records| !records.is_empty()).flatten();
    let number = |EventRecord { number, time, latest_before, content: found }| {
        assert!(found == content(number) && (time.0, latest_before.0) == (number + 1, number));
        number
    };
    records.map(number).collect()
}

#[test]
fn the_log_keeps_its_newest_records_within_its_part_of_the_file_system() {
    let disk = Arc::new(SimulatedDisk::new());
    for round in 1..=10 {
        let mut log = open(&disk, 1).0;
        append(&mut log, 20).unwrap();
        let numbers = check(&log);
        assert!(numbers.len() >= 20 && numbers.iter().copied().eq(numbers[0]..round * 20));
        assert_eq!(log.files().segment_starts().next(), Some((numbers[0], EventTime(numbers[0]))));
        assert!(disk.used() <= SMALL / EVENT_LOG_PART);
    }
}

#[test]
#[ignore = "slow"]
fn a_power_failure_at_any_moment_keeps_the_synced_records_and_leaves_no_gap() {
    for (operation, seed) in (0..60).flat_map(|at| (0..4).map(move |seed| (at, seed))) {
        let disk = Arc::new(SimulatedDisk::new());
        let (mut log, mut synced) = (open(&disk, 1).0, 0);
        disk.crash_at(disk.operations() + operation);
        while append(&mut log, 3).and_then(|()| log.files().sync()).is_ok() {
            synced = log.next();
        }
        disk.restart(if seed == 0 { Unsynced::Lost } else { Unsynced::Torn(seed) });
        let (mut log, last) = open(&disk, 1);
        assert!(log.next() >= synced && last.map_or(0, |last| last.number + 1) == log.next());
        append(&mut log, 2).unwrap();
        let log = open(&disk, 1).0;
        assert_eq!(check(&log), Vec::from_iter(0..log.next()), "{operation}, {seed}");
    }
}

#[test]
fn the_log_does_not_grow_while_space_is_short() {
    let disk = Arc::new(SimulatedDisk::new());
    let mut log = open(&disk, 1).0;
    append(&mut log, 20).unwrap();
    let used = disk.used();
    disk.limit(Some(used));
    append(&mut log, 100).unwrap();
    assert!(disk.used() <= used && check(&log).ends_with(&[115, 116, 117, 118, 119]));
}

#[test]
fn a_failed_write_is_repeated_up_to_a_limit_and_costs_no_stored_record() {
    for (count, is_complete) in [(10, true), (120, false)] {
        let disk = Arc::new(SimulatedDisk::new());
        let mut log = EventLog::open(disk.clone(), 1, u64::MAX, EventTime(1)).unwrap().0;
        append(&mut log, 7).unwrap();
        disk.fill(true);
        assert!((0..count).all(|_| append(&mut log, 1).is_err()));
        disk.fill(false);
        append(&mut log, 1).unwrap();
        let numbers = check(&log);
        assert!(numbers.ends_with(&[count + 6, count + 7]) && numbers.len() > 10);
        assert_eq!(numbers.iter().copied().eq(0..count + 8), is_complete, "{numbers:?}");
    }
}

#[test]
#[ignore = "slow"]
fn the_log_has_a_limit_on_the_largest_file_system() {
    let disk = Arc::new(SimulatedDisk::new());
    let mut log = EventLog::open(disk.clone(), 1, u64::MAX, EventTime(1)).unwrap().0;
    (0..70).for_each(|_| append(&mut log, 100).unwrap());
    assert!((EVENT_LOG_BYTES_MAX * 7 / 8..=EVENT_LOG_BYTES_MAX).contains(&disk.used()));
}

#[test]
fn a_reader_goes_on_behind_damaged_records() {
    let disk = Arc::new(SimulatedDisk::new());
    let mut log = open(&disk, 1).0;
    append(&mut log, 7).unwrap();
    disk.flip(&disk.list().unwrap()[0], 8 * 1000);
    assert_eq!(check(&open(&disk, 1).0), [0, 1, 4, 5, 6]);
    assert_eq!(verify_events(&*disk).unwrap(), disk.list().unwrap()[..1]);
}

#[test]
fn the_log_of_another_owner_is_deleted() {
    let disk = Arc::new(SimulatedDisk::new());
    append(&mut open(&disk, 1).0, 7).unwrap();
    let (log, last) = open(&disk, 2);
    assert_eq!((last, disk.used(), log.files().created), (None, 0, EventTime(2)));
}
