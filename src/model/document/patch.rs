//! Lists the changes between two configurations, one for each instance, as YANG Patch does (RFC 8072).

use crate::base::limits::LISTED_CHANGES_MAX;
use crate::base::memory::growth;
use crate::request::edit::changes::{ChangeKind, TreeChange};
use crate::request::edit::path_edit::key_of;
use crate::request::error::{ErrorTag, ErrorType, RequestError};
use crate::request::instances::{begins_module, instance_steps, part_of};
use crate::state::compare::{Compare, ComparedSide, changes_between, provenance_at};
use crate::xml::writer::push_text;
use crate::yang::build::rooted;
use crate::yang::origin::{DataOrigin, Provenance};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::print::{Printer, add_origins};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, Seed, Tree};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::sync::Arc;

/// All characters but the unreserved ones (RFC 3986, 2.3).
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The change of one instance.
pub struct PatchEdit {
    /// `create`, `replace`, `delete` or `move`.
    pub operation: &'static str,
    pub target: InstancePath,
    /// The entry after which the target is moved. Without one, it becomes the first.
    pub point: Option<InstancePath>,
    /// The instance before and after the change.
    pub values: [Option<String>; 2],
}

impl PatchEdit {
    /// Returns about how many bytes it takes, in memory or as text.
    fn bytes(&self) -> usize {
        let values: usize = self.values.iter().flatten().map(String::len).sum();
        size_of::<Self>() + size_of_val(self.target.0.as_slice()) + values
    }
}

/// Returns the edits for these changes, or `None` if there are more than `LISTED_CHANGES_MAX`.
pub fn patch_edits(schema: &Arc<Schema>, changes: Vec<TreeChange>) -> Option<Vec<PatchEdit>> {
    edits_with_origins(schema, changes, [None, None], element_as_value)
}

/// Returns the edits for these changes with their values in another format, or `None` if there are
/// more than `LISTED_CHANGES_MAX`.
pub fn printed_edits(
    schema: &Arc<Schema>,
    changes: Vec<TreeChange>,
    print: PrintInstance,
) -> Option<Vec<PatchEdit>> {
    edits_with_origins(schema, changes, [None, None], print)
}

/// Prints the only instance of a node, with its origins if there are any.
pub type PrintInstance = fn(&Arc<Schema>, NodeId, Child, Option<Provenance>) -> String;

/// Returns the edits from the source of a `<compare>` to its target, or `None` if its filter
/// matches nothing (RFC 9144, 4).
///
/// # Errors
/// There are too many differences.
pub fn compared_edits(
    schema: &Arc<Schema>,
    compare: &Compare,
    before_after: &[ComparedSide; 2],
    print: PrintInstance,
) -> Result<Option<Vec<PatchEdit>>, RequestError> {
    if compare.filter.is_some() && before_after.iter().all(|side| side.selected.root.is_empty()) {
        return Ok(None);
    }

    let origins = before_after
        .each_ref()
        .map(|side| side.provenance.as_ref().filter(|_| compare.reports_origin));
    let edits = edits_with_origins(schema, changes_between(schema, before_after)?, origins, print);
    // The reply repeats the text of the edits.
    growth::take(edits.iter().flatten().map(PatchEdit::bytes).sum())?;

    edits.map(Some).ok_or_else(|| {
        let message = format!(
            "there are more than {LISTED_CHANGES_MAX} differences: compare a part, with a filter"
        );
        RequestError::new(ErrorType::Application, ErrorTag::TooBig, message)
    })
}

/// As `patch_edits`. The values of a side that has a provenance get the attribute `origin`.
fn edits_with_origins(
    schema: &Arc<Schema>,
    changes: Vec<TreeChange>,
    [old_origins, new_origins]: [Option<&Provenance>; 2],
    print: PrintInstance,
) -> Option<Vec<PatchEdit>> {
    let mut edits = Vec::new();
    let mut add = |edit: PatchEdit| {
        growth::take(edit.bytes()).ok()?;
        (edits.len() < LISTED_CHANGES_MAX).then(|| edits.push(edit))
    };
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
        let alone = |data| rooted(schema, Seed::default(), &[], node, data);
        let both = [(old.clone().map(alone), old_origins), (new.clone().map(alone), new_origins)];
        for step in instance_steps(schema, node, new.or(old)) {
            // State comes one instance at a time, because its entries need not have keys.
            let key = key_of(schema, &step).filter(|_| schema.node(node).config);
            let target = path(step.selector);
            let values = both.each_ref().map(|(data, origins)| {
                let part = part_of(schema, data.as_ref()?.as_ref(), node, key.as_ref())?;
                let origins = origins
                    .filter(|_| schema.node(node).config)
                    .and_then(|it| origins_of(schema, it, &target));
                Some(print(schema, node, part, origins))
            });
            add(PatchEdit { operation, target, point: None, values })?;
        }
    }
    Some(edits)
}

/// Returns the provenance of a tree that has only the instance at `path`. Its root has another origin than the
/// instance, so that the printer states the origin of the instance.
fn origins_of(schema: &Schema, all: &Provenance, path: &InstancePath) -> Option<Provenance> {
    let step = path.0.last()?;
    let (nearest, is_own) = provenance_at(schema, all, &path.0);
    let origin = DataOrigin::ALL.into_iter().find(|it| *it != nearest.origin)?;
    let mut root = Provenance { origin, ..Provenance::default() };
    let key = key_of(schema, step).filter(|_| schema.node(step.node).list().is_some());
    root.add(step.node, key.as_ref(), if is_own { copy(nearest) } else { nearest.inherited() });
    Some(root)
}

fn copy(provenance: &Provenance) -> Provenance {
    let children =
        provenance.children.iter().map(|(step, inner)| (step.clone(), copy(inner))).collect();
    Provenance { children, ..*provenance }
}

/// Returns the only instance in `data` as XML. The printer omits a namespace that the parent has.
pub(crate) fn element(
    schema: &Arc<Schema>,
    node: NodeId,
    data: Child,
    origins: Option<Provenance>,
) -> String {
    printed(schema, node, data, origins, |printer| printer)
}

/// Returns the only instance in `data` as XML, for the value of an anydata node.
fn element_as_value(
    schema: &Arc<Schema>,
    node: NodeId,
    data: Child,
    origins: Option<Provenance>,
) -> String {
    printed(schema, node, data, origins, Printer::for_value)
}

fn printed(
    schema: &Arc<Schema>,
    node: NodeId,
    data: Child,
    origins: Option<Provenance>,
    adapt: fn(Printer) -> Printer,
) -> String {
    let mut tree = Tree::default();
    tree.root.set(node, data);
    let printer = match origins {
        Some(origins) => {
            add_origins(&mut tree.root, &origins);
            Printer::new(Arc::clone(schema), &tree).with_origins()
        }
        None => Printer::new(Arc::clone(schema), &tree),
    };
    let mut xml = Vec::new();
    adapt(printer).fill(&mut xml, usize::MAX);
    if !begins_module(schema, node) {
        let (mut declaration, at) = (b" xmlns=\"".to_vec(), 1 + schema.node(node).name.len());
        push_text(&mut declaration, &schema.module_of(node).namespace);
        declaration.push(b'"');
        xml.splice(at..at, declaration);
    }
    String::from_utf8_lossy(&xml).into_owned()
}

/// Returns a path as the identifier of a data resource (RFC 8040, 3.5.3).
pub fn resource_path(schema: &Schema, path: &InstancePath) -> String {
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
