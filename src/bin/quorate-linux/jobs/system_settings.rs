//! Gives DNS, NTP and the time zone of ietf-system (RFC 7317) to the daemons of systemd. Our files for
//! them are below /run, so the machine's own settings stay, and apply again when ours are deleted.

use crate::programs::run;
use anyhow::{Context, Result};
use serde::Deserialize;
use std::fs;
use std::net::IpAddr;
use std::path::Path;

/// The path of the settings.
pub(crate) const SYSTEM: &str = "/ietf-system:system";

/// The message for a process that may not use the daemons.
pub(crate) const UNMANAGED: &str = "quorate-linux runs without --systemd, so it leaves DNS, the \
                                    clock and restarts to the machine";

const ZONES: &str = "/usr/share/zoneinfo";
const UNIT_DIRECTORIES: [&str; 3] =
    ["/lib/systemd/system", "/usr/lib/systemd/system", "/run/systemd/system"];

/// The container `system`.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct System {
    clock: Clock,
    ntp: Option<Ntp>,
    dns_resolver: Resolver,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Clock {
    timezone_name: Option<String>,
    timezone_utc_offset: Option<i16>,
}

#[derive(Deserialize)]
struct Ntp {
    enabled: bool,
    #[serde(default)]
    server: Vec<Server>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Resolver {
    search: Vec<String>,
    server: Vec<Server>,
}

#[derive(Deserialize)]
struct Server {
    #[serde(alias = "udp-and-tcp")]
    udp: Endpoint,
    #[serde(default)]
    prefer: bool,
}

#[derive(Deserialize)]
struct Endpoint {
    address: String,
}

/// A part of the settings that has a daemon of its own.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SystemPart {
    Dns,
    Ntp,
    TimeZone,
}

/// The daemons of this machine.
#[derive(Clone, Copy)]
pub(crate) struct Daemons {
    /// False if this process must not touch them.
    pub(crate) are_managed: bool,
}

impl SystemPart {
    /// Returns the name of its container.
    pub(crate) fn node(self) -> &'static str {
        match self {
            Self::Dns => "dns-resolver",
            Self::Ntp => "ntp",
            Self::TimeZone => "clock",
        }
    }
}

impl System {
    /// Returns whether NTP is configured to set the clock.
    pub(crate) fn uses_ntp(&self) -> bool {
        self.ntp.as_ref().is_some_and(|ntp| ntp.enabled)
    }

    fn has(&self, part: SystemPart) -> bool {
        let Self { clock, ntp, dns_resolver } = self;
        match part {
            SystemPart::Dns => !dns_resolver.search.is_empty() || !dns_resolver.server.is_empty(),
            SystemPart::Ntp => ntp.is_some(),
            SystemPart::TimeZone => {
                clock.timezone_name.is_some() || clock.timezone_utc_offset.is_some()
            }
        }
    }

    /// Returns the name of the zone. The model allows only offsets of whole hours.
    fn zone(&self) -> Option<String> {
        match self.clock.timezone_utc_offset {
            // These names have the opposite sign, as in POSIX.
            Some(minutes) => Some(format!("Etc/GMT{:+}", -minutes / 60)),
            None => self.clock.timezone_name.clone(),
        }
    }
}

impl Daemons {
    /// Returns the configured parts that this machine cannot apply, each with the reason.
    pub(crate) fn obstacles(self, system: &System) -> Vec<(SystemPart, String)> {
        let parts = [SystemPart::Dns, SystemPart::Ntp, SystemPart::TimeZone];
        let configured = parts.into_iter().filter(|part| system.has(*part));
        configured.filter_map(|part| Some((part, self.obstacle(system, part)?))).collect()
    }

    fn obstacle(self, system: &System, part: SystemPart) -> Option<String> {
        let lacking = |daemon: &str| {
            let unit = format!("{daemon}.service");
            let exists =
                UNIT_DIRECTORIES.iter().any(|directory| Path::new(directory).join(&unit).exists());
            (!exists)
                .then(|| format!("{} needs a daemon: install the package {daemon}", part.node()))
        };

        match part {
            _ if !self.are_managed => Some(UNMANAGED.to_owned()),
            SystemPart::Dns => lacking("systemd-resolved"),
            SystemPart::Ntp => lacking("systemd-timesyncd"),
            SystemPart::TimeZone => {
                let zone = system.zone()?;
                let is_plain = zone.starts_with(char::is_alphabetic) && !zone.contains('.');
                let exists = is_plain && Path::new(ZONES).join(&zone).is_file();
                (!exists).then(|| format!("{ZONES} has no time zone {zone}"))
            }
        }
    }

    /// Applies all parts, and returns the errors. `leased` are the name servers from DHCP.
    pub(crate) fn apply(self, system: &System, leased: &[IpAddr], state_dir: &Path) -> Vec<String> {
        let mut errors = Vec::new();
        for part in [SystemPart::Dns, SystemPart::Ntp, SystemPart::TimeZone] {
            if let Some(obstacle) = self.obstacle(system, part) {
                errors.extend(system.has(part).then_some(obstacle));
                continue;
            }

            let marker = state_dir.join(part.node());
            let result = match part {
                SystemPart::Dns => change(&marker, resolver_text(system, leased), set_resolver),
                SystemPart::Ntp => change(&marker, system.ntp.as_ref().map(ntp_text), |text| {
                    set_ntp(text, system.uses_ntp())
                }),
                SystemPart::TimeZone => change(&marker, system.zone(), set_zone),
            };
            errors.extend(result.err().map(|error| format!("{}: {error:#}", part.node())));
        }
        errors
    }
}

/// Calls `set` unless `marker` shows that the wanted text is applied already.
fn change(
    marker: &Path,
    desired: Option<String>,
    set: impl FnOnce(Option<&str>) -> Result<()>,
) -> Result<()> {
    if fs::read_to_string(marker).ok() == desired {
        return Ok(());
    }

    // After a failure or a crash, this equals nothing that is wanted, so the next attempt goes on.
    fs::write(marker, "")?;
    set(desired.as_deref())?;
    match desired {
        Some(text) => Ok(fs::write(marker, text)?),
        None => Ok(fs::remove_file(marker)?),
    }
}

/// The types of the model leave no white space in these values. An empty assignment clears the
/// machine's own list.
fn resolver_text(system: &System, leased: &[IpAddr]) -> Option<String> {
    let Resolver { search, server } = &system.dns_resolver;
    let mut servers: Vec<String> = server.iter().map(|server| server.udp.address.clone()).collect();
    if servers.is_empty() {
        servers.extend(leased.iter().map(IpAddr::to_string));
    }

    let mut text = String::new();
    for (name, values) in [("DNS", &servers), ("Domains", search)] {
        if !values.is_empty() {
            text += &format!("{name}=\n{name}={}\n", values.join(" "));
        }
    }
    (!text.is_empty()).then(|| format!("[Resolve]\n{text}"))
}

fn ntp_text(ntp: &Ntp) -> String {
    // The daemon uses the first server that answers.
    let mut servers: Vec<&Server> = ntp.server.iter().collect();
    servers.sort_by_key(|server| !server.prefer);
    let addresses: Vec<&str> = servers.iter().map(|server| &*server.udp.address).collect();

    let mut text = format!("# enabled: {}\n[Time]\n", ntp.enabled);
    if !addresses.is_empty() {
        text += &format!("NTP=\nNTP={}\n", addresses.join(" "));
    }
    text
}

fn set_resolver(text: Option<&str>) -> Result<()> {
    write_drop_in("resolved", text)?;
    restart("systemd-resolved")
}

fn set_ntp(text: Option<&str>, is_enabled: bool) -> Result<()> {
    write_drop_in("timesyncd", text)?;

    let is_usual = || run(&["systemctl", "is-enabled", "systemd-timesyncd"]).is_ok();
    if is_enabled || text.is_none() && is_usual() {
        restart("systemd-timesyncd")
    } else {
        run(&["systemctl", "stop", "systemd-timesyncd"])
    }
}

fn restart(daemon: &str) -> Result<()> {
    // Without this, systemd would refuse the sixth start within ten seconds. It fails for a unit that
    // is not loaded, which has no such count.
    drop(run(&["systemctl", "reset-failed", daemon]));
    run(&["systemctl", "restart", daemon])
}

fn set_zone(zone: Option<&str>) -> Result<()> {
    run(&["timedatectl", "set-timezone", zone.unwrap_or("UTC")])
}

fn write_drop_in(daemon: &str, text: Option<&str>) -> Result<()> {
    let directory = Path::new("/run/systemd").join(format!("{daemon}.conf.d"));
    let file = directory.join("quorate.conf");

    let result = match text {
        Some(text) => fs::create_dir_all(&directory).and_then(|()| fs::write(&file, text)),
        None if file.exists() => fs::remove_file(&file),
        None => Ok(()),
    };
    result.with_context(|| format!("cannot write {}", file.display()))
}
