//! Ordinary changes in a cluster, and the cases in which they are refused.

use crate::agent::tests::cluster::*;

#[test]
fn a_transaction_above_the_size_limit_is_refused_and_a_long_one_is_replicated() {
    let mut cluster = Cluster::new(3);
    let (follower, leader) = (cluster.follower(), cluster.leader());
    let long = "x".repeat(LOG_ENTRY_BYTES_MAX / 2);
    let much = "x".repeat(LOG_ENTRY_BYTES_MAX);
    for id in [follower, leader] {
        let at = cluster.open(id);
        cluster.ok(at, cluster.set(Datastore::Running, "a", Some(&long)));
        cluster.check_running(&format!("a={long}"));
        let error = cluster.error(at, cluster.set(Datastore::Running, "a", Some(&much)));
        assert_eq!(error.tag, ErrorTag::TooBig, "{error:?}");
        cluster.ok(at, cluster.set(Datastore::Candidate, "a", Some(&much)));
        let error = cluster.error(at, commit(None));
        assert_eq!(error.tag, ErrorTag::TooBig, "{error:?}");
        cluster.ok(at, Request::DiscardChanges);
        cluster.ok(at, cluster.set(Datastore::Running, "a", None));
        cluster.check_running("");
    }
}

#[test]
fn acknowledged_changes_survive_the_death_of_the_leader_and_writes_continue() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let at = cluster.open(leader);
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    cluster.ok(at, edit);
    let at = {
        let id = cluster.follower();
        cluster.open(id)
    };
    cluster.kill(leader);
    let edit = cluster.set(Datastore::Running, "b", Some("1"));
    let reply = cluster.begin(at, edit);
    assert_eq!(cluster.answer(at.0, reply), None);
    cluster.wait(600);
    assert_eq!(cluster.answer(at.0, reply), Some(Answer::Ok));
    cluster.check_running("a=x b=1");
}

#[test]
fn a_minority_neither_writes_nor_reads() {
    let mut cluster = Cluster::new(3);
    let id = cluster.follower();
    let at = cluster.open(id);
    for other in (1..=3).filter(|other| *other != id) {
        cluster.kill(other);
    }
    let edit = cluster.set(Datastore::Running, "a", Some("x"));
    let reply = cluster.begin(at, edit);
    cluster.wait(1_000);
    assert!(!cluster.may_read(id));
    assert_eq!(cluster.answer(id, reply), None);
    cluster.wait(6_000);
    let Some(Answer::Errors(errors)) = cluster.answer(id, reply) else { panic!("no errors") };
    assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:no-leader"));
}

#[test]
fn participants_of_every_node_validate() {
    let mut cluster = Cluster::with(3, |id| vec![registration(u32::try_from(id).unwrap(), 1)]);
    for verdict in [HookAnswer::No("no room".to_owned()), HookAnswer::Yes] {
        let at = {
            let id = cluster.follower();
            cluster.open(id)
        };
        let edit = cluster.set(Datastore::Running, "a", Some("x"));
        let reply = cluster.begin(at, edit);
        for round in ["validate", "prepare"] {
            for id in 1..=3 {
                let last = round == "prepare" && id == 3;
                let answer = if last { verdict.clone() } else { HookAnswer::Yes };
                cluster.answer_call(id, answer);
            }
        }
        match (verdict, cluster.answer(at.0, reply)) {
            (HookAnswer::Yes, Some(Answer::Ok)) => cluster.check_running("a=x"),
            (HookAnswer::No(_), Some(Answer::Errors(errors))) => {
                assert_eq!(errors[0].app_tag.as_deref(), Some("quorate:refused"));
                let message = &errors[0].message;
                assert!(message.contains("node-3") && message.contains("p3"), "{message}");
                cluster.check_running("");
                let aborted = |node: &Node| {
                    matches!(node.hooks.last(), Some(HookCall { call: Hook::Abort { .. }, .. }))
                };
                assert!(cluster.nodes.values().all(aborted));
            }
            (_, other) => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_rollback_restores_running_as_it_was_at_a_revision() {
    let mut cluster = Cluster::new(3);
    let at = {
        let id = cluster.follower();
        cluster.open(id)
    };
    for value in ["one", "two", "three"] {
        let edit = cluster.set(Datastore::Running, "a", Some(value));
        cluster.ok(at, edit);
    }
    let reply = cluster.cluster(at, ClusterRequest::Rollback { revision: 1 });
    assert_eq!(cluster.answer(at.0, reply), Some(Answer::Ok));
    cluster.check_running("a=one");
    let history = &cluster.nodes[&1].view.as_ref().unwrap().cluster.history;
    assert_eq!(history[0].comment.as_deref(), Some("rollback to revision 1"));
    assert_eq!((history[0].revision, &*history[0].user), (4, "admin"));
    let reply = cluster.cluster(at, ClusterRequest::Rollback { revision: 99 });
    let Some(Answer::Errors(errors)) = cluster.answer(at.0, reply) else { panic!("no errors") };
    assert_eq!(errors[0].tag, ErrorTag::InvalidValue);
}
