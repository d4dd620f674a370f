//! Lets a user of the datastore change its own password, without any right to write.

use crate::limits::{HTTP_READ_TIMEOUT_S, PRIVATE_CANDIDATE_BYTES_MAX};
use crate::policy::incoming::Incoming;
use crate::policy::startup::Save;
use crate::runtime::network::login::Login;
use crate::runtime::tasks::spawn;
use crate::service::ClientSession;
use crate::service::auth::accounts::DefinedIn;
use crate::service::auth::logins::PasswordAttempt;
use crate::service::authorization::access::Authorized;
use crate::service::write::requests::{Accepted, NotAccepted, RequestOptions};
use crate::service::write::resources::plain_commit;
use quorate_cluster::agent::event::EndCause;
use quorate_model::base::cluster::validators::Exemption;
use quorate_model::datastore::conditions::digest_at;
use quorate_model::datastore::edit::EditOperation;
use quorate_model::request::access::{conceal, operation_denied, operation_node};
use quorate_model::request::call::Call;
use quorate_model::request::edit::path_edit::{PathEdit, key_path};
use quorate_model::request::error::{ErrorInfo, ErrorTag, ErrorType, RequestError};
use quorate_model::state::view::View;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Child, ContainerRef};
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::time::timeout;

pub(in crate::service) const MODULE: &str = "quorate-netconf";
pub(in crate::service) const OPERATION: &str = "change-password";
/// The mark of a password that is no hash (RFC 7317). The leafs of OpenConfig accept it, too.
const CLEAR_TEXT: &str = "$0$";

/// Returns whether a call is the operation `change-password`.
pub(in crate::service) fn is_called(schema: &Schema, call: &Call) -> bool {
    operation_node(schema, MODULE, OPERATION) == Some(call.operation)
}

impl ClientSession {
    /// Carries out the operation `change-password`.
    pub(in crate::service) async fn call_change_password(
        &self,
        call: &Call,
    ) -> Result<(), RequestError> {
        let input = call.input.as_ref().map_err(|error| RequestError::clone(error))?;
        let old = parameter(self.schema(), input.as_ref(), "old-password")?;
        let new = parameter(self.schema(), input.as_ref(), "new-password")?;

        self.change_password(old, new).await
    }

    /// Changes the password in a protocol without operations. Returns `None` unless the edit gives
    /// the user's own password in clear text, and the user has logged in with the old one.
    #[cfg(feature = "gnmi")]
    pub(crate) async fn edit_own_password(
        &self,
        edit: &PathEdit,
    ) -> Option<Result<(), RequestError>> {
        let leaf = self.own_password_leaf(&self.service.agent.view()).ok()?;
        let Some(Child::Leaf(value)) = &edit.value else { return None };
        if edit.parent.child(edit.target.node, edit.target.selector.clone()) != leaf {
            return None;
        }

        let old = self.client.login.password()?;
        let new = match value.strip_prefix(CLEAR_TEXT) {
            Some(password) => password,
            // A hash would get around the shortest length.
            None if crate::credentials::password::PasswordHash::from_running(value).is_some() => {
                return None;
            }
            None => value.as_str(),
        };
        Some(self.change_password(old, new).await)
    }

    async fn change_password(&self, old: &str, new: &str) -> Result<(), RequestError> {
        let view = self.service.leased().await?;
        let access = self.authorize(&view, MODULE, OPERATION).await?;
        let leaf = self.own_password_leaf(&view)?;
        self.check_old_password(&access, old).await?;
        if new == old {
            return Err(failed("the new password is the same as the old one"));
        }

        let value = Child::Leaf(format!("{CLEAR_TEXT}{new}").into());
        let Some(edit) = PathEdit::at(leaf, EditOperation::Merge, Some(value)) else {
            unreachable!("the path of a leaf is not empty")
        };
        self.schema().check_clear_password(edit.target.node, new).map_err(|error| {
            let message = format!("the new password is not accepted: {}", error.message);
            RequestError::new(ErrorType::Application, ErrorTag::InvalidValue, message)
        })?;

        // The commit must not undo the deletion of the user, or a password that an administrator
        // sets meanwhile.
        let account = key_path(self.schema(), &edit.parent);
        let digest = digest_at(self.schema(), &view.running, &account);
        let mut options = RequestOptions::new(Save::Yes);
        options.conditions.contents.push((account, digest));
        // A leaked or expired password cannot wait for an application.
        options.conditions.exemption = Some(Exemption::All);

        let _answer = self.guard_answer();
        let accepted = self.commit_without_rules(edit, options).await.map_err(|refusal| {
            let mut error = refusal.into_first();
            // An error about the password itself tells the user nothing that is hidden.
            if error.tag != ErrorTag::InvalidValue
                && let Some(rights) = access.rights()
            {
                conceal(&mut error, rights);
            }
            RequestError { path: None, ..error }
        })?;

        self.follow_own_password(accepted.revision).await;
        Ok(())
    }

    pub(in crate::service) fn own_password_leaf(
        &self,
        view: &View,
    ) -> Result<InstancePath, RequestError> {
        let accounts = &self.service.accounts;
        if accounts.defined_in(&self.user) == DefinedIn::File {
            return Err(failed(
                "the configuration file defines this user: an administrator must change \
                 password-hash there",
            ));
        }

        if let Some(users) = accounts.system_users()
            && let Some(leaf) = users.password_leaf(&view.running, &self.user)
        {
            return Ok(leaf);
        }
        Err(failed(
            "the datastore does not define this user, so change the password where it is kept, \
             such as on the central server",
        ))
    }

    /// Checks the password with the delays and the lockout of a login, so that an open session is
    /// no way to guess it.
    async fn check_old_password(
        &self,
        access: &Authorized,
        password: &str,
    ) -> Result<(), RequestError> {
        let address = self.client.source_host.as_ref().and_then(|host| host.parse().ok());
        let source = address.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        let attempt = PasswordAttempt::new(&self.service.accounts, &self.user, password, source);

        let Ok(permit) =
            timeout(Duration::from_secs(HTTP_READ_TIMEOUT_S), attempt.wait_for_permit()).await
        else {
            return Err(failed("too many logins have failed: try again later"));
        };

        if let Err(refusal) = attempt.check(permit).await {
            let message = format!("the old password is not accepted: {refusal}");
            return Err(self.log_if_denied(access, operation_denied(None, &message)));
        }
        Ok(())
    }

    /// Commits an edit in the name of the user, but in a session to which no access rules apply.
    async fn commit_without_rules(
        &self,
        edit: PathEdit,
        options: RequestOptions,
    ) -> Result<Accepted, NotAccepted> {
        let mut client = self.client.clone();
        client.identity.recovery = true;
        client.login = Login::default();
        let session = Self::new(&self.service, client);

        // The task ends that session even if the client leaves.
        let task = spawn(async move {
            let result = Box::pin(commit(&session, edit, options)).await;
            session.end(EndCause::Closed).await;
            result
        });
        task.await.unwrap_or(Err(NotAccepted::Unanswered))
    }
}

async fn commit(
    session: &ClientSession,
    edit: PathEdit,
    options: RequestOptions,
) -> Result<Accepted, NotAccepted> {
    let mut candidate = session.candidate(PRIVATE_CANDIDATE_BYTES_MAX);
    candidate.change(vec![edit]).await?;

    let request = candidate.request_for(plain_commit()).await?;
    session.request(Incoming::unmarked(request), options).await
}

/// Returns the value of a mandatory leaf of the input.
fn parameter<'a>(
    schema: &Schema,
    input: ContainerRef<'a>,
    name: &str,
) -> Result<&'a str, RequestError> {
    for (leaf, text) in input.own_leafs() {
        if *schema.node(leaf).name == *name {
            return Ok(text);
        }
    }

    let message = format!("{name} is missing");
    Err(RequestError::new(ErrorType::Protocol, ErrorTag::MissingElement, message)
        .with(ErrorInfo::BadElement(name.to_owned())))
}

fn failed(message: &str) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
}
