//! Comparisons (XPath 1.0, 3.4).

use super::core_functions::BYTES_PER_STEP;
use super::nodes::XpathNode;
use super::numbers;
use super::{EvaluationContext, EvaluationError, EvaluationFrame, Evaluator, XpathValue};
use crate::yang::schema::NodeId;
use crate::yang::xpath::syntax::ast::{ComparisonOperator, Expr, Literal, Operands};
use std::collections::BTreeSet;

/// The steps for a comparison of stored leafs.
const STEPS_PER_STORED: usize = 4;

impl ComparisonOperator {
    fn is_equality(self) -> bool {
        matches!(self, Self::Equal | Self::NotEqual)
    }

    fn compare_numbers(self, left: f64, right: f64) -> bool {
        match self {
            Self::Equal => left == right,
            Self::NotEqual => left != right,
            Self::Less => left < right,
            Self::LessOrEqual => left <= right,
            Self::Greater => left > right,
            Self::GreaterOrEqual => left >= right,
        }
    }

    /// Returns the result of `=` or `!=`, given whether the operands are equal.
    fn result_if_equal(self, equal: bool) -> bool {
        equal == (self == Self::Equal)
    }

    /// Returns the operator that gives the same result with exchanged operands.
    fn reversed(self) -> Self {
        match self {
            Self::Equal | Self::NotEqual => self,
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
        }
    }
}

/// One side of a comparison, with its value.
struct Operand<'a> {
    value: XpathValue<'a>,
    expr: &'a Expr,
}

impl<'a> Evaluator<'a> {
    pub(in crate::yang::xpath) fn compare(
        &mut self,
        frame: &mut EvaluationFrame,
        how: ComparisonOperator,
        operands: &'a Operands,
        context: EvaluationContext,
    ) -> Result<bool, EvaluationError> {
        if let Some(holds) = self.compare_stored(frame, how, operands, context.node) {
            return self.charge(STEPS_PER_STORED).map(|()| holds);
        }
        let left = self.eval(frame, &operands.left, context)?;
        let right = self.eval(frame, &operands.right, context)?;
        match (left, right) {
            (XpathValue::Nodes(left), XpathValue::Nodes(right)) => {
                self.compare_nodes(frame, how, &left, &right)
            }
            (XpathValue::Nodes(nodes), other) => self.compare_any(
                frame,
                how,
                &nodes,
                Operand { value: other, expr: &operands.right },
            ),
            (other, XpathValue::Nodes(nodes)) => self.compare_any(
                frame,
                how.reversed(),
                &nodes,
                Operand { value: other, expr: &operands.left },
            ),
            (left, right) => Ok(compare_values(how, &left, &right)),
        }
    }

    /// Compares a stored leaf with another one or with a constant. Returns `None` for other operands.
    fn compare_stored(
        &self,
        frame: &EvaluationFrame,
        how: ComparisonOperator,
        operands: &Operands,
        context: XpathNode,
    ) -> Option<bool> {
        let short = |expr| {
            self.stored_leaf(expr, context)
                .filter(|it| it.1.len() <= STEPS_PER_STORED * BYTES_PER_STEP)
        };
        let (leaf, text) = short(&operands.left)?;
        Some(match (&operands.right, how.is_equality()) {
            (Expr::Literal(literal), true) => {
                how.result_if_equal(self.is_literal(frame, Some(leaf), text, literal))
            }
            (Expr::Number(number), _) => how.compare_numbers(numbers::from_text(text), *number),
            (right, true) => how.result_if_equal(text == short(right)?.1),
            (right, false) => {
                how.compare_numbers(numbers::from_text(text), numbers::from_text(short(right)?.1))
            }
        })
    }

    /// Returns whether the comparison is true for one of the nodes. `value` is not a node-set.
    fn compare_any(
        &mut self,
        frame: &mut EvaluationFrame,
        how: ComparisonOperator,
        nodes: &[XpathNode],
        Operand { value, expr }: Operand<'a>,
    ) -> Result<bool, EvaluationError> {
        if let XpathValue::Boolean(_) = value {
            return Ok(compare_values(how, &XpathValue::Boolean(!nodes.is_empty()), &value));
        }
        for node in nodes {
            let text = self.node_text(frame, *node)?;
            let holds = match (&value, expr) {
                (XpathValue::Text(_), Expr::Literal(literal)) if how.is_equality() => how
                    .result_if_equal(self.is_literal(
                        frame,
                        self.arena.get(*node).schema,
                        &text,
                        literal,
                    )),
                (XpathValue::Text(other), _) if how.is_equality() => {
                    let identity = self.identity_text(frame, *node, &text);
                    how.result_if_equal(identity.as_deref().unwrap_or(&text) == other)
                }
                (other, _) => how.compare_numbers(numbers::from_text(&text), value_number(other)),
            };
            if holds {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the value of a node equals a literal. If values of the node contain names,
    /// the prefixes in the literal are resolved first.
    fn is_literal(
        &self,
        frame: &EvaluationFrame,
        node: Option<NodeId>,
        text: &str,
        literal: &Literal,
    ) -> bool {
        let has_names = || {
            node.and_then(|id| self.schema.type_of(id))
                .is_some_and(|type_id| self.schema.needs_prefixes(type_id))
        };
        if let Some(with_modules) = &literal.with_modules
            && has_names()
        {
            return *text == **with_modules;
        }
        if *text == *literal.text {
            return true;
        }
        // The literal may be the name of an identity without a prefix.
        text.split_once(':').is_some_and(|(module, name)| {
            let is_module = |own| *self.schema.module(own).name == *module;
            *name == *literal.text && frame.module.is_none_or(is_module) && has_names()
        })
    }

    /// Returns whether the comparison is true for at least one pair of a left and a right node.
    fn compare_nodes(
        &mut self,
        frame: &mut EvaluationFrame,
        how: ComparisonOperator,
        left: &[XpathNode],
        right: &[XpathNode],
    ) -> Result<bool, EvaluationError> {
        if how.is_equality() {
            let left = self.node_texts(frame, left)?;
            let right = self.node_texts(frame, right)?;
            return Ok(match how == ComparisonOperator::Equal {
                true => left.iter().any(|text| right.contains(text)),
                // `!=` is true if one pair of nodes has different texts. Without nodes on a side it
                // is false.
                false => left.iter().any(|text| right.iter().any(|other| other != text)),
            });
        }
        let left = self.extremes(frame, left)?;
        let right = self.extremes(frame, right)?;
        let (Some((least, most)), Some((other_least, other_most))) = (left, right) else {
            return Ok(false);
        };
        let (left, right) = match how {
            ComparisonOperator::Less | ComparisonOperator::LessOrEqual => (least, other_most),
            ComparisonOperator::Greater
            | ComparisonOperator::GreaterOrEqual
            | ComparisonOperator::Equal
            | ComparisonOperator::NotEqual => (most, other_least),
        };
        Ok(how.compare_numbers(left, right))
    }

    fn node_texts(
        &mut self,
        frame: &mut EvaluationFrame,
        nodes: &[XpathNode],
    ) -> Result<BTreeSet<String>, EvaluationError> {
        nodes.iter().map(|node| Ok(self.node_text(frame, *node)?.into_owned())).collect()
    }

    /// Returns the lowest and the highest number in the nodes, or `None` if there are no numbers.
    fn extremes(
        &mut self,
        frame: &mut EvaluationFrame,
        nodes: &[XpathNode],
    ) -> Result<Option<(f64, f64)>, EvaluationError> {
        let mut extremes: Option<(f64, f64)> = None;
        for node in nodes {
            let number = numbers::from_text(&self.node_text(frame, *node)?);
            if !number.is_nan() {
                let (least, most) = extremes.unwrap_or((number, number));
                extremes = Some((least.min(number), most.max(number)));
            }
        }
        Ok(extremes)
    }
}

/// Compares two values that are not node-sets.
fn compare_values(how: ComparisonOperator, left: &XpathValue<'_>, right: &XpathValue<'_>) -> bool {
    if how.is_equality() {
        match (left, right) {
            (XpathValue::Boolean(_), _) | (_, XpathValue::Boolean(_)) => {
                return how.result_if_equal(value_boolean(left) == value_boolean(right));
            }
            (XpathValue::Text(left), XpathValue::Text(right)) => {
                return how.result_if_equal(left == right);
            }
            (XpathValue::Nodes(_) | XpathValue::Number(_) | XpathValue::Text(_), _) => {}
        }
    }
    how.compare_numbers(value_number(left), value_number(right))
}

/// Converts a value that is not a node-set to a number.
pub(in crate::yang::xpath) fn value_number(value: &XpathValue<'_>) -> f64 {
    match value {
        XpathValue::Number(number) => *number,
        XpathValue::Boolean(boolean) => f64::from(u8::from(*boolean)),
        XpathValue::Text(text) => numbers::from_text(text),
        XpathValue::Nodes(_) => f64::NAN,
    }
}

pub(in crate::yang::xpath) fn value_boolean(value: &XpathValue<'_>) -> bool {
    match value {
        XpathValue::Nodes(nodes) => !nodes.is_empty(),
        XpathValue::Boolean(boolean) => *boolean,
        XpathValue::Number(number) => *number != 0.0 && !number.is_nan(),
        XpathValue::Text(text) => !text.is_empty(),
    }
}
