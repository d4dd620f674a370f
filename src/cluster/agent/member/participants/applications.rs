//! The applications of this member that validate changes or are required (PROTOCOL M7).
//!
//! The log contains their registrations. Only this member knows which of them are present, and it
//! answers for the absent ones. So an application that restarts in a loop writes no log entry.

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::agent::request::validation::RequiredPaths;
use crate::agent::role_event::RoleEvent;
use crate::limits::{APPLYING_GRACE_MS, PARTICIPANTS_MAX, VALIDATOR_AWAY_MS, VALIDATOR_QUICK_MS};
use crate::replication::state::participants::ParticipantKind;
use crate::rules::Rule;
use quorate_model::api::hook::{ApplicationRegistration, CallId, Hook, HookCall, ParticipantId};
use quorate_model::base::time::{Now, Timestamp};
use quorate_model::yang::schema::NodeId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The applications of this member, by their numbers in the log.
///
/// Invariant: a number is used for only one registration in a boot, and a name occurs only once in
/// `attached`.
pub(in crate::agent::member) struct Applications {
    /// The names and data of the required applications. The log lists them as participants too, so
    /// that the leader sends this member validation requests for their paths.
    pub(in crate::agent::member) required: BTreeMap<u32, (String, RequiredPaths)>,
    pub(in crate::agent::member) attached: BTreeMap<u32, Application>,
    next_number: u32,
    /// The required applications that have not attached in this boot.
    pub(in crate::agent::member) not_yet_attached: Vec<String>,
}

/// An application that is connected, or was connected a short time ago.
pub(in crate::agent::member) struct Application {
    pub(in crate::agent::member) registration: ApplicationRegistration,
    /// Its latest connection.
    pub(in crate::agent::member) connection: ParticipantId,
    pub(in crate::agent::member) status: ApplicationStatus,
    /// The unanswered calls, oldest first. The application works on one at a time.
    open_calls: VecDeque<CallId>,
    /// When the timeout of the oldest call began, or when the connection was closed.
    timer_started_at: Timestamp,
    /// True if its last answer was fast enough that calls for several changes may be queued for it.
    pub(in crate::agent::member) is_fast: bool,
    /// True while it applies an earlier change, so that it has not seen its oldest call.
    is_applying: bool,
    /// While it is standby on the leader: since when a validation has waited for it.
    awaited_since: Option<Timestamp>,
    /// True if a validation has waited for it until the deadline, so that it counts as absent.
    has_wait_expired: bool,
    /// When it began to validate. `None` once it has answered a change, which proves that it works (L21).
    pub(in crate::agent::member) on_probation_since: Option<Timestamp>,
}

/// Whether an application takes part in validation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::agent::member) enum ApplicationStatus {
    /// It waits for its registration in the log, and for validations that began without it.
    Joining,
    Validating,
    /// It has missed the deadline of its oldest call.
    TimedOut,
    Disconnected,
    /// It is active-only, and has not received the full configuration since its member became active.
    Standby,
    /// It runs, but with other models than those that changes are validated with (PROTOCOL K6).
    OtherModels,
}

impl Application {
    /// Returns whether it can refuse changes. Otherwise it is known only because it is required.
    pub(in crate::agent::member) fn is_validator(&self) -> bool {
        self.registration.validates || self.registration.prepares || self.registration.rewrites
    }

    fn reset_standby_wait(&mut self) {
        self.awaited_since = None;
        self.has_wait_expired = false;
    }

    /// Records a call that it must answer.
    pub(in crate::agent::member) fn record_call(&mut self, now: Now, call: CallId) {
        if self.open_calls.is_empty() {
            self.timer_started_at = now.monotonic;
        }
        self.open_calls.push_back(call);
    }

    /// Returns when its oldest call times out, or when its registration ends.
    fn deadline(&self) -> Option<Timestamp> {
        match self.status {
            ApplicationStatus::Disconnected => {
                Some(self.timer_started_at.plus_ms(VALIDATOR_AWAY_MS))
            }
            ApplicationStatus::TimedOut | ApplicationStatus::OtherModels => None,
            ApplicationStatus::Standby => {
                let since = self.awaited_since.filter(|_| !self.has_wait_expired)?;
                Some(since.plus_ms(self.registration.deadline_ms))
            }
            ApplicationStatus::Joining | ApplicationStatus::Validating => self
                .open_calls
                .front()
                .map(|_| self.timer_started_at.plus_ms(self.call_timeout_ms())),
        }
    }

    /// Returns the timeout of its oldest call. While it applies a change, it gets nearly all the time
    /// that the leader grants. There must be a limit, or a hook that hangs would block all changes.
    fn call_timeout_ms(&self) -> u64 {
        let deadline_ms = self.registration.deadline_ms;
        if self.is_applying {
            deadline_ms.saturating_mul(2).saturating_add(APPLYING_GRACE_MS)
        } else {
            deadline_ms
        }
    }
}

impl Applications {
    pub(in crate::agent::member) fn new(required: Vec<(String, RequiredPaths)>) -> Self {
        let not_yet_attached = required.iter().map(|(name, _)| name.clone()).collect();
        let first_number = ParticipantKind::RequiredApplication.first_number();
        let required: BTreeMap<u32, _> = (first_number..).zip(required).collect();
        let last = required.keys().next_back();
        let next_number = last.map_or(first_number, |last| last.saturating_add(1));
        Self { required, attached: BTreeMap::new(), next_number, not_yet_attached }
    }

    /// Returns the earliest deadline of an application.
    pub(in crate::agent::member) fn deadline(&self) -> Option<Timestamp> {
        self.attached.values().filter_map(Application::deadline).min()
    }

    /// Returns the applications for whose verdict a change waits, each with its oldest call.
    pub(in crate::agent::member) fn awaited_calls(&self) -> impl Iterator<Item = (&str, CallId)> {
        let validating =
            self.attached.values().filter(|it| it.status == ApplicationStatus::Validating);
        validating.filter_map(|it| Some((&*it.registration.name, *it.open_calls.front()?)))
    }

    /// Returns the numbers and paths of everything that the log must list.
    pub(in crate::agent::member) fn paths(&self) -> impl Iterator<Item = (u32, &[Vec<NodeId>])> {
        let validators = self.attached.iter().filter(|(_, it)| it.is_validator());
        let validators = validators.map(|(number, it)| (*number, &*it.registration.paths));
        self.required
            .iter()
            .map(|(number, (_, data))| (*number, &*data.watched_paths))
            .chain(validators)
    }

    /// Returns the required applications that do not take part.
    pub(in crate::agent::member) fn missing_required(
        &self,
    ) -> impl Iterator<Item = &(String, RequiredPaths)> {
        self.required.values().filter(|(name, _)| {
            let mut validating =
                self.attached.values().filter(|it| it.status == ApplicationStatus::Validating);
            !validating.any(|it| it.registration.name == *name)
        })
    }

    /// Makes a validation on the leader wait for the applications with these numbers, if they are
    /// about to become active. Returns whether it must wait (PROTOCOL AO6).
    pub(in crate::agent::member) fn start_standby_wait(
        &mut self,
        now: Now,
        validators: &[u32],
    ) -> bool {
        let mut is_awaited = false;
        for (number, it) in &mut self.attached {
            let ApplicationRegistration { name, is_on_trial: has_other_models, .. } =
                &it.registration;
            if it.status != ApplicationStatus::Standby || it.has_wait_expired || *has_other_models {
                continue;
            }

            let mut required =
                validators.iter().filter_map(|validator| self.required.get(validator));
            if validators.contains(number) || required.any(|(required, _)| required == name) {
                it.awaited_since.get_or_insert(now.monotonic);
                is_awaited = true;
            }
        }
        is_awaited
    }

    pub(in crate::agent::member) fn has_other_models(&self, name: &str) -> bool {
        let mut all = self.attached.values();
        all.any(|it| it.registration.name == name && it.status == ApplicationStatus::OtherModels)
    }

    /// Resets the waits for standby applications, because this member does not lead.
    pub(in crate::agent::member) fn reset_standby_waits(&mut self) {
        self.attached.values_mut().for_each(Application::reset_standby_wait);
    }

    pub(in crate::agent::member) fn end_standby(&mut self, connection: ParticipantId) {
        if let Some(it) = self.by_connection(connection) {
            it.status = ApplicationStatus::Joining;
            it.reset_standby_wait();
        }
    }

    /// Returns the names of the required applications with these numbers that take part.
    pub(in crate::agent::member) fn present_among(&self, numbers: &[u32]) -> BTreeSet<String> {
        let required = numbers.iter().filter_map(|number| self.required.get(number));
        let names = required.map(|(name, _)| name);
        names
            .filter(|name| self.missing_required().all(|(missing, _)| missing != *name))
            .cloned()
            .collect()
    }

    /// Returns the names of the applications with these numbers that validate.
    pub(in crate::agent::member) fn validating_among(
        &self,
        numbers: &[u32],
    ) -> impl Iterator<Item = String> {
        let attached = numbers.iter().filter_map(|number| self.attached.get(number));
        attached
            .filter(|it| it.status == ApplicationStatus::Validating)
            .map(|it| it.registration.name.clone())
    }

    /// Records the answer to a call, if it was a call to an application. `awaited` is this call if
    /// a validation still waits for it.
    pub(in crate::agent::member) fn record_answer(
        &mut self,
        now: Now,
        call: CallId,
        awaited: Option<CallId>,
    ) {
        let Some(it) = self.attached.values_mut().find(|it| it.open_calls.contains(&call)) else {
            return;
        };
        let is_oldest = it.open_calls.front() == Some(&call);
        it.open_calls.retain(|open| *open != call);
        if !is_oldest {
            // The socket answers for an edit of the application itself, before older calls.
            return;
        }
        // The socket answers a withdrawn call at once, which says nothing about the application.
        it.is_fast = now.monotonic.ms_since(it.timer_started_at) <= VALIDATOR_QUICK_MS
            && (it.is_fast || awaited == Some(call));
        it.timer_started_at = now.monotonic;
        if it.status == ApplicationStatus::TimedOut {
            it.status = ApplicationStatus::Joining;
        }
    }

    fn by_connection(&mut self, connection: ParticipantId) -> Option<&mut Application> {
        let mut all = self.attached.values_mut();
        all.find(|it| it.connection == connection && it.status != ApplicationStatus::Disconnected)
    }

    /// Adds an application. It keeps its number if it comes back with the same registration.
    fn attach(
        &mut self,
        now: Now,
        connection: ParticipantId,
        registration: ApplicationRegistration,
    ) {
        let known = self.attached.iter().find(|(_, it)| it.registration == registration);
        let number = known.map_or(self.next_number, |(number, _)| *number);
        self.next_number = self.next_number.max(number.saturating_add(1));
        self.attached.retain(|_, it| it.registration.name != registration.name);
        if self.attached.len() >= PARTICIPANTS_MAX {
            self.attached.retain(|_, it| it.status != ApplicationStatus::Disconnected);
        }

        let mut status = ApplicationStatus::Joining;
        if registration.is_active_only {
            status = ApplicationStatus::Standby;
            self.not_yet_attached.retain(|name| *name != registration.name);
        }
        let (calls, since) = (VecDeque::new(), now.monotonic);
        let application = Application {
            registration,
            connection,
            status,
            open_calls: calls,
            timer_started_at: since,
            is_fast: false,
            is_applying: false,
            awaited_since: None,
            has_wait_expired: false,
            on_probation_since: None,
        };
        self.attached.insert(number, application);
    }
}

impl MemberRole {
    /// Returns whether a required application would not work if this member led.
    pub(in crate::agent::member) fn is_application_missing(&self) -> bool {
        let applications = &self.participants.applications;
        let is_ready = |name: &String| {
            let mut named =
                applications.attached.values().filter(|it| it.registration.name == *name);
            named.any(|it| {
                matches!(it.status, ApplicationStatus::Standby | ApplicationStatus::OtherModels)
            })
        };
        applications.missing_required().any(|(name, _)| !is_ready(name))
    }

    /// Excludes an application from validation, because this member is no longer active.
    pub(in crate::agent::member) fn set_standby(
        &mut self,
        ctx: &mut AgentContext,
        connection: ParticipantId,
    ) {
        let mut all = self.participants.applications.attached.iter_mut();
        let Some((&number, it)) = all.find(|(_, it)| it.connection == connection) else { return };

        it.status = ApplicationStatus::Standby;
        it.open_calls.clear();
        self.withdraw_all(ctx, |request| request.validators.contains(&number));
    }

    /// Adds an application, in place of an earlier connection with its name.
    pub(in crate::agent) fn on_application_attached(
        &mut self,
        ctx: &mut AgentContext,
        connection: ParticipantId,
        registration: ApplicationRegistration,
    ) {
        self.disconnect(ctx, |known| known.registration.name == registration.name);
        self.active_only.attach(connection, &registration);
        ctx.view_is_stale |= registration.is_active_only;
        self.participants.applications.attach(ctx.now, connection, registration);
    }

    /// Handles the end of the connection of an application.
    pub(in crate::agent) fn on_application_disconnected(
        &mut self,
        ctx: &mut AgentContext,
        connection: ParticipantId,
    ) {
        self.on_active_only_disconnected(connection);
        self.disconnect(ctx, |known| known.connection == connection);
    }

    /// Records that an application is applying a commit, so that its validation calls have to wait.
    pub(in crate::agent) fn on_application_applying(&mut self, connection: ParticipantId) {
        if let Some(it) = self.participants.applications.by_connection(connection) {
            it.is_applying = true;
        }
    }

    /// Ends the probation of an application, because it has answered a change.
    pub(in crate::agent) fn end_probation(&mut self, connection: ParticipantId) {
        if let Some(application) = self.participants.applications.by_connection(connection) {
            application.on_probation_since = None;
        }
    }

    /// Starts the timeout of the validation call that has waited for this commit.
    pub(in crate::agent) fn on_application_applied(&mut self, now: Now, connection: ParticipantId) {
        if let Some(it) = self.participants.applications.by_connection(connection) {
            it.is_applying = false;
            it.timer_started_at = now.monotonic;
        }
    }

    fn disconnect(&mut self, ctx: &mut AgentContext, is_match: impl Fn(&Application) -> bool) {
        let mut all = self.participants.applications.attached.iter_mut();
        let Some((&number, it)) =
            all.find(|(_, it)| it.status != ApplicationStatus::Disconnected && is_match(it))
        else {
            return;
        };
        (it.status, it.timer_started_at) = (ApplicationStatus::Disconnected, ctx.now.monotonic);
        it.open_calls.clear();
        if ctx.rules.hold(Rule::DeadIsNo) {
            self.refuse_on_behalf_of(ctx, number, "it disconnected before it answered");
        } else {
            self.participants.forget_calls_to(number);
        }
    }

    /// Lets applications validate once their registration is applied, unless a validation that
    /// concerns them has begun without them (PROTOCOL M7).
    pub(in crate::agent::member) fn admit_joining_applications(&mut self, ctx: &mut AgentContext) {
        let participants = &self.participants;
        let waits = |number: u32| {
            !is_registered(ctx, number)
                || !ctx.is_log_up_to_date(participants.name_of(number))
                || participants.has_started_validation(number)
                    && ctx.rules.hold(Rule::NewcomersWait)
        };
        let all = participants.applications.attached.iter();
        let admitted: Vec<u32> = all
            .filter(|(number, it)| {
                it.status == ApplicationStatus::Joining && !(it.is_validator() && waits(**number))
            })
            .map(|(number, _)| *number)
            .collect();
        for number in admitted {
            let Applications { attached, not_yet_attached, .. } =
                &mut self.participants.applications;
            let Some(it) = attached.get_mut(&number) else {
                unreachable!("an admitted application is attached")
            };
            not_yet_attached.retain(|name| *name != it.registration.name);
            let has_other_models = it.registration.is_on_trial;
            it.status = if has_other_models {
                ApplicationStatus::OtherModels
            } else {
                ApplicationStatus::Validating
            };
            it.on_probation_since = Some(ctx.now.monotonic);
            ctx.view_is_stale = true;
            ctx.effects.hooks.push(HookCall { participant: it.connection, call: Hook::Validating });
            if !has_other_models {
                ctx.report_validator(&it.registration.name, true);
            }
        }
    }

    /// Handles applications that have missed a deadline, or have been disconnected for too long.
    pub(in crate::agent::member) fn expire_applications(&mut self, ctx: &mut AgentContext) {
        let now = ctx.now.monotonic;
        let is_due = |it: &Application| it.deadline().is_some_and(|due| now >= due);
        loop {
            let attached = &mut self.participants.applications.attached;
            let Some((&number, it)) = attached.iter_mut().find(|(_, it)| is_due(it)) else {
                return;
            };
            if let Some(&call_id) = it.open_calls.front() {
                it.status = ApplicationStatus::TimedOut;
                let reason = format!("it did not answer within {} ms", it.call_timeout_ms());
                let call = HookCall { participant: it.connection, call: Hook::Late { call_id } };
                ctx.effects.hooks.push(call);
                ctx.report_validator(&it.registration.name, false);
                self.refuse_on_behalf_of(ctx, number, &reason);
            } else if it.status == ApplicationStatus::Standby {
                it.has_wait_expired = true;
                ctx.report_validator(&it.registration.name, false);
            } else {
                attached.remove(&number);
                ctx.role_events.push(RoleEvent::ParticipantsChanged);
            }
        }
    }
}

/// Returns whether the applied log lists this number for this boot.
pub(in crate::agent::member) fn is_registered(ctx: &AgentContext, number: u32) -> bool {
    ctx.state.member(ctx.parameters.incarnation).is_some_and(|record| {
        record.boot == ctx.parameters.boot
            && record.participants.iter().any(|participant| participant.number == number)
    })
}
