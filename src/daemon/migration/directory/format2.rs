//! Reads the identity, the snapshots and the log entries of format 2.
//!
//! The files of the log, the frames of a snapshot, trees, diffs and digests are the same as in the
//! current format. The types here are those that differ. Postcard stores no names, so the order of
//! their fields and variants is the format.

use anyhow::Context;
use quorate_cluster::level::FIRST_STORED;
use quorate_cluster::raft::{EntryKind, LogEntry, MembershipChange};
use quorate_cluster::replication::apply::{Applied, ApplyContext, Position, apply};
use quorate_cluster::replication::confirmed_commit::{ConfirmedCommit, ConfirmedStep};
use quorate_cluster::replication::entry::{
    AgentTask, Author, Body, Decision, Entry, KeyedRequest, MemberChange, RequestHeader,
};
use quorate_cluster::replication::state::revisions::ReverseDiff;
use quorate_cluster::replication::state::{
    ClusterIdentity, HistoryRecord, Lock, LockTarget, Member, State, Token,
};
use quorate_cluster::rules::Rules;
use quorate_cluster::storage::MemberIdentity;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{
    Boot, Digest, Incarnation, LogIndex, RequestDigest, Revision, SessionId, SessionKey, Term, TxId,
};
use quorate_model::base::time::{LogTime, WallTime};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Seed, Tree, TreeDecoder};
use serde::Deserialize;
use smol_str::SmolStr;
use std::sync::Arc;

const TOO_SHORT: &str = "it ends too early";

#[derive(Deserialize)]
struct OldState {
    schema_id: Digest,
    seed: Seed,
    revision: Revision,
    members: Vec<OldMember>,
    locks: Vec<Lock>,
    confirmed: Option<OldConfirmed>,
    outcomes: Vec<(TxId, Revision)>,
    applied_requests: Vec<TxId>,
    kept: Vec<(Revision, u64)>,
    /// Each line with its `transaction-id`.
    history: Vec<(HistoryRecord, Option<SmolStr>)>,
    next_session_id: u32,
    next_incarnation: u64,
    cluster_identity: Option<Arc<ClusterIdentity>>,
    tokens: Vec<OldToken>,
    policy: Policy,
}

#[derive(Deserialize)]
struct OldMember {
    incarnation: Incarnation,
    name: String,
    address: String,
    boot: Boot,
    up: bool,
    floor: u64,
    ended: Vec<(SessionId, Option<u64>)>,
    session_ids: std::ops::Range<u32>,
    blocks: Arc<Vec<u32>>,
    _participants: OldParticipants,
}

/// These are skipped, because each boot registers its participants again.
type OldParticipants = Vec<(u32, String, Vec<String>, i32, u64, bool)>;

#[derive(Deserialize)]
struct OldConfirmed {
    generation: LogIndex,
    persist_id: Option<String>,
    owner: SessionKey,
    base_revision: Revision,
    timeout_s: u32,
    alive: Vec<(Incarnation, u64)>,
}

#[derive(Deserialize)]
struct OldToken(Digest, WallTime);

#[derive(Deserialize)]
enum OldBody {
    NodeUp {
        incarnation: Incarnation,
        boot: Boot,
        name: String,
        address: String,
        _participants: OldParticipants,
    },
    NodeDown(Incarnation, u64, WallTime),
    SessionIds(Incarnation, u64, SessionId),
    Schema(Digest),
    Decision(Box<OldDecision>),
    Lock(OldRequest, LockTarget),
    Unlock(OldRequest, LockTarget),
    SessionEnd(OldRequest, SessionKey),
    Init(OldRequest, ClusterIdentity, String),
    Token(OldRequest, OldToken),
    Policy(OldRequest, Policy),
    Membership(OldRequest, OldMembership),
}

#[derive(Deserialize)]
enum OldMembership {
    Joined(Incarnation, String, String, Digest),
    Promoted(Vec<Incarnation>),
    Settled,
    Removed(Incarnation),
}

#[derive(Deserialize)]
struct OldRequest {
    txid: TxId,
    low: u64,
    session: Option<SessionKey>,
    user: SmolStr,
    at: WallTime,
    message_id: Option<SmolStr>,
    transaction: Option<SmolStr>,
}

#[derive(Deserialize)]
struct OldDecision {
    request: OldRequest,
    base: Revision,
    base_digest: Digest,
    result_digest: Digest,
    schema_id: Digest,
    held: Vec<(LockTarget, LogIndex)>,
    confirmed: Option<ConfirmedStep>,
    origin: SmolStr,
    comment: Option<String>,
}

/// Decodes the file `identity`: a header of 16 bytes, a length, a checksum and the identity.
pub(super) fn identity(file: &[u8]) -> Option<MemberIdentity> {
    let (checksum, body) = file.get(20..)?.split_first_chunk()?;
    postcard::from_bytes(body).ok().filter(|_| crc32fast::hash(body).to_le_bytes() == *checksum)
}

/// Decodes the content of a snapshot: the head, running, the tree that a pending confirmed commit
/// restores, and the earlier revisions as diffs, newest first.
pub(super) fn snapshot(bytes: &[u8], schema: &Schema) -> anyhow::Result<State> {
    // The magic number and the length of the head take 12 bytes.
    let (old, mut rest) =
        postcard::take_from_bytes::<OldState>(bytes.get(12..).context(TOO_SHORT)?)?;
    let mut state = State {
        schema_id: old.schema_id,
        revision: old.revision,
        members: old.members.into_iter().map(Member::from).collect(),
        locks: old.locks,
        committed_txs: old.outcomes.into_iter().collect(),
        applied_requests: old.applied_requests.into_iter().collect(),
        next_session_id: old.next_session_id,
        next_incarnation: old.next_incarnation,
        cluster_identity: old.cluster_identity,
        tokens: old.tokens.into_iter().map(Token::from).collect(),
        policy: old.policy,
        ..State::new(take_tree(&mut rest, schema, old.seed)?)
    };
    if let Some(pending) = old.confirmed {
        state.confirmed = Some(ConfirmedCommit {
            generation: pending.generation,
            persist_id: pending.persist_id,
            owner: pending.owner,
            holder: None,
            base: take_tree(&mut rest, schema, old.seed)?.into(),
            base_revision: pending.base_revision,
            timeout_s: pending.timeout_s,
            alive_boots: pending.alive,
        });
    }
    let mut kept = state.kept_revisions.rebuild(state.running.clone());
    for revision in old.kept.into_iter().rev() {
        let way_back = ReverseDiff::new(take_chunks(&mut rest)?.concat(), Arc::default());
        kept.add(revision, way_back, schema).map_err(anyhow::Error::msg)?;
    }
    state.kept_revisions = kept.finish();
    anyhow::ensure!(rest.is_empty(), "there are bytes after its end");
    for (line, name) in old.history {
        if let Some(name) = name {
            state.idempotency_keys.insert(
                &line.user,
                &named(name),
                line.revision,
                LogTime::default(),
            );
        }
        state.event_time = state.event_time.followed_by(line.at);
        state.history.push_back(Arc::new(line));
    }
    Ok(state)
}

fn take_tree(input: &mut &[u8], schema: &Schema, seed: Seed) -> anyhow::Result<Tree> {
    let mut decoder = TreeDecoder::new(schema, seed);
    take_chunks(input)?.into_iter().try_for_each(|chunk| decoder.push(chunk))?;
    Ok(decoder.finish()?)
}

/// Takes chunks from `input`, up to an empty one.
fn take_chunks<'a>(input: &mut &'a [u8]) -> anyhow::Result<Vec<&'a [u8]>> {
    std::iter::repeat_with(|| take_chunk(input)).take_while(|it| !matches!(it, Ok([]))).collect()
}

/// Takes a length and that many bytes from `input`.
fn take_chunk<'a>(input: &mut &'a [u8]) -> anyhow::Result<&'a [u8]> {
    let (length, rest) = input.split_first_chunk().context(TOO_SHORT)?;
    *input = rest;
    input.split_off(..usize::try_from(u32::from_le_bytes(*length))?).context(TOO_SHORT)
}

/// Returns the state after a log entry. Checks a change against the digests in the entry.
pub(super) fn apply_entry(
    state: State,
    entry: &LogEntry,
    schema: &Schema,
) -> anyhow::Result<State> {
    let change;
    let mut bytes: &[u8] = match entry.kind {
        EntryKind::Normal => &entry.data,
        EntryKind::Membership => {
            change = MembershipChange::decode(&entry.data).map_err(anyhow::Error::msg)?;
            change.context()
        }
    };
    if bytes.is_empty() {
        return Ok(state);
    }
    let (term, body): (Term, OldBody) = postcard::from_bytes(take_chunk(&mut bytes)?)?;
    let current = Entry { level: FIRST_STORED, term, body: body.into_current(entry.index, bytes) };
    let position = Position { index: entry.index, term: entry.term };
    let knowledge =
        ApplyContext { schema, result: None, majority_digest: None, rules: Rules::default() };
    let (mut next, applied) = apply(&state, position, &current, knowledge);
    match applied {
        Applied::Done(_) => {}
        Applied::Void | Applied::Duplicate => return Ok(state),
        Applied::Unreadable(reason) => anyhow::bail!(reason),
        Applied::Diverged { expected, found } => {
            anyhow::bail!("it states the digest {expected}, but the data have {found}")
        }
    }
    // In format 2, a token ends only when it is used, and incarnations have no gaps. Under the
    // current rules, a later member and all its changes could be void.
    if let Body::Membership { change, .. } = current.body {
        next.tokens = state.tokens;
        if let MemberChange::Joined { incarnation, token, .. } = change {
            next.tokens.retain(|it| it.digest != token);
            next.next_incarnation = incarnation.0.saturating_add(1);
        }
    }
    Ok(next)
}

/// Format 2 has no digests of requests, so every further request with this name is refused.
fn named(name: SmolStr) -> KeyedRequest {
    KeyedRequest { name, request: RequestDigest::default() }
}

impl OldBody {
    fn into_current(self, index: LogIndex, diff: &[u8]) -> Body {
        match self {
            Self::NodeUp { incarnation, boot, name, address, .. } => Body::NodeUp {
                incarnation,
                boot,
                number: index.0,
                name,
                address,
                participants: Vec::new(),
                key: Digest::default(),
                newest_level: FIRST_STORED,
            },
            Self::NodeDown(incarnation, boot, at) => Body::NodeDown { incarnation, boot, at },
            Self::SessionIds(incarnation, boot, lowest) => {
                Body::SessionIds { incarnation, boot, lowest }
            }
            Self::Schema(schema_id) => Body::Schema { schema_id, data: None },
            Self::Decision(old) => Body::Decision(Box::new(Decision {
                request: old.request.into(),
                base: old.base,
                base_digest: old.base_digest,
                result_digest: old.result_digest,
                schema_id: old.schema_id,
                held_locks: old.held,
                confirmed: old.confirmed,
                time: LogTime::default(),
                origin: old.origin,
                comment: old.comment,
                diff: diff.to_vec().into(),
                view: None,
                empties_candidate: false,
            })),
            Self::Lock(old, target) => Body::Lock { request: old.into(), target },
            Self::Unlock(old, target) => Body::Unlock { request: old.into(), target },
            Self::SessionEnd(old, session) => Body::SessionEnd { request: old.into(), session },
            Self::Init(old, cluster_identity, address) => {
                Body::Init { request: old.into(), cluster_identity, address }
            }
            Self::Token(old, token) => Body::Token { request: old.into(), token: token.into() },
            Self::Policy(old, policy) => Body::Policy { request: old.into(), policy },
            Self::Membership(old, change) => {
                Body::Membership { request: old.into(), change: change.into() }
            }
        }
    }
}

impl From<OldRequest> for RequestHeader {
    fn from(
        OldRequest { txid, low, session, user, at, message_id, transaction }: OldRequest,
    ) -> Self {
        // In format 2, every request of an agent passes the locks, as a rollback does.
        let author = session.map_or(Author::Agent(AgentTask::Rollback), Author::Session);
        Self {
            txid,
            lowest_open: low,
            author,
            user,
            at,
            message_id,
            transaction: transaction.map(named),
        }
    }
}

impl From<OldMembership> for MemberChange {
    fn from(old: OldMembership) -> Self {
        match old {
            OldMembership::Joined(incarnation, name, address, token) => {
                Self::Joined { incarnation, name, address, token, key: Digest::default() }
            }
            OldMembership::Promoted(members) => Self::Promoted { members },
            OldMembership::Settled => Self::LeftJoint,
            OldMembership::Removed(incarnation) => Self::Removed { incarnation },
        }
    }
}

impl From<OldToken> for Token {
    fn from(OldToken(digest, expires): OldToken) -> Self {
        Self::new(digest, expires)
    }
}

impl From<OldMember> for Member {
    fn from(old: OldMember) -> Self {
        Self {
            boot: old.boot,
            newest_level: FIRST_STORED,
            is_up: old.up,
            seq_floor: old.floor,
            ended_sessions: old.ended.into_iter().collect(),
            session_ids: old.session_ids,
            id_blocks: old.blocks,
            ..Self::joining(old.incarnation, &old.name, &old.address)
        }
    }
}
