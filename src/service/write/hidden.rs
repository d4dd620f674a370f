//! Tells a client that its replacement may delete data that it cannot read.

use crate::limits::SHORT_FILTER_STEPS;
use crate::service::ClientSession;
use crate::service::access::Authorized;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::edit::Edit;
use quorate_model::management::request::{Request, TestOption};
use std::sync::Arc;

/// Returns whether the rules let a request delete hidden data that it does not name.
pub(super) async fn puts_hidden_at_risk(
    session: &ClientSession,
    access: &Authorized,
    request: &mut Request,
) -> bool {
    match request {
        Request::Transact(transaction) => transaction.may_delete_hidden,
        Request::Validate { .. }
        | Request::EditConfig { test_option: TestOption::TestOnly, .. } => false,
        _ => match request.edit_mut() {
            Some(edit) => may_delete_hidden(session, access, edit).await,
            None => false,
        },
    }
}

/// Does the same for an edit, which stays as it is.
pub(super) async fn may_delete_hidden(
    session: &ClientSession,
    access: &Authorized,
    edit: &mut Edit,
) -> bool {
    let Some(rights) = access.rights().filter(|_| access.is_partial()) else { return false };
    if let Ok(result) = rights.may_delete_hidden(edit, &Steps::only(SHORT_FILTER_STEPS)) {
        return result;
    }

    let rights = Arc::clone(rights);
    let long = std::mem::take(edit);
    let search = move || (rights.may_delete_hidden(&long, &Steps::only(u64::MAX)), long);

    let result;
    (result, *edit) = Box::pin(session.work(search)).await;
    result.unwrap_or(true)
}
