//! The arrival times of a request. The age of an idempotency key counts from one of them.

use crate::limits::ARRIVAL_PAUSE_MS;
use quorate_model::base::time::Timestamp;

/// The times at which a message arrived.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Arrival {
    /// The time when the message began to arrive.
    began: Timestamp,
    /// The time until which it arrived without a long pause. Bytes after a long pause may have been
    /// delayed by the network, and the client may have sent the change again in the meantime.
    steady_until: Timestamp,
}

impl Arrival {
    /// Creates the value for a message that begins to arrive at this time.
    pub(super) fn new(began: Timestamp) -> Self {
        Self { began, steady_until: began }
    }

    /// Records that more of the message arrived at this time.
    pub(super) fn goes_on(&mut self, at: Timestamp) {
        if at.ms_since(self.steady_until) <= ARRIVAL_PAUSE_MS {
            self.steady_until = at;
        }
    }

    /// Returns the time from which the age of an idempotency key counts. A client states an age when it
    /// begins to send. A change without an age is sent for the first time, so its age is 0 while it
    /// arrives.
    pub(super) fn age_counts_from(self, states_age: bool) -> Timestamp {
        if states_age { self.began } else { self.steady_until }
    }
}

#[cfg(test)]
mod tests {
    use super::{ARRIVAL_PAUSE_MS, Arrival, Timestamp};

    /// An upload may take longer than names are remembered.
    #[test]
    fn a_change_that_is_sent_for_the_first_time_is_new_until_it_has_arrived() {
        let mut arrival = Arrival::new(Timestamp(5));
        for at in 1..100 {
            arrival.goes_on(Timestamp(5 + at * ARRIVAL_PAUSE_MS));
        }
        assert_eq!(arrival.age_counts_from(false), Timestamp(5 + 99 * ARRIVAL_PAUSE_MS));
        assert_eq!(arrival.age_counts_from(true), Timestamp(5));
    }

    #[test]
    fn what_arrives_after_a_long_pause_may_be_old() {
        let mut arrival = Arrival::new(Timestamp(5));
        arrival.goes_on(Timestamp(7));
        for more in 1..4 {
            arrival.goes_on(Timestamp(7 + ARRIVAL_PAUSE_MS + more));
        }
        assert_eq!(arrival.age_counts_from(false), Timestamp(7));
    }
}
