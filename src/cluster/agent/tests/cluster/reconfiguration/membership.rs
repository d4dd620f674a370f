//! Nodes that join, leave, are removed, and get their first state.

use crate::agent::tests::cluster::*;
use crate::level;
use crate::replication::entry::{AgentTask, Author, Decision, Entry};
use quorate_model::base::ids::Revision;
use quorate_model::base::limits::MEMBERS_MAX;
use quorate_model::base::time::LogTime;

impl Cluster {
    /// Creates a cluster of one that others can join. Returns it with a session.
    pub(in crate::agent::tests::cluster) fn single_member() -> (Self, At) {
        Self::single_member_with(Vec::new())
    }

    /// Creates the same cluster as `single_member`, with participants.
    pub(in crate::agent::tests::cluster) fn single_member_with(
        participants: Vec<LocalParticipant>,
    ) -> (Self, At) {
        let mut cluster = Self::with(1, |_| participants.clone());
        cluster.nodes.get_mut(&1).unwrap().agent.ctx.parameters.has_peer_listener = true;
        let at = cluster.open(1);
        let init =
            ClusterRequest::Init { name: "lab".to_owned(), address: "192.0.2.1:4000".to_owned() };
        let reply = cluster.cluster(at, init);
        assert_eq!(cluster.answer(1, reply), Some(Answer::Ok));
        (cluster, at)
    }
}

#[test]
fn a_cluster_grows_by_joining_and_shrinks_by_leaving() {
    let (mut cluster, at) = Cluster::single_member();
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    cluster.ok(at, edit);
    for id in 2..=3 {
        let admission = cluster.admit(id, at);
        assert_eq!(admission.incarnation, Incarnation(id));
        cluster.add(id, &[], Vec::new());
        cluster.connect_all();
        cluster.wait(3000);
        assert!(cluster.nodes[&id].ready, "node {id} is not ready");
        assert_eq!(
            cluster.nodes[&1].agent.ctx.node.conf_state().voters.len(),
            usize::try_from(id).unwrap()
        );
        cluster.check_running("a=x");
    }
    cluster.kill(1);
    cluster.wait(1000);
    let at = cluster.open(3);
    let edit = cluster.set(Datastore::Running, "a", Some("y"));
    cluster.ok(at, edit);
    cluster.check_running("a=y");
    let reply = cluster.cluster(at, ClusterRequest::Remove { member: Some("node-1".to_owned()) });
    assert_eq!(cluster.answer(3, reply), Some(Answer::Ok));
    let leader = cluster.leader();
    let at = cluster.open(leader);
    let reply = cluster.cluster(at, ClusterRequest::Remove { member: None });
    cluster.wait(2000);
    assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
    assert!(cluster.nodes[&leader].fatal.is_some());
    cluster.nodes.remove(&leader);
    let last = cluster.leader();
    let at = cluster.open(last);
    let edit = cluster.set(Datastore::Running, "a", Some("z"));
    cluster.ok(at, edit);
    assert_eq!(cluster.running(last), "a=z");
}

/// After such a removal, the others could neither change anything nor remove the lost member.
#[test]
fn a_removal_that_leaves_too_few_connected_voters_is_refused() {
    let mut cluster = Cluster::new(3);
    let (leader, lost) = (cluster.leader(), cluster.follower());
    cluster.kill(lost);
    let left: Vec<u64> = cluster.nodes.keys().copied().collect();
    let name = |id: u64| format!("node-{id}");
    for asked in &left {
        let at = cluster.open(*asked);
        for member in left.iter().map(|id| Some(name(*id))).chain([None]) {
            let reply = cluster.cluster(at, ClusterRequest::Remove { member });
            let Some(Answer::Errors(errors)) = cluster.answer(*asked, reply) else { panic!("ok") };
            assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:majority-needed"));
            let advice = format!("First start {}, free space", name(lost));
            assert!(errors[0].message.contains(&advice), "{errors:?}");
        }
    }
    assert_eq!(cluster.leader(), leader);
    let at = cluster.open(leader);
    for member in [lost, cluster.follower()] {
        let reply = cluster.cluster(at, ClusterRequest::Remove { member: Some(name(member)) });
        assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok), "{member}");
    }
    // Wait until the leases of the removed members are over.
    cluster.wait(1_000);
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    cluster.ok(at, edit);
}

/// The origin has missed the removal, so it cannot know whether a new member has the name.
#[test]
#[ignore = "slow"]
fn a_request_about_a_member_that_was_removed_in_the_meantime_is_refused() {
    let mut cluster = Cluster::new(5);
    let (leader, origin) = (cluster.leader(), cluster.follower());
    let lost = (1..=5).find(|id| ![leader, origin].contains(id)).unwrap();
    cluster.kill(lost);
    let name = || Some(format!("node-{lost}"));
    let (there, here) = (cluster.open(leader), cluster.open(origin));
    cluster.cut = vec![[leader, origin]];
    let first = cluster.cluster(there, ClusterRequest::Remove { member: name() });
    assert_eq!(cluster.answer(leader, first), Some(Answer::Ok));
    let late = [
        ClusterRequest::Remove { member: name() },
        ClusterRequest::TransferLeadership { to: name() },
    ]
    .map(|request| cluster.cluster(here, request));
    cluster.cut.clear();
    cluster.wait(2000);
    for reply in late {
        let Some(Answer::Errors(errors)) = cluster.answer(origin, reply) else {
            panic!("no error")
        };
        assert!(errors[0].message.starts_with("this member was already removed"), "{errors:?}");
    }
}

/// The member has led only for a moment, which delays the answer.
#[test]
fn the_last_member_gets_an_error_when_it_tries_to_leave() {
    let mut cluster = Cluster::new(2);
    let (leader, last) = (cluster.leader(), cluster.follower());
    let at = cluster.open(last);
    let remove = |member| ClusterRequest::Remove { member };
    let leading = cluster.cluster(at, ClusterRequest::TransferLeadership { to: None });
    let removed = cluster.cluster(at, remove(Some(format!("node-{leader}"))));
    cluster.wait(50);
    assert_eq!(cluster.answer(last, leading), Some(Answer::Ok));
    assert_eq!(cluster.answer(last, removed), Some(Answer::Ok));
    cluster.kill(leader);
    let reply = cluster.cluster(at, remove(None));
    for _ in 0..10 {
        if let Some(answer) = cluster.answer(last, reply) {
            let Answer::Errors(errors) = answer else { panic!("{answer:?}") };
            return assert!(errors[0].message.contains("stop the node instead"), "{errors:?}");
        }
        // Call the agent no earlier than it has asked for.
        let now = cluster.now();
        let agent = &mut cluster.nodes.get_mut(&last).unwrap().agent;
        let due = agent.wake_at(now).expect("a time to wake up");
        cluster.clock_ms = cluster.clock_ms.max(due.0);
        let now = cluster.now();
        cluster.nodes.get_mut(&last).unwrap().agent.tick(now);
        cluster.settle();
    }
    panic!("no answer");
}

/// The member has missed the message about its removal. The others repeat this message when the
/// member connects, and when it sends something.
#[test]
fn a_removed_member_that_was_away_learns_of_its_removal() {
    for is_told_when_it_connects in [true, false] {
        let mut cluster = Cluster::new(3);
        let (leader, away) = (cluster.leader(), cluster.follower());
        cluster.kill(away);
        let at = cluster.open(leader);
        let member = Some(format!("node-{away}"));
        let reply = cluster.cluster(at, ClusterRequest::Remove { member });
        assert_eq!(cluster.answer(leader, reply), Some(Answer::Ok));
        cluster.add(away, &[1, 2, 3], Vec::new());
        if is_told_when_it_connects {
            cluster.connect_all();
            cluster.settle();
        } else {
            cluster.wait(3_000);
        }
        let fatal = cluster.nodes[&away].fatal.as_deref().unwrap_or_default();
        assert!(fatal.contains("this node was removed"), "{fatal}");
    }
}

#[test]
fn only_a_new_leader_is_a_change_of_leadership() {
    let mut cluster = Cluster::new(3);
    let (leader, other) = (cluster.leader(), cluster.follower());
    let changes = |cluster: &Cluster| cluster.nodes[&other].agent.ctx.info.leadership_changes;
    let before = changes(&cluster);
    cluster.kill(leader);
    cluster.settle();
    assert_eq!(changes(&cluster), before, "there is no leader yet");
    cluster.wait(3_000);
    assert_eq!(changes(&cluster), before + 1);
}

/// A member that needs a snapshot is not refused any more when it has one.
#[test]
fn a_delivered_snapshot_ends_a_refusal() {
    let mut cluster = Cluster::new(3);
    let agent = &mut cluster.nodes.get_mut(&1).unwrap().agent;
    let now = Now::default();
    agent.peer_refused(now, Incarnation(2), "other modules".to_owned());
    for (delivery, is_refused) in
        [(SnapshotDelivery::Failed, true), (SnapshotDelivery::Arrived, false)]
    {
        agent.on_snapshot_sent(now, Incarnation(2), delivery);
        assert_eq!(agent.ctx.info.refused_peers.contains_key(&Incarnation(2)), is_refused);
    }
}

/// Operators know the names of members, and not their incarnations.
#[test]
fn the_reason_of_a_refusal_names_members() {
    let mut cluster = Cluster::new(3);
    let agent = &mut cluster.nodes.get_mut(&1).unwrap().agent;
    let why = "member 2 has other modules than member 1, and member 12 and member x do not exist";
    agent.peer_refused(Now::default(), Incarnation(2), why.to_owned());
    let (shown, _) = &agent.ctx.info.refused_peers[&Incarnation(2)];
    let names = "node-2 has other modules than node-1, and member 12 and member x do not exist";
    assert_eq!(shown, names);
}

/// The node may ask for its `NodeUp` before it has a state, and the snapshot may be taken after
/// this entry.
#[test]
fn a_node_becomes_ready_if_its_first_snapshot_contains_its_boot() {
    let (mut cluster, at) = Cluster::single_member();
    cluster.admit(2, at);
    let up = Body::NodeUp {
        newest_level: level::NEWEST,
        incarnation: Incarnation(2),
        boot: Boot { counter: 1, nonce: 2 },
        number: 1,
        name: "node-2".to_owned(),
        address: "192.0.2.2:4000".to_owned(),
        participants: Vec::new(),
        key: Digest::default(),
    };
    cluster.nodes.get_mut(&1).unwrap().agent.propose(up).unwrap();
    cluster.wait(100);
    let voters = cluster.nodes[&1].agent.ctx.node.conf_state().voters;
    assert_eq!(voters, [Incarnation(1)], "a node without log entries does not vote");
    let node = cluster.nodes.get_mut(&1).unwrap();
    let snapshot = node.agent.snapshot();
    let meta = snapshot.meta.clone();
    node.snapshots.insert(meta.position.index, snapshot);
    node.agent.on_snapshot_written(meta);
    cluster.add(2, &[], Vec::new());
    cluster.connect_all();
    cluster.wait(3000);
    assert!(cluster.nodes[&2].ready);
    let at = cluster.open(2);
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    cluster.ok(at, edit);
    cluster.check_running("a=x");
}

/// The leader that admitted the node dies before it has sent anything. The log of the next leader
/// begins with the first entry.
#[test]
fn the_next_leader_sends_a_snapshot_to_a_node_that_has_just_joined() {
    let mut cluster = Cluster::new(3);
    let authority = Authority { certificate: vec![1], key: vec![2] };
    for node in cluster.nodes.values_mut() {
        let authority = authority.clone();
        node.agent.ctx.state.cluster_identity =
            Some(Arc::new(ClusterIdentity { name: "lab".to_owned(), authority }));
    }
    let to = cluster.follower();
    let at = cluster.open(to);
    cluster.cluster(at, ClusterRequest::TransferLeadership { to: None });
    cluster.wait(500);
    assert_eq!(cluster.leader(), to);
    cluster.admit(4, at);
    cluster.kill(to);
    cluster.add(4, &[], Vec::new());
    cluster.connect_all();
    cluster.wait(3000);
    assert!(cluster.nodes[&4].ready);
}

/// With such an entry in its log, a member could not start again.
#[test]
fn followers_do_not_log_an_entry_that_cannot_be_decoded() {
    let mut cluster = Cluster::new(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let decision = {
        let agent = &mut cluster.nodes.get_mut(&leader).unwrap().agent;
        let head = agent.ctx.next_request_header(
            Author::Agent(AgentTask::Rollback),
            "".into(),
            WallTime(0),
        );
        let digest = Digest::default();
        Body::Decision(Box::new(Decision {
            view: None,
            empties_candidate: false,
            request: head,
            base: Revision(0),
            base_digest: digest,
            result_digest: digest,
            schema_id: cluster.schema.schema_id,
            held_locks: Vec::new(),
            confirmed: None,
            time: LogTime(0),
            origin: "node-1".into(),
            comment: None,
            diff: b"garbage".to_vec().into(),
        }))
    };
    let term = cluster.nodes[&leader].agent.ctx.node.term();
    let entry = Entry { level: level::NEWEST, term, body: decision }.encode().unwrap();
    let last = cluster.nodes[&follower].agent.ctx.node.last_index();
    for garbage in [entry, b"garbage".to_vec()] {
        let node = &mut cluster.nodes.get_mut(&leader).unwrap().agent.ctx.node;
        node.propose(term, garbage).unwrap();
        cluster.wait(200);
        for (id, node) in cluster.nodes.iter().filter(|(id, _)| **id != leader) {
            assert_eq!(node.agent.ctx.node.last_index(), last, "node {id}");
            assert_eq!(node.fatal, None);
        }
    }
}

#[test]
fn a_cluster_has_a_limited_number_of_members() {
    let (mut cluster, at) = Cluster::single_member();
    for id in 2..=u64::try_from(MEMBERS_MAX).unwrap() {
        cluster.admit(id, at);
    }
    let secret = cluster.token(at).secret;
    let join = JoinRequest {
        newest_level: level::NEWEST,
        secret,
        name: "one-more".to_owned(),
        address: String::new(),
        version: String::new(),
        schema_id: cluster.schema.schema_id,
        key: Digest([8; 32]),
    };
    let reply = cluster.send(at.0, SessionEvent::Join(join));
    let Some(Answer::Errors(errors)) = cluster.answer(at.0, reply) else { panic!("admitted") };
    assert!(errors[0].message.contains("takes no more"), "{errors:?}");
}

/// The disk of the removed node may contain the digest of the token.
#[test]
fn the_token_of_a_node_that_was_removed_before_its_start_is_invalid() {
    let (mut cluster, at) = Cluster::single_member();
    cluster.admit(2, at);
    assert_eq!(cluster.nodes[&at.0].agent.ctx.state.tokens.len(), 1);
    let member = Some("node-2".to_owned());
    let reply = cluster.cluster(at, ClusterRequest::Remove { member });
    assert_eq!(cluster.answer(at.0, reply), Some(Answer::Ok));
    assert_eq!(cluster.nodes[&at.0].agent.ctx.state.tokens, []);
}

/// The member has not applied the entry with the new membership yet.
#[test]
fn a_node_that_has_just_joined_is_not_told_that_it_was_removed() {
    let mut cluster = Cluster::new(3);
    let now = cluster.now();
    let agent = &mut cluster.nodes.get_mut(&1).unwrap().agent;
    agent.on_peer_connected(now, Incarnation(agent.ctx.state.next_incarnation));
    let sends = agent.take_effects(now).sends;
    assert!(!sends.is_empty());
    assert!(!sends.iter().any(|send| matches!(send.message, PeerMessage::Removed)));
}

#[test]
fn a_node_without_the_list_of_members_is_joining_even_if_only_strangers_connect() {
    let mut cluster = Cluster::new(1);
    cluster.add(2, &[], Vec::new());
    let ctx = &mut cluster.nodes.get_mut(&2).unwrap().agent.ctx;
    ctx.peers.on_unknown_member(&mut ctx.core, Incarnation(3));
    cluster.wait(3000);
    assert_eq!(cluster.phase(2), quorate_model::state::view::NodePhase::Joining);
}
