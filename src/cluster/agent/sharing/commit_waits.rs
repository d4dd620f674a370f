//! Finds the members for which a commit has been waiting for some time (PROTOCOL E1).

use crate::agent::Agent;
use quorate_model::base::cluster::member_report::{AwaitedStep, CommitWait};
use quorate_model::base::ids::Incarnation;
use std::collections::BTreeSet;

/// The waits at the last poll, each with the number of its validation or log entry.
#[derive(Debug, Default)]
pub(super) struct CommitWaitTracker(BTreeSet<(CommitWait, u64)>);

impl CommitWaitTracker {
    /// Returns the current waits that already existed at the last poll. Under load there is always
    /// some wait, but not for the same validation or entry.
    pub(super) fn keep_persistent(
        &mut self,
        current: BTreeSet<(CommitWait, u64)>,
    ) -> Vec<CommitWait> {
        let before = std::mem::replace(&mut self.0, current);
        let mut persistent: Vec<_> = self.0.intersection(&before).map(|it| it.0.clone()).collect();
        persistent.dedup();
        persistent
    }
}

/// Returns the waits for the applications of this member, and on the leader those for all members.
pub(super) fn current_waits(agent: &Agent) -> BTreeSet<(CommitWait, u64)> {
    let wait = |member: Incarnation, step| CommitWait {
        member: agent.ctx.state.name_of(member).to_owned(),
        step,
        application: None,
    };
    let mut all = BTreeSet::new();
    for (name, call) in agent.member.awaited_applications() {
        let own = wait(agent.ctx.parameters.incarnation, AwaitedStep::Verdict);
        all.insert((CommitWait { application: Some(name.to_owned()), ..own }, call.0));
    }
    if agent.ctx.node.is_leader() {
        all.extend(
            agent
                .leader
                .awaited_verdicts()
                .map(|(it, slot)| (wait(it, AwaitedStep::Verdict), slot)),
        );
        let committed = agent.ctx.node.committed();
        if agent.ctx.node.last_index() > committed {
            let voters = agent.ctx.node.conf_state().voters.into_iter();
            let behind =
                voters.filter(|it| agent.ctx.node.matched(*it).is_some_and(|it| it <= committed));
            all.extend(behind.map(|it| (wait(it, AwaitedStep::Store), committed.0)));
        }
        if let Some(ack) = agent.leader.first_unacknowledged() {
            let behind = agent.ctx.peers.awaited_members(&agent.ctx.core, ack);
            all.extend(behind.map(|it| (wait(it, AwaitedStep::Apply), ack.index.0)));
        }
    }
    all.retain(|(wait, _)| !wait.member.is_empty());
    all
}

#[cfg(test)]
mod tests {
    use super::{AwaitedStep, CommitWait, CommitWaitTracker};

    #[test]
    fn only_a_wait_for_the_same_entry_lasts() {
        let wait = CommitWait { member: "n2".into(), step: AwaitedStep::Store, application: None };
        let mut watch = CommitWaitTracker::default();
        for (entry, lasts) in [(Some(1), 0), (Some(2), 0), (Some(2), 1), (None, 0), (Some(2), 0)] {
            let current = entry.map(|entry| (wait.clone(), entry)).into_iter().collect();
            assert_eq!(watch.keep_persistent(current).len(), lasts, "{entry:?}");
        }
    }
}
