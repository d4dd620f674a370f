//! This member as the origin of requests. Every role makes requests, and all are numbered together.

use crate::agent::core::Core;
use crate::agent::event::ReplyTo;
use crate::agent::request::leader_request::RequestContent;
use crate::replication::entry::{AgentTask, Author, RequestHeader};
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::{SessionId, TxId};
use quorate_model::base::time::{Now, WallTime};
use smol_str::SmolStr;
use std::collections::BTreeMap;

/// The state of the requests and sessions of this boot that all roles need.
pub(in crate::agent) struct Origin {
    next_seq: u64,
    /// The number of the oldest request of the session role that has no outcome (PROTOCOL F2).
    pub(in crate::agent) oldest_pending: Option<u64>,
    /// The users of the sessions that are open in the session role.
    pub(in crate::agent) users: BTreeMap<SessionId, SmolStr>,
    /// False while the log does not state which participants have started. Then this member sends
    /// no requests to the leader, because the leader would not ask the participants about them.
    pub(in crate::agent) are_participants_known: bool,
}

impl Origin {
    pub(in crate::agent) fn new() -> Self {
        Self {
            next_seq: 1,
            oldest_pending: None,
            users: BTreeMap::new(),
            are_participants_known: true,
        }
    }

    /// Returns whether a session is open on this member.
    pub(in crate::agent) fn is_open(&self, session: SessionId) -> bool {
        self.users.contains_key(&session)
    }

    /// Returns the user of a session. The text is empty if the session is not open.
    pub(in crate::agent) fn user(&self, session: SessionId) -> SmolStr {
        self.users.get(&session).cloned().unwrap_or_default()
    }
}

impl Core {
    /// Returns the header for the next request of this boot.
    pub(in crate::agent) fn next_request_header(
        &mut self,
        author: Author,
        user: SmolStr,
        at: WallTime,
    ) -> RequestHeader {
        let seq = self.origin.next_seq;
        self.origin.next_seq = seq.saturating_add(1);

        let txid = TxId {
            incarnation: self.parameters.incarnation,
            boot: self.parameters.boot.counter,
            seq,
        };
        let lowest_open = self.origin.oldest_pending.unwrap_or(seq);
        RequestHeader { txid, lowest_open, author, user, at, message_id: None, transaction: None }
    }
}

/// A new request of this node.
pub(in crate::agent) struct NewRequest {
    pub(in crate::agent) reply: Option<ReplyTo>,
    pub(in crate::agent) author: Author,
    pub(in crate::agent) identity: Identity,
    pub(in crate::agent) at: WallTime,
    pub(in crate::agent) commits_candidate: bool,
    pub(in crate::agent) test_only: bool,
    pub(in crate::agent) comment: Option<String>,
    pub(in crate::agent) content: RequestContent,
}

impl NewRequest {
    /// Returns a request of the agent itself.
    pub(in crate::agent) fn for_task(now: Now, task: AgentTask, content: RequestContent) -> Self {
        Self {
            reply: None,
            author: Author::Agent(task),
            identity: Identity::default(),
            at: now.wall,
            commits_candidate: false,
            test_only: false,
            comment: None,
            content,
        }
    }
}
