//! A short notation for edits and trees in tests.
//!
//! ```text
//! c{ x=1 d:delete l[a]:create{ v=2 } ll=7:remove ul=z@after=y u[b]@before=a any='<a/>' p{} }
//! ```
//! A leaf or leaf-list entry has `=value`, and a list entry `[key,key]`. `:operation` sets the
//! operation, which descendants inherit as in a request. `@` sets the position of a user-ordered
//! entry. A leaf without a value is an empty element.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "only tests call this code"
)]
#![cfg_attr(not(test), allow(dead_code, reason = "other crates use only some of the fixtures"))]

use super::apply::{Edited, apply_edit};
use super::edit::{
    DefaultOperation, Edit, EditEntry, EditItem, EditNode, EditOperation, EditValue, Insert,
};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::libyang::compile_for_test;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::{Lookup, NodeId, NodeKind, Schema};
use crate::yang::tree::{ChildRef, ContainerRef, Seed, Text, Tree};
use std::fmt::Write;
use std::iter::Peekable;
use std::str::Chars;
use std::sync::{Arc, OnceLock};

/// A module that has one node of each kind at each relevant place.
pub(super) const MODEL: &str = r#"module t {
  yang-version 1.1; namespace "urn:t"; prefix t;
  grouping content {
    leaf x { type string; }
    leaf d { type uint8; default 7; }
    leaf-list ll { type uint8; }
    leaf-list ul { type string; ordered-by user; }
    list l { key k; leaf k { type string; } leaf v { type string; }
      container in { leaf a { type string; } leaf b { type string; } }
      list l2 { key "k1 k2"; leaf k1 { type string; } leaf k2 { type uint8; }
        leaf v { type string; } } }
    list u { key k; ordered-by user; leaf k { type string; } leaf v { type string; } }
    container p { presence "it counts"; leaf y { type string; } }
    anydata any;
    anyxml raw;
    choice ch {
      case a { leaf a1 { type string; } leaf a2 { type string; } }
      case b { container bc { leaf b1 { type string; } leaf b2 { type string; } } }
      case n {
        choice inner {
          leaf n1 { type string; }
          case n2 { leaf-list n2 { type string; } leaf n2x { type string; } }
          list n3 { key k; leaf k { type string; } }
        }
        leaf n0 { type string; }
      }
    }
  }
  container c { uses content; container deep { leaf z { type string; } } }
  container q { presence "it counts"; uses content; }
  leaf top { type string; }
}"#;

pub fn schema() -> Arc<Schema> {
    static SCHEMA: OnceLock<Arc<Schema>> = OnceLock::new();
    Arc::clone(SCHEMA.get_or_init(|| compile_for_test(&[("t", MODEL)])))
}

/// Parses an edit. The default operation is merge, unless the text begins with `none:` or
/// `replace:`.
#[track_caller]
pub(crate) fn edit(text: &str) -> Edit {
    edit_of(&schema(), text)
}

#[track_caller]
pub(crate) fn edit_of(schema: &Schema, text: &str) -> Edit {
    let (default_operation, operation, rest) = if let Some(rest) = text.strip_prefix("none:") {
        (DefaultOperation::None, EditOperation::None, rest)
    } else if let Some(rest) = text.strip_prefix("replace:") {
        (DefaultOperation::Replace, EditOperation::Replace, rest)
    } else {
        (DefaultOperation::Merge, EditOperation::Merge, text)
    };
    let mut parser = NotationParser { schema, chars: rest.chars().peekable() };
    let nodes = parser.nodes(None, operation);
    assert_eq!(parser.chars.next(), None, "unexpected text at the end of {text}");
    Edit { default_operation, nodes }
}

/// Returns the tree that `text` describes.
#[track_caller]
pub fn tree(text: &str) -> Tree {
    let edited = apply_edit(&schema(), &Tree::empty(Seed::default()), &edit(text));
    edited.unwrap_or_else(|error| panic!("{text}: {}", show_error(&schema(), &error))).tree
}

/// Applies the edit `text` and returns the resulting tree, or the error, in the notation.
#[track_caller]
pub(super) fn outcome(before: &str, text: &str) -> String {
    match apply_edit(&schema(), &tree(before), &edit(text)) {
        Ok(Edited { tree, .. }) => show(&schema(), &tree),
        Err(error) => show_error(&schema(), &error),
    }
}

struct NotationParser<'a> {
    schema: &'a Schema,
    chars: Peekable<Chars<'a>>,
}

impl NotationParser<'_> {
    fn nodes(&mut self, parent: Option<NodeId>, inherited: EditOperation) -> Vec<EditNode> {
        let mut nodes = Vec::new();
        loop {
            while self.chars.next_if(|c| c.is_whitespace()).is_some() {}
            if self.chars.peek().is_none_or(|c| *c == '}') {
                return nodes;
            }
            nodes.push(self.node(parent, inherited));
        }
    }

    fn word(&mut self) -> String {
        let mut word = String::new();
        if self.chars.next_if_eq(&'\'').is_some() {
            word.extend(std::iter::from_fn(|| self.chars.next_if(|c| *c != '\'')));
            assert_eq!(self.chars.next(), Some('\''), "missing closing quote");
            return word;
        }
        let of_word = |c: &char| c.is_alphanumeric() || "-_.".contains(*c);
        word.extend(std::iter::from_fn(|| self.chars.next_if(of_word)));
        word
    }

    fn words(&mut self) -> Vec<Text> {
        let mut words = vec![Text::new(self.word())];
        while self.chars.next_if_eq(&',').is_some() {
            words.push(Text::new(self.word()));
        }
        assert_eq!(self.chars.next(), Some(']'));
        words
    }

    fn node(&mut self, parent: Option<NodeId>, inherited: EditOperation) -> EditNode {
        let name = self.word();
        let Lookup::Found(node) = self.schema.child(parent, None, &name) else {
            panic!("no node '{name}'")
        };
        let mut value = self.value(node);
        let operation = if self.chars.next_if_eq(&':').is_some() {
            match self.word().as_str() {
                "merge" => EditOperation::Merge,
                "replace" => EditOperation::Replace,
                "create" => EditOperation::Create,
                "delete" => EditOperation::Delete,
                "remove" => EditOperation::Remove,
                "none" => EditOperation::None,
                other => panic!("no operation {other}"),
            }
        } else {
            inherited
        };
        let position = self.chars.next_if_eq(&'@').is_some().then(|| Box::new(self.insert(node)));
        let mut children = self.keys(node, &value, operation);
        if self.chars.next_if_eq(&'{').is_some() {
            let explicit = self.nodes(Some(node), operation);
            children.retain(|key| explicit.iter().all(|child| child.node != key.node));
            children.extend(explicit);
            assert_eq!(self.chars.next(), Some('}'));
        }
        match &mut value {
            EditValue::Container(inside) => *inside = children.into(),
            EditValue::Entry(entry) => {
                *entry.children_mut() = children.into();
                *entry.insert_mut() = position;
            }
            EditValue::Item(item) => item.insert = position,
            EditValue::Leaf(_) | EditValue::Absent | EditValue::Any(_) => {
                assert!(
                    children.is_empty() && position.is_none(),
                    "this node has no children and no position"
                );
            }
        }
        EditNode { node, operation, value }
    }

    fn value(&mut self, node: NodeId) -> EditValue {
        let text = if self.chars.next_if_eq(&'=').is_some() { Some(self.word()) } else { None };
        match (&self.schema.node(node).kind, text) {
            (NodeKind::Container { .. }, None) => EditValue::Container(Box::default()),
            (NodeKind::Leaf(_), Some(text)) => EditValue::Leaf(Text::new(text)),
            (NodeKind::LeafList(_), Some(text)) => {
                let key = self.schema.leaf_list_key(node, &text);
                EditValue::Item(Box::new(EditItem { key, value: Text::new(text), insert: None }))
            }
            (NodeKind::Anydata { .. } | NodeKind::Anyxml { .. }, Some(text)) => {
                EditValue::Any(text.into())
            }
            (NodeKind::List(_), None) => {
                assert_eq!(self.chars.next(), Some('['));
                let values = self.words();
                let key = self.schema.list_key(node, &values);
                let (values, children) = (values.into(), Box::default());
                EditValue::Entry(EditEntry::new(key, values, children, None))
            }
            (_, None) => EditValue::Absent,
            (_, Some(text)) => panic!("the node cannot have the value {text}"),
        }
    }

    fn insert(&mut self, node: NodeId) -> Insert {
        let position = self.word();
        if position == "first" {
            return Insert::First;
        }
        if position == "last" {
            return Insert::Last;
        }
        assert_eq!(self.chars.next(), Some('='));
        let anchor = self.word();
        let key = match self.schema.node(node).kind {
            NodeKind::LeafList(_) => self.schema.leaf_list_key(node, &anchor),
            _ => self.schema.list_key(node, &[Text::new(anchor)]),
        };
        if position == "before" { Insert::Before(key) } else { Insert::After(key) }
    }

    /// Returns the key leafs of a list entry, which a request always contains.
    fn keys(&self, node: NodeId, value: &EditValue, operation: EditOperation) -> Vec<EditNode> {
        let (NodeKind::List(list), EditValue::Entry(entry)) = (&self.schema.node(node).kind, value)
        else {
            return Vec::new();
        };
        let key = |(node, value): (&NodeId, &Text)| EditNode {
            node: *node,
            operation,
            value: EditValue::Leaf(value.clone()),
        };
        list.keys.iter().zip(entry.values()).map(key).collect()
    }
}

/// Returns a tree in the notation. Key leafs appear only in the brackets.
pub fn show(schema: &Schema, tree: &Tree) -> String {
    let mut out = Vec::new();
    show_children(schema, tree.root.as_ref(), &[], &mut out);
    out.join(" ")
}

fn show_children(
    schema: &Schema,
    parent: ContainerRef<'_>,
    keys: &[NodeId],
    out: &mut Vec<String>,
) {
    for (node, child) in parent.iter().filter(|(node, _)| !keys.contains(node)) {
        let name = &*schema.node(node).name;
        match child {
            ChildRef::Leaf(text) => out.push(format!("{name}={text}")),
            ChildRef::Any(xml) => out.push(format!("{name}='{xml}'")),
            ChildRef::LeafList(items) => {
                assert!(!items.is_empty(), "an empty leaf-list is stored");
                out.extend(items.iter().map(|(_, value)| format!("{name}={value}")));
            }
            ChildRef::Container(content) => {
                let presence =
                    matches!(schema.node(node).kind, NodeKind::Container { presence: true });
                assert!(presence || !content.is_empty(), "an empty container is stored");
                let mut inner = Vec::new();
                show_children(schema, content, &[], &mut inner);
                out.push(format!("{name}{{{}}}", inner.join(" ")));
            }
            ChildRef::List(list) => {
                assert!(!list.is_empty(), "an empty list is stored");
                let NodeKind::List(info) = &schema.node(node).kind else { panic!("no list") };
                for (key, entry) in list.iter() {
                    let values: Vec<&str> =
                        info.keys.iter().map(|key| entry.leaf(*key).unwrap()).collect();
                    let texts: Vec<Text> = values.iter().map(Text::new).collect();
                    assert_eq!(
                        *key,
                        schema.list_key(node, &texts),
                        "the key does not match the entry"
                    );
                    let mut inner = Vec::new();
                    show_children(schema, entry, &info.keys, &mut inner);
                    let inner = match inner.is_empty() {
                        true => String::new(),
                        false => format!("{{{}}}", inner.join(" ")),
                    };
                    out.push(format!("{name}[{}]{inner}", values.join(",")));
                }
            }
        }
    }
}

/// Returns a path in the notation, such as `/c/l[a]/v` or `/c/ll=3`.
pub fn show_path(schema: &Schema, path: &InstancePath) -> String {
    let mut out = String::new();
    for step in &path.0 {
        write!(out, "/{}", schema.node(step.node).name).unwrap();
        match &step.selector {
            Selector::None => {}
            Selector::Keys(values) => write!(out, "[{}]", values.join(",")).unwrap(),
            Selector::Value(value) => write!(out, "={value}").unwrap(),
            Selector::Position(at) => write!(out, "[{at}]").unwrap(),
        }
    }
    out
}

/// Returns an error in the notation, such as `data-missing /c/x`.
pub(super) fn show_error(schema: &Schema, error: &DataError) -> String {
    let kind = match &error.kind {
        DataErrorKind::DataExists => "data-exists".to_owned(),
        DataErrorKind::DataMissing => "data-missing".to_owned(),
        DataErrorKind::BadElement { element } => format!("bad-element {element}"),
        DataErrorKind::BadAttribute { attribute, element } => {
            format!("bad-attribute {attribute} {element}")
        }
        DataErrorKind::UnknownAttribute { attribute, element } => {
            format!("unknown-attribute {attribute} {element}")
        }
        DataErrorKind::InvalidValue => "invalid-value".to_owned(),
        DataErrorKind::NoMemory => "resource-denied".to_owned(),
        DataErrorKind::OperationFailed => "operation-failed".to_owned(),
        other => panic!("{other:?}"),
    };
    assert!(!error.message.is_empty());
    let tag = error.app_tag.as_deref().map_or(String::new(), |tag| format!(" ({tag})"));
    format!("{kind}{tag} {}", show_path(schema, error.path.as_ref().unwrap()))
}

/// A pseudo-random number generator. The same seed gives the same numbers.
pub struct Dice(pub u64);

impl Dice {
    pub fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((z ^ (z >> 31)) % u64::try_from(end).unwrap()).unwrap()
    }

    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }

    pub(crate) fn shuffle<T>(&mut self, items: &mut [T]) {
        for at in (1..items.len()).rev() {
            items.swap(at, self.below(at + 1));
        }
    }
}
