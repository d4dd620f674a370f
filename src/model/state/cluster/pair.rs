//! The state of a pair of control cards, as operators and applications see it.

use crate::base::advice::shell_flag;
use smol_str::SmolStr;
use std::fmt;

/// The state of the pair, as one card knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PairState {
    pub role: CardRole,
    /// The other member, if there are exactly two.
    pub partner: Option<SmolStr>,
    /// The card that leads.
    pub active: Option<SmolStr>,
    /// `None` if either card would go on after a crash of the other.
    pub obstacle: Option<FailoverObstacle>,
    /// True if this card would run its fence at the next silence of its partner.
    pub expects_failover: bool,
    /// The reason why the last run of the fence on this card has failed. A success clears it, and so
    /// does a new connection of `quorate attend`.
    pub fence_failure: Option<SmolStr>,
    /// The card that still runs, although a fence has reported its end.
    pub fence_survivor: Option<SmolStr>,
    /// True if both cards have gone on alone, so that their data may differ.
    pub is_split: bool,
    /// True if this card is the only voter, but waits for its partner, which may have started alone.
    pub awaits_partner: bool,
    /// The reason why the absence check has not let this card take over.
    pub absence_failure: Option<SmolStr>,
    /// The partner without which this card has taken over by itself, until a partner has joined.
    pub started_without: Option<SmolStr>,
    /// The runs of the fence on this card since the start of the agent.
    pub fences_succeeded: u64,
    pub fences_failed: u64,
}

/// The current role of a card in its pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CardRole {
    Active,
    Standby,
    /// The card has lost its partner, and runs the fence.
    Fencing,
    /// The card has no leader, and takes no writes.
    Waiting,
}

/// The reason why a crash of one card would stop all writes. A name is that of a card.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FailoverObstacle {
    TooManyMembers,
    /// There is no other member, or it is not connected.
    NoPartner,
    /// The partner is connected, but does not report as a card of a pair.
    PartnerIsNoPair,
    /// A fence has lied, and both cards lead the same lineage.
    Split,
    /// The other card runs with data of its own, in another lineage.
    SecondCluster,
    /// The card catches up, stops, has a full disk or the role learner, or is fenced for a test.
    NoVote(SmolStr),
    /// The card has given up its vote for its disk, which is not full now.
    SlowDisk(SmolStr),
    Stopping(SmolStr),
    /// The card has diverged, or has no space for the log.
    Unhealthy(SmolStr),
    /// The card has just started, or the cluster switches to new models.
    NotArmed(SmolStr),
    /// The process `quorate attend` of the card does not run.
    Unattended(SmolStr),
    NoFence(SmolStr),
    FenceFailed(SmolStr),
    /// The card cannot set the virtual addresses.
    NoInterface(SmolStr),
    /// A required application of the card is away.
    NoApplication(SmolStr),
    /// The policy needs both cards for each change.
    FullySynchronous,
}

impl PairState {
    /// Returns whether the rules of a pair apply. Otherwise, the members are an ordinary cluster.
    pub(crate) fn is_in_force(&self) -> bool {
        self.obstacle != Some(FailoverObstacle::TooManyMembers)
    }

    pub(crate) fn is_partner_missing(&self) -> bool {
        self.obstacle == Some(FailoverObstacle::NoPartner)
    }

    /// Returns whether the other card runs with data of its own, in another lineage.
    pub(crate) fn has_second_cluster(&self) -> bool {
        self.obstacle == Some(FailoverObstacle::SecondCluster)
    }

    /// Returns whether the cards do not work together, because one is missing or the pair is split.
    pub(crate) fn is_apart(&self) -> bool {
        self.is_partner_missing() || self.is_split || self.has_second_cluster()
    }

    /// Returns whether the fence runs, or is about to run.
    pub fn is_failing_over(&self) -> bool {
        match self.role {
            CardRole::Fencing => true,
            CardRole::Waiting => self.is_partner_missing() && self.expects_failover,
            CardRole::Active | CardRole::Standby => false,
        }
    }

    /// Returns the command that lets this card write, if it waits alone and will not fence.
    pub fn takeover_command(&self) -> Option<String> {
        let goes_on = self.is_failing_over() || self.awaits_partner;
        if self.role != CardRole::Waiting || !self.is_partner_missing() || goes_on {
            return None;
        }

        let lost = shell_flag("--lost", self.partner.as_ref()?);
        Some(format!("quorate cluster takeover {lost} --yes"))
    }

    /// Returns whether both states have the same leafs in the container `pair`.
    pub fn has_same_status(&self, other: &Self) -> bool {
        self.role == other.role
            && self.partner == other.partner
            && self.active == other.active
            && self.obstacle == other.obstacle
    }
}

impl CardRole {
    pub(crate) const ALL: [Self; 4] = [Self::Active, Self::Standby, Self::Fencing, Self::Waiting];

    /// Returns the value of the leaf `role`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Standby => "standby",
            Self::Fencing => "fencing",
            Self::Waiting => "waiting",
        }
    }
}

impl fmt::Display for FailoverObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooManyMembers => f.write_str("the cluster has more than two members"),
            Self::NoPartner => f.write_str("there is no contact with a partner"),
            Self::PartnerIsNoPair => f.write_str("the partner does not act as a card of a pair"),
            Self::FullySynchronous => f.write_str("the policy fully-synchronous needs both cards"),
            Self::Split => f.write_str("split brain, both cards are active"),
            Self::SecondCluster => f.write_str("the pair is split, and each card has its own data"),
            Self::Stopping(card) => write!(f, "{card} is stopping"),
            Self::NoVote(card) => write!(f, "{card} has no vote"),
            Self::SlowDisk(card) => write!(f, "{card} has no vote: its disk is slow, or was full"),
            Self::Unhealthy(card) => write!(f, "{card} has diverged, or its disk is full"),
            Self::NotArmed(card) => write!(f, "{card} is starting, or switches to new models"),
            Self::Unattended(card) => write!(f, "quorate attend does not run on {card}"),
            Self::NoInterface(card) => write!(f, "{card} cannot set the virtual addresses"),
            Self::NoApplication(card) => write!(f, "{card} lacks a required application"),
            Self::NoFence(card) => write!(f, "{card} has no fence"),
            Self::FenceFailed(card) => write!(f, "the fence on {card} has failed"),
        }
    }
}

/// Returns the line of a status report for the leafs `role` and `partner`.
pub fn role_line(role: &str, partner: Option<&str>) -> String {
    match partner {
        Some(partner) => format!("Pair       this card is {role}, its partner is {partner}"),
        None => format!("Pair       this card is {role}"),
    }
}

/// Returns the line of a status report for the leafs `failover-possible` and `obstacle`.
pub fn failover_line(is_possible: bool, obstacle: Option<&str>) -> String {
    match obstacle {
        Some(obstacle) => format!("Failover   not possible: {obstacle}"),
        None if is_possible => "Failover   possible".to_owned(),
        None => "Failover   not possible".to_owned(),
    }
}
