//! A member that has lost its disk, and is started with its usual arguments.

use super::load::{check_ledgers, under_load};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::{Cluster, Node};
use crate::support::eventually;
use crate::support::routes::{read_routes, routes};

/// Checks that the node serves no clients, and that it explains what to do.
fn check_unfounded(node: &Node) {
    assert_eq!(node.status()["phase"], "unfounded");
    let mut session = node.agent.session();
    for reply in [session.edit("running", &routes([8_000_000])), session.request(&read_routes())] {
        let error = reply.error();
        assert_eq!(error.app_tag.as_deref(), Some("quorate:not-ready"), "{error}");
        assert!(error.message.contains("quorate cluster init"), "{error}");
    }
    let (log, (status, page)) = (node.agent.log(), node.status_text());
    assert_eq!(status, 5, "{page}");
    for text in [log, page] {
        assert!(text.contains("quorate cluster init --name NAME"), "{text}");
    }
}

#[track_caller]
fn await_vote(node: &Node) {
    eventually("the vote of the member", || {
        node.status()["voting"].as_bool().filter(|votes| *votes)
    });
}

#[test]
#[ignore = "slow"]
fn each_member_can_lose_its_disk_without_loss_of_acknowledged_changes() {
    let mut cluster = Cluster::start(3);
    // Until all three members have a vote, the loss of one could stop the cluster.
    (0..3).for_each(|node| await_vote(&cluster.nodes[node]));
    let ledgers = under_load(&mut cluster, |cluster| {
        for emptied in 0..3 {
            let node = &mut cluster.nodes[emptied];
            let name = node.name.clone();
            node.agent.kill();
            std::fs::remove_dir_all(node.agent.path("data")).expect("its data");
            node.spawn_with(&[]);
            node.ready();
            check_unfounded(node);
            // After a restart, the node is in the same state.
            assert!(node.agent.terminate().success());
            node.spawn_with(&[]);
            node.ready();
            check_unfounded(node);
            let text = format!(
                "critical {name}: This node has no data and belongs to no cluster. It serves no \
                 clients until it joins or founds one.\n\
                 If it was a member and has lost its disk, run on the leader of the others: \
                 quorate cluster replace {name}\n\
                 If it is new, run there: quorate cluster token\n\
                 Then stop this node, and start it with --join HOST:PORT --token TOKEN\n\
                 Only if there is no cluster yet, found one here: quorate cluster init --name \
                 NAME"
            );
            await_alarm(&node.agent, "no-data", &text);
            // The status of the node contains these commands.
            let others: Vec<usize> = (0..3).filter(|node| *node != emptied).collect();
            let through = eventually("a leader", || cluster.leader_among(&others));
            let member = cluster.nodes[through].address.clone();
            let token = eventually("the removal of the member", || {
                let output = cluster.nodes[through].try_cluster_command(&["replace", &name]);
                let token = String::from_utf8(output.stdout).expect("a token");
                output.status.success().then(|| token.trim_end().to_owned())
            });
            let node = &mut cluster.nodes[emptied];
            assert!(node.agent.terminate().success());
            node.spawn_with(&["--join", &member, "--token", &token]);
            node.ready();
            await_no_alarm(&node.agent, "no-data");
            await_vote(&cluster.nodes[emptied]);
        }
    });
    check_ledgers(&cluster, &ledgers);
}
