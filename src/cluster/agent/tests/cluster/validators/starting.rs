//! Members that start: slow participants, and validations that are open during the start.

use crate::agent::tests::cluster::*;
use crate::level;
use crate::limits::{PARTICIPANT_START_TIMEOUT_S, PREPARE_TIMEOUT_MS};
use quorate_model::state::view::NodePhase;

impl Cluster {
    /// Creates a cluster of two members. The participant of the second one does not report yet that
    /// it has started. The first member has these `participants`.
    fn with_slow_participant(participants: Vec<LocalParticipant>) -> (Self, At) {
        let (mut cluster, at) = Self::single_member_with(participants);
        cluster.admit(2, at);
        cluster.add(2, &[], vec![registration(0, 1)]);
        cluster.nodes.get_mut(&2).unwrap().slow_start = true;
        cluster.connect_all();
        cluster.wait(3000);
        (cluster, at)
    }

    /// Returns the calls that the participant of node 2 got since this function was last called.
    fn new_calls(&mut self) -> Vec<&'static str> {
        let name = |hook: HookCall| match hook.call {
            Hook::Start { .. } => "start",
            Hook::Rewrite { .. } => "rewrite",
            Hook::Validate { .. } => "validate",
            Hook::Prepare { .. } => "prepare",
            Hook::Commit { .. } => "commit",
            Hook::Abort { .. } => "abort",
            Hook::Decided { .. } => "decided",
            Hook::Validating => "voting",
            Hook::Late { .. } => "late",
            Hook::Refused => "refused",
            Hook::Role(_) => "role",
        };
        self.nodes.get_mut(&2).unwrap().hooks.drain(..).map(name).collect()
    }

    /// Lets the participant of node 2 report that it has started.
    fn finish_start(&mut self) {
        let now = self.now();
        let node = self.nodes.get_mut(&2).unwrap();
        node.slow_start = false;
        // `Start` was the first call.
        node.agent.on_hook_answer(now, CallId(1), HookAnswer::Yes);
        self.settle();
    }
}

#[test]
fn only_netconf_clients_wait_for_a_participant_that_starts_slowly() {
    let (mut cluster, at) = Cluster::with_slow_participant(Vec::new());
    assert_eq!(cluster.new_calls(), ["start"]);
    assert_eq!((cluster.nodes[&2].ready, cluster.phase(2)), (false, NodePhase::Subscribers));
    let reply = cluster.send(2, SessionEvent::Open(Client { admin: false, ..client() }));
    assert!(matches!(cluster.answer(2, reply), Some(Answer::Refused(_))));
    // The member is a voter and needed for a majority, but its participant is not asked.
    assert_eq!(cluster.nodes[&1].agent.ctx.node.conf_state().voters.len(), 2);
    cluster.ok(at, cluster.set(Datastore::Running, "a", Some("x")));
    cluster.check_running("a=x");
    assert_eq!(cluster.new_calls(), ["commit"]);
    cluster.finish_start();
    cluster.wait(100);
    assert_eq!((cluster.nodes[&2].ready, cluster.phase(2)), (true, NodePhase::Ready));
    let reply = cluster.begin(at, cluster.set(Datastore::Running, "a", Some("y")));
    assert_eq!((cluster.answer(1, reply), cluster.new_calls()), (None, vec!["validate"]));
}

#[test]
fn netconf_opens_after_a_timeout_if_a_participant_never_starts() {
    let (mut cluster, at) = Cluster::with_slow_participant(Vec::new());
    cluster.clock_ms += PARTICIPANT_START_TIMEOUT_S * 1000 - 5000;
    cluster.wait(1000);
    assert!(!cluster.nodes[&2].ready);
    cluster.wait(4000);
    assert!(cluster.nodes[&2].ready);
    let other = cluster.open(2);
    for at in [at, other] {
        cluster.ok(at, cluster.set(Datastore::Running, "a", Some(&at.0.to_string())));
    }
}

/// With this policy, every member must agree.
#[test]
#[ignore = "slow"]
fn with_fully_synchronous_a_starting_participant_counts_as_a_refusal() {
    let (mut cluster, at) = Cluster::with_slow_participant(Vec::new());
    let reply = cluster.cluster(at, ClusterRequest::SetPolicy { policy: Policy::FullySynchronous });
    assert_eq!(cluster.answer(1, reply), Some(Answer::Ok));
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    let error = cluster.error(at, edit.clone());
    assert_eq!(error.app_tag.as_deref(), Some("quorate:refused"));
    assert!(error.message.contains("node-2") && error.message.contains("starting"), "{error:?}");
    cluster.finish_start();
    let reply = cluster.begin(at, edit);
    assert_eq!((cluster.answer(1, reply), cluster.new_calls().last()), (None, Some(&"validate")));
}

/// The participant finishes its start after the validation began, and before it ends.
#[test]
fn a_participant_that_starts_during_a_validation_is_asked_before_the_change_is_decided() {
    let (mut cluster, at) = Cluster::with_slow_participant(vec![registration(0, 1)]);
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    let reply = cluster.begin(at, edit);
    cluster.answer_call(1, HookAnswer::Yes);
    cluster.finish_start();
    for _ in ["validate", "prepare"] {
        cluster.answer_call(1, HookAnswer::Yes);
    }
    assert_eq!(cluster.answer(1, reply), None);
    cluster.answer_call(2, HookAnswer::No("no room".to_owned()));
    let Some(Answer::Errors(errors)) = cluster.answer(1, reply) else { panic!("no errors") };
    assert!(errors[0].message.contains("no room"), "{errors:?}");
    assert_eq!(cluster.new_calls(), ["start", "validate"]);
    cluster.check_running("");
}

/// The participant of the member agreed in an earlier boot.
#[test]
fn a_member_that_restarts_after_its_verdict_is_asked_again() {
    let (mut cluster, at) = Cluster::with_slow_participant(vec![registration(0, 1)]);
    cluster.finish_start();
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    let reply = cluster.begin(at, edit);
    for _ in ["validate", "prepare"] {
        cluster.answer_call(2, HookAnswer::Yes);
    }
    let participants =
        cluster.nodes[&1].agent.ctx.state.member(Incarnation(2)).unwrap().participants.to_vec();
    let up = Body::NodeUp {
        newest_level: level::NEWEST,
        incarnation: Incarnation(2),
        boot: Boot { counter: 2, nonce: 3 },
        number: 1,
        name: "node-2".to_owned(),
        address: String::new(),
        participants,
        key: Digest::default(),
    };
    cluster.new_calls();
    cluster.nodes.get_mut(&1).unwrap().agent.propose(up).unwrap();
    cluster.wait(10);
    assert_eq!(cluster.new_calls(), ["abort", "validate"]);
    for _ in ["validate", "prepare"] {
        cluster.answer_call(1, HookAnswer::Yes);
    }
    assert_eq!(cluster.answer(1, reply), None);
}

/// The replicated state still says that the participant has started, because it started before the
/// restart of its node. Since the restart, it has not started yet.
#[test]
#[ignore = "slow"]
fn a_change_does_not_wait_for_a_rewriting_participant_that_restarts() {
    let voters = [1, 2, 3];
    let rewriting = || vec![LocalParticipant { rewrites: true, ..registration(0, 1) }];
    let mut cluster = Cluster::with(3, |id| if id == 1 { rewriting() } else { Vec::new() });
    let at = cluster.open(1);
    let reply = cluster.begin(at, cluster.set(Datastore::Running, "b", Some("1")));
    for _ in ["rewrite", "validate", "prepare"] {
        cluster.answer_call(1, HookAnswer::Yes);
    }
    assert_eq!(cluster.answer(1, reply), Some(Answer::Ok));
    let log = cluster.nodes.remove(&1).unwrap().log;
    cluster.lose(1);
    cluster.wait(1_000);
    let at = {
        let leader = cluster.leader();
        cluster.open(leader)
    };
    cluster.start_node((1, 2), &voters, rewriting(), log);
    cluster.nodes.get_mut(&1).unwrap().slow_start = true;
    // Both sides are connected, but the leader does not know of the new boot yet.
    cluster.connect_all();
    let reply = cluster.begin(at, cluster.set(Datastore::Running, "a", Some("x")));
    assert_eq!(cluster.answer(at.0, reply), None, "the participant was not asked");
    cluster.wait(PREPARE_TIMEOUT_MS / 2);
    assert_eq!(cluster.answer(at.0, reply), Some(Answer::Ok));
    cluster.check_running("a=x b=1");
    let asked = |hook: &HookCall| matches!(hook.call, Hook::Rewrite { .. } | Hook::Validate { .. });
    assert!(!cluster.nodes[&1].hooks.iter().any(asked));
}
