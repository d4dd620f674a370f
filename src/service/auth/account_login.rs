//! Decides whether a remote client would still be admitted with the proof that it has shown.

use super::accounts::{Accounts, DefinedIn, read_keys_file};
use super::read_cache::RecentRead;
use super::revoked_keys::RevokedKeys;
use crate::credentials::account::Account;
use crate::credentials::authorized_keys::AuthorizedKey;
use crate::credentials::password::PasswordHash;
use crate::limits::RECHECKED_PASSWORDS_MAX;
use crate::policy::logins::LoginState;
use crate::runtime::network::connection::AuthenticatedClient;
use crate::runtime::network::login::{CertifiedUser, Login, LoginCheck, LoginChecking};
use crate::runtime::tasks::spawn_blocking;
use crate::runtime::{clock, lock};
use quorate_model::base::identity::Identity;
use quorate_model::base::time::Timestamp;
use quorate_model::state::view::Transport;
use russh::keys::{Certificate, PublicKey};
use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use tokio::sync::OnceCell;

/// The details of one login, which are compared with the accounts while its session lasts.
struct AccountLogin {
    accounts: Arc<Accounts>,
    identity: Identity,
    /// `None` if a certificate names a user without an account.
    defined_in: Option<DefinedIn>,
    proof: LoginProof,
    since: Timestamp,
    /// The operation `end-logins` raises this number.
    epoch: u64,
}

/// The proof with which a client has logged in.
pub(crate) enum LoginProof {
    /// The password is kept, because tools that write a whole configuration give it a new hash each
    /// time.
    Password {
        password: String,
        hash: String,
    },
    Key(Box<PublicKey>),
    SshCertificate(Box<Certificate>),
    TlsCertificate(CertifiedUser),
    #[cfg(feature = "http")]
    Cookie {
        id: u128,
        hash: String,
        is_valid: Box<dyn Fn() -> bool + Send + Sync>,
    },
}

/// The results that the checks of all logins share.
#[derive(Default)]
pub(super) struct SharedChecks {
    /// Whether a password matches a hash. The key is a digest of both.
    passwords: Mutex<BTreeMap<u64, Arc<OnceCell<bool>>>>,
    key_files: Mutex<BTreeMap<PathBuf, RecentRead<Arc<[AuthorizedKey]>>>>,
    revoked_keys: RecentRead<()>,
}

impl Accounts {
    /// Returns the client, without its address, for a user who has shown this proof.
    pub(crate) fn admit(
        self: &Arc<Self>,
        user: &str,
        defined_in: DefinedIn,
        proof: LoginProof,
    ) -> AuthenticatedClient {
        self.with_login(user, Some(defined_in), proof)
    }

    /// Returns the client whose certificate names this user. It needs no account, but gets the
    /// groups of one.
    pub(crate) fn certified(self: &Arc<Self>, certified: &CertifiedUser) -> AuthenticatedClient {
        let user = &certified.user;
        let defined_in = self.account(user).map(|_| self.defined_in(user));
        let proof = LoginProof::TlsCertificate(certified.clone());

        let client = self.with_login(user, defined_in, proof);
        AuthenticatedClient { transport: Transport::Tls, ..client }
    }

    fn with_login(
        self: &Arc<Self>,
        user: &str,
        defined_in: Option<DefinedIn>,
        proof: LoginProof,
    ) -> AuthenticatedClient {
        let known = defined_in.clone().and_then(|source_of_user| self.client(user, source_of_user));
        let admin = known.as_ref().is_some_and(|client| client.admin);
        let identity = match known {
            Some(client) => client.identity,
            None => Identity::for_user(user),
        };

        let epoch = self.login_epoch(user);
        let id = match &proof {
            #[cfg(feature = "http")]
            LoginProof::Cookie { id, .. } => *id,
            LoginProof::Password { password, .. } => {
                self.digests.hash_one((&defined_in, epoch, password)).into()
            }
            _ => self.digests.hash_one((&defined_in, epoch)).into(),
        };

        let check = AccountLogin {
            accounts: Arc::clone(self),
            identity: identity.clone(),
            defined_in,
            proof,
            since: clock::now(),
            epoch,
        };

        let login = Login::new(id, check);
        AuthenticatedClient { identity, transport: Transport::Ssh, source_host: None, admin, login }
    }

    /// Returns whether `[ssh] revoked-keys` names the key or the certificate of a login at the time
    /// `since`.
    pub(crate) async fn is_revoked(&self, proof: &LoginProof, since: Timestamp) -> bool {
        let Some(revoked) = self.fresh_revoked_keys(since).await else { return false };
        match proof {
            LoginProof::Key(key) => revoked.has_key(key),
            LoginProof::SshCertificate(certificate) => revoked.has_certificate(certificate),
            _ => false,
        }
    }

    /// Returns the list of `[ssh] revoked-keys`, from a recent read of its file that began after
    /// the time `since`.
    pub(in crate::service) async fn fresh_revoked_keys(
        &self,
        since: Timestamp,
    ) -> Option<&RevokedKeys> {
        let revoked = self.revoked_keys.as_ref()?;
        let list = Arc::clone(revoked);
        let refresh = move || {
            list.refresh();
            Some(())
        };
        self.checks.revoked_keys.get(since, refresh).await;

        Some(revoked)
    }

    /// Returns whether a password has this hash. All sessions that ask share the computation.
    pub(super) async fn has_hash(&self, password: &str, hash: PasswordHash) -> bool {
        let result = {
            let mut results = lock(&self.checks.passwords);
            if results.len() >= RECHECKED_PASSWORDS_MAX {
                results.clear();
            }

            let digest = self.digests.hash_one((password, &hash.text));
            Arc::clone(results.entry(digest).or_default())
        };

        let password = password.to_owned();
        let compare = move || hash.matches(&password);
        let compared = async { spawn_blocking(compare).await.unwrap_or_default() };
        *result.get_or_init(|| compared).await
    }
}

impl LoginCheck for AccountLogin {
    fn is_from_settings_file(&self) -> bool {
        self.defined_in == Some(DefinedIn::File)
    }

    fn state<'a>(&'a self, own_hash: Option<&'a str>) -> LoginChecking<'a> {
        Box::pin(async move {
            if self.accounts.login_epoch(&self.identity.user) > self.epoch {
                return LoginState::Ended;
            }
            if let Some(end) = self.end_of_proof().await {
                return end;
            }

            // A certificate or an application can vouch for a user who has no account.
            let user = &self.identity.user;
            if matches!(self.defined_in, None | Some(DefinedIn::Application(_)))
                && self.accounts.is_disabled(user)
            {
                return LoginState::Ended;
            }
            match &self.defined_in {
                None => LoginState::Valid,
                Some(source_of_user) if self.fits_account(source_of_user, own_hash).await => {
                    LoginState::Valid
                }
                Some(DefinedIn::Running) => LoginState::EndedByCommit,
                Some(DefinedIn::File | DefinedIn::Application(_)) => LoginState::Ended,
            }
        })
    }

    #[cfg(feature = "gnmi")]
    fn password(&self) -> Option<&str> {
        match &self.proof {
            LoginProof::Password { password, .. } => Some(password),
            _ => None,
        }
    }
}

impl AccountLogin {
    /// Returns how the login has ended, if its proof is revoked or no longer trusted.
    async fn end_of_proof(&self) -> Option<LoginState> {
        match &self.proof {
            LoginProof::Password { .. } => None,
            LoginProof::Key(_) | LoginProof::SshCertificate(_) => {
                self.accounts.is_revoked(&self.proof, self.since).await.then_some(LoginState::Ended)
            }
            LoginProof::TlsCertificate(certified) if (certified.is_trusted)() => None,
            LoginProof::TlsCertificate(_) if self.accounts.policy().has_configured_trust => {
                Some(LoginState::EndedByCommit)
            }
            LoginProof::TlsCertificate(_) => Some(LoginState::Ended),
            #[cfg(feature = "http")]
            LoginProof::Cookie { is_valid, .. } => (!is_valid()).then_some(LoginState::Ended),
        }
    }

    /// Returns whether the account still exists, with the same groups, and accepts the proof.
    async fn fits_account(&self, source_of_user: &DefinedIn, own_hash: Option<&str>) -> bool {
        let user = &self.identity.user;
        let present = self.accounts.client(user, source_of_user.clone());
        if present.is_none_or(|client| client.identity != self.identity) {
            return false;
        }

        let Some(account) = self.accounts.account(user) else {
            // The users of an application need no account here.
            return matches!(source_of_user, DefinedIn::Application(_));
        };

        match &self.proof {
            LoginProof::Password { password, hash } => {
                let Some(stored) = account.password else { return false };
                let is_known = stored.text == *hash || own_hash == Some(stored.text.as_str());
                // Another hash can be that of the same password, with a new salt.
                is_known || self.accounts.has_hash(password, stored).await
            }
            LoginProof::Key(key) => self.has_key(account, |known| known.admits(key)).await,
            LoginProof::SshCertificate(certificate) => {
                self.has_key(account, |known| known.vouches_for(certificate, user)).await
            }
            #[cfg(feature = "http")]
            LoginProof::Cookie { hash, .. } => {
                account.password.is_some_and(|stored| stored.text == *hash)
            }
            LoginProof::TlsCertificate(_) => true,
        }
    }

    async fn has_key(&self, account: Account, admits: impl Fn(&AuthorizedKey) -> bool) -> bool {
        if account.keys.iter().any(&admits) {
            return true;
        }
        let Some(path) = account.keys_file else { return false };

        let file = lock(&self.accounts.checks.key_files).entry(path.clone()).or_default().clone();
        let read = move || match read_keys_file(&path) {
            Ok(file) => Some(file.keys.into()),
            Err(error) if error.kind() == ErrorKind::NotFound => Some(Arc::default()),
            // A lack of file descriptors, for example, takes nobody's access away.
            Err(_) => None,
        };

        match file.get(self.since, read).await {
            Some(keys) => keys.iter().any(admits),
            None => true,
        }
    }
}
