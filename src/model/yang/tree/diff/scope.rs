//! The part of the differences between two trees that a caller needs.

use super::{ContainerExistence, Diff, NodeChange};
use crate::yang::schema::NodeId;

/// Lets a comparison leave out changed list entries.
#[derive(Clone, Copy)]
pub(in crate::yang::tree) struct DiffScope<'a> {
    /// A list is compared only until it has more changed entries than this.
    pub(in crate::yang::tree) entries_max: usize,
    /// An entry is left out if it only gets values for leafs for which this holds.
    pub(in crate::yang::tree) is_plain: Option<&'a dyn Fn(NodeId) -> bool>,
}

impl DiffScope<'_> {
    pub(in crate::yang::tree) const ALL: Self = Self { entries_max: usize::MAX, is_plain: None };

    /// Returns whether an entry with these changes is left out. The entry is packed, so the recursion is shallow.
    pub(in crate::yang::tree) fn omits(self, entry: &Diff) -> bool {
        let Some(is_plain) = self.is_plain else { return false };

        entry.changes.iter().all(|(node, change)| match change {
            NodeChange::Leaf { new, .. } => new.is_some() && is_plain(*node),
            NodeChange::Container { existence: ContainerExistence::Kept, inner } => {
                self.omits(inner)
            }
            NodeChange::Container { .. }
            | NodeChange::Any { .. }
            | NodeChange::List(_)
            | NodeChange::LeafList(_) => false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::yang::tree::Text;

    #[test]
    fn only_new_values_of_plain_leafs_are_left_out() {
        let (plain, other) = (NodeId(1), NodeId(2));
        let scope = DiffScope { is_plain: Some(&|node| node == plain), ..DiffScope::ALL };
        let leaf = |node, new: Option<&str>| {
            let change = NodeChange::Leaf { old: Some(Text::new("a")), new: new.map(Text::new) };
            Diff { changes: vec![(node, change)] }
        };
        let inside = |existence, inner| Diff {
            changes: vec![(other, NodeChange::Container { existence, inner })],
        };

        assert!(scope.omits(&leaf(plain, Some("b"))));
        assert!(scope.omits(&inside(ContainerExistence::Kept, leaf(plain, Some("b")))));

        assert!(!scope.omits(&leaf(plain, None)));
        assert!(!scope.omits(&leaf(other, Some("b"))));
        assert!(!scope.omits(&inside(ContainerExistence::Kept, leaf(plain, None))));
        assert!(!scope.omits(&inside(ContainerExistence::Removed, Diff::default())));
        assert!(!DiffScope::ALL.omits(&leaf(plain, Some("b"))));
    }
}
