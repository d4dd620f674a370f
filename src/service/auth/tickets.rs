//! The proof of a login that a browser keeps. It is signed and not stored, so that every member accepts it.

use super::accounts::{Accounts, DefinedIn};
use crate::base::limits::TICKET_MS;
use crate::base::time::WallTime;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde::{Deserialize, Serialize};

/// A login with a password.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LoginTicket {
    pub(crate) user: String,
    pub(crate) defined_in: DefinedIn,
    pub(crate) since: WallTime,
}

impl LoginTicket {
    /// Returns a text that is valid for some minutes from `now`, or until the password changes.
    pub(crate) fn signed(&self, key: &hmac::Key, accounts: &Accounts, now: WallTime) -> String {
        let [valid_ms, renewable_ms] = TICKET_MS;
        let content =
            postcard::to_stdvec(&(self, (now.0 + valid_ms).min(self.since.0 + renewable_ms)))
                .unwrap_or_default();
        let signature =
            hmac::sign(key, &[&content, accounts.password_stamp(&self.user).as_bytes()].concat());
        URL_SAFE_NO_PAD.encode([signature.as_ref(), &content].concat())
    }

    /// Returns the login in a text that is still valid.
    pub(crate) fn verified(
        text: &str,
        key: &hmac::Key,
        accounts: &Accounts,
        now: WallTime,
    ) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (signature, content) = bytes.split_first_chunk::<32>()?;
        let ((ticket, end), []) = postcard::take_from_bytes::<(Self, u64)>(content).ok()? else {
            return None;
        };
        hmac::verify(
            key,
            &[content, accounts.password_stamp(&ticket.user).as_bytes()].concat(),
            signature,
        )
        .ok()?;
        (now.0 < end).then_some(ticket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_ends_in_time_and_belongs_to_its_cluster() {
        let ([own, other], accounts) = (
            [b"a", b"b"].map(|it| hmac::Key::new(hmac::HMAC_SHA256, it)),
            Accounts::new(Vec::new()),
        );
        let ticket =
            LoginTicket { user: "ann".to_owned(), defined_in: DefinedIn::File, since: WallTime(0) };
        let is_valid = |(key, signed, used)| {
            LoginTicket::verified(
                &ticket.signed(&own, &accounts, WallTime(signed)),
                key,
                &accounts,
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
