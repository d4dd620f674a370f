//! Tests sessions over an in-memory transport. Each test answers in place of the agent.

use crate::admission::Limits;
use crate::admission::memory::Owner;
use crate::app_host::delivery::registry::Registry;
use crate::limits::{READ_WAITS_FOR_ELECTION, READ_WAITS_FOR_LEADER};
use crate::runtime::clock;
use crate::runtime::handle::{AgentHandle, AgentRequest, ReadLease};
use crate::runtime::network::admission::AdmissionControl;
use crate::runtime::network::connection::{AuthenticatedClient, Connection, SessionRefusal};
use crate::runtime::shutdown;
use crate::runtime::shutdown::ShutdownSender;
use crate::service::write::startup::Startup;
use crate::service::{
    MinorityReads, NodeParts, ReadPolicy, ServiceSettings, SessionLimits, SessionService,
};
use quorate_cluster::agent::effects::Lease;
use quorate_cluster::agent::event::{Answer, EndCause, SessionClose, SessionEvent};
use quorate_model::base::identity::Identity;
use quorate_model::base::ids::{Incarnation, SessionId, SessionKey};
use quorate_model::base::time::{Timestamp, WallTime};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::events::streams::Streams;
use quorate_model::request::operations::{ClusterRequest, Request};
use quorate_model::state::read::Consistency;
use quorate_model::state::server::Server;
use quorate_model::state::test_server::{ALL_FEATURES, schema, view};
use quorate_model::state::view::{
    ClusterState, ClusterView, MemberState, NodePhase, Transport, View,
};
use quorate_protocols::netconf::hello::capabilities;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::runtime::Handle;
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

const HELLO: &str = "<hello xmlns=\"urn:ietf:params:xml:ns:netconf:base:1.0\"><capabilities>\
    <capability>urn:ietf:params:netconf:base:1.0</capability></capabilities></hello>]]>]]>";
const KEY: SessionKey = SessionKey { incarnation: Incarnation(1), boot: 1, id: SessionId(7) };

/// One session, with the ends of the client and of the agent.
struct World {
    client: DuplexStream,
    requests: mpsc::Receiver<AgentRequest>,
    ends: broadcast::Sender<SessionClose>,
    gone: Option<oneshot::Sender<()>>,
    stop: ShutdownSender,
    lease: Arc<ReadLease>,
    session: JoinHandle<Result<EndCause, SessionRefusal>>,
}

fn limits() -> SessionLimits {
    SessionLimits {
        hello_timeout: Duration::from_secs(60),
        idle_timeout: None,
        write_stall_timeout: Duration::from_secs(600),
        reads: ReadPolicy {
            wait: Duration::from_secs(1),
            without_lease: MinorityReads::Deny,
            doubts_stored_users: false,
            consistency: Consistency::Leased,
        },
    }
}

fn start(limits: SessionLimits) -> World {
    start_at(&AdmissionControl::default(), limits)
}

fn start_at(admission: &AdmissionControl, limits: SessionLimits) -> World {
    start_with(admission, limits, in_phase(NodePhase::Stale, None))
}

fn in_phase(phase: NodePhase, leader: Option<String>) -> View {
    let state = ClusterState { phase, leader, ..ClusterState::default() };
    View { cluster: Arc::new(ClusterView::new(state.revision, || state)), ..view() }
}

/// Returns a server with all capabilities, so that its hello does not fit into the connection.
fn server() -> Arc<Server> {
    let capabilities = capabilities(&schema(), ALL_FEATURES);
    Server::new(schema(), ALL_FEATURES, capabilities, Streams::default(), WallTime(0))
}

fn start_with(admission: &AdmissionControl, limits: SessionLimits, view: View) -> World {
    let (client, ours) = duplex(512);
    let (request_sender, requests) = mpsc::channel(8);
    let (_, views) = watch::channel(Arc::new(view));
    let (ends, _) = broadcast::channel(8);
    let (stop, shutdown) = shutdown::channel();
    let agent = AgentHandle::new(request_sender, views, ends.clone());
    let lease = agent.lease();
    lease.publish(Lease::Unlimited);
    let sessions = service(agent, limits, shutdown, admission.clone());
    let (gone, is_gone) = oneshot::channel::<()>();
    let peer = AuthenticatedClient {
        login: Default::default(),
        identity: Identity::for_user("admin"),
        transport: Transport::Unix,
        source_host: None,
        admin: true,
    };
    let session = tokio::spawn(async move {
        let (reader, writer) = tokio::io::split(ours);
        let gone = async move {
            if is_gone.await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        super::serve(&sessions, Connection::new(peer, reader, writer, gone)).await
    });
    World { client, requests, ends, gone: Some(gone), stop, lease, session }
}

impl World {
    /// Answers the next request to the agent, and returns the request.
    async fn answer(&mut self, answer: Answer) -> SessionEvent {
        let (event, reply) = self.requests.recv().await.unwrap();
        reply.send(answer).unwrap();
        event
    }

    /// Opens the session and returns the hello of the server.
    async fn open(&mut self) -> String {
        let opened = self.answer(Answer::Opened(KEY)).await;
        let SessionEvent::Open(client) = opened else { panic!("{opened:?}") };
        assert_eq!((&*client.identity.user, client.transport), ("admin", Transport::Unix));
        self.receive().await
    }

    /// Returns the next message of the server, with its end marker.
    async fn receive(&mut self) -> String {
        let mut message = Vec::new();
        while !message.ends_with(b"]]>]]>") {
            message.push(self.client.read_u8().await.unwrap());
        }
        String::from_utf8(message).unwrap()
    }

    async fn send(&mut self, text: &str) {
        self.client.write_all(text.as_bytes()).await.unwrap();
    }

    /// Checks that the session reports its end to the agent once, and ends with this cause.
    async fn check_ended(mut self, expected: EndCause) {
        let ended = self.answer(Answer::Ok).await;
        let SessionEvent::Ended(session) = ended else { panic!("{ended:?}") };
        assert_eq!(session, KEY);
        assert_eq!(self.session.await.unwrap(), Ok(expected));
        assert!(self.requests.recv().await.is_none(), "there must be no further request");
    }
}

fn rpc(inner: &str) -> String {
    format!(
        "<rpc message-id=\"1\" xmlns=\"urn:ietf:params:xml:ns:netconf:base:1.0\">{inner}</rpc>]]>]]>"
    )
}

#[tokio::test]
async fn a_session_forwards_requests_and_answers_until_it_is_closed() {
    let mut world = start(limits());
    let hello = world.open().await;
    assert!(hello.contains("<session-id>7</session-id>"), "{hello}");
    world.send(HELLO).await;

    world.send(&rpc("<discard-changes/>")).await;
    let asked = world.answer(Answer::Ok).await;
    let SessionEvent::Request { session, message_id, request, .. } = asked else {
        panic!("{asked:?}")
    };
    assert_eq!((session, &*message_id, request), (KEY, "1", Request::DiscardChanges));
    assert!(world.receive().await.contains("<ok/>"));

    world.send(&rpc("<remove-member xmlns=\"urn:quorate:cluster\"/>")).await;
    let asked = world.answer(Answer::Ok).await;
    let SessionEvent::Cluster { session, message_id, request, entropy: fresh, .. } = asked else {
        panic!("{asked:?}")
    };
    let expected = ClusterRequest::Remove { member: None };
    assert_eq!((session, &*message_id, request), (KEY, "1", expected));
    assert_ne!(fresh.random, [0; 16], "the random number must be set");
    assert!(world.receive().await.contains("<ok/>"));

    let token = rpc("<create-join-token xmlns=\"urn:quorate:cluster\"/>");
    world.send(&token).await;
    world.answer(Answer::Output(vec![("token", "t".to_owned())])).await;
    assert!(world.receive().await.contains(">t</token>"));
    world.send(&token).await;
    world.answer(Answer::Refused("it is joining".to_owned())).await;
    let reply = world.receive().await;
    for part in ["resource-denied", "quorate:not-ready", "it is joining"] {
        assert!(reply.contains(part), "{part} in {reply}");
    }

    world.send(&rpc("<discard-changes/>")).await;
    let error = RequestError::new(ErrorType::Protocol, ErrorTag::InUse, "not now");
    world.answer(Answer::Errors(vec![error])).await;
    assert!(world.receive().await.contains("<error-tag>in-use</error-tag>"));

    world.send(&rpc("<close-session/>")).await;
    world.answer(Answer::Ok).await;
    assert!(world.receive().await.contains("<ok/>"));
    world.check_ended(EndCause::Closed).await;
}

#[tokio::test]
async fn a_read_is_answered_from_the_view_without_the_agent() {
    let mut world = start(limits());
    world.open().await;
    world.send(HELLO).await;
    let identifier = "<identifier>t</identifier></get-schema>";
    let namespace = "urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring";
    world.send(&rpc(&format!("<get-schema xmlns=\"{namespace}\">{identifier}"))).await;
    let reply = world.receive().await;
    assert!(reply.contains("module t {"));
    drop(world.client.shutdown().await);
    world.check_ended(EndCause::Dropped).await;
}

#[tokio::test]
async fn requests_before_the_end_of_the_input_are_answered() {
    let mut world = start(limits());
    world.open().await;
    let text = format!("{HELLO}{}{}", rpc("<discard-changes/>"), rpc("<discard-changes/>"));
    world.send(&text).await;
    world.client.shutdown().await.unwrap();
    for _ in 0..2 {
        world.answer(Answer::Ok).await;
        assert!(world.receive().await.contains("<ok/>"));
    }
    world.check_ended(EndCause::Dropped).await;
}

#[tokio::test]
async fn a_refused_session_gets_no_hello() {
    let mut world = start(limits());
    world.answer(Answer::Refused("too many".to_owned())).await;
    assert_eq!(world.client.read(&mut [0; 8]).await.unwrap(), 0);
    assert_eq!(world.session.await.unwrap(), Err(SessionRefusal("too many".to_owned())));
    assert!(world.requests.recv().await.is_none());
}

#[tokio::test]
async fn the_agent_can_end_a_session_whose_client_does_not_read() {
    let mut world = start(limits());
    world.answer(Answer::Opened(KEY)).await;
    // The hello does not fit into the transport, so the session is in the middle of a write.
    world.client.read_u8().await.unwrap();
    world.ends.send(SessionClose { session: SessionId(8), cause: EndCause::Killed(None) }).unwrap();
    world.ends.send(SessionClose { session: SessionId(7), cause: EndCause::Killed(None) }).unwrap();
    world.check_ended(EndCause::Killed(None)).await;
}

#[tokio::test]
async fn a_lost_client_ends_a_session_in_the_middle_of_a_write() {
    let mut world = start(limits());
    world.answer(Answer::Opened(KEY)).await;
    world.client.read_u8().await.unwrap();
    world.gone.take().unwrap().send(()).unwrap();
    world.check_ended(EndCause::Dropped).await;
}

#[tokio::test(start_paused = true)]
async fn a_hello_in_chunks_does_not_extend_the_deadline() {
    let mut world = start(limits());
    world.open().await;
    for chunk in HELLO.as_bytes().chunks(16).take(4) {
        world.client.write_all(chunk).await.unwrap();
        tokio::time::advance(Duration::from_secs(14)).await;
    }
    world.check_ended(EndCause::Timeout).await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_session_stays_open_unless_there_is_a_limit() {
    for (idle_timeout, stays_open) in [(None, true), (Some(Duration::from_secs(5)), false)] {
        let mut world = start(SessionLimits { idle_timeout, ..limits() });
        world.open().await;
        world.send(HELLO).await;
        world.send(&rpc("<discard-changes/>")).await;
        world.answer(Answer::Ok).await;
        world.receive().await;
        tokio::time::advance(Duration::from_secs(100_000)).await;
        if stays_open {
            world.send(&rpc("<discard-changes/>")).await;
            world.answer(Answer::Ok).await;
            world.receive().await;
            drop(world.client.shutdown().await);
        }
        world.check_ended(if stays_open { EndCause::Dropped } else { EndCause::Timeout }).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_may_read_slowly_but_must_not_stop() {
    let mut world = start(limits());
    world.answer(Answer::Opened(KEY)).await;
    for _ in 0..10 {
        tokio::time::advance(Duration::from_secs(500)).await;
        assert!(!world.session.is_finished());
        world.client.read_exact(&mut [0; 64]).await.unwrap();
        // Let the session write more.
        tokio::task::yield_now().await;
    }
    world.check_ended(EndCause::Timeout).await;
}

#[tokio::test]
async fn after_the_shutdown_signal_a_session_answers_its_request_and_ends() {
    let mut world = start(limits());
    world.open().await;
    world.send(HELLO).await;
    world.send(&rpc("<discard-changes/>")).await;
    let (_, reply) = world.requests.recv().await.unwrap();
    world.stop.request();
    reply.send(Answer::Ok).unwrap();
    assert!(world.receive().await.contains("<ok/>"));
    world.check_ended(EndCause::Shutdown).await;
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_read_does_not_delay_the_shutdown() {
    let mut world = start(limits());
    world.answer(Answer::Opened(KEY)).await;
    world.client.read_u8().await.unwrap();
    world.stop.request();
    let started_at = tokio::time::Instant::now();
    world.check_ended(EndCause::Shutdown).await;
    assert!(started_at.elapsed() < Duration::from_secs(60));
}

#[tokio::test]
async fn the_end_of_the_agent_ends_the_session() {
    let mut world = start(limits());
    world.open().await;
    world.send(HELLO).await;
    world.send(&rpc("<discard-changes/>")).await;
    let (_, reply) = world.requests.recv().await.unwrap();
    drop(reply);
    drop(world.requests);
    assert_eq!(world.session.await.unwrap(), Ok(EndCause::Failed));
}

#[tokio::test(start_paused = true)]
async fn without_a_lease_running_is_only_readable_if_minority_reads_are_allowed() {
    let get_config =
        |source: &str| rpc(&format!("<get-config><source><{source}/></source></get-config>"));
    let state = "<get><filter><netconf-state \
                 xmlns=\"urn:ietf:params:xml:ns:yang:ietf-netconf-monitoring\"/></filter></get>";
    for (without_lease, request, refused) in [
        (MinorityReads::Deny, get_config("running"), true),
        (MinorityReads::Deny, rpc("<get/>"), true),
        // The access rules for the candidate are in running.
        (MinorityReads::Deny, get_config("candidate"), true),
        (MinorityReads::Allow, get_config("candidate"), false),
        (MinorityReads::Deny, rpc(state), false),
        (MinorityReads::Allow, get_config("running"), false),
    ] {
        let reads = ReadPolicy { without_lease, ..limits().reads };
        let mut world = start(SessionLimits { reads, ..limits() });
        world.lease.publish(Lease::Until(Timestamp(0)));
        world.open().await;
        world.send(HELLO).await;
        world.send(&request).await;
        let reply = world.receive().await;
        let has_error = reply.contains("resource-denied") && reply.contains("quorate:no-quorum");
        assert_eq!(has_error, refused, "{request}: {reply}");
        assert_eq!(reply.contains("<data"), !refused, "{reply}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_whose_data_are_missing_or_wrong_shows_none() {
    for phase in [
        NodePhase::Recovering,
        NodePhase::Joining,
        NodePhase::Converting,
        NodePhase::Unfounded,
        NodePhase::Diverged,
        NodePhase::Quarantined,
    ] {
        let reads = ReadPolicy { without_lease: MinorityReads::Allow, ..limits().reads };
        let limits = SessionLimits { reads, ..limits() };
        let mut world = start_with(&AdmissionControl::default(), limits, in_phase(phase, None));
        world.lease.publish(Lease::Until(Timestamp(0)));
        world.open().await;
        world.send(HELLO).await;
        world.send(&rpc("<get-config><source><running/></source></get-config>")).await;
        let reply = world.receive().await;
        assert!(reply.contains("quorate:not-ready"), "{reply}");
    }
}

/// A leader does not confirm reads for some seconds while it applies a large change.
#[tokio::test(start_paused = true)]
async fn a_read_waits_longer_if_there_is_a_leader() {
    for (leader, waits) in [(Some("n2".into()), READ_WAITS_FOR_LEADER), (None, 1)] {
        let view = in_phase(NodePhase::Ready, leader);
        let mut world = start_with(&AdmissionControl::default(), limits(), view);
        world.lease.publish(Lease::Until(Timestamp(0)));
        world.open().await;
        world.send(HELLO).await;
        let began = tokio::time::Instant::now();
        world.send(&rpc("<get-config><source><running/></source></get-config>")).await;
        let reply = world.receive().await;
        assert!(reply.contains("resource-denied"), "{reply}");
        assert_eq!(began.elapsed().as_secs(), u64::from(waits));
    }
}

#[tokio::test(start_paused = true)]
async fn requests_that_would_fail_wait_for_an_election() {
    let read = "<get-config><source><running/></source></get-config>";
    let confirm = "<commit><persist-id>ticket</persist-id></commit>";
    for (request, connected, without_lease, waits) in [
        (read, 2, MinorityReads::Deny, READ_WAITS_FOR_ELECTION),
        (read, 2, MinorityReads::Allow, 1),
        (read, 1, MinorityReads::Deny, 1),
        (confirm, 2, MinorityReads::Allow, READ_WAITS_FOR_ELECTION),
        (confirm, 1, MinorityReads::Allow, 1),
    ] {
        let voter =
            |number| MemberState { voter: true, active: number < connected, ..Default::default() };
        let members = (0..3).map(voter).collect();
        let state = ClusterState { phase: NodePhase::Stale, members, ..ClusterState::default() };
        let view = View { cluster: Arc::new(ClusterView::new(0, || state)), ..view() };
        let reads = ReadPolicy { without_lease, ..limits().reads };
        let limits = SessionLimits { reads, ..limits() };

        let mut world = start_with(&AdmissionControl::default(), limits, view);
        world.lease.publish(Lease::Until(Timestamp(0)));
        world.open().await;
        world.send(HELLO).await;

        let began = tokio::time::Instant::now();
        world.send(&rpc(request)).await;
        let reply = world.receive().await;
        assert_eq!(began.elapsed().as_secs(), u64::from(waits), "{request}: {reply}");
    }
}

/// The agent must confirm the read even if there is a read lease. Without the confirmation, the
/// read fails even if minority reads are allowed.
#[tokio::test(start_paused = true)]
async fn a_linearizable_read_needs_a_confirmation_of_the_agent() {
    let attribute = |value: &str| {
        let get = "<get-config><source><running/></source></get-config>";
        rpc(get).replace(
            "<rpc ",
            &format!("<rpc xmlns:q='urn:quorate:cluster' q:consistency='{value}' "),
        )
    };
    for (default, request, asked) in [
        (Consistency::Leased, attribute("linearizable"), true),
        (Consistency::Leased, attribute("leased"), false),
        (Consistency::Linearizable, attribute("leased"), false),
        (Consistency::Linearizable, rpc("<get/>"), true),
        (
            Consistency::Linearizable,
            rpc("<get-config><source><candidate/></source></get-config>"),
            false,
        ),
    ] {
        for proven in [Answer::Ok, Answer::Refused("there is no leader".to_owned())] {
            let reads = ReadPolicy {
                without_lease: MinorityReads::Allow,
                consistency: default,
                ..limits().reads
            };
            let mut world = start(SessionLimits { reads, ..limits() });
            world.lease.publish(Lease::Until(clock::now().plus_ms(1_000_000)));
            world.open().await;
            world.send(HELLO).await;
            world.send(&request).await;
            let shown = !asked || proven == Answer::Ok;
            if asked {
                let (event, reply) = world.requests.recv().await.unwrap();
                let SessionEvent::Read { wait_ms: 1_000 } = event else { panic!("{event:?}") };
                reply.send(proven).unwrap();
            }
            let reply = world.receive().await;
            assert_eq!(reply.contains("<data"), shown, "{request}: {reply}");
            assert_eq!(reply.contains("quorate:no-quorum"), !shown, "{reply}");
        }
    }
}

/// The agent may still process the request when the session has ended.
#[tokio::test]
async fn a_request_takes_memory_until_the_agent_has_answered() {
    const BYTES: usize = 700_000;
    let admission = AdmissionControl::new(Limits { received_bytes: 1 << 20, ..Limits::default() });
    let mut world = start_at(&admission, limits());
    world.open().await;
    world.send(HELLO).await;
    world.send(&rpc(&format!("<discard-changes/><!--{}-->", "x".repeat(BYTES)))).await;
    let (_, reply) = world.requests.recv().await.unwrap();
    world.gone.take().unwrap().send(()).unwrap();
    world.check_ended(EndCause::Dropped).await;

    let mut other = admission.account(Owner::Administrator("other".into()));
    for (reply, is_refused) in [(Some(reply), true), (None, false)] {
        other.set_usage(BYTES, false);
        assert_eq!(timeout(Duration::ZERO, other.wait_until_refused()).await.is_ok(), is_refused);
        other.set_usage(0, false);
        drop(reply);
    }
}

fn service(
    agent: AgentHandle,
    limits: SessionLimits,
    shutdown: shutdown::Shutdown,
    admission: AdmissionControl,
) -> SessionService {
    let parts = NodeParts {
        agent,
        server: server(),
        threads: Handle::current().into(),
        shutdown,
        admission,
        accounts: Default::default(),
        applications: Registry::new(tokio::sync::mpsc::channel(1).0, []),
        events: Default::default(),
        clocks: Default::default(),
        rejoin: None,
    };
    let settings = ServiceSettings {
        limits,
        filter_budget: Duration::from_secs(1),
        key_leafs: Default::default(),
        startup: Startup::Absent,
        url_files: None,
        node_files: Default::default(),
        trusted_proxies: Vec::new(),
        home_transports: Vec::new(),
        product: Default::default(),
    };
    SessionService::new(parts, settings)
}
