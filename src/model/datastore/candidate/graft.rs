//! Copies a subtree from one data tree into another.

use crate::datastore::footprint::KeyStep;
use crate::yang::schema::{NodeId, NodeKind, OrderedBy, Schema};
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, Entries, EntryValue, Key, KeyPath, LeafListEntries,
    ListEntries, Seed, Text, Tree,
};

/// The subtree cannot be copied, because one of its ancestors (a list entry or presence container)
/// exists only in the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::datastore) struct Blocked;

/// Replaces the subtree at `path` in `target` by the one in `source`, or deletes it if `source` has
/// none. Non-presence containers on the path are created and removed as needed.
pub(in crate::datastore) fn graft(
    schema: &Schema,
    target: &mut Tree,
    source: &Tree,
    path: &KeyPath,
) -> Result<(), Blocked> {
    Graft { schema, seed: target.seed }.container(
        &mut target.root,
        Some(source.root.as_ref()),
        &path.0,
    )
}

/// Follows the path downwards. The recursion is as deep as the schema.
struct Graft<'a> {
    schema: &'a Schema,
    seed: Seed,
}

/// An entry of the list or leaf-list `id`.
#[derive(Clone, Copy)]
struct EntryName<'a> {
    id: NodeId,
    key: &'a Key,
}

impl Graft<'_> {
    fn container(
        &self,
        target: &mut Container,
        source: Option<ContainerRef<'_>>,
        steps: &[KeyStep],
    ) -> Result<(), Blocked> {
        let Some(((id, key), rest)) = steps.split_first() else {
            *target = source.map(ContainerRef::to_owned).unwrap_or_default();
            return Ok(());
        };
        let theirs = source.and_then(|source| source.get(*id));
        match key {
            None if rest.is_empty() => {
                put(target, *id, theirs.map(ChildRef::to_owned));
                Ok(())
            }
            None => self.child(target, *id, theirs, rest),
            Some(key) => self.entry(target, EntryName { id: *id, key }, theirs, rest),
        }
    }

    fn child(
        &self,
        target: &mut Container,
        id: NodeId,
        theirs: Option<ChildRef<'_>>,
        rest: &[KeyStep],
    ) -> Result<(), Blocked> {
        let theirs = match theirs {
            Some(ChildRef::Container(theirs)) => Some(theirs),
            Some(_) | None => None,
        };
        let presence = matches!(
            self.schema.node_checked(id).map(|node| &node.kind),
            Some(NodeKind::Container { presence: true })
        );
        let ours = match target.get(id) {
            Some(ChildRef::Container(ours)) => Some(ours.to_owned()),
            Some(_) | None => None,
        };
        let mut content = match (ours, theirs) {
            (Some(ours), _) => ours,
            (None, None) => return Ok(()),
            (None, Some(_)) if presence => return Err(Blocked),
            (None, Some(_)) => Container::default(),
        };
        self.container(&mut content, theirs, rest)?;
        let stays = presence || !content.is_empty();
        put(target, id, stays.then_some(Child::Container(content)));
        Ok(())
    }

    fn entry(
        &self,
        target: &mut Container,
        EntryName { id, key }: EntryName<'_>,
        theirs: Option<ChildRef<'_>>,
        rest: &[KeyStep],
    ) -> Result<(), Blocked> {
        let order = match self.schema.node_checked(id).map(|node| &node.kind) {
            Some(NodeKind::List(list)) => list.order,
            Some(NodeKind::LeafList(items)) => {
                let theirs = match theirs {
                    Some(ChildRef::LeafList(theirs)) => theirs.get(key).map(Text::new),
                    Some(_) | None => None,
                };
                let ours = target.remove(id);
                let mut ours = match ours {
                    Some(Child::LeafList(ours)) => ours,
                    Some(_) | None => LeafListEntries::new(items.order, self.seed),
                };
                put_entry(&mut ours, key, theirs);
                put(target, id, (!ours.is_empty()).then_some(Child::LeafList(ours)));
                return Ok(());
            }
            Some(_) | None => OrderedBy::System,
        };
        let theirs = match theirs {
            Some(ChildRef::List(theirs)) => theirs.get(key),
            Some(_) | None => None,
        };
        let mut ours = match target.get(id) {
            Some(ChildRef::List(ours)) => ours.to_owned(),
            Some(_) | None => ListEntries::new(order, self.seed),
        };
        if rest.is_empty() {
            put_entry(&mut ours, key, theirs.map(ContainerRef::to_owned));
        } else {
            match (ours.get(key).cloned(), theirs) {
                (Some(mut content), theirs) => {
                    self.container(&mut content, theirs, rest)?;
                    ours.insert(key.clone(), content);
                }
                (None, Some(_)) => return Err(Blocked),
                (None, None) => return Ok(()),
            }
        }
        put(target, id, (!ours.is_empty()).then_some(Child::List(ours)));
        Ok(())
    }
}

fn put(target: &mut Container, id: NodeId, child: Option<Child>) {
    match child {
        Some(child) => target.set(id, child),
        None => {
            target.remove(id);
        }
    }
}

fn put_entry<V: EntryValue>(entries: &mut Entries<V>, key: &Key, value: Option<V>) {
    match value {
        Some(value) => entries.insert(key.clone(), value),
        None => {
            entries.remove(key);
        }
    }
}
