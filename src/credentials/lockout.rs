//! Recognizes wrong passwords that come again, and locks a user out after too many different ones.
//!
//! A program that repeats an old password guesses nothing. So it must not keep out those who know
//! the new one.

use super::login_policy::LoginPolicy;
use crate::limits::WRONG_PASSWORDS_MAX;
use quorate_model::base::time::Timestamp;
use std::collections::{BTreeMap, VecDeque};

/// The recent failures on this node.
#[derive(Default)]
pub(crate) struct WrongPasswords {
    /// The digests of the attempts, oldest first.
    known: VecDeque<u64>,
    /// Invariant: this has only users that exist, which limits its size.
    users: BTreeMap<LockoutKey, UserFailures>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LockoutKey {
    user: String,
    /// The stored hash is part of the key, so that a new password ends a lockout.
    hash: String,
}

struct UserFailures {
    count: usize,
    forgotten_at: Timestamp,
}

impl WrongPasswords {
    /// Returns whether the attempt with this digest has failed before.
    pub(crate) fn knows(&self, attempt: u64) -> bool {
        self.known.contains(&attempt)
    }

    /// Records a failed attempt, and returns whether it is new.
    pub(crate) fn add(&mut self, attempt: u64) -> bool {
        if self.knows(attempt) {
            return false;
        }

        if self.known.len() >= WRONG_PASSWORDS_MAX {
            self.known.pop_front();
        }
        self.known.push_back(attempt);
        true
    }

    /// Forgets an attempt that an application accepts after all.
    pub(crate) fn remove(&mut self, attempt: u64) {
        self.known.retain(|known| *known != attempt);
    }

    /// Counts a new wrong password against an account.
    pub(crate) fn count(&mut self, now: Timestamp, policy: &LoginPolicy, user: &str, hash: &str) {
        self.users.retain(|_, failures| now < failures.forgotten_at);

        let account = LockoutKey { user: user.to_owned(), hash: hash.to_owned() };
        let count = self.users.get(&account).map_or(0, |failures| failures.count) + 1;
        let forgotten_at = now.plus_ms(policy.lockout_ms);
        self.users.insert(account, UserFailures { count, forgotten_at });
    }

    /// Returns whether the user is locked out at the time `now`.
    pub(crate) fn locks_out(
        &self,
        now: Timestamp,
        policy: &LoginPolicy,
        user: &str,
        hash: &str,
    ) -> bool {
        if policy.lockout_failures == 0 {
            return false;
        }

        let account = LockoutKey { user: user.to_owned(), hash: hash.to_owned() };
        let Some(failures) = self.users.get(&account) else { return false };
        failures.count >= policy.lockout_failures && now < failures.forgotten_at
    }
}

#[cfg(test)]
mod tests {
    use super::{LoginPolicy, Timestamp, WRONG_PASSWORDS_MAX, WrongPasswords};

    #[test]
    fn a_lockout_begins_at_the_limit_and_ends_in_time() {
        let policy = LoginPolicy { lockout_failures: 2, lockout_ms: 100, ..LoginPolicy::default() };
        let mut wrong = WrongPasswords::default();
        for (now, expected) in [(0, false), (100, false), (199, true)] {
            wrong.count(Timestamp(now), &policy, "ann", "hash");
            assert_eq!(wrong.locks_out(Timestamp(now), &policy, "ann", "hash"), expected, "{now}");
        }

        assert!(wrong.locks_out(Timestamp(298), &policy, "ann", "hash"));
        assert!(!wrong.locks_out(Timestamp(299), &policy, "ann", "hash"));
    }

    #[test]
    fn only_the_newest_wrong_passwords_are_kept() {
        let mut wrong = WrongPasswords::default();
        assert!((0..).take(WRONG_PASSWORDS_MAX + 1).all(|attempt| wrong.add(attempt)));
        assert!(!wrong.knows(0) && !wrong.add(1));
    }
}
