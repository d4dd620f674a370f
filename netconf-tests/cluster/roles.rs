//! Witnesses, learners, and a cluster that is read-only.

use super::load::{check_ledgers, under_load};
use super::{CONFIRM, PERSIST, commit_to_be_confirmed};
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::network::Network;
use crate::support::routes::{read_ids, routes};
use std::collections::BTreeSet;

const WITNESS: usize = 2;

/// Makes the third member a witness.
fn with_witness(mut cluster: Cluster) -> Cluster {
    cluster.await_role(WITNESS, "voter");
    let witness = &mut cluster.nodes[WITNESS].agent;
    witness.settings().file = "[cluster]\nleads = false\n".to_owned();
    witness.crash();
    cluster.await_role(WITNESS, "witness");
    cluster
}

#[test]
#[ignore = "slow"]
fn a_pair_with_a_witness_loses_nothing_if_any_of_the_three_fails() {
    let mut cluster = with_witness(Cluster::start(3));
    let ledgers = under_load(&mut cluster, |cluster| {
        for lost in [0, 1, WITNESS] {
            cluster.nodes[lost].agent.kill();
            let asked = usize::from(lost == 0);
            let count = || read_ids(&mut cluster.session(asked)).len();
            eventually("a leader that is no witness", || {
                (cluster.leader() != WITNESS).then_some(())
            });
            let enough = count() + 40;
            eventually("further entries", || (count() >= enough).then_some(()));
            cluster.nodes[lost].agent.run();
        }
    });
    check_ledgers(&cluster, &ledgers);
}

#[test]
#[ignore = "slow, needs namespaces"]
fn an_acknowledged_change_survives_if_only_the_witness_has_it() {
    let network = Network::new(3);
    let mut cluster = with_witness(network.cluster());
    let leader = cluster.leader();
    let other = 1 - leader;
    cluster.nodes[leader].cluster_command(&["policy", "majority"]);
    network.cut(leader, other);
    cluster.session(leader).edit("running", &routes([1])).ok();
    cluster.nodes[leader].agent.kill();
    eventually("the other device leads", || (cluster.leader() == other).then_some(()));
    assert_eq!(read_ids(&mut cluster.session(other)), BTreeSet::from([1]));
    let witness = &cluster.nodes[WITNESS].agent;
    eventually("the log line", || {
        witness.log().contains("this witness has passed its log on").then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn a_learner_serves_clients_and_does_not_count_for_the_majority() {
    let mut cluster = Cluster::start(2);
    assert_eq!(
        cluster.nodes[0].cluster_command(&["set", "node-1", "--role", "learner"]),
        "node-1 is a learner."
    );
    cluster.session(1).edit("running", &routes([1])).ok();
    let error = cluster.nodes[0].refused_command(&["transfer-leadership", "--to", "node-1"]);
    assert!(error.contains("is a learner"), "{error}");
    // The role is in the snapshot, too.
    crate::backup::back_up(&cluster.nodes[0].agent);
    cluster.nodes[1].agent.kill();
    cluster.nodes[0].agent.crash();
    cluster.session(0).edit("running", &routes([2])).ok();
    cluster.nodes[1].agent.run();
    assert_eq!(read_ids(&mut cluster.session(1)), BTreeSet::from([1, 2]));
    assert_eq!(cluster.nodes[0].status()["member"][1]["stays-learner"], true);
    cluster.nodes[1].cluster_command(&["set", "node-1", "--role", "voter"]);
    cluster.await_role(1, "voter");
}

#[test]
#[ignore = "slow"]
fn a_learner_notices_that_its_leader_has_lost_the_majority() {
    let mut cluster = Cluster::start(3);
    cluster.await_role(1, "voter");
    cluster.nodes[0].cluster_command(&["set", "node-2", "--role", "learner"]);
    let mut session = cluster.session(2);
    session.edit("running", &routes([1])).ok();

    let follower = 1 - cluster.leader();
    cluster.nodes[follower].agent.kill();
    eventually("the learner knows no leader", || {
        cluster.nodes[2].status()["leader"].is_null().then_some(())
    });
    let refusal = session.edit("running", &routes([2])).fails_with("resource-denied");
    assert_eq!(refusal.app_tag.as_deref(), Some("quorate:no-leader"));

    cluster.nodes[follower].agent.run();
    eventually("a write", || session.edit("running", &routes([3])).is_ok().then_some(()));
    assert_eq!(read_ids(&mut session), BTreeSet::from([1, 3]));
}

#[test]
#[ignore = "slow"]
fn a_read_only_cluster_refuses_changes_on_all_members() {
    let mut cluster = Cluster::start(2);
    let mut session = cluster.session(1);
    session.edit("running", &routes([1])).ok();
    commit_to_be_confirmed(&mut session, &[2], PERSIST);
    assert!(cluster.nodes[0].refused_command(&["read-only", "on"]).contains("confirmed commit"));
    session.ok(CONFIRM);
    cluster.nodes[0].cluster_command(&["read-only", "on"]);
    session.edit("candidate", &routes([3])).ok();
    session.ok("<validate><source><candidate/></source></validate>");
    for reply in [session.request("<commit/>"), cluster.session(0).edit("running", &routes([4]))] {
        assert_eq!(
            reply.fails_with("resource-denied").app_tag.as_deref(),
            Some("quorate:read-only")
        );
    }
    cluster.nodes[0].cluster_command(&["rollback", "1"]);
    crate::backup::back_up(&cluster.nodes[0].agent);
    cluster.nodes[0].agent.crash();
    let text = "major cluster: The cluster is read-only: it refuses changes of the configuration.\n\
                When the maintenance is over: quorate cluster read-only off";
    await_alarm(&cluster.nodes[0].agent, "read-only", text);
    cluster.nodes[0].cluster_command(&["read-only", "off"]);
    await_no_alarm(&cluster.nodes[0].agent, "read-only");
    session.ok("<commit/>");
    assert_eq!(read_ids(&mut session), BTreeSet::from([1, 3]));
}
