//! The paths that the hardware has lost, until a whole content has marked their entries.

use crate::limits::LOST_PATHS_MAX;
use serde::Serialize;
use std::collections::BTreeMap;

/// The open reports. They outlast a connection, so that a restart of the agent loses none.
#[derive(Default)]
pub(crate) struct Losses {
    /// The number of the last report of each path.
    paths: BTreeMap<String, u64>,
    number: u64,
}

/// The parameters of `lost`, and the member `lost` of `attach`.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct LossReport {
    paths: Vec<String>,
    number: u64,
}

impl Losses {
    /// Adds a path, and returns its report.
    pub(crate) fn add(&mut self, path: &str) -> LossReport {
        self.number += 1;
        if self.paths.len() >= LOST_PATHS_MAX {
            self.paths = BTreeMap::from([("/".to_owned(), self.number)]);
        }

        self.paths.insert(path.to_owned(), self.number);
        LossReport { paths: vec![path.to_owned()], number: self.number }
    }

    pub(crate) fn discard(&mut self, path: &str) {
        self.paths.remove(path);
    }

    /// Ends the reports up to a number.
    pub(crate) fn end(&mut self, covered: u64) {
        self.paths.retain(|_, number| *number > covered);
    }

    /// Returns one report for all that are open.
    pub(crate) fn report(&self) -> Option<LossReport> {
        let paths = Vec::from_iter(self.paths.keys().cloned());
        (!paths.is_empty()).then_some(LossReport { paths, number: self.number })
    }
}
