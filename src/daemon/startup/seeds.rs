//! The start of a node with the setting `seeds` (PROTOCOL G1, G2, T10).

use super::member::{MembershipSetup, OwnMembership};
use super::start::FOUNDER;
use crate::agent::SeedParameters;
use crate::agent::effects::NextStart;
use crate::base::ids::Lineage;
use crate::base::time::Timestamp;
use crate::base::token::JoinToken;
use crate::daemon::configuration::Settings;
use crate::daemon::configuration::seeds::SeedSettings;
use crate::daemon::readiness::Supervisor;
use crate::daemon::recovery::next_start;
use crate::peer::authority::{self, Credentials, Proof};
use crate::peer::search::Search;
use crate::peer::seeds::{ClusterSecret, TokenWish, remind_seeds};
use crate::replication::message::Invitee;
use crate::replication::state::ClusterIdentity;
use crate::runtime::clock;
use crate::runtime::handle::AgentHandle;
use crate::runtime::tasks::boxed;
use crate::storage::{Disk, DiskError, MemberIdentity, replace_file};
use anyhow::Context;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::watch;

/// The file in the data directory with the entry of `seeds` that has led to this node.
const FILE: &str = "seed";
/// The file with the address of a learner that has called this node. It stays until the node has joined.
const CALLER_FILE: &str = "called-by";
const CLUSTER_NAME: &str = "quorate";
/// Shorter waits are usual, and are not reported.
const REPORT_AFTER_MS: u64 = 2_000;
/// The bounds of the pause after a refusal. It grows, because each attempt may write a token to the log.
const PAUSE_MS: (u64, u64) = (50, 30_000);

/// Tells the operator why the node waits.
struct Waiting {
    since: Timestamp,
    reason: String,
}

impl Waiting {
    fn ms(&self) -> u64 {
        clock::now().ms_since(self.since)
    }

    fn report(&mut self, reason: String) {
        if self.ms() >= REPORT_AFTER_MS && reason != self.reason {
            tracing::warn!("waiting for the seeds: {reason}");
            // The same supervisor or script may have to start the other nodes first.
            Supervisor::from_environment()
                .ready("NETCONF is not open yet: waiting for the seeds, see the log");
            self.reason = reason;
        }
    }
}

/// Joins through the seeds, however long that takes. Returns `None` if the node is a member, or must found the cluster.
pub(super) fn join(
    setup: &MembershipSetup<'_>,
    seeds: &SeedSettings,
    known: Option<&(MemberIdentity, Option<Credentials>)>,
) -> anyhow::Result<Option<OwnMembership>> {
    let (disk, former) = (&**setup.disk, known.map(|(identity, _)| identity));
    let next = next_start::read(disk)?;
    let (ended, survivor) = takeover_of(former, next.as_ref()).unzip();
    let was_member = ended.is_some()
        || former.is_some_and(|it| next == Some(NextStart::JoinAgain(it.incarnation)));
    if !was_member
        && known.is_some_and(|(it, credentials)| credentials.is_some() || it.incarnation != FOUNDER)
    {
        return Ok(None);
    }
    let (secret, listen) =
        (seeds.secret()?, setup.listen.context("seeds need the setting listen")?);
    let mut caller = std::fs::read_to_string(setup.settings.data_dir.join(CALLER_FILE)).ok();
    let search = Search {
        seeds: &seeds.addresses,
        secret,
        listen,
        address: &setup.address,
        was_member,
        learner: watch::Sender::new(survivor.or_else(|| caller.clone())),
        first_call: Default::default(),
    };
    let (mut waiting, mut pause_ms) =
        (Waiting { since: clock::now(), reason: String::new() }, PAUSE_MS.0);
    loop {
        let found = setup.runtime.block_on(search.run(|reason| waiting.report(reason)))?;
        replace_file(disk, FILE, found.own.as_deref().unwrap_or_default().as_bytes())?;
        if *search.learner.borrow() != caller {
            caller.clone_from(&search.learner.borrow());
            replace_file(disk, CALLER_FILE, caller.as_deref().unwrap_or_default().as_bytes())?;
        }
        if found.members.is_empty() {
            tracing::info!("no other seed has data, founding the cluster");
            return Ok(None);
        }
        if let Some(former) = former.filter(|_| !was_member) {
            setup
                .ensure_no_configuration(former)
                .context("a node with data of its own needs --join and --token")?;
        }
        let setup =
            MembershipSetup { address: address(setup.settings, setup.address.clone()), ..*setup };
        let mut reasons = Vec::new();
        for member in &found.members {
            let token = setup.runtime.block_on(token_of(
                member,
                secret,
                wish(&setup, found.own.is_some()),
                ended,
            ));
            match token
                .and_then(|it| Ok((setup.request_membership(member, it, Duration::ZERO)?, it)))
            {
                Ok((joined, token)) => {
                    let membership = setup.become_member(joined, token, former)?;
                    forget_caller(disk)?;
                    return Ok(Some(membership));
                }
                Err(error) => reasons.push(format!("{member}: {error:#}")),
            }
        }
        waiting.report(reasons.join("; "));
        setup.runtime.block_on(async { tokio::time::sleep(Duration::from_millis(pause_ms)).await });
        pause_ms = (pause_ms + pause_ms / 4).min(PAUSE_MS.1);
    }
}

/// Returns the lineage of this node and the address of the survivor, if a takeover has ended it.
fn takeover_of(
    former: Option<&MemberIdentity>,
    next: Option<&NextStart>,
) -> Option<(Lineage, String)> {
    let NextStart::Superseded { lineage, address, .. } = next? else { return None };
    (*lineage == former?.lineage).then(|| (*lineage, address.clone()))
}

/// Asks a member for a token, unless it still has the lineage that a takeover has `ended`.
async fn token_of(
    member: &str,
    secret: ClusterSecret,
    wish: TokenWish,
    ended: Option<Lineage>,
) -> anyhow::Result<JoinToken> {
    if ended.is_some() && secret.lineage(member, None).await == ended {
        anyhow::bail!("it has not heard of the takeover yet");
    }
    secret.token(member, wish).await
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

fn wish(setup: &MembershipSetup<'_>, is_seed: bool) -> TokenWish {
    TokenWish {
        node: Invitee {
            name: setup.settings.cluster.name_or_default(),
            address: setup.address.clone(),
            is_seed,
        },
        version: env!("CARGO_PKG_VERSION").to_owned(),
        schema_id: setup.own_models,
        datastores: setup.settings.datastores.to_string(),
    }
}

/// Returns the entry of a seed without the setting `advertise`, and `usual` for all other nodes.
pub(super) fn address(settings: &Settings, usual: String) -> String {
    let seeds = settings.cluster.seeds.as_ref().filter(|_| settings.cluster.advertise.is_none());
    let own = |seeds: &SeedSettings| {
        std::fs::read_to_string(settings.data_dir.join(FILE))
            .ok()
            .filter(|it| seeds.addresses.contains(it))
    };
    seeds.and_then(own).unwrap_or(usual)
}

/// Returns the parameters for the agent. After `join`, only the founder has no certificate.
pub(super) fn parameters(settings: &Settings, proof: &Proof) -> anyhow::Result<SeedParameters> {
    let Some(seeds) = &settings.cluster.seeds else { return Ok(SeedParameters::default()) };
    let authority =
        matches!(proof, Proof::Key(_)).then(|| authority::create(CLUSTER_NAME)).transpose()?;
    Ok(SeedParameters {
        count: seeds.addresses.len().try_into()?,
        learner_timeout_ms: Some(seeds.learner_timeout_s.saturating_mul(1000)).filter(|ms| *ms > 0),
        founds: authority
            .map(|authority| ClusterIdentity { name: CLUSTER_NAME.to_owned(), authority }),
    })
}
