//! Startup: from the settings to a running engine. It opens the data directory and the log, joins a
//! cluster if it must, and starts the agent. Any error is reported in one line, and nothing is
//! started.

use super::initial_config::read_initial;
use super::member::{self, MembershipSetup, name_of, read_identity};
use super::replay::recovered_state;
use super::stores;
use crate::app_host::delivery::linked::{ParticipantThreads, Registered};
use crate::app_host::delivery::registry::Registry;
use crate::daemon::configuration::model_switch::ModelSwitch;
use crate::daemon::configuration::{Settings, StartupChoice, value};
use crate::daemon::disk_budget::DiskBudget;
use crate::daemon::engine;
use crate::daemon::engine::{EngineParts, RunningEngine, Usage};
use crate::daemon::migration::conversion::prepared::{StartData, StartOptions};
use crate::daemon::migration::dry_run::DryRunner;
use crate::daemon::migration::handover::HandoverContent;
use crate::daemon::migration::{conversion, directory, stored_models};
use crate::daemon::models::previous::PreviousModels;
use crate::daemon::models::served::NodeModels;
use crate::daemon::recorder::RecordedAgent;
use crate::daemon::recovery::takeover;
use crate::daemon::snapshots;
use crate::peer;
use crate::peer::security::authority::{Credentials, KeyOrCertificate, MemberKey};
use crate::peer::{LocalMember, PeerServer, PeerSettings};
use crate::runtime::clock;
use crate::runtime::files::lone_start;
use crate::runtime::member_clocks::MemberClocks;
use crate::runtime::memory;
use crate::runtime::memory::allocator;
use crate::runtime::random;
use crate::runtime::tasks::boxed;
use crate::service::auth::hashing::new_hash_text;
use crate::service::events::{EventStream, EventWriter};
use crate::service::write::rejoin::RejoinParts;
use anyhow::Context;
use quorate_cluster::agent::effects::MemberList;
use quorate_cluster::agent::input::AgentInit;
use quorate_cluster::agent::member::participants::LocalParticipant;
use quorate_cluster::agent::{ModelParameters, Parameters};
use quorate_cluster::level;
use quorate_cluster::limits::PARTICIPANTS_MAX;
use quorate_cluster::raft::{EntryKind, RaftConfig, RecoveredLog};
use quorate_cluster::replication::message::FreeSpace;
use quorate_cluster::replication::state::State;
use quorate_cluster::rules::Rules;
use quorate_cluster::schema_mismatch::find_mismatches;
use quorate_cluster::storage::EventLog;
use quorate_cluster::storage::{Disk, LogOptions, MemberIdentity, Recovered, Reserve, recover};
use quorate_model::api::hook::ParticipantId;
use quorate_model::base::advice::{EVENTS_UNREADABLE, LISTEN_LINE, MEMBER_FILE_MISSING};
use quorate_model::base::cluster::host_keys::HostKeys;
use quorate_model::base::cluster::timing::Timing;
use quorate_model::base::ids::{Incarnation, LogIndex};
use quorate_model::base::limits::EVALUATION_STEPS_AT_ONCE;
use quorate_model::datastore::store::{Datastores, Presence, RunningAccess};
use quorate_model::state::view::View;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use std::path::Path;
use std::sync::Arc;
use tokio::net::TcpSocket;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

/// The first member of every cluster. It starts as the only voter, and its log begins without a
/// snapshot. The log of any other member begins with a snapshot.
pub(in crate::daemon) const FOUNDER: Incarnation = Incarnation(1);

/// The parts of a node whose agent has been started.
pub(crate) struct Started {
    pub(crate) running: RunningEngine,
    /// The listener for other members. The caller must serve it.
    pub(crate) peers: PeerServer,
    /// True for a new member that has not received the replicated state yet.
    pub(crate) joining: bool,
    pub(crate) name: String,
    pub(crate) applications: Registry,
    pub(crate) events: EventStream,
    pub(crate) clocks: Arc<MemberClocks>,
    pub(crate) rejoin: Option<RejoinParts>,
}

/// Opens the data directory, joins a cluster if the settings say so, and starts the agent's thread.
#[expect(
    clippy::too_many_lines,
    reason = "a sequence of steps, each of them one line or one list of fields"
)]
pub(crate) fn start(
    settings: &Settings,
    models: &NodeModels,
    participants: &[Registered],
    host_keys: HostKeys,
    runtime: &Runtime,
) -> anyhow::Result<Started> {
    check_first_configuration(settings)?;
    let schema = &models.served;
    let initial = match read_initial(settings, schema) {
        // The file is written for the offered models, and a node with an offer has data, or a cluster with data.
        Err(_) if models.offered.is_some() => Ok(None),
        read => read,
    };
    register(models.own(), participants)?;
    let participants: Vec<_> =
        participants.iter().filter_map(|it| for_served(it, schema)).collect();
    let secret = settings.cluster.seeds.as_ref().map(|it| it.secret()).transpose()?;
    let registrations = register(schema, &participants)?;
    let required = settings.applications.required_in(schema)?;
    let disk = settings.storage_keys.open_directory()?;
    let total_bytes = disk.total_bytes();
    let disk: Arc<dyn Disk> = Arc::new(disk);
    let previous = PreviousModels::for_start(settings, models.own(), models.compiler);
    stored_models::save_and_load(&disk, schema, models.earlier.clone(), &previous)?;
    directory::migrate(&disk, schema, settings.cluster.join.as_ref())?;
    let has_taken_over = takeover::complete(&disk, schema)?;
    let settings = &super::host_name::settle(settings, schema, &*disk)?;
    let socket = bind(settings, &*disk)?;
    let address = address(settings, socket.as_ref());
    let listen = socket.as_ref().and_then(|socket| socket.local_addr().ok());
    let setup = MembershipSetup {
        settings,
        disk: &disk,
        schema,
        own_models: models.own().schema_id,
        runtime,
        address: address.clone(),
        listen,
    };
    let member::OwnMembership {
        identity,
        credentials,
        members,
        rejoin_secret,
        was_quarantined,
        keeps_data,
        init,
    } = setup.determine()?;
    let address = super::seeds::address(settings, address);
    takeover::ensure_current(&*disk, &identity)?;
    let Recovered { log, raft, .. } = recovered(settings, &disk)?;
    let has_key = credentials.is_some() || is_alone(&identity, &raft);
    anyhow::ensure!(has_key, without_credentials(&settings.data_dir, &identity));
    let space = DiskBudget::new(&settings.storage, total_bytes, snapshot_bytes(&disk, &raft)?);
    let model_change =
        conversion::ModelChange { settings, disk: &disk, schema, lineage: identity.lineage };
    let HandoverContent { prepared, mut ended } = std::mem::take(&mut *models.handover.content());
    let state = match ended.as_mut().and_then(|ended| ended.take_state(raft.base().index, schema)) {
        Some(state) => state,
        None => recovered_state(&disk, &raft, schema, &identity)?,
    };
    // Another thread applies the log, and could not use the memory that this one has freed.
    allocator::release_unused();

    let start_options = StartOptions {
        switch: models.switch(&*disk),
        has_own_models: models.offered.is_none(),
        is_alone: is_alone(&identity, &raft),
        prepared,
    };
    let kept_state = (!model_change.needs_memory_of(&state, &raft)).then(|| state.clone());
    let StartData { conversion, initial, cannot_convert } =
        model_change.prepare(&raft, state, initial, start_options)?;
    let state = match kept_state {
        Some(state) => state,
        None => {
            allocator::release_unused();
            recovered_state(&disk, &raft, schema, &identity)?
        }
    };
    let seed = state.running.shared.seed;
    let initial = stores::sealed(settings, schema, seed, initial)?;
    let member_count = members.members.len().max(state.members.len());
    if member_count > 1 {
        crate::service::passwords::leaf_path::load(&settings.data_dir, schema);
    }
    let startup = match cannot_convert {
        true => None,
        false => {
            let stored = stores::StoredRunning::new(&state, &raft);
            stores::to_load(settings, schema, member_count, initial.as_ref(), &stored)?
        }
    };
    let startup = stores::sealed(settings, schema, seed, startup)?;
    let joining = raft.last().index == LogIndex(0) && identity.incarnation != FOUNDER;
    if !conversion::has_data(&raft, &state)
        && initial.is_none()
        && !joining
        && !settings.applications.first_configuration
    {
        crate::daemon::models::loading::warn_of_requirements(schema, &state.running.shared);
    }
    // Clients wait during a switch, so the reserve grows later, as it does after any snapshot.
    let keeps_reserve = ended.is_some() && Reserve::allocated_bytes(&*disk)? > 0;
    // Only after the conversion, which may need the space of the old reserve.
    let room = if keeps_reserve { FreeSpace::ENOUGH } else { hold_reserve(&*disk, space)? };
    let (base, last_index) = (raft.base(), raft.last().index);
    let logged = raft.entries.iter().map(|entry| entry.data.len()).sum();
    let usage = Usage::measure(&*disk, base.index, logged)?;
    let has_members = !state.members.is_empty();
    let members = if has_members { MemberList::from_state(&state, base.index) } else { members };
    let datastores = datastores(settings)?;
    let view = Arc::new(view_of(&state, identity.incarnation, datastores));
    let proof = proof(credentials, settings)?;
    let writer = event_writer(&disk, schema, &identity, total_bytes, last_index)?;
    let mut seeds = super::seeds::parameters(settings, &proof, init.as_ref())?;
    if settings.cluster.is_pair() {
        // The partner can have started alone only while this card was off.
        let is_cold = !has_taken_over && ended.is_none() && last_index > LogIndex(0);
        seeds.partner_wait_ms = lone_start::read_wait(&settings.data_dir).filter(|_| is_cold);
        seeds.absent_partner = lone_start::read_alarm(&*disk).map(Into::into);
    }
    let (answers, hook_answers) = mpsc::channel(PARTICIPANTS_MAX);
    let applications =
        super::own_applications::registry(settings, schema, answers.clone(), &disk, &identity);
    let parameters = Parameters {
        incarnation: identity.incarnation,
        boot: identity.boot,
        newest_level: level::NEWEST,
        name: settings.cluster.name_or_default(),
        has_peer_listener: settings.cluster.listen.is_some(),
        may_lead: settings.cluster.leads,
        needs_vip_helper: settings.cluster.is_attended,
        data_directory: std::path::absolute(&settings.data_dir)?.display().to_string(),
        address: address.clone(),
        key: proof.key_digest(),
        rejoin_secret,
        was_quarantined,
        keeps_data,
        cluster: identity.cluster,
        lineage: identity.lineage,
        datastores,
        memory: memory::shares(),
        has_cluster_scope: settings.datastores.has_cluster_scope,
        forgets_unsaved: settings.datastores.startup == StartupChoice::Distinct,
        host_keys: Arc::new(host_keys),
        preference: settings.cluster.preference,
        session_lease_ms: settings.cluster.session_lease_s.saturating_mul(1000),
        initial_config: initial,
        startup,
        awaits_configuration: settings.applications.first_configuration,
        provisional: crate::daemon::provisional::read(&*disk)?,
        last_logged_line: writer.fed_line(),
        participants: registrations,
        required_applications: required,
        validators: Arc::new(applications.validators()),
        inline_steps_max: EVALUATION_STEPS_AT_ONCE,
        compared_settings: settings.common(),
        seeds,
        models: ModelParameters {
            is_manual: settings.model_switch == ModelSwitch::Manual,
            cannot_convert,
            carried_over: ended.map(|ended| ended.kept_for(schema)).unwrap_or_default(),
            ..models.parameters(&*disk)
        },
    };
    let start = AgentInit {
        schema: Arc::clone(schema),
        parameters,
        raft: node_config(&identity, Timing::new(settings.cluster.round_trip_ms))?,
        log: raft,
        state,
        free_space: room,
        conversion,
        find_mismatches,
        rules: Rules::default(),
    };
    let rejoin = super::seeds::rejoin_parts(&setup, secret, &address)?;
    let agent = RecordedAgent::new(start, settings.record.as_deref())?;
    let (handle, peer_events, peers) = peer::open(PeerSettings {
        local: local_member(&identity, schema, &address),
        tree_seed: identity.tree_seed,
        own_key: proof,
        socket,
        listen: settings.cluster.listen_or_default(),
        members,
        fallbacks: settings.cluster.contacts.clone(),
        seeds: settings.cluster.seeds.iter().flat_map(|seeds| seeds.addresses.clone()).collect(),
        join_options: peer::join::JoinOptions {
            datastores: settings.datastores.to_string(),
            secret,
        },
        disk: Arc::clone(&disk),
        schema: Arc::clone(schema),
    });
    let dry_runner = models.offered.clone().map(|offered| {
        Arc::new(DryRunner {
            settings: settings.clone(),
            served: Arc::clone(schema),
            offered,
            lineage: identity.lineage,
            handover: models.handover.clone(),
            results: answers,
            applications: applications.clone(),
            member: settings.cluster.name_or_default(),
        })
    });
    let participants =
        ParticipantThreads::start(participants, schema, &applications, new_hash_text)?;
    let events = EventStream::start(writer)?;
    let clocks = Arc::clone(handle.clocks());
    let mut running = engine::start(EngineParts {
        agent,
        disk: Arc::clone(&disk),
        log,
        last_index,
        schema: Arc::clone(schema),
        participants,
        events: events.clone(),
        hook_answers,
        peers: handle,
        peer_events,
        view,
        storage: settings.storage,
        total_bytes,
        space,
        usage,
        dry_runner,
        handover: models.handover.clone(),
    })
    .inspect_err(|_| events.stop())?;
    super::seeds::delay_opening(&setup, identity.lineage, &mut running)?;
    if let Some(init) = init {
        drop(runtime.spawn(boxed(init.reply_when_founded(running.handle.clone(), disk))));
    }
    Ok(Started {
        running,
        peers,
        joining,
        name: settings.cluster.name_or_default(),
        applications,
        events,
        clocks,
        rejoin,
    })
}

/// Opens the event log. A node that joins again begins a new one.
fn event_writer(
    disk: &Arc<dyn Disk>,
    schema: &Arc<Schema>,
    identity: &MemberIdentity,
    total_bytes: u64,
    last_index: LogIndex,
) -> anyhow::Result<EventWriter> {
    let lineage = u64::try_from(identity.lineage.0 & u128::from(u64::MAX)).unwrap_or_default();
    let owner = lineage.wrapping_add(identity.incarnation.0);
    EventLog::open(Arc::clone(disk), owner, total_bytes, clock::event_time())
        .and_then(|(log, last)| {
            EventWriter::new(Arc::clone(disk), Arc::clone(schema), log, last, last_index)
        })
        .map_err(|error| anyhow::anyhow!("cannot open the event log: {error}. {EVENTS_UNREADABLE}"))
}

/// Returns the proof of identity for other members.
fn proof(
    credentials: Option<Credentials>,
    settings: &Settings,
) -> anyhow::Result<KeyOrCertificate> {
    if credentials.is_some() && settings.cluster.listen.is_none() {
        tracing::warn!(
            "this node is a member of a cluster, but its configuration has no address to listen \
             for members: {LISTEN_LINE}. Without it, this node would found a cluster of its own if \
             it lost its data. For now, it listens on {}",
            settings.cluster.listen_or_default()
        );
    }
    Ok(match credentials {
        Some(credentials) => KeyOrCertificate::Certified(credentials),
        None => KeyOrCertificate::Key(Box::new(MemberKey::generate()?)),
    })
}

/// Returns what this node says about itself when it connects to other members.
fn local_member(identity: &MemberIdentity, schema: &Schema, address: &str) -> LocalMember {
    LocalMember {
        name: name_of(identity),
        boot: identity.boot,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        schema_id: schema.schema_id,
        address: address.to_owned(),
    }
}

/// Binds the socket for other members if this node is a member, or is configured to become one.
fn bind(settings: &Settings, disk: &dyn Disk) -> anyhow::Result<Option<TcpSocket>> {
    let cluster = &settings.cluster;
    let is_member = read_identity(disk)?.is_some_and(|(_, credentials)| credentials.is_some());
    if !is_member && cluster.listen.is_none() && cluster.join.is_none() {
        return Ok(None);
    }
    let address = cluster.listen_or_default();
    let socket = crate::runtime::network::connection::bind(address);
    Ok(Some(socket.with_context(|| format!("cannot listen for members on {address}"))?))
}

/// Returns the address where other members reach this node. It is empty if the configuration does
/// not contain one; then the address in the member list stays as it is.
fn address(settings: &Settings, socket: Option<&TcpSocket>) -> String {
    let cluster = &settings.cluster;
    if cluster.advertise.is_none() && cluster.listen.is_none() && cluster.join.is_none() {
        return String::new();
    }
    let bound = socket.and_then(|socket| socket.local_addr().ok());
    cluster.advertise_or_default(bound.unwrap_or_else(|| cluster.listen_or_default()))
}

fn recovered(settings: &Settings, disk: &Arc<dyn Disk>) -> anyhow::Result<Recovered> {
    let directory = &settings.data_dir;
    let recovered = recover(Arc::clone(disk), LogOptions::default())
        .with_context(|| format!("the log in {} cannot be used", directory.display()))?;
    if let Some(cut) = &recovered.torn_record {
        tracing::info!(
            file = cut.file,
            offset = cut.offset,
            "removed an unfinished write from the end of the log"
        );
    }
    for file in &recovered.damaged_snapshots {
        tracing::warn!(
            file,
            "ignored a damaged snapshot; an older snapshot and the log replace it"
        );
    }
    Ok(recovered)
}

/// Returns whether the node is a cluster of one, according to its log.
pub(in crate::daemon) fn is_alone(identity: &MemberIdentity, raft: &RecoveredLog) -> bool {
    let others = raft.snapshot.as_ref().is_some_and(|snapshot| {
        snapshot.conf_state.voters.len().saturating_add(snapshot.conf_state.learners.len()) > 1
    });
    let changes = raft.entries.iter().any(|entry| entry.kind == EntryKind::Membership);
    identity.incarnation == FOUNDER && !others && !changes
}

/// Returns the error text for a member whose key and certificate are missing.
pub(in crate::daemon) fn without_credentials(
    directory: &Path,
    identity: &MemberIdentity,
) -> String {
    format!(
        "the data directory {} belongs to member {} of a cluster, but its key and certificate, the \
         file member.pem, are missing. {MEMBER_FILE_MISSING}",
        directory.display(),
        identity.incarnation
    )
}

/// Returns the datastores that are configured. There is no startup datastore.
pub(crate) fn datastores(settings: &Settings) -> anyhow::Result<Datastores> {
    let running = match settings.datastores.running_access {
        value::RunningAccessChoice::ReadWrite => RunningAccess::ReadWrite,
        value::RunningAccessChoice::ThroughCandidate => RunningAccess::ThroughCandidate,
    };
    let candidate = if settings.datastores.candidate { Presence::On } else { Presence::Off };
    let startup = if settings.datastores.startup == StartupChoice::Off {
        Presence::Off
    } else {
        Presence::On
    };
    Ok(Datastores::new(running, candidate, startup)?)
}

/// Returns the size of the newest snapshot in bytes, or 0 if there is none.
fn snapshot_bytes(disk: &Arc<dyn Disk>, raft: &RecoveredLog) -> anyhow::Result<u64> {
    raft.snapshot.as_ref().map_or(Ok(0), |it| snapshots::file_bytes(disk, it.position.index))
}

/// Reserves disk space for the time when the disk is full. If the disk is full already, the node
/// still serves reads, but accepts no changes.
fn hold_reserve(disk: &dyn Disk, space: DiskBudget) -> anyhow::Result<FreeSpace> {
    match (Reserve { bytes: space.reserve_bytes }).allocate(disk) {
        Ok(()) => Ok(FreeSpace::ENOUGH),
        Err(error) if error.is_no_space() => {
            tracing::error!("disk full: refusing changes until there is free space");
            Ok(FreeSpace::NONE)
        }
        Err(error) => Err(error.into()),
    }
}

fn node_config(identity: &MemberIdentity, timing: Timing) -> anyhow::Result<RaftConfig> {
    Ok(RaftConfig {
        id: identity.incarnation,
        // A node that has joined learns the voters from the snapshot that it receives.
        voters: Some(identity.incarnation)
            .filter(|local_member| *local_member == FOUNDER)
            .into_iter()
            .collect(),
        seed: random::number()?,
        election_ticks: timing.election_ticks(),
        heartbeat_ticks: timing.heartbeat_ticks(),
    })
}

fn view_of(state: &State, own: Incarnation, datastores: Datastores) -> View {
    let running = match state.previous_schema {
        None => state.view(own),
        Some(_) => Tree::empty(state.running.shared.seed),
    };
    View {
        candidate: datastores.may_commit().then(|| running.clone()),
        running,
        provisional: None,
        members: None,
        authors_candidate: None,
        shares_candidate: false,
        host_keys: None,
        web_logins: state.web_logins.clone(),
        released_validators: Default::default(),
        startup: None,
        web_origin: None,
        versions: None,
        partial_locks: Default::default(),
        is_open: false,
        has_member_applications: false,
        oldest_revision: Default::default(),
        copies: Arc::default(),
        changed_bytes: 0,
        replaced_bytes: 0,
        misses_commits: false,
        is_recovering: true,
        leader_term: None,
        leads: false,
        sessions: Arc::default(),
        locks: Vec::new(),
        cluster: Arc::default(),
    }
}

/// Checks that the first configuration has only one source.
pub(in crate::daemon) fn check_first_configuration(settings: &Settings) -> anyhow::Result<()> {
    anyhow::ensure!(
        !settings.applications.first_configuration || settings.initial_config.is_empty(),
        "initial-config and first-configuration in [applications] exclude each other"
    );
    Ok(())
}

/// Returns a participant without the paths that only the offered models have, or `None` if it has no others.
fn for_served(all: &Registered, served: &Schema) -> Option<Registered> {
    let mut kept = all.clone();
    let paths = &mut kept.registration.paths;
    paths.retain(|it| quorate_model::yang::path_text::parse_schema_path(served, it).is_some());
    (all.registration.paths.is_empty() || !paths.is_empty()).then_some(kept)
}

fn register(schema: &Schema, participants: &[Registered]) -> anyhow::Result<Vec<LocalParticipant>> {
    anyhow::ensure!(
        participants.len() <= PARTICIPANTS_MAX,
        "{} participants are registered, but the limit is {PARTICIPANTS_MAX}",
        participants.len()
    );
    let numbered = participants.iter().zip(0..);
    numbered
        .map(|(Registered { registration, has_pipeline, .. }, number)| {
            let path = |text: &String| {
                quorate_model::yang::path_text::parse_schema_path(schema, text).with_context(|| {
                    let name = &registration.name;
                    format!(
                        "participant {name} is registered for {text}, which is not a data node of \
                         the models"
                    )
                })
            };
            Ok(LocalParticipant {
                id: ParticipantId(number),
                name: registration.name.clone(),
                paths: registration.paths.iter().map(path).collect::<anyhow::Result<_>>()?,
                priority: registration.priority,
                deadline_ms: u64::try_from(registration.deadline.as_millis()).unwrap_or(u64::MAX),
                rewrites: registration.rewrites,
                has_pipeline: *has_pipeline,
            })
        })
        .collect()
}
