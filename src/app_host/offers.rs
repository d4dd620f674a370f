//! The offers of one connected application, and the state that it pushes.

use super::link::ApplicationLink;
use super::{Device, DeviceTable, PushedState, UnconfirmedPush, lock};
use crate::app_protocol::offers::Offers;
use crate::app_protocol::state::push::{PushedTrees, member_to_adopt, pushed};
use crate::app_protocol::state::replicated::encode_copy;
use crate::app_protocol::state::tree::StateTree;
use crate::runtime::memory;
use quorate_model::base::limits::SHORT_MESSAGE_BYTES;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// The bytes of state that are freed in the time in which one byte of JSON is parsed, roughly.
const BYTES_FREED_PER_BYTE_PARSED: usize = 32;

/// The offers of a connected application. Dropping the value withdraws them.
pub(crate) struct Offered {
    pub(super) device: Device,
    pub(super) name: Arc<str>,
    pub(super) link: ApplicationLink,
    pub(super) offers: Arc<Offers>,
    /// The replicated state that the application has pushed on this connection. Readers get it
    /// from the agent.
    pub(super) replicated: Mutex<StateTree>,
}

impl Offered {
    /// Carries out the request `state`. The next one must wait for the end of this one. If it has
    /// changed replicated state, its response must also wait for the result.
    ///
    /// # Errors
    /// An edit is wrong, or the state would be too large. Nothing is changed.
    pub(crate) async fn push(
        &self,
        params: String,
    ) -> Result<Option<UnconfirmedPush>, RequestError> {
        if let Some(member) = member_to_adopt(&params) {
            return self.adopt(&member).await.map(Some);
        }

        let Device { worker, table, copies, .. } = &self.device;
        self.device.remove_expired();
        let old = self.current_trees();
        // A short request can remove much, and lets all replicated state be encoded.
        let freed = old.local.bytes() / BYTES_FREED_PER_BYTE_PARSED;
        let bytes = params.len().max(freed).max(old.replicated.bytes());

        let offers = Arc::clone(&self.offers);
        let seed = worker.seed;
        let apply = move |schema: &Schema| -> Result<_, RequestError> {
            let new = pushed(schema, seed, &offers, old, &params)?;
            if !new.replicates {
                return Ok((new, None));
            }
            let tree = Tree { root: new.replicated.root.clone(), seed };
            let copy =
                encode_copy(schema, &offers.replicated_states, &tree, &new.replicated.marks)?;
            Ok((new, Some(copy)))
        };
        let (new, copy) = worker.run(&self.name, bytes, apply).await?;
        copies.check_removals(&self.name, &new.missed).await?;

        let mut unconfirmed = None;
        if let Some(copy) = copy {
            // A push cannot be undone, so the size limit is checked before it.
            self.check_size_limit(&lock(table), &new.local)?;
            unconfirmed = Some(copies.push(&self.name, copy).await?);
            let old = std::mem::replace(&mut *lock(&self.replicated), new.replicated);
            drop(worker.computations.with_deferred_drop(old));
        }

        let mut table = lock(table);
        if unconfirmed.is_none() {
            self.check_size_limit(&table, &new.local)?;
        }
        let nodes = self.offers.states.iter().map(|path| path.node).collect();
        let state = PushedState { tree: new.local, nodes, expires: None };
        let old = table.pushed.insert(self.name.to_string(), state);
        self.device.publish_pushed_state(&table);
        drop(table);

        if let Some(loss) = &new.loss {
            self.link.report_loss(&worker.schema, loss, None);
        }

        // `bytes` does not include the state of an earlier connection.
        if old.as_ref().is_some_and(|old| old.expires.is_some() || bytes > SHORT_MESSAGE_BYTES) {
            drop(worker.computations.with_deferred_drop(old));
        }
        Ok(unconfirmed)
    }

    /// Returns the state that the application has pushed on this connection.
    fn current_trees(&self) -> PushedTrees {
        let table = lock(&self.device.table);
        let local = match table.pushed.get(&*self.name) {
            Some(state) if state.expires.is_none() => state.tree.clone(),
            Some(_) | None => StateTree::default(),
        };
        let replicated = lock(&self.replicated).clone();
        PushedTrees { local, replicated, ..PushedTrees::default() }
    }

    fn check_size_limit(&self, table: &DeviceTable, own: &StateTree) -> Result<(), RequestError> {
        let others = table.pushed.iter().filter(|(name, _)| **name != *self.name);
        let other_bytes: usize = others.map(|(_, state)| state.tree.bytes()).sum();
        if other_bytes + own.bytes() <= memory::shares().state() {
            return Ok(());
        }

        let limit = memory::shares().state() >> 20;
        let message = format!("all pushed state together would take more than {limit} MiB");
        Err(RequestError::new(ErrorType::Application, ErrorTag::ResourceDenied, message))
    }
}

impl Drop for Offered {
    fn drop(&mut self) {
        let name = &*self.name;
        let mut table = lock(&self.device.table);

        table.announced.remove(name);
        if self.offers.logins.is_some() {
            table.logins = None;
        }
        table.handlers.retain(|handler| handler.link.name() != name);
        for provider in &table.providers {
            if provider.link.name() == name {
                provider.disconnect();
            }
        }

        // State that is left from an earlier connection keeps its end.
        if let Some(state) = table.pushed.get_mut(name) {
            let linger = Duration::from_millis(self.offers.linger_ms);
            state.expires.get_or_insert(Instant::now() + linger);
        }
        drop(table);
        self.device.remove_expired();
    }
}
