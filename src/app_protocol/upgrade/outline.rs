//! A digest that shows whether a switch of models has only renamed what an application follows.

use crate::app_protocol::attach::Attach;
use quorate_model::yang::tree::{ChildRef, Tree};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The digest of the keys of all entries, and of the number of values in each. It ignores the names
/// of nodes and the values of leafs, so it can compare data under different models.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outline(u64);

impl Outline {
    /// Returns the outline of the data at the paths of the subscriptions. It visits all these data.
    pub(crate) fn new(attach: &Attach, tree: &Tree) -> Self {
        let mut sum = 0_u64;
        let root = ChildRef::Container(tree.root.as_ref());
        let paths = attach.subscriptions.iter().map(|it| it.path.as_slice());
        let mut pending = Vec::from_iter(paths.map(|path| (root, path, Self::default())));

        while let Some((child, path, keys_digest)) = pending.pop() {
            match (child, path.split_first()) {
                (ChildRef::Container(parent), Some((next, rest))) => {
                    pending.extend(parent.get(*next).map(|child| (child, rest, keys_digest)));
                }
                (ChildRef::Container(parent), None) if parent.iter().next().is_some() => {
                    pending.extend(parent.iter().map(|(_, child)| (child, path, keys_digest)));
                }
                (ChildRef::List(list), _) => {
                    for (key, entry) in list.iter() {
                        pending.push((
                            ChildRef::Container(entry),
                            path,
                            keys_digest.and(key.as_bytes()),
                        ));
                    }
                }
                (ChildRef::LeafList(list), _) => {
                    for (key, _) in list.iter() {
                        sum = sum.wrapping_add(keys_digest.and(key.as_bytes()).0);
                    }
                }
                (ChildRef::Container(_) | ChildRef::Leaf(_) | ChildRef::Any(_), _) => {
                    sum = sum.wrapping_add(keys_digest.0 | 1);
                }
            }
        }
        Self(sum)
    }

    /// Returns the digest of these keys and one more.
    fn and(self, key: &[u8]) -> Self {
        let digest = Sha256::new().chain_update(self.0.to_le_bytes()).chain_update(key).finalize();
        Self(digest.first_chunk().copied().map_or(0, u64::from_le_bytes))
    }
}
