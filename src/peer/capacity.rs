//! Refuses a new node whose memory is too small for running (PROTOCOL M10).

use crate::runtime::handle::AgentHandle;
use crate::runtime::memory;
use crate::runtime::tasks::spawn_blocking;
use quorate_cluster::level::{DEVICE_HEALTH, FeatureLevel};
use serde::{Deserialize, Deserializer, Serialize};

/// The bytes that a node has for running. They stand at the end of a request, where earlier versions
/// neither send nor read them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Capacity {
    below_device_health: Option<u64>,
    from_device_health: Option<u64>,
}

impl Capacity {
    /// Returns the capacity of this node.
    pub(crate) fn own() -> Self {
        let shares = memory::shares();
        Self {
            below_device_health: u64::try_from(shares.earlier_configuration()).ok(),
            from_device_health: u64::try_from(shares.configuration()).ok(),
        }
    }

    /// Checks that running fits. The error is a text for the operator of the new node.
    pub(super) async fn check(self, agent: &AgentHandle) -> Result<(), String> {
        let level = FeatureLevel(agent.view().cluster.feature_level);
        let stated = self.from_device_health.filter(|_| level >= DEVICE_HEALTH);
        let stated = stated.or(self.below_device_health);

        // A cluster that is full must still be able to replace a member by an equal one.
        let stated = stated.and_then(|bytes| usize::try_from(bytes).ok());
        let smaller = stated.filter(|bytes| *bytes < level.memory_for_running(memory::shares()));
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
        let (StatedBytes(below_device_health), StatedBytes(from_device_health)) =
            Deserialize::deserialize(deserializer)?;
        Ok(Self { below_device_health, from_device_health })
    }
}

/// A number that the request of an earlier version lacks, because it ends before it.
struct StatedBytes(Option<u64>);

impl<'de> Deserialize<'de> for StatedBytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(Option::deserialize(deserializer).unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::Capacity;
    use postcard::{from_bytes, to_vec};

    #[test]
    fn requests_with_and_without_a_capacity_are_read_by_both_versions() {
        let of = |below_device_health, from_device_health| Capacity {
            below_device_health,
            from_device_health,
        };
        let earliest = to_vec("settings").unwrap();
        let earlier = to_vec(&("settings", Some(5_u64))).unwrap();
        let later = to_vec(&("settings", of(Some(5), Some(7)))).unwrap();

        assert_eq!(from_bytes(&earliest), Ok(("settings", of(None, None))));
        assert_eq!(from_bytes(&earlier), Ok(("settings", of(Some(5), None))));
        assert_eq!(from_bytes(&later), Ok(("settings", of(Some(5), Some(7)))));
        assert_eq!(from_bytes(&later), Ok(("settings", Some(5_u64))));
        assert_eq!(from_bytes(&later), Ok("settings"));
    }
}
