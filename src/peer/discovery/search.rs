//! A new node's search for its cluster. It polls all seeds, and answers the requests of other nodes.

use super::seeds::{ClusterSecret, REMINDER_PAUSE, SeedReply, SeedRequest, answer_request};
use crate::limits::{PEER_RETRY_MS_MAX, PEER_RETRY_MS_MIN};
use crate::peer::join::STEP_TIMEOUT;
use crate::peer::security::authority::{MemberKey, MemberName, create};
use crate::peer::security::tls::{PEER_PROTOCOL, SEED_PROTOCOL, Tls};
use crate::runtime::network::connection;
use crate::runtime::random;
use crate::runtime::tasks::{boxed, spawn};
use anyhow::{Context, bail};
use quorate_cluster::replication::lineage::founding::{FoundingCheck, SeedState};
use quorate_cluster::rules::Rules;
use quorate_model::base::ids::{ClusterId, Incarnation, Lineage};
use quorate_model::base::limits::PEER_UNAUTHENTICATED_MAX;
use rustls::server::{Acceptor, ServerConfig};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::{LazyConfigAcceptor, TlsStream};

const PAUSE_MIN: Duration = Duration::from_millis(PEER_RETRY_MS_MIN);
const PAUSE_MAX: Duration = Duration::from_millis(PEER_RETRY_MS_MAX / 2);
/// The time that learners have to announce their cluster to a new node, before it may found one.
const REMINDER_WAIT: Duration = REMINDER_PAUSE.saturating_mul(4);
/// The time that a node has to prove the secret after it has connected as a member. It is granted
/// once, so that an unauthenticated node cannot prevent the founding.
const PROOF_WAIT: Duration = Duration::from_secs(10);
const BACKLOG: u32 = 128;

/// The reason why a node with the setting `pair` neither founds nor joins a cluster.
pub(crate) const NO_OWN_SEED: &str =
    "a pair takes no third member, and neither of the seeds leads to this node";

/// The search of a node that belongs to no cluster.
pub(crate) struct ClusterSearch<'a> {
    pub(crate) seeds: &'a [String],
    pub(crate) secret: ClusterSecret,
    pub(crate) listen: SocketAddr,
    /// The address that this node has according to its settings.
    pub(crate) address: &'a str,
    /// True if it was removed from a cluster. Then that cluster exists, and nobody may found another one.
    pub(crate) was_member: bool,
    /// The last learner that has announced its cluster. It stays known, because a takeover restarts it.
    pub(crate) learner: watch::Sender<Option<String>>,
    /// The time at which another node first connected to this one as if it were a member.
    pub(crate) first_contact: Arc<OnceLock<Instant>>,
}

/// The result of a search.
pub(crate) struct SearchResult {
    /// The seed address that leads to this node.
    pub(crate) own_seed: Option<String>,
    /// The seeds that are members, and a learner that has connected. If empty, this node founds the cluster.
    pub(crate) members: Vec<String>,
}

/// The result of one request to each seed.
struct PollRound {
    states: Vec<SeedState>,
    /// The reasons why states are unknown.
    reasons: Vec<String>,
    found: SearchResult,
}

impl ClusterSearch<'_> {
    /// Searches for as long as it takes, and passes the reason of each delay to `report`.
    ///
    /// # Errors
    /// If the node cannot listen.
    pub(crate) async fn run(&self, mut report: impl FnMut(String)) -> anyhow::Result<SearchResult> {
        let (listener, tls) = self.listen()?;
        let search_id = random::number()?;
        let mut answers = JoinSet::new();
        loop {
            let found = tokio::select! {
                found = self.poll_until_decided(search_id, &mut report) => found,
                never = self.serve_requests(&listener, &tls.server, search_id, &mut answers) => match never {},
            };
            if !found.members.is_empty() {
                return Ok(found);
            }

            // One of the open connections may be that of a slow learner.
            while answers.join_next().await.is_some() {}
            if !self.knows_cluster() {
                return Ok(found);
            }
        }
    }

    /// Asks all seeds once more, and checks that only this node answers (PROTOCOL P6).
    ///
    /// # Errors
    /// If a new cluster on this node might be a second one.
    pub(crate) async fn ensure_partner_absent(&self) -> anyhow::Result<SearchResult> {
        let round = self.one_round().await?;
        let is_silent = |state: &SeedState| matches!(state, SeedState::Own | SeedState::Unknown);
        anyhow::ensure!(
            round.states.iter().all(is_silent) && !self.knows_cluster(),
            "the other card runs, so this card joins it by itself"
        );
        anyhow::ensure!(round.found.own_seed.is_some(), NO_OWN_SEED);
        Ok(round.found)
    }

    /// Asks all seeds once, and returns the one that this node is.
    ///
    /// # Errors
    /// If the node cannot listen.
    pub(crate) async fn own_seed(&self) -> anyhow::Result<Option<String>> {
        Ok(self.one_round().await?.found.own_seed)
    }

    async fn one_round(&self) -> anyhow::Result<PollRound> {
        let (listener, tls) = self.listen()?;
        let search_id = random::number()?;
        let mut answers = JoinSet::new();
        tokio::select! {
            round = self.poll_seeds(search_id) => Ok(round),
            never = self.serve_requests(&listener, &tls.server, search_id, &mut answers) => match never {},
        }
    }

    fn listen(&self) -> anyhow::Result<(TcpListener, Tls)> {
        let listener = connection::bind(self.listen).and_then(|it| it.listen(BACKLOG));
        let listener =
            listener.with_context(|| format!("cannot listen for members on {}", self.listen))?;
        let name =
            MemberName { cluster: ClusterId(0), lineage: Lineage(0), incarnation: Incarnation(0) };
        let tls = Tls::new(&MemberKey::generate()?.certified_by(&create("none")?, &name)?, &name)?;
        Ok((listener, tls))
    }

    /// Returns whether this node has a sign of an existing cluster (PROTOCOL G1).
    fn knows_cluster(&self) -> bool {
        self.was_member
            || self.learner.borrow().is_some()
            || self.first_contact.get().is_some_and(|called| called.elapsed() < PROOF_WAIT)
    }

    async fn poll_until_decided(
        &self,
        search_id: u64,
        mut report: impl FnMut(String),
    ) -> SearchResult {
        let mut founding = FoundingCheck::default();
        let began = Instant::now();
        loop {
            let PollRound { states: round, mut reasons, found } = self.poll_seeds(search_id).await;
            let may_found = !self.knows_cluster() && began.elapsed() >= REMINDER_WAIT;
            if !found.members.is_empty()
                || founding.should_found(&round, Rules::default()) && may_found
            {
                return found;
            }
            for (seed, state) in self.seeds.iter().zip(&round) {
                if matches!(state, SeedState::Called(_))
                    || *state == SeedState::Own && self.knows_cluster()
                {
                    reasons.push(format!("{seed}: it knows of an earlier cluster"));
                }
            }
            report(if reasons.is_empty() {
                "the first seed has not founded the cluster yet".to_owned()
            } else {
                reasons.join("; ")
            });
            sleep((began.elapsed() / 8).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }

    async fn poll_seeds(&self, search_id: u64) -> PollRound {
        let secret = self.secret;
        let query =
            |seed: String| spawn(async move { secret.query(&seed, SeedRequest::State).await });
        let queries: Vec<_> = self.seeds.iter().cloned().map(query).collect();

        let mut states = Vec::new();
        let mut reasons = Vec::new();
        for (seed, pending) in self.seeds.iter().zip(queries) {
            let reply = pending.await.unwrap_or_else(|panic| Err(panic.into()));
            states.push(self.state_of(seed, reply, search_id).unwrap_or_else(|why| {
                reasons.push(format!("{seed}: {why}"));
                SeedState::Unknown
            }));
        }

        let with = |expected| {
            let all = self.seeds.iter().zip(&states);
            all.filter(move |(_, state)| **state == expected).map(|(seed, _)| seed.clone())
        };
        let found = SearchResult {
            own_seed: with(SeedState::Own).next(),
            members: with(SeedState::Member).chain(self.learner.borrow().clone()).collect(),
        };
        PollRound { states, reasons, found }
    }

    fn state_of(
        &self,
        seed: &str,
        reply: anyhow::Result<SeedReply>,
        own_search_id: u64,
    ) -> anyhow::Result<SeedState> {
        // The name of this node may not resolve yet, or may lead here only from outside.
        if reply.is_err() && seed.eq_ignore_ascii_case(self.address) {
            return Ok(SeedState::Own);
        }
        match reply? {
            SeedReply::Searching { search_id, .. } if search_id == own_search_id => {
                Ok(SeedState::Own)
            }
            SeedReply::Searching { seeds, .. } if seeds != self.seeds => {
                bail!("it has other seeds, or another order")
            }
            SeedReply::Searching { knows_cluster: true, search_id, .. } => {
                Ok(SeedState::Called(search_id))
            }
            SeedReply::Searching { search_id, .. } => Ok(SeedState::Empty(search_id)),
            SeedReply::Member
            | SeedReply::Token(_)
            | SeedReply::Refused(_)
            | SeedReply::Lineage(_)
            | SeedReply::CompareSides(_)
            | SeedReply::Removed => Ok(SeedState::Member),
        }
    }

    async fn serve_requests(
        &self,
        listener: &TcpListener,
        tls: &Arc<ServerConfig>,
        search_id: u64,
        answers: &mut JoinSet<()>,
    ) -> Infallible {
        loop {
            if answers.len() >= PEER_UNAUTHENTICATED_MAX {
                answers.join_next().await;
            }
            let Ok((stream, _)) = listener.accept().await else {
                sleep(PAUSE_MAX).await;
                continue;
            };
            let reply = SeedReply::Searching {
                search_id,
                knows_cluster: self.knows_cluster(),
                seeds: self.seeds.to_vec(),
            };
            let (tls, secret) = (Arc::clone(tls), Some(self.secret));
            let reminded = self.learner.clone();
            let reply = move |request| {
                if let SeedRequest::Reminder(member) = request {
                    reminded.send_replace(Some(member));
                }
                std::future::ready(reply)
            };
            let first_contact = Arc::clone(&self.first_contact);
            let call = async move {
                answer_request(accept(stream, tls, &first_contact).await?, secret, reply).await
            };
            // The requester reports a failure.
            answers.spawn(boxed(async move { drop(timeout(2 * STEP_TIMEOUT, call).await) }));
        }
    }
}

/// Accepts only the seed protocol. A member would take a reply for one of the node that was here before.
async fn accept(
    stream: TcpStream,
    tls: Arc<ServerConfig>,
    first_contact: &OnceLock<Instant>,
) -> anyhow::Result<TlsStream<TcpStream>> {
    crate::peer::connect::set_socket_options(&stream);
    let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
    let wants = |protocol| {
        start.client_hello().alpn().is_some_and(|mut all| all.any(|offered| offered == protocol))
    };
    if wants(PEER_PROTOCOL) {
        first_contact.get_or_init(Instant::now);
    }
    anyhow::ensure!(wants(SEED_PROTOCOL), "another protocol");
    Ok(start.into_stream(tls).await?.into())
}
