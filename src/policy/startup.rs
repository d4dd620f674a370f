//! Decides what a request means for the startup datastore.

use quorate_model::request::operations::{ConfigSource, Datastore, Request, TestOption};

/// The kind of startup datastore that a node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartupKind {
    Absent,
    Mirror,
    Distinct,
}

/// Whether startup gets the result of a request, if that request changes running for good.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Save {
    Yes,
    /// The client saves by itself, as in NETCONF (RFC 6241, 8.7.1).
    No,
}

/// The meaning of a request for startup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartupEffect {
    None,
    Saves,
    /// Others cannot save after it: it locks startup, or a restart must undo it (RFC 6241, 8.4.1).
    BlocksSaves,
}

/// The properties of a request that decide whether it is saved.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SaveContext {
    pub(crate) startup: StartupKind,
    pub(crate) effect: StartupEffect,
    pub(crate) save: Save,
    pub(crate) changes_running: bool,
    pub(crate) has_leader: bool,
}

/// The treatment of a request that copies to or from startup, or deletes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartupCopy {
    /// It saves running, which needs no rights on data (RFC 8341, 3.2.6).
    SavesRunning,
    /// It would give a mirror other content than running.
    Refused,
    /// Running already has the content of its mirror.
    NoEffect,
    Ordinary,
}

impl StartupKind {
    /// Returns whether there is a startup datastore, and the request names it.
    pub(crate) fn is_named_by(self, request: &Request) -> bool {
        self != Self::Absent && request.names(Datastore::Startup)
    }

    /// Decides about a request. `equals_running` says whether a datastore has the content of running.
    pub(crate) fn copy(
        self,
        request: &Request,
        equals_running: impl FnOnce(Datastore) -> bool,
    ) -> StartupCopy {
        let (source, target) = match request {
            Request::CopyConfig { source: ConfigSource::Datastore(source), target } => {
                (Some(*source), *target)
            }
            Request::CopyConfig { target, .. } | Request::DeleteConfig { target } => {
                (None, *target)
            }
            _ => return StartupCopy::Ordinary,
        };

        // Ansible copies the candidate after its commit, so a candidate without changes counts too.
        let is_running = |source| source == Datastore::Running || equals_running(source);
        if target == Datastore::Startup && source.is_some_and(is_running) {
            return StartupCopy::SavesRunning;
        }
        if self != Self::Mirror {
            return StartupCopy::Ordinary;
        }

        match (source, target) {
            (_, Datastore::Startup) => StartupCopy::Refused,
            (Some(Datastore::Startup), Datastore::Running) => StartupCopy::NoEffect,
            _ => StartupCopy::Ordinary,
        }
    }
}

impl StartupEffect {
    /// Returns the effect of a request whose result is to be saved.
    pub(crate) fn for_request(request: &Request) -> Self {
        match request {
            Request::Lock { target: Datastore::Startup } => Self::BlocksSaves,
            Request::Commit(commit) if commit.confirmed.is_some() => Self::BlocksSaves,
            Request::Transact(transaction) if transaction.needs_confirmation() => Self::BlocksSaves,
            Request::EditConfig { test_option: TestOption::TestOnly, .. } => Self::None,
            _ if request.changes_running() => Self::Saves,
            _ => Self::None,
        }
    }
}

impl SaveContext {
    /// Returns the effect, given that the client may save by itself.
    pub(crate) fn final_effect(self) -> StartupEffect {
        if self.effect == StartupEffect::Saves && self.save == Save::No {
            return StartupEffect::None;
        }
        self.effect
    }

    /// Returns whether the request fails at once while another session has locked startup.
    pub(crate) fn needs_unlocked_startup(self) -> bool {
        if self.save == Save::No {
            return false;
        }

        match self.effect {
            StartupEffect::None => false,
            // The confirmation of such a commit would be refused.
            StartupEffect::BlocksSaves => self.changes_running,
            // The locks that a member without a leader knows may have ended, and must not prevent
            // its repair. A save to a file checks the lock when it has the file's mutex.
            StartupEffect::Saves => self.startup == StartupKind::Mirror && self.has_leader,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Datastore::{Candidate, Running, Startup};
    use StartupKind::{Distinct, Mirror};
    use quorate_model::request::operations::{Commit, Confirmed};

    #[test]
    fn only_a_copy_of_running_is_a_save() {
        for row @ (kind, source, target, is_equal, expected) in [
            (Distinct, Running, Startup, false, StartupCopy::SavesRunning),
            (Mirror, Candidate, Startup, true, StartupCopy::SavesRunning),
            (Mirror, Candidate, Startup, false, StartupCopy::Refused),
            (Distinct, Candidate, Startup, false, StartupCopy::Ordinary),
            (Mirror, Startup, Running, true, StartupCopy::NoEffect),
            (Distinct, Startup, Running, true, StartupCopy::Ordinary),
            (Mirror, Startup, Candidate, true, StartupCopy::Ordinary),
        ] {
            let request = Request::CopyConfig { source: ConfigSource::Datastore(source), target };
            assert_eq!(kind.copy(&request, |_| is_equal), expected, "{row:?}");
        }
    }

    #[test]
    fn the_lock_on_startup_stops_only_commits_that_are_saved() {
        let plain = Request::Commit(Commit::default());
        let confirmed = Some(Confirmed { timeout_s: 1, persist: None });
        let confirmed = Request::Commit(Commit { confirmed, persist_id: None });
        let lock = Request::Lock { target: Startup };

        for row @ (request, startup, save, has_leader, expected) in [
            (&plain, Mirror, Save::Yes, true, (StartupEffect::Saves, true)),
            (&plain, Mirror, Save::Yes, false, (StartupEffect::Saves, false)),
            (&plain, Mirror, Save::No, true, (StartupEffect::None, false)),
            (&plain, Distinct, Save::Yes, true, (StartupEffect::Saves, false)),
            (&confirmed, Distinct, Save::Yes, true, (StartupEffect::BlocksSaves, true)),
            (&confirmed, Distinct, Save::No, true, (StartupEffect::BlocksSaves, false)),
            (&lock, Distinct, Save::Yes, true, (StartupEffect::BlocksSaves, false)),
            (&Request::DiscardChanges, Mirror, Save::Yes, true, (StartupEffect::None, false)),
        ] {
            let effect = StartupEffect::for_request(request);
            let changes_running = request.changes_running();
            let info = SaveContext { startup, effect, save, changes_running, has_leader };
            assert_eq!((info.final_effect(), info.needs_unlocked_startup()), expected, "{row:?}");
        }
    }
}
