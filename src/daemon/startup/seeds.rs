//! The start of a node with the setting `seeds` (PROTOCOL G1, G2, T10, T11).

use super::empty_slot::{InitCommand, InitSocket};
use super::member::{MembershipSetup, OwnMembership};
use super::start::FOUNDER;
use crate::daemon::configuration::Settings;
use crate::daemon::configuration::seeds::SeedSettings;
use crate::daemon::engine::RunningEngine;
use crate::daemon::readiness::Supervisor;
use crate::daemon::recovery::{discarded, next_start};
use crate::limits::{NEXT_ADDRESS_MS, REJOIN_WAIT_MS};
use crate::peer::discovery::other_side::SeedProbe;
use crate::peer::discovery::search::{ClusterSearch, NO_OWN_SEED, SearchResult};
use crate::peer::discovery::seeds::{ClusterSecret, TokenRequest, remind_seeds};
use crate::peer::join::Joined;
use crate::peer::join::capacity::MemoryCapacity;
use crate::peer::security::authority::{self, Credentials, KeyOrCertificate};
use crate::runtime::clock;
use crate::runtime::handle::AgentHandle;
use crate::runtime::tasks::boxed;
use crate::service::write::rejoin::RejoinParts;
use anyhow::Context;
use quorate_cluster::agent::SeedParameters;
use quorate_cluster::agent::effects::NextStart;
use quorate_cluster::replication::message::Invitee;
use quorate_cluster::replication::state::ClusterIdentity;
use quorate_cluster::storage::{Disk, DiskError, MemberIdentity, replace_file};
use quorate_model::base::cluster::join_token::JoinToken;
use quorate_model::base::cluster::timing::Timing;
use quorate_model::base::ids::Lineage;
use quorate_model::base::time::Timestamp;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

/// The file in the data directory with the entry of `seeds` that has led to this node.
const FILE: &str = "seed";
/// The file with the address of a learner that has called this node. It stays until the node has joined.
const CALLER_FILE: &str = "called-by";
const CLUSTER_NAME: &str = "quorate";
/// Shorter waits are usual, and are not reported.
const REPORT_AFTER_MS: u64 = 2_000;
/// The bounds of the pause after a refusal. It grows, because each attempt may write a token to the log.
const PAUSE_MS: (u64, u64) = (50, 30_000);
/// The time for which a card that starts waits for the lineage of a seed. An empty slot is silent.
const LINEAGE_TIMEOUT: Duration = Duration::from_millis(250);
/// The time in which a partner with another lineage proves its takeover, if there was one.
const TAKEOVER_PROOF_TIMEOUT: Duration = Duration::from_secs(3);

/// The next step of a node with seeds.
pub(super) enum SeedOutcome {
    Joined(Box<OwnMembership>),
    /// The node is a member, or founds the cluster: by itself, or for this command.
    Own(Option<InitCommand>),
}

/// The plan by which a previous member joins again.
#[derive(Default)]
struct RejoinPlan {
    /// The lineage that it must not join.
    ended: Option<Lineage>,
    /// A member to ask besides the seeds.
    contact: Option<String>,
    /// True if it may go on as before when nobody admits it.
    is_optional: bool,
}

impl RejoinPlan {
    /// Returns `None` if the task is another one, or is left over from an earlier identity.
    fn new(own: &MemberIdentity, next: NextStart) -> Option<Self> {
        match next {
            NextStart::JoinAgain(previous) if previous == own.incarnation => Some(Self::default()),
            NextStart::Superseded { lineage, address, .. } if lineage == own.lineage => {
                Some(Self { ended: Some(lineage), contact: Some(address), is_optional: false })
            }
            NextStart::Rejoin(order)
                if order.lineage == own.lineage && order.incarnation == own.incarnation =>
            {
                let ended = order.leaves_lineage.then_some(order.lineage);
                Some(Self { ended, contact: Some(order.address), is_optional: true })
            }
            _ => None,
        }
    }
}

/// Tells the operator why the node waits.
struct WaitReporter {
    since: Timestamp,
    reason: String,
    socket: Option<InitSocket>,
}

impl WaitReporter {
    fn ms(&self) -> u64 {
        clock::now().ms_since(self.since)
    }

    fn search(
        &mut self,
        runtime: &Runtime,
        search: &ClusterSearch<'_>,
    ) -> anyhow::Result<(SearchResult, Option<InitCommand>)> {
        let Some(mut socket) = self.socket.take() else {
            return Ok((runtime.block_on(search.run(|reason| self.report(reason)))?, None));
        };

        let result = runtime.block_on(socket.search(search, |reason| self.report(reason)));
        self.socket = Some(socket);
        result
    }

    fn report(&mut self, reason: String) {
        if let Some(socket) = &self.socket {
            socket.show(&reason);
        }
        if self.ms() >= REPORT_AFTER_MS && reason != self.reason {
            tracing::warn!("waiting for the seeds: {reason}");
            // The same supervisor or script may have to start the other nodes first.
            Supervisor::from_environment()
                .ready("NETCONF is not open yet: waiting for the seeds, see the log");
            self.reason = reason;
        }
    }
}

/// Joins through the seeds, however long that takes.
pub(super) fn join(
    setup: &MembershipSetup<'_>,
    seeds: &SeedSettings,
    known: Option<&(MemberIdentity, Option<Credentials>)>,
) -> anyhow::Result<SeedOutcome> {
    let (disk, previous) = (&**setup.disk, known.map(|(identity, _)| identity));
    let comeback = prepare_comeback(setup, previous)?;
    let was_member = comeback.is_some();
    let RejoinPlan { ended, contact, is_optional } = comeback.unwrap_or_default();
    if !was_member
        && known.is_some_and(|(it, credentials)| credentials.is_some() || it.incarnation != FOUNDER)
    {
        return Ok(SeedOutcome::Own(None));
    }
    let (secret, listen) =
        (seeds.secret()?, setup.listen.context("seeds need the setting listen")?);
    let mut caller = std::fs::read_to_string(setup.settings.data_dir.join(CALLER_FILE)).ok();
    let search = ClusterSearch {
        seeds: &seeds.addresses,
        secret,
        listen,
        address: &setup.address,
        was_member,
        learner: watch::Sender::new(contact.or_else(|| caller.clone())),
        first_contact: Default::default(),
    };
    let socket = if was_member { None } else { InitSocket::open(setup)? };
    let mut waiting = WaitReporter { since: clock::now(), reason: String::new(), socket };
    let mut pause_ms = PAUSE_MS.0;
    let outcome = loop {
        let (found, init) = waiting.search(setup.runtime, &search)?;
        replace_file(disk, FILE, found.own_seed.as_deref().unwrap_or_default().as_bytes())?;
        if *search.learner.borrow() != caller {
            caller.clone_from(&search.learner.borrow());
            replace_file(disk, CALLER_FILE, caller.as_deref().unwrap_or_default().as_bytes())?;
        }
        if found.members.is_empty() {
            if init.is_none() {
                tracing::info!("no other seed has data, founding the cluster");
            }
            break SeedOutcome::Own(init);
        }
        if let Some(previous) = previous.filter(|_| !was_member) {
            setup
                .ensure_no_configuration(previous)
                .context("a node with data of its own needs --join and --token")?;
        }
        match request_admission(setup, &found, secret, ended) {
            Ok((joined, token)) => {
                let membership = setup.become_member(joined, token, previous)?;
                forget_caller(disk)?;
                break SeedOutcome::Joined(Box::new(membership));
            }
            // The other side may have got the same command, and wait for this node.
            Err(reasons) if is_optional && waiting.ms() >= REJOIN_WAIT_MS => {
                tracing::error!(reasons, "could not rejoin, so this node keeps its data");
                forget_caller(disk)?;
                break SeedOutcome::Own(None);
            }
            Err(reasons) => waiting.report(reasons),
        }
        setup.runtime.block_on(async { tokio::time::sleep(Duration::from_millis(pause_ms)).await });
        pause_ms = (pause_ms + pause_ms / 4).min(PAUSE_MS.1);
    };

    if let Some(socket) = waiting.socket {
        setup.runtime.block_on(socket.close())?;
    }
    Ok(outcome)
}

/// Returns the stored plan of a previous member. An operator's request ends here unless the data are
/// saved, because changes may have followed the copy that the request has made.
fn prepare_comeback(
    setup: &MembershipSetup<'_>,
    previous: Option<&MemberIdentity>,
) -> anyhow::Result<Option<RejoinPlan>> {
    let Some((own, next)) = previous.zip(next_start::read(&**setup.disk)?) else { return Ok(None) };
    let plan = RejoinPlan::new(own, next);

    if plan.as_ref().is_some_and(|plan| plan.is_optional)
        && let Err(error) = setup.save(own)
    {
        let reason = format!("{error:#}");
        tracing::error!(reason, "could not save the configuration, so this node does not rejoin");
        return Ok(None);
    }
    Ok(plan)
}

/// Returns the parts for the operation `rejoin`, if this node has seeds.
pub(super) fn rejoin_parts(
    setup: &MembershipSetup<'_>,
    secret: Option<ClusterSecret>,
    own_address: &str,
) -> anyhow::Result<Option<RejoinParts>> {
    let Some((seeds, secret)) = setup.settings.cluster.seeds.as_ref().zip(secret) else {
        return Ok(None);
    };
    let probe =
        SeedProbe { seeds: seeds.addresses.clone(), secret, own_address: own_address.to_owned() };

    // A session that outlives this node must not keep the directory locked.
    let disk = Arc::downgrade(setup.disk);
    let directory = std::path::absolute(&setup.settings.data_dir)?;
    Ok(Some(RejoinParts {
        probe,
        save: Box::new(move |plan| {
            let disk = disk.upgrade().context("the agent has ended")?;
            Ok(discarded::save_planned(&*disk, plan)?.map(|file| directory.join(file)))
        }),
    }))
}

/// Asks one member after the other to admit this node. The error has the reasons of all.
fn request_admission(
    setup: &MembershipSetup<'_>,
    found: &SearchResult,
    secret: ClusterSecret,
    ended: Option<Lineage>,
) -> Result<(Joined, JoinToken), String> {
    // It would take the free slot as a learner, which never fails over.
    if setup.settings.cluster.is_pair() && found.own_seed.is_none() {
        return Err(NO_OWN_SEED.to_owned());
    }

    let request_from = |member: &str| {
        let token_request = token_request(setup, found.own_seed.is_some());
        let token = setup.runtime.block_on(token_of(member, secret, token_request, ended))?;
        anyhow::Ok((setup.request_membership(member, token, Duration::ZERO)?, token))
    };

    let mut reasons = Vec::new();
    for member in &found.members {
        match request_from(member) {
            Ok(admitted) => return Ok(admitted),
            Err(error) => reasons.push(format!("{member}: {error:#}")),
        }
    }
    Err(reasons.join("; "))
}

/// Keeps a card from opening NETCONF while its partner tells it of a takeover. The only voter needs
/// nobody to commit, and after one change, an operator would have to choose between the cards.
pub(super) fn delay_opening(
    setup: &MembershipSetup<'_>,
    lineage: Lineage,
    running: &mut RunningEngine,
) -> anyhow::Result<()> {
    let seeds = setup.settings.cluster.seeds.as_ref();
    let Some(seeds) = seeds.filter(|seeds| seeds.is_pair) else { return Ok(()) };

    let secret = seeds.secret()?;
    let addresses = seeds.addresses.clone();
    let agent = running.handle.clone();
    let (sender, receiver) = oneshot::channel();
    let ready = std::mem::replace(&mut running.ready, receiver);

    drop(setup.runtime.spawn(boxed(async move {
        for seed in &addresses {
            // The first address of a name may be dead.
            let second_address_ms = seed.parse::<SocketAddr>().map_or(NEXT_ADDRESS_MS, |_| 0);
            let wait_max = LINEAGE_TIMEOUT + Duration::from_millis(second_address_ms);
            let answer = timeout(wait_max, Box::pin(secret.query_lineage(seed, None))).await;
            if matches!(answer, Ok(Some(other)) if other != lineage) {
                // This returns early when the agent ends.
                agent.wait_for_view(TAKEOVER_PROOF_TIMEOUT, |_| None::<()>).await;
            }
        }

        if ready.await.is_ok() && agent.busy_ms().is_some() {
            // The receiver is gone if the process is stopping.
            sender.send(()).ok();
        }
    })));
    Ok(())
}

/// Asks a member for a token, unless it still has the lineage that a takeover has `ended`.
async fn token_of(
    member: &str,
    secret: ClusterSecret,
    token_request: TokenRequest,
    ended: Option<Lineage>,
) -> anyhow::Result<JoinToken> {
    if ended.is_some() && secret.query_lineage(member, None).await == ended {
        anyhow::bail!("it has not heard of the takeover yet");
    }
    secret.request_token(member, token_request).await
}

fn forget_caller(disk: &dyn Disk) -> Result<(), DiskError> {
    match disk.remove(CALLER_FILE) {
        Err(DiskError::Missing { .. }) => Ok(()),
        removed => removed,
    }
}

/// Starts the task that tells empty seeds of this member. It ends with `runtime`.
pub(in crate::daemon) fn remind(settings: &Settings, agent: &AgentHandle, runtime: &Runtime) {
    let Some(seeds) = &settings.cluster.seeds else { return };
    // A node that needs the secret to start has reported that it cannot be read.
    if let Ok(secret) = seeds.secret() {
        drop(runtime.spawn(boxed(remind_seeds(seeds.addresses.clone(), secret, agent.clone()))));
    }
}

fn token_request(setup: &MembershipSetup<'_>, is_seed: bool) -> TokenRequest {
    TokenRequest {
        node: Invitee {
            name: setup.settings.cluster.name_or_default(),
            address: address(setup.settings, setup.address.clone()),
            is_seed,
        },
        version: env!("CARGO_PKG_VERSION").to_owned(),
        schema_id: setup.own_models,
        datastores: setup.settings.datastores.to_string(),
        capacity: MemoryCapacity::local(),
        site: setup.settings.cluster.site.clone(),
    }
}

/// Returns the entry of a seed without the setting `advertise`, and `usual` for all other nodes.
pub(super) fn address(settings: &Settings, usual: String) -> String {
    own_entry(settings).filter(|_| settings.cluster.advertise.is_none()).unwrap_or(usual)
}

fn own_entry(settings: &Settings) -> Option<String> {
    let seeds = settings.cluster.seeds.as_ref()?;
    let entry = std::fs::read_to_string(settings.data_dir.join(FILE)).ok()?;
    seeds.addresses.contains(&entry).then_some(entry)
}

/// Finds out which seed this node is, before it joins with a token instead of a search.
pub(super) fn find_own_entry(setup: &MembershipSetup<'_>) -> anyhow::Result<()> {
    let cluster = &setup.settings.cluster;
    let (Some(seeds), Some(listen)) = (&cluster.seeds, setup.listen) else { return Ok(()) };
    if cluster.advertise.is_some() || own_entry(setup.settings).is_some() {
        return Ok(());
    }

    let search = ClusterSearch {
        seeds: &seeds.addresses,
        secret: seeds.secret()?,
        listen,
        address: &setup.address,
        // This keeps other seeds from founding a cluster with this node.
        was_member: true,
        learner: watch::Sender::new(None),
        first_contact: Default::default(),
    };
    if let Some(own) = setup.runtime.block_on(search.own_seed())? {
        replace_file(&**setup.disk, FILE, own.as_bytes())?;
    }
    Ok(())
}

/// Returns the parameters for the agent. After `join`, only the founder has no certificate.
pub(super) fn parameters(
    settings: &Settings,
    proof: &KeyOrCertificate,
    init: Option<&InitCommand>,
) -> anyhow::Result<SeedParameters> {
    let Some(seeds) = &settings.cluster.seeds else { return Ok(SeedParameters::default()) };
    let default_name = seeds.cluster_name.as_deref().unwrap_or(CLUSTER_NAME);
    let name = init.map_or(default_name, |init| init.name.as_str());
    let timing = Timing::new(settings.cluster.round_trip_ms);
    let authority =
        matches!(proof, KeyOrCertificate::Key(_)).then(|| authority::create(name)).transpose()?;
    Ok(SeedParameters {
        count: seeds.addresses.len().try_into()?,
        learner_timeout_ms: Some(seeds.learner_timeout_s.saturating_mul(1000)).filter(|ms| *ms > 0),
        cluster_to_found: authority
            .map(|authority| ClusterIdentity { name: name.to_owned(), authority }),
        fence_after_ms: seeds.is_pair.then(|| timing.fence_after_ms()),
        ..SeedParameters::default()
    })
}
