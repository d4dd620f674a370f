//! All members of a cluster share one candidate (PROTOCOL Q1 to Q4).

mod handover;
mod upgrade;

use super::{lock, unlock};
use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::{no_routes, read_ids, routes};
use crate::support::session::{Session, edit_config};

const DISCARDED: &str = "quorate:candidate-discarded";

fn scope_setting(scope: &str) -> String {
    format!("[datastores]\ncandidate-scope = '{scope}'\n")
}

/// Sends a request that must fail, and returns its app-tag.
#[track_caller]
fn app_tag(session: &mut Session, request: &str) -> String {
    session.request(request).error().app_tag.unwrap_or_default()
}

#[track_caller]
pub(super) fn check_candidate(session: &mut Session, ids: &[u32]) {
    let found = session.read("candidate");
    assert_eq!(found.matches("br:id = ").count(), ids.len(), "{found}");
    assert!(ids.iter().all(|id| found.contains(&format!("br:id = {id:07}"))), "{found}");
}

#[test]
#[ignore = "slow"]
fn an_edit_through_one_member_is_committed_through_another() {
    let mut cluster = Cluster::start(3);
    cluster.session(0).edit("candidate", &routes([1])).ok();
    cluster.session(1).edit("running", &routes([2])).ok();
    cluster.session(1).edit("candidate", &routes([3])).ok();
    let tested = edit_config("candidate", "<test-option>test-only</test-option>", &routes([4]));
    cluster.session(2).ok(&tested);
    // The candidate is in a snapshot of one member, and in the logs of the others.
    crate::backup::back_up(&cluster.nodes[2].agent);
    cluster.nodes.iter_mut().for_each(|node| node.agent.kill());
    cluster.nodes.iter_mut().for_each(|node| node.spawn_with(&[]));
    (0..3).for_each(|node| cluster.ready(node));
    let mut session = cluster.session(2);
    check_candidate(&mut session, &[1, 3]);
    session.ok("<validate><source><candidate/></source></validate>");
    session.ok("<commit/>");
    assert_eq!(read_ids(&mut cluster.session(0)), [1, 2, 3].into());
    check_candidate(&mut cluster.session(1), &[1, 2, 3]);
    cluster.session(1).ok(&lock("candidate"));
}

#[test]
#[ignore = "slow"]
fn the_lock_holds_on_all_members_and_its_end_discards_the_changes() {
    let cluster = Cluster::start(3);
    let (mut owner, mut other) = (cluster.session(1), cluster.session(2));
    owner.edit("candidate", &routes([1])).ok();
    other.request(&lock("candidate")).fails_with("lock-denied");
    other.ok("<discard-changes/>");
    owner.ok(&lock("candidate"));
    owner.edit("candidate", &routes([2])).ok();
    other.request(&lock("candidate")).fails_with("lock-denied");
    for request in [&edit_config("candidate", "", &routes([3])), "<commit/>", "<discard-changes/>"]
    {
        other.request(request).fails_with("in-use");
    }
    other.request(&unlock("candidate")).fails_with("operation-failed");
    check_candidate(&mut other, &[2]);
    drop(owner);
    eventually("the end of the lock", || other.request(&lock("candidate")).is_ok().then_some(()));
    check_candidate(&mut other, &[]);
}

#[test]
#[ignore = "slow"]
fn conflicts_and_confirmed_commits_work_as_on_one_node() {
    let cluster = Cluster::start(3);
    let [mut first, mut second] = [1, 2].map(|node| cluster.session(node));
    // Long enough for a thread of its own.
    first.edit("candidate", &routes(0..5000)).ok();
    second.ok("<commit><confirmed/><persist>p</persist></commit>");
    first.ok("<cancel-commit><persist-id>p</persist-id></cancel-commit>");
    check_candidate(&mut second, &[]);

    first.edit("running", &routes([1])).ok();
    first.edit("candidate", &no_routes()).ok();
    second.edit("running", &routes([2])).ok();
    assert_eq!(second.request("<commit/>").error().app_tag.unwrap(), "quorate:conflict");
    second.ok("<discard-changes/>");

    // A commit that changes nothing still empties the candidate.
    first.edit("candidate", &routes([3])).ok();
    second.edit("running", &routes([3])).ok();
    second.ok("<commit/>");
    first.ok(&lock("candidate"));
    first.edit("candidate", &routes([4])).ok();
    first.ok("<copy-config><target><running/></target><source><candidate/></source></copy-config>");
    assert_eq!(read_ids(&mut second), [1, 2, 3, 4].into());
}

/// PROTOCOL Q4. The random sequences of `sessions` have no snapshots and no long edits.
#[test]
#[ignore = "slow"]
fn an_undone_commit_stays_in_the_candidate_only_for_its_author_across_a_failover() {
    for author_commits in [true, false] {
        let mut cluster = Cluster::start(3);
        let (leader, follower) = (cluster.leader(), cluster.follower());
        let third = 3 - leader - follower;

        let mut author = cluster.session(follower);
        author.edit("candidate", &routes([1])).ok();
        author.ok("<commit><confirmed/></commit>");
        author.edit("candidate", &routes([2])).ok();
        author.ok("<cancel-commit/>");

        // The third member starts from a snapshot with both candidates.
        crate::backup::back_up(&cluster.nodes[third].agent);
        for node in [third, leader] {
            cluster.nodes[node].agent.kill();
            cluster.nodes[node].spawn_with(&[]);
            cluster.ready(node);
        }

        let mut other = cluster.session(third);
        author.edit("candidate", &routes([3])).ok();
        check_candidate(&mut author, &[1, 2, 3]);
        check_candidate(&mut other, &[2, 3]);

        let (session, expected) =
            if author_commits { (&mut author, 1..4) } else { (&mut other, 2..4) };
        session.ok("<commit/>");
        assert_eq!(read_ids(session), expected.collect());
        cluster.await_same_data();
    }
}

#[test]
fn members_share_the_candidate_whatever_their_settings_say() {
    let mut cluster = Cluster::start_with(1, &scope_setting("node"));
    for file in [scope_setting("cluster"), String::new()] {
        cluster.file = file;
        cluster.join(0);
    }

    let [mut first, mut second, mut third] = [0, 1, 2].map(|node| cluster.session(node));
    first.ok(&lock("candidate"));
    second.request(&lock("candidate")).fails_with("lock-denied");
    first.ok(&unlock("candidate"));

    first.edit("candidate", &routes([1])).ok();
    third.ok("<commit/>");
    assert_eq!(read_ids(&mut second), [1].into());
    for node in &cluster.nodes {
        assert!(!node.status_text().1.contains("settings"));
    }
}

#[test]
#[ignore = "slow"]
fn a_cluster_without_a_candidate_admits_no_member_with_one() {
    let mut cluster = Cluster::start_with(2, &(scope_setting("cluster") + "candidate = false\n"));
    let mut session = cluster.session(1);
    assert!(!session.has("urn:ietf:params:netconf:capability:candidate:1.0"));
    session.edit("candidate", &routes([1])).error();
    session.edit("running", &routes([1])).ok();

    cluster.file.clear();
    let node = cluster.spawn_join(0);
    assert!(cluster.nodes[node].agent.await_end().contains("[datastores]"));
}

#[test]
fn a_node_outside_a_cluster_keeps_its_candidate_in_memory() {
    let file = scope_setting("cluster");
    let mut agent = Agent::start_with(Settings { file, ..Settings::default() });
    agent.session().edit("candidate", &routes([1])).ok();
    agent.crash();
    check_candidate(&mut agent.session(), &[]);
}

#[test]
#[ignore = "slow"]
fn errors_and_the_status_name_an_abandoned_edit_and_its_remedy() {
    let mut cluster = Cluster::start(3);
    let mut author = cluster.session(1);
    let editor = format!("session {} of user ", author.id);
    author.edit("running", &routes([3])).ok();
    let invalid = "<routes xmlns='urn:bench:routes'><route><id>0000001</id></route></routes>";
    author.edit("candidate", invalid).ok();
    author.close();

    // One member reads the editor from its snapshot, and the other one from its log.
    crate::backup::back_up(&cluster.nodes[2].agent);
    cluster.nodes.iter_mut().for_each(|node| node.agent.kill());
    cluster.nodes.iter_mut().for_each(|node| node.spawn_with(&[]));
    (0..3).for_each(|node| cluster.ready(node));

    for node in [0, 2] {
        let mut session = cluster.session(node);
        let denial = session.request(&lock("candidate")).fails_with("lock-denied").message;
        session.edit("candidate", &routes([2])).ok();
        let failure = session.request("<commit/>").error().message;

        for text in [denial, failure, cluster.nodes[node].status_text().1] {
            let facts = [&editor, "node-1", " ago", "<discard-changes>"];
            let has = |fact: &&str| text.to_lowercase().contains(fact);
            assert!(facts.iter().all(has), "{text}");
        }
    }

    cluster.nodes[0].cluster_command(&["discard-changes"]);
    assert!(!cluster.nodes[2].status_text().1.contains("candidate"));
    cluster.session(2).ok(&lock("candidate"));
}
