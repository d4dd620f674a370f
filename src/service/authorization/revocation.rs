//! Ends sessions and subscriptions whose access was taken away.
//!
//! Each request and each update is checked, so that none passes after the change. A timer finds the
//! idle ones.

use crate::limits::{ACCESS_CHECK_MS, INCONCLUSIVE_CHECKS_MAX, LAST_REPLY_MS};
use crate::policy::logins::{LoginState, OpenWork, SessionVerdict, is_release};
use crate::runtime::handle::NotCaughtUp;
use crate::runtime::{clock, lock};
use crate::service::read::consistency::disk_full;
use crate::service::{ClientSession, SessionService};
use quorate_cluster::agent::event::EndCause;
use quorate_cluster::agent::recovery::takeover::with_takeover_advice;
use quorate_model::base::ids::Revision;
use quorate_model::base::time::Timestamp;
use quorate_model::request::access::{check_operation, operation_denied};
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::state::alarms::transports::{TransportSource, TransportState};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::SetOnce;

/// The state of these checks in one session.
#[derive(Default)]
pub(in crate::service) struct AccessWatch {
    /// The hash of the password that this session has given its own user.
    own_hash: Option<String>,
    /// The number of open requests that may take the session's own access away.
    open_changes: usize,
    answered_at: Option<Timestamp>,
    /// True if a subscription has found that the login has ended.
    has_lost_login: bool,
    /// By the module and the name of the operation.
    permits: BTreeMap<(&'static str, &'static str), StreamPermit>,
}

/// Keeps a session from ending before it has answered a request.
pub(in crate::service) struct AnswerGuard<'a> {
    watch: &'a Mutex<AccessWatch>,
}

/// The right of a session to go on with the subscriptions that one operation has begun.
#[derive(Clone)]
pub(crate) struct StreamPermit {
    module: &'static str,
    operation: &'static str,
    withdrawal: Arc<SetOnce<()>>,
}

impl StreamPermit {
    /// Waits until the right is taken away.
    pub(crate) async fn withdrawn(&self) {
        self.withdrawal.wait().await;
    }
}

impl Drop for AnswerGuard<'_> {
    fn drop(&mut self) {
        let mut watch = lock(self.watch);
        watch.open_changes -= 1;
        watch.answered_at = Some(clock::now());
    }
}

impl ClientSession {
    /// Waits until the users and rules of this member are recent enough for a request or an update.
    pub(crate) async fn keep_up(&self) -> Result<(), NotCaughtUp> {
        if self.is_recovery() || self.is_probe {
            return Ok(());
        }
        self.service.agent.catch_up_if_stale().await
    }

    /// Checks that the login still permits an operation. `None` stands for an operation of the
    /// device, or a relayed request.
    pub(in crate::service) async fn check_login(
        &self,
        operation: Option<&str>,
    ) -> Result<(), RequestError> {
        if operation.is_some_and(is_release) {
            return Ok(());
        }
        if self.is_login_doubtful() {
            return Err(with_takeover_advice(disk_full(), self.service.cluster().pair.as_ref()));
        }
        self.keep_up().await?;
        self.check_user_is_current()?;

        let owns_pending_commit = || {
            let cluster = self.service.cluster();
            cluster.confirmed.as_ref().is_some_and(|pending| pending.owner.user == *self.user)
        };
        if self.login_state().await.permits(operation, owns_pending_commit) {
            return Ok(());
        }

        Err(operation_denied(
            None,
            "this login has ended: its user, password, key or certificate is no longer accepted",
        ))
    }

    /// Refuses a user who may have been deleted while this card was out.
    pub(in crate::service) fn check_user_is_current(&self) -> Result<(), RequestError> {
        let is_doubted = self.service.limits.reads.doubts_stored_users
            && !self.is_recovery()
            && !self.is_relayed
            && self.application.is_none()
            && !self.client.login.is_from_settings_file();
        if !is_doubted || !self.service.agent.view().is_recovering {
            return Ok(());
        }

        let cause = "this card has not caught up with its partner since its start, so it serves only \
                     the users of its settings file";
        let error =
            RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, "try again")
                .tagged(AppTag::NoQuorum);
        let error = with_takeover_advice(error, self.service.cluster().pair.as_ref());
        Err(RequestError { message: format!("{cause}: {}", error.message), ..error })
    }

    /// Returns the permit for a subscription that this operation has begun.
    pub(crate) fn stream_permit(
        &self,
        (module, operation): (&'static str, &'static str),
    ) -> StreamPermit {
        let new = || StreamPermit { module, operation, withdrawal: Arc::default() };
        lock(&self.access_watch).permits.entry((module, operation)).or_insert_with(new).clone()
    }

    /// Returns whether a subscription may send what it has selected. Ask after the selection and
    /// `keep_up`: a commit that deletes a user can also end the rules that hid data from it.
    pub(crate) async fn may_go_on(&self, permit: &StreamPermit) -> bool {
        let StreamPermit { module, operation, withdrawal } = permit;
        let rights = self.current_rights().await;
        let has_right = rights.is_none_or(|rights| {
            check_operation(self.schema(), &rights, module, operation).is_ok()
        });
        let has_login = self.login_state().await == LoginState::Valid;
        if !has_login {
            lock(&self.access_watch).has_lost_login = true;
        }
        let is_permitted = has_right && has_login && !self.is_login_doubtful();

        // A withdrawal is final. If the right returns, a new subscription gets a new permit.
        if !is_permitted && withdrawal.set(()).is_ok() {
            lock(&self.access_watch).permits.remove(&(*module, *operation));
        }
        !withdrawal.initialized()
    }

    /// Returns why a session ends that lasts only as long as its requests. A stream can notice the
    /// end of its login before the timer does.
    pub(crate) fn cause_after_last_request(&self) -> EndCause {
        if lock(&self.access_watch).has_lost_login { EndCause::Revoked } else { EndCause::Closed }
    }

    /// Begins a request that may take the access of this session away.
    pub(in crate::service) fn guard_answer(&self) -> AnswerGuard<'_> {
        lock(&self.access_watch).open_changes += 1;
        AnswerGuard { watch: &self.access_watch }
    }

    /// Keeps the session if its commit has changed the password of its own user. The revision
    /// proves that it was not the commit of somebody else at the same time.
    pub(in crate::service) async fn follow_own_password(&self, revision: Option<Revision>) {
        if let Some(revision) = revision
            && let Some(users) = self.service.accounts.system_users()
            && self.login_state().await == LoginState::EndedByCommit
            && let Some(hash) = Box::pin(users.hash_set_by(revision.0, &self.user)).await
        {
            lock(&self.access_watch).own_hash = Some(hash);
        }
    }

    /// Waits until the session must end because its login has. Withdraws permits meanwhile.
    pub(in crate::service) async fn revoked(&self) {
        if self.is_recovery() {
            return std::future::pending().await;
        }

        let mut doubtful_checks = 0;
        loop {
            // With fixed times, all sessions wake together, and a caller that begins again delays
            // no check.
            clock::sleep_until_multiple(ACCESS_CHECK_MS).await;

            // Until then, a new client learns the reason from the reply to its first request.
            doubtful_checks = if self.is_login_doubtful() { doubtful_checks + 1 } else { 0 };
            if doubtful_checks >= INCONCLUSIVE_CHECKS_MAX {
                return;
            }

            let state = self.login_state().await;
            let work =
                OpenWork { is_answering: self.is_answering(), must_confirm: self.must_confirm() };
            match state.verdict(work) {
                SessionVerdict::Stays => {}
                SessionVerdict::CheckLater => continue,
                SessionVerdict::Ends => return,
            }

            let permits: Vec<_> = lock(&self.access_watch).permits.values().cloned().collect();
            for permit in permits {
                self.may_go_on(&permit).await;
            }
        }
    }

    async fn login_state(&self) -> LoginState {
        let own_hash = lock(&self.access_watch).own_hash.clone();
        self.client.login.state(own_hash.as_deref()).await
    }

    /// Returns whether changes that this member could not store may have ended the login.
    fn is_login_doubtful(&self) -> bool {
        self.client.login.can_end() && self.service.agent.view().misses_commits
    }

    fn is_answering(&self) -> bool {
        let watch = lock(&self.access_watch);
        watch.open_changes > 0
            || watch.answered_at.is_some_and(|time| clock::now().ms_since(time) < LAST_REPLY_MS)
    }

    /// Returns whether this session owns the pending confirmed commit.
    pub(in crate::service) fn must_confirm(&self) -> bool {
        let cluster = self.service.cluster();
        cluster.confirmed.as_ref().is_some_and(|pending| Some(pending.owner.session) == self.id())
    }
}

impl SessionService {
    /// Raises an alarm while the list of revoked SSH keys cannot be used. Ends at the shutdown
    /// signal.
    pub(in crate::service) async fn watch_revoked_keys(self) {
        let mut shutdown = self.shutdown();
        while !shutdown.is_requested()
            && let Some(list) = self.accounts.fresh_revoked_keys(Timestamp(0)).await
        {
            let state = TransportState {
                errors: Vec::from_iter(list.error()),
                ..TransportState::default()
            };
            self.report_transport(TransportSource::RevokedKeys, state);

            let pause = Duration::from_millis(ACCESS_CHECK_MS);
            tokio::time::timeout(pause, shutdown.requested()).await.unwrap_or_default();
        }
    }
}
