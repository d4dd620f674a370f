//! The participants of a member, as the log and snapshots record them (PROTOCOL F13).

use serde::{Deserialize, Serialize};

/// A participant as all members know it.
///
/// Invariant: `number` is not below `kind.first_number()`, and only a required application or a linked
/// participant can have the deadline 0. The stored form has no other way to state the kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredParticipant")]
pub struct RegisteredParticipant {
    /// Identifies the participant on its member.
    pub(crate) number: u32,
    #[serde(skip)]
    pub(crate) kind: ParticipantKind,
    pub(crate) name: String,
    /// The schema paths of the data whose changes the participant can refuse. If the list is empty,
    /// the participant is asked about every change.
    pub(crate) paths: Vec<String>,
    /// Participants with a lower priority are called first.
    pub(crate) priority: i32,
    pub(crate) deadline_ms: u64,
    pub(crate) rewrites: bool,
    /// True if the participant has processed the full configuration. From then on, it is asked
    /// about changes.
    pub(crate) has_started: bool,
}

/// The kind of a registered participant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ParticipantKind {
    /// Code in the process of the member, which validates one change at a time.
    Linked,
    /// Code in the process of the member, which can have prepared several changes (PROTOCOL L13).
    Pipelined,
    /// An attached application that validates changes.
    Application,
    /// The paths of a required application, whether it is attached or not.
    RequiredApplication,
}

impl ParticipantKind {
    /// Returns the lowest number that a member may give to a participant of this kind.
    pub(crate) const fn first_number(self) -> u32 {
        match self {
            Self::Linked => 0,
            Self::Application | Self::RequiredApplication => 1 << 16,
            Self::Pipelined => 0xFFFF_0000,
        }
    }

    /// Returns whether the participant runs in the process of its member.
    pub(crate) fn is_linked(self) -> bool {
        matches!(self, Self::Linked | Self::Pipelined)
    }
}

/// A participant in entries, messages and snapshots. Its number and its deadline imply its kind.
#[derive(Deserialize)]
struct StoredParticipant {
    number: u32,
    name: String,
    paths: Vec<String>,
    priority: i32,
    deadline_ms: u64,
    rewrites: bool,
    has_started: bool,
}

impl StoredParticipant {
    fn kind(&self) -> ParticipantKind {
        if self.number >= ParticipantKind::Pipelined.first_number() {
            ParticipantKind::Pipelined
        } else if self.number < ParticipantKind::Application.first_number() {
            ParticipantKind::Linked
        } else if self.deadline_ms == 0 {
            ParticipantKind::RequiredApplication
        } else {
            ParticipantKind::Application
        }
    }
}

impl From<StoredParticipant> for RegisteredParticipant {
    fn from(stored: StoredParticipant) -> Self {
        Self {
            kind: stored.kind(),
            number: stored.number,
            name: stored.name,
            paths: stored.paths,
            priority: stored.priority,
            deadline_ms: stored.deadline_ms,
            rewrites: stored.rewrites,
            has_started: stored.has_started,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{ParticipantKind, RegisteredParticipant};

    #[track_caller]
    fn check(number: u32, deadline_ms: u64, kind: ParticipantKind) {
        let fields = (number, "app", vec!["/m:c"], -3, deadline_ms, true, false);
        let stored = postcard::to_vec(&fields).unwrap();

        let participant: RegisteredParticipant = postcard::from_bytes(&stored).unwrap();
        assert_eq!(participant.kind, kind);
        assert_eq!(postcard::to_vec(&participant).unwrap(), stored);
    }

    #[test]
    fn the_stored_number_and_deadline_give_the_kind() {
        check(0, 0, ParticipantKind::Linked);
        check(0xFFFF, 100, ParticipantKind::Linked);
        check(0x1_0000, 0, ParticipantKind::RequiredApplication);
        check(0x1_0000, 1, ParticipantKind::Application);
        check(0xFFFE_FFFF, 100, ParticipantKind::Application);
        check(0xFFFF_0000, 0, ParticipantKind::Pipelined);
    }
}
