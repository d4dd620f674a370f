//! Caches the IP addresses at which members with host names were last seen (PROTOCOL M9).
//!
//! They outlast a restart, because a node with a new address must call the others itself while DNS
//! lags. They are only hints: a member must prove its key at any address.

use crate::limits::PEER_OPENING_BYTES_MAX;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::spawn_blocking;
use quorate_cluster::agent::effects::MemberList;
use quorate_cluster::storage::{Disk, read_file, replace_file};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::limits::MEMBERS_MAX;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;

/// The name of the file in the data directory.
const FILE: &str = "addresses";

/// Each `host:port` that a member advertises, with its IP address. The newest is the last.
type CachedAddresses = Vec<(String, SocketAddr)>;

/// The last seen IP address of each member that advertises a host name.
pub(in crate::peer) struct AddressCache(watch::Sender<CachedAddresses>);

impl AddressCache {
    /// Reads the addresses of earlier boots. A missing or damaged file has none.
    pub(in crate::peer) fn load(disk: &dyn Disk) -> Self {
        Self(watch::Sender::new(read(disk).unwrap_or_default()))
    }

    /// Returns where the member that advertises this address was last seen.
    pub(in crate::peer) fn get(&self, advertised: &str) -> Option<SocketAddr> {
        self.0.borrow().iter().find(|(name, _)| name == advertised).map(|(_, address)| *address)
    }

    /// Records the other end of a connection on which `member` has proved its key, and sent `list`.
    pub(in crate::peer) fn learn(
        &self,
        member: Incarnation,
        list: &MemberList,
        mut address: SocketAddr,
    ) {
        let own = list.members.iter().find(|listed| listed.incarnation == member);
        let Some(advertised) = own.map(|own| &own.address) else { return };
        let Some(port) = port_of_name(advertised) else { return };
        address.set_ip(address.ip().to_canonical());
        address.set_port(port);
        if self.get(advertised) == Some(address) {
            return;
        }

        self.0.send_modify(|all| {
            all.retain(|(name, _)| name != advertised);
            if all.len() >= MEMBERS_MAX {
                let is_obsolete =
                    |name: &String| list.members.iter().all(|listed| listed.address != *name);
                all.remove(all.iter().position(|(name, _)| is_obsolete(name)).unwrap_or(0));
            }
            all.push((advertised.clone(), address));
        });
    }

    /// Writes the file after each change, until the shutdown signal.
    pub(in crate::peer) async fn persist_changes(
        &self,
        disk: &Arc<dyn Disk>,
        mut shutdown: Shutdown,
    ) {
        let mut changes = self.0.subscribe();
        loop {
            tokio::select! {
                biased;
                _ = changes.changed() => {}
                () = shutdown.requested() => return,
            }

            // The type has nothing that JSON cannot express.
            let bytes = serde_json::to_vec(&*changes.borrow_and_update()).unwrap_or_default();
            let disk = Arc::clone(disk);
            let written = spawn_blocking(move || replace_file(&*disk, FILE, &bytes));
            if let Ok(Err(error)) = written.await {
                tracing::warn!(%error, "could not save the addresses of the other members");
            }
        }
    }
}

fn read(disk: &dyn Disk) -> Option<CachedAddresses> {
    let size = usize::try_from(disk.size(FILE).ok()?).ok()?;
    serde_json::from_slice(&read_file(disk, FILE, size.min(PEER_OPENING_BYTES_MAX)).ok()?).ok()
}

/// Returns the port of `host:port`, unless the host is an IP address.
fn port_of_name(address: &str) -> Option<u16> {
    if address.starts_with('[') || address.parse::<SocketAddr>().is_ok() {
        return None;
    }
    address.rsplit_once(':')?.1.parse().ok()
}
