//! The requests that an origin sends to the leader.

use crate::agent::core::Core;
use crate::agent::errors;
use crate::replication::candidate::CandidateRequest;
use crate::replication::confirmed_commit::{CommitParameters, ConfirmedStep};
use crate::replication::entry::{AgentTask, Author, RequestHeader};
use crate::replication::message::{Control, RequestAge};
use crate::replication::state::validators::ValidatorChange;
use crate::replication::state::web_logins::WebLoginChange;
use crate::replication::state::{LockTarget, State};
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::{LogIndex, Revision, SessionKey, TxId};
use quorate_model::base::limits::EVALUATION_STEPS_AT_ONCE;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::Timestamp;
use quorate_model::datastore::apply::new_values::with_final_values;
use quorate_model::datastore::apply::tree_of;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::conditions::ChangeConditions;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::request::error::RequestError;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use smol_str::SmolStr;
use std::sync::Arc;

/// A request in the form in which the leader evaluates it.
#[derive(Debug, Clone)]
pub(in crate::agent) struct LeaderRequest {
    pub(in crate::agent) header: RequestHeader,
    /// The client that made the request.
    pub(in crate::agent) identity: Identity,
    /// The locks that the session holds according to its origin (PROTOCOL O3).
    pub(in crate::agent) held_locks: Vec<(LockTarget, LogIndex)>,
    /// The age of the request, by the clock of this member.
    pub(in crate::agent) age: RequestAge,
    /// True if the request is evaluated but not committed.
    pub(in crate::agent) test_only: bool,
    pub(in crate::agent) comment: Option<String>,
    /// The member whose view the request is for, if that is not its origin.
    pub(in crate::agent) view: Option<SmolStr>,
    pub(in crate::agent) content: RequestContent,
    /// The conditions that must hold, or else nothing changes.
    pub(in crate::agent) conditions: ChangeConditions,
    /// True if the leader has made the content from the candidate of the cluster, which is empty after it.
    pub(in crate::agent) empties_candidate: bool,
}

/// The content of a request.
#[derive(Debug, Clone)]
pub enum RequestContent {
    /// Shared between the origin and the leader if they are the same node, because it can be large.
    Change(Arc<RequestedChange>),
    Lock(LockTarget),
    Unlock(LockTarget),
    SessionEnd(SessionKey),
    /// A request on the candidate of the cluster.
    SharedCandidate(CandidateRequest),
    /// A request that is decided independently of the data.
    Control(Box<Control>),
    /// Replaces the content when the entry is in the log of a cluster of one, because the request
    /// will not be sent again.
    Logged,
}

impl RequestContent {
    /// Returns whether this is the request for the `NodeUp` of this boot.
    pub(in crate::agent) fn is_node_up(&self) -> bool {
        matches!(self, Self::Control(body) if matches!(**body, Control::NodeUp { .. }))
    }

    /// Returns whether this command asks for nothing but the switch to new models.
    pub(in crate::agent) fn switches_models(&self, state: &State) -> bool {
        let Self::Control(body) = self else { return false };
        let has_last_level = state.members.iter().all(|member| member.newest_level <= state.level);
        matches!(**body, Control::SwitchModels(_))
            || matches!(**body, Control::FinishUpgrade) && has_last_level
    }

    /// Returns whether this is the request for more session-ids.
    pub(in crate::agent) fn is_session_id_request(&self) -> bool {
        matches!(self, Self::Control(body) if matches!(**body, Control::SessionIds { .. }))
    }

    /// Returns whether this is a request for a lock on running or startup, or for a part of running.
    pub(in crate::agent) fn is_lock(&self) -> bool {
        matches!(self, Self::Lock(_))
            || matches!(self, Self::Control(body) if matches!(**body, Control::PartialLock(_)))
    }

    /// Returns whether this is the end of logins, or a new key for cookies.
    pub(in crate::agent) fn changes_logins(&self) -> bool {
        matches!(self, Self::Control(body) if matches!(**body, Control::Logins(_)))
    }

    /// Returns the change of the registered validators, if the request is such a change.
    pub(in crate::agent) fn validator_change(&self) -> Option<&ValidatorChange> {
        let Self::Control(body) = self else { return None };
        if let Control::Validators(change) = &**body { Some(change) } else { None }
    }

    pub(in crate::agent) fn updates_validators(&self) -> bool {
        matches!(self.validator_change(), Some(ValidatorChange::Update(_)))
    }

    /// Returns the requested change of running, if there is one.
    pub(in crate::agent) fn change(&self) -> Option<&RequestedChange> {
        match self {
            Self::Change(change) => Some(change),
            Self::Lock(_)
            | Self::Unlock(_)
            | Self::SessionEnd(_)
            | Self::SharedCandidate(_)
            | Self::Control(_)
            | Self::Logged => None,
        }
    }

    /// For the commit of a candidate, returns whether it confirms another one.
    pub(in crate::agent) fn confirms(&self) -> Option<bool> {
        match (self, self.change()) {
            (Self::SharedCandidate(CandidateRequest::Commit { confirms, .. }), _)
            | (_, Some(RequestedChange::Candidate { confirms, .. })) => Some(*confirms),
            _ => None,
        }
    }

    /// Returns the content for a change.
    pub(in crate::agent) fn from_change(change: RequestedChange) -> Self {
        Self::Change(Arc::new(change))
    }
}

/// A requested change of running.
#[derive(Debug, Clone)]
pub enum RequestedChange {
    /// The message to the leader shares the edit, because it can be large.
    Edit(Arc<Edit>),
    /// An initial configuration. It takes effect only if running is still empty.
    Initial(Arc<Edit>),
    /// Replaces running with this content. The second part is the explicit data of the request.
    Replace(Tree, ExplicitData),
    /// A commit of the candidate as it was at the time of the request.
    Candidate {
        candidate: Box<Candidate>,
        parameters: CommitParameters,
        /// True if the commit was sent while a confirmed commit was pending that it may confirm. If
        /// the confirmed commit is rolled back first, this one must not become a plain commit,
        /// because the client would believe that it has confirmed the earlier change.
        confirms: bool,
    },
    Cancel {
        persist_id: Option<String>,
    },
    /// Restores running as it was at this revision.
    Restore(Revision),
    /// A rollback that the leader decides by itself.
    Rollback(ConfirmedStep),
    /// Changes nothing, but checks whether this content is valid.
    Validate(ValidatedContent),
}

/// The source of a `<validate>`.
#[derive(Debug, Clone)]
pub enum ValidatedContent {
    Tree(Tree, ExplicitData),
    /// The content of the request. It can be too long to become a tree on the agent's thread.
    Inline(Edit),
}

impl ValidatedContent {
    /// Returns the content as a tree, or its errors.
    ///
    /// # Errors
    /// `steps` are used up.
    pub(in crate::agent) fn tree(
        &self,
        schema: &Schema,
        running: &Tree,
        steps: &Steps<'_>,
    ) -> Result<Result<Tree, Vec<RequestError>>, Stopped> {
        Ok(match self {
            Self::Tree(tree, _) => Ok(tree.clone()),
            Self::Inline(edit) => {
                edit.charge_steps(steps)?;
                with_final_values(schema, running, edit)
                    .and_then(|edit| tree_of(schema, running.seed, &edit))
                    .map_err(|error| errors::from_data_errors(vec![error]))
            }
        })
    }

    pub(in crate::agent) fn explicit_nodes(&self) -> ExplicitData {
        if let Self::Tree(_, explicit) = self { explicit.clone() } else { ExplicitData::Everything }
    }
}

impl RequestedChange {
    /// Returns whether the change undoes a confirmed commit. Participants cannot refuse such a
    /// change (PROTOCOL F18).
    pub(in crate::agent) fn is_rollback(&self) -> bool {
        matches!(self, Self::Cancel { .. } | Self::Rollback(_))
    }
}

impl LeaderRequest {
    /// Returns a change that the leader decides by itself.
    pub(in crate::agent) fn for_task(
        core: &mut Core,
        task: AgentTask,
        comment: &str,
        change: RequestedChange,
    ) -> Self {
        Self {
            header: core.next_request_header(
                Author::Agent(task),
                SmolStr::default(),
                core.now.wall,
            ),
            identity: Identity::default(),
            held_locks: Vec::new(),
            age: RequestAge::default(),
            test_only: false,
            comment: Some(comment.to_owned()),
            view: None,
            content: RequestContent::from_change(change),
            conditions: ChangeConditions::default(),
            empties_candidate: false,
        }
    }

    pub(in crate::agent) fn txid(&self) -> TxId {
        self.header.txid
    }

    pub(in crate::agent) fn session(&self) -> Option<SessionKey> {
        self.header.session()
    }

    /// Returns the name of the member whose view the request is for.
    pub(in crate::agent) fn view_owner<'a>(&'a self, state: &'a State) -> &'a str {
        self.view.as_deref().unwrap_or_else(|| state.name_of(self.txid().incarnation))
    }

    /// Returns whether the request must be refused while this member has no disk space for its
    /// result. A change with an idempotency key may be committed already, so the leader answers it.
    pub(in crate::agent) fn needs_disk_space(&self) -> bool {
        let is_needed = match &self.content {
            RequestContent::Change(change) => {
                !change.is_rollback() && !matches!(**change, RequestedChange::Initial(_))
            }
            RequestContent::Lock(_) => true,
            RequestContent::SharedCandidate(request) => {
                !matches!(request, CandidateRequest::Discard | CandidateRequest::Unlock)
            }
            // Every user can sign out, so that must not use up the reserve of the disk.
            RequestContent::Control(body) => {
                matches!(**body, Control::Logins(WebLoginChange::SignOut(_)))
            }
            RequestContent::Unlock(_) | RequestContent::SessionEnd(_) | RequestContent::Logged => {
                false
            }
        };
        is_needed && !self.test_only && self.header.transaction.is_none()
    }

    /// Returns whether a client has asked for a change of the cluster.
    pub(in crate::agent) fn is_command(&self) -> bool {
        matches!(self.content, RequestContent::Control(_))
            && !self.content.is_lock()
            && self.session().is_some()
    }

    /// Returns whether the request may be so long that frequent copies would keep both members
    /// busy.
    pub(in crate::agent) fn may_be_long(&self) -> bool {
        if let RequestContent::SharedCandidate(CandidateRequest::Edit { edit, .. }) = &self.content
        {
            return edit.charge_steps(&Steps::only(EVALUATION_STEPS_AT_ONCE)).is_err();
        }
        match self.content.change() {
            Some(RequestedChange::Edit(edit) | RequestedChange::Initial(edit)) => {
                edit.charge_steps(&Steps::only(EVALUATION_STEPS_AT_ONCE)).is_err()
            }
            Some(
                RequestedChange::Replace(..)
                | RequestedChange::Validate(..)
                | RequestedChange::Candidate { .. },
            ) => true,
            Some(
                RequestedChange::Cancel { .. }
                | RequestedChange::Restore(_)
                | RequestedChange::Rollback(_),
            )
            | None => false,
        }
    }

    /// Returns the age of the request at `now`.
    pub(in crate::agent) fn age_at(&self, now: Timestamp) -> RequestAge {
        let ms = self.age.ms.saturating_add(now.ms_since(self.age.at));
        RequestAge { ms, at: now, ..self.age }
    }
}

/// The result of a request that is not written to the log.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Conclusion {
    /// The request failed. This is final: this leader writes nothing of it to the log.
    Abort(Vec<RequestError>),
    /// The request would not change the data as they are at this log index.
    Unchanged(LogIndex),
}

/// A commit that waits until the members have applied it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::agent) struct PendingAck {
    pub(in crate::agent) index: LogIndex,
    pub(in crate::agent) txid: TxId,
    /// The time at which the leader tells the origin which members have not applied the entry yet.
    pub(in crate::agent) deadline: Timestamp,
}
