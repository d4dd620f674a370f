//! The guarantees of each policy, and the effect of a missing member.

use crate::support::alarms::await_alarm;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use crate::support::timer::with_short_timer;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

#[test]
#[ignore = "slow"]
fn fully_synchronous_needs_all_members() {
    let mut cluster = Cluster::start(3);
    cluster.nodes[0].cluster_command(&["policy", "fully-synchronous"]);
    let gone = cluster.follower();
    for writer in 0..3 {
        cluster.session(writer).edit("running", &routes([writer as u32])).ok();
        for node in 0..3 {
            assert_eq!(read_ids(&mut cluster.session(node)).len(), writer + 1, "on {node}");
        }
    }
    let name = cluster.nodes[gone].name.clone();
    cluster.nodes[gone].agent.kill();
    // A change that the leader has proposed before it notices the loss is committed.
    await_alarm(&cluster.nodes[cluster.leader()].agent, "policy-needs-member", "critical *\n*\n*");
    for node in cluster.running() {
        let mut session = cluster.session(node);
        session.edit("candidate", &routes([7])).ok();
        let refused = session.request("<commit/>").fails_with("resource-denied");
        assert_eq!(refused.app_tag.as_deref(), Some("quorate:member-unreachable"));
        assert!(refused.message.contains(&name), "{}", refused.message);
        session.ok("<discard-changes/>");
        assert_eq!(read_ids(&mut session), BTreeSet::from([0, 1, 2]));
    }
    cluster.nodes[gone].agent.run();
    let mut session = cluster.session(gone);
    eventually("changes are accepted again", || {
        session.edit("running", &routes([7])).is_ok().then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn the_locks_of_a_lost_member_are_released_after_the_session_lease() {
    with_short_timer(1, |timer| {
        let file = format!("[cluster]\nsession-lease-s = {}\n", timer.seconds);
        let mut cluster = Cluster::start_with(3, &file);
        let lock = "<lock><target><running/></target></lock>";
        for killed in [true, false] {
            let (leader, lost) = (cluster.leader(), cluster.follower());
            let mut holder = cluster.session(lost);
            let mut idle = cluster.session(lost);
            let mut other = cluster.session(leader);

            // The lease begins at the last contact, which is the request for the lock or later.
            let since = Instant::now();
            timer.before_end(|| {
                holder.ok(lock);
                if killed {
                    cluster.nodes[lost].agent.kill();
                } else {
                    cluster.nodes[lost].pause();
                }
                let denied = other.request(lock).fails_with("lock-denied");
                assert_eq!(denied.info("session-id"), Some(holder.id.to_string()));
            })?;

            eventually("the lock is released", || other.request(lock).is_ok().then_some(()));
            let took = since.elapsed();
            assert!(took >= timer.duration() - Duration::from_millis(100), "{took:?}");
            other.ok("<unlock><target><running/></target></unlock>");
            if killed {
                cluster.nodes[lost].agent.run();
            } else {
                cluster.nodes[lost].resume();
                holder.wire.closes();
                // This session had no locks, so it is still open.
                eventually("the member serves clients again", || {
                    idle.edit("running", &routes([1])).is_ok().then_some(())
                });
            }
        }
        Some(())
    });
}
