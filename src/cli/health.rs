//! `quorate health`: shows by its exit status whether the agent serves clients.

use super::client::NetconfClient;
use super::cluster;
use crate::daemon::configuration::{DEFAULT_SOCKET, sibling_socket_path};
use anyhow::bail;
use clap::Args;
use quorate_model::state::alarms::APPLICATION_AWAITED;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

const AFTER_HELP: &str = "\
The exit status is 0 if the agent is ready for reads, and 1 otherwise, with the reason on standard error.

Examples:
  In a container image:
    HEALTHCHECK CMD [\"quorate\", \"health\"]

  Wait in a script until the cluster accepts changes:
    until quorate health --writes; do sleep 1; done

  Wait until this node can be stopped for new firmware:
    until quorate health --safe-to-stop; do sleep 1; done";

/// Check whether the agent serves clients.
#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(super) struct HealthArguments {
    /// Also check that clients can change the configuration, and that no missing application blocks changes.
    #[arg(long)]
    writes: bool,
    /// Check instead that the other members keep accepting changes if this node is stopped now, and that one has applied what this node has.
    #[arg(long, conflicts_with = "writes")]
    safe_to_stop: bool,
    /// The agent's local socket.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", default_value = DEFAULT_SOCKET)]
    socket: PathBuf,
}

impl HealthArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        // A session on this socket leaves no trace. Another account has none.
        let probe = (!self.safe_to_stop).then(|| sibling_socket_path(&self.socket, "health"));
        if let Some(Ok(mut client)) = probe.map(|probe| NetconfClient::connect(&probe)) {
            self.check_service(&mut client)?;
        } else {
            self.check_in_session()?;
        }

        writeln!(io::stdout(), "ok")?;
        Ok(ExitCode::SUCCESS)
    }

    fn check_in_session(&self) -> anyhow::Result<()> {
        let mut client = NetconfClient::connect(&self.socket)?;
        if self.safe_to_stop {
            for note in cluster::check_planned_stop(&mut client)? {
                writeln!(io::stderr(), "note: {note}")?;
            }
        } else {
            self.check_service(&mut client)?;
        }
        client.close()
    }

    fn check_service(&self, client: &mut NetconfClient) -> anyhow::Result<()> {
        check_reads(client)?;
        if cluster::rules_need_repair(client)? {
            bail!("the access rules need repair: see `quorate cluster status`");
        }
        if let Some(why) = cluster::state::alarm_cause(client, APPLICATION_AWAITED)? {
            bail!(why);
        }
        if self.writes
            && let Some(why) = cluster::why_no_changes(client)?
        {
            bail!(why);
        }
        Ok(())
    }
}

/// A read of nothing needs the same contact with the cluster as any other read.
pub(super) fn check_reads(client: &mut NetconfClient) -> anyhow::Result<()> {
    client.request(|writer| {
        writer.start("get-config").start("source").empty("running").end("source");
        writer.empty("filter").end("get-config");
    })?;
    Ok(())
}
