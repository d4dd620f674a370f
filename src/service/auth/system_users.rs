//! The users in running, as this node has published it.

use super::accounts::Users;
use crate::credentials::account::Account;
use crate::credentials::login_policy::LoginPolicy;
use crate::credentials::password::PasswordHash;
use crate::credentials::user_list::{UserList, UserModel};
use crate::limits::LOGGED_NAME_CHARS_MAX;
use crate::runtime::handle::AgentHandle;
use crate::runtime::log_output::rate_limit::LogRateLimit;
use crate::runtime::{clock, lock};
use crate::service::read::consistency::without_data;
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_model::request::operations::RevisionName;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Container, ContainerRef, Tree};
use std::sync::{Arc, Mutex};

/// The users of the published view. None of them counts as `admin = true`.
pub(crate) struct SystemUsers {
    pub(super) agent: AgentHandle,
    /// If several lists have a name, the first one counts.
    lists: Vec<UserList>,
    known: Mutex<KnownUsers>,
    unusable: LogRateLimit,
}

/// The users at the last login.
#[derive(Default)]
struct KnownUsers {
    /// The containers from which the users were read, one for each list.
    parents: Vec<Container>,
    users: Arc<Users>,
}

impl SystemUsers {
    /// Finds the lists of users in the models of a node.
    pub(in crate::service) fn new(
        schema: &Arc<Schema>,
        agent: AgentHandle,
        policy: &LoginPolicy,
    ) -> Self {
        let mut lists = Vec::from_iter(UserList::find(schema, UserModel::Ietf));
        if policy.openconfig_users {
            match UserList::find(schema, UserModel::OpenConfig) {
                Some(list) => lists.push(list),
                None => tracing::warn!(
                    "logins.openconfig-users has no effect: the served models lack the users of \
                     openconfig-system"
                ),
            }
        }
        match policy.users.as_ref().map(|setting| setting.find_served(schema)) {
            Some(Ok(leafs)) => lists.extend(UserList::find(schema, UserModel::Other(leafs))),
            Some(Err(reason)) => {
                tracing::warn!(reason, "logins.users has no effect with the served models")
            }
            None => {}
        }

        Self { agent, lists, known: Mutex::default(), unusable: LogRateLimit::default() }
    }

    /// Returns whether the served models have a list of users.
    pub(super) fn are_modelled(&self) -> bool {
        !self.lists.is_empty()
    }

    /// Returns one user. This takes little time.
    pub(super) fn account(&self, name: &str) -> Option<Account> {
        self.account_in(&self.published()?, name)
    }

    /// Returns whether a list has this user, but lets it not log in.
    pub(super) fn is_disabled(&self, name: &str) -> bool {
        let running = self.published().unwrap_or_default();
        self.lists.iter().any(|list| list.has_disabled(&running, name))
    }

    /// Returns all users. This reads them again after a change, so it must not run on an async
    /// thread.
    pub(super) fn all(&self) -> Arc<Users> {
        let mut known = lock(&self.known);
        let running = self.published().unwrap_or_default();
        let parent_of = |list: &UserList| {
            list.parent_in(&running).map(ContainerRef::to_owned).unwrap_or_default()
        };
        let parents: Vec<_> = self.lists.iter().map(parent_of).collect();

        let is_unchanged = known.parents.len() == parents.len()
            && known.parents.iter().zip(&parents).all(|(old, new)| old.known_equal(new));
        if is_unchanged {
            return Arc::clone(&known.users);
        }

        let mut accounts = Vec::new();
        // In `Users`, the later account of a name counts.
        for (list, parent) in self.lists.iter().zip(&parents).rev() {
            let complain = |name: &str, reason: &str| self.ignore(list, name, reason);
            accounts.extend(list.accounts(parent.as_ref(), &complain));
        }

        known.users = Arc::new(Users::new(accounts));
        known.parents = parents;
        Arc::clone(&known.users)
    }

    /// Returns the leaf for the password of a user that `running` has.
    pub(in crate::service) fn password_leaf(
        &self,
        running: &Tree,
        name: &str,
    ) -> Option<InstancePath> {
        let list = self.lists.iter().find(|list| list.account(running, name).is_some())?;
        list.password_path(running, name)
    }

    /// Returns the hash of a user's password, if exactly this revision has changed it.
    pub(in crate::service) async fn hash_set_by(
        &self,
        revision: u64,
        name: &str,
    ) -> Option<String> {
        let before = self.hash_at(revision.checked_sub(1)?, name).await?;
        let after = self.hash_at(revision, name).await?;
        (before != after).then_some(after.text)
    }

    /// Returns the hash from before a confirmed commit of this user, while that commit is pending.
    pub(super) async fn hash_before_own_commit(&self, name: &str) -> Option<PasswordHash> {
        let cluster = Arc::clone(&self.agent.view().cluster);
        if cluster.confirmed.as_ref()?.owner.user != name {
            return None;
        }

        // The revision that ends a login is the last one that this login makes.
        self.hash_at(cluster.revision.checked_sub(1)?, name).await
    }

    async fn hash_at(&self, revision: u64, name: &str) -> Option<PasswordHash> {
        let answer = self
            .agent
            .request(SessionEvent::EarlierRevision(RevisionName::Number(revision)))
            .await?;
        let Answer::EarlierRevision(_, handle) = answer else { return None };
        let running = handle.in_memory()?;

        let own_view = running.view(&self.agent.view().cluster.node_name);
        self.account_in(&own_view, name)?.password
    }

    fn account_in(&self, running: &Tree, name: &str) -> Option<Account> {
        self.lists.iter().find_map(|list| list.account(running, name))
    }

    fn published(&self) -> Option<Tree> {
        let view = self.agent.view();
        without_data(&view).is_none().then(|| view.running.clone())
    }

    /// Logs why a part of a user cannot be used.
    fn ignore(&self, list: &UserList, name: &str, reason: &str) {
        let Some(suppressed) = self.unusable.admit(clock::now()) else { return };
        let user: String = name.chars().take(LOGGED_NAME_CHARS_MAX).collect();
        tracing::warn!(
            user,
            reason,
            suppressed,
            "ignored credentials of a user of {}",
            list.module()
        );
    }
}
