//! One call for a whole change, also if it comes in parts.

use crate::attach::Phase;
use crate::catch_panic;
use crate::entry::Entry;
use crate::failure::Failure;
use crate::follower::Transaction;
use crate::writer::Answer;
use std::collections::BTreeMap;

/// Code that gets all items of a change at once: see
/// [`Application::whole_changes`](crate::Application::whole_changes).
pub trait WholeChanges: Send + 'static {
    /// Checks a change, and reserves what its commit needs.
    ///
    /// # Errors
    /// The change is refused. The client receives the failure.
    fn prepare(&mut self, _items: &[Entry], _change: &Transaction<'_>) -> Result<(), Failure> {
        Ok(())
    }

    /// Undoes one successful call of [`WholeChanges::prepare`].
    fn abort(&mut self, _items: &[Entry]) {}

    /// Applies a durable change. After each connect, it gets the whole content, and the parameter
    /// `first` of the change is true.
    ///
    /// # Errors
    /// A failure undoes nothing, and raises an alarm.
    fn commit(&mut self, items: &[Entry], change: &Transaction<'_>) -> Result<(), Failure>;
}

/// Collects the items for such code.
pub(crate) struct WholeFollower {
    code: Box<dyn WholeChanges>,
    /// The items of the request that has begun to arrive.
    pub(crate) items: Vec<Entry>,
    /// The items that an abort must undo, by the id of their `prepare`.
    pub(crate) prepared: BTreeMap<u64, Vec<Entry>>,
}

impl WholeFollower {
    pub(crate) fn new(code: impl WholeChanges) -> Self {
        Self { code: Box::new(code), items: Vec::new(), prepared: BTreeMap::new() }
    }

    /// Calls the code for the request with this id, whose last part has come.
    pub(crate) fn deliver(
        &mut self,
        id: u64,
        phase: Phase,
        change: &Transaction<'_>,
    ) -> Result<(), Answer> {
        let items = std::mem::take(&mut self.items);
        if items.is_empty() && !change.parameters().first {
            return Ok(());
        }

        match phase {
            Phase::Amend | Phase::Validate => {}
            Phase::Prepare => {
                change.attempt(|| self.code.prepare(&items, change))?;
                self.prepared.insert(id, items);
            }
            Phase::Commit => change.attempt(|| self.code.commit(&items, change))?,
        }
        Ok(())
    }

    pub(crate) fn abort(&mut self, id: u64) {
        let Some(items) = self.prepared.remove(&id) else { return };
        if let Err(error) = catch_panic(|| self.code.abort(&items)) {
            tracing::error!(%error, "could not abort a change");
        }
    }
}
