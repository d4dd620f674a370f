//! Private candidates (draft-ietf-netconf-privcand). `support/access.rs` explains the scripts.

use crate::shell::script;
use crate::support::access::{People, settings};
use crate::support::agent::{Agent, PASSWORD};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use crate::support::session::{BASE_11, END_OF_MESSAGE, Session, Speaks, hello};
use crate::support::ssh::Client;
use crate::support::wire::Wire;

const CAPABILITY: &str = "urn:ietf:params:netconf:capability:private-candidate:1.0";

pub(crate) fn private(wire: Wire) -> Session {
    let session =
        Session::open_with(wire, &(hello(&[BASE_11, CAPABILITY]) + END_OF_MESSAGE), Speaks::Base11);
    assert!(session.has(CAPABILITY));
    session
}

/// Runs a script in which `one`, `two` and `ann` have private candidates. `two` is at the second agent.
#[track_caller]
fn check([first, second]: [&Agent; 2], script: &str) {
    let mut client = Client::connect(first.ssh_port(), std::net::Ipv4Addr::LOCALHOST);
    assert!(client.password("ann", PASSWORD));
    let mut people = People::at(first);
    for (name, wire) in
        [("one", first.connect()), ("two", second.connect()), ("ann", client.netconf())]
    {
        people.set_session(name, private(wire));
    }
    people.check(script);
}

#[test]
fn a_reader_may_lock_and_discard_its_own_candidate_but_not_running() {
    let agent = Agent::start_with(settings());
    check(
        [&agent, &agent],
        "ann lock{target{candidate}} => ok
         ann discard-changes => ok
         ann copy-config{target{candidate} source{running}} => ok
         ann lock{target{running}} => forbidden",
    );
}

#[test]
fn a_copy_to_running_ends_the_changes_unless_it_fails() {
    let agent = Agent::start_with(settings());
    check(
        [&agent, &agent],
        "one stage box{name=first} => ok
         root lock{target{running}} => ok
         one copy-config{target{running} source{candidate}} => in-use
         root unlock{target{running}} => ok
         one copy-config{target{running} source{candidate}} => ok
         one stage box{name=second} => ok
         one commit => ok
         root read /a:box => box{name=second}",
    );
}

#[test]
fn a_copy_to_running_removes_nodes_whose_when_has_become_false() {
    let agent = Agent::start_with(settings());
    check(
        [&agent, &agent],
        "one stage box{mode=on extra=x} => ok
         one commit => ok
         one stage box{mode=off extra=y} => ok
         one copy-config{target{running} source{candidate}} => unknown-element
         one discard-changes => ok
         one stage box{mode=off} => ok
         one copy-config{target{running} source{candidate}} => ok
         root read /a:box => box{mode=off}",
    );
}

#[test]
#[ignore = "slow"]
fn sessions_see_and_commit_only_their_own_changes() {
    let cluster = Cluster::start_like(2, &settings());
    check(
        [0, 1].map(|node| &cluster.nodes[node].agent),
        "root lock{target{candidate}} => ok
         root stage box{tag=shared} => ok
         one lock{target{candidate}} => ok
         one stage box{name=one} => ok
         two stage box{mode=two} => ok
         two staged /a:box => box{mode=two}
         one commit => ok
         two staged /a:box => box{mode=two}
         two pc:update => ok
         two staged /a:box => box{name=one mode=two}
         two commit{confirmed} => ok
         two commit => ok
         one staged /a:box => box{name=one mode=two}
         one stage box@delete => ok
         one commit{confirmed} => ok
         one cancel-commit => ok
         root read /a:box => box{name=one mode=two}
         root staged /a:box => box{tag=shared}
         root pc:update => operation-not-supported",
    );
}

#[test]
fn a_conflict_is_an_error_until_update_resolves_it() {
    let agent = Agent::start_with(settings());
    for (mode, result) in [("candidate", "name=one item{id=1 x=2 y=1}"), ("running", "name=two")] {
        let script = format!(
            "data box{{name=n item{{id=1 x=1 y=1}}}}
             with nothing
             one stage box{{name=one mode=m item{{id=1 x=2}}}} => ok
             two edit box{{name=two tag=t item@delete{{id=1}}}} => ok
             one commit => operation-failed /a:box/a:name
             one pc:update => operation-failed /a:box/a:name
             one pc:update{{resolution-mode=prefer-{mode}}} => ok
             one commit => ok
             two read /a:box => box{{{result} mode=m tag=t}}"
        );
        check([&agent; 2], &script);
    }
}

#[test]
fn constraints_locks_and_access_rules_apply() {
    check(
        [&Agent::start_with(settings()); 2],
        "data box{secret=s}
         with deny * /a:box/a:secret; permit * /a:box
         one stage maze{word=a word=b word=c} => ok
         one validate{source{candidate}} => operation-failed
         one commit => operation-failed
         one discard-changes => ok
         one staged /a:maze => nothing
         ann stage box{secret=x} => denied
         ann stage box{name=n} => ok
         ann staged /a:box => box{name=n}
         one lock{target{running}} => ok
         ann commit => in-use
         one unlock{target{running}} => ok
         ann commit => ok
         one read /a:box => box{name=n secret=s}",
    );
}

#[test]
fn a_conflict_advises_update() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.set_session("one", private(agent.connect()));
    people.check("one stage box{name=one} => ok\n root edit box{name=two} => ok");
    assert!(people.ask("one", "commit").error().message.contains("<update>"));
}

#[test]
fn an_undone_commit_returns_its_changes_and_a_confirmed_one_does_not() {
    let agent = Agent::start_with(settings());
    check(
        [&agent; 2],
        "one stage box{name=first} => ok
         root edit box{tag=theirs} => ok
         one commit{confirmed persist=p} => ok
         one stage box{mode=second tag@delete=theirs} => ok
         one commit{confirmed persist-id=p} => ok
         one stage box{secret=third} => ok
         two cancel-commit{persist-id=p} => ok
         two staged /a:box => box{tag=theirs}
         one staged /a:box => box{name=first mode=second secret=third}
         one commit{confirmed persist=q} => ok
         two commit{persist-id=q} => ok
         root edit box@replace{tag=theirs} => ok
         one staged /a:box => box{tag=theirs}
         one stage box{name=dropped} => ok
         one commit{confirmed} => ok
         one cancel-commit => ok
         one discard-changes => ok
         one staged /a:box => box{tag=theirs}",
    );
}

#[test]
#[ignore = "slow"]
fn a_commit_that_times_out_returns_its_changes() {
    let agent = Agent::start();
    let mut session = private(agent.connect());
    session.edit("candidate", &routes([1])).ok();
    session.ok("<commit><confirmed/><confirm-timeout>1</confirm-timeout></commit>");
    eventually("the rollback", || read_ids(&mut session).is_empty().then_some(()));

    session.edit("running", &routes([2])).ok();
    session.ok("<commit/>");
    session.holds("running", &routes([1, 2]));
}

#[test]
fn the_command_line_says_that_changes_have_returned() {
    let agent = Agent::start_with(settings());
    let undone = "configure; set box name tried; commit confirmed; commit cancel";
    script(&agent, &format!("{undone}; exit")).ok();

    let output = script(&agent, &format!("{undone}; commit; show box name")).ok();
    assert!(output.contains("in the candidate again"), "{output}");
    assert!(output.ends_with("name tried;\n"), "{output}");
}
