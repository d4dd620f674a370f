//! RESTCONF: edits, their conditions, and their relation to NETCONF (RFC 8040).

use crate::support::restconf::{Shop, check};

#[test]
fn post_creates_one_child_and_delete_removes_one() {
    check(
        r#"
        POST data {"shop:shop":{"name":"n"}} => 201 | empty | Location: /restconf/data/shop:shop
        POST data {"shop:shop":{"name":"m"}} => 409 | resource-denied
        POST ~ {"shop:item":[{"id":"a/b"}]} => 201 | Location: /restconf/data/shop:shop/item=a%2Fb
        POST ~ <item xmlns="urn:shop"><id>a/b</id></item> => 409 | resource-denied | Content-Type: +xml
        POST ~ <shelf xmlns="urn:shop"><row>,</row><place>1</place></shelf> => 201 | Location: /shelf=%2C,1
        POST ~/item=a%2Fb/box {"shop:size":"1"} => 201 | Location: /item=a%2Fb/box/size
        POST ~ {"shop:tag":["x"]} => 201 | Location: /tag=x
        POST ~/sale {"shop:off":1} => 404
        POST ~ {"shop:sale":{}} => 201
        POST ~/item=z {"shop:price":1} => 404
        POST ~ {"shop:item":[{"id":"b"},{"id":"c"}]} => 400
        POST ~ {"shop:item":[{"id":"b"}],"shop:item":[{"id":"c"}]} => 400
        POST ~ {"shop:tax":1,"shop:tag":["y"]} => 400
        POST ~ <tag xmlns="urn:shop">y</tag><tag xmlns="urn:shop">z</tag> => 400
        POST ~ {"shop:item":[{"price":1}]} => 400
        POST ~ => 400
        DELETE ~/item => 400
        DELETE ~/tag => 400
        DELETE data => 405
        DELETE ~/item=a%2Fb/id => 405
        DELETE ~/item=a%2Fb => 204 | empty
        DELETE ~/item=a%2Fb => 404
        DELETE ~/tag=x => 204
        DELETE ~/name => 204
        GET ~ => 200 | {"shop:shop":{"sale":{},"shelf":[{"row":",","place":1}]}}"#,
    );
}

#[test]
fn put_replaces_its_target() {
    check(
        r#"
        PUT ~/item=a {"shop:item":[{"id":"a","price":2}]} => 201
        PUT ~/item=a <item xmlns="urn:shop" xmlns:p="urn:shop"><id>a</id><kind>p:food</kind></item> => 204
        GET ~/item=a => 200 | {"shop:item":[{"id":"a","kind":"shop:food"}]}
        PUT ~/item=a {"shop:item":[{"id":"b"}]} => 400
        PUT ~/item=a <item xmlns="urn:shop"><id>b</id></item> => 400
        PUT ~/item=a/id {"shop:id":"b"} => 405
        PUT ~/item=a => 400 | invalid-value
        PUT ~/item=b/price {"shop:price":3} => 201
        PUT ~/tag=x {"shop:tag":["x"]} => 201
        PUT ~/tag=x {"shop:tag":["y"]} => 400
        PUT ~/extra {"shop:extra":{"a":{"b":"c"}}} => 201
        GET ~/extra => 200 | {"shop:extra":{"a":{"b":"c"}}}
        GET ~/extra | xml => 200 | <extra xmlns="urn:shop"><a><b>c</b></a></extra>
        PUT ~/extra <extra xmlns="urn:shop"><d>e</d></extra> => 204
        GET ~/extra => 200 | has "d":"e" | lacks "b"
        PUT ~ {"shop:shop":{}} => 204
        GET ~ => 200 | {"shop:shop":{}}
        PUT data {"ietf-restconf:data":{"shop:queue":[{"id":1}]}} => 204
        PUT data <data xmlns="urn:ietf:params:xml:ns:yang:ietf-restconf"><shop xmlns="urn:shop"><tax>1</tax></shop></data> => 204
        GET data?content=config => 200 | {"ietf-restconf:data":{"shop:shop":{"tax":1}}}"#,
    );
}

#[test]
fn patch_merges_and_never_creates_its_target() {
    check(
        r#"
        PATCH data {"ietf-restconf:data":{"shop:shop":{"tag":["x"],"item":[{"id":"a"}]}}} => 204
        PATCH ~/item=a <item xmlns="urn:shop"><price>2</price></item> => 204
        PATCH ~/item=a {"shop:item":[{"box":{"size":"1"}}]} => 204
        PATCH ~/item=a/box/size {"shop:size":"2"} => 204
        GET ~/item=a => 200 | {"shop:item":[{"id":"a","price":2,"box":{"size":"2"}}]}
        PATCH ~/item=z {"shop:item":[{"id":"z"}]} => 404
        PATCH ~/item=z/price {"shop:price":2} => 404
        PATCH ~/sale {"shop:sale":{}} => 404
        PATCH ~/name {"shop:name":"n"} => 404
        PATCH ~/tag=y {"shop:tag":["y"]} => 404
        PATCH ~/day=5 {"shop:day":[5]} => 404
        PATCH ~/tag=x {"shop:tag":["y"]} => 400
        PATCH ~/item=a {"shop:item":[{"id":"b"}]} => 400
        PATCH ~ => 400"#,
    );
}

#[test]
#[ignore = "slow"]
fn a_wrong_body_is_explained() {
    check(
        r#"
        PUT ~/item=a {"shop:item":[{"id":"a","price":300}]} => 400 | invalid-value | has "error-path":"/shop:shop/item[id='a']/price"
        POST ~ <item xmlns="urn:shop"><id>a</id><price>x</price></item> | Accept: application/json => 400 | has /shop:shop/item[id='a']/price
        PUT ~/tax <tax xmlns="urn:shop">x</tax> => 400 | invalid-value | has >/s:shop/s:tax</error-path>
        PUT ~/name {"shop:name":"bad"} => 412 | operation-failed | has must-violation
        PATCH ~ {"shop:shop":{"best":"z"}} => 409 | data-missing | has instance-required
        PATCH ~ {"shop:shop":{"other":1}} => 400 | unknown-element | has "error-info":{"bad-element":"other"}
        PATCH ~ {"shop:shop":{"till":{"cash":1}}} => 400
        PATCH ~ {"shop:name":"n"} => 400
        PATCH ~ {"shop:shop": => 400 | malformed-message
        PATCH ~ <shop xmlns="urn:shop"> => 400 | malformed-message
        PATCH ~ <shop xmlns="urn:shop"><name operation="delete"/></shop> => 400 | unknown-attribute
        PATCH ~ {"shop:shop":{}} | Content-Type: text/plain => 415
        PATCH ~ {"shop:shop":{}} | Content-Type: => 415
        PUT ~ {"shop:shop":{}} | Content-Type: application/yang-patch+json => 415
        PATCH ~?depth=1 {"shop:shop":{}} => 400
        PUT ~/till/cash {"shop:cash":1} => 405"#,
    );
}

#[test]
#[ignore = "slow"]
fn insert_and_point_place_an_entry() {
    check(
        r#"
        POST data {"shop:queue":[{"id":1}]} => 201
        POST data?insert=first {"shop:queue":[{"id":2}]} => 201
        POST data?insert=after&point=%2Fshop%3Aqueue%3D2 {"shop:queue":[{"id":3}]} => 201
        PUT data/shop:queue=4?insert=before&point=/shop:queue=1 {"shop:queue":[{"id":4}]} => 201
        PUT data/shop:queue=2?insert=last {"shop:queue":[{"id":2}]} => 204
        PUT data/shop:queue=3 {"shop:queue":[{"id":3}]} => 204
        GET data/shop:queue => 200 | {"shop:queue":[{"id":3},{"id":4},{"id":1},{"id":2}]}
        POST ~ {"shop:tag":["a/b"]} => 201
        POST ~?insert=before&point=/shop:shop/tag=a%252Fb {"shop:tag":["c"]} => 201
        GET ~/tag => 200 | {"shop:tag":["c","a/b"]}
        POST ~?insert=before {"shop:tag":["d"]} => 400
        POST ~?point=/shop:shop/tag=c {"shop:tag":["d"]} => 400
        POST ~?insert=after&point=/shop:shop/tag=z {"shop:tag":["d"]} => 400
        POST ~?insert=after&point=/shop:queue=1 {"shop:tag":["d"]} => 400
        POST ~?insert=first {"shop:item":[{"id":"a"}]} => 400
        PATCH ~/tag=c?insert=last {"shop:tag":["c"]} => 400"#,
    );
}

#[test]
#[ignore = "slow"]
fn entity_tags_and_timestamps_follow_running() {
    let mut shop = Shop::start("");
    shop.check(
        r#"
        PUT ~/item=a {"shop:item":[{"id":"a"}]} | If-Match: * => 412
        PUT ~/item=a {"shop:item":[{"id":"a"}]} | If-None-Match: * => 201
        PUT ~/item=a {"shop:item":[{"id":"a"}]} | If-None-Match: * => 412
        GET data => 200 | keep ETag $all | keep Last-Modified $time
        GET ~ => 200 | keep ETag $shop
        GET ~/item=a => 200 | keep ETag $entry | Last-Modified: $time
        PUT @candidate/shop:shop/item=a/price {"shop:price":9} => 201"#,
    );
    let _till = shop.open_till();
    shop.check(r#"
        GET data => 200 | ETag: $all | Last-Modified: $time
        GET ~ | If-None-Match: $shop => 200 | ETag: $shop | Last-Modified: $time
        GET ~?content=config | If-Modified-Since: $time => 304
        GET ~?content=config | If-Modified-Since: Sat, 01 Jan 2000 00:00:00 GMT => 200
        PATCH data {"ietf-restconf:data":{"shop:shop":{"item":[{"id":"b"}]}}} | If-Match: $all => 204
        PATCH data {"ietf-restconf:data":{"shop:shop":{"name":"n"}}} | If-Match: $all => 412 | operation-failed
        POST ~ {"shop:name":"n"} | If-Match: $shop => 412
        GET ~/item=a?content=config | If-None-Match: "x", W/$entry => 304 | empty | ETag: $entry
        GET ~/item=a?content=config | If-None-Match: $entry | xml => 200
        DELETE ~/item=a | If-Match: W/$entry => 412
        PATCH ~/item=a {"shop:item":[{"price":2}]} | If-Match: "x", $entry => 204
        DELETE ~/item=a | If-Match: $entry => 412
        GET ~/item=a | If-Match: $entry => 412
        DELETE ~/item=a | If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT => 412
        GET ~/item=a => 200 | keep Last-Modified $later
        GET ~/item => 200 | no ETag
        DELETE ~/item=a | If-Unmodified-Since: $later => 204"#);
}

#[test]
#[ignore = "slow"]
fn locks_and_pending_commits_keep_edits_out() {
    check(
        r#"
        netconf lock{target{running}}
        PUT ~/tax {"shop:tax":1} => 409 | in-use
        netconf unlock{target{running}}
        netconf commit{confirmed persist=p}
        PUT ~/tax {"shop:tax":1} => 409 | in-use
        PUT ~/tax?persist-id=p {"shop:tax":1} => 201
        PUT ~/tax?confirmed=600 {"shop:tax":2} => 204 | keep Quorate-Persist-Id $id
        POST operations/ietf-netconf:cancel-commit {"ietf-netconf:input":{"persist-id":"$id"}} => 204
        PUT ~/tax?dry-run {"shop:tax":3} => 204
        PUT ~/name?dry-run {"shop:name":"bad"} => 412
        GET ~/tax => 200 | {"shop:tax":1} | keep Quorate-Revision $base
        PUT ~/tax?confirmed=600&persist=q&comment=why {"shop:tax":4} => 204
        POST operations/ietf-netconf:commit {"ietf-netconf:input":{"persist-id":"q"}} => 204
        PUT ~/tax?base=$base {"shop:tax":5} => 409
        PUT ~/name?base=$base {"shop:name":"n"} => 201"#,
    );
}

#[test]
#[ignore = "slow"]
fn an_edit_is_committed_and_saved() {
    for access in ["read-write", "through-candidate"] {
        let mut shop =
            Shop::start(&format!("[datastores]\nstartup = true\nrunning-access = {access:?}\n"));
        shop.check(
            r#"
            PUT @candidate/shop:shop/name {"shop:name":"draft"} => 201
            PUT ~/tax {"shop:tax":1} => 201
            GET @running/shop:shop => 200 | {"shop:shop":{"tax":1}}
            PUT ~/tax?confirmed=600&persist=p {"shop:tax":2} => 204
            GET @startup/shop:shop => 200 | {"shop:shop":{"tax":1}}
            POST operations/ietf-netconf:commit {"ietf-netconf:input":{"persist-id":"p"}} => 204
            GET @startup/shop:shop => 200 | {"shop:shop":{"tax":2}}
            POST operations/ietf-netconf:commit => 204
            GET @startup/shop:shop/name => 200
            DELETE @running/shop:shop/name => 204
            GET @startup/shop:shop/name => 404
            DELETE @startup/shop:shop => 405
            netconf lock{target{startup}}
            PUT ~/tax {"shop:tax":3} => 409 | in-use"#,
        );
    }
}

/// RFC 6243, 4.5.2.
#[test]
fn a_value_that_is_tagged_as_a_default_is_not_set() {
    check(
        r#"
        PUT ~ {"shop":{"name":"n","tax":1,"day":[1,2],"@day":[{"ietf-netconf-with-defaults:default":true}]}} => 204
        PATCH ~ {"shop":{"@tax":{"ietf-netconf-with-defaults:default":true},"tax":8}} => 400
        PATCH ~ {"shop":{"@tax":{"ietf-netconf-with-defaults:default":true},"tax":7}} => 204
        POST ~ <item xmlns="urn:shop"><id>a</id><price xmlns:d="urn:ietf:params:xml:ns:netconf:default:1.0" d:default="true">1</price></item> => 201
        GET ~?content=config => 200 | {"shop:shop":{"name":"n","item":[{"id":"a"}]}}
        "#,
    );
}

#[test]
fn usual_mistakes_get_their_remedy() {
    check(
        r#"
        PUT ~ {"shop":{"till":{}}} => 400 | has content=config
        PATCH ~ <shop xmlns="urn:other"><name>n</name></shop> => 400 | has urn:shop
        POST operations/shop:shop/item=a/x => 404 | has /restconf/data
        "#,
    );
}
