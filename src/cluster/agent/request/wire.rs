//! Converts a request for the leader to a message, and back.

use super::leader_request::{LeaderRequest, RequestContent, RequestedChange, ValidatedContent};
use crate::agent::errors;
use crate::agent::tracking::head::Head;
use crate::agent::tracking::memory_capacity::check_forwarded_size;
use crate::limits::LOG_ENTRY_BYTES_MAX;
use crate::replication::candidate::CandidateRequest;
use crate::replication::message::{
    CandidateChange, ExplicitNodes, RequestAge, RequestBody, TxRequest,
};
use quorate_model::base::ids::{Incarnation, Revision, Term};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::Now;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::conditions::ChangeConditions;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::request::error::RequestError;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{
    Seed, Tree, TreeDecoder, apply_encoded, encode_difference_within, encode_tree_within,
};
use smol_str::SmolStr;
use std::sync::Arc;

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

impl LeaderRequest {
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
                    edit.charge_steps(steps)?;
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
            held_locks,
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
                held_locks,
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
}

/// Returns whether a request certainly exceeds the limit for one transaction. Then it need not be
/// sent.
pub(in crate::agent) fn is_too_big(request: &TxRequest) -> bool {
    matches!(&request.body, RequestBody::Candidate(change) if change.diff.len() > LOG_ENTRY_BYTES_MAX)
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
    Forwarding { is_first_send, .. }: Forwarding,
    steps: &Steps<'_>,
) -> Result<ChangeToWire, Stopped> {
    Ok(Ok(Some(match change {
        RequestedChange::Edit(edit) => {
            edit.charge_steps(steps)?;
            RequestBody::Edit(Arc::clone(edit))
        }
        RequestedChange::Initial(edit) => {
            edit.charge_steps(steps)?;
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
                Err(conflicts) if is_first_send => {
                    return Ok(Err(errors::conflicts(conflicts.clone())));
                }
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
