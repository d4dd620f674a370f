//! The list `edit` of `netconf-config-change` (RFC 6470).
//!
//! A target is the topmost node that was created, deleted or changed. A container without `presence` is
//! never one: whether it is stored depends on other data, which can differ between members.

use crate::base::limits::{EVENT_BYTES_MAX, EVENT_EDITS_MAX};
use crate::yang::changes::{ChangedContent, Effect, Unchanged};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::path_text;
use crate::yang::schema::Schema;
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
    fn children(&mut self, content: ChangedContent<'_>) -> Option<()> {
        for instance in content.nodes().flat_map(|node| content.instances(node, Unchanged::Skipped))
        {
            self.path.0.push(instance.step(self.schema));
            let is_implied = self.schema.node(instance.node).is_non_presence_container();
            match if is_implied { Effect::Kept } else { instance.effect() } {
                Effect::Created => self.add("create")?,
                Effect::Deleted => self.add("delete")?,
                Effect::Modified => self.add("replace")?,
                Effect::Moved => {
                    self.add("merge").and_then(|()| self.children(instance.content))?
                }
                Effect::Kept => self.children(instance.content)?,
            }
            self.path.0.pop();
        }
        Some(())
    }

    /// Adds an edit. An instance-identifier cannot express a key with both kinds of quotes, so an edit in
    /// such an entry counts as a `merge` of the node above it.
    fn add(&mut self, operation: &'static str) -> Option<()> {
        let has_both_quotes = |value: &Text| value.contains('\'') && value.contains('"');
        let mut path = self.path.clone();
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
