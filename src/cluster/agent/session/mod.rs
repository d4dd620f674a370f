//! The requests of this member's clients, from their arrival to their answer.

mod abandoned;
mod acknowledgement;
mod audit;
mod cluster_operations;
mod forwarding;
mod internal_requests;
pub(in crate::agent) mod kill_session;
pub(in crate::agent) mod lifecycle;
mod linearizable_reads;
pub(in crate::agent) mod node_candidate;
pub(in crate::agent) mod pending;
mod private_candidate;
pub(in crate::agent) mod requests;
mod shared_candidate;
mod shutdown;
mod undone_commits;

use self::abandoned::AbandonedRequest;
use crate::agent::request::access_control::RequestSource;
use crate::agent::request::leader_request::RequestContent;
use crate::agent::session::kill_session::PendingKill;
use crate::agent::session::lifecycle::{EarlyIds, OpenSession};
use crate::agent::session::linearizable_reads::Reads;
use crate::agent::session::node_candidate::NodeCandidate;
use crate::agent::session::pending::PendingRequest;
use crate::agent::session::undone_commits::UndoneCommits;
use quorate_model::base::ids::{Digest, Revision, SessionId, TxId};
use quorate_model::state::view::SessionState;
use quorate_model::yang::tree::Tree;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// The sessions of this member and their requests.
pub(super) struct SessionRole {
    open_sessions: BTreeMap<SessionId, OpenSession>,
    /// The session-ids that this boot can still assign.
    free_ids: Range<u32>,
    /// True if this node has requested more session-ids from the log.
    is_id_block_requested: bool,
    early_ids: EarlyIds,
    pending_kills: Vec<PendingKill>,
    reads: Reads,
    candidate: Option<NodeCandidate>,
    pending: BTreeMap<TxId, PendingRequest>,
    /// Pending requests that change nothing. They wait until this node has applied the revision
    /// that the leader compared them with.
    noop_requests: Vec<TxId>,
    /// The last request whose client was told that the outcome is unknown, until the log closes it.
    abandoned_request: Option<AbandonedRequest>,
    undone_commits: UndoneCommits,
    /// The secrets of join tokens that this node is creating.
    token_secrets: BTreeMap<Digest, [u8; 16]>,
    /// Set if this member has requested its removal. The answer can come before the removal is applied here.
    leave_reason: Option<LeaveReason>,
    /// The sessions in the published view. They are rebuilt if `have_sessions_changed` is set.
    published_sessions: Arc<Vec<SessionState>>,
    have_sessions_changed: bool,
}

/// The reason why this member has requested its own removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LeaveReason {
    Permanent,
    /// It returns to factory settings.
    FactoryReset,
}

impl SessionRole {
    /// Returns the state without sessions. `running` is the content of the candidate, if there is
    /// a candidate datastore.
    pub(super) fn new(running: Option<(Revision, &Tree)>) -> Self {
        Self {
            open_sessions: BTreeMap::new(),
            free_ids: 0..0,
            is_id_block_requested: false,
            early_ids: EarlyIds::default(),
            pending_kills: Vec::new(),
            reads: Reads::default(),
            candidate: running.map(|(revision, tree)| NodeCandidate::new(revision, tree)),
            pending: BTreeMap::new(),
            noop_requests: Vec::new(),
            abandoned_request: None,
            undone_commits: UndoneCommits::default(),
            token_secrets: BTreeMap::new(),
            leave_reason: None,
            published_sessions: Arc::default(),
            have_sessions_changed: true,
        }
    }

    /// Returns the open sessions as readers see them.
    pub(super) fn published_sessions(&mut self) -> Arc<Vec<SessionState>> {
        if std::mem::take(&mut self.have_sessions_changed) {
            self.published_sessions =
                Arc::new(self.open_sessions.iter().map(|(id, open)| open.state(*id)).collect());
        }
        Arc::clone(&self.published_sessions)
    }

    pub(super) fn is_leaving_for_reset(&self) -> bool {
        self.leave_reason == Some(LeaveReason::FactoryReset)
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.leave_reason.is_some()
    }

    pub(super) fn candidate(&self) -> Option<&NodeCandidate> {
        self.candidate.as_ref()
    }

    /// Returns the ids of all pending requests.
    pub(super) fn pending_ids(&self) -> Vec<TxId> {
        self.pending.keys().copied().collect()
    }

    /// Returns the pending requests whose content satisfies `is_match`.
    pub(super) fn pending_matching(&self, is_match: impl Fn(&RequestContent) -> bool) -> Vec<TxId> {
        let found = self.pending.iter().filter(|(_, pending)| is_match(&pending.request.content));
        found.map(|(txid, _)| *txid).collect()
    }

    pub(super) fn has_pending(&self, is_match: impl Fn(&RequestContent) -> bool) -> bool {
        self.pending.values().any(|pending| is_match(&pending.request.content))
    }

    /// Returns where a pending request of a client came from.
    pub(super) fn source_of(&self, txid: TxId) -> Option<&RequestSource> {
        self.pending.get(&txid)?.source.as_ref()
    }

    /// Returns whether this pending request commits the candidate.
    pub(super) fn commits_candidate(&self, txid: TxId) -> bool {
        self.pending.get(&txid).is_some_and(|pending| pending.commits_candidate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::event::ReplyTo;
    use crate::agent::event::RequestSender;
    use quorate_model::base::ids::{Incarnation, SessionKey};
    use quorate_model::request::operations::Request;
    use quorate_model::yang::tree::Seed;

    const KEY: SessionKey = SessionKey { incarnation: Incarnation(1), boot: 1, id: SessionId(1) };

    fn sender(reply: u64) -> RequestSender {
        RequestSender { reply: ReplyTo(reply), session: KEY }
    }

    #[test]
    fn requests_wait_while_a_commit_of_the_candidate_is_decided() {
        let running = Tree::empty(Seed::default());
        let mut session = SessionRole::new(Some((Revision(1), &running)));
        let discard = Request::DiscardChanges;
        assert!(!session.queue_if_candidate_busy(sender(1), &discard));

        session.set_candidate_busy();
        assert!(session.queue_if_candidate_busy(sender(2), &discard));
        session.clear_candidate_busy();
        // The next request does not overtake the one that waits.
        assert!(session.queue_if_candidate_busy(sender(3), &discard));
    }

    #[test]
    fn an_agent_without_a_candidate_datastore_refuses_requests_on_it() {
        let session = SessionRole::new(None);
        assert!(session.check_candidate_lock(KEY).is_err());
        assert!(session.candidate().is_none());
    }
}
