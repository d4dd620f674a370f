//! Requests to the agent: each is authorized, has its passwords hashed, and is submitted.

use crate::app_host::delivery::receipts::{AwaitedRequest, WaitLimit};
use crate::app_host::link::ApplicationLink;
use crate::peer::security::authority::{self, AuthorityError};
use crate::policy::incoming::{Admitted, Destination, Incoming};
use crate::policy::operations::CandidateKind;
use crate::policy::startup::Save;
use crate::runtime::network::admission::MemoryReservation;
use crate::runtime::random;
use crate::service::ClientSession;
use crate::service::applications::outcome::{ChangeEffect, Unapplied, Wait};
use crate::service::applications::secrets::mask_vetoes;
use crate::service::audit::confirm_timeout_s;
use crate::service::auth::host_keys;
use crate::service::authorization::access::Authorized;
use crate::service::write::commit::changes_running;
use crate::service::write::rejoin::Rejoin;
use crate::service::write::restoring::send_admitted;
use crate::service::write::site_flip::SiteFlip;
use crate::service::write::startup::{STARTUP_NEEDS_SINGLE, Startup};
use quorate_cluster::agent::event::{Answer, Entropy, SessionEvent};
use quorate_cluster::limits::OWN_VERDICT_WAIT_MS;
use quorate_model::base::ids::Revision;
use quorate_model::datastore::conditions::ChangeConditions;
use quorate_model::datastore::etag_revisions::{ClientEtags, Versions};
use quorate_model::request::access::concealed;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError, not_ready};
use quorate_model::request::etags::check_etags;
use quorate_model::request::operations::{
    ClusterRequest, ConfigSource, Datastore, IdempotencyKey, Request, ViewScope,
};
use quorate_model::yang::path_text::parse_schema_path;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The properties of a request other than its content.
#[derive(Clone)]
pub(crate) struct RequestOptions {
    pub(crate) save: Save,
    /// The id by which `get-outcome` finds the request.
    pub(crate) message_id: String,
    /// The idempotency key of the client.
    pub(crate) transaction: Option<IdempotencyKey>,
    pub(crate) scope: ViewScope,
    /// The conditions that must hold, or else nothing changes.
    pub(crate) conditions: ChangeConditions,
    /// Memory that stays reserved until the agent has answered, even if the session ends earlier.
    pub(crate) memory: Option<Arc<MemoryReservation>>,
}

impl RequestOptions {
    /// Returns the options of a plain request. There is no default, so that every front end states
    /// `save`.
    pub(crate) fn new(save: Save) -> Self {
        Self {
            save,
            message_id: String::new(),
            transaction: None,
            scope: ViewScope::default(),
            conditions: ChangeConditions::default(),
            memory: None,
        }
    }
}

/// The result of a successful request. Its effect is durable.
#[derive(Debug, Default)]
pub(crate) struct Accepted {
    /// The revision of running after it, if it has made a line in the history.
    pub(crate) revision: Option<Revision>,
    /// True if it has confirmed or extended a pending commit.
    pub(crate) confirms: bool,
    /// True if the change is in use on this member, but the cluster may still refuse it.
    pub(crate) is_provisional: bool,
    /// The names and values of the output of an operation of the cluster.
    pub(crate) output: Option<Vec<(&'static str, String)>>,
    /// The applications that have not applied the change, although the ok has waited for them.
    pub(crate) unapplied: Option<Unapplied>,
    /// The validators that no member could ask about it, separated by spaces.
    pub(crate) unchecked_by: Option<String>,
}

/// The reason why a request has no ok.
#[derive(Debug)]
pub(crate) enum NotAccepted {
    /// All errors, as far as the user may see them. There is at least one. Nothing has changed,
    /// unless one of them is `quorate:outcome-unknown`.
    Errors(Vec<RequestError>),
    /// The agent has ended. The request may still take effect.
    Unanswered,
}

impl Accepted {
    /// Returns the header fields of RESTCONF and gNMI with its warnings.
    #[cfg(feature = "http")]
    pub(crate) fn warning_fields(&self) -> Vec<(&'static str, String)> {
        let unchecked = self.unchecked_by.clone().map(|names| ("quorate-unchecked", names));
        let unapplied = self.unapplied.iter().flat_map(Unapplied::header_fields);
        unapplied.chain(unchecked).collect()
    }

    /// Returns its warnings in one sentence.
    #[cfg(feature = "gnmi")]
    pub(crate) fn warning(&self) -> Option<String> {
        let unchecked = self.unchecked_by.as_ref().map(|names| format!("not checked by {names}"));
        let unapplied = self.unapplied.as_ref().map(Unapplied::summary);

        let warnings = Vec::from_iter([unchecked, unapplied].into_iter().flatten());
        (!warnings.is_empty()).then(|| format!("committed, but {}", warnings.join(", and ")))
    }
}

impl From<RequestError> for NotAccepted {
    fn from(error: RequestError) -> Self {
        Self::Errors(vec![error])
    }
}

impl NotAccepted {
    /// Returns the errors for a protocol that must answer every request.
    pub(crate) fn into_errors(self) -> Vec<RequestError> {
        match self {
            Self::Errors(errors) => errors,
            Self::Unanswered => vec![first_error(None)],
        }
    }

    /// Returns the error for a protocol that has room for only one.
    pub(crate) fn into_first(self) -> RequestError {
        first_error(Some(Answer::Errors(self.into_errors())))
    }
}

impl ClientSession {
    /// Carries out a request. The next `request` or `cluster` of this session must wait for the
    /// result.
    pub(crate) async fn request(
        &self,
        request: Incoming<Request>,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let mut admitted = match options.scope.member {
            Some(_) => request.admit(Destination::Any)?,
            None => self.admit(request, None)?,
        };

        let record = self.record_request(&mut admitted.content);
        let result = self.authorize_and_route(admitted, options).await;
        record.finish_request(&result);
        result
    }

    async fn authorize_and_route(
        &self,
        admitted: Admitted<Request>,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let request = &admitted.content;
        self.open().await?;
        let access = self.authorize_request(request, CandidateKind::Shared).await?;
        if request.touches_candidate() || request.names(Datastore::Startup) {
            self.check_own_view(&options.scope)?;
        }

        if !self.needs_transfer(request, None) {
            return send_admitted(self, access, admitted, options).await;
        }
        Box::pin(self.request_with_transfer(access, admitted, options)).await
    }

    /// Carries out a request that the agent understands as it is.
    pub(super) async fn prepare_and_send(
        &self,
        access: Authorized,
        request: Request,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let session = self.open().await?;
        if request.changes_running() {
            self.ensure_startup().await?;
        }
        let request = self.hash_passwords(request).await?;
        self.check_subscriptions(&access, &request).await?;

        let reads_candidate = matches!(request, Request::Commit(_))
            || request.source() == Some(&ConfigSource::Datastore(Datastore::Candidate));

        let RequestOptions { save, message_id, transaction, scope, conditions, memory } = options;
        let event =
            SessionEvent::Request { session, message_id, request, transaction, scope, conditions };
        let mut result = self.send_and_await(access, event, save, memory).await;

        if let Err(NotAccepted::Errors(errors)) = &mut result
            && let Some(error) = errors.first_mut().filter(|_| reads_candidate)
            && let Some(changes) = &self.service.cluster().candidate_changes
        {
            changes.add_to(error, session.id);
        }
        result
    }

    /// Returns the etags of running, as far as this node knows it.
    pub(crate) fn versions(&self) -> Option<Versions> {
        self.service.agent.view().versions.clone()
    }

    /// Checks etags in advance.
    pub(crate) async fn check_conditions(&self, etags: &ClientEtags) -> Result<(), RequestError> {
        let view = self.service.leased().await?;
        match &view.versions {
            Some(versions) => check_etags(self.schema(), versions, etags),
            None => Ok(()),
        }
    }

    /// Carries out an operation of the module `quorate-cluster`.
    pub(crate) async fn cluster(
        &self,
        request: ClusterRequest,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let record = self.record_cluster(&request);
        let result = self.run_cluster_operation(request, options).await;
        record.finish_request(&result);
        result
    }

    async fn run_cluster_operation(
        &self,
        request: ClusterRequest,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        self.open().await?;
        let access = self.authorize_cluster(&request).await?;

        // A token would let a second member join.
        if matches!(request, ClusterRequest::Token { .. })
            && matches!(self.service.startup, Startup::Distinct(_))
        {
            return Err(RequestError::not_supported(STARTUP_NEEDS_SINGLE).into());
        }

        // Log the request and not its answer, because the operation may take effect without one.
        if !matches!(request, ClusterRequest::Outcome { .. }) {
            self.log_cluster_operation(&access);
        }

        match &request {
            ClusterRequest::Flip { site, is_forced } => {
                let flip = SiteFlip { session: self, access, is_forced: *is_forced };
                Box::pin(flip.to_site(site)).await
            }
            ClusterRequest::Rejoin { member, is_test } => {
                let member = member.as_deref();
                let rejoin = Rejoin { session: self, access, member, is_test: *is_test };
                Box::pin(rejoin.run(options)).await
            }
            ClusterRequest::RetryApplication { name, member } => {
                let unapplied =
                    Box::pin(self.service.retry_application(name, member.as_deref())).await?;
                match self.as_readable(&access, unapplied) {
                    Some(unapplied) => Err(unapplied.into_error().into()),
                    None => Ok(Accepted::default()),
                }
            }
            ClusterRequest::ForgetApplication { name, member } => {
                Box::pin(self.service.forget_on(name, member.as_deref())).await?;
                Ok(Accepted::default())
            }
            ClusterRequest::ReleaseApplication { name, .. } => {
                let may_release_required = access.rights().is_none_or(|it| it.are_unlimited());
                let request =
                    ClusterRequest::ReleaseApplication { name: name.clone(), may_release_required };
                let accepted = self.submit_to_cluster(access, request, options).await?;
                Box::pin(self.service.store_applications()).await;
                Ok(accepted)
            }
            _ => self.submit_to_cluster(access, request, options).await,
        }
    }

    /// Passes an authorized operation of the cluster to the agent.
    pub(super) async fn submit_to_cluster(
        &self,
        access: Authorized,
        request: ClusterRequest,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let session = self.open().await?;
        let fresh = fresh_for(&request).map_err(|error| {
            RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, error.to_string())
        })?;

        let RequestOptions { save, message_id, transaction, scope, memory, .. } = options;
        let event = SessionEvent::Cluster {
            session,
            message_id,
            request,
            transaction,
            scope,
            entropy: fresh,
        };
        self.send_and_await(access, event, save, memory).await
    }

    /// Sends a request to the agent. An ok waits for the applications.
    async fn send_and_await(
        &self,
        access: Authorized,
        event: SessionEvent,
        save: Save,
        memory: Option<Arc<MemoryReservation>>,
    ) -> Result<Accepted, NotAccepted> {
        let awaiting = self.id().filter(|_| self.service.has_applications());
        let awaited = awaiting.map(|id| self.service.applications.begin_request(id));
        let changes_running = changes_running(&event);
        let longest_wait = self.longest_wait(&event);

        // The empty commit of a reader must not save the changes of others. But a user may have
        // given up its rights in the commit that it confirms.
        let is_reader = access.is_read_only() && self.service.cluster().confirmed.is_none();
        let save = if is_reader { Save::No } else { save };

        let may_end_login = changes_running || matches!(event, SessionEvent::Cluster { .. });
        let _answer = may_end_login.then(|| self.guard_answer());

        let mut accepted = Accepted::default();
        match self.send_and_save(event, save, memory).await? {
            Some(Answer::Ok) => {}
            Some(Answer::Committed { revision, confirms, unchecked_by }) => {
                accepted.unchecked_by = unchecked_by;
                accepted.revision = revision;
                accepted.confirms = confirms;
            }
            Some(Answer::Provisional) => accepted.is_provisional = true,
            Some(Answer::Output(output)) => accepted.output = Some(output),
            Some(Answer::Refused(why)) => return Err(not_ready(why).into()),
            Some(Answer::Errors(mut errors)) => {
                self.name_operation(&access, &mut errors);
                self.log_denials(&access, &errors);
                mask_vetoes(self, &mut errors);
                if let [error] = &mut *errors
                    && error.is(AppTag::ConfirmedCommitPending)
                    && let Some(pending) = &self.service.cluster().confirmed
                {
                    pending.add_remaining_time(error);
                }
                if let Some(rights) = access.rights() {
                    errors = concealed(errors, rights);
                }
                return Err(NotAccepted::Errors(errors));
            }
            _ => return Err(NotAccepted::Unanswered),
        }

        self.follow_own_password(accepted.revision).await;
        if let Some(effect) = awaited.and_then(|it| effect_of(it, &accepted, changes_running)) {
            let follower = self.application.as_ref().filter(|_| self.follows_changes);
            let author = follower.map(|link| link.name().to_owned());
            let limit = WaitLimit { until: longest_wait.map(|time| Instant::now() + time), author };
            let wait = &Wait { is_for_all_members: !self.follows_changes, limit };
            let unapplied = Box::pin(self.service.await_applications(effect, wait)).await;
            accepted.unapplied = self.as_readable(&access, unapplied);
        }
        Ok(accepted)
    }

    /// Returns for how long the ok of a request may wait for the applications, if that has a limit of its own.
    fn longest_wait(&self, event: &SessionEvent) -> Option<Duration> {
        // The request may come from a commit hook, for which the hooks of other applications may wait in turn.
        // So may any request on a second connection of an application.
        let may_be_hook = |link: &ApplicationLink| match self.follows_changes {
            true => link.open_commit().is_some(),
            false => self.service.applications.is_awaited(link.name()),
        };
        if self.application.as_ref().is_some_and(may_be_hook) {
            return Some(Duration::from_millis(OWN_VERDICT_WAIT_MS));
        }

        // The manager needs the other half to test the change, and to confirm it.
        let SessionEvent::Request { request, .. } = event else { return None };
        Some(Duration::from_secs(confirm_timeout_s(request)?.into()) / 2)
    }

    /// Returns the applications without their reasons, unless the user may read those.
    fn as_readable(&self, access: &Authorized, unapplied: Option<Unapplied>) -> Option<Unapplied> {
        let mut unapplied = unapplied?;
        if !self.may_read_all(access, "/quorate-cluster:cluster-state/application/last-error") {
            unapplied.conceal_reasons();
        }
        Some(unapplied)
    }

    /// The reason of an application can contain any data that it has seen.
    pub(super) fn may_read_all(&self, access: &Authorized, path: &str) -> bool {
        let Some(rights) = access.rights() else { return true };

        let leaf = parse_schema_path(self.schema(), path).and_then(|mut nodes| nodes.pop());
        leaf.is_some_and(|leaf| rights.may_read_all_of(leaf) == Some(true))
    }
}

/// Returns what an accepted request means for the applications. If one that `changes_running` has
/// made no revision, it may repeat an earlier one.
fn effect_of(
    awaited: AwaitedRequest<'_>,
    accepted: &Accepted,
    changes_running: bool,
) -> Option<ChangeEffect> {
    // The change of another member's node-local data is not in the view of this member.
    match awaited.receipts() {
        Some(receipts) => Some(ChangeEffect::Revision(accepted.revision, receipts)),
        None if accepted.confirms => Some(ChangeEffect::Confirmation),
        None if changes_running => Some(ChangeEffect::Repetition(accepted.revision)),
        None => None,
    }
}

/// The reason why the random bytes or keys for an operation could not be created.
#[derive(Debug, thiserror::Error)]
enum FreshError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Authority(#[from] AuthorityError),
}

/// Creates the random bytes and keys that the agent cannot create.
fn fresh_for(request: &ClusterRequest) -> Result<Entropy, FreshError> {
    let mut fresh = Entropy { random: random::bytes()?, authority: None, host_keys: None };
    match request {
        ClusterRequest::SetHostKeys { are_new: true } => {
            fresh.host_keys = Some(Arc::new(host_keys::generate()?));
        }
        ClusterRequest::Init { name, .. } => fresh.authority = Some(authority::create(name)?),
        _ => {}
    }
    Ok(fresh)
}

/// Returns the first error in an answer of the agent. Without one, the outcome is unknown.
pub(in crate::service) fn first_error(answer: Option<Answer>) -> RequestError {
    match answer {
        Some(Answer::Errors(mut errors)) if !errors.is_empty() => errors.swap_remove(0),
        Some(_) | None => {
            let message = "the agent has ended, so the outcome of the request is not known";
            RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
                .tagged("quorate:outcome-unknown")
        }
    }
}
