//! Watches the alarms of this node, and reports their changes in the log, as notifications and to
//! the other members.

use super::SessionService;
use crate::limits::{ALARM_POLL_MS, REPORT_POLL_MS};
use crate::runtime::log_output::audit::syslog_alarms;
use crate::runtime::member_clocks::MemberClocks;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::{clock, lock};
use quorate_cluster::agent::event::SessionEvent;
use quorate_cluster::agent::sharing::ShareRequest;
use quorate_cluster::notification::event::StreamEvent;
use quorate_model::base::cluster::member_report::ReportedAlarm;
use quorate_model::base::time::Now;
use quorate_model::state::alarms::clocks::ClockOffsets;
use quorate_model::state::alarms::subscriptions::SubscriptionErrors;
use quorate_model::state::alarms::tracker::{AlarmChange, AlarmTracker, DatedAlarm};
use quorate_model::state::alarms::transports::{TransportSource, TransportState};
use quorate_model::state::alarms::{AlarmSeverity, NodeAlarm, alarms, rank};
use quorate_model::state::operational::ietf_alarms;
use quorate_model::state::view::{ApplicationState, ClusterState};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The state that alarms need, besides that of the cluster and of the applications.
#[derive(Default)]
pub(super) struct AlarmState {
    transports: Mutex<BTreeMap<TransportSource, TransportState>>,
    subscriptions: Mutex<SubscriptionErrors>,
    clocks: Arc<MemberClocks>,
    tracker: Mutex<AlarmTracker>,
}

impl AlarmState {
    /// Returns a state without alarms.
    pub(super) fn new(clocks: Arc<MemberClocks>) -> Self {
        Self { clocks, ..Self::default() }
    }

    /// Replaces the state of the certificates and endpoints of one source.
    pub(super) fn set_transport(&self, source: TransportSource, state: TransportState) {
        lock(&self.transports).insert(source, state);
    }

    /// Replaces the errors of the configured subscriptions.
    pub(super) fn set_subscriptions(&self, errors: SubscriptionErrors) {
        *lock(&self.subscriptions) = errors;
    }

    /// Returns the offsets of the clocks of the other members.
    pub(super) fn clock_offsets(&self) -> ClockOffsets {
        self.clocks.offsets()
    }

    /// Returns the present alarms, each with the time at which its cause began.
    pub(super) fn dated(
        &self,
        cluster: &ClusterState,
        applications: &[ApplicationState],
    ) -> Vec<DatedAlarm> {
        let present = self.present(cluster, applications);
        present.into_iter().map(|alarm| lock(&self.tracker).date(now(), alarm)).collect()
    }

    /// Returns the alarms whose causes exist, also those that are not raised yet.
    fn present(&self, cluster: &ClusterState, applications: &[ApplicationState]) -> Vec<NodeAlarm> {
        let mut all = alarms(cluster, applications);
        for (source, state) in lock(&self.transports).iter() {
            all.extend(state.alarms(*source, clock::wall()));
        }
        all.extend(self.clock_offsets().alarm(cluster));
        all.extend(syslog_alarms());
        all.extend(lock(&self.subscriptions).alarms());

        all.sort_by_cached_key(|alarm| rank(alarm.id));
        all
    }
}

impl SessionService {
    /// Returns the applications of this node as its alarms may show them.
    pub(super) fn masked_applications(&self) -> Vec<ApplicationState> {
        self.applications.masked_statuses(&self.server.schema)
    }
}

/// Returns the task that checks the alarms until the shutdown signal.
pub(super) fn report_alarms(
    sessions: SessionService,
    mut shutdown: Shutdown,
) -> impl Future<Output = ()> {
    // This is outside the task, so that it precedes the events of all sessions.
    sessions.events.emit(StreamEvent::alarms_reset());

    async move {
        tokio::select! {
            biased;
            () = shutdown.requested() => {}
            () = report_to_operators(&sessions) => {}
            () = report_to_members(&sessions) => {}
        }
    }
}

/// Logs each change of the alarms, and sends its notification.
async fn report_to_operators(sessions: &SessionService) {
    loop {
        await_next_check(sessions).await;

        let cluster = sessions.cluster();
        let present = sessions.alarms.present(&cluster, &sessions.masked_applications());
        let changes = lock(&sessions.alarms.tracker).observe(now(), cluster.phase, present);

        for (change, dated) in changes {
            log(change, &dated.alarm);
            let notification = dated.notification(change, &cluster.node_name);
            sessions.events.emit(StreamEvent::alarm(notification));

            if ietf_alarms::is_served(&sessions.server().schema) {
                let content = ietf_alarms::notification(&dated.alarm, change, clock::wall());
                sessions.events.emit(StreamEvent::new("/ietf-alarms:alarm-notification", content));
            }
        }
    }
}

/// Passes each change of the alarms to the agent, which tells the other members (PROTOCOL E1).
async fn report_to_members(sessions: &SessionService) {
    let mut last_report = None;
    loop {
        // The view must not be kept during a wait, because it holds earlier revisions.
        let report = report_for_members(sessions);
        let pause_ms = if report.is_some() { REPORT_POLL_MS } else { ALARM_POLL_MS };

        if let Some(report) = report
            && last_report.as_ref() != Some(&report)
        {
            let event = SessionEvent::Share(ShareRequest::Report(report.clone()));
            // An agent that refuses it takes no part in the cluster any more.
            drop(sessions.agent.request(event).await);
            last_report = Some(report);
        }

        clock::sleep_until_multiple(pause_ms).await;
    }
}

/// Returns the alarms for the other members, or `None` if there are no other members.
fn report_for_members(sessions: &SessionService) -> Option<Vec<ReportedAlarm>> {
    let cluster = sessions.cluster();
    if cluster.members.len() <= 1 {
        return None;
    }

    let present = sessions.alarms.present(&cluster, &sessions.masked_applications());
    Some(lock(&sessions.alarms.tracker).report(now(), present))
}

async fn await_next_check(sessions: &SessionService) {
    clock::sleep_until_multiple(ALARM_POLL_MS).await;

    let agent = &sessions.agent;
    // A member becomes silent and a disk becomes full without any event, so the view must be
    // renewed. Requests to an agent that hangs would only fill its queue.
    if agent.busy_ms().is_some_and(|busy_ms| busy_ms < ALARM_POLL_MS) {
        agent.renew_view(Duration::from_millis(ALARM_POLL_MS)).await;
    }
}

fn now() -> Now {
    Now { monotonic: clock::now(), wall: clock::wall() }
}

/// Writes a line without the detail, which can contain configuration data.
fn log(change: AlarmChange, alarm: &NodeAlarm) {
    let NodeAlarm { id, resource, cause, remedy, .. } = alarm;
    let severity = alarm.severity.name();
    let message = match change {
        AlarmChange::Raised => "alarm raised",
        AlarmChange::Severity => "alarm changed its severity",
        AlarmChange::Cleared => return tracing::info!(id, resource, "alarm cleared"),
    };

    match alarm.severity {
        AlarmSeverity::Critical => {
            tracing::error!(id, resource, severity, cause, remedy, "{message}");
        }
        AlarmSeverity::Major => tracing::warn!(id, resource, severity, cause, remedy, "{message}"),
        AlarmSeverity::Minor | AlarmSeverity::Info => {
            tracing::info!(id, resource, severity, cause, remedy, "{message}");
        }
    }
}
