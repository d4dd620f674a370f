//! The children of a container or list entry.

use super::leafs::{self, Leafs, Packed, Packer};
use super::{LeafListEntries, ListEntries, Text};
use crate::base::ids::Digest;
use crate::yang::schema::NodeId;
use std::fmt;
use std::sync::{Arc, OnceLock};

/// The children of one container or list entry, sorted by schema number.
#[derive(Clone)]
pub struct Container(ContainerRepr);

/// The two forms of a container. Most list entries contain only leafs.
#[derive(Clone)]
enum ContainerRepr {
    Leafs(Packed),
    /// Invariant: `inner` is not empty, so that equal content has one form.
    Mixed(Arc<Mixed>),
}

/// Leafs together with other children.
#[derive(Clone)]
pub(super) struct Mixed {
    leafs: Packed,
    /// The children that are not leafs, sorted by schema number.
    inner: Vec<(NodeId, Child)>,
    /// Invariant: the digest of the other fields, or not set.
    pub(super) digest: OnceLock<Digest>,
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
    Container(&'a Container),
    List(&'a ListEntries),
    LeafList(&'a LeafListEntries),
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
    /// Returns the packed leafs.
    pub(super) fn leafs(&self) -> &str {
        match &self.0 {
            ContainerRepr::Leafs(leafs) => leafs,
            ContainerRepr::Mixed(mixed) => &mixed.leafs,
        }
    }

    /// Returns the children that are not leafs.
    pub(super) fn inner(&self) -> &[(NodeId, Child)] {
        match &self.0 {
            ContainerRepr::Leafs(_) => &[],
            ContainerRepr::Mixed(mixed) => &mixed.inner,
        }
    }

    /// Returns the content if it has other children than leafs.
    pub(super) fn mixed(&self) -> Option<&Mixed> {
        match &self.0 {
            ContainerRepr::Leafs(_) => None,
            ContainerRepr::Mixed(mixed) => Some(mixed),
        }
    }

    /// Returns the leafs in schema order.
    pub(super) fn packed(&self) -> Leafs<'_> {
        Leafs::new(self.leafs())
    }

    /// Returns the children that are leafs, in schema order.
    pub fn own_leafs(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.packed()
    }

    /// Returns the children that are containers, in schema order.
    pub(crate) fn containers(&self) -> impl Iterator<Item = (NodeId, &Container)> {
        self.inner().iter().filter_map(|(node, child)| {
            if let Child::Container(inner) = child { Some((*node, inner)) } else { None }
        })
    }

    /// Returns this container with the leafs of `other` set. It shares its memory if nothing changes.
    pub(crate) fn with_leafs_of(&self, other: &Container) -> Container {
        let (mut result, merged) = (self.clone(), leafs::merged(self.leafs(), other.leafs()));
        if merged.as_str() != self.leafs() {
            result.set_leafs(merged.finish());
        }
        result
    }

    /// Returns the leafs in schema order if there are no other children, as in the entries of most
    /// lists.
    pub fn leafs_alone(&self) -> Option<impl Iterator<Item = (NodeId, &str)>> {
        match &self.0 {
            ContainerRepr::Leafs(leafs) => Some(Leafs::new(leafs)),
            ContainerRepr::Mixed(_) => None,
        }
    }

    /// Returns whether there are no children.
    pub fn is_empty(&self) -> bool {
        matches!(&self.0, ContainerRepr::Leafs(leafs) if leafs.is_empty())
    }

    /// Returns the child `node`, if it exists.
    pub fn get(&self, node: NodeId) -> Option<ChildRef<'_>> {
        let inner = self.inner();
        match inner.binary_search_by_key(&node, |(id, _)| *id) {
            Ok(at) => inner.get(at).map(|(_, child)| child.as_ref()),
            Err(_) => self.leaf(node).map(ChildRef::Leaf),
        }
    }

    /// Returns the value of leaf `node`, if it exists.
    pub fn leaf(&self, node: NodeId) -> Option<&str> {
        self.packed().value(node)
    }

    /// Returns the container `node`, if it exists.
    pub fn container(&self, node: NodeId) -> Option<&Container> {
        if let ChildRef::Container(child) = self.get(node)? { Some(child) } else { None }
    }

    /// Returns the list `node`, if it exists.
    pub fn list(&self, node: NodeId) -> Option<&ListEntries> {
        if let ChildRef::List(child) = self.get(node)? { Some(child) } else { None }
    }

    /// Returns the leaf-list `node`, if it exists.
    pub fn leaf_list(&self, node: NodeId) -> Option<&LeafListEntries> {
        if let ChildRef::LeafList(child) = self.get(node)? { Some(child) } else { None }
    }

    /// Returns all children in schema order.
    pub fn iter(&self) -> Children<'_> {
        Children::new(self.packed(), self.inner())
    }

    /// Returns all children whose number is at least `from`, in schema order.
    pub fn iter_from(&self, from: NodeId) -> Children<'_> {
        let inner = self.inner();
        let at = inner.partition_point(|(id, _)| *id < from);
        let mut children = Children::new(self.packed(), inner.get(at..).unwrap_or_default());
        while children.leaf.is_some_and(|(node, _)| node < from) {
            children.leaf = children.leafs.next();
        }
        children
    }

    /// Sets the child `node`, or replaces it.
    pub fn set(&mut self, node: NodeId, child: Child) {
        match child {
            Child::Leaf(text) => {
                if !self.inner().is_empty() {
                    self.remove_inner(node);
                }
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
        let at = self.inner().binary_search_by_key(&node, |(id, _)| *id).ok()?;
        let mixed = self.edit();
        let (_, child) = mixed.inner.remove(at);
        if mixed.inner.is_empty() {
            self.0 = ContainerRepr::Leafs(Packed::clone(&mixed.leafs));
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
    fn edit(&mut self) -> &mut Mixed {
        if let ContainerRepr::Leafs(leafs) = &mut self.0 {
            let leafs = Packed::clone(leafs);
            let mixed = Mixed { leafs, inner: Vec::with_capacity(1), digest: OnceLock::new() };
            self.0 = ContainerRepr::Mixed(Arc::new(mixed));
        }
        match &mut self.0 {
            ContainerRepr::Mixed(mixed) => {
                let mixed = Arc::make_mut(mixed);
                mixed.digest.take();
                mixed
            }
            ContainerRepr::Leafs(_) => unreachable!("it was converted to the mixed form above"),
        }
    }

    /// Returns whether both containers share the same memory, so that their content is equal.
    pub fn same(&self, other: &Container) -> bool {
        match (&self.0, &other.0) {
            (ContainerRepr::Leafs(leafs), ContainerRepr::Leafs(other)) => {
                Packed::ptr_eq(leafs, other)
            }
            (ContainerRepr::Mixed(mixed), ContainerRepr::Mixed(other)) => Arc::ptr_eq(mixed, other),
            (ContainerRepr::Leafs(_) | ContainerRepr::Mixed(_), _) => false,
        }
    }

    /// Returns whether a quick check shows that the content is equal. `false` does not mean that it
    /// differs.
    pub fn known_equal(&self, other: &Container) -> bool {
        match (&self.0, &other.0) {
            (ContainerRepr::Leafs(leafs), ContainerRepr::Leafs(other)) => {
                Packed::ptr_eq(leafs, other) || leafs == other
            }
            (ContainerRepr::Mixed(mixed), ContainerRepr::Mixed(other)) => {
                let digests = (mixed.digest.get(), other.digest.get());
                Arc::ptr_eq(mixed, other) || matches!(digests, (Some(a), Some(b)) if a == b)
            }
            (ContainerRepr::Leafs(_) | ContainerRepr::Mixed(_), _) => false,
        }
    }

    /// Returns whether the digests are known already, and differ.
    pub fn known_different(&self, other: &Container) -> bool {
        let digests = [self, other].map(|it| it.mixed().and_then(|it| it.digest.get()));
        matches!(digests, [Some(one), Some(other)] if one != other)
    }

    /// Moves the inner children to `pending`, if they are not shared with another tree.
    fn take_apart(self, pending: &mut Vec<(NodeId, Child)>) {
        if let ContainerRepr::Mixed(mixed) = self.0
            && let Some(mut mixed) = Arc::into_inner(mixed)
        {
            pending.append(&mut mixed.inner);
        }
    }
}

impl Mixed {
    /// Returns all children in schema order.
    pub(super) fn iter(&self) -> Children<'_> {
        Children::new(Leafs::new(&self.leafs), &self.inner)
    }
}

impl Drop for Mixed {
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

/// An iterator over the children of a container in schema order.
#[derive(Debug, Clone)]
pub struct Children<'a> {
    leafs: Leafs<'a>,
    /// The next leaf.
    leaf: Option<(NodeId, &'a str)>,
    inner: std::slice::Iter<'a, (NodeId, Child)>,
}

impl<'a> Children<'a> {
    #[inline]
    fn new(mut leafs: Leafs<'a>, inner: &'a [(NodeId, Child)]) -> Self {
        let leaf = leafs.next();
        Self { leafs, leaf, inner: inner.iter() }
    }
}

impl<'a> Iterator for Children<'a> {
    type Item = (NodeId, ChildRef<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if let Some((node, text)) = self.leaf
            && self.inner.as_slice().first().is_none_or(|(other, _)| node < *other)
        {
            self.leaf = self.leafs.next();
            return Some((node, ChildRef::Leaf(text)));
        }
        self.inner.next().map(|(node, child)| (*node, child.as_ref()))
    }
}

impl Child {
    /// Returns a borrowed child.
    pub fn as_ref(&self) -> ChildRef<'_> {
        match self {
            Child::Leaf(text) => ChildRef::Leaf(text),
            Child::Container(container) => ChildRef::Container(container),
            Child::List(list) => ChildRef::List(list),
            Child::LeafList(leaf_list) => ChildRef::LeafList(leaf_list),
            Child::Any(xml) => ChildRef::Any(xml),
        }
    }
}

impl ChildRef<'_> {
    /// Returns an owned child with the same content. Trees are shared, not copied.
    pub fn to_owned(self) -> Child {
        match self {
            ChildRef::Leaf(text) => Child::Leaf(Text::new(text)),
            ChildRef::Container(container) => Child::Container(container.clone()),
            ChildRef::List(list) => Child::List(list.clone()),
            ChildRef::LeafList(leaf_list) => Child::LeafList(leaf_list.clone()),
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
        Container(if self.inner.is_empty() {
            ContainerRepr::Leafs(leafs)
        } else {
            ContainerRepr::Mixed(Arc::new(Mixed {
                leafs,
                inner: self.inner,
                digest: OnceLock::new(),
            }))
        })
    }
}
