//! The calls from the agent to participants, and their answers.

use crate::base::ids::{Lineage, Revision, SessionId, Term};
use crate::base::time::Timestamp;
use crate::datastore::edit::Edit;
use crate::yang::path::InstancePath;
use crate::yang::schema::NodeId;
use crate::yang::tree::Tree;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::collections::BTreeSet;

/// The number of a registered participant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ParticipantId(pub u32);

impl ParticipantId {
    /// All applications together. They get `Start`, and `Commit` for every revision, under this id.
    pub const APPLICATIONS: Self = Self(u32::MAX);
    /// The lowest id of the connection of an application. Linked participants have lower ones.
    pub const FIRST_CONNECTION: Self = Self(1 << 16);
}

/// The number of a call. The answer contains it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallId(pub u64);

/// A call to a participant.
#[derive(Debug, Clone)]
pub struct HookCall {
    pub participant: ParticipantId,
    pub call: Hook,
}

/// A hook of a participant, with its arguments. The participant answers the hooks that have an id.
#[derive(Debug, Clone)]
pub enum Hook {
    /// Passes the whole configuration, before any other hook. Answered with `Yes` when the
    /// participant has processed it. `stale` is true if the node has no leader.
    Start { id: CallId, revision: Revision, tree: Tree, stale: bool },
    /// The participant may add edits to the change.
    Rewrite { id: CallId, change: ProposedChange },
    /// The participant may refuse the change. It reserves nothing.
    Validate { id: CallId, change: ProposedChange },
    /// The participant may refuse the change. If it agrees, it reserves what it needs to commit.
    Prepare { id: CallId, change: ProposedChange },
    /// A change is durable. It may be another change than the prepared one. `bytes` is its size in the
    /// log.
    Commit { revision: Revision, change: ProposedChange, bytes: u64 },
    /// The change of the `Prepare` call `call_id` will not be committed. That call may be unanswered.
    /// An application or a pipeline also gets this for an unanswered `Validate` that is needless now.
    Abort { call_id: CallId },
    /// To an application or a pipeline: the next `Commit` is the change that it has prepared in this call.
    Decided { call_id: CallId },
    /// To an application: it validates changes from now on.
    Validating,
    /// To an application: it has missed the deadline of this call, and is away until it answers.
    Late { call_id: CallId },
    /// To an application: its refusal counts. One for a change that was already aborted does not.
    Refused,
    /// To an active-only application (PROTOCOL AO).
    Role(RoleCommand),
}

/// A change of the role of a member, for one of its active-only applications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoleCommand {
    pub lineage: Lineage,
    pub term: Term,
    pub step: RoleStep,
}

/// The step that such an application takes. A *tenure* is the number of a time in which no other member was active.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoleStep {
    /// It gets no hooks. If it was active, it answers with `ValidatorEvent::Released`.
    Standby,
    /// It gets the whole content, and answers with `ValidatorEvent::Ready`. Hooks may begin before `until`.
    Activate { tenure: u64, until: Timestamp },
    /// Hooks may begin before this time.
    Extend(Timestamp),
    /// It gets the whole content once more, because another member may have changed the hardware.
    Repeat,
}

/// A proposed or committed change of running.
#[derive(Debug, Clone)]
pub struct ProposedChange {
    pub before: Tree,
    pub after: Tree,
    pub user: String,
    pub session: Option<SessionId>,
    /// The name of the member that received the request. Empty if it is not known.
    pub origin: SmolStr,
    /// True if only this member has made the change, while it had no leader (PROTOCOL D8).
    pub is_provisional: bool,
}

/// The answer of a participant to a hook.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum HookAnswer {
    /// The participant agrees, or has finished.
    Yes,
    /// Only for `Rewrite`: additional edits.
    Amend(Edit),
    /// The participant refuses the change. The client receives the reason.
    No(String),
    /// Like `No`, with the `error-tag`, the `error-app-tag` and the `error-path` for the client.
    Refuses {
        reason: String,
        tag: Option<String>,
        app_tag: Option<String>,
        path: Option<InstancePath>,
    },
}

/// An event of the connection of an application that validates or is required.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ValidatorEvent {
    /// The application has processed the whole configuration, or is active only and has attached.
    Present(ApplicationRegistration),
    /// The connection is closed.
    Gone,
    /// The application has been applying a change for a while, so it cannot validate yet.
    Applying,
    /// It has answered that change. The time for its next verdict begins now.
    Applied,
    /// An active-only application has processed the whole configuration of this tenure.
    Ready(u64),
    /// Its last hook has returned, after its member has become standby.
    Released,
    /// It has answered a change since it began to take part.
    Proved,
}

/// The registration of an application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplicationRegistration {
    pub name: String,
    /// Changes at, below or above these schema nodes concern the application. If the list is empty,
    /// every change does.
    pub paths: Vec<Vec<NodeId>>,
    /// Participants with a lower priority are called first.
    pub priority: i32,
    pub deadline_ms: u64,
    pub validates: bool,
    pub prepares: bool,
    pub rewrites: bool,
    /// True if it gets hooks only while its member is active.
    pub is_active_only: bool,
    /// True if it follows a copy of running for the next models, and so cannot validate (PROTOCOL K6).
    pub is_on_trial: bool,
}

/// An application without which some data must not change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequiredApplication {
    pub name: String,
    /// Changes at, below or above these schema nodes are refused while the application is away. If
    /// the list is empty, all changes are.
    pub paths: Vec<Vec<NodeId>>,
}

/// Returns paths in the form of a registration: each of them once, and none for the whole configuration.
pub fn registered_paths<'a>(paths: impl Iterator<Item = &'a Vec<NodeId>>) -> Vec<Vec<NodeId>> {
    let paths: BTreeSet<_> = paths.cloned().collect();
    if paths.iter().any(Vec::is_empty) { Vec::new() } else { paths.into_iter().collect() }
}
