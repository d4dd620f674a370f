//! Finds the default values that a change brings into use, or takes out of use.

use super::influences::{Influences, is_conditional, is_implied};
use super::{EvaluationError, ReportedTree, RetrievalMode, XpathNode};
use crate::base::steps::{Steps, Stopped};
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{
    ContainerExistence, Diff, EntriesChange, EntryChange, ListRef, NodeChange, Text, Tree,
};

/// A search for defaults at and below a schema path.
///
/// It leaves out what the changes of stored nodes already say: leafs that are set or deleted,
/// everything in deleted entries and containers with `presence`, and the defaults without a condition
/// in new ones, unless these are above the path.
pub struct DefaultSearch<'a> {
    pub schema: &'a Schema,
    pub within: &'a [NodeId],
    /// The influences on `within`.
    pub influences: &'a Influences,
    /// The configuration before and after the change.
    pub before_after: [&'a Tree; 2],
    pub difference: &'a Diff,
    pub baseline: Baseline,
}

/// The defaults that count as in use before the change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Baseline {
    InUse,
    /// Those that an application knows. It knows none at first, and forgets those in a deleted container.
    Known,
}

/// Receives the path of a default, and its value before and after the change. One of them is `None`.
type DefaultVisitor<'v> =
    &'v mut dyn FnMut(&InstancePath, [Option<&str>; 2]) -> Result<(), Stopped>;

/// The recursion of its methods is at most as deep as the schema.
struct DefaultWalk<'a, 'v> {
    search: &'a DefaultSearch<'a>,
    before_after: [ReportedTree<'a>; 2],
    path: InstancePath,
    visit: DefaultVisitor<'v>,
}

/// A container, a list entry or the root, on both sides.
#[derive(Clone, Copy)]
struct ComparedNode<'a> {
    nodes: [Option<XpathNode>; 2],
    /// `None` if it is not known, or nothing stored has changed.
    diff: Option<&'a Diff>,
    /// True if data have changed that decide about defaults in it.
    is_influenced: bool,
    /// True if it is in a new node at or below the path, with no condition in between.
    is_expected: bool,
}

impl DefaultSearch<'_> {
    /// Visits the defaults that begin or cease to be in use.
    ///
    /// # Errors
    /// The steps are used up, or `visit` has failed.
    pub fn run(&self, steps: &Steps<'_>, visit: DefaultVisitor<'_>) -> Result<(), Stopped> {
        if self.within.last().is_some_and(|last| !self.schema.node(*last).has_defaults) {
            return Ok(());
        }
        let before_after = self
            .before_after
            .map(|it| ReportedTree::new(self.schema, it, RetrievalMode::ReportAll, None, steps));
        let (mut nodes, diff) =
            (before_after.each_ref().map(|side| Some(side.root())), Some(self.difference));
        nodes[0]
            .take_if(|_| self.baseline == Baseline::Known && self.before_after[0].root.is_empty());
        let root = ComparedNode { nodes, diff, is_influenced: false, is_expected: false };
        DefaultWalk { search: self, before_after, path: InstancePath::default(), visit }
            .children(root)
    }
}

impl<'a> DefaultWalk<'a, '_> {
    fn children(&mut self, mut at: ComparedNode<'a>) -> Result<(), Stopped> {
        let DefaultSearch { schema, within, influences, .. } = *self.search;
        let owner = self.path.0.last().map(|step| step.node);
        at.is_influenced =
            at.is_influenced || at.diff.is_some_and(|it| influences.have_changed(owner, it));
        let is_one_sided = at.nodes.contains(&None);
        let children =
            within.get(self.path.0.len()).map_or(schema.children(owner), std::slice::from_ref);
        self.before_after[0].steps.take_count(children.len())?;
        for &id in children {
            let node = schema.node(id);
            let change = at.diff.and_then(|it| it.changes.iter().find(|(other, _)| *other == id));
            let change = change.map(|(_, change)| change);
            let is_conditioned =
                influences.ways.contains(&id) && (at.is_influenced || is_one_sided);
            let is_untold = is_one_sided && !at.is_expected && is_implied(node);
            let may_differ = node.config
                && node.has_defaults
                && (change.is_some() || is_conditioned || is_untold);
            match may_differ {
                false => {}
                true if node.list().is_some() => self.list(at, id, change)?,
                true if node.type_id().is_some() => self.values(at, id)?,
                true => self.container(at, id, change)?,
            }
        }
        Ok(())
    }

    fn container(
        &mut self,
        at: ComparedNode<'a>,
        id: NodeId,
        change: Option<&'a NodeChange>,
    ) -> Result<(), Stopped> {
        let is_deleted = matches!(
            change,
            Some(NodeChange::Container { existence: ContainerExistence::Removed, .. })
        );
        let (mut parents, mut nodes) = (at.nodes, [None; 2]);
        parents[0].take_if(|_| is_deleted && self.search.baseline == Baseline::Known);
        for ((side, parent), node) in self.before_after.iter_mut().zip(parents).zip(&mut nodes) {
            *node = parent.map_or(Ok(None), |it| side.enter_container(it, id)).map_err(stopped)?;
        }
        let diff =
            if let Some(NodeChange::Container { inner, .. }) = change { Some(inner) } else { None };
        self.inner(
            InstanceStep { node: id, selector: Selector::None },
            ComparedNode { nodes, diff, ..at },
        )
    }

    fn list(
        &mut self,
        at: ComparedNode<'a>,
        id: NodeId,
        change: Option<&'a NodeChange>,
    ) -> Result<(), Stopped> {
        let mut lists: [Option<ListRef<'a>>; 2] = [None; 2];
        for ((side, parent), list) in self.before_after.iter().zip(at.nodes).zip(&mut lists) {
            *list = parent.and_then(|parent| side.stored(parent).list(id));
        }
        let [old, Some(new)] = lists else { return Ok(()) };
        let changed = match change {
            Some(NodeChange::List(EntriesChange::Changed { entries, .. })) => &entries[..],
            Some(_) | None => &[],
        };
        let is_conditioned = self.search.influences.ways.contains(&id);
        let all = (is_conditioned && (old.is_none() || at.is_influenced))
            .then(|| new.iter().map(|(key, _)| key));
        let some = all.is_none().then(|| changed.iter().map(|(key, _)| key));
        for key in all.into_iter().flatten().chain(some.into_iter().flatten()) {
            let Some((_, key, entry)) = new.locate(key) else { continue };
            let mut nodes = [None; 2];
            let found = [old.and_then(|old| old.get(key)), Some(entry)];
            for (((side, parent), entry), node) in
                self.before_after.iter_mut().zip(at.nodes).zip(found).zip(&mut nodes)
            {
                *node = parent
                    .zip(entry)
                    .map(|(parent, entry)| side.enter_entry(parent, id, key, entry));
            }
            let place = changed.binary_search_by(|(other, _)| other.cmp(key)).ok();
            let diff = match place.and_then(|place| changed.get(place)) {
                Some((_, EntryChange::Changed(diff))) => Some(diff),
                Some(_) | None => None,
            };
            let value = |key: &NodeId| Text::new(entry.leaf(*key).unwrap_or_default());
            let selector = Selector::Keys(self.search.schema.keys(id).iter().map(value).collect());
            self.inner(InstanceStep { node: id, selector }, ComparedNode { nodes, diff, ..at })?;
        }
        Ok(())
    }

    /// Searches a container or a list entry that has just been entered, and leaves it.
    fn inner(&mut self, step: InstanceStep, mut at: ComparedNode<'a>) -> Result<(), Stopped> {
        let node = self.search.schema.node(step.node);
        self.path.0.push(step);
        at.is_expected = match is_implied(node) {
            true => at.is_expected && !is_conditional(node),
            false => at.nodes[0].is_none() && self.path.0.len() >= self.search.within.len(),
        };
        if at.nodes[1].is_some() || at.nodes[0].is_some() && is_implied(node) {
            self.children(at)?;
        }
        self.path.0.pop();
        let entered = self.before_after.iter_mut().zip(at.nodes).filter(|(_, node)| node.is_some());
        entered.for_each(|(side, _)| side.leave());
        Ok(())
    }

    /// Compares the defaults of a leaf or leaf-list.
    fn values(&mut self, at: ComparedNode<'a>, id: NodeId) -> Result<(), Stopped> {
        let (node, mut in_use) = (self.search.schema.node(id), [false; 2]);
        for ((side, parent), in_use) in self.before_after.iter_mut().zip(at.nodes).zip(&mut in_use)
        {
            let Some(parent) = parent else { continue };
            match side.stored(parent).get(id) {
                None => *in_use = side.evaluator.has_child(parent, id).map_err(stopped)?,
                Some(_) if node.elements().is_none() => return Ok(()),
                Some(_) => {}
            }
        }
        for value in node.defaults().iter().filter(|_| in_use[0] != in_use[1]) {
            let selector =
                node.elements().map_or(Selector::None, |_| Selector::Value(Text::new(value)));
            (self.visit)(&self.path.child(id, selector), in_use.map(|it| it.then_some(&**value)))?;
        }
        Ok(())
    }
}

/// Running is valid, so its `when` expressions are within their limits. Only the steps can end.
fn stopped(_: EvaluationError) -> Stopped {
    Stopped
}
