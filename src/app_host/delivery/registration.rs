//! The registration of a connected application, from its `attach` to its end.

use super::converted_copy::TrialRecord;
use super::mailbox::Mailbox;
use super::record::ApplicationRecord;
use super::registry::{KnownApplication, Registry, RegistryState};
use crate::app_protocol::attach::Attach;
use crate::app_protocol::changes::losses::Losses;
use crate::app_protocol::delivery::{DeliveryOptions, Event, HookKind, Sequence};
use crate::app_protocol::message::{invalid, parameters};
use crate::limits::APPLICATION_RECORDS_MAX;
use crate::runtime::tasks::spawn;
use crate::runtime::{lock, memory};
use quorate_cluster::agent::input::Input;
use quorate_model::api::hook::{ParticipantId, ValidatorEvent};
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::state::view::ApplicationPresence;
use quorate_model::yang::schema::Schema;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::mpsc::error::TrySendError;

/// The registry entry of a connected application. Dropping it makes the application absent.
pub(crate) struct AppRegistration {
    pub(super) registry: Registry,
    pub(super) id: ParticipantId,
    pub(crate) attach: Arc<Attach>,
    pub(crate) record: Arc<ApplicationRecord>,
    pub(crate) mailbox: Arc<Mailbox>,
    /// True if the agent must know whether the application is present.
    pub(super) is_known_to_agent: bool,
    /// The registration before this one.
    earlier: Option<Arc<Attach>>,
}

impl Registry {
    /// Adds a connected application. Its first task is a full sync. `schema` has the nodes of its
    /// subscriptions. `process` names its process, unless that is unknown.
    ///
    /// # Errors
    /// Another connection or a linked participant has this name, or the application would wait for itself.
    pub(crate) fn register(
        &self,
        schema: &Arc<Schema>,
        attach: Attach,
        process: Option<String>,
    ) -> Result<AppRegistration, RequestError> {
        let (attach, mut state) = (Arc::new(attach), lock(&self.state));
        state.check_registration(&attach)?;
        state.evict_if_full();
        if let Some(Err(error)) =
            attach.lost.as_ref().map(|it| Losses::from_report(schema, &attach, it))
        {
            tracing::warn!(
                application = attach.name,
                reason = error.message,
                "an application has reported a loss at a wrong path, so it gets all entries again"
            );
        }

        let (id, leads) = (state.next_id(), state.leads);
        let mut running = state.newest.clone();
        let known = state.known_or_insert(&attach.name, &self.signals);
        let earlier = known.attach.clone();
        let record = if attach.trial.is_some() {
            running = None;
            self.begin_trial(known, &attach, leads)
        } else {
            self.begin_delivery(known, &attach)
        };

        let mailbox = Arc::new(Mailbox::new(&attach, &record));
        known.mailbox = known.trial.is_none().then(|| Arc::clone(&mailbox));
        record.set_presence(ApplicationPresence::Starting);

        let kind = HookKind::Application(Arc::clone(&attach));
        let sequence = Sequence::new(kind, Arc::clone(schema), memory::shares().backlog());
        let (options, instance) =
            (DeliveryOptions::from_attach(&attach), attach.instance.clone().or(process));
        record.handle(Event::Connected { sequence, options, instance, running });
        state.connected.insert(id, Arc::clone(&mailbox));
        if attach.trial.is_some() {
            self.hand_out_copy_soon();
        }

        let is_known_to_agent =
            attach.is_validator() || attach.is_active_only || record.update(|it| it.is_required);
        let registry = self.clone();
        Ok(AppRegistration { registry, id, attach, record, mailbox, is_known_to_agent, earlier })
    }

    fn begin_delivery(
        &self,
        known: &mut KnownApplication,
        attach: &Arc<Attach>,
    ) -> Arc<ApplicationRecord> {
        let record = Arc::clone(&known.record);
        record.handle(Event::MemoryLimitSet(memory::shares().backlog()));
        let has_replaced_data = self.file.as_ref().is_some_and(|file| file.has_replaced_data);
        if has_replaced_data && !record.update(|it| it.is_remembered) {
            record.handle(Event::HistoryLost);
        }

        known.attach = Some(Arc::clone(attach));
        known.trial = None;
        record
    }

    /// Returns the second record, which outlasts a connection like the first.
    fn begin_trial(
        &self,
        known: &mut KnownApplication,
        attach: &Arc<Attach>,
        leads: bool,
    ) -> Arc<ApplicationRecord> {
        let new = || Arc::new(ApplicationRecord::new(&attach.name, Arc::clone(&self.signals)));
        let record = known.trial.take().map_or_else(new, |trial| trial.record);
        record.handle(Event::LeadershipChanged(leads));

        let settings = known.record.update(|it| (it.is_required, it.checks_logins));
        record.update(|it| {
            (it.is_required, it.checks_logins) = settings;
            it.trial = attach.trial.as_ref().map(|trial| trial.replaced.clone());
        });
        known.trial = Some(TrialRecord::new(Arc::clone(&record), Arc::clone(attach)));
        record
    }
}

impl RegistryState {
    fn check_registration(&self, attach: &Attach) -> Result<(), RequestError> {
        let name = &attach.name;
        if let Some(other) = self.records().find(|it| it.name == *name && !it.is_absent()) {
            let process = other.update(|it| it.process).unwrap_or_else(std::process::id);
            let message =
                format!("the application {name} is already attached, as process {process}");
            return Err(RequestError::new(ErrorType::Protocol, ErrorTag::InUse, message));
        }

        let validators = &self.validators.registered;
        if validators.len() >= APPLICATION_RECORDS_MAX
            && !validators.contains_key(name)
            && attach.validator_options().is_some()
        {
            let message = format!(
                "this node knows {APPLICATION_RECORDS_MAX} validators: remove one with `quorate applications --forget`"
            );
            return Err(RequestError::new(ErrorType::Protocol, ErrorTag::ResourceDenied, message));
        }

        if self.has_after_cycle(attach) {
            return Err(invalid(format!(
                "after leads back to {name}, so it would wait for itself"
            )));
        }
        Ok(())
    }

    /// Returns whether `after` leads from a new application through connected ones back to itself.
    fn has_after_cycle(&self, new: &Attach) -> bool {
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
}

impl AppRegistration {
    /// Lets the node remember the application, because its `attach` is accepted.
    pub(crate) fn confirm(&self) {
        self.record.update(|it| {
            it.is_remembered = !self.attach.subscriptions.is_empty();
            it.is_validator = self.attach.is_validator();
        });
    }

    /// Handles the request `lost`.
    ///
    /// # Errors
    /// A parameter is wrong.
    pub(crate) fn record_loss(&self, schema: &Schema, params: &str) -> Result<(), RequestError> {
        let losses = Losses::from_report(schema, &self.attach, &parameters(params)?)?;
        self.record.handle(Event::EntriesLost(losses));
        Ok(())
    }

    /// Restores the earlier registration, because the `attach` is refused after all.
    pub(crate) fn revert(&mut self) {
        let known = &mut lock(&self.registry.state).known;
        match known.get_mut(&self.attach.name) {
            Some(it)
                if self.earlier.is_some()
                    || it.record.update(|it| it.is_required || it.checks_logins) =>
            {
                it.attach = self.earlier.take();
                it.trial = None;
            }
            Some(_) | None => drop(known.remove(&self.attach.name)),
        }
    }
}

impl Drop for AppRegistration {
    fn drop(&mut self) {
        // The agent must learn of the end before another connection can take the name.
        let gone = Input::Application(self.id, ValidatorEvent::Gone);
        if self.is_known_to_agent
            && let Err(TrySendError::Full(gone)) = self.registry.inputs.try_send(gone)
        {
            let inputs = self.registry.inputs.clone();
            // The task needs no owner: it ends when the agent takes the event, or has stopped.
            drop(spawn(async move { inputs.send(gone).await.is_ok() }));
        }
        let mut state = lock(&self.registry.state);
        self.mailbox.end();
        state.connected.remove(&self.id);
        if let Some(known) = state.known.get_mut(&self.attach.name) {
            known.mailbox = None;
        }
        self.record.set_presence(ApplicationPresence::Absent);
    }
}
