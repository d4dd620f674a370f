//! Node-local data in the candidate of the cluster (PROTOCOL Q5).

use super::{HOSTNAME, element, hostname, interface, own, refusal, site, view_of};
use crate::cluster::lock;
use crate::support::session::data;

fn vrf(name: &str) -> String {
    element("services", &format!("<vrf>{name}</vrf>"))
}

/// Returns the data of a member of `site` with another host name.
fn renamed(node: usize, name: &str) -> String {
    hostname(name) + &interface("eth0", &format!("<address>10.0.0.{node}</address>"))
}

#[test]
#[ignore = "slow"]
fn a_node_local_edit_changes_its_member_whoever_has_begun_the_candidate() {
    let mut cluster = site();
    cluster.session(0).edit("candidate", &vrf("red")).ok();
    cluster.session(1).holds("candidate", &(own(1) + &vrf("red")));
    cluster.session(1).edit("candidate", &hostname("new1")).ok();
    cluster.session(0).holds("candidate", &(own(0) + &vrf("red")));

    cluster.nodes[1].agent.crash();
    cluster.leader();
    cluster.session(1).holds("candidate", &(renamed(1, "new1") + &vrf("red")));
    cluster.session(2).ok("<commit/>");
    for (node, expected) in [own(0), renamed(1, "new1"), own(2)].into_iter().enumerate() {
        cluster.session(node).holds("running", &(expected + &vrf("red")));
    }
}

#[test]
#[ignore = "slow"]
fn node_local_edits_of_a_second_member_are_refused_until_the_commit() {
    let cluster = site();
    let (mut first, mut second) = (cluster.session(0), cluster.session(1));
    first.edit("candidate", &hostname("new0")).ok();

    let error = second.edit("candidate", &hostname("new1")).fails_with("in-use");
    assert!(error.message.contains("node-0"), "{error}");
    second.edit("candidate", &vrf("red")).ok();
    let denial = second.request(&lock("candidate")).fails_with("lock-denied").message;
    assert!(
        denial.contains("on member node-1") && denial.contains("only node-0 shows"),
        "{denial}"
    );
    second.holds("candidate", &(own(1) + &vrf("red")));
    assert!(refusal(&cluster.nodes[2], &["layout", "shared", HOSTNAME]).contains("candidate"));

    second.ok("<commit/>");
    second.edit("candidate", &hostname("new1")).ok();
    first.ok("<commit/>");
    first.holds("running", &(renamed(0, "new0") + &vrf("red")));
    second.holds("running", &(renamed(1, "new1") + &vrf("red")));
}

#[test]
#[ignore = "slow"]
fn a_removed_member_gets_no_edit_of_another_one() {
    let cluster = site();
    cluster.session(2).edit("candidate", &vrf("red")).ok();
    cluster.nodes[0].cluster_command(&["remove", "node-2"]);

    let mut session = cluster.session(1);
    session.edit("candidate", &hostname("new1")).ok();
    session.ok("<commit/>");
    session.holds("running", &(renamed(1, "new1") + &vrf("red")));
    assert_eq!(view_of(&mut session, 2), data(&(own(2) + &vrf("red"))));
}

#[test]
#[ignore = "slow"]
fn an_undone_commit_does_not_return_without_the_data_of_another_member() {
    let cluster = site();
    cluster.session(1).edit("candidate", &(hostname("new1") + &vrf("red"))).ok();

    let mut author = cluster.session(0);
    author.ok("<commit><confirmed/></commit>");
    author.edit("candidate", &vrf("blue")).ok();
    author.ok("<cancel-commit/>");

    let error = author.request("<commit/>").error();
    assert_eq!(error.app_tag.as_deref(), Some("quorate:candidate-discarded"));
    cluster.session(1).holds("running", &own(1));
}
