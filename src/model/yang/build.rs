//! Builds nodes of a data tree from parsed data, and checks what no encoding can guarantee: names,
//! keys, duplicates and the cases of choices (RFC 7950, 8.3.1).

use super::error::{DataError, DataErrorKind};
use super::path::{InstancePath, InstanceStep, Selector};
use super::schema::{CaseOf, ModuleId, NodeId, NodeKind, OrderedBy, Schema};
use super::tree::container::ContainerBuilder;
use super::tree::key::KeyBuilder;
use super::tree::{Child, Container, ContainerRef, Entries, Key, Seed, Text};
use crate::base::limits::{MEMORY_OF_NODE, PACKED_BYTES_MAX};
use crate::base::memory::growth;

/// The nodes that parsed data may contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParsedContent {
    /// Nodes with `config true`.
    Configuration,
    /// All data nodes, as in the operational datastore.
    State,
    /// The input of an operation.
    Input,
    /// The output of an operation.
    Output,
}

/// The children of one node while they are parsed.
#[derive(Debug, Default)]
pub struct ParsedSiblings {
    children: ContainerBuilder,
    cases: Vec<CaseOf>,
}

impl ParsedSiblings {
    /// Adds a child, unless it exists already or a sibling belongs to another case of a choice.
    pub fn put(&mut self, schema: &Schema, id: NodeId, child: Child) -> Result<(), DataError> {
        let node = schema.node(id);
        let excludes = |a: &CaseOf| self.cases.iter().any(|b| a.choice == b.choice && a != b);
        let reason = if node.cases.iter().any(excludes) {
            "and one of its siblings belong to different cases of a choice"
        } else if self.children.put(id, child) {
            self.cases.extend(&node.cases);
            return Ok(());
        } else {
            "is given more than once"
        };
        let kind = DataErrorKind::BadElement { element: node.name.to_string() };
        Err(DataError::new(kind, format!("{} {reason}", node.name)).at(step(id, Selector::None)))
    }

    /// Returns the children.
    pub(crate) fn finish(self) -> Container {
        self.children.finish()
    }
}

/// The data of one node while they are parsed, perhaps from several texts.
///
/// Invariant: a list has only `rows`, and any other node has only `child`.
#[derive(Debug, Default)]
pub struct ParsedNode {
    rows: Vec<(Key, Container)>,
    pub child: Option<Child>,
}

impl ParsedNode {
    /// Adds an entry of `list`, unless it lacks a key.
    pub fn push(
        &mut self,
        schema: &Schema,
        seed: Seed,
        list: NodeId,
        entry: Container,
    ) -> Result<(), DataError> {
        let entry = entry.into_packed(seed);
        count_entry(schema, list, entry.own_bytes())?;
        self.rows.push((entry_key(schema, list, entry.as_ref(), self.rows.len())?, entry));
        Ok(())
    }

    /// Returns the number of entries of a list. The time of `finish` is proportional to it.
    pub fn entries(&self) -> usize {
        self.rows.len()
    }

    /// Returns the key of the entry at this position.
    pub fn key_at(&self, position: usize) -> Option<&Key> {
        self.rows.get(position).map(|(key, _)| key)
    }

    /// Removes all entries of a list except the first `len`.
    pub(crate) fn truncate(&mut self, len: usize) {
        self.rows.truncate(len);
    }

    /// Returns the data of `node`, if there are any. Fails if an entry is repeated.
    pub fn finish(
        self,
        schema: &Schema,
        seed: Seed,
        node: NodeId,
    ) -> Result<Option<Child>, DataError> {
        match self.finish_distinct(schema, seed, node) {
            (child, None) => Ok(child),
            (_, Some(error)) => Err(error),
        }
    }

    /// Returns the data of `node` with only the first entry of each key, and the error of a
    /// repeated one.
    pub(crate) fn finish_distinct(
        self,
        schema: &Schema,
        seed: Seed,
        node: NodeId,
    ) -> (Option<Child>, Option<DataError>) {
        if self.rows.is_empty() {
            return (self.child, None);
        }
        let (entries, again) = Entries::from_first_rows(order(schema, node), seed, self.rows);
        let selector = again.map(|entry| schema.selector_of(node, entry.as_ref()));
        (Some(Child::List(entries)), selector.map(|selector| repeated(schema, node, selector)))
    }
}

/// Returns the child of `parent` with this name and module, if `content` may contain it.
pub(crate) fn find_child(
    schema: &Schema,
    content: ParsedContent,
    parent: Option<NodeId>,
    module: Option<ModuleId>,
    name: &str,
) -> Result<NodeId, DataError> {
    let candidates = match parent.map(|parent| &schema.node(parent).kind) {
        Some(NodeKind::Rpc { output } | NodeKind::Action { output })
            if content == ParsedContent::Output =>
        {
            output
        }
        Some(_) | None => schema.children_named(parent, name),
    };
    let is_it = |id: &&NodeId| {
        let node = schema.node(**id);
        Some(node.module) == module && *node.name == *name
    };
    match candidates.iter().find(is_it) {
        Some(id) => check_content(schema, content, *id).map(|()| *id),
        None => Err(schema.unknown_node(parent, name)),
    }
}

/// Checks that `content` may contain the node.
pub fn check_content(schema: &Schema, content: ParsedContent, id: NodeId) -> Result<(), DataError> {
    let node = schema.node(id);
    if content == ParsedContent::Configuration && !node.config {
        return Err(DataError::state_data(&node.name));
    }
    Ok(())
}

/// Reports the memory of a parsed entry. One of the configuration will also become a node of an edit.
fn count_entry(schema: &Schema, node: NodeId, bytes: usize) -> Result<(), growth::NoMemory> {
    if schema.node(node).config {
        let unshared = if bytes > PACKED_BYTES_MAX { bytes } else { 0 };
        growth::reserve(MEMORY_OF_NODE + unshared);
    }
    growth::take(MEMORY_OF_NODE + bytes)
}

/// Adds an entry to the entries of `list`. The key of an entry without keys is its position.
pub fn add_entry(
    schema: &Schema,
    seed: Seed,
    list: NodeId,
    entries: &mut Option<Child>,
    entry: Container,
) -> Result<(), DataError> {
    let new = || Child::List(Entries::new(order(schema, list), seed));
    let Child::List(entries) = entries.get_or_insert_with(new) else {
        unreachable!("the data of a list are entries");
    };
    let key = entry_key(schema, list, entry.as_ref(), entries.len())?;
    if entries.get(&key).is_some() {
        return Err(repeated(schema, list, schema.selector_of(list, entry.as_ref())));
    }
    entries.insert(key, entry);
    Ok(())
}

/// Adds a value to a leaf-list. Only configuration must not repeat values (RFC 7950, 7.7).
pub fn add_value(
    schema: &Schema,
    seed: Seed,
    node: NodeId,
    values: &mut Option<Child>,
    value: Text,
) -> Result<(), DataError> {
    let new = || Child::LeafList(Entries::new(order(schema, node), seed));
    let Child::LeafList(values) = values.get_or_insert_with(new) else {
        unreachable!("the data of a leaf-list are values");
    };
    count_entry(schema, node, value.len())?;

    let mut key = schema.leaf_list_key(node, &value);
    if values.get(&key).is_some() {
        if schema.node(node).config {
            return Err(repeated(schema, node, Selector::Value(value)));
        }
        key = Key::from([key.as_bytes(), position_key(values.len()).as_bytes()].concat());
    }
    values.insert(key, value);
    Ok(())
}

/// Stands in parsed data for a leaf or leaf-list that must get its default again, or for which the
/// device has no number. No value of YANG is like it.
pub const UNSET: &str = "\0";

/// Replaces by `UNSET` the children that a client has tagged as defaults (RFC 6243, 4.5.2).
pub(crate) fn unset_tagged(
    schema: &Schema,
    mut data: Container,
    tagged: std::collections::BTreeSet<NodeId>,
) -> Result<Container, DataError> {
    for node in tagged {
        let is_default = |value: &str| schema.node(node).defaults().iter().any(|it| **it == *value);
        if !data.leaf(node).is_some_and(is_default)
            && !data.leaf_list(node).is_some_and(|all| all.iter().all(|it| is_default(it.1)))
        {
            let message =
                format!("{} is tagged as a default, but has another value", schema.node(node).name);
            return Err(DataError::new(DataErrorKind::InvalidValue, message));
        }
        data.remove(node);
        data.set(node, Child::Leaf(UNSET.into()));
    }
    Ok(data)
}

impl Schema {
    /// Returns the selector of an instance of `node`: its keys, if it has all of them.
    pub fn selector_of(&self, node: NodeId, content: ContainerRef<'_>) -> Selector {
        let values = key_values(self, node, content).ok().filter(|values| !values.is_empty());
        values.map_or(Selector::None, Selector::Keys)
    }
}

/// Returns a tree from the root that contains `child` as `node` in the instance `parent`.
pub fn rooted(
    schema: &Schema,
    seed: Seed,
    parent: &[InstanceStep],
    node: NodeId,
    child: Child,
) -> Container {
    let mut content = Container::default();
    content.set(node, child);
    for step in parent.iter().rev() {
        let mut inner = std::mem::take(&mut content);
        let child = if let Selector::Keys(values) = &step.selector {
            for (key, value) in schema.keys(step.node).iter().zip(values) {
                inner.set(*key, Child::Leaf(value.clone()));
            }
            let mut entries = Entries::new(order(schema, step.node), seed);
            entries.insert(schema.list_key(step.node, values), inner);
            Child::List(entries)
        } else {
            Child::Container(inner)
        };
        content.set(step.node, child);
    }
    content
}

/// Returns the order in which the entries of a list or leaf-list are stored.
pub fn order(schema: &Schema, node: NodeId) -> OrderedBy {
    schema.node(node).elements().map_or(OrderedBy::System, |elements| elements.order)
}

fn entry_key(
    schema: &Schema,
    list: NodeId,
    entry: ContainerRef<'_>,
    position: usize,
) -> Result<Key, DataError> {
    let values = key_values(schema, list, entry)?;
    Ok(if values.is_empty() { position_key(position) } else { schema.list_key(list, &values) })
}

fn key_values(
    schema: &Schema,
    list: NodeId,
    entry: ContainerRef<'_>,
) -> Result<Vec<Text>, DataError> {
    let value = |key: &NodeId| {
        entry.leaf(*key).map(Text::new).ok_or_else(|| {
            let name = &schema.node(*key).name;
            let kind = DataErrorKind::MissingKey { key: name.to_string() };
            DataError::new(kind, format!("the key {name} is missing"))
                .at(step(list, Selector::None))
        })
    };
    schema.keys(list).iter().map(value).collect()
}

/// Returns the key of an entry of a list without keys. Positions begin at 0.
pub fn position_key(position: usize) -> Key {
    let mut key = KeyBuilder::default();
    key.push_uint(u64::try_from(position).unwrap_or(u64::MAX));
    key.finish()
}

fn repeated(schema: &Schema, node: NodeId, selector: Selector) -> DataError {
    let message = format!("the same entry of {} is given more than once", schema.node(node).name);
    let kind = DataErrorKind::NotUnique { non_unique: Vec::new() };
    DataError::new(kind, message).tagged("data-not-unique").at(step(node, selector))
}

fn step(node: NodeId, selector: Selector) -> InstancePath {
    InstancePath::default().child(node, selector)
}
