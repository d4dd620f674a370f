//! Remembers the last errors of each member, so that each is logged once and not at each attempt.

use crate::limits::PEER_LAST_ERRORS_MAX;
use quorate_model::base::ids::Incarnation;
use std::collections::BTreeMap;

/// The last two errors of each member. Both sides dial, so a persistent refusal has two texts.
///
/// Invariant: there are at most `PEER_LAST_ERRORS_MAX` entries.
#[derive(Debug, Default)]
pub(super) struct LastErrors(BTreeMap<Incarnation, [String; 2]>);

impl LastErrors {
    /// Records an error of a member. Returns whether it differs from the last two. If the table is
    /// full, removes the nodes that are not members, and then the oldest member. In the worst case,
    /// its error is logged once more.
    pub(super) fn insert(
        &mut self,
        member: Incarnation,
        text: &str,
        is_member: impl Fn(Incarnation) -> bool,
    ) -> bool {
        if self.0.get(&member).is_some_and(|known| known.iter().any(|known| known == text)) {
            return false;
        }
        if self.0.len() >= PEER_LAST_ERRORS_MAX && !self.0.contains_key(&member) {
            self.0.retain(|other, _| is_member(*other));
            while self.0.len() >= PEER_LAST_ERRORS_MAX {
                self.0.pop_first();
            }
        }
        let [earlier, last] = self.0.entry(member).or_default();
        *earlier = std::mem::replace(last, text.to_owned());
        true
    }

    /// Removes the errors of a member, because the problem is solved.
    pub(super) fn forget(&mut self, member: Incarnation) {
        self.0.remove(&member);
    }
}

#[cfg(test)]
mod tests {
    use super::LastErrors;
    use crate::limits::PEER_LAST_ERRORS_MAX;
    use quorate_model::base::ids::Incarnation;

    /// Members join and leave for years. The errors of current members are kept.
    #[test]
    fn error_is_logged_once_and_the_table_is_limited() {
        let mut errors = LastErrors::default();
        let is_member = |member: Incarnation| member.0 <= 3;
        for member in [1, 2, 3] {
            assert!(errors.insert(Incarnation(member), "silent", is_member));
        }
        for member in 4..=1000 {
            assert!(errors.insert(Incarnation(member), "silent", is_member));
            assert!(errors.0.len() <= PEER_LAST_ERRORS_MAX);
        }
        assert!(!errors.insert(Incarnation(2), "silent", is_member));
        assert!(errors.insert(Incarnation(2), "refused", is_member));
        assert!(!errors.insert(Incarnation(2), "silent", is_member));
        errors.forget(Incarnation(2));
        assert!(errors.insert(Incarnation(2), "refused", is_member));
        for member in 1001..=2000 {
            assert!(errors.insert(Incarnation(member), "silent", |_| true));
            assert!(errors.0.len() <= PEER_LAST_ERRORS_MAX);
        }
    }
}
