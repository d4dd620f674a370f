//! Requests that name startup, a file (RFC 6241, 8.7 and 8.8) or a private candidate as their
//! source. The agent has none of these, so the session reads and writes them.

use crate::policy::incoming::Admitted;
use crate::policy::operations::names_file;
use crate::policy::startup::{Save, StartupCopy};
use crate::service::ClientSession;
use crate::service::authorization::access::Authorized;
use crate::service::read::reads::ReadOptions;
use crate::service::write::files::ExportedContent;
use crate::service::write::hidden_data::{narrowed, replaces_hidden};
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use crate::service::write::restoring::{restore_context, send_admitted};
use crate::service::write::startup::Startup;
use quorate_model::base::ids::Revision;
use quorate_model::datastore::apply::tree_of;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::edit::{DefaultOperation, Edit};
use quorate_model::document::Operations;
use quorate_model::request::access::conceal;
use quorate_model::request::edit::editing::edited;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::{ConfigSource, Datastore, Request, UrlRequest};
use quorate_model::state::read::{Read, ReadOutput};
use quorate_model::yang::print::Printer;
use quorate_model::yang::tree::Tree;
use quorate_model::yang::xpath::RetrievalMode;
use std::sync::Arc;

impl ClientSession {
    /// Returns whether `transfer` has something to do. `private` is the private candidate, if there
    /// is one.
    pub(in crate::service) fn needs_transfer(
        &self,
        request: &Request,
        private: Option<&Tree>,
    ) -> bool {
        let reads_private = private.is_some()
            && request.source() == Some(&ConfigSource::Datastore(Datastore::Candidate));
        let names_startup = self.service.startup.kind().is_named_by(request);

        names_file(request) || reads_private || names_startup
    }

    /// Carries out a request for which `needs_transfer` is true.
    pub(super) async fn request_with_transfer(
        &self,
        access: Authorized,
        request: Admitted<Request>,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let has_file = names_file(&request.content);
        let result = match Box::pin(self.transfer(&access, request, None)).await {
            Ok(Some(request)) => Box::pin(send_admitted(self, access, request, options)).await,
            Ok(None) => Ok(Accepted::default()),
            Err(refusal) => Err(refusal),
        };

        if has_file { self.conceal_file(result).await } else { result }
    }

    /// Removes hidden data from the errors of a request with a file. Other errors may repeat what
    /// the request says, but somebody else may have written the file.
    pub(super) async fn conceal_file(
        &self,
        mut result: Result<Accepted, NotAccepted>,
    ) -> Result<Accepted, NotAccepted> {
        if let Err(NotAccepted::Errors(errors)) = &mut result
            && let Some(rights) = self.current_rights().await
        {
            for error in errors {
                if error.tag != ErrorTag::AccessDenied {
                    conceal(error, &rights);
                } else if error.error_type == ErrorType::Application
                    && let Some(mut path) = error.path.take()
                {
                    path.0.truncate(rights.readable_steps(&path));
                    if !path.0.is_empty() {
                        error.path = Some(path);
                    }
                }
            }
        }
        result
    }

    /// Returns the request with its source in it, or `None` if it has been carried out here.
    pub(super) async fn transfer(
        &self,
        access: &Authorized,
        admitted: Admitted<Request>,
        private: Option<&Tree>,
    ) -> Result<Option<Admitted<Request>>, NotAccepted> {
        let Admitted { content: request, partial } = admitted;
        let marked = |content| Admitted { content, partial: partial.clone() };

        match self.startup_copy(&request, private).await? {
            StartupCopy::SavesRunning => {
                self.save(None).await?;
                return Ok(None);
            }
            StartupCopy::Refused => {
                let message = "startup always equals running on this device: change running";
                return Err(RequestError::not_supported(message).into());
            }
            StartupCopy::NoEffect => {
                let view = self.service.leased().await?;
                self.check_running_lock(&view)?;
                return Ok(None);
            }
            StartupCopy::Ordinary => {}
        }

        match request {
            Request::Url(UrlRequest::Edit { file, target, test_option, default_operation }) => {
                let dialect = self.service.server.features.dialect;
                let imported =
                    self.import(file, Operations::for_edit(dialect, default_operation)).await?;
                let edit = imported.map(|edit| dialect.meaning_of(edit));
                return Ok(Some(edit.map(|edit| Request::EditConfig {
                    target,
                    test_option,
                    edit,
                })));
            }
            Request::Url(UrlRequest::Export { file, source, mode }) => {
                let content = self.content_of(marked(source), mode, private).await?;
                self.export(access, file, content).await?;
            }
            Request::Url(UrlRequest::Delete { file }) => self.delete_file(file).await?,
            Request::CopyConfig { source, target: Datastore::Startup } => {
                let source = self.resolve_source(access, marked(source), private).await?;
                let tree = self.next_startup(access, source).await?;
                self.save(Some(tree)).await?;
            }
            Request::DeleteConfig { .. } => self.save(Some(Tree::empty(self.seed()))).await?,
            Request::CopyConfig { source, target } => {
                let source = self.resolve_source(access, marked(source), private).await?;
                return Ok(Some(source.map(|source| Request::CopyConfig { source, target })));
            }
            Request::Validate { source } => {
                let source = self.resolve_source(access, marked(source), private).await?;
                return Ok(Some(source.map(|source| Request::Validate { source })));
            }
            content => return Ok(Some(Admitted { content, partial })),
        }
        Ok(None)
    }

    async fn startup_copy(
        &self,
        request: &Request,
        private: Option<&Tree>,
    ) -> Result<StartupCopy, RequestError> {
        let view = match (request.source(), request.target()) {
            (Some(ConfigSource::Datastore(_)), Some(Datastore::Startup)) => {
                self.service.leased().await?
            }
            _ => self.service.agent.view(),
        };

        let view = self.with_own_candidate(view);
        let equals_running = |source| {
            let content = private.or(view.datastore(source));
            content.is_some_and(|content| content.root.known_equal(&view.running.root))
        };
        Ok(self.service.startup.kind().copy(request, equals_running))
    }

    /// Returns a source that the agent knows.
    async fn resolve_source(
        &self,
        access: &Authorized,
        source: Admitted<ConfigSource>,
        private: Option<&Tree>,
    ) -> Result<Admitted<ConfigSource>, RequestError> {
        let is_mirror = matches!(self.service.startup, Startup::Mirror);
        let edit = match source.content {
            ConfigSource::Url(file) => {
                let imported = self.import(file, Operations::Forbidden).await?;
                return Ok(imported.map(ConfigSource::Inline));
            }
            ConfigSource::Datastore(Datastore::Startup) if is_mirror => {
                return Ok(source.map(|_| ConfigSource::Datastore(Datastore::Running)));
            }
            ConfigSource::Datastore(Datastore::Startup) => {
                self.as_edit(access, Datastore::Startup, private).await?
            }
            ConfigSource::Datastore(Datastore::Candidate) if private.is_some() => {
                self.as_edit(access, Datastore::Candidate, private).await?
            }
            _ => return Ok(source),
        };
        Ok(Admitted { content: ConfigSource::Inline(edit), partial: None })
    }

    /// Returns the edit that replaces everything by the part of a datastore that the user may read.
    async fn as_edit(
        &self,
        access: &Authorized,
        store: Datastore,
        private: Option<&Tree>,
    ) -> Result<Edit, RequestError> {
        let view = self.service.leased().await?;
        let view = self.view_with(view, store, private.cloned()).await?;
        let whole = view.datastore(store).cloned().unwrap_or_default();
        let tree = self.readable(access, store, whole).await?;
        Ok(self.replacing_edit(tree).await)
    }

    async fn replacing_edit(&self, tree: Tree) -> Edit {
        let schema = Arc::clone(self.schema());
        self.work(move || Edit::from_data(&schema, tree.root.as_ref(), DefaultOperation::Replace))
            .await
    }

    /// Returns the content for startup, if the user may make this change and the next start can use
    /// it.
    async fn next_startup(
        &self,
        access: &Authorized,
        source: Admitted<ConfigSource>,
    ) -> Result<Tree, NotAccepted> {
        let mut edit = match source.content {
            ConfigSource::Inline(edit) => self.hashed(edit).await?,
            _ => self.as_edit(access, Datastore::Candidate, None).await?,
        };

        let stored = self.startup(&self.service.agent.view()).await?.unwrap_or_default();
        if source.partial.is_some() {
            let restore =
                restore_context(self, access, Datastore::Startup, stored.clone(), source.partial)
                    .await?;
            edit = self.work(move || restore.narrowed(&edit)).await?;
        } else if replaces_hidden(self, access, &mut edit).await {
            let narrow = narrowed(self, access, Datastore::Startup, stored.clone(), Arc::new(edit));
            edit = Box::pin(narrow).await?.edit;
        }

        // The leader never sees startup, so the session checks the rights to this change.
        let before = Candidate::new(Revision(0), &stored);
        let rights = access.rights().cloned();
        let after = self.compute(move |service, steps| {
            let apply = |candidate: &mut Candidate| candidate.edit(&service.server.schema, &edit);
            edited(apply, &before, &edit, rights.as_deref(), steps)
        });
        let after = after.await.map_err(|mut error| {
            if let Some(rights) = access.rights() {
                conceal(&mut error, rights);
            }
            self.log_if_denied(access, error)
        })?;

        let content = self.replacing_edit(after.tree().clone()).await;
        let validation = Request::Validate { source: ConfigSource::Inline(content) };
        self.prepare_and_send(access.clone(), validation, RequestOptions::new(Save::No)).await?;
        Ok(self.with_owners(access, &stored, after.tree().clone()))
    }

    /// Returns the content of a new file.
    async fn content_of(
        &self,
        source: Admitted<ConfigSource>,
        mode: RetrievalMode,
        private: Option<&Tree>,
    ) -> Result<ExportedContent, RequestError> {
        let schema = Arc::clone(self.schema());
        let seed = self.seed();

        let Admitted { content: edit, partial } = match source.content {
            ConfigSource::Inline(content) => Admitted { content, partial: source.partial },
            ConfigSource::Url(file) => self.import(file, Operations::Forbidden).await?,
            ConfigSource::Datastore(source) => {
                let read = Read::GetConfig { source, filter: None, mode };
                let options = ReadOptions { private: private.cloned(), ..ReadOptions::default() };
                let ReadOutput::Tree(tree, late) = self.read(read, options).await?.output else {
                    unreachable!("this read returns a tree")
                };
                let printer = Printer::new(schema, &tree).adding(late);
                return Ok(ExportedContent { printer, partial: None });
            }
        };

        // Like a datastore, a file gets no passwords in clear text.
        let edit = self.hashed_unchecked(edit).await?;
        let build = move || -> Result<ExportedContent, RequestError> {
            let tree = tree_of(&schema, seed, &edit)?;
            Ok(ExportedContent { printer: Printer::new(schema, &tree), partial })
        };
        self.work(build).await
    }
}
