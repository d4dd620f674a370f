//! Session-ids, and how sessions end.

use super::*;

#[test]
#[ignore = "slow"]
fn session_ids_are_never_reused() {
    let mut world = World::new();
    let mut seen = std::collections::BTreeSet::new();
    for _ in 0..3 {
        for _ in 0..1500 {
            let session = world.open();
            assert!(seen.insert(session.id), "session-id {} was reused", session.id);
            world.end(session);
        }
        world.restart();
    }
    assert!(!seen.contains(&SessionId(0)));
}

#[test]
fn kill_session_ends_another_session_but_not_its_own() {
    let mut world = World::new();
    let (victim, killer) = (world.open(), world.open());
    world.ok(victim, Request::Lock { target: Datastore::Running });
    let kill = |session| Request::KillSession { session };
    assert_eq!(world.error(killer, kill(killer.id)).0, ErrorTag::InvalidValue);
    assert_eq!(world.error(killer, kill(SessionId(4_000_000))).0, ErrorTag::InvalidValue);
    world.ok(killer, kill(victim.id));
    world.ok(killer, Request::Lock { target: Datastore::Running });
}

#[test]
fn new_sessions_get_ids_while_the_disk_is_slow() {
    let mut world = World::new();
    let mut replies = Vec::new();
    for _ in 0..1024 {
        let reply = ReplyTo(world.next_reply);
        world.next_reply += 1;
        world.agent.on_session_event(world.now(), reply, SessionEvent::Open(client()));
        replies.push(reply);
    }
    assert_eq!(world.agent.ctx.head.state().map(|head| head.next_session_id), Some(2049));
    world.settle();
    let opened = |reply| matches!(world.answers.get(reply), Some(Answer::Opened(_)));
    assert!(replies.iter().all(opened));
    world.open();
}
