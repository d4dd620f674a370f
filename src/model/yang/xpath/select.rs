//! Selects a part of a tree with an XPath expression (RFC 6241, 8.9). The result contains the
//! selected nodes with everything in them, their ancestors, and the keys of all list entries on the
//! path.

use super::evaluate::axes::MatchingChildren;
use super::evaluate::nodes::{ArenaNode, Data, Instance, ROOT, XpathNode};
use super::evaluate::{EvaluationContext, EvaluationError, EvaluationFrame, Evaluator};
use super::report::ReportedTree;
use super::syntax::ast::{Axis, CompiledExpression, Expr, LocationPath, LocationStep, NodeTest};
use crate::yang::schema::{NodeId, OrderedBy};
use crate::yang::tree::container::ContainerBuilder;
use crate::yang::tree::entries::EntriesBuilder;
use crate::yang::tree::{
    Child, ChildRef, Container, Key, KeyPath, LeafListEntries, LeafListRef, Tree,
};

/// Returns the part of a tree that a node-set expression selects.
///
/// # Errors
/// Returns an error if a limit is reached. The number of steps is only limited by those of `tree`.
pub(crate) fn select<'a>(
    tree: &mut ReportedTree<'a>,
    compiled: &'a CompiledExpression,
) -> Result<Tree, EvaluationError> {
    let evaluator = &mut tree.evaluator;
    let mut frame = EvaluationFrame::new(compiled, ROOT);
    let mut nodes = Vec::new();
    let root = std::slice::from_ref(&compiled.root);
    let parts = if let Expr::Union(parts) = &compiled.root { parts } else { root };
    for part in parts {
        evaluator.pick(&mut frame, part, &mut nodes)?;
    }
    if parts.len() > 1 || !evaluator.arena.is_level(&nodes) {
        evaluator.sort(&mut nodes)?;
    }
    let seed = tree.seed;
    Ok(Tree { root: SelectionBuilder { tree }.inner(&nodes, 0)?.unwrap_or_default(), seed })
}

/// Returns the paths of the first `limit` nodes that a node-set expression selects. A text node counts as its leaf.
///
/// # Errors
/// As `select`.
pub fn selected_paths<'a>(
    tree: &mut ReportedTree<'a>,
    compiled: &'a CompiledExpression,
    limit: usize,
) -> Result<Vec<KeyPath>, EvaluationError> {
    let (evaluator, mut frame) = (&mut tree.evaluator, EvaluationFrame::new(compiled, ROOT));
    let context = EvaluationContext { node: ROOT, position: 1, size: 1 };
    let nodes = evaluator.nodes(&mut frame, &compiled.root, context)?;
    let arena = &evaluator.arena;
    let path = |node: XpathNode| {
        let upwards = std::iter::successors(Some(arena.get(node)), |it| Some(arena.get(it.parent)));
        let elements =
            upwards.take_while(|it| it.depth > 0).filter(|it| !matches!(it.data, Data::Text(_)));
        let key = |it: &ArenaNode<'_>| {
            if let Instance::Entry(key) = it.instance { Some(key.clone()) } else { None }
        };
        let mut steps = Vec::from_iter(elements.filter_map(|it| Some((it.schema?, key(it)))));
        steps.reverse();
        KeyPath(steps)
    };
    Ok(nodes.into_iter().take(limit).map(path).collect())
}

impl<'a> Evaluator<'a> {
    /// Adds the nodes that an expression selects. If the last step is only a name, all entries of a
    /// list are added as one node.
    fn pick(
        &mut self,
        frame: &mut EvaluationFrame,
        expr: &'a Expr,
        nodes: &mut Vec<XpathNode>,
    ) -> Result<(), EvaluationError> {
        let context = EvaluationContext { node: ROOT, position: 1, size: 1 };
        let whole = |step: &&LocationStep| {
            let is_child = step.axis == Axis::Child && step.predicates.is_empty();
            is_child && !matches!(step.test, NodeTest::Node | NodeTest::Text | NodeTest::Nothing)
        };
        if let Expr::Path(LocationPath { start, steps }) = expr
            && let Some((last, steps)) = steps.split_last().filter(|(last, _)| whole(last))
        {
            let start = self.start(frame, start, context)?;
            for parent in self.steps(frame, start, steps)? {
                self.pick_children(frame, parent, last, nodes)?;
            }
            return Ok(());
        }
        nodes.append(&mut self.nodes(frame, expr, context)?);
        Ok(())
    }

    fn pick_children(
        &mut self,
        frame: &mut EvaluationFrame,
        parent: XpathNode,
        step: &'a LocationStep,
        nodes: &mut Vec<XpathNode>,
    ) -> Result<(), EvaluationError> {
        let info = *self.arena.get(parent);
        let Data::Inner(_) = info.data else { return Ok(()) };
        let matching = self.resolve(frame, step, info.schema)?;
        let ids: &[NodeId] = match &matching {
            MatchingChildren::One(id) => id.as_slice(),
            MatchingChildren::Several(ids) => ids,
        };
        for id in ids {
            if self.has_child(parent, *id)? {
                nodes.push(self.arena.push(parent, *id, Instance::Only, Data::Opaque));
                self.charge(1)?;
            }
        }
        Ok(())
    }
}

/// Builds a tree from selected nodes.
struct SelectionBuilder<'t, 'a> {
    tree: &'t mut ReportedTree<'a>,
}

impl<'a> SelectionBuilder<'_, 'a> {
    /// Returns the ancestor of `node` that has `depth` ancestors, or `node` itself.
    fn at_depth(&self, node: XpathNode, depth: u32) -> XpathNode {
        let arena = &self.tree.evaluator.arena;
        let above = arena.get(node).depth.saturating_sub(depth);
        (0..above).fold(node, |node, _| arena.get(node).parent)
    }

    fn ancestor_at_depth(&self, node: XpathNode, depth: u32) -> &ArenaNode<'a> {
        self.tree.evaluator.arena.get(self.at_depth(node, depth))
    }

    /// Removes the first nodes from `nodes`, as long as their ancestors at `depth` have the same
    /// `property`. Returns the property and these nodes.
    fn next_group<'n, T: PartialEq>(
        &self,
        nodes: &mut &'n [XpathNode],
        depth: u32,
        property: impl Fn(&ArenaNode<'a>) -> Option<T>,
    ) -> Option<(T, &'n [XpathNode])> {
        let of = |node: &XpathNode| property(self.ancestor_at_depth(*node, depth));
        let first = of(nodes.first()?);
        let len = nodes.iter().take_while(|node| of(node) == first).count();
        first.zip(nodes.split_off(..len))
    }

    /// Returns the selected part of a container, list entry or tree that has `depth` ancestors.
    /// `nodes` are the selected nodes in it, in document order. Returns `None` if nothing is left of them.
    fn inner(
        &mut self,
        mut nodes: &[XpathNode],
        depth: u32,
    ) -> Result<Option<Container>, EvaluationError> {
        let Some((&first, others)) = nodes.split_first() else { return Ok(None) };
        let node = self.at_depth(first, depth);
        if node == first {
            let own = self.tree.select_content(node)?;
            let below = if self.tree.limits_depth() { self.inner(others, depth)? } else { None };
            return Ok(Container::union(own, below, self.tree.steps)?);
        }
        self.tree.steps.take_count(nodes.len())?;
        let (mut builder, mut is_empty) = (ContainerBuilder::default(), true);
        while let Some((id, group)) = self.next_group(&mut nodes, depth + 1, |child| child.schema) {
            if let Some(some) = self.child(node, id, group, depth + 1)? {
                builder.put(id, some);
                is_empty = false;
            }
        }
        let owner = self.tree.evaluator.arena.get(node).schema;
        for key in owner.map_or(&[][..], |owner| self.tree.schema.keys(owner)) {
            if let Some(value) = self.tree.stored(node).leaf(*key) {
                // If the key itself was selected, this replaces it.
                builder.put_leaf(*key, value);
            }
        }
        Ok((!is_empty).then(|| builder.finish()))
    }

    fn child(
        &mut self,
        parent: XpathNode,
        id: NodeId,
        mut nodes: &[XpathNode],
        depth: u32,
    ) -> Result<Option<Child>, EvaluationError> {
        let is_all = |node: &XpathNode| {
            let info = self.tree.evaluator.arena.get(*node);
            info.depth == depth && matches!(info.instance, Instance::Only)
        };
        if let Some((_, others)) = nodes.split_first().filter(|(first, _)| is_all(first)) {
            let own = self.tree.select_child(parent, id)?;
            let is_cut = self.tree.limits_depth() && !others.is_empty();
            let below = if is_cut { self.child(parent, id, others, depth)? } else { None };
            return Ok(Child::union(own, below, self.tree.steps)?);
        }
        if self.tree.schema.type_of(id).is_some() {
            return Ok(match self.tree.select_child(parent, id)? {
                Some(Child::LeafList(all)) => {
                    Some(Child::LeafList(self.items(id, all.as_ref(), nodes, depth)))
                }
                // If the text node of a leaf was selected, return the leaf.
                leaf => leaf,
            });
        }
        let Some(ChildRef::List(list)) = self.tree.stored(parent).get(id) else {
            return Ok(self.inner(nodes, depth)?.map(Child::Container));
        };
        let key = |entry: &ArenaNode<'a>| match entry.instance {
            Instance::Entry(key) => Some(key),
            Instance::Only | Instance::Default(_) => None,
        };
        let mut some = EntriesBuilder::new(list.order(), self.tree.seed);
        while let Some((key, group)) = self.next_group(&mut nodes, depth, key) {
            if let Some(entry) = self.inner(group, depth)? {
                some.push(key.clone(), entry);
            }
        }
        Ok(Some(some.finish()).filter(|some| !some.is_empty()).map(Child::List))
    }

    /// Returns the selected entries of a leaf-list.
    fn items(
        &self,
        id: NodeId,
        all: LeafListRef<'_>,
        nodes: &[XpathNode],
        depth: u32,
    ) -> LeafListEntries {
        let ReportedTree { schema, evaluator, seed, .. } = &*self.tree;
        let key = |node: &XpathNode| {
            let item = self.at_depth(*node, depth);
            let of_default = || Some(schema.leaf_list_key(id, evaluator.value(item)?));
            evaluator.key(item).cloned().or_else(of_default)
        };
        let mut keys: Vec<Key> = nodes.iter().filter_map(key).collect();
        if all.order() == OrderedBy::System {
            // Defaults are in the order of their statements.
            keys.sort_unstable();
        }
        let mut some = EntriesBuilder::new(all.order(), *seed);
        for key in keys {
            if let Some(value) = all.get(&key) {
                some.push(key, value.into());
            }
        }
        some.finish()
    }
}
