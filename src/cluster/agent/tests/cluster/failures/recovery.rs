//! Witnesses, learners, fallbacks and takeovers (PROTOCOL W1, W5, U2 to U5, T1 to T3).

use crate::agent::input::Input;
use crate::agent::tests::cluster::*;
use crate::limits::{FALL_BACK_GRACE_MS, NO_LEADER_WAIT_MS, TAKEOVER_WAIT_MS};

impl Cluster {
    /// Gives these members the setting `leads = false`.
    fn make_witnesses(&mut self, witnesses: &[u64]) {
        for id in witnesses {
            self.nodes.get_mut(id).unwrap().agent.ctx.parameters.may_lead = false;
        }
        self.wait(2000);
    }

    /// Sends a request in a new recovery session, and returns its answer.
    pub(in crate::agent::tests::cluster) fn at_console(
        &mut self,
        id: u64,
        request: ClusterRequest,
    ) -> Answer {
        let identity = Identity { recovery: true, ..Identity::for_user("root") };
        let reply = self.send(id, SessionEvent::Open(Client { identity, ..client() }));
        let Some(Answer::Opened(session)) = self.answer(id, reply) else { panic!("no session") };
        let reply = self.cluster((id, session), request);
        self.wait(200);
        self.answer(id, reply).expect("an answer")
    }

    #[track_caller]
    pub(in crate::agent::tests::cluster) fn check_refused(
        &mut self,
        id: u64,
        request: ClusterRequest,
        part: &str,
    ) {
        let Answer::Errors(errors) = self.at_console(id, request) else { panic!("no error") };
        assert!(errors[0].message.contains(part), "{errors:?}");
    }

    /// Breaks these links for good.
    fn break_links(&mut self, links: &[[u64; 2]]) {
        self.cut.extend(links);
        let now = self.now();
        for (one, other) in links.iter().flat_map(|[a, b]| [(a, b), (b, a)]) {
            self.nodes.get_mut(one).unwrap().agent.on_peer_lost(now, Incarnation(*other));
        }
        self.settle();
    }

    fn mend_links(&mut self) {
        self.cut.clear();
        self.connect_all();
        self.wait(3000);
    }

    pub(in crate::agent::tests::cluster) fn set_a(&mut self, id: u64, value: &str) {
        let at = self.open(id);
        let reply = self.begin(at, self.set(Datastore::Running, "a", Some(value)));
        self.wait(1000);
        assert_eq!(self.answer(id, reply), Some(Answer::Ok));
    }
}

fn takeover(lost: &[u64]) -> ClusterRequest {
    ClusterRequest::TakeOver {
        lost: lost.iter().map(|id| format!("node-{id}")).collect(),
        is_test: true,
    }
}

#[test]
fn a_witness_passes_on_the_last_entry_that_only_it_has() {
    let mut cluster = Cluster::new(3);
    let witness = cluster.leader();
    cluster.make_witnesses(&[witness]);
    let leader = cluster.leader();
    let other = 6 - witness - leader;
    let to = Some(format!("node-{witness}"));
    cluster.check_refused(leader, ClusterRequest::TransferLeadership { to }, "witness");
    cluster.cut = vec![[leader, other]];
    let at = cluster.open(leader);
    cluster.begin(at, cluster.set(Datastore::Running, "a", Some("x")));
    assert_eq!([witness, other].map(|id| cluster.running(id)), ["a=x", ""]);
    cluster.kill(leader);
    cluster.wait(1000);
    assert_eq!(cluster.leader(), other);
    cluster.check_running("a=x");
}

#[test]
fn a_witness_is_not_elected_if_another_voter_has_its_entries() {
    for witness in 1..=3 {
        let mut cluster = Cluster::new(3);
        cluster.make_witnesses(&[witness]);
        let term = cluster.nodes[&witness].agent.ctx.node.term();
        cluster.kill(cluster.leader());
        cluster.wait(1000);
        assert_ne!(cluster.leader(), witness);
        assert_eq!(cluster.nodes[&witness].agent.ctx.node.term().0, term.0 + 1);
    }
}

#[test]
fn a_majority_of_witnesses_has_no_leader_until_one_of_them_may_lead() {
    let mut cluster = Cluster::new(3);
    cluster.make_witnesses(&[1, 2]);
    cluster.kill(3);
    let at = cluster.open(1);
    let reply = cluster.begin(at, cluster.set(Datastore::Running, "a", Some("x")));
    cluster.wait(NO_LEADER_WAIT_MS + 1000);
    let Some(Answer::Errors(errors)) = cluster.answer(1, reply) else { panic!("no error") };
    assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:no-leader"));
    // Each of them takes the other one for a witness, and ignores `IGNORED_PRE_VOTES_MAX` pre-votes.
    for node in cluster.nodes.values_mut() {
        node.agent.ctx.parameters.may_lead = true;
    }
    cluster.wait(5000);
    cluster.set_a(1, "y");
}

#[test]
fn the_setting_has_no_effect_if_all_voters_have_it() {
    let mut cluster = Cluster::new(3);
    cluster.make_witnesses(&[1, 2, 3]);
    cluster.kill(cluster.leader());
    cluster.wait(1000);
    cluster.set_a(cluster.leader(), "x");
}

#[test]
fn a_leader_becomes_a_learner_but_the_last_voter_does_not() {
    let mut cluster = Cluster::new(2);
    let (first, last) = (cluster.leader(), cluster.follower());
    let role =
        |id, stays_learner| ClusterRequest::SetRole { member: format!("node-{id}"), stays_learner };
    assert_eq!(cluster.at_console(first, role(first, true)), Answer::Ok);
    cluster.wait(5000);
    cluster.check_voters(last, &[last]);
    cluster.check_refused(first, role(last, true), "no other voter");
    cluster.set_a(first, "x");
    assert_eq!(cluster.at_console(first, role(first, false)), Answer::Ok);
    cluster.wait(1000);
    cluster.check_voters(last, &[1, 2]);
}

#[test]
fn a_member_falls_back_after_the_timeout_and_follows_a_confirmation_that_it_missed() {
    let mut cluster = Cluster::new(3);
    let (leader, alone) = (cluster.leader(), cluster.follower());
    let at = cluster.open(leader);
    cluster.ok(at, cluster.set(Datastore::Candidate, "a", Some("x")));
    cluster.ok(at, confirmed(3, None, None));
    cluster.break_links(&[[alone, leader], [alone, 6 - alone - leader]]);
    cluster.begin(at, commit(None));
    cluster.wait(3000 + FALL_BACK_GRACE_MS - 100);
    assert_eq!(cluster.running(alone), "a=x");
    cluster.wait(200);
    assert_eq!(cluster.running(alone), "");
    cluster.mend_links();
    cluster.check_running("a=x");
    assert_eq!(cluster.nodes[&alone].agent.before_unconfirmed(), None);
}

/// The majority has gone on. The fallback must not undo more than the member knew of.
#[test]
fn a_late_fallback_keeps_other_changes_or_gives_way_to_them() {
    for (leaf, expected, is_refused) in [("b", "a=1 b=3", false), ("a", "a=3", true)] {
        let mut cluster = Cluster::new(3);
        let (leader, alone) = (cluster.leader(), cluster.follower());
        ["1", "2"].into_iter().for_each(|value| cluster.set_a(leader, value));
        let back = |revision| ClusterRequest::FallBack { revision };
        cluster.check_refused(alone, back(1), "quorate cluster rollback 1");
        cluster.break_links(&[[alone, leader], [alone, 6 - alone - leader]]);
        cluster.check_refused(alone, back(9), "does not have revision 9");
        assert_eq!(cluster.at_console(alone, back(1)), Answer::Provisional);
        assert_eq!(cluster.running(alone), "a=1");
        let at = cluster.open(leader);
        cluster.begin(at, cluster.set(Datastore::Running, leaf, Some("3")));
        cluster.wait(1000);
        cluster.mend_links();
        cluster.check_running(expected);
        let own_data = cluster.nodes[&alone].agent.own_data_state();
        assert_eq!((own_data.is_provisional, own_data.refusal.is_some()), (false, is_refused));
    }
}

#[test]
fn the_same_fallback_on_all_members_makes_one_revision_and_no_complaint() {
    let mut cluster = Cluster::new(3);
    ["1", "2"].into_iter().for_each(|value| cluster.set_a(1, value));
    cluster.break_links(&[[1, 2], [1, 3], [2, 3]]);
    cluster.wait(1000);
    for id in 1..=3 {
        assert_eq!(
            cluster.at_console(id, ClusterRequest::FallBack { revision: 1 }),
            Answer::Provisional
        );
    }
    cluster.mend_links();
    cluster.check_running("a=1");
    for node in cluster.nodes.values() {
        assert_eq!((node.agent.revision().0, node.agent.own_data_state()), (3, Default::default()));
    }
}

#[test]
fn a_takeover_needs_the_right_names_and_warns_of_a_newer_log() {
    let mut cluster = Cluster::new(5);
    let leader = cluster.leader();
    let others: Vec<u64> = (1..=5).filter(|id| *id != leader).collect();
    let &[behind, ahead, lost, hidden] = &*others else { panic!("five members") };
    cluster.check_refused(behind, takeover(&[leader]), "no takeover is needed");
    cluster.cut = vec![[leader, behind]];
    let at = cluster.open(leader);
    cluster.begin(at, cluster.set(Datastore::Running, "a", Some("x")));
    cluster.break_links(&[[behind, hidden], [ahead, hidden]]);
    cluster.kill(lost);
    cluster.kill(leader);
    let all = [leader, lost, hidden];
    cluster.check_refused(behind, takeover(&all), "try again in a few seconds");
    cluster.wait(TAKEOVER_WAIT_MS);
    cluster.check_refused(behind, takeover(&[leader, lost]), &format!("add --lost node-{hidden}"));
    cluster.check_refused(behind, takeover(&[leader, lost, hidden, ahead]), "is not lost");
    cluster.check_refused(behind, takeover(&[9]), "there is no member node-9");
    for (id, warns) in [(behind, true), (ahead, false)] {
        let Answer::Output(output) = cluster.at_console(id, takeover(&all)) else {
            panic!("no output")
        };
        let is_warning =
            |(name, text): &(&str, String)| *name == "warning" && text.contains("has a newer log");
        assert_eq!(output.iter().any(is_warning), warns, "{output:?}");
        assert_eq!(cluster.nodes[&id].fatal, None);
    }
}

#[test]
fn a_diverged_member_does_not_take_over() {
    let mut cluster = Cluster::new(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    cluster.set_a(leader, "1");
    cluster.corrupt(follower);
    let at = cluster.open(leader);
    cluster.begin(at, cluster.set(Datastore::Running, "a", Some("2")));
    let others: Vec<u64> = (1..=3).filter(|id| *id != follower).collect();
    others.iter().for_each(|id| cluster.kill(*id));
    cluster.wait(TAKEOVER_WAIT_MS + 1000);
    cluster.check_refused(follower, takeover(&others), "differ from its log");
}

#[test]
fn a_member_that_runs_without_a_connection_causes_a_warning() {
    let mut cluster = Cluster::new(3);
    (2..=3).for_each(|id| cluster.kill(id));
    cluster.wait(TAKEOVER_WAIT_MS + 1000);
    let (now, why) = (cluster.now(), "it may have been removed".to_owned());
    let refused = Input::PeerRefused { peer: Incarnation(3), why };
    cluster.nodes.get_mut(&1).unwrap().agent.handle_input(now, refused);
    cluster.check_refused(1, takeover(&[2]), "node-3 runs, but is not connected");
    let answer = format!("{:?}", cluster.at_console(1, takeover(&[2, 3])));
    assert!(answer.contains("node-3 runs, and its log may be newer"), "{answer}");
}

#[test]
fn a_learner_warns_before_it_takes_over() {
    let mut cluster = Cluster::new(2);
    let (leader, learner) = (cluster.leader(), cluster.follower());
    let role = ClusterRequest::SetRole { member: format!("node-{learner}"), stays_learner: true };
    assert_eq!(cluster.at_console(leader, role), Answer::Ok);
    cluster.kill(leader);
    cluster.wait(TAKEOVER_WAIT_MS + 1000);
    let answer = format!("{:?}", cluster.at_console(learner, takeover(&[leader])));
    assert!(answer.contains("This node is a learner"), "{answer}");
}

#[test]
fn a_member_that_another_one_reaches_is_not_lost() {
    let mut cluster = Cluster::new(7);
    (4..=7).for_each(|id| cluster.kill(id));
    cluster.break_links(&[[1, 3]]);
    cluster.wait(TAKEOVER_WAIT_MS + 1000);
    cluster.check_refused(3, takeover(&[1, 4, 5, 6, 7]), "node-2 is connected to it");
}

#[test]
fn an_administrator_over_ssh_cannot_use_the_commands_of_the_console() {
    let mut cluster = Cluster::new(1);
    let at = cluster.open(1);
    let back = ClusterRequest::FallBack { revision: 0 };
    for request in [back, takeover(&[]), ClusterRequest::TakeSnapshot, ClusterRequest::FactoryReset]
    {
        let reply = cluster.cluster(at, request);
        let Some(Answer::Errors(errors)) = cluster.answer(1, reply) else { panic!("no errors") };
        assert_eq!(errors[0].tag, ErrorTag::AccessDenied);
    }
}
