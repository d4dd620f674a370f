//! Reads accounts from a list of users in running: that of RFC 7317, 3.5, that of OpenConfig, or that of
//! the setting `logins.users`.

use super::account::{ADMIN_GROUP, Account};
use super::authorized_keys::{AuthorizedKey, AuthorizedKeys};
use super::model_users::{UserLeafs, public_keys, values};
use super::password::PasswordHash;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::path_text::parse_schema_path;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::{ContainerRef, Tree};
use russh::keys::{Algorithm, PublicKey};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The location of such a list in the models.
pub(crate) struct UserList {
    schema: Arc<Schema>,
    model: UserModel,
    /// The containers above the list.
    parents: Vec<NodeId>,
    list: NodeId,
}

/// The YANG module that defines a list of users.
pub(crate) enum UserModel {
    Ietf,
    OpenConfig,
    Other(UserLeafs),
}

/// Gets the name of a user, and the reason why a part of its entry cannot be used.
pub(super) type UserComplaint<'a> = &'a dyn Fn(&str, &str);

impl UserList {
    /// Returns `None` unless the node serves the list.
    pub(crate) fn find(schema: &Arc<Schema>, model: UserModel) -> Option<Self> {
        let mut parents = match &model {
            UserModel::Ietf => {
                parse_schema_path(schema, "/ietf-system:system/authentication/user")?
            }
            UserModel::OpenConfig => parse_schema_path(
                schema,
                "/openconfig-system:system/aaa/authentication/users/user",
            )?,
            UserModel::Other(leafs) => leafs.list.clone(),
        };

        let list = parents.pop()?;
        Some(Self { schema: Arc::clone(schema), model, parents, list })
    }

    /// Returns the name of the module that has the list.
    pub(crate) fn module(&self) -> &str {
        &self.schema.module_of(self.list).name
    }

    /// Returns the content of the container that has the list.
    pub(crate) fn parent_in<'a>(&self, running: &'a Tree) -> Option<ContainerRef<'a>> {
        self.parents
            .iter()
            .try_fold(running.root.as_ref(), |content, node| content.container(*node))
    }

    pub(crate) fn account(&self, running: &Tree, name: &str) -> Option<Account> {
        let parent = self.parent_in(running)?;
        let user = self.entry(parent, name)?;

        // `accounts` reports the errors, once for each change of the list.
        self.read(parent, user, &|_, _| {})
    }

    pub(crate) fn accounts(
        &self,
        parent: ContainerRef<'_>,
        complain: UserComplaint<'_>,
    ) -> Vec<Account> {
        let mut names = BTreeSet::new();
        let users = entries(parent, self.list).filter(|user| names.insert(self.name_of(*user)));
        users.filter_map(|user| self.read(parent, user, complain)).collect()
    }

    /// Returns whether the list has this user, but lets it not log in.
    pub(crate) fn has_disabled(&self, running: &Tree, name: &str) -> bool {
        let UserModel::Other(leafs) = &self.model else { return false };
        let user = self.parent_in(running).and_then(|parent| self.entry(parent, name));
        user.is_some_and(|user| !leafs.is_enabled(&self.schema, user))
    }

    /// Returns the first entry with a name, which need not be the key.
    fn entry<'a>(&self, parent: ContainerRef<'a>, name: &str) -> Option<ContainerRef<'a>> {
        match self.model {
            UserModel::Other(_) => {
                entries(parent, self.list).find(|user| self.name_of(*user) == Some(name))
            }
            _ => parent.list(self.list)?.get(&self.schema.list_key(self.list, &[name.into()])),
        }
    }

    fn name_of<'a>(&self, user: ContainerRef<'a>) -> Option<&'a str> {
        match &self.model {
            UserModel::Other(leafs) => values(user, &leafs.name).pop(),
            _ => user.leaf(*self.schema.keys(self.list).first()?),
        }
    }

    /// Returns the path of the leaf that takes a new password of this user.
    pub(crate) fn password_path(&self, running: &Tree, name: &str) -> Option<InstancePath> {
        let mut path = InstancePath::default();
        for parent in &self.parents {
            path = path.child(*parent, Selector::None);
        }
        let user = self.entry(self.parent_in(running)?, name)?;
        let keys =
            self.schema.keys(self.list).iter().filter_map(|key| Some(user.leaf(*key)?.into()));
        path = path.child(self.list, Selector::Keys(keys.collect()));

        let below = match &self.model {
            UserModel::Ietf => vec![self.child(self.list, "password")?],
            UserModel::OpenConfig => {
                let config = self.child(self.list, "config")?;
                vec![config, self.child(config, "password")?]
            }
            UserModel::Other(leafs) => leafs.password.clone(),
        };
        Some(below.into_iter().fold(path, |path, node| path.child(node, Selector::None)))
    }

    fn read(
        &self,
        parent: ContainerRef<'_>,
        user: ContainerRef<'_>,
        complain: UserComplaint<'_>,
    ) -> Option<Account> {
        let name = self.name_of(user)?;
        // Such a name could forge lines in the log.
        if name.is_empty() || name.chars().any(char::is_control) {
            complain(name, "the name is empty or contains control characters");
            return None;
        }

        let mut account = Account {
            name: name.to_owned(),
            password: None,
            keys: Vec::new(),
            keys_file: None,
            admin: false,
            groups: Vec::new(),
        };

        let hashes = match &self.model {
            UserModel::Other(leafs) if !leafs.is_enabled(&self.schema, user) => return None,
            UserModel::Other(leafs) => {
                for (keys, errors) in
                    leafs.key.iter().flat_map(|path| values(user, path)).map(public_keys)
                {
                    account.keys.extend(keys);
                    errors.iter().for_each(|reason| complain(name, reason));
                }
                [values(user, &leafs.password).pop(), None]
            }
            UserModel::Ietf => {
                account.keys = self.ietf_keys(name, user, complain).unwrap_or_default();
                let hash = self.child(self.list, "password").and_then(|leaf| user.leaf(leaf));
                [hash.filter(|_| self.allows_passwords(parent)), None]
            }
            UserModel::OpenConfig => {
                let keys =
                    AuthorizedKeys::parse(self.configured(user, "ssh-key").unwrap_or_default());
                for line in &keys.refused {
                    complain(name, &line.reason);
                }

                account.keys = keys.keys;
                account.groups.extend(self.configured(user, "role").and_then(group_of_role));
                ["password", "password-hashed"].map(|leaf| self.configured(user, leaf))
            }
        };

        account.password = hashes.into_iter().flatten().find_map(PasswordHash::from_running);
        if account.password.is_none() && hashes != [None, None] {
            complain(name, "the password hash is not $5$ or $6$ with a supported number of rounds");
        }

        Some(account)
    }

    /// Returns false if `user-authentication-order` lists only other methods. Without any method, a
    /// password is accepted, because an operator who sets one expects it to work.
    fn allows_passwords(&self, parent: ContainerRef<'_>) -> bool {
        let order =
            self.parents.last().and_then(|node| self.child(*node, "user-authentication-order"));
        match order.and_then(|order| parent.leaf_list(order)) {
            Some(methods) => methods.iter().any(|(_, method)| method == "ietf-system:local-users"),
            None => true,
        }
    }

    /// Returns the keys of a user. The leaf `algorithm` is not needed, because `key-data` repeats
    /// it.
    fn ietf_keys(
        &self,
        name: &str,
        user: ContainerRef<'_>,
        complain: UserComplaint<'_>,
    ) -> Option<Vec<AuthorizedKey>> {
        let list = self.child(self.list, "authorized-key")?;
        let key_data = self.child(list, "key-data")?;

        let mut keys = Vec::new();
        for text in entries(user, list).filter_map(|entry| entry.leaf(key_data)) {
            match PublicKey::from_bytes(&STANDARD.decode(text).unwrap_or_default()) {
                Ok(key) if key.algorithm() != Algorithm::Dsa => keys.push(key.into()),
                _ => complain(name, "key-data is not a supported public key"),
            }
        }
        Some(keys)
    }

    /// Returns a leaf in the container `config` of a user.
    fn configured<'a>(&self, user: ContainerRef<'a>, leaf: &str) -> Option<&'a str> {
        let config = self.child(self.list, "config")?;
        user.container(config)?.leaf(self.child(config, leaf)?)
    }

    fn child(&self, parent: NodeId, name: &str) -> Option<NodeId> {
        self.schema.child_in_module(Some(parent), self.module(), name).found()
    }
}

/// Returns the group for a role of OpenConfig. That is a union which begins with a string, so an
/// identity can come with any prefix.
fn group_of_role(role: &str) -> Option<String> {
    match role.rsplit(':').next() {
        Some("SYSTEM_ROLE_ADMIN") => Some(ADMIN_GROUP.to_owned()),
        // A name with `*` could pass for the mark of `admin = true`.
        _ if role.is_empty() || role.starts_with('*') => None,
        _ => Some(role.to_owned()),
    }
}

fn entries(parent: ContainerRef<'_>, list: NodeId) -> impl Iterator<Item = ContainerRef<'_>> {
    parent.list(list).into_iter().flat_map(|all| all.iter().map(|(_, entry)| entry))
}

#[cfg(test)]
mod tests {
    use super::{UserList, UserModel};
    use quorate_model::datastore::apply::tree_of;
    use quorate_model::document::read_fragment;
    use quorate_model::yang::libyang::compile_for_test;
    use std::cell::Cell;

    const MODEL: &str = include_str!("../../yang/standard/ietf-system.yang");

    /// `has_password` is `None` if the entry must give no account.
    #[track_caller]
    fn check(name: &str, leafs: &str, has_password: Option<bool>, complaints: usize) {
        let schema = compile_for_test(&[("ietf-system", MODEL)]);
        let xml = format!(
            "<system xmlns='urn:ietf:params:xml:ns:yang:ietf-system'><authentication>\
             <user><name>{name}</name>{leafs}</user></authentication></system>"
        );
        let edit = read_fragment(&xml, &schema).unwrap();
        let running = tree_of(&schema, Default::default(), &edit).unwrap();
        let list = UserList::find(&schema, UserModel::Ietf).unwrap();

        let count = Cell::new(0);
        let accounts =
            list.accounts(list.parent_in(&running).unwrap(), &|_, _| count.set(count.get() + 1));
        assert_eq!(accounts.first().map(|account| account.password.is_some()), has_password);
        assert_eq!(count.get(), complaints);
    }

    #[test]
    fn an_unusable_name_or_hash_is_reported_and_left_out() {
        check("ann", &format!("<password>$5$salt${}</password>", ".".repeat(43)), Some(true), 0);
        check("ann", "", Some(false), 0);
        check("ann", &format!("<password>$1$salt${}</password>", ".".repeat(22)), Some(false), 1);
        check("ann&#10;bob", "", None, 1);
        check("", "", None, 1);
    }
}
