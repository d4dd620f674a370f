//! The operation `<compare>` (RFC 9144).

use super::filter::Filter;
use super::read::{DataSource, Read};
use crate::yang::xpath::{Narrowing, RetrievalMode};

/// The module of the operation.
pub(crate) const MODULE: &str = "ietf-nmda-compare";

/// The input of `<compare>`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Compare {
    /// The source and the target.
    pub(crate) sides: [DataSource; 2],
    /// True if state is compared with a datastore that has none.
    pub(crate) is_for_all: bool,
    pub(crate) reports_origin: bool,
    pub(crate) filter: Option<Filter>,
}

impl Compare {
    /// Returns the reads whose results are compared.
    pub(crate) fn reads(&self) -> [Read; 2] {
        let operational =
            self.sides.iter().filter(|it| matches!(it, DataSource::Operational(_))).count();
        // Operational has the defaults in use. They are no difference from a configuration that lacks them.
        let mode = if operational > 0 { RetrievalMode::Trim } else { RetrievalMode::default() };
        let narrowing = Narrowing {
            config: (operational == 1 && !self.is_for_all).then_some(true),
            ..Narrowing::default()
        };
        self.sides.map(|source| Read::GetData {
            source,
            filter: self.filter.clone(),
            mode,
            narrowing,
        })
    }
}
