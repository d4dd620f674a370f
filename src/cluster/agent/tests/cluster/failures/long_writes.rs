//! Writes to the log that take the disk long.

use crate::agent::tests::cluster::*;
use crate::limits::{LEASE_MS, LONG_WRITE_BYTES};

fn long_edit(cluster: &Cluster, letter: &str) -> Request {
    cluster.set(Datastore::Running, "a", Some(&letter.repeat(LONG_WRITE_BYTES)))
}

/// Ends the long write of this node.
fn end_write(cluster: &mut Cluster, id: u64) {
    let node = cluster.nodes.get_mut(&id).unwrap();
    node.slow_disk = false;
    let number = node.agent.long_write().expect("a long write");
    node.agent.persisted(number);
    cluster.settle();
}

#[test]
fn a_follower_with_a_long_write_serves_its_sessions_and_delays_nobody() {
    let mut cluster = Cluster::new(3);
    let (leader, slow) = (cluster.leader(), cluster.follower());
    let (on_leader, on_slow) = (cluster.open(leader), cluster.open(slow));
    cluster.nodes.get_mut(&slow).unwrap().slow_disk = true;
    let edit = long_edit(&cluster, "x");
    let reply = cluster.begin(on_leader, edit);
    // The others wait until the read lease of this member has ended. It then gets one more, which tells it that it is behind.
    cluster.wait(4 * LEASE_MS);
    assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    assert!(!cluster.may_read(slow) && cluster.running(slow).is_empty());
    let edit = cluster.set(Datastore::Candidate, "b", Some("1"));
    cluster.ok(on_slow, edit);
    for value in 1..=3 {
        let edit = cluster.set(Datastore::Running, "b", Some(&value.to_string()));
        cluster.ok(on_leader, edit);
        cluster.wait(2 * LEASE_MS);
    }

    end_write(&mut cluster, slow);
    cluster.wait(500);
    assert!(cluster.may_read(slow));
    cluster.check_running(&cluster.running(leader));
}

#[test]
fn what_waits_for_a_long_write_counts_as_used_space() {
    let mut cluster = Cluster::new(1);
    let sessions = ["x", "y"].map(|letter| (cluster.open(1), letter));
    cluster.nodes.get_mut(&1).unwrap().slow_disk = true;
    let replies = sessions.map(|(at, letter)| {
        let edit = long_edit(&cluster, letter);
        cluster.begin(at, edit)
    });
    let agent = &mut cluster.nodes.get_mut(&1).unwrap().agent;
    agent.set_free_space(FreeSpace { change: 10_000, ..FreeSpace::ENOUGH });
    let waiting = 10_000 - agent.free_space().change;
    assert!((LONG_WRITE_BYTES..3 * LONG_WRITE_BYTES).contains(&usize::try_from(waiting).unwrap()));
    assert!(replies.iter().all(|reply| !cluster.nodes[&1].answers.contains_key(reply)));
    end_write(&mut cluster, 1);
    assert!(replies.iter().all(|reply| cluster.answer(1, *reply) == Some(Answer::Ok)));
}
