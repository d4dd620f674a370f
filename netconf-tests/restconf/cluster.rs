//! Any member answers any request.

use super::{check, check_size, clients, if_match, set_size};
use crate::support::agent::root;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::http::{Client, Response, settings};
use crate::support::socket::Socket;
use serde_json::json;

/// Starts three members with the size 1.
fn start() -> (Cluster, [Client; 3]) {
    let cluster = Cluster::start_like(3, &settings());
    let all = clients(&cluster);
    check(&all[0], &set_size(1, ""), &[], "204");
    (cluster, all)
}

fn revision(response: &Response) -> &str {
    response.header("Quorate-Revision").unwrap()
}

#[test]
#[ignore = "slow"]
fn etags_are_equal_on_all_members_and_after_a_restart() {
    let (mut cluster, [a, ..]) = start();
    let tag = if_match(&check(&a, "GET top", &[], "200"));
    check(&a, r#"PUT hop=x {"quorate-test:hop":[{"id":"x"}]}"#, &[], "201");
    cluster.nodes[2].agent.crash();
    cluster.await_same_data();
    let [a, b, c] = &clients(&cluster);
    for path in ["top", "top/size", "hop=x", "/restconf/data"] {
        let tags = [a, b, c].map(|it| if_match(&check(it, &format!("GET {path}"), &[], "200")));
        assert!(tags.iter().all(|it| *it == tags[0]), "{path}: {tags:?}");
    }
    let next = if_match(&check(c, &set_size(2, ""), &[&tag], "204"));
    check(b, &set_size(3, ""), &[&tag], "412");
    check(a, &set_size(3, ""), &[&next], "204");
}

#[test]
#[ignore = "slow"]
fn another_member_confirms_or_cancels_a_commit() {
    let (_cluster, [a, b, c]) = &start();
    for (size, operation) in [(2, "commit"), (3, "cancel-commit")] {
        let pending = check(a, &set_size(size, "?confirmed=600"), &[], "204");
        check_size(c, size);
        check(c, &set_size(9, ""), &[], "409 in-use");
        let input =
            json!({ "ietf-netconf:input": { "persist-id": pending.header("Quorate-Persist-Id") } });
        check(
            b,
            &format!("POST /restconf/operations/ietf-netconf:{operation} {input}"),
            &[],
            "204",
        );
        check_size(c, 2);
    }
    check(a, &set_size(4, "?confirmed=600&persist=p"), &[], "204");
    check(b, &set_size(5, "?persist-id=wrong"), &[], "400");
    check(b, &set_size(5, "?persist-id=p"), &[], "204");
    check(c, &set_size(6, "?confirmed=1"), &[], "204");
    eventually("the rollback", || {
        check(c, "GET top/size", &[], "200").body.contains('5').then_some(())
    });
}

#[test]
#[ignore = "slow"]
fn a_repeated_edit_succeeds_and_changes_nothing() {
    let (_cluster, [a, b, c]) = &start();
    let tag = if_match(&check(a, "GET top", &[], "200"));
    let edits: [(&str, &[&str], &str); 5] = [
        (&set_size(2, ""), &["Quorate-Transaction: 1", &tag], "204"),
        (r#"POST top {"quorate-test:flag":{}}"#, &["Quorate-Transaction: 2"], "201"),
        ("DELETE top/flag", &["Quorate-Transaction: 3"], "204"),
        (r#"POST top?comment=c {"quorate-test:name":"n"}"#, &["Quorate-Transaction: 4"], "201"),
        (&set_size(3, "?confirmed=600"), &["Quorate-Transaction: 5"], "204"),
    ];
    for (request, headers, status) in edits {
        let [first, again] = [a, b].map(|it| check(it, request, headers, status));
        assert_eq!(first.header("Quorate-Persist-Id"), again.header("Quorate-Persist-Id"));
        assert_eq!(revision(&check(b, "GET top", &[], "200")), revision(&first), "{request}");
    }
    check(c, edits[0].0, edits[0].1, "204");
    check(c, &set_size(9, ""), &["Quorate-Transaction: 1"], "400 quorate:transaction-id-used");
    check_size(c, 3);
}

#[test]
#[ignore = "slow"]
fn an_edit_takes_a_base_a_dry_run_and_a_comment() {
    let (_cluster, [a, b, c]) = &start();
    let before = check_size(a, 1);
    let base = format!("?base={}", revision(&before));
    check(b, &set_size(2, "?dry-run"), &[], "204");
    check(b, r#"PUT bounds/even?dry-run {"quorate-test:even":1}"#, &[], "412 must-violation");
    assert_eq!(revision(&check_size(b, 1)), revision(&before));
    check(b, r#"PUT bounds/even?comment=ticket%207 {"quorate-test:even":2}"#, &[], "201");
    check(b, "GET /restconf/data/quorate-cluster:commit-history", &[], "200 ticket 7");
    check(c, &set_size(2, &base), &[], "204");
    check(a, &set_size(3, &base), &[], "409 quorate:conflict");
    check(a, &set_size(3, "?base=999"), &[], "409");
    check_size(a, 2);
}

#[test]
#[ignore = "slow"]
fn member_selects_the_view() {
    let (cluster, [a, b, c]) = &start();
    cluster.nodes[0].cluster_command(&["layout", "local", "/quorate-test:top/size"]);
    check(a, &set_size(2, "?member=node-1"), &[], "204");
    check_size(b, 2);
    check_size(c, 1);
    let tag = if_match(&check(c, "GET top?member=node-1", &[], "200 :2"));
    check(c, &set_size(3, ""), &[&tag], "412");
    check(c, &set_size(3, "?member=node-1"), &[&tag], "204");
    check(c, "GET top?member=node-1&content=config&scope=local", &[], "200 :3");
    check(c, "GET top?member=nobody", &[], "400");
}

#[test]
#[ignore = "slow"]
fn member_selects_the_state_and_the_operations() {
    let mut settings = settings();
    settings.arguments = vec![
        "--yang-dir".to_owned(),
        format!("{}/netconf-tests/applications/yang", root().display()),
    ];
    settings.modules = Some(vec!["box".to_owned()]);
    let mut cluster = Cluster::start_like(3, &settings);
    let [a, ..] = &clients(&cluster);
    let offers = json!({ "states": ["/box:health/load"], "operations": [{ "path": "/box:ping", "deadline-ms": 60_000 }] });
    let mut device = Socket::attach(&cluster.nodes[1].agent, "device", offers);
    device
        .request("state", json!({ "edits": [{ "path": "/box:health/load", "value": 7 }] }))
        .unwrap();
    let load = "GET /restconf/data/box:health/load?member=node-1";
    check(a, load, &[], "200 :7");
    check(a, load, &["Accept: application/yang-data+xml"], "200 >7<");
    check(a, "GET /restconf/data/box:health/load", &[], "404");
    check(&a.user("guest"), "POST /restconf/operations/box:reboot?member=node-1", &[], "403");
    let answer = std::thread::spawn(move || {
        let call = device.expect("call");
        device.answer(&call, json!({ "output": { "sent": 4 } }));
        device
    });
    check(
        a,
        r#"POST /restconf/operations/box:ping?member=node-1 {"box:input":{"host":"h"}}"#,
        &[],
        "200 :4",
    );
    answer.join().unwrap();
    cluster.nodes[1].agent.kill();
    check(a, load, &[], "503");
}

#[test]
#[ignore = "slow"]
fn a_member_without_a_majority_answers_503_and_changes_nothing() {
    let (mut cluster, [a, ..]) = start();
    cluster.nodes[1..].iter_mut().for_each(|it| it.agent.kill());
    eventually("no leader", || cluster.nodes[0].status()["leader"].is_null().then_some(()));
    for request in [&set_size(2, ""), "GET top"] {
        let response = check(&a, request, &[], "503 quorate:no-");
        assert!(response.header("Retry-After").is_some_and(|it| it.parse::<u8>().is_ok()));
    }
    check(&a, "GET /restconf/data/quorate-cluster:cluster-state", &[], "200 node-2");
    cluster.nodes[1].agent.run();
    check_size(&a, 1);
}
