//! Virtual addresses and hooks (PROTOCOL VA). The process `quorate attend` runs beside the agent. It
//! sends reports to the agent, and each answer says for how long it may set the addresses.
//!
//! This module has the messages and the decisions of that process. The crate `quorate` does its I/O.

pub mod fence;
pub mod gate;
pub mod holder;
pub mod hooks;
pub mod packets;
pub mod probation;

use crate::vip::fence::{AbsenceReport, FenceCommand, FenceReport};
use core::net::IpAddr;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A message of `quorate attend` to its agent. The next one follows only after the answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HelperReport {
    /// The addresses with their interfaces, as a text for people. `None` promises that none of them is
    /// set, and that none will be set unless a later answer permits it.
    pub held: Option<String>,
    pub trouble: Option<HelperProblem>,
    /// All configured addresses, sorted.
    pub configured: Option<String>,
    pub fence: Option<FenceReport>,
    /// True promises that the answer is used only behind a working gate (VA8).
    #[serde(default)]
    pub has_gate: bool,
    /// True if the process has only an interface, and wants the addresses of the cluster.
    #[serde(default)]
    pub takes_addresses: bool,
    pub absence: Option<AbsenceReport>,
}

impl HelperReport {
    /// Returns the addresses in `held`.
    pub fn addresses(&self) -> Vec<IpAddr> {
        let words = self.held.iter().flat_map(|it| it.split([' ', ',']));
        words.filter_map(|it| it.split_once('/')?.0.parse().ok()).collect()
    }
}

/// A reason why a member should not lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum HelperProblem {
    /// `quorate attend` does not run, or is about to end.
    Absent,
    CheckFails,
    /// An interface is missing or has no link, or the kernel refuses an address.
    NoInterface,
}

/// The answer of the agent to a report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HelperAnswer {
    /// Milliseconds from the sending of the report in which the addresses may be set.
    pub permit_ms: u64,
    /// True if the node has started and has data.
    pub serves: bool,
    pub node: String,
    pub leader: Option<String>,
    pub term: u64,
    pub revision: u64,
    pub fence: Option<FenceCommand>,
    /// The number of connected members, with those of a second cluster.
    #[serde(default)]
    pub connected: usize,
    /// The addresses of the cluster, in the form of `HelperReport::configured`, if they are wanted.
    pub addresses: Option<String>,
}

/// The time for the last report, when one of the two processes ends.
pub const FINAL_REPORT_TIMEOUT: Duration = Duration::from_millis(300);
