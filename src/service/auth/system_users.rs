//! The users in `/system/authentication` of running (RFC 7317, 3.5).

use super::accounts::{Account, Users};
use super::authorized_keys::AuthorizedKey;
use crate::base::limits::{PASSWORD_ROUNDS_MAX, STRANGER_NAME_CHARS_MAX};
use crate::runtime::clock;
use crate::runtime::rare_line::RareLine;
use crate::service::SessionService;
use crate::service::auth::password::PasswordHash;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ChildRef, Container};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use russh::keys::{Algorithm, PublicKey};
use std::sync::{Arc, Mutex, PoisonError};

const MODULE: &str = "ietf-system";

/// The users of the published view. They are not administrators, and only `/nacm` gives them groups.
pub(crate) struct SystemUsers {
    sessions: SessionService,
    system: NodeId,
    authentication: NodeId,
    user: NodeId,
    /// The content of `authentication` at the last login, and the users in it.
    known: Mutex<(Container, Arc<Users>)>,
    unusable: RareLine,
}

impl SystemUsers {
    /// Returns `None` unless the node serves ietf-system with the feature `local-users`.
    pub(crate) fn of(sessions: &SessionService) -> Option<Self> {
        let schema = &sessions.server().schema;
        let child = |parent, name| schema.child_in_module(parent, MODULE, name).found();
        let system = child(None, "system")?;
        let authentication = child(Some(system), "authentication")?;
        let user = child(Some(authentication), "user")?;
        let (known, unusable) = Default::default();
        Some(Self { sessions: sessions.clone(), system, authentication, user, known, unusable })
    }

    /// Returns whether running has this user. This takes little time.
    pub(crate) fn has(&self, name: &str) -> bool {
        let key = self.schema().list_key(self.user, &[name.into()]);
        let content = self.published().unwrap_or_default();
        matches!(content.get(self.user), Some(ChildRef::List(users)) if users.get(&key).is_some())
    }

    /// Returns all users. This reads them again after a change, so it must not run on an async thread.
    pub(crate) fn all(&self) -> Arc<Users> {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let content = self.published().unwrap_or_default();
        if !known.0.known_equal(&content) {
            let users = entries(&content, self.user).filter_map(|user| self.account(user));
            let mut accounts: Vec<Account> = users.collect();
            if !self.allows_passwords(&content) {
                accounts.iter_mut().for_each(|account| account.password = None);
            }
            *known = (content, Arc::new(Users::new(accounts)));
        }
        Arc::clone(&known.1)
    }

    /// Returns the content of `authentication`.
    fn published(&self) -> Option<Container> {
        let view = self.sessions.usable_view()?;
        let ChildRef::Container(system) = view.running.root.get(self.system)? else { return None };
        let ChildRef::Container(content) = system.get(self.authentication)? else { return None };
        Some(content.clone())
    }

    /// Returns false if `user-authentication-order` lists only other methods. Without any method, a
    /// password is accepted, because an operator who sets one expects it to work.
    fn allows_passwords(&self, content: &Container) -> bool {
        let order = self.child(self.authentication, "user-authentication-order");
        let Some(ChildRef::LeafList(methods)) = order.and_then(|order| content.get(order)) else {
            return true;
        };
        methods.iter().any(|(_, method)| method == "ietf-system:local-users")
    }

    fn account(&self, user: &Container) -> Option<Account> {
        let leaf = |name| user.leaf(self.child(self.user, name)?);
        let name = leaf("name")?;
        // Such a name could forge lines in the log.
        if name.is_empty() || name.chars().any(char::is_control) {
            return self.ignore(name, "the name is empty or contains control characters");
        }
        let password = leaf("password").and_then(|text| {
            PasswordHash::from_running(text).or_else(|| {
                let rounds = format!("1000 to {PASSWORD_ROUNDS_MAX} rounds");
                self.ignore(name, &format!("the password hash is not $5$ or $6$ with {rounds}"))
            })
        });
        let (name, keys) = (name.to_owned(), self.keys(name, user).unwrap_or_default());
        Some(Account { name, password, keys, keys_file: None, admin: false, groups: Vec::new() })
    }

    /// Returns the keys of a user. The leaf `algorithm` is not needed, because `key-data` repeats it.
    fn keys(&self, name: &str, user: &Container) -> Option<Vec<AuthorizedKey>> {
        let list = self.child(self.user, "authorized-key")?;
        let key_data = self.child(list, "key-data")?;
        let key = |entry: &Container| {
            let key = PublicKey::from_bytes(&STANDARD.decode(entry.leaf(key_data)?).ok()?).ok();
            key.filter(|key| key.algorithm() != Algorithm::Dsa)
                .or_else(|| self.ignore(name, "key-data is not a supported public key"))
        };
        Some(entries(user, list).filter_map(key).map(AuthorizedKey::from).collect())
    }

    /// Logs why a part of a user cannot be used, and returns `None`.
    fn ignore<T>(&self, name: &str, reason: &str) -> Option<T> {
        let suppressed = self.unusable.admit(clock::now())?;
        let user: String = name.chars().take(STRANGER_NAME_CHARS_MAX).collect();
        tracing::warn!(user, reason, suppressed, "ignored credentials of a user of ietf-system");
        None
    }

    fn child(&self, parent: NodeId, name: &str) -> Option<NodeId> {
        self.schema().child_in_module(Some(parent), MODULE, name).found()
    }

    fn schema(&self) -> &Schema {
        &self.sessions.server().schema
    }
}

fn entries(parent: &Container, list: NodeId) -> impl Iterator<Item = &Container> {
    let all =
        if let Some(ChildRef::List(all)) = parent.get(list) { Some(all.iter()) } else { None };
    all.into_iter().flatten().map(|(_, entry)| entry)
}
