//! Finds the values that the predicates of a path demand of a node, so that it can be looked up.

use super::keys::number_value;
use super::plain_paths::only_child;
use crate::yang::schema::{ModuleId, NodeId, Schema};
use crate::yang::tree::Text;
use crate::yang::xpath::syntax::ast::{
    Axis, ComparisonOperator, Expr, Function, Literal, LocationPath, LocationStep, NodeTest,
    Predicate, Start, ValueType,
};

/// A demand on the value of a leaf or leaf-list.
#[derive(Clone, Copy)]
pub(in crate::yang::xpath) struct ValueTest<'e> {
    pub(in crate::yang::xpath) leaf: NodeId,
    pub(in crate::yang::xpath) required: RequiredValue<'e>,
}

#[derive(Clone, Copy)]
pub(in crate::yang::xpath) enum RequiredValue<'e> {
    /// The expression does not depend on the tested node.
    Equal(&'e Expr),
    /// This identity, or one that is derived from it.
    Derived(&'e Literal),
}

/// Tests of which at least one holds for a leaf at or below the node.
pub(in crate::yang::xpath) type ValueCondition<'e> = Vec<ValueTest<'e>>;

/// Returns conditions that an instance of `node` meets if it passes the predicates, and the steps after
/// them lead somewhere.
pub(in crate::yang::xpath) fn conditions<'e>(
    schema: &Schema,
    node: NodeId,
    predicates: &'e [Predicate],
    rest: &'e [LocationStep],
) -> Vec<ValueCondition<'e>> {
    let mut finder = ConditionFinder { schema, found: Vec::new() };
    finder.predicates(node, predicates).and_then(|()| finder.steps(node, rest));
    finder.found
}

/// Returns the condition for each key of a list or leaf-list, if there is one for each.
pub(in crate::yang::xpath) fn key_conditions<'c, 'e>(
    schema: &Schema,
    list: NodeId,
    all: &'c [ValueCondition<'e>],
) -> Option<Vec<&'c ValueCondition<'e>>> {
    let itself = [list];
    let keys = schema.node(list).list().map_or(itself.as_slice(), |it| &it.keys);
    keys.first()?;
    keys.iter().map(|key| all.iter().find(|tests| tests.iter().all(|it| it.leaf == *key))).collect()
}

struct ConditionFinder<'s, 'e> {
    schema: &'s Schema,
    found: Vec<ValueCondition<'e>>,
}

impl<'e> ConditionFinder<'_, 'e> {
    /// Returns `None` at a predicate that uses positions, because a look-up would change them.
    fn predicates(&mut self, node: NodeId, predicates: &'e [Predicate]) -> Option<()> {
        predicates
            .iter()
            .try_for_each(|it| it.depends_only_on_node().then(|| self.expr(node, &it.expr)))
    }

    /// Follows steps as long as they lead down to one node. Returns the node of the last one.
    fn steps(&mut self, mut node: NodeId, steps: &'e [LocationStep]) -> Option<NodeId> {
        for step in steps {
            if step.axis != Axis::Itself || step.test != NodeTest::Node {
                node = only_child(self.schema, Some(node), &step.test)
                    .filter(|_| step.axis == Axis::Child)?;
            }
            self.predicates(node, &step.predicates)?;
        }
        Some(node)
    }

    fn path(&mut self, node: NodeId, expr: &'e Expr) -> Option<NodeId> {
        let Expr::Path(LocationPath { start: Start::Context, steps }) = expr else { return None };
        self.steps(node, steps)
    }

    fn test(&mut self, node: NodeId, path: &'e Expr, required: RequiredValue<'e>) {
        if let Some(leaf) = self.path(node, path).filter(|it| self.schema.type_of(*it).is_some()) {
            self.found.push(vec![ValueTest { leaf, required }]);
        }
    }

    fn expr(&mut self, node: NodeId, expr: &'e Expr) {
        match expr {
            Expr::And(parts) | Expr::Call(Function::Boolean, parts) => {
                parts.iter().for_each(|part| self.expr(node, part))
            }
            Expr::Or(parts) => {
                let best = |part| {
                    let mut inner = Self { schema: self.schema, found: Vec::new() };
                    inner.expr(node, part);
                    inner
                        .found
                        .into_iter()
                        .min_by_key(|tests| tests.iter().any(ValueTest::is_constant))
                };
                let each: Option<Vec<_>> = parts.iter().map(best).collect();
                self.found.extend(each.map(|each| each.concat()));
            }
            Expr::Compare(ComparisonOperator::Equal, operands) => {
                for (path, value) in
                    [(&operands.left, &operands.right), (&operands.right, &operands.left)]
                {
                    if !value.context_use().node && value.value_type() != ValueType::Boolean {
                        self.test(node, path, RequiredValue::Equal(value));
                    }
                }
            }
            Expr::Call(Function::DerivedFrom | Function::DerivedFromOrSelf, arguments) => {
                if let [path, Expr::Literal(base)] = arguments.as_slice() {
                    self.test(node, path, RequiredValue::Derived(base));
                }
            }
            Expr::Path(_) => drop(self.path(node, expr)),
            Expr::Compare(..)
            | Expr::Arithmetic(..)
            | Expr::Negate(_)
            | Expr::Union(_)
            | Expr::Literal(_)
            | Expr::Number(_)
            | Expr::Call(..) => {}
        }
    }
}

impl ValueTest<'_> {
    pub(in crate::yang::xpath) fn is_constant(&self) -> bool {
        matches!(
            self.required,
            RequiredValue::Derived(_) | RequiredValue::Equal(Expr::Literal(_) | Expr::Number(_))
        )
    }

    /// Returns all values that can pass the test, if they do not depend on data. `module` is that of names
    /// without a prefix.
    pub(in crate::yang::xpath) fn constants(
        &self,
        schema: &Schema,
        module: ModuleId,
    ) -> Option<Vec<Text>> {
        let type_id = schema.type_of(self.leaf)?;
        let qualified =
            |module, name: &str| Text::from(format!("{}:{name}", schema.module(module).name));
        match self.required {
            RequiredValue::Equal(Expr::Literal(Literal { text, with_modules })) => {
                let named =
                    || with_modules.as_deref().map_or_else(|| qualified(module, text), Text::new);
                Some(
                    schema
                        .needs_prefixes(type_id)
                        .then(named)
                        .into_iter()
                        .chain([Text::new(text)])
                        .collect(),
                )
            }
            RequiredValue::Equal(Expr::Number(number)) => {
                Some(vec![number_value(schema, type_id, *number)?])
            }
            RequiredValue::Equal(_) => None,
            RequiredValue::Derived(name) => {
                let base = identity_named(schema, module, name);
                let all = base
                    .iter()
                    .flat_map(|base| schema.identity(*base).derived.iter().chain([base]));
                Some(
                    all.map(|id| schema.identity(*id))
                        .map(|it| qualified(it.module, &it.name))
                        .collect(),
                )
            }
        }
    }
}

/// Returns the identity that a literal in `module` names.
pub(in crate::yang::xpath) fn identity_named(
    schema: &Schema,
    module: ModuleId,
    Literal { text, with_modules }: &Literal,
) -> Option<crate::yang::schema::IdentityId> {
    match with_modules.as_deref().unwrap_or(text).split_once(':') {
        Some((module, name)) => schema.identity_of(module, name),
        None => schema.find_identity(module, text),
    }
}
