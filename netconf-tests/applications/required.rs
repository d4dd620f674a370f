//! The ways on which a change could pass a required application.

use super::support::{NAME, REQUIRED, add_route, follower, voter};
use crate::support::agent::{Agent, Settings};
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::routes::routes;
use crate::support::session::edit_config;
use crate::support::slow_link::Link;
use crate::support::small_disk::SmallDisk;
use crate::support::socket::{Socket, await_listed};
use crate::support::xml::BASE;
use serde_json::{Value, json};

/// A deadline that no test reaches.
const PATIENT: u64 = 60_000;
const MODULE: &str = "/switch";

fn settings() -> Settings {
    let modules = Some(vec!["switch".to_owned()]);
    Settings { modules, arguments: super::device::settings().arguments, ..Settings::default() }
}

/// Returns a top-level element of the module `switch`.
fn element(name: &str, content: &str) -> String {
    format!("<{name} xmlns=\"urn:quorate:test:switch\">{content}</{name}>")
}

/// Requires an application for `path`. `change` alters only its defaults, and `harmless` changes data
/// that could do that. `expected` is what the application is asked.
#[track_caller]
fn check(path: &str, [start, harmless, change]: [&str; 3], expected: &Value) {
    let path = format!("{MODULE}:{path}");
    let mut agent = Agent::start_with(settings());
    agent.session().edit("running", start).ok();
    assert!(agent.terminate().success());
    agent.settings().file =
        format!("[[applications.required]]\nname = 'guard'\npaths = ['{path}']\n");
    agent.run();
    let mut session = agent.session();
    session.edit("running", harmless).ok();
    let error = session.edit("running", change).fails_with("operation-failed");
    assert!(error.message.contains("this application is required"), "{error:?}");

    let params = json!({ "phases": ["validate"], "subscriptions": [{ "path": path }] });
    let mut socket = Socket::attach(&agent, "guard", params);
    socket.expect("voting");
    session.send(&edit_config("running", "", change));
    let asked = socket.expect("validate");
    let changes = &asked["params"]["changes"][0];
    assert_eq!(changes.get("entries").unwrap_or(&changes["items"]), &json!([expected]));
    socket.fail(&asked, json!({ "code": 1, "message": "never" }));
    assert!(session.reply().error().message.ends_with("never"));
}

#[test]
#[ignore = "slow"]
fn a_when_on_other_data_does_not_switch_a_default_behind_its_back() {
    let start = element("port", "<id>1</id><mtu>9000</mtu>");
    let [harmless, change] = ["plain", "jumbo"].map(|mode| element("mode", mode));
    let (edits, port) = ([&*start, &harmless, &change], format!("{MODULE}:port[id='1']"));
    check(
        "port/jumbo",
        edits,
        &json!({ "path": format!("{port}/jumbo/buffers"), "op": "default", "new": 4 }),
    );
    let before = json!({ "id": 1, "mtu": 9000 });
    let after = json!({ "id": 1, "mtu": 9000, "jumbo": { "buffers": 4 } });
    check("port", edits, &json!({ "path": port, "before": before, "after": after }));
}

#[test]
fn an_entry_needs_it_only_if_the_when_of_its_defaults_is_true() {
    let file =
        format!("[[applications.required]]\nname = 'guard'\npaths = ['{MODULE}:port/jumbo']\n");
    let agent = Agent::start_with(Settings { file, ..settings() });
    let (mut session, port) = (agent.session(), element("port", "<id>1</id>"));
    session.edit("running", &port).ok();
    let deletion =
        port.replace("<port ", &format!("<port xmlns:nc=\"{BASE}\" nc:operation=\"delete\" "));
    session.edit("running", &(deletion.clone() + &element("mode", "jumbo"))).ok();
    session.edit("running", &port).fails_with("operation-failed");
    let mut socket = Socket::attach(
        &agent,
        "guard",
        json!({ "subscriptions": [{ "path": format!("{MODULE}:port") }] }),
    );
    socket.accept("commit");
    socket.expect("voting");
    session.edit("running", &port).ok();
    drop(socket);
    await_listed(&agent, "guard", "presence", json!("absent"));
    session.edit("running", &deletion).fails_with("operation-failed");
}

#[test]
fn another_case_does_not_switch_a_default_behind_its_back() {
    let [start, harmless] = ["one", "two"].map(|mode| element("mode", mode));
    let expected = json!({ "path": format!("{MODULE}:link/auto"), "op": "default", "old": true });
    check("link/auto", [&start, &harmless, &element("link", "<rate>10</rate>")], &expected);
}

#[test]
fn a_new_entry_does_not_bring_a_default_behind_its_back() {
    let [start, change] = ["<id>1</id>", "<id>2</id>"].map(|content| element("port", content));
    let expected =
        json!({ "path": format!("{MODULE}:port[id='2']/mtu"), "op": "default", "new": 1500 });
    check("port/mtu", [&start, &element("port", "<id>1</id><name>one</name>"), &change], &expected);
}

/// The member whose application refuses everything, and the leader. Only this member connects to it.
const STRICT: usize = 2;
const LEADER: usize = 1;

/// Attaches the required application to all members, and returns the connections of those that only follow.
fn attach_all(cluster: &Cluster, deadline_ms: u64) -> [Socket; 2] {
    eventually("the leadership moves", || {
        cluster.nodes[0].try_cluster_command(&["transfer-leadership", "--to", "node-1"]);
        (cluster.leader() == LEADER).then_some(())
    });
    let mut strict = voter(&cluster.nodes[STRICT].agent, deadline_ms);
    std::thread::spawn(move || {
        while let Some(message) = strict.next() {
            match message["method"].as_str() {
                Some("prepare") => strict.fail(&message, json!({ "code": 1, "message": "never" })),
                Some("commit") => strict.answer(&message, json!({})),
                Some(_) | None => {}
            }
        }
    });
    [0, LEADER].map(|node| {
        let mut socket = follower(&cluster.nodes[node].agent, json!({}));
        socket.expect("voting");
        socket
    })
}

#[test]
#[ignore = "slow"]
fn a_change_does_not_pass_a_member_whose_connection_is_reset() {
    let links = [(); 3].map(|()| Link::default());
    let cluster = Cluster::start_behind(&links, REQUIRED);
    let (_followers, mut session) = (attach_all(&cluster, PATIENT), cluster.session(LEADER));
    let mut is_refused = |id| {
        eventually("the member is asked", || {
            (!session.edit("running", &routes([id, id + 1])).is_ok()).then_some(())
        });
        // The question is still on its way when the connection ends.
        links[LEADER].delay(1000);
        add_route(&mut session, id + 2);
        links[LEADER].reset();
        session.reply().raw.contains("never")
    };
    // A busy machine can need longer to reconnect than votes wait.
    assert!([10, 20, 30, 40, 50].into_iter().any(&mut is_refused));
}

#[test]
#[ignore = "slow, needs mounts"]
fn a_member_with_a_full_disk_follows_a_policy_that_it_could_not_store() {
    let disk = SmallDisk::mount();
    let others = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let [first, second] = others.each_ref().map(|directory| directory.path().join("data"));
    let cluster = Cluster::start_in_with(&[first, second, disk.data()], REQUIRED);
    let (_followers, mut session) = (attach_all(&cluster, PATIENT), cluster.session(LEADER));
    disk.fill();
    session
        .edit("running", &NAME.replace("name", "blob").replace("other", &"A".repeat(4 << 20)))
        .ok();
    eventually("the member falls behind", || {
        (cluster.nodes[STRICT].status()["in-sync"] == false).then_some(())
    });
    cluster.nodes[LEADER].cluster_command(&["policy", "fully-synchronous"]);
    let error = session.edit("running", &routes([1])).error();
    assert_eq!(error.message, "member node-2 refused the change: its disk is full");
    let (_, page) = cluster.nodes[LEADER].status_text();
    assert!(page.contains("until there is free space, changes can be refused"), "{page}");
    assert!(page.contains("on the leader: quorate cluster policy synchronous"), "{page}");
    cluster.nodes[LEADER].cluster_command(&["policy", "synchronous"]);
    session.edit("running", &routes([1])).ok();
}

mod long {
    use super::{Cluster, LEADER, Link, REQUIRED, attach_all, routes};

    #[test]
    #[ignore = "it waits for the timeout of the leader: `tools/check --long` runs it"]
    fn a_change_does_not_pass_a_member_behind_a_slow_link() {
        let links = [(); 3].map(|()| Link::default());
        let cluster = Cluster::start_behind(&links, REQUIRED);
        let (_followers, mut session) = (attach_all(&cluster, 100), cluster.session(LEADER));
        links[LEADER].limit(20_000);
        let error = session.edit("running", &routes(0..50_000)).error();
        assert_eq!(error.message, "member node-2 refused the change: it did not vote in time");
    }
}
