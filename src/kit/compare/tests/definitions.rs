//! Typedefs and groupings, which other modules may import.

use crate::kit::compare::{Finding, Findings};
use quorate_model::yang::libyang::CompileOptions;

/// Returns the findings after a replacement in the bodies of the module `m`, of its submodule, and
/// of a module that is only imported.
#[track_caller]
fn check([main, included, imported]: [&str; 3], old: &str, new: &str) -> Vec<String> {
    let module = format!(
        "module m {{ yang-version 1.1; namespace urn:m; prefix p;
         import base {{ prefix b; }} include part; feature f; {main} }}"
    );
    let submodule =
        format!("submodule part {{ yang-version 1.1; belongs-to m {{ prefix q; }} {included} }}");
    let base = format!("module base {{ namespace urn:base; prefix base; {imported} }}");
    let texts = [("m", module), ("part", submodule), ("base", base)];
    assert!(texts.iter().any(|(_, text)| text.contains(old)), "{old}");

    let [before, after] = [old, new].map(|replacement| CompileOptions {
        features: vec![("m".to_owned(), "*".to_owned())],
        sources: texts
            .iter()
            .map(|(name, text)| ((*name).to_owned(), text.replace(old, replacement).into()))
            .collect(),
        ..CompileOptions::default()
    });
    let mut lines = Vec::new();
    for (subject, found) in Findings::compare(&before, &after).unwrap().0 {
        lines.extend(found.into_iter().map(|finding| match finding {
            Finding::Breaks(what) => format!("{subject}: {what}"),
            Finding::MayBreak(what) => format!("maybe {subject}: {what}"),
        }));
    }
    lines
}

const VLAN: &str = "typedef vlan { type uint16 { range 1..4094; } default 7; }";
const PORT: &str = "grouping port { leaf mtu { type uint16 { range 1..4094; } } }";

fn narrowed(bodies: [&str; 3]) -> Vec<String> {
    let lines = check(bodies, "1..4094", "2..4000");
    lines.iter().map(|line| line.replace(": the range allows less than before", "")).collect()
}

#[test]
fn an_unused_definition_is_compared_in_a_module_and_in_a_submodule() {
    let both = format!("{VLAN} {PORT}");
    for bodies in [[&*both, "", ""], ["", &both, ""]] {
        assert_eq!(narrowed(bodies), ["grouping m:port/mtu", "typedef m:vlan"]);
    }
}

#[test]
fn a_definition_is_narrowed_through_those_that_it_uses() {
    let main = "typedef id { type union { type boolean; type tag; } } typedef tag { type b:vlan; }
        grouping link { container end { uses b:port; } }";
    let found = narrowed([main, "", &format!("{VLAN} {PORT}")]);
    assert_eq!(found, ["grouping m:link/end/mtu", "typedef m:id", "typedef m:tag"]);
}

#[test]
fn a_node_that_hides_the_change_does_not_excuse_the_definition() {
    let main = "leaf native { type vlan { range 5..9; } }
        container c { uses port; } deviation /c/mtu { deviate not-supported; }";
    let found = narrowed([main, &format!("{VLAN} {PORT}"), ""]);
    assert_eq!(found, ["grouping m:port/mtu", "typedef m:vlan"]);
}

#[test]
fn a_change_in_a_grouping_is_not_repeated_for_each_user() {
    let outer = "grouping card { container ports { uses port; } } grouping shelf { uses card; }";
    assert_eq!(narrowed([outer, PORT, ""]), ["grouping m:port/mtu"]);

    // A leaf with the same name in another grouping is another change.
    let main = format!("{outer} uses shelf; {}", PORT.replace("port", "tunnel"));
    assert_eq!(narrowed([&main, PORT, ""]), ["/m:ports/mtu", "grouping m:tunnel/mtu"]);
}

/// These definitions are valid only in certain places.
const LIBRARY: &str = "typedef peer { type leafref { path '../../p:peers/p:name'; } }
    typedef mode { type enumeration { enum on; enum off; } default on; units state; }
    grouping entry {
        leaf owner { when '../../kind = 1'; type leafref { path ../../name; } default 5; }
        leaf to { type peer { require-instance false; } }
        list samples { leaf value { type int8; } }
        action reset;
        leaf spare { type mode; } }";

#[test]
#[ignore = "slow"]
fn each_kind_of_change_in_a_definition_is_named() {
    for (old, new, expected) in [
        ("enum off;", "", "typedef m:mode: the value \"off\" is removed"),
        ("default on;", "default off;", "typedef m:mode: the default was \"on\", and is \"off\""),
        ("units state;", "", "typedef m:mode: the unit was \"state\", and is none"),
        ("p:name", "p:id", "maybe typedef m:peer: the reference was \"../../m:peers/m:name\""),
        ("instance false", "instance true", "/to: the reference \"require-instance\""),
        ("leafref { path ../../name; }", "int8;", "maybe grouping m:entry/owner: the type was"),
        ("type int8", "type int16", "grouping m:entry/samples/value: the type was int8"),
        ("action reset;", "", "grouping m:entry/reset: the action is removed"),
        ("leaf spare {", "leaf spare { if-feature f;", "/spare: the leaf is removed, or needs a"),
        ("leaf spare {", "leaf spare { config false;", "/spare: it is no longer configuration"),
        ("action reset;", "action reset; anydata more { mandatory true; }", "/more: it is new"),
        ("grouping entry", "grouping other", "m: the grouping entry is removed"),
    ] {
        let found = check([LIBRARY, "", ""], old, new).join("\n");
        assert!(found.contains(expected) && !found.contains("cannot be"), "{new}: {found}");
    }
}

#[test]
#[ignore = "slow"]
fn the_changes_that_the_rfc_allows_in_a_definition_break_nothing() {
    let included = "grouping moved { leaf value { type int8; } }";
    let with_new_feature =
        "feature g; grouping entry { leaf l { if-feature g; type int8; mandatory true; }";
    for (old, new) in [
        ("enum off;", "enum off; enum auto;"),
        ("action reset;", "action reset; leaf more { type int8; }"),
        ("samples { leaf value { type int8; } }", "samples { uses moved; }"),
        ("grouping entry {", with_new_feature),
    ] {
        assert_eq!(check([LIBRARY, included, ""], old, new), [""; 0], "{new}");
    }
}

#[test]
fn a_definition_that_cannot_be_compiled_costs_only_itself() {
    let faulty = "typedef small { type uint8 { range 1..4094; } }";
    let found = narrowed([faulty, VLAN, ""]);
    let [first, second] = &*found else { panic!("{found:?}") };
    assert!(first.starts_with("maybe typedef m:small: it has changed, and cannot be"), "{first}");
    assert_eq!(second, "typedef m:vlan");
}
