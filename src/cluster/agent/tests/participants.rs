//! Calls of participants: their order, refusals and deadlines.

use super::*;

#[test]
fn participants_are_asked_in_order_and_get_the_commit_when_it_is_durable() {
    let mut world = World::with(vec![registration(1, 9), registration(2, 3)]);
    let session = world.open();
    world.hooks.clear();
    let edit = world.set(Datastore::Running, "a", Some("x"));
    let reply = world.send(SessionEvent::Request {
        conditions: Default::default(),
        scope: ViewScope::default(),
        session,
        message_id: "1".into(),
        transaction: None,
        request: edit,
    });
    for _ in 0..4 {
        assert!(!world.answers.contains_key(&reply));
        assert_eq!(world.running(), "");
        world.answer_call(HookAnswer::Yes);
    }
    assert_eq!(world.answers.get(&reply), Some(&Answer::Ok));
    let expected = [
        (2, "validate"),
        (1, "validate"),
        (2, "prepare"),
        (1, "prepare"),
        (2, "commit 1"),
        (1, "commit 1"),
    ];
    assert_eq!(world.calls(), expected.map(|(id, call)| (id, call.to_owned())));
}

#[test]
fn one_refusal_aborts_the_change_at_all_participants() {
    let mut world = World::with(vec![registration(1, 1), registration(2, 2)]);
    let session = world.open();
    world.hooks.clear();
    let edit = world.set(Datastore::Running, "a", Some("x"));
    let reply = world.send(SessionEvent::Request {
        conditions: Default::default(),
        scope: ViewScope::default(),
        session,
        message_id: "1".into(),
        transaction: None,
        request: edit,
    });
    for _ in 0..3 {
        world.answer_call(HookAnswer::Yes);
    }
    world.answer_call(HookAnswer::No("no room".to_owned()));
    let Some(Answer::Errors(errors)) = world.answers.get(&reply) else { panic!("no errors") };
    assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:refused"));
    assert!(errors[0].message.contains("p2") && errors[0].message.contains("no room"));
    assert_eq!(world.running(), "");
    let calls = world.calls();
    assert_eq!(calls[4..], [(1, "abort".to_owned()), (2, "abort".to_owned())]);
}

#[test]
fn a_participant_that_misses_its_deadline_refuses_and_the_next_change_continues() {
    let mut world = World::with(vec![registration(1, 1)]);
    let session = world.open();
    let other = world.open();
    let edit = world.set(Datastore::Running, "a", Some("x"));
    let first = world.send(SessionEvent::Request {
        conditions: Default::default(),
        scope: ViewScope::default(),
        session,
        message_id: "1".into(),
        transaction: None,
        request: edit.clone(),
    });
    let second = world.send(SessionEvent::Request {
        conditions: Default::default(),
        scope: ViewScope::default(),
        session: other,
        message_id: "1".into(),
        transaction: None,
        request: edit,
    });
    world.wait(99);
    assert!(!world.answers.contains_key(&first));
    world.wait(1);
    assert!(matches!(world.answers.get(&first), Some(Answer::Errors(_))));
    world.answer_call(HookAnswer::Yes);
    world.answer_call(HookAnswer::Yes);
    assert_eq!(world.answers.get(&second), Some(&Answer::Ok));
}

#[test]
fn a_rewriting_participant_amends_the_change_before_it_is_validated() {
    let mut registered = registration(1, 1);
    registered.rewrites = true;
    let mut world = World::with(vec![registered]);
    let session = world.open();
    let edit = world.set(Datastore::Running, "a", Some("x"));
    let reply = world.send(SessionEvent::Request {
        conditions: Default::default(),
        scope: ViewScope::default(),
        session,
        message_id: "1".into(),
        transaction: None,
        request: edit,
    });
    let Request::EditConfig { edit: twin, .. } = world.set(Datastore::Running, "twin", Some("x"))
    else {
        panic!("no edit")
    };
    world.answer_call(HookAnswer::Amend(twin));
    world.answer_call(HookAnswer::Yes);
    world.answer_call(HookAnswer::Yes);
    assert_eq!(world.answers.get(&reply), Some(&Answer::Ok));
    assert_eq!(world.running(), "a=x twin=x");
}

#[test]
fn the_end_of_a_session_aborts_its_open_change() {
    let mut world = World::with(vec![registration(1, 1)]);
    let session = world.open();
    let edit = world.set(Datastore::Running, "a", Some("x"));
    world.send(SessionEvent::Request {
        conditions: Default::default(),
        scope: ViewScope::default(),
        session,
        message_id: "1".into(),
        transaction: None,
        request: edit,
    });
    world.answer_call(HookAnswer::Yes);
    world.end(session);
    assert_eq!(world.calls().last(), Some(&(1, "abort".to_owned())));
    world.answer_call(HookAnswer::Yes);
    assert_eq!(world.running(), "");
}

#[test]
fn participants_do_not_validate_a_rollback_but_are_notified_of_it() {
    let mut world = World::with(vec![registration(1, 1)]);
    let session = world.open();
    world.stage(session, "a", "x");
    world.send(SessionEvent::Request {
        conditions: Default::default(),
        scope: ViewScope::default(),
        session,
        message_id: "1".into(),
        transaction: None,
        request: confirmed(10, None, None),
    });
    world.answer_call(HookAnswer::Yes);
    world.answer_call(HookAnswer::Yes);
    world.hooks.clear();
    world.wait(10_000);
    assert_eq!(world.running(), "");
    assert_eq!(world.calls(), [(1, "commit 2".to_owned())]);
}

fn one_participant() -> World {
    let mut world = World::with(vec![registration(1, 1)]);
    assert_eq!(world.new_calls(), "start");
    world
}

fn lock_running() -> Request {
    Request::Lock { target: Datastore::Running }
}

fn validate(source: Datastore) -> Request {
    Request::Validate { source: ConfigSource::Datastore(source) }
}

/// Makes a confirmed commit of `a` that times out after 10 s. Returns its session.
fn with_confirmed(world: &mut World, persist: Option<&str>) -> SessionKey {
    let session = world.open();
    world.stage(session, "a", "tried");
    let reply = world.begin(session, confirmed(10, persist, None));
    world.answer_call(HookAnswer::Yes);
    world.answer_call(HookAnswer::Yes);
    world.granted(reply);
    assert_eq!(world.new_calls(), "validate, prepare, commit 1");
    session
}

#[test]
fn a_participant_gets_each_commit_before_it_is_asked_about_the_next_change() {
    let mut world = one_participant();
    let (first, second) = (world.open(), world.open());
    let edit = world.set(Datastore::Running, "a", Some("x"));
    let one = world.begin(first, edit);
    world.answer_call(HookAnswer::Yes);
    let edit = world.set(Datastore::Running, "b", Some("1"));
    let two = world.begin(second, edit);
    world.answer_call(HookAnswer::Yes);
    world.granted(one);
    assert_eq!(world.new_calls(), "validate, prepare, commit 1, validate");
    world.answer_call(HookAnswer::Yes);
    world.answer_call(HookAnswer::Yes);
    world.granted(two);
    assert_eq!(world.new_calls(), "prepare, commit 2");
}

#[test]
fn participants_release_a_prepared_change_before_they_are_told_of_a_rollback() {
    let mut world = one_participant();
    let session = with_confirmed(&mut world, None);
    world.stage(session, "b", "7");
    world.wait(9_950);
    let reply = world.begin(session, confirmed(10, None, None));
    world.answer_call(HookAnswer::Yes);
    assert_eq!(world.new_calls(), "validate, prepare");
    world.wait(50);
    assert_eq!((world.running(), world.new_calls()), (String::new(), "abort, commit 2".to_owned()));
    assert_eq!(world.refused(reply), ErrorTag::OperationFailed);
    // An answer to the aborted call has no effect.
    world.answer_call(HookAnswer::Yes);
    assert_eq!(world.running(), "");
}

#[test]
fn participants_are_asked_again_if_a_rollback_overtakes_the_validation() {
    let mut world = one_participant();
    let owner = with_confirmed(&mut world, None);
    let other = world.open();
    world.stage(owner, "b", "7");
    let reply = world.begin(other, validate(Datastore::Candidate));
    assert_eq!(world.new_calls(), "validate");
    world.end(owner);
    assert_eq!(world.new_calls(), "commit 2, validate");
    world.answer_call(HookAnswer::Yes);
    world.granted(reply);
}

#[test]
fn a_confirmation_that_is_decided_after_the_rollback_fails() {
    for persist in [None, Some("t")] {
        let mut world = one_participant();
        let session = with_confirmed(&mut world, persist);
        let other = world.open();
        world.stage(session, "twin", "t");
        world.wait(9_950);
        let slow = world.begin(other, validate(Datastore::Candidate));
        let late = world.begin(session, commit(persist));
        world.wait(50);
        assert_eq!(world.running(), "");
        assert!(!world.answers.contains_key(&slow) && !world.answers.contains_key(&late));
        world.answer_call(HookAnswer::Yes);
        world.granted(slow);
        assert_eq!(world.refused(late), ErrorTag::OperationFailed);
        assert_eq!(world.running(), "");
    }
}

#[test]
fn requests_that_wait_for_an_open_validation_keep_their_order() {
    let mut world = one_participant();
    let sessions: Vec<SessionKey> = (0..5).map(|_| world.open()).collect();
    world.stage(sessions[0], "a", "x");
    let first = world.begin(sessions[0], commit(None));
    let edit = world.set(Datastore::Candidate, "a", Some("y"));
    let waiting = [world.begin(sessions[2], commit(None)), world.begin(sessions[3], edit)];
    let locked = world.begin(sessions[1], lock_running());
    let lock = world.begin(sessions[4], Request::Lock { target: Datastore::Candidate });
    assert!(world.answers.is_empty());
    world.answer_call(HookAnswer::No("no".to_owned()));
    assert_eq!(world.refused(first), ErrorTag::OperationFailed);
    world.granted(locked);
    // This commit waited for the candidate first. So the lock on running was decided before it.
    assert_eq!(world.refused(waiting[0]), ErrorTag::InUse);
    world.granted(waiting[1]);
    assert_eq!(world.refused(lock), ErrorTag::LockDenied);
}

#[test]
fn the_end_of_a_session_answers_all_its_requests() {
    let mut world = one_participant();
    let (owner, waiter, queued, killer) = (world.open(), world.open(), world.open(), world.open());
    world.stage(owner, "a", "x");
    let replies = [
        world.begin(owner, commit(None)),
        world.begin(waiter, commit(None)),
        world.begin(queued, lock_running()),
    ];
    for (session, reply) in [waiter, queued, owner].into_iter().zip([1, 2, 0]) {
        world.ok(killer, Request::KillSession { session: session.id });
        assert_eq!(world.refused(replies[reply]), ErrorTag::OperationFailed);
    }
    assert_eq!(world.new_calls(), "validate");
    world.ok(killer, lock_running());
    assert_eq!((world.running(), world.candidate()), (String::new(), "a=x".to_owned()));
}

#[test]
fn an_amendment_that_is_invalid_or_undoes_the_change_causes_no_commit() {
    let mut registered = registration(1, 1);
    registered.rewrites = true;
    let mut world = World::with(vec![registered]);
    let session = world.open();
    for (leaf, value, expected) in [("b", Some("13"), false), ("a", None, true)] {
        world.hooks.clear();
        let edit = world.set(Datastore::Running, "a", Some("x"));
        let reply = world.begin(session, edit);
        let Request::EditConfig { edit, .. } = world.set(Datastore::Running, leaf, value) else {
            panic!("no edit")
        };
        world.answer_call(HookAnswer::Amend(edit));
        let answer = world.answers.get(&reply).expect("an answer");
        assert_eq!(*answer == Answer::Ok, expected, "{answer:?}");
        assert_eq!((world.running(), world.new_calls()), (String::new(), "rewrite".to_owned()));
    }
}
