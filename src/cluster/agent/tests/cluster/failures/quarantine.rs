//! Members that run from an older copy of their disk (PROTOCOL M3).

use crate::agent::tests::cluster::*;
use crate::level;
use crate::limits::REJOIN_PAUSE_MS;
use crate::raft::{HardState, LogPosition};
use quorate_model::state::view::NodePhase;

impl Cluster {
    /// Creates a cluster of three members that others can join.
    pub(in crate::agent::tests::cluster) fn founded() -> Self {
        let mut cluster = Self::new(1);
        let at = cluster.open(1);
        cluster.nodes.get_mut(&1).unwrap().agent.ctx.parameters.has_peer_listener = true;
        let address = "192.0.2.1:4000".to_owned();
        let init = ClusterRequest::Init { name: "lab".to_owned(), address };
        let reply = cluster.cluster(at, init);
        assert_eq!(cluster.answer(1, reply), Some(Answer::Ok));
        for id in 2..=3 {
            cluster.admit(id, at);
            cluster.add(id, &[], Vec::new());
            cluster.connect_all();
            cluster.wait(3000);
        }
        cluster
    }

    /// Kills the member, and starts it in this boot with an older copy of its data.
    fn restore(&mut self, id: u64, SnapshotContent { meta, state }: SnapshotContent, boot: Boot) {
        let parameters = Parameters { boot, ..self.nodes[&id].agent.ctx.parameters.clone() };
        self.kill(id);
        let LogPosition { index: committed, term } = meta.position;
        let hard_state = HardState { term, vote: None, committed };
        let log = RecoveredLog { snapshot: Some(meta), hard_state, entries: Vec::new() };
        self.add(id, &[], Vec::new());
        let start =
            AgentInit { parameters, log, state, ..AgentInit::for_test(&self.schema, id, &[]) };
        let mut agent = Agent::new(start).unwrap();
        agent.start(self.now());
        self.nodes.get_mut(&id).unwrap().agent = agent;
        self.connect_all();
    }

    fn has_member(&self, id: u64, name: &str) -> bool {
        self.nodes[&id].agent.ctx.state.member_named(name).is_some()
    }
}

#[test]
#[ignore = "slow"]
fn a_member_that_has_lost_acknowledged_entries_gives_up_its_membership() {
    let mut cluster = Cluster::founded();
    let (leader, id) = (cluster.leader(), cluster.follower());
    let name = format!("node-{id}");
    let old = cluster.nodes[&id].agent.snapshot();
    let at = cluster.open(leader);
    cluster.ok(at, cluster.set(Datastore::Running, "a", Some("1")));
    cluster.restore(id, old, Boot { counter: 2, nonce: 77 });
    // The member gets the messages of the others, but they have not got its messages yet.
    cluster.carry_out(id);
    let network = std::mem::take(&mut cluster.network);
    let to_it = |(_, to): &(u64, ToPeer)| to.to == Incarnation(id);
    let (to_it, to_others): (Vec<_>, Vec<_>) = network.into_iter().partition(to_it);
    drop(to_others);
    let now = cluster.now();
    for other in cluster.nodes.keys().copied().filter(|other| *other != id).collect::<Vec<_>>() {
        cluster.carry_out(other);
    }
    for (from, ToPeer { message, .. }) in
        to_it.into_iter().chain(std::mem::take(&mut cluster.network))
    {
        let member = cluster.nodes.get_mut(&id).unwrap();
        member.agent.on_peer_message(now, Incarnation(from), message);
    }
    cluster.carry_out(id);
    let member = &cluster.nodes[&id];
    assert_eq!(member.view.as_ref().unwrap().cluster.phase, NodePhase::Quarantined);
    assert!(!cluster.may_read(id));
    let rejoin = cluster.nodes[&id].rejoin.clone().expect("the token is stored before it is sent");
    assert_eq!(rejoin.token.secret, [9; 16]);
    assert_eq!(rejoin.members.len(), 2);
    // The member sends nothing but `Quarantined`.
    let sent = std::mem::take(&mut cluster.network);
    let only = |message: &PeerMessage| matches!(message, PeerMessage::Quarantined { .. });
    let own = sent.iter().filter(|(from, _)| *from == id);
    assert!(own.clone().all(|(_, to)| only(&to.message)), "{sent:?}");
    cluster.wait(2_000);
    assert!(!cluster.has_member(leader, &name), "the member was not removed");
    let fatal = cluster.nodes[&id].fatal.as_deref().unwrap_or_default();
    assert!(fatal.contains("joins by itself"), "{fatal}");
    cluster.nodes.remove(&id);
    // With the stored token, the node can join again under the same name.
    let joining = JoinRequest {
        newest_level: level::NEWEST,
        secret: rejoin.token.secret,
        name: name.clone(),
        address: "192.0.2.9:4000".to_owned(),
        version: String::new(),
        schema_id: cluster.schema.schema_id,
        key: Digest([8; 32]),
    };
    // It may be interrupted before it has stored its new identity. Then it joins once more.
    for incarnation in [4, 5] {
        let reply = cluster.send(leader, SessionEvent::Join(joining.clone()));
        cluster.wait(3_000);
        let Some(Answer::Admitted(admission)) = cluster.answer(leader, reply) else {
            panic!("not admitted")
        };
        assert_eq!(admission.incarnation, Incarnation(incarnation));
        assert!(cluster.has_member(leader, &name));
    }
    cluster.add(5, &[], Vec::new());
    cluster.connect_all();
    cluster.wait(3_000);
    let state = &cluster.nodes[&leader].agent.ctx.state;
    assert!(!state.member(Incarnation(5)).unwrap().has_not_started());
    assert!(state.tokens.is_empty(), "the token is used up");
}

/// A follower cannot remove the member, but operators see the reason there, too.
#[test]
fn the_status_of_each_member_says_that_another_one_is_quarantined() {
    let mut cluster = Cluster::founded();
    let (leader, shown) = (cluster.leader(), cluster.follower());
    let quarantined = (1..=3).find(|id| ![leader, shown].contains(id)).unwrap();
    let token = Digest([7; 32]);
    let now = cluster.now();
    let agent = &mut cluster.nodes.get_mut(&shown).unwrap().agent;
    agent.on_peer_message(now, Incarnation(quarantined), PeerMessage::Quarantined { token });
    cluster.settle();
    let state = cluster.nodes[&shown].view.as_ref().unwrap().cluster.members.clone();
    let member = state.iter().find(|member| member.incarnation == quarantined).unwrap();
    assert!(member.refused.starts_with("it is quarantined, because its disk"), "{member:?}");
}

/// The log of the member is long enough. But the others know its boot counter with another nonce.
#[test]
#[ignore = "slow"]
fn a_member_whose_boot_is_not_the_one_in_the_log_is_quarantined() {
    let mut cluster = Cluster::founded();
    let id = cluster.follower();
    let now = cluster.nodes[&id].agent.snapshot();
    cluster.restore(id, now, Boot { counter: 1, nonce: 77 });
    cluster.wait(2_000);
    assert!(cluster.nodes[&id].rejoin.is_some());
    assert!(!cluster.has_member(cluster.leader(), &format!("node-{id}")));
}

/// No other member is left that could decide the requests.
#[test]
#[ignore = "slow"]
fn a_member_answers_its_open_requests_when_it_is_quarantined() {
    let mut cluster = Cluster::founded();
    let id = cluster.follower();
    let others: Vec<u64> = cluster.nodes.keys().copied().filter(|other| *other != id).collect();
    let [committing, waiting, killing] = [(); 3].map(|()| cluster.open(id));
    let elsewhere = cluster.open(others[0]);
    cluster.ok(committing, cluster.set(Datastore::Candidate, "a", Some("x")));
    others.iter().for_each(|other| drop(cluster.nodes.remove(other)));
    let kill = Request::KillSession { session: elsewhere.1.id };
    let replies = [
        cluster.begin(committing, commit(None)),
        cluster.begin(waiting, cluster.set(Datastore::Candidate, "b", Some("1"))),
        cluster.begin(killing, kill),
        cluster.send(id, SessionEvent::Read { wait_ms: 60_000 }),
    ];
    assert_eq!(replies.map(|reply| cluster.answer(id, reply)), [const { None }; 4]);
    cluster.nodes.get_mut(&id).unwrap().agent.quarantine("its disk is an older copy");
    cluster.settle();
    let tags = replies.map(|reply| match cluster.answer(id, reply) {
        Some(Answer::Errors(errors)) => errors[0].app_tag.as_deref().unwrap_or("").to_owned(),
        Some(Answer::Refused(why)) => why,
        other => panic!("{other:?}"),
    });
    let [unknown, refused] = ["quorate:outcome-unknown", "quorate:not-ready"];
    assert_eq!(tags, [unknown, unknown, refused, "this member is quarantined"]);
}

/// The other member was away while a majority accepted this boot. So its log is the one that must
/// give way.
#[test]
fn a_member_with_an_accepted_boot_is_not_quarantined_by_another_one() {
    let mut cluster = Cluster::founded();
    let id = cluster.follower();
    let now = cluster.now();
    let agent = &mut cluster.nodes.get_mut(&id).unwrap().agent;
    agent.on_peer_message(now, Incarnation(1 + id % 3), PeerMessage::StaleDisk);
    cluster.settle();
    assert_eq!(cluster.phase(id), NodePhase::Ready);
}

/// The disk is from before the others joined, so this node has accepted its boot alone.
#[test]
fn a_member_that_accepted_its_boot_alone_is_quarantined() {
    let (mut cluster, _) = Cluster::single_member();
    let now = cluster.now();
    let agent = &mut cluster.nodes.get_mut(&1).unwrap().agent;
    agent.on_peer_message(now, Incarnation(2), PeerMessage::StaleDisk);
    assert!(!agent.ctx.is_operating());
}

/// The member was quarantined, and has started again, but could not join again yet. The others may
/// not notice any more that it has lost entries, because they may have another leader.
#[test]
#[ignore = "slow"]
fn a_quarantined_member_is_quarantined_again_after_a_restart() {
    let mut cluster = Cluster::founded();
    let id = cluster.follower();
    let leader = cluster.leader();
    let name = format!("node-{id}");
    let old = cluster.nodes[&id].agent.snapshot();
    cluster.nodes.get_mut(&id).unwrap().agent.ctx.parameters.was_quarantined = true;
    cluster.restore(id, old.clone(), Boot { counter: 9, nonce: 77 });
    cluster.wait(100);
    assert_eq!(cluster.phase(id), NodePhase::Quarantined);
    cluster.wait(2_000);
    assert!(!cluster.has_member(leader, &name), "the member was not removed");
    // The node has just tried to join. So it waits before it ends, because the next start must not
    // follow at once.
    assert_eq!((cluster.phase(id), &cluster.nodes[&id].fatal), (NodePhase::Quarantined, &None));
    cluster.wait(REJOIN_PAUSE_MS);
    let fatal = cluster.nodes[&id].fatal.as_deref().unwrap_or_default();
    assert!(fatal.contains("joins by itself"), "{fatal}");
    assert!(!cluster.nodes[&id].removed, "the node must be started again");
}
