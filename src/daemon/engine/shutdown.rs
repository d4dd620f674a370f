//! Shutdown of the engine.

use super::{Engine, EngineError, Inbox};
use crate::daemon::migration::handover::EndedAgent;
use crate::limits::HAND_OVER_MS;
use crate::runtime::clock;
use quorate_cluster::agent::input::Input;
use quorate_cluster::limits::GIVE_UP_VOTE_MS;
use quorate_model::base::time::Now;
use std::sync::Arc;

impl Engine {
    /// Ends all threads that use the data directory, and releases it.
    pub(super) fn end(mut self) {
        // Stop reporting that this member is busy. The others must not wait for it, because it
        // processes nothing any more.
        self.peers.activity().set_waiting();
        self.peers.activity().end_background_write();
        self.wait_for_snapshot();
        if self.resumes && !self.long_writes.is_busy() {
            self.shorten_log();
        }
        if self.resumes && !self.restarts {
            self.keep_for_next_models();
        }
        self.flushes.stop();
        self.long_writes.stop();
        self.participants.stop();
        self.spare.stop();
        self.events.stop();
        if let Some(committed) = self.agent.unwritten_commit_index() {
            self.commit_index.write(committed);
        }
        self.commit_index.stop();
    }

    fn keep_for_next_models(&self) {
        let agent = &self.agent;
        self.handover.content().ended = Some(EndedAgent {
            schema: Arc::clone(&self.schema),
            kept: agent.kept_across_switch(clock::now()),
            applied: agent.has_valid_data().then(|| (agent.applied(), agent.snapshot().state)),
        });
    }

    /// Prepares the shutdown, and returns whether the engine may stop now. A leader transfers
    /// leadership first, unless that takes too long or no session is left that could notice it.
    /// A card of a pair also gives up its vote (PROTOCOL P1).
    pub(super) fn has_handed_over(&mut self, now: Now, inbox: &Inbox) -> Result<bool, EngineError> {
        if self.ends_by.is_none() {
            self.agent.take_in(now, Input::PrepareShutdown);
            self.agent.take_in(now, Input::Tick);
            self.carry_out()?;
        }

        let is_card = self.agent.is_card_of_pair();
        let wait_ms = if is_card { GIVE_UP_VOTE_MS } else { HAND_OVER_MS };
        let is_late = now.monotonic >= *self.ends_by.get_or_insert(now.monotonic.plus_ms(wait_ms));
        if is_card && is_late && !self.agent.may_shut_down() {
            tracing::warn!("could not give up the vote in time: the partner may fence this card");
        }

        // The connections to members can send requests too, so they are gone by then.
        let is_unused = inbox.requests.is_closed() && inbox.requests.is_empty();
        let may_end = self.agent.may_shut_down()
            && !self.agent.owes_hook_release()
            && !self.long_writes.is_busy();
        Ok(may_end || is_late || is_unused)
    }
}
