//! Checks passwords for all transports, with one delay after failures.

use super::account_login::LoginProof;
use super::accounts::{Accounts, DefinedIn};
use super::device_logins::DeviceLogins;
use crate::app_host::logins::Credential;
use crate::credentials::backoff::Backoff;
use crate::limits::{
    KNOWN_REFUSAL_MS, LOGGED_NAME_CHARS_MAX, REMEMBERED_APPLICATION_LOGIN_MS,
    REMEMBERED_LOCAL_LOGIN_MS, REMEMBERED_LOGINS_MAX,
};
use crate::runtime::tasks::{spawn, spawn_blocking};
use crate::runtime::{clock, lock, random};
use quorate_model::base::time::Timestamp;
use ring::hmac;
use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::sleep;

/// One attempt to log in with a password.
#[derive(Clone)]
pub(crate) struct PasswordAttempt {
    accounts: Arc<Accounts>,
    /// The application, if it decides about this user.
    device: Option<Arc<DeviceLogins>>,
    source: IpAddr,
    user: String,
    /// The beginning of the user's name, for counting.
    short_name: String,
    password: String,
    /// The stored hash when the attempt began. It is empty if there is none.
    pub(crate) hash: String,
    /// Identifies the user, the password and the hash.
    digest: u64,
    /// True if the password from before the user's own pending commit is accepted, too.
    may_confirm: bool,
}

/// The permission to make an attempt. It must be passed to `check`.
#[derive(Clone, Copy, PartialEq, Eq)]
#[must_use]
pub(crate) enum PasswordPermit {
    /// Other attempts of the source may wait for its result.
    Counted,
    /// The same password has failed before.
    Repeated,
    /// The user is locked out, so the password is not checked.
    LockedOut,
}

/// The reason for a refusal. It is for the log: clients must not learn which users exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PasswordRefusal {
    #[error("the user or the password is wrong")]
    Wrong,
    #[error("the user is locked out")]
    LockedOut,
    #[error("the application for logins has refused it")]
    ByApplication,
    #[error("the application for logins is absent, late or faulty")]
    ApplicationFailed,
}

impl PasswordAttempt {
    /// Prepares an attempt.
    pub(crate) fn new(
        accounts: &Arc<Accounts>,
        user: &str,
        password: &str,
        source: IpAddr,
    ) -> Self {
        let hash = accounts.password_stamp(user);
        Self {
            accounts: Arc::clone(accounts),
            device: accounts.device_logins(user),
            source,
            user: user.to_owned(),
            short_name: user.chars().take(LOGGED_NAME_CHARS_MAX).collect(),
            password: password.to_owned(),
            digest: accounts.digests.hash_one((user, password, &hash)),
            hash,
            may_confirm: false,
        }
    }

    /// Returns the time that an application has for the check, or zero if none is asked.
    pub(crate) fn application_deadline(&self) -> Duration {
        self.device.as_ref().map_or(Duration::ZERO, |device| device.deadline())
    }

    /// Waits until the attempt may be made.
    pub(crate) async fn wait_for_permit(&self) -> PasswordPermit {
        loop {
            if let Some(permit) = self.known_refusal() {
                sleep(Duration::from_millis(KNOWN_REFUSAL_MS)).await;
                return permit;
            }

            let delay_ms = lock(self.backoff()).delay_before_attempt(
                clock::now(),
                self.source,
                &self.short_name,
            );
            if delay_ms == 0 {
                return PasswordPermit::Counted;
            }
            sleep(Duration::from_millis(delay_ms)).await;
        }
    }

    /// Returns where the user is defined and the proof, if the password is right.
    pub(crate) async fn check(
        &self,
        permit: PasswordPermit,
    ) -> Result<(DefinedIn, LoginProof), PasswordRefusal> {
        if permit == PasswordPermit::LockedOut {
            return Err(PasswordRefusal::LockedOut);
        }

        // This task reports the result even if the connection ends in the meantime.
        let attempt = self.clone();
        let check = spawn(async move {
            let admitted = attempt.decide(permit).await;
            match admitted {
                Ok(_) => attempt.succeeded(permit),
                Err(_) => attempt.failed(permit),
            }
            admitted
        });

        check.await.unwrap_or(Err(PasswordRefusal::Wrong))
    }

    async fn decide(
        &self,
        permit: PasswordPermit,
    ) -> Result<(DefinedIn, LoginProof), PasswordRefusal> {
        let defined_in = self.accounts.defined_in(&self.user);
        if permit == PasswordPermit::Counted {
            let Self { accounts, user, password, .. } = self.clone();
            let check = spawn_blocking(move || accounts.is_password(&user, &password));
            if check.await.unwrap_or_default() {
                return Ok((defined_in, self.proof(&self.hash)));
            }
        }

        // Such a login has ended already, so it can only confirm or cancel the commit.
        if self.may_confirm
            && defined_in == DefinedIn::Running
            && let Some(users) = self.accounts.system_users()
            && let Some(previous) = users.hash_before_own_commit(&self.user).await
            && self.accounts.has_hash(&self.password, previous.clone()).await
        {
            return Ok((defined_in, self.proof(&previous.text)));
        }

        // An application can accept a password that it has refused, so it is always asked.
        let credential = Credential::Password(self.password.clone());
        let device = self.device.as_ref().ok_or(PasswordRefusal::Wrong)?;
        let groups = device.check(&self.user, credential, self.source).await?;
        Ok((DefinedIn::Application(groups), self.proof("")))
    }

    fn proof(&self, hash: &str) -> LoginProof {
        LoginProof::Password { password: self.password.clone(), hash: hash.to_owned() }
    }

    /// Returns the permit of an attempt that is known to fail without computing a hash.
    fn known_refusal(&self) -> Option<PasswordPermit> {
        let wrong = lock(&self.accounts.wrong_passwords);
        if wrong.locks_out(clock::now(), self.accounts.policy(), &self.user, &self.hash) {
            return Some(PasswordPermit::LockedOut);
        }
        wrong.knows(self.digest).then_some(PasswordPermit::Repeated)
    }

    fn succeeded(&self, permit: PasswordPermit) {
        match permit {
            PasswordPermit::Counted => lock(self.backoff()).release(self.source, &self.short_name),
            PasswordPermit::Repeated | PasswordPermit::LockedOut => {
                lock(&self.accounts.wrong_passwords).remove(self.digest)
            }
        }
    }

    fn failed(&self, permit: PasswordPermit) {
        if permit != PasswordPermit::Counted {
            return;
        }

        let now = clock::now();
        // After a change of the password, the result says nothing about the hash in the digest.
        let has_changed = self.accounts.password_stamp(&self.user) != self.hash;
        let mut wrong = lock(&self.accounts.wrong_passwords);
        if !has_changed && !wrong.add(self.digest) {
            // A parallel attempt with the same password has been counted.
            lock(self.backoff()).release(self.source, &self.short_name);
            return;
        }
        lock(self.backoff()).failed(now, self.source, &self.short_name);

        let policy = self.accounts.policy();
        if policy.lockout_failures > 0 && !self.hash.is_empty() {
            wrong.count(now, policy, &self.user, &self.hash);
            if wrong.locks_out(now, policy, &self.user, &self.hash) {
                tracing::warn!(
                    user = self.short_name,
                    seconds = policy.lockout_ms / 1000,
                    "locked a user out"
                );
            }
        }
    }

    fn backoff(&self) -> &Mutex<Backoff> {
        self.device.as_ref().map_or(&self.accounts.backoff, |device| &device.backoff)
    }
}

/// Recent logins, for clients that send their password with each request.
pub(crate) struct RememberedLogins {
    key: hmac::Key,
    /// The key is the result of `id_of`.
    known: Mutex<BTreeMap<Vec<u8>, RememberedLogin>>,
}

struct RememberedLogin {
    defined_in: DefinedIn,
    forgotten_at: Timestamp,
}

impl RememberedLogins {
    /// Returns an empty table with a random key.
    pub(crate) fn new() -> std::io::Result<Self> {
        Ok(Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, &random::bytes::<32>()?),
            known: Mutex::default(),
        })
    }

    /// Checks a password like `PasswordAttempt::check`, and calls `on_new` for a login that was not
    /// remembered. It needs a permit too, or else its speed would reveal a right guess.
    pub(crate) async fn check(
        &self,
        mut attempt: PasswordAttempt,
        permit: PasswordPermit,
        on_new: impl FnOnce(),
    ) -> Result<(DefinedIn, LoginProof), PasswordRefusal> {
        // These clients have no session that could wait for the confirmation.
        attempt.may_confirm = true;

        let id = self.id_of(&attempt);
        if let Some(defined_in) = self.find_recent(&id, clock::now())
            && permit == PasswordPermit::Counted
        {
            attempt.succeeded(permit);
            return Ok((defined_in, attempt.proof(&attempt.hash)));
        }

        let (defined_in, proof) = attempt.check(permit).await?;
        on_new();

        // The password may be the one from before a pending commit, or it may just have changed.
        let is_current = match &proof {
            LoginProof::Password { hash, .. } if *hash == attempt.hash => {
                attempt.accounts.password_stamp(&attempt.user) == attempt.hash
            }
            _ => false,
        };

        // The lifetime begins only now, because a check can take longer than it.
        let now = clock::now();
        let mut known = lock(&self.known);
        known.retain(|_, login| now < login.forgotten_at);
        if is_current && known.len() < REMEMBERED_LOGINS_MAX {
            let lifetime_ms = match attempt.device {
                Some(_) => REMEMBERED_APPLICATION_LOGIN_MS,
                None => REMEMBERED_LOCAL_LOGIN_MS,
            };
            let forgotten_at = now.plus_ms(lifetime_ms);
            known.insert(id, RememberedLogin { defined_in: defined_in.clone(), forgotten_at });
        }

        Ok((defined_in, proof))
    }

    /// Returns a digest of all inputs whose change must cause a new check of the password.
    fn id_of(&self, attempt: &PasswordAttempt) -> Vec<u8> {
        let PasswordAttempt { accounts, source, user, password, hash, .. } = attempt;
        let defined_in = accounts.defined_in(user);
        let epoch = accounts.login_epoch(user);

        let inputs = format!("{:?}", (source, user, password, hash, defined_in, epoch));
        hmac::sign(&self.key, inputs.as_bytes()).as_ref().to_vec()
    }

    fn find_recent(&self, id: &[u8], now: Timestamp) -> Option<DefinedIn> {
        let known = lock(&self.known);
        let login = known.get(id)?;
        (now < login.forgotten_at).then(|| login.defined_in.clone())
    }
}
