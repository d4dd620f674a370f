//! Properties that hold for all edits. They are checked with random trees and edits, and against a
//! naive model of RFC 6241, 7.2.

mod merging;

use super::apply::{apply_edit, tree_of};
use super::candidate::Candidate;
use super::candidate::graft::graft;
use super::candidate::merge::merge;
use super::edit::explicit_data::ExplicitData;
use super::edit::{
    DefaultOperation, Edit, EditEntry, EditItem, EditNode, EditOperation, EditValue, Insert,
};
use super::footprint::Footprint;
use super::testing::{Dice, MODEL, edit, schema, show, show_error, tree};
use crate::base::ids::Revision;
use crate::base::steps::Steps;
use crate::yang::libyang::compile_for_test;
use crate::yang::schema::{CaseOf, NodeId, NodeKind, OrderedBy, Schema};
use crate::yang::tree::{ChildRef, ContainerRef, Key, Seed, Text, Tree, diff};

const ROUNDS: u64 = 3000;

/// Creates random edits for the test module. They contain neither duplicate nodes nor data of two
/// cases of a choice, because the parser of requests rejects both.
struct RandomEdits<'a> {
    schema: &'a Schema,
    dice: Dice,
    /// On average, one in this many nodes gets its own operation. With 0, no node does.
    operations: usize,
}

impl RandomEdits<'_> {
    fn edit(&mut self) -> Edit {
        let (default_operation, operation) = match self.dice.below(6) {
            0 if self.operations > 0 => (DefaultOperation::Replace, EditOperation::Replace),
            1 | 2 if self.operations > 0 => (DefaultOperation::None, EditOperation::None),
            _ => (DefaultOperation::Merge, EditOperation::Merge),
        };
        let top = self.schema.top.clone();
        Edit { default_operation, nodes: self.nodes(&top, operation) }
    }

    fn nodes(&mut self, among: &[NodeId], inherited: EditOperation) -> Vec<EditNode> {
        let mut nodes: Vec<EditNode> = Vec::new();
        for _ in 0..1 + self.dice.below(4) {
            let id = *self.dice.pick(among);
            let mut node = self.node(id, inherited);
            let inside = self.children(&node);
            if let Some(children) = node.children_mut() {
                *children = inside.into();
            }
            let twice = nodes.iter().any(|other| same_instance(other, &node));
            let cases = |node: &EditNode| {
                let gone = matches!(node.operation, EditOperation::Delete | EditOperation::Remove);
                if gone { [].as_slice() } else { &self.schema.node(node.node).cases }
            };
            let two_cases = nodes.iter().any(|other| exclude(cases(other), cases(&node)));
            if !twice && !two_cases {
                nodes.push(node);
            }
        }
        nodes
    }

    fn word(&mut self) -> Text {
        Text::new(self.dice.pick(&["a", "b", "d"]))
    }

    fn node(&mut self, id: NodeId, inherited: EditOperation) -> EditNode {
        let all = [
            EditOperation::Merge,
            EditOperation::Merge,
            EditOperation::Replace,
            EditOperation::Create,
            EditOperation::Delete,
            EditOperation::Remove,
            EditOperation::Remove,
        ];
        let own = self.operations > 0 && self.dice.below(self.operations) == 0;
        let operation = if own { *self.dice.pick(&all) } else { inherited };
        let number = |dice: &mut Dice| Text::new(dice.pick(&["1", "2", "10"]));
        let (mut value, order) = match &self.schema.node(id).kind {
            NodeKind::Container { .. } => (EditValue::Container(Box::default()), OrderedBy::System),
            NodeKind::List(list) => {
                let mut values = vec![self.word()];
                values.extend((1..list.keys.len()).map(|_| number(&mut self.dice)));
                let key = self.schema.list_key(id, &values);
                let (values, children) = (values.into(), Box::default());
                let entry = EditEntry::new(key, values, children, None);
                (EditValue::Entry(entry), list.order)
            }
            NodeKind::LeafList(items) => {
                let numbers = *self.schema.node(id).name == *"ll";
                let value = if numbers { number(&mut self.dice) } else { self.word() };
                let gone = matches!(operation, EditOperation::Delete | EditOperation::Remove);
                if gone && items.order == OrderedBy::System && self.dice.below(6) == 0 {
                    (EditValue::Absent, OrderedBy::System)
                } else {
                    let key = self.schema.leaf_list_key(id, &value);
                    (EditValue::Item(Box::new(EditItem { key, value, insert: None })), items.order)
                }
            }
            NodeKind::Leaf(_) => (EditValue::Leaf(number(&mut self.dice)), OrderedBy::System),
            _ => (EditValue::Any(self.word().as_str().into()), OrderedBy::System),
        };
        let insert = (order == OrderedBy::User && self.operations > 0 && self.dice.below(3) == 0)
            .then(|| Box::new(self.insert(id)));
        match &mut value {
            EditValue::Entry(entry) => *entry.insert_mut() = insert,
            EditValue::Item(item) => item.insert = insert,
            _ => assert!(insert.is_none(), "only entries have a position"),
        }
        EditNode { node: id, operation, value }
    }

    fn insert(&mut self, id: NodeId) -> Insert {
        let anchor = self.word();
        let key = match self.schema.node(id).kind {
            NodeKind::List(_) => self.schema.list_key(id, &[anchor]),
            _ => self.schema.leaf_list_key(id, &anchor),
        };
        match self.dice.below(4) {
            0 => Insert::First,
            1 => Insert::Last,
            2 => Insert::Before(key),
            _ => Insert::After(key),
        }
    }

    fn children(&mut self, node: &EditNode) -> Vec<EditNode> {
        let among: Vec<NodeId> = self.schema.node(node.node).children.to_vec();
        let (keys, rest): (Vec<NodeId>, Vec<NodeId>) = among.into_iter().partition(
            |id| matches!(&self.schema.node(*id).kind, NodeKind::Leaf(leaf) if leaf.key.is_some()),
        );
        let mut children = Vec::new();
        if let EditValue::Entry(entry) = &node.value {
            for (key, value) in keys.iter().zip(entry.values()) {
                let mut leaf = self.node(*key, node.operation);
                leaf.value = EditValue::Leaf(value.clone());
                children.push(leaf);
            }
        }
        if !rest.is_empty() && self.dice.below(4) > 0 {
            children.extend(self.nodes(&rest, node.operation));
        }
        children
    }

    fn tree(&mut self) -> Tree {
        let operations = std::mem::replace(&mut self.operations, 0);
        let edit = self.edit();
        self.operations = operations;
        tree_of(self.schema, Seed::default(), &edit).unwrap()
    }
}

fn same_instance(a: &EditNode, b: &EditNode) -> bool {
    let whole = |edit: &EditNode| edit.value == EditValue::Absent;
    a.node == b.node && (a.key() == b.key() || whole(a) || whole(b))
}

fn exclude(a: &[CaseOf], b: &[CaseOf]) -> bool {
    a.iter().any(|a| b.iter().any(|b| a.choice == b.choice && a.case != b.case))
}

#[track_caller]
fn for_random(mut law: impl FnMut(&mut RandomEdits<'_>)) {
    let schema = schema();
    for seed in 0..ROUNDS {
        let mut random = RandomEdits { schema: &schema, dice: Dice(seed), operations: 3 };
        law(&mut random);
    }
}

// The naive model: a document as a list of elements, which it searches and copies.

#[derive(Debug, Clone, PartialEq)]
struct ModelElement {
    node: NodeId,
    key: Option<Key>,
    text: String,
    children: Vec<ModelElement>,
}

fn document(parent: ContainerRef<'_>) -> Vec<ModelElement> {
    let mut elements = Vec::new();
    for (node, child) in parent.iter() {
        let element = |key: Option<&Key>, text: &str, children| ModelElement {
            node,
            key: key.cloned(),
            text: text.to_owned(),
            children,
        };
        match child {
            ChildRef::Leaf(text) => elements.push(element(None, text, vec![])),
            ChildRef::Any(xml) => elements.push(element(None, xml, vec![])),
            ChildRef::Container(inner) => elements.push(element(None, "", document(inner))),
            ChildRef::List(list) => elements
                .extend(list.iter().map(|(key, entry)| element(Some(key), "", document(entry)))),
            ChildRef::LeafList(items) => {
                elements.extend(items.iter().map(|(key, value)| element(Some(key), value, vec![])))
            }
        }
    }
    elements
}

struct NaiveModel<'a>(&'a Schema);

impl NaiveModel<'_> {
    fn order(&self, id: NodeId) -> OrderedBy {
        self.0.node(id).elements().map_or(OrderedBy::System, |elements| elements.order)
    }

    fn edit(&self, before: &[ModelElement], edit: &Edit) -> Option<Vec<ModelElement>> {
        let replace = edit.default_operation == DefaultOperation::Replace;
        self.children(before, if replace { Vec::new() } else { before.to_vec() }, &edit.nodes)
    }

    fn children(
        &self,
        before: &[ModelElement],
        mut after: Vec<ModelElement>,
        edits: &[EditNode],
    ) -> Option<Vec<ModelElement>> {
        for edit in edits.iter().filter(|edit| edit.value == EditValue::Absent) {
            after.retain(|element| element.node != edit.node);
        }
        for edit in edits {
            self.child(before, &mut after, edit)?;
        }
        // New data of a case remove the data of the other cases.
        let new: Vec<NodeId> = after
            .iter()
            .map(|element| element.node)
            .filter(|node| before.iter().all(|old| old.node != *node))
            .collect();
        for node in new {
            let cases = &self.0.node(node).cases;
            after.retain(|element| !exclude(&self.0.node(element.node).cases, cases));
        }
        after.sort_by(|a, b| {
            let by_key = if self.order(a.node) == OrderedBy::System {
                a.key.cmp(&b.key)
            } else {
                std::cmp::Ordering::Equal
            };
            a.node.cmp(&b.node).then(by_key)
        });
        Some(after)
    }

    fn child(
        &self,
        before: &[ModelElement],
        after: &mut Vec<ModelElement>,
        edit: &EditNode,
    ) -> Option<()> {
        let kind = &self.0.node(edit.node).kind;
        let whole = edit.value == EditValue::Absent;
        let is_it =
            |e: &ModelElement| e.node == edit.node && (whole || e.key.as_ref() == edit.key());
        let old = before.iter().find(|element| is_it(element));
        let implied = matches!(kind, NodeKind::Container { presence: false });
        if edit.operation == EditOperation::Create && old.is_some() {
            return None;
        }
        let needs_node = matches!(edit.operation, EditOperation::Delete | EditOperation::None);
        if needs_node && old.is_none() && !implied {
            return None;
        }
        let gone = matches!(edit.operation, EditOperation::Delete | EditOperation::Remove);
        if matches!(kind, NodeKind::Leaf(leaf) if leaf.key.is_some()) {
            return (!gone).then_some(());
        }
        if edit.insert().is_some() && (gone || edit.operation == EditOperation::None) {
            return None;
        }
        if gone {
            after.retain(|element| !is_it(element));
            return (!states(edit.children())).then_some(());
        }
        let fresh = matches!(edit.operation, EditOperation::Replace | EditOperation::Create);
        let old_children = old.map_or(vec![], |old| old.children.clone());
        let mut start = if fresh { vec![] } else { old_children.clone() };
        if let (EditValue::Entry(entry), NodeKind::List(list)) = (&edit.value, kind) {
            start.retain(|child| !list.keys.contains(&child.node));
            let keys = list.keys.iter().zip(entry.values());
            start.extend(keys.map(|(node, value)| ModelElement {
                node: *node,
                key: None,
                text: value.to_string(),
                children: vec![],
            }));
        }
        let at = self.insert_index(after, edit)?;
        let children = self.children(&old_children, start, edit.children())?;
        let text = match &edit.value {
            EditValue::Leaf(_) | EditValue::Any(_) if edit.operation == EditOperation::None => {
                old?.text.clone()
            }
            EditValue::Leaf(text) => text.to_string(),
            EditValue::Any(xml) => xml.to_string(),
            EditValue::Item(item) => item.value.to_string(),
            _ => String::new(),
        };
        let empty = implied && children.is_empty();
        let element = ModelElement { node: edit.node, key: edit.key().cloned(), text, children };
        after.retain(|other| !is_it(other));
        if !empty {
            after.insert(at.min(after.len()), element);
        }
        Some(())
    }

    /// Returns the index at which the edited element must be inserted, after it has been taken out.
    fn insert_index(&self, after: &[ModelElement], edit: &EditNode) -> Option<usize> {
        let mine = |e: &&ModelElement| e.node == edit.node && e.key.as_ref() == edit.key();
        let without: Vec<&ModelElement> = after.iter().filter(|e| !mine(e)).collect();
        let current = after.iter().position(|e| mine(&e));
        let find = |key: &Key| {
            let anchor = |e: &&ModelElement| e.node == edit.node && e.key.as_ref() == Some(key);
            without.iter().position(anchor)
        };
        match edit.insert() {
            None => Some(current.unwrap_or(without.len())),
            Some(Insert::First) => Some(0),
            Some(Insert::Last) => Some(without.len()),
            Some(Insert::Before(key) | Insert::After(key)) if Some(key) == edit.key() => current,
            Some(Insert::Before(key)) => find(key),
            Some(Insert::After(key)) => find(key).map(|at| at + 1),
        }
    }
}

fn states(edits: &[EditNode]) -> bool {
    edits.iter().any(|edit| {
        matches!(
            edit.operation,
            EditOperation::Merge | EditOperation::Replace | EditOperation::Create
        ) || states(edit.children())
    })
}

#[test]
fn an_edit_agrees_with_the_naive_model() {
    let (mut done, mut refused) = (0, 0);
    for_random(|random| {
        let (before, edit) = (random.tree(), random.edit());
        let model = NaiveModel(random.schema).edit(&document(before.root.as_ref()), &edit);
        let context = || format!("{} {edit:#?}", show(random.schema, &before));
        match (apply_edit(random.schema, &before, &edit), model) {
            (Ok(edited), Some(model)) => {
                assert_eq!(document(edited.tree.root.as_ref()), model, "{}", context());
                done += 1;
            }
            (Err(_), None) => refused += 1,
            (Ok(edited), None) => {
                panic!("done: {} {}", show(random.schema, &edited.tree), context())
            }
            (Err(error), Some(_)) => panic!("{} {}", show_error(random.schema, &error), context()),
        }
    });
    assert!(done > ROUNDS / 4 && refused > ROUNDS / 10, "{done} {refused}");
}

#[test]
fn an_edit_keeps_the_invariants_of_the_tree() {
    for_random(|random| {
        let (before, edit) = (random.tree(), random.edit());
        if let Ok(edited) = apply_edit(random.schema, &before, &edit) {
            // This panics if the tree contains an empty list or container, or a key that does not
            // match its entry.
            show(random.schema, &edited.tree);
        }
    });
}

/// Shuffles siblings, but keeps the order of the entries of each user-ordered list.
fn shuffle(schema: &Schema, dice: &mut Dice, nodes: &mut [EditNode]) {
    let mut order: Vec<usize> = (0..nodes.len()).collect();
    dice.shuffle(&mut order);
    let user = |node: &EditNode| NaiveModel(schema).order(node.node) == OrderedBy::User;
    let old = nodes.to_vec();
    let mut lists: std::collections::BTreeMap<NodeId, Vec<usize>> = Default::default();
    for (at, node) in old.iter().enumerate().filter(|(_, node)| user(node)).rev() {
        lists.entry(node.node).or_default().push(at);
    }
    for (to, from) in order.iter().enumerate() {
        let from = lists.get_mut(&old[*from].node).and_then(Vec::pop).unwrap_or(*from);
        nodes[to] = old[from].clone();
        if let Some(children) = nodes[to].children_mut() {
            shuffle(schema, dice, children);
        }
    }
}

#[test]
fn the_order_of_siblings_does_not_matter() {
    for_random(|random| {
        let (before, edit) = (random.tree(), random.edit());
        let mut other = edit.clone();
        shuffle(random.schema, &mut random.dice, &mut other.nodes);
        let result = |edit| apply_edit(random.schema, &before, edit).ok();
        let (one, two) = (result(&edit), result(&other));
        assert_eq!(one.is_some(), two.is_some(), "{edit:#?} {other:#?}");
        if let (Some(one), Some(two)) = (one, two) {
            assert_eq!(one.tree, two.tree, "{edit:#?} {other:#?}");
            assert_eq!(roots(&one.footprint), roots(&two.footprint), "{edit:#?} {other:#?}");
        }
    });
}

/// Packs all entries that can be packed, and returns their number.
fn pack(schema: &Schema, nodes: &mut [EditNode]) -> usize {
    let inner = nodes.iter_mut().filter_map(EditNode::children_mut);
    let below: usize = inner.map(|children| pack(schema, children)).sum();
    super::edit::EntryPacker::new(schema).pack(nodes);
    below + nodes.iter().filter(|node| node.is_packed()).count()
}

#[test]
#[ignore = "slow"]
fn packed_entries_have_the_same_effect_and_cost_and_can_be_sent() {
    let mut packed_entries = 0;
    for_random(|random| {
        let (before, edit) = (random.tree(), random.edit());
        let mut packed = edit.clone();
        packed_entries += pack(random.schema, &mut packed.nodes);
        let sent: Edit = postcard::from_bytes(&postcard::to_vec(&packed).unwrap()).unwrap();
        assert_eq!(sent, packed);
        // The second time, the edit meets equal entries.
        let again = apply_edit(random.schema, &before, &edit).map(|it| it.tree).unwrap_or_default();
        for before in [before, again] {
            let result = |edit| {
                let it = apply_edit(random.schema, &before, edit).ok()?;
                Some((it.tree.digest(random.schema), roots(&it.footprint), it.has_preconditions))
            };
            assert_eq!(
                [result(&packed), result(&sent)],
                [(); 2].map(|()| result(&edit)),
                "{edit:#?}"
            );
        }
    });
    assert!(packed_entries > 100, "{packed_entries}");
}

/// Removes values and order, so that only the existing nodes are compared.
fn shape(mut elements: Vec<ModelElement>) -> Vec<ModelElement> {
    elements.sort_by_key(|element| (element.node, element.key.clone()));
    for element in &mut elements {
        element.text.clear();
        element.children = shape(std::mem::take(&mut element.children));
    }
    elements
}

/// With a `when` on every top-level node, no node is left out of the explicit data. Nodes that were
/// deleted later, or removed because another case was selected, are not explicit any more.
#[test]
#[ignore = "slow"]
fn every_node_that_edits_have_created_is_explicit() {
    let model = MODEL
        .replace("container c {", "container c { when \"true()\";")
        .replace("container q {", "container q { when \"true()\";")
        .replace("leaf top {", "leaf top { when \"true()\";");
    let schema = compile_for_test(&[("t", &model)]);
    let mut edits = 0;
    for seed in 0..ROUNDS {
        let mut random = RandomEdits { schema: &schema, dice: Dice(seed), operations: 3 };
        let mut tree = Tree::empty(Seed::default());
        let mut explicit = ExplicitData::empty(tree.seed);
        for _ in 0..6 {
            let edit = random.edit();
            let Ok(edited) = apply_edit(&schema, &tree, &edit) else { continue };
            explicit.add(&schema, &edit).unwrap();
            let ExplicitData::Nodes(nodes) = &explicit else { break };
            let shapes = [&edited.tree, nodes].map(|tree| shape(document(tree.root.as_ref())));
            assert_eq!(shapes[0], shapes[1], "{} {edit:#?}", show(&schema, &tree));
            tree = edited.tree;
            edits += 1;
        }
    }
    assert!(edits > ROUNDS, "{edits}");
}

fn roots(footprint: &Footprint) -> Vec<crate::yang::tree::KeyPath> {
    footprint.roots().collect()
}

#[test]
#[ignore = "slow"]
fn a_repeated_merge_changes_nothing() {
    for_random(|random| {
        random.operations = 0;
        let (before, edit) = (random.tree(), random.edit());
        let once = apply_edit(random.schema, &before, &edit).unwrap().tree;
        let twice = apply_edit(random.schema, &once, &edit).unwrap().tree;
        assert_eq!(once, twice);
    });
}

/// Sets the same operation on all nodes of an edit.
fn uniform(nodes: &mut [EditNode], operation: EditOperation) {
    for node in nodes {
        node.operation = operation;
        if let Some(children) = node.children_mut() {
            uniform(children, operation);
        }
    }
}

#[test]
fn replacing_the_datastore_by_a_payload_gives_the_payload() {
    for_random(|random| {
        random.operations = 0;
        let (before, mut edit) = (random.tree(), random.edit());
        let payload = tree_of(random.schema, before.seed, &edit).unwrap();
        uniform(&mut edit.nodes, EditOperation::Replace);
        edit.default_operation = DefaultOperation::Replace;
        let replaced = apply_edit(random.schema, &before, &edit).unwrap().tree;
        assert_eq!(replaced, payload);
    });
}

#[test]
fn the_footprints_of_edit_and_diff_contain_every_change() {
    for_random(|random| {
        let (before, edit) = (random.tree(), random.edit());
        let Ok(edited) = apply_edit(random.schema, &before, &edit) else { return };
        let difference = diff(&before, &edited.tree);
        let of_diff = Footprint::from_diff(random.schema, &before, &difference);
        for footprint in [&edited.footprint, &of_diff] {
            let mut grafted = before.clone();
            for root in footprint.roots() {
                graft(random.schema, &mut grafted, &edited.tree, &root).unwrap();
            }
            assert_eq!(grafted, edited.tree, "{edit:#?}");
        }
        for root in of_diff.roots() {
            assert!(edited.footprint.overlaps(&root), "{root:?} {edit:#?}");
        }
    });
}

#[test]
fn edits_without_a_conflict_commute_and_agree_with_rebase() {
    let (mut rebased, mut conflicts) = (0, 0);
    for_random(|random| {
        let base = random.tree();
        let (ours, theirs) = (random.edit(), random.edit());
        let mut candidate = Candidate::new(Revision(1), &base);
        let Ok(head) = apply_edit(random.schema, &base, &theirs) else { return };
        if candidate.edit(random.schema, &ours).is_err() {
            return;
        }
        // Rebases in the opposite direction too.
        let mut other = Candidate::new(Revision(1), &base);
        other.edit(random.schema, &theirs).unwrap();
        let mirrored = other.rebase(random.schema, Revision(2), candidate.tree());
        match candidate.rebase(random.schema, Revision(2), &head.tree) {
            Err(paths) => {
                assert!(!paths.is_empty());
                conflicts += 1;
            }
            Ok(tree) => {
                show(random.schema, &tree);
                if let Ok(mirrored) = mirrored {
                    assert_eq!(tree, mirrored, "{ours:#?} {theirs:#?}");
                }
                // The other edit may have set values that did not change. Its footprint contains
                // them, but the diff does not.
                let ours_on_base = crate::datastore::candidate::merge::ChangedTree {
                    tree: candidate.tree(),
                    footprint: &candidate.footprint,
                };
                let steps = Steps::only(u64::MAX);
                let merged = merge(random.schema, &base, ours_on_base, &head.tree, &steps).unwrap();
                assert!(merged.is_none_or(|merged| merged == tree), "{ours:#?} {theirs:#?}");
                let disjoint = candidate.footprint.conflicts(&head.footprint, 1).is_empty();
                let mut orders = vec![(&head.tree, &ours)];
                if disjoint {
                    orders.push((candidate.tree(), &theirs));
                }
                for (first, then) in orders {
                    if let Ok(edited) = apply_edit(random.schema, first, then) {
                        assert_eq!(
                            edited.tree,
                            tree,
                            "{} {ours:#?} {theirs:#?}",
                            show(random.schema, &base)
                        );
                    }
                }
                rebased += 1;
            }
        }
    });
    assert!(rebased > ROUNDS / 20 && conflicts > ROUNDS / 20, "{rebased} {conflicts}");
}
