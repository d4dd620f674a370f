//! Validation by participants on several members (PROTOCOL L5, M1).

use crate::agent::request::validation::ValidationRequest;
use crate::agent::tests::cluster::*;
use crate::limits::{PREPARE_LEASE_MS, PREPARE_TIMEOUT_MS};
use crate::replication::message::ValidationScope;
use crate::replication::message::{PrepareKind, Verdict};
use quorate_model::base::ids::TxId;
use quorate_model::request::operations::ConfigSource;

#[test]
#[ignore = "slow"]
fn participants_of_several_members_amend_a_change_in_the_order_of_their_priority() {
    let priorities = [3, 1, 2];
    let mut cluster = Cluster::with(3, |id| {
        let priority = priorities[usize::try_from(id).unwrap() - 1];
        vec![LocalParticipant { rewrites: true, ..registration(0, priority) }]
    });
    let at = cluster.open(1);
    cluster.begin(at, cluster.set(Datastore::Running, "a", Some("x")));
    let is_amending = |hook: &HookCall| matches!(hook.call, Hook::Rewrite { .. });
    for expected in [&[2][..], &[2, 3], &[1, 2, 3]] {
        let asked = cluster.nodes.iter().filter(|(_, node)| node.hooks.iter().any(is_amending));
        let asked: Vec<u64> = asked.map(|(id, _)| *id).collect();
        assert_eq!(asked, expected);
        for id in asked {
            cluster.answer_call(id, HookAnswer::Yes);
        }
    }
}

#[test]
fn a_prepared_change_is_released_if_no_decision_arrives() {
    let mut cluster = Cluster::with(3, |_| vec![registration(0, 1)]);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    cluster.begin(at, cluster.set(Datastore::Running, "a", Some("x")));
    for _ in ["validate", "prepare"] {
        cluster.answer_call(follower, HookAnswer::Yes);
    }
    cluster.nodes.retain(|id, _| *id == follower);
    let is_released = |cluster: &Cluster| {
        matches!(
            cluster.nodes[&follower].hooks.last(),
            Some(HookCall { call: Hook::Abort { .. }, .. })
        )
    };
    cluster.clock_ms += PREPARE_LEASE_MS - 100;
    cluster.wait(50);
    assert!(!is_released(&cluster), "the leader may still decide");
    cluster.wait(50);
    assert!(is_released(&cluster));
}

#[test]
fn a_member_whose_participant_does_not_answer_holds_up_only_a_strict_cluster() {
    for (policy, is_committed) in [(Policy::Synchronous, true), (Policy::FullySynchronous, false)] {
        let mut cluster = Cluster::with(3, |_| vec![registration(0, 1)]);
        let (leader, silent) = (cluster.leader(), cluster.follower());
        let at = cluster.open(leader);
        let set = cluster.cluster(at, ClusterRequest::SetPolicy { policy });
        assert_eq!(cluster.answer(leader, set), Some(Answer::Ok));
        let change = cluster.begin(at, cluster.set(Datastore::Running, "a", Some("x")));
        cluster.nodes.remove(&silent);
        for id in cluster.nodes.keys().copied().collect::<Vec<_>>() {
            for _ in ["validate", "prepare"] {
                cluster.answer_call(id, HookAnswer::Yes);
            }
        }
        assert_eq!(cluster.answer(leader, change), None);
        cluster.wait(PREPARE_TIMEOUT_MS + 5_000);
        let answer = cluster.answer(leader, change);
        assert_eq!(answer == Some(Answer::Ok), is_committed, "{answer:?}");
        assert!(answer.is_some());
    }
}

#[test]
fn a_member_repeats_its_verdict_only_for_the_same_request() {
    let mut cluster = Cluster::with(3, |_| vec![registration(0, 1)]);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    cluster.begin(at, cluster.set(Datastore::Running, "a", Some("x")));
    let Hook::Validate { change, .. } = cluster.nodes[&follower].hooks.last().unwrap().call.clone()
    else {
        panic!()
    };
    let txid = TxId { incarnation: Incarnation(leader), boot: 1, seq: 99 };
    let policy = Policy::Synchronous;
    let request = ValidationRequest {
        term: cluster.nodes[&follower].agent.ctx.node.term(),
        slot: 99,
        scope: ValidationScope {
            txid,
            validators: vec![0],
            base_slot: None,
            within_ms: 5000,
            policy,
        },
        deadline: cluster.now().monotonic.plus_ms(5000),
        before: change.before,
        result: change.after.clone().into(),
        after: change.after,
        user: String::new(),
        session: None,
        kind: PrepareKind::Prepare,
    };
    let gets_verdict = |cluster: &mut Cluster| {
        let (now, node) = (cluster.now(), cluster.nodes.get_mut(&follower).unwrap());
        node.agent.member_validation_requested(now, Incarnation(leader), request.clone());
        cluster.carry_out(follower);
        let is_yes = |sent: ToPeer| {
            matches!(sent.message, PeerMessage::Verdict { verdict: Verdict::Accepted, .. })
        };
        cluster.network.drain(..).any(|(_, sent)| is_yes(sent))
    };
    for _ in ["validate", "prepare"] {
        assert!(!gets_verdict(&mut cluster), "the participant has not answered yet");
        cluster.answer_call(follower, HookAnswer::Yes);
    }
    assert!(gets_verdict(&mut cluster));
}

#[test]
#[ignore = "slow"]
fn a_validate_proves_leadership_while_participants_check_it_but_not_before() {
    for is_cut_off_before in [false, true] {
        let mut cluster = Cluster::with(3, |_| vec![registration(0, 1)]);
        let leader = cluster.leader();
        let others = Vec::from_iter((1..=3).filter(|id| *id != leader));
        let links = Vec::from_iter(others.iter().map(|id| [leader, *id]));
        let at = cluster.open(leader);
        cluster.ok(at, cluster.set(Datastore::Candidate, "a", Some("x")));

        if is_cut_off_before {
            cluster.cut.clone_from(&links);
            let now = cluster.now();
            let agent = &mut cluster.nodes.get_mut(&leader).unwrap().agent;
            others.iter().for_each(|id| agent.on_peer_lost(now, Incarnation(*id)));
        }
        let source = ConfigSource::Datastore(Datastore::Candidate);
        let reply = cluster.begin(at, Request::Validate { source });
        if !is_cut_off_before {
            others.iter().for_each(|id| cluster.answer_call(*id, HookAnswer::Yes));
        }

        // No message arrives after the last verdict.
        cluster.cut = links;
        cluster.answer_call(leader, HookAnswer::Yes);
        assert_eq!(cluster.answer(leader, reply), (!is_cut_off_before).then_some(Answer::Ok));
    }
}
