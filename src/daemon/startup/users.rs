//! Turns the configured users into accounts of the SSH server.

use crate::credentials::account::Account;
use crate::daemon::configuration::User;
use crate::service::auth::accounts::read_keys_file;
use std::io;
use std::path::PathBuf;

/// The file with a user's public keys cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("cannot read the authorized keys of user `{user}`, {}: {source}", path.display())]
pub(crate) struct UsersError {
    user: String,
    path: PathBuf,
    source: io::Error,
}

/// Returns the accounts of the configured users. Reports rejected keys in the log.
///
/// # Errors
/// If a file with public keys cannot be read.
pub(crate) fn accounts(users: &[User]) -> Result<Vec<Account>, UsersError> {
    for user in users {
        let Some(path) = &user.authorized_keys_file else { continue };
        let keys = read_keys_file(path).map_err(|source| UsersError {
            user: user.name.clone(),
            path: path.clone(),
            source,
        })?;
        keys.log_refused(&user.name, path);
    }
    let account = |user: &User| Account {
        name: user.name.clone(),
        password: user.password_hash.clone(),
        keys: user.authorized_keys.clone(),
        keys_file: user.authorized_keys_file.clone(),
        admin: user.admin,
        groups: user.groups.clone(),
    };
    Ok(users.iter().map(account).collect())
}

#[cfg(test)]
mod tests {
    use super::{User, accounts};
    use crate::service::auth::accounts::{Accounts, DefinedIn};
    use crate::service::auth::hashing;

    fn user() -> User {
        User {
            name: "admin".to_owned(),
            password_hash: Some(hashing::new_hash("secret").unwrap()),
            authorized_keys: Vec::new(),
            authorized_keys_file: None,
            admin: true,
            groups: Vec::new(),
        }
    }

    #[test]
    fn configured_users_can_log_in() {
        let accounts = Accounts::new(accounts(&[user()]).unwrap());
        assert!(accounts.is_password("admin", "secret"));
        assert!(!accounts.is_password("other", "secret"));
        assert!(accounts.client("admin", DefinedIn::File).unwrap().admin);
    }

    #[test]
    fn the_error_for_an_unreadable_key_file_names_user_and_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keys");
        let user = User { authorized_keys_file: Some(path.clone()), ..user() };
        let error = accounts(std::slice::from_ref(&user)).unwrap_err().to_string();
        assert!(error.contains("`admin`") && error.contains(&*path.to_string_lossy()), "{error}");
        std::fs::write(&path, "# nothing yet\n").unwrap();
        accounts(&[user]).unwrap();
    }
}
