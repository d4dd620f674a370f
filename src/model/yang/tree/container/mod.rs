//! The children of a container or list entry.

pub(super) mod container_ref;
pub(super) mod equal;
pub(super) mod leafs;
pub(super) mod packed;
#[cfg(test)]
pub(super) mod packed_tests;
pub(super) mod union;

use self::container_ref::Children;
use self::leafs::{Leafs, Packed, Packer};
use self::packed::{PackedPart, PackedTree};
use super::{ContainerRef, LeafListEntries, LeafListRef, ListEntries, ListRef, Seed, Text};
use crate::base::ids::Digest;
use crate::yang::schema::NodeId;
use std::fmt;
use std::sync::{Arc, OnceLock};

/// The children of one container or list entry, sorted by schema number.
#[derive(Clone)]
pub struct Container(pub(super) ContainerRepr);

#[derive(Clone)]
pub(super) enum ContainerRepr {
    Leafs(Packed),
    /// Invariant: it has a child that is no leaf.
    Mixed(triomphe::Arc<Mixed>),
}

/// Leafs together with other children.
#[derive(Clone)]
pub(super) struct Mixed {
    pub(super) body: Body,
    /// Invariant: the digest of `body`, or not set.
    pub(super) digest: OnceLock<Digest>,
}

/// A list packs each small entry that it gets. A change opens it again.
#[derive(Clone)]
pub(super) enum Body {
    Open(OpenBody),
    Packed(PackedTree),
}

#[derive(Clone)]
pub(super) struct OpenBody {
    pub(super) leafs: Packed,
    /// The children that are not leafs, sorted by schema number.
    pub(super) inner: Vec<(NodeId, Child)>,
}

/// An owned child.
#[derive(Debug, Clone)]
pub enum Child {
    Leaf(Text),
    Container(Container),
    List(ListEntries),
    LeafList(LeafListEntries),
    /// The content of an anydata or anyxml node, as XML that declares every prefix it uses.
    Any(Arc<str>),
}

/// A borrowed child.
#[derive(Debug, Clone, Copy)]
pub enum ChildRef<'a> {
    Leaf(&'a str),
    Container(ContainerRef<'a>),
    List(ListRef<'a>),
    LeafList(LeafListRef<'a>),
    Any(&'a Arc<str>),
}

impl Default for Container {
    fn default() -> Self {
        Self(ContainerRepr::Leafs(leafs::none()))
    }
}

impl fmt::Debug for Container {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl Container {
    pub(super) fn from_body(body: Body) -> Self {
        Self(ContainerRepr::Mixed(triomphe::Arc::new(Mixed { body, digest: OnceLock::new() })))
    }

    /// Copies a container out of a packed entry.
    pub(super) fn from_part(part: PackedPart<'_>) -> Self {
        let (leafs, inner) = ContainerRef::from_part(part).split();
        if inner.is_empty() {
            Self(ContainerRepr::Leafs(Packed::from(leafs)))
        } else {
            Self::from_body(Body::Packed(part.to_tree()))
        }
    }

    /// Returns the same content in the packed form, if it is small.
    pub(crate) fn into_packed(self, seed: Seed) -> Self {
        let packed = self.open_body().and_then(|_| PackedTree::pack(self.as_ref(), seed));
        packed.map_or(self, |tree| Self::from_body(Body::Packed(tree)))
    }

    /// Returns whether all its values are in one text.
    pub fn is_packed(&self) -> bool {
        self.open_body().is_none()
    }

    /// Returns a packed container for a tree with this seed. It is copied if it has lists with another one.
    pub(crate) fn packed_for(&self, seed: Seed) -> Self {
        match self.mixed().map(|mixed| &mixed.body) {
            Some(Body::Packed(tree)) if !tree.keys.is_empty() && tree.root().seed() != seed => {
                Self::from_body(Body::Packed(PackedTree {
                    seed: seed.0.to_le_bytes(),
                    ..tree.clone()
                }))
            }
            Some(_) | None => self.clone(),
        }
    }

    /// Returns the text with the leafs.
    pub(super) fn leafs(&self) -> &str {
        self.as_ref().split().0
    }

    /// Returns the content if it has other children than leafs.
    #[inline]
    pub(super) fn mixed(&self) -> Option<&Mixed> {
        match &self.0 {
            ContainerRepr::Leafs(_) => None,
            ContainerRepr::Mixed(mixed) => Some(mixed),
        }
    }

    /// Returns the content if it has children with allocations of their own.
    pub(super) fn open_body(&self) -> Option<&OpenBody> {
        if let Body::Open(open) = &self.mixed()?.body { Some(open) } else { None }
    }

    /// Returns this container with the leafs of `other` set. It shares its memory if nothing changes.
    pub(crate) fn with_leafs_of(&self, other: ContainerRef<'_>) -> Container {
        let mut result = self.clone();
        let merged = leafs::merged(self.leafs(), other.split().0);
        if merged.as_str() != self.leafs() {
            result.set_leafs(merged.finish());
        }
        result
    }

    /// Returns whether there are no children.
    pub fn is_empty(&self) -> bool {
        self.as_ref().is_empty()
    }

    /// Returns the child `node`, if it exists.
    pub fn get(&self, node: NodeId) -> Option<ChildRef<'_>> {
        self.as_ref().get(node)
    }

    /// Returns the value of leaf `node`, if it exists.
    pub fn leaf(&self, node: NodeId) -> Option<&str> {
        self.as_ref().leaf(node)
    }

    /// Returns the container `node`, if it exists.
    pub fn container(&self, node: NodeId) -> Option<ContainerRef<'_>> {
        self.as_ref().container(node)
    }

    /// Returns the list `node`, if it exists.
    pub fn list(&self, node: NodeId) -> Option<ListRef<'_>> {
        self.as_ref().list(node)
    }

    /// Returns the leaf-list `node`, if it exists.
    pub fn leaf_list(&self, node: NodeId) -> Option<LeafListRef<'_>> {
        self.as_ref().leaf_list(node)
    }

    /// Returns all children in schema order.
    pub fn iter(&self) -> Children<'_> {
        self.as_ref().iter()
    }

    /// Sets the child `node`, or replaces it.
    pub fn set(&mut self, node: NodeId, child: Child) {
        match child {
            Child::Leaf(text) => {
                self.remove_inner(node);
                self.set_leafs(leafs::with(self.leafs(), node, Some(&text)).finish());
            }
            Child::Container(_) | Child::List(_) | Child::LeafList(_) | Child::Any(_) => {
                self.remove_leaf(node);
                let inner = &mut self.edit().inner;
                match inner.binary_search_by_key(&node, |(id, _)| *id) {
                    Ok(at) => {
                        if let Some((_, slot)) = inner.get_mut(at) {
                            *slot = child;
                        }
                    }
                    Err(at) => inner.insert(at, (node, child)),
                }
            }
        }
    }

    /// Removes the child `node` and returns it, if it existed.
    pub fn remove(&mut self, node: NodeId) -> Option<Child> {
        self.remove_leaf(node).map(Child::Leaf).or_else(|| self.remove_inner(node))
    }

    fn remove_leaf(&mut self, node: NodeId) -> Option<Text> {
        let text = self.leaf(node).map(Text::new)?;
        self.set_leafs(leafs::with(self.leafs(), node, None).finish());
        Some(text)
    }

    fn remove_inner(&mut self, node: NodeId) -> Option<Child> {
        self.as_ref().split().1.get(node)?;

        let open = self.edit();
        let at = open.inner.partition_point(|(id, _)| *id < node);
        let (_, child) = open.inner.remove(at);
        if open.inner.is_empty() {
            self.0 = ContainerRepr::Leafs(Packed::clone(&open.leafs));
        }
        Some(child)
    }

    fn set_leafs(&mut self, leafs: Packed) {
        match &mut self.0 {
            ContainerRepr::Leafs(slot) => *slot = leafs,
            ContainerRepr::Mixed(_) => self.edit().leafs = leafs,
        }
    }

    /// Returns the content so that it can be changed. Copies it if it is shared, and clears its
    /// digest. If the container had only leafs until now, the caller must add a child that is not a
    /// leaf.
    fn edit(&mut self) -> &mut OpenBody {
        if let ContainerRepr::Leafs(leafs) = &self.0 {
            let open = OpenBody { leafs: Packed::clone(leafs), inner: Vec::with_capacity(1) };
            *self = Self::from_body(Body::Open(open));
        } else if self.open_body().is_none() {
            let (leafs, inner) = self.as_ref().split();
            let inner = inner.map(|(node, child)| (node, child.to_owned())).collect();
            *self = Self::from_body(Body::Open(OpenBody { leafs: Packed::from(leafs), inner }));
        }

        if let ContainerRepr::Mixed(mixed) = &mut self.0
            && let Mixed { body: Body::Open(open), digest } = triomphe::Arc::make_mut(mixed)
        {
            digest.take();
            return open;
        }
        unreachable!("it was opened above")
    }

    /// Returns whether both containers share the same memory, so that their content is equal.
    pub fn same(&self, other: &Container) -> bool {
        match (&self.0, &other.0) {
            (ContainerRepr::Leafs(leafs), ContainerRepr::Leafs(other)) => {
                Packed::ptr_eq(leafs, other)
            }
            (ContainerRepr::Mixed(mixed), ContainerRepr::Mixed(other)) => {
                triomphe::Arc::ptr_eq(mixed, other)
            }
            (ContainerRepr::Leafs(_) | ContainerRepr::Mixed(_), _) => false,
        }
    }

    /// Returns whether a quick check shows that the content is equal. `false` does not mean that it
    /// differs.
    pub fn known_equal(&self, other: &Container) -> bool {
        self.as_ref().known_equal(other.as_ref())
    }

    /// Returns whether a quick check shows that all children but the leafs are equal.
    pub(crate) fn differs_only_in_leafs(&self, other: &Container) -> bool {
        self.as_ref().split().1.known_equal(&other.as_ref().split().1)
    }

    /// Returns whether the digests are known already, and differ.
    pub fn known_different(&self, other: &Container) -> bool {
        let digests = [self, other].map(|it| it.mixed().and_then(|it| it.digest.get()));
        matches!(digests, [Some(one), Some(other)] if one != other)
    }

    /// Moves the inner children to `pending`, if they are not shared with another tree.
    fn take_apart(self, pending: &mut Vec<(NodeId, Child)>) {
        if let ContainerRepr::Mixed(mixed) = self.0
            && let Some(mut mixed) = triomphe::Arc::into_unique(mixed)
            && let Body::Open(open) = &mut mixed.body
        {
            pending.append(&mut open.inner);
        }
    }
}

impl Drop for OpenBody {
    fn drop(&mut self) {
        // This does not recurse, because data may be deeper than the stack of a thread.
        let mut pending = std::mem::take(&mut self.inner);
        while let Some((_, child)) = pending.pop() {
            match child {
                Child::Container(inner) => inner.take_apart(&mut pending),
                Child::List(list) => {
                    list.take_apart(&mut |entry: Container| entry.take_apart(&mut pending));
                }
                Child::Leaf(_) | Child::LeafList(_) | Child::Any(_) => {}
            }
        }
    }
}

impl Child {
    /// Returns a borrowed child.
    pub fn as_ref(&self) -> ChildRef<'_> {
        match self {
            Child::Leaf(text) => ChildRef::Leaf(text),
            Child::Container(container) => ChildRef::Container(container.as_ref()),
            Child::List(list) => ChildRef::List(list.as_ref()),
            Child::LeafList(leaf_list) => ChildRef::LeafList(leaf_list.as_ref()),
            Child::Any(xml) => ChildRef::Any(xml),
        }
    }
}

impl ChildRef<'_> {
    /// Returns an owned child with the same content. Trees are shared, not copied.
    pub fn to_owned(self) -> Child {
        match self {
            ChildRef::Leaf(text) => Child::Leaf(Text::new(text)),
            ChildRef::Container(container) => Child::Container(container.to_owned()),
            ChildRef::List(list) => Child::List(list.to_owned()),
            ChildRef::LeafList(leaf_list) => Child::LeafList(leaf_list.to_owned()),
            ChildRef::Any(xml) => Child::Any(Arc::clone(xml)),
        }
    }
}

/// A builder that creates a container child by child. It is fast if the children come in schema
/// order.
#[derive(Debug, Default)]
pub(crate) struct ContainerBuilder {
    leafs: Packer,
    inner: Vec<(NodeId, Child)>,
}

impl ContainerBuilder {
    /// Adds a child. Returns `false` and changes nothing if `node` exists already.
    pub(crate) fn put(&mut self, node: NodeId, child: Child) -> bool {
        if let Child::Leaf(text) = &child {
            return self.put_leaf(node, text);
        }
        match self.inner.binary_search_by_key(&node, |(id, _)| *id) {
            Err(at) if Leafs::new(self.leafs.as_str()).value(node).is_none() => {
                self.inner.insert(at, (node, child));
                true
            }
            Ok(_) | Err(_) => false,
        }
    }

    /// Adds a leaf. Returns `false` and changes nothing if `node` exists already.
    pub(crate) fn put_leaf(&mut self, node: NodeId, text: &str) -> bool {
        if self.inner.binary_search_by_key(&node, |(id, _)| *id).is_ok() {
            return false;
        }
        if !self.leafs.takes(node) {
            let packed = self.leafs.as_str();
            if Leafs::new(packed).value(node).is_some() {
                return false;
            }
            self.leafs = leafs::with(packed, node, Some(text));
            return true;
        }
        self.leafs.push(node, text);
        true
    }

    /// Returns the container.
    pub(crate) fn finish(self) -> Container {
        let leafs = self.leafs.finish();
        if self.inner.is_empty() {
            Container(ContainerRepr::Leafs(leafs))
        } else {
            Container::from_body(Body::Open(OpenBody { leafs, inner: self.inner }))
        }
    }
}
