//! Requests that change or lock data, with their transaction ids, and the operations that a session prepares itself.

use super::NetconfConnection;
use crate::frontend::end_reason::SessionEndReason;
use crate::limits::PRIVATE_CANDIDATE_BYTES_MAX;
use crate::policy::incoming::Incoming;
use crate::service::read::compare::ComparedData;
use crate::service::write::candidate::{Extent, PrivateCandidate};
use crate::service::write::confirmation::ConfirmationStep;
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use quorate_model::datastore::etag_revisions::{ClientEtags, Etag};
use quorate_model::request::error::RequestError;
use quorate_model::request::etags::UNKNOWN;
use quorate_model::request::operations::{Datastore, Request, TestOption, UrlRequest};
use quorate_model::state::compare::Compare;
use quorate_model::state::read::DataSource;
use quorate_model::yang::tree::Tree;
use quorate_protocols::netconf::compare::differences;
use quorate_protocols::netconf::partial_lock::granted;
use quorate_protocols::netconf::rpc::PreparedOperation;
use quorate_protocols::netconf::txid::TxidOptions;
use std::sync::Arc;

/// The effect of a request on the transaction ids that the next commit of its session checks.
#[derive(Clone, Copy, PartialEq)]
enum Staging {
    None,
    Adds,
    Uses,
    Drops,
}

impl Staging {
    fn from_request(request: &Request) -> Self {
        match request {
            _ if !request.touches_candidate() => Self::None,
            _ if request.changes_running() => Self::Uses,
            Request::EditConfig { test_option: TestOption::TestOnly, .. }
            | Request::Lock { .. } => Self::None,
            Request::EditConfig { .. }
            | Request::EditData { .. }
            | Request::Url(UrlRequest::Edit { .. }) => Self::Adds,
            _ if request.target().is_none_or(|it| it != Datastore::Candidate)
                && *request != Request::DiscardChanges =>
            {
                Self::None
            }
            _ => Self::Drops,
        }
    }
}

impl<'a> NetconfConnection<'a> {
    /// Returns the private candidate, if the client has asked for one.
    fn private(&mut self) -> Option<&mut PrivateCandidate<'a>> {
        let new = || Box::new(self.session.candidate(PRIVATE_CANDIDATE_BYTES_MAX).for_session());
        self.machine.has_private_candidate().then(|| &mut **self.private.get_or_insert_with(new))
    }

    /// Returns the content of the private candidate, if there is one and `is_read`.
    pub(super) async fn private_content(
        &mut self,
        is_read: bool,
        extent: Extent,
    ) -> Result<Option<Tree>, RequestError> {
        let Some(private) = self.private().filter(|_| is_read) else { return Ok(None) };
        let content = Box::pin(private.content(extent)).await;
        private.park();
        content.map(Some)
    }

    /// Carries out a request, unless it confirms a commit too late.
    pub(super) async fn submit_request(
        &mut self,
        request: Request,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let (session, step) = (self.session, ConfirmationStep::from_request(&request));
        if let Err(error) = self.confirmation.check(session, step).await {
            drop(self.machine.take_txid());
            session.log_refusal("commit", error.tag);
            return Err(error.into());
        }

        let result = self.carry_out(request, options).await;
        self.confirmation.follow(session, step, &result).await?;
        result
    }

    async fn carry_out(
        &mut self,
        request: Request,
        mut options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let (TxidOptions { etags, with_etag }, staging) =
            (self.machine.take_txid(), Staging::from_request(&request));
        let changes_running = request.changes_running();
        let before = with_etag.then(|| self.session.versions()).flatten();
        options.conditions.etags = match staging {
            Staging::Uses => self.staged.clone(),
            Staging::None if changes_running => etags.clone(),
            Staging::None | Staging::Adds | Staging::Drops => ClientEtags::new(),
        };
        // Another session may commit the shared candidate, and would not check them.
        if staging == Staging::Adds && !etags.is_empty() && self.private().is_none() {
            self.session.check_conditions(&etags).await?;
        }
        let session = self.session;
        let touches_candidate = request.touches_candidate();
        let request = Incoming::new(request, self.machine.export_marks());
        let accepted = match self.private().filter(|_| touches_candidate) {
            Some(private) => {
                let result = Box::pin(private.request(request, options)).await;
                private.park();
                result?
            }
            None => session.request(request, options).await?,
        };
        match staging {
            Staging::Adds => self.staged.extend(etags),
            Staging::Uses | Staging::Drops => self.staged.clear(),
            Staging::None => {}
        }
        if with_etag {
            // The id must not stand for later changes of others, which the client has not seen.
            let etag = match accepted.revision {
                Some(own) => session.versions().map(|it| Etag {
                    revision: it.etag_revisions.revision_of(None).min(own),
                    ..it.newest
                }),
                None => before.map(|it| it.etag_of(None)),
            };
            self.machine.set_etag(Some(
                etag.filter(|_| changes_running).map_or(UNKNOWN.to_owned(), |it| it.to_string()),
            ));
        }
        Ok(accepted)
    }

    /// Carries out an operation, and sends the reply.
    pub(super) async fn prepare(
        &mut self,
        operation: PreparedOperation,
    ) -> Result<(), SessionEndReason> {
        let content = match operation {
            PreparedOperation::PartialLock(selects) => {
                let locked =
                    self.session.lock_part(selects, self.options(String::new(), None)).await;
                locked.map(|lock| granted(self.session.schema(), lock.id, &lock.nodes))
            }
            PreparedOperation::Compare(compare) => {
                self.compare(*compare).await.map_err(NotAccepted::from)
            }
            PreparedOperation::Update(resolution) => {
                let message = "this session uses the shared candidate: a client asks for a private one with the capability \
                               :private-candidate in its hello";
                let updated = match self.private() {
                    Some(private) => {
                        let result = private.resolve(resolution).await;
                        private.park();
                        result
                    }
                    None => Err(RequestError::not_supported(message).into()),
                };
                return self.reply(updated.map(|()| Accepted::default())).await;
            }
        };
        match content {
            Ok(xml) => {
                let reply = self.machine.called(&xml);
                self.write(&reply).await
            }
            Err(errors) => self.reply(Err(errors)).await,
        }
    }

    async fn compare(&mut self, compare: Compare) -> Result<Vec<u8>, RequestError> {
        let private = self
            .private_content(
                compare.datastores.contains(&DataSource::Configuration(Datastore::Candidate)),
                Extent::Part,
            )
            .await?;
        let ComparedData { sides, incomplete, is_stale } =
            self.session.compared(&compare, private).await?;
        self.machine.mark_incomplete(&incomplete);
        if is_stale {
            self.machine.mark_stale();
        }
        let schema = Arc::clone(self.session.schema());
        let xml = self.session.copy(move || differences(&schema, &compare, &sides)).await?;

        // The reply has the text once more.
        self.session.count_copy(2 * xml.len())?;
        Ok(xml)
    }
}
