//! Keeps a member from authenticating and authorizing with outdated users and rules.
//!
//! Without a read lease, the cluster goes on without this member, for example while its disk hangs.
//! Then clients wait until it has caught up, or are refused. A member that has no leader cannot catch
//! up. It uses what it has, so that an operator can log in and repair it.

use super::AgentHandle;
use crate::limits::{ACCESS_AGE_MS, LEADER_SEARCH_MS, READ_WAITS_FOR_LEADER};
use crate::runtime::clock;
use portable_atomic::{AtomicU64, Ordering};
use quorate_cluster::limits::{LEASE_MS, READ_WAIT_MS};
use quorate_model::base::time::Timestamp;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::state::health::has_ready_leader;
use std::time::Duration;

/// This member has not caught up in time. Nothing was carried out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "this node is behind its cluster, so it may not have the newest users and access rules: try \
     again, or use another member"
)]
pub(crate) struct NotCaughtUp;

/// Records how old the view can be while there is no lease. The times are milliseconds of the clock.
#[derive(Debug, Default)]
pub(super) struct Freshness {
    /// The view has every change that was answered with ok before this time.
    fresh_at_ms: AtomicU64,
    /// The last time at which a client was refused after waiting.
    refused_at_ms: AtomicU64,
}

impl Freshness {
    /// Records that a lease or a read index has covered this time.
    pub(super) fn mark_fresh(&self, at: Timestamp) {
        self.fresh_at_ms.fetch_max(at.0, Ordering::AcqRel);
    }
}

impl AgentHandle {
    /// Waits until this member has every change that was answered with ok. Call this before a login.
    pub(crate) async fn catch_up(&self) -> Result<(), NotCaughtUp> {
        if self.may_be_behind() { Box::pin(self.await_cluster()).await } else { Ok(()) }
    }

    /// Catches up for a request of an open session, but tolerates a view that is `ACCESS_AGE_MS`
    /// old. So a short gap between two leases delays nobody.
    pub(crate) async fn catch_up_if_stale(&self) -> Result<(), NotCaughtUp> {
        if clock::now().ms_since(self.fresh_until()) < ACCESS_AGE_MS {
            return Ok(());
        }
        self.catch_up().await
    }

    async fn await_cluster(&self) -> Result<(), NotCaughtUp> {
        // After one client has timed out, refuse the next ones sooner, so that they try another member.
        let refused_at_ms = &self.lease.freshness.refused_at_ms;
        let has_refused = refused_at_ms.load(Ordering::Relaxed) > self.fresh_until().0;
        let waits = if has_refused { 1 } else { READ_WAITS_FOR_LEADER };

        for _ in 0..waits {
            let view = self.view_with_lease(Duration::from_millis(READ_WAIT_MS)).await;
            if view.is_ok() || !self.may_be_behind() {
                return Ok(());
            }
        }

        refused_at_ms.store(clock::now().0, Ordering::Relaxed);
        Err(NotCaughtUp)
    }

    fn fresh_until(&self) -> Timestamp {
        let leased_ms = self.lease.until_ms.load(Ordering::Acquire);
        let fresh_at_ms = self.lease.freshness.fresh_at_ms.load(Ordering::Acquire);
        Timestamp(leased_ms.max(fresh_at_ms))
    }

    fn may_be_behind(&self) -> bool {
        if self.lease.is_valid() {
            return false;
        }

        let cluster = &self.view().cluster;
        has_ready_leader(cluster) || (cluster.members.len() > 1 && self.has_stalled())
    }

    /// Returns whether the agent is stuck, or was so a moment ago. Then its view does not tell whether
    /// there is a leader.
    fn has_stalled(&self) -> bool {
        let is_stuck = self.busy_ms().is_some_and(|ms| ms >= LEASE_MS);
        let ended = Timestamp(self.step_timer.stall_ended_ms.load(Ordering::Relaxed));
        is_stuck || clock::now().ms_since(ended) < LEADER_SEARCH_MS
    }
}

impl From<NotCaughtUp> for RequestError {
    fn from(behind: NotCaughtUp) -> Self {
        Self::new(ErrorType::Application, ErrorTag::ResourceDenied, behind.to_string())
            .tagged("quorate:not-confirmed")
    }
}

#[cfg(test)]
mod tests {
    use super::{ACCESS_AGE_MS, AgentHandle, LEASE_MS, NotCaughtUp, Ordering, Timestamp, clock};
    use crate::runtime::handle::tests::handle;
    use quorate_cluster::agent::effects::Lease;
    use quorate_model::state::view::{ClusterState, ClusterView, MemberState, NodePhase};
    use std::sync::Arc;
    use tokio::time::Instant;

    /// Returns one of three members. It has no lease, and its agent confirms no read.
    fn member(leader: Option<&str>) -> AgentHandle {
        let (handle, views) = handle();
        let cluster = ClusterState {
            phase: NodePhase::Ready,
            leader: leader.map(Into::into),
            members: vec![MemberState::default(); 3],
            ..ClusterState::default()
        };
        let cluster = Arc::new(ClusterView::new(0, || cluster));
        views.send_modify(|view| Arc::make_mut(view).cluster = cluster);
        handle
    }

    async fn check(member: &AgentHandle, expected: Result<(), NotCaughtUp>, waited_s: u64) {
        let began = Instant::now();
        assert_eq!(member.catch_up().await, expected);
        assert_eq!(began.elapsed().as_secs(), waited_s);
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_stays_behind_its_leader_refuses_logins() {
        let member = member(Some("n1"));
        check(&member, Err(NotCaughtUp), 20).await;
        check(&member, Err(NotCaughtUp), 1).await;

        member.lease.publish(Lease::Until(clock::now().plus_ms(1_000_000)));
        check(&member, Ok(()), 0).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_without_a_leader_accepts_logins_unless_it_has_just_stalled() {
        let member = member(None);
        check(&member, Ok(()), 0).await;

        member.step_timer.begin_step();
        member.step_timer.busy_since_ms.fetch_sub(LEASE_MS, Ordering::Relaxed);
        member.step_timer.end_step();
        check(&member, Err(NotCaughtUp), 20).await;
    }

    #[tokio::test(start_paused = true)]
    async fn open_sessions_go_on_for_a_moment_after_the_lease() {
        for (age_ms, expected) in [(0, Ok(())), (ACCESS_AGE_MS, Err(NotCaughtUp))] {
            let member = member(Some("n1"));
            member.lease.publish(Lease::Until(Timestamp(clock::now().0 - age_ms)));
            member.lease.publish(Lease::Until(Timestamp(0)));
            assert_eq!(member.catch_up_if_stale().await, expected);
        }
    }
}
