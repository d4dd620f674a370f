//! `quorate backup` and `quorate restore`.

use super::client::NetconfClient;
use super::cluster::state::status;
use super::cluster::{call, wait_for};
use super::run::ModelArguments;
use crate::daemon::configuration::value::NodeName;
use crate::daemon::configuration::{DEFAULT_SOCKET, Overrides, Settings};
use crate::daemon::recovery::backup::{is_encrypted, write_backup};
use crate::daemon::recovery::takeover::{RestoredNode, restore};
use crate::runtime::disk::throttle::Throttle;
use crate::runtime::progress_line::{self, ProgressLine};
use anyhow::Context;
use clap::Args;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The priority of the copy. It must not take processor time from the agent.
const NICENESS: i32 = 19;

/// Back up a running agent to a file.
///
/// The backup has the configuration of all members, the YANG models, the history and the earlier
/// revisions. Any member can make it, and clients are not interrupted. Run it as root or as the account
/// of the agent, on the machine of the agent.
#[derive(Debug, Args)]
pub(super) struct BackupArguments {
    /// The agent's local socket.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", hide_env_values = true, default_value = DEFAULT_SOCKET)]
    socket: PathBuf,

    /// The new file. It must not exist. Only its owner can read it.
    file: PathBuf,
}

/// Restore a backup into an empty data directory.
///
/// Stop the agent first. When it starts, it is the only member of its cluster, and other nodes can
/// join with a token. Use this only if no member of the cluster is left: members that still run do not
/// learn of it, and would continue as a second cluster.
#[derive(Debug, Args)]
pub(super) struct RestoreArguments {
    #[command(flatten)]
    models: ModelArguments,

    /// The data directory to fill. The default comes from the configuration file.
    #[arg(long, value_name = "DIR", env = "QUORATE_DATA_DIR", hide_env_values = true)]
    data_dir: Option<PathBuf>,

    /// The name of this node. It gets the node-local data of the member with this name or, if there
    /// is none, of the member that made the backup.
    #[arg(long, value_name = "NAME", env = "QUORATE_NODE_NAME", hide_env_values = true)]
    node_name: Option<NodeName>,

    /// A file from `quorate backup`, or the data directory of a stopped member.
    #[arg(value_name = "BACKUP|DIR")]
    source: PathBuf,
}

impl BackupArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let file = self.file.display();
        anyhow::ensure!(!self.file.exists(), "{file} exists already: choose another name");

        let progress = ProgressLine::start("Connecting to the agent");
        let mut client = NetconfClient::connect(&self.socket)?;

        progress_line::step("Waiting for a snapshot");
        let mut seen = status(&mut client)?.snapshot.index;
        let reply = call(&mut client, "take-snapshot", Vec::new())?;
        let requested: u64 = reply.get("index").context("the agent did not name a snapshot")?;
        let state = wait_for("the agent has written no snapshot: see its log", || {
            let state = status(&mut client)?;
            let index = state.snapshot.index;
            if index < requested && index != std::mem::replace(&mut seen, index) {
                // That was a snapshot that had begun before the request.
                call(&mut client, "take-snapshot", Vec::new())?;
            }
            Ok((index >= requested).then_some(state))
        })?;
        // The backup does not depend on either of these.
        drop(client.close());
        rustix::process::setpriority_process(None, NICENESS).ok();
        let pace = Throttle::default();
        pace.enable();
        pace.attach_to_thread();
        let directory = Path::new(reply.value("data-directory").unwrap_or_default());
        write_backup(directory, &self.file)?;
        drop(progress);

        let revision = reply.value("revision").unwrap_or_default();
        let authority = match state.cluster_name {
            Some(_) => {
                ", the private key of the cluster's certificate authority, and the SSH host keys that the members share"
            }
            None => "",
        };
        let mut text = format!(
            "Wrote {file}, with all changes up to revision {revision}.\n\
             Keep it secret: it contains all keys and password hashes of the configuration, also those of earlier revisions{authority}.\n\
             It does not contain the configuration file, or SSH host keys of this node alone.\n"
        );
        if is_encrypted(directory) {
            text += "It is encrypted. A restore needs the present key-file of this node, so keep a copy of that elsewhere.\n";
        }
        if state.confirmed_commit.is_some() {
            text += "A confirmed commit is pending. A restore leaves it out.\n";
        }
        if !state.in_sync {
            text += "This node is not in sync with a leader, so other members may have later changes.\n";
        }
        io::stdout().write_all(text.as_bytes())?;
        Ok(ExitCode::SUCCESS)
    }
}

impl RestoreArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let Self { models, data_dir, node_name, source } = self;
        let progress = ProgressLine::start("Reading the settings");
        let settings = Settings::load(models.overrides(Overrides {
            data_dir,
            node_name,
            ..Overrides::default()
        }))?;
        let RestoredNode { name, revision, before_unconfirmed } = restore(&source, &settings)?;
        drop(progress);

        if let Some(base) = before_unconfirmed {
            writeln!(
                io::stdout(),
                "! The changes after revision {base} were not confirmed, so they are left out."
            )?;
        }
        writeln!(
            io::stdout(),
            "Restored the data of {name} in {}. Revisions continue at {revision}.\n\
             Make sure that no earlier member runs. Then start the agent: it is the only member of its cluster.",
            settings.data_dir.display()
        )?;
        Ok(ExitCode::SUCCESS)
    }
}
