//! The reports that the two cards of a pair send each other (PROTOCOL P1 to P10).

use crate::replication::message::shared::Serial;
use serde::{Deserialize, Serialize};

/// The report of a card. The receiver keeps the one with the highest serial.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PairReport {
    pub(crate) serial: Serial,
    /// The newest report that the sender has received. So this report was made after that one.
    pub(crate) last_seen: Option<Serial>,
    pub(crate) card: CardState,
}

/// The state of a card, as far as it concerns its partner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CardState {
    pub(crate) is_armed: bool,
    /// True if the card has valid data and space for the next log entry, and has stored its `NodeUp`.
    pub(crate) is_healthy: bool,
    pub(crate) fence_health: FenceHealth,
    /// True if a required application of the card is away.
    pub(crate) lacks_application: bool,
    /// True if the card cannot set the virtual addresses.
    pub(crate) lacks_interface: bool,
    /// Set if the card wants to give up its vote.
    pub(crate) demotion_reason: Option<DemotionReason>,
    /// True if the card leads as the only voter.
    pub(crate) leads_as_only_voter: bool,
    /// True if the card stays the only voter, because it knows that its partner stops.
    pub(crate) may_partner_stop: bool,
    /// True if the card leads, and has decided to switch to new models.
    pub(crate) is_switching_models: bool,
    pub(crate) is_testing_fence: bool,
    /// The boot of the partner that the fence of this card has last reported as ended.
    pub(crate) fenced_boot: Option<u64>,
    /// True if the fence of the partner has reported the present boot of this card as ended.
    pub(crate) has_survived_fence: bool,
}

/// The state of the fence of a card.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FenceHealth {
    Ready,
    /// `quorate attend` does not run.
    HelperDown,
    /// `quorate attend` has no fence.
    Missing,
    /// The last run has failed.
    Failed,
}

/// A reason to give up a vote. If both cards have one, the later one in this list counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum DemotionReason {
    FenceTest,
    /// The disk is full, or too slow.
    Disk,
    Stop,
}
