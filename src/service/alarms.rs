//! Watches the alarms of this node, and reports their changes in the log, as notifications and to the other
//! members.

use super::SessionService;
use crate::agent::event::SessionEvent;
use crate::agent::sharing::ShareRequest;
use crate::base::limits::{ALARM_LOOK_MS, REPORT_LOOK_MS};
use crate::base::time::Now;
use crate::management::alarms::tracker::{AlarmChange, AlarmTracker};
use crate::management::alarms::{AlarmSeverity, NodeAlarm};
use crate::notification::event::StreamEvent;
use crate::runtime::shutdown::Shutdown;
use crate::runtime::{clock, lock};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Returns the task that looks at the alarms until the shutdown signal.
pub(crate) fn report_alarms(
    sessions: SessionService,
    mut shutdown: Shutdown,
) -> impl Future<Output = ()> {
    let tracker = Arc::new(Mutex::new(AlarmTracker::default()));
    let shared = Arc::clone(&tracker);
    sessions.server().date_alarm.get_or_init(|| Box::new(move |it| lock(&shared).date(now(), it)));
    sessions.events.tell(StreamEvent::alarms_reset());
    async move {
        tokio::select! {
            biased;
            () = shutdown.requested() => {}
            () = tell_operators(&sessions, &tracker) => {}
            () = tell_members(&sessions, &tracker) => {}
        }
    }
}

async fn tell_operators(sessions: &SessionService, tracker: &Mutex<AlarmTracker>) {
    loop {
        await_next_look(sessions).await;
        let cluster = sessions.cluster();
        let found = sessions.server().undated_alarms(&cluster);
        let changes = lock(tracker).observe(now(), cluster.phase, found);
        for (change, dated) in changes {
            log(change, &dated.alarm);
            sessions
                .events
                .tell(StreamEvent::alarm(dated.notification(change, &cluster.node_name)));
        }
    }
}

/// Passes each change of the alarms to the agent, which tells the other members (PROTOCOL E1).
async fn tell_members(sessions: &SessionService, tracker: &Mutex<AlarmTracker>) {
    let mut told = None;
    loop {
        // The view must not be kept during a wait, because it holds earlier revisions.
        let report = Some(sessions.cluster()).filter(|it| it.members.len() > 1).map(|cluster| {
            let found = sessions.server().undated_alarms(&cluster);
            lock(tracker).report(now(), found)
        });
        let pause_ms = if report.is_some() { REPORT_LOOK_MS } else { ALARM_LOOK_MS };
        if let Some(report) = report.filter(|it| Some(it) != told.as_ref()) {
            // An agent that refuses it takes no part in the cluster any more.
            drop(
                sessions.agent.ask(SessionEvent::Share(ShareRequest::Report(report.clone()))).await,
            );
            told = Some(report);
        }
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
    }
}

async fn await_next_look(sessions: &SessionService) {
    tokio::time::sleep(Duration::from_millis(ALARM_LOOK_MS)).await;
    let agent = &sessions.agent;
    // A member becomes silent and a disk becomes full without any event, so the view must be renewed.
    // Requests to an agent that hangs would only fill its queue.
    if agent.busy_ms().is_some_and(|busy_ms| busy_ms < ALARM_LOOK_MS) {
        agent.renew_view(Duration::from_millis(ALARM_LOOK_MS)).await;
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
