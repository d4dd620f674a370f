//! Requests of scripts for other servers work if they have only one meaning.

use crate::support::agent::{Agent, Settings};
use crate::support::http::{Client, settings};
use crate::support::restconf::{Shop, check};

const FUELS: &str =
    "module fuels { namespace urn:fuels; prefix fu; identity fuel; identity GAS { base fuel; } }";
const STOVE: &str = "module stove { namespace urn:stove; prefix s; import fuels { prefix fu; }
    list burner { key fuel; leaf fuel { type identityref { base fu:fuel; } } leaf level { type uint8; } } }";
const COPY: &str = "POST operations/ietf-netconf:copy-config";

#[test]
fn json_may_lack_arrays_and_keeps_the_spelling_of_texts() {
    check(
        r#"
        PATCH ~ {"shop":{"name":4711e12,"tax":1.2e1,"tag":"x","item":{"box":{"open":{ }},"id":"a"}}} => 204
        GET ~ => 200 | {"shop:shop":{"name":"4711e12","tax":12,"tag":["x"],"item":[{"id":"a","box":{"open":[null]}}]}}
        PUT ~/item=a/box/size {"size":9007199254740993e1} => 201
        GET ~/item=a/box/size => 200 | {"shop:size":"90071992547409930"}
        PUT ~/extra {"extra":{"n":[4711e12,1.10]}} => 201
        GET ~/extra => 200 | has "4711e12","1.10"
        PATCH ~ {"shop":{"name":{}}} => 400
        PATCH ~ {"shop":{"item":{}}} => 400 | has the key id is missing
        PATCH ~ {"shop":{"item":{"id":"a","box":{"open":{"a":1}}}}} => 400
        PATCH ~ {"yang-patch":{"patch-id":"p","edit":{"edit-id":"1","operation":"delete","target":"/name"}}} \
            | Content-Type: application/yang-patch+json => 200
        GET ~/name => 404"#,
    );
}

#[test]
fn a_position_in_an_error_counts_from_the_start_of_the_body() {
    check(
        r#"
        PATCH ~ {"shop":{"item":3}} => 400 | has /shop:shop/item | lacks line
        PATCH ~ {"shop":{"item":]}} => 400 | has line 1 column 17
        PATCH ~ {"yang-patch":{"patch-id":"p","edit":[{"edit-id":"1","operation":"merge","target":"/tax","value":3}]}} \
            | Content-Type: application/yang-patch+json => 400 | lacks line"#,
    );
}

#[test]
#[ignore = "slow"]
fn a_patch_of_a_whole_list_merges_its_entries() {
    check(
        r#"
        PATCH ~/item {"shop:item":{"id":"a","price":2}} => 204 | no ETag
        PATCH ~/item {"shop:item":[{"id":"a"},{"id":"b"}]} => 204
        PATCH ~/item <item xmlns="urn:shop"><id>c</id></item> => 204
        PATCH ~/item {"shop:item":[]} => 204
        PATCH ~/tag {"shop:tag":["y","x"]} => 204
        PATCH ~/tag {"shop:tag":"w"} => 204
        GET ~ => 200 | {"shop:shop":{"tag":["y","x","w"],"item":[{"id":"a","price":2},{"id":"b"},{"id":"c"}]}}
        PATCH data/queue {"queue":[{"id":2},{"id":1}]} => 204
        GET data/queue => 200 | {"shop:queue":[{"id":2},{"id":1}]}
        PATCH data/nacm/groups/group=none/user-name {"user-name":"ann"} => 404
        PATCH ~/item {"shop:tag":["z"]} => 400
        PUT ~/item {"shop:item":[{"id":"a"}]} => 400"#,
    );
}

#[test]
fn names_need_no_namespace_and_values_no_module() {
    let mut agent = Agent::stopped(Settings {
        modules: Some(vec!["stove".to_owned(), "fuels".to_owned()]),
        ..settings()
    });
    let directory = agent.path("yang");
    std::fs::create_dir_all(&directory).unwrap();
    std::fs::write(directory.join("fuels.yang"), FUELS).unwrap();
    std::fs::write(directory.join("stove.yang"), STOVE).unwrap();
    agent.add_arguments(&["--yang-dir", directory.to_str().unwrap()]);
    agent.run();

    let client = Client::at(&agent);
    for (request, expected) in [
        (r#"POST /restconf/data {"burner":[{"fuel":"GAS"}]}"#, "201"),
        (r#"PUT /restconf/data/burner=GAS {"burner":[{"fuel":"fu:GAS"}]}"#, "204"),
        ("PATCH /restconf/data/burner=fu:GAS <burner><level>2</level></burner>", "204"),
        ("GET /restconf/data/burner=GAS", r#"200 "fuel":"fuels:GAS","level":2"#),
        ("GET /restconf/data/burner=OIL", "400"),
        ("PATCH /restconf/data/burner=GAS <burner xmlns='urn:fuels'/>", "400"),
    ] {
        super::check(&client, request, &[], expected);
    }
}

#[test]
#[ignore = "slow"]
fn a_save_succeeds_with_every_kind_of_startup() {
    for startup in ["false", "'mirror'", "true"] {
        let mut shop = Shop::start(&format!("[datastores]\nstartup = {startup}\n"));
        shop.check(r#"PUT ~/tax {"tax":1} => 201"#);
        let running = shop.client.get("/restconf/ds/ietf-datastores:running").json();
        shop.check(&format!(
            r#"
            {COPY} {{"ietf-netconf:input":{{"source":{{"running":[null]}},"target":{{"startup":[null]}}}}}} => 204
            {COPY} <input><target><startup/></target><source><running/></source></input> => 204
            PUT @startup {running} => 204
            PUT @startup {{"shop":{{"name":"bad"}}}} => has error-tag
            PUT @startup => 400"#
        ));
    }
}

#[test]
#[ignore = "slow"]
fn a_distinct_startup_is_replaced_and_copied() {
    Shop::start("[datastores]\nstartup = true\n").check(&format!(
        r#"
        PUT ~/tax {{"tax":1}} => 201
        PUT @startup {{"shop":{{"tax":2}}}} => 204
        GET ~/tax => 200 | has :1
        {COPY} {{"input":{{"source":{{"startup":[null]}},"target":{{"running":[null]}}}}}} => 204
        PUT @startup {{"shop":{{"tax":3}}}} => 204
        {COPY} {{"input":{{"source":{{"running":[null]}},"target":{{"startup":[null]}}}}}} => 204
        GET @startup/shop/tax => 200 | has :2
        {COPY} {{"input":{{"source":{{"config":{{}}}},"target":{{"running":[null]}}}}}} => 400 | has PUT
        PUT @startup {{"shop":{{"tax":4}}}} | If-Match: "0" => 400
        POST operations/ietf-netconf:lock => 404 | has only in NETCONF
        user guest
        PUT @startup {{"shop":{{"tax":4}}}} => 403"#
    ));
}
