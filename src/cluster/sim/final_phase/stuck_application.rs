//! The end of runs with seeds: the required application of the leader is stuck (PROTOCOL E5, L18).

use super::sharing::{STRAY_RATE, propagation_us};
use crate::agent::sharing::ShareRequest;
use crate::replication::state::history_marks::unchecked;
use crate::sim::checks::oracle::{Fate, Violation, ensure};
use crate::sim::world::{MS, World};
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::cluster::unapplied::{ApplicationReport, Fitness};
use quorate_model::base::ids::Revision;
use quorate_model::datastore::store::Datastore;
use quorate_model::request::operations::{Request, TestOption};

/// The revision that the device of the leader lacks.
const UNAPPLIED: Revision = Revision(12);

impl World {
    /// Checks that the leader stays while no other device is better (S51), and then hands over (V26).
    pub(in crate::sim) fn run_stuck_application(
        &mut self,
        members: &[usize],
    ) -> Result<(), Violation> {
        let alive: Vec<usize> =
            members.iter().copied().filter(|n| self.nodes[*n].process.is_some()).collect();
        let Some(leader) = alive.iter().copied().find(|n| self.nodes[*n].is_active_leader()) else {
            return Ok(());
        };
        let others: Vec<usize> = alive.into_iter().filter(|n| *n != leader).collect();
        if others.is_empty() {
            return Ok(());
        }

        // Stray copies of the better reports must not count after the last one.
        self.network.quality.stray = STRAY_RATE;
        for applied in [UNAPPLIED, Revision(UNAPPLIED.0 - 1)] {
            self.report_fitness(&others, Fitness::Fit(Some(applied)));
            self.run_until(self.time + 5 * MS)?;
        }
        self.network.quality.end_losses();
        self.run_until(self.time + propagation_us(members))?;

        self.report_fitness(&[leader], Fitness::Stuck(UNAPPLIED));
        self.run_until(self.time + propagation_us(members))?;
        let stays = self.nodes[leader].is_active_leader();
        ensure("S51", stays, || format!("{leader} hands over to a device that is no better"))?;

        self.report_fitness(&others, Fitness::Fit(Some(UNAPPLIED)));
        self.run_until(self.time + propagation_us(members))?;
        let has_moved = others.iter().any(|n| self.nodes[*n].is_active_leader());
        ensure("V26", has_moved, || format!("{leader} still leads"))
    }

    /// Lets one member report a validator that is absent, and checks that the next change names it (S53).
    pub(in crate::sim) fn run_absent_validator(
        &mut self,
        members: &[usize],
    ) -> Result<(), Violation> {
        let alive =
            Vec::from_iter(members.iter().copied().filter(|n| self.nodes[*n].process.is_some()));
        let has_leader = alive.iter().any(|n| self.nodes[*n].is_active_leader());
        let state = self.oracle.history.last_state();
        let is_blocked =
            state.policy == Policy::FullySynchronous && alive.len() < state.members.len();
        if !has_leader || is_blocked {
            return Ok(());
        }

        let [reporter, origin] = [(); 2].map(|()| alive[self.rng.index_below(alive.len())]);
        let report = ApplicationReport {
            name: "guard".into(),
            checks: vec!["/".into()],
            ..Default::default()
        };
        self.request_sharing(reporter, ShareRequest::Applications(vec![report]), None);
        self.run_until(self.time + propagation_us(members))?;

        let value = "unchecked".to_owned();
        let edit = self.model.set(self.model.target_at(0), &value);
        self.oracle.fates.insert(value, Fate::Maybe);
        let (n, session) = self.connect_at(origin)?;
        let (target, test_option) = (Datastore::Running, TestOption::Unstated);
        self.request_ok(n, session, Request::EditConfig { target, test_option, edit })?;

        let line =
            self.oracle.history.last_state().history.back().and_then(|it| it.comment.clone());
        let is_named = unchecked(line.as_deref()).is_some_and(|names| names.contains("guard"));
        ensure("S53", is_named, || format!("the history has {line:?}"))
    }

    fn report_fitness(&mut self, members: &[usize], fitness: Fitness) {
        for n in members {
            let report =
                ApplicationReport { name: "dataplane".into(), fitness, ..Default::default() };
            self.request_sharing(*n, ShareRequest::Applications(vec![report]), None);
        }
    }
}
