//! Members whose disks take long to flush.

use crate::support::agent::{Agent, PASSWORD, PASSWORD_HASH, Settings, Ssh};
use crate::support::cluster::Cluster;
use crate::support::http;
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
#[ignore = "slow"]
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
    with_runner_for_last(slow_flushes(flush_ms))
}

fn with_runner_for_last(runner: Vec<String>) -> (Cluster, Session) {
    let settings = Settings {
        modules: Some(vec!["ietf-system".to_owned(), "bench-routes".to_owned()]),
        arguments: vec!["--feature".to_owned(), "ietf-system:*".to_owned()],
        ssh: Ssh::On,
        ..http::settings()
    };
    let mut cluster = Cluster::start_like(2, &settings);
    let slow = cluster.add_like(&Settings { runner, ..settings });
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
#[ignore = "slow"]
fn a_new_session_at_a_slow_member_sees_what_was_answered_with_ok() {
    let (cluster, mut writer) = with_slow_member(60);
    for number in 0..3 {
        writer.edit("running", &routes([number])).ok();
        let found = ids(&cluster.session(SLOW).request(&read_routes()));
        assert_eq!(found, BTreeSet::from_iter(0..=number));
    }
}

#[test]
#[ignore = "slow"]
fn a_deleted_user_stays_out_although_the_majority_is_lost_after_the_ok() {
    let (mut cluster, mut writer) = with_slow_member(10);
    edit_user(&mut writer, "create", "cleo");
    assert!(connect(&cluster.nodes[SLOW].agent, 1).password("cleo", PASSWORD));

    edit_user(&mut writer, "delete", "cleo");
    cluster.nodes[..SLOW].iter_mut().for_each(|node| node.agent.kill());
    assert!(!connect(&cluster.nodes[SLOW].agent, 2).password("cleo", PASSWORD));
}

/// The lease of the slow member ends, and the ok comes without it.
#[test]
#[ignore = "slow"]
fn a_login_waits_for_a_disk_that_hangs() {
    let (cluster, mut writer) = with_slow_member(400);
    let mut client = connect(&cluster.nodes[SLOW].agent, 3);

    edit_user(&mut writer, "create", "cleo");
    assert!(client.password("cleo", PASSWORD));
}

mod long {
    use super::{SLOW, connect, edit_user, with_runner_for_last};
    use crate::support::agent::{Agent, PASSWORD};
    use crate::support::push::{Subscriber, terms};
    use crate::support::routes::{ids, read_routes, routes};
    use crate::support::{eventually, http};
    use std::process::Child;

    /// Holds the flushes of an agent, until it is dropped.
    struct HangingDisk(Child);

    impl HangingDisk {
        fn of(agent: &Agent) -> Self {
            let mut strace = crate::support::needs::tracer();
            strace.args(["-qfo", "/dev/null", "-e", "inject=fdatasync:delay_exit=600s", "-p"]);
            let disk = Self(strace.arg(agent.pid().to_string()).spawn().expect("strace"));

            eventually("all threads are traced", || {
                let threads = std::fs::read_dir(format!("/proc/{}/task", agent.pid())).unwrap();
                for thread in threads {
                    let status = std::fs::read_to_string(thread.ok()?.path().join("status"));
                    if status.ok()?.contains("TracerPid:\t0") {
                        return None;
                    }
                }
                Some(())
            });
            disk
        }
    }

    impl Drop for HangingDisk {
        fn drop(&mut self) {
            self.0.kill().unwrap();
            self.0.wait().unwrap();
        }
    }

    #[test]
    #[ignore = "waits for 20 seconds"]
    fn a_member_whose_disk_hangs_for_good_serves_nobody_with_its_old_users() {
        let (cluster, mut writer) = with_runner_for_last(Vec::new());
        let agent = &cluster.nodes[SLOW].agent;
        edit_user(&mut writer, "create", "cleo");
        let mut boss = Subscriber::login(agent, "boss");
        let mut reader = Subscriber::login(agent, "cleo");
        let mut subscriber = Subscriber::login(agent, "cleo");
        let state = "ncm:netconf-state{statistics}";
        subscriber.establish(&terms("operational", state, "periodic{period=100}"));

        let disk = HangingDisk::of(agent);
        edit_user(&mut writer, "delete", "cleo");
        assert_eq!(http::Client::at(agent).user("cleo").get("/restconf").status, 503);
        assert!(!connect(agent, 4).password("cleo", PASSWORD));
        subscriber.awaits("subscription-terminated{reason=datastore-not-subscribable}");

        let read = reader.ask(&format!("nc:get{{filter{{{state}}}}}"));
        let edit = boss.session.edit("running", &routes([1]));
        for reply in [read, edit] {
            assert_eq!(reply.error().app_tag.as_deref(), Some("quorate:not-confirmed"));
        }

        drop(disk);
        eventually("a login", || connect(agent, 5).password("boss", PASSWORD).then_some(()));
        assert!(!connect(agent, 6).password("cleo", PASSWORD));
        assert!(ids(&writer.request(&read_routes())).is_empty());
    }
}
