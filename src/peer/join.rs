//! Lets new nodes join the cluster. A node needs the address of any member, and a join token. Only
//! the member shows a certificate on this connection. The private key of the node never leaves the
//! node.
//!
//! The certificate proves little, because a removed member also knows the key of the authority. But
//! it does not know the tokens that were created after its removal. So the node masks the secret of
//! its token, and only members with this token in their log can remove the mask. The member that
//! admits the node proves that it has read the secret. The mask and the proof are only valid for
//! one connection, so a node between the two cannot use them.

pub(crate) mod capacity;

use self::capacity::MemoryCapacity;
use super::connect::{DIALER, set_socket_options};
use super::frame::{self, FrameError};
use super::greeting::{LocalMember, sanitize_line, sanitize_name};
use super::security::authority::{AuthorityError, Credentials, MemberKey, key_digest, sign};
use super::security::tls::{TlsError, join_client};
use crate::limits::{JOIN_TIMEOUT_S, PEER_OPENING_BYTES_MAX};
use crate::runtime::handle::AgentHandle;
use crate::runtime::log_output::rate_limit::LogRateLimit;
use crate::runtime::network::dialer::{Dialer, timeout_error};
use crate::runtime::network::dns::Lookup;
use crate::runtime::{clock, random};
use quorate_cluster::agent::effects::MemberList;
use quorate_cluster::agent::event::{Admission, Answer, JoinRequest, SessionEvent};
use quorate_cluster::agent::setting_names::compared_datastores;
use quorate_cluster::level::{FeatureLevel, NEWEST, OLDEST, OLDEST_RELEASE};
use quorate_cluster::replication::limits::REVISION_JUMP;
use quorate_cluster::storage::MemberIdentity;
use quorate_model::base::advice::{TOKEN_REFUSED, shell_operand};
use quorate_model::base::cluster::join_token::{JoinToken, SECRET_BYTES, secret_digest};
use quorate_model::base::ids::{Boot, ClusterId, Digest, Incarnation, Lineage};
use quorate_model::request::app_tag::AppTag;
use quorate_model::request::error::RequestError;
use quorate_model::state::view::View;
use rustls::pki_types::ServerName;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::{TlsConnector, TlsStream};

/// The time that the member has to answer.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(JOIN_TIMEOUT_S);
/// The time between two attempts to connect to a member.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The limit for each step of the connection (TCP, TLS, sending the request). The answer has its
/// own limit.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(3);

/// The settings of a node that wants to join.
#[derive(Debug)]
pub(crate) struct JoinSettings {
    /// The address (`host:port`) on which a member listens for other members.
    pub(crate) member: String,
    /// The time that the node waits for this member if it cannot be reached.
    pub(crate) wait: Duration,
    pub(crate) token: JoinToken,
    pub(crate) name: String,
    /// The address (`host:port`) where other members reach this node.
    pub(crate) address: String,
    /// The address on which this node will listen for them. During the join, the member connects to
    /// `address`, and this node must answer there. `None` omits this check.
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) version: String,
    pub(crate) schema_id: Digest,
    /// The settings under `[datastores]`, as a text for people.
    pub(crate) datastores: String,
}

/// The identity of a node that has joined the cluster.
#[derive(Debug)]
pub(crate) struct Joined {
    pub(crate) credentials: Credentials,
    /// The identity for the first boot of the node.
    pub(crate) identity: MemberIdentity,
    /// The members with their keys, including this node.
    pub(crate) members: MemberList,
    /// True if the history of the cluster has an earlier member with the name of this node.
    pub(crate) replaces_member: bool,
    /// True if the revisions of the cluster have jumped, as at each takeover with a configuration.
    pub(crate) has_revision_jump: bool,
}

/// The reason why a node has not joined, or does not know whether it has.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JoinError {
    #[error(
        "cannot connect to a member at {member}: {source}; use the address on which the member \
         listens for other members (`--peer` there)"
    )]
    Unreachable { member: String, source: io::Error },
    #[error(
        "{member} does not prove that it is a member of the cluster that created the token: \
         {source}; check the address, or create a token in that cluster"
    )]
    OtherCluster { member: String, source: io::Error },
    #[error("cannot listen for other members on {listen}: {source}")]
    Listen { listen: SocketAddr, source: io::Error },
    #[error("{member} refused the join request: {reason}")]
    Refused { member: String, reason: String },
    /// The cluster may have admitted the node, but the node does not know it.
    #[error(
        "the answer of {member} was lost ({reason}): if the cluster shows this node as a new \
         member, remove that member; then join again with a new token"
    )]
    ReplyLost { member: String, reason: String },
    /// The cluster has admitted the node, but they could not work together.
    #[error(
        "the cluster of {member} still uses feature level {level}, but this version needs level {OLDEST}. \
         Stop this node. On a member, run `quorate cluster remove {name}`, and with {OLDEST_RELEASE} or later \
         on all members `quorate cluster finish-upgrade`. Then join again"
    )]
    OldLevel { member: String, level: FeatureLevel, name: String },
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Key(#[from] AuthorityError),
    #[error("the operating system provides no random numbers: {0}")]
    Random(#[from] io::Error),
}

/// The request of a node that wants to join, encoded with postcard. The byte `ACCEPTS_PROBE` follows if
/// the node listens at its address. Its `[datastores]` and its `MemoryCapacity` follow that byte.
#[derive(Serialize, Deserialize)]
struct JoinRequestFrame {
    masked_secret: Secret,
    name: String,
    address: String,
    version: String,
    schema_id: Digest,
    public_key: Vec<u8>,
    newest_level: FeatureLevel,
}

/// The reply to a join request. On the wire, the list of learners follows a grant.
#[derive(Serialize, Deserialize)]
enum JoinReply {
    Granted(Box<JoinGrant>),
    Refused(String),
}

#[derive(Serialize, Deserialize)]
struct JoinGrant {
    /// The certificate of the new member, in DER.
    certificate: Vec<u8>,
    /// The certificate of the authority, in DER.
    authority: Vec<u8>,
    cluster: ClusterId,
    lineage: Lineage,
    incarnation: Incarnation,
    tree_seed: [u8; 16],
    members: MemberList,
    /// Proves that the member has read the secret.
    admission_proof: Digest,
}

type Secret = [u8; SECRET_BYTES];

/// The byte after a join request if the node answers at its address.
const ACCEPTS_PROBE: u8 = 1;
/// The byte with which a member probes the address of the node. No TLS connection begins with it.
const ADDRESS_PROBE: u8 = b'?';

/// A secret that only the two sides of one connection know (RFC 5705).
pub(super) struct ExportedSecret([u8; 32]);

impl ExportedSecret {
    pub(super) fn from_stream(stream: &TlsStream<TcpStream>) -> Result<Self, rustls::Error> {
        let (output, label) = ([0; 32], b"EXPORTER-quorate-join");
        let secret = match stream {
            TlsStream::Client(stream) => {
                stream.get_ref().1.export_keying_material(output, label, None)
            }
            TlsStream::Server(stream) => {
                stream.get_ref().1.export_keying_material(output, label, None)
            }
        };
        secret.map(Self)
    }

    pub(super) fn digest(&self, purpose: &[u8], input: &[u8]) -> Digest {
        Digest(
            Sha256::new()
                .chain_update(purpose)
                .chain_update(self.0)
                .chain_update(input)
                .finalize()
                .into(),
        )
    }

    /// Masks the secret of the token with this digest, or removes the mask.
    fn mask(&self, token: Digest, secret: Secret) -> Secret {
        let mask = self.digest(b"secret", &token.0);
        let mut masked = secret;
        masked.iter_mut().zip(mask.0).for_each(|(byte, mask)| *byte ^= mask);
        masked
    }

    /// Returns the secret without the mask, if it belongs to one of these tokens.
    fn unmask(&self, tokens: &[Digest], masked: Secret) -> Option<Secret> {
        let mut secrets = tokens.iter().map(|token| (*token, self.mask(*token, masked)));
        secrets.find(|(token, secret)| secret_digest(secret) == *token).map(|(_, secret)| secret)
    }

    /// Returns the proof with which the node answers the probe of its address.
    fn address_proof(&self, secret: &Secret) -> Digest {
        self.digest(b"address", secret)
    }

    fn admission_proof(&self, secret: &Secret) -> Digest {
        self.digest(b"receipt", secret)
    }
}

/// Asks a member to admit this node. If the member cannot be reached yet, waits for it as long as
/// the settings allow. Never sends the request a second time.
///
/// # Errors
/// If the node is not admitted, or if the answer does not arrive.
pub(crate) async fn join(applicant: &JoinSettings) -> Result<Joined, JoinError> {
    let member = || applicant.member.clone();
    let key = MemberKey::generate()?;
    let mut stream = connect_with_retry(applicant).await?;
    // Do not listen earlier: another node that wants to join through this one must keep trying.
    let listener = match applicant.listen {
        Some(listen) => {
            let listener = TcpListener::bind(listen).await;
            Some(listener.map_err(|source| JoinError::Listen { listen, source })?)
        }
        None => None,
    };
    let session = ExportedSecret::from_stream(&stream).map_err(TlsError::from)?;
    let secret = applicant.token.secret;
    let request = JoinRequestFrame {
        masked_secret: session.mask(secret_digest(&secret), secret),
        name: applicant.name.clone(),
        address: applicant.address.clone(),
        version: applicant.version.clone(),
        schema_id: applicant.schema_id,
        public_key: key.public_key().to_vec(),
        newest_level: NEWEST,
    };
    let lost = |reason: String| JoinError::ReplyLost { member: member(), reason };
    // Postcard only fails for sequences of unknown length, and the request contains none.
    let probe_flag = if listener.is_some() { ACCEPTS_PROBE } else { 0 };
    let request =
        postcard::to_vec(&(request, probe_flag, &applicant.datastores, MemoryCapacity::local()))
            .unwrap_or_default();
    let exchange = async {
        frame::write(&mut stream, &request, ANSWER_TIMEOUT).await?;
        frame::read(&mut stream, PEER_OPENING_BYTES_MAX, ANSWER_TIMEOUT).await
    };
    let answer: Result<_, FrameError> = tokio::select! {
        answer = exchange => answer,
        never = answer_address_probes(listener, session.address_proof(&secret)) => never,
    };
    let answer = answer.map_err(|error| lost(error.to_string()))?;
    match postcard::take_from_bytes(&answer) {
        Ok((JoinReply::Granted(mut grant), rest))
            if grant.admission_proof == session.admission_proof(&secret) =>
        {
            let level = grant.members.level;
            if level < OLDEST {
                let name = shell_operand(&applicant.name).to_string();
                return Err(JoinError::OldLevel { member: member(), level, name });
            }

            let (learners, replaces_member, has_revision_jump) =
                postcard::from_bytes(rest).map_err(|error| lost(error.to_string()))?;
            grant.members.learners = learners;
            Ok(Joined {
                replaces_member,
                has_revision_jump,
                ..joined(*grant, key, random::number()?)
            })
        }
        Ok((JoinReply::Granted(_), _)) => {
            let source = io::Error::other("the member does not know the token");
            Err(JoinError::OtherCluster { member: member(), source })
        }
        Ok((JoinReply::Refused(reason), _)) => {
            Err(JoinError::Refused { member: member(), reason: sanitize_line(&reason) })
        }
        Err(error) => Err(lost(error.to_string())),
    }
}

/// Answers the probe of `check_address` at the address of this node. Closes all other
/// connections: members may connect already.
async fn answer_address_probes(listener: Option<TcpListener>, address_proof: Digest) -> ! {
    let Some(listener) = listener else { std::future::pending::<!>().await };
    loop {
        let Ok((mut stream, _)) = listener.accept().await else {
            sleep(RETRY_INTERVAL).await;
            continue;
        };
        let answer = async {
            if stream.read_u8().await? == ADDRESS_PROBE {
                stream.write_all(&address_proof.0).await?;
            }
            io::Result::Ok(())
        };
        // If this fails, the member refuses the join and says why.
        drop(timeout(STEP_TIMEOUT, answer).await);
    }
}

/// Checks that the node answers at the address that it advertises.
async fn check_address(address: &str, address_proof: Digest) -> Result<(), String> {
    let read = |mut stream: TcpStream| async move {
        let mut found = Digest::default();
        stream.write_u8(ADDRESS_PROBE).await?;
        stream.read_exact(&mut found.0).await?;
        if found == address_proof {
            Ok(())
        } else {
            Err(io::Error::from(io::ErrorKind::UnexpectedEof))
        }
    };
    let check = |stream| async move { timeout(STEP_TIMEOUT, read(stream)).await? };

    let why = match (Dialer { lookup: Lookup::Fresh, ..DIALER }).open(address, check).await {
        Ok(()) => return Ok(()),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            "another program answers there".to_owned()
        }
        Err(error) if error.kind() == io::ErrorKind::TimedOut => "nothing answers there".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!(
        "this member cannot reach the new node at {}: {why}. Start the node with --advertise \
         HOST:PORT, an address where all members reach it",
        sanitize_name(address)
    ))
}

fn joined(grant: JoinGrant, key: MemberKey, nonce: u64) -> Joined {
    Joined {
        replaces_member: false,
        has_revision_jump: false,
        credentials: key.with_certificate(grant.certificate, grant.authority),
        identity: MemberIdentity {
            cluster: grant.cluster,
            lineage: grant.lineage,
            incarnation: grant.incarnation,
            boot: Boot { counter: 1, nonce },
            tree_seed: grant.tree_seed,
        },
        members: grant.members,
    }
}

/// Connects to the member in the settings. Fails if this member does not belong to the cluster in
/// which the join token was created.
async fn connect_with_retry(applicant: &JoinSettings) -> Result<TlsStream<TcpStream>, JoinError> {
    let member = || applicant.member.clone();
    let connector = TlsConnector::from(Arc::new(join_client(applicant.token.authority)?));
    let deadline = Instant::now() + applicant.wait;
    let mut waits = false;
    loop {
        let source = match connect(&applicant.member, &connector, applicant.wait).await {
            Ok(stream) => return Ok(stream),
            Err(error) => error,
        };
        if source.get_ref().is_some_and(|inner| inner.is::<rustls::Error>()) {
            return Err(JoinError::OtherCluster { member: member(), source });
        }
        // An invalid address does not become valid later.
        if Instant::now() >= deadline || source.kind() == io::ErrorKind::InvalidInput {
            return Err(JoinError::Unreachable { member: member(), source });
        }
        if !waits {
            let member = &applicant.member;
            tracing::info!(
                member,
                error = %source,
                "cannot connect to the member yet, waiting to join the cluster"
            );
            waits = true;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

pub(super) async fn connect(
    member: &str,
    connector: &TlsConnector,
    wait: Duration,
) -> io::Result<TlsStream<TcpStream>> {
    let handshake = |stream| async move {
        set_socket_options(&stream);
        // Any member is accepted. It is identified by the authority that signed its certificate, not by
        // its name.
        let name = ServerName::IpAddress(std::net::IpAddr::from([0, 0, 0, 0]).into());
        let stream = timeout(wait.max(STEP_TIMEOUT), connector.connect(name, stream)).await;
        Ok(TlsStream::from(stream.map_err(|_elapsed| timeout_error("the TLS handshake"))??))
    };
    DIALER.open(member, handshake).await
}

/// The settings that a member checks before it admits a node.
#[derive(Default)]
pub(crate) struct JoinOptions {
    /// See `JoinSettings::datastores`.
    pub(crate) datastores: String,
    /// Without it, only tokens admit nodes.
    pub(crate) secret: Option<super::discovery::seeds::ClusterSecret>,
}

/// The data of the member that answers a join request.
pub(super) struct JoinContext<'a> {
    pub(super) local: &'a LocalMember,
    pub(super) tree_seed: [u8; 16],
    pub(super) source: SocketAddr,
    pub(super) join_options: &'a JoinOptions,
    pub(super) refusals: &'a LogRateLimit,
}

impl JoinContext<'_> {
    /// Checks that the node has the datastores of this member.
    pub(super) fn check_datastores(
        &self,
        datastores: &str,
        agent: &AgentHandle,
    ) -> Result<(), String> {
        let level = FeatureLevel(agent.view().cluster.feature_level);
        let ours = compared_datastores(&self.join_options.datastores, level);
        let theirs = compared_datastores(datastores, level);
        if theirs != ours {
            let theirs = sanitize_line(&theirs);
            return Err(format!(
                "the new node has other settings under [datastores] ({theirs}) than this member ({ours}): make them equal"
            ));
        }
        Ok(())
    }

    /// Logs that a join request was refused, but only once in a while.
    pub(super) fn log_refusal(&self, name: &str, reason: &str) {
        let (source, reason) = (self.source, sanitize_line(reason));
        match self.refusals.admit(clock::now()) {
            Some(suppressed) => {
                tracing::warn!(%source, name, reason, suppressed, "refused a join request");
            }
            None => tracing::debug!(%source, name, reason, "refused a join request"),
        }
    }
}

/// Answers a join request. The agent decides about it, and the authority signs the certificate.
pub(super) async fn admit(
    mut stream: TlsStream<TcpStream>,
    context: JoinContext<'_>,
    agent: &AgentHandle,
) {
    let source = context.source;
    let request = match frame::read(&mut stream, PEER_OPENING_BYTES_MAX, STEP_TIMEOUT).await {
        Ok(frame) => postcard::take_from_bytes::<JoinRequestFrame>(&frame)
            .map(|(request, rest)| (request, rest.to_vec())),
        Err(error) => {
            return tracing::debug!(
                %source,
                %error,
                "connection lost before the join request arrived"
            );
        }
    };
    let Ok((request, rest)) = request else {
        return context.log_refusal("", "the join request is not valid");
    };
    let session = match ExportedSecret::from_stream(&stream) {
        Ok(session) => session,
        Err(error) => {
            return tracing::debug!(%source, %error, "could not answer a join request");
        }
    };
    let name = sanitize_name(&request.name);
    let (mut learners, full_name) = (Vec::new(), request.name.clone());
    let reply = match grant(request, &rest, &session, &context, agent).await {
        Ok(grant) => {
            let incarnation = grant.incarnation.0;
            learners.clone_from(&grant.members.learners);
            tracing::info!(%source, name, incarnation, "a node joined the cluster");
            JoinReply::Granted(Box::new(grant))
        }
        Err(reason) => {
            context.log_refusal(&name, &reason);
            JoinReply::Refused(reason)
        }
    };
    let is_granted = matches!(reply, JoinReply::Granted(_));
    let replaces_member = is_granted && agent.view().cluster.removed_members.contains(&full_name);
    let has_revision_jump = is_granted && agent.view().cluster.revision >= REVISION_JUMP;
    // Postcard only fails for sequences of unknown length, and the reply contains none.
    let reply = postcard::to_vec(&(reply, learners, replaces_member, has_revision_jump))
        .unwrap_or_default();
    match frame::write(&mut stream, &reply, STEP_TIMEOUT).await {
        Ok(()) => {}
        Err(error) if is_granted => {
            tracing::warn!(
                %source,
                name,
                %error,
                "a node joined the cluster, but the reply to it could not be sent: if that node \
                 reports a failure, remove it from the cluster, and let it join again with a new \
                 token"
            );
        }
        Err(error) => {
            tracing::debug!(
                %source,
                name,
                %error,
                "could not send the reply to a refused join request"
            )
        }
    }
}

/// Returns the text of an error for the operator of the node that joins.
fn refusal_text(error: RequestError) -> String {
    if error.is(AppTag::OutcomeUnknown) {
        return "it is unknown whether this node becomes a member. When the cluster has a leader again, \
                join again with the same token".to_owned();
    }
    error.message
}

async fn grant(
    request: JoinRequestFrame,
    rest: &[u8],
    session: &ExportedSecret,
    context: &JoinContext<'_>,
    agent: &AgentHandle,
) -> Result<JoinGrant, String> {
    let JoinRequestFrame {
        masked_secret, name, address, version, public_key, newest_level, ..
    } = request;
    let own = context.local;
    let key = key_digest(&public_key).map_err(|error| error.to_string())?;
    // Another member may have created the token a moment ago, so wait for it.
    let find = |view: &View| session.unmask(&view.cluster.tokens, masked_secret);
    let secret = agent.wait_for_view(STEP_TIMEOUT, find).await.ok_or(TOKEN_REFUSED)?;
    // Only a node with a token may learn anything about this cluster.
    if newest_level < OLDEST {
        return Err(format!(
            "the program of the new node is too old: install version {}",
            own.version
        ));
    }
    let (probe_flag, datastores, capacity): (u8, &str, MemoryCapacity) = postcard::from_bytes(rest)
        .map_err(|error| format!("its request cannot be read: {error}"))?;
    context.check_datastores(datastores, agent)?;
    capacity.check(agent).await?;
    if probe_flag == ACCEPTS_PROBE {
        check_address(&address, session.address_proof(&secret)).await?;
    }

    // A node with other models gets the served ones when it connects (PROTOCOL K4).
    let schema_id = own.schema_id;
    let join = JoinRequest { secret, name, address, version, schema_id, key, newest_level };
    let answer = timeout(ANSWER_TIMEOUT, agent.request(SessionEvent::Join(join))).await;
    let admission = match answer {
        Ok(Some(Answer::Admitted(admission))) => *admission,
        Ok(Some(Answer::Refused(reason))) => return Err(reason),
        Ok(Some(Answer::Errors(errors))) => {
            return Err(errors.into_iter().next().map(refusal_text).unwrap_or_default());
        }
        Ok(_) => return Err("this member is shutting down: ask another one".to_owned()),
        Err(_) => return Err("the cluster did not decide in time: try again".to_owned()),
    };
    let Admission { incarnation, authority, members } = admission;
    let certificate = sign(&authority, &own.name.with_incarnation(incarnation), &public_key)
        .map_err(|error| error.to_string())?;
    Ok(JoinGrant {
        certificate,
        authority: authority.certificate,
        cluster: own.name.cluster,
        lineage: own.name.lineage,
        incarnation,
        tree_seed: context.tree_seed,
        members,
        admission_proof: session.admission_proof(&secret),
    })
}

#[cfg(test)]
mod tests;
