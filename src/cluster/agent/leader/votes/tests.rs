//! Tests of votes alone. The leader is `n1`, and the test answers for the applications on `n2` and `n3`.

use crate::agent::asked::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::effects::ToPeer;
use crate::agent::evaluated::Evaluated;
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::purpose::Attempt;
use crate::agent::input::AgentStart;
use crate::agent::leader::subjects::evaluation_of;
use crate::agent::leader::votes::placement::Placement;
use crate::agent::leader::votes::{ValidationEnd, Validations};
use crate::agent::question::ValidationId;
use crate::agent::surroundings::AgentContext;
use crate::agent::tests::set;
use crate::level::NEWEST;
use crate::replication::entry::{Author, Task};
use crate::replication::message::{PeerMessage, PrepareKind, Verdict};
use crate::replication::state::{FIRST_APPLICATION, Member, RegisteredParticipant};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::policy::Policy;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::store::Datastore;
use std::sync::Arc;

const MODEL: &str = r#"module m { namespace "urn:m"; prefix m;
    container c { leaf both { type string; } leaf second { type string; } leaf third { type string; } } }"#;

struct Bench {
    validations: Validations,
    ctx: AgentContext,
}

impl Bench {
    /// `n2` votes on the leafs `both` and `second`, and `n3` on `both` and `third`.
    fn new() -> Self {
        let schema = quorate_model::yang::libyang::compile_for_test(&[("m", MODEL)]);
        let mut ctx = AgentContext::new(AgentStart::for_test(&schema, 1, &[1, 2, 3])).unwrap();
        let leader = Member::joining(Incarnation(1), "n1", "");
        ctx.state.members =
            [leader, member_with_validator(2, "second"), member_with_validator(3, "third")]
                .into_iter()
                .collect();
        ctx.state.level = NEWEST;
        ctx.core.head.begin(ctx.core.state.clone());

        // The creation of the container would concern all voters.
        let (_, first) = evaluate(&mut ctx, "both");
        ctx.state.running = first.result.clone();
        ctx.core.head.begin(ctx.core.state.clone());

        ctx.peers.greet(&mut ctx.core, &mut ctx.pair, Incarnation(2));
        ctx.peers.greet(&mut ctx.core, &mut ctx.pair, Incarnation(3));
        ctx.effects.sends.clear();
        Self { validations: Validations::default(), ctx }
    }

    /// Begins the vote on a new value of a leaf. Returns false if the change must wait.
    fn open(&mut self, leaf: &str) -> bool {
        let ctx = &mut self.ctx;
        let (request, evaluated) = evaluate(ctx, leaf);
        let validators = self.validations.validators(ctx, &evaluated.difference.paths);
        match self.validations.open_or_block(
            ctx,
            Attempt::first(request),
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

    /// Counts an answer, and returns the votes that end by it.
    fn answer(&mut self, member: u64, slot: u64, verdict: Verdict) -> Vec<ValidationEnd> {
        let id = ValidationId { term: self.ctx.node.term(), slot, kind: PrepareKind::Prepare };
        self.validations.record_verdict(&mut self.ctx, Incarnation(member), id, verdict);
        self.ends()
    }

    /// Lets the next deadline pass, and returns the votes that end by it.
    fn wait(&mut self) -> Vec<ValidationEnd> {
        self.ctx.now.monotonic = self.validations.deadline().unwrap();
        let slot = self.validations.overdue(self.ctx.now.monotonic).unwrap();
        self.validations.time_out(&mut self.ctx, slot);
        self.ends()
    }

    fn ends(&mut self) -> Vec<ValidationEnd> {
        let slots = self.validations.first_slots().into_iter();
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
fn evaluate(ctx: &mut AgentContext, leaf: &str) -> (LeaderRequest, Arc<Evaluated>) {
    let head =
        ctx.core.request_head(Author::Agent(Task::Provisional), "".into(), ctx.core.now.wall);
    let value = head.txid.seq.to_string();
    let mut request = set(&ctx.schema, Datastore::Running, leaf, Some(&value));
    let content = RequestContent::from_change(RequestedChange::Edit(
        request.edit_mut().unwrap().clone().into(),
    ));
    let leader_request = LeaderRequest {
        head,
        content,
        identity: Default::default(),
        held: Vec::new(),
        age: Default::default(),
        test_only: false,
        comment: None,
        view: None,
        conditions: Default::default(),
        empties_candidate: false,
    };

    let outcome = evaluation_of(ctx, &leader_request, None).unwrap().run(&Steps::only(u64::MAX));
    let Ok(Outcome::Change(evaluated)) = outcome else { panic!("the change is not valid") };
    (leader_request, evaluated)
}

fn member_with_validator(id: u64, leaf: &str) -> Member {
    let application = RegisteredParticipant {
        number: FIRST_APPLICATION,
        name: "app".to_owned(),
        paths: vec!["/m:c/both".to_owned(), format!("/m:c/{leaf}")],
        priority: 0,
        deadline_ms: 1000,
        rewrites: false,
        has_started: true,
    };
    Member {
        up: true,
        participants: vec![application].into(),
        ..Member::joining(Incarnation(id), &format!("n{id}"), "")
    }
}

fn no() -> Verdict {
    Verdict::No { participant: "app".to_owned(), reason: "no such port".to_owned() }
}

#[track_caller]
fn check_refused(ends: &[ValidationEnd], reason: &str) {
    let [ValidationEnd::Failed { errors, .. }] = ends else { panic!("{ends:?}") };
    assert!(errors[0].message.contains(reason), "{errors:?}");
}

#[test]
fn a_vote_ends_when_every_concerned_member_has_agreed() {
    let mut bench = Bench::new();
    assert!(bench.open("both"));
    assert_eq!(bench.sent(), ["n2 prepare 1", "n3 prepare 1"]);

    assert_eq!(bench.answer(2, 1, Verdict::Yes), []);
    assert_eq!(bench.answer(2, 1, Verdict::Yes), [], "an answer counts once");
    assert_eq!(bench.answer(3, 1, Verdict::Yes), [ValidationEnd::Agreed(1)]);
}

#[test]
fn one_refusal_releases_all_members_and_later_answers_are_ignored() {
    let mut bench = Bench::new();
    bench.open("both");
    bench.sent();

    check_refused(&bench.answer(3, 1, no()), "no such port");
    assert_eq!(bench.sent(), ["n2 abort 1", "n3 abort 1"]);
    assert_eq!(bench.answer(2, 1, Verdict::Yes), []);
    assert!(bench.validations.is_idle());
}

#[test]
fn changes_without_a_common_voter_do_not_wait_for_each_other() {
    let mut bench = Bench::new();
    bench.open("second");
    assert!(bench.open("third"));
    assert_eq!(bench.answer(3, 2, Verdict::Yes), [ValidationEnd::Agreed(2)]);
}

#[test]
fn a_change_waits_for_a_busy_voter_and_is_not_overtaken() {
    let mut bench = Bench::new();
    bench.open("second");
    assert!(!bench.open("both"));
    assert!(!bench.open("third"));
    assert_eq!(bench.sent(), ["n2 prepare 1"]);
}

#[test]
fn a_stacked_vote_ends_after_the_change_below_it_is_proposed() {
    let mut bench = Bench::new();
    bench.open("second");
    assert!(bench.open("second"));
    assert_eq!(bench.answer(2, 2, Verdict::Yes), []);
    assert_eq!(bench.answer(2, 1, Verdict::Yes), [ValidationEnd::Agreed(1)]);

    let agreed = bench.validations.take_agreed(1);
    bench.validations.was_proposed(agreed.slot);
    assert_eq!(bench.ends(), [ValidationEnd::Agreed(2)]);
}

#[test]
fn a_refusal_restarts_the_votes_on_top_of_it_newest_first() {
    let mut bench = Bench::new();
    for _ in 0..3 {
        bench.open("second");
    }
    bench.sent();

    check_refused(&bench.answer(2, 1, no()), "no such port");
    assert_eq!(bench.sent(), ["n2 abort 3", "n2 abort 2", "n2 abort 1"]);
    let blocked = bench.validations.take_blocked();
    let order: Vec<u64> =
        blocked.iter().map(|request| request.attempt.request.txid().seq).collect();
    assert_eq!(order, [3, 4]);
}

#[test]
fn a_withdrawn_agreement_restarts_the_vote() {
    let mut bench = Bench::new();
    bench.open("both");
    bench.answer(2, 1, Verdict::Yes);
    bench.answer(2, 1, Verdict::Stale);

    assert_eq!(bench.answer(3, 1, Verdict::Yes), []);
    assert_eq!(bench.validations.blocked_count(), 1);
}

#[test]
fn a_silent_minority_does_not_stop_a_change() {
    let mut bench = Bench::new();
    bench.open("second");
    assert_eq!(bench.wait(), [ValidationEnd::Agreed(1)]);
}

#[test]
fn silence_is_a_refusal_of_a_majority_or_under_the_strict_policy() {
    let mut bench = Bench::new();
    bench.open("both");
    check_refused(&bench.wait(), "did not vote in time");

    bench.ctx.state.policy = Policy::FullySynchronous;
    bench.open("second");
    check_refused(&bench.wait(), "did not vote in time");
}

#[test]
fn a_new_term_begins_without_votes_and_repeats_no_number() {
    let mut bench = Bench::new();
    bench.open("second");
    bench.open("both");
    bench.validations.end_term();
    assert!(bench.validations.is_idle());

    bench.open("second");
    assert_eq!(bench.sent(), ["n2 prepare 1", "n2 prepare 2"]);
}
