//! Tests of reads with default values: hidden nodes, state data and costs.

use crate::base::limits::DEPTH_MAX;
use crate::base::steps::{Steps, Stopped};
use crate::datastore::apply::tree_of;
use crate::document::read_fragment;
use crate::request::filter::Filter;
use crate::request::filter::xpath::Xpath;
use crate::xml::Reader;
use crate::yang::libyang::compile_for_test;
use crate::yang::print::{DEFAULT_ATTRIBUTE_NAMESPACE, PrintProgress, Printer};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, ContainerRef, Seed, Tree};
use crate::yang::visibility::Visibility;
use crate::yang::xpath::RetrievalMode::{self, Explicit, ReportAll, ReportAllTagged, Trim};
use crate::yang::xpath::{EvaluationError, ReportedTree};
use std::sync::Arc;

/// The data of a test, and its reader.
struct DefaultsCase {
    schema: Arc<Schema>,
    tree: Tree,
    /// Names of hidden schema nodes, and hidden instances: `keys/name` or `keys/name/value`.
    hidden: &'static [&'static str],
    steps: u64,
}

impl DefaultsCase {
    fn new(statements: &str, data: &str) -> Self {
        let module =
            format!("module m {{ yang-version 1.1; namespace urn:m; prefix m; {statements} }}");
        let schema = compile_for_test(&[("m", &module)]);
        let edit = read_fragment(&data.replace("<a>", "<a xmlns='urn:m'>"), &schema).unwrap();
        let tree = tree_of(&schema, Seed(1), &edit).unwrap();
        Self { schema, tree, hidden: &[], steps: u64::MAX }
    }

    /// Returns the reply without namespaces, and with `*` for the attribute `default`. The filter is
    /// empty, a subtree or an XPath expression.
    fn read(&self, mode: RetrievalMode, filter: &str) -> Result<String, EvaluationError> {
        let (schema, steps) = (&self.schema, Steps::only(self.steps));
        let document = format!("<filter>{filter}</filter>");
        let mut reader = Reader::new(document.as_bytes()).unwrap();
        reader.next().unwrap();
        let filter = filter.chars().next().map(|first| match first {
            '<' => Filter::Subtree(
                super::subtree(&mut reader, schema, super::FilterTarget::Data).unwrap(),
            ),
            _ => Filter::Xpath(
                Xpath::new(super::xpath(filter, reader.scope(), schema).unwrap(), schema).unwrap(),
            ),
        });
        let mut reported = ReportedTree::new(schema, &self.tree, mode, Some(self), &steps);
        let tree = match &filter {
            Some(filter) => filter.select(&mut reported)?,
            None => reported.unfiltered()?,
        };
        let tag = format!(" wd:default=\"true\" xmlns:wd=\"{DEFAULT_ATTRIBUTE_NAMESPACE}\"");
        let mut printer = Printer::new(Arc::clone(schema), &tree).adding(reported.late);
        let mut xml = Vec::new();
        for until in (100..).step_by(100) {
            if printer.fill(&mut xml, until) == PrintProgress::Done {
                break;
            }
        }
        let xml = String::from_utf8(xml).unwrap();
        Ok(xml.replace(" xmlns=\"urn:m\"", "").replace(&tag, "*"))
    }

    #[track_caller]
    fn check(&self, mode: RetrievalMode, filter: &str, expected: &str) {
        assert_eq!(self.read(mode, filter).unwrap(), expected, "{mode:?} {filter}");
    }
}

impl Visibility for DefaultsCase {
    fn for_node(&self, node: NodeId) -> Option<bool> {
        let has_instances = self.hidden.iter().any(|rule| rule.contains('/'));
        (!has_instances).then(|| !self.hidden.contains(&&*self.schema.node(node).name))
    }

    fn is_visible(
        &self,
        entries: &[(NodeId, ContainerRef<'_>)],
        node: NodeId,
        value: Option<&str>,
    ) -> bool {
        assert_eq!(self.for_node(node), None);
        let keys = entries
            .iter()
            .map(|(list, entry)| entry.leaf(*self.schema.keys(*list).first().unwrap()).unwrap());
        let path: Vec<&str> = keys.chain([&*self.schema.node(node).name]).chain(value).collect();
        !self.hidden.iter().any(|rule| *rule == path.join("/"))
    }
}

const LISTS: &str = "list a { key k; leaf k { type uint16; }
    leaf x { type uint8; default 1; }
    container c { leaf y { type uint8; default 2; } }
    container state { config false; leaf s { type uint8; default 2; } }
    list b { key k; leaf k { type uint16; } leaf-list z { type uint8; default 3; default 4; } } }";

#[test]
fn hidden_nodes_do_not_appear_with_their_defaults() {
    let stored = "<a><k>1</k><b><k>2</k></b></a>";
    let mut case = DefaultsCase::new(LISTS, stored);
    let subtrees =
        ["<a><x>1</x></a>", "<a><c/></a>", "<a><c><y/></c></a>", "<a><b><z>3</z></b></a>"];
    for filter in subtrees.into_iter().chain(["/a[x=1]", "/a[c]", "//y", "/a/b/z", "/a[.!='12']"]) {
        case.hidden = &[];
        assert_ne!(case.read(ReportAll, filter).unwrap(), "", "{filter}");
        for hidden in
            [&["x", "c", "z"][..], &["x", "y", "z"], &["1/x", "1/c", "1/2/z/3", "1/2/z/4"]]
        {
            case.hidden = hidden;
            for mode in [Explicit, Trim, ReportAll, ReportAllTagged] {
                case.check(mode, filter, "");
                case.check(mode, "", stored);
            }
        }
    }
}

#[test]
fn a_hidden_instance_does_not_hide_the_others() {
    let mut case = DefaultsCase::new(LISTS, "<a><k>1</k><b><k>2</k></b></a><a><k>2</k></a>");
    case.hidden = &["1/x", "2/c", "1/2/z/3"];
    let expected = "<a><k>1</k><c><y>2</y></c><b><k>2</k><z>4</z></b></a><a><k>2</k><x>1</x></a>";
    case.check(ReportAll, "", expected);
}

#[test]
fn a_when_sees_the_default_of_a_hidden_node() {
    let statements = "leaf mode { type string; default on; }
        leaf a { when '../mode'; type string; default A; }
        leaf b { when 'not(../mode)'; type string; default B; }";
    let case = DefaultsCase { hidden: &["mode"], ..DefaultsCase::new(statements, "") };
    case.check(ReportAll, "", "<a>A</a>");
}

#[test]
fn state_is_reported_as_it_is_given() {
    let mut case = DefaultsCase::new("leaf s { config false; type string; default up; }", "");
    case.check(ReportAll, "", "");
    case.tree.root.set(*case.schema.top.first().unwrap(), Child::Leaf("up".into()));
    case.check(Explicit, "", "<s>up</s>");
    case.check(ReportAll, "", "<s>up</s>");
    case.check(ReportAllTagged, "", "<s*>up</s>");
    case.check(Trim, "", "");
}

#[test]
fn only_entries_that_must_be_copied_take_steps() {
    let entries = (0..1000).map(|key| format!("<a><k>{key}</k></a>")).collect::<Vec<_>>().concat();
    let short = |statements| DefaultsCase { steps: 100, ..DefaultsCase::new(statements, &entries) };
    let (with, without) = (short(LISTS), short("list a { key k; leaf k { type uint16; } }"));
    let conditional = short(
        "list a { key k; leaf k { type uint16; } leaf x { when 1; type uint8; default 1; } }",
    );
    with.check(Explicit, "", &entries);
    for mode in [Trim, ReportAll, ReportAllTagged] {
        for one in ["<a><k>700</k></a>", "/a[k=700]"] {
            assert!(with.read(mode, one).unwrap().starts_with("<a><k>700</k>"));
        }
        for all in ["", "<a/>", "/a"] {
            assert_eq!(with.read(mode, all).is_ok(), mode == ReportAll);
            assert_eq!(conditional.read(mode, all), Err(Stopped.into()));
            without.check(mode, all, &entries);
        }
    }
}

/// Rules for instances make the agent copy the entries. Without them, the printer adds the defaults.
#[test]
fn printed_defaults_equal_copied_ones() {
    let statements = "container r { list a { key k; leaf k { type uint16; }
        leaf x { type uint8; default 1; }
        leaf long { type string; }
        container c { leaf y { type uint8; default 2; } leaf u { type uint8; } }
        container p { presence p; leaf y { type uint8; default 5; } }
        list b { key k; leaf k { type uint16; } leaf-list z { type uint8; default 3; default 4; } }
        leaf last { type string; default <; } } }";
    let long = format!("<long>{}</long>", "v".repeat(10_000));
    let many: String = (0..400).map(|key| format!("<b><k>{key}</k></b>")).collect();
    let few = "<b><k>1</k><z>3</z></b><b><k>2</k></b>";
    let entries = ["", "<x>1</x><c><u>7</u></c><p/>", &long, &many, few, "<last>z</last>"];
    let entries = (0..).zip(entries).map(|(key, entry)| format!("<a ><k>{key}</k>{entry}</a>"));
    let data = format!("<r xmlns='urn:m'>{}</r>", entries.collect::<String>());
    let printed = DefaultsCase::new(statements, &data);
    let copied = DefaultsCase { hidden: &["no/such"], ..DefaultsCase::new(statements, &data) };
    let mixed = "/r/a[k=3]/b/k | /r/a[k=4]/b";
    for filter in ["", "/r/a", "<r><a/></r>", "/r/a/k", "/r/a/b", "/r/a[k=4]", mixed] {
        for mode in [ReportAll, ReportAllTagged] {
            printed.check(mode, filter, &copied.read(mode, filter).unwrap());
        }
    }
}

#[test]
fn a_long_default_in_a_deep_schema_is_reported() {
    let (depth, value) = (DEPTH_MAX - 10, "v".repeat(10_000));
    let nested = |start: &str, inside: String, end: &str| {
        [start.repeat(depth), inside, end.repeat(depth)].concat()
    };
    let leaf = format!("leaf x {{ type string; default {value}; }}");
    let case = DefaultsCase::new(&nested("container c {", leaf, "}"), "");
    for filter in ["", "//x", &nested("<c>", "<x/>".to_owned(), "</c>")] {
        case.check(ReportAllTagged, filter, &nested("<c>", format!("<x*>{value}</x>"), "</c>"));
    }
}
