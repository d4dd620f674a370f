//! XPath filters (RFC 6241, 8.9).
//!
//! Default values that are not reported are also invisible to a filter. So a filter selects what
//! the client would find with the same expression in an unfiltered reply.

use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::Tree;
use crate::yang::xpath::{
    CompiledExpression, EvaluationError, ReportedTree, SyntaxError, ValueType, select,
};
use std::collections::BTreeSet;

/// An XPath filter.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Xpath {
    expression: CompiledExpression,
    /// The top-level nodes that the filter reads. `None` if it can read all of them.
    tops: Option<BTreeSet<NodeId>>,
}

impl Xpath {
    /// Creates a filter from an expression.
    ///
    /// # Errors
    /// Returns an error if the result of the expression is not a node-set (RFC 6241, 8.9.1).
    pub(crate) fn new(
        expression: CompiledExpression,
        schema: &Schema,
    ) -> Result<Self, SyntaxError> {
        if expression.value_type() != ValueType::Nodes {
            let message = "the result of the expression is not a node-set".to_owned();
            return Err(SyntaxError { position: 0, message });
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
