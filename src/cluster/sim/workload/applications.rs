//! Simulated applications. They connect, hang and die between any two messages, and check that they
//! have accepted what is committed (S22).

use super::overtaking::LONE_NODE;
use super::own_edits::OwnEdit;
use crate::limits::{PREPARE_LEASE_MS, PREPARE_TIMEOUT_MS};
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::NodeInput;
use crate::sim::model::EditTarget;
use crate::sim::world::{MS, World, WorldEvent, WorldPhase};
use quorate_model::api::hook::{
    ApplicationRegistration, CallId, Hook, HookAnswer, HookCall, ParticipantId, ProposedChange,
    RequiredApplication, ValidatorEvent,
};
use quorate_model::base::ids::{Incarnation, Revision, Term};
use quorate_model::yang::tree::Tree;
use std::collections::{BTreeMap, BTreeSet};

/// The time that an application has to answer, in milliseconds.
const DEADLINE_MS: u64 = 200;
/// The data of each application. Two of them overlap, and one leaf has no validator.
pub(in crate::sim) const SUBSCRIPTIONS: [&[EditTarget]; 3] = [
    &[EditTarget::Entry(0), EditTarget::Entry(1), EditTarget::Entry(2), EditTarget::Entry(3)],
    &[EditTarget::Leaf(0), EditTarget::Leaf(1)],
    &[EditTarget::Leaf(1), EditTarget::Leaf(2)],
];
/// The application that is required on the first node or on all, in some runs.
pub(in crate::sim) const REQUIRED: usize = 0;

/// The values that an application sees.
pub(in crate::sim) type SeenValues = Vec<Option<String>>;

/// The applications that the nodes of a run have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sim) enum ApplicationMix {
    Absent,
    Optional,
    /// Optional ones, of which one is asked for amendments. So it is serial, too.
    Amending,
    Required,
}

/// The applications connected to one process of a node.
#[derive(Default)]
pub(in crate::sim) struct SimApplications {
    /// The latest configuration that they have received.
    configuration: Option<(Revision, Tree)>,
    /// The last time at which they have received the whole configuration once more.
    restarted_at: Option<u64>,
    /// True if the last change was provisional.
    has_fallen_back: bool,
    pub(in crate::sim) connections: BTreeMap<ParticipantId, SimConnection>,
    count: u32,
    /// True if the required application has taken part since the start of the process.
    has_required: bool,
    /// The calls to which the agent has received a yes.
    pub(in crate::sim) accepted_calls: BTreeSet<CallId>,
}

/// The connection of an application.
#[derive(Default)]
pub(in crate::sim) struct SimConnection {
    application: usize,
    pub(in crate::sim) is_validating: bool,
    /// The time at which it has answered all calls.
    pub(in crate::sim) busy_until: u64,
    pub(in crate::sim) edit: Option<OwnEdit>,
    /// The calls of `Prepare` that have not ended, oldest first.
    prepared: Vec<(CallId, SeenValues, SeenValues)>,
    validations: BTreeSet<CallId>,
    /// The prepared change that must be the next revision.
    decided: Option<(SeenValues, SeenValues)>,
}

/// Something that an application does.
pub(in crate::sim) enum ApplicationEvent {
    Connects(usize),
    Dies(ParticipantId),
    Answers(ParticipantId, CallId, HookAnswer),
    /// It checks whether its edit has an outcome.
    PollsEdit(ParticipantId),
}

/// The verdicts of the applications of all nodes.
#[derive(Default)]
pub(in crate::sim) struct Verdicts {
    /// The changes that each application of each member has accepted.
    accepted: BTreeSet<(Incarnation, usize, SeenValues, SeenValues)>,
    /// The nodes on which the required application does not start yet.
    pub(in crate::sim) delayed_nodes: BTreeSet<usize>,
    /// The time of the first validation request of each term to each member.
    pub(in crate::sim) first_requested: BTreeMap<(Term, Incarnation), u64>,
    /// For each revision that needed a validation: its term, and the members that the leader could ask.
    pub(in crate::sim) revisions: BTreeMap<Revision, (Term, BTreeSet<Incarnation>)>,
}

impl ApplicationMix {
    /// Returns the applications for a seed.
    pub(in crate::sim) fn from_seed(seed: u64) -> Self {
        match seed % 20 {
            8 if seed / 20 % 5 == 4 => Self::Amending,
            8 => Self::Optional,
            18 => Self::Required,
            _ => Self::Absent,
        }
    }
}

impl World {
    /// Returns the required applications of a node.
    pub(in crate::sim) fn required_applications(&self, n: usize) -> Vec<RequiredApplication> {
        let ApplicationRegistration { name, paths, .. } = self.registration(REQUIRED, 0);
        Vec::from_iter(self.is_required(n, REQUIRED).then_some(RequiredApplication { name, paths }))
    }

    fn is_required(&self, n: usize, application: usize) -> bool {
        self.profile.app_mix == ApplicationMix::Required
            && (n == 0 || self.has_late_applications())
            && application == REQUIRED
    }

    fn registration(&self, application: usize, priority: i32) -> ApplicationRegistration {
        let mut paths: Vec<_> =
            SUBSCRIPTIONS[application].iter().map(|target| self.model.path(*target)).collect();
        paths.dedup();
        let (name, validates) = (format!("a{application}"), application != 2);
        let rewrites = self.profile.app_mix == ApplicationMix::Amending && application == 1;
        ApplicationRegistration {
            name,
            paths,
            priority,
            deadline_ms: DEADLINE_MS,
            rewrites,
            validates,
            prepares: true,
            is_active_only: false,
            is_on_trial: false,
        }
    }

    fn subscribed_values(&self, application: usize, tree: &Tree) -> SeenValues {
        let mut values = self.model.values(tree);
        SUBSCRIPTIONS[application].iter().map(|target| values.remove(target)).collect()
    }

    pub(in crate::sim) fn applications(&mut self, n: usize) -> &mut SimApplications {
        &mut self.nodes[n].process.as_mut().expect("the node runs").applications
    }

    pub(in crate::sim) fn connection(&mut self, n: usize, id: ParticipantId) -> &mut SimConnection {
        self.applications(n).connections.get_mut(&id).expect("a connection")
    }

    /// Returns the connection of an application, if it has one.
    pub(in crate::sim) fn connection_of(
        &mut self,
        n: usize,
        application: usize,
    ) -> Option<(ParticipantId, &mut SimConnection)> {
        let mut all = self.nodes[n].process.as_mut()?.applications.connections.iter_mut();
        all.find(|(_, it)| it.application == application).map(|(id, it)| (*id, it))
    }

    pub(in crate::sim) fn schedule(&mut self, n: usize, wait: u64, event: ApplicationEvent) {
        self.for_process(n, wait, |node, process| WorldEvent::Application { node, process, event });
    }

    /// Lets an application act.
    pub(in crate::sim) fn application_acts(&mut self, n: usize, event: ApplicationEvent) {
        match event {
            ApplicationEvent::Connects(REQUIRED)
                if self.oracle.history.verdicts.delayed_nodes.contains(&n) =>
            {
                self.schedule(n, 100 * MS, event);
            }
            ApplicationEvent::Connects(application) => {
                let all = self.applications(n);
                let id = ParticipantId(ParticipantId::FIRST_CONNECTION.0 + all.count);
                all.count += 1;
                all.connections
                    .insert(id, SimConnection { application, ..SimConnection::default() });
                let priority = i32::from(self.rng.below(8) == 0);
                let present = ValidatorEvent::Present(self.registration(application, priority));
                self.trace(format_args!("{n}: a{application} comes as p{}", id.0));
                self.feed_input(n, NodeInput::Validator(id, present));
                let lifetime_us = self.rng.below(4_000 * MS);
                self.schedule(n, lifetime_us, ApplicationEvent::Dies(id));
            }
            ApplicationEvent::Dies(id) if self.phase == WorldPhase::Faults => {
                let Some(dead) = self.applications(n).connections.remove(&id) else { return };
                self.trace(format_args!("{n}: p{} dies", id.0));
                self.feed_input(n, NodeInput::Validator(id, ValidatorEvent::Gone));
                let longest = [5, 50, 500][self.rng.index_below(3)];
                let down_us = self.rng.below(longest * MS);
                self.schedule(n, down_us, ApplicationEvent::Connects(dead.application));
            }
            ApplicationEvent::Dies(_) => {}
            ApplicationEvent::PollsEdit(id) => self.poll_own_edit(n, id),
            ApplicationEvent::Answers(id, call, answer) => {
                let member = self.nodes[n].incarnation;
                let all = self.applications(n);
                let Some(it) = all.connections.get(&id) else { return };
                if matches!(answer, HookAnswer::Yes) {
                    all.accepted_calls.insert(call);
                    let prepared = it.prepared.iter().find(|(of, ..)| *of == call).cloned();
                    let verdict = prepared.map(|(_, old, new)| (member, it.application, old, new));
                    self.oracle.history.verdicts.accepted.extend(verdict);
                }
                self.feed_input(n, NodeInput::Hook(call, answer));
            }
        }
    }

    /// Handles a call to one application or to all.
    pub(in crate::sim) fn call_application(
        &mut self,
        n: usize,
        call: HookCall,
    ) -> Result<(), Violation> {
        let HookCall { participant, call } = call;
        let all = self.applications(n);
        if let Hook::Decided { call_id: of } = call {
            ensure("S22", all.accepted_calls.contains(&of), || {
                format!("{n}: call {} was decided, but not accepted", of.0)
            })?;
        }
        match (call, all.connections.get_mut(&participant)) {
            (Hook::Start { revision, tree, .. }, _) => self.applications_start(n, revision, tree),
            (Hook::Commit { revision, change, .. }, _) => {
                return self.applications_commit(n, revision, &change);
            }
            (_, None) | (Hook::Refused | Hook::Role(_), _) => {}
            (Hook::Validating, Some(it)) => {
                it.is_validating = true;
                all.has_required |= it.application == REQUIRED;
            }
            (Hook::Late { .. }, Some(it)) => it.is_validating = false,
            (Hook::Abort { call_id: of }, Some(it)) if it.validations.contains(&of) => {}
            (Hook::Abort { call_id: of }, Some(it)) => {
                let newest = it.prepared.pop().map(|(call, ..)| call);
                ensure("S22", newest == Some(of), || {
                    format!("{n}: {of:?} ends before {newest:?}")
                })?;
            }
            (Hook::Decided { call_id: of }, Some(it)) => {
                let is_oldest = it.prepared.first().is_some_and(|(call, ..)| *call == of);
                ensure("S22", is_oldest, || format!("{n}: {of:?} is decided out of order"))?;
                let (_, before, after) = it.prepared.remove(0);
                it.decided = Some((before, after));
            }
            (Hook::Prepare { id, change }, Some(_)) => {
                self.application_prepares(n, participant, id, &change)?;
                self.request_validation(n, participant, id, &change);
            }
            (Hook::Validate { id, change } | Hook::Rewrite { id, change }, Some(it)) => {
                it.validations.insert(id);
                self.request_validation(n, participant, id, &change);
            }
        }
        Ok(())
    }

    fn applications_start(&mut self, n: usize, revision: Revision, tree: Tree) {
        let time = self.time;
        let all = self.applications(n);
        if all.configuration.replace((revision, tree)).is_some() {
            all.restarted_at = Some(time);
            return;
        }
        // Only some nodes have the last application, so that the validators of a leaf differ.
        let has_last =
            if self.profile.applications_edit { n == LONE_NODE } else { n.is_multiple_of(2) };
        for application in 0..SUBSCRIPTIONS.len() - usize::from(!has_last) {
            let wait = self.rng.below(300 * MS);
            self.schedule(n, wait, ApplicationEvent::Connects(application));
        }
    }

    /// Returns whether the applications may use other data than the log, because of a fallback.
    fn may_differ_from_log(&mut self, n: usize) -> bool {
        self.link_value.is_some() || self.applications(n).has_fallen_back
    }

    /// Checks that a change is made on the last prepared one, or else on the committed data.
    fn application_prepares(
        &mut self,
        n: usize,
        connection: ParticipantId,
        call: CallId,
        change: &ProposedChange,
    ) -> Result<(), Violation> {
        let application = self.applications(n).connections[&connection].application;
        let (_, tree) = self.applications(n).configuration.clone().expect("a configuration");
        let [known, before, after] = [&tree, &change.before, &change.after]
            .map(|tree| self.subscribed_values(application, tree));
        let is_apart = self.may_differ_from_log(n);
        let is_serial = self.registration(application, 0).rewrites;
        let it = self.connection(n, connection);
        let expected = it.prepared.last().map_or(&known, |(.., after)| after);
        ensure("S22", it.is_validating && (before == *expected || is_apart), || {
            format!("{n}: a{application} has {expected:?}, but is asked on {before:?}")
        })?;
        let is_stacked = !it.prepared.is_empty();
        ensure("S22", !(is_stacked && is_serial), || {
            format!("{n}: a{application} is serial, but is asked while it has prepared a change")
        })?;
        it.prepared.push((call, before, after));
        self.oracle.counts.stacked += u64::from(is_stacked);
        Ok(())
    }

    /// Lets an application answer after its earlier calls. It may hang, or die first.
    pub(in crate::sim) fn answer_later(
        &mut self,
        n: usize,
        connection: ParticipantId,
        call: CallId,
    ) {
        let has_faults = self.phase == WorldPhase::Faults;
        let mut takes = self.rng.below(10 * MS);
        let mut answer = HookAnswer::Yes;
        match self.rng.below(200) {
            0 if has_faults => takes = 2 * DEADLINE_MS * MS,
            1 | 2 => self.schedule(n, takes / 2, ApplicationEvent::Dies(connection)),
            3..8 if self.profile.refusal_rate > 0 => {
                let (reason, app_tag) = ("rejected".to_owned(), Some("simulated".to_owned()));
                let tag = call.0.is_multiple_of(2).then(|| "in-use".to_owned());
                answer = HookAnswer::Refuses { reason, tag, app_tag, path: None };
            }
            8..16 => takes *= 10,
            _ => {}
        }
        let time = self.time;
        let it = self.connection(n, connection);
        it.busy_until = it.busy_until.max(time) + takes;
        let wait = it.busy_until - time;
        self.schedule(n, wait, ApplicationEvent::Answers(connection, call, answer));
    }

    fn applications_commit(
        &mut self,
        n: usize,
        revision: Revision,
        change: &ProposedChange,
    ) -> Result<(), Violation> {
        let known = self.applications(n).configuration.replace((revision, change.after.clone()));
        let is_apart = self.may_differ_from_log(n) || change.is_provisional;
        self.applications(n).has_fallen_back = change.is_provisional;
        let is_next = |last| last < revision || last == revision && is_apart;
        let follows = known.is_some_and(|(last, tree)| is_next(last) && tree == change.before);
        ensure("S15", follows, || format!("{n}: revision {revision} follows other data"))?;
        if is_apart {
            // Nobody validates a fallback.
            self.applications(n).connections.values_mut().for_each(|it| it.decided = None);
            return Ok(());
        }
        let (member, was_asked) = (self.nodes[n].incarnation, self.had_to_validate(n, revision));
        for application in 0..SUBSCRIPTIONS.len() {
            let seen = (
                self.subscribed_values(application, &change.before),
                self.subscribed_values(application, &change.after),
            );
            let mut must_agree = self.is_required(n, application);
            if let Some((_, it)) = self.connection_of(n, application) {
                let is_untouched = seen.0 == seen.1 || it.prepared.is_empty();
                let fits = it.decided.take().map_or(is_untouched, |decided| decided == seen);
                ensure("S22", fits, || {
                    format!("{n}: a{application} has prepared another change than {revision}")
                })?;
                must_agree |= it.is_validating;
            }
            if seen.0 != seen.1 {
                self.maybe_edit(n, application, revision);
            }
            let needs_verdict = must_agree && was_asked && !self.has_written(n, application, &seen);
            if application == REQUIRED && self.had_stand_in(n, &seen) {
                continue;
            }
            let verdict = (member, application, seen.0, seen.1);
            ensure(
                "S22",
                !needs_verdict || self.oracle.history.verdicts.accepted.contains(&verdict),
                || format!("{n}: a{application} has not accepted revision {revision}: {verdict:?}"),
            )?;
        }
        Ok(())
    }

    /// Returns whether a node is starting, and the required application has accepted a change elsewhere.
    fn had_stand_in(&mut self, n: usize, seen: &(SeenValues, SeenValues)) -> bool {
        if self.applications(n).has_required {
            return false;
        }

        // A learner with seeds needs no stand-in (M7).
        let role = self.oracle.history.last_state().role_of(self.nodes[n].incarnation);
        if role.stays_learner && self.seed_parameters().count > 0 {
            return true;
        }

        (0..self.nodes.len()).filter(|other| self.is_required(*other, REQUIRED)).any(|other| {
            let verdict = (self.nodes[other].incarnation, REQUIRED, seen.0.clone(), seen.1.clone());
            self.oracle.history.verdicts.accepted.contains(&verdict)
                || self.has_written(other, REQUIRED, seen)
        })
    }

    /// Returns whether a revision could not be decided without this node. The leader may go on
    /// without a member that is silent or has a full disk, and a snapshot ends the validations of a member.
    fn had_to_validate(&self, n: usize, revision: Revision) -> bool {
        let (node, verdicts) = (&self.nodes[n], &self.oracle.history.verdicts);
        let Some((term, members)) = verdicts.revisions.get(&revision) else { return false };
        let is_recent = |time: u64| self.time - time < PREPARE_TIMEOUT_MS * MS;
        let restarted_at =
            node.process.as_ref().and_then(|process| process.applications.restarted_at);
        members.contains(&node.incarnation)
            && verdicts
                .first_requested
                .get(&(*term, node.incarnation))
                .is_none_or(|at| is_recent(*at) && !self.faults.full_disks)
            && !restarted_at.is_some_and(is_recent)
    }

    /// Checks that every prepared change ends (S5).
    pub(in crate::sim) fn wait_for_applications(&mut self) -> Result<(), Violation> {
        let end = self.time + (PREPARE_LEASE_MS + PREPARE_TIMEOUT_MS) * MS;
        loop {
            let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
            let mut connections =
                processes.flat_map(|process| process.applications.connections.values());
            if connections.all(|it| it.prepared.is_empty()) {
                return Ok(());
            }
            ensure("S5", self.time < end, || "a prepared change has not ended".to_owned())?;
            self.run_until(self.time + 100 * MS)?;
        }
    }
}
