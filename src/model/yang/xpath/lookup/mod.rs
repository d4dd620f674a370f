//! Finds list entries by their keys or through an index, without a visit to each entry.

pub(super) mod conditions;
pub(super) mod keys;
pub(super) mod plain_paths;
pub(super) mod rewrite;
pub(super) mod search;
