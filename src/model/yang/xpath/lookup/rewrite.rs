//! Turns a comparison with all entries of a list into a predicate, which a look-up can serve:
//! `/port/name = ../peer` becomes `boolean(/port/name[. = current()/../peer])`.

use super::conditions::{conditions, key_conditions};
use super::plain_paths::only_child;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::xpath::syntax::ast::{
    Axis, ComparisonOperator, ContextUse, Expr, Function, LocationPath, Predicate, Start, ValueType,
};
use crate::yang::xpath::syntax::stored::Expressions;

/// Rewrites the expressions of one context node.
pub(in crate::yang::xpath) struct Rewriter<'a> {
    pub(in crate::yang::xpath) schema: &'a Schema,
    /// Only the leafrefs are needed.
    pub(in crate::yang::xpath) expressions: &'a Expressions,
    pub(in crate::yang::xpath) current: Option<NodeId>,
}

/// The only schema node that an expression selects.
#[derive(Clone, Copy)]
struct PathEnd {
    node: Option<NodeId>,
    /// True if the path does not name the keys of a list.
    is_wide: bool,
}

impl Rewriter<'_> {
    pub(in crate::yang::xpath) fn rewrite(&self, expr: &mut Expr) {
        self.part(expr, None);
    }

    /// `entry` is the context node of the predicate in which `expr` stands.
    fn part(&self, expr: &mut Expr, entry: Option<NodeId>) -> Option<PathEnd> {
        let ends: Vec<_> = expr.operands().into_iter().map(|it| self.part(it, entry)).collect();
        let first = ends.first().copied().flatten();
        let is_wide = |at: usize| ends.get(at).copied().flatten().is_some_and(|it| it.is_wide);
        let (path, test) = match expr {
            Expr::Path(path) => return self.path(path, first, entry),
            Expr::Call(Function::Current, _) => {
                return Some(PathEnd { node: self.current, is_wide: false });
            }
            Expr::Call(Function::Deref, _) => {
                let leaf = first?.node?;
                let mut path = self.expressions.leafref(self.schema.type_of(leaf)?)?.root.clone();
                return Some(PathEnd {
                    is_wide: false,
                    ..Self { current: Some(leaf), ..*self }.part(&mut path, None)?
                });
            }
            Expr::Compare(ComparisonOperator::Equal, operands) if is_wide(0) != is_wide(1) => {
                let (path, value) = if is_wide(0) {
                    (&operands.left, &operands.right)
                } else {
                    (&operands.right, &operands.left)
                };
                let mut value = value.clone();
                if entry.is_none() {
                    start_at_current(&mut value);
                }
                if value.context_use() != ContextUse::default()
                    || value.value_type() == ValueType::Boolean
                {
                    return None;
                }
                (path, Expr::context_equals(value))
            }
            Expr::Call(
                function @ (Function::DerivedFrom | Function::DerivedFromOrSelf),
                arguments,
            ) if is_wide(0) => {
                let [path, base @ Expr::Literal(_)] = arguments.as_slice() else { return None };
                (path, Expr::Call(*function, vec![Expr::context(), base.clone()]))
            }
            Expr::Or(_)
            | Expr::And(_)
            | Expr::Compare(..)
            | Expr::Arithmetic(..)
            | Expr::Negate(_)
            | Expr::Union(_)
            | Expr::Literal(_)
            | Expr::Number(_)
            | Expr::Call(..) => return None,
        };
        let Expr::Path(mut path) = path.clone() else { return None };
        path.steps.last_mut()?.predicates.push(Predicate::new(test));
        *expr = Expr::Call(Function::Boolean, vec![Expr::Path(path)]);
        None
    }

    fn path(
        &self,
        path: &mut LocationPath,
        start: Option<PathEnd>,
        entry: Option<NodeId>,
    ) -> Option<PathEnd> {
        let schema = self.schema;
        let PathEnd { mut node, mut is_wide } = match path.start {
            Start::Root => PathEnd { node: None, is_wide: false },
            Start::Context => PathEnd { node: entry.or(self.current), is_wide: false },
            Start::Expr(..) => start?,
        };
        for step in &mut path.steps {
            if step.is_along(Axis::Parent) {
                node = schema.node(node?).parent;
            } else if !step.is_along(Axis::Itself) {
                let child =
                    only_child(schema, node, &step.test).filter(|_| step.axis == Axis::Child)?;
                node = Some(child);
                for predicate in &mut step.predicates {
                    self.part(&mut predicate.expr, node);
                }
                is_wide |= schema.node(child).elements().is_some()
                    && key_conditions(
                        schema,
                        child,
                        &conditions(schema, child, &step.predicates, &[]),
                    )
                    .is_none();
            }
        }
        Some(PathEnd { node, is_wide })
    }
}

/// Makes the relative paths of an expression begin with `current()`.
fn start_at_current(expr: &mut Expr) {
    if let Expr::Path(path @ LocationPath { start: Start::Context, .. }) = expr {
        *path = LocationPath::from_current(std::mem::take(&mut path.steps));
    }
    expr.operands().into_iter().for_each(start_at_current);
}
