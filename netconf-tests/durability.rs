//! Kills the agent with SIGKILL at random moments while clients commit, on the real file system.
//! After the restart, all acknowledged commits must exist, and no refused ones. A pending confirmed
//! commit must be rolled back.
//!
//! A failed test prints its seed. `QUORATE_SEED` repeats the random choices, but not the scheduling
//! of the kernel.

use crate::support::RandomNumbers;
use crate::support::agent::{Agent, Settings};
use crate::support::reply::Reply;
use crate::support::session::{Session, edit_config};
use crate::support::{eventually, is_long_run};
use portable_atomic::AtomicU64;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The number of crashes after which an agent gives up if it has not seen enough commits.
const CRASHES_MAX: u32 = 500;
/// The number of agents that run in parallel.
const LANES: u64 = 2;

/// The configuration for snapshots that are as frequent as possible.
const SNAPSHOTS: &str = "[storage]\nsnapshot-log-mib = 1\nlog-segment-kib = 1024\n";

/// The number of sessions that edit running. Another session commits the candidate, and one more
/// makes confirmed commits.
const EDITORS: usize = 4;

const NS: &str = "xmlns=\"urn:quorate:test\"";

/// The record of one writer. Its value only grows.
#[derive(Debug, Default)]
struct Ledger {
    /// The highest number whose commit was acknowledged.
    acknowledged: u64,
    /// The number of acknowledged commits since the last start of the agent.
    answered: u64,
    /// The highest number that was sent.
    sent: u64,
    /// The numbers whose commits were refused.
    refused: BTreeSet<u64>,
}

impl Ledger {
    fn acknowledge(&mut self, number: u64) {
        self.acknowledged = number;
        self.answered += 1;
    }

    /// Checks the value that the agent has after a restart.
    fn check(&mut self, writer: &str, found: u64) -> Result<(), String> {
        if found < self.acknowledged {
            return Err(format!(
                "{writer}: {} was acknowledged, but the agent has {found}",
                self.acknowledged
            ));
        }
        if found > self.sent || self.refused.contains(&found) {
            return Err(format!(
                "{writer}: the agent has {found}, which was never accepted: {self:?}"
            ));
        }
        // The last commit before the crash may have succeeded without an answer.
        self.acknowledged = found;
        self.answered = 0;
        self.refused.retain(|number| *number > found);
        Ok(())
    }
}

/// The record of the session that makes confirmed commits.
#[derive(Debug, Default)]
struct Confirmations {
    ledger: Ledger,
    /// The number whose confirming commit was sent but not answered.
    in_doubt: Option<u64>,
    /// The number of confirmed commits that were pending at a crash.
    left: u64,
}

#[test]
#[ignore = "slow"]
fn acknowledged_commits_survive_kill_9() {
    let seed = std::env::var("QUORATE_SEED").ok().and_then(|seed| seed.parse().ok());
    let seed = seed.unwrap_or_else(|| {
        let time = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
        time.as_nanos() as u64
    });
    eprintln!("QUORATE_SEED={seed}");
    let commits = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for lane in 0..LANES {
            let commits = &commits;
            scope.spawn(move || {
                let chance = RandomNumbers::new(seed.wrapping_add(lane.wrapping_mul(0x9E37_79B9)));
                if let Err(error) = crash_repeatedly(chance, commits) {
                    panic!("QUORATE_SEED={seed}, lane {lane}: {error}");
                }
            });
        }
    });
    eprintln!("{} acknowledged commits", commits.into_inner());
}

fn crash_repeatedly(mut chance: RandomNumbers, commits: &AtomicU64) -> Result<(), String> {
    // Half of the agents take a snapshot at every start and at every new log segment.
    let file = if chance.below(2) == 0 { SNAPSHOTS.to_owned() } else { String::new() };
    let mut agent = Agent::start_with(Settings { file, ..Settings::default() });
    let mut editors: Vec<Ledger> = (0..EDITORS).map(|_| Ledger::default()).collect();
    let mut committer = Ledger::default();
    let mut confirmer = Confirmations::default();
    let crashes_min: u32 = if is_long_run() { 55 } else { 15 };
    for crash in 1..=CRASHES_MAX {
        let moment = Duration::from_micros(chance.below(300_000));
        let kinds = chance.below(8);
        std::thread::scope(|scope| {
            for (n, ledger) in editors.iter_mut().enumerate() {
                let session = agent.session();
                scope.spawn(move || edit_running(session, n, ledger));
            }
            let session = agent.session();
            let ledger = &mut committer;
            scope.spawn(move || commit_candidate(session, ledger));
            // A pending confirmed commit blocks the other writers, so it is not part of every
            // round.
            if kinds < 4 {
                let session = agent.session();
                let confirmer = &mut confirmer;
                scope.spawn(move || confirm(session, confirmer, kinds));
            }
            std::thread::sleep(moment);
            agent.kill();
        });
        agent.run();
        let found = Found::read(&mut agent.session());
        for (n, ledger) in editors.iter_mut().enumerate() {
            let value = found.number(&format!("editor-{n}"));
            commits.fetch_add(ledger.answered, Ordering::Relaxed);
            ledger.check(&format!("crash {crash}, editor {n}"), value)?;
        }
        commits.fetch_add(committer.answered, Ordering::Relaxed);
        committer.check(&format!("crash {crash}, committer"), found.number("committer"))?;
        check_confirmed(&mut confirmer, found.number("confirmer"), crash)?;

        // A busy machine commits less between two crashes, so it needs more of them.
        let has_commits = commits.load(Ordering::Relaxed) > 10 * u64::from(crashes_min) * LANES;
        let has_confirmed = confirmer.left > 0 && confirmer.ledger.acknowledged > 0;
        if crash >= crashes_min && has_commits && has_confirmed {
            return Ok(());
        }
    }
    Err(format!("too little was tested: {commits:?} commits, {confirmer:?}"))
}

/// The content of running.
struct Found(Reply);

impl Found {
    fn read(session: &mut Session) -> Self {
        Self(session.request("<get-config><source><running/></source></get-config>"))
    }

    fn number(&self, name: &str) -> u64 {
        let servers = &mut self.0.data().all("server");
        let entry = servers.find(|server| server.value("name").as_deref() == Some(name));
        let number = entry.and_then(|server| server.find("tuning")?.value("delay"));
        number.map_or(0, |number| number.parse().expect("a number"))
    }
}

fn entry(name: &str, number: u64) -> String {
    format!("<server {NS}><name>{name}</name><tuning><delay>{number}</delay></tuning></server>")
}

/// Sends a request. Returns `None` if the agent was killed before it answered.
fn request(session: &mut Session, operation: &str) -> Option<Reply> {
    session.send(operation);
    session.read_message_unless_closed().map(Reply::parse)
}

/// Edits running with increasing numbers. Every seventh edit violates a constraint and must be
/// refused.
fn edit_running(mut session: Session, n: usize, ledger: &mut Ledger) {
    let name = format!("editor-{n}");
    loop {
        ledger.sent += 1;
        let number = ledger.sent;
        let broken = match number % 7 {
            0 => format!("<bounds {NS}><low>2</low><high>1</high></bounds>"),
            _ => String::new(),
        };
        let edit = edit_config("running", "", &format!("{}{broken}", entry(&name, number)));
        match request(&mut session, &edit) {
            Some(reply) if reply.is_ok() => {
                assert!(broken.is_empty(), "{}", reply.raw);
                ledger.acknowledge(number);
            }
            Some(reply) => {
                assert!(["in-use", "operation-failed"].contains(&reply.error().tag.as_str()));
                ledger.refused.insert(number);
            }
            None => return,
        }
    }
}

const LOCK: &str = "<lock><target><candidate/></target></lock>";
const UNLOCK: &str = "<unlock><target><candidate/></target></unlock>";

/// Locks the candidate, and repeats this until the lock is free. Returns false if the agent was
/// killed.
fn lock_candidate(session: &mut Session) -> bool {
    loop {
        match request(session, LOCK) {
            Some(reply) if reply.is_ok() => return true,
            Some(reply) => assert_eq!(reply.error().tag, "lock-denied"),
            None => return false,
        }
    }
}

/// Locks the candidate, edits it and commits it.
fn commit_candidate(mut session: Session, ledger: &mut Ledger) {
    while lock_candidate(&mut session) {
        ledger.sent += 1;
        let number = ledger.sent;
        let Some(edited) =
            request(&mut session, &edit_config("candidate", "", &entry("committer", number)))
        else {
            return;
        };
        edited.ok();
        match request(&mut session, "<commit/>") {
            Some(reply) if reply.is_ok() => ledger.acknowledge(number),
            Some(reply) => {
                assert_eq!(reply.error().tag, "in-use", "{}", reply.raw);
                ledger.refused.insert(number);
            }
            None => return,
        }
        let Some(unlocked) = request(&mut session, UNLOCK) else { return };
        unlocked.ok();
    }
}

/// Makes confirmed commits with a locked candidate. Depending on `kinds`, they are confirmed or
/// stay pending.
fn confirm(mut session: Session, confirmer: &mut Confirmations, kinds: u64) {
    let persist = kinds.is_multiple_of(2);
    let leave = kinds / 2 == 0;
    let (start, end) = match persist {
        true => (
            "<commit><confirmed/><persist>token</persist></commit>",
            "<commit><persist-id>token</persist-id></commit>",
        ),
        false => ("<commit><confirmed/></commit>", "<commit/>"),
    };
    while lock_candidate(&mut session) {
        confirmer.ledger.sent += 1;
        let number = confirmer.ledger.sent;
        let edit = edit_config("candidate", "", &entry("confirmer", number));
        let Some(edited) = request(&mut session, &edit) else { return };
        edited.ok();
        let Some(started) = request(&mut session, start) else { return };
        started.ok();
        if leave {
            // The commit is pending until the crash. The other writers are refused in the meantime.
            confirmer.left += 1;
            session.wire.rest();
            return;
        }
        confirmer.in_doubt = Some(number);
        let Some(ended) = request(&mut session, end) else { return };
        ended.ok();
        confirmer.in_doubt = None;
        confirmer.ledger.acknowledged = number;
        let Some(unlocked) = request(&mut session, UNLOCK) else { return };
        unlocked.ok();
    }
}

/// Checks that the agent has a number only if its confirming commit was sent. Pending commits must
/// be rolled back.
fn check_confirmed(confirmer: &mut Confirmations, found: u64, crash: u32) -> Result<(), String> {
    let in_doubt = confirmer.in_doubt.take();
    if found != confirmer.ledger.acknowledged && Some(found) != in_doubt {
        return Err(format!(
            "crash {crash}, confirmer: the agent has {found}, and {:?} was pending: {:?}",
            in_doubt, confirmer.ledger
        ));
    }
    confirmer.ledger.acknowledged = found;
    Ok(())
}

/// The state is the same whether the agent starts from a snapshot and the later log, or from the
/// complete log.
#[test]
fn a_snapshot_and_the_later_log_restore_the_same_state() {
    let mut agent =
        Agent::start_with(Settings { file: SNAPSHOTS.to_owned(), ..Settings::default() });
    let mut session = agent.session();
    let entries = |from: u32, to: u32| -> String {
        let entry = |n: u32| format!("<server><name>s{n}</name></server>");
        (from..to).map(entry).collect::<String>().replace("<server>", &format!("<server {NS}>"))
    };
    session.edit("running", &entries(0, 20)).ok();
    session.ok("<commit><confirmed/><persist>t</persist></commit>");
    eventually("a snapshot", || {
        let files = std::fs::read_dir(agent.path("data")).ok()?;
        let names = files.filter_map(|file| file.ok()?.file_name().into_string().ok());
        names
            .into_iter()
            .any(|name| name.starts_with("snapshot") && !name.ends_with("tmp"))
            .then_some(())
    });
    session.ok("<commit><persist-id>t</persist-id></commit>");
    session.edit("running", &entries(20, 40)).ok();
    let before = session.read("running");
    agent.crash();
    let mut session = agent.session();
    assert_eq!(session.read("running"), before);
    // The restored data are complete, so the same edit changes nothing.
    session.edit("running", &entries(0, 40)).ok();
    assert_eq!(session.read("running"), before);
}
