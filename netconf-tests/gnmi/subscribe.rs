//! Subscribe (3.5).

use super::{application, check, push, start};
use crate::support::push::Subscriber;
use crate::support::socket::Socket;
use serde_json::json;
use std::time::{Duration, Instant};

#[test]
fn once_and_poll_send_the_data_and_then_a_sync() {
    check(
        "subscribe once @*/config/mtu @c @a/name => @a/config/mtu=9000 @b/config/mtu=1500 @a/name=a sync
        next => end
        subscribe once /ports updates_only=1 => sync
        next => end
        subscribe once /port prefix=/ports depth=1 target=edge => target=edge @a/name=a @b/name=b sync
        subscribe poll /box => sync
        set update /box/text x
        poll => /box/text=x sync
        poll => /box/text=x sync
        stop_sending
        next => end",
    );
}

#[test]
fn on_change_sends_changed_leafs_deletes_and_returns_to_the_default() {
    check(
        "subscribe on_change @c /box /oc-lab:cooling => /oc-lab:cooling/air=1 sync
        stop_sending
        set update @a/config/note other
        set update @c/config/name c
        next => @c/config/mtu=1500 @c/config/name=c @c/name=c
        set update @c/config/mtu 1500
        set update @c/config/mtu 100 update @c/config/tag list:x,y
        next => @c/config/mtu=100 @c/config/tag=list:x,y
        set update @c/config/tag list:y,x
        next => @c/config/tag=list:y,x
        set delete @c/config/mtu delete @c/config/tag
        next => -@c/config/tag @c/config/mtu=1500
        set delete @c
        next => -@c
        set update /oc-lab:cooling/water 2
        next => -/oc-lab:cooling/air /oc-lab:cooling/water=2
        set update /box/lid json:{}
        next => /box/lid=json_ietf:{}
        subscribe target_defined @*/config/mtu updates_only=1 encoding=proto target=edge => sync
        set delete @a update @b/config/mtu 100 update @b/config/note other
        next => target=edge -@a/config/mtu @b/config/mtu=uint:100",
    );
}

#[test]
#[ignore = "slow"]
fn samples_and_heartbeats_repeat_values_unless_they_are_suppressed() {
    let (_agent, mut client) = start();
    for mode in [
        "sample interval=200",
        "on_change heartbeat=200",
        "sample interval=100 suppress_redundant=1 heartbeat=300",
    ] {
        let start = Instant::now();
        client.check(&format!("subscribe {mode} @a/name => @a/name=a sync"));
        client.check(&"next => @a/name=a\n".repeat(3));
        assert!(start.elapsed() >= Duration::from_millis(400), "{mode}");
    }
    client.check(
        "subscribe sample /ports interval=100 suppress_redundant=1 updates_only=1 => sync
        set update @a/config/note x
        next => @a/config/note=x
        set delete @a/config/note
        next => -@a/config/note
        subscribe sample @*/name interval=100 => @a/name=a @b/name=b sync
        set delete @a
        next =>> -@a/name @b/name=b
        next => @b/name=b",
    );
}

#[test]
fn pushed_state_arrives_on_change_and_leaves_with_its_application() {
    let (mut agent, mut client) = start();
    client.check("subscribe target_defined @*/state => sync");
    let mut links = application(&agent);
    for (port, state, update) in [
        ("a", json!({ "status": "up", "octets": "1" }), "@a/state/octets=1 @a/state/status=up"),
        ("a", json!({ "status": "up", "octets": "2" }), "@a/state/octets=2"),
        ("c", json!({ "status": "down" }), "@c/state/status=down"),
        ("a", json!(null), "-@a/state"),
    ] {
        push(&mut links, port, state);
        client.check(&format!("next => {update}"));
    }
    drop(links);
    client.check("next => -@c/state");
    assert!(agent.terminate().success());
    client.check("next => UNAVAILABLE ~");
}

#[test]
#[ignore = "slow"]
fn a_provider_is_sampled_in_each_mode() {
    let (agent, mut client) = start();
    let path = json!({ "path": "/openconfig-lab:health/load", "deadline-ms": 60_000 });
    let mut provider = Socket::attach(&agent, "load", json!({ "providers": [path] }));
    let answers = std::thread::spawn(move || {
        let read = provider.expect("read");
        provider.fail(&read, json!({ "code": 2, "message": "bus error" }));
        while let Some(read) = provider.next() {
            if read["method"] == "read" {
                let id = &read["id"];
                let answer = json!({ "jsonrpc": "2.0", "id": id, "result": { "data": id } });
                provider.send_bytes(format!("{answer}\n").as_bytes());
            }
        }
    });
    client.check(
        "get /health/load => UNAVAILABLE ~provider~
        get /health =>> /health/load=~
        subscribe sample /health interval=100 => INVALID_ARGUMENT ~1000 ms~",
    );
    for mode in ["sample", "on_change", "target_defined interval=1000"] {
        client.check(&format!(
            "subscribe {mode} /health => /health/load=~ sync\nnext => /health/load=~"
        ));
    }
    drop(agent);
    answers.join().unwrap();
}

#[test]
#[ignore = "slow"]
fn the_data_of_a_failed_provider_are_neither_deleted_nor_repeated() {
    for mode in ["sample", "on_change"] {
        let (agent, mut client) = start();
        let path = json!({ "path": "/openconfig-lab:health/load", "deadline-ms": 60_000 });
        let mut provider = Socket::attach(&agent, "load", json!({ "providers": [path] }));
        let answers = std::thread::spawn(move || {
            for answer in [Some(json!(1)), None, Some(json!(2)), None, Some(json!(null))] {
                let read = provider.expect("read");
                let Some(data) = answer else {
                    provider.fail(&read, json!({ "code": 2, "message": "bus error" }));
                    continue;
                };
                let answer =
                    json!({ "jsonrpc": "2.0", "id": read["id"], "result": { "data": data } });
                provider.send_bytes(format!("{answer}\n").as_bytes());
            }
            provider
        });
        client.check(&format!(
            "subscribe {mode} /health => /health/load=1 sync
            next => /health/load=2
            next => -/health"
        ));
        answers.join().unwrap();
    }
}

#[test]
fn an_operator_sees_and_kills_a_stream() {
    let (agent, mut client) = start();
    client.check("subscribe on_change /box => sync");
    let mut operator = Subscriber::at(&agent);
    let data = operator.read("operational", "sn:subscriptions");
    let listed = data.child("subscriptions").child("subscription");
    assert_eq!(
        listed.child("receivers").child("receiver").child("name").text,
        "boss over gNMI: /box"
    );
    assert!(operator.order("kill", listed.child("id").text.parse().unwrap(), "").is_ok());
    client.check("next => CANCELLED ~killed~");
    operator.await_listed(0);
}

#[test]
fn a_bad_subscription_has_the_status_of_the_standard() {
    check(
        r#"subscribe once => INVALID_ARGUMENT ~
        subscribe on_change /absent => UNIMPLEMENTED ~absent~
        subscribe once /box encoding=bytes => UNIMPLEMENTED ~
        subscribe sample /box interval=99 => INVALID_ARGUMENT ~100 ms
        subscribe on_change /box heartbeat=1 => INVALID_ARGUMENT ~100 ms
        subscribe sample /box interval=18446744073709 => sync
        subscribe on_change /box heartbeat=18446744073709 => sync
        poll => INVALID_ARGUMENT ~POLL
        raw Subscribe [] => INVALID_ARGUMENT ~
        raw Subscribe [{"poll":{}}] => INVALID_ARGUMENT ~
        raw Subscribe [{"subscribe":{"subscription":[{"mode":9}]}}] => INVALID_ARGUMENT ~
        raw Subscribe [{"subscribe":{"mode":"POLL","subscription":[{}]}},{"subscribe":{}}] => INVALID_ARGUMENT ~"#,
    );
}
