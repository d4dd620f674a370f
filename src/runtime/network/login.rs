//! The login of a client. It is checked again for as long as the client uses it.

use crate::policy::logins::LoginState;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

/// A login. The default one never ends, as that of root on the local socket.
#[derive(Clone, Default)]
pub(crate) struct Login {
    /// Distinguishes the logins of one user on one connection.
    id: u128,
    check: Option<Arc<dyn LoginCheck>>,
}

/// The result of a check. It is ready at once, unless a file must be read or a hash be computed.
pub(crate) type LoginChecking<'a> = Pin<Box<dyn Future<Output = LoginState> + Send + 'a>>;

/// One kind of login.
pub(crate) trait LoginCheck: Send + Sync {
    /// Checks the login. `own_hash` is the hash of a new password that the calling session has set.
    fn state<'a>(&'a self, own_hash: Option<&'a str>) -> LoginChecking<'a>;

    /// Returns whether the settings file defines the user, so that no commit can delete it.
    fn is_from_settings_file(&self) -> bool {
        false
    }

    /// Returns the password, if the client has logged in with one.
    #[cfg(feature = "gnmi")]
    fn password(&self) -> Option<&str> {
        None
    }
}

/// The user that the certificate of a TLS client names.
#[derive(Clone)]
pub(crate) struct CertifiedUser {
    pub(crate) user: String,
    /// Returns whether the endpoint still accepts the certificate for this user. It must be quick.
    pub(crate) is_trusted: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl Login {
    /// Creates a login that lasts while `check` says so.
    pub(crate) fn new(id: u128, check: impl LoginCheck + 'static) -> Self {
        Self { id, check: Some(Arc::new(check)) }
    }

    /// Returns whether a change of the accounts can end this login.
    pub(crate) fn can_end(&self) -> bool {
        self.check.is_some()
    }

    /// Returns whether the settings file defines the user.
    pub(crate) fn is_from_settings_file(&self) -> bool {
        self.check.as_ref().is_some_and(|check| check.is_from_settings_file())
    }

    /// Checks whether the login is still valid. See `LoginCheck::state`.
    pub(crate) async fn state(&self, own_hash: Option<&str>) -> LoginState {
        match &self.check {
            Some(check) => check.state(own_hash).await,
            None => LoginState::Valid,
        }
    }

    /// Returns the password, if the client has logged in with one.
    #[cfg(feature = "gnmi")]
    pub(crate) fn password(&self) -> Option<&str> {
        self.check.as_ref()?.password()
    }
}

impl PartialEq for Login {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for Login {}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").finish_non_exhaustive()
    }
}
