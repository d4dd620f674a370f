//! The flags. The man page is made from them, too.

use clap::Parser;
use std::path::PathBuf;

/// Makes a Linux machine a NETCONF device
///
/// Applies ietf-interfaces, ietf-ip, the static routes of ietf-routing and the host name of ietf-system to
/// Linux, and reports their state. It needs CAP_NET_ADMIN, and root for the host name.
#[derive(Parser)]
#[command(name = "quorate-linux", version)]
pub(crate) struct Arguments {
    /// The agent's socket for applications
    #[arg(long, env = "QUORATE_SOCKET", default_value = "/run/quorate/applications.sock")]
    pub(crate) socket: PathBuf,
    /// The directory for the earlier values of changed settings. It must outlast this process, but no reboot
    #[arg(long, default_value = "/run/quorate-linux")]
    pub(crate) state_dir: PathBuf,
}
