//! Lets a replacement keep the data that its user cannot read.

use crate::limits::SHORT_FILTER_STEPS;
use crate::service::ClientSession;
use crate::service::authorization::access::Authorized;
use quorate_model::base::steps::Steps;
use quorate_model::datastore::edit::Edit;
use quorate_model::nacm::replacing::NarrowedEdit;
use quorate_model::request::error::RequestError;
use quorate_model::request::operations::Datastore;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

/// Returns whether an edit must be `narrowed`. The edit stays as it is.
pub(super) async fn replaces_hidden(
    session: &ClientSession,
    access: &Authorized,
    edit: &mut Edit,
) -> bool {
    let Some(rights) = access.rights().filter(|_| access.is_partial()) else { return false };
    if let Ok(result) = rights.replaces_hidden(edit, &Steps::only(SHORT_FILTER_STEPS)) {
        return result;
    }

    let rights = Arc::clone(rights);
    let long = std::mem::take(edit);
    let search = move || (rights.replaces_hidden(&long, &Steps::only(u64::MAX)), long);

    let result;
    (result, *edit) = Box::pin(session.work(search)).await;
    result.unwrap_or(true)
}

/// Returns the edit that replaces only readable data in `content`, which is that of `target`.
pub(super) async fn narrowed(
    session: &ClientSession,
    access: &Authorized,
    target: Datastore,
    content: Tree,
    edit: Arc<Edit>,
) -> Result<NarrowedEdit, RequestError> {
    let Some(rights) = access.rights().cloned() else {
        return Ok(NarrowedEdit { edit: Arc::unwrap_or_clone(edit), roots: Vec::new() });
    };

    let shown = session.readable(access, target, content).await?;
    session.work(move || Ok(rights.narrowed(&edit, &shown)?)).await
}
