//! Lets an ok wait for the active-only applications, on whichever member becomes active (PROTOCOL AO6).

use super::members::{ApplicationsQuery, ApplicationsReply};
use crate::app_host::delivery::receipts::{Laggard, WaitLimit};
use crate::limits::{ACTIVE_RETRY_MS, OUTCOME_REPORT_MS};
use crate::service::SessionService;
use quorate_model::state::operational::device::{DeviceMarks, DeviceReport};
use quorate_model::state::view::View;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The deadlines of the active-only applications with `wait`, by their names.
pub(super) type AwaitedActiveOnly = BTreeMap<String, u64>;

impl SessionService {
    /// Returns those of all members. A single node has no other member to wait for.
    pub(super) fn awaited_active_only(&self) -> AwaitedActiveOnly {
        let view = self.agent.view();
        if view.leads && view.leader_term.is_none() {
            return AwaitedActiveOnly::new();
        }

        let mut all = self.applications.awaited_active_only();
        if view.has_member_applications {
            let others = view.cluster.member_applications.iter();
            all.extend(others.filter_map(|(_, it)| Some((it.name.clone(), it.active_wait_ms?))));
        }
        all
    }

    /// Returns the marks of the nodes that the hardware lacks, whichever member programs it.
    pub(in crate::service) fn unapplied_nodes<'a>(
        &self,
        reported: impl Iterator<Item = &'a DeviceReport>,
    ) -> DeviceMarks {
        self.applications.unapplied_nodes(&self.server.schema, reported, |name| {
            let cluster = self.cluster();
            let mut all = cluster.member_applications.iter();
            let found =
                all.find(|(member, it)| Some(member) == cluster.leader.as_ref() && it.name == name);
            found.map(|(_, report)| report.clone())
        })
    }

    /// Asks the leader, and the next one if the leadership moves meanwhile. Returns its name and its laggards.
    pub(super) async fn laggards_of_active(
        &self,
        query: &ApplicationsQuery,
        awaited: &AwaitedActiveOnly,
        began: Instant,
        limit: &WaitLimit,
    ) -> (String, Vec<Laggard>) {
        let wait = Duration::from_millis(awaited.values().copied().max().unwrap_or_default());
        let last_answer = began + wait + Duration::from_millis(OUTCOME_REPORT_MS);
        loop {
            let view = self.agent.view();
            let leader = view.leader_term.and_then(|_| view.cluster.leader.clone());
            let has_moved = |new: &View| (new.leader_term != view.leader_term).then_some(());

            // A query that starts after the deadline still gets the time for its round trip.
            let until = last_answer.max(Instant::now() + Duration::from_millis(OUTCOME_REPORT_MS));
            let until = limit.cut(until);
            if let Some(leader) = &leader {
                let answer = tokio::select! {
                    biased;
                    answer = timeout_at(until, self.reply_from(leader, query)) => answer.ok().flatten(),
                    Some(()) = self.agent.wait_for_view(until - Instant::now(), has_moved) => None,
                };
                if let Some(ApplicationsReply { mut laggards, is_standby: false, .. }) = answer {
                    laggards.retain(|it| awaited.contains_key(&it.application));
                    return (leader.clone(), laggards);
                }
            }

            if Instant::now() >= limit.cut(began + wait) {
                let reason = || Some("no active member has answered".to_owned());
                let silent =
                    |name: &String| Laggard { application: name.clone(), reason: reason() };
                let member = leader.unwrap_or_else(|| view.cluster.node_name.clone());
                return (member, awaited.keys().map(silent).collect());
            }
            self.agent.wait_for_view(Duration::from_millis(ACTIVE_RETRY_MS), has_moved).await;
        }
    }

    async fn reply_from(
        &self,
        member: &str,
        query: &ApplicationsQuery,
    ) -> Option<ApplicationsReply> {
        if self.cluster().node_name == member {
            return Some(self.answer_query(query.clone()).await);
        }
        self.query_unshared(member, query).await.ok()
    }
}
