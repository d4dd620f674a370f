//! Notices a second cluster with the same secret (PROTOCOL G6).

use super::PeerEvent;
use super::greeting::one_line;
use super::seeds::Visitor;
use super::server::PeerContext;
use crate::base::level::SAFE_UPDATES;
use crate::runtime::clock;
use crate::runtime::shutdown::Shutdown;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// The time between two visits to a seed that is not connected.
const VISIT_PAUSE_MS: u64 = 1_000;
/// The same after it has answered as a member of this cluster. It may advertise another address.
const MEMBER_PAUSE: Duration = Duration::from_secs(10);

/// Compares the lineage with each seed that is no connected member, until the shutdown signal.
pub(super) async fn watch_seeds(
    shared: &Arc<PeerContext>,
    seeds: Vec<String>,
    mut shutdown: Shutdown,
) {
    let mut visits = JoinSet::new();
    for seed in seeds.into_iter().filter(|seed| *seed != shared.own.address) {
        visits.spawn(Box::pin(visit(Arc::clone(shared), seed)));
    }

    shutdown.requested().await;
    visits.shutdown().await;
}

async fn visit(shared: Arc<PeerContext>, seed: String) {
    let Some(secret) = shared.terms.secret else { return };
    let own = shared.own.name.lineage;
    loop {
        clock::next_multiple(VISIT_PAUSE_MS).await;
        let list = shared.roster.list();
        let mut there = list.members.iter().filter(|member| member.address == seed);
        let is_connected = there.any(|member| shared.links.current(member.incarnation).is_some());
        if is_connected || list.level < SAFE_UPDATES {
            continue;
        }

        let visitor = Visitor { lineage: own, address: shared.own.address.clone() };
        match secret.lineage(&seed, Some(visitor)).await {
            Some(lineage) if lineage == own => sleep(MEMBER_PAUSE).await,
            Some(_) => report(&shared, &seed),
            None => {}
        }
    }
}

/// Tells the agent of a member of another cluster. If its queue is full, the next visit does.
pub(super) fn report(shared: &PeerContext, address: &str) {
    shared.events.prompt.try_send(PeerEvent::ForeignMember(one_line(address))).ok();
}

/// Returns whether the member at an address proves the secret, and has another lineage (T10).
pub(super) async fn has_other_lineage(shared: &PeerContext, address: &str) -> bool {
    let Some(secret) = shared.terms.secret else { return false };
    let lineage = Box::pin(secret.lineage(address, None)).await;
    lineage.is_some_and(|lineage| lineage != shared.own.name.lineage)
}
