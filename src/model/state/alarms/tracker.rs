//! Decides when an alarm is raised and cleared, so that a short or flapping cause does not flood the
//! log and the notifications.

use super::{APPLICATION_MISSING, NodeAlarm};
use crate::base::cluster::member_report::ReportedAlarm;
use crate::base::limits::{ALARM_CLEAR_MS, ALARM_RAISE_MS, ALARM_START_MS, REPORTED_ALARMS_MAX};
use crate::base::time::{Now, Timestamp, WallTime};
use crate::state::view::NodePhase;
use serde_json::json;
use std::collections::BTreeMap;

/// The causes that exist, and the alarms that are not cleared yet.
#[derive(Debug, Default)]
pub struct AlarmTracker {
    /// The key is the id and the resource.
    causes: BTreeMap<(&'static str, String), TrackedCause>,
    /// True if the node has opened NETCONF since its start.
    has_started: bool,
}

/// Invariant: only a cause that is raised can be absent. Any other one is forgotten.
#[derive(Debug)]
struct TrackedCause {
    /// The alarm as it was seen last.
    alarm: NodeAlarm,
    began: Now,
    /// The time at which the alarm is raised. `None` if it has been raised.
    due: Option<Timestamp>,
    absent_since: Option<Timestamp>,
}

/// An alarm with the time at which its cause began.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatedAlarm {
    pub alarm: NodeAlarm,
    pub(crate) since: WallTime,
    pub(crate) age_ms: u64,
}

/// The reason to tell operators about an alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlarmChange {
    Raised,
    /// An alarm that is raised has another severity now.
    Severity,
    Cleared,
}

impl AlarmTracker {
    /// Records the alarms whose causes exist at `now`. Returns the changes that operators must learn.
    pub fn observe(
        &mut self,
        now: Now,
        phase: NodePhase,
        alarms: Vec<NodeAlarm>,
    ) -> Vec<(AlarmChange, DatedAlarm)> {
        self.has_started |= matches!(phase, NodePhase::Ready | NodePhase::Stale);
        let raise_delay_ms = self.raise_delay_ms();
        let (mut earlier, mut changes) = (std::mem::take(&mut self.causes), Vec::new());
        for alarm in alarms {
            let key = (alarm.id, alarm.resource.clone());
            let (began, due, severity) = match earlier.remove(&key) {
                Some(known) => (known.began, known.due, known.alarm.severity),
                None => (now, Some(now.monotonic.plus_ms(raise_delay_ms)), alarm.severity),
            };
            let change = match due {
                Some(due) => (due <= now.monotonic).then_some(AlarmChange::Raised),
                None => (severity != alarm.severity).then_some(AlarmChange::Severity),
            };
            changes.extend(change.map(|change| (change, dated(alarm.clone(), began, now))));
            let due = due.filter(|_| change.is_none());
            self.causes.insert(key, TrackedCause { alarm, began, due, absent_since: None });
        }
        for (key, mut cause) in earlier.into_iter().filter(|(_, cause)| cause.due.is_none()) {
            let absent_since = *cause.absent_since.get_or_insert(now.monotonic);
            if now.monotonic.ms_since(absent_since) >= ALARM_CLEAR_MS {
                changes.push((AlarmChange::Cleared, dated(cause.alarm, cause.began, now)));
            } else {
                self.causes.insert(key, cause);
            }
        }
        changes
    }

    /// Returns those of the present alarms that the other members get: the ones that block changes, failed
    /// commits, and the ones that are raised. So a member that only starts or reconnects alarms nobody.
    pub fn report(&mut self, now: Now, alarms: Vec<NodeAlarm>) -> Vec<ReportedAlarm> {
        let mut all = Vec::new();
        for alarm in alarms {
            let key = (alarm.id, alarm.resource.clone());
            // Starting members must know at once which validators cannot stand in for them (PROTOCOL M8).
            let is_urgent = alarm.blocks_changes
                || [APPLICATION_MISSING, "participant-failed"].contains(&alarm.id);
            if is_urgent {
                let due = Some(now.monotonic.plus_ms(self.raise_delay_ms()));
                let cause =
                    TrackedCause { alarm: alarm.clone(), began: now, due, absent_since: None };
                self.causes.entry(key.clone()).or_insert(cause);
            }
            let known = self.causes.get(&key).filter(|it| it.due.is_none() || is_urgent);
            all.extend(known.map(|known| reported(alarm, known.began.wall)));
        }
        all.sort_by_key(|it| !it.blocks_changes);
        all.truncate(REPORTED_ALARMS_MAX);
        all
    }

    fn raise_delay_ms(&self) -> u64 {
        if self.has_started { ALARM_RAISE_MS } else { ALARM_START_MS }
    }

    /// Adds the time at which the cause began. A cause that was not observed yet begins `now`.
    pub fn date(&self, now: Now, alarm: NodeAlarm) -> DatedAlarm {
        let known = self.causes.get(&(alarm.id, alarm.resource.clone()));
        dated(alarm, known.map_or(now, |known| known.began), now)
    }
}

fn reported(alarm: NodeAlarm, since: WallTime) -> ReportedAlarm {
    let NodeAlarm { id, resource, severity, cause, detail, remedy, blocks_changes } = alarm;
    let (id, severity) = (id.to_owned(), severity.name().to_owned());
    ReportedAlarm { id, resource, severity, cause, detail, remedy, since, blocks_changes }
}

fn dated(alarm: NodeAlarm, began: Now, now: Now) -> DatedAlarm {
    DatedAlarm { alarm, since: began.wall, age_ms: now.monotonic.ms_since(began.monotonic) }
}

impl DatedAlarm {
    /// Returns the content of the notification `alarm` that `member` sends, in JSON (RFC 7951).
    pub fn notification(&self, change: AlarmChange, member: &str) -> String {
        let NodeAlarm { id, resource, severity, cause, detail, remedy, .. } = &self.alarm;
        let mut content = json!({
            "id": id,
            "resource": resource,
            "severity": severity.name(),
            "cause": cause,
            "remedy": remedy,
            "since": self.since.date_and_time(),
            "cleared": change == AlarmChange::Cleared,
            "member": member,
        });
        if let (Some(leafs), Some(detail)) = (content.as_object_mut(), detail) {
            leafs.insert("detail".to_owned(), json!(detail));
        }
        content.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::{ALARM_CLEAR_MS, ALARM_RAISE_MS, ALARM_START_MS};
    use super::{AlarmChange, AlarmTracker, NodeAlarm, NodePhase, Now, Timestamp, WallTime, json};
    use crate::state::alarms::AlarmSeverity::{self, Critical, Major};
    use AlarmChange::{Cleared, Raised, Severity};

    /// The time, the severity of the cause if it exists, and the expected change with its `since`.
    type Look = (u64, Option<AlarmSeverity>, Option<(AlarmChange, u64)>);

    fn at(ms: u64) -> Now {
        Now { monotonic: Timestamp(ms), wall: WallTime(ms) }
    }

    fn alarm(severity: AlarmSeverity) -> NodeAlarm {
        severity.alarm("not-sound", "n1", "A cause.", "One.\nTwo.")
    }

    #[track_caller]
    fn check(phase: NodePhase, looks: &[Look]) -> AlarmTracker {
        let mut tracker = AlarmTracker::default();
        for (ms, severity, expected) in looks {
            let changes = tracker.observe(at(*ms), phase, Vec::from_iter(severity.map(alarm)));
            let changes: Vec<_> = changes.iter().map(|(how, it)| (*how, it.since.0)).collect();
            assert_eq!(changes, Vec::from_iter(*expected), "at {ms}");
        }
        tracker
    }

    #[test]
    fn an_alarm_is_raised_and_cleared_once_and_after_its_delays() {
        let looks = [
            (0, Some(Major), None),
            (ALARM_RAISE_MS - 1, Some(Major), None),
            (ALARM_RAISE_MS, Some(Major), Some((Raised, 0))),
            (2000, Some(Major), None),
            (3000, Some(Critical), Some((Severity, 0))),
            (4000, None, None),
            (3999 + ALARM_CLEAR_MS, None, None),
            (4000 + ALARM_CLEAR_MS, None, Some((Cleared, 0))),
            (60_000, None, None),
        ];
        assert!(check(NodePhase::Ready, &looks).causes.is_empty());
    }

    #[test]
    fn a_short_cause_is_forgotten_and_a_flapping_one_stays_raised() {
        let looks = [
            (0, Some(Major), None),
            (1000, None, None),
            (2000, Some(Major), None),
            (3000, Some(Major), Some((Raised, 2000))),
            (4000, None, None),
            (13_000, Some(Major), None),
            (14_000, None, None),
            (23_000, None, None),
            (24_000, None, Some((Cleared, 2000))),
        ];
        check(NodePhase::Ready, &looks);
    }

    #[test]
    fn a_node_has_time_to_start() {
        let looks = [
            (0, Some(Critical), None),
            (ALARM_START_MS - 1, Some(Critical), None),
            (ALARM_START_MS, Some(Critical), Some((Raised, 0))),
        ];
        check(NodePhase::Recovering, &looks);
    }

    #[test]
    fn a_cause_is_as_old_as_its_first_observation() {
        let tracker = check(NodePhase::Ready, &[(2000, Some(Major), None)]);
        let known = tracker.date(at(2500), alarm(Major));
        assert_eq!((known.since, known.age_ms), (WallTime(2000), 500));
        let new = tracker.date(at(2500), NodeAlarm { resource: "n2".to_owned(), ..alarm(Major) });
        assert_eq!((new.since, new.age_ms), (WallTime(2500), 0));
    }

    #[test]
    fn other_members_get_the_alarms_that_are_raised_or_block_changes() {
        let mut tracker = check(NodePhase::Ready, &[(0, Some(Major), None)]);
        assert_eq!(tracker.report(at(10), vec![alarm(Major)]), []);
        tracker.observe(at(ALARM_RAISE_MS), NodePhase::Ready, vec![alarm(Major)]);
        assert_eq!(tracker.report(at(2000), vec![alarm(Major)]).len(), 1);
        assert_eq!(tracker.report(at(2000), Vec::new()), [], "its cause is gone");
        let blocking = |number: usize| NodeAlarm {
            resource: number.to_string(),
            blocks_changes: true,
            ..alarm(Major)
        };
        let many = || [alarm(Major)].into_iter().chain((0..100).map(blocking)).collect();
        let report = tracker.report(at(3000), many());
        assert_eq!(report.len(), super::REPORTED_ALARMS_MAX);
        assert!(report.iter().all(|it| it.blocks_changes));
        assert_eq!(tracker.report(at(3100), many()), report);
    }

    #[test]
    fn a_notification_has_all_leafs() {
        let alarm = NodeAlarm { detail: Some("\"x\"".to_owned()), ..alarm(Major) };
        let text = AlarmTracker::default().date(at(0), alarm).notification(Cleared, "n2");
        let expected = json!({
            "id": "not-sound", "resource": "n1", "severity": "major", "cause": "A cause.",
            "detail": "\"x\"", "remedy": "One.\nTwo.", "since": "1970-01-01T00:00:00Z",
            "cleared": true, "member": "n2",
        });
        assert_eq!(serde_json::from_str::<serde_json::Value>(&text).unwrap(), expected);
    }
}
