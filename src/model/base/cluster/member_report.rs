//! The problems that a member reports to the others (PROTOCOL E1).

use crate::base::time::WallTime;
use serde::{Deserialize, Serialize};

/// The alarms of a member, and the waits of commits that it knows of.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    pub alarms: Vec<ReportedAlarm>,
    pub waits: Vec<CommitWait>,
}

/// An alarm of a member. Its id can be one that only a later version knows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedAlarm {
    pub id: String,
    pub resource: String,
    pub severity: String,
    pub cause: String,
    pub detail: Option<String>,
    pub remedy: String,
    pub since: WallTime,
    /// True if its cause stops changes that are made through any member.
    pub blocks_changes: bool,
}

/// A member for which a commit has been waiting for some time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CommitWait {
    pub member: String,
    pub step: AwaitedStep,
    /// The application that has given no verdict. Only its own member knows it.
    pub application: Option<String>,
}

/// The step that a member has not taken yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AwaitedStep {
    Verdict,
    Store,
    Apply,
}

impl AwaitedStep {
    /// Returns the value of the leaf `step`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Verdict => "vote",
            Self::Store => "store",
            Self::Apply => "apply",
        }
    }
}
