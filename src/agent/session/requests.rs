//! Passes each NETCONF operation to the part of the agent that handles it.

use crate::agent::asked::{RequestContent, RequestedChange, ValidatedContent};
use crate::agent::event::{Answer, Sender};
use crate::agent::notice::Notice;
use crate::agent::origin::Order;
use crate::agent::{Agent, Phase, fault};
use crate::base::ids::SessionKey;
use crate::base::level::{LOCAL_DATA, PARTIAL_LOCKS};
use crate::base::time::Now;
use crate::datastore::candidate::Candidate;
use crate::datastore::edit::Edit;
use crate::datastore::partial_locks::PartialStep;
use crate::datastore::stated::Stated;
use crate::datastore::store::Datastore;
use crate::management::error::RequestError;
use crate::management::request::{Commit, ConfigSource, Request, TestOption, ViewScope};
use crate::nacm::configuration::{changed_rules, names_nacm};
use crate::replication::candidate::SharedRequest;
use crate::replication::confirmed::{CommitParameters, commit_step};
use crate::replication::message::Control;
use crate::replication::state::LockTarget;
use crate::yang::tree::{KeyPath, Tree};
use std::sync::Arc;

impl Agent {
    pub(in crate::agent) fn request(&mut self, now: Now, from: Sender, request: Request) {
        if !self.session.open.contains_key(&from.session.id) {
            let error = fault::operation_failed("the session is over");
            return self.answer(from.reply, Answer::Errors(vec![error]));
        }
        if !self.is_open && request != Request::CloseSession {
            let error = self.not_ready();
            return self.answer(from.reply, Answer::Errors(vec![error]));
        }
        if request.touches_candidate() && self.session.candidate_must_wait(from, &request) {
            return;
        }
        self.begin_request(now, from, request);
    }

    /// Handles a request that need not wait for the candidate.
    pub(super) fn begin_request(&mut self, now: Now, from: Sender, request: Request) {
        if let Err(errors) = self.try_request(now, from, request) {
            self.answer(from.reply, Answer::Errors(errors));
        }
    }

    /// Returns the error for requests that arrive before this node is ready.
    pub(in crate::agent) fn not_ready(&self) -> RequestError {
        if self.phase == Phase::Unfounded { fault::unfounded() } else { fault::not_ready() }
    }

    fn try_request(
        &mut self,
        now: Now,
        from: Sender,
        mut request: Request,
    ) -> Result<(), Vec<RequestError>> {
        // Members of the earlier version could not read such a request.
        if !self.state.has_access_control()
            && request.edit_mut().is_some_and(|edit| names_nacm(&self.schema, edit))
        {
            return Err(vec![fault::not_upgraded("access control")]);
        }
        self.check_scope(from.session).map_err(|error| vec![error])?;
        let is_conditional =
            self.session.open.get(&from.session.id).is_some_and(|it| !it.conditions.is_empty());
        if self.state.level < PARTIAL_LOCKS && is_conditional {
            return Err(vec![fault::not_upgraded("conditional edit")]);
        }
        if self.parameters.shares_candidate_in(&self.state) && request.touches_candidate() {
            let Some(other) = self.order_shared(now, from, request)? else { return Ok(()) };
            request = other;
        }
        match request {
            Request::EditConfig { target: Datastore::Candidate, test_option, edit } => {
                self.edit_candidate(now, from, test_option, edit)
            }
            Request::EditConfig { target: Datastore::Running, test_option, edit } => {
                self.edit_running(now, from, edit, test_option == TestOption::TestOnly)
            }
            Request::EditConfig { target: Datastore::Startup, .. } => Err(no_startup()),
            Request::EditData { target, edit }
            | Request::CopyConfig { source: ConfigSource::Inline(edit), target } => {
                let test_option = TestOption::Unstated;
                self.try_request(now, from, Request::EditConfig { target, test_option, edit })
            }
            Request::CopyConfig { source: ConfigSource::Datastore(source), target } => {
                self.copy_config(now, from, source, target)
            }
            Request::DeleteConfig { target } => Err(vec![delete_refused(target)]),
            Request::Lock { target } => self.lock(now, from, target),
            Request::Unlock { target } => self.unlock(now, from, target),
            Request::CloseSession => {
                self.notices.push(Notice::SessionEnds(from.session, from.reply));
                Ok(())
            }
            Request::KillSession { session } => {
                self.kill_session(now, from, session);
                Ok(())
            }
            Request::Commit(commit) => self.commit(now, from, commit),
            Request::Transact(transaction) => {
                let [base, tree] = [transaction.candidate.base(), transaction.candidate.tree()];
                if !self.state.has_access_control()
                    && changed_rules(&self.schema, base, tree).is_some()
                {
                    return Err(vec![fault::not_upgraded("access control")]);
                }
                self.transact(now, from, *transaction);
                Ok(())
            }
            Request::Partial(step) => self.order_partial(now, from, step),
            Request::Url(_) | Request::CopyConfig { source: ConfigSource::Url(_), .. } => {
                Err(no_files())
            }
            Request::DiscardChanges => self.discard_changes(from),
            Request::CancelCommit { persist_id } => {
                self.order_change(now, from, RequestedChange::Cancel { persist_id }, false);
                Ok(())
            }
            Request::Validate { source } => self.validate_source(now, from, source),
        }
    }

    fn order_partial(
        &mut self,
        now: Now,
        from: Sender,
        step: PartialStep<KeyPath>,
    ) -> Result<(), Vec<RequestError>> {
        if self.state.level < PARTIAL_LOCKS {
            return Err(vec![fault::not_upgraded("partial lock")]);
        }
        let content = RequestContent::Control(Box::new(Control::Partial(step)));
        self.order(now, self.order_of(now, from, content));
        Ok(())
    }

    /// Sends a request on the candidate of the cluster to the leader. Returns the request if it takes the usual way.
    fn order_shared(
        &mut self,
        now: Now,
        from: Sender,
        request: Request,
    ) -> Result<Option<Request>, Vec<RequestError>> {
        let (shared, test_only) = match request {
            Request::EditConfig { test_option, edit, .. } => {
                let is_tested =
                    matches!(test_option, TestOption::TestThenSet | TestOption::TestOnly);
                (
                    SharedRequest::Edit { edit: Arc::new(edit), is_tested },
                    test_option == TestOption::TestOnly,
                )
            }
            Request::DiscardChanges
            | Request::CopyConfig { source: ConfigSource::Datastore(Datastore::Running), .. } => {
                (SharedRequest::Discard, false)
            }
            Request::CopyConfig {
                source: ConfigSource::Datastore(_),
                target: Datastore::Running,
            } => {
                self.running_is_writable()?;
                (SharedRequest::CopyToRunning, false)
            }
            Request::Lock { .. } => (SharedRequest::Lock, false),
            Request::Unlock { .. } => (SharedRequest::Unlock, false),
            Request::Validate { .. } => (SharedRequest::Validate, true),
            Request::Commit(commit) if !self.knows_name(from.session) => {
                let parameters = parameters_of(commit);
                (
                    SharedRequest::Commit {
                        confirms: self.may_confirm(from.session, &parameters),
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
        self.order(
            now,
            Order { test_only, ..self.order_of(now, from, RequestContent::Shared(shared)) },
        );
        Ok(None)
    }

    /// Checks that the leader can be told which view a request is for.
    pub(super) fn check_scope(&self, session: SessionKey) -> Result<(), RequestError> {
        if self.state.level < LOCAL_DATA && self.session.scope_of(session) != ViewScope::default() {
            return Err(fault::not_upgraded("node-local data"));
        }
        Ok(())
    }

    fn edit_running(
        &mut self,
        now: Now,
        from: Sender,
        edit: Edit,
        test_only: bool,
    ) -> Result<(), Vec<RequestError>> {
        let ViewScope { member, is_local } = self.session.scope_of(from.session);
        let is_repair = is_local && self.session.identity_of(from.session).recovery;
        if !is_repair {
            self.running_is_writable()?;
        }
        if is_local {
            let shared = self
                .state
                .running
                .layout()
                .map_or(Some("/".to_owned()), |it| it.shared_part_of(&self.schema, &edit));
            if let Some(path) = shared {
                let message = format!(
                    "this edit may change only node-local data, but it touches shared data at {path}"
                );
                return Err(vec![fault::invalid_value(message)]);
            }
        }
        let is_alone = self.leaderless_since.is_some() && !self.is_diverged;
        if is_repair && is_alone && !test_only && member.is_none_or(|name| name == self.own_name())
        {
            self.notices.push(Notice::RepairAsked(from, Box::new(edit)));
            return Ok(());
        }
        self.order_change(now, from, RequestedChange::Edit(edit), test_only);
        Ok(())
    }

    fn running_is_writable(&self) -> Result<(), Vec<RequestError>> {
        if self.parameters.datastores.writable_running() {
            return Ok(());
        }
        Err(vec![fault::not_supported("running can only be changed through the candidate")])
    }

    /// Requests a change of running for a session.
    fn order_change(&mut self, now: Now, from: Sender, change: RequestedChange, test_only: bool) {
        let mut order = self.order_of(now, from, RequestContent::of(change));
        order.test_only = test_only;
        self.order(now, order);
    }

    /// Requests a change of running that commits the whole candidate. The candidate is busy until
    /// there is an outcome. If the change takes place, the candidate has no changes afterwards.
    fn order_commit(&mut self, now: Now, from: Sender, change: RequestedChange) {
        let mut order = self.order_of(now, from, RequestContent::of(change));
        order.candidate = true;
        self.session.set_candidate_busy();
        self.order(now, order);
    }

    fn commit(&mut self, now: Now, from: Sender, commit: Commit) -> Result<(), Vec<RequestError>> {
        let parameters = parameters_of(commit);
        if self.knows_name(from.session) {
            // The leader recognizes the commit by its name, so it does not matter what the
            // candidate contains now, or which session uses it. `confirms` is true because the
            // change may have been rolled back since it was committed. In that case, this request
            // must fail and not become an empty commit.
            let candidate = Box::new(Candidate::new(self.state.revision, &self.own_view()));
            let change = RequestedChange::Candidate { candidate, parameters, confirms: true };
            self.order_change(now, from, change, false);
            return Ok(());
        }
        self.session.candidate_free_for(from.session)?;
        let candidate = Box::new(self.session.candidate_now()?);
        let confirms = self.may_confirm(from.session, &parameters);
        if !confirms {
            self.switchover.own_edits.check_commit().map_err(|error| vec![error])?;
        }
        self.order_commit(
            now,
            from,
            RequestedChange::Candidate { candidate, parameters, confirms },
        );
        Ok(())
    }

    pub(super) fn may_confirm(&self, session: SessionKey, parameters: &CommitParameters) -> bool {
        let pending = self.head.state().unwrap_or(&self.state).confirmed.as_ref();
        pending.is_some() && commit_step(pending, session, parameters).is_ok()
    }

    fn copy_config(
        &mut self,
        now: Now,
        from: Sender,
        source: Datastore,
        target: Datastore,
    ) -> Result<(), Vec<RequestError>> {
        if source == target {
            return Err(vec![fault::invalid_value("source and target are the same datastore")]);
        }
        match target {
            Datastore::Candidate if source == Datastore::Running => self.discard_changes(from),
            Datastore::Running => {
                self.running_is_writable()?;
                let takes_candidate = source == Datastore::Candidate
                    && self.session.candidate_free_for(from.session).is_ok();
                let (tree, stated) = self.source_tree(from, source)?;
                if takes_candidate {
                    self.switchover.own_edits.check_commit().map_err(|error| vec![error])?;
                    // Running then contains what the candidate contains, as after a commit.
                    self.order_commit(now, from, RequestedChange::Replace(tree, stated));
                } else {
                    self.order_change(now, from, RequestedChange::Replace(tree, stated), false);
                }
                Ok(())
            }
            // Scripts save their work in this way. Running is durable, unless it waits for confirmation.
            Datastore::Startup if source == Datastore::Running => {
                if self.state.confirmed.is_some() {
                    let message = "running cannot be saved while a confirmed commit is pending: confirm it, and it is durable";
                    return Err(vec![
                        fault::operation_failed(message).tagged("quorate:confirmed-commit-pending"),
                    ]);
                }
                self.answer(from.reply, Answer::Ok);
                Ok(())
            }
            // The source or the target is startup.
            Datastore::Candidate | Datastore::Startup => Err(no_startup()),
        }
    }

    /// Returns the content of a datastore in the view that the request is for, and the data that it
    /// states.
    fn source_tree(
        &self,
        from: Sender,
        source: Datastore,
    ) -> Result<(Tree, Stated), Vec<RequestError>> {
        match source {
            Datastore::Running => {
                let member = self.session.scope_of(from.session).member;
                Ok((
                    self.state.running.view(member.as_deref().unwrap_or(self.own_name())),
                    Stated::Everything,
                ))
            }
            Datastore::Candidate => {
                let candidate = self.session.candidate_now()?;
                Ok((candidate.tree().clone(), candidate.stated().clone()))
            }
            Datastore::Startup => Err(no_startup()),
        }
    }

    fn validate_source(
        &mut self,
        now: Now,
        from: Sender,
        source: ConfigSource,
    ) -> Result<(), Vec<RequestError>> {
        let content = match source {
            ConfigSource::Inline(edit) => ValidatedContent::Inline(edit),
            ConfigSource::Url(_) => return Err(no_files()),
            ConfigSource::Datastore(source) => {
                let (tree, stated) = self.source_tree(from, source)?;
                ValidatedContent::Tree(tree, stated)
            }
        };
        self.order_change(now, from, RequestedChange::Validate(content), true);
        Ok(())
    }

    fn lock(&mut self, now: Now, from: Sender, target: Datastore) -> Result<(), Vec<RequestError>> {
        let Some(target) = logged_lock(target) else { return self.lock_candidate(from, now.wall) };
        self.order(now, self.order_of(now, from, RequestContent::Lock(target)));
        Ok(())
    }

    fn unlock(
        &mut self,
        now: Now,
        from: Sender,
        target: Datastore,
    ) -> Result<(), Vec<RequestError>> {
        let Some(target) = logged_lock(target) else { return self.unlock_candidate(from) };
        self.order(now, self.order_of(now, from, RequestContent::Unlock(target)));
        Ok(())
    }
}

/// Returns `None` for the candidate of this node, whose lock is not in the log.
fn logged_lock(target: Datastore) -> Option<LockTarget> {
    match target {
        Datastore::Running => Some(LockTarget::Running),
        Datastore::Startup => Some(LockTarget::Startup),
        Datastore::Candidate => None,
    }
}

/// Returns the error for a request with a URL. Sessions read and write the files themselves.
fn no_files() -> Vec<RequestError> {
    vec![fault::not_supported("the agent has no access to files")]
}

pub(super) fn parameters_of(commit: Commit) -> CommitParameters {
    CommitParameters {
        confirmed: commit.confirmed.map(|confirmed| (confirmed.timeout_s, confirmed.persist)),
        persist_id: commit.persist_id,
    }
}

/// Returns the error for operations on startup. If there is such a datastore, sessions carry them out.
fn no_startup() -> Vec<RequestError> {
    vec![fault::not_supported("there is no startup datastore: running is durable")]
}

/// Returns the error for `<delete-config>`. Running cannot be deleted (RFC 6241, 7.4), and
/// `<discard-changes>` resets the candidate.
fn delete_refused(target: Datastore) -> RequestError {
    let name = match target {
        Datastore::Running => "running",
        Datastore::Candidate => "candidate",
        Datastore::Startup => "startup",
    };
    fault::not_supported(format!("{name} cannot be deleted"))
}
