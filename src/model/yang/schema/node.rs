//! The nodes of a schema.

use super::{ChoiceId, ModuleId, Must, NodeId, TypeId, When};
use serde::{Deserialize, Serialize};
use std::ops::Deref;
use std::sync::Arc;

/// A schema node of the data tree, or an operation, action or notification.
///
/// A router has hundreds of thousands, most of them from a few groupings. So a node has only its place
/// in the tree, and shares the rest with its copies.
pub struct SchemaNode {
    pub(in crate::yang) info: Arc<NodeInfo>,
    pub parent: Option<NodeId>,
    /// The data nodes among the children, in ascending order. Choices and cases are replaced by
    /// their nodes. For an rpc or action, these are the children of its input.
    pub children: Box<[NodeId]>,
    /// The choices between this node and its parent, the outermost first.
    pub cases: Box<[CaseOf]>,
}

/// The properties of a schema node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NodeInfo {
    /// The rank of (module name, node name) among all nodes. It determines the order in digests and
    /// does not depend on the numbering.
    pub(crate) digest_rank: u32,
    /// An index of `Schema::descriptions`.
    pub(crate) description: u32,
    pub kind: NodeKind,
    pub name: Box<str>,
    pub module: ModuleId,
    /// True if the node has `config true`. This is false for everything below an rpc, action or
    /// notification.
    pub config: bool,
    /// True if this node or a node below it has a default value.
    pub(crate) has_defaults: bool,
    /// The `must` statements, in order.
    pub musts: Box<[Must]>,
    /// The `when` expressions that apply to this node, including those of its cases, augments and
    /// uses.
    pub whens: Box<[When]>,
    /// The extension `default-deny-all` or `default-deny-write` (RFC 8341).
    pub(crate) nacm: NacmExtension,
    /// True if the node itself has the extension `node-local` of the module quorate-extensions.
    pub(crate) is_node_local: bool,
    /// True if the node itself has the extension `initially-local` of the module quorate-layout.
    pub(crate) is_initially_local: bool,
    /// True for `status obsolete`. Such a node works, but is not offered to people. It is never mandatory,
    /// and no constraint on it or below it applies while it has no data.
    pub is_obsolete: bool,
    /// The statement `units` of a leaf or leaf-list, or that of its type.
    pub units: Option<Box<str>>,
    /// True if the node itself has the extension `openconfig-hashed-value`.
    pub(crate) is_hashed_value: bool,
    /// True if the node itself has OpenConfig's extension `telemetry-atomic`.
    pub is_atomic: bool,
    /// The actions below this data node.
    pub actions: Box<[NodeId]>,
    /// The notifications below this data node.
    pub(crate) notifications: Box<[NodeId]>,
}

/// The extension of OpenConfig for data that gNMI sends as a whole.
pub(in crate::yang) const TELEMETRY_ATOMIC: &str = "telemetry-atomic";

impl SchemaNode {
    /// Returns the properties for a change, which concerns no other node.
    pub(in crate::yang) fn info_mut(&mut self) -> &mut NodeInfo {
        Arc::make_mut(&mut self.info)
    }
}

impl Deref for SchemaNode {
    type Target = NodeInfo;

    #[inline]
    fn deref(&self) -> &NodeInfo {
        &self.info
    }
}

impl NodeInfo {
    /// Returns the properties of a list, if the node is one.
    pub fn list(&self) -> Option<&List> {
        if let NodeKind::List(list) = &self.kind { Some(list) } else { None }
    }

    /// Returns whether the node is a key of a list.
    pub fn is_key(&self) -> bool {
        matches!(&self.kind, NodeKind::Leaf(leaf) if leaf.key.is_some())
    }

    /// Returns whether the node is a container without `presence`.
    pub fn is_non_presence_container(&self) -> bool {
        matches!(self.kind, NodeKind::Container { presence: false })
    }

    /// Returns the default values of a leaf or leaf-list. A key has none (RFC 7950, 7.8.2).
    pub fn defaults(&self) -> &[Box<str>] {
        match &self.kind {
            NodeKind::Leaf(leaf) if leaf.key.is_none() => leaf.default.as_slice(),
            NodeKind::LeafList(leaf_list) => &leaf_list.defaults,
            NodeKind::Container { .. }
            | NodeKind::Leaf(_)
            | NodeKind::List(_)
            | NodeKind::Anydata { .. }
            | NodeKind::Anyxml { .. }
            | NodeKind::Rpc { .. }
            | NodeKind::Action { .. }
            | NodeKind::Notification => &[],
        }
    }

    /// Returns the type of a leaf or leaf-list.
    pub fn type_id(&self) -> Option<TypeId> {
        match &self.kind {
            NodeKind::Leaf(leaf) => Some(leaf.type_id),
            NodeKind::LeafList(leaf_list) => Some(leaf_list.type_id),
            NodeKind::Container { .. }
            | NodeKind::List(_)
            | NodeKind::Anydata { .. }
            | NodeKind::Anyxml { .. }
            | NodeKind::Rpc { .. }
            | NodeKind::Action { .. }
            | NodeKind::Notification => None,
        }
    }

    /// Returns the properties that lists and leaf-lists have in common, if the node is one of them.
    pub fn elements(&self) -> Option<Elements> {
        match &self.kind {
            NodeKind::List(List { order, min_elements, max_elements, .. })
            | NodeKind::LeafList(LeafList { order, min_elements, max_elements, .. }) => {
                Some(Elements { order: *order, min: *min_elements, max: *max_elements })
            }
            NodeKind::Container { .. }
            | NodeKind::Leaf(_)
            | NodeKind::Anydata { .. }
            | NodeKind::Anyxml { .. }
            | NodeKind::Rpc { .. }
            | NodeKind::Action { .. }
            | NodeKind::Notification => None,
        }
    }
}

/// The kind of a schema node, with the properties of this kind.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum NodeKind {
    Container {
        presence: bool,
    },
    Leaf(Leaf),
    LeafList(LeafList),
    List(List),
    Anydata {
        mandatory: bool,
    },
    Anyxml {
        mandatory: bool,
    },
    /// `children` has the nodes of the input.
    Rpc {
        output: Vec<NodeId>,
    },
    /// `children` has the nodes of the input.
    Action {
        output: Vec<NodeId>,
    },
    Notification,
}

/// The properties of a leaf.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Leaf {
    pub(crate) type_id: TypeId,
    /// The canonical default value of the leaf or of its type.
    pub(crate) default: Option<Box<str>>,
    pub mandatory: bool,
    /// The position among the keys of the parent list, if the leaf is a key.
    pub(crate) key: Option<u16>,
}

/// The properties of a leaf-list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LeafList {
    pub(crate) type_id: TypeId,
    /// The canonical default values.
    pub(crate) defaults: Vec<Box<str>>,
    pub(crate) order: OrderedBy,
    pub(crate) min_elements: u32,
    /// `None` means `unbounded`.
    pub(crate) max_elements: Option<u32>,
}

/// The properties of a list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct List {
    /// The key leafs in the order of the `key` statement. A keyless list (`config false`) has none.
    pub keys: Vec<NodeId>,
    pub(crate) order: OrderedBy,
    pub(crate) min_elements: u32,
    /// `None` means `unbounded`.
    pub(crate) max_elements: Option<u32>,
    /// The leafs of each `unique` statement.
    pub uniques: Vec<Vec<NodeId>>,
}

/// The properties that lists and leaf-lists have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Elements {
    pub order: OrderedBy,
    pub min: u32,
    /// `None` means `unbounded`.
    pub max: Option<u32>,
}

/// The `ordered-by` statement (RFC 7950, 7.7.7).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum OrderedBy {
    System,
    User,
}

/// The access control extension on a node itself (RFC 8341). The stricter one is greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum NacmExtension {
    None,
    DefaultDenyWrite,
    DefaultDenyAll,
}

/// The place of a node in a choice. `case` is an index of `Choice::cases`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CaseOf {
    pub choice: ChoiceId,
    pub case: u16,
}
