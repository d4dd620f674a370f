//! For a manager, the members are one device: they share their host keys (PROTOCOL H1).

use super::candidate::check_candidate;
use crate::support::agent::{Agent, Settings, Ssh};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::needs;
use crate::support::routes::routes;
use std::collections::BTreeSet;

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
    let settings = Settings { ssh: Ssh::On, ..Settings::default() };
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
