//! YANG Patch (RFC 8072).

use crate::support::restconf;
use serde_json::{Value, json};

/// Runs a script that can also have lines `patch PATH EDIT; ... => FACTS`. An edit is an operation, a
/// target, and perhaps a place, a point and a value. Its id is its position, from 1.
#[track_caller]
fn check(script: &str) {
    let expanded = |line: &str| {
        let (request, facts) = line.trim().strip_prefix("patch ")?.split_once(" => ")?;
        let (path, edits) = request.split_once(' ')?;
        let edits = Vec::from_iter(edits.split("; ").zip(1..).map(edit));
        let body = json!({ "ietf-yang-patch:yang-patch": { "patch-id": "p", "edit": edits } });
        Some(format!("PATCH {path} {body} | Content-Type: application/yang-patch+json => {facts}"))
    };
    restconf::check(&String::from_iter(
        script.lines().map(|it| expanded(it).unwrap_or_else(|| it.to_owned()) + "\n"),
    ));
}

fn edit((text, id): (&str, u32)) -> Value {
    let mut edit = json!({ "edit-id": id.to_string() });
    for (word, name) in text.split(' ').zip(["operation", "target", "where", "point", "value"]) {
        match word.parse() {
            Ok(value) => edit["value"] = value,
            Err(_) => edit[name] = word.into(),
        }
    }
    edit
}

#[test]
fn edits_are_applied_in_their_order() {
    check(
        r#"
        patch ~ create /best {"best":"a"}; create /item=a {"item":[{"id":"a"}]}; merge /item=a/price {"price":2} => 200 \
            | {"ietf-yang-patch:yang-patch-status":{"patch-id":"p","ok":[null]}}
        patch ~ create /name {"name":"bad"}; delete /name; remove /name; remove /item=z; remove /item=z/price; replace /tax {"shop:tax":1} => 200
        patch ~/item=a merge / {"item":[{"id":"a","kind":"food"}]} => 200
        patch ~ insert /tag=a {"tag":["a"]}; insert /tag=b first {"tag":["b"]}; insert /tag=c after /tag=b {"tag":["c"]}; move /tag=a before /tag=c => 200
        GET ~ => 200 | {"shop:shop":{"best":"a","tax":1,"tag":["b","a","c"],"item":[{"id":"a","price":2,"kind":"shop:food"}]}}
        patch data create /shop:queue=1 {"shop:queue":[{"note":"n"}]}; create /shop:queue=2 {"shop:queue":[{"id":2}]}; move /shop:queue=1 last => 200
        GET data/shop:queue => 200 | {"shop:queue":[{"id":2},{"id":1,"note":"n"}]}
        patch @candidate/shop:shop move /tag=c first; insert /tag=d after /tag=c {"tag":["d"]}; delete /tag=b => 200
        GET @candidate/shop:shop/tag => 200 | {"shop:tag":["c","d","a"]}
        PATCH ~ <yang-patch xmlns="urn:ietf:params:xml:ns:yang:ietf-yang-patch" xmlns:k="urn:shop"><patch-id>x</patch-id><edit><edit-id>1</edit-id>\
            <operation>replace</operation><target>/item=a</target><value> <item xmlns="urn:shop"><id>a</id><kind>k:food</kind></item> </value>\
            </edit></yang-patch> | Content-Type: application/yang-patch+xml => 200 \
            | <yang-patch-status xmlns="urn:ietf:params:xml:ns:yang:ietf-yang-patch"><patch-id>x</patch-id><ok/></yang-patch-status>
        GET ~/item => 200 | {"shop:item":[{"id":"a","kind":"shop:food"}]}"#,
    );
}

#[test]
fn each_of_many_merges_has_its_own_check_and_its_own_error() {
    check(
        r#"
        patch ~ merge /tax {"tax":1}; merge /item=a/price {"price":1}; merge /item=b/price {"price":2}; merge /tax {"tax":2}; merge /name {"name":"n"} => 200
        GET ~ => 200 | {"shop:shop":{"name":"n","tax":2,"item":[{"id":"a","price":1},{"id":"b","price":2}]}}
        rules permit read; permit * /shop:shop/shop:item
        user ann
        patch ~ merge /item=a/price {"price":3}; merge /tax {"tax":3}; merge /name {"name":"m"} => 403 | has "edit-id":"2"
        patch ~ merge /item=a/price {"price":3}; merge /tax {"tax":3}; merge /tax {"tax":2} => 403 | has "edit-id":"2"
        patch ~ merge /item=a/price {"price":3}; merge /tax {"tax":2}; merge /item=b/price {"price":4} => 200
        GET ~/item => 200 | {"shop:item":[{"id":"a","price":3},{"id":"b","price":4}]}
        user boss
        GET data/ietf-netconf-acm:nacm/denied-data-writes => 200 | {"ietf-netconf-acm:denied-data-writes":2}"#,
    );
}

#[test]
fn a_failed_patch_changes_nothing_and_names_its_edit() {
    check(
        r#"
        patch ~ create /item=a {"item":[{"id":"a"}]} => 200
        patch ~ merge /tax {"tax":1}; create /item=a {"item":[{"id":"a"}]} => 409 | data-exists | has "edit-id":"2"
        patch ~ create /tax {"tax":1}; create /tax {"tax":2}; delete /tax => 409 | has "edit-id":"2"
        patch ~ merge /name {"name":"n"}; merge /tax {"tax":300} => 400 | invalid-value | has "edit-id":"2"
        patch ~ merge /tax {"tax":1}; delete /item=z => 404 | has "edit-id":"2"
        patch @candidate/shop:shop merge /tax {"tax":1}; delete /item=z => 404 | has "edit-id":"2"
        GET @candidate/shop:shop/tax => 404
        PATCH ~/item=z {"ietf-yang-patch:yang-patch":{"patch-id":"p"}} | Content-Type: application/yang-patch+json => 404
        patch ~ move /tag=z first => 404 | has "edit-id":"1"
        patch data move /shop:queue=1 first => 404 | has "edit-id":"1"
        patch ~ merge /tax {"tax":1}; merge /best {"best":"z"} => 409 | has yang-patch-status | has instance-required
        patch ~ delete /item => 400 | has "edit-id":"1"
        patch ~ move /item=a first => 400
        patch ~ merge /tax => 400
        patch ~ copy /tax => 400
        patch ~/item remove /price => 400
        patch ~/item=z merge /price {"price":1} => 404
        patch ~/item=z merge / {"item":[{"id":"z"}]} => 404
        patch ~/item=z remove /price => 404
        patch data merge / {"shop:shop":{}} => 400
        PATCH ~ | Content-Type: application/yang-patch+json => 400
        PATCH ~ {"ietf-yang-patch:yang-patch":{}} | Content-Type: application/yang-patch+json => 400 | has ietf-restconf:errors
        PATCH ~ <yang-patch xmlns="urn:ietf:params:xml:ns:yang:ietf-yang-patch"><patch-id>x</patch-id><edit><edit-id>e</edit-id>\
            <operation>delete</operation><target>/name</target></edit></yang-patch> | Content-Type: application/yang-patch+xml \
            => 404 | has <edit-status><edit><edit-id>e</edit-id><errors
        netconf lock{target{running}}
        patch ~ delete /item=a => 409 | in-use
        user
        patch ~ delete /item=a => 401 | has ietf-restconf:errors"#,
    );
}
