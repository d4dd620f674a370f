//! Switches this member's active-only applications between active and standby (PROTOCOL AO2 to AO5).

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::agent::peers::tenure::Tenure;
use crate::limits::{KEEPALIVE_MS, PARTICIPANTS_MAX, PERMIT_STEP_MS};
use crate::replication::message::active_only::HookState;
use crate::rules::Rule;
use quorate_model::api::hook::{
    ApplicationRegistration, Hook, HookCall, ParticipantId, RoleCommand, RoleStep,
};
use quorate_model::base::time::Timestamp;
use quorate_model::state::cluster::split::{AddressClaim, HardwareClaim};
use std::collections::BTreeMap;

/// The active-only applications that have attached in this boot, by their names.
#[derive(Default)]
pub(in crate::agent::member) struct ActiveOnly {
    instances: BTreeMap<String, ActiveOnlyApplication>,
    /// True while this member has contact with a second cluster.
    sees_foreign_cluster: bool,
}

struct ActiveOnlyApplication {
    /// `None` while the application is disconnected.
    connection: Option<ParticipantId>,
    deadline_ms: u64,
    stage: Stage,
    /// When to repeat the activation, because a second cluster's hooks should have returned by then.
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
    Deactivating,
}

impl ActiveOnly {
    pub(in crate::agent::member) fn attach(
        &mut self,
        connection: ParticipantId,
        registration: &ApplicationRegistration,
    ) {
        self.instances.remove(&registration.name);
        if !registration.is_active_only {
            return;
        }

        if self.instances.len() >= PARTICIPANTS_MAX {
            self.instances.retain(|_, it| it.connection.is_some());
        }
        let instance = ActiveOnlyApplication {
            connection: Some(connection),
            deadline_ms: registration.deadline_ms,
            stage: Stage::New,
            repeat_at: None,
        };
        self.instances.insert(registration.name.clone(), instance);
    }

    fn by_connection(&mut self, connection: ParticipantId) -> Option<&mut ActiveOnlyApplication> {
        self.instances.values_mut().find(|it| it.connection == Some(connection))
    }

    fn hooks(&self) -> BTreeMap<String, HookState> {
        let hooks = |it: &ActiveOnlyApplication| match it.stage {
            Stage::Active(_) | Stage::Deactivating => HookState::MayRun,
            Stage::New | Stage::Standby => HookState::Idle,
        };
        self.instances.iter().map(|(name, it)| (name.clone(), hooks(it))).collect()
    }
}

impl ActiveOnlyApplication {
    /// Advances the stage, and returns the role change to send, if one is due.
    fn step(&mut self, ctx: &AgentContext, name: &str, must_repeat: bool) -> Option<RoleStep> {
        let now = ctx.now.monotonic;
        let (stage, step) = match (self.stage, ctx.peers.tenures.current) {
            (Stage::Active(known), Some(tenure)) if known.number == tenure.number => {
                if self.repeat_at.take_if(|at| *at <= now).is_some() || must_repeat {
                    return Some(RoleStep::Repeat);
                }
                let has_changed = known.term != tenure.term
                    || known.until.0.abs_diff(tenure.until.0) >= PERMIT_STEP_MS;
                has_changed.then_some((Stage::Active(tenure), RoleStep::Extend(tenure.until)))?
            }
            (Stage::Active(_), _) => (Stage::Deactivating, RoleStep::Standby),
            (Stage::New | Stage::Standby, Some(tenure)) if self.may_activate(ctx, name, tenure) => {
                let Tenure { number, until, .. } = tenure;
                (Stage::Active(tenure), RoleStep::Activate { tenure: number, until })
            }
            (Stage::New, _) => (Stage::Standby, RoleStep::Standby),
            (Stage::Standby | Stage::Deactivating, _) => return None,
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
    /// Makes the applications follow this member's role. Returns at once if no member has one.
    pub(in crate::agent) fn update_active_only(&mut self, ctx: &mut AgentContext) {
        let has_any = !self.active_only.instances.is_empty();
        if !has_any && ctx.peers.remote_hooks.is_unused() {
            return;
        }

        if has_any {
            ctx.peers.renew_tenure(&mut ctx.core, &ctx.pair);
            for connection in self.send_role_changes(ctx) {
                self.set_standby(ctx, connection);
            }
        }
        if !ctx.node.is_leader() {
            self.participants.applications.reset_standby_waits();
        }
        ctx.peers.report_hooks(&mut ctx.core, self.active_only.hooks());
    }

    /// Sends the role changes that are due. Returns the connections that have become standby.
    fn send_role_changes(&mut self, ctx: &mut AgentContext) -> Vec<ParticipantId> {
        let now = ctx.now.monotonic;
        let ended_hooks = ctx.peers.take_ended_hooks(now);
        let is_contested = ctx.info.foreign_members.has_recent(now);
        let is_newly_contested =
            !std::mem::replace(&mut self.active_only.sees_foreign_cluster, is_contested)
                && is_contested;

        let mut deactivated = Vec::new();
        for (name, it) in &mut self.active_only.instances {
            let Some(participant) = it.connection else { continue };
            if is_newly_contested && matches!(it.stage, Stage::Active(_)) {
                it.repeat_at = Some(now.plus_ms(it.deadline_ms));
            }

            let is_late = ended_hooks.contains(name) && ctx.rules.hold(Rule::LateHookIsRepaired);
            let Some(step) = it.step(ctx, name, is_late || is_newly_contested) else { continue };
            if it.stage == Stage::Deactivating {
                it.repeat_at = None;
                deactivated.push(participant);
            }

            let (lineage, term) = (ctx.parameters.lineage, ctx.node.term());
            let call = Hook::Role(RoleCommand { lineage, term, step });
            ctx.effects.hooks.push(HookCall { participant, call });
        }
        deactivated
    }

    /// Returns when a single node, which has no ticks, must check its role again.
    pub(in crate::agent) fn active_only_due(
        &self,
        ctx: &AgentContext,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let ActiveOnly { instances: all, sees_foreign_cluster: is_contested } = &self.active_only;
        let is_open = ctx.peers.tenures.current.is_none() || *is_contested;
        (ctx.peers.is_standalone && !all.is_empty() && is_open).then(|| now.plus_ms(KEEPALIVE_MS))
    }

    /// Lets an application validate, because it has received the full configuration in this tenure.
    pub(in crate::agent) fn on_application_ready(
        &mut self,
        connection: ParticipantId,
        tenure: u64,
    ) {
        let stage = self.active_only.by_connection(connection).map(|it| it.stage);
        if matches!(stage, Some(Stage::Active(known)) if known.number == tenure) {
            self.participants.applications.end_standby(connection);
        }
    }

    /// Records that the last hook of an application has returned.
    pub(in crate::agent) fn on_application_deactivated(&mut self, connection: ParticipantId) {
        if let Some(it) = self.active_only.by_connection(connection)
            && it.stage == Stage::Deactivating
        {
            it.stage = Stage::Standby;
        }
    }

    /// Records a disconnect. Connections outlive a stopping agent, so the application itself has exited.
    pub(in crate::agent::member) fn on_active_only_disconnected(
        &mut self,
        connection: ParticipantId,
    ) {
        if let Some(it) = self.active_only.by_connection(connection) {
            it.connection = None;
            it.stage = Stage::Standby;
        }
    }

    /// Returns whether an application has yet to report that its last hook has returned.
    pub(in crate::agent) fn is_deactivating(&self) -> bool {
        self.active_only.instances.values().any(|it| it.stage == Stage::Deactivating)
    }

    /// Returns whether an application is active-only. Until it attaches here, the peers report that.
    pub(in crate::agent::member) fn is_active_only(
        &self,
        ctx: &AgentContext,
        name: &String,
    ) -> bool {
        self.active_only.instances.contains_key(name)
            || self.participants.applications.not_yet_attached.contains(name)
                && ctx.peers.remote_hooks.is_active_only(name)
    }

    /// Returns the claim on the virtual addresses that this member sends to a second cluster (PROTOCOL T11).
    pub(in crate::agent) fn address_claim(&self, ctx: &AgentContext) -> AddressClaim {
        let leads = ctx.leading_term().is_some();
        let active_since = ctx.peers.tenures.current.map(|it| it.since);

        // A card may meet its partner before its applications have attached.
        let shares_hardware =
            !self.active_only.instances.is_empty() || ctx.pair.may_start_alone(ctx);
        let hardware = shares_hardware.then_some(HardwareClaim { leads, active_since });
        AddressClaim { hardware, ..ctx.peers.virtual_ip.claim(leads) }
    }
}
