//! Fuzzes the content of `<edit-config>`. If an edit can be applied, the resulting tree does not
//! change when it is printed and parsed again, and the diff leads to the same tree.

use crate::netconf::rpc;
use quorate_model::datastore::apply::{apply_edit, tree_of};
use quorate_model::document::{read_document, read_fragment};
use quorate_model::fuzz::{Chance, FuzzTarget, run};
use quorate_model::state::test_server::ALL_FEATURES;
use quorate_model::yang::libyang::compile_for_test;
use quorate_model::yang::print::print_all;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{
    Seed, Tree, TreeDecoder, decode_diff, diff, encode_diff, encode_tree,
};
use std::sync::Arc;

const CORPUS: [&str; 8] = [
    "<top xmlns=\"urn:quorate:test\"><name>a</name><size>5</size><speed>1.5</speed></top>",
    "<server xmlns=\"urn:quorate:test\"><name>s1</name></server><server xmlns=\"urn:quorate:test\"><name>s2</name></server>",
    "<order xmlns=\"urn:quorate:test\">b</order><order xmlns=\"urn:quorate:test\">a</order>",
    "<bounds xmlns=\"urn:quorate:test\"><low>1</low><high>2</high></bounds>",
    "<x:top xmlns:x=\"urn:quorate:test\" xmlns:nc=\"urn:ietf:params:xml:ns:netconf:base:1.0\" \
     nc:operation=\"replace\"><x:name>b</x:name><x:size nc:operation=\"merge\">7</x:size></x:top>",
    "<top xmlns=\"urn:quorate:test\"><!-- a --><name><![CDATA[abc]]></name>\n<size>&#49;&#x30;</size></top>",
    "<server xmlns=\"urn:quorate:test\" xmlns:nc=\"urn:ietf:params:xml:ns:netconf:base:1.0\" \
     nc:operation=\"create\"><name>s3</name></server>",
    "<top xmlns=\"urn:quorate:test\"><name>a</name></top><order xmlns=\"urn:quorate:test\" \
     xmlns:y=\"urn:ietf:params:xml:ns:yang:1\" y:insert=\"first\">c</order>",
];
const TOKENS: [&str; 26] = [
    "<",
    ">",
    "/>",
    "</",
    "&amp;",
    "&#0;",
    "&#x10ffff;",
    "<![CDATA[",
    "]]>",
    "<!--",
    "-->",
    "<?x?>",
    "xmlns=\"\"",
    "xmlns:nc=\"",
    "urn:quorate:test",
    " nc:operation=\"delete\"",
    " nc:operation=\"none\"",
    " y:insert=\"before\" y:value=\"a\"",
    "<name>",
    "</name>",
    "<top>",
    "</top>",
    "\u{feff}",
    "\u{fffe}",
    "99999999999999999999",
    "-0.0",
];

fn check(schema: &Arc<Schema>, base: &Tree, input: &[u8]) -> bool {
    let message = [
        b"<rpc xmlns=\"urn:ietf:params:xml:ns:netconf:base:1.0\" message-id=\"1\"><edit-config><target><running/></target><config>",
        input,
        b"</config></edit-config></rpc>",
    ]
    .concat();
    // The result does not matter, but there must be no panic.
    drop(rpc::parse(&message, schema, ALL_FEATURES));
    drop(read_document(input, schema));
    let Ok(text) = std::str::from_utf8(input) else { return false };
    let Ok(edit) = read_fragment(text, schema) else { return false };
    if let Ok(edited) = apply_edit(schema, base, &edit) {
        let change = diff(base, &edited.tree);
        assert!(change.apply(base).unwrap() == edited.tree, "the diff gives another tree");
        let bytes = encode_diff(&change, &**schema);
        let decoded = decode_diff(&bytes, &**schema, base.seed).unwrap();
        assert!(decoded.apply(base).unwrap() == edited.tree, "the decoded diff gives another tree");
    }
    let Ok(tree) = tree_of(schema, Seed(1), &edit) else { return false };
    let printed = String::from_utf8(print_all(schema, &tree)).unwrap();
    let edit = read_fragment(&printed, schema).unwrap_or_else(|error| panic!("{error}: {printed}"));
    let read =
        tree_of(schema, Seed(1), &edit).unwrap_or_else(|error| panic!("{error:?}: {printed}"));
    assert!(read == tree, "{printed}");
    let mut decoder = TreeDecoder::new(&**schema, Seed(1));
    encode_tree(&tree, &**schema, &mut |chunk| decoder.push(chunk).unwrap());
    assert!(decoder.finish().unwrap() == tree, "encoding and decoding changes the tree");
    true
}

#[test]
#[ignore = "slow"]
fn edit() {
    let module = include_str!("../../../netconf-tests/yang/quorate-test.yang");
    let schema = compile_for_test(&[("quorate-test", module)]);
    let base =
        tree_of(&schema, Seed(1), &read_fragment(CORPUS[..4].concat().as_str(), &schema).unwrap())
            .unwrap();
    let corpus = CORPUS.map(|text| text.as_bytes().to_vec()).to_vec();
    let check = |input: &[u8], _: &mut Chance| check(&schema, &base, input);
    run(&FuzzTarget { name: "edit", corpus, tokens: &TOKENS, cpu_ms_max: 2_000, check: &check });
}
