//! Seeds at one of two sites (PROTOCOL G7).

use super::{await_members, lose_volume, seeds, start, start_learners};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::routes;

/// Waits until a member at west knows this many members, of which only those at west vote.
#[track_caller]
fn await_west(cluster: &Cluster, count: usize) {
    eventually("the members", || {
        let members = cluster.nodes[3].try_status()?["member"].as_array()?.clone();
        let is_right = members
            .iter()
            .all(|it| it["site"].is_string() && (it["voting"] == true) == (it["site"] == "west"));
        (is_right && members.len() == count).then_some(())
    });
}

#[test]
fn the_votes_stay_at_their_site_through_maintenance_and_lost_volumes() {
    let mut cluster = seeds(4);
    cluster.nodes.iter_mut().for_each(|it| it.agent.settings().file += "site = 'east'\n");
    start(&mut cluster, &[0, 1, 2]);
    await_members(&cluster, 3);
    cluster.file += "site = 'west'\n";
    start_learners(&mut cluster, 2);
    eventually("the flip", || {
        let output = cluster.nodes[3].try_cluster_command(&["flip", "--to", "west"]);
        output.status.success().then_some(())
    });

    // The third node of the site has missed the flip.
    start_learners(&mut cluster, 1);
    await_west(&cluster, 6);

    for round in 1..=2 {
        (0..3).for_each(|node| cluster.nodes[node].agent.kill());
        await_west(&cluster, 3);

        lose_volume(&mut cluster.nodes[3 + round]);
        start(&mut cluster, &[3 + round]);
        cluster.await_role(3 + round, "voter");

        start(&mut cluster, &[0, 1, 2]);
        await_west(&cluster, 6);
        cluster.session(0).edit("running", &routes([round.try_into().unwrap()])).ok();
        (0..3).for_each(|node| assert_eq!(cluster.nodes[node].status()["role"], "learner"));
    }

    assert_eq!(cluster.nodes[3].status()["voting-site"], "west");
    let output = cluster.nodes[3].cluster_command(&["set", "node-0", "--role", "voter"]);
    assert!(output.contains("has forgotten the voting site west"), "{output}");
    assert!(cluster.nodes[3].status()["voting-site"].is_null());
}
