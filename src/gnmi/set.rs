//! The request Set (3.4), with the extension for confirmed commits.

use super::gnmi_ext::commit::Action;
use super::gnmi_ext::extension::Ext;
use super::notifications::timestamp;
use super::path::{PatternStep, ResolvedPath};
use super::proto::update_result::Operation;
use super::proto::{SetRequest, SetResponse, TypedValue, UpdateResult};
use super::set_values::SetValue;
use super::status::{at_path, decoded, status_of};
use crate::base::limits::{GNMI_PATH_STEPS_MAX, PATCH_EDITS_MAX, PERSIST_ID_BYTES_MAX};
use crate::base::steps::Steps;
use crate::base::time::EventTime;
use crate::datastore::edit::{DefaultOperation, Edit, EditOperation};
use crate::management::path_edit::{PathEdit, creation};
use crate::management::request::{Commit, Confirmed};
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Child, ChildRef, Container, Tree};
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use std::sync::Arc;
use tonic::{Code, Status};

/// The time for a confirmation, unless the client states one.
const ROLLBACK_S: u32 = 600;
/// The steps that each operation adds to those of the request.
const STEPS_PER_OPERATION: u64 = 256;

/// A parsed Set.
pub(crate) struct SetPlan {
    pub(crate) steps: Vec<SetStep>,
    pub(crate) commit: Commit,
    /// True if it cancels the confirmed commit with the `persist_id` of `commit`.
    pub(crate) cancels: bool,
    response: SetResponse,
}

/// A change of the candidate of a Set.
#[derive(Clone)]
pub(crate) enum SetStep {
    Edit(PathEdit),
    /// It is no error if the parent of this removal is missing.
    Removal(PathEdit),
    RemovalOfMatches(Arc<ResolvedPath>),
    Everything(Edit),
}

impl SetPlan {
    /// Parses a request.
    pub(crate) fn parse(schema: &Schema, bytes: &[u8]) -> Result<Self, Status> {
        let steps = Steps::only(GNMI_PATH_STEPS_MAX + STEPS_PER_OPERATION * count_fields(bytes)?);
        let SetRequest { prefix, delete, replace, update, union_replace, extension } =
            decoded(bytes)?;
        if !union_replace.is_empty() {
            return Err(Status::unimplemented("there is no union_replace: use replace"));
        }
        let mut plan = Self {
            steps: Vec::new(),
            commit: Commit::default(),
            cancels: false,
            response: SetResponse { prefix, ..SetResponse::default() },
        };
        let all = delete.into_iter().map(|it| (Operation::Delete, Some(it), None));
        let all = all.chain(replace.into_iter().map(|it| (Operation::Replace, it.path, it.val)));
        for (operation, path, value) in
            all.chain(update.into_iter().map(|it| (Operation::Update, it.path, it.val)))
        {
            let resolved =
                ResolvedPath::new(schema, plan.response.prefix.as_ref(), path.as_ref(), &steps);
            let resolved = resolved.map_err(|it| {
                if it.code() == Code::Unimplemented { Status::not_found(it.message()) } else { it }
            })?;
            let text = resolved.text.clone();
            let named = |it: Status| {
                if it.message().starts_with('/') {
                    it
                } else {
                    Status::new(it.code(), at_path(&text, it.message()))
                }
            };
            plan.add(schema, operation, resolved, value.unwrap_or_default()).map_err(named)?;
            plan.response.response.push(UpdateResult {
                path: Some(path.unwrap_or_default()),
                op: operation.into(),
                ..UpdateResult::default()
            });
        }
        match Vec::from_iter(extension.into_iter().filter_map(|it| it.ext)).as_slice() {
            [] => {}
            [Ext::Commit(it)] => plan.set_commit(&it.id, it.action)?,
            _ => return Err(Status::unimplemented("the only extension of Set is one commit")),
        }
        Ok(plan)
    }

    /// Returns the response after the commit.
    pub(crate) fn response(self, time: EventTime) -> Vec<u8> {
        SetResponse { timestamp: timestamp(time), ..self.response }.encode_to_vec()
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
            _ if !self.response.response.is_empty() => {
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
                .map(|it| it.root())
                .transpose()
                .map_err(|it| status_of(schema, &[it.into()]))?;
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

/// Counts the operations before they are decoded, because an empty one takes a hundred times its bytes.
fn count_fields(mut bytes: &[u8]) -> Result<u64, Status> {
    let skip = || {
        decode_key(&mut bytes)
            .and_then(|(number, kind)| {
                skip_field(kind, number, &mut bytes, DecodeContext::default())
            })
            .ok()
    };
    let count = Some(std::iter::from_fn(skip).count())
        .filter(|it| *it <= PATCH_EDITS_MAX)
        .and_then(|it| it.try_into().ok());
    count.ok_or_else(|| {
        Status::resource_exhausted(format!(
            "a Set has at most {PATCH_EDITS_MAX} operations: put more into each value"
        ))
    })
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
    let Some((PatternStep { node, keys, .. }, rest)) = pattern.split_first() else {
        return found.extend(removal(schema, path));
    };
    match data.get(*node).filter(|_| !schema.node(*node).is_key()) {
        None => {}
        Some(ChildRef::Container(inner)) => {
            find(schema, inner, path.child(*node, Selector::None), rest, found)
        }
        Some(ChildRef::List(list)) => {
            let matches =
                |entry: &Container| {
                    schema.keys(*node).iter().zip(keys).all(|(key, wanted)| {
                        wanted.is_none() || entry.leaf(*key) == wanted.as_deref()
                    })
                };
            for (_, entry) in list.iter().filter(|it| matches(it.1)) {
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
