//! The models that a cluster serves, and those that a member would like it to serve (PROTOCOL K1 to K4).

use super::ids::{Digest, LogIndex};
use serde::{Deserialize, Serialize};

/// The models that a member serves. If two members serve different ones, the higher rank counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServedModels {
    pub(crate) schema_id: Digest,
    /// Twice the index of an entry at which they were in force, and one more for a switch after that entry.
    rank: u64,
}

/// The models in the files of a member, if it serves others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ModelOffer {
    pub(crate) schema_id: Digest,
    /// The modules that differ from the served ones, as a text for people.
    pub(crate) modules: String,
}

impl ServedModels {
    /// Returns the models that are in force at this entry.
    pub(crate) fn at(schema_id: Digest, index: LogIndex) -> Self {
        Self { schema_id, rank: index.0.saturating_mul(2) }
    }

    /// Returns the models that replace these.
    pub(crate) fn followed_by(self, schema_id: Digest) -> Self {
        Self { schema_id, rank: self.rank.saturating_add(1) }
    }

    /// Returns the one with the higher rank.
    pub(crate) fn or_later(self, other: Self) -> Self {
        if other.rank > self.rank { other } else { self }
    }

    /// Returns whether a member with these models must change to the other ones.
    pub(crate) fn yield_to(self, other: Self) -> bool {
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
