//! POST to `/excluded/PATH`: the children that the forms of the web page leave out. The body is a YANG
//! Patch with the pending changes, or empty. Nothing is changed.

use super::draft::member_scope;
use crate::frontend::http::exchange::Exchange;
use crate::frontend::http::reply::HttpReply;
use crate::service::read::reads::ReadOptions;
use quorate_model::request::operations::Datastore;
use quorate_model::state::read::{Read, ReadOutput};
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::xpath::RetrievalMode;
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::query::Query;
use serde_json::Value;

impl Exchange<'_> {
    /// Answers with an array of names, as the data in JSON have them.
    pub(in crate::frontend::http) async fn excluded(
        &self,
        parent: InstancePath,
        mut query: Query,
    ) -> Result<HttpReply, HttpError> {
        let scope = member_scope(&mut query);
        query.finish()?;

        let draft = self.draft_content(&scope).await?;
        let read = Read::GetConfig {
            source: Datastore::Running,
            filter: None,
            mode: RetrievalMode::Explicit,
        };
        let answered =
            self.session.read(read, ReadOptions { scope, draft, ..ReadOptions::default() }).await?;
        let (ReadOutput::Tree(running, _) | ReadOutput::Data(running, ..)) = answered.output else {
            unreachable!("a read of configuration returns data")
        };

        let schema = self.session.schema();
        let excluded = self.session.excluded_children(running, Vec::new(), &parent).await;
        let names: Value =
            excluded.into_iter().map(|node| schema.member_name(node).to_string()).collect();
        Ok(HttpReply::text("application/json", names.to_string()))
    }
}
