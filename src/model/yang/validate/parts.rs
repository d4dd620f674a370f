//! Parts of a tree: removes, copies and inserts the node at a place.

use super::NodeStep;
use crate::yang::schema::{NodeId, NodeKind, OrderedBy, Schema};
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, Entries, EntriesRef, InsertPosition, Key, Seed, Tree,
    TreeValue,
};

/// The entries of a user-ordered list in which the place of a removed entry is searched.
const POSITION_SEARCH_MAX: usize = 1_000;

/// Returns the pieces of a removed container without `presence`, or of a whole list, with their
/// places. Anything else has none.
pub(super) fn pieces_of(
    schema: &Schema,
    location: &[NodeStep],
    part: &Tree,
) -> Vec<(Vec<NodeStep>, Tree)> {
    let Some(((id, None), above)) = location.split_last() else { return Vec::new() };
    let seed = part.seed;
    let entry = |key: &Key| above.iter().cloned().chain([(*id, Some(key.clone()))]).collect();
    let locations: Vec<Vec<NodeStep>> = match part.root.get(*id) {
        Some(ChildRef::Container(inner))
            if matches!(schema.node(*id).kind, NodeKind::Container { presence: false }) =>
        {
            let child = |(child, _)| location.iter().cloned().chain([(child, None)]).collect();
            inner.iter().map(child).collect()
        }
        Some(ChildRef::List(entries)) => entries.iter().map(|(key, _)| entry(key)).collect(),
        Some(ChildRef::LeafList(entries)) => entries.iter().map(|(key, _)| entry(key)).collect(),
        Some(_) | None => Vec::new(),
    };
    let piece = |location: Vec<NodeStep>| {
        let root = extract(part.root.as_ref(), location.get(above.len()..)?, seed)?;
        Some((location, Tree { root, seed }))
    };
    locations.into_iter().filter_map(piece).collect()
}

/// Returns a container whose only child is the node at `steps`, with everything below it. The
/// result contains neither the ancestors of the node nor its siblings. Returns `None` if the node
/// does not exist. The recursion is not deeper than the schema.
pub(super) fn extract(
    container: ContainerRef<'_>,
    steps: &[NodeStep],
    seed: Seed,
) -> Option<Container> {
    let ((node, key), below) = steps.split_first()?;
    let part = match (container.get(*node)?, key) {
        (ChildRef::Container(inner), None) if !below.is_empty() => {
            return extract(inner, below, seed);
        }
        (ChildRef::List(list), Some(key)) => {
            let entry = list.get(key)?;
            if !below.is_empty() {
                return extract(entry, below, seed);
            }
            let mut only = Entries::new(list.order(), seed);
            only.insert(key.clone(), entry.to_owned());
            Child::List(only)
        }
        (ChildRef::LeafList(list), Some(key)) => {
            let mut only = Entries::new(list.order(), seed);
            only.insert(key.clone(), list.get(key)?.into());
            Child::LeafList(only)
        }
        (whole, None) if below.is_empty() => whole.to_owned(),
        _ => return None,
    };
    let mut extracted = Container::default();
    extracted.set(*node, part);
    Some(extracted)
}

/// Returns the container or list entry at `steps`.
pub(super) fn container_at<'t>(
    container: ContainerRef<'t>,
    steps: &[NodeStep],
) -> Option<ContainerRef<'t>> {
    steps.iter().try_fold(container, |container, (node, key)| match container.get(*node)? {
        ChildRef::Container(inner) => Some(inner),
        ChildRef::List(list) => list.get(key.as_ref()?),
        ChildRef::Leaf(_) | ChildRef::LeafList(_) | ChildRef::Any(_) => None,
    })
}

/// Returns whether `path` is the node or list at `location`, or lies in it.
pub(super) fn is_inside(path: &[NodeStep], location: &[NodeStep]) -> bool {
    let Some(((node, None), above)) = location.split_last() else {
        return path.starts_with(location);
    };
    path.starts_with(above) && path.get(above.len()).is_some_and(|(first, _)| first == node)
}

/// Puts the node at `location` into a container, with the content that it has in `part`. An entry gets
/// its place between the others from `whole`, which contains all of them. Returns false if the list
/// entry around the node does not exist, or if the container has other data at this place.
pub(super) fn put(
    into: &mut Container,
    whole: Option<ContainerRef<'_>>,
    location: &[NodeStep],
    part: ContainerRef<'_>,
) -> bool {
    let Some(((node, key), above)) = location.split_last() else { return false };
    let Some(child) = part.get(*node) else { return false };
    let known = container_at(into.as_ref(), above).and_then(|known| known.get(*node));
    let whole = whole.and_then(|whole| container_at(whole, above)?.get(*node));
    let child = match (known, child, key) {
        (Some(ChildRef::List(known)), ChildRef::List(part), Some(key)) => {
            let whole = if let Some(ChildRef::List(whole)) = whole { Some(whole) } else { None };
            part.get(key).and_then(|it| with_entry(known, whole, key, it)).map(Child::List)
        }
        (Some(ChildRef::LeafList(known)), ChildRef::LeafList(part), Some(key)) => {
            let whole =
                if let Some(ChildRef::LeafList(whole)) = whole { Some(whole) } else { None };
            part.get(key).and_then(|it| with_entry(known, whole, key, it)).map(Child::LeafList)
        }
        (Some(ChildRef::Container(known)), child, _) if known.iter().next().is_none() => {
            Some(child.to_owned())
        }
        (Some(_), _, _) => None,
        (None, child, _) => Some(child.to_owned()),
    };
    child.is_some_and(|child| insert(into, above, *node, child))
}

/// Adds an entry to a list. If the user orders the list, the entry comes before those that follow it
/// in `whole`. Returns `None` if the next `POSITION_SEARCH_MAX` of them are not in the list.
fn with_entry<V: TreeValue>(
    known: EntriesRef<'_, V>,
    whole: Option<EntriesRef<'_, V>>,
    key: &Key,
    value: V::Ref<'_>,
) -> Option<Entries<V>> {
    let mut entries = known.to_owned();
    if let Some(whole) = whole.filter(|_| known.order() == OrderedBy::User) {
        let mut after = whole.iter_after(key);
        let mut next = after.by_ref().take(POSITION_SEARCH_MAX);
        if let Some((next, _)) = next.find(|(next, _)| known.get(next).is_some()) {
            let location = InsertPosition::Before(next);
            return entries.insert_at(key.clone(), V::owned(value), location).then_some(entries);
        }
        if after.next().is_some() {
            return None;
        }
    }
    entries.insert(key.clone(), V::owned(value));
    Some(entries)
}

/// Inserts a child into the container or list entry at `steps`. A container is created if it does
/// not exist. Returns false if the list entry does not exist. The recursion is not deeper than the
/// schema.
pub(super) fn insert(into: &mut Container, steps: &[NodeStep], id: NodeId, child: Child) -> bool {
    let Some(((node, key), below)) = steps.split_first() else {
        into.set(id, child);
        return true;
    };
    let changed = match (into.get(*node), key) {
        (Some(ChildRef::List(list)), Some(key)) => {
            let Some(mut entry) = list.get(key).map(ContainerRef::to_owned) else { return false };
            let is_inserted = insert(&mut entry, below, id, child);
            let mut list = list.to_owned();
            list.insert(key.clone(), entry);
            is_inserted.then_some(Child::List(list))
        }
        (None, Some(_)) => return false,
        (found, _) => {
            let mut inner = match found {
                Some(ChildRef::Container(inner)) => inner.to_owned(),
                Some(_) | None => Container::default(),
            };
            insert(&mut inner, below, id, child).then_some(Child::Container(inner))
        }
    };
    let Some(changed) = changed else { return false };
    into.set(*node, changed);
    true
}
