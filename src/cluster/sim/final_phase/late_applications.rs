//! Runs in which all members require an application. In the end they restart one after the other, and
//! the application is late on each (PROTOCOL M8).

use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::Crash;
use crate::sim::workload::applications::{ApplicationMix, REQUIRED, SUBSCRIPTIONS};
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::base::cluster::policy::Policy;

/// The time in which a member restarts, or an application attaches.
const START_US: u64 = 3_000 * MS;
/// The attempts that a change has, one each second, because it may meet an election or a slow start.
const ATTEMPTS: usize = 15;

impl World {
    pub(in crate::sim) fn has_late_applications(&self) -> bool {
        self.profile.app_mix == ApplicationMix::Required
            && self.seed / 40 % 3 == 2
            && !self.profile.has_views
    }

    /// Checks that changes pass while one member has the application (V22). The applications check that
    /// none passes after that (S22).
    pub(in crate::sim) fn restart_without_application(&mut self) -> Result<(), Violation> {
        let state = self.oracle.history.last_state();
        if state.policy == Policy::FullySynchronous || self.profile.has_witness {
            return Ok(());
        }

        self.wait_for_clients()?;
        self.heal()?;
        let members = self.members();
        for n in &members {
            self.oracle.history.verdicts.delayed_nodes.insert(*n);
            self.kill(
                *n,
                Crash { unsynced: Unsynced::Lost, is_power_loss: false, down_us: 100 * MS },
            )?;
            self.run_until(self.time + START_US)?;

            let has_passed = self.change_required_data(*n)?;
            ensure("V22", has_passed || members.last() == Some(n), || {
                format!("{n} blocks changes while it starts")
            })?;
        }

        self.oracle.history.verdicts.delayed_nodes.clear();
        self.run_until(self.time + START_US)
    }

    fn change_required_data(&mut self, n: usize) -> Result<bool, Violation> {
        let before = self.oracle.acknowledged;
        for _ in 0..ATTEMPTS {
            self.run_plan(n, vec![Action::Edit(SUBSCRIPTIONS[REQUIRED][0]), Action::Close])?;
            if self.oracle.acknowledged > before {
                return Ok(true);
            }
            self.run_until(self.time + START_US / 3)?;
        }
        Ok(false)
    }
}
