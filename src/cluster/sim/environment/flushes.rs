//! Flushes in the background of a node, as in `daemon/engine/flushes.rs`.

use super::node::NodeInput;
use crate::raft::ReadyNumber;
use crate::rules::Rule;
use crate::sim::checks::oracle::Violation;
use crate::sim::world::{World, WorldEvent};
use crate::storage::{LogError, UnsyncedRecord};

/// The flushes of one process.
#[derive(Default)]
pub(in crate::sim) struct SimFlushes {
    /// The record that the disk is making durable, with its last write.
    running: Option<(ReadyNumber, UnsyncedRecord)>,
    /// The last write for the next flush.
    pub(in crate::sim) waiting: Option<ReadyNumber>,
}

impl super::node::SimProcess {
    /// Completes the running flush and makes all later writes durable, while the thread waits.
    pub(in crate::sim) fn flush_at_once(&mut self) -> Result<(), LogError> {
        if let Some((_, record)) = std::mem::take(&mut self.flushes).running {
            self.log.end_flush(record.sync())?;
        }
        self.log.flush()
    }
}

impl World {
    /// Begins the flush of the waiting writes, unless another one is running. The node can crash.
    pub(in crate::sim) fn begin_next_flush(&mut self, n: usize) -> Result<(), Violation> {
        let Some(process) = &mut self.nodes[n].process else { return Ok(()) };
        let flushes = &mut process.flushes;
        let Some(last) = flushes.waiting.take_if(|_| flushes.running.is_none()) else {
            return Ok(());
        };

        // Otherwise, a planned crash happens at the end of the flush.
        let is_hit_now = self.rng.below(2) == 0;
        let crash = if is_hit_now { self.arm_write_crash(n) } else { None };

        let node = &mut self.nodes[n];
        let Some(process) = &mut node.process else { return Ok(()) };
        match process.log.begin_flush() {
            Ok(Some(record)) if crash.is_none() => {
                process.flushes.running = Some((last, record));
                node.journal.flush_begins();
                let takes = 50 + self.rng.below(node.flush_us);
                self.for_process(n, takes, |node, process| WorldEvent::Synced {
                    node,
                    process,
                    last,
                });
            }
            outcome => {
                if self.survives_write(n, outcome.map(drop), crash)? {
                    self.nodes[n].journal.flushed();
                    self.feed_input(n, NodeInput::Persisted(last));
                }
            }
        }
        Ok(())
    }

    /// Completes the flush of the writes up to `last`, unless the thread has waited for it.
    pub(in crate::sim) fn end_background_flush(
        &mut self,
        n: usize,
        last: ReadyNumber,
    ) -> Result<(), Violation> {
        let Some(process) = &mut self.nodes[n].process else { return Ok(()) };
        let Some((_, record)) = process.flushes.running.take_if(|(running, _)| *running == last)
        else {
            return Ok(());
        };
        let too_late =
            process.flushes.waiting.filter(|_| !self.rules.hold(Rule::FlushCoversEarlier));

        let crash = self.arm_write_crash(n);
        let Some(process) = &mut self.nodes[n].process else { return Ok(()) };
        let outcome = process.log.end_flush(record.sync());
        if self.survives_write(n, outcome, crash)? {
            self.nodes[n].journal.flush_ends();
            self.feed_input(n, NodeInput::Persisted(too_late.unwrap_or(last)));
        }
        Ok(())
    }
}
