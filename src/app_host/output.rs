//! Writes to an application. A long text is printed on a thread of its own, as fast as the
//! application reads it, so that it takes little memory and delays nobody else.

use super::traces::Tap;
use crate::app_protocol::changes::ChunkSink;
use crate::limits::{APPLICATION_WRITE_STALL_S, SHORT_FILTER_STEPS};
use crate::runtime::computations::priority;
use quorate_model::base::steps::{Steps, Stopped};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::service::applications::output";

/// Lines are written together until they have this many bytes.
const BATCH_BYTES: usize = 32 << 10;
/// Steps between two checks whether somebody still waits for a long text.
const STEPS_PER_LOOK: u64 = 64 << 10;

/// A message for an application.
pub(crate) enum QueuedMessage {
    Line(Vec<u8>),
    /// A line that is printed when it reaches the front of the queue.
    Unprinted(Box<dyn Print>),
    /// The end of the connection.
    End,
}

/// Prints a text: gives all its chunks but the last one to the sink, and returns the last one. It
/// may be called a second time, with more steps.
pub(crate) trait Print:
    Fn(&Steps<'_>, ChunkSink<'_>) -> Result<Vec<u8>, Stopped> + Send + 'static
{
}

impl<T: Fn(&Steps<'_>, ChunkSink<'_>) -> Result<Vec<u8>, Stopped> + Send + 'static> Print for T {}

/// A text that is being printed.
pub(crate) enum Printing {
    Short(Option<Vec<u8>>),
    Long(mpsc::Receiver<Printed>),
}

/// A chunk of a text.
pub(crate) enum Printed {
    More(Vec<u8>),
    Last(Vec<u8>),
}

impl Printing {
    /// Prints a short text at once, and begins to print a long one.
    pub(crate) fn start(print: impl Print) -> Self {
        if let Ok(text) = print(&Steps::only(SHORT_FILTER_STEPS), &mut |_| Err(Stopped)) {
            return Self::Short(Some(text));
        }
        let (sender, chunks) = mpsc::channel(1);
        // The thread needs no owner: it ends soon after the receiver is dropped.
        let thread = std::thread::Builder::new().name("application".to_owned()).spawn(move || {
            let permit = priority::try_normal_permit();
            if permit.is_none() {
                priority::lower();
            }

            let send = |chunk| sender.blocking_send(chunk).map_err(|_dropped| Stopped);
            let grant = || if sender.is_closed() { 0 } else { STEPS_PER_LOOK };
            let last = print(&Steps::granted_by(&grant), &mut |chunk| send(Printed::More(chunk)));
            last.and_then(|last| send(Printed::Last(last))).is_ok()
        });
        if let Err(error) = thread {
            tracing::warn!(target: LOG_TARGET, %error, "could not start a thread for an application");
        }
        Self::Long(chunks)
    }

    /// Returns the next chunk. `None` before the last chunk means that the printing has failed.
    pub(crate) async fn next(&mut self) -> Option<Printed> {
        match self {
            Self::Short(text) => text.take().map(Printed::Last),
            Self::Long(chunks) => chunks.recv().await,
        }
    }
}

/// Writes the messages of `outbox` up to the end.
///
/// # Errors
/// The application has closed the connection, or has stopped reading.
pub(crate) async fn write_messages(
    outbox: &mut mpsc::Receiver<QueuedMessage>,
    writer: &mut (dyn AsyncWrite + Unpin + Send),
    tap: &Tap,
) -> io::Result<()> {
    let mut text = Vec::new();
    while let Some(message) = outbox.recv().await {
        match message {
            QueuedMessage::End => break,
            QueuedMessage::Line(line) if text.is_empty() => text = line,
            QueuedMessage::Line(line) => text.extend(line),
            QueuedMessage::Unprinted(print) => {
                write(writer, tap, &std::mem::take(&mut text)).await?;
                let mut printing = Printing::start(print);
                text = loop {
                    match printing.next().await {
                        Some(Printed::More(chunk)) => write(writer, tap, &chunk).await?,
                        Some(Printed::Last(chunk)) => break chunk,
                        None => return Err(io::Error::other("could not print a long message")),
                    }
                };
            }
        }
        if outbox.is_empty() || text.len() >= BATCH_BYTES {
            write(writer, tap, &std::mem::take(&mut text)).await?;
        }
    }
    write(writer, tap, &text).await
}

/// Writes everything. The application can read as slowly as it wants, but it must not stop.
async fn write(
    writer: &mut (dyn AsyncWrite + Unpin + Send),
    tap: &Tap,
    mut rest: &[u8],
) -> io::Result<()> {
    tap.sent(rest);
    while !rest.is_empty() {
        let write = timeout(Duration::from_secs(APPLICATION_WRITE_STALL_S), writer.write(rest));
        let stalled =
            |_| io::Error::other(format!("it read nothing for {APPLICATION_WRITE_STALL_S} s"));
        let written = write.await.map_err(stalled)??;
        rest = rest.get(written..).filter(|_| written > 0).ok_or(io::ErrorKind::WriteZero)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{APPLICATION_WRITE_STALL_S, QueuedMessage, Tap, write_messages};
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn an_application_that_stops_reading_loses_its_connection() {
        let ((mut writer, _reader), began) = (tokio::io::duplex(4), Instant::now());
        let (sender, mut outbox) = tokio::sync::mpsc::channel(1);
        assert!(sender.send(QueuedMessage::Line(b"12345".to_vec())).await.is_ok());
        let error = write_messages(&mut outbox, &mut writer, &Tap::default()).await.unwrap_err();
        assert_eq!(error.to_string(), "it read nothing for 60 s");
        assert_eq!(began.elapsed().as_secs(), APPLICATION_WRITE_STALL_S);
    }
}
