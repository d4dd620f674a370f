//! The configuration that an application has not applied, and how its member reports that to the
//! others (PROTOCOL E5).

use crate::base::ids::Revision;
use serde::{Deserialize, Serialize};

/// A node at which the device may differ from running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnappliedPath {
    /// It contains keys, so not everybody may read it.
    pub path: String,
    pub change: UnappliedChange,
    pub cause: UnappliedCause,
    pub revision: Revision,
    /// The message of the application. Only a path that the application has named has one.
    pub reason: Option<String>,
}

/// The change that the device lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UnappliedChange {
    Create,
    Modify,
    Delete,
    /// The path stands for nodes below it that are not known one by one.
    Unknown,
}

/// The reason why the device lacks a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UnappliedCause {
    Failed,
    /// The application is absent, or has not answered.
    Pending,
    /// It is a deletion of which the application was never told.
    Missed,
}

/// An application of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplicationReport {
    pub name: String,
    /// The time for which the ok of a client waits for the application, if it does.
    pub wait_ms: Option<u64>,
    /// True if a repair could end a failure.
    pub has_failed: bool,
    pub fitness: Fitness,
    /// The first of its unapplied paths.
    pub unapplied: Vec<UnappliedPath>,
    /// The paths of its subscriptions, if it validates or prepares changes.
    pub checks: Vec<String>,
    /// True if it is required, and is absent, starts, hangs or keeps restarting. Also true if
    /// it is an optional validator that cannot validate, and is not about to.
    pub is_out: bool,
    /// If it is active only: the time for which the ok of a client waits for it on the active member.
    pub active_wait_ms: Option<u64>,
}

/// The effect of a required application on the choice of the leader (PROTOCOL L18).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fitness {
    /// The application is optional.
    #[default]
    Irrelevant,
    /// It works. While another member is stuck, this has the revision up to which it has applied
    /// running.
    Fit(Option<Revision>),
    /// It does not work at the moment, or has been stuck a short time ago.
    Unfit,
    /// It has not applied this revision for so long that its member should not lead.
    Stuck(Revision),
}

impl UnappliedChange {
    /// Returns the value of the leaf `change`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Modify => "modify",
            Self::Delete => "delete",
            Self::Unknown => "unknown",
        }
    }
}

impl UnappliedCause {
    /// Returns the value of the leaf `cause`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Pending => "pending",
            Self::Missed => "missed",
        }
    }
}
