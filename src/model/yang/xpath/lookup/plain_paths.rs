//! Recognizes paths that select list entries only by the values of their keys, or that begin with a name.

use crate::yang::schema::Type;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::Text;
use crate::yang::xpath::syntax::ast::{
    Axis, ComparisonOperator, CompiledExpression, Expr, NodeTest, Start,
};

impl CompiledExpression {
    /// Returns the key leafs that a path like `/a/b[key='value']/c` names, with their values. Returns
    /// `None` for any other expression, because it may also look at other entries.
    pub(crate) fn named_keys(&self, schema: &Schema) -> Option<Vec<(NodeId, Text)>> {
        let Expr::Path(path) = &self.root else { return None };
        if let Start::Expr(..) = path.start {
            return None;
        }
        let (mut node, mut keys) = (None, Vec::new());
        for step in &path.steps {
            let child =
                only_child(schema, node, &step.test).filter(|_| step.axis == Axis::Child)?;
            for predicate in &step.predicates {
                add_keys(schema, child, &predicate.expr, &mut keys)?;
            }
            node = Some(child);
        }
        Some(keys)
    }

    /// Returns the nodes among `tops` with which a path like `/a/b`, or a union of such paths, begins.
    /// Returns `None` for any other expression.
    pub(crate) fn first_steps(
        &self,
        schema: &Schema,
        tops: impl Iterator<Item = NodeId>,
    ) -> Option<Vec<NodeId>> {
        let parts = if let Expr::Union(parts) = &self.root {
            parts
        } else {
            std::slice::from_ref(&self.root)
        };
        let mut tests = Vec::new();
        for part in parts {
            let Expr::Path(path) = part else { return None };
            let is_plain = !matches!(path.start, Start::Expr(..));
            tests.push(
                &path.steps.first().filter(|step| is_plain && step.axis == Axis::Child)?.test,
            );
        }
        Some(tops.filter(|id| tests.iter().any(|test| test.names(schema, *id))).collect())
    }
}

impl Schema {
    /// Returns the way from a list entry to the leaf in it to which a key must refer.
    pub(crate) fn copy_of_key(&self, key: NodeId) -> Option<Vec<NodeId>> {
        let type_id = self.type_of(key).filter(|it| {
            matches!(self.type_info(*it), Type::Leafref { require_instance: true, .. })
        })?;
        let Expr::Path(path) = &self.expressions().leafref(type_id)?.root else { return None };
        let (_, down) = path
            .steps
            .split_first()
            .filter(|(up, _)| path.start == Start::Context && up.is_along(Axis::Parent))?;
        let (mut node, is_single) = (self.node(key).parent, |id: &NodeId| {
            self.node(*id).elements().is_none() && !self.node(*id).is_key()
        });
        down.iter()
            .map(|step| {
                node = only_child(self, node, &step.test).filter(is_single);
                node
            })
            .collect()
    }
}

/// Returns the child that a name selects, unless it selects several.
pub(in crate::yang::xpath) fn only_child(
    schema: &Schema,
    parent: Option<NodeId>,
    test: &NodeTest,
) -> Option<NodeId> {
    let (NodeTest::Name(_, name) | NodeTest::NameOfAny(name)) = test else { return None };
    let mut named =
        schema.children_named(parent, name).iter().filter(|id| test.names(schema, **id));
    named.next().copied().filter(|_| named.next().is_none())
}

fn add_keys(
    schema: &Schema,
    list: NodeId,
    predicate: &Expr,
    keys: &mut Vec<(NodeId, Text)>,
) -> Option<()> {
    if let Expr::And(parts) = predicate {
        return parts.iter().try_for_each(|part| add_keys(schema, list, part, keys));
    }
    let Expr::Compare(ComparisonOperator::Equal, operands) = predicate else { return None };
    let Expr::Path(path) = &operands.left else { return None };
    let ([step], Start::Context) = (path.steps.as_slice(), &path.start) else { return None };
    let key = only_child(schema, Some(list), &step.test)?;
    let type_id = schema.type_of(key).filter(|_| schema.node(key).is_key())?;
    if step.axis != Axis::Child || !step.predicates.is_empty() {
        return None;
    }
    let text = match &operands.right {
        Expr::Literal(literal) => Text::new(&literal.text),
        Expr::Number(number) => super::keys::number_value(schema, type_id, *number)?,
        _ => return None,
    };
    // A name can be written in several ways.
    if !schema.needs_prefixes(type_id) && schema.is_value(key, type_id, &text) {
        keys.push((key, text));
    }
    Some(())
}
