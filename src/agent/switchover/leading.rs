//! The part of the leader in a switch to new models (PROTOCOL K2, K3, K5).

use super::plan::SwitchFacts;
use crate::agent::effects::{ModelsNote, ToPeer};
use crate::agent::status::pending_commit;
use crate::agent::{Agent, fault};
use crate::base::ids::{Digest, Incarnation, LogIndex, TxId};
use crate::base::limits::{LINKS_REPORT_MS, SWITCH_LAG_ENTRIES};
use crate::base::models::{DryRunOrder, OnLoss, SwitchProspect};
use crate::base::rules::Rule;
use crate::base::time::Now;
use crate::management::error::RequestError;
use crate::replication::message::{PeerMessage, SwitchOrder};
use crate::replication::state::State;

/// The reason why the cluster does not switch now.
#[derive(Debug, Clone, Copy)]
enum SwitchObstacle {
    OtherFiles(Incarnation),
    Loss(Incarnation),
    NoSpace(Incarnation),
    /// A confirmed commit is pending, leadership moves, or a member waits for a command or for its first dry run.
    NotNow,
}

impl Agent {
    /// Handles a command to switch. Returns `None` if its answer waits until the switch is decided or
    /// refused, and ok if there are no new models.
    pub(in crate::agent) fn command_switch(
        &mut self,
        txid: TxId,
        on_loss: OnLoss,
    ) -> Option<Result<(), RequestError>> {
        let head = self.head.state().unwrap_or(&self.state);
        if let Some(member) = self.switchover.dissenter(head, |member| self.reaches(member)) {
            let error = self.refusal_of_switch(SwitchObstacle::OtherFiles(member.incarnation));
            return Some(Err(error));
        }
        if self.switchover.offer.is_none() {
            return Some(Ok(()));
        }
        if self.switchover.command.is_some() {
            let error = fault::in_use("another command waits for the switch".to_owned());
            return Some(Err(error));
        }

        self.switchover.command = Some(txid);
        self.switchover.plan.forced = Some(on_loss);
        None
    }

    /// Takes the next step of a switch to these models, if this member leads.
    pub(super) fn lead_switch(&mut self, now: Now, schema_id: Digest) {
        let Some(head) = self.head.state() else { return };
        let obstacle = self.switch_obstacle(head);
        let facts = SwitchFacts { is_possible: obstacle.is_none(), ..self.switch_facts(now, head) };
        let is_due = self.switchover.plan.advance(now.monotonic, facts);

        if let Some(obstacle) = obstacle
            && let Some(txid) = self.switchover.command.take()
        {
            self.abort(now, txid, vec![self.refusal_of_switch(obstacle)]);
            self.pass_on(now);
        }

        if self.switchover.plan.is_decided()
            && let Some(txid) = self.switchover.command.take()
        {
            // The switch waits for this answer, as for any open request.
            self.unchanged(now, txid);
            self.pass_on(now);
        } else if is_due {
            self.order_switch(schema_id);
        } else if self.switchover.plan.awaits_dry_runs() {
            self.order_dry_runs(now);
        } else if !self.switchover.plan.holds_requests() {
            for asked in std::mem::take(&mut self.switchover.held) {
                self.lead(now, asked);
                self.pass_on(now);
            }
        }
    }

    /// Ends this agent for a start with the models of the data. The other members follow (PROTOCOL K4).
    pub(in crate::agent) fn take_switch_back(&mut self) {
        let served = self.switchover.served(&self.state, self.applied);
        let models = served.followed_by(self.state.schema_id);
        self.effects.models = Some(ModelsNote { models, ..ModelsNote::default() });
        self.give_up(
            "the data cannot be converted, and the earlier YANG modules stay in force".to_owned(),
        );
    }

    /// Returns the prospects of this member and of the connected ones.
    fn prospects(&self) -> impl Iterator<Item = (Incarnation, &SwitchProspect)> {
        let members = std::iter::once(&self.switchover.own).chain(self.peers.connected());
        members.filter_map(|member| {
            Some((*member, self.switchover.offer_of(*member)?.prospect.as_ref()?))
        })
    }

    fn dry_run_order(&self) -> DryRunOrder {
        let plan = &self.switchover.plan;
        DryRunOrder {
            last: self.node.last_index(),
            attempt: plan.attempt,
            on_loss: plan.forced.unwrap_or_default(),
        }
    }

    /// Returns whether a prospect is about the data of the present attempt.
    fn is_about_attempt(&self, prospect: &SwitchProspect) -> bool {
        self.switchover.plan.holds_requests() && prospect.order == Some(self.dry_run_order())
    }

    fn switch_obstacle(&self, head: &State) -> Option<SwitchObstacle> {
        let forced = self.switchover.plan.forced;
        let needs_all = forced.is_none() && self.rules.hold(Rule::AllOffer);
        if let Some(member) =
            self.switchover.dissenter(head, |member| needs_all || self.reaches(member))
        {
            return Some(SwitchObstacle::OtherFiles(member.incarnation));
        }

        for (member, prospect) in self.prospects() {
            let minds_loss = match forced {
                None => self.rules.hold(Rule::LossBlocksSwitch),
                // The operator may have repaired the data just before the command.
                Some(OnLoss::Refuse) => self.is_about_attempt(prospect),
                Some(OnLoss::Accept) => false,
            };
            if minds_loss && prospect.loss.is_some() {
                return Some(SwitchObstacle::Loss(member));
            }
            if prospect.lacks_space {
                return Some(SwitchObstacle::NoSpace(member));
            }
            if forced.is_none() && (prospect.is_manual || !prospect.is_known) {
                return Some(SwitchObstacle::NotNow);
            }
        }

        let must_wait = head.confirmed.is_some()
            || self.node.transferring_to().is_some()
            || self.member.is_about_to_end();
        must_wait.then_some(SwitchObstacle::NotNow)
    }

    fn refusal_of_switch(&self, obstacle: SwitchObstacle) -> RequestError {
        let head = self.head.state().unwrap_or(&self.state);
        let message = match obstacle {
            SwitchObstacle::OtherFiles(member) => format!(
                "{} and {} have different YANG modules in their files: install the same ones on both",
                head.name_of(member),
                self.own_name()
            ),
            SwitchObstacle::Loss(member) => format!(
                "the switch to the YANG modules of {} would lose configuration: `quorate cluster status` \
                 names it, and `quorate cluster switch-models --accept-loss` switches nevertheless",
                head.name_of(member)
            ),
            SwitchObstacle::NoSpace(member) => format!(
                "the disk of {} has no space for the switch to the new YANG modules",
                head.name_of(member)
            ),
            SwitchObstacle::NotNow => match pending_commit(head) {
                Some(pending) => return fault::in_use(fault::pending_commit(&pending, None)),
                None => "leadership is moving to another member: try again".to_owned(),
            },
        };
        fault::operation_failed(message)
    }

    fn switch_facts(&self, now: Now, head: &State) -> SwitchFacts {
        let last = self.node.last_index();
        let is_idle = self.leader.is_idle_except(self.switchover.command)
            && self.applied == last
            && self.shown_by_all(now) >= last;
        let is_tried = self.prospects().all(|(member, prospect)| {
            // Writers must not wait for a member that does not catch up.
            let is_behind = member != self.switchover.own && self.peers.applied_by(member) < last;
            is_behind || self.is_about_attempt(prospect)
        });
        let drains = self.rules.hold(Rule::SwitchDrains);

        SwitchFacts {
            is_possible: true,
            is_in_use: !head.locks.is_empty()
                || head.partial_locks.node_count() > 0
                || head.candidate.is_some(),
            has_laggard: !self
                .peers
                .have_applied(LogIndex(self.applied.0.saturating_sub(SWITCH_LAG_ENTRIES))),
            is_quiet: is_idle || !drains,
            is_tried: is_tried || !drains || !self.rules.hold(Rule::LastDataAreTried),
            is_clear: !drains || self.peers.have_applied(last) && !self.peers.address.may_hold(),
        }
    }

    /// Asks the members for a dry run on the present data. It repeats that, because a message can be lost.
    fn order_dry_runs(&mut self, now: Now) {
        let order = self.dry_run_order();
        if self
            .switchover
            .sent_order
            .is_some_and(|(sent, again)| sent == order && now.monotonic < again)
        {
            return;
        }
        self.switchover.sent_order = Some((order, now.monotonic.plus_ms(LINKS_REPORT_MS)));

        self.switchover.order_dry_run(order);
        let others = self.prospects().filter(|(member, _)| *member != self.switchover.own);
        let messages: Vec<_> =
            others.map(|(to, _)| ToPeer { to, message: PeerMessage::DryRun(order) }).collect();
        self.effects.sends.extend(messages);
    }

    fn order_switch(&mut self, schema_id: Digest) {
        let order = SwitchOrder {
            models: self.switchover.served(&self.state, self.applied).followed_by(schema_id),
            last: self.node.last_position(),
            vacated: self.peers.address.vacated_at_end(),
        };
        for to in self.peers.connected() {
            if self.switchover.others.of(*to).is_some() {
                self.effects
                    .sends
                    .push(ToPeer { to: *to, message: PeerMessage::SwitchModels(order) });
            }
        }

        self.switch_models(order, true);
    }
}
