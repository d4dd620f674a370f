//! Application failures during each member's leadership (PROTOCOL L18).
//!
//! A driver may program its hardware only while its member leads, so the report of a follower proves nothing.
//! Each member watches the reports of the leader, and remembers which changes it failed to apply.

use crate::agent::core::Core;
use crate::agent::sharing::ApplicationReports;
use crate::limits::{LEAD_AT_LEAST_MS, LEADER_PROVEN_MS};
use crate::rules::Rule;
use quorate_model::base::ids::{Digest, Incarnation, Revision, Term};
use quorate_model::base::time::Timestamp;
use quorate_model::datastore::conditions::digest_at;
use quorate_model::request::edit::path_edit::key_path;
use quorate_model::state::cluster::successor::{DeviceBacklog, compare};
use quorate_model::yang::path_text;
use std::collections::BTreeMap;

/// The members whose applications were stuck while they led.
#[derive(Debug, Default)]
pub(in crate::agent) struct LeaderFailures {
    by_member: BTreeMap<Incarnation, LeaderFailure>,
    /// The current term, and the time since which this node knows its leader.
    current_term: (Term, Timestamp),
    /// The last time at which that leader reported an application failure.
    last_failure_at: Timestamp,
    /// The revision at which the failed paths were last compared.
    compared_at: Revision,
    /// After a change that may have removed the cause, the leader has until then to recover.
    pause_end: Timestamp,
}

#[derive(Debug)]
struct LeaderFailure {
    term: Term,
    unapplied: DeviceBacklog,
    /// The digests of the configuration at the paths of `unapplied`.
    path_digests: Vec<Option<Digest>>,
    /// The unapplied changes during its previous leadership.
    previous_unapplied: Option<DeviceBacklog>,
    /// The unapplied changes of a successor that has done better. The member may have been
    /// repaired, so it counts as equally good until it leads again.
    successor_unapplied: Option<DeviceBacklog>,
}

impl LeaderFailures {
    /// Returns the changes that a member is expected to leave unapplied if it leads again.
    pub(in crate::agent) fn expected_backlog(&self, member: Incarnation) -> Option<&DeviceBacklog> {
        self.by_member
            .get(&member)
            .map(LeaderFailure::expected_backlog)
            .filter(|it| !it.is_fully_applied())
    }

    pub(in crate::agent) fn is_paused(&self, now: Timestamp) -> bool {
        now < self.pause_end
    }

    /// Forgets all failures, because an operator has requested a retry.
    pub(in crate::agent) fn forget(&mut self, now: Timestamp) {
        self.by_member.clear();
        self.pause_end = now.plus_ms(LEAD_AT_LEAST_MS);
    }

    /// Updates the failures from the leader's reports. Returns at once if no member has been stuck.
    pub(in crate::agent) fn update(&mut self, core: &Core, applications: &ApplicationReports) {
        let (now, term) = (core.now.monotonic, core.node.term());
        let Some(leader) = core.node.leader() else { return };
        if self.current_term.0 != term {
            (self.current_term, self.last_failure_at) = ((term, now), now);
        }
        if applications.has_failure(leader) {
            self.last_failure_at = now;
        }

        let is_stuck = applications.stuck_applications(leader).next().is_some();
        if !is_stuck && self.by_member.is_empty() || !core.rules.hold(Rule::UselessMovesEnd) {
            return;
        }

        self.drop_outdated(core);
        let unapplied = applications.unapplied(leader);
        if now.ms_since(self.current_term.1) >= LEADER_PROVEN_MS {
            let others = self.by_member.iter_mut().filter(|(member, _)| **member != leader);
            others.for_each(|(_, it)| it.compare_with_successor(&unapplied));
        }

        if is_stuck {
            self.record(core, leader, unapplied);
        } else if now.ms_since(self.last_failure_at) >= LEADER_PROVEN_MS
            && self.by_member.remove(&leader).is_some_and(|own| own.term == term)
        {
            // The failure has ended without a change of leader, so its cause is gone for all members.
            self.by_member.clear();
        }
    }

    fn record(&mut self, core: &Core, leader: Incarnation, unapplied: DeviceBacklog) {
        let term = self.current_term.0;
        if self
            .by_member
            .get(&leader)
            .is_some_and(|it| it.term == term && it.unapplied == unapplied)
        {
            return;
        }

        let last = self.by_member.remove(&leader);
        let previous =
            last.and_then(
                |it| if it.term == term { it.previous_unapplied } else { Some(it.unapplied) },
            );
        let digests = path_digests(core, leader, &unapplied);
        self.by_member.insert(
            leader,
            LeaderFailure {
                term,
                unapplied,
                path_digests: digests,
                previous_unapplied: previous,
                successor_unapplied: None,
            },
        );
    }

    /// Drops the failures of removed members, and those at whose paths the configuration has changed.
    fn drop_outdated(&mut self, core: &Core) {
        self.by_member.retain(|member, _| core.state.member(*member).is_some());
        if std::mem::replace(&mut self.compared_at, core.state.revision) == core.state.revision {
            return;
        }

        let count = self.by_member.len();
        self.by_member
            .retain(|member, it| path_digests(core, *member, &it.unapplied) == it.path_digests);
        if self.by_member.len() < count {
            self.pause_end = core.now.monotonic.plus_ms(LEAD_AT_LEAST_MS);
        }
    }
}

impl LeaderFailure {
    fn expected_backlog(&self) -> &DeviceBacklog {
        self.successor_unapplied.as_ref().unwrap_or(&self.unapplied)
    }

    /// Compares with the unapplied changes of a leader that has had time to run into the same failure.
    fn compare_with_successor(&mut self, leader: &DeviceBacklog) {
        let is_less = |one: &DeviceBacklog, other: &DeviceBacklog| {
            compare(one.into(), other.into()).is_clearly_better()
        };
        let is_repeated = self
            .previous_unapplied
            .as_ref()
            .is_some_and(|it| !is_less(it, &self.unapplied) && !is_less(&self.unapplied, it));
        if !is_repeated && is_less(leader, self.expected_backlog()) {
            self.successor_unapplied = Some(leader.clone());
        }
    }
}

fn path_digests(
    core: &Core,
    member: Incarnation,
    unapplied: &DeviceBacklog,
) -> Vec<Option<Digest>> {
    let (schema, view) = (core.state.models(&core.schema), core.state.view(member));
    let content =
        |path| Some(digest_at(schema, &view, &key_path(schema, &path_text::parse(schema, path)?)));
    unapplied.paths().map(content).collect()
}
