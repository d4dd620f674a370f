//! The deletion of data that the user may delete, but not read. RFC 8341 permits that.

use super::place::RulePlace;
use super::rights::Rights;
use super::rule::Access;
use crate::base::steps::{Steps, Stopped};
use crate::datastore::edit::{DefaultOperation, Edit, EditNode, EditOperation, EditValue};
use crate::yang::changes::{ChangedContent, Effect, Unchanged};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Tree, diff_within};

/// A walk through the rules. The recursion of its methods is as deep as the schema.
struct HiddenSearch<'a> {
    schema: &'a Schema,
    place: RulePlace<'a>,
    steps: &'a Steps<'a>,
}

impl Rights {
    /// Returns whether an edit replaces a node in which the user could delete hidden data. It looks at no
    /// stored data, so the user may learn the result.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn may_delete_hidden(&self, edit: &Edit, steps: &Steps<'_>) -> Result<bool, Stopped> {
        let mut search = HiddenSearch { schema: &self.schema, place: RulePlace::top(self), steps };

        if edit.default_operation == DefaultOperation::Replace {
            search.may_lose_any(&self.schema.top, false)
        } else {
            search.replaces_hidden(&edit.nodes, false)
        }
    }

    /// Returns whether data that the user may not read are missing after a change.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn deletes_hidden(&self, sides: [&Tree; 2], steps: &Steps<'_>) -> Result<bool, Stopped> {
        let mut search = HiddenSearch { schema: &self.schema, place: RulePlace::top(self), steps };
        let diff = diff_within(sides[0], sides[1], steps)?;

        search.has_lost(ChangedContent::of(sides, &diff), false)
    }
}

impl HiddenSearch<'_> {
    /// `is_hidden` states whether a rule hides an ancestor with everything in it.
    fn replaces_hidden(&mut self, edits: &[EditNode], is_hidden: bool) -> Result<bool, Stopped> {
        for edit in edits {
            self.steps.take(1)?;
            let has_children = matches!(edit.value, EditValue::Container(_) | EditValue::Entry(_));
            if !has_children || !self.is_at_risk(edit.node, is_hidden) {
                continue;
            }

            let outside = self.place.enter_selected(edit.node, &edit.selector());
            let is_hidden = is_hidden || self.place.hides(edit.node);
            let is_found = match edit.operation {
                EditOperation::Replace => {
                    self.may_lose_any(&self.schema.node(edit.node).children, is_hidden)?
                }
                EditOperation::Merge | EditOperation::None => {
                    self.replaces_hidden(edit.opened().children(), is_hidden)?
                }
                EditOperation::Create | EditOperation::Delete | EditOperation::Remove => false,
            };
            self.place.leave(outside);

            if is_found {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the user could delete a hidden instance of one of these nodes, or below one.
    fn may_lose_any(&self, nodes: &[NodeId], is_hidden: bool) -> Result<bool, Stopped> {
        for id in nodes.iter().copied() {
            self.steps.take(1)?;
            let node = self.schema.node(id);
            if !node.config || node.is_key() || !self.is_at_risk(id, is_hidden) {
                continue;
            }

            // The rules for single entries could apply to any of them.
            let is_hidden = is_hidden || self.place.hides(id);
            let is_lost = !node.is_non_presence_container()
                && (is_hidden || !self.place.may(Access::Read, id))
                && self.place.may(Access::Delete, id);
            if is_lost
                || self.place.has_entry_rules(id)
                || self.may_lose_any(&node.children, is_hidden)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_at_risk(&self, node: NodeId, is_hidden: bool) -> bool {
        self.may_hide(node, is_hidden) && self.place.whole(Access::Delete, node) != Some(false)
    }

    fn may_hide(&self, node: NodeId, is_hidden: bool) -> bool {
        is_hidden || self.place.whole(Access::Read, node) != Some(true)
    }

    fn has_lost(&mut self, content: ChangedContent<'_>, is_hidden: bool) -> Result<bool, Stopped> {
        for node in content.nodes() {
            if !self.may_hide(node, is_hidden) {
                continue;
            }

            let is_implied = self.schema.node(node).is_non_presence_container();
            for instance in content.instances(node, Unchanged::Skipped) {
                self.steps.take(1)?;
                let effect = instance.effect();
                if effect == Effect::Created {
                    continue;
                }

                let outside = self.place.enter_selected(node, &instance.step(self.schema).selector);
                let is_hidden = is_hidden || self.place.hides(node);
                let is_lost = effect == Effect::Deleted
                    && !is_implied
                    && (is_hidden || !self.place.may(Access::Read, node));
                let is_found = is_lost || self.has_lost(instance.content, is_hidden)?;
                self.place.leave(outside);

                if is_found {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
