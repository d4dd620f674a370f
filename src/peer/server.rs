//! Accepts connections from other members, and connects to them.

use super::connect::{
    HANDSHAKE_TIMEOUT, keep_connected, peer_key, read_opening, set_socket_options, write_opening,
};
use super::discovery::address_cache::AddressCache;
use super::greeting::{ConnectionPurpose, Greeting, LocalMember, OpeningFrame, PeerMismatch};
use super::last_errors::LastErrors;
use super::link::{Link, LinkIdentity, LinkRefusal, Links};
use super::membership::roster::{MemberStatus, Roster};
use super::security::authority::{KeyOrCertificate, MemberName};
use super::security::credentials_file::ensure_certificate;
use super::security::tls::{JOIN_PROTOCOL, PEER_PROTOCOL, SEED_PROTOCOL, Tls, is_certificate_of};
use super::snapshot::transfers::{ReceiveSlot, receive_snapshot, send_snapshot};
use super::takeover::foreign_cluster::{announce_takeover, watch_seeds};
use super::takeover::forks::StoredFork;
use super::takeover::lost_members::{answer_survivor, watch_lost_members};
use super::{PeerEvent, PeerEventSender, PeerEvents, PeerHandle, SnapshotsInUse, join};
use crate::admission::connections::Listener;
use crate::admission::memory::Owner;
use crate::limits::{PEER_BULK_EVENTS_MAX, PEER_SNAPSHOTS_MAX, PEER_URGENT_EVENTS_MAX};
use crate::runtime::clock;
use crate::runtime::handle::AgentHandle;
use crate::runtime::lock;
use crate::runtime::log_output::rate_limit::LogRateLimit;
use crate::runtime::network::admission::{AdmissionControl, ConnectionPermit};
use crate::runtime::network::connection::bind;
use crate::runtime::shutdown;
use crate::runtime::shutdown::{Shutdown, ShutdownSender};
use crate::runtime::tasks;
use crate::runtime::tasks::Tasks;
use quorate_cluster::agent::effects::{MemberList, PeerAddress, SendSnapshot};
use quorate_cluster::replication::message::Lane;
use quorate_cluster::replication::state::Authority;
use quorate_cluster::storage::Disk;
use quorate_model::base::ids::Incarnation;
use quorate_model::yang::schema::Schema;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsStream};

/// Connections that the operating system queues until they are accepted.
const BACKLOG: u32 = 1024;

/// The settings for the connections between members.
pub(crate) struct PeerSettings {
    pub(crate) local: LocalMember,
    /// The secret seed for the shape of the data trees. Nodes that join receive it.
    pub(crate) tree_seed: [u8; 16],
    /// The key of this node. Without a certificate, the node waits for the certificate authority.
    pub(crate) own_key: KeyOrCertificate,
    /// The socket for connections from other members, if one is configured. It does not accept
    /// connections before this node has a certificate.
    pub(crate) socket: Option<TcpSocket>,
    /// The address to listen on if there is no socket.
    pub(crate) listen: SocketAddr,
    /// The members that are known before the agent knows any.
    pub(crate) members: MemberList,
    /// Addresses to try if a member does not answer at its known address.
    pub(crate) fallbacks: Vec<String>,
    /// The setting `seeds`.
    pub(crate) seeds: Vec<String>,
    pub(crate) join_options: join::JoinOptions,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) schema: Arc<Schema>,
}

/// The server for the connections between members.
pub(crate) struct PeerServer {
    settings: PeerSettings,
    links: Arc<Links>,
    events: PeerEventSender,
    roster: Arc<Roster>,
    authority: watch::Receiver<Option<Authority>>,
    snapshots: mpsc::Receiver<SendSnapshot>,
    snapshots_in_use: SnapshotsInUse,
}

/// The data that all tasks of the server share.
pub(super) struct PeerContext {
    pub(super) local: LocalMember,
    pub(super) tree_seed: [u8; 16],
    pub(super) tls: Tls,
    pub(super) links: Arc<Links>,
    pub(super) events: PeerEventSender,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) schema: Arc<Schema>,
    pub(super) tasks: Tasks,
    pub(super) snapshots_in_use: SnapshotsInUse,
    pub(super) admission: AdmissionControl,
    /// The known members. Only their connections are accepted.
    pub(super) roster: Arc<Roster>,
    pub(super) fallbacks: Vec<String>,
    pub(super) addresses: AddressCache,
    pub(super) forks: Vec<StoredFork>,
    pub(super) join_options: join::JoinOptions,
    pub(super) agent: AgentHandle,
    pub(super) receive_slot: ReceiveSlot,
    last_errors: Mutex<LastErrors>,
    /// Limits the log lines about refused join requests.
    join_refusal_limit: LogRateLimit,
    /// Limits the log lines about nodes that did not prove that they are members.
    unknown_node_limit: LogRateLimit,
}

/// Returns the interface for the agent, the events for the agent, and the server.
pub(crate) fn open(settings: PeerSettings) -> (PeerHandle, PeerEvents, PeerServer) {
    let (urgent, urgent_events) = mpsc::channel(PEER_URGENT_EVENTS_MAX);
    let (bulk, bulk_events) = mpsc::channel(PEER_BULK_EVENTS_MAX);
    let events = PeerEventSender { urgent, bulk };
    let roster = Arc::new(Roster::new(settings.members.clone()));
    let links = Arc::new(Links::new(events.clone(), Arc::clone(&roster)));
    let (authority, authority_receiver) = watch::channel(None);
    let (snapshots, snapshots_receiver) = mpsc::channel(PEER_SNAPSHOTS_MAX);
    let snapshots_in_use = SnapshotsInUse::default();
    let server = PeerServer {
        settings,
        links: Arc::clone(&links),
        events,
        roster: Arc::clone(&roster),
        authority: authority_receiver,
        snapshots: snapshots_receiver,
        snapshots_in_use: snapshots_in_use.clone(),
    };
    let handle = PeerHandle { links, roster, authority, snapshots, snapshots_in_use };
    (handle, PeerEvents { urgent: urgent_events, bulk: bulk_events }, server)
}

impl PeerServer {
    /// Serves connections until the shutdown signal, and then closes them. `agent` decides about
    /// nodes that want to join.
    pub(crate) async fn serve(
        self,
        agent: AgentHandle,
        admission: AdmissionControl,
        shutdown: Shutdown,
    ) {
        let Self { settings, links, events, roster, authority, snapshots, snapshots_in_use } = self;
        let PeerSettings {
            local, tree_seed, own_key, disk, schema, socket, listen, fallbacks, ..
        } = settings;
        let mut stopping = shutdown.clone();
        let tls = tokio::select! {
            () = stopping.requested() => return,
            tls = ensure_certificate(own_key, local.name, authority, Arc::clone(&disk)) => tls,
        };
        let Some(tls) = tls else { return };
        let (tasks, running) = tasks::channel();
        let ctx = Arc::new(PeerContext {
            addresses: AddressCache::load(&*disk),
            forks: super::takeover::forks::read(&*disk),
            local,
            tree_seed,
            tls,
            links,
            events,
            disk,
            schema,
            tasks,
            snapshots_in_use,
            admission,
            roster,
            fallbacks,
            join_options: settings.join_options,
            agent,
            receive_slot: ReceiveSlot::default(),
            last_errors: Mutex::default(),
            join_refusal_limit: LogRateLimit::default(),
            unknown_node_limit: LogRateLimit::default(),
        });
        let listener = socket
            .map_or_else(|| bind(listen), Ok)
            .and_then(|socket| socket.listen(BACKLOG))
            .inspect_err(|error| {
                tracing::error!(
                    %listen,
                    %error,
                    "could not listen for other members. This node still connects to them, but \
                     they cannot connect to it until it is restarted"
                );
            })
            .ok();
        if let Some(address) = listener.as_ref().and_then(|it| it.local_addr().ok()) {
            tracing::info!(%address, "listening for members");
        }
        tokio::join!(
            ctx.addresses.persist_changes(&ctx.disk, shutdown.clone()),
            watch_seeds(&ctx, settings.seeds, shutdown.clone()),
            watch_lost_members(&ctx, shutdown.clone()),
            accept(&ctx, listener, shutdown.clone()),
            maintain_links(&ctx, shutdown.clone()),
            stream_snapshots(&ctx, snapshots, shutdown),
        );
        ctx.links.close_all();
        drop(ctx);
        running.ended().await;
    }
}

/// Accepts connections until the shutdown signal.
async fn accept(ctx: &Arc<PeerContext>, listener: Option<TcpListener>, mut shutdown: Shutdown) {
    let Some(listener) = listener else { return };
    loop {
        let accept = async {
            ctx.admission.ready(Listener::Members).await;
            listener.accept().await
        };
        let accepted = tokio::select! {
            () = shutdown.requested() => return,
            accepted = accept => accepted,
        };
        match accepted {
            Ok((stream, mut source)) => {
                // A listener for both families shows IPv4 addresses in the form of IPv6.
                source.set_ip(source.ip().to_canonical());
                let Some(permit) = ctx.admission.admit_connection(Listener::Members, source) else {
                    continue;
                };
                let ctx = Arc::clone(ctx);
                let stop = shutdown.clone();
                ctx.tasks.clone().spawn(async move {
                    let mut stopping = stop.clone();
                    // No link may begin after the shutdown signal, because nobody would close it.
                    tokio::select! {
                        biased;
                        () = stopping.requested() => {}
                        () = permit.closed() => {}
                        () = Box::pin(ctx.serve_connection(stream, source, &permit)) => {}
                    }
                });
                // Let the task of this connection run first. It records whether the other side has
                // already sent data, which matters if the next connection displaces a silent one.
                tokio::task::yield_now().await;
            }
            Err(error) => ctx.admission.accept_failed("members", &error).await,
        }
    }
}

/// Keeps this node connected to all members until the shutdown signal. Closes the links to removed
/// members and to members with another key.
async fn maintain_links(ctx: &Arc<PeerContext>, mut shutdown: Shutdown) {
    let mut members = ctx.roster.subscribe();
    let mut dialing: Vec<(PeerAddress, ShutdownSender)> = Vec::new();
    loop {
        let own_id = ctx.local.name.incarnation;
        let mut peers = members.borrow_and_update().members();
        ctx.links.retain(|identity| ctx.is_member(identity));
        // A member without an address must connect to this node.
        peers.retain(|peer| peer.incarnation != own_id && !peer.address.is_empty());
        dialing.retain(|(peer, _)| peers.contains(peer));
        for peer in peers {
            if dialing.iter().any(|(known, _)| *known == peer) {
                continue;
            }
            let (stop, stopping) = shutdown::channel();
            let (context, shutdown) = (Arc::clone(ctx), shutdown.clone());
            ctx.tasks.spawn(keep_connected(context, peer.clone(), stopping, shutdown));
            dialing.push((peer, stop));
        }
        tokio::select! {
            () = shutdown.requested() => return,
            changed = members.changed() => if changed.is_err() { return },
        }
    }
}

/// Sends the snapshots that the agent requests, until the shutdown signal.
async fn stream_snapshots(
    ctx: &Arc<PeerContext>,
    mut snapshots: mpsc::Receiver<SendSnapshot>,
    mut shutdown: Shutdown,
) {
    loop {
        let request = tokio::select! {
            () = shutdown.requested() => return,
            request = snapshots.recv() => request,
        };
        let Some(request) = request else { return };
        ctx.tasks.spawn(send_snapshot(Arc::clone(ctx), request, shutdown.clone()));
    }
}

impl PeerContext {
    /// Runs one connection of a link in a separate task.
    pub(super) fn spawn_lane(&self, link: &Arc<Link>, lane: Lane, stream: TlsStream<TcpStream>) {
        let (links, link) = (Arc::clone(&self.links), Arc::clone(link));
        let memory = self.admission.account(Owner::Member);
        self.tasks.spawn(async move { links.run(&link, lane, stream, memory).await });
    }

    /// Logs an error of a member. A repeated one is logged only at debug.
    pub(super) fn log_error(&self, member: Incarnation, text: String, is_expected: bool) {
        let is_member = |member| matches!(self.roster.status(member), MemberStatus::Member(_));
        if !lock(&self.last_errors).insert(member, &text, is_member) {
            tracing::debug!("{text}");
        } else if is_expected {
            tracing::info!("{text}");
        } else {
            tracing::warn!("{text}");
        }
    }

    /// Logs why a greeting is refused. `from` is 0 for a node without the key of a member. Such a
    /// node can cause a new reason at each attempt, so its reasons are only logged once in a while.
    fn log_refused_greeting(&self, from: Incarnation, text: &str, is_expected: bool) {
        let unproven = Incarnation(0);
        if from != unproven {
            return self.log_error(from, text.to_owned(), is_expected);
        }
        let is_member = |member| matches!(self.roster.status(member), MemberStatus::Member(_));
        let is_new = lock(&self.last_errors).insert(unproven, text, is_member);
        let admitted = if is_new { self.unknown_node_limit.admit(clock::now()) } else { None };
        match admitted {
            Some(suppressed) if is_expected => tracing::info!(suppressed, "{text}"),
            Some(suppressed) => tracing::warn!(suppressed, "{text}"),
            None => {
                if is_new {
                    // The reason was not logged, so it is still new at the next attempt.
                    self.clear_error(unproven);
                }
                tracing::debug!("{text}");
            }
        }
    }

    /// Reports to the agent that a member runs, but does not work with this one. If the queue of
    /// the agent is full, the next attempt reports it.
    pub(super) fn report_refusal(&self, peer: Incarnation, why: String) {
        self.events.urgent.try_send(PeerEvent::Refused { peer, why }).ok();
    }

    /// Forgets the errors of a member, because the problem is solved.
    pub(super) fn clear_error(&self, member: Incarnation) {
        lock(&self.last_errors).forget(member);
    }

    /// Returns the greeting for a member.
    pub(super) fn greeting(&self, to: Incarnation, purpose: ConnectionPurpose) -> Greeting {
        self.local.greeting(to, purpose, self.roster.list())
    }

    /// Begins a link to a member when its urgent connection is open.
    ///
    /// # Errors
    /// If another link is preferred, if the member was removed since the check, or if another
    /// process runs as this member.
    pub(super) async fn begin_link(
        &self,
        identity: LinkIdentity,
        greeting: Greeting,
    ) -> Result<Arc<Link>, LinkRefusal> {
        if self.links.detect_clone(&identity).await {
            return Err(LinkRefusal::AlreadyRunning);
        }
        let link = self
            .links
            .begin_link(identity, greeting, &self.tasks)
            .ok_or(LinkRefusal::AlreadyConnected)?;
        // The member list may have changed since the check. After a later change, `maintain_links` closes
        // this link if necessary.
        if self.is_member(&identity) {
            return Ok(link);
        }
        link.close();
        Err(LinkRefusal::AlreadyConnected)
    }

    fn is_member(&self, identity: &LinkIdentity) -> bool {
        self.roster.status(identity.peer).has_key(identity.key)
    }

    /// Serves a connection from another node.
    async fn serve_connection(
        &self,
        stream: TcpStream,
        source: SocketAddr,
        permit: &ConnectionPermit,
    ) {
        set_socket_options(&stream);
        if !matches!(timeout(HANDSHAKE_TIMEOUT, stream.readable()).await, Ok(Ok(()))) {
            return tracing::debug!(%source, "closing a connection that sends no data");
        }
        permit.received_data();
        let acceptor = TlsAcceptor::from(Arc::clone(&self.tls.server));
        let stream = match timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await {
            Ok(Ok(stream)) => TlsStream::from(stream),
            Ok(Err(error)) => {
                return tracing::debug!(%source, %error, "TLS handshake failed");
            }
            Err(_) => return tracing::debug!(%source, "TLS handshake timed out"),
        };
        permit.keys_exchanged();
        let protocol = stream.get_ref().1.alpn_protocol();
        let (local, tree_seed, join_refusal_limit) =
            (&self.local, self.tree_seed, &self.join_refusal_limit);
        let request = join::JoinContext {
            local,
            tree_seed,
            source,
            join_options: &self.join_options,
            refusals: join_refusal_limit,
        };
        if protocol == Some(PEER_PROTOCOL) {
            if let Err(reason) = self.serve_member(stream, permit).await {
                tracing::debug!(%source, %reason, "could not accept the connection of a member");
            }
        } else if protocol == Some(JOIN_PROTOCOL) {
            join::admit(stream, request, &self.agent).await;
        } else if protocol == Some(SEED_PROTOCOL) {
            super::discovery::seeds::serve(stream, request, self).await;
        } else {
            tracing::debug!(%source, "closing a connection with an unknown protocol");
        }
    }

    async fn serve_member(
        &self,
        mut stream: TlsStream<TcpStream>,
        permit: &ConnectionPermit,
    ) -> anyhow::Result<()> {
        match read_opening(&mut stream).await? {
            Some(OpeningFrame::Greeting(greeting)) => {
                self.answer_greeting(stream, greeting, permit).await
            }
            Some(OpeningFrame::CompareSides(side, Some(fork))) => {
                Ok(answer_survivor(self, &mut stream, &side, fork).await?)
            }
            _ => anyhow::bail!("the first frame is not a greeting"),
        }
    }

    async fn answer_greeting(
        &self,
        mut stream: TlsStream<TcpStream>,
        greeting: Greeting,
        permit: &ConnectionPermit,
    ) -> anyhow::Result<()> {
        let from = greeting.from;
        if self.has_taken_over(&greeting) {
            return Ok(announce_takeover(self, &mut stream, &greeting).await?);
        }
        if let Err(mismatch) = self.check_greeting(&greeting, &stream) {
            return self.refuse(&mut stream, &greeting, mismatch).await;
        }
        permit.member_authenticated();
        let key = peer_key(&stream).unwrap_or_default();
        self.addresses.learn(from, &greeting.members, stream.get_ref().0.peer_addr()?);
        self.roster.update_from_greeting(from, greeting.members.clone());
        let answer = OpeningFrame::Greeting(self.greeting(from, greeting.purpose));
        match greeting.purpose {
            ConnectionPurpose::Lane { lane, link_id } => {
                let link = match lane {
                    Lane::Urgent => {
                        let boot = greeting.boot;
                        let identity =
                            LinkIdentity { peer: from, key, boot, dialer: from, link_id };
                        self.begin_link(identity, greeting).await
                    }
                    Lane::Bulk => {
                        self.links.complete_link(from, link_id).ok_or(LinkRefusal::AlreadyConnected)
                    }
                };
                let link = match link {
                    Ok(link) => link,
                    Err(LinkRefusal::AlreadyConnected) => {
                        return Ok(
                            write_opening(&mut stream, &OpeningFrame::AlreadyConnected).await?
                        );
                    }
                    Err(LinkRefusal::AlreadyRunning) => {
                        let text = format!(
                            "member {from} already runs and is connected: another process has a \
                             copy of its disk. To use this process instead, end the other one and \
                             start this one again"
                        );
                        self.log_error(from, text.clone(), false);
                        return Ok(write_opening(&mut stream, &OpeningFrame::Refused(text)).await?);
                    }
                };
                if let Err(error) = write_opening(&mut stream, &answer).await {
                    link.close();
                    return Err(error.into());
                }
                self.clear_error(from);
                self.spawn_lane(&link, lane, stream);
            }
            ConnectionPurpose::Snapshot => receive_snapshot(self, stream, from, &answer).await?,
        }
        Ok(())
    }

    /// Returns whether the sender of a greeting has a lineage that this node has ended, and logs that.
    fn has_taken_over(&self, greeting: &Greeting) -> bool {
        let previous_name = MemberName { lineage: greeting.lineage, ..self.local.name };
        let is_previous = previous_name != self.local.name
            && is_certificate_of(&self.tls.certificate, &previous_name);
        if is_previous {
            let text = "refused a member from before the takeover";
            self.log_refused_greeting(Incarnation(0), text, true);
        }
        is_previous
    }

    /// Refuses a connection and sends the reason. Logs the refusal, and reports it to the agent if
    /// the agent needs to know.
    async fn refuse(
        &self,
        stream: &mut TlsStream<TcpStream>,
        greeting: &Greeting,
        mismatch: PeerMismatch,
    ) -> anyhow::Result<()> {
        let (from, text) = (greeting.from, mismatch.to_string());
        // A greeting may name a false sender. Only the key of a member proves who connects.
        let key = peer_key(stream).unwrap_or_default();
        let is_known = self.roster.status(from).has_key(key);
        let known = if is_known { from } else { Incarnation(0) };
        let is_expected =
            matches!(mismatch, PeerMismatch::Removed { .. } | PeerMismatch::Unknown { .. });
        self.log_refused_greeting(known, &text, is_expected);
        if !is_expected {
            self.report_refusal(known, text.clone());
        }
        if let PeerMismatch::Unknown { from, .. } = mismatch {
            self.events.send(PeerEvent::UnknownNode(from)).await;
        }
        if is_known && matches!(mismatch, PeerMismatch::Schema { .. }) {
            return super::model_sync::refuse(self, stream, text).await;
        }
        let refusal = if let PeerMismatch::Removed { .. } = mismatch {
            OpeningFrame::Removed(text)
        } else {
            OpeningFrame::Refused(text)
        };
        Ok(write_opening(stream, &refusal).await?)
    }

    /// Checks that the sender of a greeting is who it claims to be, and that both members can work
    /// together.
    fn check_greeting(
        &self,
        greeting: &Greeting,
        stream: &TlsStream<TcpStream>,
    ) -> Result<(), PeerMismatch> {
        let (from, to) = (greeting.from, self.local.name.incarnation);
        // If there is a certificate, the authority of this cluster has signed it. Otherwise, the
        // handshake would have failed.
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let name = MemberName {
            cluster: greeting.cluster,
            lineage: greeting.lineage,
            incarnation: greeting.from,
        };
        if !certificate.is_some_and(|certificate| is_certificate_of(certificate, &name)) {
            return Err(PeerMismatch::Certificate { from, to });
        }
        self.local.check(greeting, self.roster.list().level)?;
        let status = self.roster.status(from);
        match status {
            MemberStatus::Member(_) if peer_key(stream).is_some_and(|key| status.has_key(key)) => {
                Ok(())
            }
            MemberStatus::Member(_) => Err(PeerMismatch::Key { from, to }),
            MemberStatus::Removed => Err(PeerMismatch::Removed { from, to }),
            MemberStatus::Unknown => Err(PeerMismatch::Unknown { from, to }),
        }
    }
}
