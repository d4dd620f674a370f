//! Refusals of messages from removed members, of log entries that no member could apply, and of a
//! log that contradicts the log of this member.

use crate::agent::Agent;
use crate::agent::notice::Notice;
use crate::base::ids::Incarnation;
use crate::base::time::Now;
use crate::raft::{EntryPayload, StepError};
use crate::replication::state::State;

impl Agent {
    /// Handles a Raft frame, with the bytes of its long entries, which could be decoded.
    pub(in crate::agent) fn consensus_came(
        &mut self,
        now: Now,
        from: Incarnation,
        frame: &[u8],
        large: Vec<EntryPayload>,
    ) {
        let lacked = self.node.lacks_room();
        let result = self.node.step(from, frame, large);
        self.view_is_stale |= self.node.lacks_room() != lacked;
        if self.node.lacks_room() && !lacked {
            self.prepare_early(now);
        }
        match result {
            Ok(()) => {}
            Err(
                error @ (StepError::LogLost { .. }
                | StepError::CommittedConflict { .. }
                | StepError::TwoLeaders { .. }),
            ) => {
                self.notices.push(Notice::DiskIsOlder(error.to_string()));
            }
            Err(error @ StepError::OtherHistory { .. }) => {
                self.peer_refused(now, from, error.to_string());
            }
            Err(StepError::Unreadable { from, index, reason }) => {
                // The leader sends the entry again and again, but the refusal is logged only once.
                if self.member.refused_entry.replace((from, index)) != Some((from, index)) {
                    tracing::error!(
                        %from,
                        %index,
                        reason,
                        "refused a log entry of another member that could not be decoded"
                    );
                }
            }
            Err(error) => tracing::debug!(%error, "dropped a Raft frame"),
        }
    }

    /// Returns whether `member` was removed, as far as this node knows. A node that has no state,
    /// or that was disconnected, does not know all removals.
    pub(in crate::agent) fn is_removed_member(&self, member: Incarnation) -> bool {
        let State { members, next_incarnation, .. } = &self.state;
        !members.is_empty() && member.0 < *next_incarnation && self.state.member(member).is_none()
    }

    /// Records that the member runs, but does not work with this node. `why` is the reason, in one
    /// line.
    pub(crate) fn peer_refused(&mut self, now: Now, peer: Incarnation, why: String) {
        if self.state.member(peer).is_some() {
            let why = self.with_names(why);
            self.facts.refused.insert(peer, (why, now.monotonic));
            self.view_is_stale = true;
        }
    }

    /// Replaces the incarnations of members in a text by their names, which operators know.
    fn with_names(&self, text: String) -> String {
        const BEFORE: &str = "member ";
        let mut parts = text.split(BEFORE);
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |text, part| {
            let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
            let number = part.strip_suffix(rest).and_then(|number| number.parse().ok());
            match number.and_then(|number| self.state.member(Incarnation(number))) {
                Some(member) => text + &member.name + rest,
                None => text + BEFORE + part,
            }
        })
    }

    /// Records that a node with a certificate of this cluster was refused, because this node does
    /// not know its key.
    pub(crate) fn stranger_came(&mut self, stranger: Incarnation) {
        if self.peers.alone && !self.peers.are_all_strangers() {
            tracing::warn!(
                %stranger,
                "a node with a certificate of this cluster tried to connect as a member, but this \
                 node is the only member that it knows. If the disk of this node is an older copy, \
                 from before others joined, stop it and let it join them as a new member"
            );
        }
        self.peers.stranger_came();
        self.view_is_stale = true;
        tracing::debug!(%stranger, "refused a connection from an unknown member");
    }
}
