//! The list `edit` of `netconf-config-change` (RFC 6470).
//!
//! A target is the topmost node that was created, deleted or changed. A container without `presence` is
//! never one: whether it is stored depends on other data, which can differ between members.

use crate::base::limits::{EVENT_BYTES_MAX, EVENT_EDITS_MAX};
use crate::yang::changes::{ChangedContent, Effect, Unchanged};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::path_text;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Text, Tree, diff};
use serde::Serialize;

/// An entry of the list `edit`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct EditRecord {
    target: Option<String>,
    operation: &'static str,
}

/// Returns the edits that turn `before` into `after`, or `None` if they are too many or too long.
pub(super) fn edits(schema: &Schema, before: &Tree, after: &Tree) -> Option<Vec<EditRecord>> {
    let mut walk = EditWalk { schema, path: InstancePath::default(), edits: Vec::new(), bytes: 0 };
    walk.children(ChangedContent::of([before, after], &diff(before, after)))?;
    Some(walk.edits)
}

/// The recursion of its methods is as deep as the schema. They return `None` to give up.
struct EditWalk<'a> {
    schema: &'a Schema,
    path: InstancePath,
    edits: Vec<EditRecord>,
    bytes: usize,
}

impl EditWalk<'_> {
    /// Adds the edits of the instances of each child, and then those inside them.
    fn children(&mut self, content: ChangedContent<'_>) -> Option<()> {
        for node in content.nodes() {
            let is_implied = self.schema.node(node).is_non_presence_container();
            let instances = || content.instances(node, Unchanged::Skipped);
            for instance in instances().filter(|_| !is_implied) {
                let operation = match instance.effect() {
                    Effect::Created => "create",
                    Effect::Deleted => "delete",
                    Effect::Modified => "replace",
                    Effect::Moved => "merge",
                    Effect::Kept => continue,
                };
                self.add(node, instance.step(self.schema).selector, operation)?;
            }
            for instance in instances().filter(|it| is_implied || it.content.diff.is_some()) {
                self.path.0.push(instance.step(self.schema));
                self.children(instance.content)?;
                self.path.0.pop();
            }
        }
        Some(())
    }

    /// Adds an edit. An instance-identifier cannot express a key with both kinds of quotes, so an edit in
    /// such an entry counts as a `merge` of the node above it.
    fn add(&mut self, node: NodeId, selector: Selector, operation: &'static str) -> Option<()> {
        let has_both_quotes = |value: &Text| value.contains('\'') && value.contains('"');
        let mut path = self.path.child(node, selector);
        let odd = path.0.iter().position(|step| match &step.selector {
            Selector::Keys(values) => values.iter().any(has_both_quotes),
            Selector::Value(value) => has_both_quotes(value),
            Selector::None | Selector::Position(_) => false,
        });
        path.0.truncate(odd.unwrap_or(usize::MAX));
        let target = Some(path_text::print(self.schema, &path)).filter(|text| !text.is_empty());
        self.bytes += target.as_ref().map_or(0, String::len);
        self.edits.push(EditRecord { target, operation: odd.map_or(operation, |_| "merge") });
        // JSON can take two bytes for a character.
        (self.edits.len() <= EVENT_EDITS_MAX && self.bytes <= EVENT_BYTES_MAX / 2).then_some(())
    }
}
