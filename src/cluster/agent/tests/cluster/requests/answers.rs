//! Answers to the clients of all nodes.

use crate::agent::tests::cluster::*;
use crate::limits::UNLOGGED_CHANGES_MAX;

#[test]
fn a_change_through_any_node_is_visible_on_all_when_it_is_acknowledged() {
    let mut cluster = Cluster::new(3);
    for id in 1..=3 {
        let at = cluster.open(id);
        let edit = cluster.set(Datastore::Running, "a", Some(&format!("by-{id}")));
        cluster.ok(at, edit);
        let edit = cluster.set(Datastore::Candidate, "b", Some(&id.to_string()));
        cluster.ok(at, edit);
        cluster.ok(at, commit(None));
        cluster.check_running(&format!("a=by-{id} b={id}"));
    }
    assert!((1..=3).all(|id| cluster.may_read(id)));
}

#[test]
fn errors_are_returned_to_the_node_that_sent_the_request() {
    let mut cluster = Cluster::new(3);
    let at = {
        let id = cluster.follower();
        cluster.open(id)
    };
    let edit = cluster.set(Datastore::Running, "b", Some("13"));
    let error = cluster.error(at, edit);
    assert_eq!(error.tag, ErrorTag::OperationFailed);
    assert!(error.path.is_some());
    cluster.check_running("");
    assert_eq!(cluster.nodes[&at.0].view.as_ref().unwrap().cluster.failed, 1);
}

#[test]
fn the_leader_keeps_a_limited_number_of_changes_that_their_origin_has_not_logged() {
    let mut cluster = Cluster::new(3);
    let (leader, origin) = (cluster.leader(), cluster.follower());
    let sessions: Vec<At> = (0..UNLOGGED_CHANGES_MAX + 5).map(|_| cluster.open(origin)).collect();
    for (number, (_, session)) in (1000..).zip(sessions) {
        let request = cluster.set(Datastore::Running, "a", Some(&number.to_string()));
        let (now, message_id) = (cluster.now(), "1".to_owned());
        let event = SessionEvent::Request {
            conditions: Default::default(),
            scope: ViewScope::default(),
            session,
            message_id,
            transaction: None,
            request,
        };
        cluster.nodes.get_mut(&origin).unwrap().agent.on_session_event(now, ReplyTo(number), event);
    }
    // The requests arrive, and the origin gets no answer.
    cluster.carry_out(origin);
    while cluster.deliver() {}
    cluster.cut.push([leader, origin]);
    cluster.settle();
    let agent = &cluster.nodes[&leader].agent;
    assert!(usize::try_from(agent.ctx.state.revision.0).unwrap() > UNLOGGED_CHANGES_MAX);
    assert_eq!(agent.ctx.peers.unaudited_changes[&Incarnation(origin)].len(), UNLOGGED_CHANGES_MAX);
}

#[test]
fn a_follower_refuses_to_validate_content_that_is_not_a_tree() {
    let mut cluster = Cluster::new(3);
    let at = cluster.open(cluster.follower());
    let Request::EditConfig { mut edit, .. } = cluster.set(Datastore::Running, "a", None) else {
        panic!()
    };
    let EditValue::Container(leafs) = &mut edit.nodes[0].value else { panic!() };
    leafs[0].operation = EditOperation::Delete;
    let error = cluster.error(at, Request::Validate { source: ConfigSource::Inline(edit) });
    assert_eq!(error.tag, ErrorTag::DataMissing);
}
