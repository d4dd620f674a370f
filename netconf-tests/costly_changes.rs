//! Changes that take long to validate delay only their own session.

use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use crate::support::session::{Session, edit_config};
use std::fmt::Write as _;

/// At this log level, there is a line when a change is evaluated on a separate thread.
const LOG: &str = "[log]\nlevel = \"debug\"\n";
const BEGUN: &str = "evaluating a change on a separate thread";
/// The number of entries in the first costly change. Each entry is compared with all others.
const ENTRIES: u32 = 500;

/// Returns entries that are compared with each other.
fn items(count: u32) -> String {
    let mut content = "<costly xmlns=\"urn:quorate:test\">".to_owned();
    for id in 0..count {
        write!(content, "<item><id>{id}</id></item>").expect("memory");
    }
    content.push_str("</costly>");
    content
}

fn times_begun(log: &str) -> usize {
    log.matches(BEGUN).count()
}

/// Sends a costly change, and calls `act` while the change is evaluated. If `act` takes longer than
/// the evaluation, tries again with a larger change. Returns the number of entries, and whether the
/// change succeeded.
fn beside(costly: &mut Session, log: &dyn Fn() -> String, act: &mut dyn FnMut(u32)) -> (u32, bool) {
    let mut count = ENTRIES;
    loop {
        let before = times_begun(&log());
        let id = costly.send(&edit_config("running", "", &items(count)));
        eventually("the change is evaluated on a separate thread", || {
            (times_begun(&log()) > before).then_some(())
        });
        act(count);
        let was_evaluated = costly.wire.is_silent();
        let reply = costly.reply_to(&id);
        if was_evaluated {
            return (count, reply.is_ok());
        }
        costly.set_running("");
        count *= 2;
    }
}

/// The costly change is applied to the data that the others have committed. The leader must not
/// change.
#[test]
#[ignore = "slow"]
fn others_read_and_write_while_a_costly_change_is_validated() {
    let cluster = Cluster::start_with(3, LOG);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let term = cluster.nodes[leader].status()["term"].clone();
    assert!(term.is_number() || term.is_string(), "{term}");
    let mut other = cluster.session(leader);
    for origin in [leader, follower] {
        let mut costly = cluster.session(origin);
        let log = || cluster.nodes[leader].agent.log();
        let (count, is_ok) = beside(&mut costly, &log, &mut |count| {
            for id in 0..3 {
                other.edit("running", &routes([count + id])).ok();
            }
            assert_eq!(read_ids(&mut other).len(), 3);
        });
        assert!(is_ok);
        assert_eq!(read_ids(&mut costly), (count..count + 3).collect());
        let data = costly.read("running");
        assert_eq!(data.matches(":item\n").count(), count as usize);
        costly.set_running("");
    }
    assert_eq!((cluster.nodes[leader].status()["term"].clone(), cluster.leader()), (term, leader));
}

/// The change was valid when it was requested, but another change has made it invalid.
#[test]
#[ignore = "slow"]
fn a_costly_change_is_refused_if_another_change_makes_it_invalid() {
    let agent = Agent::start_with(Settings { file: LOG.to_owned(), ..Settings::default() });
    let (mut costly, mut other) = (agent.session(), agent.session());
    let (_, is_ok) = beside(&mut costly, &|| agent.log(), &mut |_| {
        other.edit("running", "<costly xmlns=\"urn:quorate:test\"><closed/></costly>").ok();
    });
    assert!(!is_ok);
    other.holds("running", "<costly xmlns=\"urn:quorate:test\"><closed/></costly>");
}

/// The content becomes a tree on the member that received it.
#[test]
#[ignore = "slow"]
fn a_long_validate_is_evaluated_on_a_separate_thread_of_every_member() {
    let cluster = Cluster::start_with(3, LOG);
    for node in [cluster.leader(), cluster.follower()] {
        let agent = &cluster.nodes[node].agent;
        let threads = || agent.log().matches("on a separate thread").count();
        let before = threads();
        agent.session().ok(&format!(
            "<validate><source><config>{}</config></source></validate>",
            routes(0..5000)
        ));
        assert!(threads() > before, "on node {node}");
    }
}
