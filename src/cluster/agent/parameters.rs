//! The values that an agent gets at its start.

use crate::agent::effects::ModelSwitchRecord;
use crate::agent::member::participants::LocalParticipant;
use crate::agent::pair::KeptArming;
use crate::agent::sharing::KeptCopy;
use crate::level::FeatureLevel;
use crate::raft::ConfState;
use crate::replication::message::CommonSettings;
use crate::replication::state::{ClusterIdentity, State};
use quorate_model::api::hook::RequiredApplication;
use quorate_model::base::cluster::host_keys::HostKeys;
use quorate_model::base::cluster::models::ModelOffer;
use quorate_model::base::ids::{Boot, ClusterId, Digest, Incarnation, Lineage};
use quorate_model::base::memory::MemoryShares;
use quorate_model::datastore::edit::Edit;
use quorate_model::datastore::store::Datastores;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::sync::Arc;

/// The identity and the settings of this node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Parameters {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    pub incarnation: Incarnation,
    pub boot: Boot,
    pub name: String,
    /// The newest feature level that this program supports.
    pub newest_level: FeatureLevel,
    /// True if the configuration contains a listener for members. A cluster needs one.
    pub has_peer_listener: bool,
    /// False for a witness, which leads only if no other voter can (PROTOCOL W5).
    pub may_lead: bool,
    /// True if this member should lead only while `quorate attend` reports no problem (PROTOCOL VA5).
    pub needs_vip_helper: bool,
    /// The absolute path of the data directory, for backups.
    pub data_directory: String,
    /// `host:port` at which the other members reach this one. Empty if they know it already.
    pub address: String,
    /// The digest of this node's public key.
    pub key: Digest,
    /// The secret of the token with which this node joins again if it is quarantined.
    pub rejoin_secret: [u8; 16],
    /// True if an earlier boot was quarantined and the node has not joined again yet.
    pub was_quarantined: bool,
    /// True if this boot or an earlier one was quarantined with changes that the others may lack.
    pub keeps_data: bool,
    pub datastores: Datastores,
    pub memory: MemoryShares,
    /// True for `candidate-scope = "cluster"`, which counts only below the feature level `ONE_CANDIDATE`.
    pub has_cluster_scope: bool,
    /// True if a start ends all changes that were not saved, as with `startup = true`.
    pub forgets_unsaved: bool,
    /// The SSH host keys in the files of this node.
    pub host_keys: Arc<HostKeys>,
    /// Of the voters that are equally well connected, the one with the highest number leads (PROTOCOL L15).
    pub preference: u8,
    /// Milliseconds without a keepalive from a member after which the leader releases the locks of
    /// that member's sessions.
    pub session_lease_ms: u64,
    /// The initial configuration for an empty running datastore.
    pub initial_config: Option<Edit>,
    /// The content that running gets at this start, if there is a startup datastore of its own.
    pub startup: Option<Edit>,
    /// True if NETCONF stays closed until running has its first configuration.
    pub awaits_configuration: bool,
    /// The provisional change of an earlier boot, as `Effects::provisional` contained it.
    pub provisional: Vec<u8>,
    /// The last line of the commit history that earlier boots have stored in the event log.
    pub last_logged_line: u64,
    /// The participants on this node, by number.
    pub participants: Vec<LocalParticipant>,
    /// The applications without which some data must not change.
    pub required_applications: Vec<RequiredApplication>,
    pub validators: Arc<super::OwnValidators>,
    /// The number of computation steps that an evaluation may take on the agent's thread. A longer
    /// evaluation runs on a thread of its own.
    pub inline_steps_max: u64,
    /// The settings that are compared with those of the other members.
    pub compared_settings: CommonSettings,
    pub seeds: SeedParameters,
    pub models: ModelParameters,
}

/// The models of this node besides the served ones. The default is for a node that has never had others.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ModelParameters {
    pub offer: Option<ModelOffer>,
    /// The last `Effects::models` of an earlier boot.
    pub switch_record: Option<ModelSwitchRecord>,
    /// Models that this node should serve, but cannot compile.
    pub unusable_models: Option<Digest>,
    /// True if only a command may begin a switch.
    pub is_manual: bool,
    /// True if this node cannot convert the data as the switch has promised. If it leads first, it reverts.
    pub cannot_convert: bool,
    pub carried_over: KeptAcrossSwitch,
}

/// The data in the memory of an agent that the agent with the next models needs.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct KeptAcrossSwitch {
    pub copies: Vec<KeptCopy>,
    /// True if the candidate of this node had changes.
    pub(crate) had_edits: bool,
    pub(crate) arming: Option<KeptArming>,
}

/// The values that follow from the setting `seeds`. The default is for a node without it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SeedParameters {
    pub count: u64,
    /// The time without contact after which a leader removes a learner.
    pub learner_timeout_ms: Option<u64>,
    /// The cluster that this node founds, unless its log has one.
    pub cluster_to_found: Option<ClusterIdentity>,
    /// The time without contact after which the active card fences its partner. `None` without `pair`.
    pub fence_after_ms: Option<u64>,
    /// The time for which this card waits for its partner before it leads alone (PROTOCOL P10).
    pub partner_wait_ms: Option<u64>,
    /// The partner that was absent when this card took over by itself. Kept until the alarm about it ends.
    pub absent_partner: Option<SmolStr>,
}

impl SeedParameters {
    pub(super) fn is_pair(&self) -> bool {
        self.fence_after_ms.is_some()
    }

    /// Returns whether the founder is still the only voter, whose lost disk would lose commits (PROTOCOL G1).
    pub(super) fn awaits_other_seeds(&self, state: &State, conf: &ConfState) -> bool {
        let is_joining = conf.learners.iter().any(|learner| !state.role_of(*learner).stays_learner);
        self.count > 1
            && !self.is_pair()
            && conf.voters.len() == 1
            && (state.next_incarnation <= self.count || is_joining)
    }
}
