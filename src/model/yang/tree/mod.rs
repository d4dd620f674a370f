//! The data tree: immutable, persistent, typed by schema number, with canonical values.
//!
//! Cloning a tree copies only a pointer. Readers get a `ContainerRef`, and do not see the stored form.
//! Writers take an owned `Container`, change it and put it back. The tree does not know the schema,
//! so the code that edits it must keep the invariants.

pub(crate) mod codec;
pub(crate) mod container;
pub mod diff;
pub(crate) mod entries;
pub(crate) mod key;
pub(crate) mod keypath;
#[cfg(test)]
mod laws;
#[cfg(test)]
mod limits_tests;
mod memory;
#[cfg(test)]
mod model_tests;
mod pages;

pub use codec::decode::{
    TreeDecoder, apply_encoded, apply_encoded_within, check_encoded, decode_diff,
};
pub use codec::encode::{
    encode_diff, encode_diff_within, encode_difference, encode_difference_within, encode_tree,
    encode_tree_within,
};
pub(crate) use codec::names::DataKind;
pub use codec::names::{NodeNames, have_same_kinds};
pub use container::container_ref::ContainerRef;
pub use container::{Child, ChildRef, Container};
pub use diff::base::DiffBase;
pub(crate) use diff::order::kept;
pub(crate) use diff::{ContainerExistence, EntriesChange, EntryChange, NodeChange, Placed};
pub use diff::{Diff, diff, diff_for_deletions, diff_within, shortened_diff};
pub(crate) use entries::InsertPosition;
pub use entries::entries_ref::{EntriesRef, EntryRefs, TreeValue};
pub use entries::{Entries, EntriesBuilder, EntryValue};
pub use key::Key;
pub use keypath::KeyPath;

/// A canonical value. Short values are stored inline, longer ones are shared.
pub type Text = smol_str::SmolStr;

/// The entries of a list. Each entry also contains its key leafs.
pub type ListEntries = Entries<Container>;

/// The entries of a leaf-list.
pub type LeafListEntries = Entries<Text>;

/// A borrowed list.
pub type ListRef<'a> = EntriesRef<'a, Container>;

/// A borrowed leaf-list.
pub type LeafListRef<'a> = EntriesRef<'a, Text>;

/// The seed that determines where the nodes of the B+trees begin (see `pages`). It is chosen at
/// random when a cluster is created, and all trees of the cluster use it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
pub struct Seed(pub u128);

/// The content of a datastore.
///
/// Invariant: no list, leaf-list or non-presence container in it is empty, so that trees with equal
/// content are equal.
#[derive(Debug, Clone, Default)]
pub struct Tree {
    pub root: Container,
    pub seed: Seed,
}

impl Tree {
    /// Returns an empty tree.
    pub fn empty(seed: Seed) -> Self {
        Self { root: Container::default(), seed }
    }
}
