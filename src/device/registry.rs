//! The applications of this node. The thread of the agent hands them their tasks here, and never
//! waits for one of them.

use super::mailbox::{CommitInvolvement, Mailbox};
use super::receipts::Receipt;
use super::record::{ApplicationRecord, RecordSignals};
use super::remembered::ApplicationsFile;
use crate::application::attach::{Attach, ChangePhase};
use crate::application::backlog::{ChangeTask, NewRevision, WholeContent};
use crate::application::convergence::{Terms, Version};
use crate::application::message::invalid;
use crate::limits::APPLICATION_RECORDS_MAX;
use crate::runtime::tasks::spawn;
use crate::runtime::{lock, memory};
use quorate_cluster::agent::input::Input;
use quorate_model::api::hook::{
    CallId, Hook, HookAnswer, HookCall, ParticipantId, Proposed, VoterEvent,
};
use quorate_model::base::ids::{Revision, SessionId};
use quorate_model::management::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::management::view::{ApplicationPresence, ApplicationState};
use quorate_model::yang::schema::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::service::applications::registry";

/// The applications and the linked participants of this node.
#[derive(Clone)]
pub(crate) struct Registry {
    pub(super) state: Arc<Mutex<RegistryState>>,
    /// The answers and events for the agent.
    pub(crate) inputs: mpsc::Sender<Input>,
    pub(crate) signals: Arc<RecordSignals>,
    /// `None` if the node remembers nothing across a restart.
    pub(super) file: Option<Arc<ApplicationsFile>>,
}

#[derive(Default)]
pub(super) struct RegistryState {
    /// `None` until the node has a configuration that it may hand out. It is stale from a start
    /// without a leader until `become_current`.
    pub(super) newest: Option<WholeContent>,
    /// The required applications, and those that have been connected, by their names.
    pub(super) known: BTreeMap<String, KnownApplication>,
    /// The mailboxes of the connected ones.
    connected: BTreeMap<ParticipantId, Arc<Mailbox>>,
    linked: BTreeMap<ParticipantId, (Arc<ApplicationRecord>, Option<Duration>)>,
    /// The nodes that linked participants follow. `None` is the root.
    followed_by_linked: BTreeSet<Option<NodeId>>,
    connections_so_far: u32,
    /// The sessions with an open request. They are listed only if some member has applications.
    /// The receipts exist when the request has made a revision.
    pub(super) requests: BTreeMap<SessionId, Option<Vec<Receipt>>>,
}

pub(super) struct KnownApplication {
    pub(super) record: Arc<ApplicationRecord>,
    /// The last registration, if there was one.
    pub(super) attach: Option<Arc<Attach>>,
    /// `None` while it is absent, or its changes are withheld.
    mailbox: Option<Arc<Mailbox>>,
}

/// The place of a connected application. Dropping it makes the application absent.
pub(crate) struct Enrolment {
    registry: Registry,
    pub(crate) id: ParticipantId,
    pub(crate) attach: Arc<Attach>,
    pub(crate) record: Arc<ApplicationRecord>,
    pub(crate) mailbox: Arc<Mailbox>,
    /// True if the agent must know whether the application is present.
    pub(crate) is_known_to_agent: bool,
    /// The registration before this one.
    earlier: Option<Arc<Attach>>,
}

impl Registry {
    /// Refuses a vote in the name of its application.
    pub(crate) fn refuse_vote(&self, call: CallId, reason: &str) {
        // If the queue of the agent is full, the vote ends at its deadline.
        drop(self.inputs.try_send(Input::Participant(call, HookAnswer::No(reason.to_owned()))));
    }

    /// Creates a registry in which the required applications are absent.
    pub(crate) fn new<'a>(
        inputs: mpsc::Sender<Input>,
        required: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let registry = Self { state: Arc::default(), inputs, signals: Arc::default(), file: None };
        for name in required {
            let mut state = lock(&registry.state);
            state.know(name, &registry.signals).record.update(|it| it.is_required = true);
        }
        registry
    }

    /// Lists the application that checks logins, also before it attaches.
    pub(crate) fn expect_logins(&self, name: &str) {
        lock(&self.state).know(name, &self.signals).record.update(|it| it.checks_logins = true);
    }

    /// Treats an application as if it had been attached in this way, and were absent now.
    pub(crate) fn expect(&self, attach: Attach) {
        let mut state = lock(&self.state);
        let known = state.know(&attach.name, &self.signals);
        known.record.with(|convergence, _| convergence.expect(Terms::of(&attach)));
        known.attach = Some(Arc::new(attach));
    }

    /// Adds a linked participant, and returns its record. With a deadline, the ok waits for it.
    pub(crate) fn link(
        &self,
        id: ParticipantId,
        name: &str,
        deadline: Option<Duration>,
        followed: Vec<Option<NodeId>>,
    ) -> Arc<ApplicationRecord> {
        let record = Arc::new(ApplicationRecord::new(name, Arc::clone(&self.signals)));
        record.becomes(ApplicationPresence::Linked);

        let mut state = lock(&self.state);
        state.followed_by_linked.extend(followed);
        state.linked.insert(id, (Arc::clone(&record), deadline));
        record
    }

    /// Notes why an application of this name could not attach, if it is known and absent.
    pub(crate) fn note_refused_attach(&self, name: &str, reason: &str) {
        if let Some(known) = lock(&self.state).known.get(name).filter(|it| it.mailbox.is_none()) {
            known.record.note_error(&format!("could not attach: {reason}"));
        }
    }

    /// Raises an alarm for an application that would follow the configuration, if its generated code
    /// fitted. The node may have forgotten it, because the new models lack its paths.
    pub(crate) fn note_misfit(&self, name: &str, reason: &str) {
        let mut state = lock(&self.state);
        if !state.records().any(|it| it.name == name && !it.is_absent()) {
            state.make_room();
            state.know(name, &self.signals).record.with(|it, _| it.refuse(reason));
            self.signals.news.notify_one();
        }
    }

    /// Adds a connected application. Its first task is the whole configuration, unless that is withheld.
    /// `process` names its process, unless that is unknown.
    ///
    /// # Errors
    /// Another connection or a linked participant has this name, or the application would wait for itself.
    pub(crate) fn enrol(
        &self,
        attach: Attach,
        process: Option<String>,
    ) -> Result<Enrolment, RequestError> {
        let (attach, mut state) = (Arc::new(attach), lock(&self.state));
        let name = &attach.name;
        if let Some(other) = state
            .records()
            .filter(|it| it.name == *name)
            .map(|it| it.shown())
            .find(|it| it.presence != ApplicationPresence::Absent)
        {
            let process = other.process.unwrap_or_else(std::process::id);
            let message =
                format!("the application {name} is already attached, as process {process}");
            return Err(RequestError::new(ErrorType::Protocol, ErrorTag::InUse, message));
        }
        if state.closes_circle(&attach) {
            return Err(invalid(format!(
                "after leads back to {name}, so it would wait for itself"
            )));
        }
        state.make_room();
        let id = state.next_id();
        let (mailbox, newest) = (Arc::new(Mailbox::new(&attach)), state.newest.clone());
        let known = state.know(name, &self.signals);
        let earlier = known.attach.clone();
        let record = Arc::clone(&known.record);
        record.becomes(ApplicationPresence::Starting);

        if let Some(reason) = &attach.withheld {
            // The earlier registration stays, so that the node knows what the device misses.
            record.with(|convergence, _| convergence.withhold(reason));
        } else {
            known.attach = Some(Arc::clone(&attach));
            known.mailbox = Some(Arc::clone(&mailbox));
            let instance = attach.instance.clone().or(process);
            record.with(|convergence, _| convergence.connected(Terms::of(&attach), instance));
            newest.iter().for_each(|content| known.start(Some(content), content));
        }

        state.connected.insert(id, Arc::clone(&mailbox));
        let is_known_to_agent = attach.votes() || record.update(|it| it.is_required);
        Ok(Enrolment {
            registry: self.clone(),
            id,
            attach,
            record,
            mailbox,
            is_known_to_agent,
            earlier,
        })
    }

    /// Returns whether an application has answered everything up to a revision.
    pub(super) fn has_passed(&self, name: &str, revision: Revision) -> bool {
        lock(&self.state)
            .known
            .get(name)
            .is_some_and(|it| it.record.with(|it, _| it.has_passed(revision)))
    }

    /// Lets an application get its merged revisions now, because another one waits for it.
    pub(super) fn hurry(&self, name: &str) {
        if let Some(mailbox) = lock(&self.state).known.get(name).and_then(|it| it.mailbox.as_ref())
        {
            mailbox.hurry();
        }
    }

    /// Returns the state of each application and linked participant.
    pub(crate) fn shown(&self) -> Vec<ApplicationState> {
        let records: Vec<_> = lock(&self.state).records().cloned().collect();
        records.iter().map(|record| record.shown()).collect()
    }

    /// Returns whether the node has an application or a linked participant.
    pub(crate) fn has_any(&self) -> bool {
        lock(&self.state).records().next().is_some()
    }

    /// Returns running, as the applications get it.
    pub(crate) fn newest(&self) -> Option<WholeContent> {
        lock(&self.state).newest.clone()
    }

    /// Returns the applications that have had a registration, each with the last one.
    pub(crate) fn registered(&self) -> Vec<(Arc<ApplicationRecord>, Arc<Attach>)> {
        let state = lock(&self.state);
        let all = state.known.values();
        all.filter_map(|it| Some((Arc::clone(&it.record), it.attach.clone()?))).collect()
    }

    /// Notes that the node has caught up with its cluster.
    pub(crate) fn become_current(&self) {
        let mut state = lock(&self.state);
        state.newest.iter_mut().for_each(|newest| newest.is_stale = false);
        for record in state.records().filter(|record| record.with(|it, _| it.owes_removal())) {
            record.advance(|convergence, now| convergence.became_current(now));
        }
    }

    /// Returns the content for a repair, if one is due. No revision can be on its way to the application.
    pub(crate) fn content_for_repair(&self, record: &ApplicationRecord) -> Option<WholeContent> {
        let state = lock(&self.state);
        let is_due = record.with(|it, now| it.repair_due().is_some_and(|due| due <= now));
        state.newest.clone().filter(|_| is_due)
    }

    /// Returns the nodes that connected applications and linked participants follow.
    pub(crate) fn followed_nodes(&self) -> BTreeSet<Option<NodeId>> {
        let state = lock(&self.state);
        let connected = state.known.values().filter(|known| known.mailbox.is_some());

        let mut nodes = state.followed_by_linked.clone();
        for attach in connected.filter_map(|known| known.attach.as_ref()) {
            nodes.extend(attach.subscriptions.iter().map(|it| it.path.last().copied()));
        }
        nodes
    }

    /// Hands a call of the agent to the applications. Returns it if it is for a linked participant.
    pub(crate) fn deliver(&self, call: HookCall) -> Option<HookCall> {
        let mut state = lock(&self.state);
        if call.participant < ParticipantId::FIRST_CONNECTION {
            state.note_linked(&call);
            return Some(call);
        }
        let mailbox = state.connected.get(&call.participant);
        let vote = |phase, call, change| {
            let agree = || self.inputs.try_send(Input::Participant(call, HookAnswer::Yes)).is_ok();
            mailbox.inspect(|it| it.vote(phase, call, change, agree));
        };
        match call.call {
            Hook::Start { revision, tree, stale: is_stale, .. } => {
                let content = WholeContent { revision, tree, is_stale };
                let before = state.newest.replace(content.clone());
                state.known.values().for_each(|known| known.start(before.as_ref(), &content));
                self.signals.progress.notify_waiters();
                self.signals.news.notify_one();
            }
            Hook::Commit { revision, change, bytes } => {
                state.commit(revision, change, bytes);
                if state.records().next().is_some() {
                    self.signals.progress.notify_waiters();
                }
            }
            Hook::Validate { id, change } => vote(ChangePhase::Validate, id, change),
            Hook::Prepare { id, change } => vote(ChangePhase::Prepare, id, change),
            Hook::Abort { of } => drop(mailbox.inspect(|it| it.abort(of))),
            Hook::Decided { of } => drop(mailbox.inspect(|it| it.decided(of))),
            Hook::Voting => drop(mailbox.map(|it| it.push(ChangeTask::Voting))),
            Hook::Late { of } => state.late(call.participant, of),
            Hook::Refused => {
                let record = state.connection(call.participant).map(|(record, _)| record);
                record.inspect(|it| it.update(|shown| shown.refusals += 1));
            }
            Hook::Rewrite { id, change } => vote(ChangePhase::Amend, id, change),
        }
        None
    }
}

impl KnownApplication {
    /// Hands out the whole configuration, which replaces `before`.
    fn start(&self, before: Option<&WholeContent>, content: &WholeContent) {
        let is_concerned = |(attach, before): (&Attach, &WholeContent)| {
            attach.has(ChangePhase::Commit) && attach.may_be_concerned(&before.tree, &content.tree)
        };
        if self.mailbox.is_some() || self.attach.as_deref().zip(before).is_some_and(is_concerned) {
            let before = before.map(WholeContent::version);
            self.record.with(|convergence, _| convergence.told(before, content.version()));
        }

        if let Some(mailbox) = &self.mailbox {
            mailbox.push(ChangeTask::First(content.clone()));
        }
    }

    /// Returns whether an operator or the lack of room can remove it from the list.
    pub(super) fn is_removable(&self) -> bool {
        self.record.is_absent() && self.record.update(|it| !it.is_required && !it.checks_logins)
    }
}

impl RegistryState {
    /// Returns the application with this name, which is added if necessary.
    pub(super) fn know(
        &mut self,
        name: &str,
        signals: &Arc<RecordSignals>,
    ) -> &mut KnownApplication {
        self.known.entry(name.to_owned()).or_insert_with(|| KnownApplication {
            record: Arc::new(ApplicationRecord::new(name, Arc::clone(signals))),
            attach: None,
            mailbox: None,
        })
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &Arc<ApplicationRecord>> {
        self.with_waits().map(|(record, _)| record)
    }

    /// Returns all records, each with the time for which the ok of a client waits for it.
    pub(super) fn with_waits(
        &self,
    ) -> impl Iterator<Item = (&Arc<ApplicationRecord>, Option<Duration>)> {
        let wait = |it: &Attach| it.is_awaited.then(|| Duration::from_millis(it.deadline_ms));
        let linked = self.linked.values().map(|(record, deadline)| (record, *deadline));
        let known =
            self.known.values().map(move |it| (&it.record, it.attach.as_deref().and_then(wait)));
        linked.chain(known)
    }

    /// Returns the revision of running.
    pub(super) fn revision(&self) -> Option<Revision> {
        self.newest.as_ref().map(|newest| newest.revision)
    }

    /// Returns whether `after` leads from a new application through connected ones back to itself.
    fn closes_circle(&self, new: &Attach) -> bool {
        let (mut pending, mut earlier) = (vec![new], BTreeSet::new());
        while let Some(attach) = pending.pop() {
            let known = attach
                .after
                .iter()
                .filter(|name| earlier.insert(*name))
                .filter_map(|name| self.known.get(name));
            pending.extend(
                known.filter(|it| it.mailbox.is_some()).filter_map(|it| it.attach.as_deref()),
            );
        }
        earlier.contains(&new.name)
    }

    /// Returns an id that no connection has. An id comes again only after 2^31 connections.
    fn next_id(&mut self) -> ParticipantId {
        loop {
            self.connections_so_far = self.connections_so_far.wrapping_add(1);
            let id =
                ParticipantId::FIRST_CONNECTION.0 + (self.connections_so_far & (u32::MAX >> 1));
            if !self.connected.contains_key(&ParticipantId(id)) {
                return ParticipantId(id);
            }
        }
    }

    /// Forgets the optional application that has been absent for the longest time, if there are
    /// too many.
    fn make_room(&mut self) {
        if self.known.len() >= APPLICATION_RECORDS_MAX {
            let removable = self.known.values().filter(|known| known.is_removable());
            let oldest = removable.min_by_key(|known| known.record.update(|it| it.since));
            if let Some(name) = oldest.map(|known| known.record.name.clone()) {
                self.known.remove(&name);
            }
        }
    }

    fn commit(&mut self, revision: Revision, change: Proposed, bytes: u64) {
        let is_stale = self.newest.as_ref().is_some_and(|newest| newest.is_stale);
        let newest = WholeContent { revision, tree: change.after.clone(), is_stale };
        let before = self.newest.replace(newest);
        let request = change.session.and_then(|session| self.requests.get_mut(&session));
        // The confirmation of a confirmed commit changes nothing, so it counts as a repetition.
        let is_new = |_: &_| !change.before.root.known_equal(&change.after.root);
        let mut receipts = request.filter(is_new).map(Option::get_or_insert_default);
        if self.known.is_empty() {
            return;
        }
        let change = Arc::new(change);
        for KnownApplication { record, attach, mailbox } in self.known.values() {
            let Some(attach) = attach else { continue };
            let is_concerned = attach.has(ChangePhase::Commit)
                && attach.may_be_concerned(&change.before, &change.after);
            if is_concerned {
                let after = Version { revision, tree: change.after.clone() };
                record.with(|it, _| it.told(before.as_ref().map(WholeContent::version), after));
            }
            if mailbox.is_none() {
                let bytes_max = memory::shares().backlog();
                record.with(|it, _| it.outlasted(&change.after, bytes, bytes_max));
            }
            if !is_concerned && !attach.has(ChangePhase::Prepare) {
                continue;
            }
            let CommitInvolvement { prepared, is_own } =
                mailbox.as_ref().map(|mailbox| mailbox.begin_commit(&change)).unwrap_or_default();
            let task = if is_concerned {
                let deadline = Duration::from_millis(attach.deadline_ms);
                let client = receipts.as_deref_mut().filter(|_| attach.is_awaited && !is_own);
                client
                    .into_iter()
                    .for_each(|all| all.push(Receipt::new(record, revision, deadline)));
                let change = Arc::clone(&change);
                Some(ChangeTask::Commit(NewRevision {
                    revision,
                    change,
                    bytes,
                    prepared,
                    is_own,
                    merged_since: None,
                }))
            } else {
                prepared.map(ChangeTask::Committed)
            };
            if mailbox.as_ref().zip(task).is_some_and(|(mailbox, task)| !mailbox.push(task)) {
                tracing::warn!(
                    target: LOG_TARGET,
                    application = attach.name,
                    "an application is too far behind, sending the whole configuration instead"
                );
            }
        }
    }

    fn note_linked(&mut self, call: &HookCall) {
        let Some((record, deadline)) = self.linked.get(&call.participant) else { return };
        let before = self.newest.as_ref().map(WholeContent::version);
        let after = match &call.call {
            Hook::Start { revision, tree, .. } => {
                Version { revision: *revision, tree: tree.clone() }
            }
            Hook::Commit { revision, change, .. } => {
                let client = change.session.and_then(|session| self.requests.get_mut(&session));
                if let Some((all, deadline)) =
                    client.map(Option::get_or_insert_default).zip(*deadline)
                {
                    all.push(Receipt::new(record, *revision, deadline));
                }
                Version { revision: *revision, tree: change.after.clone() }
            }
            _ => return,
        };
        record.with(|convergence, _| convergence.told(before, after));
    }

    /// Returns the record and the mailbox of a connected application.
    fn connection(&self, id: ParticipantId) -> Option<(&ApplicationRecord, &Mailbox)> {
        let mailbox = self.connected.get(&id)?;
        let has =
            |it: &&KnownApplication| it.mailbox.as_ref().is_some_and(|it| Arc::ptr_eq(it, mailbox));
        Some((&self.known.values().find(has)?.record, mailbox))
    }

    fn late(&self, id: ParticipantId, call: CallId) {
        let Some((record, mailbox)) = self.connection(id) else { return };
        record.note_missed_deadline();
        record.note_error(if mailbox.withdraw(call) {
            "missed the deadline of a vote, because it had not answered an earlier request"
        } else {
            "missed the deadline of a vote"
        });
        record.becomes(ApplicationPresence::Late);
    }
}

impl Enrolment {
    /// Lets the node remember the application, because its `attach` is accepted.
    pub(crate) fn confirm(&self) {
        if self.attach.withheld.is_some() {
            return;
        }

        self.record.update(|it| {
            it.is_remembered = !self.attach.subscriptions.is_empty();
            it.votes = self.attach.votes();
        });
    }

    /// Restores the earlier registration, because the `attach` is refused after all.
    pub(crate) fn take_back(&mut self) {
        let known = &mut lock(&self.registry.state).known;
        match known.get_mut(&self.attach.name) {
            Some(it)
                if self.earlier.is_some()
                    || it.record.update(|it| it.is_required || it.checks_logins) =>
            {
                it.attach = self.earlier.take();
            }
            Some(_) | None => drop(known.remove(&self.attach.name)),
        }
    }
}

impl Drop for Enrolment {
    fn drop(&mut self) {
        // The agent must learn of the end before another connection can take the name.
        let gone = Input::Voter(self.id, VoterEvent::Gone);
        if self.is_known_to_agent
            && let Err(TrySendError::Full(gone)) = self.registry.inputs.try_send(gone)
        {
            let inputs = self.registry.inputs.clone();
            // The task needs no owner: it ends when the agent takes the event, or has stopped.
            drop(spawn(async move { inputs.send(gone).await.is_ok() }));
        }
        let mut state = lock(&self.registry.state);
        state.connected.remove(&self.id);
        if let Some(known) = state.known.get_mut(&self.attach.name) {
            known.mailbox = None;
        }
        self.record.becomes(ApplicationPresence::Absent);
    }
}
