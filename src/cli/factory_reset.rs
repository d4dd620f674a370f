//! `quorate factory-reset`: gives up the membership of this node, and deletes all its data.

use super::client::{AgentRefusal, NetconfClient};
use super::cluster::state::{has_other_models, status};
use super::cluster::{MAY_BE_STORED, await_restart, call, wait_for};
use crate::daemon::configuration::value::UnixListen;
use crate::daemon::configuration::{Overrides, Settings};
use crate::daemon::recovery::factory_reset::reset;
use crate::daemon::recovery::saved_files;
use crate::status::state::ClusterStatus;
use anyhow::anyhow;
use clap::Args;
use std::io::{self, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const DELETES: &str =
    "its configuration, history, events and keys, including an SSH host key in the data directory";
const REFUSED: &str = "no data were deleted. To delete them without leaving the cluster, stop the agent and \
                       repeat this command with --data-dir";
const OTHER_MODELS: &str = "! The files of this node have other YANG modules than those in force. If \
                            it founds a new cluster, that cluster uses them.\n";
const UNKNOWN_DIRECTORIES: &str = " The directories in it stay. If one of them is the url-dir, repeat this command with --config.";
const NOT_YET: &str = "Nothing has been changed yet. To do it, run the same command with --yes";

/// Return this node to its factory settings.
///
/// If the agent runs, it leaves its cluster, deletes its data, and starts again like a new node, with
/// its initial configuration. If it does not run, only the data are deleted. The configuration file
/// stays, and so do files in the data directory that the agent has not written. The files in `url-dir` go
/// if that lies inside the data directory. The files are deleted, not overwritten.
#[derive(Debug, Args)]
pub(super) struct FactoryResetArguments {
    /// The configuration file, which names the data directory and the local socket.
    #[arg(long, value_name = "FILE", env = "QUORATE_CONFIG", hide_env_values = true)]
    config: Option<PathBuf>,

    /// The data directory of a stopped agent.
    #[arg(long, value_name = "DIR", env = "QUORATE_DATA_DIR", hide_env_values = true)]
    data_dir: Option<PathBuf>,

    /// The agent's local socket.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", hide_env_values = true)]
    socket: Option<UnixListen>,

    /// Reset the node. Without this flag, the command only says what would happen.
    #[arg(long)]
    yes: bool,
}

impl FactoryResetArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let Self { config, data_dir, socket, yes } = self;
        // With only one of the two flags, the default of the other could belong to another agent.
        let (has_socket, has_directory) = (socket.is_some(), data_dir.is_some());
        let settings = Settings::load(Overrides {
            file: config,
            data_dir,
            unix: socket,
            ..Overrides::default()
        })?;
        let socket = match &settings.unix.path {
            UnixListen::At(path) if has_socket || !has_directory => Some(path),
            UnixListen::At(_) | UnixListen::Off => None,
        };
        let is_stopped = |socket: &Path| {
            let kinds = [io::ErrorKind::NotFound, io::ErrorKind::ConnectionRefused];
            (has_directory || !has_socket)
                && UnixStream::connect(socket).is_err_and(|it| kinds.contains(&it.kind()))
        };
        let text = match socket.filter(|socket| !is_stopped(socket)) {
            Some(socket) => with_agent(socket, yes)?,
            None => without_agent(&settings, yes)?,
        };

        let url_dir = settings.datastores.url_dir.as_deref();
        if let Some(warning) = saved_files::warning(&settings.data_dir, url_dir) {
            writeln!(io::stdout(), "! {warning}")?;
        }
        writeln!(io::stdout(), "{text}")?;
        Ok(if yes { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

fn with_agent(socket: &Path, yes: bool) -> anyhow::Result<String> {
    let mut client = NetconfClient::connect(socket)
        .map_err(|error| anyhow!("{error:#}\nTo reset a stopped agent, add --data-dir DIR"))?;
    let before = status(&mut client)?;
    let warning = if has_other_models(&mut client, &before)? { OTHER_MODELS } else { "" };
    let result = reset_agent(client, socket, &before, yes)?;
    Ok(format!("{warning}{result}"))
}

fn reset_agent(
    mut client: NetconfClient,
    socket: &Path,
    before: &ClusterStatus,
    yes: bool,
) -> anyhow::Result<String> {
    let name = before.member_name.as_deref().unwrap_or("This node");
    let cluster = before.cluster_name.as_ref().filter(|_| before.members.len() > 1);
    if !yes {
        let leave =
            cluster.map(|cluster| format!("leave the cluster {cluster}, and ")).unwrap_or_default();
        return Ok(format!("{name} will {leave}delete {DELETES}.\n{NOT_YET}"));
    }
    call(&mut client, "factory-reset", Vec::new()).map_err(|error| {
        let is_refused = error.is::<AgentRefusal>();
        error.context(if is_refused { REFUSED } else { MAY_BE_STORED })
    })?;
    if before.pair.is_some() {
        return await_card(socket, before)
            .map(|fate| format!("Deleted the data of {name}. {fate}"));
    }

    let after = await_restart(socket, before, |_| true)?;
    if after.lineage == before.lineage {
        return Ok(format!("Deleted the data of {name}. It has joined again through its seeds."));
    }

    let left =
        cluster.map(|cluster| format!("has left the cluster {cluster}, and ")).unwrap_or_default();
    let next = if after.is_unfounded() {
        "\nIt serves no clients until it founds or joins a cluster: see `quorate cluster status`."
    } else {
        ""
    };
    Ok(format!("{name} {left}runs with its factory settings.{next}"))
}

/// Waits until a card of a pair has started again, and says how it goes on.
fn await_card(socket: &Path, before: &ClusterStatus) -> anyhow::Result<&'static str> {
    wait_for("the agent has stopped, and completes this when it starts again: see its log", || {
        let has_started =
            match NetconfClient::connect(socket).and_then(|mut client| status(&mut client)) {
                Ok(now) => now.lineage != before.lineage || now.incarnation != before.incarnation,
                // A card without a cluster has no status.
                Err(error) => error.is::<AgentRefusal>(),
            };
        Ok(has_started.then_some(
            "It gets those of its partner. Without one: quorate cluster init --name NAME",
        ))
    })
}

fn without_agent(settings: &Settings, yes: bool) -> anyhow::Result<String> {
    let directory = &settings.data_dir;
    let shown = directory.display();
    anyhow::ensure!(directory.is_dir(), "no agent runs, and there is no data directory {shown}");
    let member_advice = "If the node is still a member of a cluster, run on another member: quorate cluster remove NAME";
    if !yes {
        return Ok(format!("The node in {shown} will lose {DELETES}.\n{member_advice}\n{NOT_YET}"));
    }
    let left = match reset(settings)?.join(", ") {
        files if files.is_empty() => files,
        files => format!(" These files are not the agent's, and stay: {files}"),
    };
    let advice = if may_have_saved_files(settings) { UNKNOWN_DIRECTORIES } else { "" };
    Ok(format!("Deleted the data in {shown}.{left}{advice}\n{member_advice}"))
}

/// Without its configuration file, the command cannot know which directory is the `url-dir` of a node.
fn may_have_saved_files(settings: &Settings) -> bool {
    let entries = std::fs::read_dir(&settings.data_dir).into_iter().flatten().flatten();
    let mut directories = entries.filter_map(|entry| std::fs::read_dir(entry.path()).ok());
    settings.datastores.url_dir.is_none() && directories.any(|mut it| it.next().is_some())
}
