//! Combined edits have the effect of the single ones.

use super::{PathEdit, combined};
use crate::datastore::apply::apply_edit;
use crate::datastore::edit::EditOperation::{self, Merge, Remove, Replace};
use crate::yang::build::ParsedContent;
use crate::yang::json::parse::{JsonParser, parse_path};
use crate::yang::libyang::compile_for_test;
use crate::yang::schema::Schema;
use crate::yang::tree::{Seed, Tree};

const MODEL: &str = "module m { yang-version 1.1; namespace m; prefix m; container c {
    list l { key k; leaf k { type uint16; } leaf v { type uint8; } } leaf-list n { type uint8; } } }";

fn edit(schema: &Schema, (operation, path, json): (EditOperation, &str, &str)) -> PathEdit {
    let mut edit = PathEdit::at(parse_path(schema, path).unwrap(), operation, None).unwrap();
    if !json.is_empty() {
        let parser = JsonParser::new(schema, Seed::default(), ParsedContent::Configuration);
        edit.value = parser.value(edit.target.node, json).unwrap();
    }
    edit
}

#[test]
fn combined_edits_of_whole_lists_equal_the_single_ones() {
    let schema = compile_for_test(&[("m", MODEL)]);
    let edits = [
        (Merge, "/m:c", r#"{"l":[{"k":1,"v":1},{"k":2,"v":1}],"n":[1,2]}"#),
        (Replace, "/m:c", r#"{"l":[{"k":2},{"k":3,"v":2}]}"#),
        (Merge, "/m:c/l", r#"[{"k":1},{"k":3}]"#),
        (Merge, "/m:c/l[k='2']/v", "3"),
        (Replace, "/m:c/n", "[2,3]"),
        (Remove, "/m:c/l[k='1']", ""),
        (Remove, "/m:c/n", ""),
        (Remove, "/m:c", ""),
    ];
    let apply = |tree: Tree, edits: &[(EditOperation, &str, &str)]| {
        let edits = edits.iter().map(|one| edit(&schema, *one));
        apply_edit(&schema, &tree, &combined(&schema, edits).unwrap()).unwrap().tree
    };

    let start = apply(Tree::default(), &edits[..1]);
    for number in 0..8 * 8 * 8 {
        let three = [number / 64, number / 8 % 8, number % 8].map(|index| edits[index]);
        let expected = three.chunks(1).fold(start.clone(), apply);
        assert_eq!(apply(start.clone(), &three), expected, "{three:?}");
    }
}

#[test]
fn the_entries_of_a_long_list_are_packed() {
    let schema = compile_for_test(&[("m", MODEL)]);
    let entries = Vec::from_iter((0..512).map(|key| format!(r#"{{"k":{key}}}"#))).join(",");
    let list = edit(&schema, (Merge, "/m:c/l", &format!("[{entries}]")));

    let whole = combined(&schema, vec![list]).unwrap();
    let packed = whole.nodes[0].children().iter().filter(|entry| entry.is_packed());
    assert_eq!(packed.count(), 512);
}

#[test]
fn entries_with_an_edit_each_are_packed_and_can_be_edited_again() {
    let schema = compile_for_test(&[("m", MODEL)]);
    let set = |key: usize, value| edit(&schema, (Merge, &format!("/m:c/l[k='{key}']/v"), value));
    let edits = (0..512).map(|key| set(key, "1")).chain([set(7, "2")]);
    let once_each = (0..512).map(|key| set(key, if key == 7 { "2" } else { "1" }));

    let whole = combined(&schema, edits).unwrap();
    let packed = whole.nodes[0].children().iter().filter(|entry| entry.is_packed());
    assert_eq!(packed.count(), 512);
    assert_eq!(whole, combined(&schema, once_each).unwrap());
}
