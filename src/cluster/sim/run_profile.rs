//! The kind of load and faults that a seed chooses for a run.

use super::faults::Faults;
use super::membership::roles::has_witness;
use super::model::TARGETS;
use super::workload::applications::ApplicationMix;
use super::workload::node_local_data::has_views;
use super::workload::participants::have_pipelines;
use crate::level::{self, FeatureLevel};
use crate::raft::SplitMix64;
use quorate_model::base::limits::EVALUATION_STEPS_AT_ONCE;

/// The kind of load and faults in a run, drawn once from the seed.
#[derive(Debug, Clone, Copy)]
pub(super) struct RunProfile {
    /// True if clients only edit and read, so that there are more edits and reads.
    pub(super) is_simple: bool,
    /// True if nodes join and members are removed.
    pub(super) changes_members: bool,
    /// True if nodes join in pairs.
    pub(super) joins_in_pairs: bool,
    /// True if removed members send false messages.
    pub(super) has_liars: bool,
    /// The factor by which clients are slower than usual.
    pub(super) slowdown: u64,
    /// The number of edit targets. With fewer targets, more requests conflict.
    pub(super) target_count: usize,
    /// The percentage of plans that are requests of an operator: changes of leader, policy and
    /// membership.
    pub(super) admin_rate: u64,
    /// The percentage of plans that remove a value, which may be absent.
    pub(super) removal_rate: u64,
    /// The percentage of calls that participants reject. If it is 0, none is late either, and
    /// applications reject nothing.
    pub(super) refusal_rate: u64,
    /// The number of steps that an evaluation may take on the agent's thread. If it is low, more
    /// evaluations run outside this thread.
    pub(super) inline_steps_max: u64,
    /// True if several sessions send the same confirmation with a persist-id at the same time.
    pub(super) duplicates_confirms: bool,
    /// True if edits have idempotency keys, and clients retry them later, whatever the outcome was.
    pub(super) retries: bool,
    /// True if the links between the nodes depend on their participants (see `checks/isolated_nodes.rs`).
    pub(super) has_managed_links: bool,
    /// The newest feature level that the founders support at their first start.
    pub(super) first_level: FeatureLevel,
    pub(super) app_mix: ApplicationMix,
    /// True if the applications also edit running (see `workload/own_edits.rs`).
    pub(super) applications_edit: bool,
    /// True if there are node-local data (see `workload/node_local_data.rs`).
    pub(super) has_views: bool,
    /// True if there are a witness, learners and maintenance (see `membership/roles.rs`).
    pub(super) has_witness: bool,
}

/// In some runs, makes the links between the nodes depend on their participants, and excludes the
/// faults that would disturb this.
pub(super) fn with_managed_links(
    seed: u64,
    may_manage_links: bool,
    profile: RunProfile,
    faults: Faults,
) -> (RunProfile, Faults) {
    if !may_manage_links || SplitMix64::new(seed ^ 0xA10E).below(6) != 0 {
        return (profile, faults);
    }
    let faults = Faults {
        partitions: true,
        pauses: false,
        slow_disks: false,
        sync_errors: false,
        full_disks: false,
        ..faults
    };
    (RunProfile { has_managed_links: true, is_simple: false, ..profile }, faults)
}

/// Returns the profile and the number of linked participants. Most runs with applications have none,
/// because they validate every change, one at a time.
pub(super) fn with_applications(
    seed: u64,
    profile: RunProfile,
    participants: u32,
) -> (RunProfile, u32) {
    let least = u32::from(profile.has_managed_links || have_pipelines(seed));
    if profile.app_mix == ApplicationMix::Absent {
        return (profile, participants.max(least));
    }
    let participants = if seed.is_multiple_of(3) { participants } else { 0 };
    (RunProfile { target_count: TARGETS, ..profile }, participants.max(least))
}

/// Returns the number of steps that an evaluation may take on the agent's thread. In some runs,
/// this is zero, or only enough for rebasing or for small changes.
pub(super) fn inline_steps_max(seed: u64) -> u64 {
    match (seed % 16, seed / 16 % 3) {
        (3 | 4 | 10 | 15, 0) => 0,
        (3 | 4 | 10 | 15, 1) => 24,
        (3 | 4 | 10 | 15, _) => 48,
        _ => EVALUATION_STEPS_AT_ONCE,
    }
}

/// Returns the newest feature level that the founders support at first. Some are upgraded during the run.
pub(super) fn first_level(seed: u64) -> FeatureLevel {
    let is_upgraded = seed % 5 == 2 && !has_views(seed) && !has_witness(seed);
    if is_upgraded { level::OLDEST } else { level::NEWEST }
}

/// Returns the feature level of the data at the beginning. One run in twenty has old data.
pub(super) fn stored_level(seed: u64) -> FeatureLevel {
    match (seed % 20, seed / 20 % 5) {
        (16, 0) => level::FIRST_STORED,
        (16, 1) => FeatureLevel(12),
        (16, 2) => FeatureLevel(16),
        (16, 3) => FeatureLevel(19),
        (16, _) => FeatureLevel(20),
        _ => first_level(seed),
    }
}
