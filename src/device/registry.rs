//! The applications of this node. The thread of the agent hands them their tasks here, and never
//! waits for one of them.

use super::mailbox::{CommitInvolvement, Mailbox};
use super::record::ApplicationRecord;
use crate::application::attach::{Attach, ChangePhase};
use crate::application::backlog::{ChangeTask, NewRevision, WholeContent};
use crate::application::message::invalid;
use crate::limits::APPLICATION_RECORDS_MAX;
use crate::limits::OTHER_MEMBER_APPLIES_MS;
use crate::runtime::lock;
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
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::service::applications::registry";

/// The applications and the linked participants of this node.
#[derive(Clone)]
pub(crate) struct Registry {
    state: Arc<Mutex<RegistryState>>,
    /// The answers and events for the agent.
    pub(crate) inputs: mpsc::Sender<Input>,
    /// Notified whenever an application has answered a revision.
    pub(crate) progress: Arc<Notify>,
}

#[derive(Default)]
struct RegistryState {
    /// `None` until the node has a configuration that it may hand out.
    newest: Option<WholeContent>,
    /// The required applications, and those that have been connected, by their names.
    known: BTreeMap<String, KnownApplication>,
    /// The mailboxes of the connected ones.
    connected: BTreeMap<ParticipantId, Arc<Mailbox>>,
    linked: BTreeMap<ParticipantId, (Arc<ApplicationRecord>, Option<Duration>)>,
    /// The nodes that linked participants follow. `None` is the root.
    followed_by_linked: BTreeSet<Option<NodeId>>,
    connections_so_far: u32,
    /// The sessions with an open request. They are listed only if the ok may have to wait.
    /// The receipts exist when the request has made a revision.
    requests: BTreeMap<SessionId, Option<Vec<Receipt>>>,
    /// True if an application has ever asked that the ok waits for it.
    is_any_awaited: bool,
}

struct KnownApplication {
    record: Arc<ApplicationRecord>,
    /// The last registration, if there was one.
    attach: Option<Arc<Attach>>,
    mailbox: Option<Arc<Mailbox>>,
}

/// The promise of an application to apply a change.
struct Receipt {
    record: Arc<ApplicationRecord>,
    applied: oneshot::Receiver<()>,
    deadline: Duration,
}

/// A request of a session whose ok may have to wait for applications.
pub(crate) struct AwaitedRequest<'a> {
    registry: &'a Registry,
    session: SessionId,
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
        let known = |name: &str| (name.to_owned(), KnownApplication::new(name, true));
        let known = required.into_iter().map(known).collect();
        let state = RegistryState { known, ..RegistryState::default() };
        Self { state: Arc::new(Mutex::new(state)), inputs, progress: Arc::default() }
    }

    /// Lists the application that checks logins, also before it attaches.
    pub(crate) fn expect_logins(&self, name: &str) {
        let known = &mut lock(&self.state).known;
        known
            .entry(name.to_owned())
            .or_insert_with(|| KnownApplication::new(name, false))
            .record
            .update(|it| it.checks_logins = true);
    }

    /// Treats an application as if it had been attached in this way, and were absent now.
    pub(crate) fn expect(&self, attach: Attach) {
        let mut state = lock(&self.state);
        state.is_any_awaited |= attach.is_awaited;

        let known = state.known.entry(attach.name.clone());
        let known = known.or_insert_with(|| KnownApplication::new(&attach.name, false));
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
        let (record, mut state) =
            (Arc::new(ApplicationRecord::new(name, false)), lock(&self.state));
        record.becomes(ApplicationPresence::Linked);
        state.is_any_awaited |= deadline.is_some();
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

    /// Adds a connected application. Its first task is the whole configuration.
    ///
    /// # Errors
    /// Another connection or a linked participant has this name, or the application would wait for itself.
    pub(crate) fn enrol(&self, attach: Attach) -> Result<Enrolment, RequestError> {
        let (attach, mut state) = (Arc::new(attach), lock(&self.state));
        let name = &attach.name;
        if let Some(other) = state
            .records()
            .map(ApplicationRecord::shown)
            .find(|it| it.name == *name && it.presence != ApplicationPresence::Absent)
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
        state.is_any_awaited |= attach.is_awaited;
        let id = state.next_id();
        let (mailbox, newest) = (Arc::new(Mailbox::new(&attach)), state.newest.clone());
        let known = state.known.entry(name.clone());
        let known = known.or_insert_with(|| KnownApplication::new(name, false));
        let earlier = known.attach.replace(Arc::clone(&attach));
        known.mailbox = Some(Arc::clone(&mailbox));
        let record = Arc::clone(&known.record);
        record.becomes(ApplicationPresence::Starting);
        newest.iter().for_each(|content| known.start(content));
        state.connected.insert(id, Arc::clone(&mailbox));
        let votes = attach.phases.iter().any(|phase| *phase != ChangePhase::Commit);
        let is_known_to_agent = votes || record.shown().is_required;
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
        lock(&self.state).known.get(name).is_some_and(|it| it.record.has_passed(revision))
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
        lock(&self.state).records().map(ApplicationRecord::shown).collect()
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
                state.known.values().for_each(|known| known.start(&content));
                state.newest = Some(content);
            }
            Hook::Commit { revision, change, bytes } => state.commit(revision, change, bytes),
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

    /// Notes that a session sends a request to the agent. Returns `None` if its ok need not wait.
    pub(crate) fn begin_request(&self, session: SessionId) -> Option<AwaitedRequest<'_>> {
        let mut state = lock(&self.state);
        state.is_any_awaited.then(|| {
            state.requests.insert(session, None);
            AwaitedRequest { registry: self, session }
        })
    }
}

impl KnownApplication {
    fn new(name: &str, is_required: bool) -> Self {
        Self {
            record: Arc::new(ApplicationRecord::new(name, is_required)),
            attach: None,
            mailbox: None,
        }
    }

    fn start(&self, content: &WholeContent) {
        if let Some(mailbox) = &self.mailbox {
            self.record.told(content.revision, None);
            mailbox.push(ChangeTask::First(content.clone()));
        }
    }
}

impl RegistryState {
    fn records(&self) -> impl Iterator<Item = &ApplicationRecord> {
        let linked = self.linked.values().map(|(record, _)| &**record);
        linked.chain(self.known.values().map(|known| &*known.record))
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
            let absent = self.known.values().filter(|known| known.mailbox.is_none());
            let optional = absent
                .map(|known| known.record.shown())
                .filter(|it| !it.is_required && !it.checks_logins);
            if let Some(oldest) = optional.min_by_key(|it| it.since) {
                self.known.remove(&oldest.name);
            }
        }
    }

    fn commit(&mut self, revision: Revision, change: Proposed, bytes: u64) {
        self.newest = Some(WholeContent { revision, tree: change.after.clone(), is_stale: false });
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
            if !is_concerned && !attach.has(ChangePhase::Prepare) {
                continue;
            }
            let CommitInvolvement { prepared, is_own } =
                mailbox.as_ref().map(|mailbox| mailbox.begin_commit(&change)).unwrap_or_default();
            let task = if is_concerned {
                let deadline = Duration::from_millis(attach.deadline_ms);
                let client = receipts.as_deref_mut().filter(|_| attach.is_awaited && !is_own);
                record.told(revision, client.map(|all| Receipt::add(all, record, deadline)));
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

    /// Returns the names of the awaited applications that have failed, or are absent and behind.
    fn out_of_step(&self) -> Vec<String> {
        let is_awaited =
            |it: &&KnownApplication| it.attach.as_ref().is_some_and(|it| it.is_awaited);
        let attached = self.known.values().filter(is_awaited).map(|known| &known.record);
        let linked = self.linked.values().filter_map(|(record, deadline)| deadline.map(|_| record));
        attached.chain(linked).filter(|it| it.is_out_of_step()).map(|it| it.shown().name).collect()
    }

    fn note_linked(&mut self, call: &HookCall) {
        let Some((record, deadline)) = self.linked.get(&call.participant) else { return };
        if let Hook::Commit { revision, change, .. } = &call.call {
            let client = change.session.and_then(|session| self.requests.get_mut(&session));
            let client = client
                .map(Option::get_or_insert_default)
                .zip(*deadline)
                .map(|(all, time)| Receipt::add(all, record, time));
            record.told(*revision, client);
        }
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

impl Receipt {
    fn add(
        all: &mut Vec<Self>,
        record: &Arc<ApplicationRecord>,
        deadline: Duration,
    ) -> oneshot::Sender<()> {
        let (sender, applied) = oneshot::channel();
        all.push(Self { record: Arc::clone(record), applied, deadline });
        sender
    }
}

impl AwaitedRequest<'_> {
    /// Waits until the applications have applied what the request has committed, each up to its
    /// deadline. Returns the names of those that have not, separated by spaces. The agent hands out a
    /// revision before it answers the request, so all receipts are there.
    ///
    /// If a request that `changes_running` has made no revision, it may repeat an earlier one. Then the
    /// result names the applications that are known not to have running.
    pub(crate) async fn unapplied(self, changes_running: bool) -> Option<String> {
        let receipts = lock(&self.registry.state).requests.remove(&self.session).flatten();
        let (began, mut names) = (Instant::now(), Vec::new());
        if receipts.is_none() && changes_running {
            names = lock(&self.registry.state).out_of_step();
        }
        for Receipt { record, applied, deadline } in receipts.into_iter().flatten() {
            match timeout_at(began + deadline, applied).await {
                Ok(Ok(())) => continue,
                Ok(Err(_failed)) => {}
                Err(_late) => {
                    record.note_overdue();
                }
            }
            names.push(record.shown().name);
        }
        (!names.is_empty()).then(|| names.join(" "))
    }
}

impl Registry {
    /// Waits a while until the applications have answered a revision that another member's client has
    /// made. Returns the names of those that the ok of a client waits for, and that do not use it.
    pub(crate) async fn unapplied_at(&self, revision: Revision) -> Vec<String> {
        let until = Instant::now() + Duration::from_millis(OTHER_MEMBER_APPLIES_MS);
        loop {
            let (has_arrived, mut names, busy) = {
                let state = lock(&self.state);
                let has_arrived = state.newest.as_ref().is_some_and(|it| it.revision >= revision);
                let is_busy = |it: &&KnownApplication| {
                    it.mailbox.as_ref().is_some_and(|it| it.is_awaited())
                        && !it.record.has_passed(revision)
                };
                let busy = state.known.values().filter(is_busy).map(|it| it.record.shown().name);
                (has_arrived, state.out_of_step(), busy.collect::<Vec<_>>())
            };
            if has_arrived && busy.is_empty() || Instant::now() >= until {
                names.retain(|name| !busy.contains(name));
                return [names, busy].concat();
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Returns the reasons that these applications have given for their failures. Spaces separate the
    /// names.
    pub(crate) fn reasons_of(&self, names: &str) -> Option<String> {
        let mut reasons = Vec::new();
        for application in self.shown() {
            if !names.split(' ').any(|name| name == application.name) {
                continue;
            }
            // The last reason of an absent application concerns an earlier change.
            match application.presence {
                ApplicationPresence::Absent => {
                    reasons.push(format!("{} is not attached to the agent", application.name));
                }
                _ => reasons.extend(application.alarm_reason),
            }
        }
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }
}

impl Drop for AwaitedRequest<'_> {
    fn drop(&mut self) {
        lock(&self.registry.state).requests.remove(&self.session);
    }
}

impl Enrolment {
    /// Restores the earlier registration, because the `attach` is refused after all.
    pub(crate) fn take_back(&mut self) {
        let known = &mut lock(&self.registry.state).known;
        match known.get_mut(&self.attach.name) {
            Some(it)
                if self.earlier.is_some()
                    || it.record.shown().is_required
                    || it.record.shown().checks_logins =>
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
            drop(tokio::spawn(async move { inputs.send(gone).await.is_ok() }));
        }
        let mut state = lock(&self.registry.state);
        state.connected.remove(&self.id);
        if let Some(known) = state.known.get_mut(&self.attach.name) {
            known.mailbox = None;
        }
        self.record.becomes(ApplicationPresence::Absent);
    }
}
