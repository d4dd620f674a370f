//! Idle links, which carry no pings (PROTOCOL G4). They cost no timers and no messages.

use quorate_cluster::replication::message::Lane;
use quorate_model::base::ids::Incarnation;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// The members whose links are idle.
#[derive(Debug, Default)]
pub(in crate::peer) struct IdleLinks(watch::Sender<BTreeSet<Incarnation>>);

impl IdleLinks {
    pub(in crate::peer) fn set(&self, members: BTreeSet<Incarnation>) {
        self.0.send_replace(members);
    }

    pub(in crate::peer) fn contains(&self, member: Incarnation) -> bool {
        self.0.borrow().contains(&member)
    }

    /// Waits until the link to the member is not idle.
    pub(in crate::peer) async fn wait_until_active(&self, member: Incarnation) {
        // The wait cannot fail, because `self` contains the sender.
        drop(self.0.subscribe().wait_for(|it| !it.contains(&member)).await);
    }

    /// Waits until the link to the member has been active for this time without interruption.
    pub(in crate::peer) async fn wait_active_for(&self, member: Incarnation, time: Duration) {
        let mut idle = self.0.subscribe();
        while timeout(time, idle.wait_for(|it| it.contains(&member))).await.is_ok() {
            self.wait_until_active(member).await;
        }
    }
}

/// The pings that arrive on a link. Each end decides alone whether the link is idle, and one that
/// lags may disagree. That end still expects pings, so the idle end answers each one.
#[derive(Debug, Default)]
pub(in crate::peer) struct Pings {
    urgent: Notify,
    bulk: Notify,
}

impl Pings {
    /// Requests an answer on both connections, because a busy one carries no pings.
    pub(in crate::peer) fn record_ping(&self) {
        self.urgent.notify_one();
        self.bulk.notify_one();
    }

    /// Waits until this connection must answer a ping.
    pub(in crate::peer) async fn wait_for_ping(&self, lane: Lane) {
        match lane {
            Lane::Urgent => self.urgent.notified().await,
            Lane::Bulk => self.bulk.notified().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn ping_timeout_starts_when_the_link_becomes_active() {
        let (links, member, seconds) = (IdleLinks::default(), Incarnation(2), Duration::from_secs);
        let mut silent = std::pin::pin!(links.wait_active_for(member, seconds(3)));
        for (idle, time, is_silent) in
            [(None, 2, false), (Some(member), 60, false), (None, 2, false), (None, 2, true)]
        {
            links.set(idle.into_iter().collect());
            assert_eq!(timeout(seconds(time), &mut silent).await.is_ok(), is_silent);
        }
    }
}
