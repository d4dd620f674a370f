//! The memory that a reply holds in addition to the datastores (`runtime/memory/read_copies.rs`).

use crate::limits::{READ_COPY_FREE_BYTES, SHORT_FILTER_STEPS};
use crate::runtime::computations::memory_shortage;
use crate::runtime::lock;
use crate::runtime::memory::read_copies::CountedCopies;
use crate::service::ClientSession;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::request::error::RequestError;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

impl ClientSession {
    /// Waits until the open request may make a copy of this size.
    pub(crate) async fn reserve_copy(&self, bytes: usize) -> Result<(), RequestError> {
        let Some(copies) = self.copies_for(bytes) else { return Ok(()) };
        Box::pin(copies.reserve(bytes)).await.map_err(|_no_memory| memory_shortage())
    }

    /// Counts a copy that the open request has made. After an error, the caller must drop it.
    pub(crate) fn count_copy(&self, bytes: usize) -> Result<(), RequestError> {
        let Some(copies) = self.copies_for(bytes) else { return Ok(()) };
        copies.add(bytes).map_err(|_no_memory| memory_shortage())
    }

    /// Returns a copy whose size is known only when it is made. If other readers hold too much then, it
    /// waits without the copy, and makes it again.
    pub(crate) async fn counted<T, F>(&self, make: impl Fn() -> F) -> Result<T, RequestError>
    where
        F: Future<Output = Result<(T, usize), RequestError>>,
    {
        let mut is_reserved = false;
        loop {
            let (copy, bytes) = make().await?;
            if is_reserved || self.count_copy(bytes).is_ok() {
                return Ok(copy);
            }

            drop(copy);
            self.reserve_copy(bytes).await?;
            is_reserved = true;
        }
    }

    /// Runs a task that makes a large copy, on another thread. Few of them run at once.
    pub(crate) async fn copy<T: Send + 'static>(
        &self,
        task: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.service.computations.copy(&self.user, task).await
    }

    /// Ends the count for the open request, or lets it last as long as the result. A front end calls
    /// this when it has sent the reply.
    pub(crate) fn take_copies(&self) -> Option<Arc<CountedCopies>> {
        lock(&self.copies).take()
    }

    fn copies_for(&self, bytes: usize) -> Option<Arc<CountedCopies>> {
        if bytes <= READ_COPY_FREE_BYTES {
            return None;
        }

        let mut own = lock(&self.copies);
        Some(Arc::clone(own.get_or_insert_with(|| self.service.read_copies.begin())))
    }
}

/// Returns the bytes that a result does not share with its source.
///
/// # Errors
/// It is large, and the steps are those for the thread of a session.
pub(in crate::service) fn copied_bytes(
    result: &Tree,
    source: &Tree,
    steps: &Steps<'_>,
) -> Result<usize, Stopped> {
    let bytes = result.bytes_not_shared_with(source, READ_COPY_FREE_BYTES);
    if bytes <= READ_COPY_FREE_BYTES {
        return Ok(bytes);
    }

    steps.take(SHORT_FILTER_STEPS + 1)?;
    Ok(result.bytes_not_shared_with(source, usize::MAX))
}
