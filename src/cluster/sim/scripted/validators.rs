//! A scenario with a validator that comes, hangs and dies on each member, and that operators release
//! (PROTOCOL L19, L21). No change may pass it unseen, unless all its copies are released (S57).

use super::scenarios::{EXCHANGE_US, TARGET};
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
pub(in crate::sim) const FIRST_VALIDATOR: ParticipantId =
    ParticipantId(ParticipantId::FIRST_CONNECTION.0 + 2_000_000);
const NAME: &str = "guard";
const DEADLINE_MS: u64 = 800;
/// The steps of one run, each with a change. They end before the release of a validator expires.
const STEPS: usize = 40;

/// The validator of one node.
#[derive(Default)]
pub(in crate::sim) struct SimValidator {
    /// True if the data directory of the node remembers it.
    is_registered: bool,
    is_released: bool,
    amends: bool,
    connections: u32,
    process: Option<ValidatorProcess>,
    /// The values that it has accepted, and those that it could amend.
    validated: BTreeSet<String>,
    amended: BTreeSet<String>,
}

#[derive(Default)]
struct ValidatorProcess {
    hangs: bool,
    /// True if it has answered a change.
    has_proved: bool,
    /// The call that it has not answered, because it hangs.
    open_call: Option<CallId>,
}

impl SimValidator {
    fn connection(&self) -> ParticipantId {
        ParticipantId(FIRST_VALIDATOR.0 + self.connections)
    }

    fn works(&self) -> bool {
        self.process.as_ref().is_some_and(|process| !process.hangs)
    }
}

impl World {
    /// Makes a change after each random start, stop, hang or release of the validator.
    pub(in crate::sim) fn lose_validators(&mut self, leader: usize) -> Result<(), Violation> {
        self.run_action(leader, Action::FinishUpgrade)?;
        let amends = self.seed % 2 == 1;
        self.nodes.iter_mut().for_each(|node| node.validator.amends = amends);

        for _ in 0..STEPS {
            let n = self.any_node();
            match self.rng.below(12) {
                0..=2 => self.start_validator(n),
                3 | 4 => self.end_validator(n),
                5 | 6 => self.members().into_iter().for_each(|n| self.end_validator(n)),
                7 | 8 => self.release_validator(n)?,
                9 => self.withdraw_validator(n),
                10 => self.hang_validator(n)?,
                _ => {
                    self.nodes[n].validator.process = None;
                    self.crash_and_recover(n)?;
                }
            }
            self.run_until(self.time + 4 * EXCHANGE_US)?;
            self.change_validated_data()?;
        }
        self.withdraw_validators()
    }

    /// Returns what the data directory of a node remembers.
    pub(in crate::sim) fn remembered_validators(&self, n: usize) -> Arc<OwnValidators> {
        let known = self.validator_options(n).map(|options| (NAME.to_owned(), options));
        Arc::new(OwnValidators {
            registered: known.into_iter().collect(),
            ..OwnValidators::default()
        })
    }

    /// Handles a call to the validator of a node.
    pub(in crate::sim) fn call_validator(&mut self, n: usize, call: Hook) {
        let value = |change: &ProposedChange| self.model.values(&change.after).remove(&TARGET);
        let (id, value, is_amendment) = match call {
            Hook::Rewrite { id, change } => (id, value(&change), true),
            Hook::Validate { id, change } => (id, value(&change), false),
            _ => return,
        };

        let validator = &mut self.nodes[n].validator;
        let connection = validator.connection();
        let Some(process) = &mut validator.process else { return };
        if process.hangs {
            process.open_call = Some(id);
            return;
        }

        let is_proof = !std::mem::replace(&mut process.has_proved, true);
        let seen = if is_amendment { &mut validator.amended } else { &mut validator.validated };
        seen.extend(value);
        validator.is_released = false;
        if is_proof {
            self.feed_input(n, NodeInput::Validator(connection, ValidatorEvent::Proved));
        }
        self.feed_input(n, NodeInput::Hook(id, HookAnswer::Yes));
    }

    fn validator_options(&self, n: usize) -> Option<ValidatorOptions> {
        let SimValidator { is_registered, amends, .. } = self.nodes[n].validator;
        let names =
            self.model.path(TARGET).into_iter().map(|node| &self.model.schema.node(node).name);
        let path = names.fold(String::new(), |path, name| format!("{path}/m:{name}"));
        is_registered.then(|| ValidatorOptions {
            paths: vec![path],
            deadline_ms: DEADLINE_MS,
            amends,
        })
    }

    fn set_registered(&mut self, n: usize, is_registered: bool) {
        self.nodes[n].validator.is_registered = is_registered;
        self.next_reply += 1;
        let event = SessionEvent::Validator(NAME.to_owned(), self.validator_options(n));
        self.feed_input(n, NodeInput::Request(ReplyTo(self.next_reply), event));
    }

    /// Starts a process, in the place of the one before.
    fn start_validator(&mut self, n: usize) {
        self.end_validator(n);
        self.trace(format_args!("{n}: the validator starts"));
        self.set_registered(n, true);

        let validator = &mut self.nodes[n].validator;
        validator.connections += 1;
        validator.process = Some(ValidatorProcess::default());
        let connection = validator.connection();
        let attached = ApplicationRegistration {
            name: NAME.to_owned(),
            rewrites: validator.amends,
            paths: vec![self.model.path(TARGET)],
            priority: 0,
            deadline_ms: DEADLINE_MS,
            validates: true,
            prepares: false,
            is_active_only: false,
            is_on_trial: false,
        };
        self.feed_input(n, NodeInput::Validator(connection, ValidatorEvent::Present(attached)));
    }

    fn end_validator(&mut self, n: usize) {
        if self.nodes[n].validator.process.take().is_some() {
            self.trace(format_args!("{n}: the validator ends"));
            let connection = self.nodes[n].validator.connection();
            self.feed_input(n, NodeInput::Validator(connection, ValidatorEvent::Gone));
        }
    }

    /// Lets a process hang in a change, so that it is late afterwards.
    fn hang_validator(&mut self, n: usize) -> Result<(), Violation> {
        let Some(process) = &mut self.nodes[n].validator.process else { return Ok(()) };
        process.hangs = true;
        self.trace(format_args!("{n}: the validator hangs"));

        let (before, may_pass) = (self.validated_value(), self.are_all_released());
        self.run_action(n, Action::Edit(TARGET))?;
        self.check_seen(before.as_deref(), may_pass)?;

        // Another copy may have been asked in its place.
        let process = self.nodes[n].validator.process.as_ref();
        if process.is_some_and(|process| process.open_call.is_none()) {
            self.end_validator(n);
        }
        Ok(())
    }

    fn withdraw_validator(&mut self, n: usize) {
        self.end_validator(n);
        self.trace(format_args!("{n}: the validator is withdrawn"));
        self.set_registered(n, false);
        self.nodes[n].validator.is_released = false;
    }

    fn release_validator(&mut self, n: usize) -> Result<(), Violation> {
        let request = ClusterRequest::ReleaseApplication {
            name: NAME.to_owned(),
            may_release_required: false,
        };
        self.run_action(n, Action::Admin(request))?;

        for validator in self.nodes.iter_mut().map(|node| &mut node.validator) {
            let has_proved = validator.process.as_ref().is_some_and(|process| process.has_proved);
            validator.is_released = validator.is_registered && !(validator.works() && has_proved);
        }
        Ok(())
    }

    fn withdraw_validators(&mut self) -> Result<(), Violation> {
        self.members().into_iter().for_each(|n| self.withdraw_validator(n));
        self.run_until(self.time + 4 * EXCHANGE_US)
    }

    fn are_all_released(&self) -> bool {
        self.nodes.iter().all(|node| node.validator.is_released || !node.validator.is_registered)
    }

    fn validated_value(&self) -> Option<String> {
        let view = self.nodes.iter().filter_map(|node| node.process.as_ref()?.published.as_ref());
        let newest = view.max_by_key(|shown| shown.revision)?;
        self.model.values(&newest.view.running).remove(&TARGET)
    }

    /// Sends a change to any member. It must succeed if a copy works, or if all are released (V31).
    fn change_validated_data(&mut self) -> Result<(), Violation> {
        let (before, may_pass) = (self.validated_value(), self.are_all_released());
        let must_succeed = may_pass || self.nodes.iter().any(|node| node.validator.works());

        let n = self.any_node();
        self.run_action(n, Action::Edit(TARGET))?;
        self.check_seen(before.as_deref(), may_pass)?;
        ensure("V31", !must_succeed || self.validated_value() != before, || {
            "a change is refused, although its validator works or is released".to_owned()
        })
    }

    /// Checks that the validator has seen the value in running, if that is new.
    fn check_seen(&self, before: Option<&str>, may_pass: bool) -> Result<(), Violation> {
        let Some(value) = self.validated_value().filter(|value| Some(&**value) != before) else {
            return Ok(());
        };

        let validators = || self.nodes.iter().map(|node| &node.validator);
        let is_validated = validators().any(|validator| validator.validated.contains(&value));
        let is_amended = validators().all(|validator| !validator.amends)
            || validators().any(|validator| validator.amended.contains(&value));
        ensure("S57", may_pass || is_validated && is_amended, || {
            format!("{value} is committed, although no copy of its validator has seen it")
        })
    }
}
