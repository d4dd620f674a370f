//! A leader whose required application is stuck hands over to a voter that serves (PROTOCOL L18).

use crate::agent::leader::LeaderRole;
use crate::agent::surroundings::Surroundings;
use crate::limits::{KEEPALIVE_MS, LEAD_AT_LEAST_MS};
use crate::logging;
use crate::rules::Rule;
use quorate_model::base::time::Timestamp;

impl LeaderRole {
    /// Transfers leadership if a voter has applied what this member cannot. Unlike a slow leader, this
    /// one never steps down: without a successor, its device is still the best one.
    pub(super) fn hand_over_if_stuck(&mut self, around: &mut Surroundings) {
        let Some((application, _)) = around.peers.devices.stuck().next() else { return };

        // A moving address would cut the session that must confirm. And a rollback may remove the cause.
        let now = around.now.monotonic;
        if around.head.state().is_some_and(|head| head.confirmed.is_some()) {
            self.next_handover = now.plus_ms(LEAD_AT_LEAST_MS);
        }

        let has_heard_all = now.ms_since(around.head.since()) >= 3 * KEEPALIVE_MS;
        if around.head.state().is_none()
            || !has_heard_all
            || now < self.next_handover
            || around.node.transferring_to().is_some()
            || around.pair.partner_yields(around, &around.peers)
        {
            return;
        }

        let lately = Timestamp(now.0.saturating_sub(2 * KEEPALIVE_MS));
        let is_fit = |voter| {
            let has_applied = around.peers.devices.can_replace(voter)
                || !around.rules.hold(Rule::SuccessorHasApplied);
            has_applied
                && around.peers.is_fit_to_lead(voter, lately)
                && !around.peers.has_diverged(voter)
        };
        let Some(best) = around.node.best_voter_of(is_fit) else { return };

        let application = application.to_owned();
        self.next_handover = now.plus_ms(LEAD_AT_LEAST_MS);
        if around.node.transfer_leader(best).is_ok() {
            logging::warn!(
                application,
                to = best.0,
                "a required application does not follow the configuration: leadership is handed over"
            );
        }
    }
}
