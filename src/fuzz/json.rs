//! Fuzzes data in JSON. Accepted data do not change when they are printed and parsed again, neither
//! as JSON nor as XML.

use super::{Chance, FuzzTarget, run};
use crate::datastore::apply::tree_of;
use crate::datastore::testing::schema;
use crate::document::read_fragment;
use crate::yang::build::ParsedContent;
use crate::yang::json::any_object::push_any;
use crate::yang::json::parse::JsonParser;
use crate::yang::json::print::object_text;
use crate::yang::print::print_all;
use crate::yang::tree::{Child, ChildRef, Seed, Tree};

const CORPUS: [&str; 4] = [
    r#"{"t:c":{"x":"a\n\u00e4<","d":7,"ll":[3,1],"ul":["b","a"],"p":{}},"t:top":""}"#,
    r#"{"t:q":{"l":[{"k":"b","in":{"a":"1"},"l2":[{"k2":2,"k1":"x"}]},{"k":"a","v":1.5}]}}"#,
    r#"{"t:c":{"u":[{"k":"z"},{"k":"y","v":"1"}],"n2":["a"],"n0":"b"}}"#,
    r#"{"t:c":{"any":{"t:a":[1,{"b":[null]}]},"raw":"<a xmlns=\"urn:x\">1</a>"}}"#,
];
const TOKENS: [&str; 16] = [
    "{",
    "}",
    "[",
    "]",
    ",",
    ":",
    "\"",
    "null",
    "[null]",
    "\\u0000",
    "\\ud800",
    "\\r",
    "1e400",
    "-0",
    "\"a1\":\"a\",",
    "t:",
];

fn check(input: &[u8], _: &mut Chance) -> bool {
    let schema = schema();
    let parser = JsonParser::new(&schema, Seed(1), ParsedContent::Configuration);
    let Ok(Ok(root)) = std::str::from_utf8(input).map(|text| parser.object(None, text)) else {
        return false;
    };
    let json = object_text(&schema, None, &root);
    assert_eq!(parser.object(None, &json).as_ref(), Ok(&root), "{json}");
    for (node, child) in
        root.iter().filter_map(|(id, _)| root.container(id)).flat_map(|it| it.iter())
    {
        if let ChildRef::Any(xml) = child {
            let mut json = Vec::new();
            push_any(&mut json, &schema, node, xml);
            let loaded = parser.value(node, str::from_utf8(&json).unwrap());
            assert!(matches!(loaded, Ok(Some(Child::Any(it))) if *it == **xml), "{xml}");
        }
    }
    let tree = Tree { root, seed: Seed(1) };
    let xml = String::from_utf8(print_all(&schema, &tree)).unwrap();
    assert!(
        tree_of(&schema, Seed(1), &read_fragment(&xml, &schema).unwrap()).unwrap() == tree,
        "{xml}"
    );
    true
}

#[test]
fn json() {
    let corpus = CORPUS.map(|text| text.as_bytes().to_vec()).to_vec();
    run(&FuzzTarget { name: "json", corpus, tokens: &TOKENS, cpu_ms_max: 2_000, check: &check });
}
