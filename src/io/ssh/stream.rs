//! A TCP connection that can be closed while another task reads and writes it.

use rustix::net::sockopt::set_tcp_quickack;
use rustix::net::{Shutdown, shutdown};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Notify;

/// Bytes that are read at once. More are read for a long packet. This saves system calls, because
/// the library reads each packet in two steps, and short packets arrive together. After a read of
/// at most this length, the client may be holding back another short packet until it gets an
/// acknowledgement.
pub(super) const READ_AHEAD_BYTES: usize = 4 << 10;

/// A connection that several tasks share.
#[derive(Debug, Clone)]
pub(super) struct Stream(Arc<TcpStream>, Arc<FirstInput>);

/// Notifies a task of the first input.
#[derive(Debug, Default)]
struct FirstInput {
    has_arrived: AtomicBool,
    arrived: Notify,
}

impl Stream {
    pub(super) fn new(stream: TcpStream) -> Self {
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "could not disable Nagle's algorithm");
        }
        Self(Arc::new(stream), Arc::default())
    }

    /// Ends reading and writing for all tasks.
    pub(super) fn close(&self) {
        if let Err(error) = shutdown(&*self.0, Shutdown::Both) {
            tracing::debug!(%error, "the connection was already closed");
        }
    }

    /// Waits until the client has sent data. Only one task can wait.
    pub(super) async fn first_input(&self) {
        self.1.arrived.notified().await;
    }

    /// Acknowledges received data immediately, and not together with a reply.
    ///
    /// A client that uses Nagle's algorithm holds back its next packet until it gets this
    /// acknowledgement. The client of OpenSSH does so for subsystems. Without this function, it
    /// would wait for 40 ms in the key exchange, and after each short packet that has no reply.
    fn acknowledge(&self) {
        if let Err(error) = set_tcp_quickack(&*self.0, true) {
            tracing::trace!(%error, "could not acknowledge received data immediately");
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            ready!(self.0.poll_read_ready(context))?;
            match self.0.try_read_buf(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
                Ok(len) => {
                    if len > 0 && !self.1.has_arrived.swap(true, Ordering::Relaxed) {
                        self.1.arrived.notify_one();
                    }
                    if len <= READ_AHEAD_BYTES {
                        self.acknowledge();
                    }
                    return Poll::Ready(Ok(()));
                }
            }
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.0.poll_write_ready(context))?;
            match self.0.try_write(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.0.poll_write_ready(context))?;
            match self.0.try_write_vectored(slices) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(shutdown(&*self.0, Shutdown::Write).map_err(io::Error::from))
    }
}
