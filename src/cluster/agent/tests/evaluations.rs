//! Costly changes, which are evaluated on threads of their own while other changes are decided
//! (PROTOCOL L11).

use super::*;
use crate::limits::{EVALUATIONS_MAX, TX_QUEUE_MAX};

/// Returns a world in which evaluations wait until the test ends them. Only changes that are sent
/// by `begin_costly` need such an evaluation.
fn world() -> World {
    let mut world = World::new();
    world.evaluations = Some(Vec::new());
    world
}

impl World {
    fn waiting_evaluations(&mut self) -> &mut Vec<StartedEvaluation> {
        self.evaluations.as_mut().expect("evaluations that wait for the test")
    }

    /// Sends a change that is too costly for the agent's thread.
    fn begin_costly(&mut self, session: SessionKey, request: Request) -> ReplyTo {
        let usual = std::mem::replace(&mut self.agent.ctx.parameters.inline_steps_max, 0);
        let reply = self.begin(session, request);
        self.agent.ctx.parameters.inline_steps_max = usual;
        reply
    }

    /// Ends the oldest evaluation. If running has changed since it began, the agent may have to
    /// evaluate the change again. It does so on its own thread if `steps_at_once` steps are enough,
    /// and otherwise on a separate thread.
    fn end_evaluation(&mut self, steps_at_once: u64) {
        let started = self.waiting_evaluations().remove(0);
        let usual =
            std::mem::replace(&mut self.agent.ctx.parameters.inline_steps_max, steps_at_once);
        let now = self.now();
        evaluate(&mut self.agent, now, started);
        self.settle();
        self.agent.ctx.parameters.inline_steps_max = usual;
    }

    fn set_running(&self, leaf: &str, value: Option<&str>) -> Request {
        self.set(Datastore::Running, leaf, value)
    }
}

/// Checks the result of a costly change that sets `leaf` to `value`. During its evaluation, another
/// session makes the changes in `meanwhile`.
#[track_caller]
fn check(
    (leaf, value): (&str, Option<&str>),
    meanwhile: &[(&str, Option<&str>)],
    expected: Result<&str, ErrorTag>,
) {
    // The changes of the other session are merged on the agent's thread, or on a thread of their
    // own.
    for steps_at_once in [u64::MAX, 0] {
        let mut world = world();
        let (costly, other) = (world.open(), world.open());
        let initial = world.set_running("a", Some("before"));
        world.ok(other, initial);
        let edit = world.set_running(leaf, value);
        let reply = world.begin_costly(costly, edit);
        for (leaf, value) in meanwhile {
            let edit = world.set_running(leaf, *value);
            world.ok(other, edit);
        }
        assert_eq!(world.answers.get(&reply), None);
        while !world.waiting_evaluations().is_empty() {
            world.end_evaluation(steps_at_once);
        }
        match expected {
            Ok(running) => {
                world.granted(reply);
                assert_eq!(world.running(), running);
            }
            Err(tag) => assert_eq!(world.refused(reply), tag),
        }
    }
}

#[test]
fn a_costly_change_is_merged_with_changes_that_were_committed_meanwhile() {
    check(("twin", Some("x")), &[], Ok("a=before twin=x"));
    check(("twin", Some("x")), &[("b", Some("7"))], Ok("a=before b=7 twin=x"));
    check(("twin", Some("x")), &[("a", Some("new")), ("b", Some("7"))], Ok("a=new b=7 twin=x"));
    check(("a", None), &[("b", Some("7")), ("b", None)], Ok(""));
}

#[test]
fn the_last_decided_of_two_changes_of_one_leaf_wins() {
    check(("a", Some("costly")), &[("a", Some("quick"))], Ok("a=costly"));
    check(("a", None), &[("a", Some("quick"))], Ok(""));
}

#[test]
fn a_costly_change_is_refused_if_others_have_made_it_invalid() {
    check(("needs", Some("x")), &[("a", None)], Err(ErrorTag::OperationFailed));
    check(("needs", Some("x")), &[("a", None), ("a", Some("again"))], Ok("a=again needs=x"));
    check(("b", Some("13")), &[("a", None)], Err(ErrorTag::OperationFailed));
}

#[test]
fn other_changes_wait_for_the_third_evaluation_of_a_change() {
    let mut world = world();
    let (costly, other) = (world.open(), world.open());
    let edit = world.set_running("twin", Some("x"));
    let reply = world.begin_costly(costly, edit);
    for value in ["1", "2"] {
        let edit = world.set_running("b", Some(value));
        world.ok(other, edit);
        world.end_evaluation(0);
        assert_eq!(world.answers.get(&reply), None);
    }
    let edit = world.set_running("b", Some("3"));
    let waits = world.begin(other, edit);
    assert_eq!(world.answers.get(&waits), None);
    assert_eq!(world.running(), "b=2");
    world.end_evaluation(u64::MAX);
    world.granted(reply);
    world.granted(waits);
    assert_eq!(world.running(), "b=3 twin=x");
    assert!(world.waiting_evaluations().is_empty());
}

#[test]
fn the_end_of_a_session_stops_its_evaluation_and_other_changes_continue() {
    let mut world = world();
    let (costly, other) = (world.open(), world.open());
    let edit = world.set_running("twin", Some("x"));
    world.begin_costly(costly, edit);
    for value in ["1", "2"] {
        let edit = world.set_running("b", Some(value));
        world.ok(other, edit);
        world.end_evaluation(0);
    }
    let edit = world.set_running("b", Some("3"));
    let waits = world.begin(other, edit);
    assert_eq!(world.answers.get(&waits), None);
    world.send(SessionEvent::Ended(costly));
    world.granted(waits);
    let id = world.waiting_evaluations()[0].id;
    assert_eq!(world.stopped_evaluations, [id]);
    world.agent.on_evaluation_done(world.now(), id, Err(Stopped));
    world.settle();
    assert_eq!(world.running(), "b=3");
}

/// The content fails while it becomes a tree, so the time of the error shows where this happens.
#[test]
fn the_content_of_a_costly_validate_becomes_a_tree_on_another_thread() {
    let mut world = world();
    let session = world.open();
    let Request::EditConfig { mut edit, .. } = world.set_running("a", None) else { panic!() };
    let EditValue::Container(leafs) = &mut edit.nodes[0].value else { panic!() };
    leafs[0].operation = EditOperation::Delete;
    let reply =
        world.begin_costly(session, Request::Validate { source: ConfigSource::Inline(edit) });
    assert_eq!(world.answers.get(&reply), None);
    world.end_evaluation(0);
    assert_eq!(world.refused(reply), ErrorTag::DataMissing);
}

#[test]
fn locks_are_checked_again_after_an_evaluation() {
    let mut world = world();
    let (costly, other) = (world.open(), world.open());
    let edit = world.set_running("twin", Some("x"));
    let reply = world.begin_costly(costly, edit);
    world.ok(other, Request::Lock { target: Datastore::Running });
    world.end_evaluation(0);
    assert_eq!(world.refused(reply), ErrorTag::InUse);
    assert_eq!(world.running(), "");
}

#[test]
fn a_costly_edit_of_the_candidate_does_not_delay_changes_of_running() {
    let mut world = world();
    let (costly, other) = (world.open(), world.open());
    let edit = world.set(Datastore::Candidate, "twin", Some("x"));
    let reply = world.begin_costly(costly, edit);
    let edit = world.set_running("a", Some("new"));
    world.ok(other, edit);
    // The sessions share the candidate, so the next edit of it has to wait.
    let edit = world.set(Datastore::Candidate, "b", Some("7"));
    let waits = world.begin(other, edit);
    assert_eq!(world.answers.get(&waits), None);
    world.end_evaluation(u64::MAX);
    world.granted(reply);
    world.granted(waits);
    world.ok(costly, commit(None));
    assert_eq!(world.running(), "a=new b=7 twin=x");
}

#[test]
fn the_end_of_a_session_stops_its_edit_of_the_candidate() {
    let mut world = world();
    let (costly, other) = (world.open(), world.open());
    let edit = world.set(Datastore::Candidate, "twin", Some("x"));
    world.begin_costly(costly, edit);
    world.send(SessionEvent::Ended(costly));
    let id = world.waiting_evaluations().remove(0).id;
    assert_eq!(world.stopped_evaluations, [id]);
    world.agent.on_evaluation_done(world.now(), id, Err(Stopped));
    world.settle();
    world.stage(other, "a", "x");
    assert_eq!(world.candidate(), "a=x");
}

#[test]
fn the_number_of_evaluations_at_the_same_time_is_limited() {
    let mut world = world();
    let sessions: Vec<SessionKey> = (0..EVALUATIONS_MAX + 2).map(|_| world.open()).collect();
    let edit = world.set_running("twin", Some("x"));
    let replies: Vec<ReplyTo> =
        sessions.iter().map(|session| world.begin_costly(*session, edit.clone())).collect();
    for _ in 0..2 {
        assert_eq!(world.waiting_evaluations().len(), EVALUATIONS_MAX);
        world.end_evaluation(u64::MAX);
    }
    while !world.waiting_evaluations().is_empty() {
        world.end_evaluation(u64::MAX);
    }
    replies.iter().for_each(|reply| world.granted(*reply));
}

#[test]
fn changes_above_the_limit_of_the_queue_are_refused() {
    let mut world = world();
    let session = world.open();
    let edit = world.set_running("twin", Some("x"));
    let all = EVALUATIONS_MAX + TX_QUEUE_MAX;
    let replies: Vec<ReplyTo> =
        (0..=all).map(|_| world.begin_costly(session, edit.clone())).collect();
    assert_eq!(world.answers.len(), 1);
    assert_eq!(world.refused(replies[all]), ErrorTag::ResourceDenied);
}
