//! Members whose disks take long to flush.

use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh};
use crate::support::cluster::Cluster;
use crate::support::routes::{ids, read_routes, routes};
use crate::support::ssh::Client;
use crate::support::xml::BASE;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// Returns a command that runs an agent, and delays each of its flushes.
fn slow_flushes(ms: u32) -> Vec<String> {
    let strace = "strace -Dfqq --seccomp-bpf -o /dev/null -e trace=fdatasync -e";
    let delay = format!("inject=fdatasync:delay_exit={ms}ms");
    strace.split(' ').map(str::to_owned).chain([delay]).collect()
}

#[test]
fn writes_through_all_members_outlast_a_crash_of_all() {
    let settings = Settings { runner: slow_flushes(10), ..Settings::default() };
    let mut cluster = Cluster::start_like(3, &settings);
    std::thread::scope(|threads| {
        for (client, node) in (0..6).zip(cluster.nodes.iter().cycle()) {
            let mut session = node.agent.session();
            threads.spawn(move || {
                for number in client * 20..(client + 1) * 20 {
                    session.edit("running", &routes([number])).ok();
                }
            });
        }
    });

    cluster.nodes.iter_mut().for_each(|node| node.agent.kill());
    cluster.nodes.iter_mut().for_each(|node| node.agent.spawn());
    (0..3).for_each(|node| cluster.ready(node));
    cluster.await_same_data();
    assert_eq!(ids(&cluster.session(0).request(&read_routes())), BTreeSet::from_iter(0..120));
}

/// The slow member has no session, so the ok does not wait for its disk.
#[test]
fn logins_and_reads_at_a_slow_member_see_what_was_answered_with_ok() {
    let settings = Settings {
        modules: Some(vec!["ietf-system".to_owned()]),
        arguments: vec!["--feature".to_owned(), "ietf-system:*".to_owned()],
        ssh: Ssh::On,
        ..Settings::default()
    };
    let mut cluster = Cluster::start_like(2, &settings);
    let slow = cluster.add_like(&Settings { runner: slow_flushes(60), ..settings });
    cluster.start_node(slow);

    let mut writer = cluster.session(cluster.leader());
    let mut edit = |operation: &str, name: &str| {
        let system = format!(
            "<system xmlns='urn:ietf:params:xml:ns:yang:ietf-system' xmlns:nc='{BASE}'>\
             <authentication><user nc:operation='{operation}'><name>{name}</name>\
             <password>{PASSWORD_HASH}</password></user></authentication></system>"
        );
        writer.edit("running", &system).ok();
    };

    let agent: &Agent = &cluster.nodes[slow].agent;
    for round in 0..3 {
        let name = format!("user-{round}");
        // A new address has no delay from earlier failures.
        let connect = || Client::connect(agent.ssh_port(), Ipv4Addr::new(127, 0, 2, 1 + round));
        let (mut first, mut second) = (connect(), connect());

        edit("create", &name);
        assert!(first.password(&name, PASSWORD));
        edit("delete", &name);
        assert!(!second.password(&name, PASSWORD));

        edit("create", &name);
        assert!(format!("{:?}", agent.session().read("running")).contains(&name));
    }
}
