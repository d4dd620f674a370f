//! Checks whether stored data fit other YANG models.

use quorate_model::api::change::{Author, new_change, new_configuration};
use quorate_model::base::ids::Revision;
use quorate_model::base::limits::VALIDATION_ERRORS_MAX;
use quorate_model::base::memory::growth;
use quorate_model::datastore::apply::apply_edit;
use quorate_model::document::{DocumentError, read_fitting_document};
use quorate_model::yang::chunks::each_chunk;
use quorate_model::yang::error::DataError;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::DiffBase;
use quorate_model::yang::tree::{ChildRef, ContainerRef, Tree};
use quorate_model::yang::validate::{Before, Index, TreeBefore, settle};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Bytes of the values that are written and read again at once.
pub const CHUNK_BYTES: usize = 64 << 10;

/// Returns the reasons why data that were written under other models do not fit `schema`.
///
/// Either the data are invalid, or a value, a key or the order of a list would change under
/// `schema`. Each reason is a line with the path. There are none if the data fit.
pub fn find_mismatches(schema: &Arc<Schema>, tree: &Tree) -> Vec<String> {
    let mut mismatches = Vec::new();
    each_chunk(schema, tree, CHUNK_BYTES, &mut |chunk| {
        if mismatches.len() < VALIDATION_ERRORS_MAX && !growth::is_refused() {
            mismatches.extend(round_trip_differences(schema, &chunk));
        }
    });
    mismatches.dedup();
    mismatches.truncate(VALIDATION_ERRORS_MAX);
    if mismatches.is_empty() {
        mismatches.extend(find_case_conflict(schema, tree.root.as_ref()));
    }

    // The data are their own predecessor, so that the rules for new values do not apply.
    let index = Index::empty(tree.seed);
    let before =
        TreeBefore { tree: &DiffBase::new(tree), validity: Before::Unknown, index: &index };
    if let Ok(Err(errors)) = settle(schema, before, tree, &|_| Ok(true), &growth::steps()) {
        mismatches.extend(errors.iter().map(|error| with_path(schema, error)));
    }
    mismatches
}

/// Returns the reasons why a file in XML or JSON does not fit `schema`.
pub fn find_mismatches_in_text(
    schema: &Arc<Schema>,
    text: &str,
) -> Result<Vec<String>, DocumentError> {
    let (edit, mut found) = read_fitting_document(text, schema)?;
    found.extend(
        apply_edit(schema, &Tree::default(), &edit).map_or_else(
            |error| vec![error.message],
            |edited| find_mismatches(schema, &edited.tree),
        ),
    );
    Ok(found)
}

/// Lists the instances that change when the data are written as XML and read again.
fn round_trip_differences(schema: &Arc<Schema>, tree: &Tree) -> Vec<String> {
    let xml = quorate_model::yang::print::print_all(schema, tree);
    let Ok(text) = String::from_utf8(xml) else { return Vec::new() };
    let read = quorate_model::document::read_fragment(&text, schema)
        .map_err(|error| error.to_string())
        .and_then(|edit| {
            quorate_model::datastore::apply::tree_of(schema, tree.seed, &edit)
                .map_err(|failure| with_path(schema, &failure))
        });
    let read = match read {
        Ok(read) if read == *tree => return Vec::new(),
        Ok(read) => read,
        Err(error) => return vec![error],
    };
    let configuration = |tree: Tree| new_configuration(schema, tree, Revision(0));
    let (before, after) = (configuration(tree.clone()), configuration(read));
    let change = new_change(before, after, Author::default());
    let items = change.items().into_iter().take(VALIDATION_ERRORS_MAX);
    let why = "the type of its value, or the keys or order of its list, has changed";
    let found: Vec<String> = items.map(|item| format!("{}: {why}", item.path)).collect();
    // The data differ, although no single instance does.
    if found.is_empty() { vec!["the order of a list has changed".to_owned()] } else { found }
}

/// Finds siblings in different cases of a choice, which may lie in different chunks. The recursion is
/// as deep as the schema.
pub fn find_case_conflict(schema: &Schema, data: ContainerRef<'_>) -> Option<String> {
    let mut chosen = BTreeMap::new();
    data.iter().find_map(|(id, child)| {
        let node = schema.node(id);
        if node.cases.iter().any(|it| *chosen.entry(it.choice).or_insert(it.case) != it.case) {
            let name = &node.name;
            return Some(format!(
                "{name} and one of its siblings belong to different cases of a choice"
            ));
        }

        match child {
            ChildRef::Container(inner) => find_case_conflict(schema, inner),
            ChildRef::List(list) => {
                list.iter().find_map(|(_, entry)| find_case_conflict(schema, entry))
            }
            ChildRef::Leaf(_) | ChildRef::LeafList(_) | ChildRef::Any(_) => None,
        }
    })
}

/// Returns the message of an error with its path.
fn with_path(schema: &Schema, error: &DataError) -> String {
    let path = error.path.as_ref().map(|path| quorate_model::yang::path_text::print(schema, path));
    path.map_or_else(|| error.message.clone(), |path| format!("{path}: {}", error.message))
}

#[cfg(test)]
mod tests {
    use super::{Arc, find_mismatches};
    use crate::replication::apply::models::renumbered;
    use quorate_model::datastore::apply::tree_of;
    use quorate_model::document::read_fragment;
    use quorate_model::yang::libyang::compile_for_test;
    use quorate_model::yang::tree::Seed;

    const NODES: &str = "leaf a { type string; } leaf-list b { type uint32; }";

    /// Returns the schema mismatches of data in several chunks under a model with these nodes.
    fn check(nodes: &str) -> String {
        let [from, to] = [NODES, nodes].map(|nodes| {
            let text =
                format!("module m {{ namespace 'urn:m'; prefix m; container c {{ {nodes} }} }}");
            Arc::new(compile_for_test(&[("m", &text)]))
        });
        let values: String = (0..=20_000).map(|value| format!("<b>{value}</b>")).collect();
        let edit = read_fragment(&format!("<c xmlns='urn:m'><a>1</a>{values}</c>"), &from).unwrap();
        let tree = tree_of(&from, Seed(1), &edit).unwrap();

        find_mismatches(&to, &renumbered(&tree, &from, &to).unwrap()).concat()
    }

    #[test]
    #[ignore = "slow"]
    fn mismatches_are_found_in_the_last_chunk_and_between_chunks() {
        assert_eq!(check(NODES), "");
        assert!(check(&NODES.replace("uint32;", "uint32 { range 0..19999; }")).contains("/m:c/b"));
        assert!(check(&format!("choice one {{ {NODES} }}")).contains("different cases"));
    }
}
