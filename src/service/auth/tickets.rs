//! The proof of a login that a browser keeps. It is signed and not stored, so that every member
//! accepts it.

use super::accounts::DefinedIn;
use crate::limits::TICKET_VALID_MS;
use crate::runtime::clock;
use crate::service::SessionService;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_cluster::limits::TICKET_RENEWABLE_MS;
use quorate_model::base::time::WallTime;
use ring::hmac;
use serde::{Deserialize, Serialize};

/// A login with a password.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct LoginTicket {
    pub(crate) user: String,
    pub(crate) defined_in: DefinedIn,
    pub(crate) since: WallTime,
    /// A random number that names the login in a sign-out. Renewals keep it.
    pub(crate) id: u128,
    /// The value of `Accounts::login_epoch` at the login.
    pub(crate) epoch: u64,
    /// The stored hash at the login. The signature covers it, but the text does not contain it.
    #[serde(skip)]
    pub(crate) hash: String,
}

impl LoginTicket {
    /// Returns a text that is valid for some minutes from `now`, or until the password changes.
    pub(crate) fn signed(&self, key: &hmac::Key, now: WallTime) -> String {
        let end_ms = (now.0 + TICKET_VALID_MS).min(self.since.0 + TICKET_RENEWABLE_MS);
        let content = postcard::to_vec(&(self, end_ms)).unwrap_or_default();

        let signature = hmac::sign(key, &[&content, self.hash.as_bytes()].concat());
        URL_SAFE_NO_PAD.encode([signature.as_ref(), &content].concat())
    }

    /// Returns the login in a text that is still valid, or that a pending commit of its own user
    /// has ended.
    pub(crate) async fn read(
        text: &str,
        key: &hmac::Key,
        service: &SessionService,
    ) -> Option<Self> {
        let accounts = &service.accounts;
        let current_hash = |user: &str| accounts.password_stamp(user);
        if let Some(ticket) = Self::verified(text, key, current_hash, clock::wall()) {
            return Some(ticket);
        }

        // A user whose confirmed commit has changed the password must still be able to confirm it.
        let owner = service.cluster().confirmed.as_ref()?.owner.user.clone();
        let previous = accounts.system_users()?.hash_before_own_commit(&owner).await?;
        Self::verified(text, key, |_| previous.text, clock::wall())
            .filter(|ticket| ticket.user == owner)
    }

    /// Returns the login in a text whose signature is right and whose time has not ended.
    fn verified(
        text: &str,
        key: &hmac::Key,
        hash_of: impl FnOnce(&str) -> String,
        now: WallTime,
    ) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (signature, content) = bytes.split_first_chunk::<32>()?;
        let ((ticket, end_ms), rest) = postcard::take_from_bytes::<(Self, u64)>(content).ok()?;
        // The signature covers the content followed by the hash, so the border must be exact.
        if !rest.is_empty() {
            return None;
        }

        let hash = hash_of(&ticket.user);
        hmac::verify(key, &[content, hash.as_bytes()].concat(), signature).ok()?;

        (now.0 < end_ms).then_some(Self { hash, ..ticket })
    }

    /// Returns whether the login lasts, apart from its account. Its text was signed with `key`.
    pub(crate) fn lasts(&self, service: &SessionService, key: [u8; 32]) -> bool {
        clock::wall().0 < self.since.0 + TICKET_RENEWABLE_MS
            && service.cookie_key() == Some(key)
            && service.accounts.login_epoch(&self.user) <= self.epoch
            && !service.is_signed_out(&self.user, self.id, self.since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_ends_in_time_and_belongs_to_its_cluster() {
        let own = hmac::Key::new(hmac::HMAC_SHA256, b"a");
        let other = hmac::Key::new(hmac::HMAC_SHA256, b"b");
        let ticket = LoginTicket {
            user: "ann".to_owned(),
            defined_in: DefinedIn::File,
            since: WallTime(0),
            id: 1,
            epoch: 0,
            hash: String::new(),
        };
        let is_valid = |key: &hmac::Key, signed_ms, used_ms| {
            let text = ticket.signed(&own, WallTime(signed_ms));
            LoginTicket::verified(&text, key, |_| String::new(), WallTime(used_ms)).is_some()
        };

        assert!(is_valid(&own, 0, TICKET_VALID_MS - 1));
        assert!(!is_valid(&own, 0, TICKET_VALID_MS));
        assert!(is_valid(&own, TICKET_RENEWABLE_MS - 2, TICKET_RENEWABLE_MS - 1));
        assert!(!is_valid(&own, TICKET_RENEWABLE_MS - 1, TICKET_RENEWABLE_MS));
        assert!(!is_valid(&other, 0, 0));
    }
}
