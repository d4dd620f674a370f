//! `quorate netconf`: connects standard input and output to the agent's local socket.

use crate::daemon::configuration::DEFAULT_SOCKET;
use anyhow::Context;
use clap::Args;
use rustix::pipe::fcntl_setpipe_size;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::ExitCode;
use std::thread;

/// The number of bytes that are copied at a time, and the requested capacity of the output pipe.
const COPY_BYTES: usize = 256 << 10;

const AFTER_HELP: &str = "\
The NETCONF user is the account that runs the command. At the end of standard input, the agent still
answers all requests that were sent. The command ends when the agent has closed the session.

Examples:
  As a subsystem of the OpenSSH server, in sshd_config:
    Subsystem netconf /usr/bin/quorate netconf

  From a script, with a file that contains a hello and a request:
    quorate netconf --socket ./netconf.sock < requests.xml > replies.xml";

/// Connect standard input and output to the agent's local socket.
#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(super) struct NetconfArguments {
    /// The agent's local socket.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", default_value = DEFAULT_SOCKET)]
    socket: PathBuf,
}

impl NetconfArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let path = self.socket.display();
        let socket = UnixStream::connect(&self.socket)
            .with_context(|| format!("cannot reach an agent at {path}"))?;
        let input = File::from(io::stdin().as_fd().try_clone_to_owned()?);
        let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        // A larger pipe wakes the reader less often. This fails if the output is not a pipe or if
        // the system allows less, which does not matter.
        fcntl_setpipe_size(&output, COPY_BYTES).ok();
        // A session begins with the agent's hello.
        let served = join(socket, input, output)? > 0;
        anyhow::ensure!(
            served,
            "the agent at {path} refused the session, see its log for the reason"
        );
        Ok(ExitCode::SUCCESS)
    }
}

/// Copies bytes in both directions until the agent closes the session. It passes on the end of
/// `input`. Returns how many bytes the agent has sent.
///
/// # Errors
/// If `output` cannot be written. The remaining bytes from the agent are lost then.
fn join<I, O>(socket: UnixStream, mut input: I, mut output: O) -> anyhow::Result<usize>
where
    I: Read + Send + 'static,
    O: Write,
{
    let mut to_agent = socket.try_clone()?;
    // This thread is not joined, because it may wait for input forever. It ends with the process.
    drop(thread::spawn(move || {
        // An error means that the agent has closed the session. Its last bytes are still being
        // read.
        drop(copy(&mut input, &mut to_agent));
        drop(to_agent.shutdown(Shutdown::Write));
    }));
    let mut from_agent = socket;
    copy(&mut from_agent, &mut output).context("cannot write to standard output")
}

/// Copies until the end of `from`, and returns the number of bytes. A connection that is reset
/// counts as ended.
///
/// # Errors
/// If `to` cannot be written.
pub(super) fn copy(from: &mut impl Read, to: &mut impl Write) -> io::Result<usize> {
    let mut buffer = vec![0; COPY_BYTES];
    let mut copied = 0_usize;
    loop {
        let len = match from.read(&mut buffer) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Ok(0) | Err(_) => return Ok(copied),
            Ok(len) => len,
        };
        to.write_all(buffer.get(..len).unwrap_or_default())?;
        to.flush()?;
        copied = copied.saturating_add(len);
    }
}

#[cfg(test)]
mod tests {
    use super::{COPY_BYTES, join};
    use std::io::{self, Read, Write};
    use std::os::unix::net::UnixStream;
    use std::thread;

    #[test]
    fn the_agent_still_answers_after_the_end_of_input() {
        let (ours, mut agent) = UnixStream::pair().unwrap();
        let agent = thread::spawn(move || {
            let mut request = String::new();
            agent.read_to_string(&mut request).unwrap();
            agent.write_all(request.to_uppercase().as_bytes()).unwrap();
        });
        let mut output = Vec::new();
        assert_eq!(join(ours, &b"hello"[..], &mut output).unwrap(), 5);
        agent.join().unwrap();
        assert_eq!(output, b"HELLO");
    }

    #[test]
    fn large_data_are_copied_in_both_directions_at_once() {
        let (ours, mut agent) = UnixStream::pair().unwrap();
        let agent = thread::spawn(move || {
            let mut reader = agent.try_clone().unwrap();
            io::copy(&mut reader, &mut agent).unwrap();
        });
        let input = vec![b'x'; 20 * COPY_BYTES + 1];
        let mut output = Vec::new();
        join(ours, io::Cursor::new(input.clone()), &mut output).unwrap();
        agent.join().unwrap();
        assert!(output == input);
    }

    #[test]
    fn copying_ends_when_the_agent_closes_even_if_input_stays_open() {
        let (ours, agent) = UnixStream::pair().unwrap();
        let (input, _kept_open) = UnixStream::pair().unwrap();
        drop(agent);
        assert_eq!(join(ours, input, Vec::new()).unwrap(), 0);
    }

    #[test]
    fn a_closed_output_is_an_error() {
        let (ours, mut agent) = UnixStream::pair().unwrap();
        let (output, reader) = UnixStream::pair().unwrap();
        drop(reader);
        agent.write_all(b"hello").unwrap();
        assert!(join(ours, io::empty(), output).is_err());
    }
}
