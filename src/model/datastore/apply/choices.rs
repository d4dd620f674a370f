//! The effect of an edit on the cases of a choice (RFC 7950, 7.9).

use super::operation::sets_data;
use super::{Applier, Level};
use crate::datastore::edit::EditNode;
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::schema::{CaseOf, NodeId, NodeKind, Schema};

impl<'a> Applier<'a> {
    /// Removes the data of the other cases of each choice in which this level has gained data (RFC
    /// 7950, 7.9).
    pub(in crate::datastore) fn settle_choices(
        &mut self,
        level: &mut Level<'a>,
    ) -> Result<(), DataError> {
        let Level { edits, before, after, .. } = level;
        for run in edits.chunk_by(|a, b| a.node == b.node) {
            let Some(edit) = run.first() else { continue };
            let cases = cases(self.schema, edit.node);
            let gained = || before.get(edit.node).is_none() && after.get(edit.node).is_some();
            if cases.is_empty() || !gained() {
                continue;
            }
            let others: Vec<NodeId> = after
                .iter()
                .map(|(node, _)| node)
                .filter(|node| exclude_each_other(cases, self::cases(self.schema, *node)))
                .collect();
            for other in others {
                let is_explicit =
                    edits.iter().any(|edit| edit.node == other && self.sets_data(edit));
                if is_explicit || before.get(other).is_none() {
                    self.path.push(edit);
                    let element = self.name(edit.node);
                    let message = format!(
                        "{element} and {} belong to different cases of a choice",
                        self.name(other)
                    );
                    return Err(self.error(DataErrorKind::BadElement { element }, message));
                }
                after.remove(other);
            }
            if !self.covered {
                let parent = self.steps();
                self.footprint.add_case(self.schema, &parent, before.as_ref(), edit.node);
            }
        }
        Ok(())
    }

    /// Returns whether the edit contains data in this node or below it. A non-presence container
    /// alone does not count as data.
    fn sets_data(&self, edit: &EditNode) -> bool {
        let mut pending = vec![edit];
        while let Some(edit) = pending.pop() {
            let implied = self
                .node(edit)
                .is_ok_and(|node| matches!(node.kind, NodeKind::Container { presence: false }));
            if !implied && sets_data(edit.operation) {
                return true;
            }
            pending.extend(edit.children());
        }
        false
    }
}

/// Returns the choices that contain the node, outermost first, each with its case.
pub(in crate::datastore) fn cases(schema: &Schema, id: NodeId) -> &[CaseOf] {
    schema.node_checked(id).map_or(&[], |node| &node.cases)
}

/// Returns whether two nodes with these cases exclude each other.
pub fn exclude_each_other(a: &[CaseOf], b: &[CaseOf]) -> bool {
    a.iter().any(|a| b.iter().any(|b| a.choice == b.choice && a.case != b.case))
}
