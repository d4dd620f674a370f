//! The applications of a node, as readers see them.

use crate::base::cluster::unapplied::UnappliedPath;
use crate::base::time::WallTime;

/// An application or a linked participant of this node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ApplicationState {
    pub name: String,
    pub is_required: bool,
    /// True if the settings leave logins to it.
    pub checks_logins: bool,
    pub presence: ApplicationPresence,
    /// The time of the last change of `presence`.
    pub since: WallTime,
    /// The process and the account of the last connection.
    pub process: Option<u32>,
    pub account: Option<String>,
    /// The revisions that concern the application, and that it has not answered.
    pub revisions_behind: u64,
    pub refusals: u64,
    pub missed_deadlines: u64,
    /// True if the application has followed the configuration, also before the start of this node.
    pub is_remembered: bool,
    /// True if it has ended soon after each of its last starts.
    pub keeps_restarting: bool,
    /// True if it validates changes while it is present.
    pub is_validator: bool,
    /// True if it is standby, and had applied everything when its member ceased to be active.
    pub is_proven: bool,
    /// True if it is active only, and is applying something in good time. That is usual after each move.
    pub is_taking_over: bool,
    /// Set while it follows a copy of running for the next models. Names the nodes that these replace.
    pub trial: Option<String>,
    pub repairs: Repairs,
    /// Says which revision the application has not applied, until the device has it.
    pub alarm: Option<String>,
    /// The message of the application for `alarm`. It can contain configuration data.
    pub alarm_reason: Option<String>,
    pub unapplied: Vec<UnappliedPath>,
    /// Its message about data of the device that it has discarded, because the agent has refused them.
    pub discarded: Option<String>,
    pub last_error: Option<(WallTime, String)>,
}

/// The triggers for sending the full content again to an application that has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Repairs {
    /// No repair can end its alarm.
    #[default]
    Never,
    /// After a later success, a repeated change, or a command.
    OnDemand,
    /// Also after pauses that grow.
    Periodic,
    /// The application has reported the failure later, and also reports its end.
    ByApplication,
}

/// The current status of an application.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ApplicationPresence {
    #[default]
    Absent,
    /// It has not processed the whole configuration yet, or does not validate yet.
    Starting,
    Present,
    /// It has missed the deadline of a validation, and gets no requests until it answers.
    Late,
    /// It is code in the process of the agent.
    Linked,
    /// It is active only, and gets no hooks at the moment.
    Standby,
}
