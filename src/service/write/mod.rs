//! The rules for changes that are the same in all front ends.

pub(crate) mod candidate;
pub(crate) mod commit;
pub(crate) mod confirmation;
pub(crate) mod draft;
mod files;
mod hidden_data;
mod partial_lock;
pub(crate) mod rejoin;
pub(crate) mod requests;
pub(crate) mod resources;
mod restoring;
pub(crate) mod retries;
mod site_flip;
pub(crate) mod startup;
pub(super) mod transfers;

use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};

pub(crate) fn conflict(message: &str) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::InUse, message).tagged(AppTag::Conflict)
}

fn is_conflict(error: &RequestError) -> bool {
    error.is(AppTag::Conflict)
}
