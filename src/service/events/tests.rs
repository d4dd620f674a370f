use super::reader::EventReader;
use super::*;
use crate::limits::{EVENT_AHEAD_MS_MAX, EVENT_RING_MAX, EVENT_SEARCH_MAX};
use crate::runtime::clock;
use crate::runtime::memory;
use quorate_cluster::limits::EVENT_RING_BYTES_MAX;
use quorate_cluster::notification::feed::{DataChange, FeedEntry};
use quorate_cluster::replication::state::HistoryRecord;
use quorate_cluster::storage::simulated_disk::{SimulatedDisk, Unsynced};
use quorate_cluster::storage::{Disk, EventLog};
use quorate_model::base::ids::{LogIndex, Revision};
use quorate_model::base::time::{EventTime, WallTime};
use quorate_model::state::test_server::schema;
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::{Child, Tree};
use tokio::task::yield_now;

fn start(disk: &Arc<SimulatedDisk>) -> EventStream {
    let disk: Arc<dyn Disk> = disk.clone();
    let (log, last) = EventLog::open(disk.clone(), 1, u64::MAX, EventTime(1)).unwrap();
    EventStream::start(EventWriter::new(disk, schema(), log, last, LogIndex(0)).unwrap()).unwrap()
}

fn event() -> StreamEvent {
    StreamEvent::new("/m:n", "{}".to_owned())
}

/// Feeds one change for each time. Its event has this time.
fn feed_at(stream: &EventStream, times: impl IntoIterator<Item = u64>) {
    let dated = (1..)
        .zip(times)
        .map(|(number, time)| FeedItem { time: EventTime(time + 3), ..item(number) });
    stream.feed(dated.collect());
}

fn item(number: u64) -> FeedItem {
    let (txid, session, user, origin, comment, message_id) = Default::default();
    let (revision, at) = (Revision(number), WallTime(0));
    let line =
        HistoryRecord { number, revision, txid, session, user, at, origin, comment, message_id };
    let (previous, data) = (number - 1, DataChange::Converted);
    let entry =
        Some(FeedEntry { previous, data, confirmed: None, changes_cluster: false, bytes: 0 });
    FeedItem { line: Arc::new(line), index: LogIndex(0), time: EventTime(number * 10), entry }
}

/// Stops the writer until the result is dropped.
fn hold(stream: &EventStream) -> std::sync::mpsc::SyncSender<()> {
    let (release, released) = std::sync::mpsc::sync_channel(0);
    stream.push([WriterJob::Then(Box::new(move |_| released.iter().for_each(drop)))]).unwrap();
    release.send(()).unwrap();
    release
}

/// Returns the events of all records from the beginning of a replay.
async fn check(stream: &EventStream, start: u64) -> Vec<StreamEvent> {
    let end = stream.caught_up().await.unwrap();
    let (mut reader, mut events) = (EventReader::new(stream, None, end), Vec::new());
    reader.go_back(EventTime(start)).await;
    while reader.next() < end {
        let records = reader.take(end).await.unwrap();
        events.extend(records.iter().flat_map(|it| &it.events).map(|it| it.event.clone()));
    }
    events
}

#[tokio::test]
async fn a_full_queue_refuses_events_and_reports_missing_commits_as_a_jump() {
    for (bytes, fitting) in
        [(0, EVENT_QUEUE_MAX), (usize::try_from(memory::shares().backlog()).unwrap() / 2, 2)]
    {
        let stream = start(&Arc::new(SimulatedDisk::new()));
        let (held, last) = (hold(&stream), u64::try_from(fitting).unwrap());
        let mut items: Vec<FeedItem> = (1..=last + 5).map(item).collect();
        items.iter_mut().flat_map(|item| &mut item.entry).for_each(|entry| entry.bytes = bytes);
        stream.feed(items);
        assert!(stream.offer(Some(event())).is_err());
        drop(held);
        while stream.caught_up().await.is_err() {
            yield_now().await;
        }
        let events = check(&stream, 0).await;
        let [change, skipped] = &events[fitting..] else { panic!("{}", events.len()) };
        assert!(change.content.contains(&format!("first-revision\":\"{}\"", last + 1)));
        assert!(skipped.content.contains(&format!("lines {} to {}", last + 1, last + 5)));
        stream.stop();
    }
}

#[tokio::test]
async fn a_panic_about_one_change_does_not_end_the_stream() {
    let stream = start(&Arc::new(SimulatedDisk::new()));
    let (mut broken, mut after) = (item(1), Tree::default());
    after.root.set(NodeId(u32::MAX), Child::Leaf("x".into()));
    let (before, after, member) = (Tree::default().into(), after.into(), "".into());
    broken.entry.as_mut().unwrap().data =
        DataChange::Edited { before, after, diff: None, member, previous_schema: None };
    stream.feed(vec![broken, item(2)]);
    let jumps: Vec<bool> =
        check(&stream, 0).await.iter().map(|it| it.content.contains("first-")).collect();
    assert_eq!(jumps, [true, false, false]);
    stream.stop();
}

#[tokio::test(start_paused = true)]
async fn nobody_waits_for_a_writer_that_hangs() {
    let stream = start(&Arc::new(SimulatedDisk::new()));
    let held = hold(&stream);
    assert_eq!((stream.caught_up().await, is_stored(&stream).await), (Err(StreamBusy), false));
    drop(held);
    stream.stop();
}

async fn is_stored(stream: &EventStream) -> bool {
    stream.made_durable(stream.offer(Some(event())).unwrap()).await
}

#[tokio::test]
async fn an_event_is_not_called_durable_if_its_write_or_sync_fails() {
    let disk = Arc::new(SimulatedDisk::new());
    let stream = start(&disk);
    for is_full in [false, true, false] {
        disk.fill(is_full);
        assert_eq!(is_stored(&stream).await, !is_full);
    }
    disk.fail_syncs();
    assert!(!is_stored(&stream).await);
    stream.stop();
}

#[tokio::test]
async fn every_event_becomes_durable_by_itself() {
    let disk = Arc::new(SimulatedDisk::new());
    let (stream, (_running, shutdown)) = (start(&disk), crate::runtime::shutdown::channel());
    assert!(is_stored(&stream).await);
    stream.emit(event());
    let syncs = disk.syncs();
    let synced = async {
        while disk.syncs() == syncs {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        () = stream.clone().keep_durable(shutdown) => panic!("the task has ended"),
        synced = timeout(Duration::from_millis(60 * EVENT_SYNC_MS), synced) => synced.unwrap(),
    }
    stream.stop();
}

#[tokio::test]
async fn the_events_in_memory_have_a_limit_in_bytes() {
    let stream = start(&Arc::new(SimulatedDisk::new()));
    (0..9)
        .for_each(|_| stream.emit(StreamEvent::new("/m:n", "x".repeat(EVENT_RING_BYTES_MAX / 4))));
    stream.caught_up().await.unwrap();
    stream.stop();
    // Without the files, only the memory is left.
    let mut reader = EventReader::new(&stream, None, 6);
    assert!(
        reader.take(9).await.is_ok() && EventReader::new(&stream, None, 5).take(9).await.is_err()
    );
}

#[tokio::test]
async fn a_replay_begins_at_the_event_with_its_time_even_if_earlier_ones_are_dated_later() {
    let stream = start(&Arc::new(SimulatedDisk::new()));
    let (near, far) = (EVENT_SEARCH_MAX, 2 * EVENT_SEARCH_MAX);
    let times = [vec![8], vec![88; near], vec![16], vec![88; far], vec![32]].concat();
    feed_at(&stream, times.clone());
    for (start, left_out) in [(5, 0), (15, 1), (16, 1 + near), (32, 1), (95, times.len())] {
        assert_eq!(check(&stream, start).await.len(), times.len() - left_out, "{start}");
    }
    stream.stop();
}

#[tokio::test]
async fn an_event_of_this_member_follows_the_others_in_time_unless_they_are_far_ahead() {
    let stream = start(&Arc::new(SimulatedDisk::new()));
    let (now, limit) = (clock::event_time().0, EVENT_AHEAD_MS_MAX * 1000);
    for (number, ahead) in [(1, limit - 1), (2, 1000 * limit)] {
        stream.feed(vec![FeedItem { time: EventTime(now + ahead), ..item(number) }]);
        stream.emit(event());
    }
    let times: Vec<u64> = check(&stream, 1).await.iter().map(|it| it.time.0).collect();
    assert!(times[1] > times[0] && times[3] < times[2], "{times:?}");
    stream.stop();
}

#[tokio::test]
async fn durable_events_survive_a_power_failure() {
    let disk = Arc::new(SimulatedDisk::new());
    let stream = start(&disk);
    let count = 3 * EVENT_RING_MAX;
    (2..count).for_each(|_| stream.emit(event()));
    assert!(is_stored(&stream).await);
    let mut disks = vec![disk.copy()];
    stream.emit(event());
    stream.make_durable();
    disks.push(disk.copy());
    stream.stop();
    for (disk, expected) in disks.into_iter().map(Arc::new).zip([count - 1, count]) {
        disk.restart(Unsynced::Lost);
        let stream = start(&disk);
        assert_eq!(check(&stream, 0).await.len(), expected);
        stream.stop();
    }
}

#[tokio::test]
async fn only_its_own_kinds_of_events_wake_a_reader() {
    let stream = start(&Arc::new(SimulatedDisk::new()));
    let mut reader = EventReader::new(&stream, Some(vec!["m:list".to_owned()]), 0);
    for (path, wakes) in [("/m:n", false), ("/m:n", false), ("/m:list[k='/']/n", true)] {
        assert!(timeout(Duration::ZERO, reader.ready()).await.is_err());
        stream.emit(StreamEvent::new(path, String::new()));
        stream.caught_up().await.unwrap();
        assert_eq!(timeout(Duration::ZERO, reader.ready()).await.is_ok(), wakes);
    }
    assert_eq!(reader.next(), 2);
    stream.stop();
}
