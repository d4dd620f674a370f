//! The leader coordinates the switch to new models (PROTOCOL K2, K3, K5).

use crate::agent::context::AgentContext;
use crate::agent::effects::{ModelSwitchRecord, ToPeer};
use crate::agent::status::pending_commit;
use crate::agent::switchover::plan::SwitchInputs;
use crate::agent::{Agent, errors};
use crate::limits::{LINKS_REPORT_MS, SWITCH_LAG_ENTRIES};
use crate::replication::message::{PeerMessage, SwitchOrder};
use crate::replication::state::State;
use crate::rules::Rule;
use quorate_model::base::cluster::models::{DryRunRequest, OnLoss, SwitchForecast};
use quorate_model::base::ids::{Digest, Incarnation, LogIndex, TxId};
use quorate_model::request::error::RequestError;

/// The reason why the cluster does not switch now.
#[derive(Debug, Clone, Copy)]
enum SwitchObstacle {
    DifferentModules(Incarnation),
    DataLoss(Incarnation),
    NoSpace(Incarnation),
    NoMemory(Incarnation),
    /// A confirmed commit is pending, leadership moves, or a member waits for a command or for its first dry run.
    Temporary,
}

impl Agent {
    /// Takes the next step of a switch to these models, if this member leads.
    pub(super) fn lead_switch(&mut self, schema_id: Digest) {
        let Some(head) = self.ctx.head.state() else { return };
        let obstacle = self.switch_obstacle(head);
        let inputs = SwitchInputs { is_possible: obstacle.is_none(), ..self.switch_inputs(head) };
        let is_due = self.ctx.core.switchover.plan.advance(self.ctx.core.now.monotonic, inputs);

        if let Some(obstacle) = obstacle
            && let Some(txid) = self.ctx.switchover.command.take()
        {
            let error = switch_error(&self.ctx, obstacle);
            self.leader.abort(&mut self.ctx, txid, vec![error]);
            self.route_events();
        }

        if is_due {
            self.order_switch(schema_id);
        } else if self.ctx.switchover.plan.awaits_dry_runs() {
            order_dry_runs(&mut self.ctx);
        } else if !self.ctx.switchover.plan.holds_requests() {
            for request in std::mem::take(&mut self.ctx.switchover.held_requests) {
                self.leader.handle_request(&mut self.ctx, request);
                self.route_events();
            }
        }
    }

    fn switch_obstacle(&self, head: &State) -> Option<SwitchObstacle> {
        let forced = self.ctx.switchover.plan.forced_on_loss;
        let needs_all = forced.is_none() && self.ctx.rules.hold(Rule::AllOffer);
        if let Some(member) = self.ctx.switchover.member_with_other_offer(head, |member| {
            needs_all || self.ctx.peers.reaches(&self.ctx.core, member)
        }) {
            return Some(SwitchObstacle::DifferentModules(member.incarnation));
        }

        for (member, forecast) in forecasts(&self.ctx) {
            if forecast.lacks_memory() {
                return Some(SwitchObstacle::NoMemory(member));
            }
            let refuses_loss = match forced {
                None => self.ctx.rules.hold(Rule::LossBlocksSwitch),
                // The operator may have repaired the data just before the command.
                Some(OnLoss::Refuse) => is_for_current_attempt(&self.ctx, forecast),
                Some(OnLoss::Accept) => false,
            };
            if refuses_loss && forecast.loss.is_some() {
                return Some(SwitchObstacle::DataLoss(member));
            }
            if forecast.lacks_space {
                return Some(SwitchObstacle::NoSpace(member));
            }
            if forced.is_none() && (forecast.is_manual || !forecast.is_known) {
                return Some(SwitchObstacle::Temporary);
            }
        }

        let must_wait = head.confirmed.is_some()
            || self.ctx.node.transferring_to().is_some()
            || self.member.is_stopping();
        must_wait.then_some(SwitchObstacle::Temporary)
    }

    fn switch_inputs(&self, head: &State) -> SwitchInputs {
        let last = self.ctx.node.last_index();
        let is_idle = self.leader.is_idle_except(self.ctx.switchover.command)
            && self.ctx.applied == last
            && self.ctx.peers.applied_by_all(&self.ctx.core) >= last;
        let has_dry_runs = forecasts(&self.ctx).all(|(member, forecast)| {
            // Writers must not wait for a member that does not catch up.
            let is_behind =
                member != self.ctx.switchover.own_id && self.ctx.peers.applied_by(member) < last;
            is_behind || is_for_current_attempt(&self.ctx, forecast)
        });
        let drains = self.ctx.rules.hold(Rule::SwitchDrains);
        let recent = LogIndex(self.ctx.applied.0.saturating_sub(SWITCH_LAG_ENTRIES));

        SwitchInputs {
            is_possible: true,
            is_in_use: !head.locks.is_empty()
                || head.partial_locks.node_count() > 0
                || head.candidate.is_some(),
            has_laggard: !self.ctx.peers.have_applied(recent)
                || self.ctx.pair.awaits_arming(&self.ctx.core, &self.ctx.peers),
            is_drained: is_idle || !drains,
            has_dry_runs: has_dry_runs || !drains || !self.ctx.rules.hold(Rule::LastDataAreTried),
            is_caught_up: !drains
                || self.ctx.peers.have_applied(last)
                    && !self.ctx.peers.virtual_ip.may_hold()
                    && !self.ctx.pair.partner_would_fence(&self.ctx.core, &self.ctx.peers),
        }
    }

    fn order_switch(&mut self, schema_id: Digest) {
        let order = SwitchOrder {
            models: self
                .ctx
                .switchover
                .served(&self.ctx.state, self.ctx.applied)
                .followed_by(schema_id),
            last: self.ctx.node.last_position(),
            vacated_term: self.ctx.peers.virtual_ip.vacated_term_at_exit(),
        };
        for to in self.ctx.peers.connected() {
            if self.ctx.switchover.peer_offers.get(*to).is_some() {
                self.ctx
                    .core
                    .effects
                    .sends
                    .push(ToPeer { to: *to, message: PeerMessage::SwitchModels(order) });
            }
        }

        self.switch_models(order, true);
    }
}

impl AgentContext {
    /// Handles a command to switch. Returns `None` if its answer waits until the switch is decided or
    /// refused, and ok if there are no new models.
    pub(in crate::agent) fn request_switch(
        &mut self,
        txid: TxId,
        on_loss: OnLoss,
    ) -> Option<Result<(), RequestError>> {
        let head = self.head.state().unwrap_or(&self.state);
        if let Some(member) =
            self.switchover.member_with_other_offer(head, |member| self.peers.reaches(self, member))
        {
            let error = switch_error(self, SwitchObstacle::DifferentModules(member.incarnation));
            return Some(Err(error));
        }
        if self.switchover.offer.is_none() {
            return Some(Ok(()));
        }
        if self.switchover.command.is_some() {
            let error = errors::in_use("another command waits for the switch".to_owned());
            return Some(Err(error));
        }

        self.switchover.command = Some(txid);
        self.switchover.plan.forced_on_loss = Some(on_loss);
        None
    }

    /// Ends this agent for a start with the models of the data. The other members follow (PROTOCOL K4).
    pub(in crate::agent) fn revert_switch(&mut self) {
        let served = self.switchover.served(&self.state, self.applied);
        let models = served.followed_by(self.state.schema_id);
        self.effects.models = Some(ModelSwitchRecord { models, ..ModelSwitchRecord::default() });
        self.halt(
            "the data cannot be converted, and the earlier YANG modules stay in force".to_owned(),
        );
    }
}

/// Returns the forecasts of this member and of the connected ones.
fn forecasts(ctx: &AgentContext) -> impl Iterator<Item = (Incarnation, &SwitchForecast)> {
    let members = std::iter::once(&ctx.switchover.own_id).chain(ctx.peers.connected());
    members
        .filter_map(|member| Some((*member, ctx.switchover.offer_of(*member)?.prospect.as_ref()?)))
}

fn dry_run_order(ctx: &AgentContext) -> DryRunRequest {
    let plan = &ctx.switchover.plan;
    DryRunRequest {
        last: ctx.node.last_index(),
        attempt: plan.attempt_started,
        on_loss: plan.forced_on_loss.unwrap_or_default(),
    }
}

/// Returns whether a forecast is about the data of the present attempt.
fn is_for_current_attempt(ctx: &AgentContext, forecast: &SwitchForecast) -> bool {
    ctx.switchover.plan.holds_requests() && forecast.order == Some(dry_run_order(ctx))
}

fn switch_error(ctx: &AgentContext, obstacle: SwitchObstacle) -> RequestError {
    let head = ctx.head.state().unwrap_or(&ctx.state);
    let message = match obstacle {
        SwitchObstacle::DifferentModules(member) => format!(
            "{} and {} have different YANG modules in their files: install the same ones on both",
            head.name_of(member),
            ctx.own_name()
        ),
        SwitchObstacle::DataLoss(member) => format!(
            "the switch to the YANG modules of {} would lose configuration: `quorate cluster status` \
             names it, and `quorate cluster switch-models --accept-loss` switches nevertheless",
            head.name_of(member)
        ),
        SwitchObstacle::NoSpace(member) => format!(
            "the disk of {} has no space for the switch to the new YANG modules",
            head.name_of(member)
        ),
        SwitchObstacle::NoMemory(member) => format!(
            "{} has too little memory for the switch to the new YANG modules",
            head.name_of(member)
        ),
        SwitchObstacle::Temporary => match pending_commit(head) {
            Some(pending) => return errors::in_use(errors::pending_commit_message(&pending, None)),
            None => "leadership is moving to another member: try again".to_owned(),
        },
    };
    errors::operation_failed(message)
}

/// Asks the members for a dry run on the present data. Repeats the request, since it can be lost.
fn order_dry_runs(ctx: &mut AgentContext) {
    let order = dry_run_order(ctx);
    if ctx
        .switchover
        .sent_order
        .is_some_and(|(sent, again)| sent == order && ctx.now.monotonic < again)
    {
        return;
    }
    ctx.switchover.sent_order = Some((order, ctx.now.monotonic.plus_ms(LINKS_REPORT_MS)));

    ctx.switchover.record_dry_run_order(order);
    let others = forecasts(ctx).filter(|(member, _)| *member != ctx.switchover.own_id);
    let messages: Vec<_> =
        others.map(|(to, _)| ToPeer { to, message: PeerMessage::DryRun(order) }).collect();
    ctx.effects.sends.extend(messages);
}
