//! The edits of POST, PUT, PATCH and DELETE (RFC 8040, 4.4 to 4.7).

use super::body::DataBody;
use crate::restconf::error::HttpError;
use crate::restconf::query::Query;
use crate::restconf::uri::{is_whole_list, path_below, whole_list};
use quorate_model::datastore::edit::{
    DefaultOperation, Edit, EditNode, EditOperation, EditValue, Insert,
};
use quorate_model::request::edit::path_edit::{PathEdit, combined, key_of, removes};
use quorate_model::yang::build::{UNSET, order};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::{NodeKind, OrderedBy, Schema};
use quorate_model::yang::tree::Key;

/// An edit, and the instance that it is about.
pub struct TargetEdit {
    pub target: InstancePath,
    pub edit: Edit,
}

impl TargetEdit {
    /// Returns the edit of a method for the resource at `path`. `Create` adds a child to it.
    pub fn for_method(
        operation: EditOperation,
        path: &InstancePath,
        body: DataBody<'_>,
        position: EntryPosition,
    ) -> Result<Self, HttpError> {
        if body.text.is_empty() && !removes(operation) {
            return Err(HttpError::invalid("this method needs a body"));
        }

        // Some tools send entries to their list, although that is not a resource (RFC 8040, 3.5.3).
        let schema = body.schema;
        if operation == EditOperation::Merge
            && let Some(list_edit) = PathEdit::at(path.clone(), operation, None)
            && is_whole_list(schema, &list_edit.target)
        {
            let (_, value) = body.child(&list_edit.parent, Some(&list_edit.target))?;
            let mut edit = without_unset(combined(schema, vec![PathEdit { value, ..list_edit }])?);
            require_existing(schema, &mut edit.nodes, path.0.len() - 1);
            return Ok(Self { target: path.clone(), edit });
        }

        let mut edit = if operation == EditOperation::Create {
            check_instance(schema, path)?;
            let (target, value) = body.instance(path, None)?;
            let creation =
                PathEdit { parent: path.clone(), target, operation, value, insert: None };
            Self::from_path_edit(schema, creation, position)?
        } else {
            Self::at(operation, path, body, position)?
        };

        // Unlike PUT, POST and PATCH do not create the resource in their URI.
        if matches!(operation, EditOperation::Create | EditOperation::Merge) {
            edit.require_existing(schema, path.0.len());
        }
        Ok(edit)
    }

    /// Returns the edit of the instance at `path` itself.
    pub(in crate::restconf) fn at(
        operation: EditOperation,
        path: &InstancePath,
        body: DataBody<'_>,
        position: EntryPosition,
    ) -> Result<Self, HttpError> {
        check_instance(body.schema, path)?;
        let Some(mut edit) = PathEdit::at(path.clone(), operation, None) else {
            return Self::for_datastore(operation, body, &position);
        };

        if !removes(operation) {
            let (_, value) = body.instance(&edit.parent, Some(&edit.target))?;
            edit.value = value;
        }
        Self::from_path_edit(body.schema, edit, position)
    }

    fn for_datastore(
        operation: EditOperation,
        body: DataBody<'_>,
        position: &EntryPosition,
    ) -> Result<Self, HttpError> {
        if position.is_given() {
            return Err(not_ordered());
        }

        let default_operation = match operation {
            EditOperation::Replace => DefaultOperation::Replace,
            _ => DefaultOperation::Merge,
        };
        let edit = Edit::from_data(body.schema, body.datastore()?.as_ref(), default_operation);
        Ok(Self { target: InstancePath::default(), edit: without_unset(edit) })
    }

    /// Checks that the target of `edit` can be edited, and gives it its position in a list.
    pub(in crate::restconf) fn from_path_edit(
        schema: &Schema,
        mut edit: PathEdit,
        position: EntryPosition,
    ) -> Result<Self, HttpError> {
        let node = schema.node(edit.target.node);
        if node.is_key() || !node.config {
            return Err(HttpError::invalid("keys and state cannot be edited"));
        }

        let target = edit.parent.child(edit.target.node, edit.target.selector.clone());
        check_instance(schema, &target)?;

        edit.insert = position.into_insert(schema, &edit)?;
        let edit = without_unset(combined(schema, vec![edit])?);
        Ok(Self { target, edit })
    }

    /// Lets the edit fail instead of creating the containers and entries on the first `levels` of
    /// its path.
    pub(in crate::restconf) fn require_existing(&mut self, schema: &Schema, levels: usize) {
        require_existing(schema, &mut self.edit.nodes, levels);
    }
}

/// The position of an entry in a list that the user orders (RFC 8040, 4.8.5 and 4.8.6).
#[derive(Default)]
pub struct EntryPosition {
    /// The keyword as the client wrote it. It is checked when the list is known.
    pub(in crate::restconf) insert: Option<String>,
    pub(in crate::restconf) point: Option<InstancePath>,
}

impl EntryPosition {
    /// Takes `insert` and `point`.
    pub fn parse(schema: &Schema, query: &mut Query) -> Result<Self, HttpError> {
        let point = match query.text("point") {
            Some(text) => {
                let parsed = path_below(schema, InstancePath::default(), &text);
                // The status 404 would say that the resource of the request is missing.
                Some(parsed.map_err(|error| error.with_status(400))?)
            }
            None => None,
        };
        Ok(Self { insert: query.text("insert"), point })
    }

    fn is_given(&self) -> bool {
        self.insert.is_some() || self.point.is_some()
    }

    fn into_insert(self, schema: &Schema, edit: &PathEdit) -> Result<Option<Insert>, HttpError> {
        if !self.is_given() {
            return Ok(None);
        }
        if order(schema, edit.target.node) != OrderedBy::User {
            return Err(not_ordered());
        }

        let insert = match (self.insert.as_deref(), self.point) {
            (Some("first"), None) => Insert::First,
            (Some("last"), None) => Insert::Last,
            (Some("before"), Some(point)) => Insert::Before(sibling_key(schema, edit, point)?),
            (Some("after"), Some(point)) => Insert::After(sibling_key(schema, edit, point)?),
            _ => {
                let message = "the place is first or last, or before or after with a point";
                return Err(HttpError::invalid(message));
            }
        };
        Ok(Some(insert))
    }
}

/// Returns the key of the entry at `point`, which must be in the same list as the target of `edit`.
fn sibling_key(
    schema: &Schema,
    edit: &PathEdit,
    mut point: InstancePath,
) -> Result<Key, HttpError> {
    if let Some(entry) = point.0.pop()
        && entry.node == edit.target.node
        && point == edit.parent
        && let Some(key) = key_of(schema, &entry)
    {
        return Ok(key);
    }
    Err(HttpError::invalid("point must be an entry of the same list"))
}

fn not_ordered() -> HttpError {
    HttpError::invalid("only the entries of a list that is ordered by the user have a place")
}

/// Turns the values that are tagged as defaults into removals.
fn without_unset(mut edit: Edit) -> Edit {
    remove_unset(&mut edit.nodes);
    edit
}

/// The recursion is as deep as the schema.
fn remove_unset(nodes: &mut [EditNode]) {
    for node in nodes {
        // A visit would unpack the entry, so it is skipped if there is nothing to change.
        if node.is_packed() && !node.any_value(&mut |_, text| text == UNSET) {
            continue;
        }

        match &mut node.value {
            EditValue::Container(children) => remove_unset(children),
            EditValue::Entry(entry) => remove_unset(entry.children_mut()),
            EditValue::Leaf(value) if value == UNSET => {
                node.operation = EditOperation::Remove;
                node.value = EditValue::Absent;
            }
            _ => {}
        }
    }
}

/// Gives the operation `none` to the containers and entries on the first `levels`, and to their
/// keys. That operation fails for a missing node (RFC 6241, 7.2).
///
/// The recursion is as deep as the schema.
fn require_existing(schema: &Schema, nodes: &mut [EditNode], levels: usize) {
    for node in nodes {
        let is_key = schema.node(node.node).is_key();
        if levels == 0 && !is_key {
            continue;
        }

        match &mut node.value {
            EditValue::Container(children) => require_existing(schema, children, levels - 1),
            EditValue::Entry(entry) => require_existing(schema, entry.children_mut(), levels - 1),
            _ if is_key => {}
            _ => continue,
        }
        node.operation = EditOperation::None;
    }
}

/// Returns whether `path` names a value, except a leaf with a default. An edit cannot say that such
/// a node must exist.
pub fn is_plain_value(schema: &Schema, path: &InstancePath) -> bool {
    let Some(step) = path.0.last() else { return false };
    if is_whole_list(schema, step) {
        return false;
    }

    let node = schema.node(step.node);
    match node.kind {
        NodeKind::Container { .. } | NodeKind::List(_) => false,
        NodeKind::LeafList(_) => true,
        _ => node.defaults().is_empty(),
    }
}

/// Checks that `path` names one instance, and not a whole list.
pub(in crate::restconf) fn check_instance(
    schema: &Schema,
    path: &InstancePath,
) -> Result<(), HttpError> {
    if let Some(list) = whole_list(schema, path) {
        let name = &schema.node(list).name;
        let message = format!("name one entry, as in {name}=KEY, or edit the parent of the list");
        return Err(HttpError::invalid(message));
    }
    Ok(())
}
