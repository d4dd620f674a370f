//! Long bodies need rights before they take memory, and mean the same as short ones.

use crate::support::restconf::{Shop, check};

/// The bodies are no JSON, so 400 shows that one was parsed.
#[test]
fn a_long_body_is_refused_unparsed_if_the_user_can_change_nothing_in_its_target() {
    let long = "x".repeat(70_000);
    check(&format!(
        "user guest
        PUT data {long} => 403 | access-denied
        PUT ~ {long} | Transfer-Encoding: chunked => 403
        POST operations/ietf-netconf:kill-session {long} => 403
        POST operations/shop:ring {long} => 501 | has no application
        rules permit * /shop:shop/shop:item[shop:id='a']
        user ann
        PUT ~/extra {long} => 403
        PUT ~ {long} => 400
        PUT ~/item=a/box {long} => 400"
    ));
}

#[test]
fn a_long_body_counts_twice() {
    let padding = " ".repeat(400_000);
    Shop::start("[sessions]\nreceived-mib = 1\n").check(&format!(
        r#"PUT ~/tax {{"tax":{padding}1}} => 201
        PUT ~/tax {{"tax":{padding}{padding}2}} => 413 | has 512 KiB"#
    ));
}

#[test]
fn a_long_list_keeps_its_order_and_its_tagged_defaults() {
    let queue = Vec::from_iter((0..256).rev().map(|id| format!(r#"{{"id":{id}}}"#))).join(",");
    let items = String::from_iter((0..600).map(|id| format!(r#",{{"id":"b{id}","price":2}}"#)));
    let tagged = r#"{"id":"a","price":1,"@price":{"ietf-netconf-with-defaults:default":true}}"#;
    check(&format!(
        r#"PATCH data/queue {{"queue":[{queue}]}} => 204
        GET data/queue => 200 | {{"shop:queue":[{queue}]}}
        PUT ~/item=a/price {{"price":5}} => 201
        PATCH ~ {{"shop":{{"item":[{tagged}{items}]}}}} => 204
        GET ~/item?limit=2 => 200 | {{"shop:item":[{{"id":"a"}},{{"id":"b0","price":2}}]}} | Quorate-Count: 601"#
    ));
}
