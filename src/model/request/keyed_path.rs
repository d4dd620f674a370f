//! Paths with some of their keys, such as `/chassis:cards/card[slot='1']/port`.

use super::filter::demand::KeyValues;
use crate::yang::json::parse::canonical;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::path_text::predicates;
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::tree::{Key, Text};

/// The instances of a data node, operation or notification that have certain keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyedPath {
    pub node: NodeId,
    pub keys: PathKeys,
    /// As it was written, if it has keys.
    pub text: String,
}

/// The keys in a path. A key that is missing can have any value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PathKeys(pub KeyValues);

impl KeyedPath {
    /// Returns the path of all instances of a node.
    pub fn for_node(schema: &Schema, node: NodeId) -> Self {
        Self { node, keys: PathKeys::default(), text: schema.path_names(node) }
    }

    /// Parses a path. Returns `None` if the models lack its node.
    ///
    /// # Errors
    /// A predicate is wrong.
    pub fn parse(schema: &Schema, text: &str) -> Result<Option<Self>, String> {
        let (mut rest, mut last, mut keys) = (text, None, KeyValues::new());
        while let Some(step) = rest.strip_prefix('/') {
            let (name, behind) = step.split_at(step.find(['/', '[']).unwrap_or(step.len()));
            let Some(node) = child(schema, last, name) else { return Ok(None) };
            let (given, behind) = predicates(behind)
                .ok_or_else(|| format!("{text}: write a key as [name='value']"))?;
            for (leaf, value) in given {
                let leaf = leaf.rsplit(':').next().unwrap_or(leaf);
                let key = schema.keys(node).iter().find(|key| *schema.node(**key).name == *leaf);
                let key = *key.ok_or_else(|| format!("{text}: {leaf} is not a key of {name}"))?;
                let value = canonical(schema, key, &value)
                    .map_err(|error| format!("{text}: {}", error.message))?;
                if keys.insert(key, value).is_some() {
                    return Err(format!("{text} has the key {leaf} twice"));
                }
            }
            (rest, last) = (behind, Some(node));
        }
        Ok(last.filter(|_| rest.is_empty()).map(|node| match keys.is_empty() {
            true => Self::for_node(schema, node),
            false => Self { node, keys: PathKeys(keys), text: text.to_owned() },
        }))
    }

    /// Returns whether both paths can name the same instance.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.node == other.node && self.keys.agree_with(&other.keys.0)
    }
}

impl PathKeys {
    /// Returns false if a key has another value in `other`.
    pub fn agree_with(&self, other: &KeyValues) -> bool {
        self.0.iter().all(|(key, value)| other.get(key).is_none_or(|it| it == value))
    }

    /// Returns false if a key has another value in `path`.
    pub fn allow(&self, schema: &Schema, path: &InstancePath) -> bool {
        self.0.iter().all(|(key, value)| value_in(schema, path, *key).is_none_or(|it| it == value))
    }

    /// Returns whether `path` has all the keys.
    pub fn are_in(&self, schema: &Schema, path: &InstancePath) -> bool {
        self.0.iter().all(|(key, value)| value_in(schema, path, *key) == Some(value))
    }

    /// Returns the entry of `list` that the keys name, if they name only one.
    pub fn entry(&self, schema: &Schema, list: NodeId) -> Option<Key> {
        let values: Vec<Text> =
            schema.keys(list).iter().map(|key| self.0.get(key).cloned()).collect::<Option<_>>()?;
        (!values.is_empty()).then(|| schema.list_key(list, &values))
    }
}

/// Returns whether a node is data, and no operation or notification.
pub fn is_data(schema: &Schema, node: NodeId) -> bool {
    !matches!(
        schema.node(node).kind,
        NodeKind::Rpc { .. } | NodeKind::Action { .. } | NodeKind::Notification
    )
}

fn value_in<'a>(schema: &Schema, path: &'a InstancePath, key: NodeId) -> Option<&'a Text> {
    path.0.iter().find_map(|step| {
        let Selector::Keys(values) = &step.selector else { return None };
        values.get(schema.keys(step.node).iter().position(|it| *it == key)?)
    })
}

fn child(schema: &Schema, parent: Option<NodeId>, name: &str) -> Option<NodeId> {
    let (module, name) = match name.split_once(':') {
        Some((module, name)) => (schema.module(schema.module_by_name(module)?), name),
        None => (schema.module_of(parent?), name),
    };
    let namespace = Some(&*module.namespace);
    let others = match parent {
        None => [schema.rpc(namespace, name), schema.notification(namespace, name)],
        Some(parent) if is_data(schema, parent) => [
            schema.action(parent, namespace, name),
            schema.nested_notification(parent, namespace, name),
        ],
        Some(_) => return None,
    };
    [schema.child_in_module(parent, &module.name, name)]
        .into_iter()
        .chain(others)
        .find_map(|it| it.found())
}
