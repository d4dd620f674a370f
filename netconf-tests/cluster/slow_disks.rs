//! Members whose disks take long to flush.

use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh};
use crate::support::cluster::Cluster;
use crate::support::routes::{ids, read_routes, routes};
use crate::support::session::Session;
use crate::support::ssh::Client;
use crate::support::xml::BASE;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// The number of the member that `with_slow_member` makes slow.
const SLOW: usize = 2;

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

/// Starts two members, and a third one with a slow disk and no session. Returns them with a session
/// on the leader.
fn with_slow_member(flush_ms: u32) -> (Cluster, Session) {
    let settings = Settings {
        modules: Some(vec!["ietf-system".to_owned(), "bench-routes".to_owned()]),
        arguments: vec!["--feature".to_owned(), "ietf-system:*".to_owned()],
        ssh: Ssh::On,
        ..Settings::default()
    };
    let mut cluster = Cluster::start_like(2, &settings);
    let slow = cluster.add_like(&Settings { runner: slow_flushes(flush_ms), ..settings });
    cluster.start_node(slow);

    let writer = cluster.session(cluster.leader());
    (cluster, writer)
}

/// Creates or deletes a user.
fn edit_user(writer: &mut Session, operation: &str, name: &str) {
    let system = format!(
        "<system xmlns='urn:ietf:params:xml:ns:yang:ietf-system' xmlns:nc='{BASE}'>\
         <authentication><user nc:operation='{operation}'><name>{name}</name>\
         <password>{PASSWORD_HASH}</password></user></authentication></system>"
    );
    writer.edit("running", &system).ok();
}

/// Connects from an address that has no delay from earlier failures.
fn connect(agent: &Agent, address: u8) -> Client {
    Client::connect(agent.ssh_port(), Ipv4Addr::new(127, 0, 2, address))
}

/// The ok does not wait for the slow disk.
#[test]
fn a_new_session_at_a_slow_member_sees_what_was_answered_with_ok() {
    let (cluster, mut writer) = with_slow_member(60);
    for number in 0..3 {
        writer.edit("running", &routes([number])).ok();
        let found = ids(&cluster.session(SLOW).request(&read_routes()));
        assert_eq!(found, BTreeSet::from_iter(0..=number));
    }
}

#[test]
fn a_deleted_user_stays_out_although_the_majority_is_lost_after_the_ok() {
    let (mut cluster, mut writer) = with_slow_member(10);
    edit_user(&mut writer, "create", "ann");
    assert!(connect(&cluster.nodes[SLOW].agent, 1).password("ann", PASSWORD));

    edit_user(&mut writer, "delete", "ann");
    cluster.nodes[..SLOW].iter_mut().for_each(|node| node.agent.kill());
    assert!(!connect(&cluster.nodes[SLOW].agent, 2).password("ann", PASSWORD));
}

/// The lease of the slow member ends, and the ok comes without it.
#[test]
fn a_login_waits_for_a_disk_that_hangs() {
    let (cluster, mut writer) = with_slow_member(400);
    let mut client = connect(&cluster.nodes[SLOW].agent, 3);

    edit_user(&mut writer, "create", "ann");
    assert!(client.password("ann", PASSWORD));
}
