//! Watches the alarms of this node, and reports their changes in the log and as notifications.

use super::SessionService;
use crate::base::limits::ALARM_LOOK_MS;
use crate::base::time::Now;
use crate::management::alarms::tracker::{AlarmChange, AlarmTracker};
use crate::management::alarms::{AlarmSeverity, NodeAlarm, alarms};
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
        loop {
            tokio::select! {
                biased;
                () = shutdown.requested() => return,
                () = await_next_look(&sessions) => {}
            }
            let cluster = Arc::clone(&sessions.agent.view().cluster);
            let found = alarms(&cluster, &sessions.server().application_states());
            let changes = lock(&tracker).observe(now(), cluster.phase, found);
            for (change, dated) in changes {
                log(change, &dated.alarm);
                sessions
                    .events
                    .tell(StreamEvent::alarm(dated.notification(change, &cluster.node_name)));
            }
        }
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
