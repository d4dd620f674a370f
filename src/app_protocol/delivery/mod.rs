//! Decides what the hooks of one application or linked participant get next.
//!
//! `Delivery` takes events, and returns actions. The loops in `app_host/delivery` and the model test only
//! carry these out. `sequence` has the order of the actions, and `convergence` knows what the device lacks.

mod backlog;
mod convergence;
mod event;
mod role;
mod sequence;
#[cfg(test)]
mod tests;

pub(crate) use self::backlog::{FullConfig, HookKind, NewRevision};
pub(crate) use self::convergence::{
    Convergence, DeliveryOptions, RepairTrigger, RevisionSpan, StoredConvergence, Version,
};
pub(crate) use self::event::{
    Action, BackgroundQuery, CommitAnswer, DeliveryWarning, Event, FullSyncRequest, HistoryQuery,
    HookRequest, LoadedVersions, PrintedChange, Reservation,
};
pub(crate) use self::role::{Role, RoleStatus};
pub(crate) use self::sequence::Sequence;

use self::backlog::ChangeTask;
use self::role::RoleState;
use quorate_model::api::hook::{CallId, RoleCommand, RoleStep};
use quorate_model::base::cluster::unapplied::Fitness;
use quorate_model::base::ids::Revision;
use quorate_model::base::time::Timestamp;
use quorate_model::state::view::ApplicationPresence;

/// The state of one application or linked participant. It outlasts the connections of an application.
#[derive(Default)]
pub(crate) struct Delivery {
    convergence: Convergence,
    /// `None` until the node has a configuration that it may hand out.
    running: Option<FullConfig>,
    /// `None` while the application is absent.
    sequence: Option<Box<Sequence>>,
    /// The memory for the earlier versions of an absent application.
    bytes_max: Option<u64>,
    role: RoleState,
}

impl Delivery {
    /// Returns the state after a restart.
    pub(crate) fn from_stored(stored: StoredConvergence) -> Self {
        Self { convergence: Convergence::from_stored(stored), ..Self::default() }
    }

    /// Returns the knowledge about the device.
    pub(crate) fn device(&self) -> &Convergence {
        &self.convergence
    }

    /// Takes an event. Returns what its sender may want to tell an operator.
    pub(crate) fn handle(&mut self, now: Timestamp, event: Event) -> Option<DeliveryWarning> {
        let device = &mut self.convergence;
        match event {
            Event::FullConfig { content, call, is_concerned } => {
                self.replace_content(content, call, is_concerned);
            }
            Event::Committed(revision) => return self.commit(revision),
            Event::Unrelated { version, bytes } => self.on_unrelated(version, bytes),
            Event::MemoryLimitSet(bytes_max) => {
                self.bytes_max = Some(bytes_max);
                self.count_missed_change(0);
            }
            Event::CaughtUp => {
                self.running.iter_mut().for_each(|running| running.is_stale = false);
                device.became_current(now);
            }

            Event::LeadershipChanged(leads) => {
                self.role.member_leads = leads;
                self.follow_role();
            }
            Event::Role(order) => self.apply_role_order(order),
            Event::ConversionPending(revision) => device.await_copy(revision),
            Event::Converted(revision) => device.got_copy(revision),
            Event::ConversionFailed(reason) => {
                device.withhold(&reason);
                self.active_sequence().into_iter().for_each(Sequence::announce);
            }

            Event::Expected(options) => {
                self.role.is_active_only = options.is_active_only;
                device.expect(options);
                self.follow_role();
            }
            Event::HistoryLost => device.lose_history(),
            Event::Connected { sequence, options, instance, running } => {
                self.role.is_active_only = options.is_active_only;
                device.connected(now, options, instance);
                self.begin_sequence(sequence, running);
            }
            Event::SchemaMismatch(reason) => device.refuse(&reason),
            Event::Disconnected => {
                device.disconnected(now);
                self.sequence = None;
                self.role.forget_orders();
                self.follow_role();
            }

            Event::OutcomeUpdated(revision, error) => device.update_outcome(revision, error),
            Event::RepairRequested(trigger) => device.request_repair(now, trigger),
            Event::DeadlineMissed(revision) => {
                return device.miss_deadline(revision).then_some(DeliveryWarning::Overdue);
            }
            Event::AlarmsCleared => device.forget(),
            Event::Discarded(text) => device.record_discarded(text),

            Event::HistoryLoaded(loaded) => device.on_history_loaded(loaded),
            Event::OutlineComputed(outline) => device.set_outline(outline),
            Event::PendingFound(mark, paths) => device.set_pending(mark, paths),

            Event::Validation { .. }
            | Event::Decided(_)
            | Event::Aborted(_)
            | Event::ValidationLate(_)
            | Event::Admitted
            | Event::EntriesLost(_)
            | Event::DependentWaiting
            | Event::Closed
            | Event::CommitAnswered(_)
            | Event::PathsFound(_)
            | Event::Verdict { .. } => return self.sequence.as_mut()?.handle(now, event, device),
        }
        None
    }

    /// Returns the next thing to do for the hooks. Without one, wait for an event, or until `due`.
    pub(crate) fn next_action(&mut self, now: Timestamp) -> Option<Action> {
        let sequence = self.sequence.as_mut()?;
        if self.role.is_paused(now) && !sequence.has_begun() {
            return None;
        }
        sequence.next_action(now, &mut self.convergence, self.running.as_ref())
    }

    /// Returns from when `next_action` may have an action without a further event.
    pub(crate) fn due(&self, now: Timestamp) -> Option<Timestamp> {
        self.sequence.as_ref().filter(|_| !self.role.is_paused(now))?.due(now, &self.convergence)
    }

    /// Returns the role of a connected active-only application, once the agent has decided it.
    pub(crate) fn role(&self, now: Timestamp) -> Option<RoleStatus> {
        self.role.status(now)
    }

    /// Returns the number of the tenure, while such an application is active.
    pub(crate) fn tenure(&self) -> Option<u64> {
        self.role.tenure()
    }

    /// Returns the next query whose result completes the status. Call this regularly.
    pub(crate) fn next_background_query(
        &self,
        now: Timestamp,
        is_switch_near: bool,
    ) -> Option<BackgroundQuery> {
        let (device, running) = (&self.convergence, self.running.as_ref()?);
        if let Some(query) = device.history_to_load(running.version())
            && !device.has_released_versions()
        {
            return Some(BackgroundQuery::LoadHistory(query));
        }

        // A switch of models can make the earlier revisions unreadable.
        if is_switch_near && device.needs_outline() {
            return Some(BackgroundQuery::Outline(running.version()));
        }
        device.pending_needed(now).map(|(mark, query)| BackgroundQuery::Pending(mark, query))
    }

    /// Removes the validations that have not been sent. The caller must answer these calls.
    pub(crate) fn take_validations(&mut self) -> Vec<CallId> {
        self.sequence.as_mut().map(|sequence| sequence.take_validations()).unwrap_or_default()
    }

    /// Returns the fitness of a required application. Call this regularly.
    pub(crate) fn fitness(
        &mut self,
        now: Timestamp,
        newest: Revision,
        presence: ApplicationPresence,
    ) -> Fitness {
        self.convergence.fitness(now, newest, presence)
    }

    /// Returns whether an answer waits for its paths.
    #[cfg(test)]
    fn is_settling(&self) -> bool {
        self.sequence.as_ref().is_some_and(|sequence| sequence.unsettled.is_some())
    }

    /// Lets new hooks begin with a full sync.
    fn begin_sequence(&mut self, sequence: Box<Sequence>, running: Option<FullConfig>) {
        self.role.forget_orders();
        self.sequence = Some(sequence);
        self.running.clone_from(&running);
        self.follow_role();
        running.into_iter().for_each(|content| self.replace_content(content, None, true));
    }

    /// Returns the sequence, if the hooks get changes.
    fn active_sequence(&mut self) -> Option<&mut Sequence> {
        self.sequence.as_deref_mut().filter(|_| self.role.gets_hooks())
    }

    fn apply_role_order(&mut self, order: RoleCommand) {
        let Some(sequence) = self.sequence.as_mut() else { return };
        let was_active = self.role.tenure().is_some();
        self.role.apply_role_order(order);

        match order.step {
            RoleStep::Standby if was_active => {
                sequence.retire();
                self.convergence.stand_by();
                self.follow_role();
            }
            RoleStep::Activate { .. } => {
                sequence.lose_everything();
                if self.convergence.has_conversion_failed() {
                    sequence.announce();
                }
                self.follow_role();
                if let Some(content) = self.running.clone() {
                    self.replace_content(content, None, true);
                }
            }
            RoleStep::Repeat => sequence.lose_everything(),
            RoleStep::Standby | RoleStep::Extend(_) => {}
        }
    }

    /// A member that becomes responsible for the hardware knows nothing of it, so all of running is pending.
    fn follow_role(&mut self) {
        match (self.role.is_responsible(), self.convergence.is_standby()) {
            (false, false) => self.convergence.stand_by(),
            (true, true) => {
                self.convergence.take_over(self.running.as_ref().map(FullConfig::version))
            }
            (true, false) | (false, true) => {}
        }
    }

    fn replace_content(&mut self, content: FullConfig, call: Option<CallId>, is_concerned: bool) {
        let before = self.running.replace(content.clone());
        let is_replaced = before.as_ref().is_some_and(|it| !it.tree.root.same(&content.tree.root));
        if is_concerned || self.role.is_active_only && before.is_none() {
            self.convergence.on_relevant_revision(before.map(|it| it.version()), content.version());
        }

        // The new content shares nothing with the earlier versions.
        if is_replaced {
            self.count_missed_change(u64::MAX);
        }

        if let Some(sequence) = self.active_sequence().filter(|_| is_concerned) {
            sequence.push(ChangeTask::FullSync(content, call));
        }
    }

    fn commit(&mut self, new: NewRevision) -> Option<DeliveryWarning> {
        let after = Version { revision: new.revision, tree: new.change.after.clone() };
        let before = self.advance_running(after.clone());
        self.convergence.on_relevant_revision(before, after);

        let Some(sequence) = self.active_sequence() else {
            self.count_missed_change(new.bytes);
            return None;
        };
        (!sequence.commit(new)).then_some(DeliveryWarning::TooFarBehind)
    }

    fn on_unrelated(&mut self, after: Version, bytes: u64) {
        self.convergence.on_unrelated_revision(after.revision);
        self.advance_running(after);

        match self.active_sequence() {
            Some(sequence) => sequence.on_unrelated(),
            None => self.count_missed_change(bytes),
        }
    }

    /// Counts a change of this size, if the application is absent.
    fn count_missed_change(&mut self, bytes: u64) {
        if let Some(running) = self.running.as_ref().filter(|_| !self.convergence.is_connected()) {
            self.convergence.count_missed_change(
                &running.tree,
                bytes,
                self.bytes_max.unwrap_or(u64::MAX),
            );
        }
    }

    /// Makes a version running, and returns the one before.
    fn advance_running(&mut self, Version { revision, tree }: Version) -> Option<Version> {
        let is_stale = self.running.as_ref().is_some_and(|running| running.is_stale);
        let before = self.running.replace(FullConfig { revision, tree, is_stale })?;
        Some(Version { revision: before.revision, tree: before.tree })
    }
}
