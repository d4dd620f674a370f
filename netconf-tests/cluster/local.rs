//! Node-local data: each member has its own host name and interfaces, and all share the services.

mod candidate;
mod first;
mod models;
mod owners;
mod provisional;

use super::advice::{NOT_SERVING, WELL, await_status, follow};
use crate::private_candidates::private;
use crate::support::agent::Settings;
use crate::support::alarms::{await_alarm, await_no_alarm};
use crate::support::cluster::{Cluster, Node};
use crate::support::eventually;
use crate::support::reply::Reply;
use crate::support::session::{Session, data, edit_config};
use crate::support::socket::Socket;
use serde_json::{Value, json};

const HOSTNAME: &str = "/site:system/hostname";
const INTERFACES: &str = "/site:interfaces";
const READ: &str = "<get-config><source><running/></source></get-config>";

fn settings() -> Settings {
    Settings { modules: Some(vec!["site".to_owned()]), ..Settings::default() }
}

/// Starts three members, each with its own host name and interface.
#[track_caller]
fn site() -> Cluster {
    let cluster = Cluster::start_like(3, &settings());
    eventually("three votes", || {
        cluster.nodes.iter().all(|it| it.status()["voting"] == true).then_some(())
    });
    cluster.nodes[1].cluster_command(&["layout", "local", HOSTNAME, INTERFACES]);
    (0..3).for_each(|node| cluster.session(node).edit("running", &own(node)).ok());
    cluster
}

/// Returns the node-local data that a member of `site` begins with.
fn own(node: usize) -> String {
    hostname(&format!("h{node}")) + &interface("eth0", &format!("<address>10.0.0.{node}</address>"))
}

fn element(name: &str, content: &str) -> String {
    format!("<{name} xmlns=\"urn:site\">{content}</{name}>")
}

fn hostname(name: &str) -> String {
    element("system", &format!("<hostname>{name}</hostname>"))
}

fn interface(name: &str, content: &str) -> String {
    element("interfaces", &format!("<interface><name>{name}</name>{content}</interface>"))
}

fn route(interface: &str) -> String {
    element(
        "services",
        &format!("<route><prefix>p</prefix><interface>{interface}</interface></route>"),
    )
}

/// Sends a request with these attributes, whose prefix is `qc`.
#[track_caller]
fn with(session: &mut Session, attributes: &str, operation: &str) -> Reply {
    let id =
        session.send_with(&format!("xmlns:qc=\"urn:quorate:cluster\" {attributes}"), operation);
    session.reply_to(&id)
}

#[track_caller]
fn view_of(session: &mut Session, member: usize) -> String {
    let reply = with(session, &format!("qc:member=\"node-{member}\""), READ);
    reply.without_nacm().data().canonical()
}

/// Runs a command that must fail, and returns its error.
#[track_caller]
fn refusal(node: &Node, words: &[&str]) -> String {
    let output = node.try_cluster_command(words);
    assert!(!output.status.success(), "{words:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Writes a file for `quorate cluster local --edit`, and returns its path.
fn file_with(node: &Node, content: &str) -> String {
    let path = node.agent.path("edit.xml");
    std::fs::write(&path, content).expect("a file");
    path.display().to_string()
}

#[test]
#[ignore = "slow"]
fn a_member_that_has_lost_its_disk_gets_its_own_data_back() {
    let mut cluster = site();
    let local = hostname("h1") + &interface("eth0", "<address>10.1.1.1</address>");
    cluster.session(1).edit("running", &(local.clone() + &route("eth0"))).ok();
    cluster.nodes[1].agent.kill();
    let leader = cluster.leader();
    assert_eq!(view_of(&mut cluster.session(2), 1), data(&(local.clone() + &route("eth0"))));
    cluster.session(2).holds("running", &(own(2) + &route("eth0")));
    assert!(
        cluster.nodes[2]
            .cluster_command(&["local", "node-1"])
            .contains("\n      <address>10.1.1.1</address>\n")
    );

    std::fs::remove_dir_all(cluster.nodes[1].agent.path("data")).expect("its data");
    let token = cluster.nodes[leader].cluster_command(&["replace", "node-1"]);
    let member = cluster.nodes[leader].address.clone();
    cluster.nodes[1].spawn_with(&["--join", &member, "--token", token.trim()]);
    cluster.ready(1);
    cluster.session(1).holds("running", &(local + &route("eth0")));
    // The snapshot and the log give the same data.
    cluster.nodes[1].agent.kill();
    cluster.nodes[1].spawn_with(&[]);
    cluster.ready(1);
    cluster.await_same_data();
}

#[test]
#[ignore = "slow"]
fn a_change_must_leave_the_views_of_the_other_members_valid() {
    let mut cluster = site();
    let vrf = element("services", "<vrf>red</vrf>");
    cluster.session(2).edit("running", &(vrf.clone() + &interface("eth0", "<vrf>red</vrf>"))).ok();
    cluster.nodes[2].agent.kill();
    cluster.leader();
    let mut session = cluster.session(0);
    let deletion = vrf.replace(
        "<vrf>",
        "<vrf xmlns:nc=\"urn:ietf:params:xml:ns:netconf:base:1.0\" nc:operation=\"delete\">",
    );
    for (change, member, path) in
        [(deletion, "node-2", "vrf"), (interface("ge0", "") + &route("ge0"), "node-1", "interface")]
    {
        let error = session.edit("running", &change).fails_with("operation-failed");
        assert_eq!(
            (error.app_tag.as_deref(), error.info("member").as_deref()),
            (Some("quorate:other-view"), Some(member))
        );
        assert!(
            error
                .message
                .starts_with(&format!("the configuration of member {member} would not be valid: ")),
            "{error}"
        );
        assert!(error.path.is_some_and(|it| it.ends_with(path)));
    }
    for member in ["node-1", "node-2"] {
        with(
            &mut session,
            &format!("qc:member=\"{member}\""),
            &edit_config("running", "", &interface("ge0", "")),
        )
        .ok();
    }
    session.edit("running", &(interface("ge0", "") + &route("ge0"))).ok();
    assert!(cluster.nodes[0].cluster_command(&["history"]).contains("edit for member node-2"));
}

#[test]
#[ignore = "slow"]
fn a_new_member_with_an_invalid_view_blocks_only_itself() {
    let mut cluster = site();
    cluster.session(0).edit("running", &route("eth0")).ok();
    let new = cluster.add();
    let arguments = cluster.nodes[new].agent.settings().arguments.clone();
    *cluster.nodes[new].agent.settings() = Settings { arguments, ..settings() };
    cluster.start_joining(new, 0);
    cluster.ready(new);
    let node = &cluster.nodes[new];
    let page = await_status(
        node,
        NOT_SERVING,
        &["is not valid, so it accepts only a change that repairs it: /site:services"],
    );
    let text = "critical node-3: The configuration of this node is not valid, so it accepts only \
                a change that repairs it. (/site:services*)\n\
                To set its node-local data: quorate cluster local --edit FILE";
    await_alarm(&node.agent, "not-sound", text);
    cluster.session(new).edit("running", &hostname("new")).fails_with("data-missing");
    cluster.session(0).edit("running", &route("eth0").replace(">p<", ">q<")).ok();
    follow(node, &page.replace("FILE", &file_with(node, &own(3))), "To set its node-local data: ");
    await_no_alarm(&node.agent, "not-sound");
    await_status(node, WELL, &[]);

    let leader = &cluster.nodes[0];
    leader.cluster_command(&["remove", "node-3"]);
    assert!(leader.cluster_command(&["local", "node-3"]).contains("<hostname>h3</hostname>"));
    follow(
        leader,
        &await_status(leader, WELL, &["The node-local data of node-3 are kept"]),
        "To delete them: ",
    );
    assert!(refusal(leader, &["local", "node-3"]).contains("there is no member node-3"));
}

#[test]
#[ignore = "slow"]
fn candidates_conflict_and_rollbacks_restore_only_in_their_own_view() {
    let cluster = site();
    let revision = cluster.nodes[2].status()["revision"].to_string();
    let mut sessions = [0, 1, 2].map(|node| private(cluster.nodes[node].agent.connect()));
    for (node, session) in sessions.iter_mut().enumerate() {
        session.edit("candidate", &hostname(&format!("new{node}"))).ok();
    }
    with(&mut sessions[0], "qc:member=\"node-2\"", &edit_config("running", "", &hostname("other")))
        .ok();
    sessions[0].ok("<commit/>");
    sessions[1].ok("<commit/>");
    assert_eq!(
        sessions[2].request("<commit/>").error().app_tag.as_deref(),
        Some("quorate:conflict")
    );
    sessions[0].edit("running", &route("eth0")).ok();
    cluster.nodes[1].cluster_command(&["rollback", &revision]);
    sessions[1].holds("running", &own(1));
    sessions[0].holds("running", &own(0).replace(">h0", ">new0"));

    sessions[1].edit("candidate", &(hostname("unconfirmed") + &route("eth0"))).ok();
    sessions[1].ok("<commit><confirmed/></commit>");
    assert!(refusal(&cluster.nodes[0], &["layout", "local", "/"]).contains("in-use"));
    sessions[1].ok("<cancel-commit/>");
    assert_eq!(view_of(&mut sessions[2], 1), data(&own(1)));
}

#[test]
#[ignore = "slow"]
fn a_refused_layout_names_the_member_or_the_nearest_path() {
    let mut cluster = site();
    cluster.session(2).edit("running", &hostname("h0")).ok();
    for (words, expected) in [
        (
            ["shared", HOSTNAME],
            "the data of node-1 differ from those of node-0 at /site:system/hostname",
        ),
        (
            ["local", "/site:services/route/interface"],
            "The nearest path that can is /site:services/route",
        ),
        (["local", "/ietf-netconf-acm:nacm/groups"], "is always shared"),
        (["local", "/site:nothing"], "is not a data node of the models"),
    ] {
        let error = refusal(&cluster.nodes[0], &["layout", words[0], words[1]]);
        assert!(error.contains(expected), "{error}");
    }
    cluster.session(1).edit("running", &hostname("h0")).ok();
    let layout = cluster.nodes[0].cluster_command(&["layout", "shared", HOSTNAME]);
    assert_eq!(layout.trim(), "node-local  /site:interfaces\nAll other data are shared.");
    let away = cluster.follower();
    cluster.nodes[away].agent.kill();
    eventually("the refusal", || {
        let error = refusal(&cluster.nodes[cluster.leader()], &["layout", "shared", INTERFACES]);
        error
            .contains(&format!("all members are there, but node-{away} is not connected"))
            .then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn a_cluster_can_share_a_single_leaf() {
    let cluster = site();
    cluster.nodes[0].cluster_command(&["layout", "local", "/", "--except", "/site:system/domain"]);
    let domain = element("system", "<domain>example.net</domain>");
    let rules = "<nacm xmlns=\"urn:ietf:params:xml:ns:yang:ietf-netconf-acm\"><read-default>deny</read-default></nacm>";
    cluster.session(1).edit("running", &(domain + &route("eth0") + rules)).ok();
    let mut other = cluster.session(2);
    other.holds(
        "running",
        &own(2).replace("</hostname>", "</hostname><domain>example.net</domain>"),
    );
    assert!(other.request(READ).raw.contains("<read-default>deny<"));
}

#[test]
#[ignore = "slow"]
fn applications_hear_only_what_concerns_the_view_of_their_member() {
    let cluster = site();
    let params = json!({ "phases": ["validate", "commit"], "subscriptions": [{ "path": "/site:system" }], "deadline-ms": 60_000 });
    let mut socket = Socket::attach(&cluster.nodes[1].agent, "names", params);
    let values = |request: Value| -> Vec<Value> {
        let items = request["params"]["changes"][0]["items"].as_array().expect("items");
        items.iter().filter_map(|item| item.get("new").cloned()).collect()
    };
    assert_eq!(values(socket.accept("commit")), ["h1"]);
    socket.expect("voting");
    let mut session = cluster.session(0);
    session.edit("running", &hostname("unheard")).ok();
    let domain = element("system", "<hostname>unheard, too</hostname><domain>d</domain>");
    for (attribute, change, after) in
        [("", domain, "d"), ("qc:member=\"node-1\"", hostname("heard"), "heard")]
    {
        session.send_with(
            &format!("xmlns:qc=\"urn:quorate:cluster\" {attribute}"),
            &edit_config("running", "", &change),
        );
        for method in ["validate", "commit"] {
            assert_eq!(values(socket.accept(method)), [after]);
        }
        session.reply().ok();
    }
}

#[test]
#[ignore = "slow"]
fn the_attributes_are_refused_where_they_would_be_ignored() {
    let cluster = site();
    let mut session = cluster.session(0);
    let (other, edit) = ("qc:member=\"node-1\"", edit_config("running", "", &route("eth0")));
    for (attributes, operation, tag) in [
        ("qc:scope=\"local\"", "<get/>", "bad-attribute"),
        (other, "<commit/>", "bad-attribute"),
        (other, &edit_config("candidate", "", &hostname("x")), "bad-attribute"),
        ("qc:member=\"\"", &edit, "bad-attribute"),
        ("qc:scope=\"all\"", &edit, "bad-attribute"),
        ("qc:scope=\"local\"", &edit, "invalid-value"),
        ("qc:member=\"nobody\"", &edit, "invalid-value"),
        ("qc:member=\"nobody\"", READ, "invalid-value"),
    ] {
        with(&mut session, attributes, operation).fails_with(tag);
    }
    session.holds("running", &own(0));
    // The same name for the same edit of another view is another request.
    let edit = edit_config("running", "", &hostname("x"));
    with(&mut session, "qc:transaction-id=\"one\"", &edit).ok();
    with(&mut session, &format!("qc:transaction-id=\"one\" {other}"), &edit)
        .fails_with("bad-attribute");
}

#[test]
#[ignore = "slow"]
fn a_renamed_member_keeps_its_data_and_no_rollback_takes_them_away() {
    let mut cluster = site();
    let revision = cluster.nodes[2].status()["revision"].to_string();
    assert!(cluster.nodes[2].agent.terminate().success());
    cluster.nodes[2].agent.settings().arguments[1] = "renamed".to_owned();
    cluster.nodes[2].spawn_with(&[]);
    cluster.ready(2);
    assert!(refusal(&cluster.nodes[2], &["rollback", &revision]).contains("is not kept any more"));
    cluster.session(2).holds("running", &own(2));
    assert!(
        cluster.nodes[2].cluster_command(&["history"]).contains("node-2 was renamed to renamed")
    );
}
