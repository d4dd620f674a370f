//! The fallback of a member that an unconfirmed commit has cut off (PROTOCOL U2 to U4).
//!
//! Only a majority can roll the commit back, and the commit may have destroyed the majority. So each
//! member gives its participants the earlier configuration by itself. It writes nothing: the next
//! revision ends the fallback, and after a restart, `opening.rs` leaves the commit out again.

use crate::agent::Agent;
use crate::api::hook::Proposed;
use crate::base::ids::Revision;
use crate::base::limits::FALL_BACK_GRACE_MS;
use crate::base::rules::Rule;
use crate::base::time::Now;
use crate::replication::confirmed::ConfirmedCommit;
use crate::yang::tree::Tree;

impl Agent {
    /// Falls back if there is no leader, and the pending confirmed commit has timed out.
    pub(in crate::agent) fn fall_back_when_due(&mut self, now: Now) {
        let Some(((_, since), pending)) = self.confirmed_since.zip(self.state.confirmed.as_ref())
        else {
            return;
        };
        let timeout_ms = u64::from(pending.timeout_s).saturating_mul(1000);
        let is_due = now.monotonic.ms_since(since) >= timeout_ms.saturating_add(FALL_BACK_GRACE_MS)
            || !self.rules.hold(Rule::NotBefore);
        let (generation, revision) = (pending.generation, pending.base_revision.0);
        let base = pending.base.view(self.own_name());
        let Some(delivered) = &mut self.member.participants.delivered else { return };
        match (self.leaderless_since, delivered.without) {
            (Some(_), None) if is_due && self.rules.hold(Rule::FallsBack) => {
                tracing::warn!(
                    revision,
                    "falling back: there is no leader, and the last commit was not confirmed in time"
                );
                delivered.without = Some(generation);
                self.use_provisionally(base);
            }
            // The planted bug: contact with a leader ends the fallback.
            (None, Some(_)) if !self.rules.hold(Rule::ComesBack) => {
                delivered.without = None;
                self.use_provisionally(self.own_view());
            }
            _ => {}
        }
    }

    fn use_provisionally(&mut self, view: Tree) {
        let (before, after) = (view.clone(), self.with_provisional(view));
        let (user, origin) = Default::default();
        self.tell_outside_log(Proposed {
            before,
            after,
            user,
            session: None,
            origin,
            is_provisional: true,
        });
        self.view_is_stale = true;
    }

    /// Returns the pending confirmed commit, if the participants do not use it.
    fn left_out(&self) -> Option<&ConfirmedCommit> {
        let without = self.member.participants.delivered.as_ref()?.without?;
        self.state.confirmed.as_ref().filter(|pending| pending.generation == without)
    }

    /// Returns the revision that the participants use instead of an unconfirmed commit.
    pub(in crate::agent) fn before_unconfirmed(&self) -> Option<Revision> {
        self.left_out().map(|pending| pending.base_revision)
    }

    /// Returns the view that the participants use, apart from a provisional change.
    pub(in crate::agent) fn view_in_use(&self) -> Tree {
        self.left_out()
            .map_or_else(|| self.own_view(), |pending| pending.base.view(self.own_name()))
    }
}
