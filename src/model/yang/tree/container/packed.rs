//! A small subtree, packed into one text.
//!
//! ```text
//! container   length of the leafs, the leafs (see `leafs`), the other children
//!   child     4 * schema number + kind, part
//! list        order, and a part for each entry: a container, or the value of a leaf-list
//! part        length, number of keys in it, content
//! ```
//!
//! The keys are no text, so they lie beside it, in the order of their entries.

use super::leafs::{insert_number, read_number};
use crate::base::limits::{PACKED_BYTES_MAX, PACKED_DEPTH_MAX, PACKED_ENTRIES_MAX};
use crate::yang::schema::{NodeId, OrderedBy};
use crate::yang::tree::{ChildRef, ContainerRef, EntriesRef, Key, Seed, TreeValue};

/// The content of a container, with everything below it. Equal content has equal texts and keys.
#[derive(Debug, Clone)]
pub(in crate::yang::tree) struct PackedTree {
    pub(in crate::yang::tree) text: Box<str>,
    pub(in crate::yang::tree) keys: Box<[Key]>,
    /// The seed of all lists in it, as bytes because these need no alignment.
    pub(in crate::yang::tree) seed: [u8; 16],
}

const KINDS: usize = 4;
const CONTAINER: usize = 0;
const LIST: usize = 1;
const LEAF_LIST: usize = 2;

const BY_SYSTEM: char = 's';
const BY_USER: char = 'u';

impl PackedTree {
    /// Returns `None` if the content is too large, or has something that cannot be packed.
    pub(in crate::yang::tree) fn pack(content: ContainerRef<'_>, seed: Seed) -> Option<Self> {
        let mut packer = TreePacker::new(seed);
        packer.container(content)?;
        packer.finish()
    }

    /// Returns the outermost container.
    #[inline]
    pub(in crate::yang::tree) fn root(&self) -> PackedPart<'_> {
        let end = u16::try_from(self.text.len()).unwrap_or_default();
        let keys_end = u16::try_from(self.keys.len()).unwrap_or_default();
        PackedPart { tree: self, start: 0, end, keys_start: 0, keys_end }
    }
}

/// A range of the text and the keys of a packed tree. Reading takes from its front.
#[derive(Debug, Clone, Copy)]
pub struct PackedPart<'a> {
    tree: &'a PackedTree,
    start: u16,
    end: u16,
    keys_start: u16,
    keys_end: u16,
}

impl<'a> PackedPart<'a> {
    #[inline]
    pub(in crate::yang::tree) fn text(self) -> &'a str {
        self.tree.text.get(self.start.into()..self.end.into()).unwrap_or_default()
    }

    fn keys(self) -> &'a [Key] {
        self.tree.keys.get(self.keys_start.into()..self.keys_end.into()).unwrap_or_default()
    }

    pub(in crate::yang::tree) fn seed(self) -> Seed {
        Seed(u128::from_le_bytes(self.tree.seed))
    }

    #[inline]
    pub(in crate::yang::tree) fn is_empty(self) -> bool {
        self.start == self.end
    }

    /// Returns a copy of this container.
    pub(in crate::yang::tree) fn to_tree(self) -> PackedTree {
        PackedTree { text: self.text().into(), keys: self.keys().into(), seed: self.tree.seed }
    }

    /// Takes the leafs of a container.
    #[inline]
    pub(in crate::yang::tree) fn take_leafs(&mut self) -> &'a str {
        let len = self.take_number().and_then(|len| u16::try_from(len).ok());
        self.take(len.unwrap_or_default(), 0).text()
    }

    /// Takes the next child of a container, after its leafs.
    pub(in crate::yang::tree) fn take_child(&mut self) -> Option<(NodeId, ChildRef<'a>)> {
        let label = self.take_number()?;
        let part = self.take_part()?;

        let child = match label % KINDS {
            CONTAINER => ChildRef::Container(ContainerRef::from_part(part)),
            LIST => ChildRef::List(EntriesRef::from_part(part)),
            _ => ChildRef::LeafList(EntriesRef::from_part(part)),
        };
        Some((NodeId(u32::try_from(label / KINDS).ok()?), child))
    }

    /// Takes the order of a list.
    pub(in crate::yang::tree) fn take_order(&mut self) -> OrderedBy {
        let is_by_user = self.take(1, 0).text().starts_with(BY_USER);
        if is_by_user { OrderedBy::User } else { OrderedBy::System }
    }

    /// Takes the next entry of a list, after its order.
    pub(in crate::yang::tree) fn take_entry(&mut self) -> Option<(&'a Key, Self)> {
        let key = self.keys().first()?;
        self.keys_start += 1;
        Some((key, self.take_part()?))
    }

    #[inline]
    fn take_part(&mut self) -> Option<Self> {
        let len = u16::try_from(self.take_number()?).ok()?;
        let keys = u16::try_from(self.take_number()?).ok()?;
        Some(self.take(len, keys))
    }

    #[inline]
    fn take_number(&mut self) -> Option<usize> {
        if self.is_empty() {
            return None;
        }

        let mut at = usize::from(self.start);
        let number = read_number(&self.tree.text, &mut at)?;
        self.start = u16::try_from(at).ok()?;
        usize::try_from(number).ok()
    }

    #[inline]
    fn take(&mut self, len: u16, keys: u16) -> Self {
        let taken = Self { end: self.start + len, keys_end: self.keys_start + keys, ..*self };
        self.start = taken.end;
        self.keys_start = taken.keys_end;
        taken
    }
}

impl PartialEq for PackedPart<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text() && self.keys() == other.keys()
    }
}

/// Writes a packed tree. Its methods return `None` if the content cannot be packed.
struct TreePacker {
    text: String,
    keys: Vec<Key>,
    seed: Seed,
    depth: usize,
}

impl TreePacker {
    fn new(seed: Seed) -> Self {
        Self { text: String::with_capacity(PACKED_BYTES_MAX), keys: Vec::new(), seed, depth: 0 }
    }

    fn container(&mut self, content: ContainerRef<'_>) -> Option<()> {
        let (leafs, inner) = content.split();
        self.number(leafs.len());
        self.push(leafs)?;

        for (node, child) in inner {
            match child {
                ChildRef::Container(inner) => self.child(node, CONTAINER, |it| it.container(inner)),
                ChildRef::List(list) => {
                    self.child(node, LIST, |it| it.entries(list, Self::container))
                }
                ChildRef::LeafList(list) => {
                    self.child(node, LEAF_LIST, |it| it.entries(list, Self::push))
                }
                ChildRef::Leaf(_) | ChildRef::Any(_) => None,
            }?;
        }
        Some(())
    }

    fn child(
        &mut self,
        node: NodeId,
        kind: usize,
        write: impl FnOnce(&mut Self) -> Option<()>,
    ) -> Option<()> {
        self.number(usize::try_from(node.0).ok()?.checked_mul(KINDS)? + kind);
        self.part(write)
    }

    fn entries<'v, V: TreeValue>(
        &mut self,
        list: EntriesRef<'v, V>,
        write: fn(&mut Self, V::Ref<'v>) -> Option<()>,
    ) -> Option<()> {
        if list.len() > PACKED_ENTRIES_MAX || list.is_pinned() || list.seed() != self.seed {
            return None;
        }

        self.text.push(if list.order() == OrderedBy::User { BY_USER } else { BY_SYSTEM });
        for (key, value) in list.iter() {
            self.keys.push(key.clone());
            self.part(|packer| write(packer, value))?;
        }
        Some(())
    }

    fn part(&mut self, write: impl FnOnce(&mut Self) -> Option<()>) -> Option<()> {
        if self.depth == PACKED_DEPTH_MAX {
            return None;
        }
        let start = self.text.len();
        let keys_start = self.keys.len();

        self.depth += 1;
        write(self)?;
        self.depth -= 1;

        let len = self.text.len() - start;
        insert_number(&mut self.text, start, self.keys.len() - keys_start);
        insert_number(&mut self.text, start, len);
        Some(())
    }

    fn number(&mut self, number: usize) {
        let end = self.text.len();
        insert_number(&mut self.text, end, number);
    }

    fn push(&mut self, text: &str) -> Option<()> {
        (self.text.len() + text.len() <= PACKED_BYTES_MAX).then(|| self.text.push_str(text))
    }

    fn finish(self) -> Option<PackedTree> {
        // New allocations have the exact size. The allocator need not shrink an old one.
        (self.text.len() <= PACKED_BYTES_MAX).then(|| PackedTree {
            text: self.text.as_str().into(),
            keys: self.keys.as_slice().into(),
            seed: self.seed.0.to_le_bytes(),
        })
    }
}
