//! The messages between the two cards, and what they show about a fence (PROTOCOL P3, P8).

use crate::agent::core::{Core, Phase};
use crate::agent::effects::ToPeer;
use crate::agent::pair::PairController;
use crate::agent::peers::Peers;
use crate::limits::PAIR_REPORT_MS;
use crate::logging;
use crate::raft::is_leader_frame;
use crate::replication::message::PeerMessage;
use crate::replication::message::pair::{CardState, DemotionReason, PairReport};
use crate::replication::message::shared::Serial;
use crate::rules::Rule;
use quorate_model::base::ids::Incarnation;
use quorate_model::base::time::Timestamp;
use quorate_model::vip::HelperProblem;

/// The reports of both cards.
#[derive(Debug, Default)]
pub(super) struct PairReports {
    last_sent: Option<PairReport>,
    repeat_at: Timestamp,
    /// The time at which the partner has last connected.
    pub(super) connected_at: Timestamp,
    /// True if it has sent a report since then.
    pub(super) has_reported: bool,
    pub(super) last_received: Option<PairReport>,
    /// The first report that this card sent as the leader and only voter.
    only_voter_since: Option<Serial>,
    /// True if both cards have led as the only voter at the same time (split brain).
    pub(super) is_split: bool,
    /// The partner's process (boot) that this card's fence last claimed to have killed.
    pub(super) fenced_boot: Option<u64>,
    pub(super) has_survived_fence: bool,
}

impl PairReports {
    pub(super) fn forget_partner(&mut self) {
        *self = Self { last_sent: self.last_sent, ..Self::default() };
    }

    /// Returns the state that the partner has reported last, however long ago.
    pub(super) fn last_partner_state(&self) -> Option<CardState> {
        self.last_received.map(|report| report.card)
    }

    /// Returns the next report, if the state has changed or a resend is due.
    fn next_report(&mut self, now: Timestamp, boot: u64, card: CardState) -> Option<PairReport> {
        if now < self.repeat_at && self.last_sent.is_some_and(|sent| sent.card == card) {
            return None;
        }

        let number = self.last_sent.map_or(0, |sent| sent.serial.number.saturating_add(1));
        let serial = Serial { boot, number };
        self.only_voter_since =
            card.leads_as_only_voter.then(|| self.only_voter_since.unwrap_or(serial));

        self.repeat_at = now.plus_ms(PAIR_REPORT_MS);
        self.last_sent = Some(PairReport {
            serial,
            last_seen: self.last_received.map(|received| received.serial),
            card,
        });
        self.last_sent
    }
}

impl PairController {
    /// Returns the state of the partner, if it is connected and its current boot has reported one.
    pub(in crate::agent) fn partner_state(&self, core: &Core, peers: &Peers) -> Option<CardState> {
        let partner = self.partner.filter(|partner| peers.reaches(core, *partner))?;
        let report = self.reports.last_received?;
        let logged = core.state.member(partner)?.boot.counter;
        (report.serial.boot >= logged).then_some(report.card)
    }

    /// Handles a new connection: the next report is sent at once.
    pub(in crate::agent) fn on_partner_connected(&mut self, core: &Core) {
        self.back_off.on_partner_connected(core.now.monotonic);
        self.reports.connected_at = core.now.monotonic;
        self.reports.has_reported = false;
        self.reports.repeat_at = core.now.monotonic;
    }

    /// Returns whether both cards have become the only voter (split brain).
    pub(in crate::agent) fn is_split(&self) -> bool {
        self.reports.is_split
    }

    /// Returns whether a message may reach the roles, and records it as a sign of life.
    pub(in crate::agent) fn admit_message(
        &mut self,
        core: &Core,
        from: Incarnation,
        message: &PeerMessage,
    ) -> bool {
        // A `Hello` promises nothing, and a connection has only one.
        if self.partner_in_pair(core) != Some(from) || matches!(message, PeerMessage::Hello { .. })
        {
            return true;
        }
        if self.is_muted(core) {
            return false;
        }

        // A quarantined partner runs, but never acknowledges an entry again.
        if !matches!(message, PeerMessage::Quarantined { .. } | PeerMessage::StaleDisk) {
            self.on_partner_alive(core);
        }

        match message {
            PeerMessage::Consensus { frame, .. } => {
                self.accepts_leader(core) || !is_leader_frame(frame)
            }
            PeerMessage::SwitchModels(_) | PeerMessage::Stored(_) => self.accepts_leader(core),
            PeerMessage::ModelOffer { .. } => !self.is_split(),
            _ => true,
        }
    }

    /// Returns whether another member may lead this one. The only voter of a pair meets another leader
    /// only if a fence has falsely reported success, and Raft would then replace one of the two logs.
    pub(in crate::agent) fn accepts_leader(&self, core: &Core) -> bool {
        let is_alone = self.partner_in_pair(core).is_some() && core.node.is_only_voter();
        !is_alone || !core.rules.hold(Rule::SplitKeepsLogs)
    }

    pub(in crate::agent) fn on_report(
        &mut self,
        core: &Core,
        from: Incarnation,
        report: PairReport,
    ) {
        let is_old =
            self.reports.last_received.is_some_and(|received| received.serial >= report.serial);
        if self.partner != Some(from) || is_old {
            return;
        }

        self.reports.has_reported = true;
        if report.card.demotion_reason == Some(DemotionReason::Disk) {
            self.back_off.record_slow_partner();
        }

        // A report from before this card became the only voter proves nothing.
        let is_alone = Self::leads_as_only_voter(core);
        let reports = &mut self.reports;
        let is_later =
            reports.only_voter_since.is_some() && report.last_seen >= reports.only_voter_since;
        if is_alone && report.card.leads_as_only_voter && is_later && !reports.is_split {
            reports.is_split = true;
            logging::error!("split brain: both cards are active, and their data may differ");
        }

        reports.has_survived_fence |= report.card.fenced_boot == Some(core.parameters.boot.counter);
        let earlier = reports.last_received.replace(report);
        let was_known = earlier.is_some_and(|earlier| earlier.card.has_survived_fence);
        if report.card.has_survived_fence && !was_known {
            logging::error!("the fence has reported success, but the partner has kept running");
            self.fence.record_false_success();
        }
    }

    /// Adds the report to the messages of this step, or drops them during a fence.
    pub(in crate::agent) fn send_report(&mut self, core: &mut Core, peers: &Peers) {
        let Some(to) = self.partner_in_pair(core) else { return };
        if self.is_muted(core) {
            core.effects.early_sends.clear();
            core.effects.sends.retain(|send| matches!(send.message, PeerMessage::Hello { .. }));
            return;
        }
        if !core.is_operating() {
            return;
        }

        let card = self.own_state(core, peers);
        let report =
            self.reports.next_report(core.now.monotonic, core.parameters.boot.counter, card);
        if let Some(report) = report.filter(|_| peers.reaches(core, to)) {
            core.effects.sends.push(ToPeer { to, message: PeerMessage::Pair(report) });
        }
    }

    pub(super) fn own_state(&self, core: &Core, peers: &Peers) -> CardState {
        CardState {
            is_armed: self.is_armed(core),
            is_healthy: Self::is_healthy(core) && core.phase != Phase::Recovering,
            fence_health: self.fence.health(),
            lacks_application: self.is_application_missing,
            lacks_interface: peers.vip_problem(core) == Some(HelperProblem::NoInterface),
            demotion_reason: self.demotion_reason(core, peers),
            leads_as_only_voter: Self::leads_as_only_voter(core),
            may_partner_stop: self.may_partner_stop(core, peers),
            is_switching_models: core.switchover.is_decided(),
            is_testing_fence: self.fence_test.is_some(),
            fenced_boot: self.reports.fenced_boot,
            has_survived_fence: self.reports.has_survived_fence,
        }
    }
}
