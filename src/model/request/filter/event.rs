//! Filters of subscriptions (RFC 5277, 3.6). An event passes as a whole or not at all.

use super::subtree::Subtree;
use crate::base::steps::Steps;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::Tree;
use crate::yang::xpath::{CompiledExpression, EvaluationError, ReportedTree, RetrievalMode};

/// A filter for events. It belongs to the schema with which it was parsed.
#[derive(Debug, Clone, PartialEq)]
pub enum EventFilter {
    Subtree(Subtree),
    /// An event passes if the result is true as a boolean (RFC 8639, 2.2).
    Xpath(CompiledExpression),
}

impl EventFilter {
    /// Returns whether an event passes. `tree` contains only the notification `node` and its ancestors.
    ///
    /// # Errors
    /// The filter takes more steps than `steps` grants, or reaches another limit.
    pub fn passes(
        &self,
        schema: &Schema,
        tree: &Tree,
        node: NodeId,
        steps: &Steps<'_>,
    ) -> Result<bool, EvaluationError> {
        match self {
            Self::Subtree(filter) => Ok(filter.passes(schema, tree.root.as_ref(), node, steps)?),
            Self::Xpath(expression) => {
                ReportedTree::new(schema, tree, RetrievalMode::Explicit, None, steps)
                    .holds_for_event(expression)
            }
        }
    }

    /// Returns the top-level nodes of the events that can pass, as `module:name`. Returns `None` if any
    /// event may pass.
    pub fn tops(&self, schema: &Schema) -> Option<Vec<String>> {
        let all = schema.children(None).iter().chain(schema.notifications(None)).copied();
        let tops: Vec<NodeId> = match self {
            Self::Subtree(filter) => all.filter(|node| filter.can_select(*node)).collect(),
            Self::Xpath(expression) => expression.first_steps(schema, all)?,
        };
        let name = |id: NodeId| format!("{}:{}", schema.module_of(id).name, schema.node(id).name);
        Some(tops.into_iter().map(name).collect())
    }
}
