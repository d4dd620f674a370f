//! The agent makes all decisions. It handles events (`handle_input`) and returns effects
//! (`take_effects`). It uses no clock, random numbers, sockets or files.
//!
//! Its roles `session`, `leader` and `member` own their state and their behaviour. For each step, a
//! role borrows the `AgentContext`. Only `Agent` knows more than one role.
//!
//! A node first applies its log. It is `Ready` when its `NodeUp` is applied and a confirmed commit
//! that the restart ended is rolled back. Then NETCONF opens. A single node decides requests on its
//! candidate at once. The leader evaluates all others on its `head`, the state after everything
//! proposed. These requests are answered when their log entry is applied.

mod dispatch;
pub mod effects;
pub mod event;
pub mod recovery;
mod request;
mod tracking;

mod context;
mod core;
mod errors;
pub mod evaluation;
pub mod input;
#[cfg(any(test, feature = "sim"))]
pub(crate) mod inspect;
mod leader;
pub mod member;
mod pair;
mod parameters;
mod peers;
pub mod recording;
mod role_event;
mod session;
pub mod setting_names;
pub mod sharing;
mod status;
mod switchover;

#[cfg(test)]
mod tests;

use crate::agent::context::AgentContext;
use crate::agent::effects::{Effects, Persist};
use crate::agent::evaluation::Outcome;
use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::evaluation::queue::EvaluationId;
use crate::agent::input::AgentInit;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::timeouts::rollback_deadline;
use crate::agent::member::MemberRole;
use crate::agent::member::log_writes::is_long_write;
use crate::agent::member::participants::Participants;
use crate::agent::request::validation::RequiredPaths;
use crate::agent::session::SessionRole;
use crate::agent::sharing::{ShareEvent, Sharing};
use crate::raft::{RaftStartError, Ready};
pub use errors::UNFOUNDED;
pub use parameters::{KeptAcrossSwitch, ModelParameters, Parameters, SeedParameters};
use quorate_model::base::ids::{Incarnation, Term};
use quorate_model::base::steps::Stopped;
use quorate_model::base::time::{Now, Timestamp};
use std::sync::Arc;
pub use tracking::validators::OwnValidators;

/// The agent. It passes each input to the roles that it concerns, in a fixed order. After a step of
/// a role that can queue a `RoleEvent`, it calls `route_events`.
pub struct Agent {
    ctx: AgentContext,
    session: SessionRole,
    leader: LeaderRole,
    member: MemberRole,
    sharing: Sharing,
    /// The term and the leader that `poll_leader_change` has seen last.
    last_seen_leader: (Term, Option<Incarnation>),
    /// True if the last effects have applied stored entries, before any leader was known.
    has_replayed: bool,
    /// A member that has taken over, and the secret of its token for this one (PROTOCOL T9).
    takeover_invitation: Option<(Incarnation, [u8; 16])>,
}

impl Agent {
    /// Creates an agent that has not started yet.
    ///
    /// # Errors
    /// If the log contradicts itself.
    pub fn new(mut init: AgentInit) -> Result<Self, RaftStartError> {
        let conversion = init.conversion.take();
        let copies = std::mem::take(&mut init.parameters.models.carried_over.copies);
        let ctx = AgentContext::new(init)?;
        let parameters = &ctx.parameters;

        let required = parameters.required_applications.iter().map(|application| {
            (application.name.clone(), RequiredPaths::new(&ctx.schema, &application.paths))
        });
        let participants = Participants::new(parameters.participants.clone(), required.collect());

        let view = ctx.own_view();
        let running = (ctx.state.revision, &view);
        Ok(Self {
            session: SessionRole::new(parameters.datastores.may_commit().then_some(running)),
            leader: LeaderRole::default(),
            member: MemberRole::new(participants, conversion),
            sharing: Sharing::with_copies(copies),
            last_seen_leader: (Term(0), None),
            has_replayed: false,
            takeover_invitation: None,
            ctx,
        })
    }

    /// Handles the passage of time. Call it at the time that `wake_at` returns, or later.
    pub(crate) fn tick(&mut self, now: Now) {
        self.ctx.now = now;
        if !self.ctx.is_operating() {
            self.ctx.peers.skip_ticks(now);
            return self.member.report_quarantine(&mut self.ctx);
        }

        self.session.submit_leads_setting(&mut self.ctx);
        self.route_events();

        self.ctx.poll_witness_role();
        let condition = self.member.condition(&self.ctx);
        if self.ctx.pair.awaits_partner() {
            self.ctx.peers.skip_ticks(now);
        }
        self.ctx.peers.tick_raft(&mut self.ctx.core, condition);
        self.leader.expire_validations(&mut self.ctx);
        self.route_events();

        self.member.expire_calls(&mut self.ctx);
        self.route_events();

        self.poll_leader_change();
        self.session.retry_or_expire_pending(&mut self.ctx);
        self.route_events();

        self.leader.send_complete_acks(&mut self.ctx);
        self.leader.send_overdue_acks(&mut self.ctx);
        self.route_events();

        self.session.expire_kills(&mut self.ctx);
        self.route_events();

        self.session.expire_reads(&mut self.ctx);
        self.poll_divergence();
        self.member.poll_low_space(&mut self.ctx);
        let condition = self.member.condition(&self.ctx);
        if let Some(silent) = self.ctx.peers.poll_links(&mut self.ctx.core, condition) {
            self.leader.record_silent(now.monotonic, silent.into_iter());
        }

        self.member.fall_back_when_due(&mut self.ctx);
        self.probe_slow_disk();
        self.register_validators();
        self.handle_share_event(ShareEvent::Tick);
        self.run_housekeeping();
    }

    /// Returns the time at which `tick` has something to do.
    pub fn wake_at(&self, now: Now) -> Option<Timestamp> {
        if !self.ctx.is_operating() {
            return Some(self.member.next_quarantine_report());
        }

        let due = [
            self.ctx.peers.tick_due(&self.ctx.core),
            rollback_deadline(&self.ctx, now),
            self.leader.validation_deadline(),
            self.member.participants_deadline(),
            self.member.probation_end_due(&self.ctx, now.monotonic),
            self.session.pending_due(&self.ctx),
            self.ack_due(now),
            self.ctx.peers.deferred_commit_due(),
            self.session.kill_due(),
            self.session.reads_due(),
            self.member.netconf_open_due(&self.ctx),
            self.ctx
                .switchover
                .next_deadline(now.monotonic)
                .filter(|_| self.ctx.peers.is_standalone),
            self.member.local_data_due(&self.ctx),
            self.member.commit_index_due(),
            self.member.active_only_due(&self.ctx, now.monotonic),
            self.ctx.pair.partner_wait_due(now.monotonic),
        ];
        due.into_iter().flatten().min()
    }

    /// Returns whether this member had nothing to do after its last step.
    pub fn is_idle(&self) -> bool {
        self.ctx.peers.is_idle
    }

    /// Returns whether this member is the leader.
    pub fn is_leader(&self) -> bool {
        self.ctx.node.is_leader()
    }

    /// Returns whether this is an idle leader whose next `tick` is not due yet.
    pub fn awaits_heartbeat(&self, now: Now) -> bool {
        let is_early = || self.wake_at(now).is_some_and(|due| now.monotonic < due);
        self.is_idle() && self.ctx.node.is_leader() && is_early()
    }

    /// Returns the effects of all events since the last call.
    pub fn take_effects(&mut self, now: Now) -> Effects {
        self.ctx.now = now;
        debug_assert!(self.ctx.role_events.is_empty(), "each input passes its notices on");
        self.reset_leaderless_timer();
        if self.ctx.parameters.seeds.is_pair() {
            let condition = self.member.condition(&self.ctx);
            self.ctx.pair.poll(&mut self.ctx.core, &mut self.ctx.peers, condition);
            self.poll_partner_wait();
            self.poll_leader_change();
        }
        self.run_deferred_work();
        self.resume_after_startup_load();
        while self.ctx.is_operating()
            && !self.member.has_long_write()
            && let Some(ready) = self.ctx.node.ready()
        {
            self.handle_ready(ready);
            self.poll_leader_change();
            self.ctx.campaign_if_sole_voter();
            self.run_housekeeping();
            self.try_become_ready();
            self.run_deferred_work();
        }

        // A switch ends this agent, so it comes after all entries that Raft has ready.
        if self.ctx.is_operating()
            && !self.member.has_long_write()
            && self.ctx.effects.persist.is_empty()
        {
            self.poll_model_switch();
            self.route_events();
        }

        self.member.update_active_only(&mut self.ctx);
        self.route_events();

        if self.ctx.node.take_snapshot_wanted() {
            self.ctx.effects.snapshot_wanted = true;
        }

        self.ctx.pair.update_state(&mut self.ctx.core, &self.ctx.peers);
        if self.ctx.view_is_stale {
            self.ctx.measure_running();
            self.ctx.effects.view = Some(Arc::new(self.view()));
            self.ctx.view_is_stale = false;
        }

        self.member.preview_entries(&mut self.ctx);
        let condition = self.member.condition(&self.ctx);
        self.ctx.peers.publish(&mut self.ctx.core, &self.ctx.pair, condition);
        self.member.report_quarantine(&mut self.ctx);
        self.ctx.pair.send_report(&mut self.ctx.core, &self.ctx.peers);
        self.member.take_finished_effects(&mut self.ctx)
    }

    /// Does the work that waits for the end of an input. The end of a validation can free the
    /// candidate, and a commit of the candidate can begin a validation.
    fn run_deferred_work(&mut self) {
        loop {
            self.session.discard_stale_candidate(&mut self.ctx);
            while self.session.dispatch_waiting_request(&mut self.ctx) {
                self.route_events();
            }
            self.leader.process_candidate_queue(&mut self.ctx);
            self.route_events();
            if self.ctx.own_verdicts.is_empty() && self.ctx.own_validator_statuses.is_empty() {
                break;
            }

            for status in std::mem::take(&mut self.ctx.own_validator_statuses) {
                self.leader.on_validator_status(&mut self.ctx, status);
                self.route_events();
            }

            // The verdicts of this member have waited until now, so that one validation never ends
            // while another one is being started.
            while let Some((request_id, verdict)) = self.ctx.own_verdicts.pop_front() {
                let own_id = self.ctx.parameters.incarnation;
                self.leader.on_verdict(&mut self.ctx, own_id, request_id, verdict);
                self.route_events();
            }
        }

        self.session.request_read_index(&mut self.ctx);
        self.leader.request_leadership_proof(&mut self.ctx);
    }

    fn handle_ready(&mut self, ready: Ready) {
        let Ready { number, sync, persist, messages, persisted_messages, .. } = ready;
        for message in messages {
            self.ctx.peers.send_raft_message(&mut self.ctx.core, message, true);
        }

        let persist =
            Persist { number, sync, is_long: is_long_write(&self.ctx, &persist), write: persist };
        self.member.write_log(&mut self.ctx, persist, persisted_messages);
        if let Some(meta) = ready.snapshot {
            self.install_snapshot(&meta);
        }

        self.apply_entries(&ready.committed);
        self.has_replayed |= !ready.committed.is_empty() && self.ctx.info.last_leader.is_none();
        for read in &ready.read_states {
            self.session.on_read_index(&mut self.ctx, &read.context, read.index);
            self.leader.on_read_index(&self.ctx, &read.context);
        }

        self.leader.release_conclusions(&mut self.ctx);
        self.leader.send_complete_acks(&mut self.ctx);
        self.route_events();
    }

    /// Runs the background tasks of the roles (PROTOCOL N2, L8). It is called after each event, so
    /// it must be fast when there is nothing to do.
    fn run_housekeeping(&mut self) {
        if !self.ctx.is_operating() {
            return;
        }

        for committed in self.member.take_held_after_removal(&self.ctx) {
            self.apply_committed(&committed);
        }

        self.session.end_closed_sessions(&mut self.ctx);
        self.route_events();

        self.member.write_commit_index(&mut self.ctx);
        self.member.request_resync(&mut self.ctx);
        self.member.open_netconf_when_due(&mut self.ctx);
        self.route_events();

        self.member.poll_local_data(&mut self.ctx);
        self.route_events();

        if self.ctx.leading_term().is_none() {
            return;
        }

        if self.member.hand_over_if_overloaded(&mut self.ctx) {
            self.poll_leader_change();
        }

        self.leader.run_housekeeping(&mut self.ctx);
        self.route_events();
    }

    /// Handles the end of an evaluation. Call this once for each evaluation that was started.
    pub fn on_evaluation_done(
        &mut self,
        now: Now,
        id: EvaluationId,
        outcome: Result<Outcome, Stopped>,
    ) {
        self.ctx.now = now;
        // If there is no outcome, the evaluation has failed, or its session has ended and needs no
        // answer.
        let outcome = outcome.unwrap_or_else(|Stopped| {
            Outcome::Errors(vec![errors::operation_failed("the evaluation of the change failed")])
        });

        match self.ctx.core.evaluations.end(&mut self.ctx.core.effects, id) {
            Some(EvaluationPurpose::Leader(purpose)) => {
                self.leader.on_evaluation_done(&mut self.ctx, id, purpose, outcome)
            }
            Some(purpose) => self.deliver_outcome(purpose, outcome),
            None => {}
        }
        self.route_events();
        self.poll_leader_change();
    }
}
