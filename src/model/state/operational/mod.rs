//! The operational state of the agent, as data of the YANG modules.

mod alarms;
pub mod applications;
mod builder;
pub mod cluster;
pub mod device;
pub mod ietf_alarms;
pub mod invalid_values;
pub mod library;
pub mod monitoring;
pub(crate) mod mounts;
pub(crate) mod nacm;
pub mod page_window;
pub mod restconf;
pub mod streams;

use self::streams::ReplayLog;
use super::alarms::tracker::DatedAlarm;
use super::view::ApplicationState;

/// The state that is not in the view of the agent. The caller of a read supplies it, and may leave
/// out the parts that the read cannot select.
#[derive(Default)]
pub struct SuppliedState {
    pub applications: Vec<ApplicationState>,
    pub home_targets: Vec<applications::HomeTargetState>,
    /// The alarms whose causes exist, also those that are not raised yet.
    pub alarms: Vec<DatedAlarm>,
    pub clocks: super::alarms::clocks::ClockOffsets,
    pub replay_log: Option<ReplayLog>,
}
