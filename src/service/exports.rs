//! The marks of an export, and their checks. These keep the node-local data of one member from reaching
//! another one by accident, and a partial export from deleting what it lacks.

use super::ClientSession;
use quorate_model::management::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::management::request::ViewScope;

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

    /// Checks that this user may replace a datastore by an export that is marked as partial.
    ///
    /// # Errors
    /// The user reads all data, so the export would delete those that were hidden from its user.
    pub(crate) async fn check_partial_restore(&self) -> Result<(), RequestError> {
        // A user with hidden data may restore an own export, with the rights for its changes.
        if self.exports_partly().await {
            return Ok(());
        }

        let message = "this export is partial, so it would delete all that its user could not \
                       read: merge it instead, or use the export of a user who may read all";
        Err(RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
            .tagged("quorate:partial-export"))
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

    /// Checks that this member may load a text that names `member`. A name that the cluster does
    /// not know is accepted, because a new device may replace the exporting one under another name.
    ///
    /// # Errors
    /// The text has the node-local data of another member.
    pub(crate) fn check_import(&self, member: Option<&str>) -> Result<(), RequestError> {
        self.check_import_into(None, member)
    }

    /// Does the same for the view of `target`, which is this member by default.
    pub(super) fn check_import_into(
        &self,
        target: Option<&str>,
        member: Option<&str>,
    ) -> Result<(), RequestError> {
        let Some(member) = member else { return Ok(()) };
        let Some(own) = self.exporting_member() else { return Ok(()) };
        let own = target.unwrap_or(&own);

        let scope = ViewScope { member: Some(member.into()), is_local: false };
        if member == own || self.service.agent.view().running_in(&scope).is_err() {
            return Ok(());
        }

        let message = format!(
            "this export has the node-local data of {member}, and this is {own}: load it on \
             {member}, or take only its shared data by adding `--shared` to the same import, or \
             `shared` to the same `load`; the web page has a box for that"
        );
        Err(RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
            .tagged("quorate:other-member"))
    }
}
