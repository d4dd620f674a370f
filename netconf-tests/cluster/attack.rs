//! An attacker has the disk of a removed member, and thus the private key of the cluster's
//! certificate authority.
//!
//! The attacker implements the protocol between members with its own types, so that it can send
//! messages that no member would send.

use crate::support::cluster::{Cluster, Node};
use crate::support::eventually;
use crate::support::routes::{read_ids, routes};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use raft::eraftpb::{Entry, Message, MessageType};
use raft_prost::Message as _;
use rcgen::{
    CertificateParams, DistinguishedName, DnType, Issuer, KeyPair, PKCS_ECDSA_P256_SHA256, SanType,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName};
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned,
};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The first bytes of a P-256 key in PKCS #8, and the length of such a key.
const KEY_START: [u8; 9] = [0x30, 0x81, 0x87, 0x02, 0x01, 0x00, 0x30, 0x13, 0x06];
const KEY_BYTES: usize = 138;

/// The first frame of a connection.
#[derive(Debug, Serialize, Deserialize)]
enum Opening {
    Greeting(Greeting),
    Refused(String),
    Connected,
    Removed(String),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Greeting {
    cluster: u128,
    lineage: u128,
    from: u64,
    to: u64,
    boot: (u64, u64),
    version: String,
    feature_level: u32,
    feature_level_min: u32,
    schema_id: [u8; 32],
    purpose: Purpose,
    /// The log index, the next incarnation, the feature level, and the members.
    members: (u64, u64, u32, Vec<()>),
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Purpose {
    Lane { lane: Lane, pair: u64 },
    Snapshot,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Lane {
    Prompt,
    Bulk,
}

/// The first byte of a message between members: the number of the enum variant.
const CONSENSUS: u8 = 0;
const REMOVED: u8 = 10;

/// The attacker, with the key and the certificate of the authority.
struct Attacker {
    /// The private key in PKCS #8.
    key: Vec<u8>,
    certificate: CertificateDer<'static>,
}

/// The public data of a member that the attacker impersonates.
struct Victim {
    greeting: Greeting,
    term: u64,
    last: u64,
}

fn names(member: u64, greeting: &Greeting) -> String {
    let Greeting { cluster, lineage, .. } = greeting;
    format!("m{member}.l{lineage:032x}.c{cluster:032x}.quorate.internal")
}

impl Attacker {
    /// Reads the disk of a member. The log contains the key of the authority, and the file
    /// `member.pem` its certificate.
    fn from_disk(data: &Path) -> Self {
        let pem = std::fs::read_to_string(data.join("member.pem")).expect("its certificates");
        let last = pem.split("-----BEGIN CERTIFICATE-----").last().expect("the authority's");
        let base64: String =
            last.lines().take_while(|line| !line.starts_with("---")).map(str::trim).collect();
        let certificate = CertificateDer::from(STANDARD.decode(base64).expect("a certificate"));
        let files = std::fs::read_dir(data).expect("its data").map(|file| file.expect("a file"));
        let bytes = files.filter_map(|file| std::fs::read(file.path()).ok());
        let found = bytes.filter_map(|bytes| {
            let at = bytes.windows(KEY_START.len()).position(|window| window == KEY_START)?;
            Some(bytes[at..at + KEY_BYTES].to_vec())
        });
        let key = found.last().expect("the log has the authority's key");
        Self { key, certificate }
    }

    /// Creates a certificate for this member with a new key.
    fn forge(
        &self,
        member: u64,
        of: &Greeting,
    ) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let key = PrivatePkcs8KeyDer::from(self.key.as_slice());
        let own = KeyPair::from_pkcs8_der_and_sign_algo(&key, &PKCS_ECDSA_P256_SHA256);
        let own = own.expect("the authority's key");
        let digest = Sha256::digest(own.public_key_raw());
        let digest: String = digest.iter().take(8).map(|byte| format!("{byte:02x}")).collect();
        let mut authority = CertificateParams::default();
        authority.distinguished_name = DistinguishedName::new();
        let name = format!("Quorate authority {digest}");
        authority.distinguished_name.push(DnType::CommonName, name);
        let mut parameters = CertificateParams::default();
        let name = names(member, of).try_into().expect("a name");
        parameters.subject_alt_names = vec![SanType::DnsName(name)];
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key");
        let issuer = Issuer::new(authority, own);
        let certificate = parameters.signed_by(&key, &issuer).expect("a certificate");
        let chain = vec![certificate.der().clone(), self.certificate.clone()];
        (chain, PrivatePkcs8KeyDer::from(key.serialize_der()).into())
    }

    /// Connects to a member with the identity of another one, and immediately sends messages that
    /// the member must not accept. Returns its answer.
    fn intrude(&self, address: &str, victim: &Victim, purpose: Purpose) -> Option<Opening> {
        let greeting = Greeting { purpose, ..victim.greeting.clone() };
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.clone()).expect("an authority");
        let (chain, key) = self.forge(greeting.from, &greeting);
        let mut config = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)
            .expect("a certificate");
        config.alpn_protocols = vec![b"quorate-peer/1".to_vec()];
        let name = ServerName::try_from(names(greeting.to, &greeting)).expect("a name");
        let connection = ClientConnection::new(Arc::new(config), name).expect("a connection");
        let mut stream = StreamOwned::new(connection, connect(address));
        send_frame(&mut stream, &postcard::to_vec(&Opening::Greeting(greeting)).expect("bytes"))
            .ok()?;
        for message in [vec![REMOVED], victim.garbage(), victim.heartbeat()] {
            // The member may have closed the connection already.
            send_frame(&mut stream, &message).ok();
        }
        receive_opening(&mut stream)
    }

    /// Listens at the address of a stopped member, and tells connecting members that they were
    /// removed. Returns after it has sent this `times` times.
    fn send_false_removals(&self, listener: &TcpListener, of: &Greeting, times: usize) {
        let (chain, key) = self.forge(of.from, of);
        let mut config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .expect("a certificate");
        config.alpn_protocols = vec![b"quorate-peer/1".to_vec()];
        let config = Arc::new(config);
        let lie = Opening::Removed("you have no seat any more".to_owned());
        let lie = postcard::to_vec(&lie).expect("bytes");
        let mut sent = 0;
        while sent < times {
            let (stream, _) = listener.accept().expect("a member");
            stream.set_read_timeout(Some(Duration::from_secs(10))).expect("a timeout");
            let connection = ServerConnection::new(Arc::clone(&config)).expect("a connection");
            let mut stream = StreamOwned::new(connection, stream);
            if send_frame(&mut stream, &lie).is_ok() {
                sent += 1;
                // This waits until the member closes the connection.
                drop(stream.read_to_end(&mut Vec::new()));
            }
        }
    }
}

impl Victim {
    fn message(&self, kind: MessageType) -> Message {
        let Greeting { from, to, .. } = self.greeting;
        let msg_type = i32::from(kind);
        Message { msg_type, from, to, term: self.term + 1, ..Message::default() }
    }

    /// Returns an invalid log entry from a leader of the next term.
    fn garbage(&self) -> Vec<u8> {
        let (term, index) = (self.term + 1, self.last + 1);
        let entry = Entry { index, term, data: b"garbage".to_vec(), ..Entry::default() };
        let mut message = self.message(MessageType::MsgAppend);
        (message.index, message.log_term) = (self.last, self.term);
        (message.entries, message.commit) = (vec![entry], index);
        consensus(&message)
    }

    fn heartbeat(&self) -> Vec<u8> {
        consensus(&self.message(MessageType::MsgHeartbeat))
    }
}

fn consensus(message: &Message) -> Vec<u8> {
    let frame = message.encode_to_vec();
    [vec![CONSENSUS], postcard::to_vec(&(frame, Lane::Prompt)).expect("bytes")].concat()
}

#[expect(deprecated, reason = "the agent uses ring, too")]
fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).expect("a member");
    stream.set_read_timeout(Some(Duration::from_secs(10))).expect("a timeout");
    stream
}

/// Sends a frame.
fn send_frame(stream: &mut impl Write, frame: &[u8]) -> std::io::Result<()> {
    stream.write_all(&(frame.len() as u32).to_be_bytes())?;
    stream.write_all(frame)?;
    stream.flush()
}

fn receive_opening(stream: &mut impl Read) -> Option<Opening> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).ok()?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame).ok()?;
    postcard::from_bytes(&frame).ok()
}

/// The attacker sends a different greeting each time. The log must not contain a line for each of
/// them.
#[track_caller]
fn check_that_the_log_stays_short(attacker: &Attacker, victim: &Victim, node: &Node) {
    let (log, began) = (node.agent.log().len(), Instant::now());
    for number in 0..20 {
        let version = format!("{number}{}", "v".repeat(450));
        let greeting = Greeting { version, schema_id: [1; 32], ..victim.greeting.clone() };
        let changing = Victim { greeting, ..*victim };
        let answer = attacker.intrude(&node.address, &changing, Purpose::Snapshot);
        assert!(matches!(answer, Some(Opening::Refused(_))), "{answer:?}");
    }
    let log = node.agent.log().split_off(log);
    let lines = log.matches("has other YANG modules").count();
    let minutes = usize::try_from(began.elapsed().as_secs() / 60).expect("a small number");
    assert!(lines <= 1 + minutes, "{log}");
    assert!(!log.contains(&"v".repeat(65)), "{log}");
}

#[test]
#[ignore = "slow"]
fn the_disk_of_a_removed_member_gives_no_access() {
    let mut cluster = Cluster::start(4);
    cluster.session(0).edit("running", &routes([1])).ok();
    cluster.nodes[0].cluster_command(&["remove", "node-3"]);
    cluster.nodes[3].agent.await_end();
    let attacker = Attacker::from_disk(&cluster.nodes[3].agent.path("data"));

    let (own, other) = (cluster.nodes[0].status(), cluster.nodes[1].status());
    let number = |state: &serde_json::Value, name: &str| state[name].as_u64().expect("a number");
    let wide =
        |name: &str| u128::from_str_radix(own[name].as_str().expect("an id"), 16).expect("digits");
    let schema_id = own["schema-id"].as_str().expect("a digest");
    let digit = |at: usize| u8::from_str_radix(&schema_id[2 * at..2 * at + 2], 16).expect("digits");
    let greeting = Greeting {
        cluster: wide("cluster-id"),
        lineage: wide("lineage"),
        from: number(&other, "incarnation"),
        to: number(&own, "incarnation"),
        boot: (9, 9),
        version: "1".to_owned(),
        feature_level: quorate_cluster::level::NEWEST.0,
        feature_level_min: quorate_cluster::level::NEWEST.0,
        schema_id: std::array::from_fn(digit),
        purpose: Purpose::Snapshot,
        members: (0, 0, 0, Vec::new()),
    };
    let last = number(&own["log"], "last-index");
    let victim = Victim { greeting, term: number(&own, "term"), last };
    let lane = |lane| Purpose::Lane { lane, pair: 7 };
    for purpose in [lane(Lane::Prompt), lane(Lane::Bulk), Purpose::Snapshot] {
        let answer = attacker.intrude(&cluster.nodes[0].address, &victim, purpose);
        let Some(Opening::Refused(why)) = answer else { panic!("{purpose:?}: {answer:?}") };
        assert!(why.contains("has another key"), "{why}");
    }

    check_that_the_log_stays_short(&attacker, &victim, &cluster.nodes[0]);

    // A member is stopped, and the attacker listens at its address.
    cluster.nodes[1].agent.kill();
    let listener =
        eventually("the address is free", || TcpListener::bind(&cluster.nodes[1].address).ok());
    attacker.send_false_removals(&listener, &victim.greeting, 4);
    drop(listener);
    for node in [0, 2] {
        cluster.session(node).edit("running", &routes([2 + node as u32])).ok();
    }

    // The invalid log entry is in no log, so all members can restart.
    for node in &mut cluster.nodes[..3] {
        if node.agent.is_running() {
            assert!(node.agent.terminate().success());
        }
    }
    (0..3).for_each(|node| cluster.nodes[node].spawn_with(&[]));
    (0..3).for_each(|node| cluster.ready(node));
    cluster.await_same_data();
    for node in 0..3 {
        assert_eq!(read_ids(&mut cluster.session(node)), BTreeSet::from([1, 2, 4]));
    }
}
