//! The users that can log in remotely, with their passwords and keys.

use super::account_login::SharedChecks;
use super::revoked_keys::RevokedKeys;
use super::system_users::SystemUsers;
use crate::credentials::account::{ADMIN_GROUP, Account};
use crate::credentials::authorized_keys::{AuthorizedKey, AuthorizedKeys};
use crate::credentials::lockout::WrongPasswords;
use crate::credentials::login_policy::LoginPolicy;
use crate::credentials::password::PasswordEffort;
use crate::runtime::clock;
use crate::runtime::files::operator_file;
use crate::runtime::handle::NotCaughtUp;
use crate::runtime::log_output::rate_limit::LogRateLimit;
use crate::runtime::network::connection::AuthenticatedClient;
use crate::runtime::network::login::Login;
use crate::service::auth::device_logins::DeviceLogins;
use quorate_model::base::identity::{ADMINISTRATOR_MARK, Identity};
use quorate_model::state::view::Transport;
use smol_str::SmolStr;
use std::collections::BTreeMap;
use std::fs::File;
use std::hash::RandomState;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

/// All users: those of the configuration file, and those in running. Both can change while the
/// server runs. If both define a name, only the file counts.
#[derive(Default)]
pub(crate) struct Accounts {
    policy: LoginPolicy,
    pub(super) revoked_keys: Option<Arc<RevokedKeys>>,
    pub(super) checks: SharedChecks,
    pub(super) wrong_passwords: std::sync::Mutex<WrongPasswords>,
    /// Makes digests of passwords with a key that only this process has.
    pub(super) digests: RandomState,
    users: RwLock<Arc<Users>>,
    system_users: OnceLock<SystemUsers>,
    device_logins: OnceLock<Arc<DeviceLogins>>,
    pub(super) backoff: Arc<std::sync::Mutex<crate::credentials::backoff::Backoff>>,
    unreadable_keys: LogRateLimit,
    refused_lines: LogRateLimit,
    defined_twice: LogRateLimit,
}

/// The source that defines a user. A connection remembers it, so that a user of running never gets
/// the rights of a user with the same name who is later added to the file.
#[derive(Debug, Clone, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub(crate) enum DefinedIn {
    File,
    Running,
    /// An application has admitted the user, with these groups.
    Application(Vec<SmolStr>),
}

/// The users of one such source.
#[derive(Debug, Default)]
pub(crate) struct Users {
    by_name: BTreeMap<String, Account>,
    effort: PasswordEffort,
}

impl Accounts {
    /// Creates the table of users. If two users have the same name, the later one counts.
    pub(crate) fn new(accounts: Vec<Account>) -> Self {
        Self { users: RwLock::new(Arc::new(Users::new(accounts))), ..Self::default() }
    }

    /// Returns the table with rules for logins.
    ///
    /// # Errors
    /// The file with the revoked keys cannot be used.
    pub(crate) fn with_policy(self, policy: LoginPolicy) -> anyhow::Result<Self> {
        let open = |path: &Path| {
            RevokedKeys::open(path).map_err(|error| {
                anyhow::anyhow!("cannot use ssh.revoked-keys, {}: {error}", path.display())
            })
        };
        let revoked_keys = policy.revoked_keys.as_deref().map(open).transpose()?.map(Arc::new);
        Ok(Self { policy, revoked_keys, ..self })
    }

    /// Returns the rules for logins.
    pub(crate) fn policy(&self) -> &LoginPolicy {
        &self.policy
    }

    /// Returns false while the file with the revoked keys cannot be used.
    pub(crate) fn knows_revoked_keys(&self) -> bool {
        self.revoked_keys.as_ref().is_none_or(|list| list.is_usable())
    }

    /// Returns the users in running, if the models have any.
    pub(crate) fn system_users(&self) -> Option<&SystemUsers> {
        self.system_users.get().filter(|users| users.are_modelled())
    }

    /// Waits until this member knows the users and logins of every change that was answered with ok.
    pub(crate) async fn catch_up(&self) -> Result<(), NotCaughtUp> {
        match self.system_users.get() {
            Some(users) => users.agent.catch_up().await,
            None => Ok(()),
        }
    }

    /// Returns a number that grows when an operator ends the logins of a user.
    pub(crate) fn login_epoch(&self, user: &str) -> u64 {
        self.system_users.get().map_or(0, |users| users.agent.view().login_epoch(user))
    }

    /// Returns whether running has this user, but lets it not log in.
    pub(crate) fn is_disabled(&self, user: &str) -> bool {
        self.system_users().is_some_and(|users| users.is_disabled(user))
    }

    /// Returns the account that counts for this name. This takes little time.
    pub(super) fn account(&self, user: &str) -> Option<Account> {
        let in_file = self.users().by_name.get(user).cloned();
        in_file.or_else(|| self.system_users.get()?.account(user))
    }

    /// Lets the users in running log in, too. Only the first call has an effect.
    pub(crate) fn include(&self, system_users: SystemUsers) {
        self.system_users.get_or_init(|| system_users);
    }

    /// Leaves all other users to an application. Only the first call has an effect.
    pub(crate) fn include_device(&self, logins: DeviceLogins) {
        self.device_logins.get_or_init(|| Arc::new(logins));
    }

    /// Returns the login checker of the application, if it decides about this name.
    pub(crate) fn device_logins(&self, user: &str) -> Option<Arc<DeviceLogins>> {
        self.device_logins.get().filter(|_| self.account(user).is_none()).cloned()
    }

    /// Replaces the users of the file. Sessions end if their login no longer fits.
    pub(crate) fn replace(&self, accounts: Vec<Account>) {
        let users = Arc::new(Users::new(accounts));
        *self.users.write().unwrap_or_else(PoisonError::into_inner) = users;
    }

    fn users(&self) -> Arc<Users> {
        Arc::clone(&self.users.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the account of a user, and the effort for the passwords of all users.
    fn find(&self, user: &str) -> (Option<Account>, PasswordEffort) {
        let running = self.system_users.get().map(SystemUsers::all).unwrap_or_default();
        let file = self.users();
        let (in_file, in_running) = (file.by_name.get(user), running.by_name.get(user));
        if in_file.and(in_running).is_some()
            && let Some(suppressed) = self.defined_twice.admit(clock::now())
        {
            tracing::warn!(
                user,
                suppressed,
                "ignored a user of ietf-system: the configuration file defines the same name"
            );
        }
        (in_file.or(in_running).cloned(), file.effort.max(running.effort))
    }

    /// Returns whether this is the password of the user. A refusal takes the same time for all
    /// users, also for those that do not exist. This must not run on an async thread.
    pub(crate) fn is_password(&self, user: &str, password: &str) -> bool {
        let defined_in = self.defined_in(user);
        let (account, effort) = self.find(user);
        let hash = account.and_then(|account| account.password);
        // The file may be read again during the check.
        effort.check(hash.as_ref(), password) && self.defined_in(user) == defined_in
    }

    /// Returns the source that counts for this name.
    pub(crate) fn defined_in(&self, user: &str) -> DefinedIn {
        if self.users().by_name.contains_key(user) { DefinedIn::File } else { DefinedIn::Running }
    }

    /// Returns the client for a new session of an authenticated user, without its address. Returns
    /// `None` if the user was removed since the login, or is now defined in the other source.
    pub(crate) fn client(&self, user: &str, defined_in: DefinedIn) -> Option<AuthenticatedClient> {
        let mut identity = Identity::for_user(user);
        let admin = match (defined_in, self.users().by_name.get(user)) {
            (DefinedIn::File, Some(account)) => {
                identity.groups.extend(account.groups.iter().map(Into::into));
                identity.groups.extend(account.admin.then(|| ADMIN_GROUP.into()));
                identity.groups.extend(account.admin.then(|| ADMINISTRATOR_MARK.into()));
                account.admin
            }
            (DefinedIn::Running, None) => {
                let account = self.system_users.get()?.account(user)?;
                identity.groups.extend(account.groups.iter().map(Into::into));
                false
            }
            (DefinedIn::Application(groups), None) if self.device_logins(user).is_some() => {
                identity.groups = groups;
                false
            }
            (DefinedIn::File | DefinedIn::Running | DefinedIn::Application(_), _) => return None,
        };
        Some(AuthenticatedClient {
            identity,
            transport: Transport::Ssh,
            source_host: None,
            admin,
            login: Login::default(),
        })
    }

    /// Returns a text that changes with the password of a user.
    pub(crate) fn password_stamp(&self, user: &str) -> String {
        let hash = self.account(user).and_then(|account| account.password);
        hash.map(|hash| hash.text).unwrap_or_default()
    }

    /// Returns the keys of a user. This may read a file, so it must not run on an async thread.
    pub(crate) fn keys_of(&self, user: &str) -> Vec<AuthorizedKey> {
        let Some(Account { mut keys, keys_file, .. }) = self.find(user).0 else {
            return Vec::new();
        };
        let Some(path) = keys_file else { return keys };
        match read_keys_file(&path) {
            Ok(file) => {
                if !file.refused.is_empty() && self.refused_lines.admit(clock::now()).is_some() {
                    file.log_refused(user, &path);
                }
                keys.extend(file.keys);
            }
            Err(error) => {
                let Some(suppressed) = self.unreadable_keys.admit(clock::now()) else {
                    return keys;
                };
                tracing::warn!(
                    user,
                    path = %path.display(),
                    %error,
                    suppressed,
                    "could not read the authorized keys, so the keys in this file are refused"
                );
            }
        }
        keys
    }
}

impl Users {
    pub(crate) fn new(accounts: Vec<Account>) -> Self {
        let effort =
            PasswordEffort::for_hashes(accounts.iter().flat_map(|account| &account.password));
        let by_name = accounts.into_iter().map(|account| (account.name.clone(), account)).collect();
        Self { by_name, effort }
    }
}

/// Reads the keys in a file in the format of sshd.
///
/// # Errors
/// If the file cannot be read, is not text, or is longer than `OPERATOR_FILE_BYTES_MAX`. Also if
/// all users can change it, because each of them could log in as this user.
pub(crate) fn read_keys_file(path: &Path) -> io::Result<AuthorizedKeys> {
    let file = File::open(path)?;
    let mode = file.metadata()?.mode() & 0o7777;
    if mode & 0o002 != 0 {
        let message =
            format!("all users can change the file (mode {mode:o}): run `chmod o-w` on it");
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, message));
    }
    let bytes = operator_file::read_bytes(file)?;
    Ok(AuthorizedKeys::parse(&operator_file::decode_keys(&bytes)?))
}

#[cfg(test)]
mod tests {
    use super::{Account, Accounts, DefinedIn};
    use crate::service::auth::hashing;

    use russh::keys::PublicKey;
    use russh::keys::ssh_key::private::Ed25519Keypair;

    impl Accounts {
        fn key_of(&self, user: &str, key: &PublicKey) -> Option<super::AuthorizedKey> {
            self.keys_of(user).into_iter().find(|known| known.admits(key))
        }
    }

    fn key(seed: u8) -> PublicKey {
        PublicKey::from(Ed25519Keypair::from_seed(&[seed; 32]).public)
    }

    fn account(name: &str) -> Account {
        let (name, keys) = (name.to_owned(), Vec::new());
        Account { name, password: None, keys, keys_file: None, admin: false, groups: Vec::new() }
    }

    #[test]
    fn a_password_is_only_accepted_for_its_own_user() {
        let accounts = Accounts::new(vec![
            Account { password: Some(hashing::new_hash("secret").unwrap()), ..account("admin") },
            Account { keys: vec![key(1).into()], ..account("robot") },
        ]);
        assert!(accounts.is_password("admin", "secret"));
        assert!(!accounts.is_password("admin", "Secret"));
        assert!(
            !accounts.is_password("robot", "secret"),
            "the password of another user must not be accepted"
        );
        assert!(!accounts.is_password("nobody", "secret"));
        assert!(!accounts.is_password("", ""));
    }

    #[test]
    fn replaced_users_cannot_log_in_any_more() {
        let accounts =
            Accounts::new(vec![Account { keys: vec![key(1).into()], ..account("robot") }]);
        accounts.replace(vec![Account { keys: vec![key(1).into()], ..account("other") }]);
        assert!(
            accounts.key_of("robot", &key(1)).is_none()
                && accounts.key_of("other", &key(1)).is_some()
        );
    }

    #[test]
    fn a_key_is_only_accepted_for_its_own_user() {
        let accounts = Accounts::new(vec![
            Account { keys: vec![key(1).into(), key(2).into()], ..account("robot") },
            account("admin"),
        ]);
        assert!(accounts.key_of("robot", &key(1)).is_some());
        assert!(accounts.key_of("robot", &key(2)).is_some());
        assert!(accounts.key_of("robot", &key(3)).is_none());
        assert!(accounts.key_of("admin", &key(1)).is_none());
        assert!(accounts.key_of("nobody", &key(1)).is_none());
    }

    #[test]
    fn only_users_with_the_setting_are_administrators() {
        let accounts = Accounts::new(vec![
            Account { admin: true, groups: vec!["staff".to_owned()], ..account("boss") },
            Account { groups: vec!["admin".to_owned()], ..account("deputy") },
            account("robot"),
        ]);
        for (user, admin, groups) in [
            ("boss", true, "staff admin *administrator"),
            ("deputy", false, "admin"),
            ("robot", false, ""),
        ] {
            let client = accounts.client(user, DefinedIn::File).unwrap();
            assert_eq!((client.admin, &*client.identity.groups.join(" ")), (admin, groups));
            assert!(!client.identity.recovery);
        }
        assert_eq!(accounts.client("nobody", DefinedIn::File), None);
        assert_eq!(accounts.client("boss", DefinedIn::Running), None);
    }

    #[test]
    fn a_keys_file_that_all_users_can_change_is_refused() {
        use std::os::unix::fs::PermissionsExt;
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(super::read_keys_file(file.path()).is_ok());
        std::fs::set_permissions(file.path(), PermissionsExt::from_mode(0o622)).unwrap();
        let error = super::read_keys_file(file.path()).err().unwrap();
        assert!(error.to_string().contains("(mode 622)"), "{error}");
    }

    #[test]
    fn a_keys_file_is_read_at_each_attempt() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("authorized_keys");
        let accounts =
            Accounts::new(vec![Account { keys_file: Some(path.clone()), ..account("robot") }]);
        assert!(
            accounts.key_of("robot", &key(1)).is_none(),
            "without the file, the user has no key"
        );
        std::fs::write(&path, key(1).to_openssh().unwrap()).unwrap();
        assert!(accounts.key_of("robot", &key(1)).is_some());
        std::fs::write(&path, "x".repeat(2 << 20)).unwrap();
        assert!(accounts.key_of("robot", &key(1)).is_none());
    }
}
