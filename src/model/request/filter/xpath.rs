//! XPath filters (RFC 6241, 8.9).
//!
//! Default values that are not reported are also invisible to a filter. So a filter selects what
//! the client would find with the same expression in an unfiltered reply.

use super::demand::Demand;
use crate::request::filter::Filter;
use crate::yang::schema::{ModuleId, NodeId, PrefixMap, Schema};
use crate::yang::tree::Tree;
use crate::yang::xpath::{
    CompiledExpression, EvaluationError, ExpressionPrefixes, NameResolution, ReportedTree,
    SyntaxError, Unprefixed, ValueType, select,
};
use std::collections::BTreeSet;

/// An XPath filter.
#[derive(Debug, Clone, PartialEq)]
pub struct Xpath {
    expression: CompiledExpression,
    /// The top-level nodes that the filter reads. `None` if it can read all of them.
    tops: Option<BTreeSet<NodeId>>,
}

impl Xpath {
    /// Creates a filter from an expression.
    ///
    /// # Errors
    /// Returns an error if the result of the expression is not a node-set (RFC 6241, 8.9.1).
    pub fn new(expression: CompiledExpression, schema: &Schema) -> Result<Self, SyntaxError> {
        if expression.value_type() != ValueType::Nodes {
            let message = "the result of the expression is not a node-set".to_owned();
            return Err(SyntaxError { position: 0, message, undeclared: None });
        }
        let tops = expression.reads_as_filter(schema).filter(|reads| !reads.is_root).map(|reads| {
            let top = |id: &NodeId| schema.ancestors(*id).last().unwrap_or(*id);
            reads.nodes.keys().map(top).collect()
        });
        Ok(Self { expression, tops })
    }

    /// Returns false if the filter reads nothing in the top-level node `node`.
    pub(crate) fn can_select(&self, node: NodeId) -> bool {
        self.tops.as_ref().is_none_or(|tops| tops.contains(&node))
    }

    /// Returns the nodes that the filter can select or read.
    pub(super) fn demand(&self, schema: &Schema) -> Demand {
        let reads = self.expression.reads_as_filter(schema).filter(|reads| !reads.is_root);
        let Some(reads) = reads else { return Demand::everything() };
        let mut demand = Demand::reading(reads.nodes.into_keys().map(Some).collect());
        demand.selected.extend(reads.results.into_iter().map(Some));
        let keys = self.expression.named_keys(schema).unwrap_or_default();
        let list_of = |(key, _): &(NodeId, _)| schema.node(*key).parent;
        for of_list in keys.chunk_by(|a, b| list_of(a) == list_of(b)) {
            if let Some(list) = of_list.first().and_then(list_of) {
                demand.visit(schema, list, of_list.iter().cloned().collect());
            }
        }
        demand
    }

    pub(super) fn is_plain(&self, schema: &Schema) -> bool {
        self.expression.named_keys(schema).is_some()
    }

    /// Returns the selected nodes of `tree`, with their ancestors and the keys of list entries
    /// above them.
    ///
    /// # Errors
    /// The filter takes more steps than `tree` grants, or reaches another limit.
    pub(crate) fn select<'a>(
        &'a self,
        tree: &mut ReportedTree<'a>,
    ) -> Result<Tree, EvaluationError> {
        select(tree, &self.expression)
    }
}

/// Returns the filter of an expression whose prefixes are the names of modules.
pub fn by_module_names(schema: &Schema, text: &str) -> Result<Filter, String> {
    let xpath = expression_by_module_names(schema, text).and_then(|it| Xpath::new(it, schema));
    xpath.map(Filter::Xpath).map_err(|error| error.to_string())
}

/// Parses an expression whose prefixes are the names of modules.
pub fn expression_by_module_names(
    schema: &Schema,
    text: &str,
) -> Result<CompiledExpression, SyntaxError> {
    let modules = schema.modules.iter().zip(0..).filter(|(module, _)| module.implemented);
    let prefixes: PrefixMap = modules.map(|(it, id)| (it.name.clone(), ModuleId(id))).collect();
    let prefixes = ExpressionPrefixes::Modules(&prefixes);
    let names = NameResolution { prefixes, unprefixed: Unprefixed::OfAny };
    CompiledExpression::parse(schema, text, names)
}
