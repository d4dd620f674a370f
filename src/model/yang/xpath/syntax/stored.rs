//! The parsed expressions of a schema.

use super::ast::{CompiledExpression, Expr, Function, LocationPath, Predicate};
use super::mounted::confine;
use crate::yang::schema::{ChoiceId, ModuleId, NodeId, PrefixMap, Schema, Type, TypeId};
use crate::yang::xpath::lookup::rewrite::Rewriter;
use crate::yang::xpath::{ExpressionPrefixes, NameResolution, SyntaxError, Unprefixed};
use std::collections::{BTreeMap, BTreeSet};

/// The expressions of all models of a schema.
#[derive(Debug, Default)]
pub(crate) struct Expressions {
    /// Each expression with the number of levels from the node up to the context node.
    whens: BTreeMap<NodeId, Box<[(u16, CompiledExpression)]>>,
    /// The context node is the parent of the choice.
    choice_whens: BTreeMap<ChoiceId, Box<[CompiledExpression]>>,
    musts: BTreeMap<NodeId, Box<[CompiledExpression]>>,
    /// For each leafref type: the expression that selects the target nodes with the value of the
    /// leafref.
    leafrefs: BTreeMap<TypeId, CompiledExpression>,
    /// Leafref types whose paths have no predicates.
    plain_leafrefs: BTreeSet<TypeId>,
    /// Expressions that libyang accepts, but that cannot be parsed here, for example because of a
    /// limit.
    pub(crate) refused: BTreeMap<Box<str>, SyntaxError>,
    /// Expressions with an error that libyang tolerates, too.
    pub(crate) repaired: BTreeMap<Box<str>, SyntaxError>,
}

impl Expressions {
    pub(crate) fn has_whens(&self, node: NodeId) -> bool {
        !self.whens(node).is_empty()
    }

    /// Returns the `when` expressions of a node.
    pub(in crate::yang::xpath) fn whens(&self, node: NodeId) -> &[(u16, CompiledExpression)] {
        self.whens.get(&node).map_or(&[], AsRef::as_ref)
    }

    /// Returns the `when` expressions of a choice.
    pub(in crate::yang::xpath) fn choice_whens(&self, choice: ChoiceId) -> &[CompiledExpression] {
        self.choice_whens.get(&choice).map_or(&[], AsRef::as_ref)
    }

    /// Returns the `must` expressions of a node, in the order of the statements.
    pub(crate) fn musts(&self, node: NodeId) -> &[CompiledExpression] {
        self.musts.get(&node).map_or(&[], AsRef::as_ref)
    }

    /// Returns the expression that leads from a leaf of this type to the nodes to which it refers.
    pub(crate) fn leafref(&self, type_id: TypeId) -> Option<&CompiledExpression> {
        self.leafrefs.get(&type_id)
    }

    /// Returns whether the path of a leafref has no predicates.
    pub(crate) fn is_plain_leafref(&self, type_id: TypeId) -> bool {
        self.plain_leafrefs.contains(&type_id)
    }

    fn new(schema: &Schema) -> Self {
        let mut all = Self::default();
        for (id, info) in (0..).map(TypeId).zip(&schema.types) {
            if let Type::Leafref { path, module, prefixes, .. } = info
                && let Some(path) = all.parse(schema, path, *module, prefixes)
            {
                let is_plain = |path: &LocationPath| {
                    !matches!(path.start, super::ast::Start::Expr(..))
                        && path.steps.iter().all(|s| s.predicates.is_empty())
                };
                if matches!(&path.root, Expr::Path(path) if is_plain(path)) {
                    all.plain_leafrefs.insert(id);
                }
                all.leafrefs.insert(id, equal_to_current(path));
            }
        }
        all.confine_leafrefs(schema);
        for (id, node) in (0..).map(NodeId).zip(&schema.nodes) {
            let whens = node.whens.iter().filter_map(|when| {
                let parsed = all.parse(schema, &when.expression, when.module, &when.prefixes)?;
                let context = if when.context_up == 0 { Some(id) } else { node.parent };
                Some((when.context_up, all.prepared(schema, parsed, Some(id), context)))
            });
            let whens: Box<[_]> = whens.collect();
            let musts = node.musts.iter().filter_map(|must| {
                let parsed = all.parse(schema, &must.expression, must.module, &must.prefixes)?;
                Some(all.prepared(schema, parsed, Some(id), Some(id)))
            });
            let musts: Box<[_]> = musts.collect();
            if !whens.is_empty() {
                all.whens.insert(id, whens);
            }
            if !musts.is_empty() {
                all.musts.insert(id, musts);
            }
        }
        for (id, choice) in (0..).map(ChoiceId).zip(&schema.choices) {
            let is_member =
                |it: &NodeId| schema.node(*it).cases.iter().any(|case| case.choice == id);
            let whens = choice.whens.iter().filter_map(|when| {
                let parsed = all.parse(schema, &when.expression, when.module, &when.prefixes)?;
                let member = schema.children(choice.parent).iter().copied().find(is_member);
                Some(all.prepared(schema, parsed, member, choice.parent))
            });
            let whens: Box<[_]> = whens.collect();
            if !whens.is_empty() {
                all.choice_whens.insert(id, whens);
            }
        }
        all
    }

    /// Rewrites the paths of mounted leafs. Each of these has its own types.
    fn confine_leafrefs(&mut self, schema: &Schema) {
        for id in (0..)
            .map(NodeId)
            .take(schema.nodes.len())
            .filter(|id| schema.mounts.enclosing(schema, *id).is_some())
        {
            let (mut open, mut seen) = (Vec::from_iter(schema.type_of(id)), BTreeSet::new());
            while let Some(type_id) = open.pop() {
                if let Type::Union(members) = schema.type_info(type_id) {
                    open.extend(members.iter().filter(|it| seen.insert(**it)));
                } else if let Some(path) = self.leafrefs.get_mut(&type_id) {
                    confine(schema, id, Some(id), &mut path.root);
                }
            }
        }
    }

    /// Returns a condition of the node `owner` in the form that is evaluated.
    fn prepared(
        &self,
        schema: &Schema,
        mut parsed: CompiledExpression,
        owner: Option<NodeId>,
        context: Option<NodeId>,
    ) -> CompiledExpression {
        owner.into_iter().for_each(|id| confine(schema, id, context, &mut parsed.root));
        if owner.is_some_and(|id| schema.node(id).config) {
            Rewriter { schema, expressions: self, current: context }.rewrite(&mut parsed.root);
            crate::yang::xpath::analysis::shared_parts::mark(schema, context, &mut parsed.root);
        }
        parsed
    }

    fn parse(
        &mut self,
        schema: &Schema,
        text: &str,
        module: ModuleId,
        prefixes: &PrefixMap,
    ) -> Option<CompiledExpression> {
        let unprefixed = Unprefixed::Of(module);
        let names = NameResolution { prefixes: ExpressionPrefixes::Modules(prefixes), unprefixed };
        CompiledExpression::parse(schema, text, names).map_or_else(
            |error| {
                let repaired = super::repair::repaired(text)
                    .and_then(|it| CompiledExpression::parse(schema, &it, names).ok());
                if repaired.is_some() { &mut self.repaired } else { &mut self.refused }
                    .insert(text.into(), error);
                repaired
            },
            Some,
        )
    }
}

impl Schema {
    /// Returns the expressions of the models. They are parsed at the first call.
    pub(crate) fn expressions(&self) -> &Expressions {
        self.expressions.get_or_init(|| Expressions::new(self))
    }
}

/// Restricts a path to the leafs whose value equals that of the current node: `path[. =
/// current()]`.
fn equal_to_current(mut compiled: CompiledExpression) -> CompiledExpression {
    if let Expr::Path(path) = &mut compiled.root
        && let Some(leaf) = path.steps.last_mut()
    {
        leaf.predicates
            .push(Predicate::new(Expr::context_equals(Expr::Call(Function::Current, Vec::new()))));
    }
    compiled
}
