//! Call home (RFC 8071): this node opens the TCP connection, and then is the SSH server as usual.

use super::stream::Stream;
use super::{Acceptor, Service};
use crate::base::limits::{CALL_HOME_CONNECT_S, CALL_HOME_PAUSE_S_MAX};
use crate::runtime::clock;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::Tasks;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// The time between two looks at whether this node leads.
const LOOK_PAUSE: Duration = Duration::from_millis(100);

/// A connection that has lasted so long counts as a success.
const STEADY: Duration = Duration::from_secs(10);

const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// Returns whether this node is the one that calls. A manager must see a cluster as one device.
pub(crate) type IsCaller = Arc<dyn Fn() -> bool + Send + Sync>;

/// The calls to one manager.
pub(super) struct HomeCall<S> {
    pub(super) manager: String,
    pub(super) is_caller: IsCaller,
    pub(super) acceptor: Acceptor<S>,
    pub(super) tasks: Tasks,
}

impl<S: Service> HomeCall<S> {
    /// Keeps one connection to the manager while this node is the caller, until the shutdown signal.
    pub(super) async fn run(self, mut shutdown: Shutdown) {
        let (mut pause, manager) = (Duration::ZERO, &self.manager);
        loop {
            let dial = async {
                // A new leader calls at once.
                if timeout(pause, self.becomes_caller(false)).await.is_ok() {
                    pause = Duration::ZERO;
                }
                self.becomes_caller(true).await;
                timeout(Duration::from_secs(CALL_HOME_CONNECT_S), TcpStream::connect(manager))
                    .await?
            };
            let dialled = tokio::select! {
                () = shutdown.requested() => return,
                dialled = dial => dialled,
            };
            let lasted = clock::stopwatch();
            let ended = match dialled {
                Ok(stream) => self.serve(stream, &shutdown).await,
                Err(error) => Err(error),
            };
            let last_pause = if lasted() >= STEADY { Duration::ZERO } else { pause };
            pause = next_pause(last_pause);
            match ended {
                Err(error) if pause != last_pause => {
                    tracing::warn!(manager, %error, pause_s = pause.as_secs(), "could not call home, trying again")
                }
                Ok(()) if pause != last_pause => {
                    let seconds = lasted().as_secs();
                    tracing::info!(
                        manager,
                        seconds,
                        pause_s = pause.as_secs(),
                        "the call has ended"
                    )
                }
                Ok(()) | Err(_) => tracing::debug!(manager, "the call has ended"),
            }
        }
    }

    async fn becomes_caller(&self, wanted: bool) {
        while (self.is_caller)() != wanted {
            sleep(LOOK_PAUSE).await;
        }
    }

    async fn serve(&self, stream: TcpStream, shutdown: &Shutdown) -> io::Result<()> {
        let source = stream.peer_addr()?;
        let stream = Stream::new(stream);
        let served = self.acceptor.accept(stream.clone(), source, &self.tasks, shutdown);
        let served =
            served.ok_or_else(|| io::Error::other("there are too many SSH connections"))?;
        tracing::info!(manager = self.manager, "called home");
        let hang_up = async {
            while (self.is_caller)() {
                self.becomes_caller(false).await;
                // The request that has moved the leadership still gets its reply.
                sleep(FIRST_PAUSE).await;
            }
            stream.close();
        };
        let mut served = Box::pin(served);
        tokio::select! {
            () = &mut served => {}
            () = hang_up => served.await,
        }
        Ok(())
    }
}

fn next_pause(last: Duration) -> Duration {
    (last * 2).clamp(FIRST_PAUSE, Duration::from_secs(CALL_HOME_PAUSE_S_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pauses_double_up_to_a_minute() {
        let pauses = std::iter::successors(Some(Duration::ZERO), |last| Some(next_pause(*last)));
        let seconds: Vec<u64> = pauses.take(9).map(|pause| pause.as_secs()).collect();
        assert_eq!(seconds, [0, 1, 2, 4, 8, 16, 32, 60, 60]);
    }
}
