//! Evaluation of expressions (XPath 1.0, 2 and 3).

pub(super) mod axes;
pub(super) mod compare;
pub(super) mod core_functions;
pub(super) mod defaults;
pub(super) mod filter_patterns;
mod identifiers;
pub(crate) mod instances;
pub(super) mod nodes;
pub(super) mod numbers;
pub(super) mod shortcuts;
pub(super) mod yang_functions;

use self::axes::{MatchingChildren, PathStep};
use self::filter_patterns::FilterPatterns;
use self::nodes::{Arena, ROOT, XpathNode};
use super::Defaults;
use super::syntax::ast::{
    ArithmeticOperator, Axis, CompiledExpression, Expr, LocationPath, LocationStep, Predicate,
    Start, ValueType,
};
use crate::base::limits::{
    XPATH_DEPTH_MAX, XPATH_NODES_MAX, XPATH_STEPS_MAX, XPATH_TEXT_BYTES_MAX,
};
use crate::base::steps::{Steps, Stopped};
use crate::yang::origin::Provenance;
use crate::yang::schema::{ModuleId, NodeId, PrefixMap, Schema};
use crate::yang::tree::ContainerRef;
use crate::yang::tree::KeyPath;
use crate::yang::validate::index_rows::Rows;
use crate::yang::visibility::Visibility;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

/// The number of nodes that are sorted at once, before the limit of steps is checked again.
const SORTED_AT_ONCE: usize = 1024;

/// The reason why an evaluation has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EvaluationError {
    #[error("the expression takes more than {XPATH_STEPS_MAX} steps")]
    Steps,
    #[error("the evaluation holds more than {XPATH_NODES_MAX} nodes")]
    Nodes,
    #[error("a text in the evaluation has more than {XPATH_TEXT_BYTES_MAX} bytes")]
    Text,
    #[error("the evaluation is nested more than {} levels deep", XPATH_DEPTH_MAX * 2)]
    Depth,
    #[error("the pattern \"{0}\" is too large, or not one of XML Schema")]
    Pattern(String),
    /// The steps of the caller are used up.
    #[error("{0}")]
    Stopped(#[from] Stopped),
}

/// The result of an expression.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum XpathValue<'a> {
    /// In document order, without duplicates.
    Nodes(Vec<XpathNode>),
    Boolean(bool),
    Number(f64),
    Text(Cow<'a, str>),
}

/// Evaluates expressions on one tree. The limits apply to all its expressions together.
#[derive(Debug)]
pub(crate) struct Evaluator<'a> {
    pub(super) schema: &'a Schema,
    pub(super) defaults: Defaults,
    /// True if `Defaults::Reported` includes those of state data.
    pub(super) reports_state: bool,
    /// If it exists, `Defaults::Reported` has only these nodes.
    pub(super) reported_nodes: Option<&'a BTreeSet<NodeId>>,
    /// Restricts the nodes that exist by default.
    pub(super) visibility: Option<&'a dyn Visibility>,
    /// `None` if all data are configured.
    pub(super) provenance: Option<&'a Provenance>,
    /// The operation whose children are those of its output, and not of its input.
    pub(crate) output_of: Option<NodeId>,
    /// True if the tree is an event, in which a notification is stored like a container.
    pub(super) is_event: bool,
    /// True if not even a stored instance-identifier can lead out of its mounted schema.
    pub(in crate::yang) confines_stored_paths: bool,
    pub(super) arena: Arena<'a>,
    /// The compiled patterns of the models.
    pub(super) patterns: BTreeMap<String, regex::Regex>,
    pub(super) filter_patterns: FilterPatterns,
    /// The index of the tree. Only a validation has one.
    pub(in crate::yang) rows: Option<Rows<'a>>,
    /// The last result of each shared part, by its address, with the node for which it holds.
    pub(super) shared: BTreeMap<usize, (KeyPath, XpathValue<'a>)>,
    pub(super) steps_left: u64,
    /// The steps of the caller, who can stop the evaluation.
    steps: Option<&'a Steps<'a>>,
    pub(super) depth: usize,
}

/// The state of one expression during its evaluation.
#[derive(Debug)]
pub(super) struct EvaluationFrame {
    /// The result of `current()`.
    pub(super) current: XpathNode,
    /// The module of names without a prefix.
    pub(super) module: Option<ModuleId>,
    /// The prefixes of the module that contains the expression.
    pub(super) prefixes: Option<Arc<PrefixMap>>,
    /// For each location step: the schema node at which its name was last resolved, and the
    /// matching children.
    pub(super) found: Vec<Option<(Option<NodeId>, MatchingChildren)>>,
    /// For each location step: for every schema node, whether a node with the name in the step is
    /// below it.
    pub(super) below: Vec<Option<Rc<[bool]>>>,
}

/// The context in which an expression is evaluated.
#[derive(Debug, Clone, Copy)]
pub(super) struct EvaluationContext {
    pub(super) node: XpathNode,
    /// The position of the node, counted from 1. It is 0 if the expression does not use it.
    pub(super) position: usize,
    /// The number of nodes in the context. It is 0 if the expression does not use it.
    pub(super) size: usize,
}

/// The result of a visit: whether the node is still needed, and whether to stop.
#[derive(Debug, Clone, Copy)]
pub(super) struct VisitOutcome {
    pub(super) keep: bool,
    pub(super) stop: bool,
}

impl VisitOutcome {
    pub(super) const KEEP: Self = Self { keep: true, stop: false };
    pub(super) const DROP: Self = Self { keep: false, stop: false };
}

impl EvaluationFrame {
    pub(super) fn new(compiled: &CompiledExpression, current: XpathNode) -> Self {
        let found = vec![None; compiled.steps];
        let below = vec![None; compiled.steps];
        Self { current, module: compiled.module, prefixes: compiled.prefixes.clone(), found, below }
    }
}

impl<'a> Evaluator<'a> {
    /// Returns an evaluator for the tree with these top-level nodes.
    pub(crate) fn new(schema: &'a Schema, root: ContainerRef<'a>, defaults: Defaults) -> Self {
        Self {
            schema,
            defaults,
            visibility: None,
            provenance: None,
            reports_state: false,
            reported_nodes: None,
            output_of: None,
            is_event: false,
            confines_stored_paths: false,
            arena: Arena::new(root),
            patterns: BTreeMap::new(),
            filter_patterns: FilterPatterns::default(),
            rows: None,
            shared: BTreeMap::new(),
            steps_left: XPATH_STEPS_MAX,
            steps: None,
            depth: 0,
        }
    }

    /// Counts each step of the evaluation in `steps`, too, so that the caller can stop the
    /// evaluation.
    pub(crate) fn stoppable(self, steps: &'a Steps<'a>) -> Self {
        Self { steps: Some(steps), ..self }
    }

    #[cfg(test)]
    pub(super) fn steps_taken(&self) -> u64 {
        XPATH_STEPS_MAX - self.steps_left
    }

    #[cfg(test)]
    pub(super) fn leave_steps(&mut self, steps: u64) {
        self.steps_left = steps;
    }

    /// Counts steps, and checks the limits.
    pub(super) fn charge(&mut self, steps: usize) -> Result<(), EvaluationError> {
        let steps = u64::try_from(steps).unwrap_or(u64::MAX);
        self.steps_left = self.steps_left.checked_sub(steps).ok_or(EvaluationError::Steps)?;
        if let Some(stoppable) = self.steps {
            stoppable.take(steps)?;
        }
        match self.arena.len() <= XPATH_NODES_MAX {
            true => Ok(()),
            false => Err(EvaluationError::Nodes),
        }
    }

    /// Begins a nested evaluation.
    pub(super) fn deepen(&mut self) -> Result<(), EvaluationError> {
        self.charge(1)?;
        self.depth += 1;
        if self.depth > XPATH_DEPTH_MAX * 2 {
            return Err(EvaluationError::Depth);
        }
        Ok(())
    }

    pub(super) fn eval(
        &mut self,
        frame: &mut EvaluationFrame,
        expr: &'a Expr,
        context: EvaluationContext,
    ) -> Result<XpathValue<'a>, EvaluationError> {
        self.deepen()?;
        let value = match expr {
            Expr::Or(parts) => XpathValue::Boolean(self.any(frame, parts, context)?),
            Expr::And(parts) => XpathValue::Boolean(self.all(frame, parts, context)?),
            Expr::Compare(how, operands) => {
                XpathValue::Boolean(self.compare(frame, *how, operands, context)?)
            }
            Expr::Arithmetic(how, operands) => {
                let left = self.number(frame, &operands.left, context)?;
                let right = self.number(frame, &operands.right, context)?;
                XpathValue::Number(how.apply(left, right))
            }
            Expr::Negate(inner) => XpathValue::Number(-self.number(frame, inner, context)?),
            Expr::Union(parts) => {
                let mut nodes = Vec::new();
                for part in parts {
                    nodes.append(&mut self.nodes(frame, part, context)?);
                }
                self.sort(&mut nodes)?;
                XpathValue::Nodes(nodes)
            }
            Expr::Path(path) => XpathValue::Nodes(self.path(frame, path, context)?),
            Expr::Literal(literal) => XpathValue::Text(Cow::Borrowed(&literal.text)),
            Expr::Number(number) => XpathValue::Number(*number),
            Expr::Call(function, arguments) => self.call(frame, *function, arguments, context)?,
        };
        self.depth -= 1;
        Ok(value)
    }

    fn any(
        &mut self,
        frame: &mut EvaluationFrame,
        parts: &'a [Expr],
        context: EvaluationContext,
    ) -> Result<bool, EvaluationError> {
        for part in parts {
            if self.boolean(frame, part, context)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn all(
        &mut self,
        frame: &mut EvaluationFrame,
        parts: &'a [Expr],
        context: EvaluationContext,
    ) -> Result<bool, EvaluationError> {
        for part in parts {
            if !self.boolean(frame, part, context)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Evaluates an expression and returns the nodes of the resulting node-set. If the result is
    /// not a node-set, returns an empty list.
    pub(super) fn nodes(
        &mut self,
        frame: &mut EvaluationFrame,
        expr: &'a Expr,
        context: EvaluationContext,
    ) -> Result<Vec<XpathNode>, EvaluationError> {
        match self.eval(frame, expr, context)? {
            XpathValue::Nodes(nodes) => Ok(nodes),
            XpathValue::Boolean(_) | XpathValue::Number(_) | XpathValue::Text(_) => Ok(Vec::new()),
        }
    }

    fn path(
        &mut self,
        frame: &mut EvaluationFrame,
        path: &'a LocationPath,
        context: EvaluationContext,
    ) -> Result<Vec<XpathNode>, EvaluationError> {
        let start = self.start(frame, &path.start, context)?;
        self.steps(frame, start, &path.steps)
    }

    /// Returns the nodes at which the steps of a path start.
    pub(super) fn start(
        &mut self,
        frame: &mut EvaluationFrame,
        start: &'a Start,
        context: EvaluationContext,
    ) -> Result<Vec<XpathNode>, EvaluationError> {
        match start {
            Start::Root => Ok(vec![ROOT]),
            Start::Context => Ok(vec![context.node]),
            Start::Expr(expr, predicates) => {
                let mut nodes = self.nodes(frame, expr, context)?;
                for predicate in predicates {
                    self.filter(frame, &mut nodes, predicate)?;
                }
                Ok(nodes)
            }
        }
    }

    /// Returns the nodes to which the steps lead from `nodes`.
    pub(super) fn steps(
        &mut self,
        frame: &mut EvaluationFrame,
        mut nodes: Vec<XpathNode>,
        steps: &'a [LocationStep],
    ) -> Result<Vec<XpathNode>, EvaluationError> {
        for (at, step) in steps.iter().enumerate() {
            let current =
                PathStep { step, rest: steps.get(at + 1..).unwrap_or_default(), is_ordered: true };
            // The result is already in document order if the step starts at a single node, or if it
            // leads downwards from nodes of the same depth.
            let downwards = matches!(
                step.axis,
                Axis::Child | Axis::Itself | Axis::Descendant | Axis::DescendantOrSelf
            );
            let in_order = nodes.len() <= 1 || (downwards && self.arena.is_level(&nodes));
            let mut reached = Vec::new();
            for node in nodes {
                self.step(frame, current, node, &mut reached)?;
            }
            if matches!(
                step.axis,
                Axis::Ancestor | Axis::AncestorOrSelf | Axis::Preceding | Axis::PrecedingSibling
            ) {
                reached.reverse();
            }
            if !in_order {
                self.sort(&mut reached)?;
            }
            nodes = reached;
        }
        Ok(nodes)
    }

    /// Appends the nodes to which one step leads from one node, in the order of its axis.
    fn step(
        &mut self,
        frame: &mut EvaluationFrame,
        current: PathStep<'a>,
        node: XpathNode,
        reached: &mut Vec<XpathNode>,
    ) -> Result<(), EvaluationError> {
        let predicates = &current.step.predicates;
        // Descendants are collected before their predicates are evaluated. Otherwise, a predicate
        // could begin another descent inside of this one, and the stack would grow with the product
        // of both depths instead of their sum.
        let descends = matches!(current.step.axis, Axis::Descendant | Axis::DescendantOrSelf);
        let gathers = descends && !predicates.is_empty();
        if gathers || predicates.iter().any(|predicate| predicate.context_use.size) {
            let mut candidates = Vec::new();
            self.axis(frame, current, node, &mut |_, _, node| {
                candidates.push(node);
                Ok(VisitOutcome::KEEP)
            })?;
            for predicate in predicates {
                self.filter(frame, &mut candidates, predicate)?;
            }
            reached.append(&mut candidates);
            return Ok(());
        }
        let mut positions: Vec<usize> = Vec::new();
        if predicates.iter().any(|predicate| predicate.context_use.position) {
            positions.resize(predicates.len(), 0);
        }
        self.axis(frame, current, node, &mut |this, frame, node| {
            let mut stop = false;
            for (at, predicate) in predicates.iter().enumerate() {
                let position = positions.get_mut(at).map_or(0, |position| {
                    *position += 1;
                    *position
                });
                if let Expr::Number(wanted) = predicate.expr {
                    stop |= numbers::from_count(position) >= wanted;
                }
                let context = EvaluationContext { node, position, size: 0 };
                if !this.holds(frame, predicate, context)? {
                    return Ok(VisitOutcome { keep: false, stop });
                }
            }
            reached.push(node);
            Ok(VisitOutcome { keep: true, stop })
        })?;
        Ok(())
    }

    /// Keeps the nodes for which a predicate is true. The order of the nodes defines their
    /// positions.
    fn filter(
        &mut self,
        frame: &mut EvaluationFrame,
        nodes: &mut Vec<XpathNode>,
        predicate: &'a Predicate,
    ) -> Result<(), EvaluationError> {
        let size = nodes.len();
        let mut kept = Vec::new();
        for (at, node) in nodes.iter().enumerate() {
            let context = EvaluationContext { node: *node, position: at + 1, size };
            if self.holds(frame, predicate, context)? {
                kept.push(*node);
            }
        }
        *nodes = kept;
        Ok(())
    }

    pub(super) fn holds(
        &mut self,
        frame: &mut EvaluationFrame,
        predicate: &'a Predicate,
        context: EvaluationContext,
    ) -> Result<bool, EvaluationError> {
        let before = self.arena.len();
        let holds = match predicate.expr.value_type() {
            ValueType::Number => {
                let number = self.number(frame, &predicate.expr, context)?;
                number == numbers::from_count(context.position)
            }
            ValueType::Nodes | ValueType::Boolean | ValueType::Text => {
                self.boolean(frame, &predicate.expr, context)?
            }
        };
        // The result is a boolean, so the nodes that the predicate visited are not needed any
        // more.
        self.arena.truncate(before);
        Ok(holds)
    }

    /// Sorts nodes in document order and removes duplicates.
    pub(super) fn sort(&mut self, nodes: &mut Vec<XpathNode>) -> Result<(), EvaluationError> {
        self.charge(nodes.len())?;
        let compare =
            |this: &Self, a: &XpathNode, b: &XpathNode| this.arena.compare(this.schema, *a, *b);
        if nodes.is_sorted_by(|a, b| compare(self, a, b).is_lt()) {
            return Ok(());
        }
        // Sort in rounds, so that the limit of steps is checked again and again during a long sort.
        // In each round the parts are twice as long as before, and the two halves of each part are
        // sorted already.
        let mut sorted = SORTED_AT_ONCE;
        loop {
            for part in nodes.chunks_mut(sorted) {
                self.charge(part.len())?;
                part.sort_by(|a, b| compare(self, a, b));
            }
            if sorted >= nodes.len() {
                break;
            }
            sorted = sorted.saturating_mul(2);
        }
        nodes.dedup_by(|a, b| compare(self, a, b).is_eq());
        Ok(())
    }

    /// Returns the first node in document order.
    pub(super) fn first(nodes: &[XpathNode]) -> Option<XpathNode> {
        nodes.first().copied()
    }
}

impl Evaluator<'_> {
    /// Returns the root of the document.
    pub(crate) fn root(&self) -> XpathNode {
        ROOT
    }

    /// Returns the stored node at a path.
    pub(crate) fn node_at(&mut self, path: &KeyPath) -> Option<XpathNode> {
        let mut node = ROOT;
        for (schema, key) in &path.0 {
            node = self.stored_child(node, *schema, key.as_ref())?;
        }
        Some(node)
    }
}

#[cfg(test)]
impl<'a> Evaluator<'a> {
    /// Evaluates an expression with `context` as its context node.
    ///
    /// # Errors
    /// Returns an error if a limit is reached, or if a pattern that the expression computes is not
    /// supported.
    pub(crate) fn evaluate(
        &mut self,
        compiled: &'a CompiledExpression,
        context: XpathNode,
    ) -> Result<XpathValue<'a>, EvaluationError> {
        self.depth = 0;
        let mut frame = EvaluationFrame::new(compiled, context);
        self.eval(
            &mut frame,
            &compiled.root,
            EvaluationContext { node: context, position: 1, size: 1 },
        )
    }
}

impl ArithmeticOperator {
    fn apply(self, left: f64, right: f64) -> f64 {
        match self {
            Self::Add => left + right,
            Self::Subtract => left - right,
            Self::Multiply => left * right,
            Self::Divide => left / right,
            Self::Modulo => left % right,
        }
    }
}
