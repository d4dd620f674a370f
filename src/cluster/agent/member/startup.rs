//! Decides when the participants of this member get the configuration, and when NETCONF opens
//! (PROTOCOL M3, U0).
//!
//! Both happen when the `NodeUp` of this boot is applied, which needs a leader. If there is no
//! leader for `START_WAIT_MS`, the member does both without one, because its participants may
//! configure the network between the members. Until there is a leader, its clients can read what
//! the setting `minority-reads` allows, and change nothing.
//!
//! A participant may take a long time to start. Only NETCONF clients of this member wait for it.
//! Meanwhile, the member votes, applies entries and reports its state. Changes on other members do
//! not wait either: the log states for each participant whether it has started, and only those that
//! have started are asked about changes.

use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::event::Answer;
use crate::agent::member::MemberRole;
use crate::agent::role_event::RoleEvent;
use crate::limits::{PARTICIPANT_START_TIMEOUT_S, START_WAIT_MS};
use crate::logging;
use crate::rules::Rule;
use quorate_model::api::hook::{CallId, Hook, HookCall, ParticipantId};
use quorate_model::base::ids::LogIndex;
use quorate_model::base::time::Timestamp;
use quorate_model::yang::tree::Tree;
use std::collections::BTreeMap;

/// Milliseconds for which NETCONF waits for participants that start slowly.
const START_TIMEOUT_MS: u64 = PARTICIPANT_START_TIMEOUT_S * 1000;

/// The configuration that the participants have received.
pub(in crate::agent) struct DeliveredConfig {
    delivered_at: Timestamp,
    /// The configuration that the participants use, or will use when they have processed all calls.
    pub(in crate::agent) tree: Tree,
    /// The `generation` of the pending confirmed commit, if `tree` leaves this commit out, because
    /// the member cannot know whether it was confirmed.
    pub(super) omitted_commit: Option<LogIndex>,
    /// The participants that have not processed the full configuration yet.
    starting_participants: BTreeMap<CallId, ParticipantId>,
}

impl DeliveredConfig {
    /// Records that the participants get a new revision. Returns their previous configuration.
    pub(in crate::agent) fn replace(&mut self, tree: &Tree) -> Tree {
        self.omitted_commit = None;
        std::mem::replace(&mut self.tree, tree.clone())
    }

    /// Returns whether the participant has processed the full configuration.
    pub(super) fn has_started(&self, participant: ParticipantId) -> bool {
        !self.starting_participants.values().any(|starting| *starting == participant)
    }
}

impl MemberRole {
    /// Gives every participant the full configuration: at the start, or because a snapshot has
    /// replaced the state. Without a leader, this is the configuration from before a pending
    /// confirmed commit, as after the restart of a single node (RFC 6241, 8.4.1).
    pub(in crate::agent) fn start_participants(&mut self, ctx: &mut AgentContext) {
        self.withdraw_all(ctx, |_| true);
        let stale = starts_without_leader(ctx);
        let pending = ctx.state.confirmed.as_ref().filter(|_| stale);
        let omitted_commit = pending.map(|pending| pending.generation);
        let (revision, tree) = match pending {
            Some(pending) => (pending.base_revision, pending.base.view(ctx.own_name())),
            None => (ctx.state.revision, ctx.own_view()),
        };
        let tree = self.with_provisional(ctx, tree);
        let mut starting = BTreeMap::new();
        for participant in self.participants.ids() {
            let id = self.participants.next_call_id();
            starting.insert(id, participant);
            let call = Hook::Start { id, revision, tree: tree.clone(), stale };
            ctx.effects.hooks.push(HookCall { participant, call });
        }
        // Nothing waits for applications, so this call needs no id of its own.
        let call = Hook::Start { id: CallId(0), revision, tree: tree.clone(), stale };
        ctx.effects.hooks.push(HookCall { participant: ParticipantId::APPLICATIONS, call });
        self.participants.delivered_config = Some(DeliveredConfig {
            delivered_at: ctx.now.monotonic,
            tree,
            omitted_commit,
            starting_participants: starting,
        });
        ctx.origin.are_participants_known = false;
        ctx.role_events.push(RoleEvent::ParticipantsChanged);
    }

    /// Handles a snapshot that has replaced the state. The participants get the full configuration
    /// again if the snapshot has changed the data, or if the confirmed commit that was left out is
    /// no longer pending.
    pub(in crate::agent) fn resync_participants(
        &mut self,
        ctx: &mut AgentContext,
        has_other_data: bool,
    ) {
        let Some(delivered) = &self.participants.delivered_config else { return };
        let pending = ctx.state.confirmed.as_ref().map(|pending| pending.generation);
        let is_decided = delivered.omitted_commit.is_some() && delivered.omitted_commit != pending;
        if is_decided || delivered.omitted_commit.is_none() && has_other_data {
            self.start_participants(ctx);
        }
    }

    /// Handles the answer to a call, if that call has started a participant.
    pub(in crate::agent) fn on_participant_started(
        &mut self,
        ctx: &mut AgentContext,
        call: CallId,
    ) {
        let delivered = self.participants.delivered_config.as_mut();
        if delivered.and_then(|delivered| delivered.starting_participants.remove(&call)).is_some() {
            ctx.role_events.push(RoleEvent::ParticipantsChanged);
        }
    }

    /// Returns running as readers see it. Without a leader, this is the configuration that the
    /// participants use.
    pub(in crate::agent) fn effective_running(&self, ctx: &AgentContext) -> Tree {
        match ctx.leaderless_since {
            Some(_) => self.with_provisional(ctx, self.view_in_use(ctx)),
            None => ctx.own_view(),
        }
    }

    /// Opens NETCONF when this node is ready or has waited long enough for a leader, and when the
    /// participants have started or have had enough time to start.
    pub(in crate::agent) fn open_netconf_when_due(&mut self, ctx: &mut AgentContext) {
        if ctx.is_serving {
            return;
        }
        let starts_without_leader = starts_without_leader(ctx);
        if self.participants.delivered_config.is_none() && starts_without_leader {
            let revision = ctx.state.revision.0;
            logging::warn!(
                revision,
                "no leader: starting with the local configuration, which cannot be changed until \
                 there is a leader"
            );
            self.start_participants(ctx);
        }
        let Some(delivered) = &self.participants.delivered_config else { return };
        let is_late = ctx.now.monotonic.ms_since(delivered.delivered_at) >= START_TIMEOUT_MS;
        let is_up = starts_without_leader || ctx.phase == Phase::Ready;
        let has_started = delivered.starting_participants.is_empty()
            && (starts_without_leader || ctx.origin.are_participants_known);
        let may_open = is_up && (has_started || is_late);
        if !may_open || ctx.parameters.seeds.awaits_other_seeds(&ctx.state, &ctx.node.conf_state())
        {
            return;
        }
        let are_connected =
            ctx.state.members.iter().all(|it| ctx.peers.reaches(ctx, it.incarnation));
        if ctx.core.switchover.delays_opening(
            ctx.core.now.monotonic,
            &ctx.core.state,
            are_connected,
        ) {
            return;
        }
        for participant in delivered.starting_participants.values() {
            let name = self.participants.name_of_linked(*participant);
            logging::error!(
                participant = name,
                "participant did not start in time: NETCONF opens nevertheless, and the \
                 participant is not asked about changes until it has started"
            );
        }
        ctx.is_serving = true;
        ctx.effects.ready = true;
        ctx.view_is_stale = true;
        self.answer_cluster_init(ctx);
    }

    /// Answers the `cluster-init` that has founded the cluster here, if it still waits.
    pub(in crate::agent) fn answer_cluster_init(&mut self, ctx: &mut AgentContext) {
        if let Some(reply) = self.init_reply.take() {
            ctx.answer(reply, Answer::Ok);
        }
    }

    /// Returns when NETCONF opens even if participants have not started.
    pub(in crate::agent) fn netconf_open_due(&self, ctx: &AgentContext) -> Option<Timestamp> {
        let delivered = self.participants.delivered_config.as_ref().filter(|_| !ctx.is_serving)?;
        let awaits_seeds =
            ctx.parameters.seeds.awaits_other_seeds(&ctx.state, &ctx.node.conf_state());
        (!awaits_seeds).then(|| delivered.delivered_at.plus_ms(START_TIMEOUT_MS))
    }
}

/// Returns whether there has been no leader for so long that this member starts without one.
fn starts_without_leader(ctx: &AgentContext) -> bool {
    let is_long = |since: Timestamp| ctx.now.monotonic.ms_since(since) >= START_WAIT_MS;
    ctx.leaderless_since.is_some_and(is_long)
            && ctx.is_operating()
            // A node that has joined, but has no state yet, has no configuration either.
            && ctx.state.member(ctx.parameters.incarnation).is_some()
            // A node without data and without a cluster may have lost its disk.
            && !ctx.is_unfounded()
            // The participants do not know the earlier YANG modules. The cluster must convert the
            // data first.
            && ctx.state.previous_schema.is_none()
            && ctx.rules.hold(Rule::StartsAlone)
}
