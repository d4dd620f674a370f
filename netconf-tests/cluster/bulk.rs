//! Long transactions. They have a separate connection, so that heartbeats are not delayed and no
//! member is regarded as lost.

use crate::support::cluster::Cluster;
use crate::support::reply::Reply;
use crate::support::routes::{read_ids, routes};
use crate::support::session::{Session, edit_config};
use std::fmt::Write as _;
use std::time::Duration;

/// The number of entries in a long transaction.
const ENTRIES: u32 = 20_000;
/// The number of characters in the description of each entry.
const LENGTH: usize = 1_000;

/// Returns an edit of 21 MB.
fn long_edit() -> String {
    let description = "x".repeat(LENGTH);
    let mut content = String::from("<routes xmlns=\"urn:bench:routes\">");
    for id in 0..ENTRIES {
        write!(
            content,
            "<route><id>{id:07}</id><next-hop>192.0.2.1</next-hop>\
             <description>{description}</description></route>"
        )
        .expect("memory");
    }
    content.push_str("</routes>");
    edit_config("running", "", &content)
}

/// Returns how many times each node has seen a new leader.
fn leaderships(cluster: &Cluster) -> Vec<u64> {
    let count = |&node: &usize| {
        let state = cluster.nodes[node].status();
        state["leadership-changes"].as_u64().expect("a number")
    };
    cluster.running().iter().map(count).collect()
}

/// Sends the long edit to a node, and calls `action` while it is processed.
fn meanwhile(
    cluster: &mut Cluster,
    node: usize,
    action: impl FnOnce(&mut Cluster),
) -> Option<Reply> {
    let mut session = cluster.session(node);
    std::thread::scope(|scope| {
        let writer = scope.spawn(move || session.try_request(&long_edit()));
        action(cluster);
        writer.join().expect("the writer")
    })
}

fn pause(ms: u64) {
    std::thread::sleep(Duration::from_millis(ms));
}

/// On a busy machine, the members themselves may get too little processor time, and an election is
/// right. If a member at work counted as dead, there would be one at each attempt. Long messages are
/// parsed at a low priority, so other tests can delay this one for minutes.
#[test]
#[ignore = "needs the processors for itself: `tools/check` runs it after the others"]
fn a_long_transaction_causes_no_election_and_does_not_block_others() {
    let has_no_election = || {
        let mut cluster = Cluster::start(3);
        let (leader, origin) = (cluster.leader(), cluster.follower());
        let before = leaderships(&cluster);
        let mut written = 0;
        let reply = meanwhile(&mut cluster, origin, |cluster| {
            let other =
                (0..3).find(|node| ![leader, origin].contains(node)).expect("a third member");
            let mut session: Session = cluster.session(other);
            for id in 0..10 {
                session.edit("running", &routes([9_000_000 + id])).ok();
                written += 1;
            }
        });
        reply.expect("an answer").ok();
        cluster.await_same_data();
        for node in 0..3 {
            let found = read_ids(&mut cluster.session(node)).len();
            assert_eq!(found, ENTRIES as usize + written, "on node-{node}");
        }
        leaderships(&cluster) == before
    };
    assert!((1..=5).any(|_attempt| has_no_election()), "each attempt caused an election");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn members_that_crash_or_pause_in_a_long_transaction_get_it_later() {
        let mut cluster = Cluster::start(3);
        let (leader, origin) = (cluster.leader(), cluster.follower());
        let other = (0..3).find(|node| ![leader, origin].contains(node)).expect("a third");
        cluster.nodes[other].pause();
        meanwhile(&mut cluster, origin, |_| {}).expect("an answer").ok();
        cluster.nodes[other].resume();
        cluster.await_same_data();
        cluster.session(origin).set_running("");
        meanwhile(&mut cluster, origin, |cluster| {
            pause(1_000);
            cluster.nodes[other].agent.kill();
        })
        .expect("an answer")
        .ok();
        cluster.nodes[other].agent.run();
        cluster.await_same_data();
        for node in 0..3 {
            assert_eq!(
                read_ids(&mut cluster.session(node)).len(),
                ENTRIES as usize,
                "on node-{node}"
            );
        }
    }

    #[test]
    #[ignore = "takes long: `tools/check --long` runs it"]
    fn a_crash_of_the_leader_leaves_a_long_transaction_complete_or_without_effect() {
        let mut cluster = Cluster::start(3);
        let (leader, origin) = (cluster.leader(), cluster.follower());
        let reply = meanwhile(&mut cluster, origin, |cluster| {
            pause(1_500);
            cluster.nodes[leader].agent.kill();
        })
        .expect("an answer");
        let is_committed = match &reply {
            reply if reply.is_ok() => Some(true),
            reply => {
                assert_eq!(reply.error().app_tag.as_deref(), Some("quorate:outcome-unknown"));
                None
            }
        };
        cluster.nodes[leader].agent.run();
        cluster.leader();
        cluster.session(leader).edit("running", &routes([9_000_000])).ok();
        cluster.await_same_data();
        let found = read_ids(&mut cluster.session(origin)).len() - 1;
        assert!(
            found == ENTRIES as usize || found == 0 && is_committed.is_none(),
            "{found} entries"
        );
    }
}
