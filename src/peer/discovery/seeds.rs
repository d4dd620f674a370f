//! Requests to a seed, and their replies. Both begin with a proof of the secret that is valid only on their
//! TLS connection, so a man in the middle cannot reuse it. A node without the secret gets no proof.

use crate::limits::PEER_OPENING_BYTES_MAX;
use crate::peer::frame;
use crate::peer::greeting::{sanitize_line, sanitize_name};
use crate::peer::join::capacity::MemoryCapacity;
use crate::peer::join::{ANSWER_TIMEOUT, ExportedSecret, JoinContext, STEP_TIMEOUT, connect};
use crate::peer::membership::roster::MemberStatus;
use crate::peer::security::tls::seed_client;
use crate::peer::server::PeerContext;
use crate::peer::takeover::foreign_cluster;
use crate::runtime::handle::AgentHandle;
use crate::runtime::network::dialer::timeout_error;
use crate::runtime::random;
use crate::runtime::tasks::boxed;
use anyhow::{Context, bail};
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_cluster::replication::message::Invitee;
use quorate_model::base::cluster::join_token::JoinToken;
use quorate_model::base::ids::{Digest, Incarnation, Lineage};
use quorate_model::state::cluster::split::ClusterSummary;
use quorate_model::state::view::ClusterState;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_rustls::{TlsConnector, TlsStream};

const OTHER_SECRET: &str = "it has another secret, or none";
/// The time between two reminders to a seed that is no member.
pub(in crate::peer) const REMINDER_PAUSE: Duration = Duration::from_millis(150);
/// The time between two reminders to a seed that is a member.
const MEMBER_PAUSE: Duration = Duration::from_secs(1);

/// The digest of the text in `secret-file`.
#[derive(Clone, Copy)]
pub(crate) struct ClusterSecret(pub(crate) Digest);

/// A request for a token. Granting it may remove a member, so it has the data for all checks of the join.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct TokenRequest {
    pub(crate) node: Invitee,
    pub(crate) version: String,
    pub(crate) schema_id: Digest,
    pub(crate) datastores: String,
    pub(crate) capacity: MemoryCapacity,
    pub(crate) site: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(in crate::peer) enum SeedRequest {
    State,
    Token(TokenRequest),
    /// Requests the state, and announces that a member listens at this address.
    Reminder(String),
    /// Asks a member for its lineage.
    Lineage(Option<Requester>),
    /// Asks a member of another lineage for its side.
    CompareSides(ClusterSummary),
    /// Asks whether this member of this lineage was removed, and can be admitted again.
    Removal(Lineage, Incarnation),
}

/// A member that compares its lineage with that of a seed.
#[derive(Serialize, Deserialize)]
pub(crate) struct Requester {
    pub(in crate::peer) lineage: Lineage,
    pub(in crate::peer) address: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub(in crate::peer) enum SeedReply {
    /// The node looks for its cluster too. `search_id` identifies this search.
    Searching {
        search_id: u64,
        /// True if it was a member, or if a member has connected to it.
        knows_cluster: bool,
        seeds: Vec<String>,
    },
    Member,
    Token(String),
    Refused(String),
    Lineage(Lineage),
    CompareSides(ClusterSummary),
    Removed,
}

impl ClusterSecret {
    /// Returns the proofs for the request and for the reply.
    fn proofs(self, stream: &TlsStream<TcpStream>) -> anyhow::Result<[[u8; 32]; 2]> {
        let session = ExportedSecret::from_stream(stream)?;
        Ok(["question", "answer"].map(|purpose| session.digest(purpose.as_bytes(), &self.0.0).0))
    }

    pub(in crate::peer) async fn query(
        self,
        seed: &str,
        request: SeedRequest,
    ) -> anyhow::Result<SeedReply> {
        let mut stream =
            connect(seed, &TlsConnector::from(Arc::new(seed_client()?)), STEP_TIMEOUT).await?;
        let [ours, theirs] = self.proofs(&stream)?;
        frame::write(
            &mut stream,
            &postcard::serialize_with_flavor(&request, ours.to_vec())?,
            STEP_TIMEOUT,
        )
        .await?;

        // A search waits for the state of every seed.
        let time_limit =
            if matches!(request, SeedRequest::State) { STEP_TIMEOUT } else { ANSWER_TIMEOUT };
        let reading = frame::read(&mut stream, PEER_OPENING_BYTES_MAX, ANSWER_TIMEOUT);
        let reply = timeout(time_limit, reading)
            .await
            .map_err(|_elapsed| timeout_error("the question"))??;
        Ok(postcard::from_bytes(reply.strip_prefix(&theirs).context(OTHER_SECRET)?)?)
    }

    /// Returns the lineage of the node at an address, if it answers as a member.
    pub(crate) async fn query_lineage(
        self,
        address: &str,
        requester: Option<Requester>,
    ) -> Option<Lineage> {
        let reply = self.query(address, SeedRequest::Lineage(requester)).await;
        let Ok(SeedReply::Lineage(lineage)) = reply else { return None };
        Some(lineage)
    }

    /// Asks a member for a token.
    ///
    /// # Errors
    /// If it cannot be reached, or refuses.
    pub(crate) async fn request_token(
        self,
        member: &str,
        token_request: TokenRequest,
    ) -> anyhow::Result<JoinToken> {
        match self.query(member, SeedRequest::Token(token_request)).await? {
            SeedReply::Token(token) => Ok(token.parse()?),
            SeedReply::Refused(why) => bail!(sanitize_line(&why)),
            SeedReply::Searching { .. }
            | SeedReply::Member
            | SeedReply::Lineage(_)
            | SeedReply::CompareSides(_)
            | SeedReply::Removed => {
                bail!("it is no member any more")
            }
        }
    }
}

/// Announces the address of this learner to the seeds while no seed may be a member, so that they
/// do not found a second cluster (PROTOCOL G1). It never completes.
pub(crate) async fn remind_seeds(
    seeds: Vec<String>,
    secret: ClusterSecret,
    mut agent: AgentHandle,
) {
    let mut reminders = JoinSet::new();
    let connected = watch::Sender::new(Vec::new());
    let mut reminded_nodes = Vec::new();
    loop {
        let state = Arc::clone(&agent.view().cluster);
        let members = state.members.iter().filter(|member| member.connected);
        connected.send_replace(members.map(|member| member.address.clone()).collect());
        let own_address = address_for_seeds(&state, &seeds);
        let to_remind =
            if own_address.is_some() { nodes_to_remind(&state, &seeds) } else { Vec::new() };
        drop(state);

        // A reminder must not be cancelled while it is needed, because a slow one would never arrive.
        if to_remind != reminded_nodes {
            reminders.shutdown().await;
            let address = own_address.unwrap_or_default();
            for node in &to_remind {
                let reminder = remind(node.clone(), secret, address.clone(), connected.subscribe());
                reminders.spawn(boxed(reminder));
            }
            reminded_nodes = to_remind;
        }

        // Only a new view can change the answer.
        agent.next_view().await;
        sleep(REMINDER_PAUSE).await;
    }
}

/// Reminds a seed while it is not among the addresses of the `connected` members. Each reminder is a
/// TLS handshake, and those of all learners would delay the voters in the middle of an election.
async fn remind(
    seed: String,
    secret: ClusterSecret,
    address: String,
    mut connected: watch::Receiver<Vec<String>>,
) {
    while connected.wait_for(|members| !members.contains(&seed)).await.is_ok() {
        let reply = secret.query(&seed, SeedRequest::Reminder(address.clone())).await;
        let is_member = matches!(reply, Ok(SeedReply::Member));
        sleep(if is_member { MEMBER_PAUSE } else { REMINDER_PAUSE }).await;
    }
}

/// Returns the nodes to remind. After a flip, the seeds may be switched off, so a voter that has
/// lost its disk must be reminded, too (PROTOCOL G7).
fn nodes_to_remind(state: &ClusterState, seeds: &[String]) -> Vec<String> {
    let voters = state.members.iter().filter(|member| member.voter && state.voting_site.is_some());
    let others = voters.map(|member| &member.address).filter(|address| !seeds.contains(address));
    seeds.iter().chain(others).cloned().collect()
}

/// Returns the address of this member, unless it is a seed or follows a leader.
fn address_for_seeds(state: &ClusterState, seeds: &[String]) -> Option<String> {
    let own = state.members.iter().find(|it| it.incarnation == state.incarnation)?;
    let follows = state.leader.as_ref().is_some_and(|leader| *leader != own.name);
    (!follows && !seeds.contains(&own.address)).then(|| own.address.clone())
}

/// Reads one request, and answers it if it proves the secret.
pub(in crate::peer) async fn answer_request<F: Future<Output = SeedReply>>(
    mut stream: TlsStream<TcpStream>,
    secret: Option<ClusterSecret>,
    reply: impl FnOnce(SeedRequest) -> F,
) -> anyhow::Result<()> {
    let request = frame::read(&mut stream, PEER_OPENING_BYTES_MAX, STEP_TIMEOUT).await?;
    let proofs = secret.map(|it| it.proofs(&stream)).transpose()?;
    let Some((request, ours)) =
        proofs.and_then(|[theirs, ours]| Some((request.strip_prefix(&theirs)?, ours)))
    else {
        frame::write(&mut stream, &[0], STEP_TIMEOUT).await?;
        bail!(OTHER_SECRET);
    };
    let reply = reply(postcard::from_bytes(request)?).await;
    Ok(frame::write(
        &mut stream,
        &postcard::serialize_with_flavor(&reply, ours.to_vec())?,
        STEP_TIMEOUT,
    )
    .await?)
}

/// Answers one request as a member.
pub(in crate::peer) async fn serve(
    stream: TlsStream<TcpStream>,
    context: JoinContext<'_>,
    ctx: &PeerContext,
) {
    let context = &context;
    let reply = |request| async move {
        let token_request = match request {
            SeedRequest::Token(token_request) => token_request,
            SeedRequest::State | SeedRequest::Reminder(_) => return SeedReply::Member,
            SeedRequest::Removal(lineage, member) => {
                let is_removed = lineage == ctx.local.name.lineage
                    && ctx.roster.status(member) == MemberStatus::Removed;
                // The requester would stop serving its data, which may be the last copy.
                let can_admit = ctx.agent.view().cluster.leader.is_some();
                return if is_removed && can_admit {
                    SeedReply::Removed
                } else {
                    SeedReply::Member
                };
            }
            SeedRequest::CompareSides(requester) => {
                return SeedReply::CompareSides(foreign_cluster::answer_comparison(
                    ctx, &requester,
                ));
            }
            SeedRequest::Lineage(requester) => {
                let own = ctx.local.name.lineage;
                if let Some(requester) = requester.filter(|requester| requester.lineage != own) {
                    foreign_cluster::report_foreign(ctx, &requester.address, None);
                }
                return SeedReply::Lineage(own);
            }
        };
        let name = sanitize_name(&token_request.node.name);
        let token = issue_token(token_request, context, &ctx.agent)
            .await
            .inspect_err(|why| context.log_refusal(&name, why));
        token.map_or_else(SeedReply::Refused, SeedReply::Token)
    };
    if let Err(error) = answer_request(stream, context.join_options.secret, reply).await {
        context.log_refusal("", &error.to_string());
    }
}

async fn issue_token(
    token_request: TokenRequest,
    context: &JoinContext<'_>,
    agent: &AgentHandle,
) -> Result<String, String> {
    context.check_datastores(&token_request.datastores, agent)?;
    token_request.capacity.check(agent).await?;
    let secret = random::bytes().map_err(|error| error.to_string())?;
    let event = SessionEvent::Invite(secret, token_request.node, token_request.site);
    match timeout(ANSWER_TIMEOUT, agent.request(event)).await {
        Ok(Some(Answer::Output(leafs))) => Ok(leafs.into_iter().map(|(_, token)| token).collect()),
        Ok(Some(Answer::Refused(why))) => Err(why),
        Ok(Some(Answer::Errors(errors))) => Err(errors.into_iter().map(|it| it.message).collect()),
        Ok(_) | Err(_) => Err("the cluster did not decide in time".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::{ClusterSecret, Digest, REMINDER_PAUSE, remind, timeout, watch};
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn a_seed_is_reminded_only_while_it_is_no_connected_member() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let seed = listener.local_addr().unwrap().to_string();
        let (connected, receiver) = watch::channel(vec![seed.clone()]);
        tokio::spawn(remind(seed, ClusterSecret(Digest::default()), String::new(), receiver));
        assert!(timeout(REMINDER_PAUSE, listener.accept()).await.is_err());

        connected.send_replace(Vec::new());
        assert!(timeout(REMINDER_PAUSE * 1000, listener.accept()).await.is_ok());
    }
}
