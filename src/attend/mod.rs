//! Virtual addresses and hooks (PROTOCOL VA). The process `quorate attend` runs beside the agent. It
//! sends reports to the agent, and each answer says for how long it may set the addresses.
//!
//! This module has the messages and the decisions of that process. `io::attend` carries them out.

pub(crate) mod fence;
pub(crate) mod gate;
pub(crate) mod holder;
pub(crate) mod hooks;
pub(crate) mod packets;
pub(crate) mod probation;

use crate::attend::fence::{FenceOrder, FenceReport};
use core::net::IpAddr;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A message of `quorate attend` to its agent. The next one follows only after the answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AttendReport {
    /// The addresses with their interfaces, as a text for people. `None` promises that none of them is
    /// set, and that none will be set unless a later answer permits it.
    pub(crate) held: Option<String>,
    pub(crate) trouble: Option<AttendTrouble>,
    /// All configured addresses, sorted. Earlier versions do not report them.
    pub(crate) configured: Option<String>,
    pub(crate) fence: Option<FenceReport>,
    /// True promises that the answer is used only behind a working gate (VA8).
    #[serde(default)]
    pub(crate) has_gate: bool,
}

impl AttendReport {
    /// Returns the addresses in `held`.
    pub(crate) fn addresses(&self) -> Vec<IpAddr> {
        let words = self.held.iter().flat_map(|it| it.split([' ', ',']));
        words.filter_map(|it| it.split_once('/')?.0.parse().ok()).collect()
    }
}

/// A reason why a member should not lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AttendTrouble {
    /// `quorate attend` does not run, or is about to end.
    Absent,
    CheckFails,
    /// An interface is missing or has no link, or the kernel refuses an address.
    NoInterface,
}

/// The answer of the agent to a report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AttendAnswer {
    /// Milliseconds from the sending of the report in which the addresses may be set.
    pub(crate) permit_ms: u64,
    /// True if the node has started and has data.
    pub(crate) serves: bool,
    pub(crate) node: String,
    pub(crate) leader: Option<String>,
    pub(crate) term: u64,
    pub(crate) revision: u64,
    pub(crate) fence: Option<FenceOrder>,
    /// The number of connected members, with those of a second cluster.
    #[serde(default)]
    pub(crate) connected: usize,
}

/// The time for the last report, when one of the two processes ends.
pub(crate) const FAREWELL: Duration = Duration::from_millis(300);
