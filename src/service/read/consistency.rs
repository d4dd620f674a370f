//! Gives a read the newest state, or the error if this node may be behind the cluster (PROTOCOL M2).

use crate::limits::{READ_WAITS_FOR_ELECTION, READ_WAITS_FOR_LEADER};
use crate::runtime::handle::{AgentHandle, MaybeStale};
use crate::service::{ClientSession, MinorityReads, ReadPolicy, SessionService};
use quorate_cluster::agent::UNFOUNDED;
use quorate_cluster::agent::recovery::takeover::{advises_takeover, with_takeover_advice};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError, not_ready};
use quorate_model::state::health::{expects_leader, has_ready_leader};
use quorate_model::state::read::Consistency;
use quorate_model::state::view::{NodePhase, View};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The state from which a read is answered.
pub(in crate::service) struct ReadView {
    pub(in crate::service) view: Arc<View>,
    /// True if it may lack acknowledged changes, which the setting `minority-reads` allows.
    pub(in crate::service) is_stale: bool,
}

impl ClientSession {
    /// Returns the state from which a read of this session is answered.
    pub(in crate::service) async fn view_to_read(
        &self,
        consistency: Option<Consistency>,
    ) -> Result<ReadView, RequestError> {
        if self.id().is_none() && !self.is_probe {
            self.service.agent.lease().record_sessionless_read();
        }

        // The state belongs to this node, but the rules for it do not.
        if consistency.is_none() {
            self.keep_up().await?;
        }

        let read = self.service.view_to_read(consistency).await?;
        self.stale_reads.fetch_add(read.is_stale.into(), Ordering::Relaxed);
        Ok(read)
    }

    /// Carries out a request, and says whether its result rests on data that may be old.
    pub(crate) async fn watch_staleness<T>(&self, request: impl Future<Output = T>) -> (T, bool) {
        let before = self.stale_reads.load(Ordering::Relaxed);
        let result = request.await;
        (result, self.stale_reads.load(Ordering::Relaxed) != before)
    }
}

impl SessionService {
    /// Waits for the entries for which this member has given a receipt. Call this before a request
    /// that has neither a login nor an open session.
    pub(crate) async fn await_receipts(&self) {
        self.agent.await_receipts().await;
    }

    /// Returns the published state without waiting, unless the node has no data that it may use.
    pub(in crate::service) fn usable_view(&self) -> Option<Arc<View>> {
        Some(self.agent.view()).filter(|view| without_data(view).is_none())
    }

    /// Returns the newest state with this consistency. `None` stands for the state of this node.
    pub(in crate::service) async fn newest(
        &self,
        consistency: Option<Consistency>,
    ) -> Result<Arc<View>, RequestError> {
        Ok(self.view_to_read(consistency).await?.view)
    }

    /// Returns the view for a read, and whether the answer must be marked as stale.
    pub(in crate::service) async fn view_to_read(
        &self,
        consistency: Option<Consistency>,
    ) -> Result<ReadView, RequestError> {
        self.newest_or(consistency, self.limits.reads.without_lease).await
    }

    /// Returns the newest state, and never an old one, whatever the setting `minority-reads` is.
    pub(in crate::service) async fn leased(&self) -> Result<Arc<View>, RequestError> {
        let view = self.newest_or(Some(Consistency::Leased), MinorityReads::Deny).await;
        view.map(|read| read.view).map_err(|error| {
            if advises_takeover(&error) {
                return error;
            }

            let message =
                "this node may not have the newest access rules: try again, or use another member";
            RequestError { message: message.to_owned(), ..error }
        })
    }

    async fn newest_or(
        &self,
        consistency: Option<Consistency>,
        without_lease: MinorityReads,
    ) -> Result<ReadView, RequestError> {
        let (agent, ReadPolicy { wait, .. }) = (&self.agent, self.limits.reads);
        let may_be_stale =
            consistency == Some(Consistency::Leased) && without_lease == MinorityReads::Allow;

        let mut view = newest_view(agent, consistency, wait).await;
        let mut waits = 1;
        while view.is_err() && waits < allowed_waits(&agent.view(), may_be_stale) {
            view = newest_view(agent, consistency, wait).await;
            waits += 1;
        }

        if view.is_err()
            && let Some(why) = without_data(&agent.view())
        {
            return Err(not_ready(why.to_owned()));
        }
        match view {
            Ok(view) => Ok(ReadView { view, is_stale: false }),
            Err(MaybeStale) if may_be_stale => Ok(ReadView { view: agent.view(), is_stale: true }),
            Err(MaybeStale) => Err(match agent.view().cluster.leader.clone() {
                Some(_) if is_behind_with_full_disk(&agent.view()) => disk_full(),
                None => {
                    with_takeover_advice(no_quorum(consistency), agent.view().cluster.pair.as_ref())
                }
                Some(leader) => not_confirmed(&leader),
            }),
        }
    }
}

/// Returns how often a read waits for `read-wait-ms`. If old data will do, it waits for no election.
fn allowed_waits(view: &View, may_be_stale: bool) -> u32 {
    if has_ready_leader(&view.cluster) {
        READ_WAITS_FOR_LEADER
    } else if !may_be_stale && expects_leader(&view.cluster) {
        READ_WAITS_FOR_ELECTION
    } else {
        1
    }
}

/// Returns why the node has no data that it may show, or `None` if its data were right at some time.
pub(in crate::service) fn without_data(view: &View) -> Option<&'static str> {
    match view.cluster.phase {
        NodePhase::Recovering => Some("this node is starting"),
        NodePhase::Joining => Some("this node is joining a cluster, and has no configuration yet"),
        NodePhase::Converting => {
            Some("the YANG modules have changed, and no leader has converted the data yet")
        }
        NodePhase::Unfounded => Some(UNFOUNDED),
        NodePhase::Unconfigured => {
            Some("this node waits for an application to write the first configuration")
        }
        NodePhase::Diverged => Some(
            "the data of this node are wrong, and are being replaced: read from another member",
        ),
        NodePhase::Quarantined => {
            Some("this node is quarantined, because its disk or another one is an older copy")
        }
        NodePhase::Syncing
        | NodePhase::Subscribers
        | NodePhase::Ready
        | NodePhase::Stale
        | NodePhase::Outdated
        | NodePhase::Stopped => None,
    }
}

async fn newest_view(
    agent: &AgentHandle,
    consistency: Option<Consistency>,
    wait: Duration,
) -> Result<Arc<View>, MaybeStale> {
    match consistency {
        None => Ok(agent.view()),
        Some(Consistency::Leased) => agent.view_with_lease(wait).await,
        Some(Consistency::Linearizable) => agent.linearizable_view(wait).await,
    }
}

/// Returns whether this node falls behind, because its disk is full.
fn is_behind_with_full_disk(view: &View) -> bool {
    let cluster = &view.cluster;
    let mut members = cluster.members.iter();
    let own = members.find(|member| member.incarnation == cluster.incarnation);
    cluster.phase == NodePhase::Syncing && own.is_some_and(|own| own.disk_full)
}

/// Returns the error of a member that falls behind.
pub(in crate::service) fn disk_full() -> RequestError {
    let message = "the disk of this node is full, so it may not have the newest changes: free \
                   some space there, or read from another member";
    RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message)
        .tagged("quorate:storage-full")
}

fn no_quorum(consistency: Option<Consistency>) -> RequestError {
    let allow = match consistency {
        Some(Consistency::Leased) => ", or set minority-reads to allow",
        Some(Consistency::Linearizable) | None => "",
    };
    let message = format!(
        "this node has no contact with a leader, so its data may be old: read from another member, \
         or start the missing members again{allow}"
    );
    RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message)
        .tagged("quorate:no-quorum")
}

/// Returns the error for a node that has a leader, if the leader is slow or the node is behind.
fn not_confirmed(leader: &str) -> RequestError {
    let message = format!(
        "the leader {leader} did not confirm in time that this node has the newest configuration: \
         try again, or raise read-wait-ms"
    );
    RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message)
        .tagged("quorate:not-confirmed")
}
