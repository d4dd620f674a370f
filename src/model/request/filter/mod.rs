//! Filters of reads (RFC 6241, 6 and 8.9).

pub mod demand;
pub mod event;
pub mod excerpt;
pub mod subtree;
pub mod xpath;

use crate::base::limits::SHORT_FILTER_ELEMENTS;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::Tree;
use crate::yang::xpath::{EvaluationError, ReportedTree};

/// A filter that selects a part of a datastore. It belongs to the schema with which it was parsed.
#[derive(Debug, Clone, PartialEq)]
pub enum Filter {
    Subtree(subtree::Subtree),
    Xpath(xpath::Xpath),
}

impl Filter {
    /// Returns false if the filter neither selects nor reads anything in the top-level node `node`,
    /// whatever data it contains.
    pub fn can_select(&self, node: NodeId) -> bool {
        match self {
            Self::Subtree(filter) => filter.can_select(node),
            Self::Xpath(filter) => filter.can_select(node),
        }
    }

    /// Returns whether it has so few elements that the thread of a session may analyse and free it.
    pub(crate) fn is_short(&self) -> bool {
        match self {
            Self::Subtree(filter) => filter.count() <= SHORT_FILTER_ELEMENTS,
            Self::Xpath(_) => true,
        }
    }

    /// Returns the nodes that the filter can select or read.
    pub fn demand(&self, schema: &Schema) -> demand::Demand {
        match self {
            Self::Subtree(filter) => filter.demand(schema),
            Self::Xpath(filter) => filter.demand(schema),
        }
    }

    /// Returns whether it compares nothing but keys. Then a change alters the selection only where it happens.
    pub fn is_plain(&self, schema: &Schema) -> bool {
        match self {
            Self::Subtree(filter) => filter
                .demand(schema)
                .read
                .iter()
                .all(|it| it.is_some_and(|it| schema.node(it).is_key())),
            Self::Xpath(filter) => filter.is_plain(schema),
        }
    }

    /// Returns the selected part of `tree`.
    ///
    /// # Errors
    /// The filter takes more steps than `tree` grants, or an XPath expression reaches another
    /// limit.
    pub(crate) fn select<'a>(
        &'a self,
        tree: &mut ReportedTree<'a>,
    ) -> Result<Tree, EvaluationError> {
        match self {
            Self::Subtree(filter) => filter.select(tree),
            Self::Xpath(filter) => filter.select(tree),
        }
    }
}
