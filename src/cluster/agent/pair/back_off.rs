//! Delays the promotion to voter of a partner that stalls repeatedly (PROTOCOL P1). Each reset
//! erases what that card has learned about its disk, so only the other card can remember. A card
//! without a vote delays no write, and is not reset.
//!
//! A card that is pulled looks like one that stalls. So the delay grows only after a sign of slowness.

use crate::limits::{STALL_TTL_MS, VOTE_BACK_OFF_MS};
use quorate_model::base::time::Timestamp;

/// The stalls of the partner for which this card has fenced it.
#[derive(Debug, Default)]
pub(super) struct VoteBackOff {
    /// The delay after the last stall, if there was one.
    delay_ms: Option<u64>,
    /// The end of that delay. It begins when the partner is back, because a boot can take minutes.
    ends_at: Option<Timestamp>,
    /// True if the partner has been slow since its last stall.
    was_slow: bool,
}

impl VoteBackOff {
    /// Records a fence of a partner that was still connected, and returns the delay.
    pub(super) fn record_stall(&mut self, now: Timestamp) -> u64 {
        let is_recent = self.ends_at.take().is_some_and(|end| now.ms_since(end) < STALL_TTL_MS);
        let was_slow = std::mem::take(&mut self.was_slow);

        let delay_ms = match self.delay_ms {
            Some(last_ms) if is_recent && was_slow => {
                (2 * last_ms).clamp(*VOTE_BACK_OFF_MS.start(), *VOTE_BACK_OFF_MS.end())
            }
            Some(_) if is_recent => *VOTE_BACK_OFF_MS.start(),
            Some(_) | None => 0,
        };
        *self.delay_ms.insert(delay_ms)
    }

    pub(super) fn record_slow_partner(&mut self) {
        self.was_slow = true;
    }

    pub(super) fn on_partner_connected(&mut self, now: Timestamp) {
        if let Some(delay_ms) = self.delay_ms {
            self.ends_at.get_or_insert(now.plus_ms(delay_ms));
        }
    }

    pub(super) fn is_active(&self, now: Timestamp) -> bool {
        self.ends_at.is_some_and(|end| now < end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy, PartialEq)]
    enum Card {
        Slow,
        Pulled,
    }

    /// The partner stalls at these seconds, and takes a minute to return.
    #[track_caller]
    fn check(card: Card, stalls_s: &[u64], delay_ms: u64) {
        let mut back_off = VoteBackOff::default();
        let mut back = Timestamp(0);
        for at_s in stalls_s {
            if card == Card::Slow {
                back_off.record_slow_partner();
            }
            back_off.record_stall(Timestamp(at_s * 1000));
            back = Timestamp(at_s * 1000 + 60_000);
            back_off.on_partner_connected(back);
        }

        assert_eq!((0..).find(|ms| !back_off.is_active(back.plus_ms(*ms))), Some(delay_ms));
    }

    #[test]
    fn the_delay_begins_with_the_second_stall_and_doubles_up_to_its_limit() {
        check(Card::Slow, &[0], 0);
        check(Card::Slow, &[0, 70], *VOTE_BACK_OFF_MS.start());
        check(Card::Slow, &[0, 70, 140], 2 * VOTE_BACK_OFF_MS.start());
        check(Card::Slow, &[0, 70, 140, 210, 280, 350], *VOTE_BACK_OFF_MS.end());
    }

    #[test]
    fn the_delay_of_a_pulled_card_does_not_grow() {
        check(Card::Pulled, &[0, 70, 140, 210], *VOTE_BACK_OFF_MS.start());
    }

    #[test]
    fn old_stalls_are_forgotten() {
        check(Card::Slow, &[0, 70, 800], 0);
    }
}
