//! The alarm about receivers of the audit trail.

use super::AlarmSeverity::Major;
use super::NodeAlarm;

/// Returns the alarm about a receiver that does not take its lines.
pub fn syslog_failed(receiver: &str, reason: &str) -> NodeAlarm {
    let cause = &format!(
        "The syslog receiver {receiver} takes no audit lines. They are lost when too many wait, or when the agent stops."
    );
    let remedy = "Check the receiver and the route to it. The agent keeps trying.";
    NodeAlarm {
        detail: Some(reason.to_owned()),
        ..Major.alarm("syslog-failed", receiver, cause, remedy)
    }
}
