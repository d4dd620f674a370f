//! Gathers the inputs for the marks of an export, and for the check of incoming configuration.

use super::ClientSession;
use crate::policy::incoming::{Admitted, Destination, Incoming};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::export_mark::PartialMark;
use quorate_model::request::operations::ViewScope;

impl ClientSession {
    /// Returns the member that an export names, or `None` if all data are shared.
    pub(crate) fn exporting_member(&self) -> Option<String> {
        let view = self.service.agent.view();
        view.members.is_some().then(|| view.cluster.node_name.clone())
    }

    /// Returns whether an export may lack data. Only the rules decide that, so that the answer does not
    /// reveal whether there are any.
    pub(crate) async fn exports_partly(&self) -> bool {
        self.current_rights().await.is_some_and(|rights| !rights.may_read_everything())
    }

    /// Returns the mark for a partial export of this user.
    pub(crate) fn own_partial_mark(&self) -> PartialMark {
        PartialMark { user: Some(self.user.to_string()) }
    }

    /// Checks that a request for the candidate or for startup is not meant for another view.
    pub(super) fn check_own_view(&self, scope: &ViewScope) -> Result<(), RequestError> {
        if !scope.is_local && scope.member.as_ref().is_none_or(|name| self.is_on_member(name)) {
            return Ok(());
        }

        let message =
            "member and scope are only for running: use running, or connect to that member";
        Err(RequestError::new(ErrorType::Protocol, ErrorTag::InvalidValue, message))
    }

    /// Admits content for the view of `member`, which is this one by default.
    pub(super) fn admit<T>(
        &self,
        incoming: Incoming<T>,
        member: Option<&str>,
    ) -> Result<Admitted<T>, RequestError> {
        let view = self.service.agent.view();
        if view.members.is_none() {
            return incoming.admit(Destination::Any);
        }

        let name = member.unwrap_or(&view.cluster.node_name);
        let is_known = |name: &str| {
            view.running_in(&ViewScope { member: Some(name.into()), is_local: false }).is_ok()
        };
        incoming.admit(Destination::Member { name, is_known: &is_known })
    }
}
