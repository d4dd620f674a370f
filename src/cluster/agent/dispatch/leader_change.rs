//! The order in which the roles handle a change of the leader (PROTOCOL L1).

use crate::agent::Agent;
use crate::agent::context::AgentContext;
use crate::agent::leader::level_raise::raise_stored_level;
use crate::agent::leader::members::pair::propose_partner_down;
use crate::agent::leader::proposals::propose_or_halt;
use crate::agent::leader::timeouts::roll_back_if_due;
use crate::logging;
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;

impl Agent {
    /// Handles a change of the term or of the leader, if there was one since the last call. Sends
    /// all open requests of this node to a new leader.
    pub(in crate::agent) fn poll_leader_change(&mut self) {
        let current = (self.ctx.node.term(), self.ctx.node.leader());
        if current == self.last_seen_leader {
            return;
        }

        let previous = std::mem::replace(&mut self.last_seen_leader, current);
        let own_id = Some(self.ctx.parameters.incarnation);
        if previous.1 == own_id {
            self.stop_leading();
            self.ctx.peers.vacate_address(&mut self.ctx.core);
        }

        if current.1 == own_id {
            self.ctx.core.head.set_elected_at(self.ctx.core.now.monotonic);
            self.leader.on_elected();
        }

        if let Some(leader) = current.1
            && self.ctx.info.last_leader != Some((current.0, leader))
        {
            // The first leader that a node hears of may have been elected long ago.
            let is_new = self.ctx.info.last_leader.is_some() || current.1 == own_id;
            self.ctx.info.previous_leader = self.ctx.info.last_leader.replace((current.0, leader));
            if !self.ctx.peers.is_standalone {
                let name = self.ctx.state.member(leader).map(|member| &*member.name);
                logging::info!(leader = name, term = current.0.0, "a leader was elected");
            }
            self.ctx.info.last_leadership_change = is_new.then_some(self.ctx.now.wall);
            self.ctx.info.leadership_changes = self.ctx.info.leadership_changes.saturating_add(1);
        }

        self.ctx.leaderless_since = match (current.1, self.ctx.leaderless_since) {
            (Some(_), _) => None,
            (None, Some(since)) => Some(since),
            (None, None) => Some(self.ctx.now.monotonic),
        };
        self.ctx.view_is_stale = true;
        self.session.reset_read_index_requests();
        self.member.forget_long_entries();
        self.ctx.peers.reset_for_new_leader(&self.ctx.core);
        if current.1.is_some() && current.1 != own_id {
            self.session.forward_all(&mut self.ctx);
            self.route_events();
        }

        if current.1 == own_id && !self.ctx.rules.hold(Rule::NoOpFirst) {
            self.become_leader();
        }
    }

    /// Begins to decide requests, because this node leads and has applied everything before its
    /// term (PROTOCOL L1).
    pub(in crate::agent) fn become_leader(&mut self) {
        self.ctx.core.head.begin(self.ctx.core.state.clone());
        self.ctx.peers.init_followers(&self.ctx.core);
        if self.ctx.state.schema_id != self.ctx.schema.schema_id {
            let Some(body) = self.member.entry_for_own_models(&mut self.ctx) else { return };
            propose_or_halt(&mut self.ctx, body, self.member.converted_tree());
        }

        self.ctx.update_validation_index();
        raise_stored_level(&mut self.ctx);
        propose_partner_down(&mut self.ctx);
        // A learner without data needs a snapshot. The leader that added the learner may have
        // failed before it could send one.
        if self
            .ctx
            .node
            .conf_state()
            .learners
            .iter()
            .any(|learner| !self.ctx.state.role_of(*learner).stays_learner)
        {
            self.ctx.effects.snapshot_wanted = true;
        }

        if self.ctx.rules.hold(Rule::AgeBeforeRequests) {
            roll_back_if_due(&mut self.ctx);
        }

        self.session.forward_all(&mut self.ctx);
        self.route_events();

        self.leader.process_early_requests(&mut self.ctx);
        self.route_events();
        self.run_housekeeping();
    }

    /// Discards everything that this node keeps as the leader of this term (PROTOCOL L1).
    pub(in crate::agent) fn stop_leading(&mut self) {
        if !self.ctx.rules.hold(Rule::HeadEnds) {
            return;
        }

        self.ctx.discard_head();
        self.leader.end_term(&mut self.ctx);
        self.ctx.own_verdicts.clear();
        self.ctx.switchover.stop_leading();
        self.member.forget_transfers();
    }

    /// Returns whether the process can end without a transfer of leadership: this node does not
    /// lead, or no other voter can take over.
    pub fn may_shut_down(&self) -> bool {
        self.member.may_stop(&self.ctx)
            && !self.ctx.pair.must_demote_before_stop(&self.ctx.core, &self.ctx.peers)
    }

    /// Returns whether the next leader waits to be told that a hook has returned here (PROTOCOL AO3).
    pub fn owes_hook_release(&self) -> bool {
        !self.ctx.peers.connected().is_empty() && self.member.is_deactivating()
    }

    /// Returns whether this node is a card of a pair, which becomes a learner before it stops (PROTOCOL P1).
    pub fn is_card_of_pair(&self) -> bool {
        self.ctx.pair.partner_in_pair(&self.ctx.core).is_some()
    }
}

impl AgentContext {
    /// Elects this node if it is the only member, or the only voter of a pair. An entry that was just
    /// applied may have made it so.
    pub(in crate::agent) fn campaign_if_sole_voter(&mut self) {
        let is_sole_voter = self.peers.is_standalone
            || self.pair.partner_in_pair(self).is_some() && self.node.is_only_voter();
        let may_lead = self.is_operating() && !self.pair.awaits_partner();
        if is_sole_voter && self.node.leader().is_none() && may_lead {
            self.node.campaign();
        }
    }

    /// Discards the leader's speculative state. Entries that were proposed may still be committed.
    pub(in crate::agent) fn discard_head(&mut self) {
        self.head.end();
        self.indexes.others.clear();
    }

    /// Returns the best voter to lead after this node. Diverged members and witnesses are left
    /// out, because they would not decide anything.
    pub(in crate::agent) fn best_successor(&self) -> Option<Incarnation> {
        self.peers
            .best_voter(self, |voter| !self.peers.has_diverged(voter) && !self.is_witness(voter))
    }
}
