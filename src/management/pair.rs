//! The state of a pair of control cards, as operators and applications see it.

use smol_str::SmolStr;

/// The state of the pair, as one card knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PairState {
    pub(crate) role: CardRole,
    /// The other member, if there are exactly two.
    pub(crate) partner: Option<SmolStr>,
    /// The card that leads.
    pub(crate) active: Option<SmolStr>,
    /// `None` if either card would go on after a crash of the other.
    pub(crate) obstacle: Option<FailoverObstacle>,
    /// The reason why the last run of the fence on this card has failed. A success clears it, and so
    /// does a new connection of `quorate attend`.
    pub(crate) fence_failure: Option<SmolStr>,
    /// The card that still runs, although a fence has reported its end.
    pub(crate) fence_survivor: Option<SmolStr>,
    /// True if both cards have gone on alone, so that their data may differ.
    pub(crate) is_split: bool,
    /// The runs of the fence on this card since the start of the agent.
    pub(crate) fences_succeeded: u64,
    pub(crate) fences_failed: u64,
}

/// The present part of a card in its pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CardRole {
    Active,
    Standby,
    /// The card has lost its partner, and runs the fence.
    Fencing,
    /// The card has no leader, and takes no writes.
    Waiting,
}

/// The reason why a crash of one card would stop all writes. A name is that of a card.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FailoverObstacle {
    /// The cluster uses a feature level without pairs.
    NotUpgraded,
    TooManyMembers,
    /// There is no other member, or it is not connected.
    NoPartner,
    /// The partner is connected, but does not report as a card of a pair.
    PartnerIsNoPair,
    Split,
    /// The card catches up, stops, has a full disk or the role learner, or is fenced for a test.
    NoVote(SmolStr),
    /// The card has diverged, or has no room for the log.
    NotSound(SmolStr),
    /// The card has just started, or the cluster switches to new models.
    NotArmed(SmolStr),
    NoFence(SmolStr),
    FenceFailed(SmolStr),
}
