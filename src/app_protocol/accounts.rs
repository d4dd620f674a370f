//! Decides which accounts may do more on the socket for applications than a user does.

use super::attach::Attach;
use super::message::invalid;
use quorate_model::base::identity::Identity;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::yang::schema::NodeId;
use std::collections::BTreeMap;

/// The accounts of the section `[applications]`.
#[derive(Debug, Clone, Default)]
pub(crate) struct AccountRules {
    /// The accounts that may take part, besides root and the account of the agent.
    pub(crate) accounts: Vec<String>,
    /// The only application that may check logins.
    pub(crate) logins: Option<String>,
    /// The required applications by their names.
    pub(crate) required: BTreeMap<String, Requirement>,
}

/// The conditions for the use of the name of a required application.
#[derive(Debug, Clone)]
pub(crate) struct Requirement {
    /// The only account that may use it.
    pub(crate) account: Option<String>,
    /// The application needs a subscription at, above or below each of these paths. Each comes with
    /// its text.
    pub(crate) paths: Vec<(Vec<NodeId>, String)>,
}

impl AccountRules {
    /// Returns whether the account may follow the configuration, refuse changes, provide state and
    /// answer operations. Access control does not apply to any of that.
    pub(crate) fn trusts(&self, identity: &Identity) -> bool {
        identity.recovery || self.accounts.iter().any(|account| *account == identity.user)
    }

    /// Returns whether the application takes part. Otherwise it is only a user, whose name means
    /// nothing.
    ///
    /// # Errors
    /// The account may not do what the application asks for.
    pub(crate) fn admit(&self, attach: &Attach, identity: &Identity) -> Result<bool, RequestError> {
        let (name, account) = (&attach.name, &identity.user);
        let message = match self.required.get(name) {
            _ if !attach.takes_part() => return Ok(false),
            _ if !self.trusts(identity) => format!(
                "the account {account} may only get, edit and call: to let it take part, add it to \
                 accounts in [applications]"
            ),
            _ if attach.checks_logins && self.logins.as_ref() != Some(name) => format!(
                "to let this application check logins, set logins = \"{name}\" in [applications]"
            ),
            Some(Requirement { account: Some(owner), .. }) if owner != account => {
                format!("only the account {owner} may attach as the application {name}")
            }
            // The node must become ready, or the upgrade of its models could not go on.
            Some(_) if attach.trial.is_some() => return Ok(true),
            Some(requirement) => return requirement.check_paths(attach).map(|()| true),
            None => return Ok(true),
        };
        Err(RequestError::new(ErrorType::Protocol, ErrorTag::AccessDenied, message))
    }
}

impl Requirement {
    /// Refuses an application that would let changes of a required path pass without hearing of them.
    fn check_paths(&self, Attach { name, subscriptions, .. }: &Attach) -> Result<(), RequestError> {
        let is_followed = |path: &[NodeId]| {
            subscriptions.iter().any(|it| it.path.starts_with(path) || path.starts_with(&it.path))
        };
        match self.paths.iter().find(|(path, _)| !is_followed(path)) {
            Some((_, text)) => Err(invalid(format!(
                "the application {name} is required for {text}, so it must subscribe to data there"
            ))),
            None => Ok(()),
        }
    }
}
