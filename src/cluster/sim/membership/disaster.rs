//! The loss of members, and operators who take over (PROTOCOL T1 to T6, T8, T9).
//!
//! At the end of some runs, a random part of the members is destroyed or only cut off, in the middle
//! of a change. Operators on both sides name members as lost, rightly or wrongly. Each takeover that an
//! agent accepts is checked with the first state that its disk gives (S29). The new lineage is not run.
//! Then all other members hear of the takeover, also a majority that has gone on (S49).

use crate::agent::effects::NextStart;
use crate::agent::recovery::takeover::{first_snapshot, fork_point};
use crate::level::OLDEST;
use crate::limits::{PEER_SILENCE_MS, TAKEOVER_WAIT_MS};
use crate::raft::{LogPosition, RecoveredLog};
use crate::replication::lineage::fork::{Fork, is_ahead};
use crate::replication::lineage::takeover::Takeover;
use crate::replication::state::State;
use crate::sim::DRAIN_US;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::{Crash, Node, NodeInput};
use crate::sim::model::EditTarget;
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World};
use crate::storage::simulated_disk::Unsynced;
use crate::storage::verify;
use quorate_model::base::cluster::web_logins::CookieKeyState;
use quorate_model::base::ids::{Lineage, LogIndex};
use quorate_model::request::operations::ClusterRequest;
use std::sync::Arc;

/// The beginning of a new lineage.
pub(in crate::sim) struct NewLineage {
    first: State,
    fork: Fork,
}

impl World {
    /// Returns whether this run ends with the loss of members and a takeover.
    pub(in crate::sim) fn has_disaster(&self) -> bool {
        self.seed % 13 == 12
            && self.founders > 1
            && !self.profile.has_witness
            && !self.profile.applications_edit
    }

    /// Returns whether this run checks that connected members follow a takeover.
    pub(in crate::sim) fn checks_followers(&self) -> bool {
        self.seed > 1000
    }

    /// Divides the members into two sides, and lets the operators act.
    pub(in crate::sim) fn run_disaster(&mut self) -> Result<(), Violation> {
        self.wait_for_clients()?;
        let Some(leader) = self.nodes.iter().position(Node::is_active_leader) else {
            return Ok(());
        };
        if self.checks_followers() {
            self.run_plan(
                leader,
                vec![Action::Admin(ClusterRequest::SetHostKeys { are_new: true })],
            )?;
        }
        self.send_client(0, leader, vec![Action::Edit(EditTarget::Leaf(0))]);
        // Often, the leader has just committed the change, and the others do not know that yet.
        let (committed, end) = (self.oracle.history.last_state().revision, self.time + 200 * MS);
        while self.time < end && self.oracle.history.last_state().revision == committed {
            self.run_until(self.time + MS / 10)?;
        }
        let side_of: Vec<u64> = self.nodes.iter().map(|_| self.rng.below(3)).collect();
        let members = self.members();
        let pairs = members.iter().flat_map(|a| members.iter().map(move |b| (*a, *b)));
        let links: Vec<(usize, usize)> =
            pairs.filter(|(a, b)| side_of[*a] != side_of[*b]).collect();
        self.trace(format_args!("disaster: the sides are {side_of:?}"));
        self.cut(&links, 100 * DRAIN_US, true);
        for n in members.iter().copied().filter(|n| side_of[*n] == 0) {
            self.nodes[n].is_gone = true;
            self.kill(n, Crash { unsynced: Unsynced::Lost, is_power_loss: true, down_us: 0 })?;
        }
        self.run_until(self.time + (TAKEOVER_WAIT_MS + 2 * PEER_SILENCE_MS) * MS)?;
        let mut revisions = vec![self.oracle.history.last_state().revision];
        let mut lineages = Vec::new();
        for side in [1, 2] {
            let ours: Vec<usize> =
                members.iter().copied().filter(|n| side_of[*n] == side).collect();
            let Some(lineage) = self.try_takeover(&members, &ours)? else { continue };
            let revision = lineage.first.revision;
            ensure("S29", revision > revisions[0] && !revisions.contains(&revision), || {
                format!("two lineages have the revision {revision}")
            })?;
            revisions.push(revision);
            lineages.push(lineage);
        }

        // If there is still a leader, the operator has taken over on the wrong side.
        let Some(lineage) = lineages.first() else { return Ok(()) };
        if let Some(leader) = self.nodes.iter().position(Node::is_active_leader)
            && self.rng.below(3) != 0
        {
            self.run_plan(leader, vec![Action::Edit(EditTarget::Leaf(1))])?;
        }

        let mut rest = members;
        rest.retain(|n| !self.nodes[*n].is_gone);
        self.announce_takeover(&rest, lineage)
    }

    /// Tells members of a takeover. Each must leave without a loss, or stay with an alarm (S49).
    fn announce_takeover(
        &mut self,
        members: &[usize],
        lineage: &NewLineage,
    ) -> Result<(), Violation> {
        for &n in members {
            self.feed_input(n, NodeInput::TakenOver(lineage.fork));
        }
        self.run_until(self.time + 500 * MS)?;

        for &n in members {
            if self.is_superseded(n) {
                let own = self.last_committed_state(&self.stored_log(n));
                let is_kept = lineage.first.running_at(own.revision) == Some(&own.running)
                    || lineage.first.running == own.running;
                ensure("S49", is_kept, || {
                    format!("{n} gives up revision {}, which the survivor lacks", own.revision)
                })?;
            } else if let Some(process) = &self.nodes[n].process {
                let cluster = process.published.as_ref().map(|shown| &shown.view.cluster);
                let has_alarm = cluster.is_some_and(|cluster| !cluster.foreign_members.is_empty());
                ensure("S49", has_alarm, || format!("{n} stays without an alarm"))?;
            }
        }
        Ok(())
    }

    fn is_superseded(&self, n: usize) -> bool {
        matches!(self.nodes[n].next_start, Some(NextStart::Superseded { .. }))
    }

    fn stored_log(&self, n: usize) -> RecoveredLog {
        verify(&self.nodes[n].disk).expect("a sound disk").raft
    }

    /// Returns the state after the last entry of a log that any member has committed.
    fn last_committed_state(&self, log: &RecoveredLog) -> &State {
        let history = &self.oracle.history;
        let mut positions =
            log.entries.iter().map(|it| LogPosition { index: it.index, term: it.term });
        let last: LogIndex =
            positions.rfind(|it| history.is_committed(*it)).unwrap_or(log.base()).index;
        history.state(last).expect("a committed entry")
    }

    /// Lets an operator try a takeover on one of the members that reach each other.
    fn try_takeover(
        &mut self,
        members: &[usize],
        ours: &[usize],
    ) -> Result<Option<NewLineage>, Violation> {
        let Some(&n) = ours.first() else { return Ok(None) };
        let mistake =
            (self.rng.below(3) == 0).then(|| members[self.rng.index_below(members.len())]);
        let lost = members.iter().filter(|it| ours.contains(it) == (mistake == Some(**it)));
        let lost = lost.map(|it| self.nodes[*it].name.clone()).collect();
        let is_ours = |member| ours.iter().any(|it| self.nodes[*it].incarnation == member);
        let is_needed = !self.oracle.history.last_electorate().is_quorum(is_ours);
        self.run_plan(n, vec![Action::Admin(ClusterRequest::TakeOver { lost, is_test: false })])?;
        let Some(NextStart::TakeOver(takeover)) = self.nodes[n].next_start.clone() else {
            let has_space = self.nodes[n]
                .process
                .as_ref()
                .is_some_and(|process| !process.agent.free_space().is_full());
            let is_wrong = mistake.is_some() || !is_needed || !has_space;
            return ensure("V9", is_wrong, || format!("{n} refuses a takeover")).map(|()| None);
        };
        ensure("S29", is_needed, || format!("{n} takes over from a majority"))?;
        ensure("S29", mistake.is_none(), || {
            format!("{n} takes over with a mistake about {mistake:?}")
        })?;
        self.oracle.counts.takeovers += 1;
        self.run_until(self.time + 200 * MS)?;

        // The simulated clients have no random numbers for the agent.
        let takeover = Takeover { random: self.rng.next(), ..takeover };
        let lineage = self.check_first_state(n, &takeover)?;

        let others = &ours[1..];
        let is_due = |other: usize| !is_ahead(self.stored_log(other).last(), lineage.fork.last);
        let left_out = others.iter().find(|other| is_due(**other) && !self.is_superseded(**other));
        ensure("V16", left_out.is_none() || !self.checks_followers(), || {
            format!("{left_out:?} does not follow {n}")
        })?;

        self.announce_takeover(others, &lineage)?;
        Ok(Some(lineage))
    }

    /// Checks that the new lineage has every committed change that is on the disk of the survivor.
    pub(in crate::sim) fn check_first_state(
        &self,
        n: usize,
        takeover: &Takeover,
    ) -> Result<NewLineage, Violation> {
        let disk = Arc::new(self.nodes[n].disk.clone());
        let log = self.stored_log(n);
        let state = self.recovered_state(n, disk, log.base().index)?;
        let first = first_snapshot(takeover, state, &log, &self.model.schema, self.rules);
        let first = first.map_err(|why| Violation::new("S29", why))?.0.state;
        let expected = self.last_committed_state(&log);
        let is_kept = first.running_at(expected.revision) == Some(&expected.running);
        ensure("S29", is_kept, || {
            format!("{n} loses revision {} in its takeover", expected.revision)
        })?;
        ensure("S29", first.host_keys == expected.host_keys, || {
            format!("{n} loses the host keys")
        })?;
        let is_withdrawn = first.web_logins.key == CookieKeyState::Withdrawn;
        ensure("S44", is_withdrawn || first.level < OLDEST, || {
            format!("{n} has the wrong key for cookies after its takeover")
        })?;
        let is_alone = first.members.iter().map(|it| it.incarnation).eq([takeover.survivor]);
        ensure("S29", is_alone && first.lock_holders().next().is_none(), || {
            format!("the takeover of {n} keeps other members or their locks")
        })?;

        let fork = fork_point(takeover, Lineage(0), &log, &first, &self.model.schema);
        Ok(NewLineage { first, fork })
    }
}
