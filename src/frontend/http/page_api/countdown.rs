//! POST to `/countdown/FAMILY`: keeps or undoes a confirmed commit of the web page. It needs no
//! persist-id, so the user can do that in any tab and on any member.

use crate::frontend::http::exchange::Exchange;
use crate::frontend::http::reply::HttpReply;
use crate::service::write::requests::NotAccepted;
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::operations::{MayEnd, Transaction, TransactionKind};
use quorate_model::state::input::invalid_value;
use quorate_protocols::restconf::error::HttpError;
use quorate_protocols::restconf::query::Query;

/// The beginning of the family of a persist-id that the page has chosen. The rest is random.
const FAMILY_PREFIX: &str = "page";

const ACTIONS: [(&str, TransactionKind); 2] =
    [("keep", TransactionKind::Commit), ("undo", TransactionKind::Cancel)];

impl Exchange<'_> {
    /// Returns the family of the pending commit, if this user has made it on the page.
    pub(in crate::frontend::http) fn own_countdown(&self) -> Option<String> {
        let cluster = self.session.service().cluster();
        let pending = cluster.confirmed.as_ref()?;
        let is_own = pending.owner.user == *self.session.client().identity.user;
        pending.family.clone().filter(|family| is_own && family.starts_with(FAMILY_PREFIX))
    }

    /// Answers the request.
    pub(in crate::frontend::http) async fn end_countdown(
        &self,
        family: String,
        mut query: Query,
    ) -> Result<HttpReply, HttpError> {
        let kind = query.one_of("action", &ACTIONS)?.filter(|_| family.starts_with(FAMILY_PREFIX));
        let kind = kind.ok_or_else(|| HttpError::invalid("the action must be keep or undo"))?;
        query.finish()?;

        let transaction =
            Transaction { kind, may_end: MayEnd::Family(family), ..Transaction::default() };
        let accepted = self
            .session
            .candidate(0)
            .transact(transaction)
            .await
            .map_err(NotAccepted::into_errors)?;

        // Without a pending commit, this one is empty, and succeeds.
        if kind == TransactionKind::Commit && !accepted.confirms {
            let error = invalid_value("the countdown has ended already");
            return Err(error.tagged(AppTag::UnknownPersistId).into());
        }
        Ok(HttpReply::empty(204))
    }
}
