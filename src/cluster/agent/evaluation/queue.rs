//! Runs long evaluations on threads of their own, so that nobody else has to wait for them.

use crate::agent::core::Core;
use crate::agent::effects::{Effects, StartedEvaluation};
use crate::agent::errors;
use crate::agent::evaluation::member_views::ChangeView;
use crate::agent::evaluation::purpose::EvaluationPurpose;
use crate::agent::evaluation::{Evaluation, EvaluationKind, Outcome};
use crate::agent::role_event::RoleEvent;
use crate::limits::{EVALUATIONS_MAX, TX_QUEUE_MAX};
use quorate_model::base::ids::{Revision, SessionKey};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The evaluations on threads of their own.
///
/// Invariant: no evaluation waits while fewer than `EVALUATIONS_MAX` run. The last attempt of a
/// change never waits, because all other changes wait for it.
#[derive(Default)]
pub(in crate::agent) struct Evaluations {
    last_id: u64,
    /// `None` if the evaluation was stopped and its thread has not ended yet.
    running: BTreeMap<EvaluationId, Option<EvaluationPurpose>>,
    waiting: VecDeque<WaitingEvaluation>,
}

/// The number of an evaluation that runs on a thread of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EvaluationId(pub u64);

/// An evaluation that waits for a thread.
#[derive(Debug)]
struct WaitingEvaluation {
    id: EvaluationId,
    purpose: EvaluationPurpose,
    evaluation: Evaluation,
}

impl Evaluations {
    /// Runs an evaluation on a thread of its own, at once or when a thread is free.
    ///
    /// # Errors
    /// Returns the purpose if too many evaluations wait.
    pub(in crate::agent) fn start(
        &mut self,
        effects: &mut Effects,
        purpose: EvaluationPurpose,
        evaluation: Evaluation,
    ) -> Result<EvaluationId, EvaluationPurpose> {
        let decodes_entries = matches!(purpose, EvaluationPurpose::DecodeEntries { .. });
        if self.waiting.len() >= TX_QUEUE_MAX && !decodes_entries {
            return Err(purpose);
        }

        self.last_id = self.last_id.saturating_add(1);
        let id = EvaluationId(self.last_id);
        let waiting = WaitingEvaluation { id, purpose, evaluation };
        if waiting.purpose.blocks_others() || self.running.len() < EVALUATIONS_MAX {
            self.begin(effects, waiting);
        } else {
            self.waiting.push_back(waiting);
        }
        Ok(id)
    }

    fn begin(&mut self, effects: &mut Effects, waiting: WaitingEvaluation) {
        let WaitingEvaluation { id, purpose, evaluation } = waiting;
        self.running.insert(id, Some(purpose));
        effects.evaluations.push(StartedEvaluation { id, evaluation });
    }

    /// Gives the thread of an evaluation that has ended to the next one. Returns the purpose of the
    /// result, unless the evaluation was stopped.
    pub(in crate::agent) fn end(
        &mut self,
        effects: &mut Effects,
        id: EvaluationId,
    ) -> Option<EvaluationPurpose> {
        let purpose = self.running.remove(&id).flatten();
        while self.running.len() < EVALUATIONS_MAX
            && let Some(next) = self.waiting.pop_front()
        {
            self.begin(effects, next);
        }
        purpose
    }

    /// Returns the purposes of the evaluations that run or wait.
    pub(in crate::agent) fn purposes(&self) -> impl Iterator<Item = &EvaluationPurpose> {
        let waiting = self.waiting.iter().map(|waiting| &waiting.purpose);
        self.running.values().flatten().chain(waiting)
    }

    /// Stops the evaluations for which `should_stop` returns true. Returns those that were running.
    pub(in crate::agent) fn stop(
        &mut self,
        effects: &mut Effects,
        should_stop: impl Fn(&EvaluationPurpose) -> bool,
    ) -> Vec<EvaluationId> {
        self.waiting.retain(|waiting| !should_stop(&waiting.purpose));

        let mut stopped = Vec::new();
        for (id, purpose) in &mut self.running {
            if purpose.take_if(|purpose| should_stop(purpose)).is_some() {
                stopped.push(*id);
            }
        }

        effects.stopped_evaluations.extend(&stopped);
        stopped
    }

    /// Stops an edit of the candidate whose session has ended. The candidate stays busy until the
    /// thread of the evaluation has ended.
    pub(in crate::agent) fn stop_candidate_edit(&self, effects: &mut Effects, ended: SessionKey) {
        for (id, purpose) in &self.running {
            if matches!(purpose, Some(EvaluationPurpose::Candidate { session, .. }) if *session == ended)
            {
                effects.stopped_evaluations.push(*id);
            }
        }
    }
}

/// Returns the outcome of an evaluation that `Evaluations::start` has refused.
pub(in crate::agent) fn queue_full_outcome() -> Outcome {
    Outcome::Errors(vec![errors::queue_full()])
}

impl Core {
    /// Runs an evaluation on a thread of its own, at once or when a thread is free.
    pub(in crate::agent) fn evaluate_in_background(
        &mut self,
        purpose: EvaluationPurpose,
        evaluation: Evaluation,
    ) {
        if let Err(purpose) = self.evaluations.start(&mut self.effects, purpose, evaluation) {
            self.role_events.push(RoleEvent::EvaluationRefused(purpose));
        }
    }

    pub(in crate::agent) fn evaluation_on(
        &self,
        base: Revision,
        views: ChangeView,
        kind: EvaluationKind,
    ) -> Evaluation {
        let (schema, before, indexes) =
            (Arc::clone(&self.schema), views.view(), self.indexes.clone());
        Evaluation {
            schema,
            base,
            views,
            before,
            indexes,
            rules: self.rules,
            requester: None,
            author: None,
            is_amendable: false,
            kind,
        }
    }

    /// Returns the input for an evaluation in the view of this member, as far as the log is applied.
    pub(in crate::agent) fn evaluation_on_applied(&self, kind: EvaluationKind) -> Evaluation {
        self.evaluation_on(self.state.revision, ChangeView::new(&self.state, self.own_name()), kind)
    }

    /// Updates the validation index to running, or to the head if this node leads.
    pub(in crate::agent) fn update_validation_index(&mut self) {
        let state = self.head.state().unwrap_or(&self.state);
        if state.previous_schema.is_none() {
            let running = state.view(self.parameters.incarnation);
            self.indexes.own = self.indexes.own.at(&self.schema, &running);
        }
    }
}
