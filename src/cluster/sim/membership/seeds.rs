//! Runs with seeds (PROTOCOL G2, G3, G5). In the end, two learners come and go, and a voter loses its disk.

use crate::agent::SeedParameters;
use crate::agent::event::SessionEvent;
use crate::replication::message::{CommonSettings, Invitee};
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::{Crash, Node};
use crate::sim::pair::FENCE_AFTER_MS;
use crate::sim::workload::applications::ApplicationMix;
use crate::sim::workload::plans::Action;
use crate::sim::world::{MS, World};
use crate::storage::simulated_disk::Unsynced;
use quorate_model::request::operations::ClusterRequest;

const LEARNER_TIMEOUT_MS: u64 = 4_000;
/// The time for one step.
const STEP_US: u64 = 5_000 * MS;

impl World {
    pub(in crate::sim) fn has_seeds(&self) -> bool {
        let profile = &self.profile;
        let is_special = profile.has_witness
            || profile.has_views
            || profile.has_managed_links
            || profile.changes_members
            || profile.app_mix != ApplicationMix::Absent;
        self.seed % 17 == 9
            && self.seed > 1000
            && self.founders > 2
            && !is_special
            && !self.has_disaster()
            && self.vip_helpers.is_empty()
    }

    pub(in crate::sim) fn seed_parameters(&self) -> SeedParameters {
        let seeds = SeedParameters {
            count: self.founders.try_into().unwrap(),
            learner_timeout_ms: Some(LEARNER_TIMEOUT_MS),
            cluster_to_found: None,
            fence_after_ms: self.pair.has_setting.then_some(FENCE_AFTER_MS),
            partner_wait_ms: self.partner_wait_ms(),
            absent_partner: None,
        };
        if self.has_seeds() || self.pair.has_setting { seeds } else { SeedParameters::default() }
    }

    /// Returns settings in which all nodes differ.
    pub(in crate::sim) fn distinct_settings(&self, n: usize) -> CommonSettings {
        // The small member needs settings, because it reports its memory together with them.
        let has_settings = self.has_seeds() || self.device.small_member == Some(n);
        has_settings.then(|| ("number".to_owned(), n.to_string())).into_iter().collect()
    }

    pub(in crate::sim) fn run_scaling(&mut self) -> Result<(), Violation> {
        self.heal()?;
        self.run_until(self.time + STEP_US)?;
        let voters = self.members();
        if voters.len() < 3 {
            return Ok(());
        }
        let count = |world: &Self| world.oracle.history.last_electorate().voters.len();
        let learners = [self.invite("learner-a", false)?, self.invite("learner-b", false)?];
        ensure("S32", count(self) == voters.len(), || "a node that is no seed votes".to_owned())?;
        self.check_settings()?;
        let lost = voters[self.rng.index_below(voters.len())];
        for n in learners.into_iter().chain([lost]) {
            self.nodes[n].is_gone = true;
            self.kill(n, Crash { unsynced: Unsynced::Lost, is_power_loss: true, down_us: 0 })?;
        }
        self.run_until(self.time + 3 * STEP_US)?;
        ensure("S32", self.is_member(lost), || "a silent voter was removed".to_owned())?;
        ensure("V12", !learners.iter().any(|n| self.is_member(*n)), || {
            "a silent learner stays".to_owned()
        })?;
        self.invite(&self.nodes[lost].name.clone(), true)?;
        ensure("V12", !self.is_member(lost) && count(self) == voters.len(), || {
            "the seed is not replaced".to_owned()
        })?;
        self.probe_all()?;
        self.converge()
    }

    /// Lets a seed return after a long absence at a site without votes, and a voter that is no seed
    /// lose its disk (G7).
    pub(in crate::sim) fn rejoin_after_flip(&mut self) -> Result<(), Violation> {
        let voters = self.members();
        if voters.len() < 3 {
            return Ok(());
        }
        let count = |world: &Self| world.oracle.history.last_electorate().voters.len();
        let flip = ClusterRequest::RememberSite { site: "west".to_owned(), left_addresses: None };
        self.run_plan(voters[0], vec![Action::Admin(flip)])?;

        let seed = self.invite("east", true)?;
        ensure("S32", count(self) == voters.len(), || "a seed of another site votes".to_owned())?;

        let lost = voters[self.rng.index_below(voters.len())];
        for n in [seed, lost] {
            self.nodes[n].is_gone = true;
            self.kill(n, Crash { unsynced: Unsynced::Lost, is_power_loss: true, down_us: 0 })?;
        }
        self.run_until(self.time + 3 * STEP_US)?;
        self.invite(&self.nodes[lost].name.clone(), false)?;
        ensure("V12", !self.is_member(lost) && count(self) == voters.len(), || {
            "the voter of the site is not replaced".to_owned()
        })?;

        self.probe_all()?;
        self.converge()
    }

    /// Lets a node ask for a token, and join with it. Returns the node.
    fn invite(&mut self, name: &str, is_seed: bool) -> Result<usize, Violation> {
        let leader = self
            .nodes
            .iter()
            .position(Node::is_active_leader)
            .ok_or_else(|| Violation::new("V1", "there is no leader"))?;
        let (n, secret) = (self.nodes.len(), u128::from(self.rng.next()).to_le_bytes());
        let invitee = Invitee { name: name.to_owned(), address: format!("node-{n}:1"), is_seed };
        self.forward_for_node(leader, name.to_owned(), SessionEvent::Invite(secret, invitee, None));
        self.run_until(self.time + STEP_US)?;
        self.join_with(leader, name.to_owned(), secret);
        self.run_until(self.time + 2 * STEP_US)?;
        ensure("V12", self.nodes.len() > n && self.is_member(n), || {
            format!("{name} was not admitted")
        })
        .map(|()| n)
    }

    fn check_settings(&self) -> Result<(), Violation> {
        self.nodes.iter().filter_map(|node| node.process.as_ref()?.published.as_ref()).try_for_each(
            |shown| {
                let equal = shown
                    .view
                    .cluster
                    .members
                    .iter()
                    .filter(|it| it.connected && it.other_settings.is_none());
                ensure("V13", equal.count() == 1, || {
                    format!("{} does not know that a member differs", shown.node)
                })
            },
        )
    }
}
