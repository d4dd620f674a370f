//! Applies a log entry. The result depends only on the state and the entry, and every member gets
//! the same result (PROTOCOL A1 to A7).

pub(super) mod candidate;
pub(super) mod cluster;
pub(super) mod layout;
pub mod models;
pub(super) mod sessions;

use self::candidate::{edit_candidate, roll_back_candidate, update_candidate};
use self::cluster::{
    add_token, change_members, init_cluster, raise_level, set_host_keys, set_policy, set_site,
    set_toggle,
};
use self::layout::{change_layout, rename_member};
use self::models::change_models;
use self::sessions::{
    lock, partial_lock_step, release_session, session_end, unlock, unlock_deleted_nodes,
};
use super::entry::{Author, Body, Decision, Entry, RequestHeader};
use super::state::history_marks::with_confirmed_step;
use super::state::validators::change_validators;
use super::state::voting_site::VotingSite;
use super::state::web_logins::change_logins;
use super::state::{FIRST_EARLY_ID, HistoryRecord, LockTarget, Member, State};
use crate::level::{FeatureLevel, ONE_CANDIDATE};
use crate::replication::confirmed_commit::{ConfirmedCommit, ConfirmedStep};
use crate::replication::limits::SESSION_ID_BLOCK;
use crate::replication::stored_levels::{ACCESS_RULES, HOLDERS, PARTIAL_LOCKS};
use crate::rules::{Rule, Rules};
use quorate_model::base::ids::{
    Digest, Incarnation, LogIndex, Revision, SessionId, SessionKey, Term, TxId,
};
use quorate_model::base::time::WallTime;
use quorate_model::datastore::etag_revisions::EtagRevisions;
use quorate_model::datastore::running::Running;
use quorate_model::nacm::configuration::with_first_rules;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use smol_str::SmolStr;
use std::ops::Range;
use std::sync::Arc;

/// The position of an entry in the Raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    pub index: LogIndex,
    pub term: Term,
}

/// The outcome of applying an entry.
#[derive(Debug)]
pub enum Applied {
    /// A condition that the entry states does not hold. The entry has no effect and leaves no
    /// record, so another copy of the request may take effect later.
    Void,
    /// The transaction already has an outcome, or it is closed. The entry has no effect: the first
    /// outcome stands.
    Duplicate,
    /// The entry took effect.
    Done(Effect),
    /// The data before or after the entry do not have the digest that the entry states. This member
    /// has diverged and must not answer reads any more.
    Diverged { expected: Digest, found: Digest },
    /// The diff cannot be read or applied under the schema in use. Contains the reason.
    Unreadable(String),
}

/// The changes that an entry made.
#[derive(Debug, Default)]
pub struct Effect {
    /// The new revision of running and the configuration before it, if the entry changed running.
    pub(crate) revision: Option<(Revision, Running)>,
    /// True if the entry changed the YANG modules, and with them the data or the numbers of schema
    /// nodes in the trees.
    pub(crate) has_new_models: bool,
}

/// The input of `apply` besides the state and the entry. It never makes the result differ between
/// members.
#[derive(Clone, Copy)]
pub struct ApplyContext<'a> {
    pub schema: &'a Schema,
    /// The view that the decision changes, if the caller has computed its result already. Then
    /// `apply` does not decode the diff.
    pub result: Option<&'a Tree>,
    /// The digest of the data on a majority of the voters, if the entry states another one. The
    /// members continue with the data of the majority (PROTOCOL F36).
    pub majority_digest: Option<Digest>,
    pub rules: Rules,
}

/// Returns the state after `entry`, and the outcome. If the entry has no effect, the state is
/// unchanged.
pub fn apply(
    state: &State,
    position: Position,
    entry: &Entry,
    ctx: ApplyContext<'_>,
) -> (State, Applied) {
    let mut next = state.clone();
    let rules = ctx.rules;
    if !rules.hold(Rule::FirstOutcomeStands)
        && let Some(request) = entry.body.request()
    {
        next.committed_txs.remove(&request.txid);
        next.applied_requests.remove(&request.txid);
    }
    let applied = if entry.term == position.term || !rules.hold(Rule::OwnTerm) {
        apply_body(&mut next, position, &entry.body, ctx)
    } else {
        Applied::Void
    };
    if let Some(pending) = &state.confirmed
        && next.confirmed.is_none()
        && !entry.body.confirms()
        && rules.hold(Rule::UndoLeavesCandidate)
    {
        roll_back_candidate(&mut next, pending, &state.running, ctx.schema);
    }
    if state.level >= ONE_CANDIDATE && rules.hold(Rule::LossIsReported) {
        next.lost_edits.apply_entry(state, &entry.body);
    }
    let models = next.previous_schema.as_deref().unwrap_or(ctx.schema);
    next.kept_revisions.spill_oldest(models);
    // A confirmed commit would keep the same tree in memory.
    if next.revision != state.revision && next.confirmed.is_none() {
        next.kept_revisions.spill_newest(&next.running, models);
    }
    if let Some(line) = next.history.back().filter(|line| line.number > state.last_line()) {
        let earlier = rules.hold(Rule::EventTimesRise).then_some(state.event_time);
        next.event_time = earlier.unwrap_or_default().followed_by(line.at);
    }
    if next.level < PARTIAL_LOCKS || matches!(entry.body, Body::Schema { .. }) {
        next.etag_revisions = EtagRevisions::since(next.revision);
    } else if next.revision != state.revision {
        next.etag_revisions.record(
            state.models(ctx.schema),
            next.revision,
            [&state.running, &next.running],
        );
    }
    if !rules.hold(Rule::UnlockDiscards) && next.locks.len() < state.locks.len() {
        next.candidate.clone_from(&state.candidate);
    }
    if !rules.hold(Rule::SessionsStayEnded) {
        next.members.iter_mut().for_each(|member| member.ended_sessions.clear());
    }
    match applied {
        Applied::Done(_) => (next, applied),
        Applied::Void | Applied::Duplicate | Applied::Diverged { .. } | Applied::Unreadable(_) => {
            (state.clone(), applied)
        }
    }
}

fn apply_body(
    state: &mut State,
    position: Position,
    body: &Body,
    ctx: ApplyContext<'_>,
) -> Applied {
    match body {
        Body::NodeUp { incarnation, newest_level, .. } => {
            let applied = node_up(state, body);
            if let Some(member) = member_mut(state, *incarnation) {
                member.newest_level = *newest_level;
            }
            // The first member of a cluster begins with the newest formats that it knows.
            if state.level == FeatureLevel::default() {
                if let Some(tree) = initial_access_rules(state, *newest_level, ctx.schema) {
                    state.running = tree.into();
                }
                state.level = *newest_level;
            }
            applied
        }
        Body::NodeDown { incarnation, boot, at } => node_down(state, *incarnation, *boot, *at),
        Body::SessionIds { incarnation, boot, lowest } => {
            assign_session_ids(state, *incarnation, *boot, *lowest)
        }
        Body::Schema { schema_id, data } => change_models(state, *schema_id, data.as_deref(), ctx),
        Body::Decision(decision) => apply_decision(state, position, decision, ctx),
        Body::Lock { request, target } => lock(state, position, request, *target),
        Body::Unlock { request, target } => unlock(state, request, *target),
        Body::SessionEnd { request, session } => session_end(state, request, *session),
        Body::Init { request, cluster_identity, address } => {
            init_cluster(state, request, cluster_identity, address)
        }
        Body::Token { request, token } => add_token(state, request, token, false),
        Body::LearnerToken { request, token } => add_token(state, request, token, true),
        Body::Policy { request, policy } => set_policy(state, request, *policy),
        Body::Level { request, level, candidate } => {
            raise_level(state, request, *level, *candidate, ctx.schema)
        }
        Body::Membership { request, change } => change_members(state, request, change, ctx.rules),
        Body::Layout { request, change } => change_layout(state, request, change, ctx),
        Body::Toggle { request, toggle: switch } => set_toggle(state, request, *switch),
        Body::Candidate { request, step } => {
            edit_candidate(state, request, step.as_deref(), ctx.schema)
        }
        Body::CandidateUpdate { request, update } => {
            update_candidate(state, request, update, ctx.schema)
        }
        Body::HostKeys { request, keys } => set_host_keys(state, request, keys),
        Body::Logins { request, change } => change_logins(state, request, change),
        Body::Validators { request, change } => change_validators(state, request, change),
        Body::Site { request, site, left_addresses } => {
            set_site(state, request, VotingSite::new(site.clone(), left_addresses.clone()))
        }
        Body::PartialLock { request, step } => partial_lock_step(state, request, step, ctx.schema),
    }
}

/// Returns running with the first access rules, if they take effect with this new level (M6).
pub(super) fn initial_access_rules(
    state: &State,
    level: FeatureLevel,
    own_schema: &Schema,
) -> Option<Tree> {
    let begins = state.level < ACCESS_RULES && level >= ACCESS_RULES;
    begins.then(|| with_first_rules(state.models(own_schema), &state.running.shared)).flatten()
}

/// Returns the next block of session-ids. It is empty if no ids are left.
fn next_session_id_block(state: &mut State) -> Range<u32> {
    let first = state.next_session_id;
    state.next_session_id = first.saturating_add(SESSION_ID_BLOCK).min(FIRST_EARLY_ID);
    first..state.next_session_id
}

/// Applies `NodeUp` (A5).
///
/// A new boot ends the sessions and locks of the earlier boots. A known boot that was declared down
/// is up again, and participants that have started are asked about changes from now on.
fn node_up(state: &mut State, body: &Body) -> Applied {
    let Body::NodeUp { incarnation, boot, number, name, address, participants, key, .. } = body
    else {
        return Applied::Void;
    };
    let (incarnation, boot, number) = (*incarnation, *boot, *number);
    if let Some(member) = member_mut(state, incarnation) {
        if member.boot == boot && member.node_up_number < number {
            member.is_up = true;
            member.node_up_number = number;
            member.participants = participants.as_slice().into();
            return Applied::Done(Effect::default());
        }
        if member.boot.counter >= boot.counter {
            return Applied::Void;
        }
    }
    if state.member(incarnation).is_some_and(Member::has_not_started) {
        state.tokens.retain(|token| token.replaces != Some(incarnation));
    }
    let session_ids = next_session_id_block(state);
    let known = state.member(incarnation).map(|member| (member.address.clone(), member.key));
    // If there is no other member, the key in the entry replaces the known one, because the member
    // may have lost its earlier key.
    let is_only_member = state.members.iter().all(|member| member.incarnation == incarnation);
    let (known_address, known_key) = known.unwrap_or_default();
    let address = if address.is_empty() { known_address } else { address.as_str().into() };
    let member = Member {
        incarnation,
        name: name.as_str().into(),
        address,
        key: if is_only_member { *key } else { known_key },
        boot,
        newest_level: FeatureLevel::default(),
        is_up: true,
        node_up_number: number,
        seq_floor: 0,
        ended_sessions: imbl::OrdMap::new(),
        id_blocks: Arc::new(vec![session_ids.start]),
        session_ids,
        participants: participants.as_slice().into(),
        role: state.role_of(incarnation),
    };
    let earlier =
        |session: &SessionKey| session.incarnation == incarnation && session.boot < boot.counter;
    state.release_sessions(|session| earlier(&session));
    if let Some(pending) = &mut state.confirmed {
        pending
            .alive_boots
            .retain(|(alive, counter)| *alive != incarnation || *counter >= boot.counter);
    }
    forget_applied_requests(state, TxId { incarnation, boot: boot.counter, seq: 0 });
    let mut effect = Effect::default();
    match member_mut(state, incarnation) {
        Some(slot) => {
            let earlier = std::mem::replace(slot, member);
            effect = rename_member(state, &earlier.name, name);
        }
        None => state.members.push(member),
    }
    state.next_incarnation = state.next_incarnation.max(incarnation.0.saturating_add(1));
    Applied::Done(effect)
}

/// Applies `NodeDown` (A5): ends the sessions of the boot that hold a lock or a confirmed commit.
/// The boot itself continues if it is connected again.
fn node_down(state: &mut State, incarnation: Incarnation, boot: u64, at: WallTime) -> Applied {
    let Some(member) = member_mut(state, incarnation).filter(|member| member.boot.counter == boot)
    else {
        return Applied::Void;
    };
    if !member.is_up {
        return Applied::Void;
    }
    member.is_up = false;
    let lost: Vec<SessionKey> =
        state.lock_holders().filter(|session| session.is_of(incarnation, boot)).collect();
    let mut effect = Effect::default();
    for session in lost {
        if let Some(member) = member_mut(state, incarnation) {
            member.ended_sessions.entry(session.id).or_insert(None);
        }
        release_session(state, session, "", at, &mut effect);
    }
    Applied::Done(effect)
}

pub(super) fn member_mut(state: &mut State, incarnation: Incarnation) -> Option<&mut Member> {
    state.members.iter_mut().find(|member| member.incarnation == incarnation)
}

fn assign_session_ids(
    state: &mut State,
    incarnation: Incarnation,
    boot: u64,
    lowest: SessionId,
) -> Applied {
    let block = next_session_id_block(state);
    match member_mut(state, incarnation) {
        Some(member) if member.boot.counter == boot => {
            let blocks = Arc::make_mut(&mut member.id_blocks);
            blocks.retain(|first| first.saturating_add(SESSION_ID_BLOCK) > lowest.0);
            blocks.push(block.start);
            member.session_ids = block;
            Applied::Done(Effect::default())
        }
        Some(_) | None => Applied::Void,
    }
}

/// Adds a line to the commit history for a log entry that makes no revision.
pub(super) fn add_history_note(state: &mut State, request: &RequestHeader, comment: String) {
    let origin = origin_name(state, request);
    add_history_note_from(state, request, origin, comment);
}

/// Returns the name of the member that received the request, if it is a member.
pub(super) fn origin_name(state: &State, request: &RequestHeader) -> SmolStr {
    let origin = state.member(request.txid.incarnation);
    origin.map(|member| member.name.clone()).unwrap_or_default()
}

/// Adds a line without a revision to the commit history, with the given name as its origin.
pub(super) fn add_history_note_from(
    state: &mut State,
    request: &RequestHeader,
    origin: SmolStr,
    comment: String,
) {
    let line = HistoryRecord {
        number: 0,
        revision: state.revision,
        txid: None,
        session: request.session().map(|session| session.id),
        user: request.user.clone(),
        at: request.at,
        origin,
        comment: Some(comment),
        message_id: None,
    };
    state.push_history(line);
}

/// Returns true if the request is a duplicate, or too old to take effect (A2). Otherwise raises
/// `seq_floor` of its origin, and forgets the requests below that.
pub(super) fn deduplicate(state: &mut State, request: &RequestHeader) -> bool {
    let txid = request.txid;
    if state.committed_txs.contains_key(&txid) || state.applied_requests.contains(&txid) {
        return true;
    }
    let Some(member) =
        state.members.iter_mut().find(|member| member.incarnation == txid.incarnation)
    else {
        return true;
    };
    if member.boot.counter != txid.boot || txid.seq < member.seq_floor {
        return true;
    }
    if member.seq_floor < request.lowest_open {
        member.seq_floor = request.lowest_open;
        if !member.ended_sessions.is_empty() {
            let is_open = |(_, closed_by): &(_, Option<u64>)| {
                closed_by.is_none_or(|seq| seq >= request.lowest_open)
            };
            member.ended_sessions =
                std::mem::take(&mut member.ended_sessions).into_iter().filter(is_open).collect();
        }
        forget_applied_requests(state, TxId { seq: request.lowest_open, ..txid });
    }
    false
}

/// Forgets the closed requests of a member before `end`. From now on, the floor or the boot refuses
/// them.
pub(super) fn forget_applied_requests(state: &mut State, end: TxId) {
    let first = TxId { boot: 0, seq: 0, ..end };
    let closed: Vec<TxId> = state.applied_requests.range(first..end).copied().collect();
    for txid in closed {
        state.applied_requests.remove(&txid);
    }
}

/// Applies a decision (A3).
fn apply_decision(
    state: &mut State,
    position: Position,
    decision: &Decision,
    ctx: ApplyContext<'_>,
) -> Applied {
    let previous_schema = state.previous_schema.clone();
    let schema = previous_schema.as_deref().unwrap_or(ctx.schema);
    let ctx = ApplyContext { schema, ..ctx };
    let request = &decision.request;
    let rules = ctx.rules;
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    let is_valid = (state.revision == decision.base || !rules.hold(Rule::BaseRevision))
        && state.schema_id == decision.schema_id
        && request.session().is_none_or(|session| state.is_alive(session))
        && locks_allow(state, decision, rules)
        && confirmed_step_applies(state, decision.confirmed.as_ref(), rules);
    if !is_valid {
        return Applied::Void;
    }
    // The proposer led in the term of this entry and had applied the same entries. So if the data
    // differ here, this is an error, not a conflict.
    let found = state.running.digest(schema);
    if found != decision.base_digest && rules.hold(Rule::BaseDigest) {
        if ctx.majority_digest == Some(found) {
            return Applied::Void;
        }
        return Applied::Diverged { expected: decision.base_digest, found };
    }
    let running = match running_after(state, decision, ctx) {
        Ok(running) => running,
        Err(reason) => return Applied::Unreadable(reason),
    };
    let found = running.digest(schema);
    if found != decision.result_digest
        && rules.hold(Rule::ResultDigest)
        && ctx.majority_digest != Some(found)
    {
        return Applied::Diverged { expected: decision.result_digest, found };
    }
    let base_revision = state.revision;
    let (revision, before) =
        state.push_revision(running, u64::try_from(decision.diff.len()).unwrap_or(u64::MAX));
    apply_confirmed_step(state, position, decision, before.clone(), base_revision);
    unlock_deleted_nodes(state, schema, request, &before);
    state.time = state.time.max(decision.time);
    if decision.empties_candidate && rules.hold(Rule::CommitEmpties) {
        state.candidate = None;
    }
    if let Some(keyed) = &request.transaction {
        state.idempotency_keys.insert(&request.user, keyed, state.revision, state.time);
    }
    // The history forgets its oldest lines, even if their origins have not closed the requests yet.
    // So `applied_requests` also has the txid, until the floor removes it.
    state.applied_requests.insert(request.txid);
    state.push_history(HistoryRecord {
        number: 0,
        revision: state.revision,
        txid: Some(request.txid),
        session: request.session().map(|session| session.id),
        user: request.user.clone(),
        at: request.at,
        origin: decision.origin.clone(),
        comment: with_confirmed_step(decision.comment.as_deref(), decision.confirmed.as_ref()),
        message_id: request.message_id.clone(),
    });
    Applied::Done(Effect { revision: Some((revision, before)), has_new_models: false })
}

/// Returns true if the session holds each lock that the decision states, with the same fence, and
/// no other session holds the lock on running.
fn locks_allow(state: &State, decision: &Decision, rules: Rules) -> bool {
    let Author::Session(session) = decision.request.author else {
        let is_free = state.lock(LockTarget::Running).is_none();
        return decision.request.author.bypasses_locks()
            || decision.request.author.is_provisional() && is_free;
    };
    let has_locks = decision.held_locks.iter().all(|(target, fence)| {
        state.lock(*target).is_some_and(|lock| lock.session == session && lock.fence == *fence)
    });
    let is_allowed =
        has_locks && state.lock(LockTarget::Running).is_none_or(|lock| lock.session == session);
    is_allowed || !rules.hold(Rule::LockFences)
}

fn confirmed_step_applies(state: &State, step: Option<&ConfirmedStep>, rules: Rules) -> bool {
    let pending = state.confirmed.as_ref().map(|pending| pending.generation);
    match step {
        None => true,
        Some(ConfirmedStep::Start { .. }) => pending.is_none(),
        Some(
            ConfirmedStep::Extend { generation, .. }
            | ConfirmedStep::Confirm { generation }
            | ConfirmedStep::Cancel { generation }
            | ConfirmedStep::Rollback { generation, .. },
        ) => pending == Some(*generation) || !rules.hold(Rule::GenerationNamed),
    }
}

/// Returns running after the decision. A cancellation or rollback restores the tree that the state
/// holds. Every other decision applies its diff.
fn running_after(
    state: &State,
    decision: &Decision,
    ctx: ApplyContext<'_>,
) -> Result<Running, String> {
    let (member, before) = (decision.member(), &state.running);
    let mut running = match (&decision.confirmed, &state.confirmed, ctx.result) {
        (Some(ConfirmedStep::Cancel { .. } | ConfirmedStep::Rollback { .. }), Some(pending), _) => {
            return Ok(pending.restored(before, ctx.rules));
        }
        (_, _, Some(view)) => before.with_view(member, view.clone(), ctx.rules.local_owner()),
        (_, _, None) => {
            decision.applied_to(before, state.kept_revisions.previous(), ctx.schema, ctx.rules)?
        }
    };
    if running.layout().is_some()
        && let Some(record) = state.member_named(member)
    {
        running.set_valid(member, record.incarnation);
    }
    Ok(running)
}

fn apply_confirmed_step(
    state: &mut State,
    position: Position,
    decision: &Decision,
    base: Running,
    base_revision: Revision,
) {
    let generation = position.index;
    let alive: Vec<_> = state
        .members
        .iter()
        .filter(|member| member.is_up)
        .map(|member| (member.incarnation, member.boot.counter))
        .collect();
    let holder =
        (state.level >= HOLDERS).then(|| (decision.request.user.clone(), decision.request.at));
    match (&decision.confirmed, decision.request.session()) {
        (Some(ConfirmedStep::Start { timeout_s, persist_id }), Some(owner)) => {
            let (timeout_s, persist_id) = (*timeout_s, persist_id.clone());
            state.confirmed = Some(ConfirmedCommit {
                generation,
                persist_id,
                owner,
                holder,
                base,
                base_revision,
                timeout_s,
                alive_boots: alive,
            });
        }
        (Some(ConfirmedStep::Extend { timeout_s, persist_id, .. }), Some(owner)) => {
            if let Some(pending) = &mut state.confirmed {
                pending.generation = generation;
                pending.timeout_s = *timeout_s;
                pending.owner = owner;
                pending.holder = holder;
                pending.alive_boots = alive;
                if persist_id.is_some() {
                    pending.persist_id.clone_from(persist_id);
                }
            }
        }
        (Some(ConfirmedStep::Confirm { .. }), _) => state.confirmed = None,
        (Some(ConfirmedStep::Cancel { .. } | ConfirmedStep::Rollback { .. }), _) => {
            state.undo_confirmed();
        }
        (Some(ConfirmedStep::Start { .. } | ConfirmedStep::Extend { .. }) | None, _) => {}
    }
}
