//! Fuzzes the files of users. An error names a line, and the encoding of a file makes no difference.

use crate::shell::grammar::command::LoadMode;
use crate::shell::grammar::load;
use quorate_model::base::text::encoding::decode_file;
use quorate_model::datastore::testing::schema;
use quorate_model::document::read_document;
use quorate_model::fuzz::{Chance, FuzzTarget, run};

const CORPUS: [&str; 7] = [
    "<config xmlns='http://tail-f.com/ns/config/1.0'><aaa xmlns='http://tail-f.com/ns/aaa/1.1'/>\n\
     <rule xmlns='urn:ietf:params:xml:ns:yang:ietf-netconf-acm'><path>/aaa[k='$USER']\n</path><context>*</context></rule></config>",
    "<?xml version='1.0' encoding='latin1'?>\n<rpc-reply><data><c><x>ä</x></c></data></rpc-reply>]]>]]>",
    "<instance-data-set><name>n</name><content-data><c><d>7</d></c><c><ll>1</ll></c></content-data></instance-data-set>",
    r#"{"ietf-restconf:data":{"t:c":{"x":"a","@x":{"m:n":1},"ll":[3,1]}}}"#,
    r#"{"ietf-yang-instance-data:instance-data-set":{"content-data":{"top":"some text"}}}"#,
    "set c ul [a \"b c\"]\nset c any \"<a/>\"\nc { x 1; }",
    "\u{feff}<top>some text</top>",
];
const TOKENS: [&str; 9] =
    ["<config>", "</quorate-file>", "<c/>", "?>", "\n", "[", "]", "\u{feff}", "\0"];

fn check(input: &[u8], _: &mut Chance) -> bool {
    let schema = schema();
    let read = read_document(input, &schema);
    assert!(read.as_ref().err().is_none_or(|error| error.to_string().starts_with("line ")));
    let Ok(text) = decode_file(input) else { return false };
    let utf16: Vec<u8> =
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(read_document(&utf16, &schema), read);
    let (adapted, _) = quorate_model::document::confd::adapted(&text, &schema);
    assert_eq!(adapted.matches('\n').count(), text.matches('\n').count());
    quorate_model::request::export_mark::ExportMarks::from_text(&text);
    let (running, top) = Default::default();
    load::parse(&schema, &running, &top, LoadMode::Override, &adapted).is_ok()
}

#[test]
#[ignore = "slow"]
fn file() {
    let corpus = CORPUS.map(|text| text.as_bytes().to_vec()).to_vec();
    run(&FuzzTarget { name: "file", corpus, tokens: &TOKENS, cpu_ms_max: 2_000, check: &check });
}
