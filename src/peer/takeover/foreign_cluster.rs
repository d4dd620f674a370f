//! Detects a foreign cluster, and compares the two sides. It is either a cluster with the same
//! secret (PROTOCOL G6), or the other side of a takeover (T8).

use crate::peer::PeerEvent;
use crate::peer::connect::{peer_key, read_opening, write_opening};
use crate::peer::discovery::other_side::own_summary;
use crate::peer::discovery::seeds::{Requester, SeedReply, SeedRequest};
use crate::peer::frame::FrameError;
use crate::peer::greeting::{Greeting, OpeningFrame, TAKEN_OVER, sanitize_line};
use crate::peer::server::PeerContext;
use crate::runtime::clock;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::boxed;
use quorate_cluster::replication::lineage::fork::Fork;
use quorate_model::state::cluster::split::{ClusterSummary, OtherCluster};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_rustls::TlsStream;

/// The time between two probes of a seed that is not connected.
const PROBE_INTERVAL_MS: u64 = 1_000;
/// The probe interval for a seed that has answered as our member. It may advertise another address.
const MEMBER_PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The information that a survivor sends about its takeover.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::peer) struct TakeoverInfo {
    pub(in crate::peer) fork: Option<Fork>,
    pub(in crate::peer) side: Option<OtherCluster>,
}

/// Compares the lineage with each seed that is not a connected member, until the shutdown signal.
pub(in crate::peer) async fn watch_seeds(
    ctx: &Arc<PeerContext>,
    seeds: Vec<String>,
    mut shutdown: Shutdown,
) {
    let mut probes = JoinSet::new();
    for seed in seeds.into_iter().filter(|seed| *seed != ctx.local.address) {
        probes.spawn(boxed(probe_loop(Arc::clone(ctx), seed)));
    }

    shutdown.requested().await;
    probes.shutdown().await;
}

async fn probe_loop(ctx: Arc<PeerContext>, seed: String) {
    let Some(secret) = ctx.join_options.secret else { return };
    let own = ctx.local.name.lineage;
    loop {
        clock::sleep_until_multiple(PROBE_INTERVAL_MS).await;
        let list = ctx.roster.list();
        let mut at_seed = list.members.iter().filter(|member| member.address == seed);
        let is_connected = at_seed.any(|member| ctx.links.current(member.incarnation).is_some());
        if is_connected {
            continue;
        }

        let requester = Requester { lineage: own, address: ctx.local.address.clone() };
        match secret.query_lineage(&seed, Some(requester)).await {
            Some(lineage) if lineage == own && ctx.agent.view().cluster.keeps_data => {
                // The others have removed this member, and would not know that it waits for a choice (M3).
                let side = ClusterSummary { is_split: true, ..own_side(&ctx) };
                secret.query(&seed, SeedRequest::CompareSides(side)).await.ok();
            }
            Some(lineage) if lineage == own => sleep(MEMBER_PROBE_INTERVAL).await,
            Some(_) => {
                let own = own_side(&ctx);
                let side = match secret.query(&seed, SeedRequest::CompareSides(own.clone())).await {
                    Ok(SeedReply::CompareSides(other)) => Some(own.compare_with(&other)),
                    Ok(_) | Err(_) => None,
                };
                report_foreign(&ctx, &seed, side);
            }
            None => {}
        }
    }
}

/// Reports a member of another cluster to the agent. If its queue is full, the next probe reports it.
pub(in crate::peer) fn report_foreign(
    ctx: &PeerContext,
    address: &str,
    side: Option<OtherCluster>,
) {
    ctx.events.urgent.try_send(PeerEvent::ForeignMember(sanitize_line(address), side)).ok();
}

/// Returns whether the member at an address proves the secret, and has another lineage (T10).
pub(in crate::peer) async fn has_other_lineage(ctx: &PeerContext, address: &str) -> bool {
    let Some(secret) = ctx.join_options.secret else { return false };
    let lineage = Box::pin(secret.query_lineage(address, None)).await;
    lineage.is_some_and(|lineage| lineage != ctx.local.name.lineage)
}

/// Returns the description of this side for a comparison with a foreign cluster.
pub(in crate::peer) fn own_side(ctx: &PeerContext) -> ClusterSummary {
    own_summary(&ctx.agent, &ctx.local.address)
}

/// Returns the side of this seed for a requester that has proved the secret.
pub(in crate::peer) fn answer_comparison(
    ctx: &PeerContext,
    requester: &ClusterSummary,
) -> ClusterSummary {
    let own = own_side(ctx);
    let is_quarantined = requester.is_split && requester.address != own.address;
    if requester.lineage != ctx.local.name.lineage.0 || is_quarantined {
        report_foreign(ctx, &requester.address, Some(own.compare_with(requester)));
    }
    own
}

/// Requests the fork and the side of a member that has refused this one with `TAKEN_OVER`.
pub(in crate::peer) async fn query_survivor(
    ctx: &PeerContext,
    stream: &mut TlsStream<TcpStream>,
) -> Result<TakeoverInfo, FrameError> {
    let own = own_side(ctx);
    write_opening(stream, &OpeningFrame::CompareSides(own.clone(), None)).await?;

    let Some(OpeningFrame::CompareSides(survivor, fork)) = read_opening(stream).await? else {
        return Ok(TakeoverInfo::default());
    };
    Ok(TakeoverInfo { fork, side: Some(own.compare_with(&survivor)) })
}

/// Refuses a member of a lineage that this node has left, and sends it the fork and this side.
pub(in crate::peer) async fn announce_takeover(
    ctx: &PeerContext,
    stream: &mut TlsStream<TcpStream>,
    greeting: &Greeting,
) -> Result<(), FrameError> {
    write_opening(stream, &OpeningFrame::Refused(TAKEN_OVER.to_owned())).await?;

    // The handshake has checked that a certificate is from the authority of the cluster.
    if peer_key(stream).is_none() {
        return Ok(());
    }
    let Some(OpeningFrame::CompareSides(other, _)) = read_opening(stream).await? else {
        return Ok(());
    };

    // Without seeds, our leader has no contact with the other side, so this side must not yield.
    let mut own = own_side(ctx);
    let follows = own.has_leader && ctx.agent.view().cluster.role != "leader";
    if follows && ctx.join_options.secret.is_none() {
        own.held_ms = Some(u64::MAX);
    }

    // A member that learns of the takeover for the first time usually leaves its lineage.
    if other.is_split {
        report_foreign(ctx, &other.address, Some(own.compare_with(&other)));
    }

    let is_matching = |fork: &Fork| {
        fork.lineage == greeting.lineage && fork.survivor == ctx.local.name.incarnation
    };
    let fork = ctx.forks.iter().map(|stored| stored.fork).find(is_matching);
    write_opening(stream, &OpeningFrame::CompareSides(own, fork)).await
}
