//! The parts of the audit trail that belong to the process, as its log does: the lines of logins,
//! the counts of lost lines, the receivers that fail, and the users whose requests are traced.

use super::rate_limit::LogRateLimit;
use crate::limits::{FAILED_LOGINS_LOGGED, LOGGED_NAME_CHARS_MAX};
use crate::runtime::{clock, lock};
use portable_atomic::AtomicU64;
use quorate_model::state::alarms::NodeAlarm;
use quorate_model::state::alarms::syslog::syslog_failed;
use quorate_model::state::audit::AUDIT;
use quorate_model::state::view::Transport;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, Mutex};

/// Lines that could not be written to standard error.
pub(crate) static LOST_BY_STDERR: LostLines = LostLines(AtomicU64::new(0));
/// Audit lines that could not be sent to syslog receivers. Each receiver counts.
pub(crate) static LOST_BY_SYSLOG: LostLines = LostLines(AtomicU64::new(0));
/// Failed logins and denials above their limits.
pub(crate) static LOST_BY_LIMIT: LostLines = LostLines(AtomicU64::new(0));

/// The last error of each syslog receiver that does not work.
pub(crate) static SYSLOG_ERRORS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// A flood at one port must not hide the failures at the other.
static SSH_FAILURES: LazyLock<LogRateLimit> =
    LazyLock::new(|| LogRateLimit::new(FAILED_LOGINS_LOGGED));
static WEB_FAILURES: LazyLock<LogRateLimit> =
    LazyLock::new(|| LogRateLimit::new(FAILED_LOGINS_LOGGED));

static TRACED_USERS: Mutex<Vec<String>> = Mutex::new(Vec::new());
/// Spares each request the lock while nobody is traced.
static HAS_TRACED_USERS: AtomicBool = AtomicBool::new(false);

/// The audit line of a login over the network.
pub(crate) struct LoginLine<'a> {
    pub(crate) user: &'a str,
    pub(crate) source: SocketAddr,
    pub(crate) transport: Transport,
    pub(crate) method: &'a str,
}

impl LoginLine<'_> {
    /// Logs that the user has logged in.
    pub(crate) fn succeeded(&self) {
        let Self { user, method, .. } = *self;
        let source = self.source_text();
        let transport = self.transport.name();
        tracing::info!(target: AUDIT, user, %source, method, transport, result = "ok", "authenticated");
    }

    /// Logs that the login has failed, unless too many have.
    pub(crate) fn failed(&self, reason: &str) {
        let failures = match self.transport {
            Transport::Restconf | Transport::Gnmi => &WEB_FAILURES,
            _ => &SSH_FAILURES,
        };
        let Some(suppressed) = failures.admit(clock::now()) else { return LOST_BY_LIMIT.add(1) };

        tracing::warn!(
            target: AUDIT,
            user = String::from_iter(self.user.chars().take(LOGGED_NAME_CHARS_MAX)),
            source = %self.source_text(),
            method = self.method,
            suppressed,
            transport = self.transport.name(),
            result = "failed",
            reason,
            "authentication failed"
        );
    }

    /// Logs that the user has signed out of the web page.
    pub(crate) fn signed_out(&self) {
        let user = self.user;
        let source = self.source_text();
        let transport = self.transport.name();
        tracing::info!(target: AUDIT, user, %source, transport, result = "signed-out", "logged out");
    }

    /// Leaves out the port if a proxy has named none.
    fn source_text(&self) -> String {
        if self.source.port() == 0 { self.source.ip().to_string() } else { self.source.to_string() }
    }
}

/// The lines that were lost in one way since the process has started.
pub(crate) struct LostLines(AtomicU64);

impl LostLines {
    /// Counts more lines.
    pub(crate) fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    /// Returns the number of lines.
    pub(crate) fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Returns an alarm for each syslog receiver that does not work.
pub(crate) fn syslog_alarms() -> Vec<NodeAlarm> {
    lock(&SYSLOG_ERRORS).iter().map(|(receiver, reason)| syslog_failed(receiver, reason)).collect()
}

/// Replaces the users whose requests are traced. This also concerns their open sessions.
pub(crate) fn trace_users(users: &[String]) {
    *lock(&TRACED_USERS) = users.to_vec();
    HAS_TRACED_USERS.store(!users.is_empty(), Ordering::Relaxed);
}

/// Returns whether the requests of a user are traced.
pub(crate) fn is_traced(user: &str) -> bool {
    HAS_TRACED_USERS.load(Ordering::Relaxed) && lock(&TRACED_USERS).iter().any(|name| name == user)
}
