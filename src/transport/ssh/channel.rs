//! One SSH channel as the transport of a session.

use crate::limits::{SESSION_END_TIMEOUT_S, SSH_INPUT_PACKETS_MAX};
use crate::runtime::network::admission::MemoryAccount;
use crate::runtime::network::connection::{
    AuthenticatedClient, Connection, Service, SessionRefusal, ShellEnd, ShellRequest,
};
use bytes::{Buf, Bytes};
use quorate_cluster::agent::event::EndCause;
use quorate_model::base::text::screen::ScreenSize;
use russh::server::Msg;
use russh::{Channel, ChannelMsg, ChannelReadHalf};
use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::oneshot;

/// SSH_EXTENDED_DATA_STDERR (RFC 4254, 5.2). Clients show this data to the user.
const STDERR: u32 = 1;

/// Runs one session over a channel that has requested one, and closes the channel.
pub(super) async fn serve<S: Service>(
    service: S,
    peer: AuthenticatedClient,
    channel: Channel<Msg>,
    memory: MemoryAccount,
    shell: Option<ShellRequest>,
) {
    let (from_client, to_client) = channel.split();
    let incoming = SharedIncoming::new(
        from_client,
        memory,
        shell.as_ref().is_some_and(|it| it.screen.is_some()),
    );
    let input = ChannelReader { incoming: incoming.clone(), rest: Bytes::new() };
    let connection = Connection::new(peer, input, to_client.make_writer(), incoming.gone());
    let (is_shell, (end, mut ended)) = (shell.is_some(), oneshot::channel());
    let shell = shell.map(|request| ShellRequest { end: Some(end), ..request });
    let served = service.serve(Connection { shell, ..connection }).await;
    let failure = |reason: &str| ShellEnd { status: 1, complaints: format!("quorate: {reason}\n") };
    let ShellEnd { status, complaints } = ended.try_recv().unwrap_or_else(|_| match served {
        Err(SessionRefusal(reason)) => failure(&reason),
        Ok(_) if is_shell => {
            failure("the session was ended. A commit without an answer may have taken effect")
        }
        Ok(cause) => {
            let is_orderly = matches!(cause, EndCause::Closed | EndCause::Shutdown);
            ShellEnd { status: u8::from(!is_orderly), complaints: String::new() }
        }
    });
    let farewell = async {
        if !complaints.is_empty() {
            to_client.extended_data_bytes(STDERR, complaints).await?;
        }
        // Send the exit status before the end of file. Otherwise, the client of OpenSSH reports a
        // failure of the connection.
        to_client.exit_status(status.into()).await?;
        to_client.eof().await?;
        to_client.close().await
    };
    match tokio::time::timeout(Duration::from_secs(SESSION_END_TIMEOUT_S), farewell).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::debug!(
            %error,
            "the connection ended before its channel was closed"
        ),
        Err(_) => tracing::debug!("the client did not close the channel in time"),
    }
}

/// The data from a client, used by `ChannelReader` and by `SharedIncoming::gone`.
///
/// Packets are taken from the connection immediately, and are kept until the session reads them.
/// The reason is that the connection delivers the packets of all its channels one after the other,
/// and window adjustments are among them. A session that waits for a larger window to write must
/// not stop the connection from delivering the adjustment.
///
/// Invariant: a single task polls both users of this data, because the channel only wakes the task
/// that polled it last. With a tokio channel between them, the task would wake itself for each
/// packet, which starts another thread of the runtime.
struct Incoming {
    channel: ChannelReadHalf,
    packets: VecDeque<Bytes>,
    packet_bytes: usize,
    memory: MemoryAccount,
    /// True if the client has stopped sending. It may still read.
    ended: bool,
    closed: bool,
    /// True if a new size of the terminal becomes part of the input.
    has_terminal: bool,
}

impl Incoming {
    /// Takes all available packets, up to the limit.
    fn take(&mut self, context: &mut Context<'_>) {
        while !self.closed && self.packets.len() < SSH_INPUT_PACKETS_MAX {
            let Poll::Ready(message) = pin!(self.channel.wait()).poll(context) else { return };
            self.closed = matches!(message, None | Some(ChannelMsg::Close));
            self.ended |= self.closed || matches!(message, Some(ChannelMsg::Eof));
            let data = match message {
                Some(ChannelMsg::Data { data }) => Some(data),
                Some(ChannelMsg::WindowChange { row_height, col_width, .. })
                    if self.has_terminal =>
                {
                    Some(ScreenSize::new(row_height, col_width).sequence().into())
                }
                Some(_) | None => None,
            };
            if let Some(data) = data
                && !self.ended
                && !data.is_empty()
            {
                self.packet_bytes = self.packet_bytes.saturating_add(data.len());
                self.packets.push_back(data);
                self.memory.set_usage(self.packet_bytes, false);
            }
        }
    }

    /// Drops all packets, including those that still arrive.
    fn give_up(&mut self) {
        self.closed = true;
        self.packets.clear();
        self.memory.set_usage(0, false);
    }

    /// Returns the next packet, or `None` at the end of the input.
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        self.take(context);
        match self.packets.pop_front() {
            None if self.ended => Poll::Ready(None),
            None => Poll::Pending,
            Some(packet) => {
                self.packet_bytes = self.packet_bytes.saturating_sub(packet.len());
                self.memory.set_usage(self.packet_bytes, false);
                // There is room for another packet now. Poll the channel, so that `gone` is woken
                // when it closes.
                self.take(context);
                Poll::Ready(Some(packet))
            }
        }
    }
}

/// The data from a client, shared by its two users.
#[derive(Clone)]
struct SharedIncoming(Arc<Mutex<Incoming>>);

impl SharedIncoming {
    fn new(channel: ChannelReadHalf, memory: MemoryAccount, has_terminal: bool) -> Self {
        let incoming = Incoming {
            channel,
            packets: VecDeque::new(),
            packet_bytes: 0,
            memory,
            ended: false,
            closed: false,
            has_terminal,
        };
        Self(Arc::new(Mutex::new(incoming)))
    }

    fn lock(&self) -> MutexGuard<'_, Incoming> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Completes when the channel is closed, or when there is no memory for the waiting packets.
    async fn gone(self) {
        let shortage = self.lock().memory.shortage();
        let closed = poll_fn(|context| {
            let mut incoming = self.lock();
            incoming.take(context);
            if incoming.closed { Poll::Ready(()) } else { Poll::Pending }
        });
        tokio::select! {
            () = closed => {}
            () = shortage.wait() => self.lock().give_up(),
        }
    }
}

/// The data from a client, as a stream of bytes.
struct ChannelReader {
    incoming: SharedIncoming,
    /// The part of the last packet that did not fit into the buffer of the reader.
    rest: Bytes,
}

impl AsyncRead for ChannelReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.rest.has_remaining() {
            let next = self.incoming.lock().poll_next(context);
            match ready!(next) {
                Some(packet) => self.rest = packet,
                None => return Poll::Ready(Ok(())),
            }
        }
        let len = self.rest.remaining().min(buffer.remaining());
        buffer.put_slice(&self.rest.split_to(len));
        Poll::Ready(Ok(()))
    }
}
