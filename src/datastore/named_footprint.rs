//! A footprint in a form that can be stored: with the names of nodes instead of their numbers.

use super::footprint::Footprint;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Key, NodeNames};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// The names of a module and of one of its nodes.
type NodeName = (SmolStr, SmolStr);

/// Roots of a footprint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NamedFootprint(Vec<NamedRoot>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct NamedRoot {
    steps: Vec<(NodeName, Option<Key>)>,
    /// The sibling of the root that has selected another case.
    chosen: Option<NodeName>,
}

impl NamedFootprint {
    /// Returns the roots that `later` has and `earlier` lacks.
    pub(crate) fn added(schema: &Schema, earlier: &Footprint, later: &Footprint) -> Self {
        let name = |node: NodeId| {
            let (module, name) = NodeNames::name(schema, node);
            (module.into(), name.into())
        };
        let named = later.roots_beyond(earlier).map(|(steps, chosen)| NamedRoot {
            steps: steps.iter().map(|(node, key)| (name(*node), key.clone())).collect(),
            chosen: chosen.map(name),
        });
        Self(named.collect())
    }

    /// Adds the roots to a footprint. Returns `None` if the models lack one of the nodes.
    pub(crate) fn add_to(&self, schema: &Schema, footprint: &mut Footprint) -> Option<()> {
        let child =
            |parent, (module, name): &NodeName| NodeNames::child(schema, parent, module, name);
        for NamedRoot { steps, chosen } in &self.0 {
            let (mut root, mut parent, mut last) = (Vec::new(), None, None);
            for (name, key) in steps {
                let node = child(last, name)?;
                root.push((node, key.clone()));
                (parent, last) = (last, Some(node));
            }
            let chosen = match chosen {
                Some(name) => Some(child(parent, name)?),
                None => None,
            };
            footprint.insert(root, chosen);
        }
        Some(())
    }
}
