//! Finds out whether a hook of an active-only application may still run on another member (PROTOCOL AO3, AO4).

use crate::agent::core::Core;
use crate::agent::effects::ToPeer;
use crate::agent::peers::Peers;
use crate::limits::LINKS_REPORT_MS;
use crate::replication::message::PeerMessage;
use crate::replication::message::active_only::{ActivityReport, HookState};
use quorate_model::base::ids::Incarnation;
use quorate_model::base::limits::PARTICIPANT_DEADLINE_MS;
use quorate_model::base::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

/// The reports of the members about their hooks.
#[derive(Debug, Default)]
pub(in crate::agent) struct RemoteHooks {
    own_report: ActivityReport,
    sent_to: BTreeSet<Incarnation>,
    sent_at: Timestamp,
    /// The reports are kept while a member is disconnected, because its applications can outlive its agent.
    peer_reports: BTreeMap<Incarnation, ReceivedReport>,
    /// The applications whose hooks have ended on another member since the last `take_ended_hooks`.
    ended_hooks: BTreeSet<String>,
    /// The partner's process (boot) that the fence has killed. Its connection may still look open.
    fenced_boot: Option<(Incarnation, u64)>,
}

#[derive(Debug, Default)]
struct ReceivedReport {
    report: ActivityReport,
    at: Timestamp,
    /// The applications whose hooks may have run, and have not been reported as ended since.
    maybe_running: BTreeSet<String>,
}

impl RemoteHooks {
    /// Returns whether no member has reported anything.
    pub(in crate::agent) fn is_unused(&self) -> bool {
        self.peer_reports.is_empty()
    }

    /// Returns whether an application with this name is registered as active-only on another member.
    pub(in crate::agent) fn is_active_only(&self, name: &str) -> bool {
        self.peer_reports.values().any(|it| it.report.hooks.contains_key(name))
    }

    pub(in crate::agent) fn on_report(
        &mut self,
        core: &mut Core,
        from: Incarnation,
        report: ActivityReport,
    ) {
        let received = self.peer_reports.entry(from).or_default();
        if report.serial < received.report.serial {
            return;
        }

        for (name, hooks) in &report.hooks {
            if *hooks == HookState::MayRun {
                received.maybe_running.insert(name.clone());
            } else {
                self.ended_hooks.extend(received.maybe_running.take(name));
            }
        }

        core.view_is_stale |= !received.report.hooks.keys().eq(report.hooks.keys());
        received.report = report;
        received.at = core.now.monotonic;
    }
}

impl Peers {
    /// Records that the fence has ended all hooks of the partner.
    pub(in crate::agent) fn end_hooks_of(&mut self, partner: Incarnation) {
        self.remote_hooks.fenced_boot = self.boots.get(&partner).map(|boot| (partner, *boot));
        if let Some(received) = self.remote_hooks.peer_reports.get_mut(&partner) {
            received.report.hooks.values_mut().for_each(|hooks| *hooks = HookState::Idle);
            self.remote_hooks.ended_hooks.append(&mut received.maybe_running);
        }
    }

    /// Returns the applications whose hooks have ended on another member since the last call. A member
    /// that has left during its last hook never reports its end, so that is assumed after a timeout.
    pub(in crate::agent) fn take_ended_hooks(&mut self, now: Timestamp) -> BTreeSet<String> {
        let RemoteHooks { peer_reports: others, ended_hooks: ended, .. } = &mut self.remote_hooks;
        for (member, received) in others {
            let has_left = !self.connected.contains(member) && !received.report.is_active;
            if has_left && now.ms_since(received.at) >= PARTICIPANT_DEADLINE_MS {
                received.report.hooks.values_mut().for_each(|hooks| *hooks = HookState::Idle);
                ended.append(&mut received.maybe_running);
            }
        }
        std::mem::take(ended)
    }

    /// Returns whether this leader must wait before it activates an application. A member that has
    /// vanished while it was active has crashed, so there is no wait for it.
    pub(in crate::agent) fn may_run_elsewhere(
        &self,
        core: &Core,
        name: &str,
        deadline_ms: u64,
    ) -> bool {
        let has_open_hook = |(member, received): (&Incarnation, &ReceivedReport)| {
            let has_just_left = !received.report.is_active
                && core.now.monotonic.ms_since(received.at) < deadline_ms;
            received.report.hooks.get(name) == Some(&HookState::MayRun)
                && (self.connected.contains(member) || has_just_left)
        };
        let has_not_reported = |member: &Incarnation| {
            let received = self.remote_hooks.peer_reports.get(member);
            let is_fenced = self.remote_hooks.fenced_boot.is_some_and(|(fenced, boot)| {
                fenced == *member && self.boots.get(member) == Some(&boot)
            });
            may_have_led_last(core, *member)
                && !is_fenced
                && received.is_none_or(|it| it.report.term < core.node.term())
        };

        self.remote_hooks.peer_reports.iter().any(has_open_hook)
            || self.connected.iter().any(has_not_reported)
    }

    /// Sends the report of this member to those that may not know it.
    pub(in crate::agent) fn report_hooks(
        &mut self,
        core: &mut Core,
        hooks: BTreeMap<String, HookState>,
    ) {
        let (now, term) = (core.now.monotonic, core.node.term());
        let is_active = self.tenures.current.is_some();
        let repeats = now.ms_since(self.remote_hooks.sent_at) >= LINKS_REPORT_MS
            && self.is_resend_due(core, self.remote_hooks.sent_at);
        let receivers = BTreeSet::from_iter(self.started_members(&core.state));

        let remote = &mut self.remote_hooks;
        let report = ActivityReport { serial: remote.own_report.serial, term, is_active, hooks };
        if report != remote.own_report || repeats {
            remote.own_report = report;
            remote.own_report.serial.advance(core.parameters.boot.counter);
            remote.sent_to.clear();
            remote.sent_at = now;
        }

        for to in receivers.difference(&remote.sent_to).copied() {
            let message = PeerMessage::Activity(remote.own_report.clone());
            core.effects.sends.push(ToPeer { to, message });
        }
        remote.sent_to = receivers;
        remote.peer_reports.retain(|member, _| {
            core.state.member(*member).is_some() || member.0 >= core.state.next_incarnation
        });
    }
}

/// Returns whether another member may have been the last leader before this one.
fn may_have_led_last(core: &Core, member: Incarnation) -> bool {
    let predecessor = core.info.previous_leader;
    let has_missed_terms =
        predecessor.is_none_or(|(term, _)| term.0.saturating_add(1) < core.node.term().0);
    let may_lead = core.node.conf_state().voters.contains(&member) && !core.is_witness(member);

    predecessor.is_some_and(|(_, leader)| leader == member) || has_missed_terms && may_lead
}
