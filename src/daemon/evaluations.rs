//! Runs evaluations that take too long for the agent's thread, each on a thread of its own.
//!
//! The agent limits their number. An evaluation reads only the data that it was given, so it can be
//! stopped at any step.

use crate::runtime::memory;
use quorate_cluster::agent::effects::StartedEvaluation;
use quorate_cluster::agent::evaluation::queue::EvaluationId;
use quorate_cluster::agent::evaluation::{Evaluation, Outcome};
use quorate_cluster::limits::EVALUATIONS_MAX;
use quorate_model::base::limits::AGENT_STACK_BYTES;
use quorate_model::base::memory::growth::{self, NoMemory};
use quorate_model::base::steps::{Steps, Stopped};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::mpsc;

/// The number of steps after which an evaluation checks whether it must stop.
const STEPS_PER_LOOK: u64 = 4 << 10;

/// A finished evaluation with its outcome.
pub(super) type FinishedEvaluation = (EvaluationId, Result<Outcome, Stopped>);

/// The running evaluations.
pub(super) struct EvaluationThreads {
    /// An evaluation ends soon after its flag is set.
    stops: BTreeMap<EvaluationId, Arc<AtomicBool>>,
    sender: mpsc::Sender<FinishedEvaluation>,
    ended: mpsc::Receiver<FinishedEvaluation>,
    /// Evaluations for which no thread could be created.
    failed: Vec<EvaluationId>,
}

impl EvaluationThreads {
    pub(super) fn new() -> Self {
        let (sender, ended) = mpsc::channel(2 * EVALUATIONS_MAX);
        Self { stops: BTreeMap::new(), sender, ended, failed: Vec::new() }
    }

    /// Starts an evaluation. If the system cannot create a thread, `next` reports it as stopped.
    pub(super) fn start(&mut self, started: StartedEvaluation) {
        let StartedEvaluation { id, evaluation } = started;
        let stop = Arc::new(AtomicBool::new(false));
        let (is_stopped, sender) = (Arc::clone(&stop), self.sender.clone());
        let thread = std::thread::Builder::new().name("evaluation".to_owned());
        let spawned = thread.stack_size(AGENT_STACK_BYTES).spawn(move || {
            // An evaluation only reads data, so a panic cannot leave them half changed.
            let run = AssertUnwindSafe(|| run_within_memory(&evaluation, &is_stopped));
            let outcome = catch_unwind(run).unwrap_or_else(|_| {
                tracing::error!(
                    "the evaluation of a change has panicked, the client gets an error"
                );
                Err(Stopped)
            });
            // Freeing the memory of a large change takes time, too. So do it before the outcome is
            // sent.
            drop(evaluation);
            memory::trim();
            // The engine may have stopped in the meantime.
            sender.blocking_send((id, outcome)).ok();
        });
        self.stops.insert(id, stop);
        if let Err(error) = spawned {
            tracing::error!(
                %error,
                "could not start a thread for the evaluation of a change, the client gets an error"
            );
            self.failed.push(id);
        }
    }

    /// Stops an evaluation. `next` still returns it, with or without an outcome.
    pub(super) fn stop(&self, id: EvaluationId) {
        if let Some(stop) = self.stops.get(&id) {
            stop.store(true, Ordering::Relaxed);
        }
    }

    /// Waits for the next evaluation that ends.
    pub(super) async fn next(&mut self) -> Option<FinishedEvaluation> {
        if let Some(ended) = self.try_next() {
            return Some(ended);
        }
        let ended = self.ended.recv().await?;
        self.stops.remove(&ended.0);
        Some(ended)
    }

    /// Returns an evaluation that has ended, if there is one.
    pub(super) fn try_next(&mut self) -> Option<FinishedEvaluation> {
        let ended = match self.failed.pop() {
            Some(id) => (id, Err(Stopped)),
            None => self.ended.try_recv().ok()?,
        };
        self.stops.remove(&ended.0);
        Some(ended)
    }
}

fn run_within_memory(evaluation: &Evaluation, is_stopped: &AtomicBool) -> Result<Outcome, Stopped> {
    let grant = || {
        let must_stop = is_stopped.load(Ordering::Relaxed) || !growth::may_continue();
        if must_stop { 0 } else { STEPS_PER_LOOK }
    };
    let run = || evaluation.run(&Steps::granted_by(&grant));
    if !evaluation.may_be_refused() {
        memory::trim();
        return if evaluation.has_outcome_if_stopped() {
            memory::with_growth_limit(run)
        } else {
            run()
        };
    }

    let run_or_refuse = || {
        let outcome = run();
        match growth::take(outcome.as_ref().map_or(0, |it| evaluation.bytes_to_commit(it))) {
            Ok(()) => outcome,
            Err(NoMemory) => Ok(evaluation.out_of_memory_outcome()),
        }
    };
    if evaluation.is_restore() {
        return memory::with_stored_data_limit(run_or_refuse);
    }
    memory::with_growth_limit(run_or_refuse)
}

/// Stops all evaluations, because the engine has stopped.
impl Drop for EvaluationThreads {
    fn drop(&mut self) {
        self.stops.values().for_each(|stop| stop.store(true, Ordering::Relaxed));
    }
}

#[cfg(test)]
mod tests {
    use super::{EvaluationThreads, Stopped};
    use quorate_cluster::agent::evaluation::queue::EvaluationId;
    use quorate_cluster::limits::EVALUATIONS_MAX;

    /// During the last attempt to evaluate a change, all other changes wait. So its end must be
    /// reported even if it got no thread.
    #[tokio::test]
    async fn an_evaluation_without_a_thread_is_reported_as_stopped() {
        let mut evaluations = EvaluationThreads::new();
        let all = 0..4 * EVALUATIONS_MAX;
        evaluations.failed.extend(all.clone().map(|id| EvaluationId(id.try_into().unwrap())));
        for _ in all {
            assert!(matches!(evaluations.next().await, Some((_, Err(Stopped)))));
        }
    }
}
