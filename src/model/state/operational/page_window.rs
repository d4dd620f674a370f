//! Leaves out the state that a page of a configured list does not show.
//!
//! The state of a configured entry changes neither the order of the list nor its length. So only that
//! of the entries in the page is joined, and the page is still cut from the whole list.

use super::device::DeviceReport;
use crate::base::steps::{Steps, Stopped};
use crate::request::instances::in_natural_order;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{
    Child, Container, ContainerRef, EntriesBuilder, Key, KeyPath, ListRef, Tree,
};
use std::ops::Range;

/// The keys that are compared in the time of one computing step.
const KEYS_PER_STEP: usize = 4;

/// The place of a page in a list.
#[derive(Debug, Clone)]
pub struct PageWindow {
    pub list: KeyPath,
    /// The entry after which the positions are counted.
    pub after: Option<Key>,
    pub positions: Range<usize>,
    /// True if numbers inside keys are sorted by their value.
    pub is_natural: bool,
}

type Row<'a> = (&'a Key, ContainerRef<'a>);

impl PageWindow {
    /// Returns the reports without the entries that `running` has outside the page.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn narrowed(
        &self,
        schema: &Schema,
        running: &Tree,
        reports: &[DeviceReport],
        steps: &Steps<'_>,
    ) -> Result<Vec<DeviceReport>, Stopped> {
        let mut narrowed = reports.to_vec();
        let Some(((node, _), parents)) = self.list.0.split_last() else { return Ok(narrowed) };
        let Some(configured) = self.list_in(running) else { return Ok(narrowed) };

        let trees = reports.iter().map(|report| Tree { root: report.root.clone(), ..*running });
        let trees = Vec::from_iter(trees);
        let mut lists = Vec::new();
        for (tree, report) in trees.iter().zip(&mut narrowed) {
            if let Some(reported) = self.list_in(tree) {
                steps.take_count((reported.len() + configured.len()) / KEYS_PER_STEP)?;
                lists.push((reported, discovered(reported, configured), &mut report.root));
            }
        }
        if lists.is_empty() {
            return Ok(narrowed);
        }

        // A discovered entry can move the configured ones back, and a mark can remove one.
        let added = lists.iter().map(|(_, discovered, _)| discovered.len()).sum();
        let removed = reports.iter().map(|report| report.marks.len()).sum();
        let start = self.positions.start.saturating_sub(added);
        let end = self.positions.end.saturating_add(removed).min(configured.len());
        steps.take_count(if self.is_natural { configured.len() } else { end })?;
        let shown = self.keys_at(schema, *node, configured, start..end);

        for (reported, discovered, root) in lists {
            let mut kept = EntriesBuilder::new(reported.order(), running.seed);
            for (key, entry) in reported.with_keys(shown.iter().chain(&discovered).copied()) {
                kept.push(key.clone(), entry.to_owned());
            }
            let kept = Some(kept.finish()).filter(|kept| !kept.is_empty()).map(Child::List);
            replace(root, parents, *node, kept);
        }
        Ok(narrowed)
    }

    fn list_in<'a>(&self, tree: &'a Tree) -> Option<ListRef<'a>> {
        let ((node, _), parents) = self.list.0.split_last()?;
        tree.content_at(parents)?.list(*node)
    }

    fn keys_at<'a>(
        &self,
        schema: &Schema,
        node: NodeId,
        list: ListRef<'a>,
        positions: Range<usize>,
    ) -> Vec<&'a Key> {
        let rows: Box<dyn Iterator<Item = Row<'a>>> = match &self.after {
            Some(key) => Box::new(list.iter_after(key)),
            None if self.is_natural => Box::new(in_natural_order(schema, node, list).into_iter()),
            None => Box::new(list.iter()),
        };
        rows.take(positions.end).skip(positions.start).map(|(key, _)| key).collect()
    }
}

/// Returns the keys that only `reported` has. Where both lists have the same order, it needs no search.
fn discovered<'a>(reported: ListRef<'a>, configured: ListRef<'_>) -> Vec<&'a Key> {
    let mut keys = Vec::new();
    let mut following = configured.iter().peekable();
    for (key, _) in reported.iter() {
        if following.next_if(|(next, _)| *next == key).is_some() {
            continue;
        }
        if configured.get(key).is_some() {
            following = configured.iter_after(key).peekable();
        } else {
            keys.push(key);
        }
    }
    keys
}

/// Replaces or removes a child of the instance at `parents`. The recursion is as deep as the schema.
fn replace(
    data: &mut Container,
    parents: &[(NodeId, Option<Key>)],
    node: NodeId,
    new: Option<Child>,
) {
    let Some(((parent, key), below)) = parents.split_first() else {
        data.remove(node);
        return new.into_iter().for_each(|new| data.set(node, new));
    };

    let Some(mut child) = data.remove(*parent) else { return };
    match (&mut child, key) {
        (Child::Container(inner), _) => replace(inner, below, node, new),
        (Child::List(list), Some(key)) => {
            let mut entry = list.get(key).cloned().unwrap_or_default();
            replace(&mut entry, below, node, new);
            list.insert(key.clone(), entry);
        }
        _ => {}
    }
    data.set(*parent, child);
}

#[cfg(test)]
mod tests;
