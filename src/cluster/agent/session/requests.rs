//! Passes each NETCONF operation to the part of the agent that handles it.

use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::errors;
use crate::agent::event::{Answer, RequestSender};
use crate::agent::request::leader_request::{RequestContent, RequestedChange, ValidatedContent};
use crate::agent::role_event::RoleEvent;
use crate::agent::session::SessionRole;
use crate::agent::session::shared_candidate::check_no_lost_edits;
use crate::replication::confirmed_commit::{CommitParameters, commit_step};
use crate::replication::message::Control;
use crate::replication::state::LockTarget;
use quorate_model::base::ids::SessionKey;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::datastore::store::Datastore;
use quorate_model::request::error::RequestError;
use quorate_model::request::operations::{Commit, ConfigSource, Request, TestOption, ViewScope};
use quorate_model::yang::tree::Tree;

impl SessionRole {
    pub(in crate::agent) fn accept_request(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        request: Request,
    ) {
        if !self.open_sessions.contains_key(&from.session.id) {
            let error = errors::operation_failed("the session is over");
            return ctx.answer(from.reply, Answer::Errors(vec![error]));
        }
        if !ctx.is_serving && request != Request::CloseSession {
            let error = not_ready_error(ctx);
            return ctx.answer(from.reply, Answer::Errors(vec![error]));
        }
        if request.touches_candidate() && self.queue_if_candidate_busy(from, &request) {
            return;
        }
        self.dispatch_or_refuse(ctx, from, request);
    }

    /// Dispatches a request that need not wait for the candidate, and answers it if that fails.
    pub(super) fn dispatch_or_refuse(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        request: Request,
    ) {
        if let Err(errors) = self.dispatch_operation(ctx, from, request) {
            ctx.answer(from.reply, Answer::Errors(errors));
        }
    }

    fn dispatch_operation(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        mut request: Request,
    ) -> Result<(), Vec<RequestError>> {
        if request.touches_candidate() {
            let Some(rest) = self.route_candidate_request(ctx, from, request)? else {
                return Ok(());
            };
            request = rest;
        }
        match request {
            Request::EditConfig { target: Datastore::Candidate, test_option, edit } => {
                self.edit_candidate(ctx, from, test_option, edit)
            }
            Request::EditConfig { target: Datastore::Running, test_option, edit } => {
                self.edit_running(ctx, from, edit, test_option == TestOption::TestOnly)
            }
            Request::EditConfig { target: Datastore::Startup, .. } => Err(no_startup_error()),
            Request::EditData { target, edit }
            | Request::CopyConfig { source: ConfigSource::Inline(edit), target } => {
                let test_option = TestOption::Unstated;
                self.dispatch_operation(
                    ctx,
                    from,
                    Request::EditConfig { target, test_option, edit },
                )
            }
            Request::CopyConfig { source: ConfigSource::Datastore(source), target } => {
                self.copy_config(ctx, from, source, target)
            }
            Request::DeleteConfig { target } => Err(vec![delete_config_error(target)]),
            Request::Lock { target } => self.lock(ctx, from, target),
            Request::Unlock { target } => self.unlock(ctx, from, target),
            Request::CloseSession => {
                ctx.role_events.push(RoleEvent::EndSession(from.session, from.reply));
                Ok(())
            }
            Request::KillSession { session } => {
                self.kill_session(ctx, from, session);
                Ok(())
            }
            Request::Commit(commit) => self.commit(ctx, from, commit),
            Request::Transact(transaction) => {
                self.handle_private_transaction(ctx, from, *transaction);
                Ok(())
            }
            Request::Partial(step) => {
                let content = RequestContent::Control(Box::new(Control::PartialLock(step)));
                self.submit(ctx, self.session_request(ctx, from, content));
                Ok(())
            }
            Request::Url(_) | Request::CopyConfig { source: ConfigSource::Url(_), .. } => {
                Err(no_files_error())
            }
            Request::DiscardChanges => self.discard_changes(ctx, from),
            Request::CancelCommit { persist_id } => {
                self.submit_change(ctx, from, RequestedChange::Cancel { persist_id }, false);
                Ok(())
            }
            Request::Validate { source } => self.validate_source(ctx, from, source),
        }
    }

    fn edit_running(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        edit: Edit,
        test_only: bool,
    ) -> Result<(), Vec<RequestError>> {
        let ViewScope { member, is_local } = self.scope_of(from.session);
        let is_repair = is_local && self.identity_of(from.session).recovery;
        if !is_repair {
            check_running_writable(ctx)?;
        }
        if is_local {
            let shared = ctx
                .state
                .running
                .layout()
                .map_or(Some("/".to_owned()), |it| it.shared_part_of(&ctx.schema, &edit));
            if let Some(path) = shared {
                let message = format!(
                    "this edit may change only node-local data, but it touches shared data at {path}"
                );
                return Err(vec![errors::invalid_value(message)]);
            }
        }
        let is_leaderless = ctx.leaderless_since.is_some() && !ctx.is_diverged;
        if is_repair
            && is_leaderless
            && !test_only
            && member.is_none_or(|name| name == ctx.own_name())
        {
            ctx.role_events.push(RoleEvent::ProvisionalEditRequested(from, Box::new(edit)));
            return Ok(());
        }
        self.submit_change(ctx, from, RequestedChange::Edit(edit.into()), test_only);
        Ok(())
    }

    /// Requests a change of running for a session.
    fn submit_change(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        change: RequestedChange,
        test_only: bool,
    ) {
        let mut new_request = self.session_request(ctx, from, RequestContent::from_change(change));
        new_request.test_only = test_only;
        self.submit(ctx, new_request);
    }

    /// Requests a change of running that commits the whole candidate. The candidate is busy until
    /// there is an outcome. If the change is committed, the candidate is unmodified afterwards.
    fn submit_candidate_commit(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        change: RequestedChange,
    ) {
        let mut new_request = self.session_request(ctx, from, RequestContent::from_change(change));
        new_request.commits_candidate = true;
        self.set_candidate_busy();
        self.submit(ctx, new_request);
    }

    fn commit(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        commit: Commit,
    ) -> Result<(), Vec<RequestError>> {
        let parameters = commit_parameters(commit);
        if self.is_key_applied(ctx, from.session) {
            // The leader recognizes the commit by its idempotency key, so it does not matter what
            // the candidate contains now, or which session uses it. `confirms` is true because the
            // change may have been rolled back since it was committed. In that case, this request
            // must fail and not become an empty commit.
            let candidate = Box::new(Candidate::new(ctx.state.revision, &ctx.own_view()));
            let change = RequestedChange::Candidate { candidate, parameters, confirms: true };
            self.submit_change(ctx, from, change, false);
            return Ok(());
        }
        self.check_candidate_lock(from.session)?;
        let candidate = Box::new(self.candidate_to_commit(ctx, from.session)?);
        let confirms = may_confirm(ctx, from.session, &parameters);
        check_no_lost_edits(ctx, from.session)?;
        self.submit_candidate_commit(
            ctx,
            from,
            RequestedChange::Candidate { candidate, parameters, confirms },
        );
        Ok(())
    }

    fn copy_config(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        source: Datastore,
        target: Datastore,
    ) -> Result<(), Vec<RequestError>> {
        if source == target {
            return Err(vec![errors::invalid_value("source and target are the same datastore")]);
        }
        match target {
            Datastore::Candidate if source == Datastore::Running => self.discard_changes(ctx, from),
            Datastore::Running => {
                check_running_writable(ctx)?;
                let takes_candidate = source == Datastore::Candidate
                    && self.check_candidate_lock(from.session).is_ok();
                let (tree, explicit) = self.source_tree(ctx, from, source)?;
                if takes_candidate {
                    check_no_lost_edits(ctx, from.session)?;
                    // Running then contains what the candidate contains, as after a commit.
                    self.submit_candidate_commit(
                        ctx,
                        from,
                        RequestedChange::Replace(tree, explicit),
                    );
                } else {
                    self.submit_change(ctx, from, RequestedChange::Replace(tree, explicit), false);
                }
                Ok(())
            }
            // Scripts save their work in this way. Running is durable, unless it waits for confirmation.
            Datastore::Startup if source == Datastore::Running => {
                if ctx.state.confirmed.is_some() {
                    let message = "running cannot be saved while a confirmed commit is pending: confirm it, and it is durable";
                    return Err(vec![
                        errors::operation_failed(message)
                            .tagged("quorate:confirmed-commit-pending"),
                    ]);
                }
                ctx.answer(from.reply, Answer::Ok);
                Ok(())
            }
            // The source or the target is startup.
            Datastore::Candidate | Datastore::Startup => Err(no_startup_error()),
        }
    }

    /// Returns the content of a datastore in the view that the request is for, and which of its
    /// nodes are set explicitly.
    fn source_tree(
        &self,
        ctx: &AgentContext,
        from: RequestSender,
        source: Datastore,
    ) -> Result<(Tree, ExplicitData), Vec<RequestError>> {
        match source {
            Datastore::Running => {
                let member = self.scope_of(from.session).member;
                Ok((
                    ctx.state.running.view(member.as_deref().unwrap_or(ctx.own_name())),
                    ExplicitData::Everything,
                ))
            }
            Datastore::Candidate => {
                let candidate = self.candidate_to_commit(ctx, from.session)?;
                Ok((candidate.tree().clone(), candidate.explicit().clone()))
            }
            Datastore::Startup => Err(no_startup_error()),
        }
    }

    fn validate_source(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        source: ConfigSource,
    ) -> Result<(), Vec<RequestError>> {
        let content = match source {
            ConfigSource::Inline(edit) => ValidatedContent::Inline(edit),
            ConfigSource::Url(_) => return Err(no_files_error()),
            ConfigSource::Datastore(source) => {
                let (tree, explicit) = self.source_tree(ctx, from, source)?;
                if source == Datastore::Candidate && self.check_candidate_lock(from.session).is_ok()
                {
                    check_no_lost_edits(ctx, from.session)?;
                }
                ValidatedContent::Tree(tree, explicit)
            }
        };
        self.submit_change(ctx, from, RequestedChange::Validate(content), true);
        Ok(())
    }

    fn lock(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        target: Datastore,
    ) -> Result<(), Vec<RequestError>> {
        let Some(target) = replicated_lock_target(target) else {
            return self.lock_candidate(ctx, from, ctx.now.wall);
        };
        self.submit(ctx, self.session_request(ctx, from, RequestContent::Lock(target)));
        Ok(())
    }

    fn unlock(
        &mut self,
        ctx: &mut AgentContext,
        from: RequestSender,
        target: Datastore,
    ) -> Result<(), Vec<RequestError>> {
        let Some(target) = replicated_lock_target(target) else {
            return self.unlock_candidate(ctx, from);
        };
        self.submit(ctx, self.session_request(ctx, from, RequestContent::Unlock(target)));
        Ok(())
    }
}

/// Returns the error for requests that arrive before this node is ready.
pub(super) fn not_ready_error(ctx: &AgentContext) -> RequestError {
    if ctx.phase == Phase::Unfounded { errors::unfounded() } else { errors::not_ready() }
}

pub(super) fn check_running_writable(ctx: &AgentContext) -> Result<(), Vec<RequestError>> {
    if ctx.parameters.datastores.writable_running() {
        return Ok(());
    }
    Err(vec![errors::not_supported("running can only be changed through the candidate")])
}

pub(super) fn may_confirm(
    ctx: &AgentContext,
    session: SessionKey,
    parameters: &CommitParameters,
) -> bool {
    let pending = ctx.head.state().unwrap_or(&ctx.state).confirmed.as_ref();
    pending.is_some() && commit_step(pending, session, parameters).is_ok()
}

/// Returns `None` for the candidate of this node, whose lock is not in the log.
fn replicated_lock_target(target: Datastore) -> Option<LockTarget> {
    match target {
        Datastore::Running => Some(LockTarget::Running),
        Datastore::Startup => Some(LockTarget::Startup),
        Datastore::Candidate => None,
    }
}

/// Returns the error for a request with a URL. Sessions read and write the files themselves.
fn no_files_error() -> Vec<RequestError> {
    vec![errors::not_supported("the agent has no access to files")]
}

pub(super) fn commit_parameters(commit: Commit) -> CommitParameters {
    CommitParameters {
        confirmed: commit.confirmed.map(|confirmed| (confirmed.timeout_s, confirmed.persist)),
        persist_id: commit.persist_id,
    }
}

/// Returns the error for operations on startup. If there is such a datastore, sessions carry them out.
fn no_startup_error() -> Vec<RequestError> {
    vec![errors::not_supported("there is no startup datastore: running is durable")]
}

/// Returns the error for `<delete-config>`. Running cannot be deleted (RFC 6241, 7.4), and
/// `<discard-changes>` resets the candidate.
fn delete_config_error(target: Datastore) -> RequestError {
    let name = match target {
        Datastore::Running => "running",
        Datastore::Candidate => "candidate",
        Datastore::Startup => "startup",
    };
    errors::not_supported(format!("{name} cannot be deleted"))
}
