//! Bursts of requests, cancelled requests and slow readers. gNMI has the same connections.

use crate::support::agent::{Agent, PASSWORD};
use crate::support::http::{Client, settings};
use crate::support::wire::Wire;
use base64::prelude::{BASE64_STANDARD, Engine};
use std::process::Command;

/// The types of frames (RFC 9113, 6).
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let len = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&len[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

fn get(stream: u32, path: &str) -> Vec<u8> {
    let login = format!("Basic {}", BASE64_STANDARD.encode(format!("boss:{PASSWORD}")));
    let mut block = Vec::new();
    for field in [
        [":method", "GET"],
        [":scheme", "https"],
        [":authority", "localhost"],
        [":path", path],
        ["authorization", &login],
    ] {
        block.push(0);
        for text in field {
            block.push(text.len().try_into().unwrap());
            block.extend(text.bytes());
        }
    }
    frame(HEADERS, END_STREAM | END_HEADERS, stream, &block)
}

fn http2(agent: &Agent) -> Wire {
    let address = Client::at(agent).origin.replace("https://", "");
    let script = format!("exec openssl s_client -quiet -alpn h2 -connect {address} 2>/dev/null");
    let mut wire = Wire::command(Command::new("sh").args(["-c", &script])).unwrap();
    wire.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    wire.send(&frame(SETTINGS, 0, 0, &[]));
    wire
}

#[track_caller]
fn body(wire: &mut Wire, stream: u32) -> String {
    let mut body = Vec::new();
    loop {
        let head = wire.exactly(9).expect("the connection is open");
        let payload = wire.exactly(u16::from_be_bytes([head[1], head[2]]).into()).unwrap();
        if head[3] == DATA && head[5..] == stream.to_be_bytes() {
            body.extend(payload);
            if head[4] & END_STREAM != 0 {
                return String::from_utf8(body).unwrap();
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn all_parallel_requests_with_the_right_password_are_answered() {
    let agent = Agent::start_with(settings());
    let client = Client::at(&agent).with(&["--parallel", "--parallel-max", "150"]);
    for client in [client.with(&["--http1.1", "--parallel-immediate"]), client] {
        let others = vec![format!("{}/restconf", client.origin); 149];
        let output = client.command("/restconf").args(others).output().unwrap();
        let answers =
            String::from_utf8_lossy(&output.stdout).matches("yang-library-version").count();
        assert_eq!(answers, 150, "{}", String::from_utf8_lossy(&output.stderr));
    }
}

#[test]
fn cancelled_requests_do_not_end_their_connection() {
    let agent = Agent::start_with(settings());
    let mut wire = http2(&agent);
    let cancel = 8_u32.to_be_bytes();
    let mut burst = Vec::new();
    for stream in (1..401).step_by(2) {
        burst.extend(get(stream, "/restconf"));
        burst.extend(frame(RST_STREAM, 0, stream, &cancel));
    }

    wire.send(&[burst, get(401, "/restconf")].concat());
    assert!(body(&mut wire, 401).contains("yang-library-version"));
}

mod long {
    use super::{Agent, Client, WINDOW_UPDATE, body, frame, get, http2, settings};
    use std::time::Duration;

    #[test]
    #[ignore = "it outlasts the limit for idle connections: `tools/check --long` runs it"]
    fn a_slow_reader_gets_the_end_of_its_reply() {
        let agent = Agent::start_with(settings());
        let path = "/restconf/data/quorate-test:payload";
        // The rest after the first window fits into the buffers, so the request has ended.
        let text = "x".repeat(70_000);
        let data = format!(r#"{{"quorate-test:payload":{{"text":"{text}"}}}}"#);
        assert_eq!(Client::at(&agent).request("PUT", path, &[], &data).status, 201);

        let mut wire = http2(&agent);
        wire.send(&get(1, path));
        std::thread::sleep(Duration::from_secs(85));
        for stream in [0, 1] {
            wire.send(&frame(WINDOW_UPDATE, 0, stream, &100_000_u32.to_be_bytes()));
        }
        assert!(body(&mut wire, 1).contains(&text));
    }
}
