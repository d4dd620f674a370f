//! Transfers snapshots between members. Each snapshot has a connection of its own and is sent in
//! chunks, so that neither side holds more than a few chunks in memory.
//!
//! The sender sends a header, the chunks of the state, and an empty frame. The receiver answers
//! with one frame when the snapshot is durable, or with the reason why it failed.

pub(crate) mod files;
pub(super) mod transfers;

use super::frame::{self, FrameError};
use super::{PeerEvent, PeerEventSender};
use crate::limits::{
    COMPUTING_MS_MAX, PEER_SNAPSHOT_BATCHES_MAX, PEER_SNAPSHOT_FRAME_BYTES_MAX,
    PEER_SNAPSHOT_STALL_S,
};
use crate::peer::snapshot::files::{ensure_space, write_snapshot};
use crate::runtime::tasks::spawn_blocking;
use quorate_cluster::raft::SnapshotMeta;
use quorate_cluster::replication::snapshot::SnapshotDecoder;
use quorate_cluster::replication::state::State;
use quorate_cluster::storage::{Disk, Reserve, SnapshotReader, SnapshotWriter};
use quorate_model::base::ids::{Incarnation, LogIndex};
use quorate_model::base::postcard_errors::{DecodeError, EncodeError};
use quorate_model::yang::schema::Schema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::Instant;

/// The longest time without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(PEER_SNAPSHOT_STALL_S);
/// The time that a slow member may need for one MiB of a snapshot.
const DECODING_PER_MIB: Duration = Duration::from_secs(10);
/// Received bytes after which the progress in the status is updated.
const PROGRESS_BYTES: u64 = 4 << 20;

const UNFINISHED: &str = "the connection was lost before the snapshot was complete";
/// The shortest time between two log lines about the progress.
const PROGRESS_PAUSE: Duration = Duration::from_secs(1);

/// A snapshot from another member that is durable on this node.
#[derive(Debug)]
pub(crate) struct ReceivedSnapshot {
    pub(crate) from: Incarnation,
    pub(crate) meta: SnapshotMeta,
    pub(crate) state: State,
    /// The Raft message that must be processed after the snapshot is durable.
    pub(crate) frame: Vec<u8>,
}

/// The first frame.
#[derive(Debug, Serialize, Deserialize)]
struct SnapshotHeader {
    meta: SnapshotMeta,
    /// The approximate size of the snapshot.
    bytes: u64,
    frame: Vec<u8>,
}

/// The last frame, from the receiver.
#[derive(Debug, Serialize, Deserialize)]
enum TransferOutcome {
    Durable,
    Failed(String),
}

/// The reason why the transfer of a snapshot failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum SnapshotTransferError {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("the snapshot cannot be read or written: {0}")]
    Disk(String),
    #[error("a frame is not valid: {0}")]
    Decoding(#[from] DecodeError),
    #[error("a frame cannot be written: {0}")]
    Encoding(#[from] EncodeError),
    #[error("the receiver reports: {0}")]
    Refused(String),
    #[error("the agent has ended")]
    AgentGone,
}

/// Chunks that pass between two threads together. Each earlier revision has short chunks of its
/// own, and on a busy machine each handoff between threads waits for the scheduler.
#[derive(Default)]
struct ChunkBatch {
    chunks: Vec<Vec<u8>>,
    bytes: usize,
}

impl ChunkBatch {
    const BYTES: usize = 64 << 10;

    /// Adds a chunk, and returns the batch if it is complete. An empty chunk ends the snapshot.
    fn push(&mut self, chunk: Vec<u8>) -> Option<Vec<Vec<u8>>> {
        let is_last = chunk.is_empty();
        self.bytes += chunk.len();
        self.chunks.push(chunk);

        (is_last || self.bytes >= Self::BYTES).then(|| std::mem::take(self).chunks)
    }
}

/// Sends the snapshot with this index. Returns when it is durable at the receiver.
pub(super) async fn send<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    disk: Arc<dyn Disk>,
    index: LogIndex,
    frame: Vec<u8>,
) -> Result<(), SnapshotTransferError> {
    let (sender, mut batches) = mpsc::channel(PEER_SNAPSHOT_BATCHES_MAX);
    // The task ends after the last chunk, or when the connection is lost.
    let reading = spawn_blocking(move || read_chunks(disk, index, frame, &sender));
    let mut sent_bytes = 0;
    while let Some(batch) = batches.recv().await {
        for chunk in batch {
            sent_bytes += chunk.len();
            frame::write(stream, &chunk, receiver_timeout(sent_bytes)).await?;
        }
    }
    drop(batches);
    reading
        .await
        .map_err(|error| SnapshotTransferError::Disk(error.to_string()))?
        .map_err(SnapshotTransferError::Disk)?;
    let answer =
        frame::read(stream, PEER_SNAPSHOT_FRAME_BYTES_MAX, receiver_timeout(sent_bytes)).await?;
    match postcard::from_bytes(&answer)? {
        TransferOutcome::Durable => Ok(()),
        TransferOutcome::Failed(why) => {
            Err(SnapshotTransferError::Refused(super::greeting::sanitize_line(&why)))
        }
    }
}

/// Returns for how long the receiver may be silent. It reads nothing while it computes a revision.
fn receiver_timeout(sent_bytes: usize) -> Duration {
    let mib = u32::try_from(sent_bytes >> 20).unwrap_or(u32::MAX);
    (DECODING_PER_MIB * mib).clamp(STALL_TIMEOUT, Duration::from_millis(COMPUTING_MS_MAX))
}

/// Reads the snapshot from the disk, and passes the header, the chunks and the end to `sender`.
fn read_chunks(
    disk: Arc<dyn Disk>,
    index: LogIndex,
    frame: Vec<u8>,
    sender: &mpsc::Sender<Vec<Vec<u8>>>,
) -> Result<(), String> {
    let mut reader = SnapshotReader::open(disk, index).map_err(|error| error.to_string())?;
    let header = SnapshotHeader { meta: reader.meta().clone(), bytes: reader.file_bytes(), frame };
    let header = postcard::to_vec(&header).map_err(|error| error.to_string())?;

    let mut batch = ChunkBatch::default();
    let mut chunk = header;
    loop {
        let is_last = chunk.is_empty();
        let is_lost = batch.push(chunk).is_some_and(|full| sender.blocking_send(full).is_err());
        if is_last || is_lost {
            return Ok(());
        }
        chunk = reader.read().map_err(|error| error.to_string())?.unwrap_or_default();
    }
}

/// Receives a snapshot, passes it to the agent, and reports the result to the sender.
pub(super) async fn receive<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    from: Incarnation,
    disk: Arc<dyn Disk>,
    schema: Arc<Schema>,
    events: &PeerEventSender,
) -> Result<(), SnapshotTransferError> {
    let received = receive_all(stream, disk, schema, events).await;
    let (outcome, result) = match received {
        Ok((meta, state, frame)) => {
            let arrived = Box::new(ReceivedSnapshot { from, meta, state, frame });
            let reported = events.send(PeerEvent::SnapshotArrived(arrived)).await;
            (
                TransferOutcome::Durable,
                if reported { Ok(()) } else { Err(SnapshotTransferError::AgentGone) },
            )
        }
        Err(error) => (TransferOutcome::Failed(error.to_string()), Err(error)),
    };
    let outcome = postcard::to_vec(&outcome)?;
    frame::write(stream, &outcome, STALL_TIMEOUT).await?;
    result
}

async fn receive_all<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    disk: Arc<dyn Disk>,
    schema: Arc<Schema>,
    events: &PeerEventSender,
) -> Result<(SnapshotMeta, State, Vec<u8>), SnapshotTransferError> {
    let header = frame::read(stream, PEER_SNAPSHOT_FRAME_BYTES_MAX, STALL_TIMEOUT).await?;
    let SnapshotHeader { meta, bytes, frame } = postcard::from_bytes(&header)?;
    tracing::info!(index = meta.position.index.0, bytes, "receiving a snapshot");
    let (sender, mut batches) = mpsc::channel::<Vec<Vec<u8>>>(PEER_SNAPSHOT_BATCHES_MAX);
    let chunks = std::iter::from_fn(move || batches.blocking_recv()).flatten();
    let written = meta.clone();
    let writing = spawn_blocking(move || match Reserve::ensure_space(&*disk, bytes) {
        Ok(true) => write_chunks(disk, written, &schema, chunks),
        Ok(false) => write_without_revisions(&disk, written, &schema, chunks),
        Err(error) => Err(error.to_string()),
    });
    let mut batch = ChunkBatch::default();
    let (mut arrived, mut reported, mut logged) = (0_u64, 0_u64, Instant::now());
    loop {
        let chunk = frame::read(stream, PEER_SNAPSHOT_FRAME_BYTES_MAX, STALL_TIMEOUT).await?;
        arrived = arrived.saturating_add(u64::try_from(chunk.len()).unwrap_or(u64::MAX));
        let done = chunk.is_empty();
        if let Some(full) = batch.push(chunk)
            && (sender.send(full).await.is_err() || done)
        {
            // If the chunks are no longer written, the result contains the reason.
            break;
        }
        if arrived.saturating_sub(reported) >= PROGRESS_BYTES {
            reported = arrived;
            events.send(PeerEvent::SnapshotProgress { arrived, total: bytes }).await;
        }
        if logged.elapsed() >= PROGRESS_PAUSE {
            logged = Instant::now();
            let percent = arrived.saturating_mul(100).checked_div(bytes).unwrap_or(100).min(99);
            tracing::info!(percent, arrived, of = bytes, "still receiving the snapshot");
        }
    }
    drop(sender);
    let state = writing
        .await
        .map_err(|error| SnapshotTransferError::Disk(error.to_string()))?
        .map_err(SnapshotTransferError::Disk)?;
    events.send(PeerEvent::SnapshotProgress { arrived, total: arrived }).await;
    tracing::info!(index = meta.position.index.0, bytes = arrived, "snapshot received");
    Ok((meta, state, frame))
}

/// Decodes the chunks, and writes a snapshot without the earlier revisions. The sender may have a
/// larger disk, and keep more of them than this disk has space for.
fn write_without_revisions(
    disk: &Arc<dyn Disk>,
    meta: SnapshotMeta,
    schema: &Schema,
    chunks: impl Iterator<Item = Vec<u8>>,
) -> Result<State, String> {
    let earlier = schema.earlier_models();
    let mut decoder = SnapshotDecoder::new(schema, &earlier).with_spill(disk.spill());
    for chunk in chunks {
        if chunk.is_empty() {
            let mut state = decoder.finish().map_err(|error| error.to_string())?;
            state.kept_revisions.keep_newest(0);
            ensure_space(&**disk, &state, schema)
                .and_then(|()| write_snapshot(disk, meta, &state, schema))
                .map_err(|error| format!("{error:#}"))?;
            return Ok(state);
        }
        decoder.push(&chunk).map_err(|error| error.to_string())?;
    }
    Err(UNFINISHED.to_owned())
}

/// Writes and decodes the chunks. An empty one marks the end of the snapshot.
fn write_chunks(
    disk: Arc<dyn Disk>,
    meta: SnapshotMeta,
    schema: &Schema,
    chunks: impl Iterator<Item = Vec<u8>>,
) -> Result<State, String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    let earlier = schema.earlier_models();
    let mut decoder = SnapshotDecoder::new(schema, &earlier).with_spill(disk.spill());
    let mut writer = SnapshotWriter::begin(disk, meta).map_err(|error| text(&error))?;
    for chunk in chunks {
        if chunk.is_empty() {
            let state = decoder.finish().map_err(|error| text(&error))?;
            writer.finish().map_err(|error| text(&error))?;
            return Ok(state);
        }
        decoder.push(&chunk).map_err(|error| text(&error))?;
        writer.write(&chunk).map_err(|error| text(&error))?;
    }
    Err(UNFINISHED.to_owned())
}

#[cfg(test)]
mod tests {
    use super::ChunkBatch;

    #[test]
    fn short_chunks_wait_for_a_full_batch_or_the_end() {
        let mut batch = ChunkBatch::default();
        let lengths = [10, 10, ChunkBatch::BYTES, 10, 0];
        let passed = lengths.map(|length| batch.push(vec![1; length]).map(|full| full.len()));

        assert_eq!(passed, [None, None, Some(3), None, Some(2)]);
    }
}
