//! The format of the replicated state in a snapshot.
//!
//! The parts are: `"QRS1"`, the length of the head, the head (everything except trees), running,
//! the difference from running to the tree that a pending confirmed commit restores, and the
//! earlier revisions, newest first, each as the difference from the next newer one. In the trees,
//! data nodes have names instead of schema numbers, so that a snapshot can be read when the numbers
//! have changed. These trees are the shared data. The head has the node-local data for each of them.

mod head;

use self::head::{
    CandidateHead, ConfirmedHead, DeviceHead, HoldersHead, LocalHead, RolesHead, StateHeader,
    with_later_parts,
};
use super::candidate::SharedCandidate;
use super::candidate_step::StoredRollbackState;
use super::names::Names;
use super::revisions::{RevisionsBuilder, WayBack};
use super::state::State;
use super::validators::Validators;
use super::voting_site::VotingSite;
use crate::level::{self, FeatureLevel};
use crate::replication::confirmed::ConfirmedCommit;
use crate::replication::state::Member;
use crate::replication::stored_levels::{
    HOLDERS, LOCAL_DATA, ONE_DEVICE, PARTIAL_LOCKS, ROLES, SEEDS, WEB_LOGINS,
};
use crate::shelf::SpillConfig;
use quorate_model::base::ids::Digest;
use quorate_model::base::ids::Revision;
use quorate_model::base::time::EventTime;
use quorate_model::base::web_logins::WebLogins;
use quorate_model::datastore::ages::{EtagRevisions, NamedEtagRevisions};
use quorate_model::datastore::partial_locks::NamedLocks;
use quorate_model::datastore::running::Running;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Seed;
use quorate_model::yang::tree::{Tree, TreeDecoder, apply_encoded, encode_difference, encode_tree};
use std::sync::Arc;

const MAGIC: &[u8; 4] = b"QRS1";
/// The largest size of a piece of a tree.
const CHUNK_BYTES_MAX: usize = 1 << 20;
/// Bytes of the magic number and of the length of the head.
const START_BYTES: usize = 12;
/// Bytes for the length of a piece.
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

/// Writes the snapshot of `state` in pieces of limited length.
pub fn encode(
    state: &State,
    schema: &Schema,
    write: &mut dyn FnMut(&[u8]),
) -> Result<(), SnapshotError> {
    let schema = state.models(schema);
    let confirmed = state.confirmed.as_ref().map(|pending| ConfirmedHead {
        generation: pending.generation,
        persist_id: pending.persist_id.clone(),
        owner: pending.owner,
        base_revision: pending.base_revision,
        timeout_s: pending.timeout_s,
        alive: pending.alive.clone(),
    });
    let head = StateHeader {
        level: state.level,
        schema_id: state.schema_id,
        seed: state.running.shared.seed,
        revision: state.revision,
        members: state.members.clone(),
        locks: state.locks.clone(),
        confirmed,
        outcomes: state.outcomes.sorted(),
        applied_requests: state.applied_requests.iter().copied().collect(),
        kept: state.kept.info().map(|kept| (kept.revision, kept.cost)).collect(),
        history: state.history.iter().cloned().collect(),
        names: state.names.parts(),
        time: state.time,
        next_session_id: state.next_session_id,
        next_incarnation: state.next_incarnation,
        cluster_identity: state.cluster_identity.clone(),
        tokens: state.tokens.clone(),
        policy: state.policy,
    };
    let head = with_later_parts(postcard::to_vec(&head).map_err(error)?, state, schema)?;
    write(MAGIC);
    write(&u64::try_from(head.len()).map_err(error)?.to_le_bytes());
    write(&head);
    write_tree(&state.running.shared, schema, write);
    if let Some(pending) = &state.confirmed {
        let difference = encode_difference(&state.running.shared, &pending.base.shared, schema);
        write_diff(&difference, write);
    }
    for (_, way_back) in state.kept.ways_back(&state.running, schema) {
        write_diff(&way_back.into_shared().map_err(error)?, write);
    }
    Ok(())
}

/// Forgets the oldest revisions, so that the others take at most `bytes_max` bytes in a snapshot.
/// Revisions can take much space there, because the difference to an earlier revision contains all
/// data that were deleted after it.
pub fn forget_revisions_beyond(state: &mut State, schema: &Schema, bytes_max: u64) {
    let schema = state.previous_schema.as_deref().unwrap_or(schema);
    let mut bytes = 0_u64;
    let fitting = state.kept.ways_back(&state.running, schema).take_while(|(_, way_back)| {
        bytes = bytes.saturating_add(way_back.bytes());
        bytes <= bytes_max
    });

    let count = fitting.count();
    state.kept.keep_newest(count);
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

/// Writes a tree in pieces with their lengths. An empty piece marks its end.
fn write_tree(tree: &Tree, schema: &Schema, write: &mut dyn FnMut(&[u8])) {
    encode_tree(tree, schema, &mut |chunk| write_chunks(chunk, write));
    write(&0_u32.to_le_bytes());
}

/// Returns the models of a snapshot that begins with these bytes, or `None` if more bytes are needed.
pub fn schema_id_of(beginning: &[u8]) -> Option<Digest> {
    let head = beginning.get(START_BYTES..)?;
    postcard::from_bytes::<(FeatureLevel, Digest)>(head).ok().map(|(_, schema_id)| schema_id)
}

/// Returns the feature level and the members of a snapshot that begins with these bytes, or `None` if
/// more bytes are needed.
pub fn members_of(beginning: &[u8]) -> Option<(FeatureLevel, Vec<Member>)> {
    type HeadStart = (FeatureLevel, Digest, Seed, Revision, Vec<Member>);
    let (level, .., members): HeadStart =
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

/// Decodes a snapshot from portions of any length. Apart from the result, at most one piece of a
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
    head: Option<StateHeader>,
    holders: HoldersHead,
    local: LocalHead,
    device: DeviceHead,
    /// The part of the head that the feature level `PARTIAL_LOCKS` has added.
    partial: Option<(NamedLocks, NamedEtagRevisions)>,
    web_logins: WebLogins,
    event_time: EventTime,
    rollback: StoredRollbackState,
    candidate: CandidateHead,
    validators: Arc<Validators>,
    voting_site: Option<Arc<VotingSite>>,
    is_read_only: bool,
    part: Part<'a>,
    running: Option<Running>,
    /// The shared data that a pending confirmed commit restores.
    restored: Option<Tree>,
    spill: Option<Arc<SpillConfig>>,
    /// Exists together with `running`. It takes the revisions out of `head`.
    kept: Option<RevisionsBuilder>,
}

/// The part to which the next pieces belong.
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
    /// The magic number and the length of the head.
    Start,
    Head(usize),
    /// The length of a piece of a tree.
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
            head: None,
            holders,
            local,
            device,
            partial: None,
            web_logins: WebLogins::default(),
            event_time,
            rollback: StoredRollbackState::Common,
            candidate: CandidateHead::default(),
            validators: Arc::default(),
            voting_site: None,
            is_read_only: false,
            part,
            running: None,
            restored: None,
            spill: None,
            kept: None,
        }
    }

    /// Lets the state keep earlier revisions on this shelf.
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
            self.take(part)?;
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
        let head = self.head.filter(|_| self.expected == Expected::End).ok_or_else(short)?;
        let running = self.running.ok_or_else(short)?;
        let confirmed = match head.confirmed {
            Some(pending) => Some(ConfirmedCommit {
                generation: pending.generation,
                persist_id: pending.persist_id,
                owner: pending.owner,
                holder: self.holders.confirmed,
                base: running
                    .with_difference(
                        self.restored.ok_or_else(short)?,
                        &self.local.confirmed,
                        self.schema,
                    )
                    .map_err(error)?,
                base_revision: pending.base_revision,
                timeout_s: pending.timeout_s,
                alive: pending.alive,
            }),
            None => None,
        };
        let candidate =
            self.device.candidate.map(|it| self.rollback.with(&it, self.schema, &running));
        let CandidateHead { editors, lost_edits } = self.candidate;
        let candidate = candidate.transpose().map_err(error)?;
        let (partial_locks, etag_revisions) = self.partial.unzip();
        Ok(State {
            partial_locks: partial_locks.unwrap_or_default().resolve(self.schema),
            etag_revisions: etag_revisions
                .map_or(EtagRevisions::since(head.revision), |it| it.resolve(self.schema)),
            candidate: candidate.map(|shared| Arc::new(SharedCandidate { editors, ..shared })),
            lost_edits,
            host_keys: self.device.host_keys,
            web_logins: self.web_logins,
            validators: self.validators,
            level: head.level,
            schema_id: head.schema_id,
            previous_schema: self.previous_schema,
            revision: head.revision,
            memory_bound: running.bytes_not_shared_with(&Running::default(), usize::MAX),
            running,
            members: head.members,
            locks: head.locks,
            confirmed,
            outcomes: head.outcomes.into_iter().collect(),
            applied_requests: head.applied_requests.into_iter().collect(),
            kept: self.kept.ok_or_else(short)?.finish(),
            history: head.history.into_iter().collect(),
            names: Names::restore(head.names.0, head.names.1),
            time: head.time,
            event_time: self.event_time,
            next_session_id: head.next_session_id,
            next_incarnation: head.next_incarnation,
            cluster_identity: head.cluster_identity,
            tokens: head.tokens,
            policy: head.policy,
            is_read_only: self.is_read_only,
            voting_site: self.voting_site,
        })
    }

    /// Returns the number of bytes of the next part.
    fn next_part_bytes(&self) -> usize {
        match self.expected {
            Expected::Start => START_BYTES,
            Expected::Length => LENGTH_BYTES,
            Expected::Head(length) | Expected::Chunk(length) => length,
            Expected::End => 0,
        }
    }

    fn take(&mut self, part: &[u8]) -> Result<(), SnapshotError> {
        self.expected = match self.expected {
            Expected::Start => {
                let length = part
                    .strip_prefix(MAGIC)
                    .and_then(|length| length.first_chunk::<8>())
                    .ok_or_else(|| error("it does not begin with the magic number"))?;
                Expected::Head(usize::try_from(u64::from_le_bytes(*length)).map_err(error)?)
            }
            Expected::Head(_) => {
                self.take_head(part)?;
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

    fn take_head(&mut self, part: &[u8]) -> Result<(), SnapshotError> {
        let (level, _) = postcard::take_from_bytes::<FeatureLevel>(part).map_err(error)?;
        if let Some(why) = level.too_new_for(level::NEWEST) {
            return Err(SnapshotError::TooNew(why));
        }
        let (mut head, mut rest) = postcard::take_from_bytes::<StateHeader>(part).map_err(error)?;
        if level >= HOLDERS {
            (self.holders, rest) = postcard::take_from_bytes(rest).map_err(error)?;
            let users = std::mem::take(&mut self.holders.locks);
            head.locks.iter_mut().zip(users).for_each(|(lock, user)| lock.user = user);
        }
        if level >= LOCAL_DATA {
            (self.local, rest) = postcard::take_from_bytes(rest).map_err(error)?;
        }
        if level >= ROLES {
            let roles: RolesHead;
            (roles, rest) = postcard::take_from_bytes(rest).map_err(error)?;
            head.members.iter_mut().zip(roles.members).for_each(|(it, role)| it.role = role);
            self.is_read_only = roles.is_read_only;
        }
        if level >= SEEDS {
            let learner_tokens: Vec<Digest>;
            (learner_tokens, rest) = postcard::take_from_bytes(rest).map_err(error)?;
            head.tokens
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
        let times = head.history.iter().map(|line| line.at);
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
        if let Some(previous_schema) =
            self.earlier.iter().find(|previous_schema| previous_schema.schema_id == head.schema_id)
        {
            self.previous_schema = Some(Arc::clone(previous_schema));
            self.schema = previous_schema;
        }
        self.part = Part::Tree(TreeDecoder::new(self.schema, head.seed));
        self.head = Some(head);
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
                self.kept = Some(RevisionsBuilder::new(running.clone(), self.spill.take()));
                self.running = Some(running);
            }
            Part::Diff(bytes) => self.take_difference(bytes)?,
        }

        let has_revisions = self.head.as_ref().is_some_and(|head| !head.kept.is_empty());
        if !self.is_restored_next() && !has_revisions {
            return Ok(Expected::End);
        }
        self.part = Part::Diff(Vec::new());
        Ok(Expected::Length)
    }

    fn is_restored_next(&self) -> bool {
        self.restored.is_none() && self.head.as_ref().is_some_and(|head| head.confirmed.is_some())
    }

    fn take_difference(&mut self, bytes: Vec<u8>) -> Result<(), SnapshotError> {
        let misplaced = || error("a difference belongs to no revision");
        if self.is_restored_next() {
            let newer = &self.running.as_ref().ok_or_else(misplaced)?.shared;
            self.restored = Some(apply_encoded(&bytes, self.schema, newer).map_err(error)?);
            return Ok(());
        }

        let revision = self.head.as_mut().and_then(|head| head.kept.pop()).ok_or_else(misplaced)?;
        let local = self.local.kept.remove(&revision.0).unwrap_or_default();
        let kept = self.kept.as_mut().ok_or_else(misplaced)?;
        kept.add_or_spill(revision, WayBack::new(bytes, local), self.schema).map_err(error)
    }
}
