//! Costly changes in a cluster (PROTOCOL L11).

use crate::agent::tests::cluster::*;
use crate::limits::{LEASE_MS, RAFT_LARGE_BYTES, RAFT_WAITING_BYTES_MAX};

#[test]
fn the_next_leader_evaluates_a_change_that_the_last_one_has_not_finished() {
    let mut cluster = Cluster::new(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let session = cluster.open(follower);
    cluster.evaluations = Some(Vec::new());
    for node in cluster.nodes.values_mut() {
        node.agent.ctx.parameters.inline_steps_max = 0;
    }
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    let reply = cluster.begin(session, edit);
    let begun = |cluster: &Cluster| -> Vec<u64> {
        cluster.evaluations.iter().flatten().map(|(node, _)| *node).collect()
    };
    assert_eq!(begun(&cluster), [leader]);
    // The origin sends the request again, and the leader ignores the copy.
    cluster.wait(3000);
    assert_eq!((begun(&cluster), cluster.leader()), (vec![leader], leader));
    cluster.kill(leader);
    cluster.wait(3000);
    assert_eq!(begun(&cluster), [leader, cluster.leader()]);
    let (next, started) = cluster.evaluations.as_mut().unwrap().remove(1);
    let now = cluster.now();
    evaluate(&mut cluster.nodes.get_mut(&next).unwrap().agent, now, started);
    cluster.settle();
    cluster.wait(100);
    assert_eq!(cluster.answer(follower, reply), Some(Answer::Ok));
    cluster.check_running("a=x");
}

impl Cluster {
    /// Ends all evaluations that wait. Returns their nodes.
    fn end_evaluations(&mut self) -> Vec<u64> {
        let waiting = self.evaluations.as_mut().map(std::mem::take).unwrap_or_default();
        let now = self.now();
        let end = |(node, started)| {
            evaluate(&mut self.nodes.get_mut(&node).unwrap().agent, now, started);
            node
        };
        let nodes = waiting.into_iter().map(end).collect();
        self.settle();
        nodes
    }
}

/// The followers read a long entry and compute its result before they store it. This takes seconds
/// for an entry of 300 MB.
#[test]
fn members_go_on_while_they_read_a_long_entry() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let term = cluster.nodes[&leader].agent.ctx.leading_term();
    let followers: Vec<u64> = cluster.nodes.keys().copied().filter(|id| *id != leader).collect();
    let at = cluster.open(leader);
    cluster.ok(at, cluster.set(Datastore::Running, "b", Some("6")));
    cluster.evaluations = Some(Vec::new());
    let text = "x".repeat(RAFT_LARGE_BYTES);
    let long = cluster.begin(at, cluster.set(Datastore::Running, "a", Some(&text)));
    // Nobody is elected meanwhile, and everybody answers reads.
    cluster.wait(5_000);
    assert_eq!(cluster.answer(leader, long), None);
    assert!(cluster.nodes.keys().all(|id| cluster.may_read(*id)));
    assert_eq!(cluster.end_evaluations(), followers);
    cluster.wait(1_000);
    assert_eq!(cluster.answer(leader, long), Some(Answer::Ok));
    cluster.ok(at, cluster.set(Datastore::Running, "b", Some("7")));
    cluster.check_running(&format!("a={text} b=7"));
    assert_eq!(cluster.nodes[&leader].agent.ctx.leading_term(), term);
}

/// Otherwise, the answer to the client would have to wait for this member.
#[test]
fn a_member_that_reads_a_committed_entry_for_long_loses_its_lease() {
    let mut cluster = Cluster::new(3);
    let (leader, slow) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    cluster.evaluations = Some(Vec::new());
    let text = "x".repeat(RAFT_LARGE_BYTES);
    let long = cluster.begin(at, cluster.set(Datastore::Running, "a", Some(&text)));
    let waiting = cluster.evaluations.replace(Vec::new()).unwrap();
    let (of_slow, others) = waiting.into_iter().partition(|(node, _)| *node == slow);
    cluster.evaluations = Some(others);
    cluster.end_evaluations();
    cluster.wait(100);
    assert_eq!(cluster.answer(leader, long), None);
    cluster.wait(3 * LEASE_MS);
    assert_eq!(cluster.answer(leader, long), Some(Answer::Ok));
    assert!(!cluster.may_read(slow));
    cluster.evaluations = Some(of_slow);
    cluster.end_evaluations();
    cluster.wait(1_000);
    assert!(cluster.may_read(slow));
    assert_eq!(cluster.running(slow), format!("a={text}"));
}

/// Raft sends an entry again and again until it knows that the entry has arrived.
#[test]
fn a_long_entry_that_arrives_twice_is_read_once() {
    let mut cluster = Cluster::new(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    cluster.evaluations = Some(Vec::new());
    let text = "x".repeat(RAFT_LARGE_BYTES);
    let long = cluster.begin(at, cluster.set(Datastore::Running, "a", Some(&text)));
    // After a new connection, the leader does not know what has arrived.
    let now = cluster.now();
    cluster.nodes.get_mut(&leader).unwrap().agent.on_peer_lost(now, Incarnation(follower));
    cluster.nodes.get_mut(&leader).unwrap().agent.on_peer_connected(now, Incarnation(follower));
    cluster.wait(1_000);
    let waiting = cluster.nodes[&follower].agent.member.waiting_bytes();
    assert!(waiting > 2 * RAFT_LARGE_BYTES, "it did not arrive twice: {waiting}");
    assert_eq!(cluster.end_evaluations().len(), 2);
    assert_eq!(cluster.end_evaluations().len(), 0);
    cluster.wait(1_000);
    assert_eq!(cluster.answer(leader, long), Some(Answer::Ok));
}

/// The result of a long entry was computed on data that were replaced before the entry took effect.
#[test]
fn a_long_entry_is_applied_to_the_data_before_it() {
    let mut cluster = Cluster::new(3);
    let (leader, late) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    cluster.evaluations = Some(Vec::new());
    let text = "x".repeat(RAFT_LARGE_BYTES);
    // The second entry arrives before the first one is committed.
    let replies = ["a", "twin"].map(|leaf| {
        let change = cluster.set(Datastore::Running, leaf, Some(&text));
        cluster.begin(at, change)
    });
    while !cluster.end_evaluations().is_empty() {}
    cluster.wait(1_000);
    assert!(replies.iter().all(|reply| cluster.answer(leader, *reply) == Some(Answer::Ok)));
    assert_eq!(cluster.running(late), cluster.running(leader));
}

/// Raft sends the dropped messages again.
#[test]
fn a_member_drops_messages_that_wait_too_long_for_a_long_entry() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let at = cluster.open(leader);
    cluster.evaluations = Some(Vec::new());
    let text = "x".repeat(RAFT_LARGE_BYTES);
    let count = 2 * RAFT_WAITING_BYTES_MAX / RAFT_LARGE_BYTES;
    let values: Vec<String> = (0..count).map(|number| format!("{text}{number}")).collect();
    let set = |cluster: &mut Cluster, value: &String| {
        let change = cluster.set(Datastore::Running, "a", Some(value));
        cluster.begin(at, change)
    };
    let replies: Vec<ReplyTo> = values.iter().map(|value| set(&mut cluster, value)).collect();
    let waiting = |cluster: &Cluster, id: &u64| cluster.nodes[id].agent.member.waiting_bytes();
    let followers = cluster.nodes.keys().copied().filter(|id| *id != leader);
    for id in followers.collect::<Vec<_>>() {
        let bytes = waiting(&cluster, &id);
        assert!((RAFT_WAITING_BYTES_MAX / 2..=RAFT_WAITING_BYTES_MAX).contains(&bytes), "{bytes}");
    }
    while !cluster.end_evaluations().is_empty() {
        cluster.wait(1_000);
    }
    for reply in replies {
        assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    }
    cluster.check_running(&format!("a={}", values[count - 1]));
}
