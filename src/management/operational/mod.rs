//! The operational state of the agent, as data of the YANG modules.

mod alarms;
mod applications;
pub(crate) mod cluster;
pub(crate) mod device;
mod grow;
pub(crate) mod ietf_alarms;
pub(crate) mod library;
pub(crate) mod monitoring;
pub(crate) mod mounts;
pub(crate) mod nacm;
pub(crate) mod restconf;
pub(crate) mod streams;

use self::streams::ReplayLog;
use super::alarms::tracker::DatedAlarm;
use super::view::ApplicationState;

/// The state that is not in the view of the agent. The caller of a read supplies it, and may leave
/// out the parts that the read cannot select.
#[derive(Default)]
pub(crate) struct SuppliedState {
    pub(crate) applications: Vec<ApplicationState>,
    /// The alarms whose causes exist, also those that are not raised yet.
    pub(crate) alarms: Vec<DatedAlarm>,
    pub(crate) replay_log: Option<ReplayLog>,
}
