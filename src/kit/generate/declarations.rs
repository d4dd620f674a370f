//! Finds the places and records that the code has. Each recursion is as deep as the schema.

use crate::app_protocol::coverage::has_settings;
use crate::app_protocol::generated_types::keys_around;
use crate::app_protocol::offers::is_of_device;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::yang::schema::{NodeId, NodeKind, Schema};
use std::collections::BTreeSet;

/// All that gets code, still without names. The vectors are in the order of the output.
#[derive(Default)]
pub(super) struct Declarations {
    /// The nodes that the user has chosen.
    pub(super) chosen: BTreeSet<NodeId>,
    /// These nodes, and the containers, lists, actions and notifications in them.
    pub(super) inner: BTreeSet<NodeId>,
    /// The places, each with the part that is its content.
    pub(super) places: Vec<(NodeId, Part)>,
    /// Invariant: each one comes after those that it contains.
    pub(super) records: Vec<RecordId>,
    /// The fields of the records that are not records. A node can occur several times.
    pub(super) leafs: Vec<NodeId>,
    known_records: BTreeSet<RecordId>,
}

/// The part of the children that a record has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Configuration,
    State,
    /// The state together with the configuration in use (RFC 8342, 5.3).
    Learned,
    Input,
    /// The output of an operation, or the content of a notification.
    Output,
}

/// The meaning of a record.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RecordId {
    Node(NodeId, Part),
    /// The keys of a list and of those around it, with their names in JSON.
    Keys(NodeId, Vec<(String, NodeId)>),
}

impl Declarations {
    /// Finds the declarations for these paths, or for the whole device.
    ///
    /// # Errors
    /// A path names no node for which an application can register.
    pub(super) fn find(schema: &Schema, paths: &[String]) -> Result<Self, String> {
        let chosen = chosen_nodes(schema, paths)?;
        let mut inner = BTreeSet::new();
        chosen.iter().for_each(|id| add_inner_nodes(schema, *id, &mut inner));

        let is_container = |id| matches!(schema.node(id).kind, NodeKind::Container { .. });
        let is_place =
            |id: &NodeId| can_be_place(schema, *id) && (chosen.contains(id) || !is_container(*id));
        let places = Vec::from_iter(inner.iter().copied().filter(is_place));

        let mut found = Self { chosen, inner, ..Self::default() };
        places.iter().for_each(|id| found.add_places(schema, *id));
        for id in places {
            let node = schema.node(id);
            let is_data = is_container(id) || node.list().is_some();
            if is_data && node.config && schema.has_state(id) {
                found.add_place(schema, id, Part::Learned);
            }
        }
        Ok(found)
    }

    fn add_places(&mut self, schema: &Schema, id: NodeId) {
        match schema.node(id).kind {
            NodeKind::Rpc { .. } | NodeKind::Action { .. } => {
                self.add_record(schema, RecordId::Node(id, Part::Output));
                self.add_place(schema, id, Part::Input);
            }
            NodeKind::Notification => self.add_place(schema, id, Part::Output),
            _ => {
                if has_settings(schema, id) {
                    self.add_place(schema, id, Part::Configuration);
                }
                if schema.has_state(id) {
                    self.add_place(schema, id, Part::State);
                }
            }
        }
    }

    fn add_place(&mut self, schema: &Schema, id: NodeId, part: Part) {
        self.add_record(schema, RecordId::for_node(schema, id, part));
        if let Some(keys) = RecordId::for_keys_around(schema, id) {
            self.add_record(schema, keys);
        }
        self.places.push((id, part));
    }

    fn add_record(&mut self, schema: &Schema, record: RecordId) {
        if !self.known_records.insert(record.clone()) {
            return;
        }
        for (_, child) in record.members(schema) {
            if is_inner(schema, child) {
                self.add_record(schema, RecordId::for_node(schema, child, record.part()));
            } else {
                self.leafs.push(child);
            }
        }
        self.records.push(record);
    }
}

impl RecordId {
    /// Returns the record with a part of a node.
    pub(super) fn for_node(schema: &Schema, id: NodeId, part: Part) -> Self {
        let is_state = part == Part::Learned && !schema.node(id).config;
        Self::Node(id, if is_state { Part::State } else { part })
    }

    /// Returns the record with the keys of the lists around a node, if there are such lists.
    pub(super) fn for_keys_around(schema: &Schema, id: NodeId) -> Option<Self> {
        let keys = keys_around(schema, id);
        let list = schema.node(keys.last()?.1).parent?;
        Some(Self::Keys(list, keys))
    }

    /// Returns the part that it has of its children. Keys are like input.
    pub(super) fn part(&self) -> Part {
        match self {
            Self::Node(_, part) => *part,
            Self::Keys(..) => Part::Input,
        }
    }

    /// Returns the nodes of its fields, with their names in JSON.
    pub(super) fn members(&self, schema: &Schema) -> Vec<(String, NodeId)> {
        let (id, part) = match self {
            Self::Node(id, part) => (*id, *part),
            Self::Keys(_, keys) => return keys.clone(),
        };
        let children = match (&schema.node(id).kind, part) {
            (NodeKind::Rpc { output } | NodeKind::Action { output }, Part::Output) => output,
            _ => schema.children(Some(id)),
        };
        let belongs = |child: &&NodeId| match part {
            Part::Configuration => has_settings(schema, **child),
            Part::State => schema.has_state(**child) || schema.node(**child).is_key(),
            Part::Learned | Part::Input | Part::Output => true,
        };
        children.iter().filter(belongs).map(|child| (schema.member_name(*child), *child)).collect()
    }
}

fn chosen_nodes(schema: &Schema, paths: &[String]) -> Result<BTreeSet<NodeId>, String> {
    let mut chosen = BTreeSet::new();
    for path in paths {
        let error = match KeyedPath::parse(schema, path)? {
            None => "is not in the models: a path looks like /module:container/list",
            Some(found) if !found.keys.0.is_empty() => "must be a path without keys",
            Some(found) if !can_be_place(schema, found.node) => {
                "is no container, list, rpc, action or notification of the device"
            }
            Some(found) => {
                chosen.insert(found.node);
                continue;
            }
        };
        return Err(format!("{path} {error}"));
    }

    if paths.is_empty() {
        let all = schema.top.iter().copied().chain(schema.operations(None));
        chosen.extend(all.filter(|id| can_be_place(schema, *id)));
    }
    if chosen.is_empty() {
        return Err("the models have no container, list, rpc or notification".to_owned());
    }
    Ok(chosen)
}

/// Returns whether a node has a record, and not a value.
pub(super) fn is_inner(schema: &Schema, id: NodeId) -> bool {
    let node = schema.node(id);
    node.type_id().is_none()
        && !matches!(node.kind, NodeKind::Anydata { .. } | NodeKind::Anyxml { .. })
}

fn can_be_place(schema: &Schema, id: NodeId) -> bool {
    let has_a_path = |above: NodeId| {
        matches!(schema.node(above).kind, NodeKind::Container { .. })
            || !schema.keys(above).is_empty()
    };
    is_inner(schema, id) && is_of_device(schema, id) && schema.ancestors(id).all(has_a_path)
}

fn add_inner_nodes(schema: &Schema, id: NodeId, found: &mut BTreeSet<NodeId>) {
    if is_inner(schema, id) && found.insert(id) {
        for child in
            [schema.children(Some(id)), schema.output(id), &schema.operations(Some(id))].concat()
        {
            add_inner_nodes(schema, child, found);
        }
    }
}
