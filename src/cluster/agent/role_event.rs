//! Events in one role that concern another.
//!
//! A role calls no other role. It queues a `RoleEvent` and finishes its step. Then the agent routes
//! the event. So no role is entered again while it is in the middle of a change.

use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::event::{ReplyTo, RequestSender};
use crate::agent::request::leader_request::{Conclusion, PendingAck};
use crate::agent::request::origin::NewRequest;
use crate::agent::request::validation::ReceivedValidation;
use quorate_model::base::ids::{Incarnation, LogIndex, Revision, SessionKey, Term, TxId};
use quorate_model::datastore::edit::Edit;
use quorate_model::request::error::RequestError;
use smol_str::SmolStr;

/// An event in one role of this node on which another role must act.
pub(super) enum RoleEvent {
    // From the session role.
    /// A pending request is for the leader on this node.
    RequestForLeader(TxId),
    /// A commit waits until the members have applied it, and this node leads.
    AwaitAck(PendingAck),
    /// A client closes or kills a session of this node.
    EndSession(SessionKey, ReplyTo),
    /// A recovery session edits node-local data while there is no leader.
    ProvisionalEditRequested(RequestSender, Box<Edit>),
    /// An operator wants this member to use an earlier revision without the log.
    FallBackRequested(RequestSender, Revision),
    /// An operator wants to go on without the `lost` members. Without `operator`, it is a dry run.
    TakeoverRequested {
        reply: ReplyTo,
        lost: Vec<String>,
        operator: Option<SmolStr>,
        random: [u8; 16],
    },
    /// An operator wants this member to discard its data and join again.
    RejoinRequested { reply: ReplyTo, is_test: bool },
    /// The request for the provisional change has its outcome.
    ProvisionalDecided(Result<(), Vec<RequestError>>),
    /// An operator has released an application of a standalone node, without a log entry.
    ReleasedLocally,
    /// A session has changed node-local data, which a provisional change can also edit.
    LocalDataChanged,

    // From the leader.
    /// A change is in the log of this leader.
    Proposed(TxId),
    /// A request of this node has ended without a log entry.
    Concluded { txid: TxId, term: Term, conclusion: Conclusion },
    /// The wait of `AwaitAck` is over. `missing` have not applied the commit.
    Acknowledged { txid: TxId, missing: Vec<Incarnation> },
    /// The participants of this node must validate a change.
    ValidationRequested(Box<ReceivedValidation>),
    /// A validation in which this node took part has ended without a decision.
    SlotAborted { term: Term, slot: u64 },
    /// A node joins again, and the member as which it has joined before has never started.
    JoinRepeated(Incarnation),

    // From the member.
    /// A participant has begun or finished its start, or its registration has ended.
    ParticipantsChanged,
    /// A linked participant answers in time again.
    LinkedRecovered,
    /// There is a leader again, which must decide on the provisional change.
    ProvisionalDue(Box<NewRequest>),
    /// This member cannot apply the entry at this index, nor the later ones.
    Diverged(LogIndex),
    /// The disk of this member is an older copy, for this reason.
    DiskRestored(String),
    /// This disk or that of another member is an older copy. This one may have changes that the others lack.
    LogConflict(String),

    /// The evaluation queue is full, so this evaluation was rejected.
    EvaluationRefused(EvaluationPurpose),
}
