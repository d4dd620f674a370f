//! Commits, edits and copies.

use super::*;

#[test]
fn a_commit_moves_the_candidate_to_running_and_survives_a_restart() {
    let mut world = World::new();
    assert!(world.ready);
    let session = world.open();
    world.stage(session, "a", "one");
    assert_eq!((world.running(), world.candidate()), (String::new(), "a=one".to_owned()));
    world.ok(session, commit(None));
    assert_eq!(world.running(), "a=one");
    world.stage(session, "a", "two");
    world.restart();
    assert_eq!((world.running(), world.candidate()), ("a=one".to_owned(), "a=one".to_owned()));
}

#[test]
fn an_invalid_candidate_is_not_committed_and_stays() {
    let mut world = World::new();
    let session = world.open();
    world.stage(session, "b", "13");
    assert_eq!(world.error(session, commit(None)).0, ErrorTag::OperationFailed);
    assert_eq!((world.running(), world.candidate()), (String::new(), "b=13".to_owned()));
    world.ok(session, Request::DiscardChanges);
    assert_eq!(world.candidate(), "");
}

#[test]
fn disjoint_changes_are_rebased_and_overlapping_ones_conflict() {
    let mut world = World::new();
    let session = world.open();
    world.stage(session, "a", "mine");
    let edit = world.set(Datastore::Running, "b", Some("5"));
    world.ok(session, edit);
    world.ok(session, commit(None));
    assert_eq!(world.running(), "a=mine b=5");
    world.stage(session, "a", "again");
    let edit = world.set(Datastore::Running, "a", Some("theirs"));
    world.ok(session, edit);
    let Answer::Errors(errors) = world.send_request(session, commit(None)) else {
        panic!("no errors")
    };
    assert_eq!(errors.len(), 1);
    assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:conflict"));
    assert!(errors[0].path.is_some());
    assert_eq!(
        (world.running(), world.candidate()),
        ("a=theirs b=5".to_owned(), "a=again b=5".to_owned())
    );
}

#[test]
fn copies_replace_the_whole_target() {
    let mut world = World::new();
    let session = world.open();
    world.stage(session, "a", "x");
    world.ok(session, commit(None));
    world.stage(session, "b", "1");
    let copy =
        |source, target| Request::CopyConfig { source: ConfigSource::Datastore(source), target };
    world.ok(session, copy(Datastore::Candidate, Datastore::Running));
    assert_eq!(world.running(), "a=x b=1");
    world.ok(session, copy(Datastore::Running, Datastore::Candidate));
    assert_eq!(world.candidate(), "a=x b=1");
    let same = copy(Datastore::Running, Datastore::Running);
    assert_eq!(world.error(session, same).0, ErrorTag::InvalidValue);
}

#[test]
fn no_answer_is_sent_before_the_change_is_durable() {
    let mut world = World::new();
    let session = world.open();
    let edit = world.set(Datastore::Running, "a", Some("x"));
    let reply = ReplyTo(9_999);
    let now = world.now();
    world.agent.on_session_event(
        now,
        reply,
        SessionEvent::Request {
            conditions: Default::default(),
            scope: ViewScope::default(),
            session,
            message_id: "1".into(),
            transaction: None,
            request: edit.clone(),
        },
    );
    let effects = world.agent.take_effects(now);
    assert!(effects.answers.is_empty() && !effects.persist.is_empty());
    // The same edit again changes nothing. But its answer depends on the first edit, which is not
    // durable yet.
    let other = ReplyTo(10_000);
    let repeated = SessionEvent::Request {
        conditions: Default::default(),
        scope: ViewScope::default(),
        session,
        message_id: "2".into(),
        transaction: None,
        request: edit,
    };
    world.agent.on_session_event(now, other, repeated);
    assert!(world.agent.take_effects(now).answers.is_empty());
    world.agent.persisted(effects.persist.last().expect("a write").number);
    let after = world.agent.take_effects(now);
    let answered: Vec<ReplyTo> = after.answers.iter().map(|(reply, _)| *reply).collect();
    assert_eq!(answered, [reply, other]);
}

#[test]
fn after_a_commit_without_changes_the_candidate_is_the_same_as_running() {
    let mut world = World::new();
    let (session, other) = (world.open(), world.open());
    world.stage(session, "a", "x");
    let undo = world.set(Datastore::Candidate, "a", None);
    world.ok(session, undo);
    // The change of running is not durable yet when the commit arrives.
    let edit = world.set(Datastore::Running, "b", Some("5"));
    let replies = [world.post(other, edit), world.post(session, commit(None))];
    assert!(world.answers.is_empty());
    world.settle();
    replies.into_iter().for_each(|reply| world.granted(reply));
    assert_eq!((world.running(), world.candidate()), ("b=5".to_owned(), "b=5".to_owned()));
}

#[test]
fn a_candidate_that_was_copied_to_running_has_no_changes_to_commit() {
    let mut world = World::new();
    let session = world.open();
    world.stage(session, "a", "x");
    let copy = Request::CopyConfig {
        source: ConfigSource::Datastore(Datastore::Candidate),
        target: Datastore::Running,
    };
    world.ok(session, copy);
    world.ok(session, commit(None));
    world.ok(session, Request::Lock { target: Datastore::Candidate });
    assert_eq!((world.running(), world.candidate()), ("a=x".to_owned(), "a=x".to_owned()));
}

#[test]
fn each_change_is_evaluated_on_the_result_of_those_that_arrived_before() {
    let mut world = World::new();
    let sessions: Vec<SessionKey> = (0..4).map(|_| world.open()).collect();
    world.stage(sessions[0], "a", "staged");
    let requests = [
        commit(None),
        world.set(Datastore::Running, "b", Some("13")),
        world.set(Datastore::Candidate, "b", Some("6")),
        world.set(Datastore::Running, "twin", Some("t")),
    ];
    let replies: Vec<ReplyTo> = sessions
        .iter()
        .zip(requests)
        .map(|(session, request)| world.post(*session, request))
        .collect();
    world.settle();
    world.granted(replies[0]);
    assert_eq!(world.refused(replies[1]), ErrorTag::OperationFailed);
    world.granted(replies[2]);
    world.granted(replies[3]);
    assert_eq!(world.running(), "a=staged twin=t");
    world.ok(sessions[0], commit(None));
    assert_eq!(world.running(), "a=staged b=6 twin=t");
}

#[test]
fn with_a_full_disk_changes_and_locks_are_refused_but_unlock_and_rollback_work() {
    let mut world = World::new();
    let session = world.open();
    let lock = |target| Request::Lock { target };
    world.stage(session, "a", "tried");
    world.ok(session, confirmed(10, None, None));
    world.ok(session, lock(Datastore::Running));
    world.agent.set_free_space(FreeSpace::NONE);
    assert_eq!(world.error(session, confirmed(10, None, None)).0, ErrorTag::ResourceDenied);
    world.ok(session, Request::Unlock { target: Datastore::Running });
    assert_eq!(world.error(session, lock(Datastore::Running)).0, ErrorTag::ResourceDenied);
    world.wait(10_000);
    assert_eq!(world.running(), "");
    let edit = world.set(Datastore::Running, "a", Some("x"));
    assert_eq!(world.error(session, edit.clone()).0, ErrorTag::ResourceDenied);
    world.agent.set_free_space(FreeSpace::ENOUGH);
    world.ok(session, edit);
}

/// Without this, no client could free space.
#[test]
fn with_a_full_disk_changes_that_only_remove_data_are_accepted() {
    let mut world = World::new();
    let session = world.open();
    let set = |world: &World, value| world.set(Datastore::Running, "a", value);
    let edit = set(&world, Some("x"));
    world.ok(session, edit);
    world.agent.set_free_space(FreeSpace { removal: 1000, ..FreeSpace::NONE });
    world.ok(session, Request::Lock { target: Datastore::Running });
    let edit = set(&world, Some("y"));
    assert_eq!(world.error(session, edit).0, ErrorTag::ResourceDenied);
    let edit = set(&world, None);
    world.ok(session, edit);
    assert_eq!(world.running(), "");
    // The disk has space for a short change only.
    world.agent.set_free_space(FreeSpace { change: 10, removal: 10, ..FreeSpace::ENOUGH });
    let edit = set(&world, Some("a value that is longer than that"));
    assert_eq!(world.error(session, edit).0, ErrorTag::ResourceDenied);
}

/// The confirmation takes less space than the rollback that would follow without it.
#[test]
fn with_a_full_disk_a_confirmation_without_changes_is_accepted() {
    let mut world = World::new();
    let session = world.open();
    world.stage(session, "a", "tried");
    world.ok(session, confirmed(10, None, None));
    world.agent.set_free_space(FreeSpace::NONE);
    world.stage(session, "b", "7");
    assert_eq!(world.error(session, commit(None)).0, ErrorTag::ResourceDenied);
    world.ok(session, Request::DiscardChanges);
    world.ok(session, commit(None));
    world.wait(20_000);
    assert_eq!(world.running(), "a=tried");
}

#[test]
fn the_source_of_a_copy_or_a_validation_is_validated_as_a_whole() {
    let mut world = World::new();
    let session = world.open();
    let inline = |world: &World, leaf: &str, value: &str| {
        let Request::EditConfig { mut edit, .. } = world.set(Datastore::Running, leaf, Some(value))
        else {
            panic!("no edit")
        };
        edit.default_operation = DefaultOperation::Replace;
        edit.nodes[0].operation = EditOperation::Replace;
        ConfigSource::Inline(edit)
    };
    world.stage(session, "b", "13");
    let (bad, good) = (inline(&world, "b", "13"), inline(&world, "a", "x"));
    for source in [ConfigSource::Datastore(Datastore::Candidate), bad.clone()] {
        let validate = Request::Validate { source: source.clone() };
        assert_eq!(world.error(session, validate).0, ErrorTag::OperationFailed);
        let copy = Request::CopyConfig { source, target: Datastore::Running };
        assert_eq!(world.error(session, copy).0, ErrorTag::OperationFailed);
    }
    world.ok(session, Request::Validate { source: good.clone() });
    assert_eq!(world.running(), "");
    world.ok(session, Request::CopyConfig { source: good.clone(), target: Datastore::Candidate });
    assert_eq!(world.candidate(), "a=x");
    world.ok(session, Request::CopyConfig { source: bad, target: Datastore::Candidate });
    assert_eq!(world.error(session, commit(None)).0, ErrorTag::OperationFailed);
    world.ok(session, Request::CopyConfig { source: good, target: Datastore::Running });
    assert_eq!(world.running(), "a=x");
}

#[test]
fn an_edit_that_is_only_tested_or_fails_its_test_changes_nothing() {
    let mut world = World::new();
    let session = world.open();
    let with = |world: &World, target, value: &str, test_option| {
        let Request::EditConfig { edit, .. } = world.set(target, "b", Some(value)) else {
            panic!("no edit")
        };
        Request::EditConfig { target, edit, test_option }
    };
    for target in [Datastore::Candidate, Datastore::Running] {
        let request = with(&world, target, "5", TestOption::TestOnly);
        world.ok(session, request);
        let request = with(&world, target, "13", TestOption::TestOnly);
        assert_eq!(world.error(session, request).0, ErrorTag::OperationFailed);
        assert_eq!((world.running(), world.candidate()), (String::new(), String::new()));
    }
}

#[test]
fn a_copy_from_a_candidate_that_another_session_has_locked_leaves_it_modified() {
    let mut world = World::new();
    let (holder, other) = (world.open(), world.open());
    world.ok(holder, Request::Lock { target: Datastore::Candidate });
    world.stage(holder, "a", "x");
    let copy = Request::CopyConfig {
        source: ConfigSource::Datastore(Datastore::Candidate),
        target: Datastore::Running,
    };
    world.ok(other, copy.clone());
    world.stage(holder, "b", "13");
    assert_eq!(world.error(other, copy.clone()).0, ErrorTag::OperationFailed);
    world.ok(holder, Request::Unlock { target: Datastore::Candidate });
    assert_eq!((world.running(), world.candidate()), ("a=x".to_owned(), "a=x".to_owned()));
    // A refused copy changes neither the candidate nor the session that it belongs to.
    world.stage(holder, "b", "13");
    assert_eq!(world.error(other, copy).0, ErrorTag::OperationFailed);
    world.stage(holder, "b", "12");
    assert_eq!(world.candidate(), "a=x b=12");
}
