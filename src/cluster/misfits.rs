//! Checks whether stored data fit other YANG models.

use quorate_model::api::change::{Author, new_change, new_configuration};
use quorate_model::base::ids::Revision;
use quorate_model::base::limits::VALIDATION_ERRORS_MAX;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::apply::apply_edit;
use quorate_model::document::{DocumentError, read_fitting_document};
use quorate_model::yang::error::DataError;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::DiffBase;
use quorate_model::yang::tree::Tree;
use quorate_model::yang::validate::{Before, Index, TreeBefore, settle};
use std::sync::Arc;

/// Returns the reasons why data that were written under other models do not fit `schema`.
///
/// Either the data are invalid, or a value, a key or the order of a list would change under
/// `schema`. Each reason is a line with the path. There are none if the data fit.
pub fn misfits(schema: &Arc<Schema>, tree: &Tree) -> Vec<String> {
    let mut misfits = differences(schema, tree);
    let (nothing, index) = (Tree::empty(tree.seed), Index::empty(tree.seed));
    let before =
        TreeBefore { tree: &DiffBase::new(&nothing), known: Before::Unknown, index: &index };
    if let Ok(Err(faults)) = settle(schema, before, tree, &|_| Ok(true), &Steps::only(u64::MAX)) {
        misfits.extend(faults.iter().map(|fault| located(schema, fault)));
    }
    misfits
}

/// Does the same for a file in XML or JSON.
pub fn misfits_of_text(schema: &Arc<Schema>, text: &str) -> Result<Vec<String>, DocumentError> {
    let (edit, mut found) = read_fitting_document(text, schema)?;
    found.extend(
        apply_edit(schema, &Tree::default(), &edit)
            .map_or_else(|error| vec![error.message], |edited| misfits(schema, &edited.tree)),
    );
    Ok(found)
}

/// Lists the instances that change when the data are written as XML and read again.
fn differences(schema: &Arc<Schema>, tree: &Tree) -> Vec<String> {
    let xml = quorate_model::yang::print::print_all(schema, tree);
    let Ok(text) = String::from_utf8(xml) else { return Vec::new() };
    let read = quorate_model::document::read_fragment(&text, schema)
        .map_err(|error| error.to_string())
        .and_then(|edit| {
            quorate_model::datastore::apply::tree_of(schema, tree.seed, &edit)
                .map_err(|fault| located(schema, &fault))
        });
    let read = match read {
        Ok(read) if read == *tree => return Vec::new(),
        Ok(read) => read,
        Err(error) => return vec![error],
    };
    let of = |tree: Tree| new_configuration(schema, tree, Revision(0));
    let (before, after) = (of(tree.clone()), of(read));
    let change = new_change(before, after, Author::default());
    let items = change.items().into_iter().take(VALIDATION_ERRORS_MAX);
    let why = "the type of its value, or the keys or order of its list, has changed";
    let found: Vec<String> = items.map(|item| format!("{}: {why}", item.path)).collect();
    // The data differ, although no single instance does.
    if found.is_empty() { vec!["the order of a list has changed".to_owned()] } else { found }
}

/// Returns the message of a fault with its path.
fn located(schema: &Schema, fault: &DataError) -> String {
    let path = fault.path.as_ref().map(|path| quorate_model::yang::path_text::print(schema, path));
    path.map_or_else(|| fault.message.clone(), |path| format!("{path}: {}", fault.message))
}
