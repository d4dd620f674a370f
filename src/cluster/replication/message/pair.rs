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

/// The state of a card. Both cards use it to decide who votes, and whether a failover is possible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CardState {
    pub(crate) is_armed: bool,
    /// True if the card has valid data and free disk space, and has logged its start. Promotion needs it.
    pub(crate) is_healthy: bool,
    pub(crate) fence_health: FenceHealth,
    /// True if a required application is disconnected. The status then shows an obstacle to failover.
    pub(crate) lacks_application: bool,
    /// True if the card has no interface for the virtual addresses. This is an obstacle to failover, too.
    pub(crate) lacks_interface: bool,
    /// Set if the card asks to become a learner. If it leads, it first hands over to its partner.
    pub(crate) demotion_reason: Option<DemotionReason>,
    /// True if the card leads as the only voter.
    pub(crate) leads_as_only_voter: bool,
    /// True if the card will stay the only voter. A partner that shuts down waits for this before it exits.
    pub(crate) may_partner_stop: bool,
    /// True if the card leads, and has decided to switch to new models.
    pub(crate) is_switching_models: bool,
    pub(crate) is_testing_fence: bool,
    /// The last boot of the partner that this card's fence claims to have stopped.
    pub(crate) fenced_boot: Option<u64>,
    /// True if the partner's fence claims to have stopped this running card. The partner then distrusts it.
    pub(crate) has_survived_fence: bool,
}

/// The state of the fence of a card.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FenceHealth {
    Ready,
    /// The privileged process `quorate attend`, which runs the fence, is not running.
    HelperDown,
    /// No fence is configured for `quorate attend`.
    Missing,
    /// The last run of the fence has failed.
    Failed,
}

/// Why a card asks to become a learner, by rising priority. If both ask, the higher priority is demoted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum DemotionReason {
    FenceTest,
    /// The disk is full, or too slow.
    Disk,
    Stop,
}
