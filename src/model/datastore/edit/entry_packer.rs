//! Packs the entries of an edit while it is made, so that the tree can take them as they are.

use super::entry_block::{EntryBlock, KeyCounts, full_group};
use super::{EditNode, EditOperation, EditValue};
use crate::datastore::apply::choices::exclude_each_other;
use crate::datastore::apply::operation::sets_data;
use crate::yang::build::order;
use crate::yang::schema::Schema;
use crate::yang::tree::container::ContainerBuilder;
use crate::yang::tree::{Child, Container, ContainerRef, Entries, Seed};

/// Packs the children of one node. Its recursion is as deep as the schema.
pub(crate) struct EntryPacker<'a> {
    pub(crate) schema: &'a Schema,
    /// The seed of the tree that will probably get the entries.
    pub(crate) seed: Seed,
    /// Data of that node which are in memory anyway. An equal entry shares their memory.
    pub(crate) stored: Option<ContainerRef<'a>>,
}

impl<'a> EntryPacker<'a> {
    pub(crate) fn new(schema: &'a Schema) -> Self {
        Self { schema, seed: Seed::default(), stored: None }
    }

    /// Appends a node, and packs each full group of siblings.
    pub(crate) fn push(&self, siblings: &mut Vec<EditNode>, node: EditNode) {
        siblings.push(node);
        if let Some(group) = full_group(siblings) {
            self.pack(group);
        }
    }

    /// Packs the small entries among some siblings. Their children may then be in schema order.
    pub(crate) fn pack(&self, siblings: &mut [EditNode]) {
        EntryBlock::pack(siblings, |node, key_counts| {
            let data = self.entry(node, key_counts)?.into_packed(self.seed);
            let stored = self.stored.and_then(|parent| parent.list(node.node)?.get(node.key()?));
            let equal = stored.filter(|stored| stored.known_equal(data.as_ref()));
            Some(equal.map_or(data, ContainerRef::to_owned)).filter(Container::is_packed)
        });
    }

    /// Returns the content of an entry, unless the edit does more than to state valid data.
    fn entry(&self, entry: &EditNode, key_counts: &mut KeyCounts) -> Option<Container> {
        if !sets_data(entry.operation) {
            return None;
        }
        let content = self.content(entry.opened().children(), entry.operation, key_counts)?;

        let keys = self.schema.keys(entry.node);
        key_counts.insert(entry.node, keys.len());
        let first_leafs = content.as_ref().own_leafs().map(|(leaf, _)| leaf).take(keys.len());
        first_leafs.eq(keys.iter().copied()).then_some(content)
    }

    fn content(
        &self,
        children: &[EditNode],
        operation: EditOperation,
        key_counts: &mut KeyCounts,
    ) -> Option<Container> {
        if children.iter().any(|child| child.operation != operation || child.insert().is_some()) {
            return None;
        }

        let mut content = ContainerBuilder::default();
        for instances in children.chunk_by(|a, b| a.node == b.node) {
            let node = instances.first()?.node;
            let is_new = match instances {
                [EditNode { value: EditValue::Leaf(text), .. }] => content.put_leaf(node, text),
                _ => content.put(node, self.child(instances, key_counts)?),
            };

            let cases = &self.schema.node(node).cases;
            let excludes =
                |other: &EditNode| exclude_each_other(cases, &self.schema.node(other.node).cases);
            if !is_new || !cases.is_empty() && children.iter().any(excludes) {
                return None;
            }
        }
        Some(content.finish())
    }

    /// Returns the data of a container, a list or a leaf-list.
    fn child(&self, instances: &[EditNode], key_counts: &mut KeyCounts) -> Option<Child> {
        let EditNode { node, operation, value } = instances.first()?;
        let order = order(self.schema, *node);
        match value {
            EditValue::Container(children) if instances.len() == 1 => {
                let content = self.content(children, *operation, key_counts)?;
                let is_data =
                    !content.is_empty() || !self.schema.node(*node).is_non_presence_container();
                is_data.then_some(Child::Container(content))
            }
            EditValue::Entry(_) => {
                let mut entries = Entries::new(order, self.seed);
                for entry in instances {
                    entries.insert(entry.key()?.clone(), self.entry(entry, key_counts)?);
                }
                (entries.len() == instances.len()).then_some(Child::List(entries))
            }
            EditValue::Item(_) => {
                let mut items = Entries::new(order, self.seed);
                for item in instances {
                    let EditValue::Item(item) = &item.value else { return None };
                    items.insert(item.key.clone(), item.value.clone());
                }
                (items.len() == instances.len()).then_some(Child::LeafList(items))
            }
            EditValue::Container(_)
            | EditValue::Leaf(_)
            | EditValue::Absent
            | EditValue::Any(_) => None,
        }
    }
}
