//! The nodes that an evaluation has visited. Unlike nodes of the tree, they know their parents.

use crate::yang::schema::{NodeId, OrderedBy, Schema};
use crate::yang::tree::{ChildRef, ContainerRef, EntriesRef, Key, TreeValue};
use std::cmp::Ordering;

/// The number of a node. It has a meaning only in the evaluator that returned it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct XpathNode(pub(in crate::yang::xpath) u32);

/// The root of the document.
pub(in crate::yang::xpath) const ROOT: XpathNode = XpathNode(0);

/// The properties of a node.
#[derive(Debug, Clone, Copy)]
pub(in crate::yang::xpath) struct ArenaNode<'a> {
    /// The root is its own parent.
    pub(in crate::yang::xpath) parent: XpathNode,
    /// The number of ancestors.
    pub(in crate::yang::xpath) depth: u32,
    /// `None` for the root.
    pub(in crate::yang::xpath) schema: Option<NodeId>,
    pub(in crate::yang::xpath) instance: Instance<'a>,
    pub(in crate::yang::xpath) data: Data<'a>,
}

/// The place of the child `id` in `parent`, whose content is `data`.
#[derive(Clone, Copy)]
pub(in crate::yang::xpath) struct ChildSlot<'a> {
    pub(in crate::yang::xpath) parent: XpathNode,
    pub(in crate::yang::xpath) data: ContainerRef<'a>,
    pub(in crate::yang::xpath) id: NodeId,
}

/// One instance of the child `id`, before it gets a number in the arena.
#[derive(Clone, Copy)]
pub(in crate::yang::xpath) struct ChildInstance<'a> {
    pub(in crate::yang::xpath) id: NodeId,
    pub(in crate::yang::xpath) instance: Instance<'a>,
    pub(in crate::yang::xpath) data: Data<'a>,
}

/// Distinguishes the instances of a schema node with the same parent.
#[derive(Debug, Clone, Copy)]
pub(in crate::yang::xpath) enum Instance<'a> {
    /// The only instance. For a list or leaf-list, this stands for all entries together, which is
    /// not a node of the document.
    Only,
    /// The entry with this key.
    Entry(&'a Key),
    /// The default value with this position in a leaf-list.
    Default(u32),
}

/// The content of a node.
#[derive(Debug, Clone, Copy)]
pub(in crate::yang::xpath) enum Data<'a> {
    /// The root, a container, or a list entry.
    Inner(ContainerRef<'a>),
    /// A leaf or leaf-list entry.
    Value(&'a str),
    /// The text node of a leaf.
    Text(&'a str),
    /// An anydata or anyxml node.
    Opaque,
}

/// The nodes that an evaluation has visited and may still need.
#[derive(Debug)]
pub(in crate::yang::xpath) struct Arena<'a>(Vec<ArenaNode<'a>>);

impl<'a> Arena<'a> {
    /// Returns an arena that contains only the root.
    pub(in crate::yang::xpath) fn new(root: ContainerRef<'a>) -> Self {
        let (place, data) = (Instance::Only, Data::Inner(root));
        Self(vec![ArenaNode { parent: ROOT, depth: 0, schema: None, instance: place, data }])
    }

    pub(in crate::yang::xpath) fn get(&self, node: XpathNode) -> &ArenaNode<'a> {
        match usize::try_from(node.0).ok().and_then(|at| self.0.get(at)) {
            Some(info) => info,
            None => unreachable!("the node was removed from the arena"),
        }
    }

    pub(in crate::yang::xpath) fn set_value(&mut self, node: XpathNode, value: &'a str) {
        if let Some(info) = usize::try_from(node.0).ok().and_then(|at| self.0.get_mut(at)) {
            info.data = Data::Value(value);
        }
    }

    pub(in crate::yang::xpath) fn len(&self) -> usize {
        self.0.len()
    }

    /// Adds a node below `parent`. The caller ensures that there are not more than
    /// `XPATH_NODES_MAX` nodes.
    pub(in crate::yang::xpath) fn push(
        &mut self,
        parent: XpathNode,
        schema: NodeId,
        place: Instance<'a>,
        data: Data<'a>,
    ) -> XpathNode {
        let depth = self.get(parent).depth + 1;
        let number = u32::try_from(self.0.len()).unwrap_or(u32::MAX);
        self.0.push(ArenaNode { parent, depth, schema: Some(schema), instance: place, data });
        XpathNode(number)
    }

    /// Removes all nodes except the first `len`.
    pub(in crate::yang::xpath) fn truncate(&mut self, len: usize) {
        self.0.truncate(len);
    }

    /// Returns the parent of a node, or `None` for the root.
    pub(in crate::yang::xpath) fn parent(&self, node: XpathNode) -> Option<XpathNode> {
        (node != ROOT).then(|| self.get(node).parent)
    }

    /// Returns the node and its ancestors, up to the root.
    pub(in crate::yang::xpath) fn ancestors_or_self(
        &self,
        node: XpathNode,
    ) -> impl Iterator<Item = XpathNode> + '_ {
        std::iter::successors(Some(node), |node| self.parent(*node))
    }

    /// Returns whether all nodes have the same depth.
    pub(in crate::yang::xpath) fn is_level(&self, nodes: &[XpathNode]) -> bool {
        let depth = |node: &XpathNode| self.get(*node).depth;
        nodes.windows(2).all(|pair| pair.first().map(depth) == pair.last().map(depth))
    }

    /// Returns whether two children of the same parent are the same node.
    pub(in crate::yang::xpath) fn is_same_child(&self, one: XpathNode, other: XpathNode) -> bool {
        let (one, other) = (self.get(one), self.get(other));
        one.schema == other.schema
            && match (one.instance, other.instance) {
                (Instance::Entry(one), Instance::Entry(other)) => one == other,
                (Instance::Default(one), Instance::Default(other)) => one == other,
                (Instance::Only, Instance::Only) => true,
                (Instance::Only | Instance::Entry(_) | Instance::Default(_), _) => false,
            }
    }

    /// Compares two nodes by document order (XPath 1.0, 5). The result is `Equal` only for the same
    /// node.
    pub(in crate::yang::xpath) fn compare(
        &self,
        schema: &Schema,
        one: XpathNode,
        other: XpathNode,
    ) -> Ordering {
        let (mut a, mut b) = (one, other);
        let (a_depth, b_depth) = (self.get(a).depth, self.get(b).depth);
        for _ in b_depth..a_depth {
            a = self.get(a).parent;
        }
        for _ in a_depth..b_depth {
            b = self.get(b).parent;
        }
        // An ancestor comes before its descendants.
        let mut order = a_depth.cmp(&b_depth);
        while a != b {
            let (x, y) = (self.get(a), self.get(b));
            (a, b) = (x.parent, y.parent);
            // The difference that is nearest to the root determines the order.
            let differs = self.compare_siblings(schema, x, y);
            if differs.is_ne() {
                order = differs;
            }
        }
        order
    }

    /// Compares two nodes whose parents are equal.
    fn compare_siblings(&self, schema: &Schema, x: &ArenaNode<'a>, y: &ArenaNode<'a>) -> Ordering {
        x.schema.cmp(&y.schema).then_with(|| match (x.instance, y.instance) {
            (Instance::Entry(a), Instance::Entry(b)) => self.compare_entries(schema, x, a, b),
            (Instance::Default(a), Instance::Default(b)) => a.cmp(&b),
            // The node that stands for all entries comes before the entries.
            (Instance::Only, Instance::Entry(_) | Instance::Default(_)) => Ordering::Less,
            (Instance::Entry(_) | Instance::Default(_), Instance::Only) => Ordering::Greater,
            (Instance::Only | Instance::Entry(_) | Instance::Default(_), _) => Ordering::Equal,
        })
    }

    fn compare_entries(&self, schema: &Schema, x: &ArenaNode<'a>, a: &Key, b: &Key) -> Ordering {
        let by_user = x.schema.is_some_and(|id| {
            schema.node(id).elements().is_some_and(|elements| elements.order == OrderedBy::User)
        });
        if a == b || !by_user {
            return a.cmp(b);
        }
        let Data::Inner(parent) = self.get(x.parent).data else { return Ordering::Equal };
        match x.schema.and_then(|id| parent.get(id)) {
            Some(ChildRef::List(list)) => rank(list, a).cmp(&rank(list, b)),
            Some(ChildRef::LeafList(items)) => rank(items, a).cmp(&rank(items, b)),
            Some(ChildRef::Leaf(_) | ChildRef::Container(_) | ChildRef::Any(_)) | None => {
                Ordering::Equal
            }
        }
    }
}

fn rank<V: TreeValue>(entries: EntriesRef<'_, V>, key: &Key) -> Option<usize> {
    entries.locate(key).map(|(rank, _, _)| rank)
}
