//! The point at which a takeover has left a lineage (PROTOCOL T8).

use crate::raft::LogPosition;
use crate::replication::state::State;
use quorate_model::base::ids::{Digest, Incarnation, Lineage, Revision};
use quorate_model::yang::schema::Schema;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// The part of a lineage that a survivor has carried into the new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fork {
    pub lineage: Lineage,
    pub survivor: Incarnation,
    /// The end of the log of the survivor in that lineage.
    pub last: LogPosition,
    /// The `content_digest` of the first state of the new lineage.
    pub content: Digest,
}

impl Fork {
    /// Returns whether a member would lose nothing, if `state` is the result of its whole log.
    pub(crate) fn has_content_of(&self, state: &State, schema: &Schema) -> bool {
        state.revision == Revision(0) || content_digest(state, schema) == self.content
    }
}

/// Returns whether a log may have committed entries that the `other` one lacks (Raft, 5.4.1).
pub(crate) fn is_ahead(last: LogPosition, other: LogPosition) -> bool {
    (last.term, last.index) > (other.term, other.index)
}

/// Returns the digest of everything that clients commit, and that outlasts a takeover.
pub(crate) fn content_digest(state: &State, schema: &Schema) -> Digest {
    let models = state.models(schema);
    let candidate = state.candidate.as_ref().map(|shared| shared.candidate.tree().digest(models));
    let content = (
        state.running.digest(models),
        state.running.layout_paths(),
        state.confirmed.is_some(),
        candidate,
        state.policy,
        state.is_read_only,
        &state.host_keys,
    );

    // Postcard only fails for sequences of unknown length.
    let bytes = postcard::to_vec(&content).unwrap_or_default();
    Digest(Sha256::digest(bytes).into())
}
