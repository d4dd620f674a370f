//! Records the footprint and creates errors for the current node of the `Applier`.

use super::Applier;
use super::operation::{Existence, NodeAction, OperationError, decide};
use crate::datastore::edit::EditNode;
use crate::datastore::footprint::KeyStep;
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::path::InstancePath;
use crate::yang::schema::{NodeId, SchemaNode};

impl<'a> Applier<'a> {
    /// Returns the action for the current node.
    pub(in crate::datastore) fn decide(
        &self,
        edit: &EditNode,
        existence: Existence,
    ) -> Result<NodeAction, DataError> {
        decide(edit.operation, existence).map_err(|reason| self.operation_error(reason))
    }

    /// Adds the current node to the footprint.
    pub(in crate::datastore) fn touch(&mut self) {
        self.touches += 1;
        if !self.covered {
            let steps = self.steps();
            self.footprint.add(steps);
        }
    }

    /// Records that the edit touches these leafs of the current node, or the node itself if there are none.
    pub(in crate::datastore) fn touch_leafs(&mut self, leafs: impl Iterator<Item = NodeId>) {
        let before = self.touches;
        for leaf in leafs {
            self.touches += 1;
            if !self.covered {
                let above = self.path.iter().map(|edit| (edit.node, edit.key().cloned()));
                self.footprint.add(above.chain([(leaf, None)]).collect());
            }
        }
        if self.touches == before {
            self.touch();
        }
    }

    /// Records that the current node must exist, although the edit does not touch it.
    pub(in crate::datastore) fn add_precondition(&mut self) {
        self.has_preconditions |= !self.covered;
    }

    /// Adds the whole list of the current entry to the footprint.
    pub(in crate::datastore) fn touch_list(&mut self) {
        self.touches += 1;
        if !self.covered {
            let mut steps = self.steps();
            if let Some((_, key)) = steps.last_mut() {
                *key = None;
            }
            self.footprint.add(steps);
        }
    }

    /// Returns the path of the current node.
    pub(in crate::datastore) fn steps(&self) -> Vec<KeyStep> {
        self.path.iter().map(|edit| (edit.node, edit.key().cloned())).collect()
    }

    /// Returns the schema node of an edited node.
    pub(in crate::datastore) fn node(&self, edit: &EditNode) -> Result<&'a SchemaNode, DataError> {
        self.schema.node_checked(edit.node).ok_or_else(|| self.schema_mismatch())
    }

    /// Returns the name of a node.
    pub(in crate::datastore) fn name(&self, id: NodeId) -> String {
        self.schema.node_checked(id).map_or_else(String::new, |node| node.name.to_string())
    }

    /// Returns an error at the current node.
    pub(in crate::datastore) fn error(&self, kind: DataErrorKind, message: String) -> DataError {
        let mut path = InstancePath::default();
        for edit in &self.path {
            path = path.child(edit.node, edit.selector());
        }
        DataError::new(kind, message).at(path)
    }

    /// Returns the error for an operation that is not possible on the current node.
    pub(in crate::datastore) fn operation_error(&self, reason: OperationError) -> DataError {
        let name = self.path.last().map_or_else(String::new, |edit| self.name(edit.node));
        match reason {
            OperationError::Exists => {
                self.error(DataErrorKind::DataExists, format!("{name} already exists"))
            }
            OperationError::Missing => {
                self.error(DataErrorKind::DataMissing, format!("{name} does not exist"))
            }
        }
    }

    /// Returns the error for a node that is set without a value.
    pub(in crate::datastore) fn no_value(&self) -> DataError {
        self.error(DataErrorKind::InvalidValue, "the node needs a value".into())
    }

    /// Returns the error for an edit that was made for another schema.
    pub(in crate::datastore) fn schema_mismatch(&self) -> DataError {
        self.error(DataErrorKind::OperationFailed, "the edit does not match the schema".into())
    }
}
