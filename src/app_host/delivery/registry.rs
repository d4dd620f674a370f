//! The list of the applications and linked participants of this node.

use super::applications_file::ApplicationsFile;
use super::converted_copy::{ConvertedCopy, TrialRecord};
use super::mailbox::Mailbox;
use super::receipts::Receipt;
use super::record::{ApplicationRecord, RecordSignals};
use crate::app_host::awaited_providers::ProviderPaths;
use crate::app_protocol::attach::Attach;
use crate::app_protocol::delivery::{
    Delivery, DeliveryOptions, Event, FullConfig, StoredConvergence,
};
use crate::limits::APPLICATION_RECORDS_MAX;
use crate::runtime::lock;
use quorate_cluster::agent::OwnValidators;
use quorate_cluster::agent::input::Input;
use quorate_model::api::hook::{CallId, HookAnswer, ParticipantId};
use quorate_model::base::ids::{Revision, SessionId};
use quorate_model::state::view::{ApplicationPresence, ApplicationState};
use quorate_model::yang::schema::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;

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
    /// without a leader until `mark_caught_up`.
    pub(super) newest: Option<FullConfig>,
    /// The required applications, and those that have been connected, by their names.
    pub(super) known: BTreeMap<String, KnownApplication>,
    /// The mailboxes of the connected ones.
    pub(super) connected: BTreeMap<ParticipantId, Arc<Mailbox>>,
    pub(super) linked: BTreeMap<ParticipantId, (Arc<ApplicationRecord>, Option<Duration>)>,
    /// The failures of linked participants before the start of the agent, until these are linked.
    pub(super) linked_failures: BTreeMap<String, StoredConvergence>,
    /// The providers of state, for the next start.
    pub(super) providers: ProviderPaths,
    pub(super) validators: OwnValidators,
    /// The nodes that linked participants follow. `None` is the root.
    followed_by_linked: BTreeSet<Option<NodeId>>,
    pub(super) connections_so_far: u32,
    pub(super) leads: bool,
    pub(super) copy: ConvertedCopy,
    /// The last revision for which the client of another member has waited in vain.
    pub(super) missed_revision: Option<Revision>,
    /// The sessions with an open request. They are listed only if some member has applications.
    /// The receipts exist when the request has made a revision.
    pub(super) requests: BTreeMap<SessionId, Option<Vec<Receipt>>>,
}

pub(super) struct KnownApplication {
    pub(super) record: Arc<ApplicationRecord>,
    /// The last registration, if there was one.
    pub(super) attach: Option<Arc<Attach>>,
    /// `None` while it is absent, or on trial.
    pub(super) mailbox: Option<Arc<Mailbox>>,
    pub(super) trial: Option<TrialRecord>,
}

impl Registry {
    /// Refuses a validation in the name of its application.
    pub(crate) fn refuse_validation(&self, call: CallId, reason: &str) {
        // Nothing is wrong with the change, and this tag tells its client to try again.
        let answer = HookAnswer::Refuses {
            reason: reason.to_owned(),
            tag: Some("in-use".to_owned()),
            app_tag: None,
            path: None,
        };

        // If the queue of the agent is full, the validation ends at its deadline.
        drop(self.inputs.try_send(Input::HookAnswer(call, answer)));
    }

    /// Creates a registry in which the required applications are absent.
    pub(crate) fn new<'a>(
        inputs: mpsc::Sender<Input>,
        required: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let registry = Self { state: Arc::default(), inputs, signals: Arc::default(), file: None };
        for name in required {
            let mut state = lock(&registry.state);
            state
                .known_or_insert(name, &registry.signals)
                .record
                .update(|it| it.is_required = true);
        }
        registry
    }

    /// Lists the application that checks logins, also before it attaches.
    pub(crate) fn expect_logins(&self, name: &str) {
        lock(&self.state)
            .known_or_insert(name, &self.signals)
            .record
            .update(|it| it.checks_logins = true);
    }

    /// Treats an application as if it had been attached in this way, and were absent now.
    pub(crate) fn expect(&self, attach: Attach) {
        let mut state = lock(&self.state);
        let known = state.known_or_insert(&attach.name, &self.signals);
        known.record.handle(Event::Expected(DeliveryOptions::from_attach(&attach)));
        known.attach = Some(Arc::new(attach));
    }

    /// Records that this member has begun or ceased to lead.
    pub(crate) fn set_leads(&self, leads: bool) {
        let mut state = lock(&self.state);
        state.leads = leads;
        for known in state.known.values() {
            let trial = known.trial.as_ref().map(|it| &it.record);
            for record in trial.into_iter().chain([&known.record]) {
                record.handle(Event::LeadershipChanged(leads));
            }
        }
        self.signals.changed.notify_one();
    }

    pub(crate) fn has_active_only(&self) -> bool {
        lock(&self.state).connected.values().any(|it| it.attach.is_active_only)
    }

    /// Returns the active-only applications for which an ok waits, with their deadlines.
    pub(crate) fn awaited_active_only(&self) -> BTreeMap<String, u64> {
        let state = lock(&self.state);
        let all = state.known.values().filter_map(KnownApplication::current_attach);
        let awaited = all.filter(|it| it.is_active_only && it.is_awaited);
        awaited.map(|it| (it.name.clone(), it.deadline_ms)).collect()
    }

    /// Returns whether this member leaves the hardware of some application to another one.
    pub(crate) fn has_standby(&self) -> bool {
        lock(&self.state).records().any(|record| record.device(|it, _| it.is_standby()))
    }

    /// Adds a linked participant, and returns its record. With a deadline, the ok waits for it.
    pub(super) fn link(
        &self,
        id: ParticipantId,
        name: &str,
        deadline: Option<Duration>,
        followed: Vec<Option<NodeId>>,
    ) -> Arc<ApplicationRecord> {
        let record = Arc::new(ApplicationRecord::new(name, Arc::clone(&self.signals)));
        record.set_presence(ApplicationPresence::Linked);

        let mut state = lock(&self.state);
        if let Some(stored) = state.linked_failures.remove(name) {
            record.with(|delivery, _| *delivery = Delivery::from_stored(stored));
        }
        state.followed_by_linked.extend(followed);
        state.linked.insert(id, (Arc::clone(&record), deadline));
        record
    }

    /// Records why an application of this name could not attach, if it is known and absent.
    pub(crate) fn record_refused_attach(&self, name: &str, reason: &str) {
        if let Some(known) = lock(&self.state).known.get(name).filter(|it| it.mailbox.is_none()) {
            known.current_record().set_last_error(&format!("could not attach: {reason}"));
        }
    }

    /// Raises an alarm for an application that would follow the configuration, if its generated code
    /// fitted. The node may have forgotten it, because the new models lack its paths.
    pub(crate) fn record_mismatch(&self, name: &str, reason: &str) {
        let mut state = lock(&self.state);
        if !state.records().any(|it| it.name == name && !it.is_absent()) {
            state.evict_if_full();
            let known = state.known_or_insert(name, &self.signals);
            known.trial = None;
            known.record.handle(Event::SchemaMismatch(reason.to_owned()));
            self.signals.changed.notify_one();
        }
    }

    /// Returns whether an application has answered everything up to a revision.
    pub(super) fn has_answered(&self, name: &str, revision: Revision) -> bool {
        lock(&self.state)
            .known
            .get(name)
            .is_some_and(|it| it.current_record().device(|it, _| it.has_answered(revision)))
    }

    /// Lets an application get its merged revisions now, because another one waits for it.
    pub(super) fn skip_merge_pause(&self, name: &str) {
        if let Some(mailbox) = lock(&self.state).known.get(name).and_then(|it| it.mailbox.as_ref())
        {
            mailbox.record.handle(Event::DependentWaiting);
        }
    }

    /// Returns the state of each application and linked participant.
    pub(crate) fn statuses(&self) -> Vec<ApplicationState> {
        let records: Vec<_> = lock(&self.state).records().cloned().collect();
        records.iter().map(|record| record.status()).collect()
    }

    /// Returns whether the node has an application or a linked participant.
    pub(crate) fn has_any(&self) -> bool {
        lock(&self.state).records().next().is_some()
    }

    /// Returns the applications that have had a registration, each with the last one.
    pub(super) fn registered(&self) -> Vec<(Arc<ApplicationRecord>, Arc<Attach>)> {
        let state = lock(&self.state);
        let all = state.known.values();
        all.filter_map(|it| Some((Arc::clone(&it.record), it.attach.clone()?))).collect()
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
}

impl KnownApplication {
    /// Returns the record that speaks for the application.
    pub(super) fn current_record(&self) -> &Arc<ApplicationRecord> {
        self.trial.as_ref().map_or(&self.record, |trial| &trial.record)
    }

    pub(super) fn current_attach(&self) -> Option<&Arc<Attach>> {
        self.trial.as_ref().map(|trial| &trial.attach).or(self.attach.as_ref())
    }

    /// Returns whether an operator can remove it from the list, or a full list can evict it.
    pub(super) fn is_removable(&self) -> bool {
        self.current_record().is_absent()
            && self.record.update(|it| !it.is_required && !it.checks_logins)
    }
}

impl RegistryState {
    /// Returns the application with this name, which is added if necessary.
    pub(super) fn known_or_insert(
        &mut self,
        name: &str,
        signals: &Arc<RecordSignals>,
    ) -> &mut KnownApplication {
        self.known.entry(name.to_owned()).or_insert_with(|| {
            let record = Arc::new(ApplicationRecord::new(name, Arc::clone(signals)));
            record.handle(Event::LeadershipChanged(self.leads));
            KnownApplication { record, attach: None, mailbox: None, trial: None }
        })
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &Arc<ApplicationRecord>> {
        self.with_waits().map(|(record, _)| record)
    }

    /// Returns all records, each with the time for which the ok of a client waits for it.
    pub(super) fn with_waits(
        &self,
    ) -> impl Iterator<Item = (&Arc<ApplicationRecord>, Option<Duration>)> {
        let wait = |it: &Arc<Attach>| it.is_awaited.then(|| Duration::from_millis(it.deadline_ms));
        let linked = self.linked.values().map(|(record, deadline)| (record, *deadline));
        let known = self
            .known
            .values()
            .map(move |it| (it.current_record(), it.current_attach().and_then(wait)));
        linked.chain(known)
    }

    /// Returns the revision of running.
    pub(super) fn revision(&self) -> Option<Revision> {
        self.newest.as_ref().map(|newest| newest.revision)
    }

    /// Forgets the optional application that has been absent for the longest time, if there are
    /// too many. Only an operator or a program may withdraw a validator.
    pub(super) fn evict_if_full(&mut self) {
        if self.known.len() >= APPLICATION_RECORDS_MAX {
            let removable = self.known.values().filter(|known| known.is_removable());
            let removable =
                removable.filter(|it| !self.validators.registered.contains_key(&it.record.name));
            let oldest = removable.min_by_key(|known| known.record.update(|it| it.since));
            if let Some(name) = oldest.map(|known| known.record.name.clone()) {
                self.known.remove(&name);
            }
        }
    }
}
