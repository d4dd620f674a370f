//! Refuses a new node whose memory is too small for running (PROTOCOL M10).

use crate::runtime::handle::AgentHandle;
use crate::runtime::memory;
use crate::runtime::tasks::spawn_blocking;
use serde::{Deserialize, Deserializer, Serialize};

/// The bytes that a node has for running. They stand at the end of a request, where earlier versions
/// neither send nor read them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Capacity(Option<u64>);

impl Capacity {
    /// Returns the capacity of this node.
    pub(crate) fn own() -> Self {
        Self(u64::try_from(memory::shares().configuration()).ok())
    }

    /// Checks that running fits. The error is a text for the operator of the new node.
    pub(super) async fn check(self, agent: &AgentHandle) -> Result<(), String> {
        // A cluster that is full must still be able to replace a member by an equal one.
        let stated = self.0.and_then(|bytes| usize::try_from(bytes).ok());
        let smaller = stated.filter(|bytes| *bytes < memory::shares().configuration());
        let Some(capacity) = smaller else { return Ok(()) };

        let view = agent.view();
        let measure = move || {
            let all = view.members.clone().unwrap_or_else(|| view.running.clone().into());
            all.bytes_beside(&Default::default(), usize::MAX)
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

impl<'de> Deserialize<'de> for Capacity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The request of an earlier version ends here.
        Ok(Self(Option::deserialize(deserializer).unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::Capacity;
    use postcard::{from_bytes, to_stdvec};

    #[test]
    fn requests_with_and_without_a_capacity_are_read_by_both_versions() {
        let earlier = to_stdvec("settings").unwrap();
        let later = to_stdvec(&("settings", Capacity(Some(7)))).unwrap();

        assert_eq!(from_bytes(&earlier), Ok(("settings", Capacity(None))));
        assert_eq!(from_bytes(&later), Ok(("settings", Capacity(Some(7)))));
        assert_eq!(from_bytes(&later), Ok("settings"));
    }
}
