//! The role that every member has: it applies the log, calls its participants, and keeps contact
//! with the other members.

pub(super) mod applied;
mod commit_index;
pub(in crate::agent) mod divergence;
mod fallback;
pub(super) mod feed;
mod leader_removal;
pub(super) mod log_writes;
pub(in crate::agent) mod long_entries;
mod low_disk_space;
pub mod model_conversion;
pub mod overload;
pub mod participants;
pub(super) mod previews;
mod provisional;
pub(super) mod quarantine;
mod raft_frames;
pub(in crate::agent) mod startup;

use crate::agent::evaluation::results::DecodedEntry;
use crate::agent::event::ReplyTo;
use crate::agent::input::SnapshotContent;
use crate::agent::member::commit_index::CommitIndex;
use crate::agent::member::divergence::Divergence;
use crate::agent::member::log_writes::LogWrites;
use crate::agent::member::long_entries::LongEntries;
use crate::agent::member::model_conversion::Conversion;
use crate::agent::member::overload::Overload;
use crate::agent::member::participants::Participants;
use crate::agent::member::participants::active_only::ActiveOnly;
use crate::agent::member::provisional::LocalData;
use crate::agent::peers::divergence_reports::DivergenceReport;
use crate::limits::RAFT_LARGE_BYTES;
use crate::raft::{EntryPayload, EntryToApply};
use crate::replication::entry::Entry;
use quorate_model::api::hook::CallId;
use quorate_model::base::ids::{Digest, Incarnation, LogIndex};
use quorate_model::base::time::Timestamp;
use std::collections::VecDeque;

/// The state of the member role.
pub(super) struct MemberRole {
    participants: Participants,
    active_only: ActiveOnly,
    /// The `cluster-init` that founded the cluster here. It is answered when NETCONF opens.
    init_reply: Option<ReplyTo>,
    local_data: LocalData,
    divergence: Option<Divergence>,
    /// The committed removal of this node and the entries after it. They are applied when another
    /// voter knows of the removal (PROTOCOL A8).
    held_after_removal: VecDeque<EntryToApply>,
    /// The time of the last resync of this member.
    resynced_at: Option<Timestamp>,
    /// Since when this member's disk has had no space for the next log entry. On the leader, this
    /// refers to the disks of the followers. Each attempt to recover with a snapshot resets it to
    /// the current time.
    low_space_since: Option<Timestamp>,
    /// The last time at which this member had no space for the next log entry. `None` after it has
    /// had space for a while.
    last_out_of_space: Option<Timestamp>,
    /// The time at which a quarantined member sends its next request to be replaced.
    next_quarantine_report: Timestamp,
    /// The time at which this quarantined node stops after its removal.
    stop_at: Option<Timestamp>,
    /// The index of the last snapshot that was received since the start. Up to this index, this
    /// member has the data of the others.
    last_snapshot_index: LogIndex,
    /// The last divergence that this member and a majority have accepted as the valid data, and the
    /// time at which this member last reported it.
    accepted_divergence: Option<(DivergenceReport, Timestamp)>,
    long_entries: LongEntries,
    writes: LogWrites,
    /// The last log entry that could not be decoded, with the member that sent it.
    refused_entry: Option<(Incarnation, LogIndex)>,
    /// The digest that a majority has computed, if the next entry to apply contains another one.
    /// The entry is applied nevertheless.
    majority_digest: Option<Digest>,
    /// A snapshot that was received and will replace the state.
    incoming_snapshot: Option<SnapshotContent>,
    conversion: Option<Conversion>,
    commit_index: CommitIndex,
    overload: Overload,
}

impl MemberRole {
    pub(super) fn new(participants: Participants, conversion: Option<Conversion>) -> Self {
        Self {
            participants,
            active_only: ActiveOnly::default(),
            init_reply: None,
            local_data: LocalData::default(),
            divergence: None,
            held_after_removal: VecDeque::new(),
            resynced_at: None,
            low_space_since: None,
            last_out_of_space: None,
            next_quarantine_report: Timestamp::default(),
            stop_at: None,
            last_snapshot_index: LogIndex(0),
            accepted_divergence: None,
            long_entries: LongEntries::default(),
            writes: LogWrites::default(),
            refused_entry: None,
            majority_digest: None,
            incoming_snapshot: None,
            conversion,
            commit_index: CommitIndex::default(),
            overload: Overload::new(),
        }
    }

    /// Keeps a received snapshot until Raft installs it.
    pub(super) fn on_snapshot_received(&mut self, snapshot: SnapshotContent) {
        self.incoming_snapshot = Some(snapshot);
    }

    pub(super) fn forget_long_entries(&mut self) {
        self.long_entries.forget();
    }

    /// Returns the size of the messages that wait until long log entries are decoded.
    #[cfg(test)]
    pub(super) fn waiting_bytes(&self) -> usize {
        self.long_entries.waiting_bytes()
    }

    pub(super) fn forget_transfers(&mut self) {
        self.overload.forget_transfers();
    }

    /// Returns the time at which a quarantined member sends its next request to be replaced.
    pub(super) fn next_quarantine_report(&self) -> Timestamp {
        self.next_quarantine_report
    }

    /// Returns the time at which the current call to a participant, or a prepared change, times
    /// out.
    pub(super) fn participants_deadline(&self) -> Option<Timestamp> {
        self.participants.deadline()
    }

    /// Returns the term of the newest validation that is in progress on this member, or for which
    /// its participants have prepared a change.
    #[cfg(any(test, feature = "sim"))]
    pub(super) fn newest_validation_term(&self) -> Option<quorate_model::base::ids::Term> {
        self.participants.validations.keys().next_back().map(|(term, _)| *term)
    }

    /// Returns whether an application is connected, but does not validate yet.
    pub(super) fn has_joining_applications(&self) -> bool {
        self.participants
            .applications
            .attached
            .values()
            .any(|it| it.status == participants::applications::ApplicationStatus::Joining)
    }

    /// Returns the applications for whose verdict a change waits, each with its oldest call.
    pub(super) fn awaited_applications(&self) -> impl Iterator<Item = (&str, CallId)> {
        self.participants.applications.awaited_calls()
    }

    /// Returns whether readers may see the data of this node, under a read lease or with a read
    /// index.
    pub(in crate::agent) fn may_answer_reads(&self) -> bool {
        self.divergence.is_none() && !self.has_held_removal()
    }

    /// Returns whether the participants use a change that is not in the log.
    pub(super) fn is_provisional(&self) -> bool {
        self.local_data.is_provisional()
    }

    /// Returns whether the participants have received a configuration in this boot.
    pub(super) fn has_delivered(&self) -> bool {
        self.participants.delivered_config.is_some()
    }

    /// Returns a long entry that was decoded when it arrived, or else decodes it without a copy.
    pub(super) fn take_decoded_entry(&mut self, payload: &EntryPayload) -> Option<DecodedEntry> {
        if payload.len() <= RAFT_LARGE_BYTES {
            return None;
        }

        let decoded =
            || Some(DecodedEntry { entry: Entry::decode_shared(payload).ok()?, precomputed: None });
        self.long_entries.take(payload).or_else(decoded)
    }

    /// Keeps the `cluster-init` that has founded the cluster, until NETCONF opens.
    pub(super) fn set_init_reply(&mut self, reply: Option<ReplyTo>) {
        self.init_reply = reply;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{HardState, LogWrite, WaitForSync};
    use quorate_model::base::time::{Now, WallTime};

    #[test]
    fn a_commit_index_in_memory_is_due_since_the_first_write_without_sync() {
        let mut member = MemberRole::new(Participants::new(Vec::new(), Vec::new()), None);
        let write = LogWrite { hard_state: Some(HardState::default()), ..LogWrite::default() };
        let mut record = |ms, sync| {
            let now = Now { monotonic: Timestamp(ms), wall: WallTime(0) };
            member.track_commit_index(now, &write, sync);
            member.commit_index.in_memory_since
        };
        assert_eq!(record(10, WaitForSync::No), Some(Timestamp(10)));
        assert_eq!(record(20, WaitForSync::No), Some(Timestamp(10)));
        assert_eq!(record(30, WaitForSync::Yes), None);
    }
}
