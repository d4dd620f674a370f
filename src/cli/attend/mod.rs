//! `quorate attend`: holds virtual addresses for the leader, and runs hooks and a health check.

mod process;

use crate::attend::packets::VirtualAddress;
use crate::cli::attend::process::{AttendSettings, attend};
use crate::daemon::configuration::value::{LogFormat, LogLevel};
use crate::daemon::configuration::{DEFAULT_SOCKET, LogSettings, socket_beside};
use crate::daemon::logging;
use crate::daemon::readiness::{SignalMeaning, Signals};
use clap::Args;
use std::path::PathBuf;
use std::process::ExitCode;

/// Hold virtual addresses while this member leads, and run hooks and a health check.
///
/// Run it as root beside each agent that may lead, and set `attended = true` under `[cluster]` in the
/// configuration files of these agents. It needs only the capabilities CAP_NET_ADMIN and CAP_NET_RAW.
/// The service quorate-attend runs it with the variables in /etc/quorate/attend.env.
#[derive(Debug, Args)]
pub(super) struct AttendArguments {
    /// The agent's local socket.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", hide_env_values = true, default_value = DEFAULT_SOCKET)]
    socket: PathBuf,
    /// An address that follows the leader, such as 192.0.2.100/24. Separate several by commas.
    #[arg(
        long,
        value_name = "ADDRESS/LENGTH",
        env = "QUORATE_ADDRESS",
        hide_env_values = true,
        value_delimiter = ','
    )]
    address: Vec<VirtualAddress>,
    /// The interface for the addresses. The default is the one that has another address with the same
    /// prefix.
    #[arg(long, value_name = "NAME", env = "QUORATE_INTERFACE", hide_env_values = true)]
    interface: Option<String>,
    /// A program that checks the service every 2 seconds. After 3 failures in a row, this member avoids
    /// leading until the check succeeds.
    #[arg(long, value_name = "PROGRAM", env = "QUORATE_CHECK", hide_env_values = true)]
    check: Option<PathBuf>,
    /// The programs in this directory run when the state changes, with QUORATE_EVENT set to ready,
    /// leader, follower, no-majority or stopped.
    #[arg(
        long,
        value_name = "DIR",
        env = "QUORATE_HOOKS",
        hide_env_values = true,
        default_value = "/etc/quorate/hooks.d"
    )]
    hooks: PathBuf,
}

impl AttendArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let Self { socket, address: addresses, interface, check, hooks } = self;
        let socket = socket_beside(&socket, "attend");
        let settings = AttendSettings { socket, addresses, interface, hooks, check };
        logging::start(LogSettings { level: LogLevel::Info, format: LogFormat::Text })?;
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let mut signals = Signals::catch()?;
            let stop =
                async { while !matches!(signals.received().await, SignalMeaning::Stop(_)) {} };
            attend(&settings, stop).await
        })?;
        Ok(ExitCode::SUCCESS)
    }
}
