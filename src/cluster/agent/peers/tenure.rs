//! Decides whether this member is active, that is, may run its active-only applications (PROTOCOL AO1).

use super::virtual_ip::{address_permit_ms, is_permit_denied};
use crate::agent::core::Core;
use crate::agent::pair::PairController;
use crate::agent::peers::Peers;
use crate::limits::ATTEND_REPORT_MS;
use quorate_model::base::ids::Term;
use quorate_model::base::time::Timestamp;

/// The end of a permit that no other member can contest.
const FOREVER: Timestamp = Timestamp(u64::MAX);

/// A period in which this member, and no other, is active.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::agent) struct Tenure {
    pub(in crate::agent) number: u64,
    pub(in crate::agent) since: Timestamp,
    pub(in crate::agent) term: Term,
    /// The end of the last permit. After it, the hooks pause.
    pub(in crate::agent) until: Timestamp,
}

/// The current tenure of this member, if it has one.
#[derive(Debug, Default)]
pub(in crate::agent) struct Tenures {
    pub(in crate::agent) current: Option<Tenure>,
    count: u64,
    /// A request for a permit can send queries to the voters, so requests are spaced out.
    next_request_at: Timestamp,
}

impl Peers {
    /// Begins, extends or ends the tenure, and returns it.
    pub(in crate::agent) fn renew_tenure(
        &mut self,
        core: &mut Core,
        pair: &PairController,
    ) -> Option<Tenure> {
        let (now, term) = (core.now.monotonic, core.node.term());
        let earlier = self.tenures.current;

        self.tenures.current = match (self.permit_end(core, pair), earlier) {
            // The active card of a pair keeps its permit while its fence raises the term (VA7).
            (Some(until), Some(tenure)) if tenure.term == term || now < tenure.until => {
                Some(Tenure { term, until, ..tenure })
            }
            (Some(until), _) => {
                self.tenures.count = self.tenures.count.saturating_add(1);
                Some(Tenure { number: self.tenures.count, since: now, term, until })
            }
            (None, _) => earlier.filter(|tenure| {
                core.leading_term() == Some(tenure.term) && !is_permit_denied(core, self, pair)
            }),
        };

        let number = |tenure: Option<Tenure>| tenure.map(|it| it.number);
        core.view_is_stale |= number(earlier) != number(self.tenures.current);
        self.tenures.current
    }

    fn permit_end(&mut self, core: &mut Core, pair: &PairController) -> Option<Timestamp> {
        let now = core.now.monotonic;
        if self.is_standalone && !core.parameters.has_peer_listener {
            return Some(FOREVER);
        }

        let awaits_seeds =
            core.parameters.seeds.awaits_other_seeds(&core.state, &core.node.conf_state());
        if awaits_seeds || self.tenures.current.is_none() && now < self.tenures.next_request_at {
            return None;
        }
        self.tenures.next_request_at = now.plus_ms(ATTEND_REPORT_MS);

        match address_permit_ms(core, self, pair) {
            0 => None,
            _ if self.is_standalone => Some(FOREVER),
            permit_ms => Some(now.plus_ms(permit_ms)),
        }
    }
}
