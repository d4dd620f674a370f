//! Makes many edits of single leafs as one, so that they share the copies of the tree's pages.

use super::{Attempt, PrivateCandidate};
use quorate_model::datastore::edit::Edit;
use quorate_model::request::error::RequestError;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

impl PrivateCandidate<'_> {
    /// Makes the edit that `combine` returns for a run of edits and the content, and returns whether it
    /// has succeeded. If not, the caller makes them one by one, so that the right one gets its error.
    ///
    /// # Errors
    /// The user cannot make any edit now.
    pub(crate) async fn try_run(
        &mut self,
        combine: impl FnOnce(&Schema, &Tree) -> Option<Edit> + Send + 'static,
    ) -> Result<bool, RequestError> {
        let (_, access) = self.begin("edit-config").await?;
        let (schema, content) = (Arc::clone(self.session.schema()), self.candidate.tree().clone());
        let Some(edit) = self.session.work(move || combine(&schema, &content)).await else {
            return Ok(false);
        };

        let attempt = std::mem::replace(&mut self.attempt, Attempt::Tentative);
        let result = self.add(access, edit, self.bytes).await;
        self.attempt = attempt;
        Ok(result.is_ok())
    }
}
