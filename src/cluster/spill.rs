//! The spill file: storage for earlier revisions that do not fit into memory.

use std::borrow::Cow;
use std::fmt::Debug;
use std::sync::Arc;

/// Stores bytes outside of memory.
pub trait SpillStore: Debug + Send + Sync {
    /// Returns `None` if there is no space. The bytes are freed when the result is dropped.
    fn put(&self, bytes: Vec<u8>) -> Option<Arc<dyn SpilledBytes>>;
}

/// Bytes in a spill store.
pub trait SpilledBytes: Debug + Send + Sync {
    /// Returns the bytes, or the reason why they cannot be read.
    fn read(&self) -> Result<Cow<'_, [u8]>, String>;

    /// Returns the bytes like `read`, but avoids the copy if this is their only owner.
    fn into_bytes(self: Arc<Self>) -> Result<Vec<u8>, String> {
        self.read().map(Cow::into_owned)
    }
}

/// A spill store, and the limits of this member. Members need not agree on them.
#[derive(Debug)]
pub struct SpillConfig {
    pub store: Box<dyn SpillStore>,
    /// Bytes of memory for earlier revisions.
    pub memory_max: usize,
    /// Bytes of earlier revisions in the store.
    pub bytes_max: u64,
    /// Returns whether the process can allocate this many more bytes.
    pub has_room_for: fn(u64) -> bool,
}

impl SpilledBytes for Vec<u8> {
    fn read(&self) -> Result<Cow<'_, [u8]>, String> {
        Ok(self.into())
    }

    fn into_bytes(self: Arc<Self>) -> Result<Vec<u8>, String> {
        Ok(Arc::unwrap_or_clone(self))
    }
}

#[cfg(any(test, feature = "sim"))]
impl SpillConfig {
    /// Returns a spill store in memory, for revisions beyond `memory_max`.
    pub(crate) fn simulated(memory_max: usize) -> Arc<Self> {
        #[derive(Debug)]
        struct SimulatedStore;

        impl SpillStore for SimulatedStore {
            fn put(&self, bytes: Vec<u8>) -> Option<Arc<dyn SpilledBytes>> {
                Some(Arc::new(bytes))
            }
        }

        Arc::new(Self {
            store: Box::new(SimulatedStore),
            memory_max,
            bytes_max: u64::MAX,
            has_room_for: |_| true,
        })
    }
}
