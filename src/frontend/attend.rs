//! The agent's side of the connection to `quorate attend`.

mod addresses;

use self::addresses::TakenAddresses;
use crate::limits::{
    VIP_CLOSE_MARGIN_MS, VIP_FOLLOWER_DELAY_MS, VIP_FRESH_PERMIT_MS, VIP_HOLDER_DELAY_MS,
    VIP_MESSAGE_BYTES_MAX, VIP_SILENCE_MS,
};
use crate::runtime::clock;
use crate::runtime::files::lone_start;
use crate::runtime::network::connection::{Connection, Service, SessionRefusal};
use crate::runtime::shutdown::Shutdown;
use crate::runtime::tasks::spawn_blocking;
use crate::service::SessionService;
use quorate_cluster::agent::event::EndCause;
use quorate_model::base::limits::ADDRESS_GONE_MS;
use quorate_model::base::time::Timestamp;
use quorate_model::vip::FINAL_REPORT_TIMEOUT;
use quorate_model::vip::fence::{FenceCommand, FenceResult, failure_line};
use quorate_model::vip::{HelperAnswer, HelperProblem, HelperReport};
use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

const SILENCE: Duration = Duration::from_millis(VIP_SILENCE_MS);

/// Passes reports to the agent, and its permits and orders back.
#[derive(Clone)]
pub(crate) struct AttendService {
    sessions: SessionService,
    shutdown: Shutdown,
    /// Locked while a process is connected. The reports of two processes would contradict each other.
    memory: Arc<Mutex<AttendState>>,
}

/// The state that outlasts a connection.
struct AttendState {
    taken: TakenAddresses,
    /// The configured addresses of the last process that may have set them, and when they have expired.
    last_set: Option<(String, Timestamp)>,
    data_dir: PathBuf,
}

impl AttendState {
    /// A new process waits for the addresses of a killed one only if it has the same. Otherwise, it
    /// cannot promise that none is set.
    fn add_leftovers(&self, report: &mut HelperReport) {
        if let Some((addresses, gone_at)) = &self.last_set
            && report.configured.as_ref() != Some(addresses)
            && clock::now() < *gone_at
        {
            report.held.get_or_insert_default();
        }
    }

    /// Lets the next start know whether this card has an absence check.
    async fn store_wait(&self, report: &HelperReport) {
        let wait_ms = report.absence.as_ref().map(|absence| absence.wait_ms);
        let data_dir = self.data_dir.clone();
        let stored = spawn_blocking(move || lone_start::write_wait(&data_dir, wait_ms)).await;
        if let Ok(Err(error)) = stored {
            tracing::warn!(%error, "could not store the wait for the partner");
        }
    }

    fn record_permit(&mut self, report: &HelperReport, permit_ms: u64) {
        if let Some(addresses) =
            report.configured.as_ref().filter(|list| permit_ms > 0 && !list.is_empty())
        {
            self.last_set =
                Some((addresses.clone(), clock::now().plus_ms(permit_ms + ADDRESS_GONE_MS)));
        }
    }
}

impl AttendService {
    /// Creates the service. After the shutdown signal, it lets the addresses be removed, and ends.
    pub(crate) fn new(sessions: SessionService, shutdown: Shutdown, data_dir: PathBuf) -> Self {
        let taken = TakenAddresses::read(data_dir.clone());
        let memory = AttendState { taken, last_set: None, data_dir };
        Self { sessions, shutdown, memory: Arc::new(Mutex::new(memory)) }
    }

    /// `held` are the addresses of the last report.
    async fn converse(
        &self,
        Connection { reader, mut writer, .. }: Connection,
        held: &mut Vec<IpAddr>,
        memory: &mut AttendState,
    ) -> io::Result<()> {
        let mut reader = BufReader::new(reader);
        let mut last: Option<(HelperReport, u64)> = None;
        loop {
            let mut line = String::new();
            timeout(SILENCE, (&mut reader).take(VIP_MESSAGE_BYTES_MAX).read_line(&mut line))
                .await??;
            let mut report: HelperReport = serde_json::from_str(&line)?;
            report
                .held
                .iter_mut()
                .for_each(|held| held.retain(|it| it == ' ' || it.is_ascii_graphic()));
            let check = report.absence.as_mut().map(|absence| &mut absence.check);
            for program in report.fence.iter_mut().chain(check) {
                if let Some(FenceResult { outcome: Err(why), .. }) = &mut program.last {
                    *why = failure_line(why);
                }
            }
            if last.is_none() {
                memory.store_wait(&report).await;
            }
            memory.add_leftovers(&mut report);
            if let Some((_, permit_ms)) = last.take().filter(|(earlier, _)| *earlier == report) {
                self.rest(permit_ms).await;
            }

            let is_stopping = self.shutdown.is_requested();
            report.trouble = is_stopping.then_some(HelperProblem::Absent).or(report.trouble);
            let is_last = is_stopping && report.held.is_none();
            let mut gone = std::mem::replace(held, report.addresses());
            gone.retain(|it| !held.contains(it));
            self.sessions.addresses.close_now(&gone);
            let Some((permit_ms, fence)) = self.sessions.attend(Some(report.clone())).await else {
                return Ok(());
            };
            let addresses = if report.takes_addresses {
                memory.taken.update(&self.sessions).await
            } else {
                None
            };
            memory.record_permit(&report, permit_ms);
            last = Some((report, permit_ms));
            if permit_ms == 0 {
                self.sessions.addresses.drain(held).await;
            } else if permit_ms <= VIP_CLOSE_MARGIN_MS {
                // Once the permit has run out, the gate drops the packets that tell the clients.
                self.sessions.addresses.close_now(held);
            }
            let line = serde_json::to_string(&self.answer(permit_ms, fence, addresses))? + "\n";
            timeout(SILENCE, writer.write_all(line.as_bytes())).await??;
            if is_last {
                return Ok(());
            }
        }
    }

    /// Delays the answer to a repeated report while nothing happens, so that both processes sleep.
    async fn rest(&self, permit_ms: u64) {
        let cluster = self.sessions.cluster();
        let follows = cluster.leader.as_ref().is_some_and(|leader| *leader != cluster.node_name);
        drop(cluster);

        let rest_ms = match permit_ms {
            0 if follows => VIP_FOLLOWER_DELAY_MS,
            VIP_FRESH_PERMIT_MS.. => VIP_HOLDER_DELAY_MS,
            _ => return,
        };
        let mut shutdown = self.shutdown.clone();
        tokio::select! {
            () = self.sessions.change_of_roles(Duration::from_millis(rest_ms)) => {}
            () = shutdown.requested() => {}
        }
    }

    fn answer(
        &self,
        permit_ms: u64,
        fence: Option<FenceCommand>,
        addresses: Option<String>,
    ) -> HelperAnswer {
        let (serves, cluster) = (self.sessions.has_data(), self.sessions.cluster());
        let (node, leader) = (cluster.node_name.clone(), cluster.leader.clone());
        let (term, revision) = (cluster.term, cluster.revision);
        let members = cluster.members.iter().filter(|member| member.connected).count();
        let connected = members.saturating_add(cluster.foreign_members.len());
        HelperAnswer {
            permit_ms,
            serves,
            node,
            leader,
            term,
            revision,
            fence,
            connected,
            addresses,
        }
    }
}

impl Service for AttendService {
    async fn serve(&self, connection: Connection) -> Result<EndCause, SessionRefusal> {
        let turn = connection.peer.identity.recovery.then(|| self.memory.try_lock().ok()).flatten();
        let Some(mut memory) = turn else {
            return Err(SessionRefusal("only one process of root may attend".to_owned()));
        };
        let stopped = async {
            self.shutdown.clone().requested().await;
            sleep(FINAL_REPORT_TIMEOUT).await;
        };
        let mut held = Vec::new();
        tokio::select! {
            ended = self.converse(connection, &mut held, &mut memory) => tracing::debug!(?ended, "`quorate attend` has gone"),
            () = stopped => {}
        }
        self.sessions.addresses.close_now(&held);
        drop(timeout(SILENCE, self.sessions.attend(None)).await);
        Ok(EndCause::Closed)
    }
}
