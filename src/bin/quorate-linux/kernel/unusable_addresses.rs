//! Finds the addresses that the kernel accepts, although they cannot work.

use crate::clock;
use crate::configuration::{Interfaces, Prefix};
use crate::kernel::addresses::Address;
use crate::kernel::links::{Link, Links, name_of};
use crate::kernel::netlink::Netlink;
use netlink_packet_route::address::AddressFlags;
use std::io;
use std::time::Duration;

/// The longest wait for the detection of duplicates. With the defaults of Linux, it takes up to 2 s.
const DETECTION_MAX: Duration = Duration::from_millis(3500);

const DETECTION_LOOK: Duration = Duration::from_millis(50);

/// Returns an error for each such address that is configured.
pub(crate) fn errors(kernel: &mut Netlink, interfaces: &Interfaces) -> io::Result<Vec<String>> {
    let links = Link::all(kernel)?;
    let mut errors = Vec::new();

    for (name, interface) in interfaces {
        let Some(link) = links.get(name).filter(|link| link.master != 0) else { continue };
        let takes_traffic =
            |it: &&Link| it.index == link.master && ["bridge", "bond"].contains(&&*it.driver);
        let Some(Link { name: master, .. }) = links.values().find(takes_traffic) else { continue };

        for prefix in interface.versions().flat_map(|version| &version.address) {
            errors.push(format!(
                "address {prefix} of {name}: a port gets no traffic, so give it to {master}"
            ));
        }
    }

    for (name, prefix) in with_flag(kernel, &links, interfaces, AddressFlags::DadFailed)? {
        errors.push(format!(
            "address {prefix} of {name}: it is a duplicate of another machine's, so delete it. If \
             that machine has given it up, set it again in a later commit"
        ));
    }
    Ok(errors)
}

/// Waits until the kernel knows whether the IPv6 addresses of the interfaces in `changed` are duplicates.
pub(crate) fn await_detection(kernel: &mut Netlink, changed: &Interfaces) -> io::Result<()> {
    if changed.values().all(|interface| interface.ipv6.address.is_empty()) {
        return Ok(());
    }

    // Without a carrier, the detection does not begin.
    let mut links = Link::all(kernel)?;
    links.retain(|_, link| link.has_carrier());

    let end = clock::uptime() + DETECTION_MAX;
    while clock::uptime() < end {
        let tentative = with_flag(kernel, &links, changed, AddressFlags::Tentative)?;
        if tentative == with_flag(kernel, &links, changed, AddressFlags::DadFailed)? {
            break;
        }
        #[expect(
            clippy::disallowed_methods,
            reason = "the answer to a commit waits for the kernel"
        )]
        std::thread::sleep(DETECTION_LOOK);
    }
    Ok(())
}

/// Returns the configured IPv6 addresses that have a flag, each with the name of its link.
fn with_flag<'a>(
    kernel: &mut Netlink,
    links: &Links,
    interfaces: &'a Interfaces,
    flag: AddressFlags,
) -> io::Result<Vec<(&'a str, Prefix)>> {
    let mut found = Vec::new();
    for address in Address::all(kernel, 0)?.into_iter().filter(|it| it.flags.contains(flag)) {
        if let Some(interface) = name_of(links, address.link).and_then(|name| interfaces.get(name))
            && interface.ipv6.address.contains(&address.prefix)
        {
            found.push((&*interface.name, address.prefix));
        }
    }
    Ok(found)
}
