//! The order of the requests to the hooks, during one connection of an application or one run of a
//! linked participant.

use super::backlog::{Backlog, ChangeTask, FullConfig, HookKind, NewRevision};
use super::convergence::{Convergence, Freshness, FullSyncContext, FullSyncPurpose, Version};
use super::event::{
    Action, CommitAnswer, DeliveryWarning, Event, FullSyncRequest, HookRequest, Reservation,
};
use crate::app_protocol::attach::ChangePhase;
use crate::app_protocol::changes::losses::Losses;
use crate::app_protocol::changes::paths::ChangedPaths;
use crate::app_protocol::planted_bugs::{Bug, is_planted};
use crate::limits::{
    APPLICATION_PIPELINE_MAX, APPLICATION_PIPELINE_MS, REPAIR_DEFER_MS, REPAIR_HOLD_MS,
};
use quorate_model::api::hook::{CallId, HookAnswer};
use quorate_model::base::time::Timestamp;
use quorate_model::yang::schema::Schema;
use std::collections::VecDeque;
use std::sync::Arc;

/// The tasks, the open requests and the prepared changes of connected hooks.
///
/// Invariant: the commits in `open` are those that `Convergence` has open. While `unsettled` is set, it
/// has one more.
pub(crate) struct Sequence {
    kind: HookKind,
    schema: Arc<Schema>,
    backlog: Backlog,
    /// The actions that follow from the last event. They precede all others.
    ready: VecDeque<Action>,
    /// The requests without an answer, oldest first.
    open: VecDeque<OpenRequest>,
    /// The answer that waits for its paths, with its request.
    pub(super) unsettled: Option<(OpenRequest, CommitAnswer)>,
    /// The prepared changes, oldest first.
    prepared: VecDeque<(CallId, Reservation)>,
    /// The call in which the hooks have prepared the revision that comes next.
    decided: Option<CallId>,
    batch: Batch,
    /// The entries that the hardware has lost since the last full sync.
    lost: Losses,
    /// They wait for as long as the last full sync has taken, so a flapping port leaves time for changes.
    lost_due: Timestamp,
    /// The end of the time in which new validations wait for a repair.
    hold_end: Timestamp,
    /// The end of the pause in which revisions are merged.
    pause_end: Option<Timestamp>,
    /// True if the next such pause is left out.
    is_hurried: bool,
    is_announced: bool,
    is_closed: bool,
}

#[derive(Clone, Copy)]
pub(super) enum OpenRequest {
    /// A linked participant answers this call with its start.
    FullSync(Option<CallId>),
    Commit,
    Validation(ChangePhase, CallId),
}

/// The requests that an application gets before it has answered one of them. One write for several
/// requests saves most of the work of both sides.
#[derive(Default)]
struct Batch {
    began: Timestamp,
    /// True if the last batch was answered so soon that this one may have several requests.
    is_quick: bool,
    /// True until the first answer is awaited.
    is_growing: bool,
}

impl Sequence {
    /// Returns the sequence of new hooks. The revisions that wait for them may take `bytes_max`.
    pub(crate) fn new(kind: HookKind, schema: Arc<Schema>, bytes_max: u64) -> Box<Self> {
        let lost = kind.attach().map(|it| Losses::from_attach(&schema, it)).unwrap_or_default();
        Box::new(Self {
            lost,
            lost_due: Timestamp::default(),
            hold_end: Timestamp::default(),
            backlog: Backlog::new(&kind, bytes_max),
            kind,
            schema,
            ready: VecDeque::new(),
            open: VecDeque::new(),
            unsettled: None,
            prepared: VecDeque::new(),
            decided: None,
            batch: Batch::default(),
            pause_end: None,
            is_hurried: false,
            is_announced: false,
            is_closed: false,
        })
    }

    /// Drops all tasks, because the member is standby. The application ends what it has prepared.
    pub(super) fn retire(&mut self) {
        self.backlog.clear();
        self.open.clear();
        self.prepared.clear();
        self.ready = [Action::Retire].into();
        (self.unsettled, self.decided, self.pause_end) = (None, None, None);
        self.is_announced = false;
    }

    /// Lets the next full sync mark every entry as lost.
    pub(super) fn lose_everything(&mut self) {
        self.lost.add(Losses::everything());
    }

    /// Tells the agent of the application, unless it knows already.
    pub(super) fn announce(&mut self) {
        if !std::mem::replace(&mut self.is_announced, true) {
            self.ready.push_back(Action::Announce);
        }
    }

    /// Returns whether the next action belongs to a request that has been sent.
    pub(super) fn has_begun(&self) -> bool {
        !self.ready.is_empty() || !self.open.is_empty()
    }

    /// Adds a task. Returns false if the hooks are too far behind.
    pub(super) fn push(&mut self, task: ChangeTask) -> bool {
        self.backlog.push(task)
    }

    /// Queues a revision that concerns the hooks. Returns false if they are too far behind.
    pub(super) fn commit(&mut self, revision: NewRevision) -> bool {
        let prepared = self.decided.take();
        self.push(ChangeTask::Commit(NewRevision { prepared, ..revision }))
    }

    /// Takes a revision for which the hooks get no `commit`.
    pub(super) fn on_unrelated(&mut self) {
        if let Some(call) = self.decided.take() {
            self.push(ChangeTask::Committed(call));
        }
    }

    pub(super) fn take_validations(&mut self) -> Vec<CallId> {
        self.backlog.take_validations()
    }

    /// Takes the events that `Delivery::handle` passes on.
    pub(super) fn handle(
        &mut self,
        now: Timestamp,
        event: Event,
        device: &mut Convergence,
    ) -> Option<DeliveryWarning> {
        match event {
            Event::Validation { phase, call, change } => {
                self.push(ChangeTask::Validation { phase, call, change });
            }
            Event::Decided(call) => self.decided = Some(call),
            Event::Aborted(call) if !self.backlog.withdraw(call) => {
                self.push(ChangeTask::Abort(call));
            }
            Event::ValidationLate(call) => {
                return self.backlog.withdraw(call).then_some(DeliveryWarning::NotSentYet);
            }
            Event::Admitted => drop(self.push(ChangeTask::Admit)),
            Event::DependentWaiting => {
                self.is_hurried = self.pause_end.take().is_none_or(|end| end <= now)
            }
            Event::Closed => (self.is_closed, self.pause_end) = (true, None),
            Event::EntriesLost(losses) => self.lost.add(losses),
            Event::CommitAnswered(answer) => self.answered(now, answer, device),
            Event::PathsFound(paths) if self.unsettled.is_none() => device.record_attempts(paths),
            Event::PathsFound(paths) => self.settle(now, paths, device),
            Event::Verdict { answer, reservation } => {
                self.on_verdict(now, answer, reservation);
                let has_validation =
                    self.open.iter().any(|it| matches!(it, OpenRequest::Validation(..)));
                device.set_validating(has_validation.then_some(now));
            }
            _ => {}
        }
        None
    }

    pub(super) fn due(&self, now: Timestamp, device: &Convergence) -> Option<Timestamp> {
        if let Some(end) = self.pause_end {
            return Some(end);
        }
        if self.is_holding(now) && !self.backlog.has_non_validation() {
            return Some(self.hold_end);
        }
        if !self.ready.is_empty() || !self.backlog.is_empty() || self.is_closed {
            return Some(now);
        }
        self.repair_due(device).filter(|_| self.prepared.is_empty())
    }

    fn repair_due(&self, device: &Convergence) -> Option<Timestamp> {
        let for_loss = self.loss_due().filter(|_| device.may_get_repair());
        device.repair_due().into_iter().chain(for_loss).min()
    }

    fn loss_due(&self) -> Option<Timestamp> {
        (!self.lost.is_empty()).then_some(self.lost_due)
    }

    fn is_holding(&self, now: Timestamp) -> bool {
        now < self.hold_end && !self.prepared.is_empty() && !self.is_closed
    }

    /// Holds new validations back if a repair has waited too long for the prepared changes, of which
    /// concurrent writes always leave one. A slow member can delay their end, so this gives up soon.
    fn hold_validations(&mut self, now: Timestamp, device: &Convergence) {
        let urgent = device.overdue_repair().into_iter().chain(self.loss_due()).min();
        let is_urgent = urgent.is_some_and(|due| due <= now) && !self.prepared.is_empty();
        if let Some(attach) = self.kind.attach().filter(|_| is_urgent)
            && now >= self.hold_end.plus_ms(REPAIR_DEFER_MS)
            && !self.backlog.is_empty()
        {
            self.hold_end = now.plus_ms(REPAIR_HOLD_MS.min(attach.deadline_ms / 4));
        }
    }

    pub(super) fn next_action(
        &mut self,
        now: Timestamp,
        device: &mut Convergence,
        running: Option<&FullConfig>,
    ) -> Option<Action> {
        if let Some(action) = self.ready.pop_front() {
            return Some(action);
        }
        if !self.open.is_empty() {
            return Some(self.next_in_batch(now, device, running));
        }

        self.pause_end.take_if(|end| *end <= now);
        if self.pause_end.is_some() {
            return None;
        }

        self.batch.began = now;
        self.batch.is_growing = self.batch.is_quick && now >= self.hold_end;
        loop {
            if let Some(action) = self.repair(now, device, running) {
                return Some(action);
            }

            self.hold_validations(now, device);
            if self.is_holding(now) {
                self.backlog.has_non_validation().then(|| self.backlog.defer_validations())?;
            }
            if let Some(action) = self.precondition(device, running) {
                return Some(action);
            }

            let Some(task) = self.backlog.pop() else {
                return self.is_closed.then_some(Action::End);
            };
            if let Some(action) = self.begin(now, task, device, running) {
                return Some(action);
            }
        }
    }

    fn next_in_batch(
        &mut self,
        now: Timestamp,
        device: &mut Convergence,
        running: Option<&FullConfig>,
    ) -> Action {
        // If an ok waits for the application, its `commit` must not queue up behind many validations.
        let is_awaited = self.kind.attach().is_some_and(|attach| attach.is_awaited);
        let is_behind_validation =
            is_awaited && matches!(self.open.back(), Some(OpenRequest::Validation(..)));
        let may_grow = self.batch.is_growing
            && !is_behind_validation
            && self.open.len() < APPLICATION_PIPELINE_MAX;

        let task = may_grow.then(|| self.backlog.pop_change()).flatten();
        let action = task.and_then(|task| self.begin(now, task, device, running));
        self.batch.is_growing = action.is_some();
        action.unwrap_or(Action::AwaitAnswer)
    }

    /// Begins a repair, if one is due. A full sync would end the prepared changes, so it waits for them.
    fn repair(
        &mut self,
        now: Timestamp,
        device: &mut Convergence,
        running: Option<&FullConfig>,
    ) -> Option<Action> {
        let is_due = self.repair_due(device).is_some_and(|due| due <= now);
        if !is_due || !self.prepared.is_empty() || self.is_closed || self.backlog.has_full_sync() {
            return None;
        }

        let Version { revision, tree } = device.version_for_repair(running?.version())?;
        let content = FullConfig { revision, tree, is_stale: running?.is_stale };

        self.open.push_back(OpenRequest::FullSync(None));
        Some(self.request_full_sync(now, content, FullSyncPurpose::Repair, device))
    }

    /// Returns what must happen before the next task.
    fn precondition(
        &mut self,
        device: &Convergence,
        running: Option<&FullConfig>,
    ) -> Option<Action> {
        let oldest = self.prepared.front().map(|(call, _)| *call);
        let needs_empty_pipeline = match self.backlog.next()? {
            ChangeTask::FullSync(..) => {
                let query = running.and_then(|running| device.history_to_load(running.version()));
                if let Some(query) = query {
                    return Some(Action::LoadHistory(query));
                }
                true
            }
            ChangeTask::Commit(revision) => revision.prepared != oldest,
            _ => false,
        };

        // Something is left in a linked pipeline only if the full sync has replaced revisions.
        let is_pipeline = matches!(self.kind, HookKind::Linked { has_pipeline: true });
        let left = (is_pipeline && needs_empty_pipeline).then(|| self.prepared.pop_back())?;
        left.map(|(_, reservation)| Action::Abort(reservation))
    }

    /// Returns the action for a task, if it needs one.
    fn begin(
        &mut self,
        now: Timestamp,
        task: ChangeTask,
        device: &mut Convergence,
        running: Option<&FullConfig>,
    ) -> Option<Action> {
        match task {
            ChangeTask::FullSync(mut content, call) => {
                // Content that was taken before the node caught up stays stale.
                content.is_stale &=
                    running.is_none_or(|it| it.is_stale || it.revision != content.revision);
                self.end_single_reservation();
                self.open.push_back(OpenRequest::FullSync(call));
                Some(self.request_full_sync(now, content, FullSyncPurpose::Start, device))
            }
            ChangeTask::Commit(new) => {
                let reservation = new.prepared.and_then(|call| self.take_reservation(call));
                self.end_single_reservation();
                let after = Version { revision: new.revision, tree: new.change.after.clone() };
                device.begin_change(now, new.before().clone(), after);
                self.open.push_back(OpenRequest::Commit);
                Some(Action::Request(HookRequest::Commit(new, reservation)))
            }
            ChangeTask::Validation { phase, call, change } => {
                device.set_validating(Some(now));
                self.open.push_back(OpenRequest::Validation(phase, call));
                Some(Action::Request(HookRequest::Validation { phase, call, change }))
            }
            ChangeTask::ObsoleteValidation(call) => {
                Some(Action::Reply(call, HookAnswer::No("it was not asked in time".to_owned())))
            }
            ChangeTask::Abort(call) => {
                // The `abort` of a linked participant has no argument, and means the newest change.
                let is_newest = self.prepared.back().is_some_and(|(newest, _)| *newest == call);
                let may_abort = is_newest || !self.kind.is_linked();
                may_abort.then(|| self.take_reservation(call))?.map(Action::Abort)
            }
            ChangeTask::Committed(_) if self.kind.is_linked() => None,
            ChangeTask::Committed(call) => self.take_reservation(call).map(Action::Release),
            ChangeTask::Admit => Some(Action::Admit),
        }
    }

    fn request_full_sync(
        &mut self,
        now: Timestamp,
        content: FullConfig,
        purpose: FullSyncPurpose,
        device: &mut Convergence,
    ) -> Action {
        // A linked participant gets no repair only because its start had stale data.
        let is_stale = content.is_stale && !self.kind.is_linked();
        let freshness = if is_stale { Freshness::Stale } else { Freshness::Current };

        let lost = (!is_planted(Bug::LossUnmarked)).then_some(std::mem::take(&mut self.lost));
        let context = FullSyncContext { purpose, freshness, lost: lost.unwrap_or_default() };
        let additions = device.begin_full_sync(now, &self.schema, content.version(), context);
        let is_repair = purpose == FullSyncPurpose::Repair;
        let request = Action::Request(HookRequest::FullSync(FullSyncRequest {
            content,
            is_repair,
            additions,
        }));

        let Some(query) = device.attempts_needed() else { return request };
        self.ready.push_front(request);
        Action::FindPaths(query)
    }

    fn take_reservation(&mut self, call: CallId) -> Option<Reservation> {
        let at = self.prepared.iter().position(|(other, _)| *other == call)?;
        self.prepared.remove(at).map(|(_, reservation)| reservation)
    }

    /// Without a pipeline, any `commit` or `start` of a linked participant ends what it has prepared.
    fn end_single_reservation(&mut self) {
        if matches!(self.kind, HookKind::Linked { has_pipeline: false }) {
            self.prepared.clear();
        }
    }

    fn on_verdict(&mut self, now: Timestamp, answer: HookAnswer, reservation: Option<Reservation>) {
        let Some(OpenRequest::Validation(phase, call)) = self.open.pop_front() else { return };
        let reservation = reservation.filter(|_| phase == ChangePhase::Prepare);
        self.prepared.extend(reservation.map(|reservation| (call, reservation)));

        self.ready.push_back(Action::Reply(call, answer));
        self.update_batching(now);
    }

    fn answered(&mut self, now: Timestamp, answer: CommitAnswer, device: &mut Convergence) {
        let Some(request) = self.open.pop_front() else { return };
        let query = device.paths_needed(answer.outcome());
        self.unsettled = Some((request, answer));

        match query {
            Some(query) => self.ready.push_back(Action::FindPaths(query)),
            None => self.settle(now, ChangedPaths::default(), device),
        }
    }

    /// Hands the last answer to `Convergence`, with its paths.
    fn settle(&mut self, now: Timestamp, paths: ChangedPaths, device: &mut Convergence) {
        let Some((request, answer)) = self.unsettled.take() else { return };
        device.answered(now, &self.schema, answer.outcome(), paths);
        self.update_batching(now);
        if let OpenRequest::FullSync(_) = request {
            self.lost_due = now.plus_ms(now.ms_since(self.batch.began));
        }

        match request {
            OpenRequest::FullSync(Some(call)) => {
                self.ready.push_back(Action::Reply(call, HookAnswer::Yes));
            }
            OpenRequest::FullSync(None) if !self.kind.is_linked() => self.announce(),
            OpenRequest::Commit if !matches!(answer, CommitAnswer::Skipped) => self.pause(now),
            OpenRequest::FullSync(None) | OpenRequest::Commit | OpenRequest::Validation(..) => {}
        }
    }

    /// While a commit waits for the applications in `after`, earlier answers would not be handled.
    fn update_batching(&mut self, now: Timestamp) {
        let has_pipeline =
            self.kind.attach().is_some_and(|it| it.has_pipeline && it.after.is_empty());
        self.batch.is_growing = false;
        self.batch.is_quick =
            has_pipeline && now.ms_since(self.batch.began) <= APPLICATION_PIPELINE_MS;
    }

    /// Lets revisions collect for the time that the application has asked for.
    fn pause(&mut self, now: Timestamp) {
        let merge_ms = self.kind.attach().map_or(0, |attach| attach.merge_ms);
        if merge_ms > 0 && !self.is_closed && !std::mem::take(&mut self.is_hurried) {
            self.pause_end = Some(now.plus_ms(merge_ms));
        }
    }
}
