//! New models (PROTOCOL K1 to K5). In the end of some runs, the members get them one after the other while clients
//! work. One of them goes back in between, and one may miss the switch. In half of these runs, some data do not fit.

use crate::agent::effects::ModelSwitchRecord;
use crate::agent::member::model_conversion::Conversion;
use crate::agent::recovery::log_replay::replay;
use crate::agent::{KeptAcrossSwitch, ModelParameters};
use crate::raft::RecoveredLog;
use crate::replication::snapshot::{SnapshotDecoder, SnapshotError};
use crate::replication::state::State;
use crate::rules::Rule;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::{Crash, NodeInput};
use crate::sim::workload::applications::ApplicationMix;
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World, WorldEvent, WorldPhase};
use crate::spill::SpillConfig;
use crate::storage::simulated_disk::Unsynced;
use crate::storage::write_commit_index;
use quorate_model::base::cluster::models::{DryRunResult, ModelOffer, OnLoss};
use quorate_model::request::operations::ClusterRequest;
use quorate_model::yang::schema::Schema;
use std::sync::Arc;

/// The time for a member to be ready after its start, and for a switch.
const STEP_US: u64 = 8_000 * MS;
const COMMANDS_MAX: usize = 6;
const CLOSING_US: u64 = 40 * MS;
const REBOOT_US: u64 = 1_500 * MS;

/// The models of one node.
#[derive(Default)]
pub(in crate::sim) struct SimModels {
    /// True if the new models are installed on it.
    pub(in crate::sim) is_upgraded: bool,
    record: Option<ModelSwitchRecord>,
    /// True if the operator has accepted a loss.
    may_lose: bool,
    /// True if its agent ends for a start with other models.
    pub(in crate::sim) is_switching: bool,
    /// The memory of a card between its two agents.
    pub(in crate::sim) kept: KeptAcrossSwitch,
}

/// A dry run in progress.
pub(in crate::sim) struct SimDryRun {
    node: usize,
    process: u64,
    result: DryRunResult,
}

impl World {
    fn has_strict_models(&self) -> bool {
        self.seed % 28 > 14 && !self.pair.is_on
    }

    /// Returns whether the new models would lose some of these data. Each commit can change the answer.
    fn would_lose(&self, state: &State) -> bool {
        self.has_strict_models() && state.running.digest(&self.model.schema).0[0] < 80
    }

    pub(in crate::sim) fn begin_dry_run(&mut self, n: usize, state: &State) {
        let loss = self.would_lose(state).then(|| "/m:c".to_owned());
        let result = DryRunResult { loss, change_bytes: 0 };
        let takes = self.rng.below(100 * MS);
        self.for_process(n, takes, |node, process| {
            WorldEvent::DryRun(SimDryRun { node, process, result })
        });
    }

    pub(in crate::sim) fn end_dry_run(&mut self, run: SimDryRun) -> Result<(), Violation> {
        if self.is_running(run.node, run.process) {
            self.feed_input(run.node, NodeInput::DryRun(run.result));
        }
        Ok(())
    }

    pub(in crate::sim) fn has_upgrade(&self) -> bool {
        let profile = &self.profile;
        self.seed % 7 == 3
            && self.founders > 2
            && !(profile.has_witness
                || profile.has_views
                || profile.has_managed_links
                || profile.app_mix != ApplicationMix::Absent)
            && !self.has_disaster()
            && !self.has_seeds()
    }

    /// Returns the models that a node serves, or will serve after its start.
    pub(in crate::sim) fn schema_of(&self, n: usize) -> &Arc<Schema> {
        let next = &self.model.next_schema;
        let is_next =
            self.nodes[n].models.record.is_some_and(|it| it.models.schema_id == next.schema_id);
        if is_next { next } else { &self.model.schema }
    }

    /// Returns whether a node has ended, or is about to end, for a start with the new models.
    pub(in crate::sim) fn has_switched(&self, n: usize) -> bool {
        self.schema_of(n).schema_id == self.model.next_schema.schema_id
    }

    /// Decodes the state from a snapshot, as a node does.
    pub(in crate::sim) fn decode_state(
        &self,
        n: usize,
        bytes: &[u8],
    ) -> Result<State, SnapshotError> {
        let earlier = self.schema_of(n).earlier_models();
        let mut decoder =
            SnapshotDecoder::new(self.schema_of(n), &earlier).with_spill(spill_config_of(n));
        decoder.push(bytes)?;
        decoder.finish()
    }

    pub(in crate::sim) fn model_parameters(&self, n: usize) -> ModelParameters {
        let SimModels { is_upgraded, record, .. } = self.nodes[n].models;
        let schema_id =
            if is_upgraded { &self.model.next_schema } else { &self.model.schema }.schema_id;
        let offer = (schema_id != self.schema_of(n).schema_id).then(|| ModelOffer {
            schema_id,
            modules: "m".to_owned(),
            prospect: None,
        });
        let kept = self.nodes[n].models.kept.clone();
        ModelParameters {
            offer,
            switch_record: record,
            carried_over: kept,
            ..ModelParameters::default()
        }
    }

    /// Returns the conversion of a node that has switched. All data fit both models.
    pub(in crate::sim) fn conversion(
        &self,
        n: usize,
        state: &State,
        log: &RecoveredLog,
    ) -> Option<Conversion> {
        let schema = self.nodes[n].models.record.map(|_| self.schema_of(n))?;
        let last = replay(state.clone(), &log.entries, schema).ok()?;
        Some(Conversion { source_digest: last.running.digest(last.models(schema)), data: None })
    }

    /// Stores the switch record of a node. If it ordered the switch, checks that all have the models, and
    /// that nothing is lost (S33).
    pub(in crate::sim) fn store_switch_record(
        &mut self,
        n: usize,
        record: ModelSwitchRecord,
    ) -> Result<(), Violation> {
        self.trace(format_args!("{n} will start with {record:?}"));
        (self.nodes[n].models.record, self.nodes[n].models.is_switching) = (Some(record), true);
        if !record.was_leader {
            return Ok(());
        }
        let members = self.members();
        let lacking = members.iter().find(|it| !self.nodes[**it].models.is_upgraded);
        ensure("S33", lacking.is_none(), || format!("{n} switches without {lacking:?}"))?;
        let process = self.nodes[n].process.as_ref();
        let loses = process.is_some_and(|process| self.would_lose(process.agent.inspect().state));
        ensure("S33", !loses || self.nodes[n].models.may_lose, || {
            format!("{n} switches and loses data")
        })?;
        let other = members[self.rng.index_below(members.len())];
        if other != n && self.rng.below(2) == 0 {
            self.disconnect(n, other, false);
        }
        Ok(())
    }

    pub(in crate::sim) fn end_process_soon(&mut self, n: usize) {
        let takes = self.rng.below(CLOSING_US);
        self.close_after(n, takes);
    }

    /// Lets the last messages of an agent travel before its connections end.
    pub(in crate::sim) fn close_after(&mut self, n: usize, takes: u64) {
        self.nodes[n].paused_until = self.time + takes + 1;
        self.for_process(n, takes, |node, process| WorldEvent::EndProcess { node, process });
    }

    pub(in crate::sim) fn end_process(&mut self, n: usize, process: u64) -> Result<(), Violation> {
        // The conversion on a card often takes longer than its partner would wait.
        let down_us = if self.pair.is_on { self.rng.below(2 * REBOOT_US) } else { 50 * MS };
        let crash = Crash { unsynced: Unsynced::Kept, is_power_loss: false, down_us };
        if !self.is_running(n, process) {
            return Ok(());
        }

        let kept = self.end_for_switch(n);
        self.kill(n, crash)?;
        self.nodes[n].models.kept = kept;
        Ok(())
    }

    /// Ends the agent of a card as the engine does, and returns what stays in its process.
    fn end_for_switch(&mut self, n: usize) -> KeptAcrossSwitch {
        let node = &mut self.nodes[n];
        let Some(process) =
            node.process.as_mut().filter(|_| self.pair.is_on && node.models.is_switching)
        else {
            return KeptAcrossSwitch::default();
        };

        let applied = process.agent.inspect().applied;
        write_commit_index(&node.disk, applied).unwrap_or_default();

        let arming = process.agent.kept_across_switch(node.clock.now(self.time).monotonic).arming;
        KeptAcrossSwitch { arming, ..KeptAcrossSwitch::default() }
    }

    /// Returns whether two running nodes serve the same models. If not, each learns the models of the other.
    pub(in crate::sim) fn compare_models(&mut self, a: usize, b: usize) -> bool {
        let is_same = self.schema_of(a).schema_id == self.schema_of(b).schema_id;
        let is_switching = self.nodes[a].models.is_switching || self.nodes[b].models.is_switching;
        for (n, other) in [(a, b), (b, a)].into_iter().filter(|_| !is_same) {
            let shown =
                self.nodes[other].process.as_ref().and_then(|process| process.published.as_ref());
            if let Some(shown) = shown.filter(|_| self.rules.hold(Rule::SwitchIsFollowed)) {
                self.feed_input(n, NodeInput::OtherModels(shown.view.cluster.served_models));
            }
        }
        is_same && !is_switching
    }

    pub(in crate::sim) fn run_upgrade(&mut self) -> Result<(), Violation> {
        let mut members = self.members();
        if members.len() < 3 {
            return Ok(());
        }
        let turn = self.rng.index_below(members.len());
        members.rotate_left(turn);
        self.heal()?;
        self.phase = WorldPhase::Healed;
        (0..self.clients.len()).for_each(|c| self.act_soon(c, MS));
        let (first, last) = (members[0], members[members.len() - 1]);
        for n in members.iter().copied().filter(|n| *n != last) {
            self.reboot(n, true, REBOOT_US)?;
            self.await_models(&[n], false)?;
        }
        // The first member is down for a downgrade, while the last one starts with the new models.
        self.reboot(first, false, 3 * REBOOT_US)?;
        self.reboot(last, true, REBOOT_US)?;
        self.await_models(&members, false)?;
        self.reboot(first, true, REBOOT_US)?;
        self.run_until(self.time + REBOOT_US + 1_000 * MS)?;
        self.quiesce()?;
        if self.has_strict_models() {
            // If the order of the leader is lost, the switch is taken back (K4), and the operator tries again.
            for _ in 0..COMMANDS_MAX {
                self.accept_loss(first)?;
                self.run_until(self.time + REBOOT_US)?;
            }
        }
        self.await_models(&members, true)?;
        self.probe_all()?;
        self.converge()?;
        self.oracle.check_at_end()
    }

    /// Sends the command to switch through this member, if its data do not fit.
    fn accept_loss(&mut self, n: usize) -> Result<(), Violation> {
        let state = self.nodes[n].process.as_ref().map(|process| process.agent.inspect().state);
        let is_old = self.schema_of(n).schema_id == self.model.schema.schema_id;
        if !is_old || !state.is_some_and(|state| self.would_lose(state)) {
            return Ok(());
        }

        self.nodes.iter_mut().for_each(|node| node.models.may_lose = true);
        let request = ClusterRequest::SwitchModels { on_loss: OnLoss::Accept };
        self.run_plan(n, vec![Action::Admin(request)])
    }

    fn reboot(&mut self, n: usize, is_upgraded: bool, down_us: u64) -> Result<(), Violation> {
        self.nodes[n].models.is_upgraded = is_upgraded;
        self.kill(n, Crash { unsynced: Unsynced::Kept, is_power_loss: false, down_us })
    }

    /// Waits until these nodes are ready, and have the new or the old models in force (V14).
    fn await_models(&mut self, nodes: &[usize], are_new: bool) -> Result<(), Violation> {
        let wanted = if are_new { &self.model.next_schema } else { &self.model.schema }.schema_id;
        let end = self.time + 3 * REBOOT_US + STEP_US;
        for n in nodes {
            let serves = |world: &Self| {
                let process = world.nodes[*n].process.as_ref();
                process.is_some_and(|it| it.ready && it.agent.inspect().state.schema_id == wanted)
            };
            while !serves(self) {
                ensure("V14", self.time < end, || {
                    format!("{n} does not serve the models in force")
                })?;
                self.run_until(self.time + 50 * MS)?;
            }
        }
        Ok(())
    }
}

/// Gives every other node no memory for earlier revisions, so that members differ in that.
pub(in crate::sim) fn spill_config_of(n: usize) -> Option<Arc<SpillConfig>> {
    (n % 2 == 1).then(|| SpillConfig::simulated(0))
}
