//! Connects the members of a cluster over mutual TLS. Between two members, there is an urgent
//! connection for short messages, and a bulk connection for long ones. Both together are a link.
//! Each snapshot has a connection of its own.
//!
//! Both members can open a link. The younger one, which has the higher incarnation, tries first,
//! because it always knows the older one. Delivery is not guaranteed: a message that cannot be sent
//! now is dropped, and the protocol sends it again.

mod agent_activity;
mod connect;
pub(crate) mod discovery;
mod frame;
mod greeting;
pub(crate) mod join;
mod last_errors;
mod link;
mod membership;
mod model_sync;
pub(crate) mod security;
mod server;
pub(crate) mod snapshot;
pub(crate) mod takeover;

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;

pub(crate) use greeting::LocalMember;
pub(crate) use security::credentials_file::{read_credentials, write_credentials};
pub(crate) use server::{PeerServer, PeerSettings, open};
pub(crate) use snapshot::ReceivedSnapshot;

use self::agent_activity::AgentActivity;
use self::link::Links;
use self::membership::roster::Roster;
use crate::limits::PEER_LONG_MESSAGE_BYTES;
use crate::runtime::member_clocks::MemberClocks;
use quorate_cluster::agent::effects::{MemberList, SendSnapshot, ToPeer};
use quorate_cluster::limits::PEER_SILENCE_MS;
use quorate_cluster::raft::SnapshotDelivery;
use quorate_cluster::replication::lineage::fork::Fork;
use quorate_cluster::replication::message::{Lane, PeerMessage};
use quorate_cluster::replication::state::Authority;
use quorate_model::base::cluster::models::ServedModels;
use quorate_model::base::ids::{Incarnation, LogIndex};
use quorate_model::state::cluster::split::OtherCluster;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, mpsc, watch};

/// An event on the connections to other members.
#[derive(Debug)]
pub(crate) enum PeerEvent {
    Message {
        from: Incarnation,
        message: PeerMessage,
        /// The part of the memory for long log entries that the message uses until this value is
        /// dropped.
        memory_permit: Option<LargeEntryPermit>,
    },
    /// Both connections to the member are open.
    Connected {
        peer: Incarnation,
        version: String,
    },
    Lost(Incarnation),
    /// A node with a certificate of the cluster was refused, because this node does not know it as
    /// a member.
    UnknownNode(Incarnation),
    /// This member has begun a new lineage without this node.
    TakenOver {
        by: Incarnation,
        fork: Option<Fork>,
        side: Option<OtherCluster>,
    },
    /// The node at this address belongs to a second cluster.
    ForeignMember(String, Option<OtherCluster>),
    /// A member serves these models, which outrank those of this node. There are no texts if this node offers them.
    OtherModels {
        models: ServedModels,
        texts: Option<Vec<u8>>,
    },
    /// A snapshot was received and is durable.
    SnapshotArrived(Box<ReceivedSnapshot>),
    SnapshotSent {
        to: Incarnation,
        delivery: SnapshotDelivery,
    },
    SnapshotProgress {
        arrived: u64,
        total: u64,
    },
    /// The member runs, but one of the two refuses to work with the other. This event is sent at
    /// each attempt.
    Refused {
        peer: Incarnation,
        why: String,
    },
}

/// A part of the memory for long log entries.
#[derive(Debug)]
pub(crate) struct LargeEntryPermit(OwnedSemaphorePermit);

/// The events for the agent. In `urgent`, the event `Connected` of a member comes before the
/// messages of that member.
#[derive(Debug)]
pub(crate) struct PeerEvents {
    pub(crate) urgent: mpsc::Receiver<PeerEvent>,
    pub(crate) bulk: mpsc::Receiver<PeerEvent>,
}

/// The interface for the agent. None of its functions waits.
#[derive(Debug, Clone)]
pub(crate) struct PeerHandle {
    links: Arc<Links>,
    roster: Arc<Roster>,
    authority: watch::Sender<Option<Authority>>,
    snapshots: mpsc::Sender<SendSnapshot>,
    snapshots_in_use: SnapshotsInUse,
}

/// The snapshots that are read from the disk, now or soon. Their files must not be deleted.
#[derive(Debug, Clone, Default)]
struct SnapshotsInUse(Arc<Mutex<Vec<LogIndex>>>);

impl SnapshotsInUse {
    fn lock(&self) -> MutexGuard<'_, Vec<LogIndex>> {
        // Each change is a single call, so the list is consistent even after a panic.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn begin(&self, index: LogIndex) {
        self.lock().push(index);
    }

    fn end(&self, index: LogIndex) {
        let mut sent = self.lock();
        if let Some(at) = sent.iter().position(|other| *other == index) {
            sent.swap_remove(at);
        }
    }
}

/// Sends events to the agent.
#[derive(Debug, Clone)]
struct PeerEventSender {
    urgent: mpsc::Sender<PeerEvent>,
    bulk: mpsc::Sender<PeerEvent>,
}

impl PeerHandle {
    /// Returns the clocks of the connected members.
    pub(crate) fn clocks(&self) -> &Arc<MemberClocks> {
        &self.links.clocks
    }

    /// Sends messages, with one write for each connection if possible. Drops those that cannot be sent
    /// now. A long request is encoded on a thread of its own. It can arrive after later messages, as if
    /// it had been sent again.
    pub(crate) fn send(&self, mut messages: Vec<ToPeer>) {
        let long =
            messages.extract_if(.., |it| it.message.is_long_request(PEER_LONG_MESSAGE_BYTES));
        long.for_each(|request| self.send_long(request));
        messages.sort_by_key(|it| it.to);
        messages.chunk_by(|one, next| one.to == next.to).for_each(|same| self.links.send(same));
    }

    fn send_long(&self, request: ToPeer) {
        let links = Arc::clone(&self.links);
        let thread = std::thread::Builder::new().name("request".to_owned());
        if let Err(error) = thread.spawn(move || links.send(&[request])) {
            tracing::warn!(%error, "could not start a thread to send a request, trying again later");
        }
    }

    /// Sets the members with their addresses and keys. Connects to them, and closes the connections
    /// of all others.
    pub(crate) fn set_peers(&self, members: MemberList) {
        self.roster.update_from_log(members);
    }

    /// Sets the members whose links are idle, and so carry no pings.
    pub(crate) fn set_idle(&self, members: BTreeSet<Incarnation>) {
        self.links.idle.set(members);
    }

    /// Sets the certificate authority of the cluster. It certifies this node if the node has no
    /// certificate yet.
    pub(crate) fn set_authority(&self, authority: Authority) {
        self.authority.send_replace(Some(authority));
    }

    /// Sends a snapshot in the background. Returns `Failed` if too many snapshots wait to be sent.
    pub(crate) fn send_snapshot(&self, snapshot: SendSnapshot) -> Result<(), SnapshotDelivery> {
        let index = snapshot.index;
        self.snapshots_in_use.begin(index);
        self.snapshots.try_send(snapshot).map_err(|_full_or_gone| {
            self.snapshots_in_use.end(index);
            SnapshotDelivery::Failed
        })
    }

    /// Returns the record of what the agent's thread does. The thread updates it, so that the other
    /// members can be told that the agent is busy.
    pub(crate) fn activity(&self) -> &AgentActivity {
        &self.links.activity
    }

    /// Returns the indexes of the snapshots that are being sent. They must not be deleted.
    pub(crate) fn snapshots_being_sent(&self) -> Vec<LogIndex> {
        self.snapshots_in_use.lock().clone()
    }
}

impl PeerEventSender {
    /// Sends an event to the agent, after all earlier events. Returns false if the agent has ended.
    async fn send(&self, event: PeerEvent) -> bool {
        self.urgent.send(event).await.is_ok()
    }

    /// Passes a message to the agent. Waits while the agent has too many messages. Returns false if
    /// the agent has ended.
    async fn send_message(
        &self,
        lane: Lane,
        from: Incarnation,
        message: PeerMessage,
        memory_permit: Option<LargeEntryPermit>,
    ) -> bool {
        let event = PeerEvent::Message { from, message, memory_permit };
        let queue = match lane {
            Lane::Urgent => &self.urgent,
            Lane::Bulk => &self.bulk,
        };
        let is_taken = queue.send(event).await.is_ok();
        if !is_taken {
            // A node that stops closes its links a moment after the end of its agent. If this link
            // ended first, the member would connect again, and then warn of a lost connection.
            tokio::time::sleep(Duration::from_millis(PEER_SILENCE_MS)).await;
        }
        is_taken
    }
}
