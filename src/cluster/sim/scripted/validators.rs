//! A scenario with a validator that comes, hangs and dies on each member, and that operators release
//! (PROTOCOL L19, L21). No change may pass it unseen, unless all its copies are released (S57).

use super::scenarios::{EXCHANGE_US, SPOT};
use crate::agent::OwnValidators;
use crate::agent::event::{ReplyTo, SessionEvent};
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::NodeInput;
use crate::sim::workload::plans::Action;
use crate::sim::world::World;
use quorate_model::api::hook::{
    ApplicationRegistration, CallId, Hook, HookAnswer, ParticipantId, ProposedChange,
    ValidatorEvent,
};
use quorate_model::base::cluster::validators::ValidatorOptions;
use quorate_model::request::operations::ClusterRequest;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The connections of the validator have this id and higher ones.
pub(in crate::sim) const FIRST_GUARD: ParticipantId =
    ParticipantId(ParticipantId::FIRST_CONNECTION.0 + 2_000_000);
const NAME: &str = "guard";
const DEADLINE_MS: u64 = 800;
/// The steps of one run, each with a change. Together they take less time than ends a release.
const STEPS: usize = 40;

/// The validator of one node.
#[derive(Default)]
pub(in crate::sim) struct SimGuard {
    /// True if the data directory of the node remembers it.
    is_known: bool,
    is_released: bool,
    amends: bool,
    connections: u32,
    process: Option<GuardProcess>,
    /// The values that it has accepted, and those that it could amend.
    validated: BTreeSet<String>,
    amended: BTreeSet<String>,
}

#[derive(Default)]
struct GuardProcess {
    hangs: bool,
    /// True if it has answered a change.
    has_proved: bool,
    /// The call that it has not answered, because it hangs.
    open: Option<CallId>,
}

impl SimGuard {
    fn connection(&self) -> ParticipantId {
        ParticipantId(FIRST_GUARD.0 + self.connections)
    }

    fn works(&self) -> bool {
        self.process.as_ref().is_some_and(|process| !process.hangs)
    }
}

impl World {
    /// Makes a change after each random event in the life of the validator.
    pub(in crate::sim) fn lose_validators(&mut self, leader: usize) -> Result<(), Violation> {
        self.complete(leader, Action::FinishUpgrade)?;
        let amends = self.seed % 2 == 1;
        self.nodes.iter_mut().for_each(|node| node.guard.amends = amends);

        for _ in 0..STEPS {
            let n = self.any_node();
            match self.chance.below(12) {
                0..=2 => self.start_guard(n),
                3 | 4 => self.end_guard(n),
                5 | 6 => self.members().into_iter().for_each(|n| self.end_guard(n)),
                7 | 8 => self.release_guard(n)?,
                9 => self.withdraw_guard(n),
                10 => self.hang_guard(n)?,
                _ => {
                    self.nodes[n].guard.process = None;
                    self.crash_and_return(n)?;
                }
            }
            self.run_until(self.time + 4 * EXCHANGE_US)?;
            self.change_guarded_data()?;
        }
        self.dismiss_guards()
    }

    /// Returns what the data directory of a node remembers.
    pub(in crate::sim) fn remembered_validators(&self, n: usize) -> Arc<OwnValidators> {
        let known = self.guard_options(n).map(|options| (NAME.to_owned(), options));
        Arc::new(OwnValidators {
            registered: known.into_iter().collect(),
            ..OwnValidators::default()
        })
    }

    /// Handles a call to the validator of a node.
    pub(in crate::sim) fn call_guard(&mut self, n: usize, call: Hook) {
        let value = |change: &ProposedChange| self.model.values(&change.after).remove(&SPOT);
        let (id, value, is_amendment) = match call {
            Hook::Rewrite { id, change } => (id, value(&change), true),
            Hook::Validate { id, change } => (id, value(&change), false),
            _ => return,
        };

        let guard = &mut self.nodes[n].guard;
        let connection = guard.connection();
        let Some(process) = &mut guard.process else { return };
        if process.hangs {
            process.open = Some(id);
            return;
        }

        let is_proof = !std::mem::replace(&mut process.has_proved, true);
        let seen = if is_amendment { &mut guard.amended } else { &mut guard.validated };
        seen.extend(value);
        guard.is_released = false;
        if is_proof {
            self.give(n, NodeInput::Validator(connection, ValidatorEvent::Proved));
        }
        self.give(n, NodeInput::Hook(id, HookAnswer::Yes));
    }

    fn guard_options(&self, n: usize) -> Option<ValidatorOptions> {
        let SimGuard { is_known, amends, .. } = self.nodes[n].guard;
        let names =
            self.model.path(SPOT).into_iter().map(|node| &self.model.schema.node(node).name);
        let path = names.fold(String::new(), |path, name| format!("{path}/m:{name}"));
        is_known.then(|| ValidatorOptions { paths: vec![path], deadline_ms: DEADLINE_MS, amends })
    }

    fn set_guard_known(&mut self, n: usize, is_known: bool) {
        self.nodes[n].guard.is_known = is_known;
        self.next_reply += 1;
        let event = SessionEvent::Validator(NAME.to_owned(), self.guard_options(n));
        self.give(n, NodeInput::Request(ReplyTo(self.next_reply), event));
    }

    /// Starts a process, in the place of the one before.
    fn start_guard(&mut self, n: usize) {
        self.end_guard(n);
        self.say(format_args!("{n}: the validator starts"));
        self.set_guard_known(n, true);

        let guard = &mut self.nodes[n].guard;
        guard.connections += 1;
        guard.process = Some(GuardProcess::default());
        let connection = guard.connection();
        let attached = ApplicationRegistration {
            name: NAME.to_owned(),
            rewrites: guard.amends,
            paths: vec![self.model.path(SPOT)],
            priority: 0,
            deadline_ms: DEADLINE_MS,
            validates: true,
            prepares: false,
            is_active_only: false,
            is_on_trial: false,
        };
        self.give(n, NodeInput::Validator(connection, ValidatorEvent::Present(attached)));
    }

    fn end_guard(&mut self, n: usize) {
        if self.nodes[n].guard.process.take().is_some() {
            self.say(format_args!("{n}: the validator ends"));
            let connection = self.nodes[n].guard.connection();
            self.give(n, NodeInput::Validator(connection, ValidatorEvent::Gone));
        }
    }

    /// Lets a process hang in a change, so that it is late afterwards.
    fn hang_guard(&mut self, n: usize) -> Result<(), Violation> {
        let Some(process) = &mut self.nodes[n].guard.process else { return Ok(()) };
        process.hangs = true;
        self.say(format_args!("{n}: the validator hangs"));

        let (before, may_pass) = (self.guarded_value(), self.are_guards_released());
        self.complete(n, Action::Edit(SPOT))?;
        self.check_seen(before.as_deref(), may_pass)?;

        // Another copy may have been asked in its place.
        let process = self.nodes[n].guard.process.as_ref();
        if process.is_some_and(|process| process.open.is_none()) {
            self.end_guard(n);
        }
        Ok(())
    }

    fn withdraw_guard(&mut self, n: usize) {
        self.end_guard(n);
        self.say(format_args!("{n}: the validator is withdrawn"));
        self.set_guard_known(n, false);
        self.nodes[n].guard.is_released = false;
    }

    fn release_guard(&mut self, n: usize) -> Result<(), Violation> {
        let request = ClusterRequest::ReleaseApplication {
            name: NAME.to_owned(),
            may_release_required: false,
        };
        self.complete(n, Action::Operate(request))?;

        for guard in self.nodes.iter_mut().map(|node| &mut node.guard) {
            let has_proved = guard.process.as_ref().is_some_and(|process| process.has_proved);
            guard.is_released = guard.is_known && !(guard.works() && has_proved);
        }
        Ok(())
    }

    fn dismiss_guards(&mut self) -> Result<(), Violation> {
        self.members().into_iter().for_each(|n| self.withdraw_guard(n));
        self.run_until(self.time + 4 * EXCHANGE_US)
    }

    fn are_guards_released(&self) -> bool {
        self.nodes.iter().all(|node| node.guard.is_released || !node.guard.is_known)
    }

    fn guarded_value(&self) -> Option<String> {
        let view = self.nodes.iter().filter_map(|node| node.life.as_ref()?.published.as_ref());
        let newest = view.max_by_key(|shown| shown.revision)?;
        self.model.values(&newest.view.running).remove(&SPOT)
    }

    /// Sends a change to any member. It must succeed if a copy works, or if all are released (V31).
    fn change_guarded_data(&mut self) -> Result<(), Violation> {
        let (before, may_pass) = (self.guarded_value(), self.are_guards_released());
        let must_succeed = may_pass || self.nodes.iter().any(|node| node.guard.works());

        let n = self.any_node();
        self.complete(n, Action::Edit(SPOT))?;
        self.check_seen(before.as_deref(), may_pass)?;
        ensure("V31", !must_succeed || self.guarded_value() != before, || {
            "a change is refused, although its validator works or is released".to_owned()
        })
    }

    /// Checks that the validator has seen the value in running, if that is new.
    fn check_seen(&self, before: Option<&str>, may_pass: bool) -> Result<(), Violation> {
        let Some(value) = self.guarded_value().filter(|value| Some(&**value) != before) else {
            return Ok(());
        };

        let guards = || self.nodes.iter().map(|node| &node.guard);
        let is_validated = guards().any(|guard| guard.validated.contains(&value));
        let is_amended = guards().all(|guard| !guard.amends)
            || guards().any(|guard| guard.amended.contains(&value));
        ensure("S57", may_pass || is_validated && is_amended, || {
            format!("{value} is committed, although no copy of its validator has seen it")
        })
    }
}
