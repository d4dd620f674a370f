//! The state that decides which cookies and logins are valid (PROTOCOL H2 to H4).

use crate::base::ids::Digest;
use crate::base::time::WallTime;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The key for cookies, and the logins that have ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebLogins {
    pub key: CookieKeyState,
    pub sign_outs: Arc<SignOutTable>,
    /// The last `end-logins` for each user.
    pub epochs: Arc<BTreeMap<String, LoginEpoch>>,
}

/// The end of all logins of a user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginEpoch {
    /// It is higher than all earlier numbers, of any user.
    pub number: u64,
    pub at: WallTime,
}

/// The source of the key that signs cookies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CookieKeyState {
    /// The key follows from the seed of the trees.
    #[default]
    FromSeed,
    Random(CookieSecret),
    /// Machines outside the cluster may know the last key. No cookie is valid until there is a new one.
    Withdrawn,
}

/// The random bytes of a key for cookies.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CookieSecret(pub [u8; 16]);

/// Leaves out the bytes.
impl std::fmt::Debug for CookieSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CookieSecret").finish_non_exhaustive()
    }
}

/// Identifies one login, with all cookies that have renewed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WebLoginId {
    /// The digest of the name, so that all records have the same size.
    user: Digest,
    since: WallTime,
    id: u128,
}

impl WebLoginId {
    /// Returns the login of a user that has begun at `since`.
    pub fn new(user: &str, id: u128, since: WallTime) -> Self {
        Self { user: digest_of(user), since, id }
    }
}

/// The logins that have signed out. Nothing expires here, because a wrong clock would bring logins back.
///
/// Invariant: a login that it contains stays in it. A dropped record raises a `valid_from` above its time.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignOutTable {
    /// The logins of all users from before this time have ended.
    valid_from: WallTime,
    users: BTreeMap<Digest, Arc<UserSignOuts>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct UserSignOuts {
    /// The logins of this user from before this time have ended.
    valid_from: WallTime,
    logins: BTreeSet<(WallTime, u128)>,
}

/// The size of a `SignOutTable`.
#[derive(Debug, Clone, Copy)]
pub struct SignOutLimits {
    pub users_max: usize,
    pub per_user_max: usize,
}

impl SignOutTable {
    /// Returns whether a login has ended.
    pub fn contains(&self, login: &WebLoginId) -> bool {
        login.since < self.valid_from
            || self.users.get(&login.user).is_some_and(|own| {
                login.since < own.valid_from || own.logins.contains(&(login.since, login.id))
            })
    }

    /// Returns the earliest time that a valid login of this user can have.
    pub fn valid_from(&self, user: &str) -> WallTime {
        let own = self.users.get(&digest_of(user)).map(|own| own.valid_from);
        self.valid_from.max(own.unwrap_or_default())
    }

    /// Ends a login. Beyond the limits, the oldest records are dropped.
    pub fn insert(&mut self, login: WebLoginId, limits: SignOutLimits) {
        if self.contains(&login) {
            return;
        }

        let own = Arc::make_mut(self.users.entry(login.user).or_default());
        own.logins.insert((login.since, login.id));
        if own.logins.len() > limits.per_user_max
            && let Some((oldest, _)) = own.logins.pop_first()
        {
            own.valid_from = after(oldest);
        }

        if self.users.len() > limits.users_max
            && let Some((end, user)) = self.users.iter().map(|(user, own)| (own.end(), *user)).min()
        {
            self.users.remove(&user);
            self.valid_from = self.valid_from.max(end);
        }
    }
}

impl UserSignOuts {
    /// Returns the first time after all of these logins.
    fn end(&self) -> WallTime {
        self.logins.last().map_or(self.valid_from, |(newest, _)| after(*newest))
    }
}

fn after(time: WallTime) -> WallTime {
    WallTime(time.0.saturating_add(1))
}

fn digest_of(user: &str) -> Digest {
    Digest(Sha256::digest(user.as_bytes()).into())
}

#[cfg(test)]
mod tests {
    use super::{SignOutLimits, SignOutTable, WallTime, WebLoginId};

    const LIMITS: SignOutLimits = SignOutLimits { users_max: 2, per_user_max: 2 };

    /// Signs out the `ended` logins, and checks that other logins with the `valid` times go on.
    #[track_caller]
    fn check(ended: &[(&str, u64)], valid: &[(&str, u64)]) {
        let mut table = SignOutTable::default();
        for (user, since) in ended {
            table.insert(WebLoginId::new(user, 1, WallTime(*since)), LIMITS);
        }

        assert!(table.users.len() <= LIMITS.users_max);
        assert!(table.users.values().all(|own| own.logins.len() <= LIMITS.per_user_max));
        for (user, since) in ended {
            assert!(table.contains(&WebLoginId::new(user, 1, WallTime(*since))), "{user} {since}");
            assert!(!table.contains(&WebLoginId::new(user, 2, table.valid_from(user))), "{user}");
        }
        for (user, since) in valid {
            assert!(!table.contains(&WebLoginId::new(user, 2, WallTime(*since))), "{user} {since}");
        }
    }

    #[test]
    fn many_sign_outs_of_one_user_end_only_its_own_older_logins() {
        check(&[("ann", 5), ("ann", 9), ("ann", 7), ("ann", 2)], &[("ann", 7), ("bob", 0)]);
    }

    #[test]
    fn the_logins_of_a_dropped_user_stay_ended() {
        check(&[("ann", 3), ("ann", 5), ("bob", 8), ("eve", 9), ("ann", 6)], &[("bob", 7)]);
    }
}
