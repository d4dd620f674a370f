//! Checks confirmed commits: each of them ends once, as RFC 6241, 8.4 says.

use super::oracle::{Violation, ensure};
use crate::replication::confirmed_commit::{ConfirmedStep, RollbackCause};
use crate::replication::entry::{Body, MemberChange};
use crate::replication::state::State;
use quorate_model::base::ids::{LogIndex, SessionKey};
use quorate_model::datastore::running::Running;

/// Follows the confirmed commit that is pending, if there is one.
#[derive(Default)]
pub(in crate::sim) struct ConfirmedCommits {
    pending: Option<PendingCommit>,
}

/// The pending confirmed commit.
struct PendingCommit {
    generation: LogIndex,
    /// The time at which the first node applied it.
    since: u64,
    timeout_s: u32,
    owner: SessionKey,
    persistent: bool,
    before: Running,
}

/// The replicated state before and after a log entry.
#[derive(Clone, Copy)]
pub(in crate::sim) struct Transition<'a> {
    pub(in crate::sim) before: &'a State,
    pub(in crate::sim) after: &'a State,
}

impl ConfirmedCommits {
    /// Checks that a confirmed commit ends once, by an entry that names it, and that a rollback
    /// restores the previous data, but not too early (S11).
    pub(in crate::sim) fn entry_applied(
        &mut self,
        time: u64,
        index: LogIndex,
        body: &Body,
        Transition { before, after }: Transition<'_>,
    ) -> Result<(), Violation> {
        let pending = self.pending.take();
        let generation = pending.as_ref().map(|pending| pending.generation);
        let bad = |what: &str| Err(Violation::new("S11", format!("{index} {what}: {body:?}")));
        self.pending = match body {
            Body::Decision(decision) => match (&decision.confirmed, pending) {
                (None, None) => None,
                (None, Some(_)) => return bad("writes while a confirmed commit is pending"),
                (Some(ConfirmedStep::Start { timeout_s, persist_id }), None) => {
                    Some(PendingCommit {
                        generation: index,
                        since: time,
                        timeout_s: *timeout_s,
                        owner: decision
                            .request
                            .session()
                            .expect("a confirmed commit has a session"),
                        persistent: persist_id.is_some(),
                        before: before.running.clone(),
                    })
                }
                (
                    Some(ConfirmedStep::Extend { generation: named, timeout_s, persist_id }),
                    Some(old),
                ) if Some(*named) == generation => Some(PendingCommit {
                    generation: index,
                    since: time,
                    timeout_s: *timeout_s,
                    owner: decision.request.session().expect("a confirmed commit has a session"),
                    persistent: old.persistent || persist_id.is_some(),
                    before: old.before,
                }),
                (Some(ConfirmedStep::Confirm { generation: named }), Some(_))
                    if Some(*named) == generation =>
                {
                    None
                }
                (
                    Some(
                        step @ (ConfirmedStep::Cancel { generation: named }
                        | ConfirmedStep::Rollback { generation: named, .. }),
                    ),
                    Some(old),
                ) if Some(*named) == generation => {
                    check_rollback(time, index, step, &old, after)?;
                    None
                }
                (Some(_), _) => return bad("does not match the pending confirmed commit"),
            },
            _ => match pending {
                Some(old) if !old.persistent && ends_session(body, old.owner) => {
                    old.check_restored(index, after)?;
                    None
                }
                other => other,
            },
        };
        let recorded = after.confirmed.as_ref().map(|pending| pending.generation);
        let known = self.pending.as_ref().map(|pending| pending.generation);
        ensure("S11", recorded == known, || {
            format!("after {index}, the state has the wrong pending confirmed commit: {recorded:?}")
        })
    }

    /// Returns whether a confirmed commit is pending.
    pub(in crate::sim) fn is_pending(&self) -> bool {
        self.pending.is_some()
    }
}

impl PendingCommit {
    /// Checks that the entry at `index`, which ends this commit, has restored the previous data.
    fn check_restored(&self, index: LogIndex, after: &State) -> Result<(), Violation> {
        ensure("S11", after.running == self.before, || {
            format!("{index} did not restore the former data")
        })
    }
}

fn check_rollback(
    time: u64,
    index: LogIndex,
    step: &ConfirmedStep,
    old: &PendingCommit,
    after: &State,
) -> Result<(), Violation> {
    old.check_restored(index, after)?;
    let timed_out = matches!(step, ConfirmedStep::Rollback { cause: RollbackCause::Timeout, .. });
    // The clocks drift by less than one percent.
    let due = old.since + u64::from(old.timeout_s) * 990_000;
    ensure("S11", !timed_out || time >= due, || format!("{index}: rolled back too early"))
}

/// Returns whether an entry ends this session.
fn ends_session(body: &Body, owner: SessionKey) -> bool {
    match body {
        Body::SessionEnd { session, .. } => owner == *session,
        Body::NodeDown { incarnation, boot, .. } => owner.is_of(*incarnation, *boot),
        Body::Membership { change: MemberChange::Removed { incarnation }, .. } => {
            owner.incarnation == *incarnation
        }
        _ => false,
    }
}
