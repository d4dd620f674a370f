//! The interface that says whether a user may read a node.

use super::schema::NodeId;
use super::tree::ContainerRef;

/// The nodes that a user may read. Hidden nodes are absent from the tree of a read, so they look
/// like nodes that nobody has set. This trait keeps them from appearing with their defaults.
pub trait Visibility: Send + Sync {
    /// Returns `Some(true)` if every instance of this schema node may be read, and `Some(false)` if
    /// none may. With `None`, `is_visible` decides.
    fn for_node(&self, node: NodeId) -> Option<bool>;

    /// Returns whether an instance of `node` may be read. `entries` are the list entries among its
    /// ancestors, the outermost first. `value` is given for a leaf-list entry.
    fn is_visible(
        &self,
        entries: &[(NodeId, ContainerRef<'_>)],
        node: NodeId,
        value: Option<&str>,
    ) -> bool;
}

impl std::fmt::Debug for dyn Visibility + '_ {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Visibility")
    }
}
