//! Tables of all operations.

use super::{apply_edit, tree_of};
use crate::base::ids::Revision;
use crate::datastore::candidate::Candidate;
use crate::datastore::edit::{EditEntry, EditNode, EditOperation, EditValue};
use crate::datastore::testing::{edit, edit_of, outcome, schema, show, show_error, tree};
use crate::yang::error::DataErrorKind;
use crate::yang::libyang::compile_for_test;
use crate::yang::tree::{Seed, Tree};

/// The operations in the order of the columns of the tables below.
const OPERATIONS: [&str; 6] = ["merge", "replace", "create", "delete", "remove", "none"];

/// Checks `rows`. Each has the tree before, the edit with `OP` in place of the operation, and the
/// result of each operation.
#[track_caller]
fn check_table(rows: &[(&str, &str, [&str; 6])]) {
    for (before, text, expected) in rows {
        for (operation, expected) in OPERATIONS.iter().zip(expected) {
            let text = text.replace("OP", operation);
            assert_eq!(outcome(before, &text), *expected, "{text} on {before}");
        }
    }
}

#[track_caller]
fn check(rows: &[(&str, &str, &str)]) {
    for (before, text, expected) in rows {
        assert_eq!(outcome(before, text), *expected, "{text} on {before}");
    }
}

#[test]
fn operations_on_a_leaf_follow_rfc_7950_section_7_6_7() {
    let (exists, missing) = ("data-exists /c/x", "data-missing /c/x");
    check_table(&[
        ("", "c{x=1:OP}", ["c{x=1}", "c{x=1}", "c{x=1}", missing, "", missing]),
        ("c{x=0}", "c{x=1:OP}", ["c{x=1}", "c{x=1}", exists, "", "", "c{x=0}"]),
        ("c{x=1}", "c{x=1:OP}", ["c{x=1}", "c{x=1}", exists, "", "", "c{x=1}"]),
    ]);
}

#[test]
fn a_leaf_without_value_is_deleted_or_created_as_its_default() {
    let (invalid, missing) = ("invalid-value /c/x", "data-missing /c/x");
    check_table(&[
        ("", "c{x:OP}", [invalid, invalid, "", missing, "", missing]),
        ("c{x=0}", "c{x:OP}", [invalid, invalid, "data-exists /c/x", "", "", "c{x=0}"]),
    ]);
}

#[test]
fn a_leaf_that_has_only_its_default_does_not_exist() {
    check(&[
        ("c{x=1}", "c{d=7:delete}", "data-missing /c/d"),
        ("c{x=1}", "c{d=7:create}", "c{x=1 d=7}"),
        ("c{d=7}", "c{d=7:create}", "data-exists /c/d"),
        ("c{d=7}", "c{d:delete}", ""),
    ]);
}

#[test]
fn operations_on_a_leaf_list_entry_follow_rfc_7950_section_7_7_9() {
    let (exists, missing) = ("data-exists /c/ll=2", "data-missing /c/ll=2");
    let both = "c{ll=1 ll=2}";
    check_table(&[
        ("", "c{ll=2:OP}", ["c{ll=2}", "c{ll=2}", "c{ll=2}", missing, "", missing]),
        ("c{ll=1}", "c{ll=2:OP}", [both, both, both, missing, "c{ll=1}", missing]),
        (both, "c{ll=2:OP}", [both, both, exists, "c{ll=1}", "c{ll=1}", both]),
    ]);
}

#[test]
fn a_leaf_list_without_a_value_means_all_its_entries() {
    let (invalid, missing) = ("invalid-value /c/ll", "data-missing /c/ll");
    check_table(&[
        ("", "c{ll:OP}", [invalid, invalid, "", missing, "", missing]),
        (
            "c{ll=1 ll=2}",
            "c{ll:OP}",
            [invalid, invalid, "data-exists /c/ll", "", "", "c{ll=1 ll=2}"],
        ),
        ("c{ll=1 ll=2}", "c{ll:remove ll=2 ll=3}", ["c{ll=2 ll=3}"; 6]),
        ("c{ll=1 ll=2}", "c{ll=2 x=1 ll=3 ll:delete}", ["c{x=1 ll=2 ll=3}"; 6]),
    ]);
}

#[test]
fn operations_on_a_list_entry_follow_rfc_7950_section_7_8_6() {
    let (exists, missing) = ("data-exists /c/l[a]", "data-missing /c/l[a]");
    let new = "c{l[a]{v=1}}";
    check_table(&[
        ("", "c{l[a]:OP{v=1}}", [new, new, new, missing, "", missing]),
        (
            "c{l[a]{in{a=0}} l[b]}",
            "c{l[a]:OP{v=1}}",
            [
                "c{l[a]{v=1 in{a=0}} l[b]}",
                "c{l[a]{v=1} l[b]}",
                exists,
                "c{l[b]}",
                "c{l[b]}",
                "data-missing /c/l[a]/v",
            ],
        ),
        ("c{l[a]{v=0}}", "c{l[a]:OP}", ["c{l[a]{v=0}}", "c{l[a]}", exists, "", "", "c{l[a]{v=0}}"]),
    ]);
}

#[test]
fn a_non_presence_container_exists_if_and_only_if_it_has_content() {
    let exists = "data-exists /c/deep";
    let new = "c{x=1 deep{z=1}}";
    check_table(&[
        ("", "c{deep:OP}", ["", "", "", "", "", ""]),
        // With `none`, the container counts as existing, but the leaf below it does not exist.
        (
            "c{x=1}",
            "c{deep:OP{z=1}}",
            [new, new, new, "c{x=1}", "c{x=1}", "data-missing /c/deep/z"],
        ),
        ("c{deep{z=0}}", "c{deep:OP}", ["c{deep{z=0}}", "", exists, "", "", "c{deep{z=0}}"]),
        (
            "c{deep{z=0}}",
            "c{deep:OP{z=1}}",
            ["c{deep{z=1}}", "c{deep{z=1}}", exists, "", "", "c{deep{z=0}}"],
        ),
    ]);
}

#[test]
fn a_presence_container_exists_by_itself() {
    let (exists, missing) = ("data-exists /c/p", "data-missing /c/p");
    check_table(&[
        ("", "c{p:OP}", ["c{p{}}", "c{p{}}", "c{p{}}", missing, "", missing]),
        ("c{p{}}", "c{p:OP}", ["c{p{}}", "c{p{}}", exists, "", "", "c{p{}}"]),
        ("c{p{y=0}}", "c{p:OP}", ["c{p{y=0}}", "c{p{}}", exists, "", "", "c{p{y=0}}"]),
        (
            "c{p{}}",
            "c{p:OP{y=1}}",
            ["c{p{y=1}}", "c{p{y=1}}", exists, "", "", "data-missing /c/p/y"],
        ),
    ]);
}

#[test]
fn anydata_and_anyxml_are_modified_in_their_entirety() {
    for name in ["any", "raw"] {
        let of = |value: &str| format!("c{{{name}='{value}'}}");
        let (old, new) = (of("<old/>"), of("<new/>"));
        let (exists, missing) =
            (format!("data-exists /c/{name}"), format!("data-missing /c/{name}"));
        let text = format!("c{{{name}='<new/>':OP}}");
        check_table(&[
            ("", &text, [&new, &new, &new, &missing, "", &missing]),
            (&old, &text, [&new, &new, &exists, "", "", &old]),
        ]);
    }
}

#[test]
fn a_key_leaf_cannot_be_deleted_from_its_entry() {
    let cannot = "bad-element k /c/l[a]/k";
    let exists = "data-exists /c/l[a]/k";
    let of = |kept, created| [kept, kept, created, cannot, cannot, kept];
    check_table(&[
        ("", "c{l[a]:merge{k=a:OP}}", of("c{l[a]}", "c{l[a]}")),
        ("", "c{l[a]:create{k=a:OP}}", of("c{l[a]}", "c{l[a]}")),
        ("", "c{l[a]:replace{k=a:OP}}", of("c{l[a]}", "c{l[a]}")),
        ("c{l[a]{v=1}}", "c{l[a]:merge{k=a:OP}}", of("c{l[a]{v=1}}", exists)),
        ("c{l[a]{v=1}}", "c{l[a]:replace{k=a:OP}}", of("c{l[a]}", exists)),
        ("c{l[a]{v=1}}", "c{l[a]:none{k=a:OP}}", of("c{l[a]{v=1}}", exists)),
    ]);
}

#[test]
fn default_operation_none_changes_only_nodes_with_their_own_operation() {
    check(&[
        // RFC 6241, 7.2: `none` does not create the parents of a deleted node.
        ("", "none:c{l[a]{v:delete}}", "data-missing /c/l[a]"),
        ("", "none:c{l[a]{v:remove}}", "data-missing /c/l[a]"),
        ("", "none:q{x=1:create}", "data-missing /q"),
        ("", "none:top=1", "data-missing /top"),
        ("c{x=1}", "none:c{l[a]}", "data-missing /c/l[a]"),
        ("c{x=1}", "none:c{x=2}", "c{x=1}"),
        ("c{l[a]{v=1}}", "none:c{l[a]{v:delete}}", "c{l[a]}"),
        ("c{l[a] l[b]}", "none:c{l[a]:delete}", "c{l[b]}"),
        ("c{l[a]}", "none:c{l[a]{in{a=1:merge}}}", "c{l[a]{in{a=1}}}"),
        // A non-presence container always exists as a parent.
        ("", "none:c{l[a]:merge}", "c{l[a]}"),
        ("", "none:c{deep{z=1:create}}", "c{deep{z=1}}"),
        ("", "none:c{x:remove}", ""),
        ("", "none:c{}", ""),
    ]);
}

#[test]
fn default_operation_replace_replaces_the_whole_datastore() {
    check(&[
        ("c{x=1} top=1", "replace:", ""),
        ("c{x=1 l[a]{v=1}} top=1", "replace:c{l[a]}", "c{l[a]}"),
        ("c{u[a] u[b]}", "replace:c{u[b] u[a]}", "c{u[b] u[a]}"),
        // If a node has its own operation, this refers to the datastore before the request.
        ("c{x=1 d=3}", "replace:c{x=2:merge}", "c{x=2}"),
        ("c{x=1 l[a]{v=1}}", "replace:c{l[a]:merge{in{a=1}}}", "c{l[a]{v=1 in{a=1}}}"),
        ("c{x=1}", "replace:c{x=2:create}", "data-exists /c/x"),
        ("c{x=1}", "replace:c{x:delete}", ""),
        ("c{d=1}", "replace:c{x:delete}", "data-missing /c/x"),
    ]);
}

#[test]
fn an_operation_below_a_replaced_node_refers_to_the_data_before_the_request() {
    check(&[
        ("c{deep{z=1}}", "c:replace{deep{z=2:create}}", "data-exists /c/deep/z"),
        ("c{x=1 deep{z=1}}", "c:replace{deep:merge}", "c{deep{z=1}}"),
        ("c{x=1}", "c:replace{x:delete}", ""),
        ("", "c:replace{x:delete}", "data-missing /c/x"),
        ("c{ul=a ul=b ul=c}", "c:replace{ul=c ul=a}", "c{ul=c ul=a}"),
        (
            "c{ul=a ul=b}",
            "c:replace{ul=c@first ul=b@after=a}",
            "bad-attribute value ul (missing-instance) /c/ul=b",
        ),
        ("c{ul=a ul=b}", "c:replace{ul=a ul=b@first}", "c{ul=b ul=a}"),
    ]);
}

#[test]
fn nothing_exists_below_a_created_node() {
    check(&[
        ("", "q:create{x=1 l[a]{v=1}}", "q{x=1 l[a]{v=1}}"),
        ("", "q:create{x:delete}", "data-missing /q/x"),
        ("", "q:create{x:remove p{}}", "q{p{}}"),
        ("", "c{l[a]:create{in{a:delete}}}", "data-missing /c/l[a]/in/a"),
    ]);
}

#[test]
fn no_data_can_be_set_below_a_deleted_node() {
    let refused = "bad-attribute operation v /c/l[a]/v";
    for operation in ["merge", "replace", "create"] {
        let text = format!("c{{l[a]:delete{{v=1:{operation}}}}}");
        assert_eq!(outcome("c{l[a]}", &text), refused);
        assert_eq!(outcome("", &text.replace("delete", "remove")), refused);
    }
    check(&[
        ("q{x=1}", "q:delete{x:remove d:delete}", ""),
        ("c{l[a]{v=1}}", "c{l[a]:delete{v=5 in{a:delete b:remove}}}", ""),
        ("c{l[a]}", "c:delete{l[a]{in{a=1:create}}}", "bad-attribute operation a /c/l[a]/in/a"),
    ]);
}

#[test]
fn deleting_the_last_child_removes_empty_containers_above_it() {
    check(&[
        ("c{deep{z=1}}", "c{deep{z:delete}}", ""),
        ("c{deep{z=1} x=1}", "c{deep{z:remove}}", "c{x=1}"),
        ("c{l[a]{in{a=1}}}", "c{l[a]{in{a:delete}}}", "c{l[a]}"),
        ("c{p{y=1}}", "c{p{y:delete}}", "c{p{}}"),
        ("c{l[a]}", "c{l[a]:delete}", ""),
        ("c{ll=1}", "c{ll=1:delete}", ""),
        ("c{ul=1 u[a]}", "c{ul=1:delete u[a]:delete}", ""),
        ("", "c{deep}", ""),
    ]);
}

#[test]
fn insert_sets_the_position_of_a_user_ordered_entry() {
    let lists = [("u[", "]", "key u", "/c/u[", "]"), ("ul=", "", "value ul", "/c/ul=", "")];
    for (open, close, attribute, path, path_close) in lists {
        let list = |order: &str| {
            let each = order.chars().map(|name| format!("{open}{name}{close}"));
            each.collect::<Vec<_>>().join(" ")
        };
        for (before, name, insert, expected) in [
            ("abc", "d", "", Ok("abcd")),
            ("abc", "d", "@first", Ok("dabc")),
            ("abc", "d", "@last", Ok("abcd")),
            ("abc", "d", "@before=b", Ok("adbc")),
            ("abc", "d", "@after=b", Ok("abdc")),
            ("abc", "d", "@after=c", Ok("abcd")),
            ("abc", "c", "", Ok("abc")),
            ("abc", "c", "@first", Ok("cab")),
            ("abc", "a", "@last", Ok("bca")),
            ("abc", "a", "@before=c", Ok("bac")),
            ("abc", "a", "@after=b", Ok("bac")),
            ("abc", "b", "@after=a", Ok("abc")),
            ("abc", "b", "@before=b", Ok("abc")),
            ("", "b", "", Ok("b")),
            ("", "b", "@first", Ok("b")),
            ("abc", "d", "@before=x", Err("missing-instance")),
            ("abc", "a", "@after=x", Err("missing-instance")),
            ("abc", "d", "@after=d", Err("missing-instance")),
        ] {
            for operation in ["merge", "replace", "create"] {
                let present = before.contains(name);
                let text = format!("c{{{open}{name}{close}:{operation}{insert}}}");
                let expected = match expected {
                    _ if operation == "create" && present => {
                        format!("data-exists {path}{name}{path_close}")
                    }
                    Ok(order) => format!("c{{{}}}", list(order)),
                    Err(tag) => {
                        format!("bad-attribute {attribute} ({tag}) {path}{name}{path_close}")
                    }
                };
                let before = format!("c{{{}}}", list(before));
                assert_eq!(outcome(&before, &text), expected, "{text} on {before}");
            }
            for operation in ["delete", "remove", "none"] {
                if before.contains(name) && !insert.is_empty() {
                    let text = format!("c{{{open}{name}{close}:{operation}{insert}}}");
                    let attribute = attribute.replace("key", "insert").replace("value", "insert");
                    let expected = format!("bad-attribute {attribute} {path}{name}{path_close}");
                    assert_eq!(outcome(&format!("c{{{}}}", list(before)), &text), expected);
                }
            }
        }
    }
}

#[test]
fn user_ordered_entries_are_modified_one_at_a_time_in_the_order_of_the_request() {
    check(&[
        ("", "c{u[b] u[a]}", "c{u[b] u[a]}"),
        ("", "c{u[b] u[a]@before=b}", "c{u[a] u[b]}"),
        ("", "c{u[a]@before=b u[b]}", "bad-attribute key u (missing-instance) /c/u[a]"),
        ("c{u[x]}", "c{u[a]@after=x u[x]:delete}", "c{u[a]}"),
        (
            "c{u[x]}",
            "c{u[x]:delete u[a]@after=x}",
            "bad-attribute key u (missing-instance) /c/u[a]",
        ),
        ("c{u[a] u[b] u[c]}", "c{u[c]@first x=1 u[b]@first}", "c{x=1 u[b] u[c] u[a]}"),
        // A change inside an entry does not move it.
        ("c{u[a] u[b]}", "c{u[a]{v=1}}", "c{u[a]{v=1} u[b]}"),
        ("c{u[a]{v=1} u[b]}", "c{u[a]:replace}", "c{u[a] u[b]}"),
    ]);
}

#[test]
fn insert_is_an_unknown_attribute_in_a_system_ordered_list() {
    let schema = schema();
    let mut edit = edit("c{l[a]}");
    let EditValue::Entry(entry) = &mut edit.nodes[0].children_mut().unwrap()[0].value else {
        panic!()
    };
    *entry.insert_mut() = Some(Box::new(crate::datastore::edit::Insert::First));
    let error = apply_edit(&schema, &tree(""), &edit).unwrap_err();
    assert_eq!(show_error(&schema, &error), "unknown-attribute insert l /c/l[a]");
}

#[test]
fn data_of_one_case_remove_the_data_of_the_others() {
    check(&[
        ("c{a1=1 a2=1}", "c{bc{b1=1}}", "c{bc{b1=1}}"),
        ("c{a1=1}", "c{a2=1}", "c{a1=1 a2=1}"),
        ("c{x=1 bc{b1=1 b2=1}}", "c{n0=1}", "c{x=1 n0=1}"),
        ("c{n0=1 n1=1}", "c{a1=1}", "c{a1=1}"),
        // Nested choices.
        ("c{n0=1 n1=1}", "c{n2=1}", "c{n2=1 n0=1}"),
        ("c{n0=1 n2=1 n2x=1}", "c{n3[k]}", "c{n3[k] n0=1}"),
        ("c{a1=1}", "c{n3[k]}", "c{n3[k]}"),
        // An empty non-presence container does not count as data.
        ("c{a1=1}", "c{bc{}}", "c{a1=1}"),
        ("c{a1=1}", "c{bc{b1:remove}}", "c{a1=1}"),
        ("c{a1=1}", "none:c{bc{b1=1:create}}", "c{bc{b1=1}}"),
        // A deleted node does not count as data of its case.
        ("c{a1=1 a2=1}", "c{a1:delete bc{b1=1}}", "c{bc{b1=1}}"),
        ("c{a1=1 a2=1}", "c{bc{b1=1} a1:delete}", "c{bc{b1=1}}"),
        ("c{a2=1}", "c{bc{b1=1} a1:delete}", "data-missing /c/a1"),
        ("c{bc{b1=1 b2=1}}", "c{bc{b1:delete} a1=1}", "c{a1=1}"),
        ("c{a1=1}", "c{a1:delete}", ""),
        ("c{a1=1}", "c:replace{n1=1}", "c{n1=1}"),
    ]);
}

#[test]
fn data_of_two_cases_are_rejected() {
    check(&[
        ("", "c{a1=1 bc{b1=1}}", "bad-element a1 /c/a1"),
        ("", "c{n1=1 n2=1}", "bad-element n1 /c/n1"),
        ("c{a1=1}", "c{a1=2 bc{b1=1}}", "bad-element bc /c/bc"),
        ("c{a1=1}", "replace:c{bc{b1=1} a1=2}", "bad-element bc /c/bc"),
        ("c{bc{b1=1}}", "c{bc{b2=1} a1=1}", "bad-element a1 /c/a1"),
    ]);
}

#[test]
fn the_first_error_of_the_request_is_reported() {
    check(&[
        ("", "c{x:delete d:delete}", "data-missing /c/x"),
        ("", "c{d:delete x:delete}", "data-missing /c/d"),
        ("c{l[a]}", "c{l[b]{v:delete} l[a]:create}", "data-missing /c/l[b]/v"),
        ("c{l[a]}", "c{l[a]:create l[b]{v:delete}}", "data-exists /c/l[a]"),
        ("", "c{l[a]{l2[x,3]:delete}}", "data-missing /c/l[a]/l2[x,3]"),
    ]);
}

#[test]
fn a_failed_edit_leaves_the_tree_unchanged() {
    let before = tree("c{l[a]{v=1}}");
    assert!(apply_edit(&schema(), &before, &edit("c{l[a]{v=2} x:delete}")).is_err());
    assert_eq!(show(&schema(), &before), "c{l[a]{v=1}}");
}

#[test]
fn plain_content_is_converted_to_a_tree() {
    let text = "c{x=1 ll=1 ll=2 ul=b ul=a l[a]{l2[x,1] l2[x,10]} u[z] u[y] p{}} top=1";
    let content = tree_of(&schema(), Seed(3), &edit(text)).unwrap();
    assert_eq!(show(&schema(), &content), text);
    assert_eq!(content.seed, Seed(3));
    assert!(tree_of(&schema(), Seed(3), &edit("c{a1=1 bc{b1=1}}")).is_err());
}

#[test]
fn an_edit_for_another_schema_fails_without_a_panic() {
    let schema = schema();
    let good = edit("c{x=1 l[a] ll=1}");
    for value in [
        EditValue::Container(Box::default()),
        EditValue::Absent,
        EditValue::Any("".into()),
        EditValue::Leaf("".into()),
    ] {
        for at in 0..3 {
            let mut edit = good.clone();
            let fits = matches!((at, &value), (0, EditValue::Any(_) | EditValue::Leaf(_)));
            edit.nodes[0].children_mut().unwrap()[at].value = value.clone();
            assert_eq!(apply_edit(&schema, &tree(""), &edit).is_ok(), fits, "{at} {value:?}");
        }
    }
    let mut edit = good;
    edit.nodes[0].node.0 = u32::MAX;
    let error = apply_edit(&schema, &tree(""), &edit).unwrap_err();
    assert_eq!(error.kind, DataErrorKind::OperationFailed);
}

#[test]
fn data_of_the_maximum_depth_can_be_edited() {
    // A text may nest 500 blocks, so the module is split into groupings.
    const PART: usize = 400;
    let depth = crate::base::limits::DEPTH_MAX - 1;
    let parts = depth.div_ceil(PART);
    let mut model = String::from("grouping g0 { leaf x { type string; } }");
    for part in 1..=parts {
        let levels = if part == parts { depth - PART * (parts - 1) } else { PART };
        let inner = format!("uses g{};", part - 1);
        let inner = (0..levels).fold(inner, |inner, _| format!("container c {{ {inner} }}"));
        model = format!("{model} grouping g{part} {{ {inner} }}");
    }
    let model = format!("module deep {{ namespace 'urn:deep'; prefix d; {model} uses g{parts}; }}");
    let text = (0..depth).fold(String::from("x=1"), |inner, _| format!("c{{{inner}}}"));
    // The compiler and the parser of the notation need more stack than the thread of a test has.
    // Applying an edit does not.
    let compiled = std::thread::Builder::new().stack_size(256 << 20).spawn(move || {
        let schema = compile_for_test(&[("deep", &model)]);
        let edit = edit_of(&schema, &text);
        (schema, edit)
    });
    let (schema, edit) = compiled.unwrap().join().unwrap();
    let edited = apply_edit(&schema, &Tree::empty(Seed::default()), &edit).unwrap();
    let mut remove = edit.clone();
    let mut node: &mut EditNode = &mut remove.nodes[0];
    while !node.children().is_empty() {
        node = &mut node.children_mut().unwrap()[0];
    }
    node.operation = EditOperation::Delete;
    let mut candidate = Candidate::new(Revision(1), &edited.tree);
    candidate.edit(&schema, &remove).unwrap();
    assert!(candidate.tree().root.is_empty());
    let rebased = candidate.rebase(&schema, Revision(2), &edited.tree).unwrap();
    assert!(rebased.root.is_empty());
    candidate.edit(&schema, &edit).unwrap();
    let conflicts = candidate.rebase(&schema, Revision(2), &rebased).unwrap_err();
    assert_eq!(conflicts[0].0.len(), crate::base::limits::DEPTH_MAX);
}

/// Creates many entries and changes them, in ascending and in descending order of the keys.
#[test]
#[ignore = "slow"]
fn a_large_load_creates_every_entry() {
    use crate::yang::schema::{Lookup, NodeKind};
    const COUNT: u32 = 20_000;
    let schema = compile_for_test(&[(
        "big",
        "module big { namespace 'urn:big'; prefix b; container top {
           list e { key n; leaf n { type uint32; } leaf v { type string; } } } }",
    )]);
    let found = |parent, name: &str| {
        let Lookup::Found(node) = schema.child(parent, None, name) else { panic!("no {name}") };
        node
    };
    let top = found(None, "top");
    let list = found(Some(top), "e");
    let leaf = found(Some(list), "v");
    assert!(matches!(schema.node(list).kind, NodeKind::List(_)));
    let load = |numbers: &mut dyn Iterator<Item = u32>, value: &str| {
        let node = |node, value| EditNode { node, operation: EditOperation::Merge, value };
        let entry = |number: u32| {
            let values: Box<[crate::yang::tree::Text]> = [number.to_string().into()].into();
            let key = schema.list_key(list, &values);
            let children = [node(leaf, EditValue::Leaf(value.into()))].into();
            let entry = EditEntry::new(key, values, children, None);
            node(list, EditValue::Entry(entry))
        };
        let entries = numbers.map(entry).collect();
        crate::datastore::edit::Edit {
            nodes: vec![node(top, EditValue::Container(entries))],
            ..Default::default()
        }
    };
    let empty = Tree::empty(Seed::default());
    let loaded = apply_edit(&schema, &empty, &load(&mut (0..COUNT), "a")).unwrap();
    assert_eq!(loaded.footprint.roots().count(), 1);
    let reversed = apply_edit(&schema, &empty, &load(&mut (0..COUNT).rev(), "a")).unwrap();
    assert_eq!(loaded.tree, reversed.tree);
    let changed = apply_edit(&schema, &loaded.tree, &load(&mut (0..COUNT).rev(), "b")).unwrap();
    assert_eq!(
        changed.tree,
        apply_edit(&schema, &empty, &load(&mut (0..COUNT), "b")).unwrap().tree
    );
}

#[test]
fn stored_entries_with_keys_beyond_the_limit_can_be_read_and_changed() {
    let entry =
        format!("c{{l[{}]{{v=1}}}}", "k".repeat(crate::base::limits::LIST_KEYS_BYTES_MAX + 1));
    let stored = tree_of(&schema(), Seed(1), &edit(&entry)).unwrap();
    assert!(apply_edit(&schema(), &stored, &edit(&entry.replace("v=1", "v=2"))).is_ok());
    assert!(apply_edit(&schema(), &Tree::empty(Seed(1)), &edit(&entry)).is_err());
}
