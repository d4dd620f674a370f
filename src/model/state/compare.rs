//! The operation `<compare>` (RFC 9144).

use super::read::{DataSource, Read};
use crate::base::limits::LISTED_CHANGES_MAX;
use crate::datastore::apply::choices::exclude_each_other;
use crate::request::edit::changes::{ChangeKind, TreeChange, changes};
use crate::request::edit::path_edit::key_of;
use crate::request::error::RequestError;
use crate::request::filter::Filter;
use crate::request::instances::{DataInstance, Instances, content_at, part_of, step_of};
use crate::yang::build::{add_entry, add_value};
use crate::yang::origin::{DataOrigin, NodeStatus, Provenance};
use crate::yang::path::{InstancePath, InstanceStep};
use crate::yang::schema::Schema;
use crate::yang::tree::{Child, Seed, Tree};
use crate::yang::xpath::{Narrowing, RetrievalMode};

/// The module of the operation.
pub const MODULE: &str = "ietf-nmda-compare";

/// The input of `<compare>`.
#[derive(Debug, Clone, PartialEq)]
pub struct Compare {
    /// The source and the target.
    pub datastores: [DataSource; 2],
    /// True if state is compared with a datastore that has none.
    pub is_for_all: bool,
    pub reports_origin: bool,
    pub filter: Option<Filter>,
}

impl Compare {
    /// Returns the reads whose results are compared.
    pub fn reads(&self) -> [Read; 2] {
        let operational =
            self.datastores.iter().filter(|it| matches!(it, DataSource::Operational(_))).count();
        let narrowing = Narrowing {
            config: (operational == 1 && !self.is_for_all).then_some(true),
            ..Narrowing::default()
        };
        self.datastores.map(|source| {
            // Operational has the defaults in use. They are no difference from a configuration that lacks them.
            let mode = if matches!(source, DataSource::Operational(_)) {
                RetrievalMode::Trim
            } else {
                RetrievalMode::Explicit
            };
            Read::GetData { source, filter: self.filter.clone(), mode, narrowing }
        })
    }
}

/// The readable data of the source or of the target.
#[derive(Default)]
pub struct ComparedSide {
    /// The result of the read.
    pub selected: Tree,
    /// The whole configuration. For operational, it is that of running.
    pub configured: Tree,
    /// Only operational has it.
    pub provenance: Option<Provenance>,
}

impl ComparedSide {
    /// Returns the data at `path`, if the datastore has them although the read has left them out.
    fn omitted(&self, schema: &Schema, path: &InstancePath) -> Option<Child> {
        let (step, parent) = path.0.split_last()?;
        let find = |tree: &Tree, key| {
            part_of(schema, content_at(schema, tree.root.as_ref(), parent)?, step.node, key)
        };
        let key = key_of(schema, step);
        let configured = find(&self.configured, key.as_ref());
        let Some(provenance) = &self.provenance else { return configured };
        let (own, _) = provenance_at(schema, provenance, &path.0);
        if own.status == NodeStatus::NotApplied || is_displaced(schema, provenance, &path.0) {
            return None;
        }
        let node = schema.node(step.node);
        let is_intended = own.origin == DataOrigin::Intended;
        match configured {
            Some(Child::Container(_) | Child::List(_)) => configured,
            Some(_) if is_intended && find(&self.selected, None).is_none() => configured,
            _ if key.is_none() => {
                node.defaults().first().map(|value| Child::Leaf((&**value).into()))
            }
            _ => None,
        }
    }
}

/// Returns the provenance of the node at `path`, and `true`. If the node inherits it, returns that of its ancestor.
pub fn provenance_at<'a>(
    schema: &Schema,
    mut provenance: &'a Provenance,
    path: &[InstanceStep],
) -> (&'a Provenance, bool) {
    for step in path {
        let key = key_of(schema, step).filter(|_| schema.node(step.node).list().is_some());
        let Some(inner) = provenance.children.get(&(step.node, key)) else {
            return (provenance, false);
        };
        provenance = inner;
    }
    (provenance, true)
}

/// Returns whether the device uses another case of a choice than the one that `path` leads through.
fn is_displaced(schema: &Schema, root: &Provenance, path: &[InstanceStep]) -> bool {
    let Some((step, above)) = path.split_last() else { return false };
    let cases = &schema.node(step.node).cases;
    let (parent, is_own) = provenance_at(schema, root, above);
    let has_rival = is_own
        && !cases.is_empty()
        && parent
            .children
            .keys()
            .any(|(other, _)| exclude_each_other(cases, &schema.node(*other).cases));
    has_rival || is_displaced(schema, root, above)
}

/// Returns the changes that turn the source into the target. The list is incomplete if it is longer than
/// `LISTED_CHANGES_MAX`.
pub(crate) fn changes_between(
    schema: &Schema,
    sides: &[ComparedSide; 2],
) -> Result<Vec<TreeChange>, RequestError> {
    let [source, target] = sides;
    let mut found = Vec::new();
    for change in changes(schema, &source.selected, &target.selected)? {
        let (data, missing_side, kind): (_, _, OrderedKind) = match &change.kind {
            ChangeKind::Data { old: Some(data), new: None } => {
                (data, target, |old, new| ChangeKind::Data { old, new })
            }
            ChangeKind::Data { old: None, new: Some(data) } => {
                (data, source, |new, old| ChangeKind::Data { old, new })
            }
            ChangeKind::Moved { entry, .. } => {
                let path = change.parent.child(change.node, entry.clone());
                let has = |tree: &Tree| content_at(schema, tree.root.as_ref(), &path.0).is_some();
                // An entry that only seems to be new needs no place.
                if has(&source.selected)
                    || !matches!(source.omitted(schema, &path), Some(Child::List(_)))
                {
                    found.push(change);
                }
                continue;
            }
            ChangeKind::Data { .. } => {
                found.push(change);
                continue;
            }
        };
        let instances = Instances::from_children(std::iter::once((change.node, data.as_ref())));
        OneSided { schema, missing_side, kind, found: &mut found }.add(&change.parent, instances);
    }
    Ok(found)
}

/// Makes a change of the data that were read on one side, and those of the other side.
type OrderedKind = fn(Option<Child>, Option<Child>) -> ChangeKind;

/// Compares instances that only one read has returned. The other datastore can still have them: a filter leaves
/// out an entry in which it selects nothing, and operational is read without its defaults.
struct OneSided<'a> {
    schema: &'a Schema,
    missing_side: &'a ComparedSide,
    kind: OrderedKind,
    found: &'a mut Vec<TreeChange>,
}

impl OneSided<'_> {
    /// The recursion is as deep as the schema.
    fn add(&mut self, parent: &InstancePath, instances: Instances) {
        let schema = self.schema;
        for instance in instances.filter(|it| !schema.node(it.node).is_key()) {
            if self.found.len() > LISTED_CHANGES_MAX {
                return;
            }
            let node = instance.node;
            let step = step_of(schema, DataInstance { data: instance.data.clone(), ..instance });
            let path = parent.child(node, step.selector);
            let other = self.missing_side.omitted(schema, &path);
            match (&instance.data, &other) {
                (Child::Container(content), _)
                    if other.is_some() || schema.node(node).is_non_presence_container() =>
                {
                    self.add(&path, Instances::from_children(content.iter()));
                }
                (Child::Leaf(own), Some(Child::Leaf(other))) if own == other => {}
                (Child::Any(own), Some(Child::Any(other))) if own == other => {}
                (_, Some(Child::LeafList(_))) => {}
                _ => {
                    let kind = (self.kind)(alone(schema, instance), other);
                    self.found.push(TreeChange { parent: parent.clone(), node, kind });
                }
            }
        }
    }
}

/// Returns an instance as the only one of its node.
fn alone(schema: &Schema, DataInstance { node, data, is_entry }: DataInstance) -> Option<Child> {
    let mut part = None;
    match (data, is_entry) {
        (Child::Container(entry), true) => {
            add_entry(schema, Seed::default(), node, &mut part, entry).ok()?
        }
        (Child::Leaf(value), true) => {
            add_value(schema, Seed::default(), node, &mut part, value).ok()?
        }
        (whole, _) => part = Some(whole),
    }
    part
}
