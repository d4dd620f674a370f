//! Tests the server with the client of the same library, over a loopback connection.

use super::{ReservedSsh, SshError, SshServer, SshSettings};
use crate::admission::Limits;
use crate::admission::connections::ConnectionLimits;
use crate::credentials::account::Account;
use crate::runtime::network::admission::AdmissionControl;
use crate::runtime::network::connection::{
    AuthenticatedClient, Connection, Service, SessionRefusal,
};
use crate::runtime::shutdown;
use crate::runtime::shutdown::ShutdownSender;
use crate::service::auth::accounts::Accounts;
use crate::service::auth::hashing;
use quorate_cluster::agent::event::EndCause;
use quorate_model::base::identity::Identity;
use quorate_model::state::view::Transport;
use russh::client::{AuthResult, Handle, KeyboardInteractiveAuthResponse, Msg};
use russh::keys::ssh_key::private::{Ed25519Keypair, RsaKeypair};
use russh::keys::{HashAlg, PrivateKey, PrivateKeyWithHashAlg, PublicKeyOrCertificate};
use russh::{Channel, ChannelMsg, MethodKind, client};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;

const PASSWORD: &str = "correct horse";
/// More bytes than all windows and buffers on the way can hold.
const MUCH: usize = 12 << 20;

/// Echoes the bytes of a client until the client stops sending.
#[derive(Clone, Default)]
struct Echo {
    peers: Arc<Mutex<Vec<AuthenticatedClient>>>,
    /// Bytes that are written before anything is read.
    prelude: usize,
    reads_nothing: bool,
    killed: bool,
}

impl Service for Echo {
    async fn serve(&self, connection: Connection) -> Result<EndCause, SessionRefusal> {
        let Connection { peer, mut reader, mut writer, gone, .. } = connection;
        self.peers.lock().unwrap().push(peer);
        let echo = async {
            writer.write_all(&vec![b'p'; self.prelude]).await?;
            if self.reads_nothing {
                std::future::pending().await
            }
            tokio::io::copy(&mut reader, &mut writer).await
        };
        tokio::select! {
            copied = echo => { copied.unwrap(); }
            () = gone => return Ok(EndCause::Dropped),
        }
        Ok(if self.killed { EndCause::Killed(None) } else { EndCause::Closed })
    }
}

struct Server {
    settings: SshSettings,
    service: Echo,
    accounts: Arc<Accounts>,
    stop: ShutdownSender,
    task: JoinHandle<()>,
    _directory: TempDir,
}

struct AnyHostKey;

impl client::Handler for AnyHostKey {
    type Error = russh::Error;
    async fn check_server_key(
        &mut self,
        _key: &PublicKeyOrCertificate,
    ) -> Result<bool, russh::Error> {
        Ok(true)
    }
}

fn key(seed: u8) -> PrivateKey {
    PrivateKey::from(Ed25519Keypair::from_seed(&[seed; 32]))
}

fn settings(directory: &TempDir) -> SshSettings {
    SshSettings {
        listen: vec!["127.0.0.1:0".parse().unwrap()],
        host_keys: vec![directory.path().join("host_key")],
        auth_attempts_max: 2,
        auth_timeout: Duration::from_secs(60),
        algorithms: Default::default(),
        device: Default::default(),
        storage_keys: Default::default(),
    }
}

async fn start(service: Echo, adapt: impl FnOnce(&mut SshSettings)) -> Server {
    start_limited(service, adapt, Limits::default()).await
}

async fn start_limited(
    service: Echo,
    adapt: impl FnOnce(&mut SshSettings),
    limits: Limits,
) -> Server {
    let directory = tempfile::tempdir().unwrap();
    let mut settings = settings(&directory);
    adapt(&mut settings);
    let accounts = Arc::new(Accounts::new(vec![Account {
        name: "admin".to_owned(),
        password: Some(hashing::new_hash(PASSWORD).unwrap()),
        keys: vec![key(1).public_key().clone().into(), rsa_key().public_key().clone().into()],
        keys_file: None,
        admin: true,
        groups: Vec::new(),
    }]));
    let admission = AdmissionControl::new(limits);
    let server = SshServer::open(
        ReservedSsh::reserve(settings.clone()).unwrap(),
        Arc::clone(&accounts),
        service.clone(),
        admission,
    )
    .unwrap();
    settings.listen = Vec::from_iter(server.address());
    let (stop, shutdown) = shutdown::channel();
    let task = tokio::spawn(server.serve(shutdown));
    Server { settings, service, accounts, stop, task, _directory: directory }
}

impl Server {
    async fn connect(&self) -> Handle<AnyHostKey> {
        // The buffer must hold everything that a test receives before it reads.
        let mut config = client::Config::default();
        config.channel_buffer_size = 8192;
        let config = Arc::new(config);
        client::connect(config, self.settings.listen[0], AnyHostKey).await.unwrap()
    }

    async fn login(&self) -> Handle<AnyHostKey> {
        let mut client = self.connect().await;
        assert!(client.authenticate_password("admin", PASSWORD).await.unwrap().success());
        client
    }
}

/// Returns an RSA key of 2048 bits for tests.
fn rsa_key() -> PrivateKey {
    static KEY: std::sync::OnceLock<PrivateKey> = std::sync::OnceLock::new();
    KEY.get_or_init(|| {
        let made = RsaKeypair::random(&mut TestRng(7), 2048).unwrap();
        PrivateKey::from(made)
    })
    .clone()
}

async fn subsystem(client: &Handle<AnyHostKey>, name: &str) -> (Channel<Msg>, bool) {
    let mut channel = client.channel_open_session().await.unwrap();
    channel.request_subsystem(true, name).await.unwrap();
    let granted = granted(&mut channel).await;
    (channel, granted)
}

async fn granted(channel: &mut Channel<Msg>) -> bool {
    loop {
        match channel.wait().await.unwrap() {
            ChannelMsg::Success => return true,
            ChannelMsg::Failure => return false,
            _ => {}
        }
    }
}

/// Reads until the channel is closed. Returns the number of bytes, and the exit status if it came
/// before the end of file.
async fn rest(channel: &mut Channel<Msg>) -> (usize, Option<u32>) {
    let (mut len, mut status, mut ended) = (0, None, false);
    while let Some(message) = channel.wait().await {
        match message {
            ChannelMsg::Data { data } => len += data.len(),
            ChannelMsg::Eof => ended = true,
            ChannelMsg::ExitStatus { exit_status } if !ended => status = Some(exit_status),
            _ => {}
        }
    }
    (len, status)
}

#[tokio::test]
async fn a_mistyped_password_can_be_corrected() {
    let server = start(Echo::default(), |_| {}).await;
    let mut client = server.connect().await;
    for (user, password, expected) in [("admin", "wrong", false), ("admin", PASSWORD, true)] {
        let result = client.authenticate_password(user, password).await.unwrap();
        assert_eq!(result.success(), expected);
    }
}

#[tokio::test]
async fn the_method_none_returns_the_supported_methods_and_is_not_an_attempt() {
    let server = start(Echo::default(), |_| {}).await;
    let mut client = server.connect().await;
    let AuthResult::Failure { remaining_methods, .. } =
        client.authenticate_none("admin").await.unwrap()
    else {
        panic!("the method `none` was accepted")
    };
    use MethodKind::{KeyboardInteractive, Password, PublicKey};
    assert_eq!(*remaining_methods, [PublicKey, Password, KeyboardInteractive]);
    assert!(!client.authenticate_password("admin", "wrong").await.unwrap().success());
    assert!(client.authenticate_password("admin", PASSWORD).await.unwrap().success());
}

#[tokio::test]
async fn after_the_last_attempt_even_the_right_password_is_refused() {
    let server = start(Echo::default(), |_| {}).await;
    let mut client = server.connect().await;
    for user in ["admin", "nobody"] {
        assert!(!client.authenticate_password(user, "wrong").await.unwrap().success());
    }
    let last = client.authenticate_password("admin", PASSWORD).await;
    assert!(!last.is_ok_and(|result| result.success()));
    let after = client.authenticate_password("admin", PASSWORD).await;
    assert!(!after.is_ok_and(|result| result.success()));
    assert!(client.is_closed());
}

#[tokio::test]
async fn keyboard_interactive_asks_for_the_password() {
    use KeyboardInteractiveAuthResponse::{Failure, InfoRequest, Success};
    let server = start(Echo::default(), |_| {}).await;
    let mut client = server.connect().await;
    for (answer, right) in [("wrong", false), (PASSWORD, true)] {
        let asked = client.authenticate_keyboard_interactive_start("admin", None).await.unwrap();
        let InfoRequest { prompts, .. } = asked else { panic!("{asked:?}") };
        assert_eq!(prompts.len(), 1);
        assert!(!prompts[0].echo);
        let answers = vec![answer.to_owned()];
        match client.authenticate_keyboard_interactive_respond(answers).await.unwrap() {
            Success => assert!(right),
            Failure { .. } => assert!(!right),
            InfoRequest { .. } => panic!("asked twice"),
        }
    }
}

#[tokio::test]
async fn only_known_keys_of_the_user_are_accepted() {
    let server = start(Echo::default(), |settings| settings.auth_attempts_max = 9).await;
    let mut client = server.connect().await;
    for (user, key, hash, expected) in [
        ("admin", key(2), None, false),
        ("nobody", key(1), None, false),
        ("admin", rsa_key(), None, false),
        ("admin", rsa_key(), Some(HashAlg::Sha256), true),
    ] {
        let key = PrivateKeyWithHashAlg::new(Arc::new(key), hash);
        let result = client.authenticate_publickey(user, key).await.unwrap();
        assert_eq!(result.success(), expected, "{user} {hash:?}");
    }
    let mut client = server.connect().await;
    let key = PrivateKeyWithHashAlg::new(Arc::new(key(1)), None);
    assert!(client.authenticate_publickey("admin", key).await.unwrap().success());
}

#[tokio::test]
async fn a_session_gets_the_identity_of_the_client_and_ends_with_a_status() {
    for (killed, status) in [(false, 0), (true, 1)] {
        let server = start(Echo { killed, ..Echo::default() }, |_| {}).await;
        let client = server.login().await;
        let (mut channel, granted) = subsystem(&client, "netconf").await;
        assert!(granted);
        channel.data(&b"hello"[..]).await.unwrap();
        channel.eof().await.unwrap();
        assert_eq!(rest(&mut channel).await, (5, Some(status)));
        let expected = AuthenticatedClient {
            identity: Identity {
                groups: vec!["admin".into(), "*administrator".into()],
                ..Identity::for_user("admin")
            },
            transport: Transport::Ssh,
            admin: true,
            source_host: Some("127.0.0.1".to_owned()),
            login: server.service.peers.lock().unwrap()[0].login.clone(),
        };
        assert_eq!(*server.service.peers.lock().unwrap(), [expected]);
    }
}

#[tokio::test]
async fn each_channel_of_a_connection_is_a_separate_session() {
    let server = start(Echo::default(), |_| {}).await;
    let client = server.login().await;
    let (mut one, _) = subsystem(&client, "netconf").await;
    let (mut two, _) = subsystem(&client, "netconf").await;
    one.data(&b"1"[..]).await.unwrap();
    one.eof().await.unwrap();
    assert_eq!(rest(&mut one).await, (1, Some(0)));
    two.data(&b"22"[..]).await.unwrap();
    two.eof().await.unwrap();
    assert_eq!(rest(&mut two).await, (2, Some(0)));
    assert_eq!(server.service.peers.lock().unwrap().len(), 2);
}

#[tokio::test]
async fn a_removed_user_gets_no_further_session() {
    let server = start(Echo::default(), |_| {}).await;
    let client = server.login().await;
    assert!(subsystem(&client, "netconf").await.1);
    server.accounts.replace(Vec::new());
    assert!(!subsystem(&client, "netconf").await.1);
}

#[tokio::test]
async fn other_subsystems_and_forwarding_are_refused() {
    let server = start(Echo::default(), |_| {}).await;
    let client = server.login().await;
    let mut channel = client.channel_open_session().await.unwrap();
    channel.set_env(true, "LANG", "C").await.unwrap();
    assert!(!granted(&mut channel).await);
    channel.exec(true, &b"\xff"[..]).await.unwrap();
    assert!(!granted(&mut channel).await);
    channel.request_subsystem(true, "sftp").await.unwrap();
    assert!(!granted(&mut channel).await);
    channel.request_subsystem(true, "netconf").await.unwrap();
    assert!(granted(&mut channel).await, "refused requests must not affect the channel");
    channel.request_subsystem(true, "netconf").await.unwrap();
    assert!(!granted(&mut channel).await, "one channel is one session");
    assert!(client.channel_open_direct_tcpip("127.0.0.1", 22, "127.0.0.1", 1).await.is_err());
    assert_eq!(server.service.peers.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn data_without_a_session_closes_the_channel() {
    let server = start(Echo::default(), |_| {}).await;
    let client = server.login().await;
    let mut channel = client.channel_open_session().await.unwrap();
    channel.data(&b"hello"[..]).await.unwrap();
    assert_eq!(rest(&mut channel).await, (0, None));
    let (_, granted) = subsystem(&client, "netconf").await;
    assert!(granted, "the connection must stay open");
}

#[tokio::test]
async fn one_connection_has_a_limited_number_of_channels() {
    let server = start(Echo::default(), |_| {}).await;
    let client = server.login().await;
    let mut channels = Vec::new();
    for number in 0..crate::limits::SSH_CHANNELS_MAX {
        let channel = client.channel_open_session().await.unwrap();
        if number % 2 == 0 {
            channel.request_subsystem(false, "netconf").await.unwrap();
        }
        channels.push(channel);
    }
    assert!(client.channel_open_session().await.is_err());
    channels.pop().unwrap().close().await.unwrap();
    assert!(client.channel_open_session().await.is_ok(), "a closed channel makes room");
}

/// The session writes until the client reads, and only then reads itself. The client does not read
/// until it has sent everything.
#[tokio::test]
async fn a_client_may_send_everything_before_it_reads() {
    let server = start(Echo { prelude: MUCH, ..Echo::default() }, |_| {}).await;
    let client = server.login().await;
    let (mut channel, _) = subsystem(&client, "netconf").await;
    channel.data(&vec![b'x'; MUCH][..]).await.unwrap();
    channel.eof().await.unwrap();
    assert_eq!(rest(&mut channel).await, (2 * MUCH, Some(0)));
}

#[tokio::test]
async fn a_channel_with_too_much_unread_data_is_closed() {
    // Less than the window of a channel, so that the client can send it at once.
    const SENT: usize = 1 << 20;
    let limits = Limits { received_bytes: SENT - 1, ..Limits::default() };
    let service = Echo { reads_nothing: true, ..Echo::default() };
    let server = start_limited(service, |_| {}, limits).await;
    let client = server.login().await;
    let (mut channel, _) = subsystem(&client, "netconf").await;
    channel.data(&vec![b'x'; SENT][..]).await.unwrap();
    assert_eq!(rest(&mut channel).await, (0, Some(1)));
    assert!(subsystem(&client, "netconf").await.1, "the connection must stay open");
}

#[tokio::test]
async fn a_lost_client_ends_a_session_that_writes() {
    let server = start(Echo { prelude: MUCH, ..Echo::default() }, |_| {}).await;
    let client = server.login().await;
    let (channel, _) = subsystem(&client, "netconf").await;
    channel.close().await.unwrap();
    drop(client);
    server.stop.request();
    server.task.await.unwrap();
}

#[tokio::test]
async fn a_client_that_does_not_authenticate_in_time_is_disconnected() {
    let server =
        start(Echo::default(), |settings| settings.auth_timeout = Duration::from_millis(20)).await;
    let mut silent = tokio::net::TcpStream::connect(server.settings.listen[0]).await.unwrap();
    let mut received = Vec::new();
    silent.read_to_end(&mut received).await.unwrap();
    assert!(received.starts_with(b"SSH-2.0-Quorate_"));
}

#[tokio::test]
async fn only_unauthenticated_connections_count_for_their_limit() {
    let connections = ConnectionLimits { ssh: 1, ..ConnectionLimits::default() };
    let limits = Limits { connections, ..Limits::default() };
    let server = start_limited(Echo::default(), |_| {}, limits).await;
    let logged_in = server.login().await;
    let mut silent = tokio::net::TcpStream::connect(server.settings.listen[0]).await.unwrap();
    silent.read_u8().await.unwrap();
    let another = server.login().await;
    let mut rest = Vec::new();
    drop(silent.read_to_end(&mut rest).await);
    for client in [logged_in, another] {
        assert!(subsystem(&client, "netconf").await.1);
    }
}

#[tokio::test]
async fn only_connections_without_a_session_count_for_their_limit() {
    let connections = ConnectionLimits { idle: 1, ..ConnectionLimits::default() };
    let limits = Limits { connections, ..Limits::default() };
    let server = start_limited(Echo::default(), |_| {}, limits).await;
    let busy = server.login().await;
    let (mut channel, _) = subsystem(&busy, "netconf").await;
    let idle = server.login().await;
    let last = server.login().await;
    assert!(
        idle.channel_open_session().await.is_err(),
        "it must be closed to make room for the last one"
    );
    assert!(subsystem(&last, "netconf").await.1);
    channel.eof().await.unwrap();
    assert_eq!(rest(&mut channel).await, (0, Some(0)));
}

#[tokio::test]
async fn an_address_in_use_is_reported() {
    let server = start(Echo::default(), |_| {}).await;
    let again = ReservedSsh::reserve(server.settings.clone());
    let Err(error @ SshError::Listen { .. }) = again else { panic!("two servers on one port") };
    assert!(error.to_string().contains(&server.settings.listen[0].to_string()), "{error}");
}

#[tokio::test]
async fn the_shutdown_signal_ends_connections_in_every_state() {
    let server = start(Echo::default(), |_| {}).await;
    let mut silent = tokio::net::TcpStream::connect(server.settings.listen[0]).await.unwrap();
    silent.read_u8().await.unwrap();
    let connected = server.connect().await;
    let authenticated = server.login().await;
    server.stop.request();
    server.task.await.unwrap();
    assert!(authenticated.channel_open_session().await.is_err());
    drop(connected);
}

/// A predictable random number generator for test keys.
pub(super) struct TestRng(pub(super) u64);

impl russh::keys::ssh_key::rand_core::TryRng for TestRng {
    type Error = std::convert::Infallible;
    fn try_next_u32(&mut self) -> Result<u32, Self::Error> {
        self.try_next_u64().map(|number| u32::try_from(number >> 32).unwrap())
    }
    fn try_next_u64(&mut self) -> Result<u64, Self::Error> {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        Ok(mixed ^ (mixed >> 31))
    }
    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Self::Error> {
        for chunk in bytes.chunks_mut(8) {
            let number = self.try_next_u64()?.to_le_bytes();
            chunk.copy_from_slice(&number[..chunk.len()]);
        }
        Ok(())
    }
}

impl russh::keys::ssh_key::rand_core::TryCryptoRng for TestRng {}
