//! The link to one receiver, over either transport.

use super::delivery::Delivery;
use super::receiver::Order;
use super::udp::UdpLink;
use crate::service::ClientSession;
use quorate_protocols::push::configured::Destination;
use quorate_protocols::push::messages::{PushEncoding, PushMessage};
use quorate_protocols::push::udp_notif::SAFE_MESSAGE_BYTES_MAX;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// More than the bytes that a notification has around the edits of its patch.
const AROUND_PATCH_BYTES: usize = 1000;

/// An open transport.
pub(super) struct Link {
    /// The name of this member, which each message gets.
    member: String,
    encoding: PushEncoding,
    uses_envelope: bool,
    message_ids: Arc<AtomicU32>,
    transport: LinkTransport,
    /// See `ReceiverState`.
    pub(super) long_message_bytes: Option<usize>,
}

enum LinkTransport {
    Udp(UdpLink),
    Application(Delivery),
}

/// The reason why a message has not left.
#[derive(Debug, thiserror::Error)]
pub(super) enum LinkError {
    #[error("{0}")]
    Unreachable(String),
    /// The transport still works.
    #[error("a message has {bytes} bytes, and this receiver takes {bytes_max}: select less")]
    TooBig { bytes: usize, bytes_max: usize },
}

impl Link {
    pub(super) async fn open(session: &ClientSession, order: &Order) -> Result<Self, LinkError> {
        let cluster = session.service.cluster();
        let transport = match &order.receiver.destination {
            Destination::Udp(destination) => {
                LinkTransport::Udp(UdpLink::open(destination, cluster.publisher_id()).await?)
            }
            Destination::Application { transport, configuration } => {
                LinkTransport::Application(Delivery::new(session, order, transport, configuration)?)
            }
        };
        Ok(Self {
            member: cluster.node_name.clone(),
            encoding: order.options.encoding,
            uses_envelope: order.uses_envelope,
            message_ids: Arc::clone(&order.message_ids),
            transport,
            long_message_bytes: None,
        })
    }

    /// Returns the size of the longest patch that every collector receives whole.
    pub(super) fn patch_bytes_max(&self) -> usize {
        match &self.transport {
            LinkTransport::Udp(udp) => udp
                .message_bytes_max()
                .min(SAFE_MESSAGE_BYTES_MAX)
                .saturating_sub(AROUND_PATCH_BYTES),
            LinkTransport::Application(_) => usize::MAX,
        }
    }

    /// Sends messages in their order, up to the first error.
    pub(super) async fn send(
        &mut self,
        session: &ClientSession,
        messages: Vec<PushMessage>,
    ) -> Result<(), LinkError> {
        for message in messages {
            let id = self.message_ids.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
            let PushMessage(chunks) = match self.uses_envelope {
                true => self.encoding.enveloped(&self.member, id, message),
                false => self.encoding.sent_by(&self.member, message),
            };

            let bytes_max = match &self.transport {
                LinkTransport::Udp(udp) => udp.message_bytes_max(),
                LinkTransport::Application(_) => crate::limits::DELIVERED_BYTES_MAX,
            };
            if chunks.total_bytes() > bytes_max {
                return Err(LinkError::TooBig { bytes: chunks.total_bytes(), bytes_max });
            }

            match &mut self.transport {
                LinkTransport::Udp(udp) => {
                    if chunks.total_bytes() > SAFE_MESSAGE_BYTES_MAX {
                        self.long_message_bytes = Some(chunks.total_bytes());
                    }
                    udp.send(session, self.encoding, id, chunks).await?;
                }
                LinkTransport::Application(delivery) => delivery.send(session, chunks).await?,
            }
        }
        Ok(())
    }

    /// Waits until the transport reports that the receiver is gone.
    pub(super) async fn broken(&self) -> LinkError {
        match &self.transport {
            LinkTransport::Udp(udp) => udp.broken().await,
            LinkTransport::Application(delivery) => delivery.broken().await,
        }
    }
}
