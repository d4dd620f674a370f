//! The list `edit` of `netconf-config-change` (RFC 6470).
//!
//! A target is the topmost node that was created, deleted or changed. A container without `presence` is
//! never one: whether it is stored depends on other data, which can differ between members.

use crate::limits::{EVENT_BYTES_MAX, EVENT_EDITS_MAX};
use quorate_model::yang::changes::{ChangedContent, Effect, Unchanged};
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{Text, Tree, decode_diff, shortened_diff};
use serde::Serialize;

/// An entry of the list `edit`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct EditRecord {
    target: Option<String>,
    operation: &'static str,
}

/// Returns the edits that turn `before` into `after`, or `None` if they are too many or too long.
/// `encoded` is their diff, if it is known.
pub(super) fn edits(
    schema: &Schema,
    [before, after]: [&Tree; 2],
    encoded: Option<&[u8]>,
) -> Option<Vec<EditRecord>> {
    let known = encoded.and_then(|bytes| decode_diff(bytes, schema, before.seed).ok());
    let diff = known.unwrap_or_else(|| shortened_diff(before, after, EVENT_EDITS_MAX));
    let mut walk = EditWalk { schema, path: InstancePath::default(), edits: Vec::new(), bytes: 0 };
    walk.children(ChangedContent::from_diff([before, after], &diff))?;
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
            let mut changed_inside = Vec::new();
            for instance in content.instances(node, Unchanged::Skipped) {
                if let Some(operation) = operation_of(instance.effect()).filter(|_| !is_implied) {
                    self.add(node, instance.step(self.schema).selector, operation)?;
                }
                if is_implied || instance.content.diff.is_some() {
                    changed_inside.push(instance);
                }
            }

            for instance in changed_inside {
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

fn operation_of(effect: Effect) -> Option<&'static str> {
    match effect {
        Effect::Created => Some("create"),
        Effect::Deleted => Some("delete"),
        Effect::Modified => Some("replace"),
        Effect::Moved => Some("merge"),
        Effect::Kept => None,
    }
}

#[cfg(test)]
mod tests {
    use super::edits;
    use quorate_model::datastore::testing::{schema, tree};
    use quorate_model::yang::tree::{diff, encode_diff};

    #[test]
    fn the_diff_of_the_log_gives_the_same_edits_as_a_comparison() {
        let trees = [
            "",
            "top=1 c{ x=1 deep{ z=1 } }",
            "c{ x=2 ll=1 ll=2 l[a]{ v=1 in{ a=1 } } l[b] p{} }",
            "c{ ll=2 l[a]{ v=2 l2[k,1] } l[c] u[a] u[b] ul=a ul=b p{ y=1 } any='<a/>' }",
            "c{ u[b] u[c] u[a]{ v=1 } ul=b ul=a bc{ b1=1 } } q{ l[a] }",
        ];
        let (schema, trees) = (schema(), trees.map(tree));
        for before_after in
            trees.iter().flat_map(|before| trees.iter().map(move |after| [before, after]))
        {
            let encoded = encode_diff(&diff(before_after[0], before_after[1]), &*schema);
            let compared = edits(&schema, before_after, None).unwrap();
            assert_eq!(compared.is_empty(), before_after[0] == before_after[1]);
            assert_eq!(edits(&schema, before_after, Some(&encoded)), Some(compared));
        }
    }
}
