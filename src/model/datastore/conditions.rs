//! The conditions under which a client wants its change. The leader checks them on the head (PROTOCOL L17).

use super::etag_revisions::ClientEtags;
use crate::base::cluster::validators::Exemption;
use crate::base::ids::Digest;
use crate::yang::schema::Schema;
use crate::yang::tree::{
    Child, ChildRef, Entries, EntriesRef, Key, KeyPath, Seed, Tree, TreeValue,
};
use serde::{Deserialize, Serialize};

/// The default has none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeConditions {
    pub etags: ClientEtags,
    /// Subtrees in the view that the change is for, with the results that `digest_at` must have.
    pub contents: Vec<(KeyPath, Digest)>,
    pub exemption: Option<Exemption>,
}

impl ChangeConditions {
    /// Returns true if the change does not depend on the data.
    pub fn is_empty(&self) -> bool {
        self.etags.is_empty() && self.contents.is_empty()
    }
}

/// Returns a digest of the subtree at `path`, which may be missing. It is quick if the tree has a digest already.
pub fn digest_at(schema: &Schema, tree: &Tree, path: &KeyPath) -> Digest {
    let Some(((node, key), parents)) = path.0.split_last() else { return tree.digest(schema) };
    let part = match (tree.content_at(parents).and_then(|it| it.get(*node)), key) {
        (Some(ChildRef::List(all)), Some(key)) => alone(all, key, tree.seed).map(Child::List),
        (Some(ChildRef::LeafList(all)), Some(key)) => {
            alone(all, key, tree.seed).map(Child::LeafList)
        }
        (other, _) => other.map(ChildRef::to_owned),
    };
    let mut subtree = Tree::empty(tree.seed);
    part.into_iter().for_each(|part| subtree.root.set(*node, part));
    subtree.digest(schema)
}

fn alone<V: TreeValue>(all: EntriesRef<'_, V>, key: &Key, seed: Seed) -> Option<Entries<V>> {
    Entries::from_rows(all.order(), seed, vec![(key.clone(), V::owned(all.get(key)?))]).ok()
}
