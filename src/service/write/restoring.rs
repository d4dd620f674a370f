//! Carries out the replacements that do not see all data, because of their user or of a partial export.

use crate::policy::incoming::Admitted;
use crate::policy::restore::{Restore, affected_tops, replaces};
use crate::service::ClientSession;
use crate::service::authorization::access::Authorized;
use crate::service::write::hidden_data::{narrowed, replaces_hidden};
use crate::service::write::is_conflict;
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use quorate_model::datastore::apply::tree_of;
use quorate_model::datastore::conditions::digest_at;
use quorate_model::datastore::edit::{DefaultOperation, Edit, EditOperation};
use quorate_model::nacm::replacing::NarrowedEdit;
use quorate_model::request::edit::path_edit::in_sequence;
use quorate_model::request::error::RequestError;
use quorate_model::request::export_mark::PartialMark;
use quorate_model::request::operations::{Datastore, Request, ViewScope};
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

/// Passes an admitted request to the agent.
pub(super) async fn send_admitted(
    session: &ClientSession,
    access: Authorized,
    admitted: Admitted<Request>,
    options: RequestOptions,
) -> Result<Accepted, NotAccepted> {
    let Admitted { content: mut request, partial } = admitted;

    if let Some(target @ (Datastore::Running | Datastore::Candidate)) = request.target()
        && let Some(edit) = request.edit_mut()
        && let mark = partial.filter(|_| replaces(edit))
        && (mark.is_some() || replaces_hidden(session, &access, edit).await)
    {
        let edit = Arc::new(std::mem::take(edit));
        let replacement = Replacement { session, access, mark, edit, request };
        return match target {
            Datastore::Running => Box::pin(replacement.replace_running(options)).await,
            _ => Box::pin(replacement.replace_candidate(options)).await,
        };
    }
    session.prepare_and_send(access, request, options).await
}

/// Gathers the inputs for a replacement of `content`, which is that of `target`.
pub(super) async fn restore_context(
    session: &ClientSession,
    access: &Authorized,
    target: Datastore,
    content: Tree,
    partial: Option<PartialMark>,
) -> Result<Restore, RequestError> {
    Ok(Restore {
        readable: session.readable(access, target, content).await?,
        schema: Arc::clone(session.schema()),
        user: Arc::clone(&session.user),
        reads_everything: !access.is_partial(),
        running: session.service.agent.view().running.clone(),
        cleared: Vec::new(),
        partial,
    })
}

/// A request whose edit has been taken out of it.
struct Replacement<'a> {
    session: &'a ClientSession,
    access: Authorized,
    /// The mark of a partial export.
    mark: Option<PartialMark>,
    edit: Arc<Edit>,
    request: Request,
}

impl Replacement<'_> {
    /// The edit is right for one content of the replaced data, so it begins again if others change
    /// these first.
    async fn replace_running(self, options: RequestOptions) -> Result<Accepted, NotAccepted> {
        let session = self.session;
        let mut attempts = session.attempts();

        loop {
            let view = attempts.next_view().await?;
            let content = view.running_in(&options.scope)?;
            let NarrowedEdit { edit, roots } = match self.mark {
                Some(_) => self.export_for_running(content).await?,
                None => self.narrowed(Datastore::Running, content).await?,
            };

            let mut conditional = options.clone();
            let whole = view.running_in(&ViewScope { is_local: false, ..options.scope.clone() })?;
            let schema = Arc::clone(session.schema());
            let with_digest = move |root| {
                let digest = digest_at(&schema, &whole, &root);
                (root, digest)
            };
            let digests = move || Vec::from_iter(roots.into_iter().map(with_digest));
            conditional.conditions.contents.extend(session.work(digests).await);

            // A caller with conditions of its own must check them again.
            let may_repeat = options.conditions.contents.is_empty();
            match self.submit(edit, conditional).await {
                Err(NotAccepted::Errors(errors))
                    if may_repeat && errors.iter().any(is_conflict) => {}
                result => return result,
            }
        }
    }

    async fn replace_candidate(self, options: RequestOptions) -> Result<Accepted, NotAccepted> {
        let view = self.session.with_own_candidate(self.session.service.leased().await?);
        let content = view.datastore(Datastore::Candidate).cloned().unwrap_or_default();

        let edit = match self.mark {
            Some(_) => self.export_for_candidate(content).await?,
            None => self.narrowed(Datastore::Candidate, content).await?.edit,
        };
        self.submit(edit, options).await
    }

    async fn narrowed(
        &self,
        target: Datastore,
        content: Tree,
    ) -> Result<NarrowedEdit, RequestError> {
        narrowed(self.session, &self.access, target, content, Arc::clone(&self.edit)).await
    }

    async fn export_for_running(&self, content: Tree) -> Result<NarrowedEdit, RequestError> {
        let restore = self.restore_context(Datastore::Running, content.clone()).await?;
        let export = Arc::clone(&self.edit);

        let decide = move || -> Result<NarrowedEdit, RequestError> {
            let narrowed = restore.narrowed(&export)?;
            // The right to `<copy-config>` is enough only for the request as it came.
            let edit = if restore.readable == content { (*export).clone() } else { narrowed };
            Ok(NarrowedEdit { edit, roots: affected_tops(&export) })
        };
        self.session.work(decide).await
    }

    async fn export_for_candidate(&self, content: Tree) -> Result<Edit, RequestError> {
        let restore = self.restore_context(Datastore::Candidate, content).await?;
        let export = Arc::clone(&self.edit);

        let decide = move || -> Result<Edit, RequestError> {
            let schema = &restore.schema;
            let changes = restore.narrowed(&export)?;

            // The values that do not change count as written, too.
            let data = tree_of(schema, restore.readable.seed, &export).unwrap_or_default();
            let values = Edit::from_data(schema, data.root.as_ref(), DefaultOperation::Merge);
            let both = changes.nodes.into_iter().chain(values.nodes);
            Ok(Edit { nodes: in_sequence(schema, both, EditOperation::Merge)?, ..Edit::default() })
        };
        self.session.work(decide).await
    }

    async fn restore_context(
        &self,
        target: Datastore,
        content: Tree,
    ) -> Result<Restore, RequestError> {
        restore_context(self.session, &self.access, target, content, self.mark.clone()).await
    }

    async fn submit(&self, edit: Edit, options: RequestOptions) -> Result<Accepted, NotAccepted> {
        let mut request = self.request.clone();
        if let Some(content) = request.edit_mut() {
            *content = edit;
        }
        self.session.prepare_and_send(self.access.clone(), request, options).await
    }
}
