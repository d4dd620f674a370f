//! A simple model of the data tree, and edits of the model and the tree.

use super::key::KeyBuilder;
use super::{
    Child, ChildRef, Container, ContainerRef, DataKind, Entries, EntryValue, InsertPosition, Key,
    NodeNames, Seed, Text,
};
use crate::yang::schema::{NodeId, OrderedBy};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The first schema number of the model. Every container and entry may have all nodes of the model
/// as children.
pub(super) const LEAF_A: u32 = 1;
pub(super) const LEAF_B: u32 = 2;
pub(super) const ANY: u32 = 3;
pub(super) const CONTAINER: u32 = 4;
pub(super) const LIST: u32 = 5;
pub(super) const USER_LIST: u32 = 6;
pub(super) const ITEMS: u32 = 7;
pub(super) const USER_ITEMS: u32 = 8;
/// A presence container: it may be empty.
pub(super) const PRESENCE: u32 = 9;

pub(super) const SEED: Seed = Seed(0x0123_4567_89ab_cdef_0011_2233_4455_6677);

/// The content of a container in the model.
pub(super) type ModelContent = BTreeMap<u32, ModelNode>;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum ModelNode {
    Text(String),
    Inner(ModelContent),
    List(Vec<(Key, ModelContent)>),
    Items(Vec<(Key, String)>),
}

#[derive(Debug, Clone)]
pub(super) struct ModelEdit {
    pub(super) route: Vec<(ModelStep, u8)>,
    pub(super) action: ModelAction,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum ModelStep {
    Container,
    Presence,
    List,
    UserList,
}

#[derive(Debug, Clone)]
pub(super) enum ModelAction {
    Set(u32, String),
    Delete(u32),
    Presence,
    Item(u8),
    RemoveItem(u8),
    UserItem(u8, ModelPosition),
    RemoveUserItem(u8),
    RemoveEntry(u8),
    RemoveUserEntry(u8),
    MoveUserEntry(u8, ModelPosition),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum ModelPosition {
    First,
    Last,
    Before(u8),
    After(u8),
}

/// Returns a key for `number`. Some of the keys share a long prefix, some contain zero bytes (as
/// numbers do), and some are too long to be stored inline.
pub(super) fn key(number: u8) -> Key {
    let mut builder = KeyBuilder::default();
    match number % 4 {
        0 => builder.push_uint(u64::from(number)),
        1 => builder.push_text(&"x".repeat(usize::from(number))),
        2 => builder.push_text(&format!("a-long-common-prefix-{number}")),
        _ => {
            builder.push_int(-i64::from(number));
            builder.push_text("");
        }
    }
    builder.finish()
}

pub(super) fn spot_in(entries: &[Key], spot: ModelPosition, own: &Key) -> Option<Option<Key>> {
    // The result is the entry before the new place. The outer `None` means that this place does not
    // exist.
    let others: Vec<&Key> = entries.iter().filter(|key| *key != own).collect();
    match spot {
        ModelPosition::First => Some(None),
        ModelPosition::Last => Some(others.last().map(|key| (*key).clone())),
        ModelPosition::Before(number) => {
            let at = others.iter().position(|other| **other == key(number))?;
            Some(at.checked_sub(1).map(|at| others[at].clone()))
        }
        ModelPosition::After(number) => others.contains(&&key(number)).then(|| Some(key(number))),
    }
}

pub(super) fn model_insert_at<V>(
    entries: &mut Vec<(Key, V)>,
    own: Key,
    value: V,
    spot: ModelPosition,
) -> bool {
    let keys: Vec<Key> = entries.iter().map(|(key, _)| key.clone()).collect();
    let Some(after) = spot_in(&keys, spot, &own) else { return false };
    entries.retain(|(key, _)| *key != own);
    let at = after
        .map_or(0, |after| entries.iter().position(|(key, _)| *key == after).expect("there") + 1);
    entries.insert(at, (own, value));
    true
}

pub(super) fn tree_insert_at<V: EntryValue>(
    entries: &mut Entries<V>,
    own: Key,
    value: V,
    spot: ModelPosition,
) -> bool {
    let anchor = match spot {
        ModelPosition::Before(number) | ModelPosition::After(number) => key(number),
        ModelPosition::First | ModelPosition::Last => own.clone(),
    };
    let place = match spot {
        ModelPosition::First => InsertPosition::First,
        ModelPosition::Last => InsertPosition::Last,
        ModelPosition::Before(_) => InsertPosition::Before(&anchor),
        ModelPosition::After(_) => InsertPosition::After(&anchor),
    };
    entries.insert_at(own, value, place)
}

pub(super) fn sorted_insert<V>(entries: &mut Vec<(Key, V)>, own: Key, value: V) {
    match entries.binary_search_by(|(key, _)| key.cmp(&own)) {
        Ok(at) => entries[at].1 = value,
        Err(at) => entries.insert(at, (own, value)),
    }
}

/// Makes the edit in the model.
pub(super) fn edit_model(
    model: &mut ModelContent,
    route: &[(ModelStep, u8)],
    action: &ModelAction,
) {
    if let Some(((step, number), rest)) = route.split_first() {
        match step {
            ModelStep::Container | ModelStep::Presence => {
                let node = if matches!(step, ModelStep::Container) { CONTAINER } else { PRESENCE };
                let ModelNode::Inner(inner) =
                    model.entry(node).or_insert_with(|| ModelNode::Inner(ModelContent::new()))
                else {
                    panic!("a container")
                };
                edit_model(inner, rest, action);
                if node == CONTAINER && inner.is_empty() {
                    model.remove(&node);
                }
            }
            ModelStep::List | ModelStep::UserList => {
                let user = matches!(step, ModelStep::UserList);
                let node = if user { USER_LIST } else { LIST };
                let ModelNode::List(list) =
                    model.entry(node).or_insert_with(|| ModelNode::List(Vec::new()))
                else {
                    panic!("a list")
                };
                let own = key(*number);
                let at = list.iter().position(|(key, _)| *key == own);
                let at = at.unwrap_or_else(|| {
                    let at =
                        if user { list.len() } else { list.partition_point(|(key, _)| *key < own) };
                    list.insert(at, (own, ModelContent::new()));
                    at
                });
                edit_model(&mut list[at].1, rest, action);
            }
        }
        return;
    }
    edit_model_here(model, action);
}

pub(super) fn edit_model_here(model: &mut ModelContent, action: &ModelAction) {
    let (node, user) = match action {
        ModelAction::Set(node, text) => {
            model.insert(*node, ModelNode::Text(text.clone()));
            return;
        }
        ModelAction::Delete(node) => {
            model.remove(node);
            return;
        }
        ModelAction::Presence => {
            model.entry(PRESENCE).or_insert_with(|| ModelNode::Inner(ModelContent::new()));
            return;
        }
        ModelAction::Item(_) | ModelAction::RemoveItem(_) => (ITEMS, false),
        ModelAction::UserItem(..) | ModelAction::RemoveUserItem(_) => (USER_ITEMS, true),
        ModelAction::RemoveEntry(_) => (LIST, false),
        ModelAction::RemoveUserEntry(_) | ModelAction::MoveUserEntry(..) => (USER_LIST, true),
    };
    let empty = if node == ITEMS || node == USER_ITEMS {
        ModelNode::Items(Vec::new())
    } else {
        ModelNode::List(Vec::new())
    };
    let part = model.entry(node).or_insert(empty);
    match (&mut *part, action) {
        (ModelNode::Items(items), ModelAction::Item(number)) => {
            sorted_insert(items, key(*number), number.to_string());
        }
        (ModelNode::Items(items), ModelAction::UserItem(number, spot)) => {
            model_insert_at(items, key(*number), number.to_string(), *spot);
        }
        (
            ModelNode::Items(items),
            ModelAction::RemoveItem(number) | ModelAction::RemoveUserItem(number),
        ) => {
            items.retain(|(other, _)| *other != key(*number));
        }
        (
            ModelNode::List(list),
            ModelAction::RemoveEntry(number) | ModelAction::RemoveUserEntry(number),
        ) => {
            list.retain(|(other, _)| *other != key(*number));
        }
        (ModelNode::List(list), ModelAction::MoveUserEntry(number, spot)) => {
            let own = key(*number);
            if let Some(at) = list.iter().position(|(key, _)| *key == own) {
                let value = list[at].1.clone();
                model_insert_at(list, own, value, *spot);
            }
        }
        (part, action) => panic!("{part:?} {action:?} {user}"),
    }
    let empty = match part {
        ModelNode::Items(items) => items.is_empty(),
        ModelNode::List(list) => list.is_empty(),
        ModelNode::Text(_) | ModelNode::Inner(_) => false,
    };
    if empty {
        model.remove(&node);
    }
}

/// Makes the edit in the tree.
pub(super) fn edit_tree(content: &mut Container, route: &[(ModelStep, u8)], action: &ModelAction) {
    if let Some(((step, number), rest)) = route.split_first() {
        match step {
            ModelStep::Container | ModelStep::Presence => {
                let node =
                    NodeId(if matches!(step, ModelStep::Container) { CONTAINER } else { PRESENCE });
                let mut inner = match content.get(node) {
                    Some(ChildRef::Container(inner)) => inner.to_owned(),
                    _ => Container::default(),
                };
                edit_tree(&mut inner, rest, action);
                if node == NodeId(CONTAINER) && inner.is_empty() {
                    content.remove(node);
                } else {
                    content.set(node, Child::Container(inner));
                }
            }
            ModelStep::List | ModelStep::UserList => {
                let (node, order) = match step {
                    ModelStep::UserList => (NodeId(USER_LIST), OrderedBy::User),
                    ModelStep::List | ModelStep::Container | ModelStep::Presence => {
                        (NodeId(LIST), OrderedBy::System)
                    }
                };
                let mut list = match content.get(node) {
                    Some(ChildRef::List(list)) => list.to_owned(),
                    _ => Entries::new(order, SEED),
                };
                let own = key(*number);
                let mut entry = list.get(&own).cloned().unwrap_or_default();
                edit_tree(&mut entry, rest, action);
                list.insert(own, entry);
                content.set(node, Child::List(list));
            }
        }
        return;
    }
    edit_tree_here(content, action);
}

pub(super) fn edit_tree_here(content: &mut Container, action: &ModelAction) {
    match action {
        ModelAction::Set(ANY, text) => {
            content.set(NodeId(ANY), Child::Any(Arc::from(text.as_str())))
        }
        ModelAction::Set(node, text) => content.set(NodeId(*node), Child::Leaf(Text::new(text))),
        ModelAction::Delete(node) => {
            content.remove(NodeId(*node));
        }
        ModelAction::Presence => {
            if content.get(NodeId(PRESENCE)).is_none() {
                content.set(NodeId(PRESENCE), Child::Container(Container::default()));
            }
        }
        ModelAction::Item(number) => edit_items(content, ITEMS, |items| {
            items.insert(key(*number), Text::new(number.to_string()));
        }),
        ModelAction::UserItem(number, spot) => edit_items(content, USER_ITEMS, |items| {
            tree_insert_at(items, key(*number), Text::new(number.to_string()), *spot);
        }),
        ModelAction::RemoveItem(number) => edit_items(content, ITEMS, |items| {
            items.remove(&key(*number));
        }),
        ModelAction::RemoveUserItem(number) => edit_items(content, USER_ITEMS, |items| {
            items.remove(&key(*number));
        }),
        ModelAction::RemoveEntry(number) => edit_list(content, LIST, |list| {
            list.remove(&key(*number));
        }),
        ModelAction::RemoveUserEntry(number) => edit_list(content, USER_LIST, |list| {
            list.remove(&key(*number));
        }),
        ModelAction::MoveUserEntry(number, spot) => edit_list(content, USER_LIST, |list| {
            if let Some(entry) = list.get(&key(*number)).cloned() {
                tree_insert_at(list, key(*number), entry, *spot);
            }
        }),
    }
}

pub(super) fn edit_list(
    content: &mut Container,
    node: u32,
    edit: impl FnOnce(&mut Entries<Container>),
) {
    let order = if node == USER_LIST { OrderedBy::User } else { OrderedBy::System };
    let mut list = match content.get(NodeId(node)) {
        Some(ChildRef::List(list)) => list.to_owned(),
        _ => Entries::new(order, SEED),
    };
    edit(&mut list);
    if list.is_empty() {
        content.remove(NodeId(node));
    } else {
        content.set(NodeId(node), Child::List(list));
    }
}

pub(super) fn edit_items(
    content: &mut Container,
    node: u32,
    edit: impl FnOnce(&mut Entries<Text>),
) {
    let order = if node == USER_ITEMS { OrderedBy::User } else { OrderedBy::System };
    let mut items = match content.get(NodeId(node)) {
        Some(ChildRef::LeafList(items)) => items.to_owned(),
        _ => Entries::new(order, SEED),
    };
    edit(&mut items);
    if items.is_empty() {
        content.remove(NodeId(node));
    } else {
        content.set(NodeId(node), Child::LeafList(items));
    }
}

pub(super) fn read(content: ContainerRef<'_>) -> ModelContent {
    let part = |child: ChildRef<'_>| match child {
        ChildRef::Leaf(text) => ModelNode::Text(text.to_owned()),
        ChildRef::Any(xml) => ModelNode::Text(xml.to_string()),
        ChildRef::Container(inner) => ModelNode::Inner(read(inner)),
        ChildRef::List(list) => {
            assert_eq!(list.len(), list.iter().count());
            ModelNode::List(list.iter().map(|(key, entry)| (key.clone(), read(entry))).collect())
        }
        ChildRef::LeafList(items) => {
            assert_eq!(items.len(), items.iter().count());
            ModelNode::Items(
                items.iter().map(|(key, text)| (key.clone(), text.to_string())).collect(),
            )
        }
    };
    content.iter().map(|(node, child)| (node.0, part(child))).collect()
}

/// Returns a container with the content of the model, built in one go.
pub(super) fn build(model: &ModelContent) -> Container {
    let mut content = Container::default();
    for (node, part) in model.iter().rev() {
        let order =
            |user_node| if *node == user_node { OrderedBy::User } else { OrderedBy::System };
        let child = match part {
            ModelNode::Text(text) if *node == ANY => Child::Any(Arc::from(text.as_str())),
            ModelNode::Text(text) => Child::Leaf(Text::new(text)),
            ModelNode::Inner(inner) => Child::Container(build(inner)),
            ModelNode::List(list) => {
                let mut entries = Entries::new(order(USER_LIST), SEED);
                for (key, entry) in list {
                    entries.insert(key.clone(), build(entry));
                }
                Child::List(entries)
            }
            ModelNode::Items(items) => {
                let mut entries = Entries::new(order(USER_ITEMS), SEED);
                for (key, text) in items {
                    entries.insert(key.clone(), Text::new(text));
                }
                Child::LeafList(entries)
            }
        };
        content.set(NodeId(*node), child);
    }
    content
}

/// The names of the model's nodes. Every container and entry has the same children, so that a tree
/// can have any depth.
pub(super) struct TestNames;

impl NodeNames for TestNames {
    fn name(&self, node: NodeId) -> (&str, &str) {
        // The order of the ranks differs from the order of the numbers.
        match node.0 {
            LEAF_A => ("m", "zebra"),
            LEAF_B => ("m", "apple"),
            ANY => ("m", "any"),
            CONTAINER => ("m", "container"),
            LIST => ("m", "list"),
            USER_LIST => ("m", "user-list"),
            ITEMS => ("m", "items"),
            USER_ITEMS => ("l", "user-items"),
            PRESENCE => ("l", "presence"),
            _ => ("", ""),
        }
    }

    fn rank(&self, node: NodeId) -> u32 {
        let mut names: Vec<_> = (LEAF_A..=PRESENCE).map(|node| self.name(NodeId(node))).collect();
        names.sort_unstable();
        u32::try_from(names.iter().position(|name| *name == self.name(node)).unwrap()).unwrap()
    }

    fn child(&self, _: Option<NodeId>, module: &str, name: &str) -> Option<NodeId> {
        (LEAF_A..=PRESENCE).map(NodeId).find(|node| self.name(*node) == (module, name))
    }

    fn kind(&self, node: NodeId) -> DataKind {
        match node.0 {
            LEAF_A | LEAF_B => DataKind::Leaf,
            ANY => DataKind::Any,
            CONTAINER | PRESENCE => DataKind::Container,
            LIST => DataKind::List(OrderedBy::System),
            USER_LIST => DataKind::List(OrderedBy::User),
            ITEMS => DataKind::LeafList(OrderedBy::System),
            USER_ITEMS => DataKind::LeafList(OrderedBy::User),
            _ => DataKind::None,
        }
    }
}
