//! Refuses a new node whose memory is too small for running (PROTOCOL M10).

use crate::runtime::handle::AgentHandle;
use crate::runtime::memory;
use crate::runtime::tasks::spawn_blocking;
use serde::{Deserialize, Serialize};

/// The bytes that a node has for running.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemoryCapacity {
    /// Unused. Keeps the position of `bytes` in the encoded request.
    reserved: Option<u64>,
    bytes: Option<u64>,
}

impl MemoryCapacity {
    /// Returns the capacity of this node.
    pub(crate) fn local() -> Self {
        Self { reserved: None, bytes: u64::try_from(memory::shares().configuration()).ok() }
    }

    /// Checks that running fits. The error is a text for the operator of the new node.
    pub(in crate::peer) async fn check(self, agent: &AgentHandle) -> Result<(), String> {
        // A cluster that is full must still be able to replace a member by an equal one.
        let reported = self.bytes.and_then(|bytes| usize::try_from(bytes).ok());
        let smaller = reported.filter(|bytes| *bytes < memory::shares().configuration());
        let Some(capacity) = smaller else { return Ok(()) };

        let view = agent.view();
        let measure = move || {
            let all = view.members.clone().unwrap_or_else(|| view.running.clone().into());
            all.bytes_not_shared_with(&Default::default(), usize::MAX)
        };
        let bytes = spawn_blocking(measure).await.map_err(|error| error.to_string())?;
        if bytes <= capacity {
            return Ok(());
        }

        Err(format!(
            "running takes {} KiB of memory, but the new node has only {} KiB for it: give it more \
             memory, or raise its memory-mib",
            bytes.div_ceil(1024),
            capacity / 1024
        ))
    }
}
