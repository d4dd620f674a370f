//! The datastores of NMDA in RESTCONF (RFC 8527).

use crate::support::restconf::{Shop, check};

#[test]
#[ignore = "slow"]
fn each_datastore_is_a_resource() {
    check(
        r#"
        GET @operational/ietf-yang-library:yang-library/datastore => 200 | has ietf-datastores:operational
        POST @running/shop:shop {"shop:name":"n"} => 201 | Location: /restconf/ds/ietf-datastores:running/shop:shop/name
        GET @running/shop:shop/tax => 404
        PUT @candidate/shop:shop/tax {"shop:tax":1} => 201
        PUT @candidate/shop:shop/tax {"shop:tax":2} => 204
        GET @intended/shop:shop => 200 | {"shop:shop":{"name":"n"}}
        POST operations/ietf-netconf:validate {"ietf-netconf:input":{"source":{"candidate":[null]}}} => 204
        POST operations/ietf-netconf:commit => 204
        DELETE @candidate/shop:shop/name => 204
        GET @candidate/shop:shop => 200 | {"shop:shop":{"tax":2}}
        POST operations/ietf-netconf:discard-changes => 204
        GET @candidate/shop:shop => 200 | {"shop:shop":{"name":"n","tax":2}}
        netconf lock{target{candidate}}
        DELETE @candidate/shop:shop/name => 409 | in-use
        DELETE @intended/shop:shop => 405 | operation-not-supported
        PUT @operational/shop:shop/tax {"shop:tax":1} => 405 | operation-not-supported
        GET ds/running => 404
        GET ds/shop:food => 404
        GET @startup => 404"#,
    );
}

#[test]
#[ignore = "slow"]
fn operational_has_defaults_in_use_and_origins() {
    let mut shop = Shop::start("");
    let _till = shop.open_till();
    shop.check(r#"
        PATCH ~ {"shop:shop":{"name":"n","tag":["x"],"item":[{"id":"a"}]}} => 204
        GET @operational/shop:shop => 200 | has "tax":7 | has "cash":5 | lacks origin
        GET @operational/shop:shop?with-defaults=trim => 200 | lacks tax
        GET @operational/shop:shop?content=config => 200 | has tax | lacks cash
        GET @operational/shop:shop/item?limit=1 => 200 | {"shop:item":[{"id":"a","price":1}]}
        GET @operational/shop:shop/item=a/price => 200 | {"shop:price":1}
        GET @operational/shop:shop/item=a?with-origin => 200 | {"shop:item":[{"@":{"ietf-origin:origin":"ietf-origin:intended"},\
            "id":"a","price":1,"@price":{"ietf-origin:origin":"ietf-origin:default"}}]}
        GET @operational/shop:shop/tag=x?with-origin => 200 | {"shop:tag":["x"],"@shop:tag":[{"ietf-origin:origin":"ietf-origin:intended"}]}
        GET @operational/shop:shop/till/cash?with-origin => 200 | {"shop:cash":5}
        GET @operational/shop:shop/name?with-origin | xml => 200 | has :intended"
        GET @operational/shop:shop/tax?with-origin | xml => 200 | has :default" | lacks intended
        GET @operational/shop:shop/item=a?with-origin | xml => 200 | has :intended" | has :default"
        GET @operational?with-origin | xml => 200 | has :intended"
        GET @operational?with-origin=true => 400
        GET @running?with-origin => 400 | invalid-value
        GET data?with-origin => 400 | invalid-value"#);
}
