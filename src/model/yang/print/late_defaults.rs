//! Default values that are added while a tree is printed (RFC 6243), so that long lists need not be
//! copied.

use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::NodeId;
use crate::yang::tree::container::ContainerBuilder;
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, EntriesBuilder, ListEntries, ListRef, Seed, Tree,
};
use std::collections::{BTreeMap, BTreeSet};

/// The lists of one tree that lack their defaults, and these defaults.
///
/// Invariant: `content` has each list and container with defaults that can be in one of `lists`.
#[derive(Debug, Default)]
pub struct LateDefaults {
    /// The addresses of the lists. The schema node is not enough, because a filter may have selected
    /// only some leafs from another instance of the same list.
    lists: BTreeSet<usize>,
    /// The content that an entry or container has if nothing is stored in it.
    content: BTreeMap<NodeId, Container>,
}

impl LateDefaults {
    /// Gives a part of a list the defaults that the whole one gets.
    pub fn pass_on(&mut self, whole: ListRef<'_>, part: &mut ListEntries) {
        if !part.is_empty() && self.are_for(whole) {
            self.add_to(part);
        }
    }

    /// Returns the tree with these defaults in it.
    pub fn filled(&self, tree: Tree, steps: &Steps<'_>) -> Result<Tree, Stopped> {
        if self.lists.is_empty() {
            return Ok(tree);
        }
        Ok(Tree { root: self.fill(tree.root.as_ref(), None, tree.seed, steps)?, ..tree })
    }

    /// The recursion is as deep as the schema.
    fn fill(
        &self,
        data: ContainerRef<'_>,
        defaults: Option<ContainerRef<'_>>,
        seed: Seed,
        steps: &Steps<'_>,
    ) -> Result<Container, Stopped> {
        steps.take(1)?;
        let mut filled_children = Vec::new();
        for (node, child) in data.iter() {
            let inner = defaults.and_then(|_| self.for_node(node));
            let filled = match child {
                _ if defaults.is_some() && inner.is_none() => continue,
                ChildRef::Container(data) => Child::Container(self.fill(data, inner, seed, steps)?),
                ChildRef::List(list) => {
                    let inner = if self.are_for(list) { self.for_node(node) } else { inner };
                    let mut entries = EntriesBuilder::new(list.order(), seed);
                    for (key, entry) in list.iter() {
                        entries.push(key.clone(), self.fill(entry, inner, seed, steps)?);
                    }
                    Child::List(entries.finish())
                }
                ChildRef::Leaf(_) | ChildRef::LeafList(_) | ChildRef::Any(_) => continue,
            };
            filled_children.push((node, filled));
        }

        let defaults = defaults.unwrap_or(data);
        if filled_children.is_empty() && defaults.iter().all(|(node, _)| data.get(node).is_some()) {
            return Ok(data.to_owned());
        }

        // Setting the children one by one would copy the content for each.
        let mut content = ContainerBuilder::default();
        let mut filled_children = filled_children.into_iter().peekable();
        each_child(data, defaults, |node, child| {
            match (filled_children.next_if(|(filled, _)| *filled == node), child) {
                (Some((_, filled)), _) => content.put(node, filled),
                (None, ChildRef::Leaf(text)) => content.put_leaf(node, text),
                (None, other) => content.put(node, other.to_owned()),
            }
        });
        Ok(content.finish())
    }

    /// Sets the defaults for all instances of a list or container.
    pub(in crate::yang) fn set(&mut self, node: NodeId, content: Container) {
        self.content.insert(node, content);
    }

    /// Lets the printer add the defaults to everything in this list.
    pub(in crate::yang) fn add_to(&mut self, list: &mut ListEntries) {
        self.lists.insert(list.pin());
    }

    pub(in crate::yang) fn are_for(&self, list: ListRef<'_>) -> bool {
        list.as_unpacked().is_some_and(|list| self.lists.contains(&list.address()))
    }

    pub(in crate::yang) fn for_node(&self, node: NodeId) -> Option<ContainerRef<'_>> {
        self.content.get(&node).map(Container::as_ref)
    }
}

/// Visits the children of `stored`, and those of `defaults` that it lacks, in schema order. Returns
/// false as soon as `visit` does.
pub(super) fn each_child<'a>(
    stored: ContainerRef<'a>,
    defaults: ContainerRef<'a>,
    mut visit: impl FnMut(NodeId, ChildRef<'a>) -> bool,
) -> bool {
    let mut defaults = defaults.iter();
    let mut next = defaults.next();
    for (id, child) in stored.iter() {
        while let Some((other, default)) = next.filter(|(other, _)| *other <= id) {
            if other < id && !visit(other, default) {
                return false;
            }
            next = defaults.next();
        }
        if !visit(id, child) {
            return false;
        }
    }
    next.into_iter().chain(defaults).all(|(id, default)| visit(id, default))
}

/// Returns `stored` with the children of `defaults` that it lacks.
pub(in crate::yang) fn completed(mut stored: Container, defaults: ContainerRef<'_>) -> Container {
    for (id, default) in defaults.iter() {
        if stored.get(id).is_none() {
            stored.set(id, default.to_owned());
        }
    }
    stored
}
