//! Decides when the transfer of a snapshot begins and ends.
//!
//! A slow member may be silent for minutes, and a machine that has vanished closes no connection. So
//! a transfer also ends when other connections show that it is dead.

use crate::limits::{PEER_SNAPSHOT_PAUSE_MS_MAX, PEER_SNAPSHOT_PAUSE_MS_MIN};
use crate::peer::PeerEvent;
use crate::peer::connect::{open_and_greet, write_opening};
use crate::peer::frame::FrameError;
use crate::peer::greeting::{ConnectionPurpose, OpeningFrame};
use crate::peer::membership::roster::MemberStatus;
use crate::peer::server::PeerContext;
use crate::peer::snapshot;
use crate::runtime::shutdown::Shutdown;
use quorate_cluster::agent::effects::SendSnapshot;
use quorate_cluster::raft::SnapshotDelivery;
use quorate_model::base::ids::{Incarnation, LogIndex};
use std::os::fd::AsFd;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep};
use tokio_rustls::TlsStream;

/// Allows one incoming snapshot at a time.
pub(in crate::peer) struct ReceiveSlot {
    permit: Semaphore,
    /// The last member that was refused because the slot was in use.
    last_refused: watch::Sender<Incarnation>,
}

impl Default for ReceiveSlot {
    fn default() -> Self {
        Self { permit: Semaphore::new(1), last_refused: watch::Sender::new(Incarnation(0)) }
    }
}

/// The reason of a failed transfer, and the time for which it has sent data.
struct TransferFailure {
    why: String,
    elapsed: Duration,
}

/// Sends a snapshot, and reports the result to the agent.
pub(in crate::peer) async fn send_snapshot(
    ctx: Arc<PeerContext>,
    request: SendSnapshot,
    mut stop: Shutdown,
) {
    let SendSnapshot { to, index, frame } = request;
    let mut is_obsolete = pin!(async {
        tokio::select! {
            () = stop.requested() => {}
            () = ctx.links.wait_for_restart(to) => {}
        }
    });

    let sent = tokio::select! {
        biased;
        () = &mut is_obsolete => None,
        sent = Box::pin(try_send_snapshot(&ctx, to, index, frame)) => Some(sent),
    };
    ctx.snapshots_in_use.end(index);

    let delivery = match sent {
        Some(Ok(())) => {
            tracing::info!(member = to.0, index = index.0, "snapshot sent");
            SnapshotDelivery::Arrived
        }
        Some(Err(TransferFailure { why, elapsed })) => {
            tracing::warn!(
                member = to.0,
                index = index.0,
                error = why,
                "could not send a snapshot, trying again later"
            );
            if ctx.links.current(to).is_some() {
                let why = format!("it cannot receive the snapshot that it needs: {why}");
                ctx.report_refusal(to, why);
            }

            // Wait before the failure is reported, because Raft then sends the next snapshot
            // immediately.
            tokio::select! {
                () = is_obsolete => {}
                () = sleep(pause_after(elapsed)) => {}
            }
            SnapshotDelivery::Failed
        }
        None => SnapshotDelivery::Failed,
    };
    ctx.events.send(PeerEvent::SnapshotSent { to, delivery }).await;
}

/// Returns the delay after a failed transfer. It is usually much longer than the transfer, so that
/// a member with a full disk does not receive snapshots all the time.
fn pause_after(sending: Duration) -> Duration {
    let (min, max) = (PEER_SNAPSHOT_PAUSE_MS_MIN, PEER_SNAPSHOT_PAUSE_MS_MAX);
    sending.saturating_mul(10).clamp(Duration::from_millis(min), Duration::from_millis(max))
}

async fn try_send_snapshot(
    ctx: &PeerContext,
    to: Incarnation,
    index: LogIndex,
    frame: Vec<u8>,
) -> Result<(), TransferFailure> {
    let not_begun = |why| TransferFailure { why, elapsed: Duration::ZERO };

    // This node leads and has applied its log, so there is only one record of each member.
    let peer = match ctx.roster.status(to) {
        MemberStatus::Member(named) => named.into_iter().next(),
        MemberStatus::Removed | MemberStatus::Unknown => None,
    };
    let peer = peer.ok_or_else(|| not_begun("the node is not a member".to_owned()))?;
    let opened = open_and_greet(ctx, &peer, ConnectionPurpose::Snapshot).await;
    let (mut stream, _) = opened.map_err(|error| not_begun(error.to_string()))?;

    let began = Instant::now();
    let sent = snapshot::send(&mut stream, Arc::clone(&ctx.disk), index, frame).await;
    sent.map_err(|error| TransferFailure { why: error.to_string(), elapsed: began.elapsed() })
}

/// Answers the greeting of a member that sends a snapshot, and receives the snapshot.
pub(in crate::peer) async fn receive_snapshot(
    ctx: &PeerContext,
    mut stream: TlsStream<TcpStream>,
    from: Incarnation,
    greeting: &OpeningFrame,
) -> Result<(), FrameError> {
    let Ok(_permit) = ctx.receive_slot.permit.try_acquire() else {
        ctx.receive_slot.last_refused.send_replace(from);
        let why = "this member is already receiving another snapshot".to_owned();
        return write_opening(&mut stream, &OpeningFrame::Refused(why)).await;
    };
    let mut last_refused = ctx.receive_slot.last_refused.subscribe();
    write_opening(&mut stream, greeting).await?;

    // This ends the transfer like a lost connection, so a snapshot that is complete is still stored.
    let socket = stream.get_ref().0.as_fd().try_clone_to_owned();
    let abort_if_stale = async {
        while last_refused.changed().await.is_ok() {
            let has_given_up = *last_refused.borrow() == from || ctx.links.current(from).is_none();
            if has_given_up && let Ok(socket) = &socket {
                rustix::net::shutdown(socket, rustix::net::Shutdown::Both).unwrap_or_default();
            }
        }
    };

    let (disk, schema) = (Arc::clone(&ctx.disk), Arc::clone(&ctx.schema));
    let received = tokio::select! {
        () = ctx.roster.wait_until_removed(from) => return Ok(()),
        () = abort_if_stale => return Ok(()),
        received = snapshot::receive(&mut stream, from, disk, schema, &ctx.events) => received,
    };
    if let Err(error) = received {
        tracing::warn!(
            member = from.0,
            %error,
            "could not receive a snapshot, the sender will try again"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_transfers_take_a_tenth_of_the_time() {
        for (sending, pause) in [
            (0, PEER_SNAPSHOT_PAUSE_MS_MIN),
            (700, 7000),
            (PEER_SNAPSHOT_PAUSE_MS_MAX, PEER_SNAPSHOT_PAUSE_MS_MAX),
        ] {
            assert_eq!(pause_after(Duration::from_millis(sending)), Duration::from_millis(pause));
        }
    }
}
