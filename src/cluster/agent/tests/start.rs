//! Starts of a node: with another schema, with initial content, and before there is a cluster.

use super::*;
use crate::agent::event::Entropy;
use crate::replication::state::Authority;
use quorate_model::request::operations::ClusterRequest;

const OTHER: &str =
    r#"module n { namespace "urn:n"; prefix n; container d { leaf x { type string; } } }"#;
/// The nodes of `MODEL` in another order.
const REORDERED: &str = r#"module m { namespace "urn:m"; prefix m; yang-version 1.1;
    container aa { leaf z { type string; } }
    container c {
        leaf twin { type string; }
        leaf b { type int32 { range "0..100"; } must ". != 13"; }
        leaf a { type string; }
    } }"#;
const NARROWED: &str = r#"module m { namespace "urn:m"; prefix m; yang-version 1.1;
    container c {
        leaf a { type string { length "0..2"; } }
        leaf b { type int32; }
        leaf twin { type string; }
    } }"#;
const WITHOUT_A: &str = r#"module m { namespace "urn:m"; prefix m; yang-version 1.1;
    container c { leaf b { type int32; } } }"#;

fn with_content() -> World {
    let mut world = World::new();
    let session = world.open();
    for (leaf, value) in [("a", "one"), ("b", "5"), ("a", "other")] {
        let edit = world.set(Datastore::Running, leaf, Some(value));
        world.ok(session, edit);
    }
    world
}

#[test]
fn the_configuration_survives_a_new_schema_that_it_fits() {
    let mut world = with_content();
    for models in [
        &[("m", MODEL), ("n", OTHER)][..],
        &[("n", OTHER), ("m", MODEL)],
        &[("m", REORDERED)],
        &[("m", MODEL)],
    ] {
        world.restart_with(models);
        assert_eq!(world.fatal, None);
        let mut leafs: Vec<String> = world.running().split(' ').map(str::to_owned).collect();
        leafs.sort();
        assert_eq!(leafs, ["a=other", "b=5"]);
        let session = world.open();
        for value in ["7", "5"] {
            let edit = world.set(Datastore::Running, "b", Some(value));
            world.ok(session, edit);
        }
    }
}

#[test]
fn a_schema_that_the_data_do_not_fit_is_refused_and_the_data_stay() {
    for (models, reason) in
        [(&[("m", NARROWED)][..], "length"), (&[("m", WITHOUT_A)], "a"), (&[("n", OTHER)], "m")]
    {
        let mut world = with_content();
        let log = world.log.entries.len();
        world.restart_with(models);
        let fatal = world.fatal.clone().expect("a reason");
        assert!(fatal.contains(reason) && !fatal.contains('\n'), "{fatal}");
        assert!(
            !world.ready && world.log.entries.len() <= log + 1,
            "more than the no-op entry was logged"
        );
        world.restart_with(&[("m", MODEL)]);
        assert_eq!((world.fatal.clone(), world.running()), (None, "a=other b=5".to_owned()));
    }
}

/// Data are not validated again under the same schema. The stricter schema of this test would
/// reject the data. The node starts nevertheless, because this schema has the id of the earlier
/// one.
#[test]
fn data_are_not_validated_again_under_the_same_schema() {
    let mut world = with_content();
    let stricter = r#"module m { namespace "urn:m"; prefix m; yang-version 1.1;
        container c { leaf a { type string; } leaf b { type int32; must ". > 90"; }
            leaf twin { type string; } } }"#;
    world.restart_with(&[("m", stricter)]);
    assert!(world.fatal.is_some(), "data are validated under another schema");
    let mut world = with_content();
    let same = world.schema.schema_id;
    world.schema = quorate_model::yang::libyang::compile_for_test(&[("m", stricter)]);
    std::sync::Arc::get_mut(&mut world.schema).expect("the only reference").schema_id = same;
    world.restart();
    assert_eq!((world.fatal.clone(), world.ready), (None, true));
}

/// The empty configuration is not valid under such a schema, but a new node must be able to start.
#[test]
fn an_empty_node_starts_with_a_schema_that_has_mandatory_nodes() {
    let mut world = World::new();
    let wants_a = r#"module m { namespace "urn:m"; prefix m;
        container c { leaf a { type string; mandatory true; } leaf b { type int32; } } }"#;
    world.restart_with(&[("m", wants_a)]);
    assert_eq!((world.fatal.clone(), world.ready), (None, true));
    let session = world.open();
    let alone = world.set(Datastore::Running, "b", Some("5"));
    assert_eq!(world.error(session, alone).0, ErrorTag::MissingElement);
    let edit = world.set(Datastore::Running, "a", Some("x"));
    world.ok(session, edit);
    let removed = world.set(Datastore::Running, "a", None);
    assert_eq!(world.error(session, removed).0, ErrorTag::MissingElement);
    assert_eq!(world.running(), "a=x");
}

#[test]
fn a_snapshot_is_decoded_under_another_schema_or_refused() {
    let world = with_content();
    let state = world.agent.snapshot().state;
    let mut bytes = Vec::new();
    let mut keep = |chunk: &[u8]| bytes.extend_from_slice(chunk);
    crate::replication::snapshot::encode(&state, &world.schema, &mut keep).unwrap();
    for (models, fits) in
        [(&[("n", OTHER), ("m", REORDERED)][..], true), (&[("m", WITHOUT_A)], false)]
    {
        let schema = quorate_model::yang::libyang::compile_for_test(models);
        let read = crate::replication::snapshot::decode(&bytes, &schema);
        assert_eq!(read.as_ref().err().map(ToString::to_string).is_none(), fits);
        if let Ok(read) = read {
            let mut leafs: Vec<String> =
                text(&schema, &read.running.shared).split(' ').map(str::to_owned).collect();
            leafs.sort();
            assert_eq!(
                (leafs.join(" "), read.schema_id),
                ("a=other b=5".to_owned(), state.schema_id)
            );
            assert_eq!(
                read.running.shared.digest(&*schema),
                state.running.shared.digest(&*world.schema)
            );
        }
    }
}

fn started_with(initial: &Request, log: RecoveredLog) -> World {
    let Request::EditConfig { edit, .. } = initial else { panic!("no edit") };
    let mut world = World::new();
    // The boot is higher than any boot in the log.
    world.boot = 2 + u64::try_from(log.entries.len()).unwrap();
    world.log = log;
    world.ready = false;
    world.view = None;
    world.agent = new_agent(&world.schema, world.boot, world.log.clone(), Vec::new());
    world.agent.ctx.parameters.initial_config = Some(edit.clone());
    world.agent.start(world.now());
    world.settle();
    world
}

#[test]
#[ignore = "slow"]
fn initial_content_must_be_valid_and_is_used_only_for_an_empty_datastore() {
    let world = World::new();
    let good = world.set(Datastore::Running, "a", Some("first"));
    let bad = world.set(Datastore::Running, "b", Some("13"));
    let started = started_with(&good, RecoveredLog::default());
    assert_eq!((started.ready, started.running()), (true, "a=first".to_owned()));
    let again = started_with(&bad, started.log.clone());
    assert_eq!((again.ready, again.running()), (true, "a=first".to_owned()));
    let refused = started_with(&bad, RecoveredLog::default());
    assert!(!refused.ready);
    assert!(
        refused.fatal.as_ref().is_some_and(|why| why.contains("/m:c/b")),
        "{:?}",
        refused.fatal
    );
    let later = started_with(&good, refused.log.clone());
    assert_eq!((later.ready, later.running()), (true, "a=first".to_owned()));
}

/// Starts a node that listens for members from this log.
fn listening(log: RecoveredLog, boot: u64) -> World {
    let mut world = World::new();
    let initial = world.set(Datastore::Running, "a", Some("first"));
    let Request::EditConfig { edit, .. } = initial else { panic!("no edit") };
    (world.boot, world.log, world.ready, world.view) = (boot, log, false, None);
    world.agent = new_agent(&world.schema, boot, world.log.clone(), Vec::new());
    world.agent.ctx.parameters.has_peer_listener = true;
    world.agent.ctx.parameters.initial_config = Some(edit);
    world.agent.start(world.now());
    world.settle();
    world
}

fn cluster_request(world: &mut World, session: SessionKey, request: ClusterRequest) -> Answer {
    let authority = Some(Authority { certificate: vec![1], key: vec![2] });
    let fresh = Entropy { host_keys: None, random: [7; 16], authority };
    let (message_id, transaction) = ("1".to_owned(), None);
    let event = SessionEvent::Cluster {
        scope: ViewScope::default(),
        session,
        message_id,
        request,
        transaction,
        entropy: fresh,
    };
    let reply = world.send(event);
    world.answers.remove(&reply).expect("an answer")
}

/// The node may be a member that has lost its disk (PROTOCOL M3).
#[test]
fn an_empty_node_that_listens_for_members_serves_nobody_until_cluster_init() {
    let first = listening(RecoveredLog::default(), 1);
    let mut world = listening(first.log.clone(), 2);
    for _ in 0..2 {
        assert!(!world.ready && world.fatal.is_none());
        let session = world.open();
        let edit = world.set(Datastore::Running, "a", Some("x"));
        assert_eq!(world.error(session, edit).0, ErrorTag::ResourceDenied);
        for request in [
            ClusterRequest::Rollback { revision: 0 },
            ClusterRequest::Token { valid_for_s: 600, is_learner: false },
        ] {
            let answer = cluster_request(&mut world, session, request);
            assert!(matches!(answer, Answer::Errors(_)), "{answer:?}");
        }
        world.wait(60_000);
    }
    let session = world.open();
    let init = ClusterRequest::Init { name: "lab".to_owned(), address: String::new() };
    assert_eq!(cluster_request(&mut world, session, init), Answer::Ok);
    assert_eq!((world.ready, world.running()), (true, "a=first".to_owned()));
    // After `cluster-init`, the node serves its clients at each start.
    let again = listening(world.log.clone(), 3);
    assert_eq!((again.ready, again.running()), (true, "a=first".to_owned()));
}

#[test]
fn cluster_init_fails_on_a_node_that_does_not_listen_for_members() {
    let mut world = World::new();
    let session = world.open();
    let init = ClusterRequest::Init { name: "lab".to_owned(), address: "n1:1".to_owned() };
    let Answer::Errors(errors) = cluster_request(&mut world, session, init) else { panic!("ok") };
    assert!(errors[0].message.contains("listen = \"0.0.0.0:8830\""), "{errors:?}");
}
