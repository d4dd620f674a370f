//! Finds and runs the programs of the system.

use crate::clock;
use anyhow::{Context, Result, bail};
use std::io::Read;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// The time for one command. It is less than the deadline of a commit.
const TIMEOUT: Duration = Duration::from_secs(20);
const POLL_PAUSE: Duration = Duration::from_millis(5);
const COMPLAINT_BYTES_MAX: u64 = 4096;

/// Returns the path of a program. The `PATH` of a user often lacks the programs for root.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain(["/usr/sbin", "/sbin"].map(PathBuf::from));
    directories.map(|directory| directory.join(name)).find(|file| file.is_file())
}

/// Runs a command.
///
/// # Errors
/// It has failed, or taken too long.
pub(crate) fn run(words: &[&str]) -> Result<()> {
    let name = words.join(" ");
    let (program, arguments) = words.split_first().context("the command is empty")?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut process = command.spawn().with_context(|| format!("cannot run `{name}`"))?;

    match wait_or_kill(&mut process)? {
        Some(status) if status.success() => Ok(()),
        Some(status) => bail!("`{name}` has failed ({status}): {}", complaint_of(&mut process)?),
        None => bail!("`{name}` has not ended within {} seconds", TIMEOUT.as_secs()),
    }
}

/// Returns `None` if the process took too long. BusyBox often lacks the program `timeout`.
fn wait_or_kill(process: &mut Child) -> Result<Option<ExitStatus>> {
    let deadline = clock::uptime() + TIMEOUT;
    while clock::uptime() < deadline {
        if let Some(status) = process.try_wait()? {
            return Ok(Some(status));
        }

        #[expect(clippy::disallowed_methods, reason = "`Child::wait` has no deadline")]
        std::thread::sleep(POLL_PAUSE);
    }

    process.kill()?;
    process.wait()?;
    Ok(None)
}

/// Returns the standard error of a process that has ended.
fn complaint_of(process: &mut Child) -> Result<String> {
    let pipe = process.stderr.take().context("the pipe is missing")?;
    rustix::io::ioctl_fionbio(&pipe, true)?;

    // If a child of the process keeps the pipe open, this fails after it has read all bytes.
    let mut bytes = Vec::new();
    drop(pipe.take(COMPLAINT_BYTES_MAX).read_to_end(&mut bytes));
    Ok(String::from_utf8_lossy(&bytes).trim().to_owned())
}
