//! The deletion of data that the user may delete, but not read. RFC 8341 permits that.

use super::cursor::RuleCursor;
use super::rights::Rights;
use super::rule::Access;
use crate::base::steps::{Steps, Stopped};
use crate::yang::changes::{ChangedContent, Effect, Unchanged};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Tree, diff_within};

/// A walk through the rules. The recursion of its methods is as deep as the schema.
struct HiddenSearch<'a> {
    schema: &'a Schema,
    cursor: RuleCursor<'a>,
    steps: &'a Steps<'a>,
}

impl Rights {
    /// Returns whether data that the user may not read are missing after a change.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn deletes_hidden(
        &self,
        before_after: [&Tree; 2],
        steps: &Steps<'_>,
    ) -> Result<bool, Stopped> {
        let mut search =
            HiddenSearch { schema: &self.schema, cursor: RuleCursor::top(self), steps };
        let diff = diff_within(before_after[0], before_after[1], steps)?;

        search.has_lost(ChangedContent::from_diff(before_after, &diff), false)
    }
}

impl HiddenSearch<'_> {
    /// `is_hidden` states whether a rule hides an ancestor with everything in it.
    fn may_hide(&self, node: NodeId, is_hidden: bool) -> bool {
        is_hidden || self.cursor.uniform(Access::Read, node) != Some(true)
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

                let outside =
                    self.cursor.enter_selected(node, &instance.step(self.schema).selector);
                let is_hidden = is_hidden || self.cursor.hides(node);
                let is_lost = effect == Effect::Deleted
                    && !is_implied
                    && (is_hidden || !self.cursor.may(Access::Read, node));
                let is_found = is_lost || self.has_lost(instance.content, is_hidden)?;
                self.cursor.leave(outside);

                if is_found {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
