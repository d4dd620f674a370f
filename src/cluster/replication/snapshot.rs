//! The format of the replicated state in a snapshot.
//!
//! The parts are: `"QRS1"`, the length of the header, the header (everything except trees), running,
//! the difference from running to the tree that a pending confirmed commit restores, and the
//! earlier revisions, newest first, each as the difference from the next newer one. In the trees,
//! data nodes have names instead of schema numbers, so that a snapshot can be read when the numbers
//! have changed. These trees are the shared data. The header has the node-local data for each of them.

mod header;

use self::header::{
    CandidatePart, DevicePart, HoldersPart, LocalPart, RolesPart, StateHeader,
    StoredConfirmedCommit, with_later_parts,
};
use super::candidate::SharedCandidate;
use super::candidate::step::StoredRollbackState;
use super::state::State;
use super::state::idempotency::IdempotencyKeys;
use super::state::revisions::{ReverseDiff, RevisionsBuilder};
use super::state::validators::Validators;
use super::state::voting_site::VotingSite;
use crate::level::{self, FeatureLevel};
use crate::replication::confirmed_commit::ConfirmedCommit;
use crate::replication::state::Member;
use crate::replication::stored_levels::{
    HOLDERS, LOCAL_DATA, ONE_DEVICE, PARTIAL_LOCKS, ROLES, SEEDS, WEB_LOGINS,
};
use crate::spill::SpillConfig;
use quorate_model::base::cluster::web_logins::WebLogins;
use quorate_model::base::ids::Digest;
use quorate_model::base::ids::Revision;
use quorate_model::base::time::EventTime;
use quorate_model::datastore::etag_revisions::{EtagRevisions, NamedEtagRevisions};
use quorate_model::datastore::partial_locks::NamedLocks;
use quorate_model::datastore::running::Running;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Seed;
use quorate_model::yang::tree::{Tree, TreeDecoder, apply_encoded, encode_difference, encode_tree};
use std::sync::Arc;

const MAGIC: &[u8; 4] = b"QRS1";
/// The largest size of a chunk of a tree.
const CHUNK_BYTES_MAX: usize = 1 << 20;
/// Bytes of the magic number and of the length of the header.
const START_BYTES: usize = 12;
/// Bytes for the length of a chunk.
const LENGTH_BYTES: usize = 4;

/// The reason why bytes are not a valid snapshot.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    #[error("a snapshot cannot be read: {0}")]
    Unreadable(String),
    /// Only a newer program can read it.
    #[error("{0}")]
    TooNew(String),
}

fn error(reason: impl ToString) -> SnapshotError {
    SnapshotError::Unreadable(reason.to_string())
}

/// Writes the snapshot of `state` in chunks of limited length.
pub fn encode(
    state: &State,
    schema: &Schema,
    write: &mut dyn FnMut(&[u8]),
) -> Result<(), SnapshotError> {
    let schema = state.models(schema);
    let confirmed = state.confirmed.as_ref().map(|pending| StoredConfirmedCommit {
        generation: pending.generation,
        persist_id: pending.persist_id.clone(),
        owner: pending.owner,
        base_revision: pending.base_revision,
        timeout_s: pending.timeout_s,
        alive_boots: pending.alive_boots.clone(),
    });
    let header = StateHeader {
        level: state.level,
        schema_id: state.schema_id,
        seed: state.running.shared.seed,
        revision: state.revision,
        members: state.members.clone(),
        locks: state.locks.clone(),
        confirmed,
        committed_txs: state.committed_txs.sorted(),
        applied_requests: state.applied_requests.iter().copied().collect(),
        kept_revisions: state
            .kept_revisions
            .info()
            .map(|kept| (kept.revision, kept.cost))
            .collect(),
        history: state.history.iter().cloned().collect(),
        idempotency_keys: state.idempotency_keys.to_parts(),
        time: state.time,
        next_session_id: state.next_session_id,
        next_incarnation: state.next_incarnation,
        cluster_identity: state.cluster_identity.clone(),
        tokens: state.tokens.clone(),
        policy: state.policy,
    };
    let header = with_later_parts(postcard::to_vec(&header).map_err(error)?, state, schema)?;
    write(MAGIC);
    write(&u64::try_from(header.len()).map_err(error)?.to_le_bytes());
    write(&header);
    write_tree(&state.running.shared, schema, write);
    if let Some(pending) = &state.confirmed {
        let difference = encode_difference(&state.running.shared, &pending.base.shared, schema);
        write_diff(&difference, write);
    }
    for (_, reverse_diff) in state.kept_revisions.reverse_diffs(&state.running, schema) {
        write_diff(&reverse_diff.into_shared().map_err(error)?, write);
    }
    Ok(())
}

/// Forgets the oldest revisions, so that the others take at most `bytes_max` bytes in a snapshot.
/// Revisions can take much space there, because the difference to an earlier revision contains all
/// data that were deleted after it.
pub fn forget_revisions_beyond(state: &mut State, schema: &Schema, bytes_max: u64) {
    let schema = state.previous_schema.as_deref().unwrap_or(schema);
    let mut bytes = 0_u64;
    let fitting = state.kept_revisions.reverse_diffs(&state.running, schema).take_while(
        |(_, reverse_diff)| {
            bytes = bytes.saturating_add(reverse_diff.bytes());
            bytes <= bytes_max
        },
    );

    let count = fitting.count();
    state.kept_revisions.keep_newest(count);
}

fn write_diff(encoded: &[u8], write: &mut dyn FnMut(&[u8])) {
    write_chunks(encoded, write);
    write(&0_u32.to_le_bytes());
}

fn write_chunks(bytes: &[u8], write: &mut dyn FnMut(&[u8])) {
    for chunk in bytes.chunks(CHUNK_BYTES_MAX) {
        let length = u32::try_from(chunk.len()).unwrap_or(u32::MAX);
        write(&length.to_le_bytes());
        write(chunk);
    }
}

/// Writes a tree in chunks with their lengths. An empty chunk marks its end.
fn write_tree(tree: &Tree, schema: &Schema, write: &mut dyn FnMut(&[u8])) {
    encode_tree(tree, schema, &mut |chunk| write_chunks(chunk, write));
    write(&0_u32.to_le_bytes());
}

/// Returns the models of a snapshot that begins with these bytes, or `None` if more bytes are needed.
pub fn peek_schema_id(beginning: &[u8]) -> Option<Digest> {
    let header = beginning.get(START_BYTES..)?;
    postcard::from_bytes::<(FeatureLevel, Digest)>(header).ok().map(|(_, schema_id)| schema_id)
}

/// Returns the feature level and the members of a snapshot that begins with these bytes, or `None` if
/// more bytes are needed.
pub fn peek_members(beginning: &[u8]) -> Option<(FeatureLevel, Vec<Member>)> {
    type HeaderStart = (FeatureLevel, Digest, Seed, Revision, Vec<Member>);
    let (level, .., members): HeaderStart =
        postcard::from_bytes(beginning.get(START_BYTES..)?).ok()?;
    Some((level, members))
}

/// Decodes a complete snapshot.
#[cfg(test)]
pub(crate) fn decode(bytes: &[u8], schema: &Schema) -> Result<State, SnapshotError> {
    let earlier = schema.earlier_models();
    let mut decoder = SnapshotDecoder::new(schema, &earlier);
    decoder.push(bytes)?;
    decoder.finish()
}

/// Decodes a snapshot from portions of any length. Apart from the result, at most one chunk of a
/// tree or one difference is in memory.
pub struct SnapshotDecoder<'a> {
    schema: &'a Schema,
    earlier: &'a [Arc<Schema>],
    /// The earlier YANG modules that the snapshot was written under, if it was not written under
    /// `schema`.
    previous_schema: Option<Arc<Schema>>,
    /// The received bytes of a part that is not complete.
    buffer: Vec<u8>,
    expected: Expected,
    header: Option<StateHeader>,
    holders: HoldersPart,
    local: LocalPart,
    device: DevicePart,
    /// The part of the header that the feature level `PARTIAL_LOCKS` has added.
    partial: Option<(NamedLocks, NamedEtagRevisions)>,
    web_logins: WebLogins,
    event_time: EventTime,
    rollback: StoredRollbackState,
    candidate: CandidatePart,
    validators: Arc<Validators>,
    voting_site: Option<Arc<VotingSite>>,
    is_read_only: bool,
    part: Part<'a>,
    running: Option<Running>,
    /// The shared data that a pending confirmed commit restores.
    rollback_target: Option<Tree>,
    spill: Option<Arc<SpillConfig>>,
    /// Exists together with `running`. It takes the revisions out of `header`.
    kept_revisions: Option<RevisionsBuilder>,
}

/// The part to which the next chunks belong.
enum Part<'a> {
    Nothing,
    Tree(TreeDecoder<'a>),
    /// The difference from running to the tree that a pending confirmed commit restores, or from a
    /// revision to the one before it.
    Diff(Vec<u8>),
}

/// The kind of the next bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expected {
    /// The magic number and the length of the header.
    Start,
    Header(usize),
    /// The length of a chunk of a tree.
    Length,
    Chunk(usize),
    End,
}

impl<'a> SnapshotDecoder<'a> {
    /// Creates a decoder. The trees get the numbers of `schema`, or those of the `earlier` modules
    /// under which the snapshot was written.
    pub fn new(schema: &'a Schema, earlier: &'a [Arc<Schema>]) -> Self {
        let (expected, part) = (Expected::Start, Part::Nothing);
        let (holders, local, device, event_time) = Default::default();
        Self {
            schema,
            earlier,
            previous_schema: None,
            buffer: Vec::new(),
            expected,
            header: None,
            holders,
            local,
            device,
            partial: None,
            web_logins: WebLogins::default(),
            event_time,
            rollback: StoredRollbackState::Common,
            candidate: CandidatePart::default(),
            validators: Arc::default(),
            voting_site: None,
            is_read_only: false,
            part,
            running: None,
            rollback_target: None,
            spill: None,
            kept_revisions: None,
        }
    }

    /// Lets the state spill earlier revisions to this store.
    pub fn with_spill(self, spill: Option<Arc<SpillConfig>>) -> Self {
        Self { spill, ..self }
    }

    /// Decodes the next bytes.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        self.buffer.extend_from_slice(bytes);
        let buffer = std::mem::take(&mut self.buffer);
        let mut rest = buffer.as_slice();
        while let Some((part, after)) = rest.split_at_checked(self.next_part_bytes()) {
            if self.expected == Expected::End {
                break;
            }
            self.read_part(part)?;
            rest = after;
        }
        if self.expected == Expected::End && !rest.is_empty() {
            return Err(error("there are bytes after its end"));
        }
        self.buffer = rest.to_vec();
        Ok(())
    }

    /// Returns the decoded state. Call this after the last bytes.
    pub fn finish(self) -> Result<State, SnapshotError> {
        let short = || error("it ends too early");
        let header = self.header.filter(|_| self.expected == Expected::End).ok_or_else(short)?;
        let running = self.running.ok_or_else(short)?;
        let confirmed = match header.confirmed {
            Some(pending) => Some(ConfirmedCommit {
                generation: pending.generation,
                persist_id: pending.persist_id,
                owner: pending.owner,
                holder: self.holders.confirmed,
                base: running
                    .with_difference(
                        self.rollback_target.ok_or_else(short)?,
                        &self.local.confirmed,
                        self.schema,
                    )
                    .map_err(error)?,
                base_revision: pending.base_revision,
                timeout_s: pending.timeout_s,
                alive_boots: pending.alive_boots,
            }),
            None => None,
        };
        let candidate = self
            .device
            .candidate
            .map(|it| self.rollback.into_candidate(&it, self.schema, &running));
        let CandidatePart { editors, lost_edits } = self.candidate;
        let candidate = candidate.transpose().map_err(error)?;
        let (partial_locks, etag_revisions) = self.partial.unzip();
        Ok(State {
            partial_locks: partial_locks.unwrap_or_default().resolve(self.schema),
            etag_revisions: etag_revisions
                .map_or(EtagRevisions::since(header.revision), |it| it.resolve(self.schema)),
            candidate: candidate.map(|shared| Arc::new(SharedCandidate { editors, ..shared })),
            lost_edits,
            host_keys: self.device.host_keys,
            web_logins: self.web_logins,
            validators: self.validators,
            level: header.level,
            schema_id: header.schema_id,
            previous_schema: self.previous_schema,
            revision: header.revision,
            memory_estimate: running.bytes_not_shared_with(&Running::default(), usize::MAX),
            running,
            members: header.members,
            locks: header.locks,
            confirmed,
            committed_txs: header.committed_txs.into_iter().collect(),
            applied_requests: header.applied_requests.into_iter().collect(),
            kept_revisions: self.kept_revisions.ok_or_else(short)?.finish(),
            history: header.history.into_iter().collect(),
            idempotency_keys: IdempotencyKeys::from_parts(
                header.idempotency_keys.0,
                header.idempotency_keys.1,
            ),
            time: header.time,
            event_time: self.event_time,
            next_session_id: header.next_session_id,
            next_incarnation: header.next_incarnation,
            cluster_identity: header.cluster_identity,
            tokens: header.tokens,
            policy: header.policy,
            is_read_only: self.is_read_only,
            voting_site: self.voting_site,
        })
    }

    /// Returns the number of bytes of the next part.
    fn next_part_bytes(&self) -> usize {
        match self.expected {
            Expected::Start => START_BYTES,
            Expected::Length => LENGTH_BYTES,
            Expected::Header(length) | Expected::Chunk(length) => length,
            Expected::End => 0,
        }
    }

    fn read_part(&mut self, part: &[u8]) -> Result<(), SnapshotError> {
        self.expected = match self.expected {
            Expected::Start => {
                let length = part
                    .strip_prefix(MAGIC)
                    .and_then(|length| length.first_chunk::<8>())
                    .ok_or_else(|| error("it does not begin with the magic number"))?;
                Expected::Header(usize::try_from(u64::from_le_bytes(*length)).map_err(error)?)
            }
            Expected::Header(_) => {
                self.read_header(part)?;
                Expected::Length
            }
            Expected::Length => {
                let length = part.first_chunk::<LENGTH_BYTES>().copied().unwrap_or_default();
                match usize::try_from(u32::from_le_bytes(length)).map_err(error)? {
                    0 => self.end_part()?,
                    length if length > CHUNK_BYTES_MAX => return Err(error("a piece is too long")),
                    length => Expected::Chunk(length),
                }
            }
            Expected::Chunk(_) => {
                match &mut self.part {
                    Part::Nothing => {}
                    Part::Tree(tree) => tree.push(part).map_err(error)?,
                    Part::Diff(bytes) => bytes.extend_from_slice(part),
                }
                Expected::Length
            }
            Expected::End => Expected::End,
        };
        Ok(())
    }

    fn read_header(&mut self, part: &[u8]) -> Result<(), SnapshotError> {
        let (level, _) = postcard::take_from_bytes::<FeatureLevel>(part).map_err(error)?;
        if let Some(why) = level.too_new_for(level::NEWEST) {
            return Err(SnapshotError::TooNew(why));
        }
        let (mut header, mut rest) =
            postcard::take_from_bytes::<StateHeader>(part).map_err(error)?;
        if level >= HOLDERS {
            (self.holders, rest) = postcard::take_from_bytes(rest).map_err(error)?;
            let users = std::mem::take(&mut self.holders.locks);
            header.locks.iter_mut().zip(users).for_each(|(lock, user)| lock.user = user);
        }
        if level >= LOCAL_DATA {
            (self.local, rest) = postcard::take_from_bytes(rest).map_err(error)?;
        }
        if level >= ROLES {
            let roles: RolesPart;
            (roles, rest) = postcard::take_from_bytes(rest).map_err(error)?;
            header.members.iter_mut().zip(roles.members).for_each(|(it, role)| it.role = role);
            self.is_read_only = roles.is_read_only;
        }
        if level >= SEEDS {
            let learner_tokens: Vec<Digest>;
            (learner_tokens, rest) = postcard::take_from_bytes(rest).map_err(error)?;
            header
                .tokens
                .iter_mut()
                .for_each(|it| it.is_learner = learner_tokens.contains(&it.digest));
        }
        if level >= ONE_DEVICE {
            (self.device, rest) = postcard::take_from_bytes(rest).map_err(error)?;
        }
        if level >= PARTIAL_LOCKS {
            let parts;
            (parts, rest) = postcard::take_from_bytes(rest).map_err(error)?;
            self.partial = Some(parts);
        }
        if level >= WEB_LOGINS {
            (self.web_logins, rest) = postcard::take_from_bytes(rest).map_err(error)?;
        }
        let times = header.history.iter().map(|line| line.at);
        (self.event_time, rest) = postcard::take_from_bytes(rest)
            .unwrap_or_else(|_| (times.fold(EventTime(0), EventTime::followed_by), &[]));
        if !rest.is_empty() {
            (self.rollback, rest) = postcard::take_from_bytes(rest).map_err(error)?;
        }
        if !rest.is_empty() {
            (self.voting_site, rest) = postcard::take_from_bytes(rest).map_err(error)?;
        }
        if level >= level::ONE_CANDIDATE {
            (self.candidate, self.validators) = postcard::from_bytes(rest).map_err(error)?;
        }
        if let Some(previous_schema) = self
            .earlier
            .iter()
            .find(|previous_schema| previous_schema.schema_id == header.schema_id)
        {
            self.previous_schema = Some(Arc::clone(previous_schema));
            self.schema = previous_schema;
        }
        self.part = Part::Tree(TreeDecoder::new(self.schema, header.seed));
        self.header = Some(header);
        Ok(())
    }

    /// Stores a complete tree or difference, and returns what is expected next.
    fn end_part(&mut self) -> Result<Expected, SnapshotError> {
        match std::mem::replace(&mut self.part, Part::Nothing) {
            Part::Nothing => {}
            Part::Tree(tree) => {
                let shared = tree.finish().map_err(error)?;
                let running =
                    self.local.running.join_with_shared(shared, self.schema).map_err(error)?;
                self.kept_revisions =
                    Some(RevisionsBuilder::new(running.clone(), self.spill.take()));
                self.running = Some(running);
            }
            Part::Diff(bytes) => self.read_difference(bytes)?,
        }

        let has_revisions =
            self.header.as_ref().is_some_and(|header| !header.kept_revisions.is_empty());
        if !self.expects_rollback_diff() && !has_revisions {
            return Ok(Expected::End);
        }
        self.part = Part::Diff(Vec::new());
        Ok(Expected::Length)
    }

    fn expects_rollback_diff(&self) -> bool {
        self.rollback_target.is_none()
            && self.header.as_ref().is_some_and(|header| header.confirmed.is_some())
    }

    fn read_difference(&mut self, bytes: Vec<u8>) -> Result<(), SnapshotError> {
        let misplaced = || error("a difference belongs to no revision");
        if self.expects_rollback_diff() {
            let newer = &self.running.as_ref().ok_or_else(misplaced)?.shared;
            self.rollback_target = Some(apply_encoded(&bytes, self.schema, newer).map_err(error)?);
            return Ok(());
        }

        let revision = self
            .header
            .as_mut()
            .and_then(|header| header.kept_revisions.pop())
            .ok_or_else(misplaced)?;
        let local = self.local.kept.remove(&revision.0).unwrap_or_default();
        let kept = self.kept_revisions.as_mut().ok_or_else(misplaced)?;
        kept.add_or_spill(revision, ReverseDiff::new(bytes, local), self.schema).map_err(error)
    }
}
