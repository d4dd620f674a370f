//! Runs that follow a script, for situations that random faults hardly ever cause.
//!
//! A script only sends requests and causes faults. It does not know which rules are in force. The
//! seed still determines the first leader, the clocks and the short delays.

use crate::level;
use crate::limits::{KEEPALIVE_MS, TRANSFER_COOLDOWN_MS};
use crate::rules::Rule;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::network::NetworkQuality;
use crate::sim::environment::node::{Crash, Node};
use crate::sim::model::EditTarget;
use crate::sim::run_profile::RunProfile;
use crate::sim::workload::applications::ApplicationMix;
use crate::sim::workload::node_local_data::{ViewAction, remove};
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World, WorldPhase};
use crate::sim::{DRAIN_US, WARM_UP_US};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::datastore::layout::DataClass;
use quorate_model::request::operations::{ClusterRequest, ViewScope};

/// The leaf that the clients write.
pub(in crate::sim) const TARGET: EditTarget = EditTarget::Leaf(0);
/// The client for which a script waits.
const FOREGROUND_CLIENT: usize = 0;
/// The client whose request stays open while a script continues.
const BACKGROUND_CLIENT: usize = 1;
/// The length of a delay or pause. It is enough for an election and a change, but too short for a
/// silent connection to be closed.
pub(in crate::sim) const DELAY_US: u64 = 1_200 * MS;
/// The time in which a member gets a lease, or the answer of the leader to a new client's request.
pub(in crate::sim) const EXCHANGE_US: u64 = 2 * KEEPALIVE_MS * MS;

/// A script that leads to a situation in which a certain rule is needed.
#[derive(Debug, Clone, Copy)]
pub(in crate::sim) struct Scenario {
    pub(in crate::sim) rule: Rule,
    /// The number of nodes. If it is two, they are the cards of a pair.
    pub(in crate::sim) nodes: usize,
    /// Runs the script. Its argument is the first leader.
    script: fn(&mut World, usize) -> Result<(), Violation>,
}

/// All scenarios.
pub(in crate::sim) const SCENARIOS: &[Scenario] = &[
    Scenario { rule: Rule::CatchUpFirst, nodes: 3, script: World::read_at_lagging_member },
    Scenario { rule: Rule::ReceiptHoldsReads, nodes: 3, script: World::read_after_receipt },
    Scenario { rule: Rule::TimerBeforeOk, nodes: 3, script: World::confirm_after_timeout },
    Scenario { rule: Rule::ValidatesOnBase, nodes: 3, script: World::overtake_validation },
    Scenario { rule: Rule::LeaseIsProven, nodes: 5, script: World::read_under_stale_leader },
    Scenario { rule: Rule::ProvenConclusions, nodes: 3, script: World::remove_at_stale_leader },
    Scenario { rule: Rule::ToOneTerm, nodes: 3, script: World::delay_request },
    Scenario { rule: Rule::LastLeaderBelieved, nodes: 3, script: World::delay_abort },
    Scenario { rule: Rule::DigestHasNames, nodes: 3, script: World::move_local_data },
    Scenario { rule: Rule::ReadCoversStored, nodes: 3, script: World::read_behind_follower },
    Scenario { rule: Rule::LeaderStatesFirst, nodes: 3, script: World::commit_without_leader },
    Scenario { rule: Rule::CommitAsksForAck, nodes: 3, script: World::lose_acknowledgements },
    Scenario { rule: Rule::OwnStoredProvesNothing, nodes: 3, script: World::flush_when_deposed },
    Scenario { rule: Rule::OneCandidate, nodes: 3, script: World::manage_everywhere },
    Scenario { rule: Rule::EditStaysLocal, nodes: 3, script: World::manage_everywhere },
    Scenario { rule: Rule::LossIsReported, nodes: 3, script: World::outgrow_candidate },
    Scenario { rule: Rule::OldBaseIsEvicted, nodes: 3, script: World::outgrow_candidate },
    Scenario { rule: Rule::ValidatorIsAwaited, nodes: 3, script: World::lose_validators },
    Scenario { rule: Rule::ReleaseEnds, nodes: 3, script: World::lose_validators },
    Scenario { rule: Rule::ArmedByPaired, nodes: 2, script: World::vote_ahead_of_log },
    Scenario { rule: Rule::SplitKeepsLogs, nodes: 2, script: World::split_by_lie },
    Scenario { rule: Rule::HookReturnsFirst, nodes: 2, script: World::move_during_hook },
    Scenario { rule: Rule::LateHookIsRepaired, nodes: 2, script: World::move_during_hung_hook },
    Scenario { rule: Rule::AbsenceIsProved, nodes: 2, script: World::start_without_link },
    Scenario { rule: Rule::LaggardWaits, nodes: 2, script: World::start_laggards },
];

impl World {
    /// Runs a scenario in a cluster without random faults and requests. Afterwards, the cluster
    /// must recover as in any other run.
    pub(in crate::sim) fn run_scenario(&mut self, scenario: Scenario) -> Result<(), Violation> {
        self.network.quality = NetworkQuality::CALM;
        self.participants = 0;
        self.profile = RunProfile {
            retries: false,
            has_managed_links: false,
            app_mix: ApplicationMix::Absent,
            applications_edit: false,
            has_witness: false,
            first_level: level::NEWEST,
            ..self.profile
        };
        if scenario.nodes == 2 {
            self.make_pair();
        }
        // Only a member with a candidate of its own sends its changes for a validation.
        if scenario.rule == Rule::ValidatesOnBase {
            self.rules = self.rules.without(Rule::OneCandidate);
        }

        for n in 0..self.nodes.len() {
            self.start(n)?;
        }
        self.run_until(WARM_UP_US)?;
        self.quiesce()?;
        let Some(leader) = self.nodes.iter().position(Node::is_active_leader) else {
            return Err(Violation::new("V1", "there is no leader"));
        };

        // In this phase, clients have all rights, and make no plans of their own.
        self.phase = WorldPhase::Probe;
        (scenario.script)(self, leader)?;

        self.quiesce()?;
        self.probe_all()?;
        self.converge()?;
        self.oracle.history.check_digests(self.rules)?;
        self.oracle.check_at_end()
    }

    /// Reads at a member whose new lease has overtaken an acknowledged change (M2).
    fn read_at_lagging_member(&mut self, leader: usize) -> Result<(), Violation> {
        let member = self.node_after(leader);
        self.delay_bulk(leader, member, self.time + DELAY_US);

        // The leader lets the lease of the member expire, answers ok, and grants leases again.
        self.run_action(leader, Action::Edit(TARGET))?;
        self.run_until(self.time + EXCHANGE_US)?;
        self.run_action(member, Action::Read)
    }

    /// Reads at a member that has received an acknowledged change, and is still writing it (ACK).
    fn read_after_receipt(&mut self, leader: usize) -> Result<(), Violation> {
        let member = self.node_after(leader);
        let usual_us = std::mem::replace(&mut self.nodes[member].flush_us, DELAY_US);

        self.run_action(leader, Action::Edit(TARGET))?;
        self.nodes[member].flush_us = usual_us;
        self.run_action(member, Action::Read)
    }

    /// Loses the leader at the ok of a confirmed commit, and elects the next one after the timeout (U1).
    fn confirm_after_timeout(&mut self, leader: usize) -> Result<(), Violation> {
        let persist = Some("late".to_owned());
        let commit = Action::CommitConfirmed { timeout_s: 1, persist: persist.clone() };
        let end = self.time + DRAIN_US;
        let expected = self.oracle.counts.acknowledged + 2;
        self.send_client(BACKGROUND_CLIENT, leader, vec![Action::Stage(TARGET), commit]);
        while self.oracle.counts.acknowledged < expected {
            ensure("V2", self.time < end, || "the confirmed commit gets no ok".to_owned())?;
            self.run_until(self.time + MS / 20)?;
        }

        let origin = self.node_after(leader);
        let other = self.node_after(origin);
        self.cut(&[(origin, other), (other, origin)], DELAY_US, false);
        self.kill(
            leader,
            Crash { unsynced: Unsynced::Kept, is_power_loss: true, down_us: 4 * DELAY_US },
        )?;
        self.run_until(self.time + DELAY_US)?;

        let unconfirmed = self.oracle.history.last_state().running.clone();
        self.run_action(origin, Action::Confirm { persist_id: persist })?;
        self.run_until(self.time + 4 * DELAY_US)?;
        ensure("S11", self.oracle.history.last_state().running != unconfirmed, || {
            "a confirmation counts, although it was sent after the timeout".to_owned()
        })
    }

    /// Removes an entry while the validation of a change inside it travels to the leader (L3).
    fn overtake_validation(&mut self, leader: usize) -> Result<(), Violation> {
        let origin = self.node_after(leader);
        let entry = EditTarget::Entry(0);
        self.run_action(leader, Action::Edit(entry))?;
        self.run_action(leader, Action::Edit(EditTarget::Entry(1)))?;
        let refused = self.oracle.counts.refused;

        self.delay_bulk(origin, leader, self.time + DELAY_US);
        let plan = vec![Action::Stage(entry), Action::Validate, Action::Discard];
        self.send_client(BACKGROUND_CLIENT, origin, plan);
        self.run_until(self.time + EXCHANGE_US)?;
        self.run_action(leader, Action::Remove(entry))?;

        self.wait_for_clients()?;
        ensure("V2", self.oracle.counts.refused == refused, || {
            "a valid candidate is refused".to_owned()
        })
    }

    /// Reads at a member that asks a replaced leader for its lease (M2).
    fn read_under_stale_leader(&mut self, leader: usize) -> Result<(), Violation> {
        let member = self.node_after(leader);
        self.edit_without(&[leader, member])?;
        self.run_until(self.time + EXCHANGE_US)?;
        self.run_action(member, Action::Read)
    }

    /// Asks a replaced leader to remove a value that only the others have (F5).
    fn remove_at_stale_leader(&mut self, leader: usize) -> Result<(), Violation> {
        self.edit_without(&[leader])?;
        self.run_action(leader, Action::Remove(TARGET))
    }

    /// Delays a request until the next leader has refused its copy, and the first one leads again
    /// (F2 d).
    fn delay_request(&mut self, leader: usize) -> Result<(), Violation> {
        let origin = self.node_after(leader);
        let successor = self.node_after(origin);
        self.set_read_only(leader)?;

        let arrival = self.time + DELAY_US;
        self.delay_bulk(origin, leader, arrival);
        self.edit_in_background(origin)?;
        self.run_action(leader, Action::Transfer(Some(successor)))?;
        self.wait_for_clients()?;

        // The origin must commit nothing now, or its floor would close the request (A2).
        self.set_writable(successor)?;
        self.run_until(self.time + TRANSFER_COOLDOWN_MS * MS)?;
        self.run_action(successor, Action::Transfer(Some(leader)))?;
        self.run_until(self.time.max(arrival) + EXCHANGE_US)
    }

    /// Delays an `Abort` until the next leader has committed the request (F2 b).
    fn delay_abort(&mut self, leader: usize) -> Result<(), Violation> {
        let origin = self.node_after(leader);
        let successor = self.node_after(origin);
        self.set_read_only(leader)?;

        // The `Abort` must reach the origin before the decision does.
        let arrival = self.time + DELAY_US;
        self.delay_bulk(leader, origin, arrival);
        self.delay_bulk(successor, origin, arrival + EXCHANGE_US);
        self.edit_in_background(origin)?;

        self.set_writable(leader)?;
        self.run_action(leader, Action::Transfer(Some(successor)))
    }

    /// Gives the same node-local data to one member after the other (D7).
    fn move_local_data(&mut self, leader: usize) -> Result<(), Violation> {
        let edit = |xml| Action::View(ViewAction::Edit(ViewScope::default(), xml, None));
        self.run_action(leader, Action::View(ViewAction::Layout(DataClass::Shared)))?;
        for n in self.members() {
            self.run_action(n, edit("<hostname>a</hostname>".to_owned()))?;
            self.run_action(n, edit(remove("hostname", "")))?;
        }
        Ok(())
    }

    /// Cuts off a minority with the leader, and lets the others commit an edit. The minority is
    /// paused meanwhile, so the leader has not stepped down yet when this returns.
    fn edit_without(&mut self, minority: &[usize]) -> Result<(), Violation> {
        let mut majority = self.members();
        majority.retain(|n| !minority.contains(n));

        let pause_end = self.time + DELAY_US;
        self.trace(format_args!("{minority:?} are cut off and paused"));
        for &near in minority {
            self.nodes[near].paused_until = pause_end;
            for &far in &majority {
                self.cut(&[(near, far), (far, near)], 2 * DELAY_US, false);
            }
        }

        self.run_action(majority[0], Action::Edit(TARGET))?;
        self.run_until(self.time.max(pause_end))
    }

    /// Turns read-only mode on, so that leaders refuse edits until the script turns it off.
    fn set_read_only(&mut self, n: usize) -> Result<(), Violation> {
        self.run_action(n, Action::Admin(ClusterRequest::SetReadOnly { is_on: true }))
    }

    fn set_writable(&mut self, n: usize) -> Result<(), Violation> {
        self.run_action(n, Action::Admin(ClusterRequest::SetReadOnly { is_on: false }))
    }

    /// Sends an edit to a node, but does not wait for the reply.
    pub(in crate::sim) fn edit_in_background(&mut self, n: usize) -> Result<(), Violation> {
        self.send_client(BACKGROUND_CLIENT, n, vec![Action::Edit(TARGET)]);
        self.run_until(self.time + EXCHANGE_US)
    }

    /// Sends a request to a node, and waits for its reply only (V2).
    pub(in crate::sim) fn run_action(&mut self, n: usize, action: Action) -> Result<(), Violation> {
        let end = self.time + DRAIN_US;
        self.send_client(FOREGROUND_CLIENT, n, vec![action]);
        while !self.clients[FOREGROUND_CLIENT].is_idle() {
            ensure("V2", self.time < end, || format!("a client waits for a reply of {n}"))?;
            self.run_until(self.time + MS)?;
        }

        // The last reply has scheduled another step of the client. In its next session, that step
        // could close the session during a read.
        self.run_until(self.time + 20 * MS)
    }

    pub(in crate::sim) fn node_after(&self, n: usize) -> usize {
        (n + 1) % self.nodes.len()
    }
}
