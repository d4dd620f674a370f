//! Closes the connections to a virtual IP address before it moves to another machine (PROTOCOL VA6).
//! Afterwards, their clients could not be notified, and their locks would stay until TCP gives up.

use crate::limits::VIP_DRAIN_MS;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

const DRAIN_TIMEOUT: Duration = Duration::from_millis(VIP_DRAIN_MS);

/// The open connections of clients, by the address of this machine at which they have arrived.
#[derive(Clone, Default)]
pub(crate) struct VipConnections(Arc<watch::Sender<BTreeMap<IpAddr, AddressState>>>);

#[derive(Default)]
struct AddressState {
    connections: usize,
    /// Rises each time that the address moves. Connections of an earlier generation must close.
    generation: u64,
}

/// One open connection.
pub(crate) struct VipConnection {
    registry: VipConnections,
    address: IpAddr,
    generation: u64,
}

impl VipConnections {
    /// Records a connection to this address.
    pub(crate) fn register(&self, address: IpAddr) -> VipConnection {
        let (address, mut generation) = (address.to_canonical(), 0);
        // Return false to skip the notification: watchers only wait for a move or for the last close.
        self.0.send_if_modified(|all| {
            let state = all.entry(address).or_default();
            (state.connections, generation) = (state.connections + 1, state.generation);
            false
        });
        VipConnection { registry: self.clone(), address, generation }
    }

    /// Waits up to `DRAIN_TIMEOUT` for the connections to these addresses to end, and then closes the rest.
    pub(crate) async fn drain(&self, addresses: &[IpAddr]) {
        self.await_unused_or_timeout(addresses).await;
        self.close_now(addresses);
        self.await_unused_or_timeout(addresses).await;
    }

    /// Ends the connections to addresses that are gone already.
    pub(crate) fn close_now(&self, addresses: &[IpAddr]) {
        self.0.send_if_modified(|all| {
            let used = all.iter_mut().filter(|(address, _)| addresses.contains(address));
            used.map(|(_, state)| state.generation += 1).count() > 0
        });
    }

    async fn await_unused_or_timeout(&self, addresses: &[IpAddr]) {
        let mut all = self.0.subscribe();
        drop(
            timeout(
                DRAIN_TIMEOUT,
                all.wait_for(|all| !addresses.iter().any(|it| all.contains_key(it))),
            )
            .await,
        );
    }
}

impl VipConnection {
    /// Completes when the connection must end.
    pub(crate) async fn wait_until_moved(&self) {
        let has_moved = |all: &BTreeMap<_, AddressState>| {
            all.get(&self.address).is_none_or(|it| it.generation != self.generation)
        };
        // The sender lives as long as this connection.
        drop(self.registry.0.subscribe().wait_for(has_moved).await);
    }
}

impl Drop for VipConnection {
    fn drop(&mut self) {
        self.registry.0.send_if_modified(|all| {
            let Some(state) = all.get_mut(&self.address) else { return false };
            state.connections -= 1;
            state.connections == 0 && all.remove(&self.address).is_some()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn only_the_connections_to_the_address_end_and_nobody_waits_without_them() {
        let (addresses, start) = (VipConnections::default(), Instant::now());
        let [moving, mapped, own] =
            ["192.0.2.9", "::ffff:192.0.2.9", "192.0.2.1"].map(|it| it.parse().unwrap());
        let staying = addresses.register(own);
        addresses.drain(&[moving]).await;
        assert_eq!(start.elapsed(), Duration::ZERO);

        let leaving = addresses.register(mapped);
        let moving = [moving];
        tokio::join!(addresses.drain(&moving), async move { leaving.wait_until_moved().await });
        assert_eq!(start.elapsed(), DRAIN_TIMEOUT);
        assert!(timeout(DRAIN_TIMEOUT, staying.wait_until_moved()).await.is_err());
    }
}
