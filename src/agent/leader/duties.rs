//! The duties of the leader, which nobody requests (PROTOCOL L8).

use crate::agent::Agent;
use crate::agent::asked::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::effects::ToPeer;
use crate::base::identity::Identity;
use crate::base::ids::{Incarnation, LogIndex};
use crate::base::limits::{LOG_TAIL_BYTES, START_WAIT_MS};
use crate::base::rules::Rule;
use crate::base::time::{Now, Timestamp};
use crate::replication::confirmed::{ConfirmedStep, RollbackCause};
use crate::replication::entry::{Author, Body, Task};
use crate::replication::message::Age;
use smol_str::SmolStr;

impl Agent {
    /// Carries out the duties that nobody requests (PROTOCOL N2, L8). It is called after each event,
    /// so it must be fast when there is nothing to do.
    pub(in crate::agent) fn duties(&mut self, now: Now) {
        if !self.takes_part() {
            return;
        }
        for committed in self.take_departure() {
            self.apply_committed(now, &committed);
        }
        self.end_leftovers(now);
        self.pass_on(now);
        self.write_commit_index(now);
        self.resync();
        self.open_netconf_when_due(now);
        self.pass_on(now);
        self.look_after_own_data(now);
        self.pass_on(now);
        if self.leading_term().is_none() {
            return;
        }
        if self.hand_over_if_overloaded(now) {
            self.look_around(now);
        }
        self.leader_duties(now);
        self.pass_on(now);
    }

    /// Carries out the duties that are due (PROTOCOL L8).
    pub(in crate::agent) fn leader_duties(&mut self, now: Now) {
        self.roll_back_when_due(now);
        self.take_confirmations(now);
        self.adopt_marks(now);
        for (incarnation, boot) in self.lost_members(now) {
            let body = Body::NodeDown { incarnation, boot, at: now.wall };
            match self.propose(body) {
                Ok(_) => tracing::warn!(
                    member = incarnation.0,
                    "no contact with a member, releasing the locks of its sessions and undoing \
                     their unconfirmed commits"
                ),
                // This has no effect if the loss was proposed before.
                Err(error) => tracing::debug!(%error, "did not propose the loss of a member"),
            }
        }
        self.look_after_votes(now);
    }

    /// Returns the time at which the pending confirmed commit times out, if this node is the
    /// leader.
    pub(in crate::agent) fn rollback_due(&self, now: Now) -> Option<Timestamp> {
        if self.node.transferring_to().is_some() {
            return None;
        }
        // If this node has just applied the commit, only others may know its age.
        let pending = self.head.state()?.confirmed.as_ref()?;
        let timeout_ms = u64::from(pending.timeout_s).saturating_mul(1000);
        let age_ms = self.age_of_confirmed(now, pending.generation);
        Some(now.monotonic.plus_ms(timeout_ms.saturating_sub(age_ms)))
    }

    /// Returns whether the age of the confirmed commit is lost: no member that has counted it is
    /// left, or this leader has no contact with any of them (PROTOCOL F29).
    fn nobody_knows_its_age(&self, now: Now) -> bool {
        let Some(pending) = self.head.state().and_then(|head| head.confirmed.as_ref()) else {
            return false;
        };
        let own = (self.parameters.incarnation, self.parameters.boot.counter);
        let is_heard = |(member, _): &(Incarnation, u64)| {
            self.peers.heard_at(*member).is_some_and(|at| at > self.head.since())
        };
        let silent = !pending.alive.iter().any(|alive| *alive == own || is_heard(alive));
        let waited = now.monotonic.ms_since(self.head.since()) >= START_WAIT_MS;
        pending.alive.is_empty() || silent && waited
    }

    /// Rolls the pending confirmed commit back if it has timed out. Returns false if its age is
    /// unknown, because no member that has counted it from the beginning has reported in this term.
    /// Until then, requests that may confirm it have to wait (PROTOCOL U1).
    pub(super) fn judge_confirmed(&mut self, now: Now) -> bool {
        if !self.rules.hold(Rule::AgeBeforeRequests) {
            return true;
        }
        self.roll_back_when_due(now);
        let own = (self.parameters.incarnation, self.parameters.boot.counter);
        self.head.state().and_then(|head| head.confirmed.as_ref()).is_none_or(|pending| {
            let knows = |alive: &(Incarnation, u64)| {
                *alive == own || self.peers.has_reported_age(alive.0, pending.generation)
            };
            pending.alive.iter().any(knows)
        })
    }

    /// Evaluates the commits that wait for the age of the confirmed commit, if it is known now.
    fn take_confirmations(&mut self, now: Now) {
        if self.leader.decisions.confirmations.is_empty() || !self.judge_confirmed(now) {
            return;
        }
        for asked in std::mem::take(&mut self.leader.decisions.confirmations) {
            self.submit(now, asked);
        }
    }

    pub(in crate::agent) fn roll_back_when_due(&mut self, now: Now) {
        let Some(pending) = self.head.state().and_then(|head| head.confirmed.as_ref()) else {
            return;
        };
        // The commit is an orphan if the boot of its session is over. In all other cases, the entry
        // that ends the session also rolls the commit back (PROTOCOL A5).
        let is_orphan = pending.ends_with(pending.owner)
            && self.head.state().is_some_and(|head| !head.is_alive(pending.owner));
        let cause = if self.nobody_knows_its_age(now) {
            RollbackCause::Restart
        } else if is_orphan {
            RollbackCause::SessionEnd
        } else if self.rollback_due(now).is_some_and(|due| now.monotonic >= due) {
            RollbackCause::Timeout
        } else {
            return;
        };
        let step = ConfirmedStep::Rollback { generation: pending.generation, cause };
        tracing::info!(
            ?cause,
            revision = pending.base_revision.0,
            "undoing an unconfirmed commit: running gets the content of this revision again"
        );
        let comment = match cause {
            RollbackCause::Timeout => "rollback: the confirmed commit timed out",
            RollbackCause::Restart => "rollback: the node restarted before the confirming commit",
            RollbackCause::SessionEnd => "rollback: the session of the confirmed commit ended",
        };
        let asked = LeaderRequest {
            head: self.request_head(Author::Agent(Task::Rollback), SmolStr::default(), now.wall),
            identity: Identity::default(),
            held: Vec::new(),
            age: Age::default(),
            test_only: false,
            view: None,
            conditions: Default::default(),
            empties_candidate: false,
            comment: Some(comment.to_owned()),
            content: RequestContent::of(RequestedChange::Rollback(step.clone())),
        };
        if let Some(undone) = self.undone() {
            // If the entry cannot be proposed now, the leader tries again later.
            self.decide(now, &asked, undone, Some(step));
        }
    }

    /// Removes the log before `index` from memory, because a durable snapshot contains it. Keeps
    /// entries that other members still need, as far as the limit for memory allows.
    pub(in crate::agent) fn compact_log(&mut self, index: LogIndex) {
        let conf = self.node.conf_state();
        let members = conf.voters.iter().chain(&conf.learners);
        let behind = members.filter_map(|member| self.node.matched(*member)).min();
        let tail = self.node.log_tail(LOG_TAIL_BYTES).0;
        // Remove at least the first entry. A new member has no Raft configuration, so it must start
        // with a snapshot and not with the beginning of the log.
        let through = behind.unwrap_or(index).0.max(tail).max(1);
        self.node.compact(LogIndex(through.min(index.0)));
    }

    /// Tells a member that it was removed, because it gets no more log entries.
    pub(in crate::agent) fn say_goodbye(&mut self, to: Incarnation) {
        let message = crate::replication::message::PeerMessage::Removed;
        self.effects.sends.push(ToPeer { to, message });
    }
}
