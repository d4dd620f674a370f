//! The origins of the configuration in the operational datastore (RFC 8342, 5.3.4).

use super::schema::NodeId;
use super::tree::Key;
use std::collections::BTreeMap;

/// An identity of the module `ietf-origin`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DataOrigin {
    #[default]
    Intended,
    Dynamic,
    System,
    Learned,
    Default,
    Unknown,
}

/// A statement of the device about a node and everything in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeviceMark {
    Origin(DataOrigin),
    NotApplied,
    /// The device has given an invalid value, or for a list an entry without a valid key.
    Invalid,
}

/// The relation of a node to running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum NodeStatus {
    #[default]
    Configured,
    /// Only the device has it. It gets no defaults, because nobody knows whether they are in use.
    Discovered,
    /// It is missing in operational, and no default takes its place.
    NotApplied,
}

/// The nodes of the operational datastore whose origin or status differs from that of their parent,
/// with the nodes above them. A leaf-list is one node.
#[derive(Debug, Default)]
pub struct Provenance {
    pub origin: DataOrigin,
    pub(crate) status: NodeStatus,
    pub(crate) children: BTreeMap<(NodeId, Option<Key>), Provenance>,
}

/// The provenance of any node.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct NodeProvenance<'a> {
    pub(crate) origin: DataOrigin,
    pub(crate) status: NodeStatus,
    listed: Option<&'a Provenance>,
}

impl DataOrigin {
    /// All origins.
    pub const ALL: [Self; 6] =
        [Self::Intended, Self::Dynamic, Self::System, Self::Learned, Self::Default, Self::Unknown];

    /// Returns the origin with this name, which may have its module as a prefix.
    pub fn named(name: &str) -> Option<Self> {
        let name = name.strip_prefix("ietf-origin:").unwrap_or(name);
        Self::ALL.into_iter().find(|origin| origin.name() == name)
    }

    /// Returns the name of the identity.
    pub fn name(self) -> &'static str {
        match self {
            Self::Intended => "intended",
            Self::Dynamic => "dynamic",
            Self::System => "system",
            Self::Learned => "learned",
            Self::Default => "default",
            Self::Unknown => "unknown",
        }
    }
}

impl Provenance {
    /// Returns the provenance of the node itself.
    pub(crate) fn own(&self) -> NodeProvenance<'_> {
        NodeProvenance { origin: self.origin, status: self.status, listed: Some(self) }
    }

    /// Returns the provenance that a child inherits.
    pub(crate) fn inherited(&self) -> Self {
        Self { origin: self.origin, status: self.status, children: BTreeMap::new() }
    }

    /// Adds a child, unless it inherits everything.
    pub(crate) fn add(&mut self, node: NodeId, key: Option<&Key>, child: Self) {
        if (child.origin, child.status) != (self.origin, self.status) || !child.children.is_empty()
        {
            self.children.insert((node, key.cloned()), child);
        }
    }
}

impl NodeProvenance<'_> {
    /// Returns the provenance of a child.
    pub(crate) fn child(self, node: NodeId, key: Option<&Key>) -> Self {
        let listed = self.listed.and_then(|own| own.children.get(&(node, key.cloned())));
        listed.map_or(Self { listed: None, ..self }, Provenance::own)
    }

    /// Returns whether everything in the child `list` is configured, and has the same origin.
    pub(crate) fn is_uniform_in(self, list: NodeId) -> bool {
        let next = self.listed.and_then(|own| own.children.range((list, None)..).next());
        self.status == NodeStatus::Configured && next.is_none_or(|((node, _), _)| *node != list)
    }
}
