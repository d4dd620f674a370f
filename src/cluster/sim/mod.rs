//! The simulator. It runs a whole cluster in virtual time: nodes, network, disks, clocks and
//! clients. Everything random depends on one seed.
//!
//! In the first phase, faults happen. In the second phase there are none, and the cluster must
//! recover. After every step, the simulator checks the properties of `PROTOCOL.md`, as far as
//! they are visible to clients or in the states of the agents. See
//! `src/docs/design/simulator.md`.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "the simulator stops at the first error, and is never shipped"
)]

mod checks;
mod environment;
mod faults;
mod final_phase;
mod membership;
mod model;
mod pair;
mod run_profile;
mod scripted;
mod trace;
mod workload;
mod world;

#[cfg(test)]
mod tests;

pub use checks::oracle::{Counts, Violation};
pub use model::Model;
pub use trace::Sink;

use crate::rules::{Rule, Rules};
use checks::oracle::ensure;
use environment::node::Node;
use scripted::scenarios::{SCENARIOS, Scenario};
use std::panic::{AssertUnwindSafe, catch_unwind};
use world::{MS, World, WorldEvent, WorldPhase};

/// The duration of the start of a run, before the first fault.
const WARM_UP_US: u64 = 1_500 * MS;
/// The length of the fault phase if a node is unreachable until the others declare it lost.
const OUTAGE_PHASE_US: u64 = 38_000 * MS;
/// How long clients continue after the last fault, which is ten election timeouts. Afterwards,
/// there must be a leader (V1).
const RECOVERY_US: u64 = 5_000 * MS;
/// How long open requests may take to get an outcome once there are no faults (V2, V7).
const DRAIN_US: u64 = 20_000 * MS;
/// How long to wait for a write and a read to succeed on a node (V4). This is longer than
/// `PREPARE_TIMEOUT_MS`, because a change can wait that long for a lost answer of a member.
const PROBE_WAIT_US: u64 = 15_000 * MS;

/// The options of a run.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// The number of nodes.
    pub nodes: usize,
    /// True if the run has no clients, and moves a virtual IP address again and again.
    pub is_attended: bool,
    is_pair: bool,
    scenario: Option<Scenario>,
    rules: Rules,
}

impl Options {
    /// Returns the options for this number of nodes, with all rules enabled.
    pub fn new(nodes: usize) -> Self {
        Self { nodes, is_attended: false, is_pair: false, scenario: None, rules: Rules::default() }
    }

    /// Returns the options for a pair of control cards, with all rules enabled.
    pub fn pair() -> Self {
        Self { is_pair: true, ..Self::new(2) }
    }

    /// Returns the options for the scenario that needs the rule with this name, with all rules
    /// enabled. Returns `None` if there is no such scenario.
    pub fn scenario(name: &str) -> Option<Self> {
        let rule = rule_named(name)?;
        let scenario = *SCENARIOS.iter().find(|scenario| scenario.rule == rule)?;
        Some(Self { scenario: Some(scenario), ..Self::new(scenario.nodes) })
    }

    /// Disables the rule with this name, or several rules as `ONE+OTHER`. Returns `None` if there
    /// is no such rule.
    pub fn planted(self, names: &str) -> Option<Self> {
        let mut without = names.split('+').map(rule_named);
        let rules = without.try_fold(self.rules, |rules, rule| Some(rules.without(rule?)))?;
        Some(Self { rules, ..self })
    }
}

fn rule_named(name: &str) -> Option<Rule> {
    Rule::ALL.iter().find(|(_, known)| *known == name).map(|(rule, _)| *rule)
}

/// Returns the names of the rules that can be disabled.
pub fn planted_names() -> impl Iterator<Item = &'static str> {
    Rule::ALL.iter().map(|(_, name)| *name)
}

/// Returns the names of the rules that have a scenario.
pub fn scenario_names() -> impl Iterator<Item = &'static str> {
    planted_names().filter(|name| Options::scenario(name).is_some())
}

/// The result of a run.
#[derive(Debug, Clone)]
pub struct Report {
    /// The digest of the trace. It is the same for the same seed and options.
    pub trace: String,
    /// The end of the run, in milliseconds of virtual time.
    pub time_ms: u64,
    /// Counts what has happened.
    pub counts: Counts,
    /// The violation that ended the run, if there was one.
    pub violation: Option<Violation>,
}

/// Runs the simulation with this seed. A panic of a node is also a violation.
pub fn simulate(seed: u64, options: Options, model: &Model, sink: Option<Sink>) -> Report {
    // Map the seed to one that begins with the newest feature level. A few runs keep the oldest.
    let needs_newest = options.scenario.is_some() || options.is_pair;
    let seed = if needs_newest || options.is_attended && seed % 50 != 49 {
        seed.wrapping_mul(17).wrapping_add(9)
    } else {
        seed
    };
    let mut world = World::new(seed, options.nodes, model, options.rules, sink);
    let outcome = catch_unwind(AssertUnwindSafe(|| match options.scenario {
        Some(scenario) => world.run_scenario(scenario),
        None if options.is_pair => world.run_pair(),
        None if options.is_attended => world.run_virtual_ip(),
        None => world.run_random(),
    }));
    let violation = match outcome {
        Ok(Ok(())) => None,
        Ok(Err(violation)) => Some(violation),
        Err(payload) => {
            let text = payload.downcast_ref::<String>().cloned();
            let text = text.or_else(|| payload.downcast_ref::<&str>().map(|&text| text.to_owned()));
            Some(Violation::new("panic", text.unwrap_or_default()))
        }
    };
    if let Some(violation) = &violation {
        world.trace(format_args!("{}: {}", violation.property, violation.what));
    }
    Report {
        trace: world.digest().to_string(),
        time_ms: world.time / MS,
        counts: world.oracle.counts,
        violation,
    }
}

impl World {
    /// Runs all phases.
    fn run_random(&mut self) -> Result<(), Violation> {
        for n in 0..self.nodes.len() {
            let wait = self.rng.below(100 * MS);
            self.after(wait, WorldEvent::Start(n));
        }
        for c in 0..self.clients.len() {
            let wait = self.rng.below(WARM_UP_US);
            self.act_soon(c, wait);
        }
        self.after(WARM_UP_US, WorldEvent::Fault);
        if self.profile.changes_members {
            self.after(WARM_UP_US, WorldEvent::Join);
        }
        let mut faults_us = 4_000 * MS + self.rng.below(6_000 * MS);
        if self.faults.outage {
            self.after(WARM_UP_US + 500 * MS, WorldEvent::Outage);
            faults_us = OUTAGE_PHASE_US;
        }
        self.run_with_status_check(WARM_UP_US + faults_us)?;
        self.phase = WorldPhase::Healed;
        if self.profile.has_managed_links {
            self.power_cut()?;
        }
        self.heal()?;
        self.run_until(self.time + RECOVERY_US + self.reconnect_us())?;
        if !self.nodes.iter().any(Node::is_active_leader) {
            self.trace_nodes();
            return Err(Violation::new("V1", "there is no leader"));
        }
        self.quiesce()?;
        if self.profile.has_views {
            self.repair_views()?;
        }
        if self.profile.applications_edit {
            self.overtake_participant_validation()?;
            self.probe_own_edits()?;
        }
        if self.profile.has_witness {
            self.destroy_leader()?;
        } else if self.has_separation() {
            self.separate_by_change()?;
        } else if !self.has_disaster() {
            self.break_link_of_leader()?;
        }
        self.probe_all()?;
        self.converge()?;
        if self.has_late_applications() {
            self.restart_without_application()?;
        }
        self.wait_for_applications()?;
        self.oracle.check_at_end()?;
        self.run_final_phase()
    }

    /// Runs the scripts that the seed has chosen, after the cluster has recovered.
    fn run_final_phase(&mut self) -> Result<(), Violation> {
        if self.has_seeds() {
            membership::founding::check(&mut self.rng, self.founders, self.rules)?;
            self.run_scaling()?;
            self.rejoin_after_flip()?;
            self.hang_leader()?;
        }
        if self.is_one_device() {
            self.work_as_one_device()?;
            self.run_partial_locks()?;
            self.edit_across_rollback()?;
        }
        if self.has_upgrade() {
            self.run_upgrade()?;
        }
        // This comes last, because a member stays dead.
        if self.has_seeds() {
            self.run_sharing()?;
        } else if self.is_one_device() {
            self.end_web_logins()?;
            self.check_handovers_end()?;
        }
        if self.has_disaster() { self.run_disaster() } else { Ok(()) }
    }

    /// Waits until all requests have an outcome (V2), and neither a joint configuration (V5) nor a
    /// confirmed commit (V7) is left.
    fn quiesce(&mut self) -> Result<(), Violation> {
        self.phase = WorldPhase::Draining;
        let end = self.time + DRAIN_US;
        while let Some(what) = self.unfinished_work() {
            if self.time >= end {
                self.trace_nodes();
                let is_joint = !self.oracle.history.last_electorate().before.is_empty();
                return Err(Violation::new(if is_joint { "V5" } else { "V2" }, what));
            }
            self.remove_members_without_node();
            self.end_maintenance();
            self.run_until(self.time + 50 * MS)?;
        }
        Ok(())
    }

    /// Waits until all clients have carried out their plans (V2). Their changes may be validated one
    /// after the other.
    fn wait_for_clients(&mut self) -> Result<(), Violation> {
        let end = self.time + DRAIN_US * u64::try_from(self.nodes.len()).unwrap();
        while let Some(c) = self.clients.iter().position(|client| !client.is_idle()) {
            ensure("V2", self.time < end, || format!("client {c} waits for a reply"))?;
            self.run_until(self.time + 20 * MS)?;
        }
        Ok(())
    }

    /// Lets a client carry out a plan at a node, and waits until all clients are done.
    fn run_plan(&mut self, n: usize, plan: Vec<workload::plans::Action>) -> Result<(), Violation> {
        self.wait_for_clients()?;
        self.send_client(0, n, plan);
        self.wait_for_clients()
    }

    fn trace_nodes(&mut self) {
        for n in self.members() {
            if let Some(process) = &self.nodes[n].process {
                let description = process.agent.describe_state();
                self.trace(format_args!("{n}: {description}"));
            }
        }
    }

    fn unfinished_work(&self) -> Option<String> {
        let client = self.clients.iter().position(|client| !client.is_idle());
        if let Some(c) = client {
            return Some(format!("client {c} waits for a reply: {:?}", self.clients[c].waits()));
        }
        if self.oracle.history.has_pending_commit() {
            return Some("a confirmed commit is still pending".to_owned());
        }
        if self.oracle.history.last_state().is_read_only {
            return Some("the cluster is still read-only".to_owned());
        }
        let electorate = self.oracle.history.last_electorate();
        let (seats, votes) =
            (self.oracle.history.last_state().members.len(), electorate.voters.len());
        if seats != votes {
            return Some(format!("there are {seats} members, but {votes} voters"));
        }
        if !electorate.before.is_empty() {
            return Some(format!("the joint configuration {electorate:?} has not ended"));
        }
        self.nodes.iter().enumerate().filter(|(_, node)| !node.is_gone).find_map(|(n, node)| {
            if !self.is_member(n) {
                return Some(format!("{n} does not know that it was removed"));
            }
            let Some(process) = &node.process else { return Some(format!("{n} is down")) };
            let pending = process.agent.inspect().pending_count;
            (pending > 0 || !process.ready)
                .then(|| format!("{n} has {pending} open requests, ready: {}", process.ready))
        })
    }

    /// Checks that a new write and a new read succeed on each node (V1, V4).
    fn probe_all(&mut self) -> Result<(), Violation> {
        (self.phase, self.profile.refusal_rate) = (WorldPhase::Probe, 0);
        for n in self.members() {
            let (before, end) = (self.oracle.counts, self.time + PROBE_WAIT_US);
            let revision = self.oracle.acknowledged;
            let done =
                |checks::oracle::Oracle { counts, acknowledged, .. }: &checks::oracle::Oracle| {
                    // Two requests get ok: the edit, and closing the session.
                    counts.acknowledged >= before.acknowledged + 2
                        && *acknowledged > revision
                        && counts.reads > before.reads
                };
            while !done(&self.oracle) {
                ensure("V4", self.time < end, || {
                    format!("no write and read have succeeded at {n}")
                })?;
                if self.clients[0].is_idle() {
                    self.probe(0, n);
                }
                self.run_until(self.time + 20 * MS)?;
            }
        }
        Ok(())
    }

    fn members(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|n| !self.nodes[*n].is_gone).collect()
    }

    /// Waits until all nodes have applied the whole log (V3). The content was already compared
    /// entry by entry.
    fn converge(&mut self) -> Result<(), Violation> {
        let end = self.time + PROBE_WAIT_US;
        loop {
            let last = self.oracle.history.len();
            let applied = |n: usize| {
                let process = self.nodes[n].process.as_ref();
                process.map_or(0, |process| process.agent.inspect().applied.index.0)
            };
            let behind = self.members().into_iter().find(|n| applied(*n) != last);
            let Some(n) = behind else { return Ok(()) };
            ensure("V3", self.time < end, || format!("{n} has applied {} of {last}", applied(n)))?;
            self.run_until(self.time + 50 * MS)?;
        }
    }
}
