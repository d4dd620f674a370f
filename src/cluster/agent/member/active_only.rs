//! Tells the active-only applications of this member when they get hooks (PROTOCOL AO2 to AO5).

use crate::agent::member::MemberRole;
use crate::agent::peers::tenure::Tenure;
use crate::agent::surroundings::AgentContext;
use crate::limits::{KEEPALIVE_MS, PARTICIPANTS_MAX, PERMIT_STEP_MS};
use crate::replication::activity::Hooks;
use crate::rules::Rule;
use quorate_model::api::hook::{Attached, Hook, HookCall, ParticipantId, RoleOrder, RoleStep};
use quorate_model::base::time::Timestamp;
use quorate_model::management::split::{AddressClaim, HardwareClaim};
use std::collections::BTreeMap;

/// The active-only applications that have attached in this boot, by their names.
#[derive(Default)]
pub(super) struct ActiveOnly {
    all: BTreeMap<String, Instance>,
    /// True while this member has contact with a second cluster.
    is_contested: bool,
}

struct Instance {
    /// `None` while it is absent.
    connection: Option<ParticipantId>,
    deadline_ms: u64,
    stage: Stage,
    /// The time by which the hooks of a second cluster should have returned.
    repeat_at: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// It does not know its role yet.
    New,
    Standby,
    /// This is the tenure as the application knows it.
    Active(Tenure),
    /// It is standby, but its last hook may not have returned.
    Releasing,
}

impl ActiveOnly {
    pub(super) fn attach(&mut self, connection: ParticipantId, registration: &Attached) {
        self.all.remove(&registration.name);
        if !registration.is_active_only {
            return;
        }

        if self.all.len() >= PARTICIPANTS_MAX {
            self.all.retain(|_, it| it.connection.is_some());
        }
        let instance = Instance {
            connection: Some(connection),
            deadline_ms: registration.deadline_ms,
            stage: Stage::New,
            repeat_at: None,
        };
        self.all.insert(registration.name.clone(), instance);
    }

    fn connected_as(&mut self, connection: ParticipantId) -> Option<&mut Instance> {
        self.all.values_mut().find(|it| it.connection == Some(connection))
    }

    fn hooks(&self) -> BTreeMap<String, Hooks> {
        let hooks = |it: &Instance| match it.stage {
            Stage::Active(_) | Stage::Releasing => Hooks::MayRun,
            Stage::New | Stage::Standby => Hooks::Rest,
        };
        self.all.iter().map(|(name, it)| (name.clone(), hooks(it))).collect()
    }
}

impl Instance {
    /// Takes the next step, if one is due.
    fn step(&mut self, ctx: &AgentContext, name: &str, is_disturbed: bool) -> Option<RoleStep> {
        let now = ctx.now.monotonic;
        let (stage, step) = match (self.stage, ctx.peers.tenures.present) {
            (Stage::Active(known), Some(tenure)) if known.number == tenure.number => {
                if self.repeat_at.take_if(|at| *at <= now).is_some() || is_disturbed {
                    return Some(RoleStep::Repeat);
                }
                let has_changed = known.term != tenure.term
                    || known.until.0.abs_diff(tenure.until.0) >= PERMIT_STEP_MS;
                has_changed.then_some((Stage::Active(tenure), RoleStep::Extend(tenure.until)))?
            }
            (Stage::Active(_), _) => (Stage::Releasing, RoleStep::Standby),
            (Stage::New | Stage::Standby, Some(tenure)) if self.may_activate(ctx, name, tenure) => {
                let Tenure { number, until, .. } = tenure;
                (Stage::Active(tenure), RoleStep::Activate { tenure: number, until })
            }
            (Stage::New, _) => (Stage::Standby, RoleStep::Standby),
            (Stage::Standby | Stage::Releasing, _) => return None,
        };

        self.stage = stage;
        Some(step)
    }

    fn may_activate(&self, ctx: &AgentContext, name: &str, tenure: Tenure) -> bool {
        ctx.now.monotonic.ms_since(tenure.since) >= self.deadline_ms
            || !ctx.peers.may_run_elsewhere(ctx, name, self.deadline_ms)
            || !ctx.rules.hold(Rule::HookReturnsFirst)
    }
}

impl MemberRole {
    /// Follows the role of this member. It is fast if no member has an active-only application.
    pub(in crate::agent) fn look_after_active_only(&mut self, ctx: &mut AgentContext) {
        let has_any = !self.active_only.all.is_empty();
        if !has_any && ctx.peers.remote_hooks.is_unused() {
            return;
        }

        if has_any {
            ctx.peers.renew_tenure(&mut ctx.core, &ctx.pair);
            for connection in self.give_orders(ctx) {
                self.stand_by(ctx, connection);
            }
        }
        if !ctx.node.is_leader() {
            self.participants.applications.end_waits();
        }
        ctx.peers.report_hooks(&mut ctx.core, self.active_only.hooks());
    }

    /// Returns the connections that have become standby.
    fn give_orders(&mut self, ctx: &mut AgentContext) -> Vec<ParticipantId> {
        let now = ctx.now.monotonic;
        let rested = ctx.peers.take_rested(now);
        let is_contested = ctx.info.foreign_members.has_recent(now);
        let meets_rival =
            !std::mem::replace(&mut self.active_only.is_contested, is_contested) && is_contested;

        let mut retired = Vec::new();
        for (name, it) in &mut self.active_only.all {
            let Some(participant) = it.connection else { continue };
            if meets_rival && matches!(it.stage, Stage::Active(_)) {
                it.repeat_at = Some(now.plus_ms(it.deadline_ms));
            }

            let is_late = rested.contains(name) && ctx.rules.hold(Rule::LateHookIsRepaired);
            let Some(step) = it.step(ctx, name, is_late || meets_rival) else { continue };
            if it.stage == Stage::Releasing {
                it.repeat_at = None;
                retired.push(participant);
            }

            let (lineage, term) = (ctx.parameters.lineage, ctx.node.term());
            let call = Hook::Role(RoleOrder { lineage, term, step });
            ctx.effects.hooks.push(HookCall { participant, call });
        }
        retired
    }

    /// Returns when a member without others, which has no ticks, must look at its role again.
    pub(in crate::agent) fn active_only_due(
        &self,
        ctx: &AgentContext,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let ActiveOnly { all, is_contested } = &self.active_only;
        let is_open = ctx.peers.tenures.present.is_none() || *is_contested;
        (ctx.peers.alone && !all.is_empty() && is_open).then(|| now.plus_ms(KEEPALIVE_MS))
    }

    /// Lets an application vote that has got the whole content of this tenure.
    pub(in crate::agent) fn application_is_ready(
        &mut self,
        connection: ParticipantId,
        tenure: u64,
    ) {
        let stage = self.active_only.connected_as(connection).map(|it| it.stage);
        if matches!(stage, Some(Stage::Active(known)) if known.number == tenure) {
            self.participants.applications.end_standby(connection);
        }
    }

    /// Notes that the last hook of an application has returned.
    pub(in crate::agent) fn application_has_released(&mut self, connection: ParticipantId) {
        if let Some(it) = self.active_only.connected_as(connection)
            && it.stage == Stage::Releasing
        {
            it.stage = Stage::Standby;
        }
    }

    /// Notes the end of a connection. They outlast an agent that stops, so the application has ended.
    pub(super) fn active_only_left(&mut self, connection: ParticipantId) {
        if let Some(it) = self.active_only.connected_as(connection) {
            it.connection = None;
            it.stage = Stage::Standby;
        }
    }

    /// Returns whether an application has yet to say that its last hook has returned.
    pub(in crate::agent) fn is_releasing(&self) -> bool {
        self.active_only.all.values().any(|it| it.stage == Stage::Releasing)
    }

    /// Returns whether an application is active only. Until it has attached here, the other members know that.
    pub(super) fn is_active_only(&self, ctx: &AgentContext, name: &String) -> bool {
        self.active_only.all.contains_key(name)
            || self.participants.applications.unseen.contains(name)
                && ctx.peers.remote_hooks.is_active_only(name)
    }

    /// Returns what this member tells a second cluster (PROTOCOL T11).
    pub(in crate::agent) fn claim(&self, ctx: &AgentContext) -> AddressClaim {
        let leads = ctx.leading_term().is_some();
        let active_since = ctx.peers.tenures.present.map(|it| it.since);

        // A card may meet its partner before its applications have attached.
        let shares_hardware = !self.active_only.all.is_empty() || ctx.pair.may_start_alone(ctx);
        let hardware = shares_hardware.then_some(HardwareClaim { leads, active_since });
        AddressClaim { hardware, ..ctx.peers.address.claim(leads) }
    }
}
