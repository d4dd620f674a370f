//! Encodes the difference of two trees while it compares them. A `Diff` of many entries would take
//! several times the memory of their data. The recursion is as deep as the schema.

use super::{CHANGED, CONTAINER, END, KEPT, LEAF_LIST, LIST, RecordEncoder, encode_within};
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::NodeId;
use crate::yang::tree::diff::scope::DiffScope;
use crate::yang::tree::diff::{Placed, compare_containers};
use crate::yang::tree::{
    ChildRef, Container, ContainerRef, EntryChange, Key, LeafListRef, ListRef, NodeNames, Text,
    Tree,
};
use std::collections::BTreeSet;

/// Returns the bytes of `encode_diff` for the diff from `old` to `new`.
pub fn encode_difference(old: &Tree, new: &Tree, names: &dyn NodeNames) -> Vec<u8> {
    // No comparison needs that many steps.
    encode_difference_within(old, new, names, &Steps::only(u64::MAX)).unwrap_or_default()
}

/// Encodes a difference like `encode_difference`, but in a limited number of steps.
///
/// # Errors
/// `steps` are used up.
pub fn encode_difference_within(
    old: &Tree,
    new: &Tree,
    names: &dyn NodeNames,
    steps: &Steps<'_>,
) -> Result<Vec<u8>, Stopped> {
    encode_within(names, steps, |encoder| {
        let mut comparison = EncodedComparison { encoder, unwritten: Vec::new(), steps };
        comparison.children(None, [old.root.as_ref(), new.root.as_ref()])?;
        encoder.bytes.push(END);
        Ok(())
    })
}

struct EncodedComparison<'a, 'e> {
    encoder: &'a mut RecordEncoder<'e>,
    /// The open items in which no change has been found yet, the outermost first.
    unwritten: Vec<ItemHead<'a>>,
    steps: &'a Steps<'a>,
}

enum ItemHead<'a> {
    Child { tag: u8, parent: Option<NodeId>, node: NodeId },
    Entry(&'a Key),
}

impl<'a> EncodedComparison<'a, '_> {
    fn children(
        &mut self,
        parent: Option<NodeId>,
        before_after @ [old, new]: [ContainerRef<'a>; 2],
    ) -> Result<(), Stopped> {
        if old.known_equal(new) {
            return Ok(());
        }
        if before_after.iter().all(|side| side.as_unpacked().is_none_or(Container::is_packed)) {
            return self.by_diff(parent, before_after);
        }

        for node in BTreeSet::from_iter(old.iter().chain(new.iter()).map(|(node, _)| node)) {
            self.steps.take(1)?;
            let head = |tag| ItemHead::Child { tag, parent, node };
            match before_after.map(|side| side.get(node)) {
                [Some(ChildRef::Container(old)), Some(ChildRef::Container(new))] => {
                    self.within(head(CONTAINER), |this| this.children(Some(node), [old, new]))?;
                }
                [Some(ChildRef::List(old)), Some(ChildRef::List(new))] => {
                    self.within(head(LIST), |this| this.entries(node, old, new))?;
                }
                [Some(ChildRef::LeafList(old)), Some(ChildRef::LeafList(new))] => {
                    self.within(head(LEAF_LIST), |this| this.items(old, new))?;
                }
                [Some(ChildRef::Leaf(old)), Some(ChildRef::Leaf(new))] if old == new => {}
                children => {
                    let [old, new] = children.map(|child| alone(node, child));
                    self.by_diff(parent, [old.as_ref(), new.as_ref()])?;
                }
            }
        }
        Ok(())
    }

    fn by_diff(
        &mut self,
        parent: Option<NodeId>,
        before_after: [ContainerRef<'_>; 2],
    ) -> Result<(), Stopped> {
        for (node, change) in &compare_containers(before_after, DiffScope::ALL, self.steps)?.changes
        {
            self.write_heads()?;
            if let Some(content) = self.encoder.change(parent, *node, change) {
                self.encoder.content(content)?;
            }
        }
        Ok(())
    }

    fn entries(&mut self, node: NodeId, old: ListRef<'a>, new: ListRef<'a>) -> Result<(), Stopped> {
        let (rows, placed) = old.difference(new, Container::same, self.steps)?;
        for (key, before, after) in rows {
            if let (Some(before), Some(after)) = (before, after) {
                self.within(ItemHead::Entry(key), |this| {
                    this.children(Some(node), [before, after])
                })?;
                continue;
            }

            let change = after
                .map_or(EntryChange::Removed(None), |entry| EntryChange::Created(entry.to_owned()));
            self.write_heads()?;
            if let Some(content) = self.encoder.entry_change(node, key, &change) {
                self.encoder.content(content)?;
            }
        }
        self.placed(&placed)
    }

    fn items(&mut self, old: LeafListRef<'a>, new: LeafListRef<'a>) -> Result<(), Stopped> {
        let (rows, placed) = old.difference(new, Text::eq, self.steps)?;
        for (key, before, after) in rows.filter(|(_, before, after)| before != after) {
            let change = match (before, after.map(Text::new)) {
                (_, None) => EntryChange::Removed(None),
                (None, Some(value)) => EntryChange::Created(value),
                (Some(_), Some(value)) => EntryChange::Changed(value),
            };
            self.write_heads()?;
            self.encoder.item_change(key, &change);
        }
        self.placed(&placed)
    }

    fn placed(&mut self, placed: &[Placed]) -> Result<(), Stopped> {
        if !placed.is_empty() {
            self.write_heads()?;
            self.encoder.placed(placed);
        }
        Ok(())
    }

    /// Compares the content of an item, which is written only if something in it differs.
    fn within(
        &mut self,
        head: ItemHead<'a>,
        compare: impl FnOnce(&mut Self) -> Result<(), Stopped>,
    ) -> Result<(), Stopped> {
        self.unwritten.push(head);
        compare(self)?;
        if self.unwritten.pop().is_none() {
            self.encoder.bytes.push(END);
        }
        Ok(())
    }

    /// Prepares the encoder for a change.
    fn write_heads(&mut self) -> Result<(), Stopped> {
        for head in self.unwritten.drain(..) {
            match head {
                ItemHead::Child { tag, parent, node } => {
                    self.encoder.item(tag, parent, node);
                    self.encoder.bytes.push(if tag == CONTAINER { KEPT } else { CHANGED });
                }
                ItemHead::Entry(key) => {
                    self.encoder.bytes.push(CHANGED);
                    self.encoder.blob(key.as_bytes());
                }
            }
        }
        self.encoder.flush_if_full();
        self.encoder.stopped
    }
}

/// Returns a container with only this child.
fn alone(node: NodeId, child: Option<ChildRef<'_>>) -> Container {
    let mut container = Container::default();
    if let Some(child) = child {
        container.set(node, child.to_owned());
    }
    container
}
