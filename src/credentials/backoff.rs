//! Delays the check of passwords from sources with failed attempts, so that guessing takes long.
//!
//! The users are divided into some groups, and each group has its own delay. So guesses for one user
//! rarely delay others behind the same address, and many names help little to guess.

use crate::admission::Source;
use crate::admission::source_of;
use crate::limits::{SSH_BACKOFF_MS_MAX, SSH_BACKOFF_SOURCES_MAX};
use core::net::IpAddr;
use quorate_model::base::time::Timestamp;
use std::collections::BTreeMap;

/// Failures of one source that cause no delay, because people mistype their passwords.
const FREE_FAILURES: u32 = 2;
/// The first delay. Each further failure doubles it.
const FIRST_DELAY_MS: u64 = 250;
/// Milliseconds after which a source without further failures is forgotten.
const FORGOTTEN_AFTER_MS: u64 = 10 * 60 * 1000;

/// Milliseconds after which an attempt asks again if it waits for the results of others.
const RESULT_WAIT_MS: u64 = 10;

/// The number of groups of users.
const GROUPS: u32 = 16;

/// A source with a group of users.
type Attempts = (Source, u32);

/// The sources with failed attempts.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    // Invariant: at most `SSH_BACKOFF_SOURCES_MAX` entries.
    sources: BTreeMap<Attempts, Failures>,
    /// The attempts that are being checked, at most one for each connection.
    open: Vec<Attempts>,
}

#[derive(Debug, Clone)]
struct Failures {
    count: u32,
    last: Timestamp,
    /// The time from which the next attempt may be checked.
    not_before: Timestamp,
}

impl Backoff {
    /// Returns the milliseconds that an attempt of `user` from `source` must wait. Then ask again,
    /// because another attempt may have come first. 0 means that the attempt may be checked now.
    /// Its result must then be reported with `failed` or `release`.
    pub(crate) fn delay_before_attempt(
        &mut self,
        now: Timestamp,
        source: IpAddr,
        user: &str,
    ) -> u64 {
        let source = attempts(source, user);
        let is_old = |failures: &Failures| now.ms_since(failures.last) >= FORGOTTEN_AFTER_MS;
        if self.sources.get(&source).is_some_and(is_old) {
            self.sources.remove(&source);
        }
        let failures = self.sources.get(&source);
        if let Some(delay_ms @ 1..) = failures.map(|failures| failures.not_before.ms_since(now)) {
            return delay_ms;
        }
        // All open attempts may fail, and then this one would have to wait.
        let free = FREE_FAILURES.saturating_sub(failures.map_or(0, |failures| failures.count));
        let open = self.open.iter().filter(|open| **open == source).count();
        if open > usize::try_from(free).unwrap_or(0) {
            return RESULT_WAIT_MS;
        }
        self.open.push(source);
        0
    }

    fn close(&mut self, source: Attempts) {
        if let Some(at) = self.open.iter().position(|open| *open == source) {
            self.open.swap_remove(at);
        }
    }

    /// Records a failed attempt of `user` from `source`.
    pub(crate) fn failed(&mut self, now: Timestamp, source: IpAddr, user: &str) {
        let source = attempts(source, user);
        self.close(source);
        if !self.sources.contains_key(&source) && self.sources.len() >= SSH_BACKOFF_SOURCES_MAX {
            self.evict_if_full(now);
        }
        let first = || Failures { count: 0, last: now, not_before: now };
        let failures = self.sources.entry(source).or_insert_with(first);
        if now.ms_since(failures.last) >= FORGOTTEN_AFTER_MS {
            *failures = first();
        }
        failures.count = failures.count.saturating_add(1);
        failures.last = now;
        failures.not_before = now.plus_ms(delay_after(failures.count));
    }

    /// Ends an attempt that was no wrong guess. Earlier failures still count: otherwise, a poller with the
    /// right password would let others behind its address guess without delays.
    pub(crate) fn release(&mut self, source: IpAddr, user: &str) {
        self.close(attempts(source, user));
    }

    /// Forgets all sources whose time is over. If there is none, forgets the source with the oldest
    /// failure.
    fn evict_if_full(&mut self, now: Timestamp) {
        self.sources.retain(|_, failures| now.ms_since(failures.last) < FORGOTTEN_AFTER_MS);
        if self.sources.len() >= SSH_BACKOFF_SOURCES_MAX
            && let Some(oldest) =
                self.sources.iter().min_by_key(|(_, failures)| failures.last).map(|(key, _)| *key)
        {
            self.sources.remove(&oldest);
        }
    }
}

fn attempts(source: IpAddr, user: &str) -> Attempts {
    (source_of(source), crc32fast::hash(user.as_bytes()) % GROUPS)
}

/// Returns the delay in milliseconds after this number of failures.
fn delay_after(failures: u32) -> u64 {
    match failures.checked_sub(FREE_FAILURES + 1) {
        None => 0,
        Some(doublings) => FIRST_DELAY_MS
            .checked_shl(doublings.min(32))
            .map_or(SSH_BACKOFF_MS_MAX, |delay| delay.min(SSH_BACKOFF_MS_MAX)),
    }
}

#[cfg(test)]
mod tests {
    use super::{Backoff, FORGOTTEN_AFTER_MS, RESULT_WAIT_MS, attempts};
    use crate::limits::SSH_BACKOFF_SOURCES_MAX;
    use quorate_model::base::time::Timestamp;
    use std::net::{IpAddr, Ipv4Addr};

    const NOW: Timestamp = Timestamp(1_000_000);
    // The users ann and tom are in the same group. This one is in another.
    const OTHER: &str = "bob";

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn delays_begin_with_the_third_failure_double_and_have_a_limit() {
        let mut backoff = Backoff::default();
        let source = address("192.0.2.1");
        let delays: Vec<_> = (0..10)
            .map(|_| {
                backoff.failed(NOW, source, "ann");
                backoff.delay_before_attempt(NOW, source, "ann")
            })
            .collect();
        assert_eq!(delays, [0, 0, 250, 500, 1000, 2000, 4000, 8000, 8000, 8000]);
        for _ in 0..100 {
            backoff.failed(NOW, source, "ann");
        }
        assert_eq!(backoff.delay_before_attempt(NOW, source, "ann"), 8000);
        assert_eq!(backoff.delay_before_attempt(NOW.plus_ms(7000), source, "ann"), 1000);
        assert_eq!(backoff.delay_before_attempt(NOW.plus_ms(9000), source, "ann"), 0);
    }

    #[test]
    fn connections_of_one_source_take_turns() {
        let (mut backoff, source) = (Backoff::default(), address("192.0.2.1"));
        (0..3).for_each(|_| backoff.failed(NOW, source, "ann"));
        let later = NOW.plus_ms(250);
        assert_eq!(
            [
                backoff.delay_before_attempt(later, source, "ann"),
                backoff.delay_before_attempt(later, source, "ann")
            ],
            [0, RESULT_WAIT_MS]
        );
        backoff.failed(later, source, "tom");
        let later = later.plus_ms(500);
        assert_eq!(
            [
                backoff.delay_before_attempt(later, source, "ann"),
                backoff.delay_before_attempt(later, source, "ann")
            ],
            [0, RESULT_WAIT_MS]
        );
        backoff.release(source, "ann");
        assert_eq!(
            backoff.delay_before_attempt(later, source, "ann"),
            0,
            "the last attempt has succeeded"
        );
    }

    #[test]
    fn guesses_at_the_same_moment_do_not_avoid_the_delay() {
        let (mut backoff, source) = (Backoff::default(), address("192.0.2.1"));
        assert_eq!(
            (0..64).filter(|_| backoff.delay_before_attempt(NOW, source, "ann") == 0).count(),
            3
        );
        for delay_ms in [RESULT_WAIT_MS, RESULT_WAIT_MS, 250] {
            backoff.failed(NOW, source, "ann");
            assert_eq!(backoff.delay_before_attempt(NOW, source, "ann"), delay_ms);
        }
    }

    #[test]
    fn other_sources_do_not_wait_and_a_success_keeps_the_delay() {
        let mut backoff = Backoff::default();
        (0..5).for_each(|_| backoff.failed(NOW, address("192.0.2.1"), "ann"));
        assert_eq!(backoff.delay_before_attempt(NOW, address("192.0.2.2"), "ann"), 0);
        assert_eq!(backoff.delay_before_attempt(NOW, address("192.0.2.1"), OTHER), 0);
        backoff.release(address("192.0.2.1"), "ann");
        assert_eq!(backoff.delay_before_attempt(NOW, address("192.0.2.1"), "ann"), 1000);
    }

    #[test]
    fn one_subscriber_is_one_source() {
        let mut backoff = Backoff::default();
        for host in 1..=3 {
            backoff.failed(NOW, address(&format!("2001:db8:1:2::{host}")), "ann");
        }
        assert_eq!(backoff.delay_before_attempt(NOW, address("2001:db8:1:2:ffff::9"), "ann"), 250);
        assert_eq!(backoff.delay_before_attempt(NOW, address("2001:db8:1:3::1"), "ann"), 0);
        (0..3).for_each(|_| backoff.failed(NOW, address("::ffff:192.0.2.1"), "ann"));
        assert_eq!(backoff.delay_before_attempt(NOW, address("192.0.2.1"), "ann"), 250);
    }

    #[test]
    fn old_failures_are_forgotten() {
        let mut backoff = Backoff::default();
        (0..9).for_each(|_| backoff.failed(NOW, address("192.0.2.1"), "ann"));
        let later = NOW.plus_ms(FORGOTTEN_AFTER_MS);
        backoff.failed(later, address("192.0.2.1"), "ann");
        assert_eq!(backoff.delay_before_attempt(later, address("192.0.2.1"), "ann"), 0);
    }

    #[test]
    fn the_table_does_not_grow_beyond_its_limit() {
        let mut backoff = Backoff::default();
        let count = u32::try_from(SSH_BACKOFF_SOURCES_MAX).unwrap() + 10;
        for number in 0..count {
            let now = NOW.plus_ms(number.into());
            backoff.failed(now, IpAddr::V4(Ipv4Addr::from_bits(0x0a00_0000 + number)), "ann");
        }
        assert_eq!(backoff.sources.len(), SSH_BACKOFF_SOURCES_MAX);
        assert!(
            !backoff.sources.contains_key(&attempts(address("10.0.0.9"), "ann")),
            "the source with the oldest failure must be forgotten first"
        );
        assert!(backoff.sources.contains_key(&attempts(address("10.0.0.10"), "ann")));
    }
}
