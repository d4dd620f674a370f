//! The datastores of an agent, and the operations that each of them supports (RFC 6241, 8.2, 8.3
//! and 8.7).

use serde::{Deserialize, Serialize};

/// A conventional configuration datastore (RFC 8342, 5.1).
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum Datastore {
    Running,
    Candidate,
    Startup,
}

/// The setting `running-access`: how clients can change running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum RunningAccess {
    /// With edits of running itself (`:writable-running`), and with commits if there is a
    /// candidate.
    #[default]
    ReadWrite,
    /// Only with commits of the candidate.
    ThroughCandidate,
}

/// The setting that enables an optional datastore (`:candidate`, `:startup`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Presence {
    #[default]
    On,
    Off,
}

/// The error for settings with which clients could never change running: this needs the candidate,
/// but the candidate is disabled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("running is written through the candidate, so the candidate must be enabled")]
pub struct RunningNotWritable;

/// The enabled datastores of an agent.
///
/// Invariant: clients can change running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Datastores {
    running: RunningAccess,
    candidate: Presence,
    startup: Presence,
}

impl Datastores {
    /// Returns the datastores with these settings.
    pub fn new(
        running: RunningAccess,
        candidate: Presence,
        startup: Presence,
    ) -> Result<Self, RunningNotWritable> {
        if running == RunningAccess::ThroughCandidate && candidate == Presence::Off {
            return Err(RunningNotWritable);
        }
        Ok(Self { running, candidate, startup })
    }

    /// Returns whether the datastore is enabled. Clients can then read, validate, copy and lock it.
    pub fn has(self, datastore: Datastore) -> bool {
        match datastore {
            Datastore::Running => true,
            Datastore::Candidate => self.candidate == Presence::On,
            Datastore::Startup => self.startup == Presence::On,
        }
    }

    /// Returns whether the agent advertises `:writable-running` (RFC 6241, 8.2).
    pub fn writable_running(self) -> bool {
        self.running == RunningAccess::ReadWrite
    }

    /// Returns whether clients can use `<commit>` and `<discard-changes>` (RFC 6241, 8.3.4).
    pub fn may_commit(self) -> bool {
        self.has(Datastore::Candidate)
    }
}

#[cfg(test)]
mod tests {
    use super::{Datastore, Datastores, Presence, RunningAccess, RunningNotWritable};

    #[test]
    fn each_configuration_has_the_datastores_of_its_capabilities() {
        use Datastore::{Candidate, Running, Startup};
        use Presence::{Off, On};
        use RunningAccess::{ReadWrite, ThroughCandidate};
        for (running, candidate, startup, expected) in [
            (ReadWrite, Off, Off, &[Running][..]),
            (ReadWrite, Off, On, &[Running, Startup]),
            (ReadWrite, On, Off, &[Running, Candidate]),
            (ThroughCandidate, On, Off, &[Running, Candidate]),
            (ThroughCandidate, On, On, &[Running, Candidate, Startup]),
        ] {
            let stores = Datastores::new(running, candidate, startup).unwrap();
            let enabled: Vec<Datastore> =
                [Running, Candidate, Startup].into_iter().filter(|ds| stores.has(*ds)).collect();
            assert_eq!(enabled, expected);
            assert_eq!(stores.may_commit(), candidate == On);
            assert_eq!(stores.writable_running(), running == ReadWrite);
        }
    }

    #[test]
    fn running_cannot_depend_on_a_disabled_candidate() {
        let refused = Datastores::new(RunningAccess::ThroughCandidate, Presence::Off, Presence::On);
        assert_eq!(refused, Err(RunningNotWritable));
    }
}
