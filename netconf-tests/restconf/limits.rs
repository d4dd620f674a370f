//! Malformed, oversized and slow requests get the right status, and change nothing.

use super::{check, check_size, raw, raw_head, set_size};
use crate::support::agent::Agent;
use crate::support::http::{Client, Response, settings};
use crate::support::wire::Wire;

/// Starts an agent with the size 1, and with these settings of `[sessions]`.
fn start(sessions: &str) -> (Agent, Client) {
    let mut settings = settings();
    settings.file += &format!("[sessions]\n{sessions}\n");
    let agent = Agent::start_with(settings);
    let client = Client::at(&agent);
    check(&client, &set_size(1, ""), &[], "204");
    (agent, client)
}

/// Returns an edit that goes on with `rest` after its usual headers.
fn edit(rest: &str) -> String {
    raw_head("PUT", "top") + rest
}

#[track_caller]
fn status(wire: &mut Wire) -> u16 {
    Response::parse(&String::from_utf8(wire.until(b"\r\n\r\n").expect("a response")).unwrap())
        .status
}

#[test]
#[ignore = "slow"]
fn malformed_and_deeply_nested_requests_are_refused() {
    let (_agent, client) = start("");
    let nested =
        |open: &str, close: &str, depth| format!("{}1{}", open.repeat(depth), close.repeat(depth));
    for request in [
        r#"PUT top {"quorate-test:top":{"size":2}"#,
        r#"PUT top {"quorate-test:top":{"size":2}}]"#,
        r#"PUT top <!DOCTYPE top [<!ENTITY a "2">]><top xmlns="urn:quorate:test"><size>&a;</size></top>"#,
        "GET hop=%ff",
        "GET hop?limit=99999999999999999999999",
        &set_size(2, &format!("?comment={}", "c".repeat(1025))),
        &format!(r#"PUT top {{"quorate-test:top":{}}}"#, nested("[", "]", 100_000)),
        &format!(r#"PUT payload {{"quorate-test:payload":{}}}"#, nested("{\"a\":", "}", 100_000)),
        &format!(
            r#"PUT payload <payload xmlns="urn:quorate:test">{}</payload>"#,
            nested("<a>", "</a>", 100_000)
        ),
        &format!("GET top?fields={}", nested("plain(", ")", 2000)),
        &format!("GET /restconf/streams/NETCONF/json?filter={}", nested("(", ")", 5000)),
    ] {
        check(&client, request, &[], "400 error-tag");
    }
    for text in [
        "no http\r\n\r\n",
        &edit("Content-Length: 1\r\nContent-Length: 2\r\n\r\n{}"),
        &edit("Transfer-Encoding: chunked\r\n\r\nx\r\n"),
    ] {
        assert_eq!(status(&mut raw(&client, text)), 400, "{text}");
    }
    check_size(&client, 1);
}

#[test]
fn a_client_that_is_still_sending_receives_its_refusal() {
    let (_agent, client) = start("received-mib = 1");
    let long = set_size(2, "") + &" ".repeat(2 << 20);
    for client in [client.with(&["--http1.1"]), client.clone()] {
        check(&client, &long, &[], "413 too-big");
        check(&client.user(""), &long, &[], "401");
        check(&client, "DELETE top", &[&format!("Padding: {}", "a".repeat(40_000))], "431");
    }
    assert_eq!(status(&mut raw(&client, &edit("Content-Length: 99999999999\r\n\r\n"))), 413);
    check_size(&client, 1);
}

#[test]
#[ignore = "slow"]
fn streams_count_as_sessions_until_their_clients_leave() {
    let (_agent, boss) = start("max = 16");
    let guest = boss.user("guest");
    let streams = Vec::from_iter((0..16).map_while(|_| {
        let mut wire = Wire::command(&mut guest.command("/restconf/streams/NETCONF/json")).unwrap();
        (status(&mut wire) == 200).then_some(wire)
    }));
    assert!((1..=12).contains(&streams.len()));
    check(&guest, "GET top", &[], "503 resource-denied");
    check_size(&boss, 1);
    drop(streams);
    check_size(&guest, 1);
}

mod long {
    use super::{check, check_size, edit, raw, start, status};

    #[test]
    #[ignore = "the patch is large: `tools/check --long` runs it"]
    fn a_patch_with_too_many_edits_is_refused() {
        let (_agent, client) = start("");
        let edits =
            Vec::from_iter((0..=100_000).map(|id| {
                format!(r#"{{"edit-id":"{id}","operation":"remove","target":"/size"}}"#)
            }));
        let patch = format!(
            r#"PATCH top {{"ietf-yang-patch:yang-patch":{{"patch-id":"p","edit":[{}]}}}}"#,
            edits.join(",")
        );
        check(&client, &patch, &["Content-Type: application/yang-patch+json"], "413");
        check_size(&client, 1);
    }

    #[test]
    #[ignore = "it waits for the time limits: `tools/check --long` runs it"]
    fn slow_requests_and_idle_connections_end() {
        let (_agent, client) = start("");
        let body = edit("Content-Length: 99\r\n\r\n{\"quorate-test:top\":{}}");
        let texts = ["", "GET / HTTP/1.1\r\nHo", &body, &edit("\r\n")];
        let [mut silent, head, body, idle] = texts.map(|text| raw(&client, text));
        for (mut wire, expected) in [(head, 408), (body, 408), (idle, 400)] {
            assert_eq!(status(&mut wire), expected);
            wire.rest();
        }
        silent.closes();
        check_size(&client, 1);
    }
}
