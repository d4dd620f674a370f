//! Members with slow connections.

use crate::support::cluster::Cluster;
use crate::support::routes::{ids, read_routes, routes};
use crate::support::session::Session;
use crate::support::slow_link::Link;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const READS: usize = 15;

/// Read leases are too short for long delays, so followers ask the leader for a read index instead.
#[test]
#[ignore = "slow"]
fn followers_answer_reads_with_every_delay_to_the_leader() {
    let link = Link::default();
    let cluster = Cluster::start_behind(&[(); 3].map(|()| link.clone()), "");
    let mut sessions: Vec<Session> = (0..3).map(|node| cluster.session(node)).collect();
    let mut expected = BTreeSet::new();
    for round_trip_ms in [0, 60, 100, 200] {
        link.delay(round_trip_ms / 2);
        let leader = cluster.leader();
        let id = round_trip_ms as u32;
        sessions[leader].edit("running", &routes([id])).ok();
        expected.insert(id);
        let mut took: Vec<Duration> = Vec::new();
        for read in 0..READS {
            let follower = (leader + 1 + read % 2) % 3;
            let asked = Instant::now();
            let reply = sessions[follower].request(&read_routes());
            took.push(asked.elapsed());
            assert_eq!(ids(&reply), expected, "{round_trip_ms} ms, read {read}");
        }
        took.sort_unstable();
        eprintln!("round trip {round_trip_ms} ms: median of a read {:?}", took[READS / 2]);
    }
}
