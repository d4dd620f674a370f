//! `unique` statements with a leaf that the schema lacks.

use super::{find, names, options};
use crate::yang::libyang::{CompileOptions, compile};
use crate::yang::schema::Schema;
use crate::yang::schema::mounts::MountChoice;

const LEAFS: &str = "key k; leaf k { type string; } leaf x { type string; } leaf y { type string; }
    leaf vrf { if-feature off; type string; }
    container gone { if-feature off; leaf z { type string; } }
    container box { leaf z { type string; } }
    choice way { case old { if-feature off; leaf o { type string; } } leaf n { type string; } }";

/// Returns the options for the modules `a` and `b` with these bodies. The second one imports the first.
fn modules(a: &str, b: &str) -> CompileOptions {
    let a = format!("module a {{ yang-version 1.1; namespace urn:a; prefix a; {a} feature off; }}");
    let b = format!(
        "module b {{ yang-version 1.1; namespace urn:b; prefix b; import a {{ prefix o; }} {b} }}"
    );
    options(&[("a", &a), ("b", &b)], &[])
}

fn uniques(schema: &Schema, list: &str) -> Vec<String> {
    let statements = find(schema, list).1.list().unwrap().uniques.iter();
    statements.map(|leafs| names(schema, leafs).join(" ")).collect()
}

/// Checks which of these statements of a list remain, with `other` in another module.
#[track_caller]
fn check(statements: &str, other: &str, expected: &[&str]) {
    let list = format!("list l {{ {statements} {LEAFS} }}");
    let schema = compile(&modules(&list, other)).unwrap();
    assert_eq!(uniques(&schema, "a:l"), expected);
}

#[test]
fn a_unique_goes_with_a_leaf_whose_feature_is_off() {
    check("unique 'x vrf';", "", &[]);
    check("unique vrf; unique 'vrf x'; unique 'y a:vrf'; unique 'a:x\n y';", "", &["x y"]);
    check("unique 'x gone/z'; unique gone/z; unique 'x box/z';", "", &["x z"]);
    check("unique 'x way/old/o'; unique 'x way/n/n';", "", &["x n"]);
}

#[test]
fn a_unique_goes_with_a_leaf_that_a_deviation_removes() {
    let without = |path| format!("deviation /o:l/{path} {{ deviate not-supported; }}");
    check("unique 'x y'; unique 'x box/z';", &without("o:y"), &["x z"]);
    check("unique 'x y'; unique 'x box/z';", &without("o:box"), &["x y"]);
}

#[test]
fn deviations_add_and_delete_uniques_beside_one_that_goes() {
    let other = "augment /o:l { leaf x { type string; } leaf w { if-feature o:off; type string; } }
        deviation /o:l { deviate delete { unique y; }
            deviate add { unique 'o:y b:w'; unique 'o:y b:x'; unique box/z; } }";
    check("unique y; unique x;", other, &["x", "y x", "z"]);
}

#[test]
fn each_use_of_a_grouping_has_its_own_uniques() {
    let a = format!("grouping g {{ list l {{ unique 'x y'; unique 'x vrf'; {LEAFS} }} }}");
    let b = "container whole { uses o:g; }
        container refined { uses o:g { refine l/y { if-feature o:off; } } }
        rpc r { input { uses o:g; } }";
    let schema = compile(&modules(&a, b)).unwrap();
    assert_eq!(uniques(&schema, "b:whole/l"), ["x y"]);
    assert_eq!(uniques(&schema, "b:refined/l"), [""; 0]);
    assert_eq!(uniques(&schema, "b:r/l"), ["x y"]);
}

#[test]
fn a_mounted_unique_goes_with_a_leaf_whose_module_is_not_mounted() {
    let a = format!("list l {{ unique y; {LEAFS} }}");
    let b = "import ietf-yang-schema-mount { prefix mount; }
        augment /o:l { leaf w { type string; } }
        deviation /o:l { deviate add { unique 'o:x b:w'; } }
        container root { mount:mount-point root; }";
    let mount = MountChoice {
        module: "b".to_owned(),
        label: "root".to_owned(),
        modules: vec![("a".to_owned(), None)],
        parent_references: Vec::new(),
    };
    let dirs = vec![concat!(env!("CARGO_MANIFEST_DIR"), "/../../yang/standard").into()];
    let schema = compile(&CompileOptions { dirs, mounts: vec![mount], ..modules(&a, b) }).unwrap();
    assert_eq!(uniques(&schema, "a:l"), ["y", "x w"]);
    assert_eq!(uniques(&schema, "b:root/a.l"), ["y"]);
}
