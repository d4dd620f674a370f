//! Clients write on all members while members crash, pause and restart. Afterwards, every member
//! must have all acknowledged changes, and no refused ones.
//!
//! `QUORATE_TEST_SECONDS` sets the duration of the long test, up to 300. A failed test prints its seed, and
//! `QUORATE_SEED` repeats the random choices.

use crate::support::agent::program;
use crate::support::cluster::Cluster;
use crate::support::reply::Reply;
use crate::support::routes::{ids, read_routes, routes};
use crate::support::session::{Session, edit_config};
use crate::support::{RandomNumbers, eventually};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The maximum time without an ok for writers on the other members after the leader has crashed.
const UNAVAILABLE_MAX: Duration = Duration::from_secs(5);
/// The time without any ok after which each member must name a cause.
const STUCK: Duration = Duration::from_secs(30);
/// The writers go on until more than this number of entries are acknowledged.
const ENTRIES_MIN: usize = 100;
/// The maximum number of entries of one writer.
const STEP: usize = 500_000;

/// The record of one writer.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The entries that were answered with ok.
    pub(super) acknowledged: BTreeSet<u32>,
    /// The entries that were answered with an error that guarantees that nothing was changed.
    refused: BTreeSet<u32>,
    /// The entries without an answer, or with an error that leaves the outcome unknown.
    unknown: BTreeSet<u32>,
    /// The times of the ok answers.
    answered: Vec<Instant>,
}

impl Ledger {
    pub(super) fn failures(&self) -> usize {
        self.refused.len() + self.unknown.len()
    }

    /// Returns the number of ok answers after a time.
    pub(super) fn oks_since(&self, since: Instant) -> usize {
        self.answered.iter().filter(|at| **at > since).count()
    }

    fn note(&mut self, id: u32, reply: Option<&Reply>) {
        match reply {
            Some(reply) if reply.is_ok() => {
                self.acknowledged.insert(id);
                self.answered.push(Instant::now());
            }
            Some(reply) => {
                let fault = reply.error();
                match fault.app_tag.as_deref() {
                    Some("quorate:outcome-unknown") => self.unknown.insert(id),
                    Some("quorate:no-leader" | "quorate:not-ready") => self.refused.insert(id),
                    _ => panic!("entry {id}: {fault}\n{}", reply.raw),
                };
            }
            None => {
                self.unknown.insert(id);
            }
        }
    }

    /// Checks the entries of a member against the answers.
    fn check(&self, writer: usize, found: &BTreeSet<u32>) {
        let own = (writer * STEP) as u32..((writer + 1) * STEP) as u32;
        let own: BTreeSet<u32> = found.range(own).copied().collect();
        let lost: Vec<&u32> = self.acknowledged.difference(&own).collect();
        assert!(lost.is_empty(), "writer {writer}: acknowledged entries are lost: {lost:?}");
        let refused: Vec<&u32> = self.refused.intersection(&own).collect();
        assert!(refused.is_empty(), "writer {writer}: refused entries exist: {refused:?}");
        let unexpected: Vec<&u32> = own
            .iter()
            .filter(|id| !self.acknowledged.contains(id) && !self.unknown.contains(id))
            .collect();
        assert!(
            unexpected.is_empty(),
            "writer {writer}: entries exist that were never sent: {unexpected:?}"
        );
    }

    /// Returns the longest time between two ok answers of which the second came after `since`.
    pub(super) fn longest_gap(&self, since: Instant) -> Duration {
        let pairs = self.answered.iter().zip(self.answered.iter().skip(1));
        let gaps =
            pairs.filter(|(_, after)| **after > since).map(|(before, after)| *after - *before);
        gaps.max().unwrap_or(Duration::MAX)
    }
}

/// Returns the longest time between `from` and `to` in which none of the writers got an ok.
pub(super) fn common_gap(ledgers: &[Ledger], from: Instant, to: Instant) -> Duration {
    let answered =
        ledgers.iter().flat_map(|it| &it.answered).copied().filter(|it| (from..to).contains(it));
    let mut times = Vec::from_iter(answered.chain([from, to]));
    times.sort();
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
}

/// Writes one entry after the other on a member until `stop` is set. Connects again when the
/// session ends.
fn write(socket: &Path, first: u32, ledger: &mut Ledger, stop: &AtomicBool, oks: &AtomicUsize) {
    let mut session: Option<Session> = None;
    let mut id = first;
    while !stop.load(Ordering::Relaxed) {
        let Some(open) = &mut session else {
            session = Session::try_unix(socket);
            if session.is_none() {
                std::thread::sleep(Duration::from_millis(10));
            }
            continue;
        };
        let reply = open.try_request(&edit_config("running", "", &routes([id])));
        ledger.note(id, reply.as_ref());
        if ledger.acknowledged.contains(&id) {
            oks.fetch_add(1, Ordering::Relaxed);
        }
        if ledger.refused.contains(&id) {
            // A pause, because immediate refusals would use up the entries of this writer.
            std::thread::sleep(Duration::from_millis(10));
        }
        id += 1;
        if reply.is_none() {
            session = None;
        }
    }
}

/// Checks that no member looks healthy after `STUCK` without an ok.
fn watch_status(sockets: &[PathBuf], stop: &AtomicBool, oks: &AtomicUsize) {
    let mut last = (0, Instant::now());
    while !stop.load(Ordering::Relaxed) {
        std::thread::sleep(Duration::from_millis(20));
        let is_stuck = last.1.elapsed() >= STUCK;
        let healthy = sockets.iter().filter(|_| is_stuck).find(|socket| {
            let mut status = Command::new(program());
            status.args(["cluster", "status", "--socket"]).arg(socket);
            status.output().unwrap().status.success()
        });

        let count = oks.load(Ordering::Relaxed);
        if count == last.0 {
            assert_eq!(healthy, None, "no write succeeds, but this member reports no problem");
        } else {
            last = (count, Instant::now());
        }
    }
}

/// Runs one writer on each member, and calls `trouble` in the meantime.
pub(super) fn under_load(cluster: &mut Cluster, trouble: impl FnOnce(&mut Cluster)) -> Vec<Ledger> {
    let sockets: Vec<PathBuf> = cluster.nodes.iter().map(|node| node.agent.socket()).collect();
    let mut ledgers: Vec<Ledger> = sockets.iter().map(|_| Ledger::default()).collect();
    let stop = AtomicBool::new(false);
    let oks = &AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for ((socket, ledger), first) in sockets.iter().zip(&mut ledgers).zip((0..).step_by(STEP)) {
            let stop = &stop;
            scope.spawn(move || write(socket, first, ledger, stop, oks));
        }
        scope.spawn(|| watch_status(&sockets, &stop, oks));

        // The writers must also end if `trouble` panics.
        let stopped = StopAtEnd(&stop);
        trouble(cluster);
        eventually("enough acknowledged entries", || {
            (oks.load(Ordering::Relaxed) > ENTRIES_MIN).then_some(())
        });
        drop(stopped);
    });
    ledgers
}

pub(super) struct StopAtEnd<'a>(pub(super) &'a AtomicBool);

impl Drop for StopAtEnd<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Checks that all members have the same data, and that the data match the answers. All members
/// must be running.
#[track_caller]
pub(super) fn check_ledgers(cluster: &Cluster, ledgers: &[Ledger]) {
    cluster.leader();
    // After another change on each member, all of them have the complete log.
    for node in 0..cluster.nodes.len() {
        cluster.session(node).edit("running", &routes([9_000_000 + node as u32])).ok();
    }
    cluster.await_same_data();
    for node in cluster.running() {
        let found = ids(&cluster.session(node).request(&read_routes()));
        for (writer, ledger) in ledgers.iter().enumerate() {
            ledger.check(writer, &found);
        }
    }
    let count = |which: fn(&Ledger) -> usize| ledgers.iter().map(which).sum::<usize>();
    let ok = count(|ledger| ledger.acknowledged.len());
    eprintln!(
        "{ok} acknowledged entries, {} refused, {} unknown",
        count(|ledger| ledger.refused.len()),
        count(|ledger| ledger.unknown.len())
    );
    assert!(ok > ENTRIES_MIN, "there were only {ok} acknowledged entries");
}

fn pause(ms: u64) {
    std::thread::sleep(Duration::from_millis(ms));
}

#[test]
#[ignore = "slow"]
fn a_crash_of_the_leader_loses_no_acknowledged_change_and_little_time() {
    // A busy machine can prolong one election. The data are checked in each attempt.
    assert!((0..3).any(|_| crash_the_leader() < UNAVAILABLE_MAX));
}

/// Returns the longest time without an ok for the writers on the other members.
fn crash_the_leader() -> Duration {
    let mut killed = None;
    let mut cluster = Cluster::start(3);
    let ledgers = under_load(&mut cluster, |cluster| {
        pause(1000);
        let leader = cluster.leader();
        let moment = Instant::now();
        cluster.nodes[leader].agent.kill();
        killed = Some((leader, moment));
        pause(3000);
    });
    let (leader, moment) = killed.expect("a leader");
    let mut longest = Duration::ZERO;
    for (writer, ledger) in ledgers.iter().enumerate().filter(|(writer, _)| *writer != leader) {
        let gap = ledger.longest_gap(moment);
        eprintln!(
            "after the crash of the leader, the writer on member {writer} got no ok for {gap:?}"
        );
        longest = longest.max(gap);
    }
    cluster.nodes[leader].agent.run();
    check_ledgers(&cluster, &ledgers);
    longest
}

#[test]
#[ignore = "slow"]
fn repeated_crashes_and_pauses_of_members_lose_no_data() {
    let variable = |name| std::env::var(name).ok().and_then(|value| value.parse::<u64>().ok());
    let seed = variable("QUORATE_SEED").unwrap_or_else(|| {
        SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_nanos() as u64
    });
    let duration = Duration::from_secs(variable("QUORATE_TEST_SECONDS").unwrap_or(8).min(300));
    eprintln!("QUORATE_SEED={seed}");
    let mut chance = RandomNumbers::new(seed);
    let mut rounds = 0;
    let mut cluster = Cluster::start(3);
    let ledgers = under_load(&mut cluster, |cluster| {
        let start = Instant::now();
        while start.elapsed() < duration {
            pause(chance.below(500));
            let victim = match chance.below(2) {
                0 => cluster.leader(),
                _ => cluster.follower(),
            };
            let node = &mut cluster.nodes[victim];
            if chance.below(2) == 0 {
                node.agent.kill();
                pause(chance.below(1500));
                node.spawn_with(&[]);
                // In half of the cases, the next failure may come before this member is ready.
                if chance.below(2) == 0 {
                    node.ready();
                }
            } else {
                node.pause();
                pause(chance.below(1500));
                node.resume();
            }
            rounds += 1;
        }
    });
    eprintln!("{rounds} rounds");
    check_ledgers(&cluster, &ledgers);
}
