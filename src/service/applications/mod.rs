//! Tells clients and members how far the applications are.

mod active_only;
pub(crate) mod call_home;
pub(crate) mod members;
pub(crate) mod outcome;
pub(crate) mod secrets;
mod validators;

use super::ClientSession;
use crate::app_host::delivery::action_loop::AmendmentReader;
use crate::app_protocol::edits::amendment;
use quorate_model::datastore::edit::Edit;
use quorate_model::request::error::RequestError;
use std::sync::Arc;

impl AmendmentReader for ClientSession {
    async fn read_amendment(&self, result: String) -> Result<Option<Edit>, RequestError> {
        let schema = Arc::clone(self.schema());
        let Some(edit) = self.work(move || amendment(&schema, &result)).await? else {
            return Ok(None);
        };
        self.hashed(edit).await.map(Some)
    }
}
