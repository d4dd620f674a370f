//! The edits of POST, PUT, PATCH and DELETE (RFC 8040, 4.4 to 4.7).

use super::body::DataBody;
use super::fault::HttpFault;
use super::query::Query;
use super::uri::{is_whole_list, path_below};
use crate::base::limits::HTTP_COMMENT_BYTES_MAX;
use crate::datastore::edit::{DefaultOperation, Edit, EditNode, EditOperation, EditValue, Insert};
use crate::management::path_edit::{PathEdit, combined, key_of, removes};
use crate::management::request::{Commit, Confirmed, Transaction, TransactionKind};
use crate::yang::build::{UNSET, order};
use crate::yang::path::InstancePath;
use crate::yang::schema::{NodeKind, OrderedBy, Schema};
use std::num::NonZero;

/// An edit, and the instance that it is about.
pub(crate) struct TargetEdit {
    pub(crate) target: InstancePath,
    pub(crate) edit: Edit,
}

/// The place of an entry in a list that the user orders.
#[derive(Default)]
pub(crate) struct EntryPlace {
    pub(super) insert: Option<String>,
    pub(super) point: Option<InstancePath>,
}

impl EntryPlace {
    /// Takes `insert` and `point`.
    pub(crate) fn parse(schema: &Schema, query: &mut Query) -> Result<Self, HttpFault> {
        let point = query.text("point").map(|text| {
            path_below(schema, InstancePath::default(), &text).map_err(|it| it.with_status(400))
        });
        Ok(Self { insert: query.text("insert"), point: point.transpose()? })
    }

    fn of(self, schema: &Schema, edit: &PathEdit) -> Result<Option<Insert>, HttpFault> {
        let key = |mut point: InstancePath| {
            let step =
                point.0.pop().filter(|it| it.node == edit.target.node && point == edit.parent);
            step.and_then(|it| key_of(schema, &it))
                .ok_or_else(|| HttpFault::invalid("point must be an entry of the same list"))
        };
        Ok(Some(match (self.insert.as_deref(), self.point) {
            (None, None) => return Ok(None),
            _ if order(schema, edit.target.node) != OrderedBy::User => return Err(not_ordered()),
            (Some("first"), None) => Insert::First,
            (Some("last"), None) => Insert::Last,
            (Some("before"), Some(point)) => Insert::Before(key(point)?),
            (Some("after"), Some(point)) => Insert::After(key(point)?),
            _ => {
                return Err(HttpFault::invalid(
                    "the place is first or last, or before or after with a point",
                ));
            }
        }))
    }
}

fn not_ordered() -> HttpFault {
    HttpFault::invalid("only the entries of a list that is ordered by the user have a place")
}

impl TargetEdit {
    /// Returns the edit of a method for the resource at `path`. `Create` adds a child to it.
    pub(crate) fn of_method(
        operation: EditOperation,
        path: &InstancePath,
        body: DataBody<'_>,
        place: EntryPlace,
    ) -> Result<Self, HttpFault> {
        if body.text.is_empty() && !removes(operation) {
            return Err(HttpFault::invalid("this method needs a body"));
        }
        let schema = body.schema;
        if operation == EditOperation::Merge
            && let Some(mut edit) = PathEdit::at(path.clone(), operation, None)
            && is_whole_list(schema, &edit.target)
        {
            // Some tools send entries to their list, although that is no resource (RFC 8040, 3.5.3).
            edit.value = body.child(&edit.parent, Some(&edit.target))?.1;
            let mut edit = without_unset(combined(schema, vec![edit])?);
            require(schema, &mut edit.nodes, path.0.len() - 1);
            return Ok(Self { target: path.clone(), edit });
        }

        let mut edit = if operation == EditOperation::Create {
            check_instance(schema, path)?;
            let (target, value) = body.instance(path, None)?;
            Self::of(
                schema,
                PathEdit { parent: path.clone(), target, operation, value, insert: None },
                place,
            )?
        } else {
            Self::at(operation, path, body, place)?
        };
        if matches!(operation, EditOperation::Create | EditOperation::Merge) {
            edit.require(schema, path.0.len());
        }
        Ok(edit)
    }

    /// Returns the edit of the instance at `path` itself.
    pub(super) fn at(
        operation: EditOperation,
        path: &InstancePath,
        body: DataBody<'_>,
        place: EntryPlace,
    ) -> Result<Self, HttpFault> {
        check_instance(body.schema, path)?;
        let Some(mut edit) = PathEdit::at(path.clone(), operation, None) else {
            if place.insert.is_some() || place.point.is_some() {
                return Err(not_ordered());
            }
            let operation = if operation == EditOperation::Replace {
                DefaultOperation::Replace
            } else {
                DefaultOperation::Merge
            };
            return Ok(Self {
                target: path.clone(),
                edit: without_unset(Edit::of_data(body.schema, &body.datastore()?, operation)),
            });
        };
        if !removes(operation) {
            edit.value = body.instance(&edit.parent, Some(&edit.target))?.1;
        }
        Self::of(body.schema, edit, place)
    }

    pub(super) fn of(
        schema: &Schema,
        edit: PathEdit,
        place: EntryPlace,
    ) -> Result<Self, HttpFault> {
        let (facts, target) = (
            schema.node(edit.target.node),
            edit.parent.child(edit.target.node, edit.target.selector.clone()),
        );
        if facts.is_key() || !facts.config {
            return Err(HttpFault::invalid("keys and state cannot be edited"));
        }
        check_instance(schema, &target)?;
        Ok(Self {
            target,
            edit: without_unset(combined(
                schema,
                vec![PathEdit { insert: place.of(schema, &edit)?, ..edit }],
            )?),
        })
    }

    /// Lets the edit fail instead of creating the containers and entries on the first `levels` of its path.
    pub(super) fn require(&mut self, schema: &Schema, levels: usize) {
        require(schema, &mut self.edit.nodes, levels);
    }
}

/// Turns the values that are tagged as defaults into removals. The recursion is as deep as the schema.
fn without_unset(mut edit: Edit) -> Edit {
    fn visit(node: &mut EditNode) {
        // A visit would unpack the entry.
        if node.packed().is_some_and(|leafs| leafs.own_leafs().all(|(_, text)| text != UNSET)) {
            return;
        }

        match &mut node.value {
            EditValue::Container(children) => children.iter_mut().for_each(visit),
            EditValue::Entry(entry) => entry.children_mut().iter_mut().for_each(visit),
            EditValue::Leaf(value) if value == UNSET => {
                (node.operation, node.value) = (EditOperation::Remove, EditValue::Absent)
            }
            _ => {}
        }
    }
    edit.nodes.iter_mut().for_each(visit);
    edit
}

/// The recursion is as deep as the schema.
fn require(schema: &Schema, nodes: &mut [EditNode], levels: usize) {
    for node in nodes.iter_mut().filter(|it| levels > 0 || schema.node(it.node).is_key()) {
        match &mut node.value {
            EditValue::Container(children) => require(schema, children, levels - 1),
            EditValue::Entry(entry) => require(schema, entry.children_mut(), levels - 1),
            _ if schema.node(node.node).is_key() => {}
            _ => continue,
        }
        node.operation = EditOperation::None;
    }
}

/// Returns whether `path` names a value, except a leaf with a default. An edit cannot say that such a node must exist.
pub(crate) fn is_plain_value(schema: &Schema, path: &InstancePath) -> bool {
    let node = path
        .0
        .last()
        .filter(|step| !is_whole_list(schema, step))
        .map(|step| schema.node(step.node));
    node.is_some_and(|it| {
        !matches!(it.kind, NodeKind::Container { .. } | NodeKind::List(_))
            && (it.defaults().is_empty() || it.elements().is_some())
    })
}

pub(super) fn check_instance(schema: &Schema, path: &InstancePath) -> Result<(), HttpFault> {
    let list =
        path.0.last().filter(|it| is_whole_list(schema, it)).map(|it| &schema.node(it.node).name);
    list.map_or(Ok(()), |name| {
        Err(HttpFault::invalid(format!(
            "name one entry, as in {name}=KEY, or edit the parent of the list"
        )))
    })
}

/// Our own parameters of an edit.
pub(crate) struct CommitWishes {
    pub(crate) base: Option<u64>,
    /// The commit, if a plain one is not enough.
    pub(crate) transaction: Option<Transaction>,
    /// The id that confirms the commit.
    pub(crate) persist: Option<String>,
}

impl CommitWishes {
    /// Takes the parameters. A confirmed commit always has an id, because the next request may reach another member.
    pub(crate) fn parse(
        query: &mut Query,
        new_id: impl FnOnce() -> String,
    ) -> Result<Self, HttpFault> {
        let timeout_s = query.number("confirmed")?.map(NonZero::<u32>::get);
        let mut line = |name| {
            let is_line = |text: &str| {
                (1..=HTTP_COMMENT_BYTES_MAX).contains(&text.len())
                    && !text.contains(char::is_control)
            };
            let expected = format!("one line of at most {HTTP_COMMENT_BYTES_MAX} bytes");
            query.parsed(name, &expected, |text| is_line(text).then(|| text.to_owned()))
        };
        let (comment, persist_id) = (line("comment")?, line("persist-id")?);
        let persist = timeout_s
            .map(|_| line("persist").map(|it| it.or(persist_id.clone()).unwrap_or_else(new_id)))
            .transpose()?;
        let commit = Commit {
            confirmed: timeout_s.map(|timeout_s| Confirmed { timeout_s, persist: persist.clone() }),
            persist_id,
        };
        let kind =
            if query.flag("dry-run")? { TransactionKind::Check } else { TransactionKind::Commit };
        let is_plain =
            comment.is_none() && commit == Commit::default() && kind == TransactionKind::Commit;
        let transaction = (!is_plain).then(|| Transaction {
            kind,
            comment,
            commit: Some(commit),
            ..Transaction::default()
        });
        Ok(Self { base: query.number("base")?, transaction, persist })
    }
}
