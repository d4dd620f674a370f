//! Files as devices and people save them.

use super::MockData;
use quorate_model::yang::libyang::compile_for_test;
use quorate_model::yang::schema::Schema;
use serde_json::{Value, json};
use std::sync::Arc;

fn schema() -> Arc<Schema> {
    let model = "module m { yang-version 1.1; namespace urn:m; prefix m;
        list fan { key name; ordered-by user; leaf name { type string; } leaf max { type uint8; }
            leaf rpm { config false; type uint16; } }
        container a { container b { list slot { key id; leaf id { type uint8; } } } }
        rpc ping { output { leaf ms { type uint8; } } } }";
    compile_for_test(&[("m", model)])
}

/// Returns the configuration, the state and the replies of a file, and its errors.
fn check(name: &str, text: &str) -> (Value, Vec<String>) {
    let schema = schema();
    let (data, errors) = MockData::parse(&schema, name, text).unwrap();
    let replies = Value::from_iter(data.replies.clone().into_iter().map(|(path, reply)| {
        (path, reply.unwrap_or_else(|failure| json!([failure.tag, failure.message])))
    }));
    (json!([data.configuration.to_json(&schema), data.state_chunks(&schema), replies]), errors)
}

#[test]
fn a_reply_is_divided_into_configuration_and_state() {
    let expected = json!([
        { "m:fan": [{ "name": "z", "max": "9" }, { "name": "a" }] },
        [["/m:fan", [{ "name": "z", "rpm": "1" }, { "name": "spare", "rpm": "2" }]]],
        {},
    ]);
    for text in [
        "<?xml version='1.0'?><rpc-reply><data xmlns='urn:m'><fan><name>z</name><max>9</max><rpm>1</rpm></fan>
         <fan><name>a</name></fan><fan><name>spare</name><rpm>2</rpm></fan></data></rpc-reply>]]>]]>",
        r#"{"ietf-restconf:data":{"m:fan":[{"name":"z","max":9,"rpm":1},{"name":"a"},{"name":"spare","rpm":2},]}}"#,
    ] {
        assert_eq!(check("get.xml", text), (expected.clone(), Vec::new()));
    }
}

#[test]
fn each_part_that_does_not_fit_is_named_with_its_line() {
    for text in [
        "<fan><name>a</name>\n<max>300</max>\n<colour/></fan>\n<fan><max>1</max></fan>",
        "{\"fan\":[{\"name\":\"a\",\n\"max\":300,\n\"colour\":1},\n{\"max\":1}]}",
    ] {
        let (data, errors) = check("f", text);
        assert_eq!(data[0], json!({ "m:fan": [{ "name": "a" }] }));

        let places =
            Vec::from_iter(errors.iter().map(|it| it.split(" is left out").next().unwrap()));
        assert_eq!(places, ["f: line 2: max", "f: line 3: colour", "f: line 4: fan"]);
    }
    assert_eq!(check("f", &"<x/>".repeat(50)).1.last().unwrap(), "f: 30 more parts are left out");
}

#[test]
fn a_file_with_the_name_of_an_operation_has_its_output() {
    for text in [
        "<rpc-reply><ms xmlns='urn:m'>3</ms></rpc-reply>",
        "<ping xmlns='urn:m'><ms>3</ms></ping>",
        r#"{"m:output":{"ms":3}}"#,
        r#"{"ms":3}"#,
    ] {
        assert_eq!(
            check("ping.xml", text),
            (json!([{}, [], { "/m:ping": { "ms": "3" } }]), Vec::new())
        );
    }
    assert_eq!(check("ping.xml", "<rpc-reply><ok/></rpc-reply>").0[2], json!({ "/m:ping": {} }));
}

#[test]
fn long_state_is_divided() {
    let entry = |at| format!("<fan><name>{at:01000}</name><rpm>1</rpm></fan>");
    let (data, _) = check("f", &String::from_iter((0..1100).map(entry)));
    assert_eq!(data[1].as_array().unwrap().len(), 1100);
}

#[test]
fn a_reply_of_restconf_gets_the_containers_above_its_resource() {
    for text in [
        "<slot xmlns='urn:m'><id>1</id></slot>",
        "HTTP/2 200\r\netag: 1\r\n\r\n{\"m:slot\":[{\"id\":1}]}",
    ] {
        assert_eq!(check("f", text).0[0], json!({ "m:a": { "b": { "slot": [{ "id": "1" }] } } }));
    }
}

#[test]
fn a_saved_error_makes_its_operation_fail() {
    let leafs = "<error-tag>in-use</error-tag><error-message>busy</error-message>";
    for text in [
        &format!(
            "<?xml version='1.0'?><rpc-reply><rpc-error>{leafs}</rpc-error></rpc-reply>]]>]]>"
        ),
        &format!("<errors><error>{leafs}</error></errors>"),
        r#"{"ietf-restconf:errors":{"error":[{"error-tag":"in-use","error-message":"busy"}]}}"#,
    ] {
        assert_eq!(check("ping.xml", text).0[2], json!({ "/m:ping": ["in-use", "busy"] }));
    }
}
