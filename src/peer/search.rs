//! The search of a node for its cluster: it asks all seeds again and again, and answers the questions of others.

use super::authority::{MemberKey, MemberName, create};
use super::join::STEP_TIMEOUT;
use super::seeds::{ClusterSecret, Question, REMINDER_PAUSE, SeedReply, answer};
use super::tls::{SEED_PROTOCOL, Tls};
use crate::base::ids::{ClusterId, Incarnation, Lineage};
use crate::base::limits::{PEER_RETRY_MS_MAX, PEER_RETRY_MS_MIN, PEER_UNAUTHENTICATED_MAX};
use crate::base::rules::Rules;
use crate::replication::founding::{Founding, SeedState};
use crate::runtime::{connection, random};
use anyhow::{Context, bail};
use rustls::server::{Acceptor, ServerConfig};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::{LazyConfigAcceptor, TlsStream};

const PAUSE_MIN: Duration = Duration::from_millis(PEER_RETRY_MS_MIN);
const PAUSE_MAX: Duration = Duration::from_millis(PEER_RETRY_MS_MAX / 2);
/// The time that learners have to tell a new node of their cluster, before it may found one.
const REMINDER_WAIT: Duration = REMINDER_PAUSE.saturating_mul(4);
const BACKLOG: u32 = 128;

/// A node that belongs to no cluster.
pub(crate) struct Search<'a> {
    pub(crate) seeds: &'a [String],
    pub(crate) secret: ClusterSecret,
    pub(crate) listen: SocketAddr,
    /// The address that this node has according to its settings.
    pub(crate) address: &'a str,
    /// True if it was removed from a cluster. Then that cluster exists, and nobody may found another one.
    pub(crate) was_member: bool,
    /// The last learner that has told this node of its cluster. It stays known, because a takeover restarts it.
    pub(crate) learner: watch::Sender<Option<String>>,
}

/// The end of a search.
pub(crate) struct Found {
    /// The seed that this node is.
    pub(crate) own: Option<String>,
    /// The seeds that are members, and a learner that has called. If there are none, this node must found the cluster.
    pub(crate) members: Vec<String>,
}

impl Search<'_> {
    /// Searches for as long as it takes, and passes the reason of each delay to `report`.
    ///
    /// # Errors
    /// If the node cannot listen.
    pub(crate) async fn run(&self, report: impl FnMut(String)) -> anyhow::Result<Found> {
        let listener = connection::bind(self.listen).and_then(|it| it.listen(BACKLOG));
        let listener =
            listener.with_context(|| format!("cannot listen for members on {}", self.listen))?;
        let name =
            MemberName { cluster: ClusterId(0), lineage: Lineage(0), incarnation: Incarnation(0) };
        let tls = Tls::new(&MemberKey::generate()?.certified_by(&create("none")?, &name)?, &name)?;
        let number = random::number()?;
        tokio::select! {
            found = self.ask_all(number, report) => Ok(found),
            never = self.answer_all(listener, tls.server, number) => match never {},
        }
    }

    async fn ask_all(&self, number: u64, mut report: impl FnMut(String)) -> Found {
        let (mut founding, began, secret) = (Founding::default(), Instant::now(), self.secret);
        let ask = |seed: String| {
            tokio::spawn(async move {
                timeout(STEP_TIMEOUT, secret.ask(&seed, Question::State))
                    .await
                    .context("no answer in time")?
            })
        };
        loop {
            let (mut round, mut reasons) = (Vec::new(), Vec::new());
            let questions: Vec<_> = self.seeds.iter().cloned().map(ask).collect();
            for (seed, asked) in self.seeds.iter().zip(questions) {
                let reply = asked.await.unwrap_or_else(|panic| Err(panic.into()));
                round.push(self.state_of(seed, reply, number).unwrap_or_else(|why| {
                    reasons.push(format!("{seed}: {why}"));
                    SeedState::Unknown
                }));
            }
            let with = |state| {
                self.seeds
                    .iter()
                    .zip(&round)
                    .filter(move |(_, it)| **it == state)
                    .map(|(seed, _)| seed.clone())
            };
            let found = Found {
                own: with(SeedState::Own).next(),
                members: with(SeedState::Member).chain(self.learner.borrow().clone()).collect(),
            };
            let may_found = !self.was_member && began.elapsed() >= REMINDER_WAIT;
            if !found.members.is_empty() || founding.is_due(&round, Rules::default()) && may_found {
                return found;
            }
            report(if reasons.is_empty() {
                "the first seed has not founded the cluster yet".to_owned()
            } else {
                reasons.join("; ")
            });
            sleep((began.elapsed() / 8).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }

    fn state_of(
        &self,
        seed: &str,
        reply: anyhow::Result<SeedReply>,
        own: u64,
    ) -> anyhow::Result<SeedState> {
        // The name of this node may not resolve yet, or may lead here only from outside.
        if reply.is_err() && seed.eq_ignore_ascii_case(self.address) {
            return Ok(SeedState::Own);
        }
        match reply? {
            SeedReply::Searching { number, .. } if number == own => Ok(SeedState::Own),
            SeedReply::Searching { seeds, .. } if seeds != self.seeds => {
                bail!("it has other seeds, or another order")
            }
            SeedReply::Searching { was_member: true, .. } => {
                bail!("it has the data of an earlier cluster")
            }
            SeedReply::Searching { number, .. } => Ok(SeedState::Empty(number)),
            SeedReply::Member | SeedReply::Token(_) | SeedReply::Refused(_) => {
                Ok(SeedState::Member)
            }
        }
    }

    async fn answer_all(
        &self,
        listener: TcpListener,
        tls: Arc<ServerConfig>,
        number: u64,
    ) -> Infallible {
        let mut answers = JoinSet::new();
        loop {
            if answers.len() >= PEER_UNAUTHENTICATED_MAX {
                answers.join_next().await;
            }
            let Ok((stream, _)) = listener.accept().await else {
                sleep(PAUSE_MAX).await;
                continue;
            };
            let reply = SeedReply::Searching {
                number,
                was_member: self.was_member,
                seeds: self.seeds.to_vec(),
            };
            let (tls, secret) = (Arc::clone(&tls), Some(self.secret));
            let reminded = self.learner.clone();
            let reply = move |question| {
                if let Question::Reminder(member) = question {
                    reminded.send_replace(Some(member));
                }
                std::future::ready(reply)
            };
            // The node that asks reports a failure.
            answers.spawn(timeout(STEP_TIMEOUT, async move {
                answer(accept(stream, tls).await?, secret, reply).await
            }));
        }
    }
}

/// Closes the connection of a member without a word. It would take any answer for that of the member that was here before.
async fn accept(stream: TcpStream, tls: Arc<ServerConfig>) -> anyhow::Result<TlsStream<TcpStream>> {
    super::connect::set_options(&stream);
    let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
    let is_question =
        start.client_hello().alpn().is_some_and(|mut all| all.any(|it| it == SEED_PROTOCOL));
    anyhow::ensure!(is_question, "another protocol");
    Ok(start.into_stream(tls).await?.into())
}
