//! A change that separates the members (PROTOCOL U2 to U5).
//!
//! At the end of some runs in which the participants configure the links, a client changes the value
//! that the links need. If it was a confirmed commit, the cluster must heal itself. Otherwise, an
//! operator lets each member that is cut off fall back.

use crate::limits::FALL_BACK_GRACE_MS;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::{Crash, Node};
use crate::sim::model::EditTarget;
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World, WorldPhase};
use crate::sim::{DRAIN_US, RECOVERY_US};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::api::hook::ProposedChange;
use quorate_model::datastore::store::Datastore;
use quorate_model::request::operations::ClusterRequest;
use quorate_model::yang::tree::Tree;

const TARGET: EditTarget = EditTarget::Leaf(1);
const TIMEOUT_S: u32 = 2;

/// The value at `TARGET` with which a node has its links.
pub(in crate::sim) struct LinkValue(Option<String>);

impl World {
    /// Returns whether this run ends with a change that separates the members.
    pub(in crate::sim) fn has_separation(&self) -> bool {
        self.profile.has_managed_links
            && !self.profile.has_views
            && !self.profile.applications_edit
            && !self.seed.is_multiple_of(3)
    }

    fn cuts_links(&self, tree: &Tree) -> bool {
        self.link_value
            .as_ref()
            .is_some_and(|LinkValue(value)| self.model.values(tree).get(&TARGET) != value.as_ref())
    }

    /// Returns whether the participants of a node have taken its links down.
    pub(in crate::sim) fn is_cut_off(&self, n: usize) -> bool {
        let mut participants =
            self.nodes[n].process.iter().flat_map(|process| &process.participants);
        participants.any(|it| it.configuration().is_some_and(|tree| self.cuts_links(tree)))
    }

    /// Takes the links of a node down if a change alters their value. Checks that the node does not
    /// fall back too early, and that only the log ends its fallback (S28).
    pub(in crate::sim) fn update_links(
        &mut self,
        n: usize,
        change: &ProposedChange,
    ) -> Result<(), Violation> {
        if self.cuts_links(&change.after) {
            self.disconnect_all(n, false);
        }
        let known = self.nodes[n].process.as_ref().and_then(|process| process.pending_commit);
        let Some(known) = known.filter(|_| change.is_provisional && change.origin.is_empty())
        else {
            return Ok(());
        };
        // The clocks drift by less than one percent.
        let has_timed_out = self.time >= known.since + u64::from(known.timeout_s) * 990_000;
        ensure("S28", has_timed_out, || format!("{n} falls back before the timeout"))?;
        ensure("S28", !self.cuts_links(&change.after), || {
            format!("{n} uses the unconfirmed commit again")
        })
    }

    /// Makes the change, and waits until it is undone everywhere (V10).
    pub(in crate::sim) fn separate_by_change(&mut self) -> Result<(), Violation> {
        (self.phase, self.profile.refusal_rate) = (WorldPhase::Probe, 0);
        let Some(n) = self.nodes.iter().position(Node::is_active_leader) else { return Ok(()) };
        self.run_plan(n, vec![Action::FinishUpgrade, Action::Discard, Action::Edit(TARGET)])?;
        self.converge()?;
        let state = self.oracle.history.last_state();
        let (revision, by_hand) = (state.revision.0, self.seed % 3 == 1);
        self.link_value = Some(LinkValue(self.model.values(&state.running.shared).remove(&TARGET)));
        let confirmed =
            Action::CommitConfirmed { timeout_s: TIMEOUT_S, persist: Some("links".to_owned()) };
        let lock = Action::Lock(Datastore::Candidate);
        self.run_plan(
            n,
            if by_hand {
                vec![Action::Edit(TARGET)]
            } else {
                vec![lock, Action::Stage(TARGET), confirmed]
            },
        )?;
        // A member can learn of the change when the others are back, and is then cut off for as long.
        let round = (u64::from(TIMEOUT_S) * 1000 + FALL_BACK_GRACE_MS) * MS + RECOVERY_US;
        let end = self.time + round * u64::try_from(self.nodes.len()).unwrap() + DRAIN_US;
        while !self.is_reunited() {
            ensure("V10", self.time < end, || "a change still separates the members".to_owned())?;
            self.run_until(self.time + 1_000 * MS)?;
            if by_hand {
                self.fall_back_by_hand(revision)?;
            }
        }
        self.link_value = None;
        self.oracle.counts.separations += 1;
        self.run_until(self.time + RECOVERY_US)
    }

    /// Lets one member that is cut off fall back. In half of the cases, it then loses its power.
    fn fall_back_by_hand(&mut self, revision: u64) -> Result<(), Violation> {
        let Some(n) = self.members().into_iter().find(|n| self.is_cut_off(*n)) else {
            return Ok(());
        };
        self.run_plan(n, vec![Action::Admin(ClusterRequest::FallBack { revision })])?;
        if self.rng.below(2) == 0 {
            self.kill(
                n,
                Crash { unsynced: Unsynced::Lost, is_power_loss: true, down_us: 100 * MS },
            )?;
        }
        Ok(())
    }

    fn is_reunited(&self) -> bool {
        let running = &self.oracle.history.last_state().running.shared;
        let follows_log = |node: &Node| {
            node.process.as_ref().is_some_and(|process| {
                process.published.as_ref().is_some_and(|it| it.view.provisional.is_none())
                    && process.participants.iter().all(|it| it.uses(running))
            })
        };
        !self.cuts_links(running) && self.members().into_iter().all(|n| follows_log(&self.nodes[n]))
    }
}
