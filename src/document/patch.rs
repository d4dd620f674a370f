//! Lists the changes between two configurations, one for each instance, as YANG Patch does (RFC 8072).

use crate::base::limits::LISTED_CHANGES_MAX;
use crate::management::changes::{ChangeKind, TreeChange};
use crate::management::instances::{begins_module, instance_steps, part_of};
use crate::management::path_edit::key_of;
use crate::xml::writer::push_text;
use crate::yang::build::rooted;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::print::print_all;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Seed, Tree};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::sync::Arc;

/// All characters but the unreserved ones (RFC 3986, 2.3).
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The change of one instance.
pub(crate) struct PatchEdit {
    /// `create`, `replace`, `delete` or `move`.
    pub(crate) operation: &'static str,
    pub(crate) target: InstancePath,
    /// The entry after which the target is moved. Without one, it becomes the first.
    pub(crate) point: Option<InstancePath>,
    /// The instance before and after the change, as XML.
    pub(crate) values: [Option<String>; 2],
}

/// Returns the edits for these changes, or `None` if there are more than `LISTED_CHANGES_MAX`.
pub(crate) fn patch_edits(
    schema: &Arc<Schema>,
    changes: Vec<TreeChange>,
) -> Option<Vec<PatchEdit>> {
    let (mut edits, seed) = (Vec::new(), Seed::default());
    let mut add = |edit| (edits.len() < LISTED_CHANGES_MAX).then(|| edits.push(edit));
    for TreeChange { parent, node, kind } in changes {
        let path = |selector| parent.child(node, selector);
        let (old, new) = match kind {
            ChangeKind::Data { old, new } => (old, new),
            ChangeKind::Moved { entry, after } => {
                add(PatchEdit {
                    operation: "move",
                    target: path(entry),
                    point: after.map(path),
                    values: [None, None],
                })?;
                continue;
            }
        };
        let operation =
            new.as_ref().map_or("delete", |_| old.as_ref().map_or("create", |_| "replace"));
        let alone = |data| rooted(schema, seed, &[], node, data);
        let both = [old.clone().map(alone), new.clone().map(alone)];
        for step in instance_steps(schema, node, new.or(old)) {
            let values = both.each_ref().map(|data| {
                let root =
                    alone(part_of(schema, data.as_ref()?, node, key_of(schema, &step).as_ref())?);
                Some(element(schema, node, &Tree { root, seed }))
            });
            add(PatchEdit { operation, target: path(step.selector), point: None, values })?;
        }
    }
    Some(edits)
}

/// Returns the only instance in `tree` as XML. The printer omits a namespace that the parent has.
fn element(schema: &Arc<Schema>, node: NodeId, tree: &Tree) -> String {
    let mut xml = print_all(schema, tree);
    if !begins_module(schema, node) {
        let (mut declaration, at) = (b" xmlns=\"".to_vec(), 1 + schema.node(node).name.len());
        push_text(&mut declaration, &schema.module_of(node).namespace);
        declaration.push(b'"');
        xml.splice(at..at, declaration);
    }
    String::from_utf8_lossy(&xml).into_owned()
}

/// Returns a path as the identifier of a data resource (RFC 8040, 3.5.3).
pub(crate) fn resource_path(schema: &Schema, path: &InstancePath) -> String {
    let mut text = String::new();
    for step in &path.0 {
        text.push('/');
        if begins_module(schema, step.node) {
            text.extend([&*schema.module_of(step.node).name, ":"]);
        }
        text.push_str(&schema.node(step.node).name);
        let values = match &step.selector {
            Selector::Keys(values) => values.as_slice(),
            Selector::Value(value) => std::slice::from_ref(value),
            Selector::None | Selector::Position(_) => &[],
        };
        for (at, value) in values.iter().enumerate() {
            text.push(if at == 0 { '=' } else { ',' });
            text.extend(utf8_percent_encode(value, RESERVED));
        }
    }
    text
}
