//! Confirmed commit (RFC 6241, 8.4). It is a part of the replicated state, and exactly one log
//! entry ends it.

use crate::rules::{Rule, Rules};
use quorate_model::base::ids::{Incarnation, LogIndex, Revision, SessionKey};
use quorate_model::base::time::WallTime;
use quorate_model::datastore::running::Running;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// A commit that waits for its confirmation.
///
/// Invariant: at most one is pending in the cluster. `base` is the content of the running datastore
/// before the *first* confirmed commit of a sequence. Further confirmed commits extend the timeout
/// and may change running, but they never change `base`.
#[derive(Debug, Clone)]
pub struct ConfirmedCommit {
    /// The log index of the entry that started or last extended it. An entry that extends or ends
    /// it must name this index.
    pub generation: LogIndex,
    /// If set, any session that knows it can confirm the commit, and the end of the owner's session
    /// does not roll the commit back.
    pub persist_id: Option<String>,
    pub owner: SessionKey,
    /// The user of the owner, and the time of its request. Unknown below the feature level
    /// `HOLDERS`, whose snapshots do not contain them.
    pub holder: Option<(SmolStr, WallTime)>,
    pub base: Running,
    pub base_revision: Revision,
    pub timeout_s: u32,
    /// The boots of the members that were up at `generation` and have run since then. If there are
    /// none, nobody knows how much of the timeout has passed, so the commit is rolled back (RFC
    /// 6241, 8.4.1: a reboot).
    pub alive_boots: Vec<(Incarnation, u64)>,
}

/// The effect of a decision on the confirmed commit. Every decision with a `generation` is void
/// unless the pending confirmed commit has this generation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfirmedStep {
    /// Starts a confirmed commit. Void if one is pending.
    Start {
        timeout_s: u32,
        persist_id: Option<String>,
    },
    /// Restarts the timeout. The persist-id stays the same unless a new one is given.
    Extend {
        generation: LogIndex,
        timeout_s: u32,
        persist_id: Option<String>,
    },
    Confirm {
        generation: LogIndex,
    },
    Cancel {
        generation: LogIndex,
    },
    Rollback {
        generation: LogIndex,
        cause: RollbackCause,
    },
}

/// The reason for a rollback.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RollbackCause {
    Timeout,
    /// No member has run without interruption since the confirmed commit.
    Restart,
    /// The session that started it has ended, and the confirmed commit has no persist-id.
    SessionEnd,
}

/// The parameters of a `<commit>` for the confirmed commit.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct CommitParameters {
    /// The timeout in seconds and the value of `<persist>`, if the commit contains `<confirmed/>`.
    pub(crate) confirmed: Option<(u32, Option<String>)>,
    pub(crate) persist_id: Option<String>,
}

/// The reason why a session may not confirm, extend or cancel the pending confirmed commit. The
/// timer and the persist-id do not change.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ConfirmError {
    #[error("a confirmed commit is pending")]
    Pending,
    #[error("no pending confirmed commit has this persist-id")]
    UnknownPersistId,
    #[error("no confirmed commit is pending")]
    NonePending,
}

/// Returns the effect of a commit by `session` on the confirmed commit. Returns `None` for a plain
/// commit while no confirmed commit is pending.
///
/// If the pending confirmed commit has a persist-id, only a commit with this persist-id is allowed,
/// from any session (RFC 6241, 8.4.1). Otherwise only its own session may commit.
pub(crate) fn commit_step(
    pending: Option<&ConfirmedCommit>,
    session: SessionKey,
    parameters: &CommitParameters,
) -> Result<Option<ConfirmedStep>, ConfirmError> {
    let Some(pending) = pending else {
        if parameters.persist_id.is_some() {
            return Err(ConfirmError::UnknownPersistId);
        }
        let start = parameters.confirmed.as_ref().map(|(timeout_s, persist)| {
            ConfirmedStep::Start { timeout_s: *timeout_s, persist_id: persist.clone() }
        });
        return Ok(start);
    };
    check_authorized(pending, session, parameters.persist_id.as_deref())?;
    let generation = pending.generation;
    Ok(Some(match &parameters.confirmed {
        Some((timeout_s, persist)) => {
            ConfirmedStep::Extend { generation, timeout_s: *timeout_s, persist_id: persist.clone() }
        }
        None => ConfirmedStep::Confirm { generation },
    }))
}

/// Returns the effect of a cancel-commit by `session` (RFC 6241, 8.4.4.1).
pub(crate) fn cancel_step(
    pending: Option<&ConfirmedCommit>,
    session: SessionKey,
    persist_id: Option<&str>,
) -> Result<ConfirmedStep, ConfirmError> {
    let pending = pending.ok_or(ConfirmError::NonePending)?;
    check_authorized(pending, session, persist_id)?;
    Ok(ConfirmedStep::Cancel { generation: pending.generation })
}

fn check_authorized(
    pending: &ConfirmedCommit,
    session: SessionKey,
    persist_id: Option<&str>,
) -> Result<(), ConfirmError> {
    match (&pending.persist_id, persist_id) {
        (Some(token), Some(given)) if token == given => Ok(()),
        (Some(_) | None, Some(_)) => Err(ConfirmError::UnknownPersistId),
        (Some(_), None) => Err(ConfirmError::Pending),
        (None, None) if pending.owner == session => Ok(()),
        (None, None) => Err(ConfirmError::Pending),
    }
}

impl ConfirmedCommit {
    /// Returns the configuration that follows `running` if this commit is undone (PROTOCOL D5).
    pub(crate) fn restored(&self, running: &Running, rules: Rules) -> Running {
        let mut restored = self.base.clone();
        if !rules.hold(Rule::UndoRestoresAll) {
            restored =
                running.owners().fold(restored, |all, it| all.with_local(it, &running.local(it)));
        }
        restored
    }

    /// Returns true if the end of `session` rolls the commit back.
    pub(crate) fn ends_with(&self, session: SessionKey) -> bool {
        self.persist_id.is_none() && self.owner == session
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::base::ids::SessionId;

    const OWNER: SessionKey = SessionKey { incarnation: Incarnation(1), boot: 1, id: SessionId(7) };
    const OTHER: SessionKey = SessionKey { incarnation: Incarnation(1), boot: 1, id: SessionId(8) };
    const GENERATION: LogIndex = LogIndex(40);

    fn pending(persist_id: Option<&str>) -> ConfirmedCommit {
        ConfirmedCommit {
            generation: GENERATION,
            persist_id: persist_id.map(str::to_owned),
            owner: OWNER,
            holder: None,
            base: Running::default(),
            base_revision: Revision(3),
            timeout_s: 600,
            alive_boots: vec![(Incarnation(1), 1)],
        }
    }

    fn parameters(confirmed: bool, persist_id: Option<&str>) -> CommitParameters {
        CommitParameters {
            confirmed: confirmed.then_some((30, None)),
            persist_id: persist_id.map(str::to_owned),
        }
    }

    #[track_caller]
    fn check(
        pending_persist_id: Option<Option<&str>>,
        session: SessionKey,
        parameters: &CommitParameters,
        expected: Result<Option<ConfirmedStep>, ConfirmError>,
    ) {
        let pending = pending_persist_id.map(pending);
        assert_eq!(commit_step(pending.as_ref(), session, parameters), expected);
    }

    #[test]
    fn a_commit_starts_a_confirmed_commit_only_if_it_contains_confirmed() {
        check(None, OWNER, &parameters(false, None), Ok(None));
        check(
            None,
            OWNER,
            &parameters(true, None),
            Ok(Some(ConfirmedStep::Start { timeout_s: 30, persist_id: None })),
        );
        check(None, OWNER, &parameters(false, Some("t")), Err(ConfirmError::UnknownPersistId));
    }

    #[test]
    fn without_a_persist_id_only_the_same_session_can_continue() {
        let confirm = ConfirmedStep::Confirm { generation: GENERATION };
        let extend =
            ConfirmedStep::Extend { generation: GENERATION, timeout_s: 30, persist_id: None };
        check(Some(None), OWNER, &parameters(false, None), Ok(Some(confirm)));
        check(Some(None), OWNER, &parameters(true, None), Ok(Some(extend)));
        check(
            Some(None),
            OWNER,
            &parameters(false, Some("t")),
            Err(ConfirmError::UnknownPersistId),
        );
        check(Some(None), OTHER, &parameters(false, None), Err(ConfirmError::Pending));
    }

    #[test]
    fn with_a_persist_id_every_session_that_states_it_can_continue() {
        let confirm = ConfirmedStep::Confirm { generation: GENERATION };
        check(Some(Some("t")), OTHER, &parameters(false, Some("t")), Ok(Some(confirm)));
        check(Some(Some("t")), OWNER, &parameters(false, None), Err(ConfirmError::Pending));
        check(
            Some(Some("t")),
            OTHER,
            &parameters(false, Some("u")),
            Err(ConfirmError::UnknownPersistId),
        );
    }

    #[test]
    fn cancel_needs_a_pending_confirmed_commit_and_the_same_right() {
        let pending = pending(Some("t"));
        assert_eq!(cancel_step(None, OWNER, None), Err(ConfirmError::NonePending));
        assert_eq!(cancel_step(Some(&pending), OWNER, None), Err(ConfirmError::Pending));
        assert_eq!(
            cancel_step(Some(&pending), OTHER, Some("t")),
            Ok(ConfirmedStep::Cancel { generation: GENERATION })
        );
    }
}
