//! Long log entries of other members. It can take seconds to read one and to compute running after
//! it, so this happens on a thread of its own, before the entry enters the log. Meanwhile, this
//! member still votes and answers the others.
//!
//! Raft frames that follow on the same connection wait for it. For Raft, the frames are just late.

use crate::agent::evaluated::ReadEntry;
use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::evaluation::{Outcome, Subject};
use crate::agent::member::MemberRole;
use crate::agent::surroundings::Surroundings;
use crate::limits::{LONG_ENTRIES_READ_MAX, RAFT_WAITING_BYTES_MAX};
use crate::logging;
use crate::raft::EntryPayload;
use crate::replication::message::Lane;
use quorate_model::base::ids::Incarnation;
use quorate_model::yang::tree::Tree;
use std::collections::{BTreeMap, VecDeque};

/// The long entries that have arrived and are not applied yet.
#[derive(Debug, Default)]
pub(super) struct LongEntries {
    /// The frames of each member that wait. The long entries of the first one are being read.
    arriving: BTreeMap<Incarnation, VecDeque<RaftFrame>>,
    /// The last long entries, oldest first.
    ///
    /// Invariant: at most `LONG_ENTRIES_READ_MAX`. Others are read again when they are applied.
    read: VecDeque<(EntryPayload, ReadEntry)>,
}

/// A Raft frame, with the bytes of its long entries.
#[derive(Debug)]
pub(in crate::agent) struct RaftFrame {
    pub(in crate::agent) bytes: Vec<u8>,
    pub(in crate::agent) large: Vec<EntryPayload>,
}

impl RaftFrame {
    fn len(&self) -> usize {
        let large = self.large.iter().map(|payload| payload.len());
        large.fold(self.bytes.len(), usize::saturating_add)
    }
}

impl LongEntries {
    fn keep(&mut self, payload: EntryPayload, entry: ReadEntry) {
        self.read.push_back((payload, entry));
        if self.read.len() > LONG_ENTRIES_READ_MAX {
            self.read.pop_front();
        }
    }

    /// Removes and returns an entry, if it was read before.
    pub(super) fn take(&mut self, payload: &EntryPayload) -> Option<ReadEntry> {
        let place = self.read.iter().position(|(read, _)| read.is(payload))?;
        self.read.remove(place).map(|(_, entry)| entry)
    }

    /// Drops all entries that were read. After a change of the leader, they may never be applied.
    pub(super) fn forget(&mut self) {
        self.read.clear();
    }

    #[cfg(test)]
    pub(super) fn waiting_bytes(&self) -> usize {
        self.arriving.values().flatten().map(RaftFrame::len).sum()
    }
}

impl MemberRole {
    /// Returns whether a long entry of this member is being read.
    pub(in crate::agent) fn is_reading_from(&self, member: Incarnation) -> bool {
        self.long_entries.arriving.contains_key(&member)
    }

    /// Handles a Raft frame, now or when the long entries before it were read.
    pub(in crate::agent) fn frame_came(
        &mut self,
        around: &mut Surroundings,
        from: Incarnation,
        lane: Lane,
        frame: RaftFrame,
    ) {
        let waits = self.long_entries.arriving.contains_key(&from);
        if frame.large.is_empty() && (!waits || lane == Lane::Prompt) {
            return self.consensus_came(around, from, &frame.bytes, frame.large);
        }
        let frames = self.long_entries.arriving.entry(from).or_default();
        let waiting = frames.iter().map(RaftFrame::len).fold(frame.len(), usize::saturating_add);
        if waits && waiting > RAFT_WAITING_BYTES_MAX {
            return logging::debug!(%from, "dropped a message that came too fast");
        }
        frames.push_back(frame);
        if !waits {
            self.go_on_with_frames(around, from);
        }
    }

    /// Handles the waiting frames of a member up to the next long entry.
    fn go_on_with_frames(&mut self, around: &mut Surroundings, from: Incarnation) {
        while let Some(frames) = self.long_entries.arriving.get_mut(&from)
            && let Some(first) = frames.front()
        {
            // The leader may send an entry again before it knows that it has arrived.
            if !first.large.is_empty() && !around.node.has_entries_of(&first.bytes) {
                let payloads = first.large.clone();
                return read_beside(around, from, payloads);
            }
            if let Some(RaftFrame { bytes, large }) = frames.pop_front() {
                self.consensus_came(around, from, &bytes, large);
            }
        }
        self.long_entries.arriving.remove(&from);
    }

    /// Handles a frame whose long entries were read.
    pub(in crate::agent) fn long_entry_was_read(
        &mut self,
        around: &mut Surroundings,
        from: Incarnation,
        outcome: Outcome,
    ) {
        let frames = self.long_entries.arriving.get_mut(&from);
        let Some(RaftFrame { bytes, large }) = frames.and_then(VecDeque::pop_front) else {
            return;
        };
        match outcome {
            Outcome::Arrived(Ok(read)) => {
                if let Some(last) = large.last() {
                    self.long_entries.keep(last.clone(), *read);
                }
                self.consensus_came(around, from, &bytes, large);
            }
            Outcome::Arrived(Err(reason)) => logging::error!(
                %from,
                reason,
                "refused a log entry of another member that could not be decoded"
            ),
            // The thread has failed. Raft sends the entries again.
            Outcome::Change(_)
            | Outcome::Candidate(..)
            | Outcome::ForLeader(_)
            | Outcome::Content(_)
            | Outcome::Errors(_) => {}
        }
        self.go_on_with_frames(around, from);
    }
}

/// Reads long log entries that have arrived from a member, and applies the last one to running.
fn read_beside(around: &mut Surroundings, from: Incarnation, payloads: Vec<EntryPayload>) {
    let mut evaluation = around.evaluation_here(Subject::Arrived(payloads));
    if around.state.former.is_some() {
        // Data of earlier YANG modules have other node numbers, so nothing can be applied to them.
        evaluation.views.running = Tree::empty(evaluation.before.seed).into();
    }
    around.evaluate_beside(EvaluationPurpose::Arrival { from }, evaluation);
}
