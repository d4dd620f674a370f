//! The key for the cookies of the web page, and the end of its logins (PROTOCOL H2, H3).

use crate::runtime::{clock, lock, random};
use crate::service::write::requests::first_error;
use crate::service::{ClientSession, SessionService};
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_cluster::replication::limits::SIGN_OUTS;
use quorate_cluster::replication::state::web_logins::WebLoginChange;
use quorate_model::base::cluster::web_logins::{CookieKeyState, CookieSecret, WebLoginId};
use quorate_model::base::time::WallTime;
use quorate_model::request::error::RequestError;
use sha2::{Digest as _, Sha256};

/// The time between two checks for a withdrawn key.
const RENEWAL_INTERVAL_MS: u64 = 1_000;

impl SessionService {
    /// Returns the key that signs cookies, or `None` if no cookie may be trusted now.
    pub(crate) fn cookie_key(&self) -> Option<[u8; 32]> {
        // A starting node repeats its log, and passes through earlier keys.
        let view = self.agent.view();
        if !view.is_open {
            return None;
        }

        let secret = match view.web_logins.key {
            CookieKeyState::FromSeed => view.running.seed.0.to_le_bytes(),
            CookieKeyState::Random(secret) => secret.0,
            CookieKeyState::Withdrawn => return None,
        };
        Some(Sha256::new().chain_update(secret).chain_update(b"cookies").finalize().into())
    }

    /// Returns whether a login has signed out, on any member.
    pub(crate) fn is_signed_out(&self, user: &str, id: u128, since: WallTime) -> bool {
        let login = WebLoginId::new(user, id, since);
        self.agent.view().web_logins.sign_outs.contains(&login)
            || lock(&self.own_sign_outs).contains(&login)
    }

    /// Returns the time for a new login. It is in the future if the clock is so far behind that the
    /// login would count as signed out.
    pub(crate) fn login_time(&self, user: &str) -> WallTime {
        let replicated = self.agent.view().web_logins.sign_outs.valid_from(user);
        let own = lock(&self.own_sign_outs).valid_from(user);
        clock::wall().max(replicated).max(own)
    }

    /// Tries to get a new key for cookies, if the last one is withdrawn and there is a leader.
    pub(crate) async fn renew_cookie_key(&self) {
        let view = self.agent.view();
        let is_due = view.is_open
            && view.web_logins.key == CookieKeyState::Withdrawn
            && view.cluster.leader.is_some();
        // The view holds earlier revisions, so it must not be kept during the wait.
        drop(view);

        if !is_due {
            return;
        }

        let Ok(bytes) = random::bytes() else { return };
        let renewal = WebLoginChange::RenewKey(CookieSecret(bytes));
        if let Err(error) = self.change_logins(renewal).await {
            tracing::debug!(error = error.message, "could not renew the key for cookies");
        }
    }

    /// Renews withdrawn keys until the shutdown signal. At the next login, there may be no majority
    /// for that.
    pub(in crate::service) async fn keep_cookie_key(self) {
        let mut shutdown = self.shutdown();
        let renewals = async {
            loop {
                self.renew_cookie_key().await;
                clock::sleep_until_multiple(RENEWAL_INTERVAL_MS).await;
            }
        };

        tokio::select! {
            () = shutdown.requested() => {}
            () = renewals => {}
        }
    }

    pub(in crate::service) async fn change_logins(
        &self,
        change: WebLoginChange,
    ) -> Result<(), RequestError> {
        match self.agent.request(SessionEvent::Logins(change)).await {
            Some(Answer::Ok) => Ok(()),
            other => Err(first_error(other)),
        }
    }
}

impl ClientSession {
    /// Ends a login of this user on all members. It needs no right.
    ///
    /// # Errors
    /// The login has ended on this member until its next start, but other members may accept it.
    pub(crate) async fn sign_out(&self, id: u128, since: WallTime) -> Result<(), RequestError> {
        let login = WebLoginId::new(&self.user, id, since);
        lock(&self.service.own_sign_outs).insert(login, SIGN_OUTS);

        let result = self.service.change_logins(WebLoginChange::SignOut(login)).await;
        result.map_err(|error| RequestError {
            message: format!(
                "signed out on this node, but a copy of the cookie may work on other members, or \
                 after a restart: {}",
                error.message
            ),
            ..error
        })
    }
}
