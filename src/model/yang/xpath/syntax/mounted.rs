//! Gives the absolute paths of mounted modules their meaning (RFC 8528, 4): they begin at the mount point, or
//! lead to the data that a parent reference selects.

use super::ast::{
    Axis, CompiledExpression, Expr, Function, LocationPath, LocationStep, NodeTest, Start,
};
use crate::xml;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::xpath::lookup::plain_paths::only_child;
use crate::yang::xpath::{ExpressionPrefixes, NameResolution, Unprefixed};

/// A parent reference.
pub(in crate::yang) struct ParentReference {
    /// An absolute path.
    pub(in crate::yang::xpath) path: CompiledExpression,
    /// The node that each of its steps names.
    nodes: Vec<NodeId>,
}

/// Parses a parent reference. A prefix is the name of a module, or its own prefix.
pub(in crate::yang) fn parent_reference(
    schema: &Schema,
    text: &str,
) -> Result<ParentReference, String> {
    let names = NameResolution {
        prefixes: ExpressionPrefixes::Declared(&xml::Scope::default()),
        unprefixed: Unprefixed::OfAny,
    };
    let parsed =
        CompiledExpression::parse(schema, text, names).map_err(|error| error.to_string())?;
    let Expr::Path(LocationPath { start: Start::Root, steps }) = &parsed.root else {
        return Err("it must be one absolute path".to_owned());
    };
    let mut node = None;
    let named = (1..).zip(steps).map(|(number, step)| {
        node = only_child(schema, node, &step.test).filter(|_| step.axis == Axis::Child);
        node.ok_or_else(|| {
            format!("step {number} is not the name of one node in the top-level modules")
        })
    });
    let nodes = named.collect::<Result<_, _>>()?;
    Ok(ParentReference { path: parsed, nodes })
}

/// Rewrites an expression of `owner`, if that is mounted. `context` is its context node.
pub(in crate::yang::xpath) fn confine(
    schema: &Schema,
    owner: NodeId,
    context: Option<NodeId>,
    expr: &mut Expr,
) {
    let Some((point, mount)) = schema.mounts.enclosing(schema, owner) else { return };
    let up = vec![
        LocationStep::along(Axis::Parent);
        schema.path_to(context).into_iter().filter(|id| *id > point).count()
    ];
    expr.each_part(&mut |part| {
        let Expr::Path(LocationPath { start: Start::Root, steps }) = part else { return };
        let references = mount.parent_references(schema).iter();
        let mut paths: Vec<Expr> =
            references.filter_map(|it| it.restrict(schema, steps.clone(), &up)).collect();
        if paths.is_empty()
            || steps
                .first()
                .is_some_and(|it| it.test.children(schema, Some(point)).next().is_some())
        {
            paths.push(Expr::Path(LocationPath::from_current([&up[..], steps].concat())));
        }
        *part = if paths.len() == 1 { paths.remove(0) } else { Expr::Union(paths) };
    });
}

impl ParentReference {
    /// Returns the steps of the path.
    pub(in crate::yang::xpath) fn steps(&self) -> &[LocationStep] {
        let Expr::Path(path) = &self.path.root else { return &[] };
        &path.steps
    }

    /// Returns whether a path from the top level ends on the way of this reference, or below it.
    pub(in crate::yang) fn agrees_with(&self, path: impl Iterator<Item = NodeId>) -> bool {
        self.nodes.iter().zip(path).all(|(own, other)| *own == other)
    }

    /// Returns the path through the top-level data, if it follows this reference. `up` leads to the mount point.
    fn restrict(
        &self,
        schema: &Schema,
        mut steps: Vec<LocationStep>,
        up: &[LocationStep],
    ) -> Option<Expr> {
        steps.first()?;
        let own_steps = self.nodes.iter().copied().zip(self.steps().iter().cloned());
        for (step, (id, mut own)) in steps.iter_mut().zip(own_steps) {
            if step.axis != Axis::Child || !step.test.names(schema, id) {
                return None;
            }
            step.test = NodeTest::Name(schema.node(id).module, schema.node(id).name.clone());
            for predicate in &mut own.predicates {
                predicate.expr.each_part(&mut |part| {
                    if let Expr::Path(path) = part {
                        // The numbers belong to another expression.
                        path.steps.iter_mut().for_each(|it| it.number = usize::MAX);
                    } else if let Expr::Call(Function::Current, _) = part {
                        *part = Expr::Path(LocationPath::from_current(up.to_vec()));
                    }
                });
            }
            step.predicates.splice(..0, own.predicates);
        }
        Some(Expr::Path(LocationPath { start: Start::Root, steps }))
    }
}
