//! RESTCONF: discovery, logins, GET and its parameters (RFC 8040).

use crate::support::restconf::{Shop, check};
use crate::support::tls::Certificates;
use crate::support::xml::Element;
use serde_json::json;

const STOCK: &str = r#"PATCH ~ {"shop:shop":{"name":"n","tag":["y","x"],"item":[{"id":"a","price":1},\
    {"id":"b","kind":"food","box":{"size":"9","open":[null]}}],"shelf":[{"row":"a,/ é","place":1},{"row":"","place":2}]}} => 204"#;

#[test]
#[ignore = "slow"]
fn a_client_discovers_the_root_the_modules_and_the_capabilities() {
    let mut shop = Shop::start("");
    let links =
        Element::parse(shop.client.user("").get("/.well-known/host-meta").body.trim()).unwrap();
    let links =
        Vec::from_iter(links.all("Link").map(|it| (it.attribute("rel"), it.attribute("href"))));
    assert_eq!(links, [(Some("restconf"), Some("/restconf"))]);
    shop.check(r#"
        GET /restconf => 200 | {"ietf-restconf:restconf":{"data":{},"operations":{},"yang-library-version":"2019-01-04"}}
        GET /restconf?depth=1 => 200 | {"ietf-restconf:restconf":{}}
        GET /restconf?fields=data | xml => 200 | <restconf xmlns="urn:ietf:params:xml:ns:yang:ietf-restconf"><data/></restconf>
        GET yang-library-version => 200 | {"ietf-restconf:yang-library-version":"2019-01-04"}
        GET operations => 200 | has "shop:ring":[null] | has "shop:order" | lacks sell | lacks edit-config
        GET operations | xml => 200 | has <ring xmlns="urn:shop"
        GET data/ietf-yang-library:modules-state => 200 | has "ietf-restconf-monitoring" | has "ietf-restconf" | has "ietf-yang-types"
        GET data/ietf-yang-library:modules-state/module=shop,2026-01-01/schema => 200 | has "https://127.0.0.1: | has /restconf/yang/shop@2026-01-01"
        GET yang/shop@2026-01-01 | Accept: application/yang => 200 | Content-Type: application/yang | has module shop
        GET yang/shop@2000-01-01 => 404
        GET other => 404
        GET data/ietf-restconf-monitoring:restconf-state/capabilities => 200 | has :defaults:1.0?basic-mode=explicit | has :depth:1.0 \
            | has :fields:1.0 | has :filter:1.0 | has :replay:1.0 | has :with-defaults:1.0 | has :yang-patch:1.0 | has :with-origin:1.0
        OPTIONS ~ => 200 | Allow: OPTIONS, HEAD, GET, POST, PUT, PATCH, DELETE | Accept-Patch: yang-data+xml | Accept-Patch: yang-patch+json
        OPTIONS operations/shop:ring => 200 | Allow: OPTIONS, POST
        OPTIONS ~?depth=1 => 400
        DELETE /restconf => 405 | operation-not-supported | Allow: GET"#);
}

#[test]
#[ignore = "slow"]
fn a_user_logs_in_over_tls_and_has_the_rights_of_its_name() {
    let certificates = Certificates::new();
    let mut shop =
        Shop::start(&format!("client-authorities = {:?}\n", certificates.path("ca.crt")));
    let mut plain = shop.client.clone();
    plain.origin = plain.origin.replace("https", "http");
    assert!(!plain.try_request("GET", "/restconf", &[], "").is_ok_and(|it| it.status < 400));
    shop.check(
        r#"
        PUT ~/name {"shop:name":"secret"} => 201
        rules deny * module-name=shop
        user ann
        GET data => 200 | lacks secret
        GET ~/name => 404
        PUT ~/name {"shop:name":"x"} => 403 | access-denied
        DELETE ~/name => 403 | access-denied
        POST operations/shop:ring => 403 | access-denied
        user nobody
        GET ~ => 401 | access-denied
        user
        GET ~ => 401 | access-denied | WWW-Authenticate: Basic"#,
    );
    shop.client = shop.client.with(&[
        "--tls-max",
        "1.2",
        "--cert",
        certificates.path("boss.pem").to_str().unwrap(),
    ]);
    shop.check("GET ~/name => 200 | has secret\nuser ann\nGET ~/name => 404");
}

#[test]
fn get_returns_the_target_in_the_accepted_encoding() {
    let mut shop = Shop::start("");
    shop.check(STOCK);
    shop.check(r#"
        GET data => 200 | has {"ietf-restconf:data":{ | has "shop:shop":
        GET data | xml => 200 | has <data xmlns="urn:ietf:params:xml:ns:yang:ietf-restconf">
        GET ~/item=b => 200 | {"shop:item":[{"id":"b","kind":"shop:food","box":{"size":"9","open":[null]}}]} | keep ETag $b
        HEAD ~/item=b => 200 | empty | ETag: $b | Content-Type: yang-data+json
        GET ~/item=b/kind | xml => 200 | <kind xmlns="urn:shop" xmlns:s="urn:shop">s:food</kind>
        GET ~/item=a | xml => 200 | <item xmlns="urn:shop"><id>a</id><price>1</price></item>
        GET ~/item=a/id => 200 | {"shop:id":"a"}
        GET ~/tag => 200 | {"shop:tag":["y","x"]}
        GET ~/tag=x => 200 | {"shop:tag":["x"]}
        GET ~/tag=x | xml => 200 | <tag xmlns="urn:shop">x</tag>
        GET ~/tag | xml => 400 | invalid-value
        GET ~/item | xml => 400 | invalid-value
        GET ~/shelf=a%2C%2F%20%C3%A9,01 => 200 | {"shop:shelf":[{"row":"a,/ é","place":1}]}
        GET ~/shelf=,2 => 200 | {"shop:shelf":[{"row":"","place":2}]}
        GET ~/door => 200 | {"shop:door":{}}
        GET ~/door | xml => 200 | <door xmlns="urn:shop"/>
        GET ~/shelf=a => 400
        GET ~/shelf=a,x => 400
        GET ~/item/price => 400
        GET ~/item=%FF => 400
        GET ~/item=z => 404 | invalid-value
        HEAD ~/item=z => 404 | empty
        GET ~/item=z/box => 404
        GET ~/tag=z => 404
        GET ~/sale | xml => 404 | has <errors xmlns="urn:ietf:params:xml:ns:yang:ietf-restconf">
        GET ~/other => 404 | has {"ietf-restconf:errors":{"error":[
        GET data/shop:queue => 404
        GET operations/shop:ring => 405 | operation-not-supported
        GET ~ | Accept: text/plain => 406
        GET ~ | Accept: application/yang-data+json;q=0.1, */*;q=0.5 => 200 | Content-Type: +xml"#);
}

#[test]
#[ignore = "slow"]
fn content_depth_and_fields_narrow_a_reply() {
    let mut shop = Shop::start("");
    let _till = shop.open_till();
    shop.check(STOCK);
    shop.check(r#"
        GET ~?content=all&depth=unbounded => 200 | has cash | has size
        GET ~?content=config => 200 | lacks cash | has size
        GET ~?content=nonconfig => 200 | {"shop:shop":{"till":{"cash":5,"sold":[{"id":"a"},{"id":"a"}]}}}
        GET ~/till/sold?limit=1 => 200 | {"shop:sold":[{"id":"a"}]} | Link: offset=1
        GET ~/till/cash?content=config => 404
        GET data?depth=1 => 200 | {"ietf-restconf:data":{}}
        GET data?depth=2 => 200 | has "shop:shop":{}
        GET ~?depth=1 => 200 | {"shop:shop":{}}
        GET ~/item=b?depth=1 => 200 | {"shop:item":[{"id":"b"}]}
        GET ~/item=b?depth=2 => 200 | {"shop:item":[{"id":"b","kind":"shop:food","box":{}}]}
        GET ~?fields=name;till/cash&depth=1 => 200 | {"shop:shop":{"name":"n","till":{"cash":5}}}
        GET ~?fields=item(id;box/size) => 200 | {"shop:shop":{"item":[{"id":"a"},{"id":"b","box":{"size":"9"}}]}}
        GET ~/item=b?fields=box/size;box/open => 200 | {"shop:item":[{"id":"b","box":{"size":"9","open":[null]}}]}
        GET ~/item=a?fields=kind => 200 | {"shop:item":[{"id":"a"}]}
        GET ~/item=a?fields=id => 200 | {"shop:item":[{"id":"a"}]}
        GET ~?fields=best => 200 | {"shop:shop":{}}
        GET data?fields=shop%3Ashop%2Fname&consistency=linearizable => 200 | {"ietf-restconf:data":{"shop:shop":{"name":"n"}}}"#);
    for query in "depth=0 depth=65536 depth=1&depth=1 Depth=1 content=x fields=x fields=item(id fields= insert=first filter=a limit=1".split(' ') {
        shop.check(&format!("GET ~?{query} => 400 | invalid-value"));
    }
}

#[test]
#[ignore = "slow"]
fn defaults_are_reported_as_asked() {
    check(
        r#"
        GET ~/tax => 200 | {"shop:tax":7}
        GET ~/day => 200 | {"shop:day":[1,2]}
        GET ~/item=a/price => 404
        PATCH ~ {"shop:shop":{"item":[{"id":"a","price":1},{"id":"b"}]}} => 204
        GET ~/item=b/price => 200 | {"shop:price":1}
        GET ~/item => 200 | {"shop:item":[{"id":"a","price":1},{"id":"b"}]}
        GET ~/item?with-defaults=explicit => 200 | {"shop:item":[{"id":"a","price":1},{"id":"b"}]}
        GET ~/item?with-defaults=trim => 200 | {"shop:item":[{"id":"a"},{"id":"b"}]}
        GET ~/item?with-defaults=report-all => 200 | {"shop:item":[{"id":"a","price":1},{"id":"b","price":1}]}
        GET ~/item?with-defaults=report-all&offset=1 => 200 | {"shop:item":[{"id":"b","price":1}]}
        GET ~/item=b?with-defaults=report-all-tagged => 200 | {"shop:item":[{"id":"b","price":1,"@price":{"ietf-netconf-with-defaults:default":true}}]}
        GET ~/day=2?with-defaults=report-all-tagged => 200 | {"shop:day":[2],"@shop:day":[{"ietf-netconf-with-defaults:default":true}]}
        GET ~/tax?with-defaults=report-all-tagged | xml => 200 \
            | <tax xmlns="urn:shop" xmlns:d="urn:ietf:params:xml:ns:netconf:default:1.0" d:default="true">7</tax>
        GET ~?with-defaults=all => 400 | invalid-value
        DELETE ~/tax => 404
        POST ~ {"shop:tax":7} => 201
        PUT ~/tax {"shop:tax":7,"@shop:tax":{"ietf-netconf-with-defaults:default":true}} => 204
        PUT ~/item=b {"shop:item":[{"id":"b","price":1,"@price":{"ietf-netconf-with-defaults:default":true}}]} => 204"#,
    );
}

#[test]
#[ignore = "slow"]
fn a_long_list_arrives_whole_or_in_pages() {
    let mut shop = Shop::start("");
    let names = Vec::from_iter((0..3000).map(|it| format!("{it:04} ,&+%{}", "x".repeat(100))));
    let items = Vec::from_iter(names.iter().map(|it| json!({ "id": it, "box": { "size": "1" } })));
    let all = json!({ "shop:shop": { "item": items, "tag": names } });
    let path = "/restconf/data/shop:shop";
    assert_eq!(shop.client.request("PATCH", path, &[], &all.to_string()).status, 204);
    for version in ["--http1.1", "--http2"] {
        let client = shop.client.with(&[version]);
        let whole = client.get(path);
        assert!(whole.json() == all && whole.header("content-length").is_none(), "{}", whole.head);
        let xml = client.request("GET", path, &["Accept: application/xml"], "").body;
        assert_eq!(Element::parse(xml.trim()).unwrap().children.len(), 6000);
    }
    for (list, more) in [("item", ""), ("item", "&fields=box"), ("tag", "")] {
        let mut next = Some(format!("{path}/{list}?limit=1100{more}"));
        let mut entries = Vec::new();
        while let Some(page) =
            next.map(|it| shop.client.get(it.trim_start_matches(&shop.client.origin)))
        {
            assert_eq!(page.header("quorate-count"), Some("3000"), "{}", page.head);
            entries.append(page.json()[format!("shop:{list}")].as_array_mut().unwrap());
            assert!(entries.len() <= 3000);
            next =
                page.header("link").and_then(|it| it.split(['<', '>']).nth(1)).map(str::to_owned);
        }
        assert!(json!(entries) == all["shop:shop"][list], "{list}{more}");
    }
    shop.check(
        r#"
        GET ~/item?after=2999 => 200 | has 2999 | lacks 2998 | no Link
        GET ~/item?offset=3000&depth=1 => 200 | {"shop:item":[]}
        GET ~/item?limit=0 => 400
        GET ~/tag?after=gone => 400"#,
    );
}

#[test]
fn a_client_without_tls_is_told_so() {
    let mut shop = Shop::start("");
    shop.client.origin = shop.client.origin.replace("https", "http");
    assert_eq!(shop.client.get("/restconf").status, 400);
}
