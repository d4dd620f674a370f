//! The replicated state of applications, as this member holds it (PROTOCOL E3).

use crate::base::ids::Incarnation;
use crate::base::time::Timestamp;
use smol_str::SmolStr;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The copies, by the member and the name of the application that has pushed them.
pub type StateCopies = BTreeMap<(Incarnation, SmolStr), StateCopy>;

/// The whole replicated state of one application.
#[derive(Debug, Clone)]
pub struct StateCopy {
    /// Encoded by `app_protocol::state::replicated`.
    pub bytes: Arc<Vec<u8>>,
    arrived: Timestamp,
    age_at_arrival_ms: u64,
}

/// An entry of the list `replicated-state`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopySummary {
    pub member: String,
    pub application: SmolStr,
    pub age_ms: u64,
    pub bytes: usize,
}

impl StateCopy {
    /// Returns a copy that arrives `now`, and was pushed `age_ms` before.
    pub fn new(bytes: Vec<u8>, now: Timestamp, age_ms: u64) -> Self {
        Self { bytes: Arc::new(bytes), arrived: now, age_at_arrival_ms: age_ms }
    }

    /// Returns whether it only marks state that another member has adopted (PROTOCOL E4).
    pub fn is_adopted(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns the time since the push. It does not depend on any wall clock.
    pub fn age_ms(&self, now: Timestamp) -> u64 {
        self.age_at_arrival_ms.saturating_add(now.ms_since(self.arrived))
    }
}
