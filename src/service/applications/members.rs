//! Asks another member about its applications, and answers such queries (PROTOCOL E5).

use crate::app_host::delivery::receipts::{Laggard, WaitLimit};
use crate::limits::{OUTCOME_REQUESTS_MAX, OUTCOME_SHARED_WAIT_MS};
use crate::runtime::lock;
use crate::service::SessionService;
use crate::service::relay::RelayedMessage;
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_cluster::agent::sharing::{ShareAnswer, ShareRequest};
use quorate_cluster::replication::message::shared::RelayedRequest;
use quorate_model::base::ids::Revision;
use quorate_model::request::error::{RequestError, not_ready};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// The beginning of these messages, which continue in JSON. No message of a client has it.
const MARK: &[u8] = b"\0applications";

/// A query to one member. The member of the client has checked the access rules.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum ApplicationsQuery {
    /// Which applications that an ok waits for have not applied this revision?
    Outcome(Revision),
    /// A client has repeated a change, or has made this revision without changing its own view.
    Repetition(Option<Revision>),
    Retry(String),
    /// An operator has retried an application on any member (PROTOCOL L18).
    Retried,
    Forget(String),
}

/// The answer to a query.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct ApplicationsReply {
    pub(super) laggards: Vec<Laggard>,
    /// True if the query names an application that the member does not know.
    pub(super) is_unknown: bool,
    /// The revision up to which no query about an outcome is needed.
    pub(super) applied_through: Revision,
    /// True if the answer says nothing about its active-only applications.
    #[serde(default)]
    pub(super) is_standby: bool,
}

/// The queries to each other member.
#[derive(Default)]
pub(in crate::service) struct MemberOutcomes(Mutex<BTreeMap<String, Arc<MemberQueries>>>);

/// The queries to one member. Clients ask a healthy member one at a time, and share its last answer.
struct MemberQueries {
    in_flight: tokio::sync::Mutex<()>,
    /// The last `applied_through`, and whether it has covered the revision of its own query.
    last: Mutex<(Revision, bool)>,
    /// With these, the queries cannot use up the requests that members relay.
    permits: Semaphore,
}

impl MemberQueries {
    fn new() -> Arc<Self> {
        let (last, permits) =
            (Mutex::new((Revision(0), true)), Semaphore::new(OUTCOME_REQUESTS_MAX));
        Arc::new(Self { in_flight: tokio::sync::Mutex::default(), last, permits })
    }

    fn has_answer_to(&self, query: &ApplicationsQuery) -> bool {
        matches!(query, ApplicationsQuery::Outcome(revision) if *revision <= lock(&self.last).0)
    }
}

fn encode(message: &impl Serialize) -> Vec<u8> {
    [MARK, &serde_json::to_vec(message).unwrap_or_default()].concat()
}

fn decode<T: for<'de> Deserialize<'de>>(bytes: &[u8]) -> Option<T> {
    serde_json::from_slice(bytes.strip_prefix(MARK)?).ok()
}

/// Answers the request of another member, if it is about applications.
pub(crate) async fn reply_to(sessions: &SessionService, message: &[u8]) -> Option<RelayedMessage> {
    let reply = sessions.answer_query(decode(message)?).await;
    Some(RelayedMessage { bytes: encode(&reply), is_error: false })
}

impl SessionService {
    /// Answers a query for this member.
    pub(super) async fn answer_query(&self, query: ApplicationsQuery) -> ApplicationsReply {
        let applications = &self.applications;
        let was_standby = applications.has_standby();
        let laggards = match query {
            ApplicationsQuery::Outcome(revision) => Ok(self.await_revision(revision).await),
            ApplicationsQuery::Repetition(made) => Ok(self.repeat_after(made).await),
            ApplicationsQuery::Retry(name) => applications.retry(&name).await.map(Vec::from_iter),
            ApplicationsQuery::Retried => {
                self.agent.request(SessionEvent::Share(ShareRequest::Retried)).await;
                Ok(Vec::new())
            }
            ApplicationsQuery::Forget(name) => {
                self.forget_application(&name).await.map(|()| Vec::new())
            }
        };
        ApplicationsReply {
            is_unknown: laggards.is_err(),
            laggards: laggards.unwrap_or_default(),
            applied_through: applications.applied_through(),
            is_standby: was_standby || applications.has_standby(),
        }
    }

    /// Waits until the applications of this member have applied a revision that the client of another
    /// member has made. Returns those that have not.
    pub(crate) async fn await_revision(&self, revision: Revision) -> Vec<Laggard> {
        self.await_revision_within(revision, &WaitLimit::default()).await
    }

    pub(super) async fn await_revision_within(
        &self,
        revision: Revision,
        limit: &WaitLimit,
    ) -> Vec<Laggard> {
        self.applications.await_revision(revision, limit, || self.agent.view().misses_commits).await
    }

    async fn repeat_after(&self, made: Option<Revision>) -> Vec<Laggard> {
        let laggards = match made {
            Some(revision) => self.await_revision(revision).await,
            None => Vec::new(),
        };
        if laggards.is_empty() {
            self.applications.repeat(&WaitLimit::default()).await
        } else {
            laggards
        }
    }

    async fn forget_application(&self, name: &str) -> Result<(), RequestError> {
        self.device.forget_providers(name);
        self.applications.remember_providers(&self.device);
        self.applications.forget(name)?;
        if !self.applications.lists(name) {
            self.withdraw_validator(name).await;
        }

        self.store_applications().await;
        Ok(())
    }

    /// Asks another member about the outcome of a change, unless the last answer covers it.
    pub(super) async fn query_shared(
        &self,
        member: &str,
        query: &ApplicationsQuery,
    ) -> Result<ApplicationsReply, RequestError> {
        let queries = self.queries_to(member);

        // The open query may wait for an application that this change does not concern. And the
        // answers of a member with a failure hold only for their own revision.
        let (_, are_answers_shared) = *lock(&queries.last);
        let wait_max = Duration::from_millis(OUTCOME_SHARED_WAIT_MS);
        let _guard = match are_answers_shared {
            true => timeout(wait_max, queries.in_flight.lock()).await.ok(),
            false => None,
        };
        if queries.has_answer_to(query) {
            return Ok(ApplicationsReply::default());
        }

        let _permit = queries.permits.acquire().await;
        if queries.has_answer_to(query) {
            return Ok(ApplicationsReply::default());
        }

        let reply = self.query_applications(member, query).await?;
        let through = reply.applied_through;
        let is_shared =
            !matches!(query, ApplicationsQuery::Outcome(revision) if *revision > through);
        *lock(&queries.last) = (through, is_shared);
        Ok(reply)
    }

    /// Asks another member without using a shared answer, which may date from when it was standby.
    pub(super) async fn query_unshared(
        &self,
        member: &str,
        query: &ApplicationsQuery,
    ) -> Result<ApplicationsReply, RequestError> {
        let queries = self.queries_to(member);
        let _permit = queries.permits.acquire().await;
        self.query_applications(member, query).await
    }

    fn queries_to(&self, member: &str) -> Arc<MemberQueries> {
        let cluster = self.cluster();
        let mut all = lock(&self.member_outcomes.0);
        all.retain(|name, _| cluster.members.iter().any(|it| it.name == *name));
        Arc::clone(all.entry(member.to_owned()).or_insert_with(MemberQueries::new))
    }

    /// Asks another member.
    ///
    /// # Errors
    /// There is no such member, or no answer.
    pub(super) async fn query_applications(
        &self,
        member: &str,
        query: &ApplicationsQuery,
    ) -> Result<ApplicationsReply, RequestError> {
        // Each of the queries can be repeated, so no outcome is in doubt.
        let request =
            RelayedRequest { is_read: true, message: encode(query), ..Default::default() };
        match self
            .agent
            .request(SessionEvent::Share(ShareRequest::Relay(member.into(), request)))
            .await
        {
            Some(Answer::Shared(ShareAnswer::Replied { bytes, .. })) => {
                decode(&bytes).ok_or_else(|| {
                    RequestError::not_supported(format!(
                        "the program of {member} is too old for this"
                    ))
                })
            }
            Some(Answer::Errors(mut errors)) if !errors.is_empty() => Err(errors.remove(0)),
            _ => Err(not_ready("this member takes no part in its cluster".to_owned())),
        }
    }
}
