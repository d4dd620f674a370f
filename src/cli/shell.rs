//! `quorate cli`: connects this terminal to the command line of the agent.

use crate::daemon::configuration::{DEFAULT_SOCKET, sibling_socket_path};
use crate::runtime::network::connection::{ShellEnd, ShellRequest};
use anyhow::Context;
use clap::Args;
use quorate_model::base::text::screen::ScreenSize;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::termios::{OptionalActions, Termios, isatty, tcgetattr, tcgetwinsize, tcsetattr};
use std::env::VarError;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread;
use tokio::signal::unix::{SignalKind, signal};

const AFTER_HELP: &str = "\
Examples:
  quorate cli
  quorate cli 'show configuration | display json'
  quorate cli 'configure; load merge; commit' < changes.txt";

const NO_END: &str = "the agent has refused or ended the session: see its log. A commit without an \
    answer may have taken effect";

/// Open the agent's CLI as the current user.
///
/// Without a terminal, the commands are read from standard input. The first error then ends them with
/// the exit status 1, and changes that are not committed are discarded.
#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(super) struct ShellArguments {
    /// The agent's local socket.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", hide_env_values = true, default_value = DEFAULT_SOCKET)]
    socket: PathBuf,
    /// Commands to run, separated by semicolons.
    #[arg(value_name = "COMMANDS")]
    commands: Vec<String>,
    /// For OpenSSH's ForceCommand: run the client's commands, if any.
    #[arg(long, conflicts_with = "commands")]
    forced: bool,
}

/// Passes all keys to the agent, until this value is dropped.
struct RawTerminal(Termios);

impl RawTerminal {
    fn begin() -> io::Result<Self> {
        let usual = tcgetattr(io::stdin())?;
        let mut raw = usual.clone();
        raw.make_raw();
        tcsetattr(io::stdin(), OptionalActions::Now, &raw)?;
        Ok(Self(usual))
    }
}

impl Drop for RawTerminal {
    fn drop(&mut self) {
        // A terminal that has gone needs no settings.
        tcsetattr(io::stdin(), OptionalActions::Now, &self.0).ok();
    }
}

impl ShellArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let screen = (isatty(io::stdin()) && isatty(io::stdout())).then(screen_size);
        let command = match self.forced {
            true => match std::env::var("SSH_ORIGINAL_COMMAND") {
                Err(VarError::NotUnicode(_)) => anyhow::bail!("the command is not valid UTF-8"),
                command => command.ok(),
            },
            false => (!self.commands.is_empty()).then(|| self.commands.join(" ")),
        };
        let socket = connect(&self.socket, &ShellRequest { screen, command, end: None })?;
        let terminal = screen.map(|_| RawTerminal::begin()).transpose()?;
        if terminal.is_some() {
            report_new_sizes(socket.try_clone()?)?;
        }
        let mut to_agent = socket.try_clone()?;
        // This thread is not joined, because it may wait for input for ever.
        thread::spawn(move || {
            drop(super::netconf::copy(&mut io::stdin(), &mut to_agent));
            // The input of a client that was killed behind OpenSSH may be cut, and must not be carried out.
            drop(to_agent.shutdown(if has_reader() { Shutdown::Write } else { Shutdown::Both }));
        });
        let trailer = copy_output(socket, &mut io::stdout());
        drop(terminal);
        let trailer = match trailer {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                return Ok(ExitCode::FAILURE);
            }
            // The thread above has ended the session, not the agent.
            Ok(trailer) if trailer.is_empty() && !has_reader() => return Ok(ExitCode::FAILURE),
            other => other.context("cannot write to standard output")?,
        };
        let ended: Option<ShellEnd> = serde_json::from_slice(&trailer).ok();
        let ShellEnd { status, complaints } = ended.context(NO_END)?;
        io::stderr().write_all(complaints.as_bytes())?;
        Ok(ExitCode::from(status))
    }
}

/// Opens a session of the command line at the agent with this local socket.
fn connect(socket: &Path, request: &ShellRequest) -> anyhow::Result<UnixStream> {
    let path = sibling_socket_path(socket, "cli");
    let mut socket = UnixStream::connect(&path)
        .with_context(|| format!("cannot reach an agent at {}", path.display()))?;
    // If the agent refuses the session, the missing end says so.
    socket.write_all((serde_json::to_string(request)? + "\n").as_bytes()).ok();
    Ok(socket)
}

/// Carries out commands that read all of `input` before they print anything.
pub(super) fn run_script(
    socket: &Path,
    commands: String,
    input: &str,
    output: &mut dyn Write,
) -> anyhow::Result<ShellEnd> {
    let mut socket =
        connect(socket, &ShellRequest { screen: None, command: Some(commands), end: None })?;
    // If the agent refuses the input, the end says why.
    socket.write_all(input.as_bytes()).ok();
    let trailer = copy_output(socket, output).context("cannot write the output")?;
    serde_json::from_slice(&trailer).ok().context(NO_END)
}

fn screen_size() -> ScreenSize {
    let size = tcgetwinsize(io::stdout());
    size.map_or(ScreenSize::new(0, 0), |size| {
        ScreenSize::new(size.ws_row.into(), size.ws_col.into())
    })
}

/// Starts a thread that tells the agent of each new size of the terminal.
fn report_new_sizes(mut socket: UnixStream) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut changes = runtime.block_on(async { signal(SignalKind::window_change()) })?;
    thread::spawn(move || {
        while runtime.block_on(changes.recv()).is_some()
            && socket.write_all(screen_size().sequence().as_bytes()).is_ok()
        {}
    });
    Ok(())
}

/// Returns false if the other end of standard output is closed.
fn has_reader() -> bool {
    poll(&mut [PollFd::new(&io::stdout(), PollFlags::empty())], Some(&Timespec::default())) != Ok(1)
}

/// Copies the output of the agent up to its zero byte, and returns the bytes after it.
fn copy_output(mut socket: UnixStream, output: &mut dyn Write) -> io::Result<Vec<u8>> {
    let mut buffer = vec![0; 64 << 10];
    loop {
        let bytes = match socket.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Ok(0) | Err(_) => return Ok(Vec::new()),
            Ok(count) => buffer.get(..count).unwrap_or_default(),
        };
        let mut parts = bytes.splitn(2, |byte| *byte == 0);
        if let Some(text) = parts.next().filter(|text| !text.is_empty()) {
            output.write_all(text)?;
            output.flush()?;
        }
        if let Some(mut trailer) = parts.next().map(<[u8]>::to_vec) {
            // The connection is reset if the agent has not read all input.
            drop(socket.read_to_end(&mut trailer));
            return Ok(trailer);
        }
    }
}
