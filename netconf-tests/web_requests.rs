//! The parts of RESTCONF that the web page needs beyond the RFCs: search, order, short lists and `/load`.

use crate::support::restconf::check;

#[test]
fn a_search_finds_the_values_that_the_user_may_read() {
    check(
        r#"
        PUT ~ {"shop:shop":{"name":"Äpfel","tag":["Apple pie"],"item":[{"id":"a/apple","price":41}]}} => 204
        GET data?search=APPLE => 200 | has "path":"/shop:shop/tag","value":"Apple pie" | has /item=a%2Fapple/id | has "more":false
        GET data?search=%C3%A4pf => 200 | has /shop:shop/name
        GET ~/item?search=pie => 200 | has "matches":[]
        rules deny * module-name=shop
        user ann
        GET data?search=a/apple&content=config => 200 | has "matches":[]"#,
    );
}

#[test]
fn pages_have_the_natural_order_and_short_inner_lists() {
    check(
        r#"
        PUT ~ {"shop:shop":{"tag":["x","y"],"item":[{"id":"p10"},{"id":"p2"},{"id":"p1/3"},{"id":"p02"}]}} => 204
        GET ~/item?order=natural&limit=3 => 200 | {"shop:item":[{"id":"p1/3"},{"id":"p02"},{"id":"p2"}]} | Link: offset=3
        GET ~/item?order=natural&offset=3 => 200 | {"shop:item":[{"id":"p10"}]}
        GET ~/item?order=natural&after=p2 => 400
        GET ~/item?order=natural&fields=id => 400
        GET ~?sublist-limit=1&content=config => 200 | {"shop:shop":{"tag":["x"],"item":[{"id":"p02"}]}}
        GET ~?sublist-limit=0 => 400"#,
    );
}

#[test]
#[ignore = "slow"]
fn a_file_or_a_revision_is_shown_before_it_is_committed() {
    check(
        r#"
        PUT ~ {"shop:shop":{"name":"one"}} => 204 | Quorate-Revision: 1
        POST load?mode=merge&preview set shop name two => 200 | has "replace" | has "two" | Quorate-Revision: 1
        POST load?mode=merge&dry-run set shop name two => 204
        GET ~/name => 200 | has "one"
        POST load?mode=merge&base=1 set shop name two => 204 | Quorate-Revision: 2
        POST load?mode=merge&base=1 set shop name three => 409 | has quorate:conflict
        POST load?mode=merge set shop nome two => 400 | has line 1
        POST load?mode=override => 400 | has the text is empty
        POST load => 400
        POST load?revision=1&confirmed=600&persist=p => 204 | Quorate-Persist-Id: p
        GET ~/name => 200 | has "one"
        POST operations/ietf-netconf:cancel-commit {"ietf-netconf:input":{"persist-id":"p"}} => 204
        GET ~/name => 200 | has "two"
        user guest
        POST load?revision=1&preview => 403
        POST load?mode=merge set shop name mine => 403"#,
    );
}
