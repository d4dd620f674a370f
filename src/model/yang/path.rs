//! Instance paths, which identify a node in a data tree (RFC 7950, 9.13).

use super::schema::NodeId;
use super::tree::Text;
use serde::{Deserialize, Serialize};

/// The path from the top of a data tree to one of its nodes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct InstancePath(pub Vec<InstanceStep>);

/// One level of a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InstanceStep {
    pub node: NodeId,
    pub selector: Selector,
}

/// The part of a step that selects the instance of a node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Selector {
    /// Selects the only instance, or all entries of a list or leaf-list.
    None,
    /// Selects a list entry by its canonical key values, in the order of the keys.
    Keys(Vec<Text>),
    /// Selects a leaf-list entry by its canonical value.
    Value(Text),
    /// Selects an entry of a keyless list by its position, counted from 1.
    Position(u32),
}

impl InstancePath {
    /// Returns this path with one more step.
    pub fn child(&self, node: NodeId, selector: Selector) -> Self {
        let mut steps = self.0.clone();
        steps.push(InstanceStep { node, selector });
        Self(steps)
    }
}
