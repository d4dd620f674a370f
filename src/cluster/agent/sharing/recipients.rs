//! Tracks which members have yet to receive a message that is meant for all of them.

use quorate_model::base::ids::Incarnation;
use std::collections::BTreeSet;

/// The members to which the current content was sent.
#[derive(Debug, Default)]
pub(super) struct Recipients {
    sent_to: BTreeSet<Incarnation>,
    /// The member that `resend_to_next` has chosen last.
    last_resent: Option<Incarnation>,
}

impl Recipients {
    /// Schedules a send to all members, because the content has changed.
    pub(super) fn forget_all(&mut self) {
        self.sent_to.clear();
    }

    pub(super) fn forget(&mut self, member: Incarnation) {
        self.sent_to.remove(&member);
    }

    /// Schedules a resend to the next member in rotation, because a message can be lost. So the
    /// idle traffic of a member does not grow with the number of members (PROTOCOL G4).
    pub(super) fn resend_to_next(&mut self) {
        let next = self.sent_to.iter().find(|it| Some(**it) > self.last_resent);
        self.last_resent = next.or(self.sent_to.first()).copied();
        self.sent_to.retain(|it| Some(*it) != self.last_resent);
    }

    /// Returns the connected members that lack the content, and marks it as sent to them.
    pub(super) fn take_unsent(&mut self, connected: &BTreeSet<Incarnation>) -> Vec<Incarnation> {
        let unsent = connected.difference(&self.sent_to).copied().collect();
        self.sent_to.clone_from(connected);
        unsent
    }
}

#[cfg(test)]
mod tests {
    use super::{Incarnation, Recipients};

    #[test]
    fn sends_to_all_members_once_and_then_resends_in_rotation() {
        let (mut recipients, connected) =
            (Recipients::default(), [2, 3, 4].map(Incarnation).into());
        assert_eq!(recipients.take_unsent(&connected).len(), 3);
        assert_eq!(recipients.take_unsent(&connected), []);
        for expected in [2, 3, 4, 2] {
            recipients.resend_to_next();
            assert_eq!(recipients.take_unsent(&connected), [Incarnation(expected)]);
        }
    }
}
