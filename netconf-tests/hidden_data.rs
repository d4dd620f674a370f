//! A replacement keeps the data that its user cannot read.

use crate::gnmi;
use crate::private_candidates::private;
use crate::support::access::{self, People, xml};
use crate::support::agent::{Agent, PASSWORD, Settings, instead};
use crate::support::cluster::Cluster;
use crate::support::session::{REPLACE, data, edit_config};
use crate::support::ssh::Client;
use crate::support::{eventually, http};
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};

const RULES: &str =
    "deny read /a:box/a:item/a:y; permit create,update,delete /a:box; write-default=permit";
const BEFORE: &str = "box{name=a inner{x=1} item{id=1 y=1} item{id=2 y=2} vault{x=1}}";
const SENT: &str = "name=b item{id=1}";
/// The second item has gone with its hidden leaf.
const AFTER: &str = "box{name=b item{id=1 y=1} vault{x=1}}";

fn settings() -> Settings {
    Settings { file: http::settings().file, ..access::settings() }
}

fn replacement() -> String {
    xml(&format!("box@replace{{{SENT}}}"))
}

/// Resets the data, lets `ann` replace them, and checks the result.
#[track_caller]
fn check(people: &mut People<'_>, replace: impl FnOnce(&mut People<'_>)) {
    people.reset(RULES, BEFORE);
    replace(people);
    assert_eq!(people.ask("root", "read /a:box").data().canonical(), data(&xml(AFTER)));
}

fn check_netconf(people: &mut People<'_>) {
    let all = format!("box{{{SENT}}}");
    check(people, |people| people.session("ann").edit("running", &replacement()).ok());
    check(people, |people| people.session("ann").ok(&edit_config("running", REPLACE, &xml(&all))));
    check(people, |people| people.ask("ann", &format!("copy {all}")).ok());
    check(people, |people| {
        people.ask("ann", &format!("edit-data running config{{a:box@replace{{{SENT}}}}}")).ok();
    });
    check(people, |people| {
        people.session("ann").edit("candidate", &replacement()).ok();
        people.session("ann").ok("<commit/>");
    });
}

#[test]
fn each_front_end_of_a_follower_keeps_hidden_data() {
    let cluster = Cluster::start_like(2, &settings());
    let agent = &cluster.nodes[cluster.follower()].agent;
    let mut people = People::at(agent);
    check_netconf(&mut people);

    check(&mut people, |_| {
        let mut client = Client::connect(agent.ssh_port(), Ipv4Addr::LOCALHOST);
        assert!(client.password("ann", PASSWORD));
        let mut own = private(client.netconf());
        own.edit("candidate", &replacement()).ok();
        own.ok("<commit/>");
    });

    let content = r#"{"name":"b","item":[{"id":"1"}]}"#;
    for query in ["", "?comment=c"] {
        check(&mut people, |_| {
            let path = format!("/restconf/data/quorate-test-access:box{query}");
            let body = format!(r#"{{"quorate-test-access:box":{content}}}"#);
            let web = http::Client::at(agent).user("ann");
            assert_eq!(
                web.request("PUT", &path, &["Content-Type: application/json"], &body).status,
                204
            );
        });
    }

    check(&mut people, |_| {
        let script = format!("user ann\nset replace /quorate-test-access:box json_ietf:{content}");
        gnmi::Client::at(agent).check(&script);
    });
}

#[test]
fn hidden_data_are_deleted_by_name_and_with_their_entry() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    people.check(&format!(
        "data {BEFORE}
        with {RULES}
        ann edit box@replace{{item{{id=1 y@delete}} item{{id=2}} vault@delete}} => ok
        root read /a:box => box{{item{{id=1}} item{{id=2 y=2}}}}
        ann edit box@replace{{name=b}} => ok
        root read /a:box => box{{name=b}}"
    ));

    let losses = || agent.log().matches(r#"hidden_data="deleted""#).count();
    eventually("audit lines", || (losses() == 2).then_some(()));
}

#[test]
fn a_reply_that_is_sent_back_with_its_mark_deletes_hidden_data_by_name() {
    let agent = Agent::start_with(settings());
    let mut people = People::at(&agent);
    let edit = xml("box@replace{name=b item{id=1 y@delete} item{id=2} vault@remove}");
    let marked = edit.replacen('>', " xmlns:partial=\"urn:quorate:partial\">", 1);

    for target in ["running", "candidate"] {
        people.reset(RULES, "box{name=a item{id=1 y=1} item{id=2 y=2} vault{x=1}}");
        people.session("ann").edit(target, &marked).ok();
        people.session("ann").ok("<commit/>");
        people.check("root read /a:box => box{name=b item{id=1} item{id=2 y=2}}");
    }
}

#[test]
fn a_copy_to_startup_keeps_its_hidden_data() {
    let mut settings = settings();
    settings.file += "[datastores]\nstartup = true\n";
    let mut agent = Agent::start_with(settings);
    let mut people = People::at(&agent);
    people.reset(RULES, BEFORE);
    people.ask("root", "copy-config{target{startup} source{running}}").ok();
    people
        .ask(
            "ann",
            &format!("copy-config{{target{{startup}} source{{config{{a:box{{{SENT}}}}}}}}}"),
        )
        .ok();
    drop(people);

    agent.crash();
    assert_eq!(People::at(&agent).ask("root", "read /a:box").data().canonical(), data(&xml(AFTER)));
}

#[test]
#[ignore = "slow"]
fn other_writers_neither_fail_a_replacement_nor_lose_hidden_data_to_it() {
    let cluster = Cluster::start_like(3, &settings());
    let mut people = People::at(&cluster.nodes[cluster.follower()].agent);
    people.reset(RULES, BEFORE);
    let is_done = AtomicBool::new(false);

    std::thread::scope(|scope| {
        let mut busy = cluster.session(cluster.leader());
        let is_done = &is_done;
        scope.spawn(move || {
            for round in (0..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                busy.edit("running", &xml(&format!("box-two{{x={round}}}"))).ok();
            }
        });

        let mut rival = cluster.session(cluster.leader());
        let mut is_right = true;
        for round in 0..30 {
            rival.send(&edit_config(
                "running",
                "",
                &xml(&format!("box{{item{{id=1 y={round}}}}}")),
            ));
            is_right &= people.session("ann").edit("running", &replacement()).is_ok();
            is_right &= rival.reply().is_ok();
            is_right &= rival.read("running").contains(&format!("y = {round}"));
        }
        is_done.store(true, Ordering::Relaxed);
        assert!(is_right);
    });
}

#[test]
#[ignore = "tools/check --long builds release 0.1.8, and names it in QUORATE_TEST_EARLIER"]
fn hidden_data_stay_under_a_leader_of_the_last_release() {
    let earlier = instead(&std::env::var("QUORATE_TEST_EARLIER").expect("QUORATE_TEST_EARLIER"));
    let mut cluster = Cluster::start_like(1, &Settings { runner: earlier, ..settings() });
    let new = cluster.add_like(&settings());
    cluster.start_node(new);
    cluster.await_role(new, "voter");

    assert_eq!(cluster.leader(), 0);
    check_netconf(&mut People::at(&cluster.nodes[new].agent));
}
