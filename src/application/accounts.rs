//! Decides which accounts may do more on the socket for applications than a user does.

use super::attach::Attach;
use crate::base::identity::Identity;
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use std::collections::BTreeMap;

/// The accounts of the section `[applications]`.
#[derive(Debug, Clone, Default)]
pub(crate) struct AccountRules {
    /// The accounts that may take part, besides root and the account of the agent.
    pub(crate) accounts: Vec<String>,
    /// The names of the required applications, each with the only account that may use it.
    pub(crate) required: BTreeMap<String, Option<String>>,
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
            Some(Some(owner)) if owner != account => {
                format!("only the account {owner} may attach as the application {name}")
            }
            Some(_) | None => return Ok(true),
        };
        Err(RequestError::new(ErrorType::Protocol, ErrorTag::AccessDenied, message))
    }
}
