//! The inputs of the agent as plain data. The daemon and the simulator both use them, and the
//! module `recording` can store them.

use crate::agent::effects::ModelSwitchRecord;
use crate::agent::event::{ReplyTo, SessionEvent};
use crate::agent::member::model_conversion::Conversion;
use crate::agent::member::overload::Measurement;
use crate::agent::peers::Peers;
use crate::agent::{Agent, Parameters};
use crate::raft::{RaftConfig, ReadyNumber, RecoveredLog, SnapshotDelivery, SnapshotMeta};
use crate::replication::lineage::fork::Fork;
use crate::replication::message::{FreeSpace, PeerMessage};
use crate::replication::state::State;
use crate::rules::Rules;
use quorate_model::api::hook::{CallId, HookAnswer, ParticipantId, ValidatorEvent};
use quorate_model::base::cluster::models::{DryRunResult, ServedModels};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Now;
use quorate_model::state::cluster::split::OtherCluster;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The replicated state at a position of the log.
#[derive(Debug, Clone)]
pub struct SnapshotContent {
    pub meta: SnapshotMeta,
    pub state: State,
}

/// The data with which an agent starts.
pub struct AgentInit {
    pub schema: Arc<Schema>,
    pub parameters: Parameters,
    pub raft: RaftConfig,
    pub log: RecoveredLog,
    /// The state in the snapshot before the log, or an empty state.
    pub state: State,
    /// The free space on the disk of this node.
    pub free_space: FreeSpace,
    /// The stored data, converted from other YANG modules. This node proposes them if it is the
    /// first leader with the new modules.
    pub conversion: Option<Conversion>,
    /// Returns the reasons why stored data do not fit the YANG modules, each with its path.
    pub find_mismatches: fn(&Arc<Schema>, &Tree) -> Vec<String>,
    pub rules: Rules,
}

/// An input of the agent. Two more kinds of input contain large trees, so they are methods of the
/// agent only: `on_evaluation_done` and `on_snapshot_received`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Input {
    Start,
    Session(ReplyTo, SessionEvent),
    Peer(Incarnation, PeerMessage),
    PeerConnected {
        peer: Incarnation,
        /// The version of its program.
        version: String,
    },
    PeerLost(Incarnation),
    PeerRefused {
        peer: Incarnation,
        why: String,
    },
    UnknownPeer(Incarnation),
    SnapshotSent(Incarnation, SnapshotDelivery),
    SnapshotProgress {
        received_bytes: u64,
        total_bytes: u64,
    },
    SnapshotWritten(SnapshotMeta),
    HookAnswer(CallId, HookAnswer),
    Persisted(ReadyNumber),
    Measured(Measurement),
    FreeSpace(FreeSpace),
    /// The files with parts of the configuration that did not fit the models.
    SetAside(Vec<String>),
    Tick,
    /// The process is about to stop.
    PrepareShutdown,
    Application(ParticipantId, ValidatorEvent),
    /// This member has begun a new lineage without this node.
    TakenOver {
        by: Incarnation,
        fork: Option<Fork>,
        other_cluster: Option<OtherCluster>,
    },
    /// A member serves these models, and this node has their texts.
    OtherModels(ServedModels),
    /// The result for `Effects::dry_run`.
    DryRun(DryRunResult),
    /// The node at this address belongs to a second cluster.
    ForeignMember(String, Option<OtherCluster>),
    /// A client has read without an open session.
    SessionlessRead,
}

impl Agent {
    /// Passes an input to the method for it.
    pub fn handle_input(&mut self, now: Now, input: Input) {
        self.ctx.now = now;
        match input {
            Input::Start => self.start(now),
            Input::Session(reply, event) => self.on_session_event(now, reply, event),
            Input::Peer(from, message) => self.on_peer_message(now, from, message),
            Input::PeerConnected { peer, version } => {
                self.ctx.info.versions.insert(peer, version);
                self.on_peer_connected(now, peer);
            }
            Input::PeerLost(peer) => {
                self.ctx.info.versions.remove(&peer);
                self.on_peer_lost(now, peer);
            }
            Input::PeerRefused { peer, why } => {
                Peers::record_refusal(&mut self.ctx.core, peer, why)
            }
            Input::TakenOver { by, fork, other_cluster } => {
                self.on_taken_over(by, fork, other_cluster)
            }
            Input::OtherModels(models) => self
                .serve_other_models(ModelSwitchRecord { models, ..ModelSwitchRecord::default() }),
            Input::DryRun(result) => self.ctx.switchover.on_dry_run_done(now.monotonic, result),
            Input::ForeignMember(address, other_cluster) => {
                self.on_foreign_member(address, other_cluster)
            }
            Input::SessionlessRead => self.ctx.peers.record_sessionless_read(&self.ctx.core),
            Input::UnknownPeer(peer) => self.ctx.peers.on_unknown_member(&mut self.ctx.core, peer),
            Input::SnapshotSent(to, delivery) => self.on_snapshot_sent(now, to, delivery),
            Input::SnapshotProgress { received_bytes, total_bytes } => {
                self.ctx.set_snapshot_progress(received_bytes, total_bytes)
            }
            Input::SnapshotWritten(meta) => self.on_snapshot_written(meta),
            Input::HookAnswer(call, answer) => self.on_hook_answer(now, call, answer),
            Input::Application(connection, event) => {
                self.on_application_event(now, connection, event)
            }
            Input::Persisted(number) => self.persisted(number),
            Input::Measured(measured) => self.member.record_measurement(&mut self.ctx, measured),
            Input::FreeSpace(free_space) => self.set_free_space(free_space),
            Input::SetAside(files) => self.ctx.record_set_aside(files),
            Input::Tick => self.tick(now),
            Input::PrepareShutdown => {
                self.member.prepare_to_stop();
                self.ctx.pair.prepare_to_stop();
            }
        }
        self.route_events();
    }
}

#[cfg(any(test, feature = "testing"))]
impl AgentInit {
    /// Returns the first start of a member in a cluster of these voters, without any data.
    #[allow(clippy::unwrap_used, reason = "only tests call this function")]
    pub fn for_test(schema: &Arc<Schema>, id: u64, voters: &[u64]) -> Self {
        use quorate_model::base::ids::{Boot, ClusterId, Digest, Lineage};
        use quorate_model::datastore::store::{Datastores, Presence, RunningAccess};
        use quorate_model::yang::tree::Seed;
        let datastores = Datastores::new(RunningAccess::ReadWrite, Presence::On, Presence::Off);
        Self {
            schema: Arc::clone(schema),
            parameters: Parameters {
                newest_level: crate::level::NEWEST,
                incarnation: Incarnation(id),
                boot: Boot { counter: 1, nonce: id },
                name: format!("node-{id}"),
                address: format!("192.0.2.{id}:4000"),
                cluster: ClusterId(1),
                lineage: Lineage(1),
                has_peer_listener: false,
                may_lead: true,
                needs_vip_helper: false,
                data_directory: String::new(),
                key: Digest([8; 32]),
                rejoin_secret: [9; 16],
                was_quarantined: false,
                keeps_data: false,
                compared_settings: Default::default(),
                seeds: Default::default(),
                models: Default::default(),
                datastores: datastores.unwrap(),
                memory: Default::default(),
                has_cluster_scope: false,
                forgets_unsaved: false,
                host_keys: Arc::default(),
                preference: 0,
                session_lease_ms: 30_000,
                initial_config: None,
                startup: None,
                awaits_configuration: false,
                provisional: Vec::new(),
                last_logged_line: 0,
                participants: Vec::new(),
                required_applications: Vec::new(),
                validators: Arc::default(),
                inline_steps_max: quorate_model::base::limits::EVALUATION_STEPS_AT_ONCE,
            },
            raft: RaftConfig {
                id: Incarnation(id),
                voters: voters.iter().copied().map(Incarnation).collect(),
                seed: id * 7919,
                election_ticks: 25,
                heartbeat_ticks: 5,
            },
            log: RecoveredLog::default(),
            state: State::new(Tree::empty(Seed(1))),
            free_space: FreeSpace::ENOUGH,
            conversion: None,
            find_mismatches: crate::schema_mismatch::find_mismatches,
            rules: Rules::default(),
        }
    }
}
