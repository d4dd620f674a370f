//! Members at several sites: roles, a preferred leader, and the loss of all voters (PROTOCOL L15, T9).

use super::restored::copy;
use super::takeover::take_over;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use std::fs;

#[track_caller]
fn await_members(cluster: &Cluster, nodes: &[usize]) {
    for node in nodes {
        eventually("the new lineage", || {
            let status = cluster.nodes[*node].try_status()?;
            (status["member"].as_array()?.len() == nodes.len() && status["phase"] == "ready")
                .then_some(())
        });
    }
}

#[test]
#[ignore = "slow"]
fn the_learners_follow_the_one_that_takes_over_and_become_voters_with_one_command() {
    let mut cluster = Cluster::start(6);
    let refused =
        cluster.nodes[0].refused_command(&["set", "node-3", "nobody", "--role", "learner"]);
    assert!(refused.contains("nobody") && !refused.contains("is a learner"), "{refused}");
    let output = cluster.nodes[0]
        .cluster_command(&["set", "node-3", "node-4", "node-5", "--role", "learner"]);
    assert_eq!(output, "node-3 is a learner.\nnode-4 is a learner.\nnode-5 is a learner.");
    cluster.session(0).edit("running", &routes([1])).ok();
    (0..3).for_each(|node| cluster.nodes[node].agent.kill());
    let words = ["takeover", "--lost", "node-0", "--lost", "node-1", "--lost", "node-2"];
    let output = take_over(&cluster.nodes[3], &words);
    assert!(output.contains("join it by themselves, with their roles: node-4, node-5"), "{output}");
    await_members(&cluster, &[3, 4, 5]);
    cluster.await_role(4, "learner");
    cluster.nodes[3].cluster_command(&["set", "node-4", "node-5", "--role", "voter"]);
    [4, 5].into_iter().for_each(|node| cluster.await_role(node, "voter"));
    cluster.session(5).edit("running", &routes([2])).ok();
    assert_eq!(read_ids(&mut cluster.session(4)), [1, 2].into());
}

#[test]
#[ignore = "slow"]
fn the_takeover_that_status_advises_works_beside_two_members_from_old_images() {
    let mut cluster = Cluster::start(3);
    for node in &mut cluster.nodes[1..] {
        assert!(node.agent.terminate().success());
        copy(&node.agent.path("data"), &node.agent.path("image"));
        node.spawn_with(&[]);
        node.ready();
    }
    cluster.session(1).edit("running", &routes([1])).ok();
    cluster.await_same_data();
    cluster.nodes[1..].iter_mut().for_each(|node| node.agent.kill());
    for node in &mut cluster.nodes[1..] {
        fs::remove_dir_all(node.agent.path("data")).unwrap();
        fs::rename(node.agent.path("image"), node.agent.path("data")).unwrap();
        node.spawn_with(&[]);
        eventually("the quarantine", || {
            (node.try_status()?["phase"] == "quarantined").then_some(())
        });
    }
    let advice = eventually("the advice", || {
        let (_, text) = cluster.nodes[0].status_text();
        Some(text.split_once("quorate cluster takeover")?.1.lines().next()?.to_owned())
    });
    take_over(
        &cluster.nodes[0],
        &Vec::from_iter(["takeover"].into_iter().chain(advice.split_whitespace())),
    );
    await_members(&cluster, &[0, 1, 2]);
    assert_eq!(read_ids(&mut cluster.session(2)), [1].into());
}

#[test]
#[ignore = "slow"]
fn a_flip_moves_the_votes_to_a_site_that_is_ready() {
    let mut cluster = Cluster::start_with(3, "cluster.site = 'east'\n");
    cluster.file = "cluster.site = 'west'\n".to_owned();
    for _ in 0..3 {
        cluster.join(0);
    }
    let flip = |cluster: &Cluster, site| {
        eventually("the flip", || {
            let output = cluster.nodes[1].try_cluster_command(&["flip", "--to", site]);
            output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
        })
    };

    assert_eq!(flip(&cluster, "east"), "The site east leads. Voters: node-0, node-1, node-2.\n");
    eventually("the sites", || {
        cluster.nodes[1]
            .status_text()
            .1
            .contains("Site       west: node-3, node-4, node-5")
            .then_some(())
    });
    assert!(cluster.nodes[1].refused_command(&["flip", "--to", "north"]).contains("east or west"));

    cluster.nodes[2].agent.kill();
    cluster.session(1).edit("running", &routes([1])).ok();
    for _ in 0..2 {
        assert_eq!(
            flip(&cluster, "west"),
            "The site west leads. Voters: node-3, node-4, node-5.\n"
        );
    }
    assert_eq!(read_ids(&mut cluster.session(5)), [1].into());

    let refusal = cluster.nodes[1].refused_command(&["flip", "--to", "east"]);
    assert!(refusal.contains("no vote was moved, because node-2 is not reachable"), "{refusal}");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "waits for half a minute"]
    fn the_preferred_voter_gets_the_leadership() {
        let mut cluster = Cluster::start(2);
        cluster.file = "[cluster]\nleader-preference = 1\n".to_owned();
        let preferred = cluster.join(0);
        std::thread::sleep(std::time::Duration::from_secs(25));
        assert_ne!(cluster.leader(), preferred);
        cluster.await_role(preferred, "leader");
    }
}
