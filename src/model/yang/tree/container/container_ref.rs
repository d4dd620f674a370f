//! Reads a container, in whichever form it is stored.

use super::leafs::Leafs;
use super::packed::PackedPart;
use super::{Body, ContainerRepr, Mixed};
use crate::yang::schema::NodeId;
use crate::yang::tree::{Child, ChildRef, Container, LeafListRef, ListRef};
use std::fmt;

/// A borrowed container or list entry. It can lie inside a packed entry, where no `Container` exists.
#[derive(Clone, Copy)]
pub struct ContainerRef<'a>(ContainerStorage<'a>);

#[derive(Clone, Copy)]
enum ContainerStorage<'a> {
    Unpacked(&'a Container),
    Part(PackedPart<'a>),
}

impl Container {
    /// Borrows the content.
    #[inline]
    pub fn as_ref(&self) -> ContainerRef<'_> {
        ContainerRef(ContainerStorage::Unpacked(self))
    }
}

impl<'a> ContainerRef<'a> {
    pub(in crate::yang::tree) fn from_part(part: PackedPart<'a>) -> Self {
        Self(ContainerStorage::Part(part))
    }

    /// Returns a container with this content. Only a part of a packed entry is copied for that.
    pub fn to_owned(self) -> Container {
        match self.0 {
            ContainerStorage::Unpacked(container) => container.clone(),
            ContainerStorage::Part(part) => Container::from_part(part),
        }
    }

    /// Returns the child `node`, if it exists.
    pub fn get(self, node: NodeId) -> Option<ChildRef<'a>> {
        let (leafs, inner) = self.split();
        inner.get(node).or_else(|| Leafs::new(leafs).value(node).map(ChildRef::Leaf))
    }

    /// Returns the value of leaf `node`, if it exists.
    pub fn leaf(self, node: NodeId) -> Option<&'a str> {
        Leafs::new(self.split().0).value(node)
    }

    /// Returns the container `node`, if it exists.
    pub fn container(self, node: NodeId) -> Option<Self> {
        if let ChildRef::Container(child) = self.split().1.get(node)? { Some(child) } else { None }
    }

    /// Returns the list `node`, if it exists.
    pub fn list(self, node: NodeId) -> Option<ListRef<'a>> {
        if let ChildRef::List(child) = self.split().1.get(node)? { Some(child) } else { None }
    }

    /// Returns the leaf-list `node`, if it exists.
    pub fn leaf_list(self, node: NodeId) -> Option<LeafListRef<'a>> {
        if let ChildRef::LeafList(child) = self.split().1.get(node)? { Some(child) } else { None }
    }

    /// Returns whether there are no children.
    pub fn is_empty(self) -> bool {
        let (leafs, inner) = self.split();
        leafs.is_empty() && inner.is_empty()
    }

    /// Returns all children in schema order.
    #[inline]
    pub fn iter(self) -> Children<'a> {
        let (leafs, inner) = self.split();
        Children::new(Leafs::new(leafs), inner)
    }

    /// Returns all children whose number is at least `from`, in schema order.
    pub fn iter_from(self, from: NodeId) -> Children<'a> {
        let (leafs, inner) = self.split();
        let mut children = Children::new(Leafs::new(leafs), inner.starting_at(from));
        while children.leaf.is_some_and(|(node, _)| node < from) {
            children.leaf = children.leafs.next();
        }
        children
    }

    /// Returns the children that are leafs, in schema order.
    pub fn own_leafs(self) -> impl Iterator<Item = (NodeId, &'a str)> {
        Leafs::new(self.split().0)
    }

    /// Returns the leafs in schema order, if there are no other children.
    pub fn leafs_alone(self) -> Option<impl Iterator<Item = (NodeId, &'a str)>> {
        let (leafs, inner) = self.split();
        inner.is_empty().then(|| Leafs::new(leafs))
    }

    /// Returns the children that are containers, in schema order.
    pub(crate) fn containers(self) -> impl Iterator<Item = (NodeId, Self)> {
        self.split().1.filter_map(|(node, child)| {
            if let ChildRef::Container(inner) = child { Some((node, inner)) } else { None }
        })
    }

    /// Returns whether `test` accepts a value at any depth. The recursion is as deep as the data.
    pub(crate) fn any_value(self, test: &mut dyn FnMut(NodeId, &str) -> bool) -> bool {
        self.iter().any(|(node, child)| match child {
            ChildRef::Leaf(text) => test(node, text),
            ChildRef::Container(inner) => inner.any_value(test),
            ChildRef::List(list) => list.iter().any(|(_, entry)| entry.any_value(test)),
            ChildRef::LeafList(list) => list.iter().any(|(_, text)| test(node, text)),
            ChildRef::Any(_) => false,
        })
    }

    /// Returns whether one could have come from the other by `to_owned`, so that they are equal.
    pub fn same(self, other: ContainerRef<'_>) -> bool {
        match (self.as_unpacked(), other.as_unpacked()) {
            (Some(own), Some(other)) => own.same(other),
            _ => self.known_equal(other),
        }
    }

    /// Returns whether a quick check shows that the content is equal. `false` does not mean that it
    /// differs.
    pub fn known_equal(self, other: ContainerRef<'_>) -> bool {
        if let (Some(own), Some(other)) = (self.mixed(), other.mixed()) {
            if std::ptr::eq(own, other) {
                return true;
            }
            if own.digest.get().is_some_and(|digest| other.digest.get() == Some(digest)) {
                return true;
            }
        }

        let (leafs, inner) = self.split();
        let (other_leafs, other_inner) = other.split();
        inner.known_equal(&other_inner)
            && (std::ptr::eq(leafs, other_leafs) || leafs == other_leafs)
    }

    /// Returns the container, unless this is a part of a packed entry.
    #[inline]
    pub(in crate::yang::tree) fn as_unpacked(self) -> Option<&'a Container> {
        if let ContainerStorage::Unpacked(container) = self.0 { Some(container) } else { None }
    }

    /// Returns the allocation that can keep the digest of this container, if it has one.
    #[inline]
    pub(in crate::yang::tree) fn mixed(self) -> Option<&'a Mixed> {
        self.as_unpacked()?.mixed()
    }

    /// Returns the text with the leafs, and the other children.
    #[inline]
    pub(in crate::yang::tree) fn split(self) -> (&'a str, InnerChildren<'a>) {
        let mut part = match self.0 {
            ContainerStorage::Part(part) => part,
            ContainerStorage::Unpacked(Container(ContainerRepr::Leafs(leafs))) => {
                return (leafs, InnerChildren::Open(&[]));
            }
            ContainerStorage::Unpacked(Container(ContainerRepr::Mixed(mixed))) => match &mixed.body
            {
                Body::Open(open) => return (&open.leafs, InnerChildren::Open(&open.inner)),
                Body::Packed(tree) => tree.root(),
            },
        };
        (part.take_leafs(), InnerChildren::Packed(part))
    }
}

impl fmt::Debug for ContainerRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// The children of a container that are not leafs, in schema order.
#[derive(Debug, Clone)]
pub(in crate::yang::tree) enum InnerChildren<'a> {
    Open(&'a [(NodeId, Child)]),
    Packed(PackedPart<'a>),
}

impl<'a> InnerChildren<'a> {
    #[inline]
    pub(in crate::yang::tree) fn is_empty(&self) -> bool {
        match self {
            Self::Open(children) => children.is_empty(),
            Self::Packed(part) => part.is_empty(),
        }
    }

    #[inline]
    pub(in crate::yang::tree) fn get(mut self, node: NodeId) -> Option<ChildRef<'a>> {
        let Self::Open(children) = self else {
            return self.find(|(id, _)| *id == node).map(|(_, child)| child);
        };
        let at = children.binary_search_by_key(&node, |(id, _)| *id).ok()?;
        children.get(at).map(|(_, child)| child.as_ref())
    }

    pub(in crate::yang::tree) fn known_equal(&self, other: &InnerChildren<'_>) -> bool {
        match (self, other) {
            (Self::Packed(own), InnerChildren::Packed(other)) => own == other,
            _ => self.is_empty() && other.is_empty(),
        }
    }

    fn starting_at(mut self, from: NodeId) -> Self {
        if let Self::Open(children) = self {
            return Self::Open(children.split_at(children.partition_point(|(id, _)| *id < from)).1);
        }

        while self.clone().next().is_some_and(|(id, _)| id < from) {
            self.next();
        }
        self
    }
}

impl<'a> Iterator for InnerChildren<'a> {
    type Item = (NodeId, ChildRef<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Self::Open(children) => {
                children.split_off_first().map(|(id, child)| (*id, child.as_ref()))
            }
            Self::Packed(part) => part.take_child(),
        }
    }
}

/// An iterator over the children of a container in schema order.
#[derive(Debug, Clone)]
pub struct Children<'a> {
    leafs: Leafs<'a>,
    /// The next leaf.
    leaf: Option<(NodeId, &'a str)>,
    inner: InnerChildren<'a>,
    /// The next child that is no leaf.
    other: Option<(NodeId, ChildRef<'a>)>,
}

impl<'a> Children<'a> {
    #[inline]
    fn new(mut leafs: Leafs<'a>, mut inner: InnerChildren<'a>) -> Self {
        Self { leaf: leafs.next(), leafs, other: inner.next(), inner }
    }
}

impl<'a> Iterator for Children<'a> {
    type Item = (NodeId, ChildRef<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if let Some((node, text)) = self.leaf
            && self.other.is_none_or(|(other, _)| node < other)
        {
            self.leaf = self.leafs.next();
            return Some((node, ChildRef::Leaf(text)));
        }
        std::mem::replace(&mut self.other, self.inner.next())
    }
}
