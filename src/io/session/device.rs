//! The state and the operations of the device for a client, whatever protocol it speaks.

use super::access::SessionAccess;
use super::{Conversation, Ending, SessionService, filter_failed};
use crate::application::calls::{
    Caller, call_parameters, is_stored, missing_instance, output_of, stored_part,
};
use crate::application::state::FailedProvider;
use crate::base::steps::Steps;
use crate::io::device::Device;
use crate::io::device::handler::no_handler;
use crate::io::service::AuthenticatedClient;
use crate::io::session::get_changes;
use crate::management::access::conceal;
use crate::management::call::Call;
use crate::management::error::RequestError;
use crate::management::filter::demand::{Demand, is_inside};
use crate::management::read::{Consistency, Read, ReadOutput, Reading, joined, operational};
use crate::management::view::View;
use crate::nacm::rights::Rights;
use crate::yang::print::print_all;
use crate::yang::tree::{Container, Tree};
use crate::yang::validate::operation::parameter_reads;
use std::sync::Arc;

/// The answer to a read.
pub(crate) struct Answered {
    pub(crate) output: ReadOutput,
    /// The paths of the providers whose state is missing.
    pub(crate) incomplete: Vec<String>,
}

impl SessionService {
    pub(crate) fn device(&self) -> &Device {
        &self.device
    }

    /// Answers a read, with the state of the device that it needs.
    pub(super) async fn answer(
        &self,
        user: &Arc<str>,
        mut reading: Reading,
    ) -> Result<Answered, RequestError> {
        let mut incomplete = Vec::new();
        if reading.read.has_state() && self.device.has_state() {
            // Other reads do not pay for the size of this future.
            (reading, incomplete) = Box::pin(self.with_device_state(user, reading)).await?;
        }
        let output = self.computations.answer(user, reading).await.map_err(filter_failed)??;
        Ok(Answered { output, incomplete })
    }

    async fn with_device_state(
        &self,
        user: &Arc<str>,
        reading: Reading,
    ) -> Result<(Reading, Vec<String>), RequestError> {
        let (schema, is_short) = (&*self.server.schema, reading.is_short());
        let analyse = move || (reading.demand(), reading);
        let (demand, mut reading) =
            if is_short { analyse() } else { self.computations.work(user, analyse).await };
        let rights = reading.rights.as_deref();
        let omits_state = matches!(reading.read, Read::GetData { narrowing, .. } if narrowing.config == Some(true));
        let is_wanted = |node| {
            rights.is_none_or(|rights| rights.may_read_all_of(node) != Some(false))
                && (schema.node(node).config || !omits_state)
        };
        let state = self.device.gather(user, &demand, is_wanted).await;
        let missing: Vec<_> = state.failed.iter().map(|failed| failed.node).collect();
        if demand.is_confined_to(schema, &missing) {
            self.check_providers(&state.failed, rights)?;
        }
        reading.device = state.trees;
        Ok((reading, missing.iter().map(|node| schema.path_names(*node)).collect()))
    }

    /// Returns the error of the first failed provider. Its reason can contain data.
    fn check_providers(
        &self,
        failed: &[FailedProvider],
        rights: Option<&Rights>,
    ) -> Result<(), RequestError> {
        let Some(mut failed) = failed.first().cloned() else { return Ok(()) };
        if rights.is_some_and(|rights| rights.may_read_all_of(failed.node) != Some(true)) {
            "`quorate applications` shows the reason".clone_into(&mut failed.reason);
        }
        Err(failed.error(&self.server.schema))
    }

    /// Executes an operation of the device under access control, and returns its output.
    ///
    /// # Errors
    /// The operation was not executed, unless the error says otherwise or is that of the application.
    pub(crate) async fn call_as(
        &self,
        client: &AuthenticatedClient,
        session: Option<u32>,
        call: Call,
    ) -> Result<Container, RequestError> {
        let mut access = SessionAccess::new(self, client);
        // No rules apply to a recovery session, so it can also act on a node without a majority.
        let view = self.newest((!access.is_recovery()).then_some(Consistency::Leased)).await?;
        let rights = access.begin_call(&view, &call).await;
        let rights = rights.inspect_err(|error| access.note(std::slice::from_ref(error)))?;
        if get_changes::is_called(&self.server.schema, &call) {
            return Box::pin(self.get_changes(&mut access, call)).await;
        }
        let handler = self.device.handler(call.operation).ok_or_else(no_handler)?;
        call.input.as_ref().map_err(|error| RequestError::clone(error))?;
        let admit = || self.device.admit_call(&client.identity.user);
        let _place = (!access.is_recovery()).then(admit).transpose()?;
        self.check_instance(client, &view, &call, rights.as_deref()).await?;
        let tree = self.accessible_tree(client, view, &call, rights.as_deref()).await?;
        let caller = Caller { user: client.identity.user.to_string(), session };
        let (context, deadline_ms) =
            (Arc::new((Arc::clone(&self.server.schema), tree, call)), handler.deadline_ms);
        let shared = Arc::clone(&context);
        let params = self.work(client, move || {
            let (schema, tree, call) = &*shared;
            call_parameters(schema, tree, call, &caller, deadline_ms)
        });
        let result =
            handler.call(&self.server.schema, params.await?).await.map_err(|mut error| {
                rights.iter().for_each(|rights| conceal(&mut error, rights));
                error
            })?;
        let output = self.work(client, move || {
            let (schema, tree, call) = &*context;
            output_of(schema, tree, call, &result)
        });
        output.await.map_err(|reason| handler.invalid_output(&reason))
    }

    /// Checks that the instance of an action exists. If it is state that no application offers, only
    /// the handler can know that.
    async fn check_instance(
        &self,
        client: &AuthenticatedClient,
        view: &View,
        call: &Call,
        rights: Option<&Rights>,
    ) -> Result<(), RequestError> {
        let schema = &*self.server.schema;
        let path = stored_part(schema, call);
        let Some(last) = path.0.last().map(|step| step.node) else { return Ok(()) };
        if is_stored(schema, &view.running, &path) {
            return Ok(());
        }
        let state = self
            .device
            .gather(&client.identity.user, &Demand::of_instance(schema, &path), |_| true)
            .await;
        let has_it = |root| is_stored(schema, &Tree { root, seed: view.running.seed }, &path);
        let is_known =
            schema.node(last).config || state.sources.iter().any(|it| is_inside(schema, last, *it));
        if !is_known || state.trees.into_iter().any(has_it) {
            return Ok(());
        }
        self.check_providers(&state.failed, rights)?;
        Err(missing_instance(path))
    }

    /// Returns running with the state that the constraints of an operation read (RFC 7950, 6.4.1).
    pub(super) async fn accessible_tree(
        &self,
        client: &AuthenticatedClient,
        view: Arc<View>,
        call: &Call,
        rights: Option<&Rights>,
    ) -> Result<Tree, RequestError> {
        let demand = Demand::reading(parameter_reads(&self.server.schema, call.operation));
        if demand.read.is_empty() {
            return Ok(view.running.clone());
        }
        let mut state = self.device.gather(&client.identity.user, &demand, |_| true).await;
        self.check_providers(&state.failed, rights)?;
        let server = Arc::clone(&self.server);
        let join = move || {
            state.trees.push(operational(&server, &view, None).root);
            joined(view.running.clone(), &state.trees, &Steps::only(u64::MAX))
        };
        Ok(self
            .work(client, join)
            .await
            .unwrap_or_else(|_| unreachable!("no tree takes that many steps")))
    }
}

impl Conversation<'_> {
    /// Executes an operation of the device. It is cancelled if the client goes.
    pub(super) async fn call(&mut self, call: Call) -> Result<(), Ending> {
        let (sessions, client) = (self.sessions, self.access.client());
        let output = tokio::select! {
            biased;
            output = Box::pin(sessions.call_as(client, Some(self.key.id.0), call)) => output,
            () = &mut self.stopped_reading => return Err(Ending::StoppedReading),
        };
        let reply = match output {
            Ok(root) if root.is_empty() => self.machine.answered(Ok(())),
            Ok(root) => {
                let schema = Arc::clone(&sessions.server.schema);
                let print = move || print_all(&schema, &Tree { root, ..Tree::default() });
                let xml = sessions.work(client, print).await;
                self.machine.called(&xml)
            }
            Err(error) => self.machine.answered(Err(vec![error])),
        };
        self.write(&reply).await
    }
}
