//! The YANG model of the simulated nodes, and edits of its data. Each edit writes a value that no
//! other edit writes.

use quorate_model::base::ids::Digest;
use quorate_model::datastore::edit::{
    DefaultOperation, Edit, EditEntry, EditNode, EditOperation, EditValue,
};
use quorate_model::yang::libyang::{CompileOptions, compile};
use quorate_model::yang::schema::{Lookup, NodeId, Schema};
use quorate_model::yang::tree::{ChildRef, Text, Tree};
use std::collections::BTreeMap;
use std::sync::Arc;

const TEXT: &str = r#"module m { namespace "urn:m"; prefix m; yang-version 1.1;
    container c {
        leaf l0 { type string; }
        leaf l1 { type string; }
        leaf l2 { type string; }
        leaf l3 { type string; }
        leaf stamp { type string; }
        leaf limited { type int32 { range "0..100"; } must ". != 13"; }
        list e { key k; leaf k { type string; } leaf v { type string; } }
    }
    container d {
        leaf-list vrfs { type string; }
        leaf uplink { type leafref { path "../ifs"; } }
        leaf motd { type string; }
        leaf hostname { type string; }
        leaf-list ifs { type string; }
        leaf home { type leafref { path "../vrfs"; } }
    } }"#;
const LEAFS: [&str; 4] = ["l0", "l1", "l2", "l3"];
const ENTRIES: [&str; 4] = ["e0", "e1", "e2", "e3"];

/// A leaf or list entry that an edit writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EditTarget {
    Leaf(usize),
    Entry(usize),
    /// The leaf that a participant writes.
    Stamp,
}

/// The number of edit targets that clients use.
pub(super) const TARGETS: usize = LEAFS.len() + ENTRIES.len();

/// The compiled model.
#[derive(Clone)]
pub struct Model {
    pub(super) schema: Arc<Schema>,
    /// The model after an upgrade. It only adds a description.
    pub(super) next_schema: Arc<Schema>,
    top: NodeId,
    /// The container with node-local data.
    pub(super) device: NodeId,
    leafs: Vec<NodeId>,
    stamp: NodeId,
    limited_leaf: NodeId,
    list: NodeId,
    key: NodeId,
    value: NodeId,
}

impl Model {
    /// Compiles the model. One model is enough for many runs.
    pub fn new() -> Self {
        let next_text = TEXT.replace("container c {", "container c { description new;");
        let [schema, next_schema] = [[TEXT, &next_text], [&next_text, TEXT]].map(|[own, other]| {
            let schema = compile_schema(own);
            schema.set_earlier_models(vec![compile_schema(other)]);
            schema
        });
        let child = |parent, name: &str| match schema.child(parent, Some("urn:m"), name) {
            Lookup::Found(node) => node,
            Lookup::UnknownNamespace | Lookup::UnknownElement => panic!("no {name}"),
        };
        let top = child(None, "c");
        let list = child(Some(top), "e");
        let leafs = LEAFS.iter().map(|name| child(Some(top), name)).collect();
        let (stamp, limited) = (child(Some(top), "stamp"), child(Some(top), "limited"));
        let (key, value) = (child(Some(list), "k"), child(Some(list), "v"));
        let device = child(None, "d");
        Self {
            schema,
            next_schema,
            top,
            device,
            leafs,
            stamp,
            limited_leaf: limited,
            list,
            key,
            value,
        }
    }

    /// Returns the edit target with this number.
    pub(super) fn target_at(&self, number: usize) -> EditTarget {
        match number.checked_sub(LEAFS.len()) {
            None => EditTarget::Leaf(number),
            Some(entry) => EditTarget::Entry(entry),
        }
    }

    /// Returns the schema path of an edit target.
    pub(super) fn path(&self, target: EditTarget) -> Vec<NodeId> {
        let node = match target {
            EditTarget::Leaf(number) => self.leafs[number],
            EditTarget::Entry(_) => self.list,
            EditTarget::Stamp => self.stamp,
        };
        vec![self.top, node]
    }

    /// Returns an edit that writes `value`.
    pub(super) fn set(&self, target: EditTarget, value: &str) -> Edit {
        let merge = EditOperation::Merge;
        self.edit(match target {
            EditTarget::Leaf(number) => leaf(self.leafs[number], merge, value),
            EditTarget::Stamp => leaf(self.stamp, merge, value),
            EditTarget::Entry(number) => {
                let value = leaf(self.value, merge, value);
                self.entry(number, merge, Some(value))
            }
        })
    }

    /// Returns an edit that removes the value, if there is one.
    pub(super) fn remove(&self, target: EditTarget) -> Edit {
        let remove = EditOperation::Remove;
        let absent = |node| EditNode { value: EditValue::Absent, ..leaf(node, remove, "") };
        self.edit(match target {
            EditTarget::Leaf(number) => absent(self.leafs[number]),
            EditTarget::Stamp => absent(self.stamp),
            EditTarget::Entry(number) => self.entry(number, remove, None),
        })
    }

    /// Returns an edit that validation rejects.
    pub(super) fn invalid_edit(&self) -> Edit {
        self.edit(leaf(self.limited_leaf, EditOperation::Merge, "13"))
    }

    /// Returns the values in a tree.
    pub(super) fn values(&self, tree: &Tree) -> BTreeMap<EditTarget, String> {
        let mut values = BTreeMap::new();
        let Some(ChildRef::Container(top)) = tree.root.get(self.top) else { return values };
        for (number, node) in self.leafs.iter().enumerate() {
            if let Some(text) = top.leaf(*node) {
                values.insert(EditTarget::Leaf(number), text.to_owned());
            }
        }
        if let Some(text) = top.leaf(self.stamp) {
            values.insert(EditTarget::Stamp, text.to_owned());
        }
        if let Some(ChildRef::List(list)) = top.get(self.list) {
            for (number, name) in ENTRIES.iter().enumerate() {
                let entry = list.get(&self.schema.list_key(self.list, &[Text::new(name)]));
                if let Some(text) = entry.and_then(|entry| entry.leaf(self.value)) {
                    values.insert(EditTarget::Entry(number), text.to_owned());
                }
            }
        }
        values
    }

    /// Returns the digest of a view.
    pub(super) fn digest(&self, view: &Tree) -> Digest {
        view.digest(&*self.schema)
    }

    fn edit(&self, node: EditNode) -> Edit {
        let top = EditNode {
            node: self.top,
            operation: EditOperation::Merge,
            value: EditValue::Container([node].into()),
        };
        Edit { default_operation: DefaultOperation::Merge, nodes: vec![top] }
    }

    fn entry(&self, number: usize, operation: EditOperation, value: Option<EditNode>) -> EditNode {
        let name = Text::new(ENTRIES[number]);
        let key = self.schema.list_key(self.list, std::slice::from_ref(&name));
        let children = Some(leaf(self.key, operation, &name)).into_iter().chain(value).collect();
        let entry = EditEntry::new(key, [name].into(), children, None);
        EditNode { node: self.list, operation, value: EditValue::Entry(entry) }
    }
}

impl Default for Model {
    fn default() -> Self {
        Self::new()
    }
}

fn compile_schema(text: &str) -> Arc<Schema> {
    let options = CompileOptions {
        modules: vec![("m".to_owned(), None)],
        sources: vec![("m".to_owned(), text.into())],
        ..CompileOptions::default()
    };
    Arc::new(compile(&options).expect("the model of the simulation must compile"))
}

fn leaf(node: NodeId, operation: EditOperation, value: &str) -> EditNode {
    EditNode { node, operation, value: EditValue::Leaf(Text::new(value)) }
}
