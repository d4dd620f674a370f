//! Axes and node tests (XPath 1.0, 2.2 and 2.3).

mod siblings;

use super::nodes::ArenaNode;
use super::nodes::{ChildInstance, ChildSlot};
use super::nodes::{Data, Instance, XpathNode};
use super::{EvaluationError, EvaluationFrame, Evaluator, VisitOutcome};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ChildRef, Key};
use crate::yang::xpath::syntax::ast::{Axis, LocationStep, NodeTest};
use std::cmp::Ordering;
use std::rc::Rc;

/// The number of schema nodes whose names can be compared in one step of the evaluation.
const NAMES_PER_STEP: usize = 16;

/// A location step and those after it.
#[derive(Debug, Clone, Copy)]
pub(in crate::yang::xpath) struct PathStep<'a> {
    pub(in crate::yang::xpath) step: &'a LocationStep,
    pub(in crate::yang::xpath) rest: &'a [LocationStep],
    /// False if children may be visited in any order.
    pub(in crate::yang::xpath) is_ordered: bool,
}

/// Selects all text nodes below a node.
static TEXTS: LocationStep = LocationStep {
    axis: Axis::Descendant,
    test: NodeTest::Text,
    predicates: Vec::new(),
    number: usize::MAX,
};

impl PathStep<'_> {
    pub(in crate::yang::xpath) const TEXTS: Self =
        Self { step: &TEXTS, rest: &[], is_ordered: true };
}

/// The children of a schema node that a name matches.
#[derive(Debug, Clone)]
pub(in crate::yang::xpath) enum MatchingChildren {
    /// At most one child.
    One(Option<NodeId>),
    Several(Rc<[NodeId]>),
}

/// A function that is called for each node on an axis. The result states whether the node is still
/// needed and whether to continue.
pub(in crate::yang::xpath) type NodeVisitor<'v, 'a> =
    &'v mut dyn FnMut(
        &mut Evaluator<'a>,
        &mut EvaluationFrame,
        XpathNode,
    ) -> Result<VisitOutcome, EvaluationError>;

/// The result of a visit. It is true if the next node should be visited, too.
type VisitFlow = Result<bool, EvaluationError>;
const CONTINUE: VisitFlow = Ok(true);

/// The descendants that are visited, and the children in which they are searched.
#[derive(Clone, Copy)]
struct Descent<'w> {
    test: &'w NodeTest,
    filter: ChildFilter<'w>,
}

/// The children that are visited.
#[derive(Clone, Copy)]
enum ChildFilter<'w> {
    All,
    /// The children that pass the test, and those that have a descendant that does.
    Towards(&'w NodeTest, &'w [bool]),
}

impl ChildFilter<'_> {
    fn takes(self, schema: &Schema, id: NodeId) -> bool {
        match self {
            Self::All => true,
            Self::Towards(test, below) => is_below(below, id) || test.names(schema, id),
        }
    }
}

fn is_below(below: &[bool], id: NodeId) -> bool {
    usize::try_from(id.0).ok().and_then(|at| below.get(at)).is_none_or(|below| *below)
}

impl NodeTest {
    /// Returns whether elements of this schema node pass the test.
    pub(in crate::yang::xpath) fn names(&self, schema: &Schema, id: NodeId) -> bool {
        let node = schema.node(id);
        match self {
            Self::Node | Self::Any => true,
            Self::AnyOf(module) => node.module == *module,
            Self::Name(module, name) => node.module == *module && node.name == *name,
            Self::NameOfAny(name) => node.name == *name,
            Self::Text | Self::Nothing => false,
        }
    }

    /// Returns the data nodes among the children that pass the test.
    pub(in crate::yang::xpath) fn children(
        &self,
        schema: &Schema,
        parent: Option<NodeId>,
    ) -> impl Iterator<Item = NodeId> {
        let candidates = if let Self::Name(_, name) | Self::NameOfAny(name) = self {
            schema.children_named(parent, name)
        } else {
            schema.children(parent)
        };
        candidates.iter().copied().filter(move |id| self.names(schema, *id))
    }

    /// Returns whether the test contains a name or module, so that only few schema nodes pass it.
    fn is_selective(&self) -> bool {
        matches!(self, Self::Name(..) | Self::NameOfAny(_) | Self::AnyOf(_))
    }

    /// Returns for each schema node whether a node below it passes the test.
    fn below(&self, schema: &Schema) -> Rc<[bool]> {
        let mut below = vec![false; schema.nodes.len()];
        // A parent has a smaller number than its children.
        for (at, node) in schema.nodes.iter().enumerate().rev() {
            let Some(parent) = node.parent.and_then(|parent| usize::try_from(parent.0).ok()) else {
                continue;
            };
            let id = NodeId(u32::try_from(at).unwrap_or(u32::MAX));
            if (below.get(at) == Some(&true) || self.names(schema, id))
                && let Some(slot) = below.get_mut(parent)
            {
                *slot = true;
            }
        }
        below.into()
    }
}

impl<'a> Evaluator<'a> {
    /// Visits the nodes that pass the test of a step, in the order of its axis.
    pub(in crate::yang::xpath) fn axis(
        &mut self,
        frame: &mut EvaluationFrame,
        current: PathStep<'a>,
        node: XpathNode,
        visit: NodeVisitor<'_, 'a>,
    ) -> VisitFlow {
        let test = &current.step.test;
        match current.step.axis {
            Axis::Child => self.children(frame, node, current, visit),
            Axis::Descendant => self.below(frame, node, current, visit),
            Axis::DescendantOrSelf => Ok(self.visit_if(frame, node, test, visit)?
                && self.below(frame, node, current, visit)?),
            Axis::Itself => self.visit_if(frame, node, test, visit),
            Axis::Parent => {
                let parent: Vec<XpathNode> = self.arena.parent(node).into_iter().collect();
                self.visit_each(frame, &parent, test, visit)
            }
            Axis::Ancestor | Axis::AncestorOrSelf => {
                let skipped = usize::from(current.step.axis == Axis::Ancestor);
                let up: Vec<XpathNode> = self.arena.ancestors_or_self(node).skip(skipped).collect();
                self.visit_each(frame, &up, test, visit)
            }
            Axis::FollowingSibling => {
                let siblings = self.siblings(frame, node, Ordering::Greater)?;
                self.visit_each(frame, &siblings, test, visit)
            }
            Axis::PrecedingSibling => {
                let siblings = self.siblings(frame, node, Ordering::Less)?;
                self.visit_each(frame, &siblings, test, visit)
            }
            Axis::Following | Axis::Preceding => {
                self.following_or_preceding(frame, node, current.step, visit)
            }
            Axis::None => CONTINUE,
        }
    }

    /// Returns the schema nodes that the children of a node can have.
    fn schema_children(&self, parent: Option<NodeId>) -> &'a [NodeId] {
        let output = parent.filter(|_| parent == self.output_of);
        output.map_or_else(|| self.schema.children(parent), |id| self.schema.output(id))
    }

    fn passes(&self, node: XpathNode, test: &NodeTest) -> bool {
        let info = self.arena.get(node);
        match (info.schema, info.data) {
            (_, Data::Text(_)) => matches!(test, NodeTest::Node | NodeTest::Text),
            (None, _) => *test == NodeTest::Node,
            (Some(id), Data::Inner(_) | Data::Value(_) | Data::Opaque) => {
                test.names(self.schema, id)
            }
        }
    }

    fn visit_if(
        &mut self,
        frame: &mut EvaluationFrame,
        node: XpathNode,
        test: &NodeTest,
        visit: NodeVisitor<'_, 'a>,
    ) -> VisitFlow {
        self.charge(1)?;
        if !self.passes(node, test) {
            return CONTINUE;
        }
        Ok(!visit(self, frame, node)?.stop)
    }

    fn visit_each(
        &mut self,
        frame: &mut EvaluationFrame,
        nodes: &[XpathNode],
        test: &NodeTest,
        visit: NodeVisitor<'_, 'a>,
    ) -> VisitFlow {
        for node in nodes {
            if !self.visit_if(frame, *node, test, visit)? {
                return Ok(false);
            }
        }
        CONTINUE
    }

    /// Visits the children that pass the test of a step.
    fn children(
        &mut self,
        frame: &mut EvaluationFrame,
        node: XpathNode,
        current: PathStep<'a>,
        visit: NodeVisitor<'_, 'a>,
    ) -> VisitFlow {
        let (step, info) = (current.step, *self.arena.get(node));
        let data = match info.data {
            Data::Inner(data) => data,
            Data::Value(_) => {
                if matches!(step.test, NodeTest::Node | NodeTest::Text) {
                    return self.text_node(frame, node, visit);
                }
                return CONTINUE;
            }
            Data::Text(_) | Data::Opaque => return CONTINUE,
        };
        if !matches!(step.test, NodeTest::Name(..) | NodeTest::NameOfAny(_)) {
            let test = &step.test;
            return self.each_child(frame, node, ChildFilter::All, &mut |this, frame, child| {
                match this.passes(child, test) {
                    true => visit(this, frame, child),
                    false => Ok(VisitOutcome::DROP),
                }
            });
        }
        match self.resolve(frame, step, info.schema)? {
            MatchingChildren::One(None) => CONTINUE,
            MatchingChildren::One(Some(id)) => {
                self.named(frame, ChildSlot { parent: node, data, id }, current, visit)
            }
            MatchingChildren::Several(ids) => {
                for id in ids.iter() {
                    if !self.named(
                        frame,
                        ChildSlot { parent: node, data, id: *id },
                        current,
                        visit,
                    )? {
                        return Ok(false);
                    }
                }
                CONTINUE
            }
        }
    }

    /// Returns the children of a schema node that the name in a step matches.
    pub(in crate::yang::xpath) fn resolve(
        &mut self,
        frame: &mut EvaluationFrame,
        step: &LocationStep,
        parent: Option<NodeId>,
    ) -> Result<MatchingChildren, EvaluationError> {
        let slot = frame.found.get_mut(step.number);
        if let Some(Some((known, found))) = &slot
            && *known == parent
        {
            return Ok(found.clone());
        }
        let schema = self.schema;
        let children = self.schema_children(parent);
        self.charge(children.len() / NAMES_PER_STEP)?;
        let notifications = if self.is_event { schema.notifications(parent) } else { &[] };
        let mut named =
            children.iter().chain(notifications).filter(|id| step.test.names(schema, **id));
        let found = match (named.next(), named.next()) {
            (Some(first), Some(second)) => MatchingChildren::Several(
                [*first, *second].into_iter().chain(named.copied()).collect(),
            ),
            (first, _) => MatchingChildren::One(first.copied()),
        };
        if let Some(slot) = slot {
            *slot = Some((parent, found.clone()));
        }
        Ok(found)
    }

    /// Adds a node to the arena and visits it.
    pub(in crate::yang::xpath) fn emit(
        &mut self,
        frame: &mut EvaluationFrame,
        parent: XpathNode,
        ChildInstance { id, instance: place, data }: ChildInstance<'a>,
        visit: NodeVisitor<'_, 'a>,
    ) -> VisitFlow {
        self.charge(1)?;
        let before = self.arena.len();
        let node = self.arena.push(parent, id, place, data);
        let outcome = visit(self, frame, node)?;
        if !outcome.keep {
            self.arena.truncate(before);
        }
        Ok(!outcome.stop)
    }

    /// Visits the text of a leaf or leaf-list entry.
    fn text_node(
        &mut self,
        frame: &mut EvaluationFrame,
        leaf: XpathNode,
        visit: NodeVisitor<'_, 'a>,
    ) -> VisitFlow {
        let ArenaNode { schema: Some(id), data: Data::Value(value), .. } = *self.arena.get(leaf)
        else {
            return CONTINUE;
        };
        if value.is_empty() {
            return CONTINUE;
        }
        self.emit(
            frame,
            leaf,
            ChildInstance { id, instance: Instance::Only, data: Data::Text(value) },
            visit,
        )
    }

    /// Visits all instances of a child.
    pub(in crate::yang::xpath) fn instances(
        &mut self,
        frame: &mut EvaluationFrame,
        ChildSlot { parent, data, id }: ChildSlot<'a>,
        visit: NodeVisitor<'_, 'a>,
    ) -> VisitFlow {
        match self.untrimmed(data, id)? {
            Some(ChildRef::Leaf(value)) => self.emit(
                frame,
                parent,
                ChildInstance { id, instance: Instance::Only, data: Data::Value(value) },
                visit,
            ),
            Some(ChildRef::Container(inner)) => self.emit(
                frame,
                parent,
                ChildInstance { id, instance: Instance::Only, data: Data::Inner(inner) },
                visit,
            ),
            Some(ChildRef::List(list)) => {
                for (key, entry) in list.iter() {
                    let child = ChildInstance {
                        id,
                        instance: Instance::Entry(key),
                        data: Data::Inner(entry),
                    };
                    if !self.emit(frame, parent, child, visit)? {
                        return Ok(false);
                    }
                }
                CONTINUE
            }
            Some(ChildRef::LeafList(items)) => {
                for (key, value) in items.iter() {
                    let child = ChildInstance {
                        id,
                        instance: Instance::Entry(key),
                        data: Data::Value(value),
                    };
                    if !self.emit(frame, parent, child, visit)? {
                        return Ok(false);
                    }
                }
                CONTINUE
            }
            Some(ChildRef::Any(_)) => self.emit(
                frame,
                parent,
                ChildInstance { id, instance: Instance::Only, data: Data::Opaque },
                visit,
            ),
            None => self.default_instances(frame, ChildSlot { parent, data, id }, visit),
        }
    }

    /// Visits the children of a node, including its text node.
    fn each_child(
        &mut self,
        frame: &mut EvaluationFrame,
        node: XpathNode,
        wanted: ChildFilter<'_>,
        visit: NodeVisitor<'_, 'a>,
    ) -> VisitFlow {
        let info = *self.arena.get(node);
        let data = match (info.data, info.schema) {
            (Data::Inner(data), _) => data,
            (Data::Value(_), Some(_)) => {
                return self.text_node(frame, node, visit);
            }
            (Data::Value(_) | Data::Text(_) | Data::Opaque, _) => return CONTINUE,
        };
        if self.defaults.adds_nothing() {
            for (id, _) in data.iter() {
                if wanted.takes(self.schema, id)
                    && !self.instances(frame, ChildSlot { parent: node, data, id }, visit)?
                {
                    return Ok(false);
                }
            }
            return CONTINUE;
        }
        let schema = self.schema;
        let children = self.schema_children(info.schema);
        for id in children {
            if wanted.takes(schema, *id)
                && !self.instances(frame, ChildSlot { parent: node, data, id: *id }, visit)?
            {
                return Ok(false);
            }
        }
        CONTINUE
    }

    /// Visits the descendants of a node that pass the test, in document order.
    ///
    /// If only nodes with a certain name matter in this step or the next one, subtrees without such
    /// nodes are skipped.
    fn below(
        &mut self,
        frame: &mut EvaluationFrame,
        node: XpathNode,
        current: PathStep<'a>,
        visit: NodeVisitor<'_, 'a>,
    ) -> VisitFlow {
        let (step, next) = (current.step, current.rest.first());
        let goal = match next {
            _ if self.is_event => None,
            _ if step.test.is_selective() => Some(step),
            // After the abbreviation `//`, only the parents of matches of the next step can change
            // the result.
            Some(next) if step.test == NodeTest::Node && step.predicates.is_empty() => {
                Some(next).filter(|next| next.axis == Axis::Child && next.test.is_selective())
            }
            Some(_) | None => None,
        };
        let Some(goal) = goal else {
            return self.descend(
                frame,
                node,
                Descent { test: &step.test, filter: ChildFilter::All },
                visit,
            );
        };
        let below = match frame.below.get_mut(goal.number) {
            Some(Some(below)) => Rc::clone(below),
            slot => {
                self.charge(self.schema.nodes.len())?;
                let below = goal.test.below(self.schema);
                if let Some(slot) = slot {
                    *slot = Some(Rc::clone(&below));
                }
                below
            }
        };
        // If the name belongs to the next step, only nodes above a match are needed, and not the
        // match itself.
        let itself = if goal.number == step.number { &goal.test } else { &NodeTest::Nothing };
        self.descend(
            frame,
            node,
            Descent { test: &step.test, filter: ChildFilter::Towards(itself, &below) },
            visit,
        )
    }

    /// Visits the descendants of a node. The recursion is not deeper than the schema.
    fn descend(
        &mut self,
        frame: &mut EvaluationFrame,
        node: XpathNode,
        Descent { test, filter: wanted }: Descent<'_>,
        visit: NodeVisitor<'_, 'a>,
    ) -> VisitFlow {
        self.each_child(frame, node, wanted, &mut |this, frame, child| {
            let mut outcome = VisitOutcome::DROP;
            if this.passes(child, test) {
                outcome = visit(this, frame, child)?;
            }
            if !outcome.stop {
                let before = this.arena.len();
                outcome.stop =
                    !this.descend(frame, child, Descent { test, filter: wanted }, visit)?;
                outcome.keep |= this.arena.len() > before;
            }
            Ok(outcome)
        })
    }

    /// Returns a stored child. For a list or leaf-list, this is the entry with the key.
    pub(in crate::yang::xpath) fn stored_child(
        &mut self,
        parent: XpathNode,
        id: NodeId,
        key: Option<&Key>,
    ) -> Option<XpathNode> {
        let Data::Inner(data) = self.arena.get(parent).data else { return None };
        let (place, data) = match (data.get(id)?, key) {
            (ChildRef::Leaf(value), _) => (Instance::Only, Data::Value(value)),
            (ChildRef::Container(inner), _) => (Instance::Only, Data::Inner(inner)),
            (ChildRef::Any(_), _) => (Instance::Only, Data::Opaque),
            (ChildRef::List(list), Some(key)) => {
                let (_, key, entry) = list.locate(key)?;
                (Instance::Entry(key), Data::Inner(entry))
            }
            (ChildRef::LeafList(items), Some(key)) => {
                let (_, key, value) = items.locate(key)?;
                (Instance::Entry(key), Data::Value(value))
            }
            (ChildRef::List(_) | ChildRef::LeafList(_), None) => return None,
        };
        Some(self.arena.push(parent, id, place, data))
    }
}
