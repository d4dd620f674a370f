//! The alarms about certificates and endpoints.

use super::AlarmSeverity::{Major, Minor};
use super::NodeAlarm;
use crate::base::limits::CERTIFICATE_ALARM_DAYS;
use crate::base::time::WallTime;
use std::collections::BTreeSet;

const DAY_MS: u64 = 86_400_000;

/// The certificates and endpoints from one place: the table `[tls]`, or the configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TransportState {
    /// The end and the subject of the certificate that expires first.
    pub first_end: Option<(WallTime, String)>,
    /// The reasons why a part cannot be used.
    pub errors: Vec<String>,
    /// The end and the issuer of the revocation list that expires first.
    pub first_list_end: Option<(WallTime, String)>,
    /// The reasons why revocation lists are not valid.
    pub list_errors: BTreeSet<String>,
    /// True with the setting `require-revocation-list`.
    pub requires_lists: bool,
}

/// The source of a `TransportState`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TransportSource {
    /// The files that this table of the settings names.
    Files(&'static str),
    Configuration,
    /// The file of `[ssh] revoked-keys`.
    RevokedKeys,
    /// The stored time for certificates. Its error is that the clock is far behind it.
    StoredTime,
}

impl TransportState {
    /// Adds the state of another endpoint.
    pub fn include(&mut self, other: Self) {
        self.first_end = self.first_end.take().into_iter().chain(other.first_end).min();
        self.first_list_end =
            self.first_list_end.take().into_iter().chain(other.first_list_end).min();
        self.errors.extend(other.errors);
        self.list_errors.extend(other.list_errors);
        self.requires_lists |= other.requires_lists;
    }

    /// Returns the alarms at the time `now`.
    pub fn alarms(
        &self,
        source: TransportSource,
        now: WallTime,
    ) -> impl Iterator<Item = NodeAlarm> {
        let (resource, location, error, remedy) = match source {
            TransportSource::Files(table) => (
                table,
                format!("the files of [{table}]"),
                format!(
                    "The files of [{table}] have changed, and cannot be used. New connections still get their earlier content."
                ),
                "Correct the files. They are read again without a restart.",
            ),
            TransportSource::RevokedKeys => (
                "ssh",
                "revoked-keys".to_owned(),
                "The file of revoked-keys in [ssh] cannot be used, so all new logins with keys are refused.".to_owned(),
                "Correct the file. It is read again without a restart.",
            ),
            TransportSource::StoredTime => (
                "last-time",
                "last-time".to_owned(),
                "The clock is more than a day behind the stored time, so it does not count for TLS certificates.".to_owned(),
                "Set the clock. If it is right, remove the file last-time from the data directory. No restart is needed.",
            ),
            TransportSource::Configuration => (
                "netconf-server",
                "/netconf-server".to_owned(),
                "An endpoint in /netconf-server cannot be used on this node.".to_owned(),
                "Correct its configuration, or free its address.",
            ),
        };
        let [minor, major] =
            CERTIFICATE_ALARM_DAYS.map(|days| WallTime(now.0.saturating_add(days * DAY_MS)));
        let expires = self.first_end.as_ref().filter(|(end, _)| *end <= minor).map(|(end, subject)| {
            let verb = if *end <= now { "has expired" } else { "expires" };
            let cause = format!("A certificate in {location} {verb} at {}. After that, new sessions that need it fail.", end.date_and_time());
            let severity = if *end <= major { Major } else { Minor };
            let alarm = severity.alarm("certificate-expires", resource, cause, "Replace it. No restart is needed.");
            NodeAlarm { detail: Some(subject.clone()), ..alarm }
        });
        let (severity, id) = match source {
            TransportSource::StoredTime => (Minor, "clock-jumped"),
            _ => (Major, "transport-failed"),
        };
        let failed = (!self.errors.is_empty()).then(|| NodeAlarm {
            detail: Some(self.errors.join("; ")),
            ..severity.alarm(id, resource, error, remedy)
        });
        failed.into_iter().chain(expires).chain(self.list_alarms(resource, &location, now))
    }

    fn list_alarms(&self, resource: &str, location: &str, now: WallTime) -> Vec<NodeAlarm> {
        let remedy = "Replace it with a new list of its authority. No restart is needed.";
        let mut alarms = Vec::new();

        if !self.list_errors.is_empty() {
            let cause = format!(
                "A revocation list in {location} is not valid. The clients of its authority are refused."
            );
            let alarm = Major.alarm("revocation-list-invalid", resource, cause, remedy);
            let detail = Vec::from_iter(self.list_errors.iter().cloned()).join("; ");
            alarms.push(NodeAlarm { detail: Some(detail), ..alarm });
        }
        if let Some((end, issuer)) = self.first_list_end.as_ref().filter(|(end, _)| *end <= now) {
            let effect = match self.requires_lists {
                true => "The clients of its authority are refused.",
                false => "It still counts, but later revocations are not known.",
            };
            let cause = format!(
                "A revocation list in {location} has expired at {}. {effect}",
                end.date_and_time()
            );
            let alarm = Major.alarm("revocation-list-expired", resource, cause, remedy);
            alarms.push(NodeAlarm { detail: Some(issuer.clone()), ..alarm });
        }
        alarms
    }
}
