//! Repeats a recording of a real agent (`quorate run --record FILE`). This is no part of the
//! simulator, because some limits are lower there.

use crate::agent::Agent;
use crate::agent::effects::{Effects, StartedEvaluation};
use crate::agent::evaluation::queue::EvaluationId;
use crate::agent::input::SnapshotContent;
use crate::agent::recording::read::{Records, decode_state};
use crate::agent::recording::{EffectsSummary, Record};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::base::time::Timestamp;
use quorate_model::yang::schema::Schema;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// Receives a line for each event.
pub type ReplayTrace = Box<dyn FnMut(&str)>;

/// The result of repeating a recording.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replayed {
    /// The number of records.
    pub records: u64,
    /// The milliseconds from the first record to the last one.
    pub time_ms: u64,
    /// The reason for which the agent ended, if it did.
    pub ended: Option<String>,
}

/// Gives all recorded inputs to an agent, and prints them to `sink`.
///
/// # Errors
/// If this version of the program cannot read the recording, if the agent panics, or if it does
/// something else than the recorded one. The text says where.
pub fn replay(recording: &[u8], sink: Option<ReplayTrace>) -> Result<Replayed, String> {
    let mut records = Records::new(recording).map_err(|error| error.to_string())?;
    let Some(Ok(Record::Start(start))) = records.next() else {
        return Err("the recording has no beginning".to_owned());
    };
    let start = start.into_start().map_err(|error| error.to_string())?;
    let schema = Arc::clone(&start.schema);
    let agent = Agent::new(start).map_err(|error| error.to_string())?;
    let mut player = Player {
        agent,
        schema,
        evaluations: BTreeMap::new(),
        last_effects: EffectsSummary::default(),
        times: None,
        ended: None,
        sink,
    };
    let mut number = 0;
    for record in records {
        number += 1;
        let record = record.map_err(|error| format!("record {number}: {error}"))?;
        let taken = catch_unwind(AssertUnwindSafe(|| player.play(record)));
        match taken {
            Ok(Ok(())) => {}
            Ok(Err(what)) => return Err(format!("record {number}: {what}")),
            Err(_) => return Err(format!("record {number}: the agent has panicked")),
        }
    }
    let time_ms = player.times.map_or(0, |(first, last)| last.ms_since(first));
    Ok(Replayed { records: number, time_ms, ended: player.ended })
}

struct Player {
    agent: Agent,
    schema: Arc<Schema>,
    /// The evaluations that have not ended yet.
    evaluations: BTreeMap<EvaluationId, StartedEvaluation>,
    /// The outline of the last effects.
    last_effects: EffectsSummary,
    /// The times of the first and of the last input.
    times: Option<(Timestamp, Timestamp)>,
    ended: Option<String>,
    sink: Option<ReplayTrace>,
}

impl Player {
    fn play(&mut self, record: Record<'_>) -> Result<(), String> {
        match record {
            Record::Start(_) => return Err("another start".to_owned()),
            Record::Input { now, input, candidate, .. } => {
                self.trace(now.monotonic, &input);
                let mut input = input.into_owned();
                candidate.map_or(Ok(()), |it| it.restore(&mut input, &self.schema))?;
                self.agent.handle_input(now, input);
            }
            Record::Evaluated { now, id, was_stopped } => {
                self.trace(now.monotonic, &id);
                let started = self.evaluations.remove(&id).ok_or("an unknown evaluation")?;
                let steps = Steps::only(u64::MAX);
                let outcome =
                    if was_stopped { Err(Stopped) } else { started.evaluation.run(&steps) };
                self.agent.on_evaluation_done(now, id, outcome);
            }
            Record::SnapshotArrived { now, from, meta, state, frame } => {
                self.trace(now.monotonic, &meta);
                let state =
                    decode_state(&state, &self.schema).map_err(|error| error.to_string())?;
                self.agent.on_snapshot_received(now, from, SnapshotContent { meta, state }, &frame);
            }
            Record::TakeEffects(now) => {
                let effects = self.agent.take_effects(now);
                self.last_effects = EffectsSummary::from_effects(&effects);
                self.handle_effects(now.monotonic, effects);
            }
            Record::Effects(recorded) if recorded != self.last_effects => {
                let taken = self.last_effects;
                return Err(format!("the recorded effects were {recorded:?}, now: {taken:?}"));
            }
            Record::Effects(_) => {}
        }
        Ok(())
    }

    fn handle_effects(&mut self, at: Timestamp, effects: Effects) {
        for (reply, answer) in &effects.answers {
            self.trace(at, &(reply, answer));
        }
        if let Some(why) = effects.fatal {
            self.trace(at, &why);
            self.ended = Some(why);
        }
        self.evaluations
            .extend(effects.evaluations.into_iter().map(|started| (started.id, started)));
    }

    fn trace(&mut self, at: Timestamp, what: &dyn std::fmt::Debug) {
        let (first, _) = *self.times.get_or_insert((at, at));
        self.times = Some((first, at));
        if let Some(sink) = &mut self.sink {
            sink(&format!("{:>9} {what:?}", at.ms_since(first)));
        }
    }
}
