//! Fuzzes URIs and patches.

use super::error::HttpError;
use super::media::Encoding;
use super::query::Query;
use super::reading::selection::DataSelection;
use super::uri::{DataResource, ResourceStore, path_below};
use super::writing::body::DataBody;
use super::writing::patch::YangPatch;
use quorate_model::datastore::apply::apply_edit;
use quorate_model::document::patch::resource_path;
use quorate_model::fuzz::{Chance, FuzzTarget, run};
use quorate_model::xml::{Event, Reader};
use quorate_model::yang::libyang::{CompileOptions, compile};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;

const MODULE: &str = "module m {
    yang-version 1.1; namespace urn:m; prefix m;
    container c {
        leaf-list v { type string; ordered-by user; }
        list l {
            key 'a b'; ordered-by user;
            leaf a { type string; }
            leaf b { type int8; }
            anydata x;
            leaf y { type empty; }
        }
    }
}";

const URIS: [&str; 3] = [
    "/m:c/l=a%2Cb,1/x?depth=2",
    "/m:c?fields=l(a;y);v&content=config",
    "/c/l?limit=1&after=,2&with-defaults=trim",
];

const PATCHES: [&str; 2] = [
    r#"{"yang-patch":{"patch-id":"p","edit":[
    {"edit-id":"1","operation":"insert","target":"/c/l=a,1","value":{"l":[{"y":[null]}]}},
    {"edit-id":"2","operation":"move","target":"/c/l=a,1","where":"after","point":"/c/l=b,1"}]}}"#,
    "<yang-patch xmlns='urn:ietf:params:xml:ns:yang:ietf-yang-patch'><patch-id>p</patch-id>\
    <edit><edit-id>1</edit-id><operation>merge</operation>
    <target>/m:c</target>\
    <value><c xmlns='urn:m'><v>1</v><l><a/><b>1</b><x><z/></x></l></c></value></edit></yang-patch>",
];

/// Runs a target. Each error must make a well-formed reply, whatever it repeats from the input.
fn check(name: &'static str, corpus: &[&str], parse: fn(&Schema, &str) -> Result<(), HttpError>) {
    let options = CompileOptions {
        modules: vec![("m".into(), None)],
        sources: vec![("m".into(), MODULE.into())],
        ..CompileOptions::default()
    };
    let schema = compile(&options).unwrap();

    let check = |input: &[u8], _: &mut Chance| {
        let Err(error) = parse(&schema, &String::from_utf8_lossy(input)) else { return true };
        assert!((400..500).contains(&error.status), "{error:?}");

        let xml = error.print(&schema, Encoding::Xml);
        let mut reader = Reader::new(&xml).unwrap();
        while reader.next().unwrap() != Event::Eof {}
        false
    };

    let tokens = [
        "/", "=", ",", "%00", "%2F", "(", ")", "/v=1", "delete", "move", "replace", "null", "[]",
        "\\u0000",
    ];
    let corpus = corpus.iter().map(|text| text.as_bytes().to_vec()).collect();
    run(&FuzzTarget { name, corpus, tokens: &tokens, cpu_ms_max: 2_000, check: &check });
}

#[test]
#[ignore = "slow"]
fn uri() {
    check("uri", &URIS, |schema, text| {
        let (path, query) = text.split_once('?').unwrap_or((text, ""));
        let path = path_below(schema, InstancePath::default(), path)?;
        let printed = resource_path(schema, &path);
        assert_eq!(path_below(schema, InstancePath::default(), &printed).unwrap(), path);

        let resource = DataResource { store: ResourceStore::Unified, path };
        let selection = DataSelection::parse(schema, resource, &mut Query::parse(query)?)?;
        selection.read(schema, None);
        Ok(())
    });
}

#[test]
#[ignore = "slow"]
fn patch() {
    check("patch", &PATCHES, |schema, text| {
        let encoding = if text.starts_with('<') { Encoding::Xml } else { Encoding::Json };
        let body = DataBody { schema, encoding, text };
        let parsed = YangPatch::parse(&InstancePath::default(), body)?;
        let converted = parsed.edits.map_err(|failure| failure.error)?;

        let mut tree = Tree::default();
        for edit in converted.edits {
            if let Ok(applied) = apply_edit(schema, &tree, &edit.get()) {
                tree = applied.tree;
            }
        }
        Ok(())
    });
}
