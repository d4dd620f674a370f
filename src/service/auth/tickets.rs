//! The proof of a login that a browser keeps. It is signed and not stored, so that every member accepts it.

use super::accounts::DefinedIn;
use crate::base::limits::TICKET_MS;
use crate::base::time::WallTime;
use crate::runtime::clock;
use crate::service::SessionService;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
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
        let [valid_ms, renewable_ms] = TICKET_MS;
        let content =
            postcard::to_stdvec(&(self, (now.0 + valid_ms).min(self.since.0 + renewable_ms)))
                .unwrap_or_default();
        let signature = hmac::sign(key, &[&content, self.hash.as_bytes()].concat());
        URL_SAFE_NO_PAD.encode([signature.as_ref(), &content].concat())
    }

    /// Returns the login in a text that is still valid, or that a pending commit of its own user has ended.
    pub(crate) async fn read(
        text: &str,
        key: &hmac::Key,
        service: &SessionService,
    ) -> Option<Self> {
        let accounts = &service.accounts;
        if let Some(ticket) =
            Self::verified(text, key, |user| accounts.password_stamp(user), clock::wall())
        {
            return Some(ticket);
        }

        let owner = service.cluster().confirmed.as_ref()?.owner.user.clone();
        let former = accounts.system_users()?.hash_before_own_commit(&owner).await?;
        Self::verified(text, key, |_| former.text, clock::wall())
            .filter(|ticket| ticket.user == owner)
    }

    fn verified(
        text: &str,
        key: &hmac::Key,
        hash_of: impl FnOnce(&str) -> String,
        now: WallTime,
    ) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (signature, content) = bytes.split_first_chunk::<32>()?;
        let ((ticket, end), []) = postcard::take_from_bytes::<(Self, u64)>(content).ok()? else {
            return None;
        };
        let hash = hash_of(&ticket.user);
        hmac::verify(key, &[content, hash.as_bytes()].concat(), signature).ok()?;
        (now.0 < end).then_some(Self { hash, ..ticket })
    }

    /// Returns whether the login lasts, apart from its account. Its text was signed with `key`.
    pub(crate) fn lasts(&self, service: &SessionService, key: [u8; 32]) -> bool {
        let [_, renewable_ms] = TICKET_MS;
        clock::wall().0 < self.since.0 + renewable_ms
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
        let [own, other] = [b"a", b"b"].map(|secret| hmac::Key::new(hmac::HMAC_SHA256, secret));
        let ticket = LoginTicket {
            user: "ann".to_owned(),
            defined_in: DefinedIn::File,
            since: WallTime(0),
            id: 1,
            epoch: 0,
            hash: String::new(),
        };
        let is_valid = |(key, signed, used)| {
            LoginTicket::verified(
                &ticket.signed(&own, WallTime(signed)),
                key,
                |_| String::new(),
                WallTime(used),
            )
            .is_some()
        };
        let [valid, last] = TICKET_MS;
        let cases = [
            (&own, 0, valid - 1),
            (&own, last - 2, last - 1),
            (&own, 0, valid),
            (&own, last - 1, last),
            (&other, 0, 0),
        ];
        assert_eq!(cases.map(is_valid), [true, true, false, false, false]);
    }
}
