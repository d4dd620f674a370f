//! Handles the requests of sessions that have a private candidate.

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::event::{Answer, ReplyTo, RequestSender};
use crate::agent::request::leader_request::{RequestContent, RequestedChange, ValidatedContent};
use crate::agent::request::origin::NewRequest;
use crate::agent::session::SessionRole;
use crate::agent::session::pending::PendingRequest;
use crate::agent::session::requests::{commit_parameters, may_confirm};
use crate::agent::status::pending_commit;
use crate::replication::confirmed_commit::{CommitParameters, ConfirmError};
use crate::replication::entry::Body;
use crate::replication::state::history_marks;
use quorate_model::base::ids::{Revision, SessionKey};
use quorate_model::nacm::configuration::Nacm;
use quorate_model::request::operations::{
    MayEnd, RevisionName, Transaction, TransactionKind, family_of,
};

impl SessionRole {
    /// Checks or commits a private candidate. The leader treats it like a commit of the shared candidate.
    pub(super) fn handle_private_transaction(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        transaction: Transaction,
    ) {
        let Transaction { candidate, kind, comment, persist, may_end, commit, .. } = transaction;
        if kind == TransactionKind::Validate {
            let content =
                ValidatedContent::Tree(candidate.tree().clone(), candidate.explicit().clone());
            let new_request = self.session_request(
                ctx,
                from,
                RequestContent::from_change(RequestedChange::Validate(content)),
            );
            return self.submit(ctx, NewRequest { test_only: true, ..new_request });
        }
        if let Some(parameters) = commit.map(commit_parameters) {
            // The leader recognizes a retry by its idempotency key. It must not become a new commit.
            let confirms = self.is_key_applied(ctx, from.session)
                || may_confirm(ctx, from.session, &parameters);
            let change =
                RequestedChange::Candidate { candidate: Box::new(candidate), parameters, confirms };
            let new_request = self.session_request(ctx, from, RequestContent::from_change(change));
            return self.submit(
                ctx,
                NewRequest { comment, test_only: kind == TransactionKind::Check, ..new_request },
            );
        }
        let has_edits = kind != TransactionKind::Cancel && !candidate.footprint().is_empty();
        // A script that extends its commit too late must not begin an empty one.
        if matches!(kind, TransactionKind::Confirmed { .. })
            && !has_edits
            && ctx.state.confirmed.is_none()
        {
            let error = errors::operation_failed("there is nothing to commit or to extend");
            return ctx.answer(from.reply, Answer::Errors(vec![error]));
        }
        let persist_id = match may_end {
            MayEnd::Nothing => None,
            MayEnd::Only(id) => Some(id),
            MayEnd::Family(family) => self.persist_id_for(ctx, from.session, &family, has_edits),
        };
        // Without a persist-id, the leader would still let a session end its own pending commit.
        let is_own = ctx.state.confirmed.as_ref().is_some_and(|it| it.owner == from.session);
        if is_own && persist_id.is_none() && kind != TransactionKind::Check {
            let pending = pending_commit(&ctx.state);
            let error = errors::blocked_by_pending_commit(
                &ConfirmError::Pending,
                pending.as_ref(),
                Some(from.session),
            );
            return ctx.answer(from.reply, Answer::Errors(vec![error]));
        }
        let confirms = persist_id.is_some();
        // The change may cut the connection, so the confirmed commit must not end with the session.
        let confirmed = if let TransactionKind::Confirmed { timeout_s } = kind {
            Some((timeout_s, Some(persist)))
        } else {
            None
        };
        let change = if kind == TransactionKind::Cancel {
            RequestedChange::Cancel { persist_id }
        } else {
            let parameters = CommitParameters { confirmed, persist_id };
            RequestedChange::Candidate { candidate: Box::new(candidate), parameters, confirms }
        };
        let new_request = self.session_request(ctx, from, RequestContent::from_change(change));
        self.submit(
            ctx,
            NewRequest { comment, test_only: kind == TransactionKind::Check, ..new_request },
        );
    }

    /// Returns the persist-id of a pending commit of this family, if this session may end it. A
    /// commit with edits never confirms another user's commit by accident.
    fn persist_id_for(
        &self,
        ctx: &AgentContext,
        session: SessionKey,
        family: &str,
        has_edits: bool,
    ) -> Option<String> {
        let (pending, client) =
            (ctx.state.confirmed.as_ref()?, &self.open_sessions.get(&session.id)?.client);
        let is_own = pending.holder.as_ref().is_some_and(|(user, _)| *user == client.identity.user);
        let id = pending.persist_id.clone().filter(|id| family_of(id) == Some(family));
        let nacm = Nacm::from_tree(ctx.state.models(&ctx.schema), &ctx.state.running.shared);
        let is_admin =
            client.admin || nacm.is_some_and(|nacm| nacm.has_in_admin_group(&client.identity));
        id.filter(|_| is_own || is_admin && !has_edits)
    }

    /// Records whether the entry that created the current revision rolled back a confirmed commit.
    pub(in crate::agent) fn track_rollback(&mut self, ctx: &AgentContext, body: &Body) {
        self.undone_commits.record(body, ctx.state.revision, ctx.state.confirmed.as_ref());
    }

    /// Answers with the data of all members at an earlier revision.
    pub(in crate::agent) fn answer_earlier_revision(
        &self,
        ctx: &mut AgentContext,
        reply: ReplyTo,
        name: RevisionName,
    ) {
        let kept = &ctx.state.kept_revisions;
        let revision = match name {
            RevisionName::Number(number) => Some(Revision(number)),
            RevisionName::Undoing(number) => self.undone_commits.undone_by(number),
            RevisionName::Back(commits) => {
                commits.checked_sub(1).and_then(|at| kept.info().nth_back(at)).map(|it| it.revision)
            }
        };
        let found = revision
            .and_then(|it| Some(Answer::EarlierRevision(it, ctx.state.revision_handle(it)?)));
        let (oldest, newest) = (ctx.state.oldest_revision(), ctx.state.revision);
        let error = errors::invalid_value(format!(
            "this node keeps only the revisions from {oldest} to {newest}"
        ));
        ctx.answer(reply, found.unwrap_or_else(|| Answer::Errors(vec![error])));
    }
}

/// Returns the answer to a successful change of a session, if it contains more than ok.
pub(super) fn transaction_answer(
    ctx: &AgentContext,
    PendingRequest { request, confirms, .. }: &PendingRequest,
) -> Option<Answer> {
    request.session().filter(|_| !matches!(request.content, RequestContent::Control(_)))?;
    let (revision, confirms) =
        (ctx.state.committed_txs.get(&request.txid()).copied(), *confirms == Some(true));

    let mut lines = ctx.state.history.iter().rev().take_while(|it| Some(it.revision) >= revision);
    let line = revision.and_then(|_| lines.find(|line| line.txid == Some(request.txid())));
    let unchecked_by =
        history_marks::unchecked(line.and_then(|it| it.comment.as_deref())).map(str::to_owned);
    (revision.is_some() || confirms).then_some(Answer::Committed {
        revision,
        confirms,
        unchecked_by,
    })
}
