//! Paths and footprints in a form that can be stored: with the names of nodes instead of their numbers.

use super::Footprint;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Key, KeyPath, NodeNames};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The names of a module and of one of its nodes.
type NodeName = (SmolStr, SmolStr);

/// A path with the names of its nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedPath(Vec<(NodeName, Option<Key>)>);

fn name_of(schema: &Schema, node: NodeId) -> NodeName {
    let (module, name) = NodeNames::name(schema, node);
    (module.into(), name.into())
}

impl NamedPath {
    pub fn from_key_path(schema: &Schema, path: &KeyPath) -> Self {
        Self(path.0.iter().map(|(node, key)| (name_of(schema, *node), key.clone())).collect())
    }

    /// Returns `None` if the models lack one of the nodes.
    pub fn resolve(&self, schema: &Schema) -> Option<KeyPath> {
        let mut path = KeyPath::default();
        for ((module, name), key) in &self.0 {
            let parent = path.0.last().map(|step| step.0);
            path.0.push((NodeNames::child(schema, parent, module, name)?, key.clone()));
        }
        Some(path)
    }
}

/// Roots of a footprint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedFootprint(Vec<NamedRoot>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct NamedRoot {
    steps: NamedPath,
    /// The sibling of the root that has selected another case.
    chosen: Option<NodeName>,
}

impl NamedFootprint {
    /// Returns the roots that `later` has and `earlier` lacks.
    pub fn added(schema: &Schema, earlier: &Footprint, later: &Footprint) -> Self {
        let named = later.roots_beyond(earlier).map(|(steps, chosen)| NamedRoot {
            steps: NamedPath::from_key_path(schema, &KeyPath(steps.clone())),
            chosen: chosen.map(|node| name_of(schema, node)),
        });
        Self(named.collect())
    }

    /// Adds the roots to a footprint. Returns `None` if the models lack one of the nodes.
    pub fn add_to(&self, schema: &Schema, footprint: &mut Footprint) -> Option<()> {
        for NamedRoot { steps, chosen } in &self.0 {
            let KeyPath(root) = steps.resolve(schema)?;
            let parent = root.iter().rev().nth(1).map(|step| step.0);
            let chosen = match chosen {
                Some((module, name)) => Some(NodeNames::child(schema, parent, module, name)?),
                None => None,
            };
            footprint.insert(root, chosen);
        }
        Some(())
    }
}
