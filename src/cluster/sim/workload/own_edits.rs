//! Applications that edit running, also from their `commit`. This file acts as the socket does
//! (`app_host/delivery`): it accepts an application's own edit in its name, and refuses the validations that
//! are stuck behind a `commit`.

use super::applications::{ApplicationEvent, SUBSCRIPTIONS, SeenValues};
use super::clients::SimClient;
use super::plans::Action;
use crate::limits::OWN_VERDICT_WAIT_MS;
use crate::rules::Rule;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::environment::node::NodeInput;
use crate::sim::model::{EditTarget, TARGETS};
use crate::sim::world::{MS, World, WorldPhase};
use quorate_model::api::hook::{CallId, HookAnswer, ParticipantId, ProposedChange};
use quorate_model::base::ids::Revision;

/// The interval at which an application checks whether its edit has an outcome.
const POLL_US: u64 = 5 * MS;
/// The application that every node has.
pub(in crate::sim) const COMMON_APP: usize = 1;

/// An edit of an application that has no outcome yet.
pub(in crate::sim) struct OwnEdit {
    client: usize,
    /// True if the application waits for the outcome in its `commit`, and reads no calls.
    is_blocking: bool,
    /// The calls that it has not read.
    unread_calls: Vec<CallId>,
    /// The next time at which the socket refuses these calls.
    refuses_at: u64,
}

impl World {
    /// Returns whether a client is the session of an application.
    pub(in crate::sim) fn is_application(&self, c: usize) -> bool {
        c >= self.client_of(0, 0)
    }

    fn client_of(&self, n: usize, application: usize) -> usize {
        SimClient::count(self.founders) + n * SUBSCRIPTIONS.len() + application
    }

    /// Returns whether the application itself has written all that differs. This looks at the
    /// values, whereas the socket compares sessions.
    pub(in crate::sim) fn has_written(
        &self,
        n: usize,
        application: usize,
        (before, after): &(SeenValues, SeenValues),
    ) -> bool {
        let mark = format!("{}.", self.client_of(n, application));
        let is_own =
            |value: &Option<String>| value.as_ref().is_some_and(|it| it.starts_with(&mark));
        before.iter().zip(after).all(|(old, new)| old == new || is_own(new))
    }

    /// Lets an application react to a revision. To some revisions, all of them react in `commit`.
    pub(in crate::sim) fn maybe_edit(&mut self, n: usize, application: usize, revision: Revision) {
        if !self.profile.applications_edit || self.phase >= WorldPhase::Draining {
            return;
        }
        let is_common = revision.0 % 16 == 5;
        if is_common || self.rng.below(16) == 0 {
            let own = SUBSCRIPTIONS[application];
            let target = match self.rng.below(3) {
                0 => self.model.target_at(self.rng.index_below(TARGETS)),
                _ => own[self.rng.index_below(own.len())],
            };
            let is_blocking = is_common || self.rng.below(2) == 0;
            self.begin_edit(n, application, target, is_blocking);
        }
    }

    /// Begins an edit, unless the application does not validate or has not finished its last edit.
    fn begin_edit(&mut self, n: usize, application: usize, target: EditTarget, is_blocking: bool) {
        let client = self.client_of(n, application);
        self.clients.resize_with(self.clients.len().max(client + 1), SimClient::new);
        let is_idle = self.clients[client].is_idle();
        let refuses_at = self.time + OWN_VERDICT_WAIT_MS * MS;
        let Some((id, it)) = self.connection_of(n, application) else { return };
        if is_idle && it.is_validating && it.edit.is_none() {
            it.edit = Some(OwnEdit { client, is_blocking, unread_calls: Vec::new(), refuses_at });
            self.trace(format_args!("{n}: p{} edits, in its commit: {is_blocking}", id.0));
            self.send_client(client, n, vec![Action::Edit(target), Action::Close]);
            self.schedule(n, POLL_US, ApplicationEvent::PollsEdit(id));
        }
    }

    /// Hands a validation request to an application, unless it is about its own edit.
    pub(in crate::sim) fn request_validation(
        &mut self,
        n: usize,
        id: ParticipantId,
        call: CallId,
        change: &ProposedChange,
    ) {
        let client = self.connection(n, id).edit.as_ref().map(|edit| edit.client);
        let editor = client.map(|c| &self.clients[c]).filter(|client| client.is_editing());
        let is_own = editor.and_then(|client| client.session).is_some_and(|session| {
            Some(session.id) == change.session || !self.rules.hold(Rule::OnlyOwnEditPasses)
        });
        if is_own && self.rules.hold(Rule::OwnEditPasses) {
            self.applications(n).accepted_calls.insert(call);
            return self.feed_input(n, NodeInput::Hook(call, HookAnswer::Yes));
        }
        match &mut self.connection(n, id).edit {
            Some(edit) if edit.is_blocking => edit.unread_calls.push(call),
            _ => self.answer_later(n, id, call),
        }
    }

    /// Lets an application go on if its edit has an outcome.
    pub(in crate::sim) fn poll_own_edit(&mut self, n: usize, id: ParticipantId) {
        let connection = self.applications(n).connections.get_mut(&id);
        let Some(mut edit) = connection.and_then(|it| it.edit.take()) else { return };
        if !self.clients[edit.client].is_editing() {
            return edit.unread_calls.into_iter().for_each(|call| self.answer_later(n, id, call));
        }
        if self.time >= edit.refuses_at {
            edit.refuses_at = self.time + OWN_VERDICT_WAIT_MS * MS;
            for call in std::mem::take(&mut edit.unread_calls) {
                self.feed_input(
                    n,
                    NodeInput::Hook(call, HookAnswer::No("it is editing".to_owned())),
                );
            }
        }
        self.connection(n, id).edit = Some(edit);
        self.schedule(n, POLL_US, ApplicationEvent::PollsEdit(id));
    }

    /// Lets the applications of all members edit the same data from their `commit`. If they do it at
    /// once, each must get an outcome (V2). If one does it alone, it must succeed (V4).
    pub(in crate::sim) fn probe_own_edits(&mut self) -> Result<(), Violation> {
        // With many members, some validator would refuse almost every change.
        self.profile.refusal_rate = 0;
        let target = SUBSCRIPTIONS[COMMON_APP][0];
        self.members().into_iter().for_each(|n| self.begin_edit(n, COMMON_APP, target, true));
        self.wait_for_clients()?;
        for n in self.members() {
            let (before, end) = (self.oracle.counts.own_edits, self.time + crate::sim::DRAIN_US);
            while self.oracle.counts.own_edits == before {
                ensure("V4", self.time < end, || format!("{n}: no application can edit"))?;
                self.begin_edit(n, COMMON_APP, target, true);
                self.run_until(self.time + 20 * MS)?;
            }
            self.wait_for_clients()?;
        }
        Ok(())
    }
}
