//! Applications as users, and the accounts that may do more.

use super::support::{REQUIRED, RESET, ROUTE, Relay, agent_with, route_edit};
use crate::support::access::{People, nacm, xml};
use crate::support::agent::{Agent, Settings};
use crate::support::needs;
use crate::support::routes::{read_ids, routes};
use crate::support::socket::{Socket, await_listed};
use serde_json::{Value, json};
use std::os::unix::fs::MetadataExt;

#[track_caller]
fn check(result: Result<Value, Value>, tag: &str) {
    let error = result.unwrap_err();
    assert_eq!((&error["code"], &error["data"]["tag"]), (&json!(3), &json!(tag)), "{error}");
}

#[test]
fn an_application_reads_and_edits_as_one_transaction() {
    let agent = Agent::start();
    let mut socket = Socket::attach(&agent, "tool", json!({}));
    let mut named = route_edit(1);
    (named["transaction"], named["edits"][0]["op"]) = (json!("once"), json!("create"));
    for _ in 0..2 {
        assert_eq!(socket.request("edit", named.clone()), Ok(json!({})));
    }
    let edits = [route_edit(2)["edits"][0].clone(), named["edits"][0].clone()];
    let error = socket.request("edit", json!({ "edits": edits })).unwrap_err();
    assert_eq!(
        error["data"],
        json!({ "tag": "data-exists", "path": format!("{ROUTE}[id='0000001']") })
    );
    let route = json!({ "id": "0000001", "next-hop": "192.0.2.1" });
    let read = socket.request("get", json!({ "xpath": format!("{ROUTE}[id > 0]") })).unwrap();
    assert_eq!(read["data"], json!({ "bench-routes:routes": { "route": [route] } }));
    agent.session().edit("running", &routes(0..5000)).ok();
    let later =
        socket.request("get", json!({ "datastore": "operational", "path": ROUTE })).unwrap();
    let all = later["data"]["bench-routes:routes"]["route"].as_array().unwrap();
    assert!(all.len() == 5000 && all.iter().all(|route| route["metric"] == 1));
    assert_eq!(later["revision"], read["revision"].as_u64().unwrap() + 1);
}

#[test]
fn an_application_has_a_session_whose_locks_end_with_it() {
    let agent = Agent::start();
    let (mut socket, mut session) = (Socket::attach(&agent, "tool", json!({})), agent.session());
    let call = |name, input| json!({ "path": format!("/ietf-netconf:{name}"), "input": input });
    let lock = call("lock", json!({ "target": { "running": [null] } }));
    let mut edit = route_edit(1);
    edit["datastore"] = json!("candidate");
    socket.request("edit", edit).unwrap();
    socket
        .request("call", call("commit", json!({ "confirmed": [null], "confirm-timeout": 60 })))
        .unwrap();
    socket.request("call", lock.clone()).unwrap();
    assert_eq!(read_ids(&mut session), [1].into());
    check(socket.request("call", call("lock", json!({ "a><b": 1 }))), "invalid-value");
    check(socket.request("call", call("edit-config", json!({}))), "operation-not-supported");

    let mut other = Socket::attach(&agent, "tool", json!({}));
    let holder =
        other.request("call", lock.clone()).unwrap_err()["data"]["info"]["session-id"].clone();
    session.ok(&format!("<kill-session><session-id>{holder}</session-id></kill-session>"));
    assert_eq!((socket.next(), read_ids(&mut session)), (None, [].into()));
    other.request("call", lock).unwrap();
    drop(other);
    crate::support::eventually("the lock ends", || {
        session.edit("running", &routes([2])).is_ok().then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn the_socket_is_closed_to_others_unless_it_has_a_group() {
    let mode = |agent: &Agent| {
        let socket = std::fs::metadata(agent.path("applications.sock")).unwrap();
        (socket.mode() & 0o777, socket.gid())
    };
    let group = rustix::process::getgid().as_raw();
    assert_eq!(mode(&Agent::start()), (0o600, group));
    assert_eq!(mode(&agent_with(&format!("[applications]\ngroup = '{group}'"))), (0o660, group));
    for (file, text) in [
        ("[applications]\ngroup = 'no-such-group'", "there is no such group"),
        ("[[applications.required]]\nname = 'a'\npaths = ['/m:x']", "/m:x is not a data node"),
        ("[[applications.required]]\nname = 'a'\npaths = []", "`a` needs paths"),
    ] {
        let settings = Settings { file: file.to_owned(), ..Settings::default() };
        let log = Agent::try_start(settings).err().unwrap().log;
        assert!(log.contains(text), "{log}");
    }
}

#[test]
#[ignore = "slow, needs accounts"]
fn only_listed_accounts_take_part_and_all_others_are_under_access_control() {
    needs::ACCOUNTS.require();

    let agent = agent_with(&format!(
        "[applications]\ngroup = 'daemon'\naccounts = ['bin']\n{REQUIRED}user = 'root'"
    ));
    let (mut user, mut trusted) =
        (Relay::of_account(&agent, "nobody"), Relay::of_account(&agent, "bin"));
    let follow = json!({ "subscriptions": [{ "path": "/" }] });
    for params in [
        follow.clone(),
        json!({ "providers": [{ "path": "/bench-routes:routes" }] }),
        json!({ "operations": [{ "path": "/a:b" }] }),
        json!({ "states": ["/bench-routes:routes"] }),
    ] {
        check(user.socket.try_attach("a", params), "access-denied");
    }
    // A user cannot take the place of an application by its name.
    user.socket.try_attach("routes", json!({})).unwrap();
    await_listed(&agent, "routes", "presence", json!("absent"));
    check(trusted.socket.try_attach("routes", follow.clone()), "access-denied");
    trusted.socket.try_attach("a", follow).unwrap();
    assert_eq!(await_listed(&agent, "a", "account", json!("bin"))["process"], trusted.process.id());

    let first = trusted.socket.expect("commit");
    trusted.socket.fail(&first, json!({ "code": 2, "message": "a secret" }));
    assert!(
        await_listed(&agent, "a", "revisions-behind", json!(0)).to_string().contains("a secret")
    );
    let state = json!({ "datastore": "operational", "path": "/quorate-cluster:cluster-state" });
    let state = user.socket.request("get", state).unwrap().to_string();
    assert!(state.contains("could not apply") && !state.contains("a secret"), "{state}");

    let name = |value| json!({ "edits": [{ "path": "/quorate-test:top/name", "value": value }] });
    let read = json!({ "path": "/quorate-test:top" });
    Socket::attach(&agent, "tool", json!({})).request("edit", name("secret")).unwrap();
    agent.session().edit("running", &nacm("read-default=deny")).ok();
    for socket in [&mut user.socket, &mut trusted.socket] {
        assert_eq!(socket.request("get", read.clone()).unwrap()["data"], json!({}));
        check(socket.request("edit", name("mine")), "access-denied");
        check(socket.request("get", json!({ "question": 1, "side": "after" })), "invalid-value");
    }
    for method in ["coverage", "trace"] {
        check(user.socket.request(method, json!({ "application": "a" })), "access-denied");
    }
    assert!(user.socket.request("state", json!({ "edits": [] })).is_err());

    // Users have their own limit of connections.
    let mut more: Vec<Relay> = (1..16).map(|_| Relay::of_account(&agent, "nobody")).collect();
    more.iter_mut().for_each(|it| drop(it.socket.try_attach("a", json!({})).unwrap()));
    let refusal = Relay::of_account(&agent, "nobody").socket.next().unwrap();
    assert_eq!(refusal["error"]["message"], "too many applications are connected");
    for account in ["70001", "70002", "70003"].repeat(16) {
        more.push(Relay::of_account(&agent, account));
        more.last_mut().unwrap().socket.try_attach("a", json!({})).unwrap();
    }
    assert!(Relay::of_account(&agent, "70004").socket.next().unwrap()["error"].is_object());
    Relay::of_account(&agent, "bin").socket.try_attach("b", json!({})).unwrap();
}

#[test]
fn an_application_that_dies_during_a_call_leaves_no_lock_behind() {
    let agent = super::support::agent_with_actions();
    let operations = json!({ "operations": [{ "path": RESET, "deadline-ms": 3_600_000 }] });
    let (mut handler, mut socket) =
        (Socket::attach(&agent, "a", operations), Socket::attach(&agent, "b", json!({})));
    let item = "/quorate-test-access:box/item[id='1']";
    socket.request("edit", json!({ "edits": [{ "path": item, "value": {} }] })).unwrap();
    let input = json!({ "target": { "running": [null] } });
    socket.request("call", json!({ "path": "/ietf-netconf:lock", "input": input })).unwrap();
    socket.send_request("call", json!({ "path": format!("{item}/reset") }));
    let call = handler.expect("call");
    drop(socket);
    assert_eq!(handler.expect("cancel")["params"]["question"], call["id"]);
    agent.session().ok("<lock><target><running/></target></lock>");
}

#[test]
fn voters_do_not_tell_a_reader_how_its_guess_differs_from_hidden_data() {
    let mut settings = crate::support::access::settings();
    settings.file += "[[applications.required]]\nname = 'a'\npaths = ['/quorate-test-access:box']";
    let agent = Agent::start_with(settings);
    let mut people = People::at(&agent);
    let guess = format!(
        "<validate><source><config>{}</config></source></validate>",
        xml("box{secret=guess}")
    );
    people.session("ann").ok(&guess);
    let mut root = agent.session();
    root.request(&guess).fails_with("operation-failed");
    root.edit("candidate", &xml("box{secret=new}")).ok();
    let validate = "<validate><source><candidate/></source></validate>";
    people.session("ann").ok(validate);
    root.request(validate).fails_with("operation-failed");
}

#[test]
fn an_application_validates_a_datastore_or_a_configuration() {
    let agent = Agent::start();
    let mut socket = Socket::attach(&agent, "tool", json!({}));
    for (input, is_valid) in [
        (json!({ "ietf-netconf:source": { "running": [null] } }), true),
        (json!({ "source": { "config": { "bench-routes:routes": {} } } }), true),
        (json!({ "source": { "config": { "bench-routes:unknown": 1 } } }), false),
        (json!({ "source": "running" }), false),
    ] {
        let call = json!({ "path": "/ietf-netconf:validate", "input": input });
        assert_eq!(socket.request("call", call).is_ok(), is_valid, "{input}");
    }
}
