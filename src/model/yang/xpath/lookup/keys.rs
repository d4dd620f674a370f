//! Looks up list entries by the keys that predicates name, instead of searching for them.
//!
//! The result contains all matching entries, and possibly others. The others are excluded later,
//! when the predicates are evaluated.

use crate::yang::schema::{NodeId, NodeKind, Schema, Type, TypeId};
use crate::yang::tree::{Key, Text};
use crate::yang::xpath::evaluate::numbers;
use crate::yang::xpath::evaluate::{
    EvaluationContext, EvaluationError, EvaluationFrame, Evaluator, XpathValue,
};
use crate::yang::xpath::syntax::ast::{
    Axis, ComparisonOperator, Expr, LocationPath, Predicate, Start,
};
use std::collections::BTreeSet;

/// The number of alternatives that are looked up. If there are more, all entries are visited.
pub(in crate::yang::xpath) const ALTERNATIVES_MAX: usize = 8192;
/// Integers below this limit are exact as numbers of XPath.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

/// The required values of some keys of a list, in the order of the keys. For a leaf-list, the
/// required value.
type Alternative = Vec<Option<Text>>;

/// The key leafs of a list, or the leaf-list itself.
struct KeyNodes<'a> {
    keys: &'a [NodeId],
    is_list: bool,
}

impl<'a> Evaluator<'a> {
    /// Returns the keys of the entries for which the predicates can be true. `id` is a list or
    /// leaf-list. Returns `None` if they can be true for any entry.
    pub(in crate::yang::xpath) fn entries_named(
        &mut self,
        frame: &mut EvaluationFrame,

        id: NodeId,
        predicates: &'a [Predicate],
    ) -> Result<Option<BTreeSet<Key>>, EvaluationError> {
        let itself = [id];
        let is_list = matches!(self.schema.node(id).kind, NodeKind::List(_));
        let keys = if is_list { self.schema.keys(id) } else { itself.as_slice() };
        let key_nodes = KeyNodes { keys, is_list };
        let mut all: Option<Vec<Alternative>> = None;
        // A look-up changes the positions of the entries. So it can only use the predicates before
        // the first one that depends on positions.
        for predicate in predicates.iter().take_while(|predicate| predicate.depends_only_on_node())
        {
            let some = self.alternatives(frame, &key_nodes, &predicate.expr)?;
            all = both(all, some);
        }
        let Some(all) = all.filter(|_| !keys.is_empty()) else { return Ok(None) };
        let mut found = BTreeSet::new();
        for alternative in all {
            let Some(values) = alternative.into_iter().collect::<Option<Vec<Text>>>() else {
                return Ok(None);
            };
            match values.as_slice() {
                [value] if !is_list => found.insert(self.schema.leaf_list_key(id, value)),
                values => found.insert(self.schema.list_key(id, values)),
            };
        }
        Ok(Some(found))
    }

    /// Returns the alternatives of which one must match if the expression is true, or `None` if the
    /// expression does not restrict the keys.
    fn alternatives(
        &mut self,
        frame: &mut EvaluationFrame,
        key_nodes: &KeyNodes<'_>,
        expr: &'a Expr,
    ) -> Result<Option<Vec<Alternative>>, EvaluationError> {
        match expr {
            Expr::And(parts) => {
                let mut all = None;
                for part in parts {
                    all = both(all, self.alternatives(frame, key_nodes, part)?);
                }
                Ok(all)
            }
            Expr::Or(parts) => {
                let mut any = Vec::new();
                for part in parts {
                    match self.alternatives(frame, key_nodes, part)? {
                        Some(mut some) if any.len() + some.len() <= ALTERNATIVES_MAX => {
                            any.append(&mut some);
                        }
                        Some(_) | None => return Ok(None),
                    }
                }
                Ok(Some(any))
            }
            Expr::Compare(ComparisonOperator::Equal, operands) => {
                for (key, value) in
                    [(&operands.left, &operands.right), (&operands.right, &operands.left)]
                {
                    if let Some(at) = key_nodes.position(self.schema, key)
                        && !value.context_use().node
                    {
                        return self.equal_to(frame, key_nodes, at, value);
                    }
                }
                Ok(None)
            }
            Expr::Compare(..)
            | Expr::Arithmetic(..)
            | Expr::Negate(_)
            | Expr::Union(_)
            | Expr::Path(_)
            | Expr::Literal(_)
            | Expr::Number(_)
            | Expr::Call(..) => Ok(None),
        }
    }

    /// Returns the alternatives for the condition that the key at position `at` equals `expr`.
    fn equal_to(
        &mut self,
        frame: &mut EvaluationFrame,
        key_nodes: &KeyNodes<'_>,
        at: usize,
        expr: &'a Expr,
    ) -> Result<Option<Vec<Alternative>>, EvaluationError> {
        let Some(leaf) = key_nodes.keys.get(at) else { return Ok(None) };
        let alternative = |value| {
            let mut alternative = vec![None; key_nodes.keys.len()];
            if let Some(slot) = alternative.get_mut(at) {
                *slot = Some(value);
            }
            alternative
        };
        Ok(self
            .values_equal_to(frame, *leaf, expr)?
            .map(|values| values.into_iter().map(alternative).collect()))
    }

    /// Returns the values of `leaf` that can equal an expression which does not use its context, or `None` if
    /// there are too many.
    pub(in crate::yang::xpath) fn values_equal_to(
        &mut self,
        frame: &mut EvaluationFrame,
        leaf: NodeId,
        expr: &'a Expr,
    ) -> Result<Option<Vec<Text>>, EvaluationError> {
        let Some(type_id) = self.schema.type_of(leaf) else { return Ok(None) };
        let context = EvaluationContext { node: frame.current, position: 0, size: 0 };
        let has_names = self.schema.needs_prefixes(type_id);
        let mut values = Vec::new();
        match (self.eval(frame, expr, context)?, expr) {
            (XpathValue::Text(_), Expr::Literal(literal)) => {
                if has_names && !literal.text.contains(':') {
                    return Ok(None);
                }
                values.push(Text::new(&literal.text));
                values.extend(literal.with_modules.as_deref().map(Text::new));
            }
            (XpathValue::Text(_), _) if has_names && frame.prefixes.is_some() => return Ok(None),
            (XpathValue::Text(text), _) => values.push(Text::new(text)),
            (XpathValue::Number(number), _) => {
                return Ok(number_value(self.schema, type_id, number).map(|it| vec![it]));
            }
            (XpathValue::Nodes(nodes), _) => {
                if nodes.len() > ALTERNATIVES_MAX {
                    return Ok(None);
                }
                for node in nodes {
                    values.push(Text::new(self.node_text(frame, node)?));
                }
            }
            (XpathValue::Boolean(_), _) => return Ok(None),
        }
        Ok(Some(values))
    }
}

impl KeyNodes<'_> {
    /// Returns the position of the key that an expression selects in an entry.
    fn position(&self, schema: &Schema, expr: &Expr) -> Option<usize> {
        if !self.is_list {
            return expr.is_context().then_some(0);
        }
        let Expr::Path(LocationPath { start: Start::Context, steps }) = expr else { return None };
        let here = steps.iter().take_while(|step| step.is_along(Axis::Itself)).count();
        let Some([step]) = steps.get(here..) else { return None };
        if step.axis != Axis::Child || !step.predicates.is_empty() {
            return None;
        }
        // Another module may have added a node with the same name as the key.
        let key = self.keys.iter().position(|key| step.test.names(schema, *key))?;
        let parent = schema.node(*self.keys.get(key)?).parent?;
        let named = schema.node(parent).children.iter().filter(|id| step.test.names(schema, **id));
        (named.count() == 1).then_some(key)
    }
}

/// Returns the alternatives for two conditions that must both be true.
fn both(
    one: Option<Vec<Alternative>>,
    other: Option<Vec<Alternative>>,
) -> Option<Vec<Alternative>> {
    let (Some(one), Some(other)) = (&one, &other) else { return one.or(other) };
    if one.len().saturating_mul(other.len()) > ALTERNATIVES_MAX {
        return Some(one.clone());
    }
    let merge = |a: &Alternative, b: &Alternative| {
        a.iter().zip(b).map(|(a, b)| a.clone().or_else(|| b.clone())).collect()
    };
    Some(one.iter().flat_map(|a| other.iter().map(move |b| merge(a, b))).collect())
}

/// Returns the value of a type that equals a number, if there can be only one.
pub(in crate::yang::xpath) fn number_value(
    schema: &Schema,
    type_id: TypeId,
    number: f64,
) -> Option<Text> {
    let is_exact = number.abs() < EXACT_MAX && number.fract() == 0.0;
    (is_exact && is_integer(schema, type_id)).then(|| numbers::to_text(number).into())
}

fn is_integer(schema: &Schema, type_id: TypeId) -> bool {
    match schema.type_info(type_id) {
        Type::Int { .. } | Type::Uint { .. } => true,
        Type::Leafref { target_type, .. } => is_integer(schema, *target_type),
        Type::Boolean
        | Type::Empty
        | Type::Decimal64 { .. }
        | Type::String { .. }
        | Type::Binary { .. }
        | Type::Enumeration(_)
        | Type::Bits(_)
        | Type::Identityref(_)
        | Type::InstanceIdentifier { .. }
        | Type::Union(_)
        | Type::Foreign { .. } => false,
    }
}
