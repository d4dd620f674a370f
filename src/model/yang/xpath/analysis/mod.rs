//! Determines from the schema which nodes an expression can read.

pub(in crate::yang) mod shared_parts;
pub(in crate::yang) mod trails;

use super::syntax::ast::{
    Axis, CompiledExpression, Expr, Function, LocationPath, LocationStep, NodeTest, Predicate,
    Start, ValueType,
};
use crate::base::limits::{
    FILTER_ANALYSIS_NODES_MAX, FILTER_ANALYSIS_VISITS_MAX, XPATH_ANALYSIS_DEPTH_MAX,
    XPATH_ANALYSIS_NODES_MAX,
};
use crate::yang::schema::{NodeId, NodeKind, Schema, Type, TypeId};
use std::cell::Cell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// The schema nodes that an expression can read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ReadSet {
    /// Only a change of an instance of these nodes can change the result. An instance also counts
    /// as changed if it is created or removed together with its parent.
    ///
    /// Each node has an anchor: the context node or one of its ancestors (`None` is the root). The
    /// expression reads only instances of the node that lie in the same instance of the anchor as
    /// the context node. So a change can only affect context nodes in the same instance of the
    /// anchor.
    pub(crate) nodes: BTreeMap<NodeId, Option<NodeId>>,
    /// The schema nodes of the result, if it is a node-set.
    pub(crate) results: BTreeSet<NodeId>,
    /// True if the result can contain the root of the document.
    pub(crate) is_root: bool,
}

impl CompiledExpression {
    /// Returns the nodes that the expression reads when an instance of `context` is its context
    /// node (`None` is the root). Returns `None` if these nodes are unknown, because an
    /// instance-identifier can refer to any node, or because the analysis would take too long.
    pub(crate) fn reads(&self, schema: &Schema, context: Option<NodeId>) -> Option<ReadSet> {
        self.reads_anchored(schema, context, context)
    }

    /// Returns the nodes that the expression reads, for a context node that was reached within `anchor`.
    pub(super) fn reads_anchored(
        &self,
        schema: &Schema,
        context: Option<NodeId>,
        anchor: Option<NodeId>,
    ) -> Option<ReadSet> {
        self.reads_by(Analysis::new(schema), AnchoredNodes::from([(context, anchor)]))
    }

    /// Returns the nodes that a filter reads. The limit is much lower, so that the analysis does not
    /// delay other sessions.
    pub(crate) fn reads_as_filter(&self, schema: &Schema) -> Option<ReadSet> {
        let max = FILTER_ANALYSIS_NODES_MAX;
        let visits_left = Cell::new(FILTER_ANALYSIS_VISITS_MAX);
        let analysis =
            Analysis { left: max, reached_max: max, visits_left, ..Analysis::new(schema) };
        self.reads_by(analysis, AnchoredNodes::from([(None, None)]))
    }

    fn reads_by(&self, mut analysis: Analysis<'_>, context: AnchoredNodes) -> Option<ReadSet> {
        let results = analysis.expr(&self.root, &context, &context)?;
        Some(ReadSet {
            nodes: analysis.reads,
            is_root: results.contains_key(&None),
            results: results.into_keys().flatten().collect(),
        })
    }
}

impl ReadSet {
    /// Returns the nodes that determine whether instances of `nodes` exist, including those that
    /// exist by default. Each element of `nodes` is a node with its anchor.
    pub(crate) fn for_presence(
        schema: &Schema,
        nodes: impl IntoIterator<Item = (NodeId, Option<NodeId>)>,
    ) -> Option<Self> {
        let mut analysis = Analysis::new(schema);
        analysis.read(&nodes.into_iter().map(|(id, anchor)| (Some(id), anchor)).collect())?;
        Some(Self { nodes: analysis.reads, ..Self::default() })
    }

    /// Returns the node and all nodes that its `when` expressions read.
    pub(crate) fn for_whens(schema: &Schema, id: NodeId) -> Option<Self> {
        let mut analysis = Analysis::new(schema);
        add(&mut analysis.reads, id, Some(id));
        analysis.whens(id, Some(id))?;
        Some(Self { nodes: analysis.reads, ..Self::default() })
    }
}

/// Schema nodes with their anchors; `None` is the root. A leaf also stands for its text node.
///
/// All anchors in one analysis are the context node or its ancestors, and a parent has a smaller
/// number than its children. So of two anchors for the same node, the smaller one covers both.
type AnchoredNodes = BTreeMap<Option<NodeId>, Option<NodeId>>;

struct Analysis<'a> {
    schema: &'a Schema,
    reads: BTreeMap<NodeId, Option<NodeId>>,
    /// Nodes whose defaults were already analysed.
    known: BTreeMap<NodeId, Option<NodeId>>,
    /// The number of nodes that may still be analysed.
    left: usize,
    /// The number of nodes that one step may reach.
    reached_max: usize,
    /// The number of children that may still be visited.
    visits_left: Cell<usize>,
    /// The number of expressions that are open.
    depth: usize,
}

/// Adds a node. Returns whether the set has changed.
fn add<K: Ord>(set: &mut BTreeMap<K, Option<NodeId>>, node: K, anchor: Option<NodeId>) -> bool {
    match set.entry(node) {
        Entry::Vacant(entry) => {
            entry.insert(anchor);
            true
        }
        Entry::Occupied(mut entry) => {
            let is_higher = anchor < *entry.get();
            if is_higher {
                entry.insert(anchor);
            }
            is_higher
        }
    }
}

fn add_all(set: &mut AnchoredNodes, more: &AnchoredNodes) {
    for (node, anchor) in more {
        add(set, *node, *anchor);
    }
}

/// Returns all elements except the root.
fn named(set: &AnchoredNodes) -> impl Iterator<Item = (NodeId, Option<NodeId>)> {
    set.iter().filter_map(|(node, anchor)| Some(((*node)?, *anchor)))
}

impl<'a> Analysis<'a> {
    fn new(schema: &'a Schema) -> Self {
        Self {
            schema,
            reads: BTreeMap::new(),
            known: BTreeMap::new(),
            left: XPATH_ANALYSIS_NODES_MAX,
            reached_max: usize::MAX,
            visits_left: Cell::new(usize::MAX),
            depth: 0,
        }
    }

    /// Returns the children of a node, or `None` if too many nodes have been visited.
    fn visit_children(&self, node: Option<NodeId>) -> Option<&'a [NodeId]> {
        let children = self.schema.children(node);
        self.visits_left.set(self.visits_left.get().checked_sub(children.len())?);
        Some(children)
    }

    /// Returns the parent of a node, or the root, with its anchor.
    fn above(&self, id: NodeId, anchor: Option<NodeId>) -> (Option<NodeId>, Option<NodeId>) {
        let parent = self.schema.node(id).parent;
        (parent, if anchor == Some(id) { parent } else { anchor })
    }

    /// Returns the nodes that an expression can evaluate to. The set is empty if the result is not
    /// a node-set. Returns `None` if the expression can read any node.
    fn expr(
        &mut self,
        expr: &Expr,
        context: &AnchoredNodes,
        current: &AnchoredNodes,
    ) -> Option<AnchoredNodes> {
        if self.depth >= XPATH_ANALYSIS_DEPTH_MAX {
            return None;
        }

        self.depth += 1;
        let nodes = self.operation(expr, context, current);
        self.depth -= 1;
        nodes
    }

    fn operation(
        &mut self,
        expr: &Expr,
        context: &AnchoredNodes,
        current: &AnchoredNodes,
    ) -> Option<AnchoredNodes> {
        match expr {
            Expr::Or(parts) | Expr::And(parts) => {
                for part in parts {
                    self.expr(part, context, current)?;
                }
                Some(AnchoredNodes::new())
            }
            Expr::Compare(_, operands) | Expr::Arithmetic(_, operands) => {
                self.value(&operands.left, context, current)?;
                self.value(&operands.right, context, current)?;
                Some(AnchoredNodes::new())
            }
            Expr::Negate(inner) => {
                self.value(inner, context, current)?;
                Some(AnchoredNodes::new())
            }
            Expr::Union(parts) => {
                let mut all = AnchoredNodes::new();
                for part in parts {
                    add_all(&mut all, &self.expr(part, context, current)?);
                }
                Some(all)
            }
            Expr::Path(path) => self.path(path, context, current),
            Expr::Literal(_) | Expr::Number(_) => Some(AnchoredNodes::new()),
            Expr::Call(function, arguments) => self.call(*function, arguments, context, current),
        }
    }

    fn call(
        &mut self,
        function: Function,
        arguments: &[Expr],
        context: &AnchoredNodes,
        current: &AnchoredNodes,
    ) -> Option<AnchoredNodes> {
        if function == Function::Current {
            return Some(current.clone());
        }
        if let (Function::SharedBoolean | Function::SharedNumber, [base, inner]) =
            (function, arguments)
        {
            let base = self.expr(base, context, current)?;
            return self.expr(inner, &base, current);
        }
        if function == Function::Deref {
            let from = self.expr(arguments.first()?, context, current)?;
            return self.deref(&from);
        }
        for argument in arguments {
            if function.ignores_content() {
                self.expr(argument, context, current)?;
            } else {
                self.value(argument, context, current)?;
            }
        }
        Some(AnchoredNodes::new())
    }

    /// Records that the value of an expression is used. The value of a node includes everything
    /// below it.
    fn value(
        &mut self,
        expr: &Expr,
        context: &AnchoredNodes,
        current: &AnchoredNodes,
    ) -> Option<()> {
        let nodes = self.expr(expr, context, current)?;
        if expr.value_type() == ValueType::Nodes {
            let mut below = AnchoredNodes::new();
            self.descend(&nodes, &mut below)?;
            self.read(&nodes)?;
            self.read(&below)?;
        }
        Some(())
    }

    fn path(
        &mut self,
        path: &LocationPath,
        context: &AnchoredNodes,
        current: &AnchoredNodes,
    ) -> Option<AnchoredNodes> {
        let mut nodes = match &path.start {
            Start::Root => AnchoredNodes::from([(None, None)]),
            Start::Context => context.clone(),
            Start::Expr(expr, predicates) => {
                let nodes = self.expr(expr, context, current)?;
                self.predicates(predicates, &nodes, current)?;
                nodes
            }
        };
        for step in &path.steps {
            nodes = self.step(&nodes, step)?;
            self.left = self.left.checked_sub(nodes.len() + 1)?;
            self.read(&nodes)?;
            self.predicates(&step.predicates, &nodes, current)?;
        }
        Some(nodes)
    }

    fn predicates(
        &mut self,
        predicates: &[Predicate],
        nodes: &AnchoredNodes,
        current: &AnchoredNodes,
    ) -> Option<()> {
        for predicate in predicates {
            match predicate.expr.value_type() {
                ValueType::Text | ValueType::Number => {
                    self.value(&predicate.expr, nodes, current)?
                }
                ValueType::Nodes | ValueType::Boolean => {
                    self.expr(&predicate.expr, nodes, current)?;
                }
            }
        }
        Some(())
    }

    /// Returns the nodes that a step can reach.
    fn step(&self, from: &AnchoredNodes, step: &LocationStep) -> Option<AnchoredNodes> {
        let mut reached = AnchoredNodes::new();
        match step.axis {
            Axis::Child => {
                for (node, anchor) in from {
                    for child in step.test.children(self.schema, *node) {
                        add(&mut reached, Some(child), *anchor);
                    }
                }
            }
            Axis::Descendant => self.descend(from, &mut reached)?,
            Axis::DescendantOrSelf => {
                self.descend(from, &mut reached)?;
                add_all(&mut reached, from);
            }
            Axis::Itself => reached.clone_from(from),
            Axis::Parent => {
                for (id, anchor) in named(from) {
                    let (parent, anchor) = self.above(id, anchor);
                    add(&mut reached, parent, anchor);
                }
            }
            Axis::Ancestor | Axis::AncestorOrSelf => {
                for (mut id, mut anchor) in named(from) {
                    loop {
                        let above = self.above(id, anchor);
                        add(&mut reached, above.0, above.1);
                        let (Some(parent), upper) = above else { break };
                        (id, anchor) = (parent, upper);
                    }
                }
                if step.axis == Axis::AncestorOrSelf {
                    add_all(&mut reached, from);
                }
            }
            Axis::FollowingSibling | Axis::PrecedingSibling => {
                for (id, anchor) in named(from) {
                    let (parent, anchor) = self.above(id, anchor);
                    self.children(parent, anchor, &mut reached)?;
                }
            }
            Axis::Following | Axis::Preceding => {
                self.descend(&AnchoredNodes::from([(None, None)]), &mut reached)?;
            }
            Axis::None => {}
        }
        // A text node is the child of its leaf, and both are represented by the leaf.
        let texts = matches!(step.test, NodeTest::Text | NodeTest::Node);
        if texts && step.axis == Axis::Child || matches!(step.axis, Axis::Parent | Axis::Ancestor) {
            for (id, anchor) in named(from).filter(|(id, _)| self.is_value(Some(*id))) {
                add(&mut reached, Some(id), anchor);
            }
        }
        reached.retain(|node, _| match (node, &step.test) {
            (_, NodeTest::Node) => true,
            (node, NodeTest::Text) => self.is_value(*node),
            (Some(id), test) => test.names(self.schema, *id),
            (None, _) => false,
        });
        Some(reached)
    }

    fn is_value(&self, node: Option<NodeId>) -> bool {
        node.is_some_and(|id| self.schema.type_of(id).is_some())
    }

    fn children(
        &self,
        node: Option<NodeId>,
        anchor: Option<NodeId>,
        reached: &mut AnchoredNodes,
    ) -> Option<()> {
        for child in self.visit_children(node)? {
            add(reached, Some(*child), anchor);
        }
        Some(())
    }

    fn descend(&self, from: &AnchoredNodes, reached: &mut AnchoredNodes) -> Option<()> {
        let mut open: Vec<_> = from.iter().map(|(node, anchor)| (*node, *anchor)).collect();
        while let Some((node, anchor)) = open.pop() {
            for child in self.visit_children(node)? {
                if add(reached, Some(*child), anchor) {
                    open.push((Some(*child), anchor));
                }
            }
            if reached.len() > self.reached_max {
                return None;
            }
        }
        Some(())
    }

    /// Records that nodes are read, with everything that their defaults depend on.
    fn read(&mut self, nodes: &AnchoredNodes) -> Option<()> {
        for (id, anchor) in named(nodes) {
            add(&mut self.reads, id, anchor);
            // A node can exist by default only if the non-presence containers around it exist.
            let (mut at, mut of) = (id, anchor);
            while add(&mut self.known, at, of) {
                self.left = self.left.checked_sub(1)?;
                self.presence(at, of)?;
                let (Some(parent), upper) = self.above(at, of) else { break };
                let kind = &self.schema.node(parent).kind;
                if !matches!(kind, NodeKind::Container { presence: false }) {
                    break;
                }
                (at, of) = (parent, upper);
            }
        }
        Some(())
    }

    /// Records the nodes that decide whether a node exists by default: those in other cases, and
    /// those that `when` expressions read.
    fn presence(&mut self, id: NodeId, anchor: Option<NodeId>) -> Option<()> {
        let can_be_implicit = match &self.schema.node(id).kind {
            NodeKind::Container { presence } => !presence,
            NodeKind::Leaf(leaf) => leaf.default.is_some(),
            NodeKind::LeafList(leaf_list) => !leaf_list.defaults.is_empty(),
            NodeKind::List(_)
            | NodeKind::Anydata { .. }
            | NodeKind::Anyxml { .. }
            | NodeKind::Rpc { .. }
            | NodeKind::Action { .. }
            | NodeKind::Notification => false,
        };
        if can_be_implicit {
            self.siblings(id, anchor);
            self.whens(id, anchor)?;
        }
        Some(())
    }

    /// Records the nodes that belong to the same choice.
    fn siblings(&mut self, id: NodeId, anchor: Option<NodeId>) {
        let schema = self.schema;
        let Some(outer) = schema.node(id).cases.first() else { return };
        let (parent, anchor) = self.above(id, anchor);
        for sibling in schema.children(parent) {
            let first = schema.node(*sibling).cases.first();
            if first.is_some_and(|case| case.choice == outer.choice) {
                add(&mut self.reads, *sibling, anchor);
            }
        }
    }

    /// Records the nodes that the `when` expressions of a node read.
    fn whens(&mut self, id: NodeId, anchor: Option<NodeId>) -> Option<()> {
        for (up, when) in self.schema.expressions().whens(id) {
            let mut context = (Some(id), anchor);
            for _ in 0..*up {
                let (Some(id), anchor) = context else { break };
                context = self.above(id, anchor);
            }
            let context = AnchoredNodes::from([context]);
            self.expr(&when.root, &context, &context)?;
        }
        Some(())
    }

    /// Returns the nodes to which leafs refer.
    fn deref(&mut self, from: &AnchoredNodes) -> Option<AnchoredNodes> {
        let mut reached = AnchoredNodes::new();
        self.read(from)?;
        for (id, anchor) in named(from) {
            let Some(type_id) = self.schema.type_of(id) else { continue };
            self.deref_type(id, anchor, type_id, &mut reached)?;
        }
        Some(reached)
    }

    fn deref_type(
        &mut self,
        leaf: NodeId,
        anchor: Option<NodeId>,
        type_id: TypeId,
        reached: &mut AnchoredNodes,
    ) -> Option<()> {
        match self.schema.type_info(type_id) {
            Type::InstanceIdentifier { .. } => return None,
            Type::Union(members) => {
                for member in members {
                    self.deref_type(leaf, anchor, *member, reached)?;
                }
            }
            Type::Leafref { .. } => {
                let path = self.schema.expressions().leafref(type_id)?;
                let context = AnchoredNodes::from([(Some(leaf), anchor)]);
                add_all(reached, &self.expr(&path.root, &context, &context)?);
            }
            Type::Boolean
            | Type::Empty
            | Type::Int { .. }
            | Type::Uint { .. }
            | Type::Decimal64 { .. }
            | Type::String { .. }
            | Type::Binary { .. }
            | Type::Enumeration(_)
            | Type::Bits(_)
            | Type::Identityref(_)
            | Type::Foreign { .. } => {}
        }
        Some(())
    }
}
