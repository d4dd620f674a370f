//! Tests of validations alone. The leader is `n1`. The test answers for the applications on `n2` and `n3`.

use crate::agent::context::AgentContext;
use crate::agent::effects::ToPeer;
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::purpose::Attempt;
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::input::AgentInit;
use crate::agent::leader::changes::evaluation_input::reevaluation;
use crate::agent::leader::validation::scheduling::Placement;
use crate::agent::leader::validation::{ValidationEnd, Validations};
use crate::agent::request::leader_request::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::request::validation::ValidationId;
use crate::agent::tests::set;
use crate::level::NEWEST;
use crate::replication::entry::{AgentTask, Author};
use crate::replication::message::{PeerMessage, PrepareKind, Verdict};
use crate::replication::state::Member;
use crate::replication::state::participants::{ParticipantKind, RegisteredParticipant};
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::store::Datastore;
use std::sync::Arc;

const MODEL: &str = r#"module m { namespace "urn:m"; prefix m;
    container c { leaf both { type string; } leaf second { type string; } leaf third { type string; } } }"#;

struct Fixture {
    validations: Validations,
    ctx: AgentContext,
}

impl Fixture {
    /// `n2` validates the leafs `both` and `second`, and `n3` validates `both` and `third`.
    fn new() -> Self {
        let schema = quorate_model::yang::libyang::compile_for_test(&[("m", MODEL)]);
        let mut ctx = AgentContext::new(AgentInit::for_test(&schema, 1, &[1, 2, 3])).unwrap();
        let leader = Member::joining(Incarnation(1), "n1", "");
        ctx.state.members =
            [leader, member_with_validator(2, "second"), member_with_validator(3, "third")]
                .into_iter()
                .collect();
        ctx.state.level = NEWEST;
        ctx.core.head.begin(ctx.core.state.clone());

        // The creation of the container would concern all validators.
        let (_, first) = evaluate(&mut ctx, "both");
        ctx.state.running = first.result.clone();
        ctx.core.head.begin(ctx.core.state.clone());

        ctx.peers.on_connected(&mut ctx.core, &mut ctx.pair, Incarnation(2));
        ctx.peers.on_connected(&mut ctx.core, &mut ctx.pair, Incarnation(3));
        ctx.effects.sends.clear();
        Self { validations: Validations::default(), ctx }
    }

    /// Begins the validation of a new value of a leaf. Returns false if the change must wait.
    fn open(&mut self, leaf: &str) -> bool {
        let ctx = &mut self.ctx;
        let (request, evaluated) = evaluate(ctx, leaf);
        let validators = self.validations.validators(ctx, &evaluated.difference.paths);
        match self.validations.open_or_block(
            ctx,
            Attempt::new(request),
            evaluated,
            validators.into(),
        ) {
            Placement::Opened(end) => {
                assert_eq!(end, None);
                true
            }
            Placement::Blocked(request) => {
                self.validations.push_blocked(*request);
                false
            }
        }
    }

    /// Counts an answer, and returns the validations that end by it.
    fn answer(&mut self, member: u64, slot: u64, verdict: Verdict) -> Vec<ValidationEnd> {
        let id = ValidationId { term: self.ctx.node.term(), slot, kind: PrepareKind::Prepare };
        self.validations.record_verdict(&mut self.ctx, Incarnation(member), id, verdict);
        self.ends()
    }

    /// Lets the next deadline pass, and returns the validations that end by it.
    fn wait(&mut self) -> Vec<ValidationEnd> {
        self.ctx.now.monotonic = self.validations.deadline().unwrap();
        let slot = self.validations.overdue_slot(self.ctx.now.monotonic).unwrap();
        self.validations.on_slot_timeout(&mut self.ctx, slot);
        self.ends()
    }

    fn ends(&mut self) -> Vec<ValidationEnd> {
        let slots = self.validations.bottom_slots().into_iter();
        slots.filter_map(|slot| self.validations.advance_slot(&mut self.ctx, slot)).collect()
    }

    /// Returns the messages since the last call.
    fn sent(&mut self) -> Vec<String> {
        let text = |ToPeer { to, message }| match message {
            PeerMessage::ScopedPrepare(prepare, _) => format!("n{to} prepare {}", prepare.slot),
            PeerMessage::SlotAbort { slot, .. } => format!("n{to} abort {slot}"),
            other => panic!("{other:?}"),
        };
        self.ctx.effects.sends.drain(..).map(text).collect()
    }
}

/// Returns a request for a new value of a leaf, with its result on the head.
fn evaluate(ctx: &mut AgentContext, leaf: &str) -> (LeaderRequest, Arc<EvaluatedChange>) {
    let head = ctx.core.next_request_header(
        Author::Agent(AgentTask::Provisional),
        "".into(),
        ctx.core.now.wall,
    );
    let value = head.txid.seq.to_string();
    let mut request = set(&ctx.schema, Datastore::Running, leaf, Some(&value));
    let content = RequestContent::from_change(RequestedChange::Edit(
        request.edit_mut().unwrap().clone().into(),
    ));
    let leader_request = LeaderRequest {
        header: head,
        content,
        identity: Default::default(),
        held_locks: Vec::new(),
        age: Default::default(),
        test_only: false,
        comment: None,
        view: None,
        conditions: Default::default(),
        empties_candidate: false,
    };

    let outcome = reevaluation(ctx, &leader_request, None).unwrap().run(&Steps::only(u64::MAX));
    let Ok(Outcome::Change(evaluated)) = outcome else { panic!("the change is not valid") };
    (leader_request, evaluated)
}

fn member_with_validator(id: u64, leaf: &str) -> Member {
    let application = RegisteredParticipant {
        number: ParticipantKind::Application.first_number(),
        kind: ParticipantKind::Application,
        name: "app".to_owned(),
        paths: vec!["/m:c/both".to_owned(), format!("/m:c/{leaf}")],
        priority: 0,
        deadline_ms: 1000,
        rewrites: false,
        has_started: true,
    };
    Member {
        is_up: true,
        participants: vec![application].into(),
        ..Member::joining(Incarnation(id), &format!("n{id}"), "")
    }
}

fn no() -> Verdict {
    Verdict::Refused { participant: "app".to_owned(), reason: "no such port".to_owned() }
}

#[track_caller]
fn check_refused(ends: &[ValidationEnd], reason: &str) {
    let [ValidationEnd::Failed { errors, .. }] = ends else { panic!("{ends:?}") };
    assert!(errors[0].message.contains(reason), "{errors:?}");
}

#[test]
fn validation_ends_when_every_affected_member_has_accepted() {
    let mut fixture = Fixture::new();
    assert!(fixture.open("both"));
    assert_eq!(fixture.sent(), ["n2 prepare 1", "n3 prepare 1"]);

    assert_eq!(fixture.answer(2, 1, Verdict::Accepted), []);
    assert_eq!(fixture.answer(2, 1, Verdict::Accepted), [], "an answer counts once");
    assert_eq!(fixture.answer(3, 1, Verdict::Accepted), [ValidationEnd::Accepted(1)]);
}

#[test]
fn one_refusal_releases_all_members_and_later_answers_are_ignored() {
    let mut fixture = Fixture::new();
    fixture.open("both");
    fixture.sent();

    check_refused(&fixture.answer(3, 1, no()), "no such port");
    assert_eq!(fixture.sent(), ["n2 abort 1", "n3 abort 1"]);
    assert_eq!(fixture.answer(2, 1, Verdict::Accepted), []);
    assert!(fixture.validations.is_idle());
}

#[test]
fn changes_without_a_common_validator_do_not_wait_for_each_other() {
    let mut fixture = Fixture::new();
    fixture.open("second");
    assert!(fixture.open("third"));
    assert_eq!(fixture.answer(3, 2, Verdict::Accepted), [ValidationEnd::Accepted(2)]);
}

#[test]
fn change_waits_for_a_busy_validator_and_is_not_overtaken() {
    let mut fixture = Fixture::new();
    fixture.open("second");
    assert!(!fixture.open("both"));
    assert!(!fixture.open("third"));
    assert_eq!(fixture.sent(), ["n2 prepare 1"]);
}

#[test]
fn stacked_validation_ends_after_its_parent_is_proposed() {
    let mut fixture = Fixture::new();
    fixture.open("second");
    assert!(fixture.open("second"));
    assert_eq!(fixture.answer(2, 2, Verdict::Accepted), []);
    assert_eq!(fixture.answer(2, 1, Verdict::Accepted), [ValidationEnd::Accepted(1)]);

    let accepted = fixture.validations.take_accepted(1);
    fixture.validations.on_proposed(accepted.slot);
    assert_eq!(fixture.ends(), [ValidationEnd::Accepted(2)]);
}

#[test]
fn refusal_restarts_the_stacked_slots_newest_first() {
    let mut fixture = Fixture::new();
    for _ in 0..3 {
        fixture.open("second");
    }
    fixture.sent();

    check_refused(&fixture.answer(2, 1, no()), "no such port");
    assert_eq!(fixture.sent(), ["n2 abort 3", "n2 abort 2", "n2 abort 1"]);
    let blocked = fixture.validations.take_blocked();
    let order: Vec<u64> =
        blocked.iter().map(|request| request.attempt.request.txid().seq).collect();
    assert_eq!(order, [3, 4]);
}

#[test]
fn withdrawn_verdict_restarts_the_validation() {
    let mut fixture = Fixture::new();
    fixture.open("both");
    fixture.answer(2, 1, Verdict::Accepted);
    fixture.answer(2, 1, Verdict::Stale);

    assert_eq!(fixture.answer(3, 1, Verdict::Accepted), []);
    assert_eq!(fixture.validations.blocked_count(), 1);
}

#[test]
fn a_silent_minority_does_not_stop_a_change() {
    let mut fixture = Fixture::new();
    fixture.open("second");
    assert_eq!(fixture.wait(), [ValidationEnd::Accepted(1)]);
}

#[test]
fn timeout_refuses_if_a_majority_is_silent_or_the_policy_is_strict() {
    let mut fixture = Fixture::new();
    fixture.open("both");
    check_refused(&fixture.wait(), "did not vote in time");

    fixture.ctx.state.policy = Policy::FullySynchronous;
    fixture.open("second");
    check_refused(&fixture.wait(), "did not vote in time");
}

#[test]
fn new_term_has_no_open_slots_and_reuses_no_slot_number() {
    let mut fixture = Fixture::new();
    fixture.open("second");
    fixture.open("both");
    fixture.validations.end_term();
    assert!(fixture.validations.is_idle());

    fixture.open("second");
    assert_eq!(fixture.sent(), ["n2 prepare 1", "n2 prepare 2"]);
}
