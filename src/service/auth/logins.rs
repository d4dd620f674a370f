//! Checks passwords for all transports, with one delay after failures.

use super::accounts::{Accounts, DefinedIn};
use super::backoff::Backoff;
use crate::base::limits::{REMEMBERED_LOGIN_MS, REMEMBERED_LOGINS_MAX, STRANGER_NAME_CHARS_MAX};
use crate::base::time::Timestamp;
use crate::runtime::{clock, lock, random};
use crate::service::device::logins::Credential;
use ring::hmac;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// One attempt to log in with a password.
pub(crate) struct PasswordAttempt {
    accounts: Arc<Accounts>,
    backoff: Arc<Mutex<Backoff>>,
    source: IpAddr,
    user: String,
    /// The beginning of the user's name, for counting and for the log.
    pub(crate) short: String,
}

impl PasswordAttempt {
    pub(crate) fn new(accounts: &Arc<Accounts>, user: &str, source: IpAddr) -> Self {
        let backoff = Arc::clone(
            accounts.device_logins(user).as_ref().map_or(&accounts.backoff, |it| &it.backoff),
        );
        Self {
            accounts: Arc::clone(accounts),
            backoff,
            source,
            user: user.to_owned(),
            short: user.chars().take(STRANGER_NAME_CHARS_MAX).collect(),
        }
    }

    /// Waits until the attempt may be made. If this completes, `check` must follow.
    pub(crate) async fn turn(&self) {
        let delay_ms = || lock(&self.backoff).turn(clock::now(), self.source, &self.short);
        while let delay_ms @ 1.. = delay_ms() {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        }
    }

    /// Returns where the user is defined, if the password is right.
    pub(crate) async fn check(self, password: &str) -> Option<DefinedIn> {
        let (Self { accounts, backoff, source, user, short }, password) =
            (self, password.to_owned());
        let (logins, name, credential) =
            (accounts.device_logins(&user), user.clone(), Credential::Password(password.clone()));
        let local = move || {
            Some(accounts.defined_in(&name)).filter(|_| accounts.is_password(&name, &password))
        };
        // This task reports the result even if the connection ends in the meantime.
        let check = tokio::spawn(async move {
            let mut defined_in = tokio::task::spawn_blocking(local).await.unwrap_or_default();
            if let Some(logins) = logins.filter(|_| defined_in.is_none()) {
                defined_in =
                    logins.check(&user, credential, source).await.map(DefinedIn::Application);
            }
            match defined_in {
                Some(_) => lock(&backoff).succeeded(source, &short),
                None => lock(&backoff).failed(clock::now(), source, &short),
            }
            defined_in
        });
        check.await.unwrap_or_default()
    }
}

/// Recent logins, for clients that send their password with each request.
pub(crate) struct RememberedLogins {
    key: hmac::Key,
    /// By a digest of the source, the user, the password and its stored hash, with the time at which each is forgotten.
    known: Mutex<BTreeMap<Vec<u8>, (DefinedIn, Timestamp)>>,
}

impl RememberedLogins {
    pub(crate) fn new() -> std::io::Result<Self> {
        Ok(Self {
            key: hmac::Key::new(hmac::HMAC_SHA256, &random::bytes::<32>()?),
            known: Mutex::default(),
        })
    }

    /// Does what `PasswordAttempt::check` does. It needs a turn too, or else its speed would tell of a right guess.
    pub(crate) async fn check(
        &self,
        attempt: PasswordAttempt,
        password: &str,
    ) -> Option<DefinedIn> {
        let PasswordAttempt { source, user, .. } = &attempt;
        let facts =
            postcard::to_stdvec(&(source, user, password, attempt.accounts.password_stamp(user)));
        let Ok(facts) = facts else { return attempt.check(password).await };
        let (id, now) = (hmac::sign(&self.key, &facts).as_ref().to_vec(), clock::now());
        if let Some((defined_in, _)) = lock(&self.known).get(&id).filter(|(_, end)| now < *end) {
            lock(&attempt.backoff).succeeded(*source, &attempt.short);
            return Some(defined_in.clone());
        }
        let (source, user) = (*source, user.clone());
        let (defined_in, [own_ms, foreign_ms]) =
            (attempt.check(password).await?, REMEMBERED_LOGIN_MS);
        tracing::info!(user, %source, method = "password", "authenticated");
        let mut known = lock(&self.known);
        known.retain(|_, (_, end)| now < *end);
        if known.len() < REMEMBERED_LOGINS_MAX {
            let end = now.plus_ms(if matches!(defined_in, DefinedIn::Application(_)) {
                foreign_ms
            } else {
                own_ms
            });
            known.insert(id, (defined_in.clone(), end));
        }
        Some(defined_in)
    }
}
