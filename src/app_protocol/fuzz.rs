//! Fuzzes data in JSON. Accepted data do not change when they are printed and parsed again, neither
//! as JSON nor as XML.

use crate::app_protocol::state::ProviderAnswer;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::apply::tree_of;
use quorate_model::datastore::testing::schema;
use quorate_model::document::read_fragment;
use quorate_model::fuzz::{Chance, FuzzTarget, run};
use quorate_model::state::operational::device::{RequestedConfiguration, overlaid};
use quorate_model::yang::build::ParsedContent;
use quorate_model::yang::json::any_object::push_any;
use quorate_model::yang::json::parse::JsonParser;
use quorate_model::yang::json::print::object_text;
use quorate_model::yang::origin::DeviceMark;
use quorate_model::yang::print::{add_origins, print_all};
use quorate_model::yang::tree::{Child, ChildRef, Seed, Tree};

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
    let json = object_text(&schema, None, root.as_ref());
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
#[ignore = "slow"]
fn json() {
    let corpus = CORPUS.map(|text| text.as_bytes().to_vec()).to_vec();
    run(&FuzzTarget { name: "json", corpus, tokens: &TOKENS, cpu_ms_max: 2_000, check: &check });
}

/// Whatever a provider answers can be laid over running, and origins change no data.
fn check_answer(input: &[u8], _: &mut Chance) -> bool {
    let (schema, seed) = (schema(), Seed(1));
    let root = JsonParser::new(&schema, seed, ParsedContent::Configuration)
        .object(None, CORPUS[2])
        .unwrap();
    let mut answer =
        ProviderAnswer::new(root.iter().next().unwrap().0, Default::default(), seed, None);
    let added = answer.add(&schema, &format!("{{\"data\":{}}}", String::from_utf8_lossy(input)));
    let Ok(reports) = added.and_then(|()| answer.finish(&schema)).map(|it| [it.report]) else {
        return false;
    };
    let (running, wanted) = (Tree { root, seed }, RequestedConfiguration::InUse(&reports));
    let (mut tree, provenance) =
        overlaid(&schema, &running, reports[0].root.as_ref(), wanted, &Steps::only(u64::MAX))
            .unwrap();
    assert!(
        reports[0]
            .marks
            .iter()
            .all(|(path, mark)| *mark != DeviceMark::NotApplied || !tree.has(path))
    );
    let tags = |tree: &Tree| print_all(&schema, tree).iter().filter(|byte| **byte == b'<').count();
    let before = tags(&tree);
    add_origins(&mut tree.root, &provenance);
    assert_eq!(tags(&tree), before);
    true
}

#[test]
#[ignore = "slow"]
fn json_of_providers() {
    let corpus = [
        r#""<c xmlns='urn:t'><x>a</x><ll>3</ll><u><k>z</k></u><u><v>1</v></u><any><b/></any></c>""#,
        r#"{"@":{"origin":"learned"},"x":"a","@d":{"applied":false},"ll":[3,1],"p":{}}"#,
        r#"{"u":[{"k":"z","@":{"applied":false}},{"k":"y","@v":{"applied":false}},{"k":"x","v":"2"},{"v":[]}],"a1":"a"}"#,
    ];
    let corpus = corpus.map(|text| text.as_bytes().to_vec()).to_vec();
    run(&FuzzTarget {
        name: "json_of_providers",
        corpus,
        tokens: &TOKENS,
        cpu_ms_max: 2_000,
        check: &check_answer,
    });
}
