//! The rules of RFC 7950, 11, each as one change of a model.

mod definitions;

use super::Findings;
use quorate_model::yang::libyang::CompileOptions;

const MODEL: &str = "module m { yang-version 1.1; namespace urn:m; prefix p;
    import ietf-inet-types { prefix inet; }
    revision 2025-01-01; feature old; typedef spare { type int8; }
    identity kind; identity small { base kind; }
    list fan { key name; max-elements 8;
        leaf name { type string { length 1..9; pattern 'a.*'; } }
        leaf rpm { type uint16 { range 1..100; } default 5; units rpm; must '../p:name'; }
        leaf mode { type enumeration { enum on; enum off; } }
        leaf peer { type inet:ipv4-address; }
        leaf level { config false; type int8; mandatory true; }
        choice how { default a; leaf a { type empty; } case b { leaf b { type empty; } } }
        container more; }
    rpc go { input { leaf x { type int8; } leaf y { type int8; } } } }";

fn check(changes: &[(&str, &str)]) -> String {
    let changed = changes.iter().fold(MODEL.to_owned(), |text, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new)
    });
    let changed = changed.replace("revision 2025-01-01", "revision 2026-01-01");
    let [old, new] = [MODEL, &changed].map(|text| CompileOptions {
        features: vec![("m".to_owned(), "*".to_owned())],
        sources: vec![("m".to_owned(), text.into())],
        ..CompileOptions::default()
    });
    format!("{:?}", Findings::compare(&old, &new).unwrap().0).replace('\\', "")
}

#[test]
fn the_changes_that_the_rfc_allows_break_nothing() {
    for change in [
        ("enum off;", "enum off; enum auto;"),
        ("1..100", "'0..50 | 51..200'"),
        ("length 1..9;", ""),
        ("'a.*'", "'a.*|b'"),
        ("must '../p:name';", ""),
        ("'../p:name'", "'../p:name  or . = 1'"),
        ("max-elements 8;", ""),
        ("config false; type int8; mandatory true;", "type spare; default 1; units m;"),
        (
            "container more;",
            "container more; container new { presence p; leaf l { type int8; mandatory true; } }",
        ),
        (
            "container more;",
            "container more; leaf-list l { type int8; min-elements 1; status obsolete; }",
        ),
        ("default a;", "default a; leaf c { type int8; mandatory true; }"),
        (
            "feature old;",
            "feature old; feature new; leaf l { if-feature new; type int8; mandatory true; }",
        ),
    ] {
        assert_eq!(check(&[change]), "{}", "{change:?}");
    }
    assert_eq!(check(&[("prefix p", "prefix q"), ("p:name", "q:name")]), "{}");
}

#[test]
#[ignore = "slow"]
fn each_other_change_is_named() {
    for (old, new, expected) in [
        ("urn:m", "urn:n", "the namespace was urn:m"),
        ("2025", "2024", "older than 2025-01-01"),
        ("typedef spare", "typedef other", "the typedef spare is removed"),
        ("base kind;", "", "no longer derived from m:kind"),
        ("leaf rpm", "leaf speed", "/m:fan/rpm\": {Breaks(\"the leaf is removed"),
        ("container more;", "container more { if-feature old; }", "needs a feature"),
        ("container more;", "container more { presence p; }", "become a container with presence"),
        ("container more;", "container more { config false; }", "no longer configuration"),
        ("container more;", "container more { when 1; }", "the when \"1\" is new"),
        (
            "container more;",
            "container more { leaf l { type int8; mandatory true; } }",
            "new, and mandatory",
        ),
        ("case b {", "case b { leaf l { type int8; mandatory true; }", "new, and mandatory"),
        ("config false;", "", "has become mandatory configuration"),
        ("leaf mode {", "leaf mode { mandatory true;", "it has become mandatory"),
        ("uint16", "uint32", "the type was uint16, and is uint32"),
        ("1..100", "'1..49 | 51..100'", "the range allows less"),
        ("1..9", "2..9", "the length allows less"),
        ("'a.*'", "'a.+'", "MayBreak(\"the pattern was"),
        ("ipv4-address", "ipv4-address-no-zone", "{Breaks(\"the pattern"),
        ("default 5;", "", "the default was \"5\", and is none"),
        ("units rpm", "units hz", "the unit was"),
        ("'../p:name'", "'../p:mode'", "MayBreak(\"the must was"),
        ("enum off;", "", "the value \"off\" is removed"),
        ("enum off;", "enum auto; enum off;", "the number of \"off\" was 1, and is 2"),
        ("max-elements 8", "max-elements 7", "lowered to 7"),
        ("max-elements 8", "min-elements 1", "raised to 1"),
        ("max-elements 8", "ordered-by user", "ordered-by"),
        ("max-elements 8", "unique rpm", "\"rpm must now be unique"),
        ("key name", "key 'name mode'", "the key was \"name\""),
        ("default a;", "default b;", "the default case was \"a\""),
        ("default a;", "mandatory true;", "the choice has become mandatory"),
        ("x { type int8; } leaf y", "y { type int8; } leaf x", "another order"),
    ] {
        let found = check(&[(old, new)]);
        assert!(found.contains(expected), "{new}: {found}");
    }
}

#[test]
fn a_change_needs_a_new_revision() {
    let found = check(&[("revision 2025-01-01;", "revision '2025-01-01'; feature new;")]);
    assert!(found.contains("the revision is still 2025-01-01"), "{found}");
}
