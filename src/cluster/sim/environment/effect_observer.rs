//! Shows the effects of each node to the checks, and times some faults by them.

use super::node::NodeInput;
use crate::agent::effects::Effects;
use crate::raft::{EntryKind, LogEntry};
use crate::rules::Rule;
use crate::sim::checks::oracle::{Counts, Violation};
use crate::sim::world::World;

/// The maximum number of a leader's proposals that the next leader receives, if the rule
/// `ProposalsStay` is disabled.
const PROPOSALS_MAX: usize = 4;

impl World {
    /// Records and checks the effects of a node before they are carried out.
    pub(in crate::sim) fn observe_effects(
        &mut self,
        n: usize,
        effects: &Effects,
    ) -> Result<(), Violation> {
        for persist in &effects.persist {
            for entry in &persist.write.entries {
                // A crash can lose a forced entry before anybody sees it, so its term can be reused.
                if !self.is_forced(n, entry) && !self.is_split_off(n) {
                    self.oracle.check_written(n, entry)?;
                }
            }
            if !self.rules.hold(Rule::ProposalsStay) {
                self.keep_proposals(n, &persist.write.entries);
            }
            if !persist.is_long {
                self.nodes[n].journal.append(&persist.write)?;
            }
        }

        self.check_queues(n)?;
        self.check_card(n, effects)?;
        if self.is_split_off(n) {
            return Ok(());
        }

        self.record_reachable(n, effects);
        self.check_confirmed_in_time(n, effects)?;
        self.check_witness(n)?;
        if effects.removed {
            self.record_removal(n)?;
        }
        let Counts { leaders, joint, .. } = self.oracle.counts;
        self.oracle.check_node(self.time, n, &mut self.nodes)?;
        if self.oracle.counts.joint > joint {
            self.crash_while_joint(n);
        }
        if self.oracle.counts.leaders > leaders {
            self.release_stray_messages(n);
            for proposal in std::mem::take(&mut self.proposals) {
                self.feed_input(n, NodeInput::Forwarded(proposal.data.to_vec()));
            }
        }
        Ok(())
    }

    /// Keeps copies of the latest proposals of a leader for the next one.
    fn keep_proposals(&mut self, n: usize, entries: &[LogEntry]) {
        let leads =
            self.nodes[n].process.as_ref().and_then(|process| process.agent.inspect().leader_term);
        let is_own = |entry: &&LogEntry| {
            leads == Some(entry.term) && entry.kind == EntryKind::Normal && !entry.data.is_empty()
        };
        self.proposals.extend(entries.iter().filter(is_own).cloned());
        let full = self.proposals.len().saturating_sub(PROPOSALS_MAX);
        self.proposals.drain(..full);
    }
}
