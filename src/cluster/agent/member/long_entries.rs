//! Decodes long log entries from other members. It can take seconds to decode one and to compute
//! running after it, so this happens in the background, before the entry enters the log. Meanwhile,
//! this member still votes and answers the others.
//!
//! Raft frames that follow on the same connection wait for it. For Raft, the frames are just late.

use crate::agent::context::AgentContext;
use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::evaluation::results::{DecodedEntry, ReceivedEntries};
use crate::agent::evaluation::{EvaluationKind, Outcome};
use crate::agent::member::MemberRole;
use crate::limits::{LONG_ENTRIES_READ_MAX, RAFT_WAITING_BYTES_MAX};
use crate::logging;
use crate::raft::EntryPayload;
use crate::replication::message::Lane;
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::yang::tree::Tree;
use std::collections::{BTreeMap, VecDeque};

/// The long entries that have arrived and are not applied yet.
#[derive(Debug, Default)]
pub(super) struct LongEntries {
    /// The waiting frames of each member. The long entries of its first frame are being decoded.
    queued_frames: BTreeMap<Incarnation, VecDeque<RaftFrame>>,
    /// The most recently decoded entries, oldest first.
    ///
    /// Invariant: at most `LONG_ENTRIES_READ_MAX`, and only one if they exceed the share of the
    /// budget. Others are decoded again when they are applied.
    decoded: VecDeque<(EntryPayload, DecodedEntry)>,
}

/// A Raft frame, with the bytes of its long entries.
#[derive(Debug)]
pub(in crate::agent) struct RaftFrame {
    pub(in crate::agent) bytes: Vec<u8>,
    pub(in crate::agent) long_entries: Vec<EntryPayload>,
}

impl RaftFrame {
    fn len(&self) -> usize {
        let large = self.long_entries.iter().map(|payload| payload.len());
        large.fold(self.bytes.len(), usize::saturating_add)
    }

    /// Replaces duplicates of long entries that are already queued by shared references. The frame
    /// itself stays, because Raft may accept it where it rejects the earlier one.
    fn share_entries_of(&mut self, waiting: &VecDeque<Self>) {
        for payload in &mut self.long_entries {
            let mut known = waiting.iter().flat_map(|frame| &frame.long_entries);
            if let Some(same) = known.find(|known| *known == payload) {
                *payload = same.clone();
            }
        }
    }
}

impl LongEntries {
    fn keep(&mut self, payload: EntryPayload, entry: DecodedEntry, bytes_max: usize) {
        self.decoded.push_back((payload, entry));
        while self.decoded.len() > LONG_ENTRIES_READ_MAX
            || self.decoded.len() > 1 && self.decoded_bytes() > bytes_max
        {
            self.decoded.pop_front();
        }
    }

    fn decoded_bytes(&self) -> usize {
        self.decoded.iter().map(|(payload, _)| payload.len()).sum()
    }

    /// Removes and returns an entry, if it was decoded before.
    pub(super) fn take(&mut self, payload: &EntryPayload) -> Option<DecodedEntry> {
        let index = self.decoded.iter().position(|(read, _)| read.ptr_eq(payload))?;
        self.decoded.remove(index).map(|(_, entry)| entry)
    }

    /// Drops all decoded entries. After a change of the leader, they may never be applied.
    pub(super) fn forget(&mut self) {
        self.decoded.clear();
    }

    #[cfg(test)]
    pub(super) fn waiting_bytes(&self) -> usize {
        self.queued_frames.values().flatten().map(RaftFrame::len).sum()
    }
}

impl MemberRole {
    /// Returns the waiting frames of each member, as their own bytes and their long entries.
    #[cfg(any(test, feature = "sim"))]
    pub(in crate::agent) fn waiting_frames(&self) -> Vec<Vec<(usize, &[EntryPayload])>> {
        let queues = self.long_entries.queued_frames.values();
        queues
            .map(|frames| frames.iter().map(|it| (it.bytes.len(), &*it.long_entries)).collect())
            .collect()
    }

    /// Returns whether a long entry from this member is being decoded.
    pub(in crate::agent) fn is_decoding_from(&self, member: Incarnation) -> bool {
        self.long_entries.queued_frames.contains_key(&member)
    }

    /// Handles a Raft frame, now or after the long entries before it are decoded.
    pub(in crate::agent) fn on_raft_frame(
        &mut self,
        ctx: &mut AgentContext,
        from: Incarnation,
        lane: Lane,
        mut frame: RaftFrame,
    ) {
        let waits = self.long_entries.queued_frames.contains_key(&from);
        if frame.long_entries.is_empty() && (!waits || lane == Lane::Urgent) {
            return self.step_raft(ctx, from, &frame.bytes, frame.long_entries);
        }
        let frames = self.long_entries.queued_frames.entry(from).or_default();
        let waiting = frames.iter().map(RaftFrame::len).fold(frame.len(), usize::saturating_add);
        if waits && waiting > waiting_bytes_max(ctx) {
            return logging::debug!(%from, "dropped a message that came too fast");
        }

        if ctx.rules.hold(Rule::CopiesAreDropped) {
            frame.share_entries_of(frames);
        }
        frames.push_back(frame);
        if !waits {
            self.process_waiting_frames(ctx, from);
        }
    }

    /// Handles the waiting frames of a member up to the next long entry.
    fn process_waiting_frames(&mut self, ctx: &mut AgentContext, from: Incarnation) {
        while let Some(frames) = self.long_entries.queued_frames.get_mut(&from)
            && let Some(first) = frames.front()
        {
            // The leader may send an entry again before it knows that it has arrived.
            if !first.long_entries.is_empty() && !ctx.node.has_entries_of(&first.bytes) {
                let payloads = first.long_entries.clone();
                return decode_in_background(ctx, from, payloads);
            }
            if let Some(RaftFrame { bytes, long_entries: large }) = frames.pop_front() {
                self.step_raft(ctx, from, &bytes, large);
            }
        }
        self.long_entries.queued_frames.remove(&from);
    }

    /// Handles a frame whose long entries are decoded.
    pub(in crate::agent) fn on_long_entry_decoded(
        &mut self,
        ctx: &mut AgentContext,
        from: Incarnation,
        outcome: Outcome,
    ) {
        let frames = self.long_entries.queued_frames.get_mut(&from);
        let Some(RaftFrame { bytes, long_entries: large }) = frames.and_then(VecDeque::pop_front)
        else {
            return;
        };
        match outcome {
            Outcome::DecodedEntry(Ok(read)) => {
                if let Some(last) = large.last() {
                    let bytes_max = ctx.parameters.memory.member_queue();
                    self.long_entries.keep(last.clone(), *read, bytes_max);
                }
                self.step_raft(ctx, from, &bytes, large);
            }
            Outcome::DecodedEntry(Err(reason)) => logging::error!(
                %from,
                reason,
                "refused a log entry of another member that could not be decoded"
            ),
            // The thread has failed. Raft sends the entries again.
            Outcome::Change(_)
            | Outcome::Candidate(..)
            | Outcome::WireRequest(_)
            | Outcome::DecodedRequest(_)
            | Outcome::Errors(_) => {}
        }
        self.process_waiting_frames(ctx, from);
    }
}

fn waiting_bytes_max(ctx: &AgentContext) -> usize {
    if !ctx.rules.hold(Rule::QueuesFollowBudget) {
        return RAFT_WAITING_BYTES_MAX;
    }
    ctx.parameters.memory.member_queue().min(RAFT_WAITING_BYTES_MAX)
}

/// Decodes long log entries from a member in the background, and applies the last one to running.
fn decode_in_background(ctx: &mut AgentContext, from: Incarnation, payloads: Vec<EntryPayload>) {
    let previous = ctx
        .state
        .kept_revisions
        .previous()
        .filter(|_| ctx.state.previous_schema.is_none())
        .cloned();
    let mut evaluation =
        ctx.evaluation_on_applied(EvaluationKind::DecodeEntries(ReceivedEntries {
            payloads,
            previous,
        }));
    if ctx.state.previous_schema.is_some() {
        // Data of earlier YANG modules have other node numbers, so nothing can be applied to them.
        evaluation.views.running = Tree::empty(evaluation.before.seed).into();
    }
    ctx.evaluate_in_background(EvaluationPurpose::DecodeEntries { from }, evaluation);
}
