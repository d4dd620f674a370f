//! The operations of NETCONF on a private candidate (draft-ietf-netconf-privcand).

use super::rebase::Extent;
use super::{PrivateCandidate, SizedCandidate, unedited};
use crate::limits::SHELL_PREVIEW_STEPS_MAX;
use crate::policy::incoming::{Admitted, Destination, Incoming};
use crate::policy::operations::{CandidateKind, names_file};
use crate::service::authorization::access::Authorized;
use crate::service::write::is_conflict;
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use crate::service::write::restoring::send_admitted;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::access::{PRIVATE_CANDIDATE_MODULE, concealed};
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{
    ConfigSource, Datastore, Request, Resolution, TestOption, Transaction, TransactionKind,
};
use quorate_model::yang::tree::{KeyPath, Tree};
use quorate_model::yang::validate::preview;
use std::sync::Arc;

const CONFLICT_ADVICE: &str =
    "running was changed here too: send <update> with prefer-candidate or prefer-running";
const CANDIDATE: Datastore = Datastore::Candidate;

impl PrivateCandidate<'_> {
    /// Returns the whole content, for a read that checks the rights of the user.
    pub(crate) async fn content(&mut self, extent: Extent) -> Result<Tree, RequestError> {
        self.take_back_undone().await;
        self.resume()?;

        if !self.has_changes() {
            let service = &self.session.service;
            let view = service.newest(Some(service.limits.reads.consistency)).await?;
            return self.content_to_show(&view, extent).await;
        }
        Ok(self.candidate.tree().clone())
    }

    /// Carries out a request in which `candidate` means this one.
    pub(crate) async fn request(
        &mut self,
        request: Incoming<Request>,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let session = self.session;
        let mut admitted = match options.scope.member {
            Some(_) => request.admit(Destination::Any)?,
            None => self.admit(request)?,
        };

        let request = &mut admitted.content;
        let has_file = names_file(request);
        // These operations are recorded in the methods that all front ends share.
        let is_recorded_later =
            matches!(request.name(), "commit" | "edit-config" | "edit-data" | "validate");
        let record = (has_file || !is_recorded_later).then(|| session.record_request(request));

        let mut result = self.carry_out(admitted, options).await;
        if has_file {
            result = session.conceal_file(result).await;
        }

        if let Some(record) = record {
            record.finish_request(&result);
        }
        result
    }

    async fn carry_out(
        &mut self,
        mut admitted: Admitted<Request>,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let session = self.session;
        let request = &admitted.content;
        let access = session.authorize_request(request, CandidateKind::Private).await?;
        match request {
            Request::DiscardChanges => return Ok(self.discarded()),
            Request::Unlock { .. } => return Ok(self.unlock()?),
            _ => {}
        }
        let content = self.content(Extent::Part).await?;

        if *request == (Request::Validate { source: ConfigSource::Datastore(CANDIDATE) }) {
            return self.validate().await;
        }
        let source = ConfigSource::Datastore(CANDIDATE);
        let is_copied = *request == (Request::CopyConfig { source, target: Datastore::Running });
        let content = if is_copied && self.has_changes() {
            self.as_copied(access.clone()).await
        } else {
            content
        };
        if session.needs_transfer(request, Some(&content)) {
            let Some(rest) = session.transfer(&access, admitted, Some(&content)).await? else {
                return Ok(Accepted::default());
            };
            admitted = rest;
        }

        let Admitted { content: request, partial } = admitted;
        match request {
            Request::EditConfig { target: CANDIDATE, test_option, edit } => {
                self.tested_edit(access, Admitted { content: edit, partial }, test_option).await?
            }
            Request::EditData { target: CANDIDATE, edit } => {
                self.add_admitted(access, Admitted { content: edit, partial }, self.bytes).await?
            }
            Request::CopyConfig { source: ConfigSource::Inline(edit), target: CANDIDATE } => {
                self.add_admitted(access, Admitted { content: edit, partial }, 0).await?
            }
            Request::CopyConfig { target: CANDIDATE, .. } | Request::DeleteConfig { .. } => {
                self.discard()
            }
            Request::Lock { .. } => self.lock()?,
            Request::Commit(commit) => {
                let transaction = Transaction { commit: Some(commit), ..Transaction::default() };
                return self.transact_with(transaction, options).await.map_err(advising_update);
            }
            content => {
                let accepted =
                    send_admitted(session, access, Admitted { content, partial }, options).await?;
                // Running has its changes now, as after a commit.
                if is_copied {
                    self.discard();
                }
                return Ok(accepted);
            }
        }
        Ok(Accepted::default())
    }

    /// Returns the content without the nodes of running whose `when` the edits have made false. If the
    /// steps are used up, the copy names them in an error.
    async fn as_copied(&self, access: Authorized) -> Tree {
        let (schema, candidate) = (Arc::clone(self.session.schema()), self.candidate.clone());
        let settle = move || {
            let stays = |path: &KeyPath| Ok(candidate.explicit().has(path));
            let is_decided =
                |node| access.rights().is_none_or(|rights| rights.reads_whens_of(node));
            let steps = Steps::only(SHELL_PREVIEW_STEPS_MAX);
            let tree =
                preview(&schema, [candidate.base(), candidate.tree()], &stays, &is_decided, &steps);
            tree.unwrap_or_else(|_| candidate.tree().clone())
        };
        self.session.work(settle).await
    }

    fn lock(&mut self) -> Result<(), RequestError> {
        if self.is_locked {
            let message = "this session already holds the lock";
            let holder = self.session.id().map_or(0, |id| id.0);
            return Err(RequestError::new(ErrorType::Protocol, ErrorTag::LockDenied, message)
                .with(ErrorInfo::SessionId(holder)));
        }

        self.is_locked = true;
        Ok(())
    }

    fn unlock(&mut self) -> Result<Accepted, RequestError> {
        if !self.is_locked {
            let message = "this session does not hold the lock";
            return Err(RequestError::new(ErrorType::Protocol, ErrorTag::OperationFailed, message));
        }

        // The changes end with the lock, as in the shared candidate (RFC 6241, 8.3.5.2).
        self.is_locked = false;
        Ok(self.discarded())
    }

    fn discarded(&mut self) -> Accepted {
        self.discard();
        Accepted::default()
    }

    async fn validate(&mut self) -> Result<Accepted, NotAccepted> {
        let transaction = Transaction { kind: TransactionKind::Validate, ..Transaction::default() };
        self.transact(transaction).await
    }

    /// Makes an edit with a `<test-option>` (RFC 6241, 7.2).
    async fn tested_edit(
        &mut self,
        access: Authorized,
        edit: Admitted<Edit>,
        test: TestOption,
    ) -> Result<(), NotAccepted> {
        let before = SizedCandidate { candidate: self.candidate.clone(), bytes: self.bytes };
        self.add_admitted(access, edit, self.bytes).await?;

        if test != TestOption::TestOnly {
            return Ok(());
        }

        let tested = self.validate().await.map(drop);
        self.set_content(before);
        tested
    }

    /// Carries out `<update>`: bases the changes on the newest revision.
    pub(crate) async fn resolve(&mut self, resolution: Resolution) -> Result<(), NotAccepted> {
        let session = self.session;
        let view = session.service.leased().await?;
        let access = session.authorize(&view, PRIVATE_CANDIDATE_MODULE, "update").await?;

        self.take_back_undone().await;
        self.resume()?;
        if resolution == Resolution::PreferCandidate {
            return Ok(self.update().await?);
        }

        let own = self.candidate.clone();
        let newest = unedited(&view, &self.scope)?;
        let schema = Arc::clone(session.schema());
        let update = move || match resolution {
            Resolution::PreferRunning => {
                Ok(own.yielding_to(&schema, newest.base_revision(), newest.tree()))
            }
            _ => own.moved_to(&schema, newest.base_revision(), newest.tree()),
        };

        let conflict = |path| {
            RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, CONFLICT_ADVICE)
                .tagged(AppTag::Conflict)
                .at(path)
        };
        self.candidate = session.work(update).await.map_err(|paths| {
            let mut errors = paths.into_iter().map(conflict).collect();
            if let Some(rights) = access.rights() {
                errors = concealed(errors, rights);
            }
            NotAccepted::Errors(errors)
        })?;
        Ok(())
    }
}

/// Replaces the advice in conflicts, which is meant for the shared candidate.
fn advising_update(mut refusal: NotAccepted) -> NotAccepted {
    if let NotAccepted::Errors(errors) = &mut refusal {
        for error in errors {
            if is_conflict(error) {
                error.message = CONFLICT_ADVICE.to_owned();
            }
        }
    }
    refusal
}
