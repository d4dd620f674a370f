//! The contact with a second cluster: one with the same secret (PROTOCOL G6), or the other side of a
//! takeover (T8).

use super::PeerEvent;
use super::connect::{peer_key, read_opening, write_opening};
use super::frame::FrameError;
use super::greeting::{Greeting, Opening, TAKEN_OVER, one_line};
use super::seeds::{SeedReply, SeedRequest, Visitor};
use super::server::PeerContext;
use crate::runtime::clock;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::boxed;
use quorate_cluster::replication::fork::Fork;
use quorate_model::management::split::{OtherSide, Side};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_rustls::TlsStream;

/// The time between two visits to a seed that is not connected.
const VISIT_PAUSE_MS: u64 = 1_000;
/// The same after it has answered as a member of this cluster. It may advertise another address.
const MEMBER_PAUSE: Duration = Duration::from_secs(10);

/// The word of a survivor.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct TakeoverInfo {
    pub(super) fork: Option<Fork>,
    pub(super) side: Option<OtherSide>,
}

/// Compares the lineage with each seed that is no connected member, until the shutdown signal.
pub(super) async fn watch_seeds(
    shared: &Arc<PeerContext>,
    seeds: Vec<String>,
    mut shutdown: Shutdown,
) {
    let mut visits = JoinSet::new();
    for seed in seeds.into_iter().filter(|seed| *seed != shared.own.address) {
        visits.spawn(boxed(visit(Arc::clone(shared), seed)));
    }

    shutdown.requested().await;
    visits.shutdown().await;
}

async fn visit(shared: Arc<PeerContext>, seed: String) {
    let Some(secret) = shared.join_options.secret else { return };
    let own = shared.own.name.lineage;
    loop {
        clock::next_multiple(VISIT_PAUSE_MS).await;
        let list = shared.roster.list();
        let mut there = list.members.iter().filter(|member| member.address == seed);
        let is_connected = there.any(|member| shared.links.current(member.incarnation).is_some());
        if is_connected {
            continue;
        }

        let visitor = Visitor { lineage: own, address: shared.own.address.clone() };
        match secret.lineage(&seed, Some(visitor)).await {
            Some(lineage) if lineage == own && shared.agent.view().cluster.keeps_data => {
                // The others have removed this member, and would not know that it waits for a choice (M3).
                let side = Side { is_split: true, ..own_side(&shared) };
                secret.query(&seed, SeedRequest::Meeting(side)).await.ok();
            }
            Some(lineage) if lineage == own => sleep(MEMBER_PAUSE).await,
            Some(_) => {
                let own = own_side(&shared);
                let side = match secret.query(&seed, SeedRequest::Meeting(own.clone())).await {
                    Ok(SeedReply::Meeting(other)) => Some(own.meet(&other)),
                    Ok(_) | Err(_) => None,
                };
                report(&shared, &seed, side);
            }
            None => {}
        }
    }
}

/// Tells the agent of a member of another cluster. If its queue is full, the next visit does.
pub(super) fn report(shared: &PeerContext, address: &str, side: Option<OtherSide>) {
    shared.events.prompt.try_send(PeerEvent::ForeignMember(one_line(address), side)).ok();
}

/// Returns whether the member at an address proves the secret, and has another lineage (T10).
pub(super) async fn has_other_lineage(shared: &PeerContext, address: &str) -> bool {
    let Some(secret) = shared.join_options.secret else { return false };
    let lineage = Box::pin(secret.lineage(address, None)).await;
    lineage.is_some_and(|lineage| lineage != shared.own.name.lineage)
}

/// Returns what this member tells a second cluster.
pub(super) fn own_side(shared: &PeerContext) -> Side {
    Side::from_state(&shared.agent.view().cluster, shared.own.address.clone(), clock::now())
}

/// Returns the side of this seed for a visitor that has proved the secret.
pub(super) fn receive_visitor(shared: &PeerContext, visitor: &Side) -> Side {
    let own = own_side(shared);
    let is_quarantined = visitor.is_split && visitor.address != own.address;
    if visitor.lineage != shared.own.name.lineage.0 || is_quarantined {
        report(shared, &visitor.address, Some(own.meet(visitor)));
    }
    own
}

/// Asks a member that has refused this one with `TAKEN_OVER` what it has taken along.
pub(super) async fn query_survivor(
    shared: &PeerContext,
    stream: &mut TlsStream<TcpStream>,
) -> Result<TakeoverInfo, FrameError> {
    let own = own_side(shared);
    write_opening(stream, &Opening::Meeting(own.clone(), None)).await?;

    let Some(Opening::Meeting(survivor, fork)) = read_opening(stream).await? else {
        return Ok(TakeoverInfo::default());
    };
    Ok(TakeoverInfo { fork, side: Some(own.meet(&survivor)) })
}

/// Refuses a member of a lineage that this node has left, and answers its question.
pub(super) async fn announce_takeover(
    shared: &PeerContext,
    stream: &mut TlsStream<TcpStream>,
    greeting: &Greeting,
) -> Result<(), FrameError> {
    write_opening(stream, &Opening::Refused(TAKEN_OVER.to_owned())).await?;

    // The handshake has checked that a certificate is from the authority of the cluster.
    if peer_key(stream).is_none() {
        return Ok(());
    }
    let Some(Opening::Meeting(other, _)) = read_opening(stream).await? else { return Ok(()) };

    // Without seeds, another leader of this side meets nobody, so it cannot be the one to give way.
    let mut own = own_side(shared);
    let follows = own.has_leader && shared.agent.view().cluster.role != "leader";
    if follows && shared.join_options.secret.is_none() {
        own.held_ms = Some(u64::MAX);
    }

    // A member that hears of the takeover for the first time usually leaves its lineage.
    if other.is_split {
        report(shared, &other.address, Some(own.meet(&other)));
    }

    let is_it = |fork: &Fork| {
        fork.lineage == greeting.lineage && fork.survivor == shared.own.name.incarnation
    };
    let fork = shared.forks.iter().map(|stored| stored.fork).find(is_it);
    write_opening(stream, &Opening::Meeting(own, fork)).await
}
