//! `quorate support`: writes an archive with what a maker's support needs.

use super::client::NetconfClient;
use super::cluster::call;
use super::cluster::state::count_members;
use crate::daemon::configuration::DEFAULT_SOCKET;
use crate::runtime::progress_line::{self, ProgressLine};
use anyhow::{Context, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use quorate_protocols::shell::grammar::words::printable;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Collect diagnostics from all members in one archive, for your vendor.
///
/// The archive has a folder for each member that answers, with its version, status, alarms,
/// applications, history, metrics, recent log lines and settings. It has no secrets. The cluster needs
/// no leader for this.
#[derive(Debug, Args)]
#[command(after_long_help = "Example:\n  quorate support lab.tar.gz")]
pub(super) struct SupportArguments {
    /// The agent's local socket.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", hide_env_values = true, default_value = DEFAULT_SOCKET)]
    socket: PathBuf,

    /// Add the running configuration, without its secrets.
    #[arg(long)]
    with_configuration: bool,

    /// The new file. It must not exist. Only its owner can read it.
    #[arg(value_name = "FILE.tar.gz")]
    file: PathBuf,
}

impl SupportArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let file = self.file.display();
        ensure!(self.file != Path::new("-"), "the archive needs a file, such as lab.tar.gz");
        ensure!(!self.file.exists(), "{file} exists already: choose another name");

        let progress = ProgressLine::start("Connecting to the agent");
        let mut client = NetconfClient::connect(&self.socket)?;

        progress_line::step("Collecting diagnostics");
        if let Some(members) = count_members(&mut client, |_| true)? {
            progress_line::step(&format!("Collecting diagnostics from {members}"));
        }
        let input = Vec::from_iter(self.with_configuration.then_some(("with-configuration", "")));
        let reply = call(&mut client, "get-support-archive", input)?;
        let archive =
            STANDARD.decode(reply.value("archive").context("the reply has no archive")?)?;
        // The archive does not depend on this.
        drop(client.close());

        progress_line::step("Writing the archive");
        write_new(&self.file, &archive).with_context(|| format!("cannot write {file}"))?;
        drop(progress);

        let mut output = io::stdout();
        for line in reply.value("summary").unwrap_or_default().lines() {
            writeln!(output, "{}", printable(line))?;
        }
        writeln!(output, "Wrote {file}.")?;
        Ok(ExitCode::SUCCESS)
    }
}

fn write_new(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    // The first error says more than that of the removal.
    written.inspect_err(|_| drop(fs::remove_file(path)))
}
