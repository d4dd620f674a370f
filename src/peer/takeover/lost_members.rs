//! After a takeover, a survivor without seeds probes the members that it has left behind (PROTOCOL
//! T11). They no longer connect to it once they have removed it, or have taken over themselves.

use super::foreign_cluster::{own_side, report_foreign};
use crate::peer::connect::{
    HANDSHAKE_TIMEOUT, authenticate, peer_key, read_opening, write_opening,
};
use crate::peer::frame::FrameError;
use crate::peer::greeting::OpeningFrame;
use crate::peer::server::PeerContext;
use crate::runtime::clock;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::boxed;
use quorate_cluster::agent::effects::PeerAddress;
use quorate_cluster::replication::lineage::fork::Fork;
use quorate_model::state::cluster::split::{ClusterSummary, OtherCluster};
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsStream;

const PROBE_INTERVAL_MS: u64 = 2_000;

/// Probes the members from before the last takeover of this node, until the shutdown signal.
pub(in crate::peer) async fn watch_lost_members(ctx: &Arc<PeerContext>, mut shutdown: Shutdown) {
    let Some(last) = ctx.forks.first() else { return };
    let own_name = ctx.local.name;
    let has_joined_since =
        last.fork.survivor != own_name.incarnation || last.fork.lineage == own_name.lineage;
    if has_joined_since || ctx.join_options.secret.is_some() {
        return;
    }

    let mut probes = JoinSet::new();
    for member in last.members.iter().filter(|member| member.incarnation != own_name.incarnation) {
        probes.spawn(boxed(probe_loop(Arc::clone(ctx), last.fork, member.clone())));
    }

    shutdown.requested().await;
    probes.shutdown().await;
}

async fn probe_loop(ctx: Arc<PeerContext>, fork: Fork, lost: PeerAddress) {
    loop {
        clock::sleep_until_multiple(PROBE_INTERVAL_MS).await;
        if ctx.roster.list().members.iter().any(|member| member.address == lost.address) {
            continue;
        }

        let comparison =
            timeout(HANDSHAKE_TIMEOUT, Box::pin(compare_sides(&ctx, fork, &lost))).await;
        if let Ok(Some(side)) = comparison {
            report_foreign(&ctx, &lost.address, Some(side));
        }
    }
}

async fn compare_sides(ctx: &PeerContext, fork: Fork, lost: &PeerAddress) -> Option<OtherCluster> {
    let mut stream = authenticate(ctx, fork.lineage, lost, &lost.address).await.ok()?;
    let own = own_side(ctx);
    write_opening(&mut stream, &OpeningFrame::CompareSides(own.clone(), Some(fork))).await.ok()?;

    let OpeningFrame::CompareSides(other, _) = read_opening(&mut stream).await.ok()?? else {
        return None;
    };
    Some(own.compare_with(&other))
}

/// Answers the probe of a survivor, unless this member still connects to the survivor itself (T8).
pub(in crate::peer) async fn answer_survivor(
    ctx: &PeerContext,
    stream: &mut TlsStream<TcpStream>,
    survivor: &ClusterSummary,
    fork: Fork,
) -> Result<(), FrameError> {
    // The handshake has checked that a certificate is from the authority of the cluster.
    if peer_key(stream).is_none_or(|key| ctx.roster.status(fork.survivor).has_key(key)) {
        return Ok(());
    }

    // A node that was removed must not be able to take over the virtual IP addresses.
    let mut own = own_side(ctx);
    let has_left_too = fork.lineage != ctx.local.name.lineage
        && ctx.forks.iter().any(|stored| stored.fork.lineage == fork.lineage);
    let mut side = own.compare_with(survivor);
    if !has_left_too {
        own.held_ms = own.has_leader.then_some(u64::MAX);
        side.keeps_addresses = false;
    }

    report_foreign(ctx, &survivor.address, Some(side));
    write_opening(stream, &OpeningFrame::CompareSides(own, None)).await
}
