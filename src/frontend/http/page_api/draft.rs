//! The pending edits of the web page: reads of their result, their preview, and their commit. The body
//! of each request is a YANG Patch with all of them.

use crate::frontend::http::exchange::Exchange;
use crate::frontend::http::reply::HttpReply;
use crate::frontend::http::restconf::reads::ReadSource;
use crate::service::write::draft::{EvaluatedDraft, ExpectedDifference};
use crate::service::write::requests::RequestOptions;
use crate::service::write::resources::{ResourceEdit, plain_commit};
use quorate_model::base::memory::compact::Compact;
use quorate_model::request::edit::draft::DraftEdit;
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::request::operations::{Datastore, ViewScope};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::tree::{KeyPath, Tree};
use quorate_protocols::restconf::draft::{Difference, ParsedDraft, PreviewedEdit, preview};
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::query::Query;
use quorate_protocols::restconf::reading::selection::DataSelection;
use quorate_protocols::restconf::uri::{DataResource, ResourceStore};
use quorate_protocols::restconf::writing::commit_options::CommitOptions;
use ring::hmac;
use std::sync::Arc;

impl Exchange<'_> {
    /// Answers a POST to `/draft/PATH` like a GET of running after the commit.
    pub(in crate::frontend::http) async fn read_draft(
        &self,
        path: InstancePath,
        mut query: Query,
    ) -> Result<HttpReply, HttpError> {
        let resource =
            DataResource { store: ResourceStore::Conventional(Datastore::Running), path };
        let selection = DataSelection::parse(self.session.schema(), resource, &mut query)?;
        let scope = member_scope(&mut query);
        query.finish()?;

        let draft = self.draft_content(&scope).await?;
        self.read_selection(selection, ReadSource { scope, draft }).await
    }

    /// Returns running after the commit of the edits in the body, if it has any.
    pub(in crate::frontend::http) async fn draft_content(
        &self,
        scope: &ViewScope,
    ) -> Result<Option<Tree>, HttpError> {
        let ParsedDraft { edits, .. } = self.parse(ParsedDraft::parse).await?;
        if edits.is_empty() {
            return Ok(None);
        }
        Ok(Some(EvaluatedDraft::new(self.session, scope, edits.into()).await?.into_content()))
    }

    /// Answers a POST to `/changes`: with the preview, or with a commit if the request has the digest
    /// of a preview.
    pub(in crate::frontend::http) async fn changes(
        &self,
        mut query: Query,
    ) -> Result<HttpReply, HttpError> {
        let scope = member_scope(&mut query);
        let draft = self.parse(ParsedDraft::parse).await?;
        if let Some(digest) = query.text("digest") {
            return Box::pin(self.commit_draft(draft.edits.into(), digest, scope, query)).await;
        }
        query.finish()?;

        let evaluated = EvaluatedDraft::new(self.session, &scope, draft.edits.into()).await?;
        let changes = evaluated.changes().await?;
        let mut edits = Vec::new();
        for (target, changes) in draft.targets.into_iter().zip(evaluated.effects().await?) {
            let is_readable = self.session.may_read(&target).await;
            edits.push(PreviewedEdit { target, is_readable, changes });
        }

        let schema = Arc::clone(self.session.schema());
        let key = self.difference_key();
        let print = move || preview(&schema, changes, edits, |text| digest_of(&key, text));
        Ok(HttpReply::text("application/json", self.session.copy(print).await?))
    }

    async fn commit_draft(
        &self,
        draft: Arc<[DraftEdit]>,
        digest: String,
        scope: ViewScope,
        mut query: Query,
    ) -> Result<HttpReply, HttpError> {
        let options = RequestOptions { scope, ..self.options().await? };
        let commit = CommitOptions::parse(&mut query, || self.persist_id(&options))?;
        query.finish()?;

        let schema = Arc::clone(self.session.schema());
        let key = self.difference_key();
        let matches = move |changes| {
            let difference = Difference::new(&schema, changes);
            difference.is_ok_and(|found| digest_of(&key, &found.text(&schema)) == digest)
        };

        let edits = draft.iter().flatten().flatten().cloned().map(Compact::new).collect();
        let edit = ResourceEdit {
            datastore: Datastore::Running,
            resource: KeyPath::default(),
            edits,
            marks: ExportMarks::NONE,
            precondition: None,
            base: None,
            difference: Some(ExpectedDifference { edits: draft, matches: Arc::new(matches) }),
            transaction: Some(commit.transaction.unwrap_or_else(plain_commit)),
        };
        let edited =
            self.session.edit_resource(edit, options).await.map_err(|refusal| refusal.errors)?;
        Ok(HttpReply::empty(204).with_commit(edited.accepted))
    }

    /// A digest is a part of a URL, which proxies log. Without a key, it would help to guess a new
    /// password.
    fn difference_key(&self) -> hmac::Key {
        self.session.service().secret("difference")
    }
}

/// Takes the parameter `member`.
pub(in crate::frontend::http) fn member_scope(query: &mut Query) -> ViewScope {
    ViewScope { member: query.text("member").map(Into::into), is_local: false }
}

fn digest_of(key: &hmac::Key, text: &str) -> String {
    let signature = hmac::sign(key, text.as_bytes());
    signature.as_ref().iter().take(16).map(|byte| format!("{byte:02x}")).collect()
}
