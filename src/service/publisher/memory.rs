//! Limits the memory that slow readers hold: the bytes of their updates, and their trees.

use super::watch::SharedUpdate;
use crate::limits::BUFFERED_UPDATE_BYTES_MAX;
use crate::runtime::lock;
use crate::service::ClientSession;
use crate::service::read::reply_memory::copied_bytes;
use bytes::Bytes;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::yang::tree::diff_within;
use quorate_protocols::push::chunks::{ChunkSource, Chunks};
use quorate_protocols::push::selection::{DataUpdate, Selection};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The memory that the readers of a node share.
pub(super) struct ReaderMemory {
    /// One permit for each byte of a long update that is kept.
    pub(super) budget: Arc<Semaphore>,
    /// One permit for each byte of the paths that dampening periods remember.
    churn_budget: Arc<Semaphore>,
    /// Samples that are being sent.
    samples: Mutex<BTreeMap<SampleKey, Weak<DataUpdate>>>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SampleKey {
    user: Arc<str>,
    selection: String,
}

/// A chunk that counts in the budget until its last reader has sent it.
struct CountedChunk {
    bytes: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for CountedChunk {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl ReaderMemory {
    pub(super) fn new() -> Self {
        let shares = crate::runtime::memory::shares();
        Self {
            budget: Arc::new(Semaphore::new(shares.updates())),
            churn_budget: Arc::new(Semaphore::new(shares.churn())),
            samples: Mutex::default(),
        }
    }

    /// Lets `permit` cover so many bytes of churn. Returns `false` if the budget has no room for them.
    pub(super) fn cover_churn(
        &self,
        permit: &mut Option<OwnedSemaphorePermit>,
        bytes: usize,
    ) -> bool {
        drop(permit.take());
        let budget = Arc::clone(&self.churn_budget);
        *permit =
            u32::try_from(bytes).ok().and_then(|bytes| budget.try_acquire_many_owned(bytes).ok());
        permit.is_some()
    }

    /// Returns an earlier sample that is still being sent. If there is none, remembers this one.
    fn earlier(&self, key: SampleKey, sample: &Arc<DataUpdate>) -> Option<Arc<DataUpdate>> {
        let mut samples = lock(&self.samples);
        if let Some(earlier) = samples.get(&key).and_then(Weak::upgrade) {
            return Some(earlier);
        }

        samples.retain(|_, sample| sample.strong_count() > 0);
        samples.insert(key, Arc::downgrade(sample));
        None
    }
}

/// Returns the chunk, if its update is still short or the budget has room for it.
pub(super) fn try_keep(
    bytes: Vec<u8>,
    total_bytes: usize,
    budget: Option<&Arc<Semaphore>>,
) -> Option<Bytes> {
    if total_bytes <= BUFFERED_UPDATE_BYTES_MAX {
        return Some(bytes.into());
    }

    let needed = u32::try_from(bytes.capacity()).ok()?;
    let permit = Arc::clone(budget?).try_acquire_many_owned(needed).ok()?;
    Some(Bytes::from_owner(CountedChunk { bytes, _permit: permit }))
}

impl ClientSession {
    /// Returns the next chunk. If this is cancelled, the rest must not be sent.
    pub(crate) async fn next_chunk(&self, chunks: &mut Chunks) -> Option<Bytes> {
        loop {
            let mut printer = match chunks.take()? {
                ChunkSource::Printed(chunk) => return Some(chunk),
                ChunkSource::Unprinted(printer) => printer,
            };

            // The printer may pass over many unchanged nodes for one chunk, so it runs on another
            // thread.
            let print = move || {
                let chunk = printer.next(&Steps::only(u64::MAX));
                (chunk, printer)
            };
            let (chunk, printer) = Box::pin(self.work(print)).await;

            match chunk {
                Ok(Some(chunk)) => {
                    chunks.put_back(printer);
                    return Some(chunk.into());
                }
                Ok(None) => {}
                Err(Stopped) => unreachable!("the whole update has taken fewer steps"),
            }
        }
    }

    /// Returns a sample whose equal parts are shared with one that another reader still holds.
    /// Default values, state and filters make a sample a copy of the data.
    /// Also returns the bytes that it shares with nobody.
    pub(crate) async fn deduplicated(
        &self,
        selection: &Selection,
        sample: DataUpdate,
    ) -> (Arc<SharedUpdate>, usize) {
        let own = SharedUpdate::new(sample);
        let key = SampleKey { user: Arc::clone(&self.user), selection: selection.name.clone() };
        let Some(earlier) = self.service.publisher.readers.earlier(key, &own.data) else {
            let running = self.service.agent.view().running.clone();
            let sample = own.data.after.clone();
            let measure = move |_: &_, steps: &Steps<'_>| copied_bytes(&sample, &running, steps);
            return (own, Box::pin(self.compute(measure)).await);
        };

        Box::pin(self.compute(move |_, steps| {
            // The result equals the new sample, but keeps the unchanged nodes of the earlier one.
            let changes = diff_within(&earlier.after, &own.data.after, steps)?;
            let update = match changes.apply(&earlier.after) {
                Ok(after) => {
                    SharedUpdate::new(DataUpdate { after, ..DataUpdate::clone(&own.data) })
                }
                Err(_mismatch) => Arc::clone(&own),
            };
            let bytes = copied_bytes(&update.data.after, &earlier.after, steps)?;
            Ok((update, bytes))
        }))
        .await
    }
}
