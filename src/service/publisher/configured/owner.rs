//! Connects the owners of configured subscriptions with the accounts of this node.

use crate::policy::logins::LoginState;
use crate::runtime::network::connection::AuthenticatedClient;
use crate::runtime::network::login::{Login, LoginCheck, LoginChecking};
use crate::service::auth::accounts::{Accounts, DefinedIn};
use crate::service::authorization::access::Authorized;
use crate::service::{ClientSession, SessionService};
use quorate_cluster::replication::state::web_logins::WebLoginChange;
use quorate_model::base::identity::{EXTERNAL_MARK, Identity};
use quorate_model::request::events::subscriptions::owner::{
    ChangeKind, Owner, OwnerKind, OwnerWriter,
};
use quorate_model::state::view::Transport;
use quorate_model::yang::tree::Tree;
use quorate_protocols::push::operation::SubscriptionOperation::Establish;
use std::sync::Arc;

/// The login of an owner. It lasts while the owner has the same groups.
struct OwnerLogin {
    accounts: Arc<Accounts>,
    owner: Owner,
    identity: Identity,
}

impl LoginCheck for OwnerLogin {
    fn is_from_settings_file(&self) -> bool {
        matches!(self.owner.kind, OwnerKind::Account)
            && self.accounts.defined_in(&self.owner.user) == DefinedIn::File
    }

    fn state<'a>(&'a self, _own_hash: Option<&'a str>) -> LoginChecking<'a> {
        let is_valid = identity_of(&self.accounts, &self.owner).as_ref() == Some(&self.identity);
        Box::pin(std::future::ready(if is_valid { LoginState::Valid } else { LoginState::Ended }))
    }
}

/// Returns the identity that an owner has now, unless its access has ended.
fn identity_of(accounts: &Accounts, owner: &Owner) -> Option<Identity> {
    let user = &owner.user;
    let plain = Identity::for_user(user.clone());
    match &owner.kind {
        OwnerKind::Recovery => Some(Identity { recovery: true, ..plain }),
        _ if accounts.login_epoch(user) > owner.login_epoch => None,
        OwnerKind::Account => Some(accounts.client(user, accounts.defined_in(user))?.identity),
        OwnerKind::External(_) if accounts.is_disabled(user) => None,
        OwnerKind::External(groups) => Some(Identity { groups: groups.clone(), ..plain }),
    }
}

/// Returns a session with the rights of an owner, or the reason why it may not subscribe.
pub(super) async fn session_of(
    service: &SessionService,
    owner: &Owner,
) -> Result<ClientSession, String> {
    let user = &owner.user;
    let identity = identity_of(&service.accounts, owner)
        .ok_or_else(|| format!("the access of its owner {user} has ended"))?;

    let accounts = Arc::clone(&service.accounts);
    let check = OwnerLogin { accounts, owner: owner.clone(), identity: identity.clone() };
    let client = AuthenticatedClient {
        login: if identity.recovery { Login::default() } else { Login::new(0, check) },
        identity,
        transport: Transport::Unix,
        source_host: None,
        admin: false,
    };

    // Unlike the start of a subscription, this check writes no audit line for each attempt.
    let mut session = ClientSession::new(service, client);
    session.is_configured = true;
    session.check_user_is_current().map_err(|error| error.message)?;
    if !session.may_go_on(&session.stream_permit(Establish.qualified_name())).await {
        return Err(format!("its owner {user} may not use establish-subscription"));
    }
    Ok(session)
}

/// Ends the logins of an owner whose account is gone, and returns whether they have ended. It waits for the
/// end of a confirmed commit, because a rollback may bring the account back.
pub(super) async fn end_logins_if_removed(service: &SessionService, owner: &Owner) -> bool {
    let (accounts, user) = (&service.accounts, &owner.user);
    if accounts.login_epoch(user) > owner.login_epoch {
        return true;
    }

    let is_removed = owner.kind == OwnerKind::Account
        && identity_of(accounts, owner).is_none()
        && !accounts.is_disabled(user);
    is_removed
        && service.cluster().confirmed.is_none()
        && service.change_logins(WebLoginChange::EndAllOf(user.to_string())).await.is_ok()
}

impl SessionService {
    /// Returns the identity from which the leader makes the owner of a subscription. The leader cannot
    /// know whether a user has an account here.
    pub(in crate::service) fn identity_for_changes(
        &self,
        client: &AuthenticatedClient,
    ) -> Identity {
        let mut identity = client.identity.clone();
        if !self.server.schema.has_configured_subscriptions() || identity.recovery {
            return identity;
        }

        // The accounts of the machine are not those of the agent, even if they have the same names.
        let is_local = matches!(client.transport, Transport::Unix | Transport::UnixShell);
        let user = &identity.user;
        if is_local || self.accounts.client(user, self.accounts.defined_in(user)).is_none() {
            identity.groups.push(EXTERNAL_MARK.into());
        }
        identity
    }
}

impl ClientSession {
    /// Returns `after` with the owners that the leader would give it, if this user replaced `before` by it.
    pub(in crate::service) fn with_owners(
        &self,
        access: &Authorized,
        before: &Tree,
        mut after: Tree,
    ) -> Tree {
        if let Some(writer) = OwnerWriter::from_schema(self.schema()) {
            let identity = self.service.identity_for_changes(&self.client);
            let author = Owner::new(&identity, self.service.accounts.login_epoch(&self.user));
            let kind = match access.rights().is_none_or(|rights| rights.are_unlimited()) {
                true => ChangeKind::ReplaceByAdministrator,
                false => ChangeKind::Restricted,
            };

            writer.keep_owners(before, &mut after);
            writer.take_over(before, &mut after, &author, kind);
        }
        after
    }
}
