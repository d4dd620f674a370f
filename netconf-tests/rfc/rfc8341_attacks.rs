//! Attempts to get around access control, or to harm others without any right to write.

use crate::support::access::{People, check, operation, settings};
use crate::support::agent::{Agent, root};
use crate::support::cluster::Cluster;
use crate::support::eventually;

#[test]
fn a_reader_neither_blocks_others_nor_makes_revisions() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.check(
        "data box{name=a}
         with deny exec rpc-name=discard-changes
         ann commit{confirmed persist=x} => denied
         ann copy-config{source{running} target{candidate}} => forbidden
         ann stage box{name=a} => ok
         root edit box{name=b} => ok
         root staged /a:box => box{name=b}",
    );
    let revision = people.revision();
    let named = "xmlns='urn:ietf:params:xml:ns:netconf:base:1.0' xmlns:q='urn:quorate:cluster' q:transaction-id='a'";
    people
        .session("ann")
        .send_message(&format!("<rpc message-id='n' {named}>{}</rpc>", operation("edit")));
    people.session("ann").reply_to("n").ok();
    assert_eq!(people.revision(), revision);
}

#[test]
fn only_a_recovery_session_learns_the_persist_id_of_somebody_else() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.check("with permit * /a:box\n ann commit{confirmed persist=sesame} => ok");
    assert!(!people.ask("bob", "cancel-commit").raw.contains("sesame"));
    assert!(people.ask("root", "cancel-commit").raw.contains("sesame"));
}

#[test]
fn passwords_and_nodes_that_a_refine_protects_need_a_rule() {
    check(
        "data refined{x=1 y=2} login{password=$0$sesame}
         with permit read /a:login
         guest read /a:refined|/a:login => refined{x=1}
         ann read /a:login => something",
    );
}

/// An administrator could commit what a user has put into the candidate with revoked rights.
#[test]
#[ignore = "slow"]
fn a_member_that_may_have_old_rules_does_not_decide_with_them() {
    let mut cluster = Cluster::start_like(3, &settings());
    let (leader, behind) = (cluster.leader(), cluster.follower());
    {
        let [mut there, mut here] =
            [leader, behind].map(|node| People::at(&cluster.nodes[node].agent));
        there.reset("write-default=permit", "");
        here.check("ann edit box{name=a} => ok");
        cluster.nodes[behind].pause();
        let request = here.session("ann").send(&operation("edit box{name=late}"));
        there.reset("write-default=permit; deny exec rpc-name=edit-config", "");
        cluster.nodes[behind].resume();
        here.session("ann").reply_to(&request).fails_with("access-denied");
    }
    (0..3).filter(|node| *node != behind).for_each(|node| cluster.nodes[node].agent.kill());
    let mut people = People::at(&cluster.nodes[behind].agent);
    eventually("the end of the lease", || {
        people.ask("guest", "staged /*").element.find("rpc-error").map(drop)
    });
    people.ask("guest", "stage box{name=b}").fails_with("resource-denied");
}

#[test]
#[ignore = "slow"]
fn a_denial_does_not_vanish_when_its_module_is_renamed() {
    let mut agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.reset("deny read module-name=quorate-test-access-more", "box{b:added=1}");
    people.check("root get //c:access-control => c:cluster-state{access-control=locked-out}");
    drop(people);
    let text =
        std::fs::read_to_string(root().join("netconf-tests/yang/quorate-test-access-more.yang"));
    let text = text.expect("a module").replace("quorate-test-access-more", "renamed");
    std::fs::write(agent.path("renamed.yang"), text).expect("a file");
    agent.settings().modules = Some(vec!["renamed".to_owned()]);
    let directory = agent.path("").display().to_string();
    agent.add_arguments(&["--yang-dir", &directory]);
    agent.kill();
    agent.run_accepting_loss();
    People::at(&agent)
        .check("root get //c:access-control => c:cluster-state{access-control=needs-repair}");
    let mut health = std::process::Command::new(crate::support::agent::program());
    health.args(["health", "--socket"]).arg(agent.socket());
    assert!(!health.output().expect("a process").status.success());
}

/// The entry 1 is shown for its content, the entry 2 is hidden, and there is no entry 3.
#[test]
fn an_edit_does_not_show_whether_a_hidden_entry_exists() {
    check(
        "data box{item{id=1 x=1} item{id=2 y=2}}
         with read-default=deny; permit read /a:box/a:item/a:x
         ann edit box{item{id=1 x=1}} => ok
         ann edit box{item{id=2 x@remove}} => denied /a:box/a:item[a:id='2']
         ann edit box{item{id=3 x@remove}} => denied /a:box/a:item[a:id='3']",
    );
}
