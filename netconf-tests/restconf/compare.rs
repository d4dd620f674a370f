//! The operation `compare` (RFC 9144).

use crate::support::restconf::check;

#[test]
#[ignore = "slow"]
fn datastores_are_compared_in_json_and_xml() {
    let script = r#"
        PUT ~ {"shop":{"tax":1,"tag":["x","y"]}} => 204
        COMPARE {"input":{BOTH}} => 200 | {"ietf-nmda-compare:output":{"differences":{"yang-patch":{"patch-id":"compare"}}}}
        PATCH @candidate/shop {"shop":{"tax":2,"item":[{"id":"a","kind":"food"}]}} => 204
        COMPARE {"input":{BOTH}} => 200 | {"ietf-nmda-compare:output":{"differences":{"yang-patch":{"patch-id":"compare","edit":[\
            {"edit-id":"1","operation":"replace","target":"/shop:shop/tax","value":{"shop:tax":2},"source-value":{"shop:tax":1}},\
            {"edit-id":"2","operation":"create","target":"/shop:shop/item=a","value":{"shop:item":[{"id":"a","kind":"shop:food"}]}}]}}}}
        COMPARE {"input":{BOTH,"subtree-filter":{"shop:shop":{"tax":{}}}}} => 200 | has /tax | lacks item
        COMPARE {"input":{BOTH,"xpath-filter":"/shop:queue"}} => 200 | {"ietf-nmda-compare:output":{"no-matches":[null]}}
        COMPARE <input><source>running</source><target>ds:candidate</target><xpath-filter>/s:shop/s:tax</xpath-filter></input> \
            => 200 | has >2</tax> | lacks item
        COMPARE {"input":{"source":"operational","target":"candidate","report-origin":[null]}} => 200 | has ietf-origin:intended
        PUT @candidate/shop/tag=y?insert=first {"tag":["y"]} => 204
        COMPARE {"input":{BOTH}} => 200 | has "move" | has "where":
        COMPARE {"input":{"source":"running"}} => 400 | missing-element
        COMPARE {"input":{"source":"running","target":"startup"}} => 400
        rules deny * module-name=shop
        user ann
        COMPARE {"input":{BOTH}} => 200 | lacks shop"#;
    let both = r#""source":"ietf-datastores:running","target":"ietf-datastores:candidate""#;
    check(
        &script
            .replace("COMPARE", "POST operations/ietf-nmda-compare:compare")
            .replace("BOTH", both),
    );
}
