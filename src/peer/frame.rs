//! Frames between members. A frame consists of a length of 31 bits, in big-endian order, and that
//! number of bytes. An empty frame is a ping, which shows that the sender is alive.
//!
//! If the highest bit of the length is set, the frame is not a message, but an attachment of the
//! next message.

use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// Bytes that are read at a time.
const READ_CHUNK_BYTES: usize = 64 << 10;
/// Bytes of the length of a frame.
pub(super) const HEADER_BYTES: usize = 4;

/// The reason why a frame could not be read or written.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    #[error("no data received for {} ms", .0.as_millis())]
    ReadTimeout(Duration),
    #[error("no data could be sent for {} ms", .0.as_millis())]
    WriteTimeout(Duration),
    #[error("a frame of {bytes} bytes is too long, the limit is {limit}")]
    TooLong { bytes: usize, limit: usize },
    /// The member itself has closed the connection, with the TLS alert close_notify (RFC 8446,
    /// 6.1).
    #[error("the member has closed the connection")]
    ClosedByPeer,
    #[error("the connection was interrupted")]
    Interrupted,
    #[error(transparent)]
    Io(io::Error),
}

impl From<io::Error> for FrameError {
    fn from(error: io::Error) -> Self {
        let kind = error.kind();
        let closed = [io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset];
        if closed.contains(&kind) { Self::Interrupted } else { Self::Io(error) }
    }
}

/// The kind and the length of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FrameHeader {
    Message(usize),
    /// An attachment of the next message.
    Attachment(usize),
}

/// The bit of the length that marks an attachment.
const ATTACHMENT: u32 = 1 << 31;

/// Reads the next frame, of at most `limit` bytes. Each chunk of it must arrive in time.
pub(super) async fn read<R: AsyncRead + Unpin>(
    reader: &mut R,
    limit: usize,
    read_timeout: Duration,
) -> Result<Vec<u8>, FrameError> {
    match read_header(reader, read_timeout).await? {
        FrameHeader::Message(length) => read_body(reader, length, limit, read_timeout).await,
        FrameHeader::Attachment(bytes) => Err(FrameError::TooLong { bytes, limit: 0 }),
    }
}

/// Reads the header of the next frame. The body follows.
pub(super) async fn read_header<R: AsyncRead + Unpin>(
    reader: &mut R,
    read_timeout: Duration,
) -> Result<FrameHeader, FrameError> {
    let mut header = Vec::with_capacity(HEADER_BYTES);
    fill(reader, &mut header, HEADER_BYTES, read_timeout).await?;
    let header = header.first_chunk::<HEADER_BYTES>().copied().unwrap_or_default();
    let length_field = u32::from_be_bytes(header);
    let length = usize::try_from(length_field & !ATTACHMENT).unwrap_or(usize::MAX);
    let is_attachment = length_field & ATTACHMENT != 0;
    Ok(if is_attachment { FrameHeader::Attachment(length) } else { FrameHeader::Message(length) })
}

/// Reads the body of a frame.
pub(super) async fn read_body<R: AsyncRead + Unpin>(
    reader: &mut R,
    length: usize,
    limit: usize,
    read_timeout: Duration,
) -> Result<Vec<u8>, FrameError> {
    if length > limit {
        return Err(FrameError::TooLong { bytes: length, limit });
    }
    // The system provides the memory only as the bytes arrive. A growing buffer would be copied,
    // and while this thread copies a hundred megabytes, it sends no pings.
    let mut frame = Vec::with_capacity(length);
    fill(reader, &mut frame, length, read_timeout).await?;
    Ok(frame)
}

async fn fill<R: AsyncRead + Unpin>(
    reader: &mut R,
    buffer: &mut Vec<u8>,
    length: usize,
    read_timeout: Duration,
) -> Result<(), FrameError> {
    while buffer.len() < length {
        let missing = length.saturating_sub(buffer.len()).min(READ_CHUNK_BYTES);
        let mut part = (&mut *reader).take(u64::try_from(missing).unwrap_or(u64::MAX));
        let read = timeout(read_timeout, part.read_buf(buffer)).await;
        if read.map_err(|_elapsed| FrameError::ReadTimeout(read_timeout))?? == 0 {
            return Err(FrameError::ClosedByPeer);
        }
        // The same task also sends. While a long frame arrives fast, the runtime would let it do
        // nothing else, and the other member would take the silence for a failure.
        if buffer.len() < length {
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}

/// Writes one frame and flushes it.
pub(super) async fn write<W: AsyncWrite + Unpin>(
    writer: &mut W,
    frame: &[u8],
    write_timeout: Duration,
) -> Result<(), FrameError> {
    write_all(writer, &header(frame), write_timeout).await?;
    write_all(writer, frame, write_timeout).await?;
    flush(writer, write_timeout).await
}

/// Returns the header of a message.
pub(super) fn header(frame: &[u8]) -> [u8; HEADER_BYTES] {
    // The limits of the connections are below 2^31 bytes.
    u32::try_from(frame.len()).unwrap_or(u32::MAX).to_be_bytes()
}

/// Returns the header of an attachment.
pub(super) fn attachment_header(bytes: &[u8]) -> [u8; HEADER_BYTES] {
    (u32::from_be_bytes(header(bytes)) | ATTACHMENT).to_be_bytes()
}

/// Writes everything. Each part must be accepted within `write_timeout`.
pub(super) async fn write_all<W: AsyncWrite + Unpin>(
    writer: &mut W,
    bytes: &[u8],
    write_timeout: Duration,
) -> Result<(), FrameError> {
    let mut rest = bytes;
    while !rest.is_empty() {
        let written = timeout(write_timeout, writer.write(rest)).await;
        let written = written.map_err(|_elapsed| FrameError::WriteTimeout(write_timeout))??;
        rest = match rest.get(written..) {
            Some(rest) if written > 0 => rest,
            Some(_) | None => return Err(FrameError::Interrupted),
        };
    }
    Ok(())
}

/// Flushes everything that was written.
pub(super) async fn flush<W: AsyncWrite + Unpin>(
    writer: &mut W,
    write_timeout: Duration,
) -> Result<(), FrameError> {
    timeout(write_timeout, writer.flush())
        .await
        .map_err(|_elapsed| FrameError::WriteTimeout(write_timeout))??;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{FrameError, read, read_body, write};
    use std::time::Duration;
    use tokio::io::{AsyncWriteExt, duplex};

    const SHORT: Duration = Duration::from_millis(1_500);

    #[tokio::test]
    async fn frames_arrive_unchanged_and_in_order() {
        let (mut ours, mut theirs) = duplex(7);
        let frames = [b"".to_vec(), b"a".to_vec(), vec![3; 1000]];
        let sent = frames.clone();
        let sender = tokio::spawn(async move {
            for frame in sent {
                write(&mut ours, &frame, SHORT).await.unwrap();
            }
        });
        for frame in frames {
            assert_eq!(read(&mut theirs, 1000, SHORT).await.unwrap(), frame);
        }
        assert!(matches!(read(&mut theirs, 1000, SHORT).await, Err(FrameError::ClosedByPeer)));
        sender.await.unwrap();
    }

    #[tokio::test]
    async fn a_frame_with_a_too_long_length_is_rejected_immediately() {
        let (mut ours, mut theirs) = duplex(64);
        ours.write_all(&1001_u32.to_be_bytes()).await.unwrap();
        let error = read(&mut theirs, 1000, SHORT).await.unwrap_err();
        assert!(matches!(error, FrameError::TooLong { bytes: 1001, limit: 1000 }));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_frame_is_accepted_but_not_silence_within_a_frame() {
        let (mut ours, mut theirs) = duplex(64);
        let reader = tokio::spawn(async move {
            let slow = read(&mut theirs, 1000, SHORT).await;
            (slow, read(&mut theirs, 1000, SHORT).await)
        });
        for byte in [0, 0, 0, 2, 7, 8, 0, 0, 0, 2, 7] {
            ours.write_all(&[byte]).await.unwrap();
            tokio::time::sleep(SHORT / 2).await;
        }
        let (slow, silent) = reader.await.unwrap();
        assert_eq!(slow.unwrap(), [7, 8]);
        assert!(matches!(silent, Err(FrameError::ReadTimeout(_))));
    }

    /// All bytes of the frame are there already, so reading it never has to wait.
    #[tokio::test]
    async fn signs_of_life_are_sent_while_a_long_frame_arrives() {
        let (mut ours, mut theirs) = duplex(1 << 20);
        let mut endless = tokio::io::repeat(0);
        let length = 16 << 20;
        let send = async {
            for _ in 0..20 {
                write(&mut ours, b"", SHORT).await.unwrap();
            }
        };
        tokio::select! {
            biased;
            _ = read_body(&mut endless, length, length, SHORT) => panic!("nothing was sent"),
            () = send => {}
        }
        assert_eq!(read(&mut theirs, 0, SHORT).await.unwrap(), b"");
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_fails_if_the_receiver_does_not_read() {
        let (mut ours, _theirs) = duplex(64);
        let error = write(&mut ours, &[0; 100], SHORT).await.unwrap_err();
        assert!(matches!(error, FrameError::WriteTimeout(_)));
    }
}
