//! The models that a cluster serves, and those that a member would like it to serve (PROTOCOL K1 to K5).

use crate::base::ids::{Digest, LogIndex};
use crate::base::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The models that a member serves. If two members serve different ones, the higher rank counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedModels {
    pub schema_id: Digest,
    /// Twice the index of an entry at which they were in force, and one more for a switch after that entry.
    rank: u64,
}

/// The models in the files of a member, if it serves others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModelOffer {
    pub schema_id: Digest,
    /// The modules that differ from the served ones, as a text for people.
    pub modules: String,
    /// `None` until the agent has made the offer. Messages carry it as a separate field.
    #[serde(skip)]
    pub prospect: Option<SwitchForecast>,
}

/// The consequences that a member expects from a switch to its offer (PROTOCOL K5).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchForecast {
    /// False until the first dry run has ended.
    pub is_known: bool,
    /// The request that the last dry run has carried out.
    pub order: Option<DryRunRequest>,
    /// See `DryRunResult::loss`.
    pub loss: Option<String>,
    pub lacks_space: bool,
    /// True if only a command may begin the switch.
    pub is_manual: bool,
}

/// The request of a leader to try the conversion on the data of a switch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DryRunRequest {
    /// The last entry of the leader.
    pub last: LogIndex,
    /// Identifies the attempt to switch: its beginning on the clock of the leader.
    pub attempt: Timestamp,
    pub on_loss: OnLoss,
}

/// The choice of an operator for a switch that would lose data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnLoss {
    #[default]
    Refuse,
    Accept,
}

/// The result of a conversion that has changed nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DryRunResult {
    /// The data that would be lost, as a text for people. It contains paths with keys.
    pub loss: Option<String>,
    /// The size of a change that needs as much disk space as the conversion.
    pub change_bytes: u64,
}

/// The prefix of a `loss` text that reports insufficient memory.
const NO_MEMORY: &str = "there is too little memory for the conversion";
/// The text between that prefix and the amount of memory that would suffice.
const NEEDED_MIB: &str = ". The MiB that it needs: ";

impl DryRunResult {
    /// Returns the result on a member whose memory does not suffice for the switch.
    pub fn without_memory(needed_mib: u64) -> Self {
        let loss = format!("{NO_MEMORY}{NEEDED_MIB}{needed_mib}");
        Self { loss: Some(loss), change_bytes: u64::MAX }
    }
}

impl SwitchForecast {
    /// Returns whether the switch would exhaust the memory of the member.
    pub fn lacks_memory(&self) -> bool {
        self.loss.as_ref().is_some_and(|loss| loss.starts_with(NO_MEMORY))
    }

    /// Returns the memory with which the member could switch.
    pub fn needed_mib(&self) -> Option<u64> {
        let rest = self.loss.as_ref()?.strip_prefix(NO_MEMORY)?;
        rest.strip_prefix(NEEDED_MIB)?.parse().ok()
    }

    /// Returns whether the member agrees to a switch without a command.
    pub fn is_clear(&self) -> bool {
        self.is_known && self.loss.is_none() && !self.lacks_space && !self.is_manual
    }
}

impl ServedModels {
    /// Returns the models that are in force at this entry.
    pub fn at(schema_id: Digest, index: LogIndex) -> Self {
        Self { schema_id, rank: index.0.saturating_mul(2) }
    }

    /// Returns the models that replace these.
    pub fn followed_by(self, schema_id: Digest) -> Self {
        Self { schema_id, rank: self.rank.saturating_add(1) }
    }

    /// Returns the one with the higher rank.
    pub fn or_later(self, other: Self) -> Self {
        if other.rank > self.rank { other } else { self }
    }

    /// Returns whether a member with these models must change to the other ones.
    pub fn yield_to(self, other: Self) -> bool {
        self.schema_id != other.schema_id && self.rank < other.rank
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_switch_outranks_the_entries_before_it_but_not_those_after_it() {
        let old = |index| ServedModels::at(Digest([1; 32]), LogIndex(index));
        let new = old(7).followed_by(Digest([2; 32]));
        assert!(old(7).yield_to(new) && !new.yield_to(old(7)));
        assert!(new.yield_to(old(8)) && !old(8).yield_to(new));
        assert!(!old(7).yield_to(old(8)));
        assert_eq!((old(7).or_later(new), old(8).or_later(new)), (new, old(8)));
    }
}
