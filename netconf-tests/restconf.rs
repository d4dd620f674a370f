//! RESTCONF beyond its RFCs: clusters, logins, limits, and the agreement with NETCONF.

mod cluster;
mod compare;
mod connections;
mod cookies;
mod counter;
mod drafts;
mod limits;
mod logins;
mod long_bodies;
mod same_edits;
mod tolerances;

use crate::support::agent::PASSWORD;
use crate::support::cluster::Cluster;
use crate::support::eventually;
use crate::support::http::{Client, JSON, Response};
use crate::support::wire::Wire;
use base64::prelude::{BASE64_STANDARD, Engine};
use std::process::Command;

/// Returns a client for each member.
fn clients(cluster: &Cluster) -> [Client; 3] {
    [0, 1, 2].map(|node| Client::at(&cluster.nodes[node].agent))
}

/// Sends `METHOD PATH BODY`. A relative path begins in the module `quorate-test`.
fn send(client: &Client, request: &str, headers: &[&str]) -> Result<Response, String> {
    let (method, rest) = request.split_once(' ').unwrap();
    let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
    let base = if path.starts_with('/') { "" } else { "/restconf/data/quorate-test:" };
    client.try_request(method, &format!("{base}{path}"), headers, body)
}

/// Opens a connection without curl, and sends this text.
fn raw(client: &Client, text: &str) -> Wire {
    let address = client.origin.trim_start_matches("https://");
    let script = format!("exec openssl s_client -quiet -no-CAfile -connect {address} 2>/dev/null");
    let mut wire = Wire::command(Command::new("sh").args(["-c", &script])).unwrap();
    wire.send(text.as_bytes());
    wire
}

/// Returns the first lines of a request in HTTP/1.1.
fn raw_head(method: &str, path: &str) -> String {
    let login = BASE64_STANDARD.encode(format!("boss:{PASSWORD}"));
    format!(
        "{method} /restconf/data/quorate-test:{path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic {login}\r\nContent-Type: {JSON}\r\n"
    )
}

/// Checks the response against `STATUS TEXT`. It repeats a request that meets an election.
#[track_caller]
fn check(client: &Client, request: &str, headers: &[&str], expected: &str) -> Response {
    let (status, text) = expected.split_once(' ').unwrap_or((expected, ""));
    let response = eventually(request, || {
        let response = send(client, request, headers)
            .unwrap_or_else(|error| panic!("{request:.200}: {error}"));
        (response.status != 503 || status == "503").then_some(response)
    });
    let fits = response.status.to_string() == status && response.body.contains(text);
    assert!(fits, "{request:.200}: expected {expected}, got {response:?}");
    response
}

/// Returns the request that sets `/top/size`.
fn set_size(size: u8, query: &str) -> String {
    format!(r#"PATCH top{query} {{"quorate-test:top":{{"size":{size}}}}}"#)
}

#[track_caller]
fn check_size(client: &Client, size: u8) -> Response {
    check(client, "GET top/size?consistency=linearizable", &[], &format!("200 :{size}}}"))
}

#[track_caller]
fn if_match(response: &Response) -> String {
    format!("If-Match: {}", response.header("ETag").expect(&response.head))
}
