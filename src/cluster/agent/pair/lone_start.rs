//! Lets a card start alone if its partner does not appear (PROTOCOL P10).

use crate::agent::core::{Core, Phase};
use crate::agent::pair::fence::Fence;
use crate::agent::pair::{PairController, other_member};
use crate::agent::peers::Peers;
use crate::agent::recovery::split_brain::state_after_log;
use crate::limits::{ABSENCE_CHECK_PAUSE_MS, KEEPALIVE_MS, TAKEOVER_WAIT_MS};
use crate::logging;
use crate::raft::EntryKind;
use crate::replication::entry::{Body, Entry};
use crate::rules::Rule;
use quorate_model::base::ids::{Incarnation, LogIndex, Revision};
use quorate_model::base::time::Timestamp;
use quorate_model::vip::fence::{AbsenceReport, FenceCommand, PartnerProgram};
use smol_str::SmolStr;

/// The wait of this card for its partner, and the checks after it.
#[derive(Debug, Default)]
pub(super) struct LoneStart {
    /// `None` while `quorate attend` is not connected, or has no absence check.
    wait_ms: Option<u64>,
    /// Until then, or until it meets its partner, this card does not stand for election.
    wait_until: Option<Timestamp>,
    pub(super) absence_check: Fence,
    next_check_at: Timestamp,
}

impl LoneStart {
    /// Reads the result from a report. Returns the command, if it has no result yet.
    pub(super) fn on_report(&mut self, report: Option<&AbsenceReport>) -> Option<FenceCommand> {
        self.wait_ms = report.map(|report| report.wait_ms);
        self.absence_check.on_report(report.map(|report| &report.check))
    }
}

impl PairController {
    /// Begins the wait of a card that may have been the only voter.
    pub(in crate::agent) fn begin_partner_wait(&mut self, core: &Core) {
        let wait_ms = core.parameters.seeds.partner_wait_ms;
        self.lone_start.wait_until = wait_ms.map(|ms| core.now.monotonic.plus_ms(ms));
    }

    /// Returns whether this card must not lead yet, because its partner may have started alone.
    pub(in crate::agent) fn awaits_partner(&self) -> bool {
        self.lone_start.wait_until.is_some()
    }

    /// Returns whether this card has an absence check, as far as it knows.
    pub(in crate::agent) fn may_start_alone(&self, core: &Core) -> bool {
        self.lone_start.wait_ms.or(core.parameters.seeds.partner_wait_ms).is_some()
    }

    /// Returns when a card without other members, which has no ticks, must check again.
    pub(in crate::agent) fn partner_wait_due(&self, now: Timestamp) -> Option<Timestamp> {
        self.lone_start.wait_until.map(|_| now.plus_ms(KEEPALIVE_MS))
    }

    /// Ends the wait when that is due. Returns whether it has just ended.
    pub(in crate::agent) fn end_partner_wait(&mut self, core: &Core, peers: &Peers) -> bool {
        let now = core.now.monotonic;
        let has_met = !peers.connected().is_empty() || core.info.foreign_members.has_recent(now);
        self.lone_start.wait_until.take_if(|end| has_met || now >= *end).is_some()
    }

    /// Runs the absence check when it is due. Returns the name of the partner once it has succeeded.
    pub(in crate::agent) fn poll_absence(
        &mut self,
        core: &mut Core,
        peers: &Peers,
    ) -> Option<SmolStr> {
        let now = core.now.monotonic;
        if other_member(core).is_some_and(|partner| has_started(core, partner)) {
            core.parameters.seeds.absent_partner = None;
        }

        let Some(partner) = self.absent_partner(core, peers) else {
            self.lone_start.absence_check.cancel();
            self.lone_start.absence_check.failure = None;
            return None;
        };

        let name = SmolStr::new(core.state.name_of(partner));
        let LoneStart { absence_check: check, next_check_at: check_at, .. } = &mut self.lone_start;
        let last_failure = check.failure.clone();
        match check.take_outcome(now) {
            Some(Err(why)) if core.rules.hold(Rule::AbsenceIsProved) => {
                *check_at = now.plus_ms(ABSENCE_CHECK_PAUSE_MS);
                if last_failure.as_ref() != Some(&why) {
                    let (partner, reason) = (name.as_str(), why.as_str());
                    logging::warn!(
                        partner,
                        reason,
                        "the partner may be there, so this card goes on waiting"
                    );
                }
            }
            Some(Ok(()) | Err(_)) => return Some(name),
            None if check.can_run() && now >= *check_at => {
                *check_at = now.plus_ms(ABSENCE_CHECK_PAUSE_MS);
                if has_caught_up(core) || !core.rules.hold(Rule::LaggardWaits) {
                    check.start(core, partner, PartnerProgram::AbsenceCheck);
                }
            }
            None => {}
        }
        None
    }

    /// Returns the partner, if this card has waited for it in vain, and cannot continue by other means.
    fn absent_partner(&self, core: &Core, peers: &Peers) -> Option<Incarnation> {
        let now = core.now.monotonic;
        let wait_ms = self.lone_start.wait_ms?.max(TAKEOVER_WAIT_MS);
        let partner = self.partner_in_pair(core)?;

        let has_sign_of_life = peers.reaches(core, partner)
            || core.info.refusal_reason(partner, now).is_some()
            || core.info.foreign_members.has_recent(now);
        let is_stranded = core.leaderless_ms() >= wait_ms
            && !core.node.is_only_voter()
            && !self.may_become_only_voter(core);
        let is_able = core.is_operating() && Self::is_healthy(core) && !self.is_stopping;
        (is_stranded && is_able && !has_sign_of_life).then_some(partner)
    }
}

fn has_started(core: &Core, member: Incarnation) -> bool {
    core.state.member(member).is_some_and(|it| !it.has_not_started())
}

/// Returns false if this card is empty, was quarantined, or knows that it lacks changes. A card that returns
/// gets its `NodeDown` first, and its `NodeUp` after all that it has missed.
fn has_caught_up(core: &Core) -> bool {
    let is_syncing = core.phase == Phase::Recovering && core.info.last_leader.is_some();
    if is_syncing || core.parameters.was_quarantined {
        return false;
    }

    let last = state_after_log(core);
    let state = last.as_ref().unwrap_or(&core.state);
    let own = state.member(core.parameters.incarnation);
    state.revision != Revision(0)
        && own.is_some_and(|it| !it.has_not_started() && !it.role.stays_learner)
        && is_up_after_log(core)
}

/// Decodes only the headers of the unapplied entries, so it is fast even if they are long.
fn is_up_after_log(core: &Core) -> bool {
    let me = core.parameters.incarnation;
    let own = core.state.member(me);
    let mut is_up = own.is_some_and(|it| it.is_up);
    let mut last_boot = 0;

    let tail = core.applied.0.saturating_add(1)..=core.node.last_index().0;
    let bodies = tail
        .filter_map(|index| core.node.entry(LogIndex(index)))
        .filter(|entry| entry.kind == EntryKind::Normal)
        .filter_map(|entry| Entry::decode_shared(&entry.data).ok());

    for Entry { body, .. } in bodies {
        if let Body::NodeUp { incarnation, boot, .. } = body
            && incarnation == me
        {
            is_up = true;
            last_boot = boot.counter;
        } else if let Body::NodeDown { incarnation, boot, .. } = body
            && incarnation == me
            && boot >= last_boot
        {
            is_up = false;
        }
    }
    is_up
}
