//! Handles members whose data differ from what the log states (PROTOCOL A7, F36). Such a member has
//! diverged. It answers no reads and applies nothing, but it continues to acknowledge log entries,
//! and it reports its state to all members.
//!
//! If a majority has the data that the log states, the leader tells the diverged member to request
//! a snapshot. If a majority has the same data, but not those that the log states, it continues
//! with its data, and the other members request a snapshot. If the leader is one of these, it
//! transfers leadership first. If there is no such majority, the diverged members wait for the
//! voters that have not reported.
//!
//! A member that was offline while the others used other YANG modules cannot read the entries from that
//! time. It behaves like a diverged member, but reports nothing. When an entry says that its own
//! modules are in force again, it requests a snapshot. It must not do so before: a member that has
//! requested a snapshot acknowledges nothing until it comes, and the others may need this member to
//! commit that entry.

use crate::agent::context::AgentContext;
use crate::agent::effects::{DivergedData, ToPeer};
use crate::agent::member::MemberRole;
use crate::agent::peers::divergence_reports::{DivergenceReport, ReceivedDivergence};
use crate::agent::role_event::RoleEvent;
use crate::limits::{DIVERGED_REPEAT_MS, DIVERGED_TTL_MS, RESYNC_PAUSE_MS};
use crate::logging;
use crate::raft::{CommittedEntry, EntryToApply};
use crate::replication::entry::{Body, Entry};
use crate::replication::message::PeerMessage;
use quorate_model::base::ids::{Digest, Incarnation, LogIndex};
use quorate_model::base::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The state of a member that has diverged.
pub(super) struct Divergence {
    report: DivergenceReport,
    /// The committed entries that are not applied yet, beginning with the one that differs.
    held_entries: VecDeque<EntryToApply>,
    /// The time of the next report to the other members.
    next_report_at: Timestamp,
    /// The schema id of this member, if the entry was made under YANG modules that it does not have.
    own_schema_id: Option<Digest>,
    /// True if a snapshot may replace the data of this member.
    may_resync: bool,
}

impl MemberRole {
    /// Handles an entry at `index` whose digest differs from this member's data. The other members
    /// get the report with the next tick.
    pub(super) fn diverge(
        &mut self,
        ctx: &mut AgentContext,
        index: LogIndex,
        expected: Digest,
        found: Digest,
    ) {
        logging::error!(
            %index,
            stated = %expected,
            %found,
            "diverged: the data differ from the log, so this member answers no reads until the \
             members have found out which data are right"
        );
        ctx.effects.diverged = Some(DivergedData {
            index,
            revision: ctx.state.revision,
            expected,
            found,
            running: ctx.state.view(ctx.parameters.incarnation).clone(),
        });
        self.hold_entries_from(ctx, DivergenceReport { index, found_digest: found }, None);
    }

    /// Handles an entry at `index` that was made under YANG modules that this member does not have.
    pub(super) fn on_unknown_models(
        &mut self,
        ctx: &mut AgentContext,
        index: LogIndex,
        reason: &str,
    ) {
        logging::warn!(
            %index,
            reason,
            "this member does not have the YANG modules of a log entry: it serves nobody until a \
             majority runs with the modules of this member, and then gets the data from the leader. \
             If no member has the modules of the entry, start all members with them"
        );
        let found = ctx.state.running.digest(ctx.state.models(&ctx.schema));
        self.hold_entries_from(
            ctx,
            DivergenceReport { index, found_digest: found },
            Some(ctx.schema.schema_id),
        );
    }

    /// Stops applying entries until a snapshot arrives, or the members agree on which data are right.
    fn hold_entries_from(
        &mut self,
        ctx: &mut AgentContext,
        report: DivergenceReport,
        own_schema_id: Option<Digest>,
    ) {
        self.abort_prepared(ctx);
        ctx.role_events.push(RoleEvent::Diverged(report.index));
        self.divergence = Some(Divergence {
            report,
            held_entries: VecDeque::new(),
            next_report_at: ctx.now.monotonic,
            own_schema_id,
            may_resync: false,
        });
        ctx.is_diverged = true;
        ctx.previews.clear();
        ctx.view_is_stale = true;
    }

    /// Records the report of another member that it has diverged.
    pub(in crate::agent) fn record_divergence_report(
        &self,
        ctx: &mut AgentContext,
        from: Incarnation,
        report: DivergenceReport,
    ) {
        // A member that repeats the report of the majority is in service again. Do not treat it as
        // diverged.
        let is_diverged = self.accepted_divergence.is_none_or(|(accepted, _)| accepted != report);
        let received = ReceivedDivergence { report, at: ctx.now.monotonic, is_diverged };
        let previous = ctx.peers.divergence_reports.insert(from, received);
        if previous.is_none_or(|known| known.report != report) {
            let DivergenceReport { index, found_digest: found } = report;
            logging::error!(
                member = %from,
                %index,
                %found,
                "another member has diverged: its data differ from the log"
            );
        }
    }

    /// Tells a diverged member how to recover, if this member knows that.
    pub(in crate::agent) fn answer_divergence_report(
        &mut self,
        ctx: &mut AgentContext,
        from: Incarnation,
        report: DivergenceReport,
    ) {
        if self.divergence.is_none()
            && let Some((accepted, reported_at)) = self.accepted_divergence
            && accepted == report
            && ctx.now.monotonic.ms_since(reported_at) >= DIVERGED_REPEAT_MS / 2
        {
            // The member does not know yet that others have found the same data. Members with other
            // data may not know it either, so repeat the report to all.
            self.accepted_divergence = Some((report, ctx.now.monotonic));
            broadcast_report(ctx, report);
        }
        let is_active_leader = ctx.leading_term().is_some() && self.divergence.is_none();
        if is_active_leader
            && report.index <= ctx.applied
            && self.is_log_confirmed(ctx, report.index)
        {
            let message = PeerMessage::Resync { index: report.index };
            ctx.effects.sends.push(ToPeer { to: from, message });
        }
    }

    /// Allows a snapshot to replace the data, because the leader has confirmed that the log is right.
    pub(in crate::agent) fn on_resync_allowed(
        &mut self,
        ctx: &mut AgentContext,
        from: Incarnation,
        index: LogIndex,
    ) {
        let may_repeat = |at: Timestamp| ctx.now.monotonic.ms_since(at) >= RESYNC_PAUSE_MS;
        if ctx.node.leader() == Some(from)
            && self.resynced_at.is_none_or(may_repeat)
            && let Some(own) = self.divergence.as_mut().filter(|own| own.report.index == index)
        {
            own.may_resync = true;
            self.request_resync(ctx);
        }
    }

    /// Requests a snapshot if it may replace the data. Call it again until the snapshot has come.
    pub(in crate::agent) fn request_resync(&self, ctx: &mut AgentContext) {
        if let Some(own) = &self.divergence
            && own.may_resync
            && ctx.node.request_snapshot()
        {
            logging::info!(index = %own.report.index, "resync: getting the data from the leader");
        }
    }

    /// Compares the data of this member with the reports of the others. If a majority has diverged
    /// in the same way, returns the entries that were held back. The caller applies them, and then
    /// calls `on_held_entries_applied`.
    pub(in crate::agent) fn compare_divergence_reports(
        &mut self,
        ctx: &mut AgentContext,
    ) -> Option<VecDeque<EntryToApply>> {
        if self.divergence.as_ref().is_some_and(|own| own.own_schema_id.is_some()) {
            self.report_divergence(ctx);
            return None;
        }

        let own = self.divergence.as_ref().map(|own| own.report);
        match (own, self.majority_report(ctx)) {
            (Some(own), Some(report)) if own == report => {
                return self.accept_majority_data(ctx, report);
            }
            // A majority has found other data than this member. This cannot happen for entries that
            // came in a snapshot, because their data are those of the others.
            (None, Some(report))
                if report.index <= ctx.applied
                    && report.index > self.last_snapshot_index
                    && self.accepted_divergence.is_none_or(|(accepted, _)| accepted != report) =>
            {
                let found = ctx.state.running.digest(ctx.state.models(&ctx.schema));
                self.diverge(ctx, report.index, report.found_digest, found);
            }
            (Some(_) | None, _) => self.report_divergence(ctx),
        }
        None
    }

    fn report_divergence(&mut self, ctx: &mut AgentContext) {
        let Some(own) = &mut self.divergence else { return };
        if ctx.now.monotonic < own.next_report_at {
            return;
        }
        own.next_report_at = ctx.now.monotonic.plus_ms(DIVERGED_REPEAT_MS);
        if own.own_schema_id.is_none() {
            let report = own.report;
            broadcast_report(ctx, report);
        }
        if let Some(to) = ctx.best_successor().filter(|_| ctx.node.is_leader()) {
            logging::warn!(%to, "transferring leadership, because this member cannot apply the log");
            // If this fails, the next report tries it again.
            ctx.node.transfer_leader(to).unwrap_or_default();
        }
    }

    /// Makes a diverged leader transfer leadership at once, because another member can lead now.
    pub(in crate::agent) fn expedite_handover(&mut self, ctx: &AgentContext) {
        if ctx.node.is_leader()
            && let Some(own) = &mut self.divergence
        {
            own.next_report_at = ctx.now.monotonic;
        }
    }

    /// Continues with the data of this member, because a majority has the same data, although the
    /// log states others.
    fn accept_majority_data(
        &mut self,
        ctx: &mut AgentContext,
        report: DivergenceReport,
    ) -> Option<VecDeque<EntryToApply>> {
        let held = self.divergence.take()?.held_entries;
        logging::error!(
            index = %report.index,
            digest = %report.found_digest,
            "digest mismatch, but a majority has the same data: continuing with the data of the \
             majority"
        );
        ctx.is_diverged = false;
        ctx.peers.divergence_reports.clear();
        // The other members need the report of this one to see the majority. It may not have been
        // sent yet.
        broadcast_report(ctx, report);
        self.accepted_divergence = Some((report, ctx.now.monotonic));
        self.majority_digest = Some(report.found_digest);
        Some(held)
    }

    /// Completes the return to service that `compare_divergence_reports` has begun.
    pub(in crate::agent) fn on_held_entries_applied(&mut self, ctx: &mut AgentContext) {
        self.majority_digest = None;
        ctx.view_is_stale = true;
        // With a snapshot, a restart does not apply this entry again.
        ctx.effects.snapshot_wanted = true;
    }

    /// Returns the report in which more than half of the voters agree.
    fn majority_report(&self, ctx: &AgentContext) -> Option<DivergenceReport> {
        if ctx.peers.divergence_reports.is_empty() {
            return None;
        }
        let mut groups: BTreeMap<DivergenceReport, BTreeSet<Incarnation>> = BTreeMap::new();
        for (member, report) in self.all_reports(ctx) {
            groups.entry(report).or_default().insert(member);
        }
        groups.into_iter().find(|(_, group)| is_majority(ctx, group)).map(|(report, _)| report)
    }

    fn all_reports(
        &self,
        ctx: &AgentContext,
    ) -> impl Iterator<Item = (Incarnation, DivergenceReport)> {
        let own = self.divergence.as_ref().filter(|own| own.own_schema_id.is_none());
        let own = own.map(|own| (ctx.parameters.incarnation, own.report));
        let counts = move |received: &ReceivedDivergence| {
            ctx.now.monotonic.ms_since(received.at) < DIVERGED_TTL_MS
        };
        let others =
            ctx.peers.divergence_reports.iter().filter(move |(_, received)| counts(received));
        others.map(|(member, received)| (*member, received.report)).chain(own)
    }

    /// Returns whether the log is right at `index`: more than half of the voters have the data that
    /// it states, or all voters have reported, and no larger group agrees on other data.
    fn is_log_confirmed(&self, ctx: &AgentContext, index: LogIndex) -> bool {
        let received: BTreeMap<Incarnation, DivergenceReport> = self.all_reports(ctx).collect();
        let reports: BTreeMap<Incarnation, DivergenceReport> = received
            .iter()
            .map(|(it, report)| (*it, *report))
            .filter(|(_, it)| it.index == index)
            .collect();
        let voters = ctx.node.conf_state().voters;
        let agrees = |member: &Incarnation| {
            *member == ctx.parameters.incarnation
                || !received.contains_key(member)
                    && !ctx.peers.has_diverged(*member)
                    && ctx.peers.visible_index(ctx, *member) >= index
        };
        let agree: BTreeSet<Incarnation> = voters.iter().copied().filter(agrees).collect();
        let silent = voters.iter().any(|it| !agree.contains(it) && !reports.contains_key(it));
        let group_size =
            |report: &DivergenceReport| reports.values().filter(|other| *other == report).count();
        let greatest = reports.values().map(group_size).max().unwrap_or(0);
        is_majority(ctx, &agree) || !silent && agree.len() >= greatest
    }

    /// Ends the divergence after a snapshot has replaced the data, if there was one.
    pub(super) fn end_divergence(&mut self, ctx: &mut AgentContext) {
        let Some(Divergence { report, .. }) = self.divergence.take() else { return };
        logging::warn!(index = %report.index, "resync complete, serving reads again");
        ctx.is_diverged = false;
        ctx.peers.divergence_reports.clear();
        self.resynced_at = Some(ctx.now.monotonic);
    }

    /// Holds the entry back if this member has diverged. Returns whether it was held back.
    pub(in crate::agent) fn hold_if_diverged(&mut self, committed: &EntryToApply) -> bool {
        match &mut self.divergence {
            Some(divergence) => {
                if let (Some(own), CommittedEntry::Data(bytes)) =
                    (divergence.own_schema_id, &committed.entry)
                    && let Ok(Entry { body: Body::Schema { schema_id, .. }, .. }) =
                        Entry::decode(bytes)
                {
                    divergence.may_resync = schema_id == own;
                }
                divergence.held_entries.push_back(committed.clone());
                true
            }
            None => false,
        }
    }
}

fn broadcast_report(
    ctx: &mut AgentContext,
    DivergenceReport { index, found_digest: found }: DivergenceReport,
) {
    for to in ctx.peers.connected().clone() {
        let message = PeerMessage::Diverged { index, found };
        ctx.effects.sends.push(ToPeer { to, message });
    }
}

fn is_majority(ctx: &AgentContext, group: &BTreeSet<Incarnation>) -> bool {
    ctx.node.conf_state().is_majority(|voter| group.contains(&voter))
}
