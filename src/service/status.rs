//! The state of this node, for monitors and prompts. None of it is configuration data.

use super::{SessionService, process_metrics};
use crate::runtime::log_output::audit::{LOST_BY_LIMIT, LOST_BY_STDERR, LOST_BY_SYSLOG};
use crate::runtime::tasks::spawn_blocking;
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_model::base::cluster::host_keys::HostKeys;
use quorate_model::request::error::RequestError;
use quorate_model::state::metrics::{MetricKind, MetricsPage, add_state};
use quorate_model::state::view::{ClusterView, View};
use quorate_model::vip::HelperReport;
use quorate_model::vip::fence::FenceCommand;
use std::sync::Arc;
use std::time::Duration;

impl SessionService {
    /// Returns the state of the cluster as this node has published it last.
    pub(crate) fn cluster(&self) -> Arc<ClusterView> {
        Arc::clone(&self.agent.view().cluster)
    }

    /// Returns the state of the cluster now, or the last one if the agent is busy for longer.
    pub(crate) async fn renewed_cluster(&self, within: Duration) -> Arc<ClusterView> {
        self.agent.renew_view(within).await;
        self.cluster()
    }

    /// Returns the state of the cluster that a read gets, or its error.
    pub(crate) async fn try_read(&self) -> Result<Arc<ClusterView>, RequestError> {
        let view = self.newest(Some(self.limits.reads.consistency)).await?;
        Ok(Arc::clone(&view.cluster))
    }

    /// Waits until the leader or the state of the pair changes, but not for longer than `within`.
    pub(crate) async fn change_of_roles(&self, within: Duration) {
        let roles = |view: &View| (view.leader_term, view.cluster.pair.clone());
        let before = roles(&self.agent.view());
        self.agent.wait_for_view(within, |view| (roles(view) != before).then_some(())).await;
    }

    /// Returns whether this node has data that it may use.
    pub(crate) fn has_data(&self) -> bool {
        self.usable_view().is_some()
    }

    /// Returns how long the agent has made no progress, or `None` if it has ended.
    pub(crate) fn stalled_ms(&self) -> Option<u64> {
        self.agent.stalled_ms()
    }

    /// Returns the page with all metrics.
    pub(crate) async fn metrics(&self, within: Duration) -> String {
        let mut page = self.metrics_of_agent(within).await;
        let files = Arc::clone(&self.node_files);
        let measured = spawn_blocking(move || {
            process_metrics::add_storage(&mut page, &files.data_dir);
            process_metrics::add_process(&mut page);
            page.into_text()
        });
        measured.await.unwrap_or_default()
    }

    async fn metrics_of_agent(&self, within: Duration) -> MetricsPage {
        self.agent.renew_view(within).await;
        let view = self.agent.view();
        let alarms = self.alarms.dated(&view.cluster, &self.masked_applications());

        let mut page = MetricsPage::default();
        add_state(&mut page, &view, &self.server, &self.web_requests, &alarms);
        page.add_family(
            MetricKind::Counter,
            "quorate_log_lines_lost_total",
            "Lines that the log or a syslog receiver has not got.",
            [
                ([("cause", "stderr")], LOST_BY_STDERR.count()),
                ([("cause", "syslog")], LOST_BY_SYSLOG.count()),
                ([("cause", "limit")], LOST_BY_LIMIT.count()),
            ],
        );

        let help = "The latency of a durable write to the log.";
        page.add_durations(
            "quorate_storage_flush_duration_seconds",
            help,
            &self.agent.flush_times(),
        );
        page
    }

    /// Returns the host keys that the members share.
    pub(crate) fn host_keys(&self) -> Option<Arc<HostKeys>> {
        self.agent.view().host_keys.clone()
    }

    /// Adds a statement to those that this member sends with its settings.
    pub(crate) async fn share_with_members(&self, name: &str, value: String) {
        self.agent.request(SessionEvent::Setting { name: name.to_owned(), value }).await;
    }

    /// Passes on a report of `quorate attend`, or its end. Returns the milliseconds of its
    /// permit, and the order for the fence.
    pub(crate) async fn attend(
        &self,
        report: Option<HelperReport>,
    ) -> Option<(u64, Option<FenceCommand>)> {
        match self.agent.request(SessionEvent::VipReport(report)).await? {
            Answer::VipPermit(permit_ms, fence) => Some((permit_ms, fence)),
            _ => None,
        }
    }
}
