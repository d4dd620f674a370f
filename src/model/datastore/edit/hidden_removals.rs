//! Separates the removals in an edit whose targets its user cannot see. They would have no effect on
//! the readable data, but must have one on the datastore.

use super::{Edit, EditNode, EditOperation};
use crate::yang::schema::Schema;
use crate::yang::tree::{ContainerRef, Tree};

/// The two parts of an edit.
#[derive(Default)]
pub struct SplitEdit {
    pub rest: Vec<EditNode>,
    /// The removals, below ancestors with the operation `none`.
    pub removals: Vec<EditNode>,
}

/// Takes the nodes with `delete` or `remove` that `visible` lacks out of an edit.
pub fn split_hidden_removals(schema: &Schema, edit: &Edit, visible: &Tree) -> SplitEdit {
    split(schema, &edit.nodes, Some(visible.root.as_ref()))
}

/// The recursion is as deep as the schema.
fn split(schema: &Schema, edits: &[EditNode], parent: Option<ContainerRef<'_>>) -> SplitEdit {
    let mut parts = SplitEdit::default();
    for edit in edits {
        let content = parent.and_then(|parent| match edit.key() {
            Some(key) => parent.list(edit.node)?.get(key),
            None => parent.container(edit.node),
        });

        if matches!(edit.operation, EditOperation::Delete | EditOperation::Remove) {
            let is_visible =
                content.is_some() || parent.is_some_and(|parent| has_value(parent, edit));
            if is_visible { &mut parts.rest } else { &mut parts.removals }.push(edit.clone());
            continue;
        }

        // A packed entry has the same operation in all of its nodes.
        let children = if edit.is_packed() { &[] } else { edit.children() };
        let inner = split(schema, children, content);
        if inner.removals.is_empty() {
            parts.rest.push(edit.clone());
            continue;
        }

        let keys = inner.rest.iter().filter(|child| schema.node(child.node).is_key());
        let keys = keys.map(|key| EditNode { operation: EditOperation::None, ..key.clone() });
        let ancestor = with_children(edit, keys.chain(inner.removals).collect());
        parts.removals.push(EditNode { operation: EditOperation::None, ..ancestor });
        parts.rest.push(with_children(edit, inner.rest));
    }
    parts
}

fn has_value(parent: ContainerRef<'_>, edit: &EditNode) -> bool {
    match edit.key() {
        Some(key) => parent.leaf_list(edit.node).is_some_and(|values| values.get(key).is_some()),
        None => parent.get(edit.node).is_some(),
    }
}

fn with_children(edit: &EditNode, children: Vec<EditNode>) -> EditNode {
    let mut changed = edit.clone();
    if let Some(own) = changed.children_mut() {
        *own = children.into();
    }
    changed
}
