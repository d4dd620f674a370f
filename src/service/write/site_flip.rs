//! Moves the votes and the leadership to a site, by one change of a role after the other.

use super::requests::{Accepted, NotAccepted, RequestOptions};
use crate::limits::{ALARM_POLL_MS, FLIP_STEP_S};
use crate::policy::startup::Save;
use crate::service::ClientSession;
use crate::service::authorization::access::Authorized;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::operations::ClusterRequest;
use quorate_model::state::cluster::flip::FlipPlan;
use quorate_model::state::cluster::successor::DeviceBacklog;
use quorate_model::state::view::ClusterState;
use std::time::Duration;

/// An authorized flip.
pub(super) struct SiteFlip<'a> {
    pub(super) session: &'a ClientSession,
    pub(super) access: Authorized,
    /// True if the site need not be able to serve clients.
    pub(super) is_forced: bool,
}

impl SiteFlip<'_> {
    pub(super) async fn to_site(&self, site: &str) -> Result<Accepted, NotAccepted> {
        let cluster =
            self.session.service.renewed_cluster(Duration::from_millis(ALARM_POLL_MS)).await;
        if cluster.leader.is_none() {
            let message =
                "a flip needs a leader. If a site is lost, see `man quorate-lost-majority`";
            return Err(failure(message.to_owned()).tagged("quorate:no-leader").into());
        }
        let plan = FlipPlan::new(&cluster, site)
            .map_err(|why| failure(format!("no vote was moved, because {why}")))?;

        if let Some(obstacle) = self.obstacle(&plan, &cluster, site).filter(|_| !self.is_forced) {
            let message =
                format!("no vote was moved, because {obstacle}: repair that, or flip with force");
            return Err(failure(message).into());
        }

        let left_addresses = plan.left_addresses(&cluster);
        let last_step = ClusterRequest::RememberSite { site: site.to_owned(), left_addresses };
        self.follow_plan(&plan, last_step).await.map_err(|error| {
            let message =
                format!("the flip is not complete: {}. Repeat it, or flip back", error.message);
            failure(message).tagged("quorate:outcome-unknown")
        })?;
        Ok(Accepted::default())
    }

    /// Returns why the site would serve clients worse than the leader does.
    fn obstacle(&self, plan: &FlipPlan, cluster: &ClusterState, site: &str) -> Option<String> {
        let service = &self.session.service;
        let applications = service.applications.statuses();
        let alarms = service.alarms.dated(cluster, &service.masked_applications());
        if let Some(obstacle) = plan.why_not_ready(cluster, site, &alarms) {
            return Some(obstacle);
        }

        let may_read = self
            .session
            .may_read_all(&self.access, "/quorate-cluster:cluster-state/unapplied/path");
        let gaps = plan.gaps(cluster, &DeviceBacklog::from_states(&applications))?.into_iter();
        let texts = gaps.map(|(member, gap)| {
            if may_read { gap.masked(self.session.schema()) } else { gap.concealed() }.text(&member)
        });
        Some(format!(
            "no member at {site} has applied what the leader has ({})",
            Vec::from_iter(texts).join("; ")
        ))
    }

    async fn follow_plan(
        &self,
        plan: &FlipPlan,
        last_step: ClusterRequest,
    ) -> Result<(), RequestError> {
        for member in &plan.voters {
            self.submit(ClusterRequest::SetRole { member: member.clone(), stays_learner: false })
                .await?;
        }
        self.await_cluster(
            |cluster| plan.has_voters(cluster),
            "a member of the site has no vote yet",
        )
        .await?;

        for member in &plan.learners {
            // Two opposite flips must not take turns until one voter is left.
            if !plan.has_voters(&self.session.service.cluster()) {
                return Err(failure("somebody else is changing the roles".to_owned()));
            }
            self.submit(ClusterRequest::SetRole { member: member.clone(), stays_learner: true })
                .await?;
        }
        self.await_cluster(|cluster| plan.is_done(cluster), "the site does not lead alone yet")
            .await?;

        self.submit(last_step).await
    }

    async fn submit(&self, request: ClusterRequest) -> Result<(), RequestError> {
        let done = self.session.submit_to_cluster(
            self.access.clone(),
            request,
            RequestOptions::new(Save::No),
        );
        done.await.map(drop).map_err(NotAccepted::into_first)
    }

    async fn await_cluster(
        &self,
        holds: impl Fn(&ClusterState) -> bool,
        otherwise: &str,
    ) -> Result<(), RequestError> {
        let within = Duration::from_secs(FLIP_STEP_S);
        let seen = self
            .session
            .service
            .agent
            .wait_for_view(within, |view| holds(&view.cluster).then_some(()));
        seen.await.ok_or_else(|| failure(otherwise.to_owned()))
    }
}

fn failure(message: String) -> RequestError {
    RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
}
