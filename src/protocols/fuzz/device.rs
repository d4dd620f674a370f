//! A model with constraints and its data, and what must hold for each change of them.

use crate::shell::grammar::command::LoadMode;
use crate::shell::grammar::load::{self, Loaded};
use crate::shell::output::pipes::DataFormat;
use crate::shell::output::show::data_lines;
use quorate_model::base::BASE_NAMESPACE;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::apply::tree_of;
use quorate_model::document::read_fragment;
use quorate_model::yang::error::DataError;
use quorate_model::yang::libyang::{CompileOptions, compile};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{DiffBase, Seed, Tree};
use quorate_model::yang::validate::{Before, Index, Settled, TreeBefore, settle};
use std::sync::Arc;

const MODULE: &str = r#"module m { yang-version 1.1; namespace "urn:m"; prefix m;
    identity kind; identity fast { base kind; } identity slow { base kind; }
    container c {
        leaf text { type string; }
        leaf on { type boolean; default true; }
        leaf rate { when "../on = 'true'"; type decimal64 { fraction-digits 2; } }
        leaf main { type leafref { path "../port/name"; } }
        leaf-list tag { type string; ordered-by user; max-elements 4; }
        list port { key name; unique id; ordered-by user;
            leaf name { type string; }
            leaf id { type uint8; mandatory true; }
            leaf mtu { type uint16; default 1500; must ". >= ../../limit/least"; }
            leaf kind { type identityref { base kind; } }
            leaf lanes { when "derived-from-or-self(../kind, 'm:fast')"; type uint8; }
            leaf peer { type leafref { path "../../port/name"; } } }
        container limit { must "count(../port) < 5"; leaf least { type uint16; default 64; } }
        choice address {
            leaf auto { type empty; }
            container fixed { presence "has an address";
                leaf host { type union { type int8; type string { pattern '[a-z.]+'; } } }
                leaf flags { type bits { bit up; bit down; } }
                leaf key { type binary; } } } }
    rpc ping { input { leaf host { type string; mandatory true; } leaf count { type uint8; } } } }"#;
const DATA: &str = "<c xmlns='urn:m'><rate>1.5</rate><main>a</main><tag>x</tag><tag>y</tag>\
    <port><name>a</name><id>1</id><kind>fast</kind><lanes>4</lanes></port>\
    <port><name>b</name><id>2</id><mtu>900</mtu><peer>a</peer></port><auto/></c>";

/// A schema with a valid configuration.
pub(super) struct Device {
    pub(super) schema: Arc<Schema>,
    pub(super) running: Tree,
    index: Index,
}

impl Device {
    pub(super) fn new() -> Self {
        let modules = [
            "ietf-netconf",
            "ietf-netconf-monitoring",
            "ietf-netconf-nmda",
            "ietf-yang-library",
            "ietf-datastores",
            "m",
        ];
        let options = CompileOptions {
            dirs: vec![concat!(env!("CARGO_MANIFEST_DIR"), "/../../yang/standard").into()],
            modules: modules.map(|name| (name.to_owned(), None)).to_vec(),
            sources: vec![("m".to_owned(), MODULE.into())],
            ..CompileOptions::default()
        };
        let schema = Arc::new(compile(&options).unwrap());

        let edit = read_fragment(DATA, &schema).unwrap();
        let running = tree_of(&schema, Seed::default(), &edit).unwrap();
        let index = Index::empty(running.seed).at(&schema, &running);
        Self { schema, running, index }
    }

    /// Validates a change of running. Checks that incremental and full validation agree, and that
    /// the exports of a valid result load again.
    pub(super) fn commit(&self, after: &Tree) -> Result<(), Vec<DataError>> {
        let incremental = self.validate(after, Before::Valid, &self.index);
        let full = self.validate(after, Before::Unknown, &Index::empty(after.seed));
        let [incremental, full] = [incremental, full].map(|it| it.map(|(tree, _)| tree));
        assert_eq!(incremental, full, "incremental and full validation differ");

        let valid = incremental?;
        if !valid.root.is_empty() {
            [DataFormat::Braces, DataFormat::Commands, DataFormat::Json, DataFormat::Xml]
                .into_iter()
                .for_each(|format| self.check_export(&valid, format));
        }
        Ok(())
    }

    fn validate(&self, after: &Tree, known: Before, index: &Index) -> Settled {
        let before = TreeBefore { tree: &DiffBase::new(&self.running), validity: known, index };
        settle(&self.schema, before, after, &|_| Ok(false), &Steps::only(u64::MAX)).unwrap()
    }

    fn check_export(&self, tree: &Tree, format: DataFormat) {
        let top = InstancePath::default();
        let lines = data_lines(&self.schema, tree.root.as_ref(), &top, format);
        let mut text = Vec::from_iter(lines).join("\n");
        if format == DataFormat::Xml {
            text = format!("<config xmlns=\"{BASE_NAMESPACE}\">\n{text}\n</config>");
        }

        let loaded = load::parse(&self.schema, &self.running, &top, LoadMode::Override, &text);
        let Ok(Loaded::Edit(edit)) = loaded else { panic!("{loaded:?} for the export {text}") };
        let read = tree_of(&self.schema, tree.seed, &edit).unwrap();
        assert!(read == *tree, "the export loads to other data: {text}");
    }
}
