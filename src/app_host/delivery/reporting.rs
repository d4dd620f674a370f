//! The state of the applications of this node, for the other members and for the operational datastore.

use super::registry::Registry;
use crate::app_protocol::attach::{Attach, ChangePhase};
use crate::limits::{REPORTED_PATHS_BYTES_MAX, REPORTED_PATHS_MAX};
use crate::runtime::lock;
use quorate_model::base::cluster::unapplied::{
    ApplicationReport, Fitness, UnappliedCause, UnappliedChange, UnappliedPath,
};
use quorate_model::request::edit::path_edit::key_path;
use quorate_model::state::operational::device::{DeviceMarks, DeviceReport};
use quorate_model::state::view::ApplicationPresence;
use quorate_model::yang::origin::DeviceMark;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

impl Registry {
    /// Returns the applications that matter to the other members. The applied revision changes with
    /// each commit, so it is reported only while another member is stuck.
    pub(super) fn reports(&self, is_other_stuck: bool) -> Vec<ApplicationReport> {
        let (newest, records) = {
            let state = lock(&self.state);
            let attach = |name: &str| state.known.get(name)?.current_attach().cloned();
            let records = state
                .with_waits()
                .map(|(record, wait)| (Arc::clone(record), wait, attach(&record.name)));
            (state.revision().unwrap_or_default(), Vec::from_iter(records))
        };

        let (mut reports, mut bytes_left) = (Vec::new(), REPORTED_PATHS_BYTES_MAX);
        let mut checks_left = REPORTED_PATHS_BYTES_MAX;
        for (record, wait, attach) in records {
            let status = record.status();
            let fitness = match status
                .is_required
                .then(|| record.with(|it, now| it.fitness(now, newest, status.presence)))
            {
                Some(Fitness::Fit(_)) if !is_other_stuck => Fitness::Fit(None),
                fitness => fitness.unwrap_or_default(),
            };
            let wait_ms = wait.and_then(|wait| wait.as_millis().try_into().ok());
            let is_active_only = attach.as_ref().is_some_and(|it| it.is_active_only);
            let report = ApplicationReport {
                name: String::new(),
                wait_ms: wait_ms.filter(|_| !record.device(|it, _| it.is_standby())),
                active_wait_ms: wait_ms.filter(|_| is_active_only),
                has_failed: record.device(|it, _| it.can_be_repaired()),
                fitness,
                is_out: match status.is_required {
                    true => record.device(|it, now| it.is_unavailable(now, status.presence)),
                    false => attach.as_ref().is_some_and(|it| cannot_validate(it, status.presence)),
                },
                unapplied: first_paths(status.unapplied, &mut bytes_left),
                checks: attach.map(|it| checked_paths(&it, &mut checks_left)).unwrap_or_default(),
            };
            if report != ApplicationReport::default() {
                reports.push(ApplicationReport { name: status.name, ..report });
            }
        }
        reports
    }

    /// Returns the marks of the nodes that an application could not create or change (RFC 8342, 5.3). A node
    /// that the device reports exists in any case. `leader_report` finds the report of the leader's instance.
    pub(crate) fn unapplied_nodes<'a>(
        &self,
        schema: &Schema,
        reported: impl Iterator<Item = &'a DeviceReport>,
        leader_report: impl Fn(&str) -> Option<ApplicationReport>,
    ) -> DeviceMarks {
        let (mut paths, mut standby) = (Vec::new(), Vec::new());
        for record in lock(&self.state).records() {
            record.device(|it, _| paths.extend(it.failed_nodes().cloned()));
            standby.extend(record.device(|it, _| it.is_standby()).then(|| record.name.clone()));
        }

        // The hardware of a standby application is that of the active one.
        let elsewhere =
            standby.iter().filter_map(|name| leader_report(name)).flat_map(|it| it.unapplied);
        let has_failed = |it: &UnappliedPath| {
            it.cause == UnappliedCause::Failed && it.change != UnappliedChange::Unknown
        };
        paths.extend(elsewhere.filter(has_failed).map(|it| it.path));
        if paths.is_empty() {
            return DeviceMarks::new();
        }

        let reported = reported.map(|it| Tree { root: it.root.clone(), ..Tree::default() });
        let reported: Vec<Tree> = reported.collect();
        // The items below such a node are applied one by one.
        let is_applied_as_unit =
            |node| !schema.node(node).is_non_presence_container() && !schema.node(node).is_key();
        paths
            .iter()
            .filter_map(|path| path_text::parse(schema, path))
            .filter(|path| path.0.last().is_some_and(|step| is_applied_as_unit(step.node)))
            .map(|path| key_path(schema, &path))
            .filter(|path| !reported.iter().any(|tree| tree.has(path)))
            .map(|path| (path, DeviceMark::NotApplied))
            .collect()
    }
}

/// Returns whether an application is a validator that neither validates nor is about to.
fn cannot_validate(attach: &Attach, presence: ApplicationPresence) -> bool {
    match &attach.trial {
        Some(trial) => !trial.checked.is_empty(),
        None => {
            attach.is_validator()
                && !matches!(presence, ApplicationPresence::Present | ApplicationPresence::Starting)
        }
    }
}

/// Returns the paths of a validator. If they do not fit a report, the root stands for them.
fn checked_paths(attach: &Attach, bytes_left: &mut usize) -> Vec<String> {
    let paths = match &attach.trial {
        Some(trial) => trial.checked.clone(),
        None if attach.has(ChangePhase::Validate) || attach.has(ChangePhase::Prepare) => {
            attach.subscriptions.iter().map(|it| it.text.clone()).collect()
        }
        None => return Vec::new(),
    };
    let Some(left) = bytes_left.checked_sub(paths.iter().map(String::len).sum()) else {
        return vec!["/".to_owned()];
    };
    *bytes_left = left;
    paths
}

/// Returns the paths that fit a report. The root stands for the rest.
fn first_paths(all: Vec<UnappliedPath>, bytes_left: &mut usize) -> Vec<UnappliedPath> {
    let mut first = Vec::new();
    for it in all {
        let bytes = it.path.len() + it.reason.as_ref().map_or(0, String::len);
        if first.len() >= REPORTED_PATHS_MAX || bytes > *bytes_left {
            let (path, change) = ("/".to_owned(), UnappliedChange::Unknown);
            first.retain(|other: &UnappliedPath| other.path != path);
            first.push(UnappliedPath { path, change, reason: None, ..it });
            break;
        }
        *bytes_left -= bytes;
        first.push(it);
    }
    first
}
