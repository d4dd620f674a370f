//! Sends this member's health report to the other members, and keeps theirs (PROTOCOL E1).

use super::ShareContext;
use super::application_reports::ApplicationReports;
use super::recipients::Recipients;
use crate::replication::message::shared::{Serial, SharedMessage};
use crate::replication::state::State;
use crate::rules::Rule;
use quorate_model::base::cluster::member_report::{CommitWait, MemberReport, ReportedAlarm};
use quorate_model::base::cluster::unapplied::ApplicationReport;
use quorate_model::base::ids::Incarnation;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The report of this member, and those of the connected ones.
#[derive(Debug, Default)]
pub(super) struct HealthReports {
    known_reports: KnownReports,
    applications: ApplicationReports,
    /// The serial of this member's report. `None` until this node has set its alarms.
    serial: Option<Serial>,
    recipients: Recipients,
}

/// The reports at one moment. A copy is cheap.
#[derive(Debug, Clone, Default)]
pub(in crate::agent) struct KnownReports {
    own_report: Arc<MemberReport>,
    peer_reports: Arc<BTreeMap<Incarnation, (Serial, MemberReport)>>,
}

impl HealthReports {
    pub(super) fn known_reports(&self) -> KnownReports {
        self.known_reports.clone()
    }

    pub(super) fn applications(&self) -> ApplicationReports {
        self.applications.clone()
    }

    pub(super) fn set_alarms(&mut self, ctx: &mut ShareContext<'_>, alarms: Vec<ReportedAlarm>) {
        Arc::make_mut(&mut self.known_reports.own_report).alarms = alarms;
        self.send_changed(ctx);
    }

    pub(super) fn set_applications(
        &mut self,
        ctx: &mut ShareContext<'_>,
        applications: Vec<ApplicationReport>,
    ) {
        self.applications.own_member = Some(ctx.own_id);
        self.applications.own_reports = Arc::new(applications);
        self.send_changed(ctx);
    }

    fn send_changed(&mut self, ctx: &mut ShareContext<'_>) {
        self.serial.get_or_insert_default().advance(ctx.boot);
        self.recipients.forget_all();
        self.send_report(ctx);
    }

    pub(super) fn on_report(
        &mut self,
        ctx: &mut ShareContext<'_>,
        from: Incarnation,
        serial: Serial,
        report: MemberReport,
    ) {
        let is_new =
            self.known_reports.peer_reports.get(&from).is_none_or(|(known, _)| *known < serial);
        if is_new && ctx.connected.contains(&from) {
            Arc::make_mut(&mut self.known_reports.peer_reports).insert(from, (serial, report));
            *ctx.view_is_stale = true;
        }
    }

    /// Keeps the applications that came with the newest report.
    pub(super) fn on_applications(
        &mut self,
        ctx: &mut ShareContext<'_>,
        from: Incarnation,
        serial: Serial,
        applications: Vec<ApplicationReport>,
    ) {
        let is_newest =
            self.known_reports.peer_reports.get(&from).is_some_and(|(known, _)| *known == serial);
        if is_newest && self.applications.peer_reports.get(&from) != Some(&applications) {
            Arc::make_mut(&mut self.applications.peer_reports).insert(from, applications);
            *ctx.view_is_stale = true;
        }
    }

    pub(super) fn on_link_changed(&mut self, ctx: &mut ShareContext<'_>, member: Incarnation) {
        self.recipients.forget(member);
        self.forget_absent(ctx);
        self.send_report(ctx);
    }

    /// Sets the waits that this member knows of, and resends its report to one member.
    pub(super) fn poll(&mut self, ctx: &mut ShareContext<'_>, waits: Vec<CommitWait>) {
        if self.known_reports.own_report.waits != waits {
            Arc::make_mut(&mut self.known_reports.own_report).waits = waits;
            self.serial = self.serial.map(|mut serial| serial.advance(ctx.boot));
            self.recipients.forget_all();
            *ctx.view_is_stale = true;
        }
        if ctx.should_resend && ctx.rules.hold(Rule::ReportsAgain) {
            self.recipients.resend_to_next();
        }
        self.forget_absent(ctx);
        self.send_report(ctx);
    }

    /// Drops the reports of disconnected members, because they would become stale.
    fn forget_absent(&mut self, ctx: &mut ShareContext<'_>) {
        if !self.known_reports.peer_reports.keys().all(|it| ctx.connected.contains(it)) {
            Arc::make_mut(&mut self.known_reports.peer_reports)
                .retain(|it, _| ctx.connected.contains(it));
            Arc::make_mut(&mut self.applications.peer_reports)
                .retain(|it, _| ctx.connected.contains(it));
            *ctx.view_is_stale = true;
        }
    }

    fn send_report(&mut self, ctx: &mut ShareContext<'_>) {
        let Some(serial) = self.serial.filter(|_| ctx.has_data()) else { return };
        for to in self.recipients.take_unsent(ctx.connected) {
            let report = MemberReport::clone(&self.known_reports.own_report);
            let applications = self.applications.own_reports.to_vec();
            ctx.send(to, SharedMessage::HealthReport(serial, report, applications));
        }
    }
}

impl KnownReports {
    /// Returns the alarms of the other members, each with the name of its member.
    pub(in crate::agent) fn alarms(&self, state: &State) -> Vec<(String, ReportedAlarm)> {
        let members =
            self.peer_reports.iter().filter_map(|(it, (_, own))| Some((state.member(*it)?, own)));
        members
            .flat_map(|(member, report)| {
                report.alarms.iter().map(|alarm| (member.name.to_string(), alarm.clone()))
            })
            .collect()
    }

    /// Returns whether another member reports this alarm.
    pub(in crate::agent) fn has_alarm(
        &self,
        member: Incarnation,
        id: &str,
        resource: &str,
    ) -> bool {
        self.peer_reports.get(&member).is_some_and(|(_, report)| {
            report.alarms.iter().any(|alarm| alarm.id == id && alarm.resource == resource)
        })
    }

    /// Returns one wait for each member and step. If the member names an application, that one is returned.
    pub(in crate::agent) fn waits(&self) -> Vec<CommitWait> {
        let others = self.peer_reports.values().flat_map(|(_, report)| &report.waits);
        let mut all: Vec<&CommitWait> = self.own_report.waits.iter().chain(others).collect();
        all.sort_by_key(|it| (&it.member, it.step, it.application.is_none()));
        all.dedup_by_key(|it| (&it.member, it.step));
        all.into_iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Fixture;
    use super::{CommitWait, HealthReports, Incarnation, MemberReport, ReportedAlarm, Serial};
    use quorate_model::base::cluster::member_report::AwaitedStep;

    fn report(id: &str) -> MemberReport {
        let alarms = vec![ReportedAlarm { id: id.to_owned(), ..ReportedAlarm::default() }];
        MemberReport { alarms, waits: Vec::new() }
    }

    #[test]
    fn the_newest_report_of_a_member_counts_while_it_is_connected() {
        let (mut fixture, mut exchange) = (Fixture::new(), HealthReports::default());
        for (boot, number, id, expected) in [(1, 5, "a", "a"), (1, 4, "b", "a"), (2, 1, "c", "c")] {
            exchange.on_report(
                &mut fixture.ctx(),
                Incarnation(2),
                Serial { boot, number },
                report(id),
            );
            let alarms = exchange.known_reports().alarms(&fixture.state);
            assert_eq!(alarms, [("n2".to_owned(), report(expected).alarms.remove(0))]);
        }
        fixture.connected.remove(&Incarnation(2));
        exchange.on_link_changed(&mut fixture.ctx(), Incarnation(2));
        assert_eq!(exchange.known_reports().alarms(&fixture.state), []);
    }

    #[test]
    fn change_is_sent_to_all_and_resent_to_one_but_only_after_the_join() {
        let (mut fixture, mut exchange) = (Fixture::new(), HealthReports::default());
        exchange.poll(&mut fixture.ctx(), Vec::new());
        exchange.set_alarms(&mut fixture.ctx(), report("a").alarms);
        assert_eq!(fixture.sent().len(), 2);
        exchange.poll(&mut fixture.ctx(), Vec::new());
        assert_eq!(fixture.sent().len(), 1);
        fixture.state.members.clear();
        exchange.set_alarms(&mut fixture.ctx(), Vec::new());
        assert_eq!(fixture.sent(), []);
    }

    #[test]
    fn the_wait_that_names_an_application_is_shown() {
        let (mut fixture, mut exchange) = (Fixture::new(), HealthReports::default());
        let wait = |application: Option<&str>| CommitWait {
            member: "n2".to_owned(),
            step: AwaitedStep::Verdict,
            application: application.map(str::to_owned),
        };
        exchange.poll(&mut fixture.ctx(), vec![wait(None)]);
        let named = MemberReport { alarms: Vec::new(), waits: vec![wait(Some("routes"))] };
        exchange.on_report(&mut fixture.ctx(), Incarnation(2), Serial::default(), named);
        assert_eq!(exchange.known_reports().waits(), [wait(Some("routes"))]);
    }
}
