//! The link to a member: an urgent connection and a bulk connection. If one of them is lost, the
//! link is closed.

pub(super) mod idle;
mod reader;
pub(super) mod send_queue;
pub(super) mod sender;
pub(super) mod timestamp;

use self::idle::{IdleLinks, Pings};
use self::reader::LaneReader;
use self::send_queue::EncodedMessage;
use self::sender::{COPY_BYTES_MAX, LaneSender, OpenWriter};
use super::agent_activity::AgentActivity;
use super::frame::{self, FrameError};
use super::greeting::{Greeting, sanitize_name};
use super::membership::disk_clones::DiskClones;
use super::membership::roster::Roster;
use super::{PeerEvent, PeerEventSender};
use crate::limits::{
    COMPUTING_MS_MAX, PEER_BULK_BYTES_MAX, PEER_CLOSE_MS, PEER_HANDSHAKE_MS, PEER_PING_MS,
    PEER_URGENT_BYTES_MAX, PEER_URGENT_QUEUE_BYTES, PEER_WRITE_STALL_MS,
};
use crate::runtime::clock;
use crate::runtime::member_clocks::MemberClocks;
use crate::runtime::memory;
use crate::runtime::network::admission::MemoryAccount;
use crate::runtime::tasks::Tasks;
use quorate_cluster::agent::effects::{MemberList, ToPeer};
use quorate_cluster::replication::message::{Lane, MessageError, PeerMessage};
use quorate_model::base::ids::{Boot, Digest, Incarnation};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

/// Bytes that are combined into one write.
const WRITE_BYTES: usize = 64 << 10;
/// Bytes that are read at once.
const READ_BYTES: usize = 64 << 10;

/// The stage of a link. It never goes back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LinkStage {
    /// The urgent connection is open.
    UrgentOpen,
    /// Both connections are open.
    BothOpen,
    /// The agent knows that the member is connected. Messages are accepted.
    Announced,
    /// The connections are being closed.
    Closed,
    /// The agent knows that the link has ended, if it ever knew of the link.
    Finished,
}

/// The properties that distinguish links.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LinkIdentity {
    pub(super) peer: Incarnation,
    /// The digest of the key that the member has proved to have.
    pub(super) key: Digest,
    pub(super) boot: Boot,
    /// The member that opened the link.
    pub(super) dialer: Incarnation,
    /// A random number that the dialing member has chosen.
    pub(super) link_id: u64,
}

/// The link to one member.
#[derive(Debug)]
pub(super) struct Link {
    identity: LinkIdentity,
    /// The member list from the greeting of the other member.
    greeting: MemberList,
    /// The version of the program of the other member.
    version: String,
    urgent: LaneSender,
    bulk: LaneSender,
    stage: watch::Sender<LinkStage>,
    /// True if the member has closed the link properly.
    was_closed_by_peer: AtomicBool,
    /// Notified of each frame from the member.
    frame_received: Arc<Notify>,
    pings: Pings,
}

/// The reason why a new link to a member is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkRefusal {
    /// Another link is preferred.
    AlreadyConnected,
    /// Another process is connected as the same member, and still runs.
    AlreadyRunning,
}

/// The links, at most one to each member.
#[derive(Debug)]
pub(super) struct Links {
    pub(super) events: PeerEventSender,
    /// The record of what the agent's thread does.
    pub(super) activity: AgentActivity,
    pub(super) roster: Arc<Roster>,
    current: Mutex<BTreeMap<Incarnation, Arc<Link>>>,
    /// Changes with each new link.
    new_links: watch::Sender<()>,
    /// The members that report the removal of this node, with the time of the first report.
    removal_reports: Mutex<BTreeMap<Incarnation, Instant>>,
    clones: DiskClones,
    pub(super) idle: IdleLinks,
    pub(super) clocks: Arc<MemberClocks>,
}

impl Link {
    fn new(identity: LinkIdentity, greeting: MemberList, version: String) -> Self {
        Self {
            identity,
            greeting,
            version,
            urgent: LaneSender::new(PEER_URGENT_QUEUE_BYTES),
            bulk: LaneSender::new(memory::shares().member_queue()),
            stage: watch::Sender::new(LinkStage::UrgentOpen),
            was_closed_by_peer: AtomicBool::new(false),
            frame_received: Arc::default(),
            pings: Pings::default(),
        }
    }

    fn sender(&self, lane: Lane) -> &LaneSender {
        match lane {
            Lane::Urgent => &self.urgent,
            Lane::Bulk => &self.bulk,
        }
    }

    fn advance(&self, to: LinkStage) {
        self.stage.send_if_modified(|stage| {
            let advances = *stage < to;
            *stage = to.max(*stage);
            advances
        });
    }

    /// Closes both connections.
    pub(super) fn close(&self) {
        self.advance(LinkStage::Closed);
    }

    /// Waits until the link has reached a stage, and returns the stage that it has then.
    pub(super) async fn wait_for_stage(&self, stage: LinkStage) -> LinkStage {
        let mut stages = self.stage.subscribe();
        // The wait cannot fail, because `self` contains the sender.
        stages.wait_for(|now| *now >= stage).await.map_or(LinkStage::Finished, |now| *now)
    }

    /// Returns whether the member has closed the link properly, because it stops or has another
    /// link.
    pub(super) fn was_closed_by_peer(&self) -> bool {
        self.was_closed_by_peer.load(Ordering::Relaxed)
    }

    /// Returns whether the agent uses the link.
    pub(super) fn is_announced(&self) -> bool {
        *self.stage.borrow() == LinkStage::Announced
    }

    fn is_closed(&self) -> bool {
        *self.stage.borrow() >= LinkStage::Closed
    }

    /// Returns whether the process on the other side still runs.
    ///
    /// One frame does not prove that. If a process ends during an outage of the network, its kernel
    /// sends its last frames again at any later time. The end of the connection follows them at once.
    async fn is_alive(&self) -> bool {
        self.sends_after_a_pause().await && self.sends_after_a_pause().await
    }

    /// Pauses, and then waits for a frame. Returns false if the link is closed first.
    async fn sends_after_a_pause(&self) -> bool {
        let pause = Duration::from_millis(PEER_PING_MS / 2);
        if timeout(pause, self.wait_for_stage(LinkStage::Closed)).await.is_ok() {
            return false;
        }
        tokio::select! {
            biased;
            _ = self.wait_for_stage(LinkStage::Closed) => false,
            () = self.frame_received.notified() => true,
        }
    }
}

impl Links {
    /// Creates an empty set of links, which sends its events to `events`.
    pub(super) fn new(events: PeerEventSender, roster: Arc<Roster>) -> Self {
        Self {
            events,
            activity: AgentActivity::default(),
            roster,
            current: Mutex::default(),
            new_links: watch::Sender::default(),
            removal_reports: Mutex::default(),
            clones: DiskClones::default(),
            idle: IdleLinks::default(),
            clocks: Arc::default(),
        }
    }

    /// Subscribes to new links.
    pub(super) fn new_links(&self) -> watch::Receiver<()> {
        self.new_links.subscribe()
    }

    /// Waits until a member connects with another boot than that of its current link, if it has one.
    pub(super) async fn wait_for_restart(&self, peer: Incarnation) {
        let mut new_links = self.new_links();
        let boot = || self.current(peer).map(|link| link.identity.boot);

        let before = boot();
        while new_links.changed().await.is_ok() && boot().is_none_or(|now| Some(now) == before) {}
    }

    /// Returns the member lists from the greetings of all connected members.
    pub(super) fn greetings(&self) -> Vec<(Incarnation, MemberList)> {
        let current = self.lock();
        let open = current.iter().filter(|(_, link)| !link.is_closed());
        open.map(|(peer, link)| (*peer, link.greeting.clone())).collect()
    }

    /// Returns the members that report the removal of this node.
    pub(super) fn removal_reports(&self) -> MutexGuard<'_, BTreeMap<Incarnation, Instant>> {
        self.removal_reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends messages, which must all be for the same member. Drops them if there is no link.
    pub(super) fn send(&self, messages: &[ToPeer]) {
        let Some(link) = messages.first().and_then(|first| self.current(first.to)) else { return };
        let (mut urgent, mut bulk) = (Vec::new(), Vec::new());
        for ToPeer { to, message } in messages {
            match message.encode() {
                Ok(mut bytes) if bytes.len() <= PEER_BULK_BYTES_MAX => {
                    if timestamp::has_timestamp(message) {
                        timestamp::append(&mut bytes);
                    }
                    let is_urgent =
                        bytes.len() <= PEER_URGENT_BYTES_MAX && message.lane() == Lane::Urgent;
                    let encoded = EncodedMessage {
                        message: bytes,
                        attachments: message.large_entries().to_vec(),
                    };
                    if is_urgent { &mut urgent } else { &mut bulk }.push(encoded);
                }
                Ok(it) => tracing::error!(
                    to = to.0,
                    bytes = it.len(),
                    "dropped a message that is too long"
                ),
                Err(error) => {
                    tracing::error!(to = to.0, %error, "could not encode a message, dropped it")
                }
            }
        }
        link.urgent.send(urgent);
        link.bulk.send(bulk);
    }

    /// Returns the link to a member, unless it is being closed.
    pub(super) fn current(&self, peer: Incarnation) -> Option<Arc<Link>> {
        self.lock().get(&peer).filter(|link| !link.is_closed()).cloned()
    }

    /// Begins a link when its urgent connection is open. Returns `None` if another link is
    /// preferred.
    ///
    /// If both members connect at the same time, both keep the link of the younger one (the higher
    /// incarnation). This link is only replaced if the other member has restarted, or if the
    /// younger one connects again. In both cases, the old link is dead.
    pub(super) fn begin_link(
        self: &Arc<Self>,
        identity: LinkIdentity,
        greeting: Greeting,
        tasks: &Tasks,
    ) -> Option<Arc<Link>> {
        let mut current = self.lock();
        let previous = current.get(&identity.peer).cloned();
        if let Some(previous) = &previous {
            let LinkIdentity { boot, dialer, .. } = previous.identity;
            if !previous.is_closed() && boot == identity.boot && dialer > identity.dialer {
                return None;
            }
            previous.close();
        }
        let link =
            Arc::new(Link::new(identity, greeting.members, sanitize_name(&greeting.version)));
        current.insert(identity.peer, Arc::clone(&link));
        drop(current);
        self.removal_reports().remove(&identity.peer);
        self.new_links.send_replace(());
        tasks.spawn(Arc::clone(self).supervise(Arc::clone(&link), previous));
        Some(link)
    }

    /// Returns whether another process is connected as this member, and still runs. If so, records
    /// the new process as a suspected disk clone. After a restart, this returns false, because the
    /// link of the earlier process is closed or silent.
    pub(super) async fn detect_clone(&self, identity: &LinkIdentity) -> bool {
        let is_other = |link: &Arc<Link>| {
            link.identity.boot != identity.boot && *link.stage.borrow() == LinkStage::Announced
        };
        let is_running = match self.current(identity.peer).filter(is_other) {
            Some(link) => link.is_alive().await,
            None => false,
        };
        if is_running {
            self.clones.record(identity.peer, identity.boot);
        }
        is_running || self.clones.is_refused(identity.peer, identity.boot)
    }

    /// Completes a link when its bulk connection is open. Returns `None` if the link no longer
    /// exists, or is already complete.
    pub(super) fn complete_link(&self, peer: Incarnation, link_id: u64) -> Option<Arc<Link>> {
        let link = self.current(peer).filter(|link| link.identity.link_id == link_id)?;
        let completes = link.stage.send_if_modified(|stage| {
            let is_urgent_only = *stage == LinkStage::UrgentOpen;
            if is_urgent_only {
                *stage = LinkStage::BothOpen;
            }
            is_urgent_only
        });
        completes.then_some(link)
    }

    /// Closes all links for which `keep` returns false.
    pub(super) fn retain(&self, keep: impl Fn(&LinkIdentity) -> bool) {
        self.lock().values().filter(|link| !keep(&link.identity)).for_each(|link| link.close());
    }

    /// Closes all links.
    pub(super) fn close_all(&self) {
        self.lock().values().for_each(|link| link.close());
    }

    /// Tells the agent when the member is connected, and when the connection to it is lost. If
    /// there was an earlier link to the same member, first waits until the agent knows that it has
    /// ended.
    async fn supervise(self: Arc<Self>, link: Arc<Link>, previous: Option<Arc<Link>>) {
        let peer = link.identity.peer;
        let in_time = timeout(
            Duration::from_millis(PEER_HANDSHAKE_MS),
            link.wait_for_stage(LinkStage::BothOpen),
        );
        let is_open = in_time.await == Ok(LinkStage::BothOpen);
        if let Some(previous) = previous {
            previous.wait_for_stage(LinkStage::Finished).await;
        }
        let is_confirmed = is_open
            && tokio::select! {
                biased;
                _ = link.wait_for_stage(LinkStage::Closed) => false,
                () = self.wait_until_confirmed(&link.identity) => true,
            };
        let connected = PeerEvent::Connected { peer, version: link.version.clone() };
        let announced = is_confirmed && self.events.send(connected).await;
        if announced {
            tracing::info!(member = peer.0, "connected");
            link.advance(LinkStage::Announced);
            link.wait_for_stage(LinkStage::Closed).await;
        }
        link.close();
        self.remove(&link);
        if announced {
            self.clocks.forget(peer);
            self.events.send(PeerEvent::Lost(peer)).await;
        }
        link.advance(LinkStage::Finished);
    }

    fn remove(&self, link: &Arc<Link>) {
        let mut current = self.lock();
        let peer = link.identity.peer;
        if current.get(&peer).is_some_and(|current| Arc::ptr_eq(current, link)) {
            current.remove(&peer);
        }
    }

    /// Sends and receives messages on one connection until the link is closed.
    pub(super) async fn run<S>(&self, link: &Link, lane: Lane, stream: S, memory: MemoryAccount)
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let member = link.identity.peer.0;
        let (reader, writer) = tokio::io::split(stream);
        link.sender(lane).writer_slot.open(Box::new(writer)).await;
        // Read first, so that the last messages of the member arrive before a write to it fails.
        let error = tokio::select! {
            biased;
            _ = link.wait_for_stage(LinkStage::Closed) => None,
            error = self.receive(link, LaneReader::new(lane, reader, memory, Arc::clone(&link.frame_received))) => Some(error),
            error = self.transmit(link, lane) => Some(error),
        };
        match error {
            _ if link.is_closed() => {}
            Some(LaneError::Frame(FrameError::ClosedByPeer)) => {
                link.was_closed_by_peer.store(true, Ordering::Relaxed);
                tracing::info!(member, "the member has closed the connection");
            }
            // The agent does not know of this link, so its end needs no warning.
            Some(error) if *link.stage.borrow() < LinkStage::Announced => {
                tracing::debug!(
                    member,
                    connection = ?lane,
                    %error,
                    "could not complete the connection"
                );
            }
            Some(error) => tracing::warn!(member, connection = ?lane, %error, "connection lost"),
            None => {}
        }
        link.close();
        // Tell the member that the connection is closed on purpose, if it can still be reached.
        let Some(mut writer) = link.sender(lane).writer_slot.close().await else { return };
        let goodbye = timeout(Duration::from_millis(PEER_CLOSE_MS), writer.shutdown()).await;
        if !matches!(goodbye, Ok(Ok(()))) {
            tracing::debug!(member, connection = ?lane, "could not close the connection properly");
        }
    }

    async fn receive<R: AsyncRead + Unpin>(
        &self,
        link: &Link,
        mut input: LaneReader<R>,
    ) -> LaneError {
        let (from, lane) = (link.identity.peer, input.lane);
        link.wait_for_stage(LinkStage::Announced).await;
        loop {
            let (message, memory_permit) = match input.next(&self.idle, from, &link.pings).await {
                Ok(next) => next,
                Err(error) => return error,
            };
            if let Some(sent) =
                input.sent_at.filter(|_| timestamp::has_timestamp(&message) && !link.is_closed())
            {
                self.clocks.record_sample(from, sent);
            }
            if !self.events.send_message(lane, from, message, memory_permit).await {
                return LaneError::AgentGone;
            }
            input.memory.set_usage(0, true);
        }
    }

    /// Sends the messages in the queue, or a ping if there are none.
    async fn transmit(&self, link: &Link, lane: Lane) -> LaneError {
        let write_timeout = Duration::from_millis(match lane {
            Lane::Urgent => PEER_WRITE_STALL_MS,
            // A slow member reads nothing here while it decodes a long entry. A dead one is silent.
            Lane::Bulk => COMPUTING_MS_MAX,
        });
        let LaneSender { queue, writer_slot } = link.sender(lane);
        loop {
            let keepalive = self.wait_for_outgoing(link, lane).await;
            // Lock before taking the messages, so that no later message is sent before them.
            let mut open = writer_slot.lock().await;
            let Some(OpenWriter { writer, pending }) = open.as_mut() else {
                return LaneError::AgentGone;
            };
            let mut messages = queue.take(WRITE_BYTES);
            messages.extend(keepalive);
            if let Err(error) = transmit_all(writer, pending, messages, write_timeout).await {
                return error.into();
            }
        }
    }

    /// Waits until there are messages to send. If there are none for a while, returns a sign of
    /// life, or the message that the agent is busy.
    async fn wait_for_outgoing(&self, link: &Link, lane: Lane) -> Option<EncodedMessage> {
        let peer = link.identity.peer;
        let queue = &link.sender(lane).queue;
        if self.idle.contains(peer) {
            return tokio::select! {
                () = queue.ready() => None,
                () = self.idle.wait_until_active(peer) => Some(EncodedMessage::default()),
                // A ping would be answered by another ping, and the link would never become idle.
                () = link.pings.wait_for_ping(lane) => PeerMessage::Working.encode().ok().map(EncodedMessage::from),
            };
        }

        // A learner waits only for its leader. On a busy machine, all members would wake each other.
        let is_awaited = self.activity.is_leading() || !self.roster.is_learner(peer);
        let working = async {
            if lane == Lane::Urgent && is_awaited {
                self.activity.wait_until_busy().await;
            } else {
                std::future::pending().await
            }
        };
        tokio::select! {
            biased;
            () = queue.ready() => None,
            () = working => PeerMessage::Working.encode().ok().map(EncodedMessage::from),
            () = clock::sleep_until_multiple(PEER_PING_MS) => Some(EncodedMessage::default()),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Incarnation, Arc<Link>>> {
        // Each change of the map is a single call, so the map is consistent even after a panic.
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The reason why a connection ended.
#[derive(Debug, thiserror::Error)]
enum LaneError {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    Message(#[from] MessageError),
    #[error("the agent has ended")]
    AgentGone,
}

async fn transmit_all<W: AsyncWrite + Unpin>(
    writer: &mut W,
    buffer: &mut Vec<u8>,
    messages: Vec<EncodedMessage>,
    write_timeout: Duration,
) -> Result<(), FrameError> {
    for EncodedMessage { message, attachments } in messages {
        for payload in attachments {
            buffer.extend_from_slice(&frame::attachment_header(&payload));
            frame::write_all(writer, buffer, write_timeout).await?;
            buffer.clear();
            frame::write_all(writer, &payload, write_timeout).await?;
        }
        buffer.extend_from_slice(&frame::header(&message));
        if message.len() <= COPY_BYTES_MAX {
            buffer.extend_from_slice(&message);
        } else {
            frame::write_all(writer, buffer, write_timeout).await?;
            buffer.clear();
            frame::write_all(writer, &message, write_timeout).await?;
        }
    }
    frame::write_all(writer, buffer, write_timeout).await?;
    buffer.clear();
    frame::flush(writer, write_timeout).await
}

#[cfg(test)]
mod tests;
