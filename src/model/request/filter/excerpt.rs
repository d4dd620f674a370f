//! The part of a datastore that is enough for one read. For a read of a few entries, access control
//! then removes the hidden data only from these.

use super::demand::{Demand, KeyValues};
use crate::base::steps::{Steps, Stopped};
use crate::nacm::readable::{Needed, readable_part};
use crate::nacm::rights::Rights;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::Tree;
use crate::yang::xpath::ReadSet;

/// The computing steps to analyse the `when` expressions of a node.
const STEPS_PER_CONDITION: u64 = 16;

/// The data that decide the result of a read.
pub struct Excerpt {
    demand: Demand,
    /// True if the read adds default values, which depend on choices and on `when` expressions.
    has_defaults: bool,
}

impl Excerpt {
    /// Returns the excerpt for a read of stored data.
    pub fn new(demand: Demand) -> Self {
        Self { demand, has_defaults: false }
    }

    /// Returns the excerpt for a read that adds default values.
    ///
    /// # Errors
    /// `steps` are used up, or the schema does not show what a `when` reads.
    pub fn with_defaults(
        schema: &Schema,
        mut demand: Demand,
        steps: &Steps<'_>,
    ) -> Result<Self, Stopped> {
        for conditional in conditional_defaults(schema, &demand, steps)? {
            steps.take(STEPS_PER_CONDITION)?;
            let reads = ReadSet::for_whens(schema, conditional).ok_or(Stopped)?;
            for (read, anchor) in reads.nodes {
                demand.read.insert(Some(read));

                // Below the anchor, the expression can look into any entry.
                let upwards = [read].into_iter().chain(schema.ancestors(read));
                for node in upwards.take_while(|node| Some(*node) != anchor) {
                    demand.visit(schema, node, KeyValues::new());
                }
            }
        }
        Ok(Self { demand, has_defaults: true })
    }

    /// Returns a tree without hidden data, in which the read finds what it finds in all readable data.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn readable(
        &self,
        schema: &Schema,
        rights: &Rights,
        source: &Tree,
        steps: &Steps<'_>,
    ) -> Result<Tree, Stopped> {
        readable_part(rights, source, &|node| self.needed(schema, node), steps)
    }

    fn needed(&self, schema: &Schema, id: NodeId) -> Needed<'_> {
        let node = schema.node(id);
        // Any data in a case end the defaults of the other cases.
        if self.has_defaults && !node.cases.is_empty() || self.demand.selects_above(schema, id) {
            return Needed::All;
        }
        if !self.demand.needs(schema, id) {
            return Needed::Nothing;
        }

        // Only a container that is not stored depends on its `when`, so it must not become empty.
        if self.has_defaults && !node.whens.is_empty() && node.is_non_presence_container() {
            return Needed::All;
        }
        self.demand.needed_entries(schema, id).map_or(Needed::Parts, Needed::Entries)
    }
}

/// Returns the needed nodes that have defaults and a `when`.
fn conditional_defaults(
    schema: &Schema,
    demand: &Demand,
    steps: &Steps<'_>,
) -> Result<Vec<NodeId>, Stopped> {
    let named = demand.selected.iter().chain(&demand.read).flatten();
    let mut nodes = Vec::from_iter(named.flat_map(|node| schema.path_to(Some(*node))));

    let selected = demand.selected.iter().flat_map(|node| schema.children(*node));
    let mut pending = Vec::from_iter(selected.copied());
    while let Some(id) = pending.pop() {
        if schema.node(id).has_defaults {
            steps.take(1)?;
            pending.extend(&schema.node(id).children);
            nodes.push(id);
        }
    }

    nodes.retain(|id| schema.node(*id).has_defaults && !schema.node(*id).whens.is_empty());
    Ok(nodes)
}

#[cfg(test)]
mod tests;
