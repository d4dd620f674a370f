//! The effect of each edit operation, depending on whether the node exists (RFC 6241, 7.2; RFC
//! 7950, 7.5.8, 7.6.7, 7.7.9, 7.8.6, 7.10.3, 7.11.3 and 8.3.2).

use crate::datastore::edit::EditOperation;

/// The existence of a node in the datastore before the request. A leaf that only has its default
/// value does not exist, because only explicit data count (RFC 6243, 2.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::datastore) enum Existence {
    Absent,
    Present,
    /// A non-presence container without content. It has no meaning of its own (RFC 7950, 7.5.1). So
    /// it does not exist for an operation that creates or deletes it, but it always exists as the
    /// parent of other nodes.
    Implied,
}

/// The action on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::datastore) enum NodeAction {
    /// Replace the node by exactly the data of the request.
    Build,
    /// Keep the node, and apply the child nodes of the request to it.
    Keep,
    /// Delete the node with all its descendants.
    Delete,
    /// Do nothing: the node does not exist and is not to be created.
    Skip,
}

/// The reason why an operation is not possible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::datastore) enum OperationError {
    /// `data-exists`.
    Exists,
    /// `data-missing`.
    Missing,
}

/// Returns the action for an operation. The node is a leaf, a list or leaf-list entry, a container,
/// anydata or anyxml.
///
/// | operation | absent       | present     | implied |
/// |-----------|--------------|-------------|---------|
/// | merge     | build        | keep        | keep    |
/// | replace   | build        | build       | build   |
/// | create    | build        | data-exists | build   |
/// | delete    | data-missing | delete      | skip    |
/// | remove    | skip         | delete      | skip    |
/// | none      | data-missing | keep        | keep    |
///
/// The operation `none` on an absent node is "data for which there is not a corresponding level"
/// (RFC 6241, 7.2, default-operation). If a leaf, leaf-list entry, anydata or anyxml is kept,
/// `merge` gives it the value of the request, because such a node can only be modified in its
/// entirety. `none` does not change its value.
pub(in crate::datastore) fn decide(
    operation: EditOperation,
    existence: Existence,
) -> Result<NodeAction, OperationError> {
    use Existence::{Absent, Implied, Present};
    match (operation, existence) {
        (EditOperation::Merge | EditOperation::None, Present | Implied) => Ok(NodeAction::Keep),
        (EditOperation::Merge, Absent) => Ok(NodeAction::Build),
        (EditOperation::None, Absent) => Err(OperationError::Missing),
        (EditOperation::Replace, Absent | Present | Implied) => Ok(NodeAction::Build),
        (EditOperation::Create, Present) => Err(OperationError::Exists),
        (EditOperation::Create, Absent | Implied) => Ok(NodeAction::Build),
        (EditOperation::Delete | EditOperation::Remove, Present) => Ok(NodeAction::Delete),
        (EditOperation::Delete, Absent) => Err(OperationError::Missing),
        (EditOperation::Delete, Implied) | (EditOperation::Remove, Absent | Implied) => {
            Ok(NodeAction::Skip)
        }
    }
}

/// Returns whether the node exists after the operation because the request contains its data.
pub(crate) fn sets_data(operation: EditOperation) -> bool {
    match operation {
        EditOperation::Merge | EditOperation::Replace | EditOperation::Create => true,
        EditOperation::Delete | EditOperation::Remove | EditOperation::None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::{Existence, NodeAction, OperationError, decide};
    use crate::datastore::edit::EditOperation;

    #[test]
    fn actions_match_the_documented_table() {
        let existences = [Existence::Absent, Existence::Present, Existence::Implied];
        for (operation, expected) in [
            (
                EditOperation::Merge,
                [Ok(NodeAction::Build), Ok(NodeAction::Keep), Ok(NodeAction::Keep)],
            ),
            (
                EditOperation::Replace,
                [Ok(NodeAction::Build), Ok(NodeAction::Build), Ok(NodeAction::Build)],
            ),
            (
                EditOperation::Create,
                [Ok(NodeAction::Build), Err(OperationError::Exists), Ok(NodeAction::Build)],
            ),
            (
                EditOperation::Delete,
                [Err(OperationError::Missing), Ok(NodeAction::Delete), Ok(NodeAction::Skip)],
            ),
            (
                EditOperation::Remove,
                [Ok(NodeAction::Skip), Ok(NodeAction::Delete), Ok(NodeAction::Skip)],
            ),
            (
                EditOperation::None,
                [Err(OperationError::Missing), Ok(NodeAction::Keep), Ok(NodeAction::Keep)],
            ),
        ] {
            assert_eq!(existences.map(|existence| decide(operation, existence)), expected);
        }
    }
}
