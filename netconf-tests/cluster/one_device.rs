//! For a manager, the members are one device: they share a candidate and host keys (PROTOCOL Q1 to Q3, H1).

use super::{lock, unlock};
use crate::support::agent::{Agent, Settings, Ssh};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::needs;
use crate::support::routes::{no_routes, read_ids, routes};
use crate::support::session::{Session, edit_config};
use std::collections::BTreeSet;

const SHARED: &str = "[datastores]\ncandidate-scope = 'cluster'\n";

#[track_caller]
fn check_candidate(session: &mut Session, ids: &[u32]) {
    let found = session.read("candidate");
    assert_eq!(found.matches("br:id = ").count(), ids.len(), "{found}");
    assert!(ids.iter().all(|id| found.contains(&format!("br:id = {id:07}"))), "{found}");
}

#[test]
#[ignore = "slow"]
fn an_edit_through_one_member_is_committed_through_another() {
    let mut cluster = Cluster::start_with(3, SHARED);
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
    let cluster = Cluster::start_with(3, SHARED);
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
    let cluster = Cluster::start_with(3, SHARED);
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
        let mut cluster = Cluster::start_with(3, SHARED);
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

/// Returns the keys that OpenSSH sees.
fn scan(agent: &Agent) -> BTreeSet<String> {
    let output = needs::command("ssh-keyscan")
        .args(["-p", &agent.ssh_port().to_string(), "127.0.0.1"])
        .output()
        .unwrap();
    let lines = String::from_utf8(output.stdout).unwrap();
    lines
        .lines()
        .filter(|it| !it.starts_with('#'))
        .map(|it| it.split_once(' ').unwrap().1.to_owned())
        .collect()
}

#[test]
#[ignore = "slow"]
fn members_share_host_keys_also_after_their_replacement_and_a_restore() {
    let settings = Settings { ssh: Ssh::On, file: SHARED.to_owned(), ..Settings::default() };
    let cluster = Cluster::start_like(2, &settings);
    let check = |node: usize, flags: &[&str]| {
        let printed = cluster.nodes[node].cluster_command(&[&["host-keys"], flags].concat());
        let keys = BTreeSet::from_iter(printed.lines().map(str::to_owned));
        eventually("the same keys", || {
            cluster.nodes.iter().all(|it| scan(&it.agent) == keys).then_some(())
        });
        assert_eq!(keys.len(), 2);
        keys
    };
    assert!(cluster.nodes[1].refused_command(&["host-keys", "--share"]).contains("add --yes"));
    let keys = [check(1, &[]), check(1, &["--share", "--yes"]), check(0, &["--replace"])];
    assert!(
        keys[0].is_disjoint(&keys[1])
            && keys[2].is_disjoint(&keys[0])
            && keys[2].is_disjoint(&keys[1])
    );
    cluster.session(0).edit("running", &routes([1])).ok();
    assert!(!cluster.session(0).request("<get/>").raw.contains("PRIVATE"));

    cluster.session(1).edit("candidate", &routes([2])).ok();
    let (file, _) = crate::backup::back_up(&cluster.nodes[1].agent);
    let mut restored = Agent::stopped(settings)
        .with_arguments(&["--peer", &crate::support::cluster::free_address()]);
    assert!(restored.restore(&file, &[]).status.success());
    restored.run();
    assert_eq!(scan(&restored), keys[2]);
    check_candidate(&mut restored.session(), &[1]);
}

#[test]
#[ignore = "slow"]
fn a_member_with_the_setting_keeps_its_own_host_keys() {
    let file = "[ssh]\nhost-keys = ['own_key']\n".to_owned();
    let cluster = Cluster::start_like(2, &Settings { ssh: Ssh::On, file, ..Settings::default() });
    assert!(scan(&cluster.nodes[0].agent).is_disjoint(&scan(&cluster.nodes[1].agent)));
}
