//! Tests of single constraints. The tests in `oracle` cover random combinations of them.

use super::check::check;
use super::rules::ValidationRules;
use super::touched_rules::Touched;
use super::{Before, Index, Limit, TreeBefore, settle, settle_within};
use crate::base::limits::{AGENT_STACK_BYTES, DEPTH_MAX, VALIDATION_ERRORS_MAX};
use crate::base::steps::Steps;
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::libyang::compile_for_test;
use crate::yang::path_text;
use crate::yang::print::print_all;
use crate::yang::schema::Schema;
use crate::yang::tree::DiffBase;
use crate::yang::tree::{Seed, Tree};
use std::cell::Cell;
use std::sync::Arc;

const MODEL: &str = r#"module w { yang-version 1.1; namespace "urn:w"; prefix w;
    leaf on { type empty; }
    leaf a { when "../on"; type string; }
    container np { container inner { leaf b { when "/a"; type string; }
      leaf c { type string; } } }
    list l { key k; leaf k { type string; } leaf-list x { when "/on"; type string; } }
    leaf last { when "/np/inner/b"; type string; }
    leaf must { type string; must "/on"; }
    leaf mode { type enumeration { enum fast; enum slow; } default slow; }
    container tuned { when "../mode = 'fast'"; leaf level { type uint8; default 7; }
      leaf need { type string; mandatory true; } }
    leaf reader { type string; must "not(/tuned/level)"; }
    list port { key id; unique "speed"; leaf id { type uint8; }
      leaf speed { when "/mode = 'fast'"; type uint8; default 1; }
        leaf peer { type leafref { path "/port/id"; } } }
    choice way { case outer { container path { leaf cost { type uint8; default 3; } }
      choice inner { leaf deep { type string; } leaf other { type string; } } }
        leaf none { type empty; } }
    container ntp { leaf on { type empty; }
      leaf server { when "../on"; type string; mandatory true; } }
    list queue { key k; ordered-by user; leaf k { type string; } }
    leaf first { type string; must "/queue[1]/k = ."; }
    leaf wants { type string; must "/path/cost = 3"; }
    leaf shared { type empty; }
    choice owned { when "/shared"; mandatory true; leaf owner { type string; } }
    leaf alone { type string; must "not(/np)"; }
    leaf-list channel { type uint8; default 5; default 7; }
    leaf tuned-to { type instance-identifier; must "deref(.) = 7"; }
    leaf both { type string; must "../on" { error-message "switch it on"; error-app-tag off; }
      must "../a"; }
    }"#;

/// Calls `settle` with the index of `before`, and checks that the returned index is that of the
/// returned tree.
pub(super) fn settle_indexed(
    schema: &Schema,
    before: &Tree,
    known: Before,
    after: &Tree,
) -> Result<Tree, Vec<DataError>> {
    let new = Index::empty(before.seed);
    let before = TreeBefore {
        tree: &DiffBase::new(before),
        validity: known,
        index: &new.at(schema, before),
    };
    let (tree, index) =
        settle(schema, before, after, &|_| Ok(false), &Steps::only(u64::MAX)).unwrap()?;
    assert_eq!(index.rows_for_test(), new.at(schema, &tree).rows_for_test());
    Ok(tree)
}

fn schema() -> Arc<Schema> {
    compile_for_test(&[("w", MODEL)])
}

fn tree(schema: &Schema, content: &str) -> Tree {
    let text = format!("<data>{content}</data>").replace("><", " ><").replace(" >", ">");
    let text = text.replace("<data>", "<data xmlns=\"urn:w\">");
    let edit = crate::document::read_document(text.as_bytes(), schema).unwrap();
    crate::datastore::apply::tree_of(schema, Seed(1), &edit).unwrap()
}

/// Checks the result of a change. `expected` is the resulting configuration, or `None` if the
/// change is rejected.
#[track_caller]
fn check_change(before: &str, after: &str, expected: Option<&str>) {
    let schema = schema();
    let print = |tree: &Tree| String::from_utf8(print_all(&schema, tree)).unwrap();
    let expected = expected.map(|content| print(&tree(&schema, content)));
    for known in [Before::Valid, Before::Unknown] {
        let settled = settle_indexed(&schema, &tree(&schema, before), known, &tree(&schema, after));
        assert_eq!(settled.as_ref().ok().map(print), expected, "{known:?}: {settled:?}");
    }
}

/// Checks the errors of a change. Each expected error consists of kind, app-tag, path and message.
#[track_caller]
fn check_errors(before: &str, after: &str, expected: &[(DataErrorKind, &str, &str, &str)]) {
    let schema = schema();
    let (before, after) = (tree(&schema, before), tree(&schema, after));
    let settled = settle_indexed(&schema, &before, Before::Valid, &after);
    let errors = settled.err().unwrap_or_default();
    let show = |error: &DataError| {
        let path = error.path.as_ref().map(|path| path_text::print(&schema, path));
        let tag = error.app_tag.clone().unwrap_or_default();
        (error.kind.clone(), tag, path.unwrap_or_default(), error.message.clone())
    };
    let errors: Vec<_> = errors.iter().map(show).collect();
    let expected: Vec<_> = expected
        .iter()
        .map(|(kind, tag, path, message)| {
            (kind.clone(), (*tag).to_owned(), (*path).to_owned(), (*message).to_owned())
        })
        .collect();
    assert_eq!(errors, expected);
}

#[test]
fn nodes_with_a_false_when_are_removed_transitively() {
    let chain = "<a>1</a><np><inner><b>2</b></inner></np><last>3</last>";
    check_change(&format!("<on/>{chain}"), chain, Some(""));
}

#[test]
fn a_mandatory_choice_is_needed_only_if_its_when_is_true() {
    check_change("", "<on/>", Some("<on/>"));
    check_change("", "<shared/>", None);
    check_change("", "<shared/><owner>1</owner>", Some("<shared/><owner>1</owner>"));
}

#[test]
fn a_constraint_on_the_existence_of_a_container_is_checked_when_it_appears() {
    let np = "<np><inner><c>1</c></inner></np>";
    check_change("<alone>1</alone>", &format!("<alone>1</alone>{np}"), None);
    check_change(np, &format!("{np}<alone>1</alone>"), None);
}

#[test]
fn a_mandatory_node_must_exist_only_if_its_when_is_true() {
    check_change("", "<on/>", Some("<on/>"));
    check_change("", "<ntp><on/></ntp>", None);
}

#[test]
fn a_constraint_on_the_order_of_entries_is_checked_when_they_move() {
    let [one, two] = ["a", "b"].map(|k| format!("<queue><k>{k}</k></queue>"));
    check_change(
        &format!("{one}{two}<first>a</first>"),
        &format!("{two}{one}<first>a</first>"),
        None,
    );
}

#[test]
fn a_list_entry_remains_after_its_last_leaf_list_is_removed() {
    let list = "<l><k>1</k><x>y</x></l>";
    check_change(&format!("<on/>{list}"), list, Some("<l><k>1</k></l>"));
}

#[test]
fn a_new_node_with_a_false_when_is_an_error() {
    check_change("", "<a>1</a>", None);
    check_change("<on/><l><k>1</k></l>", "<l><k>1</k><x>y</x></l>", None);
    let unknown = DataErrorKind::UnknownElement { element: "a".into() };
    let message = "When condition \"../on\" not satisfied.";
    check_errors("", "<a>1</a>", &[(unknown, "", "/w:a", message)]);
}

#[test]
fn only_a_false_when_removes_nodes() {
    check_change("<on/><must>1</must>", "<must>1</must>", None);
    check_change("<on/><a>1</a><must>1</must>", "<a>1</a><must>1</must>", None);
}

#[test]
fn defaults_with_a_false_when_do_not_exist() {
    check_change("", "<reader>r</reader>", Some("<reader>r</reader>"));
    let fast = "<mode>fast</mode><tuned><need>n</need></tuned>";
    check_change("", fast, Some(fast));
    check_change(fast, &format!("{fast}<reader>r</reader>"), None);
    // With a true `when`, the container exists although it is not stored, so its mandatory nodes
    // must exist.
    check_change("", "<mode>fast</mode>", None);
    let missing = DataErrorKind::MissingElement { element: "need".into() };
    let message = "Mandatory node \"need\" instance does not exist.";
    check_errors("", "<mode>fast</mode>", &[(missing, "", "/w:tuned", message)]);
    check_change(fast, "<tuned><need>n</need></tuned>", Some(""));
}

#[test]
fn an_instance_identifier_can_refer_to_any_default_value() {
    let to = |value: u8| format!("<tuned-to xmlns:w='urn:w'>/w:channel[.='{value}']</tuned-to>");
    check_change("", &to(7), Some(&to(7)));
    check_change("", &to(5), None);
}

#[test]
fn unique_compares_only_defaults_in_use() {
    let two = "<port><id>1</id></port><port><id>2</id></port>";
    check_change("", two, Some(two));
    let fast = "<mode>fast</mode><tuned><need>n</need></tuned>";
    check_change(two, &format!("{fast}{two}"), None);
    let different = format!("{fast}<port><id>1</id></port><port><id>2</id><speed>2</speed></port>");
    check_change(two, &different, Some(&different));
    check_change(&different, &format!("{fast}{two}"), None);
}

#[test]
fn a_leafref_target_can_be_removed_only_with_its_referrers() {
    let pair = "<port><id>1</id></port><port><id>2</id><peer>1</peer></port>";
    check_change("", pair, Some(pair));
    check_change(pair, "", Some(""));
    let left = "<port><id>2</id><peer>1</peer></port>";
    check_change(pair, left, None);
    let message = "the instance that \"1\" refers to does not exist";
    let path = "/w:port[id='2']/peer";
    let error = (DataErrorKind::DataMissing, "instance-required", path, message);
    check_errors(pair, left, &[error]);
}

#[test]
fn a_case_in_use_contains_its_defaults() {
    check_change("", "<wants>w</wants>", None);
    let deep = "<deep>d</deep><wants>w</wants>";
    check_change("", deep, Some(deep));
    check_change(deep, "<wants>w</wants>", None);
    check_change(
        deep,
        "<other>o</other><wants>w</wants>",
        Some("<other>o</other><wants>w</wants>"),
    );
}

#[test]
fn a_default_is_checked_when_it_replaces_a_value() {
    for leaf in ["leaf cap { default 3; type uint8;", "leaf-list cap { default 3; type uint8;"] {
        let model = format!(
            "module s {{ yang-version 1.1; namespace \"urn:s\"; prefix s; \
             {leaf} must \". < 3\"; }} }}"
        );
        let schema = compile_for_test(&[("s", &model)]);
        let edit = crate::document::read_fragment("<cap xmlns='urn:s'>2</cap>", &schema).unwrap();
        let two = crate::datastore::apply::tree_of(&schema, Seed(1), &edit).unwrap();
        let none = Tree::empty(Seed(1));
        assert!(settle_indexed(&schema, &none, Before::Unknown, &two).is_ok());
        let errors = settle_indexed(&schema, &two, Before::Valid, &none).unwrap_err();
        assert_eq!(errors.len(), 1, "{errors:?}");
    }
}

#[test]
fn yang_1_0_skips_the_must_of_a_container_without_data_and_defaults() {
    let default = "leaf d { type uint8; default 1; }";
    for (version, more, may_be_absent) in [
        ("1", String::new(), true),
        ("1.1", String::new(), false),
        ("1", default.to_owned(), false),
        ("1", format!("container i {{ {default} }}"), false),
        ("1", format!("container i {{ presence on; {default} }}"), true),
        ("1", format!("container i {{ config false; {default} }}"), true),
        ("1", format!("choice i {{ {default} }}"), true),
        ("1", format!("choice i {{ default d; {default} }}"), false),
    ] {
        let model = format!(
            "module w {{ yang-version {version}; namespace urn:w; prefix w;
               list l {{ key k; leaf k {{ type string; }} container c {{ must a;
                 leaf a {{ type empty; }} leaf b {{ type empty; }} {more} }} }} }}"
        );
        let schema = compile_for_test(&[("w", &model)]);
        let entry = |content| tree(&schema, &format!("<l><k>1</k>{content}</l>"));
        let accepts = |before: Tree, after: Tree| {
            settle_indexed(&schema, &before, Before::Valid, &after).is_ok()
        };

        assert_eq!(accepts(tree(&schema, ""), entry("")), may_be_absent, "{model}");
        assert_eq!(accepts(entry("<c><a/></c>"), entry("")), may_be_absent, "{model}");
        // The expression does not read the leaf that makes the container exist.
        assert!(!accepts(entry(""), entry("<c><b/></c>")), "{model}");
    }
}

#[test]
fn each_must_reports_its_own_error() {
    let kind = DataErrorKind::OperationFailed;
    let own = (kind.clone(), "off", "/w:both", "switch it on");
    let general = (kind, "must-violation", "/w:both", "Must condition \"../a\" not satisfied.");
    check_errors("", "<both>b</both>", &[own, general.clone()]);
    check_errors("<on/>", "<on/><both>b</both>", &[general]);
}

#[test]
fn an_expression_beyond_the_step_limit_is_an_error_and_ends_the_check() {
    let model = r#"module s { namespace "urn:s"; prefix s; list e { key k; leaf k { type uint16; }
        must "count(/e[k > current()/k]) >= 0"; } }"#;
    let schema = compile_for_test(&[("s", model)]);
    let entries: String = (0..300).map(|k| format!("<e xmlns='urn:s'><k>{k}</k></e>")).collect();
    let edit = crate::document::read_fragment(&entries, &schema).unwrap();
    let tree = crate::datastore::apply::tree_of(&schema, Seed(1), &edit).unwrap();
    let set = &ValidationRules::for_schema(&schema).constraints;
    let index = Index::empty(Seed(1));
    let check = |left, steps| {
        let (steps, left) = (&Steps::only(steps), Cell::new(left));
        let limit = Limit { left, steps, errors: VALIDATION_ERRORS_MAX };
        check(
            set,
            &schema,
            super::IndexedTree { tree: &tree, index: Some(&index) },
            &Touched::everything(),
            &limit,
        )
    };
    let found = check(50_000, u64::MAX).unwrap();
    let messages: Vec<&str> = found.errors.iter().map(|error| error.message.as_str()).collect();
    let [message] = messages.as_slice() else { panic!("{messages:?}") };
    assert!(message.starts_with("the validation takes more than"), "{message}");
    assert!(message.contains("must \"count(/e[k > current()/k]) >= 0\" of /s:e"), "{message}");
    assert!(check(5_000_000, u64::MAX).unwrap().errors.is_empty());
    // If the caller stops the validation, there is no result.
    assert!(check(5_000_000, 50_000).is_err());
}

/// The effort for a change does not grow with the size of the configuration.
#[test]
fn a_change_of_one_entry_is_checked_in_one_entry() {
    const ENTRIES: u16 = 500;
    const STEPS: u64 = 60;
    let model = r#"module s { namespace "urn:s"; prefix s;
        list e { key k; unique "box/name"; leaf k { type uint16; }
          leaf low { type uint8; must "not(. > ../high)"; } leaf high { type uint8; must ". >= 1"; }
          container box { leaf name { type uint16; } }
          leaf by-key { type leafref { path "/t/k"; } }
            leaf by-value { type leafref { path "/t/v"; } } }
        list t { key k; leaf k { type uint16; } leaf v { type uint16; } } }"#;
    let schema = compile_for_test(&[("s", model)]);
    // The entry with this number has other content.
    let tree = |(other, text): (u16, &str), targets: std::ops::Range<u16>| {
        let entry = |k: u16| {
            let usual = format!(
                "<low>3</low><high>9</high><box><name>{k}</name></box>\
                 <by-key>{k}</by-key><by-value>{k}</by-value>"
            );
            let content = if k == other { text } else { &usual };
            format!("<e xmlns='urn:s'><k>{k}</k>{content}</e>")
        };
        let target = |k| format!("<t xmlns='urn:s'><k>{k}</k><v>{k}</v></t>");
        let xml: String = (0..ENTRIES).map(entry).chain(targets.map(target)).collect();
        let edit = crate::document::read_fragment(&xml, &schema).unwrap();
        crate::datastore::apply::tree_of(&schema, Seed(1), &edit).unwrap()
    };
    let before = tree((100, "<low>3</low>"), 0..ENTRIES);
    let index = Index::empty(Seed(1)).at(&schema, &before);
    let errors = |after: &Tree| {
        let before =
            TreeBefore { tree: &DiffBase::new(&before), validity: Before::Valid, index: &index };
        let steps = &Steps::only(u64::MAX);
        let limit = Limit { left: Cell::new(STEPS), steps, errors: VALIDATION_ERRORS_MAX };
        let found = settle_within(&schema, before, after, &|_| Ok(false), &limit);
        found.unwrap().err().map_or(0, |errors| errors.len())
    };
    for (content, count) in [
        ("<low>3</low><high>5</high>", 0),
        ("<low>3</low><high>2</high>", 1),
        ("<box><name>600</name></box>", 0),
        ("<box><name>7</name></box>", 1),
        ("<by-key>7</by-key><by-value>7</by-value>", 0),
        ("<by-key>600</by-key>", 1),
        ("<by-value>600</by-value>", 1),
    ] {
        assert_eq!(errors(&tree((100, content), 0..ENTRIES)), count, "{content}");
    }
    // Additional targets cannot break a reference, and neither can the removal of a target without
    // referrers.
    let usual = (100, "<low>3</low>");
    assert_eq!(errors(&tree(usual, 0..ENTRIES + 1)), 0);
    assert_eq!(errors(&tree((ENTRIES - 1, ""), 0..ENTRIES - 1)), 0);
    // Both references of the last entry are broken.
    assert_eq!(errors(&tree(usual, 0..ENTRIES - 1)), 2);
}

/// If two targets have the same value, the value exists until both are removed. Equal values in
/// another list entry do not count.
#[test]
fn a_leafref_value_exists_while_one_target_has_it() {
    let model = r#"module s { namespace "urn:s"; prefix s; list net { key n; leaf n { type string; }
        list t { key k; leaf k { type uint8; } leaf v { type string; } }
        leaf-list to { type leafref { path "../t/v"; } } } }"#;
    let schema = compile_for_test(&[("s", model)]);
    let tree = |nets: &[(&str, &str)]| {
        let net =
            |(n, content): &(&str, &str)| format!("<net xmlns='urn:s'><n>{n}</n>{content}</net>");
        let xml: String = nets.iter().map(net).collect();
        let edit = crate::document::read_fragment(&xml, &schema).unwrap();
        crate::datastore::apply::tree_of(&schema, Seed(1), &edit).unwrap()
    };
    let t = |k: u8| format!("<t><k>{k}</k><v>x</v></t>");
    let (one, two, none) = (t(1) + "<to>x</to>", t(1) + &t(2) + "<to>x</to>", "<to>x</to>");
    let both = tree(&[("a", &two), ("b", &one)]);
    let errors = |after: &Tree| {
        settle_indexed(&schema, &both, Before::Valid, after).err().map_or(0, |f| f.len())
    };
    assert_eq!(errors(&tree(&[("a", &one), ("b", &one)])), 0);
    assert_eq!(errors(&tree(&[("a", none), ("b", &one)])), 1);
    assert_eq!(errors(&tree(&[("a", none), ("b", none)])), 2);
    assert_eq!(errors(&tree(&[("b", &one)])), 0);
}

/// The number of referrers is above the limit of reported errors, and another member type accepts
/// the value of all but the last one.
#[test]
fn all_referrers_of_a_union_type_are_checked() {
    let model = r#"module s { namespace "urn:s"; prefix s; leaf t { type string; }
        list e { key k; leaf k { type uint16; } leaf own { type string; } leaf to { type union {
            type leafref { path "/t"; } type leafref { path "../own"; } } } } }"#;
    let schema = compile_for_test(&[("s", model)]);
    let last = u16::try_from(2 * VALIDATION_ERRORS_MAX).unwrap();
    let tree = |top: &str| {
        let entry = |k: u16| {
            let own = if k == last { "y" } else { "x" };
            format!("<e xmlns='urn:s'><k>{k}</k><own>{own}</own><to>x</to></e>")
        };
        let xml: String = std::iter::once(top.to_owned()).chain((0..=last).map(entry)).collect();
        let edit = crate::document::read_fragment(&xml, &schema).unwrap();
        crate::datastore::apply::tree_of(&schema, Seed(1), &edit).unwrap()
    };
    let with = tree("<t xmlns='urn:s'>x</t>");
    let errors = settle_indexed(&schema, &with, Before::Valid, &tree("")).unwrap_err();
    assert_eq!(errors.len(), 1, "{errors:?}");
}

#[test]
fn the_deepest_models_are_validated_on_the_stack_of_the_agent() {
    // A module text can nest 500 blocks. Groupings that use each other allow deeper models.
    const PART: usize = 300;
    // The leaf at the bottom and the element around a fragment take one level each.
    let depth = DEPTH_MAX - 2;
    let mut model = String::from("grouping g0 { leaf x { type string; must \"/c\"; } }");
    for part in 1..=depth.div_ceil(PART) {
        let levels = PART.min(depth - PART * (part - 1));
        let inner = (0..levels)
            .fold(format!("uses g{};", part - 1), |inner, _| format!("container c {{ {inner} }}"));
        model = format!("{model} grouping g{part} {{ {inner} }}");
    }
    let parts = depth.div_ceil(PART);
    let model = format!("module d {{ namespace 'urn:d'; prefix d; {model} uses g{parts}; }}");
    let compiled = std::thread::Builder::new().stack_size(256 << 20).spawn(move || {
        let schema = compile_for_test(&[("d", &model)]);
        let text = format!("{}<x>1</x>{}", "<c>".repeat(depth), "</c>".repeat(depth));
        let text = text.replacen("<c>", "<c xmlns='urn:d'>", 1);
        let edit = crate::document::read_fragment(&text, &schema).unwrap();
        let tree = crate::datastore::apply::tree_of(&schema, Seed(1), &edit).unwrap();
        (schema, tree)
    });
    let (schema, tree) = compiled.unwrap().join().unwrap();
    let checked = std::thread::Builder::new().stack_size(AGENT_STACK_BYTES).spawn(move || {
        let empty = Tree::empty(Seed(1));
        for (before, after) in [(&empty, &tree), (&tree, &empty)] {
            for known in [Before::Valid, Before::Unknown] {
                assert!(settle_indexed(&schema, before, known, after).is_ok());
            }
        }
    });
    checked.unwrap().join().unwrap();
}
