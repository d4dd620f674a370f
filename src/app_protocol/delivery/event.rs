//! The inputs and outputs of `Delivery`.

use super::backlog::{FullConfig, NewRevision};
use super::convergence::{
    CommitError, CommitOutcome, DeliveryOptions, PendingMark, RepairTrigger, RevisionSpan, Version,
};
use super::sequence::Sequence;
use crate::app_protocol::attach::ChangePhase;
use crate::app_protocol::changes::FullSyncExtras;
use crate::app_protocol::changes::losses::Losses;
use crate::app_protocol::changes::paths::{ChangedPaths, PathQuery};
use crate::app_protocol::message::NamedFailures;
use crate::app_protocol::upgrade::outline::Outline;
use quorate_model::api::hook::{CallId, HookAnswer, ProposedChange, RoleCommand, RoleStep};
use quorate_model::base::ids::Revision;
use quorate_model::yang::tree::Tree;

/// Something that has happened to the configuration, the application or its hooks.
pub(crate) enum Event {
    /// The node hands out the full configuration. A linked participant answers the call.
    FullConfig {
        content: FullConfig,
        call: Option<CallId>,
        is_concerned: bool,
    },
    /// A revision concerns the hooks.
    Committed(NewRevision),
    /// A revision with a change of this size does not concern them.
    Unrelated {
        version: Version,
        bytes: u64,
    },
    /// The earlier versions of an absent application may take this much memory.
    MemoryLimitSet(u64),
    /// The node has caught up with its cluster.
    CaughtUp,
    /// The member has begun or ceased to lead.
    LeadershipChanged(bool),
    /// The agent gives an order to an active-only application.
    Role(RoleCommand),
    /// A revision may concern an application on trial, but has no converted copy yet.
    ConversionPending(Revision),
    /// The hooks have got the copy of this revision, as `FullConfig` or `Committed`.
    Converted(Revision),
    /// There is no copy. The text names the nodes that the new models replace.
    ConversionFailed(String),

    /// The agent asks about a change.
    Validation {
        phase: ChangePhase,
        call: CallId,
        change: Box<ProposedChange>,
    },
    /// The next revision is the change that was prepared in this call.
    Decided(CallId),
    /// The change of this call will not be committed.
    Aborted(CallId),
    /// This call has missed its deadline.
    ValidationLate(CallId),
    /// The application validates changes from now on.
    Admitted,

    /// The application is absent, and last connected with these options.
    Expected(DeliveryOptions),
    /// The stored revisions belong to another history.
    HistoryLost,
    /// The hooks are there. An unknown `instance` counts as a new process.
    Connected {
        sequence: Box<Sequence>,
        options: DeliveryOptions,
        instance: Option<String>,
        running: Option<FullConfig>,
    },
    /// The generated code of the absent application does not fit the models.
    SchemaMismatch(String),
    Disconnected,
    /// Another application waits for this one, so revisions are not merged any longer.
    DependentWaiting,
    /// The node stops. The hooks still get the tasks that wait.
    Closed,

    /// The oldest open request is a commit, and has this answer.
    CommitAnswered(CommitAnswer),
    /// The oldest open request is a validation. `reservation` is set if the hook holds something for it.
    Verdict {
        answer: HookAnswer,
        reservation: Option<Reservation>,
    },
    /// The result of `Action::FindPaths`.
    PathsFound(ChangedPaths),
    /// The hardware has lost some entries.
    EntriesLost(Losses),
    /// The application states a later outcome of a revision.
    OutcomeUpdated(Revision, Option<String>),

    /// A client or an operator asks for a repair.
    RepairRequested(RepairTrigger),
    /// An ok no longer waits for this revision.
    DeadlineMissed(Revision),
    /// An operator has corrected the device.
    AlarmsCleared,
    /// The request `discarded`, with its text.
    Discarded(String),

    /// The results of the background queries.
    HistoryLoaded(LoadedVersions),
    OutlineComputed(Outline),
    PendingFound(PendingMark, ChangedPaths),
}

/// A consequence of an event that operators should see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeliveryWarning {
    /// A full sync replaces the queued revisions.
    TooFarBehind,
    /// The late validation was still waiting behind an earlier request.
    NotSentYet,
    /// The application has not answered the revision. Otherwise only its repair takes long.
    Overdue,
}

/// The next step of the loop that serves the hooks.
pub(crate) enum Action {
    /// Send a request, or call a hook. The loop may answer at once, or wait for `AwaitAnswer`.
    Request(HookRequest),
    /// Wait for the answer to the oldest open request: `Event::Answered` or `Event::Verdict`.
    AwaitAnswer,
    /// Answer with `Event::PathsFound`. This can take long.
    FindPaths(PathQuery),
    /// Answer with `Event::HistoryLoaded`.
    LoadHistory(HistoryQuery),
    /// Let the hook release a prepared change.
    Abort(Reservation),
    /// Tell the application that its prepared change is committed, and that no `commit` comes.
    Release(Reservation),
    /// Answer a call of the agent.
    Reply(CallId, HookAnswer),
    /// Tell the agent that the application has processed the full configuration.
    Announce,
    /// Tell the application that it validates changes from now on.
    Admit,
    /// Drop the open requests, wait until the last hook has returned, and tell the agent.
    Retire,
    /// End the loop.
    End,
}

/// A request that needs an answer.
pub(crate) enum HookRequest {
    FullSync(FullSyncRequest),
    /// The reservation is that of its `prepare`.
    Commit(NewRevision, Option<Reservation>),
    Validation {
        phase: ChangePhase,
        call: CallId,
        change: Box<ProposedChange>,
    },
}

/// A request that sends the full configuration to the hooks.
pub(crate) struct FullSyncRequest {
    pub(crate) content: FullConfig,
    pub(crate) is_repair: bool,
    pub(crate) additions: FullSyncExtras,
}

/// A change that the hooks have prepared.
#[derive(Default)]
pub(crate) struct Reservation {
    /// The id of the request to an application.
    pub(crate) request_id: u64,
    pub(crate) printed: Option<PrintedChange>,
}

/// The text of a change that needs no parts. Its `commit` usually has the same one as its `prepare`.
pub(crate) struct PrintedChange {
    pub(crate) before_after: [Tree; 2],
    pub(crate) changes: Vec<u8>,
}

/// The answer to a commit, or to a full sync.
#[derive(Debug)]
pub(crate) enum CommitAnswer {
    Applied,
    /// The revision has changed nothing that the application follows, so it was not sent.
    Skipped,
    Failed {
        reason: String,
        named: Option<Box<NamedFailures>>,
    },
}

/// A slow query that runs in the background. No hook waits for it.
pub(crate) enum BackgroundQuery {
    /// Answer with `Event::HistoryLoaded`.
    LoadHistory(HistoryQuery),
    /// Answer with `Event::OutlineComputed`.
    Outline(Version),
    /// Answer with `Event::PendingFound`.
    Pending(PendingMark, PathQuery),
}

/// A query of the history for the revisions that a device may hold.
pub(crate) struct HistoryQuery {
    pub(crate) span: RevisionSpan,
    /// The outline of the only one of them, if it was noted before a switch of models.
    pub(crate) outline: Option<Outline>,
    pub(crate) newest: Version,
}

/// Those of these revisions that matter.
pub(crate) struct LoadedVersions {
    pub(crate) versions: Vec<Version>,
    pub(crate) is_complete: bool,
    /// Running, if it differs from one of them.
    pub(crate) newest: Option<Version>,
    /// The memory that they do not share with running.
    pub(crate) bytes: u64,
}

impl Event {
    /// Returns false if the event cannot end a wait for the device, or change its alarms.
    pub(crate) fn may_change_status(&self) -> bool {
        !matches!(
            self,
            Self::Committed(_)
                | Self::MemoryLimitSet(_)
                | Self::Unrelated { .. }
                | Self::Validation { .. }
                | Self::Decided(_)
                | Self::Aborted(_)
                | Self::Verdict { .. }
                | Self::DependentWaiting
                | Self::Role(RoleCommand { step: RoleStep::Extend(_), .. })
        )
    }
}

impl CommitAnswer {
    pub(super) fn outcome(&self) -> CommitOutcome<'_> {
        match self {
            Self::Applied => CommitOutcome::Applied,
            Self::Skipped => CommitOutcome::Skipped,
            Self::Failed { reason, named } => {
                CommitOutcome::Failed(CommitError { reason, named: named.as_deref() })
            }
        }
    }
}
