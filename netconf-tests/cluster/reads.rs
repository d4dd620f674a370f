//! Linearizable reads, with the attribute `consistency` or the setting `reads`.

use super::load::StopAtEnd;
use crate::support::cluster::Cluster;
use crate::support::network::Network;
use crate::support::reply::Reply;
use crate::support::routes::{ids, read_routes, routes};
use crate::support::session::{Session, edit_config};
use crate::support::{eventually, is_long_run};
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// Reads all entries with this value of the attribute.
#[track_caller]
fn read(session: &mut Session, consistency: &str) -> Reply {
    let id = send_read(session, consistency);
    session.reply_to(&id)
}

#[track_caller]
fn send_read(session: &mut Session, consistency: &str) -> String {
    let attribute = format!("xmlns:q=\"urn:quorate:cluster\" q:consistency=\"{consistency}\"");
    session.send_with(&attribute, &read_routes())
}

#[test]
#[ignore = "slow"]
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
#[ignore = "slow"]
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

/// The number of entries in the largest reply so far, and the entries that have got an ok.
#[derive(Default)]
struct Shown {
    most: AtomicUsize,
    acknowledged: Mutex<BTreeSet<u32>>,
    reads: AtomicUsize,
}

/// Writes and reads in turns until the connection ends. Entries are only added, so fewer are older data.
fn write_and_read(
    session: &mut Session,
    shown: &Shown,
    entries: &mut impl Iterator<Item = u32>,
) -> Option<()> {
    for id in entries {
        if session.try_request(&edit_config("running", "", &routes([id])))?.is_ok() {
            shown.acknowledged.lock().unwrap().insert(id);
        }

        for consistency in ["leased", "linearizable"] {
            let acknowledged = shown.acknowledged.lock().unwrap().clone();
            let earlier = shown.most.load(Ordering::SeqCst);
            send_read(session, consistency);
            let reply = Reply::parse(session.read_message_unless_closed()?);
            if reply.element.find("data").is_none() {
                continue;
            }

            let found = ids(&reply);
            let missing = Vec::from_iter(acknowledged.difference(&found));
            assert!(missing.is_empty(), "a {consistency} read lacks {missing:?}");
            let has_gone_back = consistency == "linearizable" && found.len() < earlier;
            assert!(!has_gone_back, "{} entries after {earlier}", found.len());
            shown.most.fetch_max(found.len(), Ordering::SeqCst);
            shown.reads.fetch_add(1, Ordering::SeqCst);
        }
    }
    Some(())
}

/// Every member has a client, so the followers commit before the leader does.
#[test]
#[ignore = "slow, needs namespaces"]
fn no_read_goes_back_while_links_are_cut_and_leaders_die() {
    let network = Network::new(3);
    let mut cluster = network.cluster();
    let sockets = Vec::from_iter(cluster.nodes.iter().map(|node| node.agent.socket()));
    let (shown, stop) = (&Shown::default(), &AtomicBool::new(false));
    let await_reads = || {
        let enough = shown.reads.load(Ordering::SeqCst) + 40;
        eventually("more reads", || (shown.reads.load(Ordering::SeqCst) > enough).then_some(()));
    };

    std::thread::scope(|scope| {
        for (socket, first) in sockets.iter().zip(0..) {
            scope.spawn(move || {
                let mut entries = (first..).step_by(3).take_while(|_| !stop.load(Ordering::SeqCst));
                while !stop.load(Ordering::SeqCst) {
                    let mut session = eventually("a session", || Session::try_unix(socket));
                    write_and_read(&mut session, shown, &mut entries);
                }
            });
        }

        let _stop = StopAtEnd(stop);
        for _ in 0..if is_long_run() { 8 } else { 1 } {
            await_reads();
            let leader = cluster.leader();
            network.cut((leader + 1) % 3, leader);
            await_reads();
            network.isolate(&[leader]);
            await_reads();
            network.heal();

            let leader = cluster.leader();
            cluster.nodes[leader].agent.kill();
            await_reads();
            cluster.nodes[leader].agent.run();
        }
        await_reads();
    });
    cluster.await_same_data();
}
