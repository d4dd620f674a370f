//! Applies the packed entries of an edit, if possible without unpacking them.

use super::Applier;
use super::choices::cases;
use super::operation::NodeAction;
use crate::base::memory::growth;
use crate::datastore::edit::{EditNode, EditValue};
use crate::yang::error::DataError;
use crate::yang::schema::List;
use crate::yang::tree::Container;

impl Applier<'_> {
    /// Returns the content of an entry that is built or kept. It shares `old` if it is equal.
    pub(in crate::datastore) fn packed_entry(
        &mut self,
        list: &List,
        edit: &EditNode,
        old: &Container,
        action: NodeAction,
    ) -> Result<Container, DataError> {
        let EditValue::Entry(entry) = &edit.value else { return Err(self.schema_mismatch()) };
        let Some(data) = entry.packed() else {
            return self.unpacked_entry(list, edit, old, action);
        };
        growth::take(data.own_bytes())?;

        if action == NodeAction::Build {
            self.touch();
            return Ok(if old.known_equal(data) {
                old.clone()
            } else {
                data.packed_for(self.seed)
            });
        }

        // A merge touches each node, which no longer matters when the footprint has the whole list.
        let leafs = || data.as_ref().own_leafs().map(|(node, _)| node);
        let keeps_cases =
            leafs().all(|node| cases(self.schema, node).is_empty() || old.leaf(node).is_some());
        let is_flat = data.as_ref().leafs_alone().is_some();
        let changes_only_leafs = keeps_cases && (is_flat || old.differs_only_in_leafs(data));

        if changes_only_leafs && (self.covered || self.footprint.covers(&self.steps())) {
            self.touches += 1;
        } else if changes_only_leafs && is_flat {
            self.touch_leafs(leafs().skip(list.keys.len()));
        } else {
            return self.unpacked_entry(list, edit, old, action);
        }

        if old.known_equal(data) {
            return Ok(old.clone());
        }
        let sets_all = old.differs_only_in_leafs(data)
            && old.as_ref().own_leafs().all(|(node, _)| data.leaf(node).is_some());
        Ok(if sets_all { data.packed_for(self.seed) } else { old.with_leafs_of(data.as_ref()) })
    }

    /// Applies a copy of the entry node by node. The copy lives shorter than the edit, so it needs an
    /// `Applier` of its own.
    fn unpacked_entry(
        &mut self,
        list: &List,
        edit: &EditNode,
        old: &Container,
        action: NodeAction,
    ) -> Result<Container, DataError> {
        let copy = edit.opened();
        let EditValue::Entry(entry) = &copy.value else { return Err(self.schema_mismatch()) };
        let start =
            (action == NodeAction::Build).then(|| self.keys(list, entry.values())).transpose()?;

        let footprint = std::mem::take(&mut self.footprint);
        let mut inner = Applier { path: self.path.clone(), footprint, ..*self };
        let level = inner.entry_level(old.clone(), start, &copy);
        let content = inner.complete(level)?.into_packed(self.seed);
        if inner.touches == self.touches {
            inner.touch_itself(edit);
        }

        self.footprint = inner.footprint;
        self.touches = inner.touches;
        self.has_preconditions = inner.has_preconditions;
        Ok(if old.known_equal(&content) { old.clone() } else { content })
    }
}
