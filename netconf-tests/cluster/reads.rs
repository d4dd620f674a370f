//! Linearizable reads, with the attribute `consistency` or the setting `reads`.

use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::reply::Reply;
use crate::support::routes::{ids, read_routes, routes};
use crate::support::session::Session;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Reads all entries with this value of the attribute.
#[track_caller]
fn read(session: &mut Session, consistency: &str) -> Reply {
    let attribute = format!("xmlns:q=\"urn:quorate:cluster\" q:consistency=\"{consistency}\"");
    let id = session.send_with(&attribute, &read_routes());
    session.reply_to(&id)
}

#[test]
fn a_linearizable_read_contains_all_acknowledged_changes() {
    let cluster = Cluster::start(3);
    cluster.nodes[0].cluster_command(&["policy", "majority"]);
    let mut sessions: Vec<Session> = (0..3).map(|node| cluster.session(node)).collect();
    let mut expected = BTreeSet::new();
    for round in 0..60 {
        let (writer, reader) = (round % 3, (round + 1 + round % 2) % 3);
        sessions[writer].edit("running", &routes([round as u32])).ok();
        expected.insert(round as u32);
        let found = ids(&read(&mut sessions[reader], "linearizable"));
        assert_eq!(found, expected, "written on {writer}, read on {reader}");
    }
}

#[test]
fn a_minority_refuses_linearizable_reads() {
    let file = "[cluster]\nreads = \"linearizable\"\nminority-reads = \"allow\"\n";
    let mut cluster = Cluster::start_with(3, file);
    let mut session = cluster.session(0);
    session.edit("running", &routes([1])).ok();
    assert_eq!(ids(&session.request(&read_routes())), BTreeSet::from([1]));
    cluster.nodes[1].agent.kill();
    cluster.nodes[2].agent.kill();
    eventually("the member notices that it has no leader", || {
        cluster.nodes[0].status()["leader"].is_null().then_some(())
    });
    eventually("a refusal without a long wait", || {
        let asked = Instant::now();
        let refused = session.request(&read_routes()).fails_with("resource-denied");
        assert_eq!(refused.app_tag.as_deref(), Some("quorate:no-quorum"), "{}", refused.message);
        (asked.elapsed() < Duration::from_secs(5)).then_some(())
    });
    assert_eq!(
        ids(&read(&mut session, "leased")),
        BTreeSet::from([1]),
        "minority-reads allows leased reads"
    );
    cluster.nodes[1].agent.run();
    eventually("the member has contact with a majority", || {
        session.request(&read_routes()).element.find("data").is_some().then_some(())
    });
}
