//! Members and pairs of release 0.1.8 are upgraded with each scope, while clients write.

use super::{DISCARDED, app_tag, scope_setting};
use crate::cluster::load::{check_ledgers, under_load};
use crate::cluster::pair::chassis::Chassis;
use crate::cluster::versions::await_changes;
use crate::cluster::{lock, unlock};
use crate::support::agent::{Settings, instead};
use crate::support::cluster::{Cluster, free_address};
use crate::support::eventually;
use crate::support::session::{Session, get_config};

fn earlier() -> Vec<String> {
    instead(&std::env::var("QUORATE_TEST_EARLIER").expect("QUORATE_TEST_EARLIER"))
}

fn server(name: &str) -> String {
    format!("<server><name>{name}</name></server>")
}

#[track_caller]
fn has(session: &mut Session, name: &str) -> bool {
    let filter = format!("<server xmlns='urn:quorate:test'><name>{name}</name></server>");
    let reply = session.request(&get_config("running", &filter));
    !reply.data().children.is_empty()
}

/// Gives each member the new program, then the earlier one, and then the new one for good. After each
/// restart, a transaction begins on one member, and ends on another one if they share the candidate.
fn check_upgrade(cluster: &mut Cluster, scope: &str, runners: [Vec<Vec<String>>; 2]) {
    let [new, old] = &runners;
    let count = cluster.nodes.len();
    let ledgers = under_load(cluster, |cluster| {
        for (round, runners) in [new, old, new].into_iter().enumerate() {
            for (node, runner) in runners.iter().enumerate() {
                let agent = &mut cluster.nodes[node].agent;
                assert!(agent.terminate().success());
                agent.settings().runner.clone_from(runner);
                agent.run();
                await_service(cluster);

                let name = format!("s{round}-{node}");
                cluster.session(node).edit("candidate", &server(&name)).ok();
                let committer = if scope == "cluster" { (node + 1) % count } else { node };
                cluster.session(committer).ok("<commit/>");
                assert!(has(&mut cluster.session(0), &name), "{name}");
            }
        }
        check_raise(cluster, scope);
    });
    check_ledgers(cluster, &ledgers);
}

/// Waits until all members vote again, and clients have made some changes.
fn await_service(cluster: &Cluster) {
    for node in &cluster.nodes {
        eventually("a vote", || (node.try_status()?["voting"] == true).then_some(()));
    }
    await_changes(cluster);
}

fn check_raise(cluster: &Cluster, scope: &str) {
    let (mut first, mut second) = (cluster.session(0), cluster.session(1));
    second.ok(&lock("candidate"));
    second.edit("candidate", &server("across")).ok();
    eventually("the end of the upgrade", || {
        cluster.nodes[0].try_cluster_command(&["finish-upgrade"]).status.success().then_some(())
    });

    match scope {
        "cluster" => second.ok("<commit/>"),
        _ => assert_eq!(app_tag(&mut second, "<commit/>"), DISCARDED),
    }
    second.ok(&unlock("candidate"));
    assert_eq!(has(&mut first, "across"), scope == "cluster");

    first.edit("candidate", &server("last")).ok();
    second.ok("<commit/>");
    assert!(has(&mut first, "last"));
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn three_members_and_a_pair_are_upgraded_with_each_scope() {
    for scope in ["node", "cluster"] {
        let file = scope_setting(scope);
        let places = (0..3).map(|_| (free_address(), earlier()));
        let mut cluster = Cluster::start_at_with(places, &file);
        check_upgrade(&mut cluster, scope, [vec![Vec::new(); 3], vec![earlier(); 3]]);
        drop(cluster);

        let modules = Some(["bench-routes", "quorate-test"].map(str::to_owned).to_vec());
        // The runner of a card records its process for the fence.
        let mut chassis = Chassis::stopped(&Settings { file, modules, ..Settings::default() });
        let new = Vec::from_iter((0..2).map(|card| chassis.agent(card).settings().runner.clone()));
        let old = Vec::from_iter(new.iter().map(|runner| [runner.clone(), earlier()].concat()));
        for (card, runner) in old.iter().enumerate() {
            chassis.agent(card).settings().runner.clone_from(runner);
        }
        chassis.start_both();
        check_upgrade(&mut chassis.cluster, scope, [new, old]);
        chassis.await_armed();
    }
}
