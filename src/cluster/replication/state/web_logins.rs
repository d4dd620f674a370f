//! The log entries that end logins (PROTOCOL H2 to H4).

use super::State;
use crate::replication::apply::{Applied, Effect, add_history_note, deduplicate};
use crate::replication::entry::RequestHeader;
use crate::replication::limits::{LOGIN_EPOCH_KEPT_H, LOGIN_EPOCHS_MAX, SIGN_OUTS};
use crate::replication::stored_levels::WEB_LOGINS;
use quorate_model::base::cluster::web_logins::{
    CookieKeyState, CookieSecret, LoginEpoch, WebLoginId, WebLogins,
};
use quorate_model::base::time::WallTime;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A change of `State::web_logins`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebLoginChange {
    SignOut(WebLoginId),
    /// An operator replaces the key for cookies.
    ReplaceKey(CookieSecret),
    /// A member offers a key in place of a withdrawn one. The first offer counts.
    RenewKey(CookieSecret),
    /// An operator ends all logins of this user, on all interfaces.
    EndAllOf(String),
}

impl WebLoginChange {
    /// Returns whether the table has space for this change, if it is requested at this time.
    pub(crate) fn fits(&self, logins: &WebLogins, at: WallTime) -> bool {
        let Self::EndAllOf(user) = self else { return true };
        logins.epochs.len() < LOGIN_EPOCHS_MAX
            || logins.epochs.contains_key(user)
            || logins.epochs.values().any(|epoch| has_expired(epoch, at))
    }
}

/// Applies a change. Only an operator's change gets a line in the history.
pub(in crate::replication) fn change_logins(
    state: &mut State,
    request: &RequestHeader,
    change: &WebLoginChange,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }

    let logins = &mut state.web_logins;
    match *change {
        WebLoginChange::SignOut(login) if !logins.sign_outs.contains(&login) => {
            Arc::make_mut(&mut logins.sign_outs).insert(login, SIGN_OUTS);
        }
        WebLoginChange::RenewKey(secret) if logins.key == CookieKeyState::Withdrawn => {
            logins.key = CookieKeyState::Random(secret);
        }
        WebLoginChange::ReplaceKey(secret) => {
            logins.key = CookieKeyState::Random(secret);
            add_history_note(state, request, "the key for cookies was replaced".to_owned());
        }
        WebLoginChange::EndAllOf(ref user) if change.fits(logins, request.at) => {
            raise_epoch(logins, user, request.at);
            add_history_note(state, request, format!("the logins of {user:?} were ended"));
        }
        WebLoginChange::SignOut(_) | WebLoginChange::RenewKey(_) | WebLoginChange::EndAllOf(_) => {
            return Applied::Void;
        }
    }

    state.applied_requests.insert(request.txid);
    Applied::Done(Effect::default())
}

fn raise_epoch(logins: &mut WebLogins, user: &str, at: WallTime) {
    let epochs = Arc::make_mut(&mut logins.epochs);
    let last = epochs.values().map(|epoch| epoch.number).max().unwrap_or_default();
    epochs.insert(user.to_owned(), LoginEpoch { number: last.saturating_add(1), at });

    // A clock can be wrong, so records are deleted only when their space is needed.
    if epochs.len() > LOGIN_EPOCHS_MAX {
        epochs.retain(|_, epoch| !has_expired(epoch, at));
    }
}

fn has_expired(epoch: &LoginEpoch, now: WallTime) -> bool {
    now.0.saturating_sub(epoch.at.0) > LOGIN_EPOCH_KEPT_H * 3_600_000
}

/// Ends all cookies. The next key comes in a later entry, which no former member gets.
pub(in crate::replication) fn withdraw_cookie_key(state: &mut State) {
    if state.level >= WEB_LOGINS {
        state.web_logins.key = CookieKeyState::Withdrawn;
    }
}

#[cfg(test)]
mod tests {
    use super::{LOGIN_EPOCHS_MAX, WallTime, WebLoginChange, WebLogins, raise_epoch};
    use crate::limits::TICKET_RENEWABLE_MS;

    #[test]
    fn a_full_table_takes_another_user_only_when_the_ended_logins_have_expired() {
        let mut logins = WebLogins::default();
        for user in 0..LOGIN_EPOCHS_MAX {
            raise_epoch(&mut logins, &user.to_string(), WallTime(0));
        }

        let last = TICKET_RENEWABLE_MS;
        for (user, at, fits) in [("0", 0, true), ("new", last, false), ("new", last + 1, true)] {
            assert_eq!(WebLoginChange::EndAllOf(user.to_owned()).fits(&logins, WallTime(at)), fits);
        }

        raise_epoch(&mut logins, "new", WallTime(last + 1));
        assert_eq!(Vec::from_iter(logins.epochs.values().map(|epoch| epoch.number)), [1025]);
    }
}
