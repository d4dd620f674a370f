//! Members with a slow processor and a small budget, and the bytes in the queues of all members (S50).

use crate::raft::EntryPayload;
use crate::sim::checks::oracle::{Violation, ensure};
use crate::sim::world::{MS, World, WorldPhase};
use quorate_model::base::memory::MemoryShares;

/// Leaves 512 bytes for the messages of one member, and refuses no request.
const SMALL_BUDGET: MemoryShares = MemoryShares::for_machine(8 << 10, 1 << 30);

impl World {
    fn is_small(&self, n: usize) -> bool {
        self.seed % 47 == 22 && n > 0
    }

    pub(in crate::sim) fn memory_of(&self, n: usize) -> MemoryShares {
        if self.device.small_member == Some(n) {
            return MemoryShares::from_setting(1 << 20);
        }
        if self.is_small(n) { SMALL_BUDGET } else { MemoryShares::default() }
    }

    /// Returns the time that a node needs for work that takes `usual` on a fast one.
    pub(in crate::sim) fn slowed(&self, n: usize, usual: u64) -> u64 {
        let is_slow = self.is_small(n) && self.phase == WorldPhase::Faults;
        if is_slow { (20 * usual).min(2_000 * MS) } else { usual }
    }

    /// Checks that a queue has no entry twice, and exceeds its share only with a single message.
    pub(in crate::sim) fn check_queues(&self, n: usize) -> Result<(), Violation> {
        let Some(process) = &self.nodes[n].process else { return Ok(()) };
        for frames in process.agent.waiting_frames() {
            let mut bytes: usize = frames.iter().map(|(own_bytes, _)| own_bytes).sum();
            let mut held: Vec<&EntryPayload> = Vec::new();
            for payload in frames.iter().flat_map(|(_, large)| *large) {
                if held.iter().any(|known| known.ptr_eq(payload)) {
                    continue;
                }
                ensure("S50", !held.contains(&payload), || format!("{n} holds an entry twice"))?;
                bytes += payload.len();
                held.push(payload);
            }

            let fits = frames.len() == 1 || bytes <= self.memory_of(n).member_queue();
            ensure("S50", fits, || format!("{n} holds {bytes} bytes of one member"))?;
        }
        Ok(())
    }
}
