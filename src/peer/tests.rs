//! Tests the connections between several members in one process, over the loopback interface.

use super::frame;
use super::greeting::{ConnectionPurpose, LocalMember, OpeningFrame};
use super::join::{JoinError, JoinSettings, join};
use super::security::authority::{
    Credentials, KeyOrCertificate, MemberKey, MemberName, create, fingerprint, sign,
};
use super::security::tls::{PEER_PROTOCOL, Tls, join_client};
use super::{PeerEvent, PeerEvents, PeerHandle, PeerSettings, ReceivedSnapshot, open};
use crate::limits::{PEER_CONFIRMATION_MS, PEER_LARGE_BYTES_MAX};
use crate::runtime::disk::RealDisk;
use crate::runtime::handle::{AgentHandle, AgentRequest};
use crate::runtime::network::admission::AdmissionControl;
use crate::runtime::network::connection::bind;
use crate::runtime::shutdown;
use crate::runtime::shutdown::ShutdownSender;
use portable_atomic::{AtomicU64, Ordering};
use quorate_cluster::agent::effects::{MemberList, PeerAddress, SendSnapshot, ToPeer};
use quorate_cluster::agent::event::{Admission, Answer, JoinRequest, SessionEvent};
use quorate_cluster::level::OLDEST;
use quorate_cluster::raft::{ConfState, EntryPayload, LogPosition, SnapshotDelivery, SnapshotMeta};
use quorate_cluster::replication::message::{Lane, PeerMessage};
use quorate_cluster::replication::state::{Authority, State};
use quorate_cluster::storage::{Disk, SnapshotReader, SnapshotWriter};
use quorate_model::base::cluster::join_token::{JoinToken, secret_digest};
use quorate_model::base::ids::{Boot, ClusterId, Digest, Incarnation, Lineage, LogIndex, Term};
use quorate_model::state::test_server::{schema, view};
use quorate_model::state::view::{ClusterState, ClusterView, View};
use quorate_model::yang::tree::{Seed, Tree};
use rustls::pki_types::ServerName;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_rustls::{TlsConnector, TlsStream};

mod joining;
mod keys;
mod refusals;

const TIMEOUT: Duration = Duration::from_secs(120);
/// How often a test may try to stay within a short time, which a busy machine can miss.
const TIMED_ATTEMPTS: usize = 5;
/// The secret of a join token.
const TOKEN: [u8; 16] = [7; 16];

/// The connections of one member.
struct Member {
    incarnation: Incarnation,
    key: Digest,
    handle: PeerHandle,
    events: PeerEvents,
    requests: mpsc::Receiver<AgentRequest>,
    address: String,
    directory: TempDir,
    disk: Arc<dyn Disk>,
    stop: ShutdownSender,
    serving: JoinHandle<()>,
}

fn own(incarnation: u64) -> LocalMember {
    LocalMember {
        name: MemberName {
            cluster: ClusterId(1),
            lineage: Lineage(2),
            incarnation: Incarnation(incarnation),
        },
        boot: Boot { counter: 1, nonce: incarnation },
        version: "1".to_owned(),
        schema_id: schema().schema_id,
        address: String::new(),
    }
}

/// Returns the credentials of a member. They are the same at each call.
fn credentials(authority: &Authority, name: &MemberName) -> Credentials {
    static ISSUED: Mutex<Vec<(Digest, MemberName, Credentials)>> = Mutex::new(Vec::new());
    let authority_digest = fingerprint(&authority.certificate);
    let mut issued = ISSUED.lock().unwrap();
    if let Some((.., known)) =
        issued.iter().find(|(by, whose, _)| (by, whose) == (&authority_digest, name))
    {
        return known.clone();
    }
    let new = Credentials::issue(authority, name).unwrap();
    issued.push((authority_digest, *name, new.clone()));
    new
}

/// Returns a list with these members, which is newer than all earlier lists.
fn members(members: Vec<PeerAddress>) -> MemberList {
    static AT: AtomicU64 = AtomicU64::new(1);
    let last = members.iter().map(|member| member.incarnation.0).max().unwrap_or_default();
    let at = LogIndex(AT.fetch_add(1, Ordering::Relaxed));
    MemberList { at, next_incarnation: last + 1, level: OLDEST, members, learners: Vec::new() }
}

/// Returns the entry of a member without an address. Such a member can only connect itself.
fn without_address(authority: &Authority, own: &LocalMember) -> PeerAddress {
    PeerAddress {
        incarnation: own.name.incarnation,
        name: String::new(),
        address: String::new(),
        key: credentials(authority, &own.name).key_digest(),
    }
}

impl Member {
    async fn start(authority: &Authority, own: LocalMember) -> Self {
        let credentials = credentials(authority, &own.name);
        Self::start_with(KeyOrCertificate::Certified(credentials), own).await
    }

    async fn start_with(proof: KeyOrCertificate, own: LocalMember) -> Self {
        let key = proof.key_digest();
        let directory = tempfile::tempdir().unwrap();
        let socket = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = socket.local_addr().unwrap();
        let incarnation = own.name.incarnation;
        let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(directory.path()).unwrap());
        let settings = PeerSettings {
            join_options: Default::default(),
            local: own,
            tree_seed: [5; 16],
            own_key: proof,
            socket: Some(socket),
            listen: address,
            members: MemberList::default(),
            fallbacks: Vec::new(),
            seeds: Vec::new(),
            disk: Arc::clone(&disk),
            schema: schema(),
        };
        let (handle, events, server) = open(settings);
        let (request_sender, requests) = mpsc::channel(8);
        // The log of this member contains one join token.
        let tokens = vec![secret_digest(&TOKEN)];
        let cluster = ClusterView::new(0, || ClusterState { tokens, ..ClusterState::default() });
        let view = View { cluster: Arc::new(cluster), ..view() };
        let (_, views) = watch::channel(Arc::new(view));
        let (ends, _) = broadcast::channel(8);
        let (stop, shutdown) = shutdown::channel();
        let agent = AgentHandle::new(request_sender, views, ends);
        let serving = tokio::spawn(server.serve(agent, AdmissionControl::default(), shutdown));
        let address = address.to_string();
        Self { incarnation, key, handle, events, requests, address, directory, disk, stop, serving }
    }

    fn at(&self, address: &str) -> PeerAddress {
        let Self { incarnation, key, .. } = *self;
        let (name, address) = (incarnation.to_string(), address.to_owned());
        PeerAddress { incarnation, name, address, key }
    }

    /// Sets the members: this one and `others`.
    fn set_members(&self, others: Vec<PeerAddress>) {
        self.handle.set_peers(members([vec![self.here()], others].concat()));
    }

    fn here(&self) -> PeerAddress {
        self.at(&self.address)
    }

    async fn event(&mut self) -> PeerEvent {
        timeout(TIMEOUT, self.events.urgent.recv()).await.expect("an event in time").unwrap()
    }

    async fn connected(&mut self) -> Incarnation {
        loop {
            let event = self.event().await;
            if let PeerEvent::Connected { peer, .. } = event {
                return peer;
            }
            assert!(is_early(&event), "{event:?}");
        }
    }

    async fn lost(&mut self) -> Incarnation {
        loop {
            let event = self.event().await;
            if let PeerEvent::Lost(peer) = event {
                return peer;
            }
            assert!(matches!(event, PeerEvent::Message { .. }) || is_early(&event), "{event:?}");
        }
    }

    fn send(&self, to: &Member, lane: Lane, frame: Vec<u8>) {
        self.send_with(to, lane, frame, Vec::new());
    }

    fn send_with(&self, to: &Member, lane: Lane, frame: Vec<u8>, large: Vec<EntryPayload>) {
        let message = PeerMessage::Consensus { frame, lane, large };
        self.handle.send(vec![ToPeer { to: to.incarnation, message }]);
    }

    async fn receive(&mut self, lane: Lane) -> (Incarnation, Vec<u8>) {
        let events = match lane {
            Lane::Urgent => &mut self.events.urgent,
            Lane::Bulk => &mut self.events.bulk,
        };
        let event = loop {
            let event = timeout(TIMEOUT, events.recv()).await.expect("a message in time").unwrap();
            if !is_early(&event) {
                break event;
            }
        };
        let PeerEvent::Message { from, message, .. } = event else { panic!("{event:?}") };
        let PeerMessage::Consensus { frame, lane: sent_lane, .. } = message else {
            panic!("{message:?}")
        };
        assert_eq!(sent_lane, lane);
        (from, frame)
    }

    async fn end(self) {
        self.stop.request();
        timeout(TIMEOUT, self.serving).await.expect("it ends in time").unwrap();
    }
}

/// Returns whether an event can occur before both members know each other. Until then, one refuses
/// the connections of the other.
fn is_early(event: &PeerEvent) -> bool {
    matches!(event, PeerEvent::UnknownNode(_) | PeerEvent::Refused { .. })
}

/// Returns two connected members.
async fn pair() -> (Member, Member, Authority) {
    let authority = create("lab").unwrap();
    let mut first = Member::start(&authority, own(1)).await;
    let mut second = Member::start(&authority, own(2)).await;
    first.set_members(vec![second.here()]);
    second.set_members(vec![first.here()]);
    assert_eq!(first.connected().await, Incarnation(2));
    assert_eq!(second.connected().await, Incarnation(1));
    (first, second, authority)
}

async fn exchange(first: &mut Member, second: &mut Member) {
    for lane in [Lane::Urgent, Lane::Bulk] {
        for length in [0, 1, 100_000] {
            first.send(second, lane, vec![1; length]);
            assert_eq!(second.receive(lane).await, (first.incarnation, vec![1; length]));
            second.send(first, lane, vec![2; length]);
            assert_eq!(first.receive(lane).await, (second.incarnation, vec![2; length]));
        }
    }
}

#[tokio::test]
async fn messages_are_delivered_in_both_directions_on_both_connections() {
    let (mut first, mut second, _) = pair().await;
    exchange(&mut first, &mut second).await;
    first.send(&second, Lane::Bulk, vec![7; 20 << 20]);
    assert_eq!(second.receive(Lane::Bulk).await.1.len(), 20 << 20);
    first.end().await;
    assert_eq!(second.lost().await, Incarnation(1));
    second.end().await;
}

#[tokio::test]
async fn a_message_for_an_agent_that_has_just_ended_does_not_end_the_link() {
    let (mut first, mut second, _) = pair().await;
    first.events.urgent.close();
    second.send(&first, Lane::Urgent, vec![1]);
    for _ in 0..20 {
        second.send(&first, Lane::Bulk, vec![2]);
        assert_eq!(first.receive(Lane::Bulk).await.1, [2]);
    }
    first.end().await;
    assert_eq!(second.lost().await, Incarnation(1));
}

#[tokio::test]
async fn long_entries_are_sent_as_attachments_and_do_not_delay_urgent_messages() {
    let (first, mut second, _) = pair().await;
    let entries = [vec![3; 30 << 20], vec![4; 1]].map(EntryPayload::from);
    first.send_with(&second, Lane::Bulk, vec![1; 10], entries.to_vec());
    // The entries are already being sent, so they are not sent twice.
    first.send_with(&second, Lane::Bulk, vec![1; 10], entries.to_vec());
    first.send(&second, Lane::Bulk, vec![2; 10]);
    first.send(&second, Lane::Urgent, vec![5]);
    assert_eq!(second.receive(Lane::Urgent).await.1, [5]);
    let event = timeout(TIMEOUT, second.events.bulk.recv()).await.unwrap().unwrap();
    let PeerEvent::Message { message, memory_permit, .. } = event else { panic!("{event:?}") };
    assert_eq!(message.large_entries(), entries);
    assert!(memory_permit.is_some());
    assert_eq!(second.receive(Lane::Bulk).await.1, [2; 10]);
    first.end().await;
    second.end().await;
}

/// The memory for messages that wait for the agent is limited. Further messages wait at the sender,
/// without a delay for other members.
#[tokio::test]
async fn long_entries_wait_at_the_sender_until_there_is_memory_for_them() {
    let (first, mut second, _) = pair().await;
    let half = PEER_LARGE_BYTES_MAX / 2 + 1;
    let entry = |number: u8| vec![EntryPayload::from(vec![number; half])];
    first.send_with(&second, Lane::Bulk, vec![0], entry(0));
    let event = timeout(TIMEOUT, second.events.bulk.recv()).await.unwrap().unwrap();
    // The first entry has left the queue of the sender, so the queue accepts this one.
    first.send_with(&second, Lane::Bulk, vec![1], entry(1));
    let early = timeout(Duration::from_millis(200), second.events.bulk.recv()).await;
    assert!(early.is_err(), "the second entry arrived while the first one was in memory");
    drop(event);
    // On a busy machine, the connection may be lost in the meantime. The protocol would then send
    // the message again.
    let mut attempts = 0..10;
    let event = loop {
        if let Ok(event) = timeout(Duration::from_secs(5), second.events.bulk.recv()).await {
            break event.unwrap();
        }
        attempts.next().expect("the second entry must arrive when there is memory for it");
        first.send_with(&second, Lane::Bulk, vec![1], entry(1));
    };
    let PeerEvent::Message { message, .. } = event else { panic!("{event:?}") };
    assert_eq!(message.large_entries().first().map(|entry| entry.len()), Some(half));
    first.end().await;
    second.end().await;
}

/// A network link that can be interrupted. Connections over it then end.
struct Wire {
    address: String,
    cut: watch::Sender<u64>,
}

impl Wire {
    async fn to(target: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let cut = watch::Sender::new(0);
        let cuts = cut.subscribe();
        tokio::spawn(async move {
            loop {
                let (mut client, _) = listener.accept().await.unwrap();
                let mut cuts = cuts.clone();
                let target = target.clone();
                tokio::spawn(async move {
                    let Ok(mut server) = TcpStream::connect(target).await else { return };
                    cuts.mark_unchanged();
                    tokio::select! {
                        _ = copy_bidirectional(&mut client, &mut server) => {}
                        _ = cuts.changed() => {}
                    }
                });
            }
        });
        Self { address, cut }
    }

    fn cut(&self) {
        self.cut.send_modify(|cuts| *cuts += 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_is_connected_again_after_each_interruption() {
    let authority = create("lab").unwrap();
    let mut first = Member::start(&authority, own(1)).await;
    let mut second = Member::start(&authority, own(2)).await;
    // Only one side can connect. If both did, one of two simultaneous links would be closed again,
    // and its end might be reported late.
    let to_second = Wire::to(second.address.clone()).await;
    let list = members(vec![first.at(""), second.at(&to_second.address)]);
    second.handle.set_peers(list.clone());
    first.handle.set_peers(list);
    for _ in 0..10 {
        first.connected().await;
        second.connected().await;
        exchange(&mut first, &mut second).await;
        first.send(&second, Lane::Bulk, vec![7; 8 << 20]);
        to_second.cut();
        assert_eq!(first.lost().await, Incarnation(2));
        assert_eq!(second.lost().await, Incarnation(1));
        while second.events.bulk.try_recv().is_ok() {}
    }
    first.end().await;
    second.end().await;
}

#[tokio::test]
async fn the_older_member_connects_if_the_younger_one_does_not_know_its_address() {
    let authority = create("lab").unwrap();
    let mut first = Member::start(&authority, own(1)).await;
    let mut second = Member::start(&authority, own(2)).await;
    let list = members(vec![first.at(""), second.here()]);
    second.handle.set_peers(list.clone());
    first.handle.set_peers(list);
    assert_eq!(second.connected().await, Incarnation(1));
    first.connected().await;
    exchange(&mut first, &mut second).await;
}

/// Opens both connections of a link, which then sends nothing.
async fn silent_pair(
    to: &Member,
    authority: &Authority,
    from: LocalMember,
) -> Vec<TlsStream<TcpStream>> {
    to.set_members(vec![without_address(authority, &from)]);
    let tls = Tls::new(&credentials(authority, &from.name), &from.name).unwrap();
    let mut lanes = Vec::new();
    for lane in [Lane::Urgent, Lane::Bulk] {
        let mut stream = dial(to, &tls).await;
        let purpose = ConnectionPurpose::Lane { lane, link_id: from.boot.nonce };
        let answer = greet(&mut stream, from.clone(), to.incarnation, purpose).await;
        assert!(matches!(answer, Some(OpeningFrame::Greeting(_))), "{answer:?}");
        lanes.push(stream);
    }
    lanes
}

#[tokio::test]
async fn the_link_of_a_restarted_member_replaces_the_old_one() {
    let authority = create("lab").unwrap();
    let mut first = Member::start(&authority, own(2)).await;
    // The old connections stay open, like those of a machine that has lost power.
    let _old = silent_pair(&first, &authority, own(1)).await;
    assert_eq!(first.connected().await, Incarnation(1));
    let again = LocalMember { boot: Boot { counter: 2, nonce: 9 }, ..own(1) };
    let _new = silent_pair(&first, &authority, again).await;
    assert_eq!(first.lost().await, Incarnation(1));
    assert_eq!(first.connected().await, Incarnation(1));
}

#[tokio::test]
async fn a_copy_of_a_member_that_runs_is_refused() {
    let (mut first, mut second, authority) = pair().await;
    let copy = LocalMember { boot: Boot { counter: 2, nonce: 9 }, ..own(2) };
    let tls = Tls::new(&credentials(&authority, &copy.name), &copy.name).unwrap();
    for is_connected in [true, false] {
        if !is_connected {
            // The member may only have lost its connection for a moment.
            second.stop.request();
            assert_eq!(first.lost().await, Incarnation(2));
        }
        let mut stream = dial(&first, &tls).await;
        let purpose = ConnectionPurpose::Lane { lane: Lane::Urgent, link_id: 9 };
        let answer = greet(&mut stream, copy.clone(), Incarnation(1), purpose).await;
        let Some(OpeningFrame::Refused(why)) = answer else { panic!("{answer:?}") };
        assert!(why.contains("already runs"), "{why}");
        if is_connected {
            exchange(&mut first, &mut second).await;
        }
    }
}

#[tokio::test]
async fn a_silent_member_is_lost() {
    for _ in 0..TIMED_ATTEMPTS {
        let authority = create("lab").unwrap();
        let mut first = Member::start(&authority, own(1)).await;
        let _silent = silent_pair(&first, &authority, own(2)).await;
        assert_eq!(first.connected().await, Incarnation(2));
        let silent_since = tokio::time::Instant::now();
        assert_eq!(first.lost().await, Incarnation(2));
        if silent_since.elapsed() < Duration::from_secs(5) {
            return;
        }
    }
    panic!("the silence is noticed too late");
}

#[tokio::test]
async fn an_incomplete_link_is_closed_and_never_reported() {
    let authority = create("lab").unwrap();
    let mut first = Member::start(&authority, own(1)).await;
    first.set_members(vec![without_address(&authority, &own(2))]);
    let name = own(2).name;
    let tls = Tls::new(&credentials(&authority, &name), &name).unwrap();
    let mut bulk = dial(&first, &tls).await;
    let purpose = |lane, link_id| ConnectionPurpose::Lane { lane, link_id };
    let answer = greet(&mut bulk, own(2), Incarnation(1), purpose(Lane::Bulk, 1)).await;
    assert_eq!(answer, Some(OpeningFrame::AlreadyConnected), "the prompt connection is missing");
    let mut prompt = dial(&first, &tls).await;
    let answer = greet(&mut prompt, own(2), Incarnation(1), purpose(Lane::Urgent, 1)).await;
    assert!(matches!(answer, Some(OpeningFrame::Greeting(_))), "{answer:?}");
    let mut other = dial(&first, &tls).await;
    let answer = greet(&mut other, own(2), Incarnation(1), purpose(Lane::Bulk, 2)).await;
    assert_eq!(
        answer,
        Some(OpeningFrame::AlreadyConnected),
        "the connection belongs to another link"
    );
    // The open connection must be closed.
    let mut rest = Vec::new();
    drop(timeout(TIMEOUT, prompt.read_to_end(&mut rest)).await.expect("it is closed"));
    assert!(first.events.urgent.try_recv().is_err(), "the agent must not know of it");
}

/// Connects to a member as soon as it listens.
async fn reach(member: &Member) -> TcpStream {
    let connected = async {
        loop {
            match TcpStream::connect(&member.address).await {
                Ok(stream) => return stream,
                Err(_) => tokio::time::sleep(Duration::from_millis(1)).await,
            }
        }
    };
    timeout(TIMEOUT, connected).await.expect("it listens in time")
}

async fn dial(member: &Member, tls: &Tls) -> TlsStream<TcpStream> {
    let stream = reach(member).await;
    let name = own(1).name.with_incarnation(member.incarnation).server_name().unwrap();
    let connector = TlsConnector::from(Arc::clone(&tls.client));
    TlsStream::from(connector.connect(name, stream).await.unwrap())
}

async fn greet(
    stream: &mut TlsStream<TcpStream>,
    from: LocalMember,
    to: Incarnation,
    purpose: ConnectionPurpose,
) -> Option<OpeningFrame> {
    let greeting = OpeningFrame::Greeting(from.greeting(to, purpose, MemberList::default()));
    let bytes = postcard::to_vec(&greeting).unwrap();
    frame::write(stream, &bytes, TIMEOUT).await.ok()?;
    let answer = frame::read(stream, 1 << 16, TIMEOUT).await.ok()?;
    postcard::from_bytes(&answer).ok()
}
