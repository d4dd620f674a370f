//! Single values, such as an MTU or the host name. The kernel knows no owner of these. So a file has the earlier
//! value of each one that we have changed, which comes back when it is no longer configured.

use crate::configuration::Interface;
use crate::kernel::links::{Link, Links, switching};
use crate::kernel::netlink::Netlink;
use crate::kernel::virtual_links::{set_master, set_spanning_tree};
use anyhow::{Context, Result, anyhow, bail};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::link::{LinkAttribute, LinkMessage};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// The kernel keeps no longer alias.
const ALIAS_BYTES_MAX: usize = 255;
const ALL_FORWARDING: &str = "/proc/sys/net/ipv6/conf/all/forwarding";

/// The settings that are or were configured.
pub(crate) struct Settings {
    file: PathBuf,
    changed: BTreeMap<SettingKey, ChangedValue>,
    /// The values that are applied. They are not set again, so that a later change by hand stays.
    pub(crate) settled: BTreeMap<SettingKey, String>,
    _lock: File,
}

/// A setting with the index of its link, which is 0 for the host name.
pub(crate) type SettingKey = (u32, Setting);

/// A kind of setting. They are applied in this order. The names are part of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Setting {
    Hostname,
    Description,
    Mtu,
    Ipv4Forwarding,
    Ipv6Forwarding,
    DadTransmits,
    Autoconf,
    Ipv6Disabled,
    Stp,
    /// The value is the index of the bridge or bond.
    Master,
    Enabled,
    Ipv6Mtu,
}

#[derive(Serialize, Deserialize)]
struct ChangedValue {
    earlier: String,
    /// The value that we set, and the one before it, because a crash can come between the file and the kernel.
    own: [String; 2],
}

impl Settings {
    /// Reads the file in `directory`, and locks it.
    pub(crate) fn open(directory: &Path) -> Result<Self> {
        let lock =
            fs::create_dir_all(directory).and_then(|()| File::create(directory.join("lock")));
        let lock = lock.with_context(|| format!("cannot write into {}", directory.display()))?;
        lock.try_lock().map_err(|_held| {
            anyhow!(
                "another quorate-linux uses {}: give each one its own --state-dir",
                directory.display()
            )
        })?;
        let file = directory.join("earlier.json");
        let changed: Vec<_> = serde_json::from_slice(&fs::read(&file).unwrap_or_else(|_| b"[]".into())).unwrap_or_else(|error| {
            tracing::warn!(file = %file.display(), %error, "ignored the earlier values: the file is damaged");
            Vec::new()
        });
        Ok(Self {
            file,
            changed: changed.into_iter().collect(),
            settled: BTreeMap::new(),
            _lock: lock,
        })
    }

    /// Sets the desired values, and restores the others unless somebody has changed them. Returns the errors.
    pub(crate) fn synchronize(
        &mut self,
        kernel: &mut Netlink,
        links: &Links,
        desired: &BTreeMap<SettingKey, String>,
    ) -> Result<Vec<String>> {
        let host = Link::default();
        let links: BTreeMap<u32, &Link> =
            links.values().chain([&host]).map(|link| (link.index, link)).collect();
        // The kernel resets the MTU of IPv6 with that of the link, and when the link comes up.
        self.settled
            .retain(|key, value| desired.get(key) == Some(value) && key.1 != Setting::Ipv6Mtu);
        let read = |(index, setting): &SettingKey| setting.read(links.get(index)?);
        let ended = self.changed.iter().filter(|(key, it)| {
            !desired.contains_key(key) && read(key).is_some_and(|value| it.own.contains(&value))
        });
        let mut writes: BTreeMap<SettingKey, String> =
            ended.map(|(key, it)| (*key, it.earlier.clone())).collect();
        for (key, value) in desired {
            if self.settled.get(key) == Some(value) {
                continue;
            }
            let present = read(key);
            if present.as_ref() == Some(value)
                && !(key.1 == Setting::Ipv6Mtu && writes.contains_key(&(key.0, Setting::Mtu)))
            {
                self.settled.insert(*key, value.clone());
                continue;
            }
            if let Some(present) = present {
                let earlier =
                    self.changed.remove(key).map_or_else(|| present.clone(), |it| it.earlier);
                self.changed.insert(*key, ChangedValue { earlier, own: [value.clone(), present] });
            }
            writes.insert(*key, value.clone());
        }
        if writes.is_empty() && self.changed.keys().all(|key| desired.contains_key(key)) {
            return Ok(Vec::new());
        }
        self.store()?;
        let mut errors = Vec::new();
        for (key @ (index, setting), mut value) in writes {
            let Some(link) = links.get(&index) else { continue };
            if setting == Setting::Ipv6Mtu && !desired.contains_key(&key) {
                // Without a value of its own, it follows the link.
                value = Link::named(kernel, &link.name)?.map_or(value, |it| it.mtu.to_string());
            }
            match setting.write(kernel, link, &value) {
                Ok(()) => self.settled.extend(desired.contains_key(&key).then_some((key, value))),
                Err(error) => errors.push(
                    format!("{} {}: {error}", link.name, setting.leaf()).trim_start().to_owned(),
                ),
            }
        }
        self.changed.retain(|key, _| desired.contains_key(key));
        self.store().map(|()| errors)
    }

    fn store(&self) -> Result<()> {
        store(&self.file, &Vec::from_iter(&self.changed))
    }
}

impl Setting {
    /// Returns the settings of a configured interface, except for its master.
    pub(crate) fn for_interface(
        Interface { description, enabled, ipv4, ipv6, bridge, .. }: &Interface,
    ) -> impl Iterator<Item = (Self, String)> {
        let numbers = [
            (Self::Enabled, Some(u32::from(*enabled))),
            (Self::Mtu, ipv4.mtu),
            (Self::Stp, bridge.stp.map(u32::from)),
            (Self::Ipv4Forwarding, ipv4.forwarding.map(u32::from)),
            (Self::Ipv6Disabled, ipv6.enabled.map(|enabled| u32::from(!enabled))),
            (Self::Ipv6Forwarding, ipv6.forwarding.map(u32::from)),
            (Self::Ipv6Mtu, ipv6.mtu),
            (Self::DadTransmits, ipv6.dup_addr_detect_transmits),
            (Self::Autoconf, ipv6.autoconf.create_global_addresses.map(u32::from)),
        ];
        let alias = description
            .as_ref()
            .and_then(|text| (0..=ALIAS_BYTES_MAX).rev().find_map(|end| text.get(..end)));
        numbers
            .into_iter()
            .filter_map(|(setting, value)| Some((setting, value?.to_string())))
            .chain(alias.map(|text| (Self::Description, text.to_owned())))
    }

    /// Returns the value in the kernel.
    pub(crate) fn read(self, link: &Link) -> Option<String> {
        match self {
            Self::Description => Some(link.alias.clone()),
            Self::Mtu => Some(link.mtu.to_string()),
            Self::Stp => link.has_stp().map(|is_on| u8::from(is_on).to_string()),
            Self::Master => Some(link.master.to_string()),
            Self::Enabled => Some(u8::from(link.is_enabled()).to_string()),
            Self::Ipv6Forwarding => {
                [read(ALL_FORWARDING), read(&self.file(link)?)].into_iter().flatten().max()
            }
            _ => read(&self.file(link)?),
        }
    }

    fn write(self, kernel: &mut Netlink, link: &Link, value: &str) -> Result<()> {
        let mut message = LinkMessage::default();
        message.header.index = link.index;
        match (self, self.file(link)) {
            // The call needs CAP_SYS_ADMIN, and the file only root.
            (Self::Hostname, _) if rustix::system::sethostname(value.as_bytes()).is_ok() => {
                return Ok(());
            }
            (Self::Ipv6Forwarding, Some(file))
                if read(ALL_FORWARDING).is_some_and(|all| all != "0") || read(&file).is_none() =>
            {
                bail!(
                    "here it can be set only for all interfaces, with `sysctl net.ipv6.conf.all.forwarding={value}`"
                )
            }
            (_, Some(file)) => return Ok(fs::write(file, value)?),
            (Self::Description, None) => message.attributes.push(alias(value)),
            (Self::Mtu, None) => message.attributes.push(LinkAttribute::Mtu(value.parse()?)),
            (Self::Stp, None) => return set_spanning_tree(kernel, link, value.parse()?),
            (Self::Master, None) => return set_master(kernel, link, value.parse()?),
            (_, None) => return switch(kernel, link, value == "1"),
        }
        kernel.change_one((RouteNetlinkMessage::SetLink(message), 0))
    }

    fn file(self, link: &Link) -> Option<String> {
        let (version, name) = match self {
            Self::Description | Self::Mtu | Self::Stp | Self::Master | Self::Enabled => {
                return None;
            }
            Self::Hostname => return Some("/proc/sys/kernel/hostname".to_owned()),
            Self::Ipv4Forwarding => (4, "forwarding"),
            Self::Ipv6Forwarding => (6, "force_forwarding"),
            Self::DadTransmits => (6, "dad_transmits"),
            Self::Autoconf => (6, "autoconf"),
            Self::Ipv6Disabled => (6, "disable_ipv6"),
            Self::Ipv6Mtu => (6, "mtu"),
        };
        Some(format!("/proc/sys/net/ipv{version}/conf/{}/{name}", link.name))
    }

    fn leaf(self) -> &'static str {
        match self {
            Self::Hostname => "hostname",
            Self::Description => "description",
            Self::Mtu => "ipv4/mtu",
            Self::Ipv4Forwarding => "ipv4/forwarding",
            Self::Ipv6Forwarding => "ipv6/forwarding",
            Self::DadTransmits => "ipv6/dup-addr-detect-transmits",
            Self::Autoconf => "ipv6/autoconf",
            Self::Ipv6Disabled => "ipv6/enabled",
            Self::Enabled => "enabled",
            Self::Stp => "bridge/stp",
            Self::Master => "master",
            Self::Ipv6Mtu => "ipv6/mtu",
        }
    }
}

/// Replaces a file in the state directory. It needs no sync, because the values in the kernel do not
/// outlast a reboot either.
pub(crate) fn store(file: &Path, content: &impl Serialize) -> Result<()> {
    let new = file.with_extension("new");
    fs::write(&new, serde_json::to_vec(content)?)
        .and_then(|()| fs::rename(&new, file))
        .with_context(|| format!("cannot write {}", file.display()))
}

/// Sets a link up or down.
pub(crate) fn switch(kernel: &mut Netlink, link: &Link, is_up: bool) -> Result<()> {
    // Otherwise a link that goes down loses the IPv6 addresses that others have set.
    let file = format!("/proc/sys/net/ipv6/conf/{}/keep_addr_on_down", link.name);
    let keeps_addresses =
        !is_up && read(&file).is_some_and(|value| value == "0") && fs::write(&file, "1").is_ok();

    let result = kernel.change_one(switching(link.index, is_up));
    if keeps_addresses {
        fs::write(file, "0")?;
    }
    result
}

/// The kernel would count the zero byte of `LinkAttribute::IfAlias` as part of the text.
fn alias(text: &str) -> LinkAttribute {
    LinkAttribute::Other(netlink_packet_core::DefaultNla::new(nix::libc::IFLA_IFALIAS, text.into()))
}

fn read(file: &str) -> Option<String> {
    Some(fs::read_to_string(file).ok()?.trim_end().to_owned())
}
