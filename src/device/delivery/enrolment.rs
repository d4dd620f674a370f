//! The place of a connected application in the registry, from its `attach` to its end.

use super::mailbox::Mailbox;
use super::record::ApplicationRecord;
use super::registry::{Registry, RegistryState};
use crate::application::attach::Attach;
use crate::application::delivery::{Event, HookKind, Sequence, Terms};
use crate::application::losses::Losses;
use crate::application::message::{invalid, parameters};
use crate::runtime::tasks::spawn;
use crate::runtime::{lock, memory};
use quorate_cluster::agent::input::Input;
use quorate_model::api::hook::{ParticipantId, VoterEvent};
use quorate_model::management::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::management::view::ApplicationPresence;
use quorate_model::yang::schema::Schema;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::mpsc::error::TrySendError;

/// The place of a connected application. Dropping it makes the application absent.
pub(crate) struct Enrolment {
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
    /// Adds a connected application. Its first task is the whole configuration, unless that is withheld.
    /// `process` names its process, unless that is unknown.
    ///
    /// # Errors
    /// Another connection or a linked participant has this name, or the application would wait for itself.
    pub(crate) fn enrol(
        &self,
        schema: &Arc<Schema>,
        attach: Attach,
        process: Option<String>,
    ) -> Result<Enrolment, RequestError> {
        let (attach, mut state) = (Arc::new(attach), lock(&self.state));
        state.check_place(&attach)?;
        state.make_room();
        if let Some(Err(error)) = attach.lost.as_ref().map(|it| Losses::of(schema, &attach, it)) {
            tracing::warn!(
                application = attach.name,
                reason = error.message,
                "an application has reported a loss at a wrong path, so it gets all entries again"
            );
        }

        let (id, running) = (state.next_id(), state.newest.clone());
        let known = state.know(&attach.name, &self.signals);
        let (earlier, record) = (known.attach.clone(), Arc::clone(&known.record));
        let mailbox = Arc::new(Mailbox::new(&attach, &record));
        record.becomes(ApplicationPresence::Starting);
        record.handle(Event::Rationed(memory::shares().backlog()));

        let kind = HookKind::Application(Arc::clone(&attach));
        let sequence = Sequence::new(kind, Arc::clone(schema), memory::shares().backlog());
        if let Some(reason) = attach.withheld.clone() {
            // The earlier registration stays, so that the node knows what the device misses.
            record.handle(Event::Withheld { sequence, reason });
        } else {
            let has_replaced_data = self.file.as_ref().is_some_and(|file| file.has_replaced_data);
            if has_replaced_data && !record.update(|it| it.is_remembered) {
                record.handle(Event::HistoryLost);
            }

            known.attach = Some(Arc::clone(&attach));
            known.mailbox = Some(Arc::clone(&mailbox));
            let (terms, instance) = (Terms::of(&attach), attach.instance.clone().or(process));
            record.handle(Event::Connected { sequence, terms, instance, running });
        }

        state.connected.insert(id, Arc::clone(&mailbox));
        let is_known_to_agent = attach.votes() || record.update(|it| it.is_required);
        let registry = self.clone();
        Ok(Enrolment { registry, id, attach, record, mailbox, is_known_to_agent, earlier })
    }
}

impl RegistryState {
    fn check_place(&self, attach: &Attach) -> Result<(), RequestError> {
        let name = &attach.name;
        if let Some(other) = self.records().find(|it| it.name == *name && !it.is_absent()) {
            let process = other.update(|it| it.process).unwrap_or_else(std::process::id);
            let message =
                format!("the application {name} is already attached, as process {process}");
            return Err(RequestError::new(ErrorType::Protocol, ErrorTag::InUse, message));
        }

        if self.closes_circle(attach) {
            return Err(invalid(format!(
                "after leads back to {name}, so it would wait for itself"
            )));
        }
        Ok(())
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

    /// Takes the request `lost`.
    ///
    /// # Errors
    /// A parameter is wrong.
    pub(crate) fn note_loss(&self, schema: &Schema, params: &str) -> Result<(), RequestError> {
        // After the switch of models, withheld code attaches again, and repeats its report.
        if self.attach.withheld.is_none() {
            let losses = Losses::of(schema, &self.attach, &parameters(params)?)?;
            self.record.handle(Event::Lost(losses));
        }
        Ok(())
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
        self.mailbox.end();
        state.connected.remove(&self.id);
        if let Some(known) = state.known.get_mut(&self.attach.name) {
            known.mailbox = None;
        }
        self.record.becomes(ApplicationPresence::Absent);
    }
}
