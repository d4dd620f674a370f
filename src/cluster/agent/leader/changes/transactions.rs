//! Changes of running. The leader checks and evaluates them on the head, and proposes them. They
//! take effect when their entries are applied (PROTOCOL L3 to L7).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::purpose::{Attempt, LeaderPurpose};
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::changes::evaluation_input::{
    evaluation_kind, evaluation_on_head, is_reusable, rollback_change,
};
use crate::agent::leader::changes::idempotency::{KeyStatus, find_idempotency_key};
use crate::agent::leader::changes::missing_validators::unchecked_validators;
use crate::agent::leader::changes::preconditions::{
    check_partial_locks, check_preconditions, check_unchanged,
};
use crate::agent::leader::proposals::{decision_state, propose, propose_with_result};
use crate::agent::leader::timeouts::poll_confirm_timeout;
use crate::agent::leader::validation::Participation;
use crate::agent::request::leader_request::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::role_event::RoleEvent;
use crate::agent::tracking::head::ProposalError;
use crate::logging;
use crate::replication::confirmed_commit::ConfirmedStep;
use crate::replication::entry::{Body, Decision};
use crate::replication::state::State;
use crate::replication::state::history_marks::with_unchecked;
use quorate_model::base::ids::{Revision, SessionKey};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::nacm::write::WriteDenied;
use quorate_model::request::error::RequestError;
use quorate_model::yang::path::InstancePath;
use smol_str::SmolStr;
use std::sync::Arc;

/// The result of an attempt to propose an evaluated change.
#[derive(Debug)]
pub(in crate::agent::leader) enum ProposalResult {
    /// The change is proposed. Its outcome is known when its log entry is applied.
    Proposed,
    /// The change has no effect, so there is nothing to log.
    Unchanged,
    /// The head has changed since the evaluation, so the change must be evaluated again.
    HeadMoved,
    /// The log does not accept the change.
    Refused(RequestError),
    /// This node does not lead any more, or transfers leadership. The origin sends the request to
    /// the next leader.
    NotLeader,
}

impl LeaderRole {
    /// Evaluates a change on the head, or uses the result of an earlier evaluation. If the
    /// evaluation would delay other requests for too long, it runs on a thread of its own (PROTOCOL
    /// L11).
    pub(in crate::agent::leader) fn evaluate_change(
        &mut self,
        ctx: &mut AgentContext,
        mut attempt: Attempt,
    ) {
        let txid = attempt.request.txid();
        let RequestContent::Change(change) = &attempt.request.content else {
            unreachable!("only changes are evaluated")
        };
        let change = Arc::clone(change);
        if matches!(*change, RequestedChange::Candidate { .. }) && !poll_confirm_timeout(ctx) {
            return self.term_state.waiting_confirms.push_back(attempt.request);
        }
        match find_idempotency_key(ctx, &attempt.request) {
            KeyStatus::New => {}
            KeyStatus::AlreadyApplied => return self.reply_unchanged(ctx, txid),
            KeyStatus::Refused(error) => return self.abort(ctx, txid, vec![error]),
            KeyStatus::Uncertain => return self.term_state.forget(txid),
        }
        let step = match check_preconditions(ctx, &attempt.request, &change) {
            Ok(step) => step,
            Err(errors) => return self.abort(ctx, txid, errors),
        };
        if change.is_rollback() {
            let Some(rollback) = rollback_change(ctx) else {
                unreachable!("a change is allowed only on a head")
            };
            return self.validate_or_propose(ctx, attempt, rollback, step);
        }
        let test_only = attempt.request.test_only;
        if let Some(earlier) = attempt.earlier.take_if(|known| is_reusable(ctx, test_only, known)) {
            return self.validate_or_propose(ctx, attempt, earlier, step);
        }
        if let Some((stacked, below)) = self.validations.evaluate_on_newest_stack(ctx, &attempt) {
            ctx.core.rights_cache.insert(
                &attempt.request.identity,
                stacked.rights.as_ref(),
                ctx.core.parameters.memory.rights(),
            );
            return self.validations.open_stacked(ctx, attempt, stacked, below);
        }
        let kind = match evaluation_kind(ctx, &attempt.request, &change, attempt.earlier.clone()) {
            Ok(kind) => kind,
            Err(error) => return self.abort(ctx, txid, vec![error]),
        };
        let Some(evaluation) = evaluation_on_head(ctx, &attempt.request, kind) else {
            unreachable!("a change is allowed only on a head")
        };
        match evaluation.run(&Steps::only(ctx.parameters.inline_steps_max)) {
            Ok(Outcome::Change(evaluated)) => {
                ctx.core.rights_cache.insert(
                    &attempt.request.identity,
                    evaluated.rights.as_ref(),
                    ctx.core.parameters.memory.rights(),
                );
                self.validate_or_propose(ctx, attempt, evaluated, step);
            }
            Ok(Outcome::Errors(errors)) => self.abort(ctx, txid, errors),
            Ok(
                Outcome::Candidate(..)
                | Outcome::WireRequest(_)
                | Outcome::DecodedRequest(_)
                | Outcome::DecodedEntry(_),
            ) => unreachable!("a change leads to a change or to errors"),
            Err(Stopped) => self.evaluate_in_background(
                ctx,
                LeaderPurpose::Change(Box::new(attempt)),
                evaluation,
            ),
        }
    }

    /// Proposes an entry that needs no evaluation of data. Refuses the request if the log does not
    /// accept the entry.
    pub(in crate::agent::leader) fn propose_or_abort(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        body: Body,
    ) {
        match propose(ctx, body) {
            Ok(_) => {}
            Err(ProposalError::NoLeader) => self.term_state.forget(request.txid()),
            Err(error) => {
                let txid = request.txid();
                logging::warn!(%error, %txid, "could not propose a request, so it was refused");
                self.abort(ctx, txid, vec![errors::not_proposed(&error)]);
            }
        }
    }

    pub(in crate::agent::leader) fn handle_session_end(
        &mut self,
        ctx: &mut AgentContext,
        request: LeaderRequest,
        session: SessionKey,
    ) {
        let known = ctx.head.state().and_then(|head| head.member(session.incarnation));
        if known.is_none_or(|member| member.boot.counter != session.boot) {
            return self.reply_session_ended(ctx, &request, session);
        }
        let LeaderRequest { header: ref head, .. } = request;
        let body = Body::SessionEnd { request: head.clone(), session };
        match propose(ctx, body) {
            Ok(_) => {}
            Err(ProposalError::NoEffect) => self.reply_session_ended(ctx, &request, session),
            Err(error) => {
                logging::warn!(
                    %error,
                    session = session.id.0,
                    "could not propose the end of a session yet, trying again later"
                );
                self.term_state.forget(request.txid());
            }
        }
    }

    /// Answers a request to end a session that has ended already. The member of the session gets
    /// ok. A `<kill-session>` fails, because there is nothing to end.
    fn reply_session_ended(
        &mut self,
        ctx: &mut AgentContext,
        request: &LeaderRequest,
        session: SessionKey,
    ) {
        if request.session().is_some() {
            self.abort(ctx, request.txid(), vec![errors::no_session(session.id)]);
        } else {
            self.reply_unchanged(ctx, request.txid());
        }
    }

    /// Proposes a log entry for an evaluated change, or answers it without one. Returns whether it
    /// was proposed.
    pub(in crate::agent::leader) fn propose_or_conclude(
        &mut self,
        ctx: &mut AgentContext,
        request: LeaderRequest,
        evaluated: Arc<EvaluatedChange>,
        (step, participation): (Option<ConfirmedStep>, &Participation),
    ) -> bool {
        let txid = request.txid();
        if request.test_only {
            self.reply_unchanged(ctx, txid);
            return false;
        }
        match propose_decision(ctx, &request, evaluated, step, Some(participation)) {
            ProposalResult::Proposed => {
                ctx.role_events.push(RoleEvent::Proposed(txid));
                return true;
            }
            ProposalResult::Unchanged if request.empties_candidate => {
                self.propose_discard(ctx, &request)
            }
            ProposalResult::Unchanged => self.reply_unchanged(ctx, txid),
            ProposalResult::Refused(error) => self.abort(ctx, txid, vec![error]),
            ProposalResult::HeadMoved => self.start_request(ctx, request),
            ProposalResult::NotLeader => self.term_state.forget(txid),
        }
        false
    }
}

/// Proposes an evaluated change, if the head has not changed since the evaluation. `participation`
/// has the applications that have validated it, if it could be refused.
pub(in crate::agent::leader) fn propose_decision(
    ctx: &mut AgentContext,
    request: &LeaderRequest,
    evaluated: Arc<EvaluatedChange>,
    step: Option<ConfirmedStep>,
    participation: Option<&Participation>,
) -> ProposalResult {
    assert!(evaluated.violations.is_empty(), "only valid changes are decided");
    let Some(head) = decision_state(ctx) else { return ProposalResult::NotLeader };
    if head.revision != evaluated.base || !evaluated.views.is_current_for(head) {
        return ProposalResult::HeadMoved;
    }
    // A lock may have been granted during the validation.
    if let Err(error) = check_partial_locks(ctx, request, &evaluated) {
        return ProposalResult::Refused(error);
    }
    let is_first = head.revision == Revision(0)
        && matches!(request.content.change(), Some(RequestedChange::Initial(_)));
    // Even an empty first configuration ends the wait for one.
    let is_unchanged = evaluated.difference.is_empty() && !is_first;
    if is_unchanged && let Err(error) = check_unchanged(ctx, head, request) {
        return ProposalResult::Refused(error);
    }
    // A reader must neither block others by a confirmed commit, nor fill the history.
    let is_reader = evaluated.rights.as_ref().is_some_and(|rights| rights.are_read_only());
    if is_reader && matches!(step, Some(ConfirmedStep::Start { .. } | ConfirmedStep::Extend { .. }))
    {
        return ProposalResult::Refused(WriteDenied { path: InstancePath::default() }.into());
    }
    // A change with an idempotency key is logged even if it changes nothing, because the key must
    // be known when it is sent again. The data may have changed by then.
    let has_idempotency_key = request.header.transaction.is_some() && !is_reader;
    let discards_unsaved = request.empties_candidate && request.session().is_none();
    if is_unchanged && step.is_none() && !has_idempotency_key && !discards_unsaved {
        return ProposalResult::Unchanged;
    }

    // Applications are never asked about the first configuration.
    let participation = participation.filter(|_| !is_first);
    let comment = comment_with_unchecked(ctx, (head, request), &evaluated, participation);
    let origin = SmolStr::new(head.name_of(request.txid().incarnation));
    let has_layout = head.running.layout().is_some();
    // Avoid a copy if nothing else needs the result any more: it is large if the change is
    // large.
    let EvaluatedChange { base, views, after, index, other_indexes, difference, .. } =
        Arc::unwrap_or_clone(evaluated);
    let member = has_layout.then_some(views.member);
    let decision = Decision {
        request: request.header.clone(),
        base,
        base_digest: difference.base_digest,
        result_digest: difference.result_digest,
        schema_id: ctx.schema.schema_id,
        held_locks: request.held_locks.clone(),
        confirmed: step,
        time: ctx.head.log_time(ctx.now),
        view: member.clone().filter(|member| *member != origin),
        origin,
        comment,
        diff: difference.bytes.into(),
        empties_candidate: request.empties_candidate,
    };
    let bytes = decision.diff.len();
    let body = Body::Decision(Box::new(decision));
    match propose_with_result(ctx, body, Some(&after)) {
        Ok(_) => {
            ctx.free_space = ctx.free_space.after_entry(bytes);
            let indexes = other_indexes.into_iter().map(|(member, index)| (Some(member), index));
            for (member, index) in indexes.chain(index.map(|index| (member, index))) {
                match member.filter(|member| *member != ctx.parameters.name) {
                    Some(other) => drop(ctx.indexes.others.insert(other, index)),
                    None => ctx.indexes.own = index,
                }
            }
            ProposalResult::Proposed
        }
        Err(ProposalError::NoLeader) => ProposalResult::NotLeader,
        Err(error) => {
            logging::warn!(
                %error,
                txid = %request.txid(),
                "could not propose a change, so it was refused"
            );
            ProposalResult::Refused(errors::not_proposed(&error))
        }
    }
}

/// Returns the comment of a decision, which also names the validators that gave no verdict (PROTOCOL L19).
fn comment_with_unchecked(
    ctx: &AgentContext,
    (head, request): (&State, &LeaderRequest),
    evaluated: &EvaluatedChange,
    participation: Option<&Participation>,
) -> Option<String> {
    // Nobody can refuse the end of a confirmed commit.
    let is_rollback = request.content.change().is_some_and(RequestedChange::is_rollback);
    let participation = participation.filter(|_| !is_rollback && request.session().is_some());

    let changed = &evaluated.difference.paths;
    let unchecked =
        participation.map(|participation| unchecked_validators(ctx, head, changed, participation));
    with_unchecked(request.comment.as_deref(), &unchecked.unwrap_or_default())
}
