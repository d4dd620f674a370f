//! `quorate import`: commits the content of a file.

use super::file::read_text;
use super::shell::run_script;
use crate::daemon::configuration::DEFAULT_SOCKET;
use crate::shell::words::printable;
use clap::Args;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

/// Replace the running configuration by the content of a file, in one commit.
///
/// The file has XML, JSON, set commands or braces, as `quorate export` and other tools save them.
/// Everything that it lacks is deleted, also access rules. After an error, nothing has changed.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Examples:\n  quorate import --dry-run lab.json\n  quorate import --merge interfaces.xml"
)]
pub(super) struct ImportArguments {
    /// The agent's local socket.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", hide_env_values = true, default_value = DEFAULT_SOCKET)]
    socket: PathBuf,
    /// Show the difference and validate it, but change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Keep the data that the file does not contain.
    #[arg(long)]
    merge: bool,
    /// Leave the node-local data of this member as they are. The export of another member needs this.
    #[arg(long)]
    shared: bool,
    /// The file, or - for the standard input.
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

impl ImportArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let text = read_text(&self.file)?;
        let mode = if self.merge { "merge" } else { "override" };
        let part = if self.shared { " shared" } else { "" };
        // The lock keeps the commits of others from becoming conflicts. It also fails while a commit
        // waits for confirmation, which this one would otherwise confirm.
        let (begin, end) = match self.dry_run {
            true => ("configure", "compare; commit check; discard"),
            false => ("configure exclusive", "commit comment import; exit"),
        };
        let commands = format!("{begin}; load {mode}{part} bytes {}; {end}", text.len());
        let end = run_script(&self.socket, commands, &text, &mut io::stdout())?;
        let name = self.file.to_string_lossy();
        for line in end
            .complaints
            .lines()
            .filter(|it| it.starts_with("error: ") || it.starts_with("warning: "))
        {
            writeln!(
                io::stderr(),
                "quorate: {}: {}",
                printable(&name),
                line.trim_start_matches("error: ")
            )?;
        }
        Ok(ExitCode::from(end.status))
    }
}
