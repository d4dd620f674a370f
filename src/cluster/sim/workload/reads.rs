//! Simulated reads. Each takes the view of its node, and checks the lease before and after. Without
//! a lease, it requests a read index.

use super::clients::SimClient;
use crate::agent::event::{Answer, ReplyTo, SessionEvent};
use crate::limits::READ_WAIT_MS;
use crate::rules::Rule;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::{NodeInput, PublishedView};
use crate::sim::world::{MS, World, WorldEvent};
use quorate_model::base::ids::Revision;

/// The reads that ask for a read index even with a lease.
#[derive(Debug, Clone, Copy)]
pub(in crate::sim) enum LinearizableReads {
    Some,
    All,
}

impl LinearizableReads {
    fn covers(self, time_us: u64) -> bool {
        match self {
            Self::Some => time_us.is_multiple_of(4),
            Self::All => true,
        }
    }
}

impl World {
    /// Starts a read: it takes the view while the lease is valid, and checks the lease again before
    /// it answers.
    pub(in crate::sim) fn read(&mut self, c: usize) {
        let required = self.oracle.visible_revision.max(self.clients[c].last_seen);
        let takes = self.rng.below(2 * MS);
        self.after(takes, WorldEvent::Read { client: c, required });
    }

    /// Takes the view, or requests a read index.
    pub(in crate::sim) fn continue_read(
        &mut self,
        c: usize,
        required: Revision,
    ) -> Result<(), Violation> {
        let SimClient { node, process, session, .. } = self.clients[c];
        let Some(own) = self.nodes[node].process.as_ref().filter(|own| own.number == process)
        else {
            return Ok(());
        };
        let Some(session) = session else { return Ok(()) };
        let now = self.nodes[node].clock.now(self.time);
        let may_read = own.may_read(now) || !self.rules.hold(Rule::LeaseBeforeView);
        let is_linearizable =
            self.linearizable_reads.covers(self.time) && self.rules.hold(Rule::StoredIsSent);
        let Some(shown) = own.published.clone().filter(|_| may_read && !is_linearizable) else {
            let required = required.max(self.newest_published(node));
            self.next_reply += 1;
            let reply = ReplyTo(self.next_reply);
            self.index_reads.insert(reply, (c, session, required));
            let event = SessionEvent::Read { wait_ms: READ_WAIT_MS };
            self.feed_input(node, NodeInput::Request(reply, event));
            return Ok(());
        };
        // Without a leader, participants start with the data from before a confirmed commit.
        let is_plain = own.runner.is_none()
            && shown.view.provisional.is_none()
            && own.agent.inspect().state.confirmed.is_none();
        let differs =
            own.participants.iter().any(|it| it.is_configured() && !it.uses(&shown.view.running));
        ensure("S15", !(self.profile.has_views && is_plain && differs), || {
            format!("the participants of {node} do not use running")
        })?;
        let slow = self.rng.below(20) == 0;
        let takes = self.rng.below(if slow { 500 * MS } else { 3 * MS });
        self.for_process(node, takes, |_, _| WorldEvent::Show { client: c, shown, required });
        Ok(())
    }

    /// Returns the highest revision that a member shows, which a read with an index must show, too.
    fn newest_published(&self, reader: usize) -> Revision {
        let members =
            (0..self.nodes.len()).filter(|n| self.is_split_off(*n) == self.is_split_off(reader));
        let shown = members.filter_map(|n| self.nodes[n].process.as_ref()?.published.as_ref());
        let newest = shown.map(|shown| shown.revision).max();
        newest.filter(|_| self.rules.hold(Rule::StoredIsSent)).unwrap_or_default()
    }

    /// Handles an answer to a request for a read index. Returns false if `reply` belongs to another
    /// request. If the answer is ok, the view must contain every change that was acknowledged
    /// before the request.
    pub(in crate::sim) fn read_index_answered(
        &mut self,
        reply: ReplyTo,
        answer: &Answer,
    ) -> Result<bool, Violation> {
        let Some((c, session, required)) = self.index_reads.remove(&reply) else {
            return Ok(false);
        };
        let client = &self.clients[c];
        if client.session != Some(session) {
            return Ok(true);
        }
        let process = self.nodes[client.node].process.as_ref();
        if let (Answer::Ok, Some(shown)) =
            (answer, process.and_then(|process| process.published.clone()))
        {
            self.oracle.counts.proven += 1;
            self.check_read(c, &shown, required)?;
        } else {
            self.trace(format_args!("client {c} may not read"));
        }
        self.next(c)?;
        Ok(true)
    }

    /// Completes a read, if the lease is still valid.
    pub(in crate::sim) fn show_read(
        &mut self,
        c: usize,
        shown: PublishedView,
        required: Revision,
    ) -> Result<(), Violation> {
        let SimClient { node, process, session, .. } = self.clients[c];
        let Some(own) = self.nodes[node].process.as_ref().filter(|own| own.number == process)
        else {
            return Ok(());
        };
        if session.is_none() {
            return Ok(());
        }
        let now = self.nodes[node].clock.now(self.time);
        if own.may_read(now) {
            self.check_read(c, &shown, required)?;
        }
        self.next(c)
    }

    fn check_read(
        &mut self,
        c: usize,
        shown: &PublishedView,
        required: Revision,
    ) -> Result<(), Violation> {
        let (node, revision) = (self.clients[c].node, shown.revision);
        self.trace(format_args!("client {c} at {node} reads revision {revision}"));
        ensure("S8", revision >= required, || {
            format!(
                "client {c} at {node} reads revision {revision}, but {required} was acknowledged \
                 before"
            )
        })?;
        self.clients[c].last_seen = revision;
        self.oracle.check_read(&self.nodes[shown.node].name, revision, &shown.view)
    }
}
