//! Communication with a supervisor such as systemd: status messages (sd_notify(3)) and signals.

use std::env;
use std::ffi::{OsStr, OsString};
use std::io::{self, IsTerminal};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

/// The time for a start without a data converter. `TimeoutStartSec` in the unit is the same.
const USUAL_START: Duration = Duration::from_secs(300);
/// The environment variable with the supervisor's socket.
const VARIABLE: &str = "NOTIFY_SOCKET";

/// The supervisor's socket, if there is one.
#[derive(Debug, Clone, Default)]
pub(crate) struct Supervisor {
    socket: Option<OsString>,
}

impl Supervisor {
    /// Reads the socket from the environment.
    pub(crate) fn from_environment() -> Self {
        Self { socket: env::var_os(VARIABLE).filter(|name| !name.is_empty()) }
    }

    /// Reports that the agent has started.
    pub(crate) fn ready(&self, status: &str) {
        self.notify(&format!("READY=1\nSTATUS={}", one_line(status)));
    }

    /// Reports a status text for operators.
    pub(crate) fn status(&self, status: &str) {
        self.notify(&format!("STATUS={}", one_line(status)));
    }

    /// Reports that the start can take this much longer than usual, so that the supervisor does not
    /// end the process.
    pub(crate) fn starts_later(&self, by: Duration) {
        let until = by.saturating_add(USUAL_START).as_micros();
        self.notify(&format!("EXTEND_TIMEOUT_USEC={until}"));
    }

    /// Resets the watchdog of the supervisor.
    pub(crate) fn alive(&self) {
        self.notify("WATCHDOG=1");
    }

    /// Reports that the agent is stopping.
    pub(crate) fn stopping(&self) {
        self.notify("STOPPING=1\nSTATUS=stopping");
    }

    fn notify(&self, message: &str) {
        let Some(socket) = &self.socket else { return };
        if let Err(error) = send(socket, message) {
            tracing::warn!(socket = ?socket, %error, "could not notify the supervisor");
        }
    }
}

fn send(socket: &OsStr, message: &str) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    // A supervisor that does not read its socket must not block the agent.
    sender.set_nonblocking(true)?;
    sender.send_to_addr(message.as_bytes(), &address).map(drop)
}

fn one_line(text: &str) -> String {
    text.replace(['\n', '\r'], " ")
}

/// The signals that the process handles.
#[derive(Debug)]
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
    on_hangup: SignalMeaning,
}

/// The meaning of a signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SignalMeaning {
    /// The process must stop. Contains the name of the signal.
    Stop(&'static str),
    /// The process must read its configuration file again.
    Reload,
}

impl Signals {
    /// Catches the signals, so that they no longer end the process at once. Must be called in an
    /// async runtime.
    ///
    /// # Errors
    /// If the signals cannot be caught.
    pub(crate) fn catch() -> io::Result<Self> {
        let terminate = signal(SignalKind::terminate())?;
        let interrupt = signal(SignalKind::interrupt())?;
        let hangup = signal(SignalKind::hangup())?;
        // Without a supervisor, the signal means that the terminal was closed.
        let stops = io::stdin().is_terminal();
        let on_hangup = if stops { SignalMeaning::Stop("SIGHUP") } else { SignalMeaning::Reload };
        Ok(Self { terminate, interrupt, hangup, on_hangup })
    }

    /// Waits for a signal with a meaning.
    pub(crate) async fn received(&mut self) -> SignalMeaning {
        tokio::select! {
            _ = self.terminate.recv() => SignalMeaning::Stop("SIGTERM"),
            _ = self.interrupt.recv() => SignalMeaning::Stop("SIGINT"),
            _ = self.hangup.recv() => self.on_hangup,
        }
    }
}

/// Ends the process on SIGTERM and SIGINT until this value is dropped.
pub(crate) struct StartSignals {
    _until_started: oneshot::Sender<()>,
}

impl StartSignals {
    /// Catches all signals that have a meaning. The first process of a container gets no others. During
    /// the start there is nothing to read again, so SIGHUP has no effect yet.
    ///
    /// # Errors
    /// If the signals cannot be caught.
    pub(crate) fn catch() -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        let (until_started, started) = oneshot::channel::<()>();
        let in_runtime = runtime.enter();
        // tokio never removes a handler.
        drop(signal(SignalKind::user_defined1())?);
        drop(signal(SignalKind::user_defined2())?);
        if !io::stdin().is_terminal() {
            drop(signal(SignalKind::hangup())?);
        }
        let (mut terminate, mut interrupt) =
            (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
        drop(in_runtime);
        std::thread::Builder::new().name("start".to_owned()).spawn(move || {
            runtime.block_on(async {
                tokio::select! {
                    biased;
                    _ = started => {}
                    _ = terminate.recv() => end_process("SIGTERM"),
                    _ = interrupt.recv() => end_process("SIGINT"),
                }
            });
        })?;
        Ok(Self { _until_started: until_started })
    }
}

#[expect(
    clippy::exit,
    clippy::disallowed_methods,
    reason = "nothing was served yet, and a start can end at any moment"
)]
fn end_process(signal: &str) {
    tracing::info!(signal, "received a signal, stopping before the agent has started");
    std::process::exit(0);
}

#[cfg(test)]
mod tests {
    use super::Supervisor;
    use std::ffi::OsString;
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};
    use std::time::Duration;

    fn receive(receiver: &UnixDatagram) -> String {
        let mut buffer = [0; 256];
        let len = receiver.recv(&mut buffer).unwrap();
        String::from_utf8(buffer[..len].to_vec()).unwrap()
    }

    #[test]
    fn the_supervisor_receives_all_messages() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("notify");
        let receiver = UnixDatagram::bind(&path).unwrap();
        let supervisor = Supervisor { socket: Some(path.into()) };
        supervisor.status("recovering");
        supervisor.starts_later(Duration::from_secs(60));
        supervisor.ready("serving\non 830");
        supervisor.stopping();
        assert_eq!(receive(&receiver), "STATUS=recovering");
        assert_eq!(receive(&receiver), "EXTEND_TIMEOUT_USEC=360000000");
        assert_eq!(receive(&receiver), "READY=1\nSTATUS=serving on 830");
        assert_eq!(receive(&receiver), "STOPPING=1\nSTATUS=stopping");
    }

    #[test]
    fn a_socket_in_the_abstract_namespace_is_supported() {
        let name = format!("quorate-test-{}", std::process::id());
        let address = SocketAddr::from_abstract_name(&name).unwrap();
        let receiver = UnixDatagram::bind_addr(&address).unwrap();
        Supervisor { socket: Some(OsString::from(format!("@{name}"))) }.stopping();
        assert_eq!(receive(&receiver), "STOPPING=1\nSTATUS=stopping");
    }

    #[test]
    fn without_a_supervisor_nothing_happens() {
        Supervisor::default().ready("serving");
        Supervisor { socket: Some("/does/not/exist".into()) }.ready("serving");
    }
}
