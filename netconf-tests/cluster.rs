//! Clusters of real processes, tested over NETCONF. A change on one member applies to all members,
//! even if any member fails.

mod address;
mod advice;
mod applications;
mod attack;
mod away;
mod bulk;
mod candidate;
mod emptied;
mod events;
mod joining;
mod load;
mod local;
mod models;
mod names;
mod one_device;
mod pages;
pub(crate) mod pair;
mod participants;
mod partition;
mod policies;
mod processors;
mod reads;
mod restarts;
mod restored;
mod roles;
mod seeds;
mod separated;
mod settings;
mod sites;
mod slow_disks;
mod slow_links;
pub(crate) mod takeover;
mod versions;

use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::{read_ids, read_routes, routes};
use crate::support::scenario::{self, WRITE_METHODS};
use crate::support::session::{Session, edit_config};
use crate::support::timer::with_short_timer;
use crate::support::xml::with_prefixes;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

fn lock(target: &str) -> String {
    format!("<lock><target><{target}/></target></lock>")
}

fn unlock(target: &str) -> String {
    format!("<unlock><target><{target}/></target></unlock>")
}

/// Commits these entries with a confirmed commit.
#[track_caller]
fn commit_to_be_confirmed(session: &mut Session, entries: &[u32], parameters: &str) {
    session.edit("candidate", &routes(entries.iter().copied())).ok();
    session.ok(&format!("<commit><confirmed/>{parameters}</commit>"));
}

#[test]
fn every_member_takes_writes_and_all_show_them_after_ok() {
    let cluster = Cluster::start(3);
    let mut sessions: Vec<Session> = (0..3).map(|node| cluster.session(node)).collect();
    let mut expected = BTreeSet::new();
    for (round, writer) in (0..30).zip([0, 1, 2].into_iter().cycle()) {
        let edit = edit_config("running", "", &routes([round]));
        sessions[writer].ok(&edit);
        expected.insert(round);
        for (node, session) in sessions.iter_mut().enumerate() {
            assert_eq!(read_ids(session), expected, "written on {writer}, read on {node}");
        }
    }
    cluster.await_same_data();
}

/// RFC 7950, 8.3.1: the leader knows which nodes the request of another member contains.
#[test]
#[ignore = "slow"]
fn every_member_refuses_requested_nodes_whose_when_is_false() {
    let cluster = Cluster::start(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
    let tuned = |inner: &str| with_prefixes(&format!("<tuned>{inner}</tuned>"));
    let hand = tuned("<by>hand</by><hand><level>9</level></hand>");
    let (by_rule, wrong) = ("<by>rule</by>", "<by>rule</by><hand><level>9</level></hand>");
    for node in [leader, follower] {
        let mut session = cluster.session(node);
        session.ok("<discard-changes/>");
        session.set_running(&hand);
        session.edit("running", &tuned(wrong)).fails_with("unknown-element");
        session.edit("candidate", &tuned(wrong)).fails_with("unknown-element");
        session
            .request(&format!(
                "<copy-config><target><candidate/></target>\
             <source><config>{}</config></source></copy-config>",
                tuned(wrong)
            ))
            .fails_with("unknown-element");
        session.ok("<discard-changes/>");
        session.edit("candidate", &tuned(by_rule)).ok();
        session.ok("<commit/>");
        session.holds("running", &tuned(by_rule));
    }
}

#[test]
#[ignore = "slow"]
fn a_lock_on_one_member_holds_on_all_and_ends_with_its_session() {
    let cluster = Cluster::start(3);
    let mut sessions: Vec<Session> = (0..3).map(|node| cluster.session(node)).collect();
    for owner in 0..3 {
        sessions[owner].ok(&lock("running"));
        let id = sessions[owner].id.to_string();
        for (node, session) in sessions.iter_mut().enumerate() {
            if node == owner {
                continue;
            }
            let denied = session.request(&lock("running")).fails_with("lock-denied");
            assert_eq!(denied.info("session-id").as_ref(), Some(&id), "{}", denied.message);
            session.edit("running", &routes([1])).fails_with("in-use");
            session.request("<commit/>").fails_with("in-use");
        }
        sessions[owner].edit("running", &routes([owner as u32])).ok();
        sessions[owner].ok(&unlock("running"));
    }
    sessions[1].ok(&lock("running"));
    drop(sessions.remove(1));
    eventually("the lock ends with its session", || {
        sessions[0].request(&lock("running")).is_ok().then_some(())
    });
}

#[test]
fn a_lock_ends_when_its_member_crashes() {
    let mut cluster = Cluster::start(3);
    let mut owner = cluster.session(1);
    owner.ok(&lock("running"));
    let mut other = cluster.session(2);
    other.request(&lock("running")).fails_with("lock-denied");
    cluster.nodes[1].agent.crash();
    other.ok(&lock("running"));
}

#[test]
#[ignore = "slow"]
fn a_session_is_killed_from_another_member() {
    let cluster = Cluster::start(3);
    for (victim, killer) in [(0, 1), (1, 0), (1, 2)] {
        let mut victim = cluster.session(victim);
        victim.ok(&lock("running"));
        let mut killer = cluster.session(killer);
        let kill = |id| format!("<kill-session><session-id>{id}</session-id></kill-session>");
        killer.ok(&kill(victim.id));
        victim.wire.closes();
        killer.ok(&lock("running"));
        killer.ok(&unlock("running"));
        // RFC 6241, 7.9: these sessions have ended, were never opened, cannot exist, or are the
        // session of the request.
        for id in [victim.id, victim.id + 1, u32::MAX, killer.id] {
            killer.request(&kill(id)).fails_with("invalid-value");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_session_of_a_member_that_does_not_answer_can_be_killed() {
    let cluster = Cluster::start(3);
    let (leader, silent) = (cluster.leader(), cluster.follower());
    let mut victim = cluster.session(silent);
    victim.ok(&lock("running"));
    let mut killer = cluster.session(leader);
    cluster.nodes[silent].pause();
    let kill = format!("<kill-session><session-id>{}</session-id></kill-session>", victim.id);
    killer.ok(&kill);
    killer.ok(&lock("running"));
    cluster.nodes[silent].resume();
    victim.wire.closes();
    killer.request(&kill).fails_with("invalid-value");
}

#[test]
#[ignore = "slow"]
fn session_ids_are_unique_in_the_cluster() {
    let mut cluster = Cluster::start(3);
    let mut seen = BTreeSet::new();
    let mut open = |cluster: &Cluster| {
        for node in (0..3).cycle().take(30) {
            let id = cluster.session(node).id;
            assert!(seen.insert(id), "the session-id {id} is used twice");
        }
    };
    open(&cluster);
    for node in 0..3 {
        cluster.nodes[node].agent.crash();
        open(&cluster);
    }
}

const PERSIST: &str = "<persist>IQ,d4668</persist>";
const CONFIRM: &str = "<commit><persist-id>IQ,d4668</persist-id></commit>";

#[test]
fn a_confirmed_commit_is_confirmed_on_another_member() {
    let cluster = Cluster::start(3);
    let (mut one, mut other) = (cluster.session(1), cluster.session(2));
    commit_to_be_confirmed(&mut one, &[1], PERSIST);
    assert_eq!(
        read_ids(&mut other),
        BTreeSet::from([1]),
        "the commit applies before it is confirmed"
    );
    other.edit("running", &routes([2])).fails_with("in-use");
    other.request("<commit><persist-id>other</persist-id></commit>").fails_with("invalid-value");
    one.close();
    other.ok(CONFIRM);
    for node in 0..3 {
        assert_eq!(read_ids(&mut cluster.session(node)), BTreeSet::from([1]));
    }
    // Another member can also cancel it (RFC 6241, 8.4.4.1).
    let mut one = cluster.session(1);
    commit_to_be_confirmed(&mut one, &[2], PERSIST);
    other.ok("<cancel-commit><persist-id>IQ,d4668</persist-id></cancel-commit>");
    for node in 0..3 {
        assert_eq!(read_ids(&mut cluster.session(node)), BTreeSet::from([1]));
    }
}

#[test]
fn a_commit_that_nobody_confirms_is_rolled_back_on_all_members() {
    let cluster = Cluster::start(3);
    let mut sessions: Vec<Session> = (0..3).map(|node| cluster.session(node)).collect();
    sessions[0].edit("running", &routes([7])).ok();
    sessions[1].edit("candidate", &routes([1])).ok();
    let start = Instant::now();
    let timeout = format!("<confirm-timeout>1</confirm-timeout>{PERSIST}");
    sessions[1].ok(&format!("<commit><confirmed/>{timeout}</commit>"));
    for session in &mut sessions {
        eventually("the rollback", || (read_ids(session) == BTreeSet::from([7])).then_some(()));
    }
    assert!(start.elapsed().as_secs_f64() >= 1.0, "the rollback must not be too early");
    sessions[2].request(CONFIRM).fails_with("invalid-value");
    // Without persist, the commit is rolled back at the end of its session.
    commit_to_be_confirmed(&mut sessions[1], &[2], "");
    assert_eq!(read_ids(&mut sessions[2]), BTreeSet::from([2, 7]));
    drop(sessions.remove(1));
    for session in &mut sessions {
        eventually("the rollback", || (read_ids(session) == BTreeSet::from([7])).then_some(()));
    }
}

/// With persist, the commit is independent of the member on which it was made (RFC 6241, 8.4.1).
/// Without persist, it ends with this member.
#[test]
#[ignore = "slow"]
fn a_confirmed_commit_survives_its_member_only_with_persist() {
    for (parameters, survives) in [(PERSIST, true), ("", false)] {
        let mut cluster = Cluster::start(3);
        let origin = cluster.follower();
        let mut session = cluster.session(origin);
        commit_to_be_confirmed(&mut session, &[1], parameters);
        cluster.nodes[origin].agent.kill();
        let other = cluster.follower();
        let mut session = cluster.session(other);
        match survives {
            true => {
                assert_eq!(read_ids(&mut session), BTreeSet::from([1]));
                session.ok(CONFIRM);
                assert_eq!(read_ids(&mut session), BTreeSet::from([1]));
            }
            // The member reports the end of the session when it is running again.
            false => {
                cluster.nodes[origin].agent.run();
                eventually("the rollback", || read_ids(&mut session).is_empty().then_some(()));
            }
        }
    }
}

#[test]
fn a_confirmed_commit_survives_the_leader() {
    with_short_timer(3, |timer| {
        let mut cluster = Cluster::start(3);
        let (leader, origin) = (cluster.leader(), cluster.follower());
        let mut session = cluster.session(origin);
        let timeout = format!("<confirm-timeout>{}</confirm-timeout>{PERSIST}", timer.seconds);
        timer.before_end(|| {
            commit_to_be_confirmed(&mut session, &[1], &timeout);
            cluster.nodes[leader].agent.kill();
            cluster.leader();
            session.ok(CONFIRM);
        })?;

        assert_eq!(read_ids(&mut session), BTreeSet::from([1]));
        cluster.nodes[leader].agent.run();
        // The same again, but without a confirmation.
        let leader = cluster.leader();
        commit_to_be_confirmed(&mut session, &[2], &timeout);
        if leader == origin {
            cluster.nodes[leader].agent.kill();
            session = cluster.session(cluster.follower());
        } else {
            cluster.nodes[leader].agent.kill();
        }
        eventually("the rollback by the next leader", || {
            (read_ids(&mut session) == BTreeSet::from([1])).then_some(())
        });
        cluster.nodes[leader].agent.run();
        assert_eq!(read_ids(&mut cluster.session(leader)), BTreeSet::from([1]));
        cluster.await_same_data();
        Some(())
    });
}

#[test]
fn a_stopped_cluster_has_all_data_after_its_start() {
    let mut cluster = Cluster::start(3);
    cluster.session(0).edit("running", &routes(0..50)).ok();
    cluster.session(1).edit("running", &routes(50..99)).ok();
    let digest = cluster.await_same_data();
    // First all members are killed. Then they are stopped one after the other.
    for round in 0..2 {
        for node in &mut cluster.nodes {
            match round {
                0 => node.agent.kill(),
                _ => assert!(node.agent.terminate().success(), "{}", node.agent.log()),
            }
        }
        for node in &mut cluster.nodes {
            node.spawn_with(&[]);
        }
        for node in 0..3 {
            cluster.ready(node);
        }
        assert_eq!(cluster.await_same_data(), digest);
        for node in 0..3 {
            assert_eq!(read_ids(&mut cluster.session(node)), (0..99).collect());
        }
        cluster.session(2).edit("running", &routes([98])).ok();
    }
}

/// Returns whether a log warns about the loss of a member.
fn warns_of_a_loss(log: &str) -> bool {
    let of_loss =
        |line: &str| line.contains("connection lost") || line.contains("Connection refused");
    log.lines().any(|line| line.contains(" WARN ") && of_loss(line))
}

#[test]
#[ignore = "slow"]
fn only_an_unplanned_end_of_a_member_causes_a_warning() {
    let mut cluster = Cluster::start(3);
    cluster.leader();
    for planned in [true, false] {
        let (stays, ends) = (cluster.leader(), cluster.follower());
        let before = cluster.nodes[stays].agent.log().len();
        match planned {
            true => assert!(cluster.nodes[ends].agent.terminate().success()),
            false => cluster.nodes[ends].agent.kill(),
        }
        let log = || cluster.nodes[stays].agent.log()[before..].to_owned();
        // This line means that the member has tried to connect again.
        let log = eventually("a refused connection", || {
            Some(log()).filter(|log| log.contains("Connection refused"))
        });
        assert_eq!(warns_of_a_loss(&log), !planned, "{log}");
        cluster.nodes[ends].agent.run();
    }
}

/// This measurement affects who is the leader (PROTOCOL L10).
#[test]
#[ignore = "slow"]
fn a_member_without_processor_time_notices_it() {
    let cluster = Cluster::start(2);
    let slow = &cluster.nodes[cluster.follower()];
    eventually("the warning", || {
        slow.pause();
        std::thread::sleep(Duration::from_millis(300));
        slow.resume();
        std::thread::sleep(Duration::from_millis(3));
        slow.agent.log().contains("its thread gets too little processor time").then_some(())
    });
    eventually("the end of the warning", || {
        slow.agent.log().contains("fast enough to lead again").then_some(())
    });
}

#[test]
fn leadership_is_transferred() {
    let cluster = Cluster::start(3);
    for to in [1, 2, 0] {
        let name = cluster.nodes[to].name.clone();
        cluster.nodes[1].cluster_command(&["transfer-leadership", "--to", &name]);
        assert_eq!(cluster.leader(), to);
        cluster.session(1).edit("running", &routes([to as u32])).ok();
    }
    assert_eq!(read_ids(&mut cluster.session(0)), (0..3).collect());
}

#[test]
#[ignore = "slow"]
fn a_minority_refuses_reads_and_writes_and_shows_its_status() {
    let mut cluster = Cluster::start(3);
    let mut session = cluster.session(0);
    session.edit("running", &routes([1])).ok();
    cluster.nodes[1].agent.kill();
    cluster.nodes[2].agent.kill();
    eventually("the member notices that it has no leader", || {
        cluster.nodes[0].status()["leader"].is_null().then_some(())
    });
    let read = session.request(&read_routes()).fails_with("resource-denied");
    assert_eq!(read.app_tag.as_deref(), Some("quorate:no-quorum"), "{}", read.message);
    let mut other = cluster.session(0);
    let write = session.send(&edit_config("running", "", &routes([2])));
    let locked = other.send(&lock("running"));
    for denied in [session.reply_to(&write), other.reply_to(&locked)] {
        let denied = denied.fails_with("resource-denied");
        assert_eq!(denied.app_tag.as_deref(), Some("quorate:no-leader"), "{}", denied.message);
    }
    let status = cluster.nodes[0].status();
    assert_eq!(status["phase"], "stale");
    let (exit_status, page) = cluster.nodes[0].status_text();
    assert!(page.contains("It has contact with 1 of 3 voters"), "{page}");
    assert_eq!(exit_status, 5, "{page}");
    // With one more member, the cluster continues. The refused changes had no effect.
    cluster.nodes[1].agent.run();
    cluster.leader();
    session.edit("running", &routes([3])).ok();
    assert_eq!(read_ids(&mut session), BTreeSet::from([1, 3]));
}

#[test]
#[ignore = "slow"]
fn missing_members_at_an_ok_are_reported() {
    let cluster = Cluster::start(3);
    let (leader, silent) = (cluster.leader(), cluster.follower());
    cluster.nodes[leader].cluster_command(&["policy", "fully-synchronous"]);
    let origin = (0..3).find(|&node| node != leader && node != silent).expect("a third");
    let mut session = cluster.session(origin);
    // On a busy machine, the change can be so late that the silent member has lost its read lease.
    let mut numbers = 1..;
    let status = eventually("an ok without the silent member", || {
        cluster.nodes[silent].pause();
        session.edit("running", &routes([numbers.next()?])).ok();
        let status = cluster.nodes[origin].status();
        let is_degraded = status["ack-degraded"]["count"] != 0;
        if !is_degraded {
            cluster.nodes[silent].resume();
        }
        is_degraded.then_some(status)
    });
    let name = &cluster.nodes[silent].name;
    assert_eq!(status["ack-degraded"]["count"], 1);
    assert_eq!(status["ack-degraded"]["missing"], serde_json::json!([name]));
    let log = cluster.nodes[origin].agent.log();
    let reported =
        |line: &&str| line.contains("not all members have applied it") && line.contains(name);
    assert!(log.lines().any(|line| reported(&line)), "{log}");
    cluster.nodes[silent].resume();
    eventually("the silent member has caught up", || {
        cluster.nodes[silent].status()["revision"].eq(&status["revision"]).then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn the_reference_scenario_works_with_every_write_method() {
    for (size, method) in
        [10, 100].into_iter().flat_map(|size| WRITE_METHODS.map(|method| (size, method)))
    {
        let mut steps = Vec::new();
        let succeeded = scenario::run(size, method, &mut |step| steps.push(step.to_string()));
        assert!(succeeded, "{size} entries, {}:\n{}", method.name(), steps.join("\n"));
    }
}
