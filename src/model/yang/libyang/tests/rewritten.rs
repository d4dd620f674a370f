//! Valid constructs that libyang gets in another form.

use super::{find, options};
use crate::yang::libyang::compile;
use crate::yang::schema::{NodeId, Schema};

/// Compiles the modules `a` and `b` with these bodies. The second one imports the first.
fn compiled(a: &str, b: &str) -> Result<Schema, String> {
    let a = format!("module a {{ yang-version 1.1; namespace urn:a; prefix a; {a} }}");
    let b = format!(
        "module b {{ yang-version 1.1; namespace urn:b; prefix b; import a {{ prefix x; }} {b} }}"
    );
    let schema = compile(&options(&[("a", &a), ("b", &b)], &[])).map_err(|it| it.to_string())?;

    for (name, text) in [("a", a), ("b", b)] {
        assert_eq!(*schema.module(schema.module_by_name(name).unwrap()).source.text(), *text);
    }
    let is_ours = |id| schema.node(NodeId(id)).name.starts_with("quorate");
    assert!(!(0..).take(schema.nodes.len()).any(is_ours));
    Ok(schema)
}

#[track_caller]
fn check(a: &str, b: &str, path: &str) {
    find(&compiled(a, b).unwrap(), path);
}

#[test]
fn a_grouping_with_an_extension_can_be_used_at_the_top() {
    let a = "extension owner { argument team; }
        grouping inner { a:owner one; leaf tone { type string; } }
        grouping outer { uses inner { a:owner two; } }";
    check(&format!("{a} uses inner;"), "", "a:tone");
    check(a, "uses x:outer { x:owner three; }", "b:tone");
    check(a, "container c { uses x:outer; }", "b:c/tone");
}

#[test]
fn a_deviation_changes_the_musts_of_input_and_output() {
    let a = "rpc r { input { must 'i > 1'; must 'i > 2'; leaf i { type int8; } } }
        container c { action r { output { leaf o { type int8; } } } leaf input { type int8; } }";
    let b = "deviation /x:r/x:input { deviate delete { must 'i > 1'; } deviate add { must 'x:i < 9'; } }
        deviation '/x:c/x:r/' + \n'x:output' { deviate add { must 'x:o' { error-message none; } } }
        deviation /x:c/x:r/x:input { deviate add { must 'true()'; } }
        deviation /x:c/x:input { deviate add { must '. = 1'; } }";
    let schema = compiled(a, b).unwrap();

    let musts = |path| {
        let musts = find(&schema, path).1.musts.iter();
        Vec::from_iter(musts.map(|it| (&*it.expression, it.is_of_output)))
    };
    assert_eq!(musts("a:r"), [("i > 2", false), ("x:i < 9", false)]);
    assert_eq!(musts("a:c/r"), [("true()", false), ("x:o", true)]);
    assert_eq!(musts("a:c/input"), [(". = 1", false)]);
}

#[test]
fn an_augment_can_use_the_grouping_of_its_target() {
    let a = "grouping item { // A comment.
            container item { description 'One\n  two.'; leaf n { type string; default \"3\n 4\"; } } }
        grouping level { uses item; }";
    let nested = "container m { uses x:level { augment item { container s {
        uses x:level { augment item { container t { uses x:item; } } } } } } }";
    check(a, nested, "b:m/item/s/item/t/item/n");
    check(
        &format!("{a} container m {{ uses level; }}"),
        "augment /x:m/x:item { uses x:level; }",
        "a:m/item/b.item/b.n",
    );

    let local = "container m { grouping g { container c; } uses g { augment c { uses g; } } }";
    check(local, "", "a:m/c/c");
}

#[test]
fn a_grouping_that_uses_itself_is_still_refused() {
    let a = "grouping h { container c; } grouping g { uses h { augment c { uses g; } } } uses g;";
    let error = compiled(a, "").err().unwrap();
    assert!(error.contains("Grouping \"g\" references itself"), "{error}");
}
