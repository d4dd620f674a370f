//! Parts of a constraint that have the same result in all entries of a list, such as
//! `count(../../port) < 8`. They are evaluated once for all entries, and a change concerns the entries only
//! if it changes this result.

use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::KeyPath;
use crate::yang::validate::index_rows::lists_to;
use crate::yang::xpath::evaluate::compare::value_number;
use crate::yang::xpath::evaluate::defaults::NOTHING;
use crate::yang::xpath::evaluate::nodes::{Data, Instance, ROOT};
use crate::yang::xpath::evaluate::{
    EvaluationContext, EvaluationError, EvaluationFrame, Evaluator, XpathValue,
};
use crate::yang::xpath::syntax::ast::{
    Axis, CompiledExpression, Expr, Function, LocationPath, LocationStep, Start, ValueType,
};

/// A shared part.
#[derive(Debug)]
pub(crate) struct SharedPart {
    /// Its context node. `None` is the root.
    pub(crate) base: Option<NodeId>,
    pub(in crate::yang::xpath) expression: CompiledExpression,
}

/// Marks the shared parts of a condition whose context node is `context`.
pub(in crate::yang::xpath) fn mark(schema: &Schema, context: Option<NodeId>, expr: &mut Expr) {
    if lists_to(schema, context) > 0 {
        start_at_context(expr);
        mark_part(schema, &schema.path_to(context), expr, true);
    }
}

/// Removes `current()` from the beginning of paths outside of predicates, where it changes nothing.
fn start_at_context(expr: &mut Expr) {
    if let Expr::Path(path) = expr
        && path.start == LocationPath::from_current(Vec::new()).start
    {
        path.start = Start::Context;
    }
    expr.operands().into_iter().for_each(start_at_context);
}

fn mark_part(schema: &Schema, route: &[NodeId], expr: &mut Expr, is_condition: bool) {
    let is_logic = matches!(
        expr,
        Expr::And(_) | Expr::Or(_) | Expr::Call(Function::Not | Function::Boolean, _)
    );
    let (mut has_path, mut has_current) = (false, false);
    expr.each_part(&mut |part| {
        has_path |= matches!(part, Expr::Path(_));
        has_current |= matches!(part, Expr::Call(Function::Current, _));
    });
    let mut up = route.len();
    each_relative(expr, &mut |steps| {
        up = up.min(steps.iter().take_while(|it| it.is_along(Axis::Parent)).count())
    });
    let leaves_list = route.iter().rev().take(up).any(|id| schema.node(*id).elements().is_some());
    let is_boolean = is_condition || expr.value_type() == ValueType::Boolean;
    if is_logic
        || has_current
        || !has_path
        || !leaves_list
        || !(is_boolean || expr.value_type() == ValueType::Number)
    {
        return expr
            .operands()
            .into_iter()
            .for_each(|part| mark_part(schema, route, part, is_logic));
    }
    each_relative(expr, &mut |steps| drop(steps.drain(..up)));
    let base = Expr::Path(match up == route.len() {
        true => LocationPath { start: Start::Root, steps: Vec::new() },
        false => LocationPath {
            start: Start::Context,
            steps: vec![LocationStep::along(Axis::Parent); up],
        },
    });
    let inner = std::mem::replace(expr, Expr::Number(0.0));
    *expr = match is_boolean {
        true => Expr::Call(
            Function::SharedBoolean,
            vec![base, Expr::Call(Function::Boolean, vec![inner])],
        ),
        false => Expr::Call(Function::SharedNumber, vec![base, inner]),
    };
}

/// Calls `each` with the steps of all paths that begin at the context node.
fn each_relative(expr: &mut Expr, each: &mut dyn FnMut(&mut Vec<LocationStep>)) {
    if let Expr::Path(LocationPath { start: Start::Context, steps }) = expr {
        each(steps);
    }
    expr.operands().into_iter().for_each(|part| each_relative(part, each));
}

impl<'a> Evaluator<'a> {
    /// Evaluates a shared part, unless its result is known.
    pub(in crate::yang::xpath) fn shared(
        &mut self,
        frame: &mut EvaluationFrame,
        [base, inner]: [&'a Expr; 2],
        context: EvaluationContext,
    ) -> Result<XpathValue<'a>, EvaluationError> {
        let node = Self::first(&self.nodes(frame, base, context)?).unwrap_or(ROOT);
        let (address, place) = (std::ptr::from_ref(inner).addr(), self.key_path_of(node));
        if let Some((_, value)) = self.shared.get(&address).filter(|(known, _)| *known == place) {
            return Ok(value.clone());
        }
        let value = self.eval(frame, inner, EvaluationContext { node, ..context })?;
        self.shared.insert(address, (place, value.clone()));
        Ok(value)
    }

    /// Returns the result of a shared part as the bits of a number, or `None` if there is no node at `place`.
    pub(crate) fn shared_at(
        &mut self,
        part: &'a SharedPart,
        place: &KeyPath,
    ) -> Result<Option<u64>, EvaluationError> {
        let mut node = ROOT;
        for (id, key) in &place.0 {
            node = match self.stored_child(node, *id, key.as_ref()) {
                Some(child) => child,
                None if self.schema.node(*id).is_non_presence_container() => {
                    self.arena.push(node, *id, Instance::Only, Data::Inner(NOTHING.as_ref()))
                }
                None => return Ok(None),
            };
        }
        let frame = &mut EvaluationFrame::new(&part.expression, node);
        let value = self.eval(
            frame,
            &part.expression.root,
            EvaluationContext { node, position: 1, size: 1 },
        )?;
        Ok(Some(value_number(&value).to_bits()))
    }
}
