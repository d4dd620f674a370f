//! Subtree filters for events (RFC 5277, 3.6 and 5.1).
//!
//! Unlike in a read, all content matches inside the notification must hold, also those in different
//! containers. Elements with the same name are alternatives. The recursion is as deep as the schema.

use super::any::{has_text, names_values, select};
use super::{Containment, Match, MatchValue, Siblings, Subtree};
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ChildRef, ContainerRef};
use std::collections::BTreeMap;

impl Subtree {
    /// Returns whether an event passes. `root` contains only the notification `node` and its ancestors.
    ///
    /// # Errors
    /// `steps` are used up.
    pub(crate) fn passes(
        &self,
        schema: &Schema,
        root: ContainerRef<'_>,
        node: NodeId,
        steps: &Steps<'_>,
    ) -> Result<bool, Stopped> {
        self.top.reach(schema, root, node, steps)
    }
}

impl Siblings {
    /// Returns whether these elements select the notification `node` in or below `data`.
    fn reach(
        &self,
        schema: &Schema,
        data: ContainerRef<'_>,
        node: NodeId,
        steps: &Steps<'_>,
    ) -> Result<bool, Stopped> {
        steps.take_count(self.count())?;
        if !self.match_in(data) {
            return Ok(false);
        }
        if self.selects_parent
            || self.selected.iter().any(|id| instances(data, *id).next().is_some())
        {
            return Ok(true);
        }
        any(&self.contained, |part| {
            part.holds(data, |id, inner| match id == node {
                true => part.inside.accept(schema, inner, steps),
                false => part.inside.reach(schema, inner, node, steps),
            })
        })
    }

    /// Returns whether `data`, which is a notification or a part of it, has all values that these elements
    /// name. If they name none, it must have one of their nodes.
    fn accept(
        &self,
        schema: &Schema,
        data: ContainerRef<'_>,
        steps: &Steps<'_>,
    ) -> Result<bool, Stopped> {
        steps.take_count(self.count().max(1))?;
        let (mut conditions, mut has_node) = (BTreeMap::new(), false);
        for part in &self.contained {
            let holds = part.holds(data, |_, inner| part.inside.accept(schema, inner, steps))?;
            has_node |= holds;
            let name = part.nodes.first().map(|(id, _)| *id);
            *conditions.entry(name).or_insert(false) |= holds || !part.inside.name_values();
        }
        for (id, filter) in &self.opaque {
            let holds = matches!(data.get(*id), Some(ChildRef::Any(xml)) if select(schema, xml, &[filter], steps)?.is_some());
            has_node |= holds;
            *conditions.entry(Some(*id)).or_insert(false) |= holds || !names_values(filter);
        }
        has_node |=
            !self.matches.is_empty() || self.selected.iter().any(|id| data.get(*id).is_some());
        Ok(has_node && self.match_in(data) && conditions.into_values().all(|holds| holds))
    }

    fn name_values(&self) -> bool {
        self.never
            || self.opaque.iter().any(|(_, filter)| names_values(filter))
            || !self.matches.is_empty()
            || self.contained.iter().any(|it| it.inside.name_values())
    }

    fn match_in(&self, data: ContainerRef<'_>) -> bool {
        let holds = |(id, wanted): &(NodeId, MatchValue)| match wanted {
            MatchValue::Leaf(value) => data.leaf(*id) == Some(value.as_str()),
            MatchValue::Xml(text) => has_text(data, *id, text),
            MatchValue::Item(key) => {
                data.leaf_list(*id).is_some_and(|items| items.get(key).is_some())
            }
        };
        let mut names = BTreeMap::new();
        for Match(nodes) in &self.matches {
            *names.entry(nodes.first().map(|(id, _)| *id)).or_insert(false) |=
                nodes.iter().any(holds);
        }
        !self.never && names.into_values().all(|holds| holds)
    }
}

impl Containment {
    /// Returns whether `test` holds for an instance in `data` that this element names.
    fn holds(
        &self,
        data: ContainerRef<'_>,
        test: impl Fn(NodeId, ContainerRef<'_>) -> Result<bool, Stopped>,
    ) -> Result<bool, Stopped> {
        any(&self.nodes, |(id, _)| any(instances(data, *id), |inner| test(*id, inner)))
    }
}

/// Returns the content of a container, or the entries of a list.
fn instances(data: ContainerRef<'_>, id: NodeId) -> impl Iterator<Item = ContainerRef<'_>> {
    let entries = data.list(id).map(|list| list.iter());
    data.container(id).into_iter().chain(entries.into_iter().flatten().map(|(_, entry)| entry))
}

fn any<T>(
    items: impl IntoIterator<Item = T>,
    test: impl Fn(T) -> Result<bool, Stopped>,
) -> Result<bool, Stopped> {
    items.into_iter().map(test).find(|result| !matches!(result, Ok(false))).unwrap_or(Ok(false))
}
