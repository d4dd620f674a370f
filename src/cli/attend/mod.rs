//! `quorate attend`: holds virtual addresses, and runs hooks, a health check and the fence.

mod polarity;
mod process;

use crate::cli::attend::process::{AttendSettings, FenceSettings, attend};
use crate::daemon::configuration::value::{LogFormat, LogLevel};
use crate::daemon::configuration::{DEFAULT_SOCKET, LogSettings, sibling_socket_path};
use crate::daemon::logging;
use crate::daemon::readiness::{SignalMeaning, Signals};
use crate::limits::{FENCE_TIMEOUT_S, FENCE_TIMEOUT_S_MAX, PARTNER_WAIT_S, PARTNER_WAIT_S_RANGE};
use clap::Args;
use quorate_model::vip::packets::VirtualAddress;
use std::path::PathBuf;
use std::process::ExitCode;

/// Hold the virtual IPs while this member leads, and run hooks, a health check and the fence.
///
/// Run it as root beside each agent that may lead, and set `attended = true` under `[cluster]` in the
/// configuration files of these agents. It needs only the capabilities CAP_NET_ADMIN and CAP_NET_RAW.
/// Without an address, it needs none, and can also run under the account of the agent.
/// The service quorate-attend runs it with the variables in /etc/quorate/attend.env.
#[derive(Debug, Args)]
pub(super) struct AttendArguments {
    /// The agent's local socket.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", hide_env_values = true, default_value = DEFAULT_SOCKET)]
    socket: PathBuf,
    /// An address that follows the leader, such as 192.0.2.100/24. Separate several with commas.
    #[arg(
        long,
        value_name = "ADDRESS/LENGTH",
        env = "QUORATE_ADDRESS",
        hide_env_values = true,
        value_delimiter = ','
    )]
    address: Vec<VirtualAddress>,
    /// The interface for the addresses. The default is the one that has another address with the same
    /// prefix. Without --address, this member takes the addresses from the cluster.
    #[arg(long, value_name = "NAME", env = "QUORATE_INTERFACE", hide_env_values = true)]
    interface: Option<String>,
    /// A program that checks the service every 2 seconds. After 3 failures in a row, this member avoids
    /// leading until the check succeeds.
    #[arg(long, value_name = "PROGRAM", env = "QUORATE_CHECK", hide_env_values = true)]
    check: Option<PathBuf>,
    /// A program that resets the other card of a pair, whose name is its argument. It must end with
    /// status 0 only if that card was reset or is off.
    #[arg(long, value_name = "PROGRAM", env = "QUORATE_FENCE", hide_env_values = true)]
    fence: Option<PathBuf>,
    /// The time after which the fence or the absence check is killed and counts as failed.
    #[arg(
        long,
        value_name = "SECONDS",
        env = "QUORATE_FENCE_TIMEOUT_S",
        hide_env_values = true,
        default_value_t = FENCE_TIMEOUT_S,
        value_parser = clap::value_parser!(u64).range(1..=FENCE_TIMEOUT_S_MAX)
    )]
    fence_timeout_s: u64,
    /// A program that lets a card of a pair start alone. Its argument is the name of the other card. It must
    /// end with status 0 only if that card is removed, or stays off.
    #[arg(long, value_name = "PROGRAM", env = "QUORATE_ABSENCE_CHECK", hide_env_values = true)]
    absence_check: Option<PathBuf>,
    /// With an absence check: the time for which a card waits for its partner after a start.
    #[arg(
        long,
        value_name = "SECONDS",
        env = "QUORATE_PARTNER_WAIT_S",
        hide_env_values = true,
        default_value_t = PARTNER_WAIT_S,
        value_parser = clap::value_parser!(u64).range(PARTNER_WAIT_S_RANGE)
    )]
    partner_wait_s: u64,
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
        let timed = |program| FenceSettings { program, timeout_s: self.fence_timeout_s };
        let settings = AttendSettings {
            socket: sibling_socket_path(&self.socket, "attend"),
            addresses: self.address,
            interface: self.interface,
            hooks: self.hooks,
            check: self.check,
            fence: self.fence.map(timed),
            absence_check: self.absence_check.map(timed),
            partner_wait_s: self.partner_wait_s,
        };
        logging::start(LogSettings { level: LogLevel::Info, format: LogFormat::Text })?;
        polarity::warn_if_unstated();
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let mut signals = Signals::catch()?;
            let stop =
                async { while !matches!(signals.received().await, SignalMeaning::Stop(_)) {} };
            attend(&settings, stop).await
        })?;
        Ok(ExitCode::SUCCESS)
    }
}
