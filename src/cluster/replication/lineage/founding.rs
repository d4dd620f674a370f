//! Decides whether a node without data founds a cluster (PROTOCOL G1).

use crate::rules::{Rule, Rules};

/// The result of one query to a seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeedState {
    /// The seed is the node that asks.
    Own,
    /// The seed has no data. Its number changes with each start, and with each attempt to join.
    Empty(u64),
    /// The seed has no data, but knows of a cluster: a learner has contacted it, or it was a member.
    Called(u64),
    Member,
    Unknown,
}

/// The answers of the seeds in the last round of queries.
#[derive(Debug, Default)]
pub struct FoundingCheck {
    last_round: Vec<SeedState>,
}

impl FoundingCheck {
    /// Takes the answers of the next round, in the order of the seeds, and returns whether this node founds.
    /// Two equal rounds prove that all seeds were without data at the same moment.
    pub fn should_found(&mut self, round: &[SeedState], rules: Rules) -> bool {
        let is_repeated = std::mem::replace(&mut self.last_round, round.to_vec()) == round;
        let is_empty = |seed: &&SeedState| match seed {
            SeedState::Own | SeedState::Empty(_) => true,
            SeedState::Called(_) => !rules.hold(Rule::CallStopsFounding),
            SeedState::Member | SeedState::Unknown => false,
        };
        let empty = round.iter().filter(is_empty).count();
        let needed =
            if rules.hold(Rule::AllSeedsEmpty) { round.len() } else { round.len() / 2 + 1 };
        is_repeated && round.first() == Some(&SeedState::Own) && empty >= needed
    }
}

#[cfg(test)]
mod tests {
    use super::SeedState::{Called, Empty, Member, Own, Unknown};
    use super::{FoundingCheck, Rules};

    #[test]
    fn only_the_first_seed_founds_and_only_after_two_equal_rounds_without_data() {
        let mut founding = FoundingCheck::default();
        for (round, expected) in [
            ([Own, Empty(1), Empty(2)], true),
            ([Own, Empty(1), Empty(3)], true),
            ([Empty(1), Own, Empty(2)], false),
            ([Own, Empty(1), Unknown], false),
            ([Own, Empty(1), Called(2)], false),
            ([Own, Empty(1), Member], false),
        ] {
            assert_eq!(
                [(); 2].map(|()| founding.should_found(&round, Rules::default())),
                [false, expected]
            );
        }
    }
}
