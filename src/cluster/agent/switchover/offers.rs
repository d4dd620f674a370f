//! The models that the members have in their files (PROTOCOL K1).

use crate::agent::effects::ToPeer;
use crate::limits::LINKS_REPORT_MS;
use crate::replication::message::PeerMessage;
use quorate_model::base::cluster::models::ModelOffer;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

/// The offers of the connected members, and the members that have got the offer of this one.
#[derive(Debug, Default)]
pub(super) struct OfferExchange {
    /// Each offer has the boot counter of its sender: after a restart, a member may have gone back.
    received: BTreeMap<Incarnation, (u64, ModelOffer)>,
    sent_to: BTreeSet<Incarnation>,
    /// The time at which the offer is sent to all again, because a message can be lost.
    repeat_at: Timestamp,
}

impl OfferExchange {
    /// Records an offer. Returns whether it is new.
    pub(super) fn record(&mut self, from: Incarnation, boot: u64, offer: ModelOffer) -> bool {
        let earlier = self.received.insert(from, (boot, offer));
        earlier.as_ref() != self.received.get(&from)
    }

    /// Makes all receivers due, because the offer of this member has changed.
    pub(super) fn resend_to_all(&mut self) {
        self.sent_to.clear();
    }

    /// Forgets the offers of boots that are not connected.
    pub(super) fn retain_boots(&mut self, boots: &BTreeMap<Incarnation, u64>) {
        self.received.retain(|member, (boot, _)| boots.get(member) == Some(boot));
    }

    pub(super) fn get(&self, member: Incarnation) -> Option<&ModelOffer> {
        self.received.get(&member).map(|(_, offer)| offer)
    }

    /// Returns the messages for those receivers that are due.
    pub(super) fn due_messages(
        &mut self,
        now: Timestamp,
        (boot, offer): (u64, &ModelOffer),
        receivers: impl Iterator<Item = Incarnation>,
    ) -> Vec<ToPeer> {
        if now >= self.repeat_at {
            (self.repeat_at, self.sent_to) = (now.plus_ms(LINKS_REPORT_MS), BTreeSet::new());
        }

        let message = || PeerMessage::ModelOffer {
            boot,
            offer: Box::new(offer.clone()),
            forecast: offer.prospect.clone().unwrap_or_default(),
        };
        let due = receivers.filter(|to| self.sent_to.insert(*to));
        due.map(|to| ToPeer { to, message: message() }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::base::ids::Digest;

    #[test]
    fn an_offer_is_repeated_and_ends_with_its_boot() {
        let offer =
            ModelOffer { schema_id: Digest([1; 32]), modules: "m".to_owned(), prospect: None };
        let (mut exchange, other) = (OfferExchange::default(), Incarnation(2));
        let sent = [0, 249, 250]
            .map(|ms| exchange.due_messages(Timestamp(ms), (1, &offer), [other].into_iter()).len());
        assert_eq!(sent, [1, 0, 1]);
        assert!(
            exchange.record(other, 4, offer.clone()) && !exchange.record(other, 4, offer.clone())
        );
        exchange.retain_boots(&[(other, 4)].into());
        assert_eq!(exchange.get(other), Some(&offer));
        exchange.retain_boots(&[(other, 5)].into());
        assert_eq!(exchange.get(other), None);
    }
}
