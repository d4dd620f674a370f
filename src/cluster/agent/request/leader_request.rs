//! The requests that an origin sends to the leader, and their form in messages.

use crate::agent::core::Core;
use crate::agent::errors;
use crate::agent::tracking::head::Head;
use crate::agent::tracking::memory_capacity::check_forwarded_size;
use crate::limits::LOG_ENTRY_BYTES_MAX;
use crate::replication::candidate::CandidateRequest;
use crate::replication::confirmed_commit::{CommitParameters, ConfirmedStep};
use crate::replication::entry::{AgentTask, Author, RequestHeader};
use crate::replication::message::{
    CandidateChange, Control, ExplicitNodes, RequestAge, RequestBody, TxRequest,
};
use crate::replication::state::validators::ValidatorChange;
use crate::replication::state::web_logins::WebLoginChange;
use crate::replication::state::{LockTarget, State};
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::{Incarnation, LogIndex, Revision, SessionKey, Term, TxId};
use quorate_model::base::limits::EVALUATION_STEPS_AT_ONCE;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::{Now, Timestamp};
use quorate_model::datastore::apply::new_values::with_final_values;
use quorate_model::datastore::apply::tree_of;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::conditions::ChangeConditions;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::request::error::RequestError;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{
    Seed, Tree, TreeDecoder, apply_encoded, encode_difference_within, encode_tree_within,
};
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

    /// Returns the change of the known validators, if this is one.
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

/// Returns whether a request certainly exceeds the limit for one transaction. Then it need not be
/// sent.
pub(in crate::agent) fn is_too_big(request: &TxRequest) -> bool {
    matches!(&request.body, RequestBody::Candidate(change) if change.diff.len() > LOG_ENTRY_BYTES_MAX)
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
                edit.count(steps)?;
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
            return edit.count(&Steps::only(EVALUATION_STEPS_AT_ONCE)).is_err();
        }
        match self.content.change() {
            Some(RequestedChange::Edit(edit) | RequestedChange::Initial(edit)) => {
                edit.count(&Steps::only(EVALUATION_STEPS_AT_ONCE)).is_err()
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

    /// Returns the request as a message. `forwarding` names the receiver, and `local` is running on
    /// this node.
    ///
    /// # Errors
    /// `steps` are used up.
    pub(in crate::agent) fn to_wire(
        &self,
        forwarding: Forwarding,
        schema: &Schema,
        local: LocalRunning<'_>,
        steps: &Steps<'_>,
    ) -> Result<WireRequest, Stopped> {
        let body = match &self.content {
            RequestContent::Change(change) => {
                match change_to_wire(change, schema, local, forwarding, steps)? {
                    Ok(Some(body)) => body,
                    Ok(None) => return Ok(WireRequest::Nothing),
                    Err(errors) => return Ok(WireRequest::Errors(errors)),
                }
            }
            RequestContent::Lock(target) => RequestBody::Lock(*target),
            RequestContent::Unlock(target) => RequestBody::Unlock(*target),
            RequestContent::SessionEnd(session) => RequestBody::SessionEnd(*session),
            RequestContent::Control(control) => RequestBody::Control(control.clone()),
            RequestContent::SharedCandidate(request) => {
                if let CandidateRequest::Edit { edit, .. } = request {
                    edit.count(steps)?;
                }
                RequestBody::Shared(request.clone())
            }
            RequestContent::Logged => return Ok(WireRequest::Nothing),
        };
        // An earlier copy of a request may still be committed.
        if forwarding.is_first_send
            && let Err(error) = check_forwarded_size(&body, forwarding.leader_capacity)
        {
            return Ok(WireRequest::Errors(vec![error]));
        }

        Ok(WireRequest::Request(Box::new(TxRequest {
            to_term: forwarding.to_term,
            header: self.header.clone(),
            identity: self.identity.clone(),
            held_locks: self.held_locks.clone(),
            age: forwarding.age,
            test_only: self.test_only,
            comment: self.comment.clone(),
            body,
            conditions: ChangeConditions::default(),
        })))
    }

    /// Returns the request of a member without its content, and the content.
    pub(in crate::agent) fn from_wire(
        now: Now,
        head: &Head,
        request: TxRequest,
        view: Option<SmolStr>,
    ) -> (Self, RequestBody) {
        let age = head.age_on_arrival(now, request.age);
        let TxRequest {
            header: head,
            identity,
            held_locks: held,
            test_only,
            comment,
            body,
            conditions,
            ..
        } = request;
        let content = RequestContent::Logged;
        (
            Self {
                header: head,
                identity,
                held_locks: held,
                age,
                test_only,
                comment,
                view,
                content,
                conditions,
                empties_candidate: false,
            },
            body,
        )
    }

    /// Returns the age of the request at `now`.
    pub(in crate::agent) fn age_at(&self, now: Timestamp) -> RequestAge {
        let ms = self.age.ms.saturating_add(now.ms_since(self.age.at));
        RequestAge { ms, at: now, ..self.age }
    }
}

/// The parameters with which a request is forwarded to the leader.
#[derive(Debug, Clone, Copy)]
pub(in crate::agent) struct Forwarding {
    pub(in crate::agent) to: Incarnation,
    pub(in crate::agent) to_term: Term,
    pub(in crate::agent) age: RequestAge,
    /// True if the request was never sent before.
    pub(in crate::agent) is_first_send: bool,
    /// The memory that the leader has for running, if it is known.
    pub(in crate::agent) leader_capacity: Option<usize>,
}

/// Running on the origin of a request.
#[derive(Clone, Copy)]
pub(in crate::agent) struct LocalRunning<'a> {
    pub(in crate::agent) revision: Revision,
    pub(in crate::agent) tree: &'a Tree,
}

/// A request of another member, whose content is not read yet.
#[derive(Debug)]
pub(in crate::agent) struct ForwardedRequest {
    pub(in crate::agent) request: LeaderRequest,
    /// True for a candidate that conflicts with a newer revision that the member has.
    pub(in crate::agent) has_conflicts: bool,
}

/// A request, converted to a message for the leader.
#[derive(Debug)]
pub enum WireRequest {
    Request(Box<TxRequest>),
    /// The request is not sent: its candidate conflicts with newer changes of running, or the content
    /// of a `<validate>` is not a tree.
    Errors(Vec<RequestError>),
    /// The request is never sent to another member.
    Nothing,
}

/// Returns the content of a request of a member. `base` is running at the base revision of its
/// candidate. Returns `None` if this node does not know that revision yet, or does not keep it any
/// more.
///
/// # Errors
/// Fails if the content cannot be read or does not fit the data here. In the second case, one of the
/// two members has diverged from the log.
pub(in crate::agent) fn decode_body(
    body: RequestBody,
    base: Option<Tree>,
    schema: &Schema,
    seed: Seed,
) -> Result<Option<RequestContent>, String> {
    Ok(Some(match body {
        RequestBody::Edit(edit) => RequestContent::from_change(RequestedChange::Edit(edit)),
        RequestBody::Initial(edit) => RequestContent::from_change(RequestedChange::Initial(edit)),
        RequestBody::Replace(bytes, explicit) => {
            let explicit = decode_explicit(explicit, schema, seed)?;
            let tree = decode_tree(&bytes, schema, seed)?;
            RequestContent::from_change(RequestedChange::Replace(tree, explicit))
        }
        RequestBody::Validate(bytes, explicit) => {
            let explicit = decode_explicit(explicit, schema, seed)?;
            let tree = decode_tree(&bytes, schema, seed)?;
            RequestContent::from_change(RequestedChange::Validate(ValidatedContent::Tree(
                tree, explicit,
            )))
        }
        RequestBody::ValidateChange(_, diff, explicit) => {
            let Some(base) = base else { return Ok(None) };
            let explicit = decode_explicit(explicit, schema, seed)?;
            let tree = apply_encoded(&diff, schema, &base).map_err(|error| error.to_string())?;
            RequestContent::from_change(RequestedChange::Validate(ValidatedContent::Tree(
                tree, explicit,
            )))
        }
        RequestBody::Candidate(change) => {
            let CandidateChange { base: revision, diff, footprint, explicit, .. } = *change;
            let (parameters, confirms) = (change.parameters, change.confirms);
            let Some(tree) = base else { return Ok(None) };
            let changed = apply_encoded(&diff, schema, &tree).map_err(|error| error.to_string())?;
            let explicit = decode_explicit(explicit, schema, seed)?;
            let candidate =
                Box::new(Candidate::from_parts(revision, tree, changed, footprint, explicit));
            RequestContent::from_change(RequestedChange::Candidate {
                candidate,
                parameters,
                confirms,
            })
        }
        RequestBody::Cancel { persist_id } => {
            RequestContent::from_change(RequestedChange::Cancel { persist_id })
        }
        RequestBody::Restore(revision) => {
            RequestContent::from_change(RequestedChange::Restore(revision))
        }
        RequestBody::Lock(target) => RequestContent::Lock(target),
        RequestBody::Unlock(target) => RequestContent::Unlock(target),
        RequestBody::SessionEnd(session) => RequestContent::SessionEnd(session),
        RequestBody::Shared(request) => RequestContent::SharedCandidate(request),
        RequestBody::Control(control) => RequestContent::Control(control),
    }))
}

/// The body for a change, `None` if it is never sent, or the errors that prevent it.
type ChangeToWire = Result<Option<RequestBody>, Vec<RequestError>>;

fn change_to_wire(
    change: &RequestedChange,
    schema: &Schema,
    LocalRunning { revision, tree: running }: LocalRunning<'_>,
    Forwarding { is_first_send: is_new, .. }: Forwarding,
    steps: &Steps<'_>,
) -> Result<ChangeToWire, Stopped> {
    Ok(Ok(Some(match change {
        RequestedChange::Edit(edit) => {
            edit.count(steps)?;
            RequestBody::Edit(Arc::clone(edit))
        }
        RequestedChange::Initial(edit) => {
            edit.count(steps)?;
            RequestBody::Initial(Arc::clone(edit))
        }
        RequestedChange::Replace(tree, explicit) => RequestBody::Replace(
            encode_tree_within(tree, schema, steps)?,
            encode_explicit(explicit, schema, steps)?,
        ),
        RequestedChange::Validate(content) => match content.tree(schema, running, steps)? {
            Ok(tree) => RequestBody::ValidateChange(
                revision,
                encode_difference_within(running, &tree, schema, steps)?,
                encode_explicit(&content.explicit_nodes(), schema, steps)?,
            ),
            Err(errors) => return Ok(Err(errors)),
        },
        RequestedChange::Candidate { candidate, parameters, confirms } => {
            // The leader keeps only some revisions. So the candidate is rebased onto the latest
            // revision of this node first. If it conflicts with that revision, an earlier copy may
            // still be committed.
            let rebased = candidate.rebase_within(schema, revision, running, steps)?;
            let (base, before, after) = match &rebased {
                Ok(tree) => (revision, running, tree),
                Err(conflicts) if is_new => return Ok(Err(errors::conflicts(conflicts.clone()))),
                Err(_) => (candidate.base_revision(), candidate.base(), candidate.tree()),
            };
            RequestBody::Candidate(Box::new(CandidateChange {
                base,
                conflicts: rebased.is_err(),
                diff: encode_difference_within(before, after, schema, steps)?,
                footprint: candidate.footprint().clone(),
                explicit: encode_explicit(candidate.explicit(), schema, steps)?,
                parameters: parameters.clone(),
                confirms: *confirms,
            }))
        }
        RequestedChange::Cancel { persist_id } => {
            RequestBody::Cancel { persist_id: persist_id.clone() }
        }
        RequestedChange::Restore(revision) => RequestBody::Restore(*revision),
        RequestedChange::Rollback(_) => return Ok(Ok(None)),
    })))
}

fn encode_explicit(
    explicit: &ExplicitData,
    schema: &Schema,
    steps: &Steps<'_>,
) -> Result<ExplicitNodes, Stopped> {
    Ok(match explicit {
        ExplicitData::Everything => ExplicitNodes::Everything,
        ExplicitData::Nodes(tree) => ExplicitNodes::Nodes(encode_tree_within(tree, schema, steps)?),
    })
}

fn decode_explicit(
    explicit: ExplicitNodes,
    schema: &Schema,
    seed: Seed,
) -> Result<ExplicitData, String> {
    Ok(match explicit {
        ExplicitNodes::Everything => ExplicitData::Everything,
        ExplicitNodes::Nodes(bytes) => ExplicitData::Nodes(decode_tree(&bytes, schema, seed)?),
    })
}

pub(in crate::agent) fn decode_tree(
    bytes: &[u8],
    schema: &Schema,
    seed: Seed,
) -> Result<Tree, String> {
    let mut decoder = TreeDecoder::new(schema, seed);
    let pushed = decoder.push(bytes);
    pushed.and_then(|()| decoder.finish()).map_err(|error| error.to_string())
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
