//! Reads the messages of one connection.

use super::{LaneError, READ_BYTES};
use crate::limits::{
    PEER_BULK_BYTES_MAX, PEER_LARGE_BYTES_MAX, PEER_LONG_MESSAGE_BYTES, PEER_UNCOUNTED_BYTES,
    PEER_URGENT_BYTES_MAX,
};
use crate::peer::LargeEntryPermit;
use crate::peer::frame::{self, FrameError, FrameHeader};
use crate::peer::link::idle::{IdleLinks, Pings};
use crate::peer::link::timestamp;
use crate::runtime::memory;
use crate::runtime::network::admission::MemoryAccount;
use crate::runtime::tasks::spawn_blocking;
use quorate_cluster::limits::PEER_SILENCE_MS;
use quorate_cluster::raft::EntryPayload;
use quorate_cluster::replication::message::{Lane, PeerMessage};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::WallTime;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, BufReader};
use tokio::sync::{Notify, Semaphore};

/// The receiving side of one connection.
pub(super) struct LaneReader<R> {
    pub(super) lane: Lane,
    reader: BufReader<R>,
    /// The memory for messages of members. They are never refused, but messages of clients are
    /// refused to free memory for them.
    pub(super) memory: MemoryAccount,
    /// Notified of each frame.
    frame_received: Arc<Notify>,
    /// The maximum length of a message in bytes.
    limit: usize,
    /// The maximum number of bytes of the attachments of one message.
    attachments_limit: usize,
    /// The bytes of long messages that may wait for the agent. A longer message waits alone.
    queue_bytes_max: usize,
    /// The bytes of `queue_bytes_max` that are free.
    free_bytes: Arc<Semaphore>,
    /// The attachments of the next message that have arrived, and their length.
    attachments: Vec<EntryPayload>,
    attachment_bytes: usize,
    held_permit: Option<LargeEntryPermit>,
    /// The timestamp in the trailer of the last message, if it has one.
    pub(super) sent_at: Option<WallTime>,
}

impl<R: AsyncRead + Unpin> LaneReader<R> {
    pub(super) fn new(
        lane: Lane,
        reader: R,
        memory: MemoryAccount,
        frame_received: Arc<Notify>,
    ) -> Self {
        let (limit, attachments_limit) = match lane {
            Lane::Urgent => (PEER_URGENT_BYTES_MAX, 0),
            Lane::Bulk => (PEER_BULK_BYTES_MAX, PEER_LARGE_BYTES_MAX),
        };
        let queue_bytes_max = memory::shares().member_queue();
        Self {
            queue_bytes_max,
            lane,
            memory,
            frame_received,
            reader: BufReader::with_capacity(READ_BYTES, reader),
            limit,
            attachments_limit,
            free_bytes: Arc::new(Semaphore::new(queue_bytes_max)),
            attachments: Vec::new(),
            attachment_bytes: 0,
            held_permit: None,
            sent_at: None,
        }
    }

    /// Returns the next message, and the permit for the memory that it takes.
    pub(super) async fn next(
        &mut self,
        idle: &IdleLinks,
        from: Incarnation,
        pings: &Pings,
    ) -> Result<(PeerMessage, Option<LargeEntryPermit>), LaneError> {
        let read_timeout = Duration::from_millis(PEER_SILENCE_MS);
        loop {
            let announced = tokio::select! {
                biased;
                header = frame::read_header(&mut self.reader, Duration::MAX) => header?,
                () = idle.wait_active_for(from, read_timeout) => return Err(FrameError::ReadTimeout(read_timeout).into()),
            };
            self.frame_received.notify_waiters();
            match announced {
                FrameHeader::Message(0) => pings.record_ping(),
                FrameHeader::Message(length) => {
                    if self.lane == Lane::Bulk && length > PEER_UNCOUNTED_BYTES {
                        self.reserve_memory(length).await?;
                    }
                    self.memory.set_usage(
                        self.attachment_bytes.saturating_add(length.min(self.limit)),
                        true,
                    );
                    let bytes =
                        frame::read_body(&mut self.reader, length, self.limit, read_timeout)
                            .await?;
                    self.attachment_bytes = 0;
                    self.sent_at = timestamp::read(&bytes);
                    let message = decode(bytes, std::mem::take(&mut self.attachments)).await?;
                    return Ok((message, self.held_permit.take()));
                }
                FrameHeader::Attachment(length) => {
                    self.count_attachment(length)?;
                    self.reserve_memory(length).await?;
                    self.memory.set_usage(self.attachment_bytes, true);
                    let bytes =
                        frame::read_body(&mut self.reader, length, length, read_timeout).await?;
                    self.attachments.push(EntryPayload::from(bytes));
                }
            }
        }
    }

    fn count_attachment(&mut self, bytes: usize) -> Result<(), LaneError> {
        self.attachment_bytes = self.attachment_bytes.saturating_add(bytes);
        if self.attachment_bytes > self.attachments_limit {
            let (bytes, limit) = (self.attachment_bytes, self.attachments_limit);
            return Err(FrameError::TooLong { bytes, limit }.into());
        }
        Ok(())
    }

    /// Reserves `bytes` of the queue. Waits until the agent has consumed enough earlier messages.
    async fn reserve_memory(&mut self, bytes: usize) -> Result<(), LaneError> {
        let taken = self.held_permit.as_ref().map_or(0, |held| held.0.num_permits());
        let permits = u32::try_from(bytes.min(self.queue_bytes_max - taken)).unwrap_or(u32::MAX);
        let permit = Arc::clone(&self.free_bytes).acquire_many_owned(permits).await;
        let permit = LargeEntryPermit(permit.map_err(|_closed| LaneError::AgentGone)?);
        match &mut self.held_permit {
            Some(held) => held.0.merge(permit.0),
            none => *none = Some(permit),
        }
        Ok(())
    }
}

/// Decodes a message. A long one is decoded on another thread, so that the connection does not
/// become silent.
async fn decode(bytes: Vec<u8>, attachments: Vec<EntryPayload>) -> Result<PeerMessage, LaneError> {
    if bytes.len() < PEER_LONG_MESSAGE_BYTES {
        return Ok(PeerMessage::decode(&bytes, attachments)?);
    }
    let decoded = spawn_blocking(move || PeerMessage::decode(&bytes, attachments)).await;
    Ok(decoded.map_err(|_panic| LaneError::AgentGone)??)
}
