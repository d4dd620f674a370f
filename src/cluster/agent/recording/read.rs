//! Reads recordings.

use super::{CandidateRecord, ConversionRecord, LENGTH_BYTES, MAGIC, Record, StartRecord};
use crate::agent::event::SessionEvent;
use crate::agent::input::{AgentInit, Input};
use crate::agent::member::model_conversion::Conversion;
use crate::agent::request::wire::decode_tree;
use crate::replication::message::PeerMessage;
use crate::replication::snapshot::{SnapshotDecoder, SnapshotError};
use crate::replication::state::State;
use crate::rules::Rules;
use quorate_model::base::postcard_errors::DecodeError;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::datastore::edit::explicit_data::ExplicitData;
use quorate_model::datastore::running::LocalDifference;
use quorate_model::request::operations::Request;
use quorate_model::yang::libyang::{CompileError, ModelTexts};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::TreeDecoder;
use std::sync::Arc;

/// The reason why a recording cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplayError {
    #[error("this is no recording of this version of quorate")]
    OtherVersion,
    #[error(transparent)]
    Record(#[from] DecodeError),
    #[error(transparent)]
    State(#[from] SnapshotError),
    #[error("the recorded models cannot be used: {0}")]
    Models(#[from] CompileError),
    #[error("the recorded data cannot be read: {0}")]
    Data(String),
}

impl StartRecord {
    /// Returns the `AgentInit` for an agent that repeats what the recorded one did.
    pub(crate) fn into_start(self) -> Result<AgentInit, ReplayError> {
        let (models, earlier): (ModelTexts, Vec<ModelTexts>) =
            serde_json::from_str(&self.models)
                .map_err(|error| ReplayError::Data(error.to_string()))?;
        let schema = models.compile()?;
        let earlier = earlier.iter().map(|texts| texts.compile().map(Arc::new));
        schema.set_earlier_models(earlier.collect::<Result<_, _>>()?);
        let state = decode_state(&self.state, &schema)?;
        let seed = state.running.shared.seed;
        let data =
            |(data, local, why): (Vec<u8>, LocalDifference, String)| -> Result<_, ReplayError> {
                let mut decoder = TreeDecoder::new(&schema, seed);
                let shared = decoder
                    .push(&data)
                    .and_then(|()| decoder.finish())
                    .map_err(|error| error.to_string());
                Ok((
                    shared
                        .and_then(|tree| local.join_with_shared(tree, &schema))
                        .map_err(ReplayError::Data)?,
                    why,
                ))
            };
        let conversion = match self.conversion {
            Some(ConversionRecord { source_schema: of, data: converted }) => {
                Some(Conversion { source_digest: of, data: converted.map(data).transpose()? })
            }
            None => None,
        };
        Ok(AgentInit {
            parameters: self.parameters,
            raft: self.raft,
            log: self.log,
            state,
            free_space: self.free_space,
            conversion,
            find_mismatches: |_, _| Vec::new(),
            rules: Rules::default(),
            schema: Arc::new(schema),
        })
    }
}

impl CandidateRecord {
    /// Puts the candidate back into the input with which it was recorded.
    pub(crate) fn restore(self, input: &mut Input, schema: &Schema) -> Result<(), String> {
        let Self { base_revision, base, tree, explicit, footprint, seed } = self;
        let decode = |bytes: Vec<u8>| decode_tree(&bytes, schema, seed);
        let explicit =
            explicit.map(decode).transpose()?.map_or(ExplicitData::Everything, ExplicitData::Nodes);
        if let Input::Session(
            _,
            SessionEvent::Request { request: Request::Transact(transact), .. },
        ) = input
        {
            transact.candidate = Candidate::from_parts(
                base_revision,
                decode(base)?,
                decode(tree)?,
                footprint,
                explicit,
            );
        }
        Ok(())
    }
}

/// Decodes a state.
pub(crate) fn decode_state(bytes: &[u8], schema: &Schema) -> Result<State, ReplayError> {
    let earlier = schema.earlier_models();
    let mut decoder = SnapshotDecoder::new(schema, &earlier);
    decoder.push(bytes)?;
    Ok(decoder.finish()?)
}

/// Reads the records of a recording. If the process was killed while it wrote the last record, this
/// record is left out.
pub(crate) struct Records<'r>(&'r [u8]);

impl<'r> Records<'r> {
    pub(crate) fn new(recording: &'r [u8]) -> Result<Self, ReplayError> {
        recording.strip_prefix(MAGIC).map(Self).ok_or(ReplayError::OtherVersion)
    }
}

impl Iterator for Records<'_> {
    type Item = Result<Record<'static>, ReplayError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (length, rest) = self.0.split_first_chunk::<LENGTH_BYTES>()?;
        let length = usize::try_from(u64::from_le_bytes(*length)).ok()?;
        let (record, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some(read(record))
    }
}

fn read(bytes: &[u8]) -> Result<Record<'static>, ReplayError> {
    let mut record = postcard::from_bytes(bytes)?;
    if let Record::Input { input, large_entries, .. } = &mut record
        && let Input::Peer(_, PeerMessage::Consensus { large, .. }) = input.to_mut()
    {
        large.clone_from(large_entries);
    }
    Ok(record)
}
