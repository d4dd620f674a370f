//! Reads the files of `initial-config`.

use crate::daemon::configuration::Settings;
use crate::service::auth::hashing;
use anyhow::{Context, anyhow};
use quorate_model::base::text::encoding::decode_file;
use quorate_model::datastore::apply::apply_edit;
use quorate_model::datastore::edit::{DefaultOperation, Edit};
use quorate_model::document::{Operations, confd, read_text};
use quorate_model::request::passwords::PasswordLeafs;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use std::path::Path;

/// Returns the edit that has the data of all files, or `None` if there are no files.
pub(in crate::daemon) fn read_initial(
    settings: &Settings,
    schema: &Schema,
) -> anyhow::Result<Option<Edit>> {
    let files = match &*settings.initial_config {
        [] => return Ok(None),
        [only] => return read_file(settings, schema, only, Operations::Forbidden).map(Some),
        files => files,
    };

    let mut tree = Tree::default();
    for path in files {
        let edit = read_file(settings, schema, path, Operations::Allowed(DefaultOperation::Merge))?;
        let edited = apply_edit(schema, &tree, &edit);
        tree = edited.map_err(|error| not_valid(path, &error.message))?.tree;
    }
    Ok(Some(Edit::from_data(schema, tree.root.as_ref(), DefaultOperation::Replace)))
}

fn read_file(
    settings: &Settings,
    schema: &Schema,
    path: &Path,
    operations: Operations,
) -> anyhow::Result<Edit> {
    let bytes = std::fs::read(path)
        .and_then(|stored| settings.storage_keys.decrypted(stored))
        .with_context(|| format!("cannot read the initial configuration {}", path.display()))?;
    let text = decode_file(&bytes).map_err(|error| not_valid(path, &error))?;
    let (text, warnings) = confd::adapted(&text, schema);
    for warning in warnings {
        tracing::warn!(file = %path.display(), "{warning}");
    }

    let mut edit = read_text(&text, schema, operations).map_err(|error| not_valid(path, &error))?;
    PasswordLeafs::new(schema)
        .hash_edit(&mut edit, &hashing::new_hash_text)
        .map_err(|why| anyhow!("cannot store a password of {}: {why}", path.display()))?;
    Ok(edit)
}

fn not_valid(path: &Path, reason: &dyn std::fmt::Display) -> anyhow::Error {
    anyhow!("the initial configuration {} is not valid: {reason}", path.display())
}
