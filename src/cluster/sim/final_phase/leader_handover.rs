//! The end of some runs with a preferred leader: each device has a fault that does not change (PROTOCOL L18).

use crate::agent::sharing::ShareRequest;
use crate::limits::LEADER_PROVEN_MS;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::world::{MS, World};
use quorate_model::base::cluster::unapplied::{
    ApplicationReport, Fitness, UnappliedCause, UnappliedChange, UnappliedPath,
};
use quorate_model::base::ids::Revision;

/// The time after which a lasting failure makes an application stuck.
const STUCK_US: u64 = 30_000 * MS;
/// No rule waits for longer than this until it moves the leadership.
const STABLE_US: u64 = 2 * LEADER_PROVEN_MS * MS;
const STEP_US: u64 = 2_000 * MS;

/// A backlog with all bits set: one for each of the two entries, and one for everything else.
const ALL_FAILED: u8 = 0b111;

/// The required application of one member.
struct Driver {
    node: usize,
    /// The entries that it cannot apply. With `ALL_FAILED`, it hangs or keeps crashing.
    backlog: u8,
    /// True if it does nothing, and reports success, while its member follows.
    idles: bool,
    failing_since: Option<u64>,
    reported: Option<ApplicationReport>,
}

impl Driver {
    fn report(&mut self, now: u64, leads: bool) -> ApplicationReport {
        let backlog = if self.idles && !leads { 0 } else { self.backlog };
        self.failing_since = (backlog != 0).then(|| self.failing_since.unwrap_or(now));
        let fitness = match self.failing_since {
            None => Fitness::Fit(Some(Revision(1))),
            Some(since) if now - since < STUCK_US => Fitness::Unfit,
            Some(_) => Fitness::Stuck(Revision(1)),
        };

        let failed = |entry: u8| UnappliedPath {
            path: format!("/device:entry[number='{entry}']"),
            change: UnappliedChange::Create,
            cause: UnappliedCause::Failed,
            revision: Revision(1),
            reason: None,
        };
        let unapplied =
            [1, 2].into_iter().filter(|entry| backlog & entry != 0).map(failed).collect();
        let name = "dataplane".to_owned();
        ApplicationReport {
            name,
            fitness,
            unapplied,
            is_out: backlog == ALL_FAILED,
            ..Default::default()
        }
    }
}

impl World {
    /// Checks that the handovers end (V27), and that no voter would then do better (V28).
    pub(in crate::sim) fn check_handovers_end(&mut self) -> Result<(), Violation> {
        if self.has_disaster() {
            return Ok(());
        }

        let mut drivers = Vec::new();
        for node in self.members() {
            let backlog = [0, 1, 1, 2, 3, ALL_FAILED, ALL_FAILED][self.rng.index_below(7)];
            let idles = self.rng.below(2) == 0;
            drivers.push(Driver { node, backlog, idles, failing_since: None, reported: None });
        }

        // A voter may get a second try after another one has done better.
        let (mut leader, mut moved_at, mut moves_left) = (None, self.time, 2 * drivers.len() + 1);
        while self.time - moved_at < STABLE_US {
            let present = drivers.iter().position(|it| self.nodes[it.node].is_active_leader());
            if present.is_some() && present != leader {
                ensure("V27", moves_left > 0, || "the leadership keeps moving".to_owned())?;
                (leader, moved_at, moves_left) = (present, self.time, moves_left - 1);
            }

            for (at, driver) in drivers.iter_mut().enumerate() {
                let report = driver.report(self.time, leader == Some(at));
                if driver.reported.replace(report.clone()).as_ref() != Some(&report) {
                    self.request_sharing(
                        driver.node,
                        ShareRequest::Applications(vec![report]),
                        None,
                    );
                }
            }
            self.run_until(self.time + STEP_US)?;
        }

        let backlog = leader.map_or(ALL_FAILED, |at| drivers[at].backlog);
        let better = drivers.iter().find(|it| it.backlog != backlog && it.backlog & !backlog == 0);
        ensure("V28", better.is_none(), || {
            format!("{:?} lacks less than the leader", better.map(|it| it.node))
        })
    }
}
