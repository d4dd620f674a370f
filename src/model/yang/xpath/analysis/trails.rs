//! Determines from the schema which nodes a constraint reads, and how to get from an instance of each back
//! to the instances of the constraint. `docs/design/validation.md` says why these are enough.

use super::shared_parts::SharedPart;
use crate::base::limits::{XPATH_ANALYSIS_NODES_MAX, XPATH_DEPTH_MAX};
use crate::yang::schema::{NodeId, Schema, Type, TypeId};
use crate::yang::tree::Text;
use crate::yang::validate::index_rows::lists_to;
use crate::yang::xpath::lookup::conditions::identity_named;
use crate::yang::xpath::lookup::conditions::{
    RequiredValue, ValueCondition, ValueTest, conditions, key_conditions,
};
use crate::yang::xpath::syntax::ast::{
    Axis, CompiledExpression, Expr, Function, LocationPath, LocationStep, NodeTest, Predicate,
    Start,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The number of trails that the alternatives in the predicates of a step may make of one.
const BRANCHES_MAX: usize = 32;

/// A node that a constraint reaches, with all that is known about the instances that it reaches.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Trail {
    /// `None` is the root.
    pub(crate) node: Option<NodeId>,
    /// They lie in the same instance of this node as the constraint (see `ReadSet::nodes`).
    pub(crate) anchor: Option<NodeId>,
    pub(crate) guards: Vec<TrailGuard>,
}

/// Says that the instance of `scope` around a reached node has a `leaf` with a certain value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TrailGuard {
    pub(crate) scope: NodeId,
    pub(crate) leaf: NodeId,
    pub(crate) value: Arc<GuardValue>,
}

/// The value that a guard demands.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum GuardValue {
    OneOf(Vec<Text>),
    /// That of another leaf. If it is converted to a string, `affixes` has the texts before and after it.
    Of {
        source: Trail,
        affixes: Option<[Text; 2]>,
    },
}

/// The nodes that a constraint reads.
#[derive(Debug, Default)]
pub(crate) struct Trails {
    /// Each with the number of the shared part through which alone it has an effect.
    pub(crate) reads: BTreeSet<(Trail, Option<usize>)>,
    pub(crate) shared: Vec<Arc<SharedPart>>,
    /// The leafs by which an evaluation looks entries up in the index.
    pub(crate) indexed: BTreeSet<NodeId>,
    /// The lists of which an evaluation visits all entries.
    pub(crate) scanned: BTreeSet<NodeId>,
    /// The lists in which it looks up a computed value, from which no trail leads back.
    pub(crate) untraced: BTreeSet<NodeId>,
    /// The names of nodes and identities in it that the modules do not define there.
    pub(crate) unknown: BTreeSet<Box<str>>,
}

/// Collects the trails of one constraint. Its functions return `None` if that can read any node.
pub(crate) struct Tracer<'a> {
    schema: &'a Schema,
    pub(crate) found: Trails,
    /// The reads whose defaults were already analysed.
    known: BTreeSet<(Trail, Option<usize>)>,
    /// The shared part that is being analysed.
    shared: Option<usize>,
    /// The missing node whose `when` is being analysed. It has no row in the index.
    missing: Option<NodeId>,
    left: usize,
    depth: usize,
}

/// An expression with the result of `current()`.
#[derive(Clone, Copy)]
struct TracedFrame<'f> {
    compiled: &'f CompiledExpression,
    current: &'f Trail,
}

impl Trail {
    /// Returns the trail of the node of a constraint.
    pub(crate) fn own(node: Option<NodeId>) -> Self {
        Self { node, anchor: node, guards: Vec::new() }
    }

    /// Returns the trail of a node below this one.
    pub(crate) fn down_to(&self, node: NodeId) -> Self {
        Self { node: Some(node), ..self.clone() }
    }

    /// Returns the trails of the leafs whose values select the node.
    pub(crate) fn sources(&self) -> impl Iterator<Item = &Self> {
        self.guards.iter().filter_map(|guard| match &*guard.value {
            GuardValue::Of { source, .. } => Some(source),
            GuardValue::OneOf(_) => None,
        })
    }

    fn parent(&self, schema: &Schema) -> Option<Self> {
        let node = schema.node(self.node?);
        let lifted = |guard: &TrailGuard| match Some(guard.scope) == self.node {
            true => Some(TrailGuard {
                scope: node.parent.filter(|_| node.list().is_none())?,
                ..guard.clone()
            }),
            false => Some(guard.clone()),
        };
        let anchor = if self.anchor == self.node { node.parent } else { self.anchor };
        Some(Self {
            node: node.parent,
            anchor,
            guards: self.guards.iter().filter_map(lifted).collect(),
        })
    }

    /// Adds a guard. It implies the same one with a wider scope.
    fn with(&self, guard: &TrailGuard) -> Self {
        let others =
            self.guards.iter().filter(|it| (it.leaf, &it.value) != (guard.leaf, &guard.value));
        Self { guards: others.chain([guard]).cloned().collect(), ..*self }
    }
}

impl<'a> Tracer<'a> {
    pub(crate) fn new(schema: &'a Schema) -> Self {
        let (found, known, shared, missing) = Default::default();
        Self { schema, found, known, shared, missing, left: XPATH_ANALYSIS_NODES_MAX, depth: 0 }
    }

    /// Adds the reads of an expression. With other axes than child, parent and self, they get no guards.
    pub(crate) fn condition(
        &mut self,
        compiled: &CompiledExpression,
        current: &Trail,
    ) -> Option<()> {
        self.depth += 1;
        let frame = TracedFrame { compiled, current };
        let is_traced =
            self.depth < XPATH_DEPTH_MAX && self.expr(frame, &compiled.root, current).is_some();
        self.depth -= 1;
        if !is_traced {
            for (id, anchor) in
                compiled.reads_anchored(self.schema, current.node, current.anchor)?.nodes
            {
                if anchor != Some(id) && self.schema.node(id).elements().is_some() {
                    self.found.scanned.insert(id);
                }
                self.stored(Trail { node: Some(id), anchor, guards: Vec::new() })?;
            }
        }
        Some(())
    }

    /// Adds a node, and what its `when` expressions read.
    pub(crate) fn whens(&mut self, trail: &Trail) -> Option<()> {
        for (up, when) in self.schema.expressions().whens(trail.node?) {
            self.stored(trail.clone())?;
            self.condition(
                when,
                &if *up == 0 { trail.clone() } else { trail.parent(self.schema)? },
            )?;
        }
        Some(())
    }

    /// Adds a node, and all that decides whether it must exist.
    pub(crate) fn required(&mut self, trail: &Trail) -> Option<()> {
        self.missing = trail.node;
        self.stored(trail.clone())?;
        self.cases(trail)?;
        self.whens(trail)
    }

    /// Adds a node, and all that decides whether it exists by default.
    pub(crate) fn read(&mut self, trail: &Trail) -> Option<()> {
        self.stored(trail.clone())?;
        let mut at = trail.clone();
        while let Some(node) = at.node.map(|id| self.schema.node(id))
            && (node.is_non_presence_container() || !node.defaults().is_empty())
            && self.known.insert((at.clone(), self.shared))
        {
            self.cases(&at)?;
            self.whens(&at)?;
            at = at.parent(self.schema)?;
        }
        Some(())
    }

    fn stored(&mut self, trail: Trail) -> Option<()> {
        self.left = self.left.checked_sub(1)?;
        // The keys of a changed node must say which instance of the shared part reads it.
        let is_in_base = |part: &Arc<SharedPart>| {
            lists_to(self.schema, trail.anchor) >= lists_to(self.schema, part.base)
        };
        let shared = self.shared.filter(|at| self.found.shared.get(*at).is_some_and(is_in_base));
        self.found.reads.insert((trail, shared));
        Some(())
    }

    /// Adds the nodes of the same choice.
    pub(crate) fn cases(&mut self, trail: &Trail) -> Option<()> {
        let schema = self.schema;
        let choice_of = |id: NodeId| schema.node(id).cases.first().map(|it| it.choice);
        let Some(choice) = choice_of(trail.node?) else { return Some(()) };
        let parent = trail.parent(schema)?;
        let mut members =
            schema.children(parent.node).iter().filter(|id| choice_of(**id) == Some(choice));
        members.try_for_each(|id| self.stored(parent.down_to(*id)))
    }

    /// Returns the nodes that an expression selects, without reading their content.
    fn expr(
        &mut self,
        frame: TracedFrame<'_>,
        expr: &Expr,
        context: &Trail,
    ) -> Option<BTreeSet<Trail>> {
        if let Expr::Call(Function::DerivedFrom | Function::DerivedFromOrSelf, arguments) = expr
            && let Some(Expr::Literal(base)) = arguments.last()
            && identity_named(self.schema, frame.compiled.module?, base).is_none()
        {
            self.found.unknown.insert(base.text.clone());
        }
        let mut nodes = BTreeSet::new();
        match expr {
            Expr::Path(path) => return self.path(frame, path, context, false),
            Expr::Call(Function::Current, _) => drop(nodes.insert(frame.current.clone())),
            Expr::Call(Function::Deref, arguments) => {
                for leaf in self.value(frame, arguments.first()?, context)? {
                    if let Some(type_id) = leaf.node.and_then(|id| self.schema.type_of(id)) {
                        self.targets(&leaf, type_id, &mut nodes)?;
                    }
                }
            }
            Expr::Call(Function::SharedBoolean | Function::SharedNumber, arguments) => {
                let base = self.expr(frame, arguments.first()?, context)?.pop_first()?;
                self.shared_part(frame, arguments.last()?, &base)?;
            }
            Expr::Union(parts) => {
                for part in parts {
                    nodes.append(&mut self.all_nodes(frame, part, context)?);
                }
            }
            Expr::Call(function, parts) if !function.ignores_content() => {
                parts.iter().try_for_each(|it| self.value(frame, it, context).map(drop))?
            }
            Expr::Or(parts) | Expr::And(parts) | Expr::Call(_, parts) => {
                parts.iter().try_for_each(|it| self.expr(frame, it, context).map(drop))?
            }
            Expr::Compare(_, operands) | Expr::Arithmetic(_, operands) => {
                self.value(frame, &operands.left, context)?;
                self.value(frame, &operands.right, context)?;
            }
            Expr::Negate(inner) => drop(self.value(frame, inner, context)?),
            Expr::Literal(_) | Expr::Number(_) => {}
        }
        Some(nodes)
    }

    /// Traces like `expr` where an evaluation needs each of the nodes, and not just their number.
    fn all_nodes(
        &mut self,
        frame: TracedFrame<'_>,
        expr: &Expr,
        context: &Trail,
    ) -> Option<BTreeSet<Trail>> {
        if let Expr::Path(path) = expr {
            self.path(frame, path, context, true)
        } else {
            self.expr(frame, expr, context)
        }
    }

    /// Traces like `expr`, and reads the nodes with everything below them.
    fn value(
        &mut self,
        frame: TracedFrame<'_>,
        expr: &Expr,
        context: &Trail,
    ) -> Option<BTreeSet<Trail>> {
        let (schema, nodes) = (self.schema, self.all_nodes(frame, expr, context)?);
        let mut open: Vec<Trail> = nodes.iter().cloned().collect();
        while let Some(trail) = open.pop() {
            self.read(&trail)?;
            for id in schema.children(trail.node).iter().filter(|id| schema.node(**id).config) {
                self.found.scanned.extend(schema.node(*id).elements().map(|_| *id));
                open.push(trail.down_to(*id));
            }
        }
        Some(nodes)
    }

    fn shared_part(&mut self, frame: TracedFrame<'_>, inner: &Expr, base: &Trail) -> Option<()> {
        let outer = self.shared;
        if outer.is_none() {
            let expression = CompiledExpression {
                root: inner.clone(),
                prefixes: frame.compiled.prefixes.clone(),
                ..*frame.compiled
            };
            let known = self
                .found
                .shared
                .iter()
                .position(|it| it.base == base.node && it.expression == expression);
            self.shared = known.or(Some(self.found.shared.len()));
            self.found.shared.extend(
                known.is_none().then(|| Arc::new(SharedPart { base: base.node, expression })),
            );
        }
        let traced = self.expr(frame, inner, base);
        self.shared = outer;
        traced.map(drop)
    }

    /// Adds the nodes to which a leaf of this type refers.
    fn targets(
        &mut self,
        leaf: &Trail,
        type_id: TypeId,
        nodes: &mut BTreeSet<Trail>,
    ) -> Option<()> {
        let info = self.schema.type_info(type_id);
        if let Type::Union(members) = info {
            members.iter().try_for_each(|member| self.targets(leaf, *member, nodes))?;
        } else if let Some(compiled) = self.schema.expressions().leafref(type_id) {
            nodes.append(&mut self.expr(
                TracedFrame { compiled, current: leaf },
                &compiled.root,
                leaf,
            )?);
        }
        (!matches!(info, Type::InstanceIdentifier { .. })).then_some(())
    }

    fn path(
        &mut self,
        frame: TracedFrame<'_>,
        path: &LocationPath,
        context: &Trail,
        needs_all: bool,
    ) -> Option<BTreeSet<Trail>> {
        let mut nodes = match &path.start {
            Start::Root => BTreeSet::from([Trail::default()]),
            Start::Context => BTreeSet::from([context.clone()]),
            Start::Expr(expr, predicates) => {
                let nodes = self.all_nodes(frame, expr, context)?;
                self.predicates(frame, predicates, &nodes)?;
                nodes
            }
        };
        let mut steps = path.steps.as_slice();
        while let Some((step, rest)) = steps.split_first() {
            let is_defined = |from: &Trail, name: &str| {
                step.test.children(self.schema, from.node).next().is_some()
                    || self.schema.removed.contains_key(&(from.node, name.into()))
            };
            if let (NodeTest::Name(_, name), Axis::Child, false) =
                (&step.test, step.axis, nodes.is_empty())
                && !nodes.iter().any(|it| is_defined(it, name))
            {
                self.found.unknown.insert(name.clone());
            }
            let mut reached = BTreeSet::new();
            for from in nodes {
                if step.is_along(Axis::Parent) {
                    reached.extend(from.parent(self.schema));
                } else if step.is_along(Axis::Itself) {
                    reached.insert(from);
                } else {
                    reached.extend(self.children(frame, &from, steps, needs_all)?);
                }
            }
            self.left = self.left.checked_sub(reached.len())?;
            // A node on the way down matters only through those below it, unless it has a position.
            let is_passed = rest.first().is_some_and(|it| it.axis == Axis::Child)
                && step.predicates.iter().all(Predicate::depends_only_on_node);
            if step.axis == Axis::Child && !is_passed {
                reached.iter().try_for_each(|it| self.read(it))?;
            }
            self.predicates(frame, &step.predicates, &reached)?;
            (nodes, steps) = (reached, rest);
        }
        Some(nodes)
    }

    fn predicates(
        &mut self,
        frame: TracedFrame<'_>,
        predicates: &[Predicate],
        nodes: &BTreeSet<Trail>,
    ) -> Option<()> {
        nodes.iter().try_for_each(|node| {
            predicates.iter().try_for_each(|it| self.expr(frame, &it.expr, node).map(drop))
        })
    }

    /// Returns the children that the first of `steps` selects.
    fn children(
        &mut self,
        frame: TracedFrame<'_>,
        from: &Trail,
        steps: &[LocationStep],
        needs_all: bool,
    ) -> Option<Vec<Trail>> {
        let (schema, (step, rest)) = (self.schema, steps.split_first()?);
        if step.axis != Axis::Child || matches!(step.test, NodeTest::Node | NodeTest::Text) {
            return None;
        }
        let mut reached = Vec::new();
        for id in step.test.children(schema, from.node).filter(|id| schema.node(*id).config) {
            let (is_list, mut trails) =
                (schema.node(id).elements().is_some(), vec![from.down_to(id)]);
            let conditions = if is_list || !step.predicates.is_empty() {
                conditions(schema, id, &step.predicates, rest)
            } else {
                Vec::new()
            };
            for tests in &conditions {
                if let Some(guards) = self
                    .guards(frame, id, tests)
                    .filter(|it| it.len() * trails.len() <= BRANCHES_MAX)
                {
                    trails = trails
                        .iter()
                        .flat_map(|trail| guards.iter().map(|it| trail.with(it)))
                        .collect();
                }
            }
            if is_list && (needs_all || !step.predicates.is_empty() || !rest.is_empty()) {
                self.record_search(
                    id,
                    if matches!(step.test, NodeTest::Name(..)) { &conditions } else { &[] },
                    &trails,
                );
            }
            reached.extend(if step.predicates.is_empty() {
                vec![from.down_to(id)]
            } else {
                trails
            });
        }
        Some(reached)
    }

    /// Records how an evaluation finds the entries of a list.
    fn record_search(
        &mut self,
        list: NodeId,
        conditions: &[ValueCondition<'_>],
        entries: &[Trail],
    ) {
        let tests = || conditions.iter().flatten();
        if conditions.is_empty() {
            self.found.scanned.insert(list);
        } else if key_conditions(self.schema, list, conditions).is_none() {
            self.found.indexed.extend(tests().map(|it| it.leaf));
        }
        if !tests().all(ValueTest::is_constant)
            && entries.iter().any(|it| it.sources().next().is_none())
        {
            self.found.untraced.insert(list);
        }
    }

    /// Returns guards of which one holds if one of the tests does.
    fn guards(
        &mut self,
        frame: TracedFrame<'_>,
        scope: NodeId,
        tests: &[ValueTest<'_>],
    ) -> Option<Vec<TrailGuard>> {
        let (schema, mut guards) = (self.schema, Vec::new());
        for test in tests {
            let mut add =
                |value| guards.push(TrailGuard { scope, leaf: test.leaf, value: Arc::new(value) });
            if let Some(values) = test.constants(schema, frame.compiled.module?) {
                add(GuardValue::OneOf(values));
                continue;
            }
            let RequiredValue::Equal(expr) = test.required else { return None };
            let (nodes, affixes) = source_of(expr)?;
            let sources = self.value(frame, nodes, frame.current).filter(|it| !it.is_empty())?;
            for source in sources {
                let types = [schema.type_of(source.node?)?, schema.type_of(test.leaf)?];
                // As strings, names have other prefixes than in the tree.
                if source.node == self.missing
                    || affixes.is_some() && types.iter().any(|it| schema.needs_prefixes(*it))
                {
                    return None;
                }
                add(GuardValue::Of { source, affixes: affixes.clone() });
            }
        }
        Some(guards)
    }
}

/// Splits `nodes`, `string(nodes)` or `concat('a', nodes, 'b')` into the nodes and the texts around them.
fn source_of(expr: &Expr) -> Option<(&Expr, Option<[Text; 2]>)> {
    let Expr::Call(Function::String | Function::Concat, parts) = expr else {
        return Some((expr, None));
    };
    let (before, rest) =
        parts.split_at(parts.iter().position(|it| !matches!(it, Expr::Literal(_)))?);
    let (nodes, after) = rest.split_first()?;
    let joined = |parts: &[Expr]| {
        parts
            .iter()
            .map(|it| if let Expr::Literal(it) = it { Some(&*it.text) } else { None })
            .collect::<Option<Text>>()
    };
    Some((nodes, Some([joined(before)?, joined(after)?])))
}
