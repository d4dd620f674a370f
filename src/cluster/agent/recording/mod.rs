//! Recordings of an agent: the data with which it started, and then each of its inputs. An agent is
//! deterministic, so `crate::replay` can repeat what it did.
//!
//! Only the version of the program that wrote a recording can read it.

#[cfg(any(test, feature = "replay"))]
pub(crate) mod read;

use crate::agent::Parameters;
use crate::agent::effects::Effects;
use crate::agent::evaluation::queue::EvaluationId;
use crate::agent::event::SessionEvent;
use crate::agent::input::{AgentInit, Input};
use crate::raft::{EntryPayload, LogPosition, RaftConfig, RecoveredLog, SnapshotMeta};
use crate::replication::message::FreeSpace;
use crate::replication::snapshot::{self, SnapshotError};
use crate::replication::state::State;
use quorate_model::base::ids::{Digest, Incarnation, Revision};
use quorate_model::base::postcard_errors::EncodeError;
use quorate_model::base::time::Now;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::datastore::footprint::Footprint;
use quorate_model::datastore::running::{LocalDifference, Running};
use quorate_model::request::operations::Request;
use quorate_model::yang::libyang::ModelTexts;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Seed, Tree, encode_tree};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// The first bytes of each recording. The number rises when the format of the records changes.
const MAGIC: &[u8] = concat!("quorate ", env!("CARGO_PKG_VERSION"), " recording 5\n").as_bytes();

/// The number of bytes before each record that contain its length.
const LENGTH_BYTES: usize = 8;

/// One record of a recording.
#[derive(Debug, Serialize, Deserialize)]
pub enum Record<'a> {
    /// Always the first record, and never a later one.
    Start(Box<StartRecord>),
    Input {
        now: Now,
        input: Cow<'a, Input>,
        /// The long entries that arrived with the message of a member, outside its encoding.
        large_entries: Vec<EntryPayload>,
        /// The candidate of a `Transaction`.
        candidate: Option<Box<CandidateRecord>>,
    },
    /// An evaluation outside the agent's thread has ended. Its result is not recorded, because it
    /// follows from the earlier records.
    Evaluated { now: Now, id: EvaluationId, was_stopped: bool },
    SnapshotArrived {
        now: Now,
        from: Incarnation,
        meta: SnapshotMeta,
        #[serde(with = "serde_bytes")]
        state: Vec<u8>,
        #[serde(with = "serde_bytes")]
        frame: Vec<u8>,
    },
    /// The effects are taken from the agent.
    TakeEffects(Now),
    /// The effects that were taken.
    Effects(EffectsSummary),
}

/// An agent's start in the form for a recording.
#[derive(Debug, Serialize, Deserialize)]
pub struct StartRecord {
    /// The `ModelTexts` of the schema and of the earlier ones. They are JSON, because they omit fields.
    models: String,
    parameters: Parameters,
    raft: RaftConfig,
    log: RecoveredLog,
    #[serde(with = "serde_bytes")]
    state: Vec<u8>,
    free_space: FreeSpace,
    conversion: Option<ConversionRecord>,
}

/// A candidate with its encoded trees: the base, the content, and the explicit nodes if there are any.
#[derive(Debug, Serialize, Deserialize)]
pub struct CandidateRecord {
    base_revision: Revision,
    base: Vec<u8>,
    tree: Vec<u8>,
    explicit: Option<Vec<u8>>,
    footprint: Footprint,
    seed: Seed,
}

impl CandidateRecord {
    fn from_candidate(candidate: &Candidate, schema: &Schema) -> Self {
        let explicit =
            if let ExplicitData::Nodes(tree) = candidate.explicit() { Some(tree) } else { None };
        Self {
            base_revision: candidate.base_revision(),
            base: tree_bytes(candidate.base(), schema),
            tree: tree_bytes(candidate.tree(), schema),
            explicit: explicit.map(|tree| tree_bytes(tree, schema)),
            footprint: candidate.footprint().clone(),
            seed: candidate.tree().seed,
        }
    }
}

fn tree_bytes(tree: &Tree, schema: &Schema) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_tree(tree, schema, &mut |chunk| bytes.extend_from_slice(chunk));
    bytes
}

/// A `Conversion` with its encoded tree.
#[derive(Debug, Serialize, Deserialize)]
struct ConversionRecord {
    source_schema: Digest,
    data: Option<(Vec<u8>, LocalDifference, String)>,
}

/// A summary of the most important effects. If two agents get the same inputs, but their summaries
/// differ, they have not made the same decisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EffectsSummary {
    last_entry: LogPosition,
    written_bytes: usize,
    messages: usize,
    answers: usize,
}

impl EffectsSummary {
    pub fn from_effects(effects: &Effects) -> Self {
        let entries = || effects.persist.iter().flat_map(|persist| &persist.write.entries);
        Self {
            last_entry: entries()
                .last()
                .map(|entry| LogPosition { index: entry.index, term: entry.term })
                .unwrap_or_default(),
            written_bytes: entries().map(|entry| entry.data.len()).sum(),
            messages: effects.early_sends.len().saturating_add(effects.sends.len()),
            answers: effects.answers.len(),
        }
    }
}

/// The reason why a recording cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum RecordingError {
    #[error(transparent)]
    Record(#[from] EncodeError),
    #[error(transparent)]
    State(#[from] SnapshotError),
    #[error(transparent)]
    Models(#[from] serde_json::Error),
}

impl StartRecord {
    /// Records the start of an agent.
    fn from_start(start: &AgentInit) -> Result<Self, RecordingError> {
        let AgentInit { schema, parameters, raft, log, state, free_space, conversion, .. } = start;
        let data = |(data, why): &(Running, String)| {
            (
                tree_bytes(&data.shared, schema),
                LocalDifference::from_running(data, schema),
                why.clone(),
            )
        };
        let earlier: Vec<_> =
            schema.earlier_models().iter().map(|models| ModelTexts::from_schema(models)).collect();
        Ok(Self {
            models: serde_json::to_string(&(ModelTexts::from_schema(schema), earlier))?,
            parameters: parameters.clone(),
            raft: raft.clone(),
            log: log.clone(),
            state: encode_state(state, schema)?,
            free_space: *free_space,
            conversion: conversion.as_ref().map(|converted| {
                let data = converted.data.as_ref().map(data);
                ConversionRecord { source_schema: converted.source_digest, data }
            }),
        })
    }
}

/// Encodes a state.
pub fn encode_state(state: &State, schema: &Schema) -> Result<Vec<u8>, RecordingError> {
    let mut bytes = Vec::new();
    snapshot::encode(state, schema, &mut |chunk| bytes.extend_from_slice(chunk))?;
    Ok(bytes)
}

impl Record<'_> {
    /// Returns the record of an input.
    pub fn from_input<'a>(now: Now, input: &'a Input, schema: &Schema) -> Record<'a> {
        let candidate = if let Input::Session(
            _,
            SessionEvent::Request { request: Request::Transact(transact), .. },
        ) = input
        {
            Some(Box::new(CandidateRecord::from_candidate(&transact.candidate, schema)))
        } else {
            None
        };
        let large_entries = if let Input::Peer(_, message) = input {
            message.large_entries().to_vec()
        } else {
            Vec::new()
        };
        Record::Input { now, input: Cow::Borrowed(input), large_entries, candidate }
    }

    /// Encodes the record, with its length.
    pub fn encode(&self) -> Result<Vec<u8>, RecordingError> {
        let mut bytes = postcard::serialize_with_flavor(self, vec![0; LENGTH_BYTES])?;
        let length = bytes.len().saturating_sub(LENGTH_BYTES);
        let length = u64::try_from(length).unwrap_or(u64::MAX).to_le_bytes();
        bytes.iter_mut().zip(length).for_each(|(byte, part)| *byte = part);
        Ok(bytes)
    }
}

/// Encodes the first bytes and the start record of a recording.
pub fn encode_start(start: &AgentInit) -> Result<Vec<u8>, RecordingError> {
    let start = Record::Start(Box::new(StartRecord::from_start(start)?)).encode()?;
    Ok([MAGIC, &start].concat())
}
