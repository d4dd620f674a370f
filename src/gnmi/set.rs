//! The request Set (3.4), with the extension for confirmed commits.

use super::gnmi_ext::commit::Action;
use super::gnmi_ext::extension::Ext;
use super::notifications::timestamp;
use super::path::{PatternStep, ResolvedPath};
use super::proto::get_request::DataType;
use super::proto::update_result::Operation;
use super::proto::{Path, TypedValue};
use super::quoted_keys::QuotedKey;
use super::set_messages::{EncodedSet, decoded_path};
use super::set_values::SetValue;
use super::status::{at_path, decoded, status_of};
use crate::base::limits::{GNMI_PATH_STEPS_MAX, PERSIST_ID_BYTES_MAX, RECEIVED_FREE_BYTES};
use crate::base::steps::Steps;
use crate::base::time::EventTime;
use crate::datastore::edit::{DefaultOperation, Edit, EditOperation};
use crate::management::path_edit::{PathEdit, creation};
use crate::management::request::{Commit, Confirmed};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, ChildRef, Container, Tree};
use bytes::Bytes;
use std::sync::Arc;
use tonic::{Code, Status};

/// The time for a confirmation, unless the client states one.
const ROLLBACK_S: u32 = 600;
/// The steps that each operation adds to those of the request.
const STEPS_PER_OPERATION: u64 = 256;
/// The operations that are parsed at a time.
const BATCH_OPERATIONS: usize = 256;

/// A Set whose operations are parsed in batches, so that its steps are never all in memory.
pub(crate) struct SetPlan {
    request: EncodedSet,
    prefix: Option<Path>,
    /// The targets of the long values, so that rights can be checked before these are parsed.
    pub(crate) long_targets: Vec<InstancePath>,
    pub(crate) commit: Commit,
    /// True if it cancels the confirmed commit with the `persist_id` of `commit`.
    pub(crate) cancels: bool,
}

/// The changes for some operations of a Set.
pub(crate) struct SetBatch {
    pub(crate) steps: Vec<SetStep>,
    /// The keys to check before the steps.
    pub(crate) quoted_keys: Vec<QuotedKey>,
    pub(crate) next: Option<BatchStart>,
}

/// The beginning of a batch. The default is that of the first one.
#[derive(Clone, Copy, Default)]
pub(crate) struct BatchStart {
    operation: usize,
    used_steps: u64,
}

/// A change of the candidate of a Set.
pub(crate) enum SetStep {
    Edit(PathEdit),
    /// It is no error if the parent of this removal is missing.
    Removal(PathEdit),
    RemovalOfMatches(Arc<ResolvedPath>),
    Everything(Edit),
}

impl SetPlan {
    /// Parses the outer structure of a request.
    pub(crate) fn parse(schema: &Schema, bytes: Bytes) -> Result<Self, Status> {
        let mut request = EncodedSet::parse(bytes)?;
        let extension = std::mem::take(&mut request.extension);
        let prefix = request.prefix.as_deref().map(decoded_path).transpose()?;
        let mut plan = Self {
            request,
            prefix,
            long_targets: Vec::new(),
            commit: Commit::default(),
            cancels: false,
        };

        let steps = Steps::only(plan.steps_max());
        for (_, path, value) in plan.request.operations() {
            if value.len() > RECEIVED_FREE_BYTES {
                let target = plan.resolved(schema, path, &steps)?.only_instance();
                plan.long_targets.extend(target);
            }
        }

        match Vec::from_iter(extension.into_iter().filter_map(|it| it.ext)).as_slice() {
            [] => {}
            [Ext::Commit(it)] => plan.set_commit(&it.id, it.action)?,
            _ => return Err(Status::unimplemented("the only extension of Set is one commit")),
        }
        Ok(plan)
    }

    /// Parses the next operations.
    pub(crate) fn batch(&self, schema: &Schema, start: BatchStart) -> Result<SetBatch, Status> {
        let steps = Steps::only(self.steps_max() - start.used_steps);
        let mut batch = SetBatch { steps: Vec::new(), quoted_keys: Vec::new(), next: None };
        for (operation, path, value) in
            self.request.operations().skip(start.operation).take(BATCH_OPERATIONS)
        {
            let path = self.resolved(schema, path, &steps)?;
            batch.quoted_keys.extend(path.quoted_keys(schema, DataType::Config));

            let text = path.text.clone();
            batch.add(schema, operation, path, decoded(value)?).map_err(|status| {
                if status.message().starts_with('/') {
                    status
                } else {
                    Status::new(status.code(), at_path(&text, status.message()))
                }
            })?;
        }

        let operation = start.operation + BATCH_OPERATIONS;
        if operation < self.request.len() {
            batch.next =
                Some(BatchStart { operation, used_steps: self.steps_max() - steps.left() });
        }
        Ok(batch)
    }

    fn steps_max(&self) -> u64 {
        GNMI_PATH_STEPS_MAX
            + STEPS_PER_OPERATION * u64::try_from(self.request.len()).unwrap_or_default()
    }

    fn resolved(
        &self,
        schema: &Schema,
        path: &[u8],
        steps: &Steps<'_>,
    ) -> Result<ResolvedPath, Status> {
        let path = decoded_path(path)?;
        ResolvedPath::new(schema, self.prefix.as_ref(), Some(&path), steps).map_err(|status| {
            match status.code() {
                Code::Unimplemented => Status::not_found(status.message()),
                _ => status,
            }
        })
    }

    /// Returns the response after the commit.
    pub(crate) fn response(&self, time: EventTime) -> Vec<u8> {
        self.request.response(timestamp(time))
    }

    fn set_commit(&mut self, id: &str, action: Option<Action>) -> Result<(), Status> {
        let (Some(action), 1..=PERSIST_ID_BYTES_MAX, false) =
            (action, id.len(), id.contains(char::is_control))
        else {
            return Err(Status::invalid_argument(format!(
                "the extension commit needs an action, and an id of 1 to {PERSIST_ID_BYTES_MAX} bytes"
            )));
        };
        let seconds = |it: prost_types::Duration| {
            u32::try_from(it.seconds.saturating_add((it.nanos > 0).into())).ok()
        };
        let timeout_s = match action {
            Action::Commit(it) => Some(
                seconds(it.rollback_duration.unwrap_or_default())
                    .map(|it| if it == 0 { ROLLBACK_S } else { it }),
            ),
            _ if self.request.len() > 0 => {
                return Err(Status::invalid_argument(
                    "only the action commit can come with changes",
                ));
            }
            Action::SetRollbackDuration(it) => {
                Some(it.rollback_duration.and_then(seconds).filter(|it| *it > 0))
            }
            Action::Confirm(_) | Action::Cancel(_) => None,
        };
        let timeout_s = timeout_s
            .map(|it| {
                it.ok_or_else(|| Status::invalid_argument("rollback_duration must be positive"))
            })
            .transpose()?;
        self.cancels = matches!(action, Action::Cancel(_));
        self.commit = Commit {
            confirmed: timeout_s
                .map(|timeout_s| Confirmed { timeout_s, persist: Some(id.to_owned()) }),
            persist_id: (!matches!(action, Action::Commit(_))).then(|| id.to_owned()),
        };
        Ok(())
    }
}

impl SetBatch {
    fn add(
        &mut self,
        schema: &Schema,
        operation: Operation,
        path: ResolvedPath,
        value: TypedValue,
    ) -> Result<(), Status> {
        let Some(target) = path.only_instance() else {
            self.steps.push(SetStep::RemovalOfMatches(path.into()));
            return (operation == Operation::Delete).then_some(()).ok_or_else(|| {
                Status::invalid_argument("only a delete can have wildcards, or lack keys")
            });
        };
        let value =
            (operation != Operation::Delete).then(|| SetValue::new(schema, value)).transpose()?;
        let Some(mut edit) = PathEdit::at(target.clone(), EditOperation::Merge, None) else {
            let root = value
                .as_ref()
                .map(|it| it.root())
                .transpose()
                .map_err(|it| status_of(schema, &[it.into()]))?;
            if let Some(value) = value.filter(|_| operation == Operation::Update) {
                self.push_removals(schema, value.emptied(&target));
            }
            self.add_root(schema, operation, path.tops, &root.unwrap_or_default());
            return Ok(());
        };
        let node = schema.node(edit.target.node);
        if !node.config {
            return Err(Status::invalid_argument("state cannot be changed"));
        }
        // A leaf-list is one value.
        let replaces = operation == Operation::Replace
            || node.type_id().is_some() && node.elements().is_some();
        if value.is_none()
            || replaces && node.list().is_some() && edit.target.selector == Selector::None
        {
            self.steps.extend(removal(schema, target).map(SetStep::Removal));
        } else if replaces {
            edit.operation = EditOperation::Replace;
        }
        let Some(value) = value else { return Ok(()) };
        edit.value = value
            .data(&edit.target)
            .map_err(|it| status_of(schema, &[it.below(&edit.parent).into()]))?;
        if !replaces {
            self.push_removals(schema, value.emptied(&edit.parent));
        }
        if node.is_key() {
            let is_same =
                edit.parent.0.last().is_some_and(|entry| match (&entry.selector, &edit.value) {
                    (Selector::Keys(keys), Some(Child::Leaf(value))) => schema
                        .keys(entry.node)
                        .iter()
                        .zip(keys)
                        .any(|it| it == (&edit.target.node, value)),
                    _ => false,
                });
            edit = creation(schema, edit.parent, EditOperation::Merge)
                .filter(|_| is_same)
                .ok_or_else(|| Status::invalid_argument("a key cannot be changed"))?;
        }
        self.push_edit(schema, edit);
        Ok(())
    }

    fn push_removals(&mut self, schema: &Schema, paths: Vec<InstancePath>) {
        let removals = paths.into_iter().filter_map(|path| removal(schema, path));
        self.steps.extend(removals.map(SetStep::Removal));
    }

    /// Adds an edit. Each leaf-list in its value is one value, which a merge replaces too.
    fn push_edit(&mut self, schema: &Schema, edit: PathEdit) {
        if let (EditOperation::Merge, Some(value)) = (edit.operation, &edit.value) {
            let mut found = Vec::new();
            find_leaf_lists(schema, &edit.parent, (edit.target.node, value.as_ref()), &mut found);
            self.steps.extend(found.into_iter().map(SetStep::Removal));
        }
        self.steps.push(SetStep::Edit(edit));
    }

    fn add_root(
        &mut self,
        schema: &Schema,
        operation: Operation,
        tops: Option<Vec<NodeId>>,
        root: &Container,
    ) {
        let top = |node| InstancePath::default().child(node, Selector::None);
        match (operation, tops) {
            (Operation::Update, _) => {}
            (_, None) => {
                return self.steps.push(SetStep::Everything(Edit::of_data(
                    schema,
                    root,
                    DefaultOperation::Replace,
                )));
            }
            (_, Some(tops)) => self.steps.extend(
                tops.into_iter().filter_map(|it| removal(schema, top(it))).map(SetStep::Removal),
            ),
        }
        let edits = root.iter().filter_map(|(node, data)| {
            PathEdit::at(top(node), EditOperation::Merge, Some(data.to_owned()))
        });
        edits.for_each(|it| self.push_edit(schema, it));
    }
}

/// Returns the edit that removes an instance, or all entries of a list. There is none for state.
fn removal(schema: &Schema, path: InstancePath) -> Option<PathEdit> {
    let step = path.0.last().filter(|it| schema.node(it.node).config)?;
    let is_whole_list = schema.node(step.node).list().is_some() && step.selector == Selector::None;
    PathEdit::at(
        path,
        if is_whole_list { EditOperation::Delete } else { EditOperation::Remove },
        None,
    )
}

/// Adds the removals of the leaf-lists in a value. The recursion is as deep as the schema.
fn find_leaf_lists(
    schema: &Schema,
    parent: &InstancePath,
    (node, value): (NodeId, ChildRef<'_>),
    found: &mut Vec<PathEdit>,
) {
    let mut enter = |selector, content: &Container| {
        let path = parent.child(node, selector);
        content.iter().for_each(|child| find_leaf_lists(schema, &path, child, found));
    };
    match value {
        ChildRef::Container(inner) => enter(Selector::None, inner),
        ChildRef::List(list) => list
            .iter()
            .filter(|(_, entry)| entry.leafs_alone().is_none())
            .for_each(|(_, entry)| enter(schema.selector_of(node, entry), entry)),
        ChildRef::LeafList(_) => found.extend(removal(schema, parent.child(node, Selector::None))),
        ChildRef::Leaf(_) | ChildRef::Any(_) => {}
    }
}

impl ResolvedPath {
    /// Returns the path unless it has wildcards. Its last step may be a whole list.
    fn only_instance(&self) -> Option<InstancePath> {
        let [only] = self.patterns.as_slice() else { return None };
        let has_keys = only.iter().rev().skip(1).all(|it| it.keys.iter().all(Option::is_some));
        only.iter()
            .map(PatternStep::instance)
            .collect::<Option<_>>()
            .filter(|_| has_keys)
            .map(InstancePath)
    }

    /// Returns the edits that remove all that matches in `tree`, except keys.
    pub(crate) fn removals(&self, schema: &Schema, tree: &Tree) -> Vec<PathEdit> {
        let mut found = Vec::new();
        self.patterns
            .iter()
            .for_each(|it| find(schema, &tree.root, InstancePath::default(), it, &mut found));
        found
    }
}

/// The recursion is as deep as the schema.
fn find(
    schema: &Schema,
    data: &Container,
    path: InstancePath,
    pattern: &[PatternStep],
    found: &mut Vec<PathEdit>,
) {
    let Some((step @ PatternStep { node, .. }, rest)) = pattern.split_first() else {
        return found.extend(removal(schema, path));
    };
    match data.get(*node).filter(|_| !schema.node(*node).is_key()) {
        None => {}
        Some(ChildRef::Container(inner)) => {
            find(schema, inner, path.child(*node, Selector::None), rest, found)
        }
        Some(ChildRef::List(list)) => {
            for (_, entry) in list.iter().filter(|(_, entry)| step.matches(schema, entry)) {
                find(
                    schema,
                    entry,
                    path.child(*node, schema.selector_of(*node, entry)),
                    rest,
                    found,
                );
            }
        }
        Some(_) => found.extend(removal(schema, path.child(*node, Selector::None))),
    }
}
