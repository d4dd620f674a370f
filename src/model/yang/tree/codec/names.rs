//! The names and kinds of schema nodes. Records and digests contain names instead of schema
//! numbers, because the numbers can change while the data are kept.

use crate::yang::schema::{NodeId, NodeKind, OrderedBy, Schema, SchemaNode};

/// The names and kinds of schema nodes.
pub trait NodeNames {
    /// Returns the name of the node's module and the name of the node.
    fn name(&self, node: NodeId) -> (&str, &str);

    /// Returns a number that orders siblings by (module name, node name).
    fn rank(&self, node: NodeId) -> u32;

    /// Returns the data node with this name below `parent`, or at the top level.
    fn child(&self, parent: Option<NodeId>, module: &str, name: &str) -> Option<NodeId>;

    /// Returns the kind of data that the node has.
    fn kind(&self, node: NodeId) -> DataKind;
}

/// The kind of data that a schema node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataKind {
    Leaf,
    Container,
    List(OrderedBy),
    LeafList(OrderedBy),
    Any,
    /// The node has no data.
    None,
}

fn node(schema: &Schema, node: NodeId) -> Option<&SchemaNode> {
    schema.nodes.get(usize::try_from(node.0).ok()?)
}

impl NodeNames for Schema {
    fn name(&self, id: NodeId) -> (&str, &str) {
        node(self, id).map_or(("", ""), |node| {
            let module = usize::try_from(node.module.0).ok().and_then(|at| self.modules.get(at));
            (module.map_or("", |module| &module.name), &node.name)
        })
    }

    fn rank(&self, id: NodeId) -> u32 {
        node(self, id).map_or(u32::MAX, |node| node.digest_rank)
    }

    fn child(&self, parent: Option<NodeId>, module: &str, name: &str) -> Option<NodeId> {
        let siblings = match parent {
            Some(parent) => &*node(self, parent)?.children,
            None => &self.top,
        };
        siblings.iter().copied().find(|id| NodeNames::name(self, *id) == (module, name))
    }

    fn kind(&self, id: NodeId) -> DataKind {
        match node(self, id).map(|node| &node.kind) {
            Some(NodeKind::Container { .. }) => DataKind::Container,
            Some(NodeKind::Leaf(_)) => DataKind::Leaf,
            Some(NodeKind::LeafList(leaf_list)) => DataKind::LeafList(leaf_list.order),
            Some(NodeKind::List(list)) => DataKind::List(list.order),
            Some(NodeKind::Anydata { .. } | NodeKind::Anyxml { .. }) => DataKind::Any,
            Some(NodeKind::Rpc { .. } | NodeKind::Action { .. } | NodeKind::Notification)
            | None => DataKind::None,
        }
    }
}

/// Returns whether each data node that both schemas have is of the same kind in both, with the same order.
pub fn have_same_kinds(one: &Schema, other: &Schema) -> bool {
    let mut parents = vec![(None, None)];
    while let Some((parent, other_parent)) = parents.pop() {
        for id in one.children(parent) {
            let (module, name) = NodeNames::name(one, *id);
            let Some(twin) = NodeNames::child(other, other_parent, module, name) else { continue };
            if NodeNames::kind(one, *id) != NodeNames::kind(other, twin) {
                return false;
            }
            parents.push((Some(*id), Some(twin)));
        }
    }
    true
}
