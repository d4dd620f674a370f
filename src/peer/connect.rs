//! Connects to other members, and connects again when a connection was lost.

use super::frame::{self, FrameError};
use super::greeting::{
    ConnectionPurpose, Greeting, OpeningFrame, PeerMismatch, TAKEN_OVER, sanitize_line,
};
use super::link::{LinkIdentity, LinkStage};
use super::membership::confirmation::{query_removal, verify_removal};
use super::security::authority::MemberName;
use super::security::tls::certificate_key;
use super::server::PeerContext;
use super::takeover::foreign_cluster;
use super::takeover::foreign_cluster::TakeoverInfo;
use super::{PeerEvent, model_sync};
use crate::limits::{
    PEER_HANDSHAKE_MS, PEER_OPENING_BYTES_MAX, PEER_RETRY_MS_MAX, PEER_RETRY_MS_MIN, PEER_YIELD_MS,
};
use crate::runtime::network::dialer::{Dialer, timeout_error};
use crate::runtime::network::dns::Lookup;
use crate::runtime::random;
use crate::runtime::shutdown::Shutdown;
use quorate_cluster::agent::effects::PeerAddress;
use quorate_cluster::replication::message::{Lane, PeerMessage};
use quorate_model::base::cluster::models::ServedModels;
use quorate_model::base::ids::{Digest, Lineage};
use rustix::net::sockopt;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::{TlsConnector, TlsStream};

/// The time limit for each step of opening a connection.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(PEER_HANDSHAKE_MS);
/// The time until TCP checks whether the other side still exists, and the interval of these checks.
/// Members send pings, but not on a connection that carries a snapshot and waits for a slow
/// disk.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// The head start of a member's host name, before its cached IP address is tried too.
const NAME_HEAD_START: Duration = Duration::from_millis(100);
/// The dialer for members and seeds. Both must authenticate, so an outdated address does no harm.
pub(super) const DIALER: Dialer<'_> =
    Dialer { lookup: Lookup::Recent, connect_timeout: HANDSHAKE_TIMEOUT, device: None };

/// The reason why there is no connection to a member.
#[derive(Debug, thiserror::Error)]
pub(super) enum DialError {
    #[error("{0}")]
    Unreachable(io::Error),
    #[error("TLS handshake failed, the address may belong to another node: {0}")]
    Tls(io::Error),
    #[error("{}", timeout_error(.0))]
    TimedOut(&'static str),
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// Every node that knows the key of the authority can create a certificate, but it does not
    /// have the key of the member.
    #[error(
        "the node has another key than the log contains for this member, so it is not this member"
    )]
    OtherKey,
    #[error("the answer is not a greeting")]
    NoGreeting,
    #[error("refused: {0}")]
    Refused(String),
    /// This node was removed. The log of the other node says so, and that node is a member of this
    /// cluster.
    #[error("refused: {0}")]
    Removed(String),
    #[error("{TAKEN_OVER}")]
    TakenOver(Box<TakeoverInfo>),
    /// The member serves other models. It sends their texts on this connection.
    #[error("refused: {1}")]
    OtherModels(ServedModels, String, Box<TlsStream<TcpStream>>),
    #[error(transparent)]
    Mismatch(#[from] PeerMismatch),
    #[error("already connected")]
    Connected,
    #[error("the operating system provides no random numbers: {0}")]
    Random(io::Error),
}

impl From<io::Error> for DialError {
    fn from(error: io::Error) -> Self {
        Self::Unreachable(error)
    }
}

impl DialError {
    /// Converts an error of the TLS handshake. Either the connection was lost, or the other side is
    /// not the expected member.
    fn from_handshake(error: io::Error) -> Self {
        let is_tls_error = error.get_ref().is_some_and(|inner| inner.is::<rustls::Error>());
        if is_tls_error { Self::Tls(error) } else { Self::Unreachable(error) }
    }

    /// Returns whether the error needs no warning. `closed_cleanly` is true if the member has closed the
    /// last connection properly.
    fn is_expected(&self, closed_cleanly: bool) -> bool {
        match self {
            Self::Removed(_) | Self::TakenOver(_) => true,
            Self::Unreachable(error) => closed_cleanly && error.kind() != io::ErrorKind::TimedOut,
            Self::TimedOut(_)
            | Self::Tls(_)
            | Self::OtherKey
            | Self::Frame(_)
            | Self::Refused(_)
            | Self::OtherModels(..)
            | Self::Mismatch(_)
            | Self::NoGreeting
            | Self::Connected
            | Self::Random(_) => false,
        }
    }

    /// Returns whether the member may have another address now.
    fn may_have_moved(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::TimedOut(_) | Self::Tls(_) | Self::OtherKey)
    }

    /// Returns whether the reason will last, so that another attempt soon afterwards does not help.
    fn is_persistent(&self) -> bool {
        match self {
            Self::Refused(_)
            | Self::OtherModels(..)
            | Self::Removed(_)
            | Self::TakenOver(_)
            | Self::Mismatch(_)
            | Self::Tls(_)
            | Self::OtherKey
            | Self::NoGreeting => true,
            Self::Unreachable(_)
            | Self::TimedOut(_)
            | Self::Frame(_)
            | Self::Connected
            | Self::Random(_) => false,
        }
    }
}

/// The delay between two attempts to connect.
#[derive(Debug, Clone, Copy)]
struct RetryDelay(u64);

impl RetryDelay {
    const START: Self = Self(PEER_RETRY_MS_MIN);

    /// Returns the next delay. Each delay is twice as long as the previous one, and is multiplied
    /// by a random factor between 0.5 and 1.5.
    fn next(&mut self) -> Duration {
        let ms = self.0;
        self.0 = ms.saturating_mul(2).min(PEER_RETRY_MS_MAX);
        let jitter = random::number().unwrap_or_default() % ms.max(1);
        Duration::from_millis((ms / 2).saturating_add(jitter).min(PEER_RETRY_MS_MAX))
    }

    fn set_to_max(&mut self) {
        self.0 = PEER_RETRY_MS_MAX;
    }
}

/// Connects to a member whenever it is not connected, until `stop` is requested, because the member
/// has another address now or was removed. `stop` does not interrupt an attempt to connect, because
/// half a link would block the next one until it times out. Only `shutdown` does.
pub(super) async fn keep_connected(
    ctx: Arc<PeerContext>,
    peer: PeerAddress,
    mut stop: Shutdown,
    mut shutdown: Shutdown,
) {
    tokio::select! {
        biased;
        () = shutdown.requested() => {}
        () = reconnect_loop(&ctx, &peer, &mut stop) => {}
    }
}

/// Waits for `future`. Returns `None` if `stop` is requested first.
async fn unless_stopped<T>(stop: &mut Shutdown, future: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        () = stop.requested() => None,
        done = future => Some(done),
    }
}

async fn reconnect_loop(ctx: &Arc<PeerContext>, peer: &PeerAddress, stop: &mut Shutdown) {
    let mut backoff = RetryDelay::START;
    let mut fallbacks = ctx.fallbacks.iter().cycle();
    let mut was_connected = false;
    // True if the member has closed the connection properly, so it may not be running now.
    let mut closed_cleanly = false;
    loop {
        if let Some(link) = ctx.links.current(peer.incarnation) {
            let ended = async {
                if link.wait_for_stage(LinkStage::Announced).await == LinkStage::Announced {
                    backoff = RetryDelay::START;
                    ctx.clear_error(peer.incarnation);
                }
                link.wait_for_stage(LinkStage::Finished).await
            };
            if unless_stopped(stop, ended).await.is_none() {
                return;
            }
            (was_connected, closed_cleanly) = (true, link.was_closed_by_peer());
        }
        if ctx.local.name.incarnation < peer.incarnation && std::mem::take(&mut was_connected) {
            // Both members have noticed that the connection was lost. Let the higher incarnation
            // connect first.
            sleep(Duration::from_millis(PEER_YIELD_MS)).await;
            if ctx.links.current(peer.incarnation).is_some() {
                continue;
            }
        }
        let attempt = Box::pin(connect_with_fallback(ctx, peer, &mut fallbacks)).await;
        if stop.is_requested() {
            // The member was removed or has another address, so an error is irrelevant.
            return;
        }
        match attempt {
            Ok(()) | Err(DialError::Connected) => {}
            Err(error) => {
                let (member, name) = (peer.incarnation, &peer.name);
                let text = format!(
                    "cannot connect to member {member} ({name}) at {}: {error}",
                    peer.address
                );
                let is_expected = error.is_expected(closed_cleanly);
                if let DialError::Refused(_)
                | DialError::OtherModels(..)
                | DialError::Mismatch(_)
                | DialError::Tls(_)
                | DialError::TakenOver(_)
                | DialError::OtherKey = error
                {
                    ctx.report_refusal(member, error.to_string());
                }
                ctx.log_error(member, text, is_expected);
                if error.is_persistent() {
                    backoff.set_to_max();
                }
                handle_refusal(ctx, peer, error).await;
            }
        }
        if ctx.links.current(peer.incarnation).is_none()
            && unless_stopped(stop, sleep(backoff.next())).await.is_none()
        {
            return;
        }
    }
}

/// Reacts to a member's refusal: reports a takeover or a removal, or fetches its models.
async fn handle_refusal(ctx: &Arc<PeerContext>, peer: &PeerAddress, error: DialError) {
    let member = peer.incarnation;
    // A node that was removed must not be able to stop the members.
    if let DialError::TakenOver(takeover) = &error
        && (ctx.links.is_confirmed(member, peer.key).await
            || ctx.links.is_undisputed(member, peer.key)
                && foreign_cluster::has_other_lineage(ctx, &peer.address).await)
    {
        let TakeoverInfo { fork, side } = **takeover;
        ctx.events.send(PeerEvent::TakenOver { by: member, fork, side }).await;
    }
    if proves_removal(ctx, peer, &error).await {
        let (from, message) = (member, PeerMessage::Removed);
        ctx.events.send(PeerEvent::Message { from, message, memory_permit: None }).await;
    }
    if let DialError::OtherModels(served, _, mut stream) = error
        && let Err(error) = model_sync::fetch_if_preferred(ctx, &mut stream, served).await
    {
        ctx.log_error(
            member,
            format!("cannot get the YANG modules of {}: {error}", peer.name),
            false,
        );
    }
}

/// Returns whether a dial error proves that this node was removed.
async fn proves_removal(ctx: &PeerContext, peer: &PeerAddress, error: &DialError) -> bool {
    if let DialError::Removed(_) = error {
        // With seeds, a removed node only waits for its admission, and serves nobody meanwhile.
        if ctx.links.record_removal_report(peer.incarnation)
            && query_removal(ctx, &peer.address).await != Some(false)
        {
            return true;
        }
        ctx.report_refusal(peer.incarnation, error.to_string());
    }

    // After `Tls`, the successor of the member may be at its address.
    matches!(error, DialError::Removed(_) | DialError::Tls(_))
        && verify_removal(ctx, &peer.address).await
}

/// Connects to a member at its known address or, if it is not there, at the next fallback address.
async fn connect_with_fallback(
    ctx: &Arc<PeerContext>,
    peer: &PeerAddress,
    fallbacks: &mut impl Iterator<Item = &String>,
) -> Result<(), DialError> {
    let first_attempt = connect(ctx, peer).await;
    if !first_attempt.as_ref().is_err_and(DialError::may_have_moved) {
        return first_attempt;
    }
    let Some(address) = fallbacks.next() else { return first_attempt };
    // The lookup continues in the background, and a later attempt uses its result.
    if timeout(2 * NAME_HEAD_START, DIALER.lookup.addresses(address)).await.is_err() {
        return first_attempt;
    }

    let fallback = PeerAddress { address: address.clone(), ..peer.clone() };
    match connect(ctx, &fallback).await {
        // The address belongs to another member, or to nobody yet.
        Err(error) if error.may_have_moved() => first_attempt,
        found => found,
    }
}

/// Opens the urgent connection and the bulk connection.
async fn connect(ctx: &Arc<PeerContext>, peer: &PeerAddress) -> Result<(), DialError> {
    let link_id = random::number().map_err(DialError::Random)?;
    let purpose = |lane| ConnectionPurpose::Lane { lane, link_id };
    let (stream, greeting) = open_and_greet(ctx, peer, purpose(Lane::Urgent)).await?;
    let boot = greeting.boot;
    let dialer = ctx.local.name.incarnation;
    let identity = LinkIdentity { peer: peer.incarnation, key: peer.key, boot, dialer, link_id };
    let begun = ctx.begin_link(identity, greeting).await;
    // If another process is already connected as the same member, that connection is kept.
    let link = begun.map_err(|_declined| DialError::Connected)?;
    ctx.spawn_lane(&link, Lane::Urgent, stream);
    let bulk = open_and_greet(ctx, peer, purpose(Lane::Bulk)).await;
    match bulk {
        Ok((stream, _)) => {
            if let Some(link) = ctx.links.complete_link(peer.incarnation, link_id) {
                ctx.spawn_lane(&link, Lane::Bulk, stream);
            }
            Ok(())
        }
        Err(error) => {
            link.close();
            Err(error)
        }
    }
}

/// Opens a connection to a member and exchanges greetings. Returns the connection, and the greeting
/// of the member. Each step has its time limit.
pub(super) async fn open_and_greet(
    ctx: &PeerContext,
    peer: &PeerAddress,
    purpose: ConnectionPurpose,
) -> Result<(TlsStream<TcpStream>, Greeting), DialError> {
    let stream = Box::pin(dial_member(ctx, peer)).await?;
    timeout(HANDSHAKE_TIMEOUT, exchange_greetings(ctx, peer, purpose, stream))
        .await
        .map_err(|_elapsed| DialError::TimedOut("the greeting"))?
}

async fn exchange_greetings(
    ctx: &PeerContext,
    peer: &PeerAddress,
    purpose: ConnectionPurpose,
    mut stream: TlsStream<TcpStream>,
) -> Result<(TlsStream<TcpStream>, Greeting), DialError> {
    // After lost packets, this can take seconds. It must not replace a link that works by now.
    let is_first = matches!(purpose, ConnectionPurpose::Lane { lane: Lane::Urgent, .. });
    if is_first && ctx.links.current(peer.incarnation).is_some_and(|link| link.is_announced()) {
        return Err(DialError::Connected);
    }

    let greeting = OpeningFrame::Greeting(ctx.greeting(peer.incarnation, purpose));
    write_opening(&mut stream, &greeting).await?;
    match read_opening(&mut stream).await? {
        Some(OpeningFrame::Greeting(greeting)) => {
            ctx.local.check(&greeting, ctx.roster.list().level)?;
            if greeting.from != peer.incarnation {
                return Err(DialError::NoGreeting);
            }
            if let Ok(address) = stream.get_ref().0.peer_addr() {
                ctx.admission.reserve_for_member(address.ip());
                ctx.addresses.learn(peer.incarnation, &greeting.members, address);
            }
            ctx.roster.update_from_greeting(peer.incarnation, greeting.members.clone());
            Ok((stream, greeting))
        }
        Some(OpeningFrame::Refused(why)) if why == TAKEN_OVER => {
            let takeover = foreign_cluster::query_survivor(ctx, &mut stream).await?;
            Err(DialError::TakenOver(Box::new(takeover)))
        }
        Some(OpeningFrame::Refused(why)) => Err(DialError::Refused(sanitize_line(&why))),
        Some(OpeningFrame::Removed(why)) => Err(DialError::Removed(sanitize_line(&why))),
        Some(OpeningFrame::OtherModels(served, why)) => {
            Err(DialError::OtherModels(served, sanitize_line(&why), Box::new(stream)))
        }
        Some(OpeningFrame::AlreadyConnected) => Err(DialError::Connected),
        Some(OpeningFrame::CompareSides(..) | OpeningFrame::Reserved) | None => {
            Err(DialError::NoGreeting)
        }
    }
}

/// Connects to a member at its advertised address, or where it was last seen (PROTOCOL M9). Both attempts run
/// at once, because an outdated address may never answer. On failure, returns the first one's error.
async fn dial_member(
    ctx: &PeerContext,
    peer: &PeerAddress,
) -> Result<TlsStream<TcpStream>, DialError> {
    let lineage = ctx.local.name.lineage;
    let mut advertised = pin!(authenticate(ctx, lineage, peer, &peer.address));
    let Some(address) = ctx.addresses.get(&peer.address) else { return advertised.await };
    let address = &address.to_string();
    let try_cached = |pause| async move {
        sleep(pause).await;
        let attempt = Box::pin(authenticate(ctx, lineage, peer, address));
        timeout(HANDSHAKE_TIMEOUT / 2, attempt).await.ok()?.ok()
    };

    // The member may return while a name server keeps the other attempt waiting.
    let mut backoff = RetryDelay::START;
    let mut pause = NAME_HEAD_START;
    loop {
        let mut cached_attempt = pin!(try_cached(pause));
        tokio::select! {
            outcome = &mut advertised => return match outcome {
                Err(error) if pause == NAME_HEAD_START => cached_attempt.await.ok_or(error),
                outcome => outcome,
            },
            outcome = &mut cached_attempt => if let Some(stream) = outcome {
                return Ok(stream);
            },
        }
        pause = NAME_HEAD_START + backoff.next();
    }
}

/// Returns a connection to an address, if the node there proves that it is this member.
pub(super) async fn authenticate(
    ctx: &PeerContext,
    lineage: Lineage,
    peer: &PeerAddress,
    address: &str,
) -> Result<TlsStream<TcpStream>, DialError> {
    let handshake = |stream| async move {
        timeout(HANDSHAKE_TIMEOUT, tls_handshake(ctx, lineage, peer, stream))
            .await
            .map_err(|_elapsed| DialError::TimedOut("the TLS handshake"))?
    };
    DIALER.open(address, handshake).await
}

async fn tls_handshake(
    ctx: &PeerContext,
    lineage: Lineage,
    peer: &PeerAddress,
    stream: TcpStream,
) -> Result<TlsStream<TcpStream>, DialError> {
    set_socket_options(&stream);
    let name =
        MemberName { lineage, ..ctx.local.name.with_incarnation(peer.incarnation) }.server_name();
    let name = name.ok_or(DialError::NoGreeting)?;
    let connector = TlsConnector::from(Arc::clone(&ctx.tls.client));
    let stream = connector.connect(name, stream).await.map_err(DialError::from_handshake)?;
    let stream = TlsStream::from(stream);
    // Check the key before anything that the other side sends is trusted.
    if peer_key(&stream) != Some(peer.key) {
        return Err(DialError::OtherKey);
    }
    Ok(stream)
}

/// Returns the digest of the key that the other side has proved to have.
pub(super) fn peer_key(stream: &TlsStream<TcpStream>) -> Option<Digest> {
    let certificates = stream.get_ref().1.peer_certificates();
    certificates.and_then(<[_]>::first).and_then(certificate_key)
}

/// Sends the first frame.
pub(super) async fn write_opening(
    stream: &mut TlsStream<TcpStream>,
    opening: &OpeningFrame,
) -> Result<(), FrameError> {
    // Postcard only fails for sequences of unknown length, and a greeting contains none.
    let frame = postcard::to_vec(opening).unwrap_or_default();
    frame::write(stream, &frame, HANDSHAKE_TIMEOUT).await
}

/// Reads the first frame. Returns `None` if it is not a valid opening.
pub(super) async fn read_opening(
    stream: &mut TlsStream<TcpStream>,
) -> Result<Option<OpeningFrame>, FrameError> {
    let frame = frame::read(stream, PEER_OPENING_BYTES_MAX, HANDSHAKE_TIMEOUT).await?;
    Ok(postcard::from_bytes(&frame).ok())
}

/// Sets options so that short messages are sent immediately, and a dead connection is noticed. If
/// the kernel does not know an option, the connection works without it.
pub(super) fn set_socket_options(stream: &TcpStream) {
    let options = stream.set_nodelay(true).and_then(|()| {
        sockopt::set_socket_keepalive(stream, true)?;
        sockopt::set_tcp_keepidle(stream, KEEPALIVE)?;
        sockopt::set_tcp_keepintvl(stream, KEEPALIVE)?;
        Ok(())
    });
    if let Err(error) = options {
        tracing::debug!(%error, "could not set an option of a connection");
    }
}

#[cfg(test)]
mod tests {
    use super::RetryDelay;
    use crate::limits::{PEER_RETRY_MS_MAX, PEER_RETRY_MS_MIN};
    use std::time::Duration;

    #[test]
    fn delays_grow_to_a_second() {
        let mut backoff = RetryDelay::START;
        assert!(backoff.next() <= Duration::from_millis(PEER_RETRY_MS_MIN * 3 / 2));
        for _ in 0..20 {
            let pause = backoff.next();
            assert!(pause <= Duration::from_millis(PEER_RETRY_MS_MAX), "{pause:?}");
        }
        assert!(backoff.next() >= Duration::from_millis(PEER_RETRY_MS_MAX / 2));
    }
}
