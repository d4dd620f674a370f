//! Sends the requests on the candidate of the cluster to the leader (PROTOCOL Q1, Q8).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::event::{Answer, RequestSender};
use crate::agent::request::leader_request::RequestContent;
use crate::agent::request::origin::NewRequest;
use crate::agent::session::SessionRole;
use crate::agent::session::requests::{check_running_writable, commit_parameters, may_confirm};
use crate::replication::candidate::CandidateRequest;
use quorate_model::base::ids::SessionKey;
use quorate_model::datastore::store::Datastore;
use quorate_model::request::error::RequestError;
use quorate_model::request::operations::{ConfigSource, Request, TestOption};
use std::sync::Arc;

impl SessionRole {
    /// Handles a request on the candidate, unless it is for the candidate of this node. Then it returns
    /// the request.
    pub(super) fn route_candidate_request(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        request: Request,
    ) -> Result<Option<Request>, Vec<RequestError>> {
        self.discard_stale_candidate(ctx);
        update_lost_edits(ctx, from.session, &request);

        // A commit that was already applied is recognized by its idempotency key.
        let has_lost_lock = ctx.candidate_losses.ended_locks.contains(&from.session);
        if has_lost_lock && !self.is_key_applied(ctx, from.session) {
            answer_without_lock(ctx, from, &request)?;
            return Ok(None);
        }

        if ctx.shares_candidate() {
            return self.submit_shared_request(ctx, from, request);
        }
        Ok(Some(request))
    }

    /// Sends a request on the cluster's candidate to the leader. Returns it if it needs normal dispatch.
    fn submit_shared_request(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        request: Request,
    ) -> Result<Option<Request>, Vec<RequestError>> {
        let (shared, test_only) = match request {
            Request::EditConfig { test_option, edit, .. } => {
                let must_validate = test_option == TestOption::TestOnly;
                (CandidateRequest::Edit { edit: Arc::new(edit), must_validate }, must_validate)
            }
            Request::DiscardChanges
            | Request::CopyConfig { source: ConfigSource::Datastore(Datastore::Running), .. } => {
                ctx.candidate_losses.own_edits.forget();
                (CandidateRequest::Discard, false)
            }
            Request::CopyConfig {
                source: ConfigSource::Datastore(_),
                target: Datastore::Running,
            } => {
                check_running_writable(ctx)?;
                check_no_lost_edits(ctx, from.session)?;
                (CandidateRequest::CopyToRunning, false)
            }
            Request::Lock { .. } => (CandidateRequest::Lock, false),
            Request::Unlock { .. } => (CandidateRequest::Unlock, false),
            Request::Validate { .. } => {
                check_no_lost_edits(ctx, from.session)?;
                (CandidateRequest::Validate, true)
            }
            Request::Commit(commit) if !self.is_key_applied(ctx, from.session) => {
                check_no_lost_edits(ctx, from.session)?;
                let parameters = commit_parameters(commit);
                (
                    CandidateRequest::Commit {
                        confirms: may_confirm(ctx, from.session, &parameters),
                        parameters,
                    },
                    false,
                )
            }
            Request::Commit(_)
            | Request::CopyConfig { .. }
            | Request::EditData { .. }
            | Request::DeleteConfig { .. }
            | Request::CloseSession
            | Request::KillSession { .. }
            | Request::Transact(_)
            | Request::Partial(_)
            | Request::Url(_)
            | Request::CancelCommit { .. } => return Ok(Some(request)),
        };
        self.submit(
            ctx,
            NewRequest {
                test_only,
                ..self.session_request(ctx, from, RequestContent::SharedCandidate(shared))
            },
        );
        Ok(None)
    }
}

/// Answers a session whose lock has ended with its candidate. It must not touch the edits of others.
fn answer_without_lock(
    ctx: &mut AgentContext,
    from: RequestSender,
    request: &Request,
) -> Result<(), Vec<RequestError>> {
    if request.changes_running() {
        let logged = ctx.candidate_losses.logged_losses(&ctx.state).cause();
        let cause = ctx.candidate_losses.own_edits.cause().or(logged);
        return Err(vec![
            cause.map_or_else(errors::candidate_lock_ended, errors::candidate_discarded_with_lock),
        ]);
    }

    match request {
        Request::Unlock { .. } => drop(ctx.candidate_losses.ended_locks.remove(&from.session)),
        Request::DiscardChanges => {}
        _ => return Err(vec![errors::candidate_lock_ended()]),
    }
    ctx.candidate_losses.own_edits.forget();
    ctx.answer(from.reply, Answer::Ok);
    Ok(())
}

/// Updates the record of a session's lost edits, which an edit or a discard supersedes.
fn update_lost_edits(ctx: &mut AgentContext, session: SessionKey, request: &Request) {
    let Some(lost) = ctx.candidate_losses.by_session.get_mut(&session) else { return };
    match request {
        Request::EditConfig { test_option: TestOption::TestOnly, .. } => {}
        Request::EditConfig { .. } => lost.record_edit(),
        Request::DiscardChanges
        | Request::Unlock { .. }
        | Request::CopyConfig { target: Datastore::Candidate, .. } => lost.forget(),
        _ => {}
    }
}

/// Checks that neither the session nor the candidate of this node has lost edits that were answered
/// with ok (Q6).
pub(super) fn check_no_lost_edits(
    ctx: &mut AgentContext,
    session: SessionKey,
) -> Result<(), Vec<RequestError>> {
    // The leader reports a loss of the logged candidate, and records that it has done so.
    let is_logged =
        ctx.shares_candidate() && ctx.candidate_losses.logged_losses(&ctx.state).cause().is_some();
    let session_cause = ctx.candidate_losses.by_session.get_mut(&session).and_then(|lost| {
        lost.mark_noticed();
        lost.cause().filter(|_| !is_logged)
    });

    ctx.candidate_losses.own_edits.mark_noticed();
    match ctx.candidate_losses.own_edits.cause().or(session_cause) {
        Some(cause) => Err(vec![errors::candidate_discarded(cause)]),
        None => Ok(()),
    }
}
