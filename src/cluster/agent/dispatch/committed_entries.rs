//! The order in which the roles handle a committed entry or a snapshot (PROTOCOL N1 to N3).

use crate::agent::Agent;
use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::evaluation::results::DecodedEntry;
use crate::agent::member::applied::AppliedEntry;
use crate::agent::peers::Peers;
use crate::agent::peers::divergence_reports::DivergenceReport;
use crate::agent::session::node_candidate::ConfirmedCommitEnd;
use crate::logging;
use crate::raft::{CommittedEntry, EntryToApply, MembershipChange, SnapshotMeta};
use crate::replication::apply::{Effect, Position};
use crate::replication::confirmed_commit::ConfirmedStep;
use crate::replication::entry::{Body, Entry, MemberChange};
use crate::rules::Rule;
use quorate_model::base::ids::{Incarnation, Revision};

impl Agent {
    /// Applies committed and durable entries.
    pub(in crate::agent) fn apply_entries(&mut self, committed: &[EntryToApply]) {
        let revision = self.ctx.state.revision;
        for entry in committed {
            self.apply_committed(entry);
        }

        // Followers keep the validation index current, so that a new leader can validate at once.
        // The index of a leader belongs to its head, which is newer than this revision.
        let is_follower = self.ctx.phase == Phase::Ready && self.ctx.head.state().is_none();
        if is_follower && self.ctx.state.revision != revision {
            self.ctx.update_validation_index();
        }
    }

    /// Applies a committed and durable entry, unless an earlier entry could not be applied.
    pub(in crate::agent) fn apply_committed(&mut self, committed: &EntryToApply) {
        if !self.ctx.is_operating()
            || self.member.hold_if_diverged(committed)
            || self.member.hold_if_removed(&self.ctx, committed)
        {
            return;
        }

        let position = Position { index: committed.index, term: committed.term };
        match &committed.entry {
            CommittedEntry::Data(bytes) => {
                let decoded = self.member.take_decoded_entry(bytes);
                self.apply_entry(position, bytes, decoded);
            }
            CommittedEntry::Membership(change) => {
                apply_role_changes(&mut self.ctx, change);
                self.apply_entry(position, change.context(), None);
                self.ctx.peers.on_members_changed(&mut self.ctx.core, &mut self.ctx.pair);
            }
            // The rank of the served models rises (PROTOCOL K4).
            CommittedEntry::Empty => self.ctx.view_is_stale = true,
        }

        if !self.ctx.is_operating() || self.member.hold_if_diverged(committed) {
            return;
        }

        self.ctx.applied = committed.index;
        self.ctx.applied_term = committed.term;
        self.ctx.node.advance_applied(committed.index);
        if committed.entry == CommittedEntry::Empty
            && committed.term == self.ctx.node.term()
            && self.ctx.node.is_leader()
        {
            self.poll_leader_change();
            let is_witness = self.ctx.is_witness(self.ctx.parameters.incarnation);
            if !is_witness || !self.ctx.rules.hold(Rule::WitnessDecidesNothing) {
                self.become_leader();
            }
        }

        self.member.abort_prepared_before(&mut self.ctx, committed.term);
        self.session.finish_unchanged(&mut self.ctx);
        self.route_events();

        self.session.finish_reads(&mut self.ctx);
        self.leader.release_conclusions(&mut self.ctx);
        self.route_events();
    }

    /// Replaces the state with a snapshot. If the snapshot shows that requests of this node are
    /// committed, answers them.
    pub(in crate::agent) fn install_snapshot(&mut self, meta: &SnapshotMeta) {
        // The entries that the snapshot replaces may have made this card a learner for a while.
        self.ctx.pair.disarm();

        let was_diverged = self.ctx.is_diverged;
        let Some(previous) = self.member.replace_state(&mut self.ctx, meta) else {
            return self.ctx.halt("installed a snapshot that was not received".to_owned());
        };
        start_confirm_timer(&mut self.ctx);
        self.session.finish_committed_in_snapshot(&mut self.ctx, previous);
        self.route_events();

        let has_other_data = was_diverged || previous != self.ctx.state.revision;
        self.member.resync_participants(&mut self.ctx, has_other_data);
        self.route_events();

        self.sync_own_member_record();
        self.member.retry_early_requests(&mut self.ctx);
        self.session.finish_unchanged(&mut self.ctx);
        self.route_events();

        self.session.finish_reads(&mut self.ctx);
        self.ctx.view_is_stale = true;
    }

    /// Does for this node what the entries that the snapshot replaces would have done: closes ended
    /// sessions, takes session-ids, and continues the start.
    fn sync_own_member_record(&mut self) {
        let own_id = self.ctx.parameters.incarnation;
        let record = self.ctx.state.member(own_id).cloned();
        let Some(record) = record.filter(|record| record.boot == self.ctx.parameters.boot) else {
            return;
        };
        self.session.close_ended_sessions(&mut self.ctx);
        self.route_events();

        self.session.on_session_ids_granted(&mut self.ctx);
        if record.is_up {
            self.on_node_up();
            self.try_become_ready();
        } else {
            self.request_node_up();
        }
    }

    /// Applies an entry. `decoded` is the decoded entry, if it was decoded when it arrived.
    fn apply_entry(&mut self, position: Position, bytes: &[u8], decoded: Option<DecodedEntry>) {
        let applied = self.member.apply_to_state(&mut self.ctx, position, bytes, decoded);
        self.route_events();

        match applied {
            Some(AppliedEntry { entry, effect: Some(effect) }) => {
                self.on_entry_applied(position, &entry, effect)
            }
            Some(AppliedEntry { entry, effect: None }) => {
                logging::debug!(index = position.index.0, "log entry had no effect");
                if let Some(request) = entry.body.request() {
                    // Forget the request, so that the leader can decide another copy of it.
                    self.leader.forget_request(request.txid);
                }
            }
            None => {}
        }
    }

    /// Lets each role handle an entry that has changed the state.
    fn on_entry_applied(&mut self, position: Position, entry: &Entry, effect: Effect) {
        let txid = entry.body.request().map(|request| request.txid);
        let committed_candidate = txid.is_some_and(|txid| self.session.commits_candidate(txid));
        let changed_data = effect.revision.is_some();
        if effect.has_new_models {
            // The entries before this one belong to the earlier YANG modules. After a new snapshot,
            // this node needs neither those entries nor those modules.
            self.ctx.effects.snapshot_wanted = true;
            self.session.sync_candidate(&self.ctx, true);
        } else if self.ctx.state.revision == Revision(0) {
            // The first access rules make no revision.
            self.session.sync_candidate(&self.ctx, false);
        }

        if let Some((revision, before)) = effect.revision {
            if skips_validation(&entry.body) {
                self.leader.restart_slots_before(&mut self.ctx, revision);
                self.route_events();
            }
            self.session.audit_commit(&mut self.ctx, position.index, &before, &entry.body);
            self.session.sync_candidate(&self.ctx, committed_candidate);
            let end = if entry.body.confirms() {
                ConfirmedCommitEnd::Confirmed
            } else {
                ConfirmedCommitEnd::RolledBack
            };
            self.session.undo_ended_commit_in_candidate(&self.ctx, end);
            self.session.track_rollback(&self.ctx, &entry.body);
            self.member.deliver_revision(&mut self.ctx, &before, &entry.body);
            logging::debug!(revision = revision.0, index = position.index.0, "revision committed");
        }

        if let Some(why) = self.ctx.state.level.too_new_for(self.ctx.parameters.newest_level) {
            return self.ctx.halt(why);
        }

        self.ctx.view_is_stale = true;
        start_confirm_timer(&mut self.ctx);
        if let Some(txid) = txid {
            if let Body::Init { .. } = entry.body {
                self.on_cluster_founded(txid);
            }
            self.leader.forget_request(txid);
            if changed_data {
                self.leader.await_ack_early(&mut self.ctx, txid, position.index);
            }
            self.session.on_request_committed(&mut self.ctx, txid, position.index, changed_data);
            self.route_events();
        }

        self.handle_session_entry(&entry.body);
        self.handle_membership_entry(&entry.body);
        self.route_events();

        if let Body::Validators { .. }
        | Body::Level { .. }
        | Body::NodeUp { .. }
        | Body::Membership { .. } = entry.body
        {
            self.on_validators_changed();
        }

        self.member.retry_early_requests(&mut self.ctx);
        self.leader.process_queue(&mut self.ctx);
        self.route_events();
        self.advance_start(&entry.body);
    }

    /// Handles ended sessions of this node, and starts and losses of members.
    fn handle_session_entry(&mut self, body: &Body) {
        let own_id = self.ctx.parameters.incarnation;
        match body {
            Body::SessionEnd { session, request } if session.incarnation == own_id => {
                if session.boot == self.ctx.parameters.boot.counter {
                    self.session.on_session_ended_by_log(
                        &mut self.ctx,
                        *session,
                        request.session().map(|by| by.id),
                    );
                    self.route_events();
                }
            }
            Body::NodeDown { incarnation, boot, .. }
                if *incarnation == own_id && *boot == self.ctx.parameters.boot.counter =>
            {
                self.session.close_ended_sessions(&mut self.ctx);
                self.route_events();
                logging::warn!(
                    "the cluster had lost contact with this node, so it has released the locks of \
                     this node's sessions, and undone their unconfirmed commits"
                );
                self.request_node_up();
            }
            Body::NodeUp { incarnation, .. } => {
                self.ctx.peers.record_boot(&self.ctx.core, *incarnation)
            }
            Body::NodeDown { incarnation, .. } | Body::SessionIds { incarnation, .. } => {
                logging::debug!(member = incarnation.0, "member is down or has new session-ids");
            }
            Body::Schema { .. }
            | Body::Decision(_)
            | Body::Lock { .. }
            | Body::Unlock { .. }
            | Body::SessionEnd { .. }
            | Body::Init { .. }
            | Body::Token { .. }
            | Body::LearnerToken { .. }
            | Body::Candidate { .. }
            | Body::CandidateUpdate { .. }
            | Body::HostKeys { .. }
            | Body::Logins { .. }
            | Body::Validators { .. }
            | Body::Site { .. }
            | Body::PartialLock { .. }
            | Body::Policy { .. }
            | Body::Level { .. }
            | Body::Layout { .. }
            | Body::Toggle { .. }
            | Body::Membership { .. } => {}
        }
    }

    fn handle_membership_entry(&mut self, body: &Body) {
        if let Body::Membership { change, .. } = body {
            self.ctx.pair.arm_if_named(&self.ctx.core, change);
        }

        if let Body::Membership { change: MemberChange::Joined { .. }, .. } = body
            && self.ctx.node.is_leader()
        {
            self.ctx.effects.snapshot_wanted = true;
        }

        let Body::Membership { change: MemberChange::Removed { incarnation }, .. } = body else {
            if let Body::NodeUp { .. } | Body::Level { .. } = body {
                self.ctx.peers.on_members_changed(&mut self.ctx.core, &mut self.ctx.pair);
            }
            return;
        };
        if *incarnation == self.ctx.parameters.incarnation {
            return self.session.on_removed(&mut self.ctx);
        }

        self.member.mark_commit_index_urgent();
        if self.ctx.node.is_leader() {
            Peers::send_removed(&mut self.ctx.core, *incarnation);
        }
        self.ctx.peers.forget_peer(self.ctx.now, *incarnation);
    }

    /// Handles the report of another member that it has diverged. If this node is the leader and
    /// the log is right, tells that member to request a snapshot.
    pub(in crate::agent) fn on_divergence_report(
        &mut self,
        from: Incarnation,
        report: DivergenceReport,
    ) {
        if self.ctx.state.member(from).is_none() {
            return;
        }

        self.member.record_divergence_report(&mut self.ctx, from, report);
        self.poll_divergence();
        self.member.answer_divergence_report(&mut self.ctx, from, report);
    }

    /// Checks whether a majority has found the same data, and reports a divergence of this member.
    /// Call it when a report arrives or time has passed.
    pub(in crate::agent) fn poll_divergence(&mut self) {
        if !self.ctx.is_operating() {
            return;
        }

        if let Some(held) = self.member.compare_divergence_reports(&mut self.ctx) {
            for committed in held {
                self.apply_committed(&committed);
            }
            self.member.on_held_entries_applied(&mut self.ctx);
        }
        self.route_events();
    }
}

/// Applies a committed change of the Raft configuration. The records of the members change in
/// the same step (PROTOCOL A6).
fn apply_role_changes(ctx: &mut AgentContext, change: &MembershipChange) {
    match ctx.node.apply_membership(change) {
        Ok(conf) => {
            let (voters, learners) = (conf.voters.len(), conf.learners.len());
            logging::info!(voters, learners, joint = conf.is_joint(), "membership changed");
        }
        Err(error) => logging::error!(%error, "could not apply a change of members"),
    }
}

/// Starts the timer of a new confirmed commit. Each member counts from the time at which it has
/// applied the commit.
fn start_confirm_timer(ctx: &mut AgentContext) {
    let generation = ctx.state.confirmed.as_ref().map(|pending| pending.generation);
    if ctx.confirm_timer.map(|(watched, _)| watched) != generation {
        ctx.confirm_timer = generation.map(|generation| (generation, ctx.now.monotonic));
    }
}

/// Returns whether an entry that creates a revision does so without asking the validators.
fn skips_validation(body: &Body) -> bool {
    let Body::Decision(decision) = body else { return true };
    matches!(
        decision.confirmed,
        Some(ConfirmedStep::Cancel { .. } | ConfirmedStep::Rollback { .. })
    )
}
