//! POST to `/load`: an import or a rollback, with the parameters of an edit and with a preview.

use crate::frontend::http::exchange::{Exchange, reply_encoding};
use crate::frontend::http::reply::HttpReply;
use crate::limits::{IMPORT_BYTES_MAX, PRIVATE_CANDIDATE_BYTES_MAX};
use crate::policy::incoming::Incoming;
use crate::service::write::candidate::{
    LoadError, LoadMode, LoadedPart, LoadedText, PrivateCandidate,
};
use crate::service::write::conflict;
use crate::service::write::requests::{NotAccepted, RequestOptions};
use crate::service::write::resources::plain_commit;
use quorate_model::base::text::encoding::decode_file;
use quorate_model::request::operations::{RevisionName, ViewScope};
use quorate_model::yang::path::InstancePath;
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::query::Query;
use quorate_protocols::restconf::reading::print::{BodyChunks, ReplyData};
use quorate_protocols::restconf::writing::commit_options::CommitOptions;

const MODES: [(&str, LoadMode); 2] = [("merge", LoadMode::Merge), ("override", LoadMode::Override)];

impl Exchange<'_> {
    /// Answers the request.
    pub(in crate::frontend::http) async fn load(
        &self,
        mut query: Query,
    ) -> Result<HttpReply, HttpError> {
        let member = query.text("member").filter(|name| !self.session.is_on_member(name));
        let scope = ViewScope { member: member.map(Into::into), is_local: false };
        let options = RequestOptions { scope, ..self.options().await? };
        let commit = CommitOptions::parse(&mut query, || self.persist_id(&options))?;
        let is_preview = query.flag("preview")?;

        // The parsed form of a compact file is larger than its text.
        let is_admin = self.session.client().admin;
        let bytes_max = if is_admin { 2 * IMPORT_BYTES_MAX } else { PRIVATE_CANDIDATE_BYTES_MAX };
        let mut candidate = self.session.candidate(bytes_max).in_view(&options.scope);
        self.fill(&mut candidate, query).await?;

        // Any later commit could change the difference that the user has seen.
        let revision = candidate.base().0;
        if let Some(base) = commit.base.filter(|base| *base != revision) {
            let message = format!("the configuration has been changed since revision {base}");
            return Err(conflict(&message).into());
        }

        if is_preview {
            let changes = candidate.committed_changes().await?;
            let (operation, content) = self.session.as_changes_output(changes).await?;
            let encoding = reply_encoding(self.head)?;
            let data = ReplyData { content, ..ReplyData::default() };
            let body = BodyChunks::wrapped(self.session.schema(), encoding, Some(operation), data);
            return Ok(HttpReply::data(200, encoding, body).with("quorate-revision", revision));
        }

        let request =
            candidate.request_for(commit.transaction.unwrap_or_else(plain_commit)).await?;
        let result = self.session.request(Incoming::unmarked(request), options).await;
        let accepted = result.map_err(NotAccepted::into_errors)?;
        Ok(HttpReply::empty(204)
            .with_commit(accepted)
            .with_some("quorate-persist-id", commit.persist))
    }

    /// Puts the file or the revision into the candidate.
    async fn fill(
        &self,
        candidate: &mut PrivateCandidate<'_>,
        mut query: Query,
    ) -> Result<(), HttpError> {
        let revision = query.number("revision")?;
        let mode = query.one_of("mode", &MODES)?;
        let part = if query.flag("shared")? { LoadedPart::Shared } else { LoadedPart::All };
        query.finish()?;

        match (revision, mode) {
            (Some(number), None) if self.body.is_empty() && part == LoadedPart::All => {
                candidate.roll_back(RevisionName::Number(number)).await?;
                Ok(())
            }
            (None, Some(mode)) => {
                let bytes = self.body.to_vec();
                let text = LoadedText {
                    bytes,
                    decode: decode_file,
                    level: InstancePath::default(),
                    mode,
                    part,
                };
                let warnings = candidate.load(text).await.map_err(|error| match error {
                    LoadError::Text(failure) => HttpError::invalid(failure.messages.join("\n")),
                    LoadError::Refused(error) => error.into(),
                })?;
                if warnings.is_empty() {
                    return Ok(());
                }

                // A reply without a body has no place for them, and they concern access rules.
                let warnings = warnings.join("\n");
                Err(HttpError::invalid(format!(
                    "use quorate import for this file of ConfD:\n{warnings}"
                )))
            }
            _ => Err(HttpError::invalid("give either mode with a file, or only revision")),
        }
    }
}
