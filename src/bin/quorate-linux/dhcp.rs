//! Runs one udhcpc for each interface with `dhcp`. It only talks to the server: its script is this
//! program, which writes the lease to a file, and then one line to the pipe that wakes the applier.

use crate::configuration::Interface;
use crate::jobs::system::LeaseSignal;
use crate::kernel::links::Link;
use crate::kernel::settings::store;
use crate::leases::{Lease, Leases};
use crate::{clock, programs};
use anyhow::{Context, Result};
use rustix::process::{Signal, set_parent_process_death_signal};
use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

/// The name of the program, and of its package in Debian.
pub(crate) const CLIENT: &str = "udhcpc";

/// The variable with the file for the lease. It is set only for a client and its script.
const LEASE_FILE: &str = "QUORATE_LINUX_LEASE";

/// The time before a client that has ended is started again.
const RESTART_PAUSE: Duration = Duration::from_secs(5);

/// The clients, and the location of their leases.
pub(crate) struct DhcpClients {
    directory: PathBuf,
    /// By the index of the link.
    running: BTreeMap<u32, DhcpClient>,
    /// The uptime before which no client is started, because one has failed.
    paused_until: Duration,
    /// The uptime at which a lease or the pause ends.
    due: Option<Duration>,
    signal: LeaseSignal,
}

struct DhcpClient {
    process: Child,
    output: ChildStdout,
}

impl DhcpClients {
    /// Starts with no client. The leases of an earlier process stay valid.
    pub(crate) fn new(state_dir: &Path, signal: LeaseSignal) -> Self {
        Self {
            directory: state_dir.to_owned(),
            running: BTreeMap::new(),
            paused_until: Duration::ZERO,
            due: None,
            signal,
        }
    }

    /// Returns the pipes that become readable when a lease or a client changes.
    pub(crate) fn outputs(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        self.running.values().map(|client| client.output.as_fd())
    }

    /// Returns the uptime at which something changes in any case.
    pub(crate) fn due(&self) -> Option<Duration> {
        self.due
    }

    /// Returns whether a lease has changed or ended, or a client has ended, since the last call.
    pub(crate) fn has_changed(&mut self) -> bool {
        let mut has_changed = self.due.take_if(|due| *due <= clock::uptime()).is_some();
        self.running.retain(|_, client| match client.output.read(&mut [0; 256]) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => true,
            Ok(1..) => {
                has_changed = true;
                true
            }
            Ok(0) | Err(_) => {
                has_changed = true;
                self.paused_until = clock::uptime() + RESTART_PAUSE;
                false
            }
        });
        has_changed
    }

    /// Starts and stops clients, and returns the valid leases. Adds the interfaces without one to
    /// `waiting`.
    pub(crate) fn synchronize(
        &mut self,
        configured: &[(&Link, &Interface)],
        waiting: &mut Vec<String>,
    ) -> Leases {
        let mut earlier = std::mem::take(&mut self.running);
        let mut leases = Leases::new();
        for (link, _) in configured.iter().filter(|(_, it)| it.ipv4.dhcp && it.enabled) {
            let lease = self.lease_of(link);
            let mut reason = "there is no lease from DHCP yet".to_owned();

            // A new client asks at once, because the cable may now lead to another network.
            if link.oper_status() != "up" {
                reason = "DHCP waits until the link is up".to_owned();
            } else if let Some(client) = earlier.remove(&link.index) {
                self.running.insert(link.index, client);
            } else if self.paused_until > clock::uptime() {
                reason = format!("{CLIENT} has failed: see the log of quorate-linux");
            } else if let Err(error) = self.start(link, lease.as_ref()) {
                tracing::error!(link = link.name, "could not start {CLIENT}: {error:#}");
                self.paused_until = clock::uptime() + RESTART_PAUSE;
                reason = format!("{error:#}");
            }

            match lease {
                Some(lease) if link.is_enabled() => drop(leases.insert(link.index, lease)),
                _ => waiting.push(format!("{}: {reason}", link.name)),
            }
        }

        let deadlines = leases.values().map(|lease| lease.ends).chain([self.paused_until]);
        self.due = deadlines.filter(|due| *due > clock::uptime()).min();
        self.signal.notify(leases.values().flat_map(|lease| lease.name_servers.clone()).collect());
        leases
    }

    fn file_of(&self, link: &Link) -> PathBuf {
        self.directory.join(format!("lease-{}.json", link.index))
    }

    fn lease_of(&self, link: &Link) -> Option<Lease> {
        let lease: Lease = serde_json::from_slice(&std::fs::read(self.file_of(link)).ok()?).ok()?;
        (lease.ends > clock::uptime()).then_some(lease)
    }

    fn start(&mut self, link: &Link, lease: Option<&Lease>) -> Result<()> {
        let client =
            programs::find(CLIENT).with_context(|| format!("{CLIENT} is not installed"))?;
        // After an update of the package, this process is still there as a file only in /proc.
        let own_program = format!("/proc/{}/exe", std::process::id());

        let mut command = Command::new(&own_program);
        command.arg(client).args(["-f", "-A", "5", "-s", &own_program, "-i", &link.name]);
        command.args(["-O", "staticroutes", "-O", "mtu"]);
        if let Some(lease) = lease {
            command.arg("-r").arg(lease.address.ip.to_string());
        }
        command.env(LEASE_FILE, self.file_of(link)).stdin(Stdio::null()).stdout(Stdio::piped());

        let mut process = command.spawn()?;
        let output = process.stdout.take().context("the pipe is missing")?;
        let client = DhcpClient { process, output };
        rustix::io::ioctl_fionbio(&client.output, true)?;
        self.running.insert(link.index, client);
        Ok(())
    }
}

impl Drop for DhcpClient {
    fn drop(&mut self) {
        // These fail only if it has ended already.
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

/// Does the work of this process if it was started as a client, or as the script of one.
pub(crate) fn run_as_helper() -> Option<Result<()>> {
    let file = PathBuf::from(std::env::var_os(LEASE_FILE)?);
    let arguments: Vec<String> = std::env::args().skip(1).collect();

    Some(match arguments.as_slice() {
        [] => Ok(()),
        [event] => record_event(event, &file),
        [client, flags @ ..] => become_client(client, flags),
    })
}

/// A client must end with us, also after a crash, because our next process starts its own.
fn become_client(client: &str, flags: &[String]) -> Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    Err(Command::new(client).args(flags).exec().into())
}

fn record_event(event: &str, file: &Path) -> Result<()> {
    match event {
        "bound" | "renew" => store(file, &Lease::from_environment())?,
        "nak" => store(file, &None::<Lease>)?,
        // Each client begins with `deconfig`, which must not end the lease of the one before it.
        _ => return Ok(()),
    }
    Ok(writeln!(std::io::stdout(), "{event}")?)
}
