//! The committed log of the whole cluster. Each entry is applied to a reference state, and checked
//! by rules that are implemented here a second time.

use super::confirmed::ConfirmedCommits;
use super::confirmed::Transition;
use super::electorate::Electorate;
use super::oracle::{Violation, ensure};
use crate::raft::{EntryKind, LogEntry, LogPosition, MembershipChange, RoleChange};
use crate::replication::apply::{Applied, ApplyContext, Position, apply};
use crate::replication::confirmed_commit::ConfirmedStep;
use crate::replication::entry::{Body, Decision, Entry, MemberChange, RequestHeader};
use crate::replication::state::{LockTarget, State};
use crate::rules::Rules;
use crate::sim::model::{EditTarget, Model};
use crate::sim::workload::applications::Verdicts;
use crate::sim::workload::node_local_data::ViewRequest;
use quorate_model::api::hook::ParticipantId;
use quorate_model::base::cluster::policy::Policy;
use quorate_model::base::ids::{
    Digest, Incarnation, LogIndex, Revision, SessionId, SessionKey, Term, TxId,
};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// A committed entry, and the state after it.
struct HistoryEntry {
    entry: LogEntry,
    state: State,
    electorate: Rc<Electorate>,
    /// The term of the node that applied it first. The entry was committed in this term or an
    /// earlier one.
    first_applied_in: Term,
}

/// A kind of request that changes something without writing a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sim) enum EffectKind {
    Lock,
    Unlock,
    /// A confirmation with a persist-id. Without one, the request may also be an ordinary commit.
    Confirm,
    Cancel,
}

/// A lock of running, from its grant to its release.
struct LockSpan {
    session: SessionKey,
    from: LogIndex,
    to: Option<LogIndex>,
}

/// The committed log, and what follows from it.
pub(in crate::sim) struct History {
    pub(in crate::sim) model: Model,
    /// The requests about node-local data, by their message-id.
    pub(in crate::sim) intents: BTreeMap<String, ViewRequest>,
    /// The rules of the agents. If one is disabled, the checks here must detect the consequences.
    rules: Rules,
    initial: State,
    entries: Vec<HistoryEntry>,
    values: BTreeMap<String, Vec<LogPosition>>,
    /// The values of confirmed commits. After a rollback, only their sessions may commit them again (Q4).
    unconfirmed_values: BTreeMap<String, SessionKey>,
    applied_txids: BTreeSet<TxId>,
    ended_sessions: BTreeSet<SessionKey>,
    confirmed: ConfirmedCommits,
    locks: Vec<LockSpan>,
    effect_counts: BTreeMap<(SessionKey, EffectKind), u64>,
    founders: Rc<Electorate>,
    /// The digests of the data that participants have rejected, with the term and the member. Each
    /// has the participants and stages whose last answer was a rejection.
    pub(in crate::sim) vetoes: BTreeMap<(Term, Digest, Incarnation), BTreeSet<(ParticipantId, u8)>>,
    /// The digests of the data about which the participants of a member were asked, with the term: of
    /// the whole configuration if the request was sent, and of the view if they were called.
    pub(in crate::sim) validation_requests: BTreeSet<(Term, Digest, Incarnation)>,
    /// The validation requests sent while data were node-local. Changes of other views can alter the
    /// result of such a validation without a new request.
    pub(in crate::sim) view_validation_requests: BTreeSet<(TxId, Incarnation)>,
    /// The members to which a leader was connected when it created an entry.
    pub(in crate::sim) reachable_members: BTreeMap<LogPosition, BTreeSet<Incarnation>>,
    pub(in crate::sim) verdicts: Verdicts,
    /// Every incarnation that was ever a member.
    incarnations: BTreeSet<Incarnation>,
    /// The numbers of members that were declared lost, joined and were removed, and of joint
    /// changes.
    pub(in crate::sim) lost: u64,
    pub(in crate::sim) joined: u64,
    pub(in crate::sim) removed: u64,
    pub(in crate::sim) joint: u64,
}

impl History {
    pub(in crate::sim) fn new(
        model: Model,
        rules: Rules,
        initial: State,
        founders: BTreeSet<Incarnation>,
    ) -> Self {
        Self {
            rules,
            incarnations: founders.clone(),
            founders: Rc::new(Electorate { voters: founders, before: BTreeSet::new() }),
            vetoes: BTreeMap::new(),
            validation_requests: BTreeSet::new(),
            view_validation_requests: BTreeSet::new(),
            reachable_members: BTreeMap::new(),
            verdicts: Verdicts::default(),
            intents: BTreeMap::new(),
            model,
            initial,
            entries: Vec::new(),
            values: BTreeMap::new(),
            unconfirmed_values: BTreeMap::new(),
            applied_txids: BTreeSet::new(),
            ended_sessions: BTreeSet::new(),
            confirmed: ConfirmedCommits::default(),
            locks: Vec::new(),
            effect_counts: BTreeMap::new(),
            lost: 0,
            joined: 0,
            removed: 0,
            joint: 0,
        }
    }

    /// Returns the state before the first entry.
    pub(in crate::sim) fn initial(&self) -> &State {
        &self.initial
    }

    /// Returns the last committed index.
    pub(in crate::sim) fn len(&self) -> u64 {
        u64::try_from(self.entries.len()).unwrap_or(u64::MAX)
    }

    fn entry_at(&self, index: LogIndex) -> Option<&HistoryEntry> {
        self.entries.get(usize::try_from(index.0.checked_sub(1)?).ok()?)
    }

    /// Returns whether the entry at this position is committed.
    pub(in crate::sim) fn is_committed(&self, position: LogPosition) -> bool {
        self.entry_at(position.index).is_some_and(|committed| committed.entry.term == position.term)
    }

    /// Returns the state after the entry with this index.
    pub(in crate::sim) fn state(&self, index: LogIndex) -> Option<&State> {
        if index == LogIndex(0) {
            return Some(&self.initial);
        }
        self.entry_at(index).map(|committed| &committed.state)
    }

    pub(in crate::sim) fn last_state(&self) -> &State {
        self.entries.last().map_or(&self.initial, |committed| &committed.state)
    }

    /// Returns whether this incarnation is or was a member.
    pub(in crate::sim) fn was_ever_member(&self, incarnation: Incarnation) -> bool {
        self.incarnations.contains(&incarnation)
    }

    /// Returns the voters after the entry with this index.
    pub(in crate::sim) fn electorate(&self, index: LogIndex) -> &Electorate {
        self.entry_at(index).map_or(&self.founders, |committed| &committed.electorate)
    }

    /// Returns the voters before the last membership change up to this index. A leader uses a new
    /// configuration after it has applied the change. Until then, it may commit later entries with
    /// the old configuration. There is never more than one change in progress.
    pub(in crate::sim) fn electorate_before(&self, index: LogIndex) -> &Electorate {
        let current = self.electorate(index);
        let count = usize::try_from(index.0).unwrap_or(usize::MAX);
        let earlier = self.entries.iter().take(count).rev().map(|committed| &*committed.electorate);
        earlier
            .chain([&*self.founders])
            .find(|electorate| *electorate != current)
            .unwrap_or(current)
    }

    /// Returns the current voters.
    pub(in crate::sim) fn last_electorate(&self) -> &Electorate {
        self.entries.last().map_or(&self.founders, |committed| &committed.electorate)
    }

    /// Returns the last entry that is known to be committed in an earlier term than `term`. A
    /// leader of `term` must have it. It need not have entries of earlier terms that only a later
    /// leader has committed.
    pub(in crate::sim) fn last_before(&self, term: Term) -> Option<LogPosition> {
        let last = self.entries.iter().rev().find(|committed| committed.first_applied_in < term)?;
        Some(LogPosition { index: last.entry.index, term: last.entry.term })
    }

    pub(in crate::sim) fn revision_at(&self, index: LogIndex) -> Revision {
        self.state(index).map_or(Revision(0), |state| state.revision)
    }

    /// Returns the policy after the entry with this index.
    pub(in crate::sim) fn policy_at(&self, index: LogIndex) -> Policy {
        self.state(index).map_or(Policy::default(), |state| state.policy)
    }

    /// Returns the policies after this entry and after each later one.
    pub(in crate::sim) fn policies_since(&self, index: LogIndex) -> impl Iterator<Item = Policy> {
        let before = usize::try_from(index.0.saturating_sub(1)).unwrap_or(usize::MAX);
        self.entries.iter().skip(before).map(|committed| committed.state.policy)
    }

    /// Returns the position at which a value was first committed.
    pub(in crate::sim) fn position_of(&self, value: &str) -> Option<LogPosition> {
        self.values.get(value)?.first().copied()
    }

    /// Returns how often a value was committed.
    pub(in crate::sim) fn commit_count(&self, value: &str) -> usize {
        self.values.get(value).map_or(0, Vec::len)
    }

    /// Returns how many requests of this kind took effect in a session.
    pub(in crate::sim) fn effect_count(&self, session: SessionKey, what: EffectKind) -> u64 {
        self.effect_counts.get(&(session, what)).copied().unwrap_or(0)
    }

    /// Checks an entry that a node applies. The first node determines the entry, and all others
    /// must apply the same (S17).
    pub(in crate::sim) fn record_applied(
        &mut self,
        time: u64,
        n: usize,
        term: Term,
        entry: &LogEntry,
    ) -> Result<(), Violation> {
        if let Some(committed) = self.entry_at(entry.index) {
            return ensure("S17", committed.entry == *entry, || {
                format!("{n} applies a different entry at {}", entry.index)
            });
        }
        ensure("S17", entry.index.0 == self.len() + 1, || {
            format!("there is a gap before entry {}", entry.index)
        })?;
        let before = self.last_state().clone();
        let mut electorate = Rc::clone(
            self.entries.last().map_or(&self.founders, |committed| &committed.electorate),
        );
        let state = match entry.kind {
            EntryKind::Normal if entry.data.is_empty() => before,
            EntryKind::Normal => self.apply_entry(time, entry, &entry.data, &before)?,
            EntryKind::Membership => {
                let change = MembershipChange::decode(&entry.data)
                    .map_err(|what| Violation::new("S18", format!("{}: {what}", entry.index)))?;
                self.check_membership_change(&change, Rc::make_mut(&mut electorate))?;
                self.apply_entry(time, entry, change.context(), &before)?
            }
        };
        self.entries.push(HistoryEntry {
            entry: entry.clone(),
            state,
            electorate,
            first_applied_in: term,
        });
        Ok(())
    }

    /// Checks a membership change (S18). It either changes one member, or makes several learners
    /// voters by a joint change, which must end before the next change. An incarnation is never
    /// used again.
    fn check_membership_change(
        &mut self,
        change: &MembershipChange,
        electorate: &mut Electorate,
    ) -> Result<(), Violation> {
        let is_joint = !electorate.before.is_empty();
        let leaves = matches!(change, MembershipChange::LeaveJoint { .. });
        ensure("S18", is_joint == leaves, || {
            format!("{change:?} is not allowed after {electorate:?}")
        })?;
        match change {
            MembershipChange::Simple { role, .. } => {
                self.change_role(*role, &mut electorate.voters)?
            }
            MembershipChange::EnterJoint { roles, .. } => {
                electorate.before.clone_from(&electorate.voters);
                for role in roles {
                    let is_vote = matches!(role, RoleChange::Voter(_));
                    ensure("S18", is_vote, || {
                        format!("a joint change must only promote learners: {change:?}")
                    })?;
                    self.change_role(*role, &mut electorate.voters)?;
                }
                // A single learner becomes a voter by a simple change.
                let several = electorate.voters.len() >= electorate.before.len() + 2;
                ensure("S18", several, || {
                    format!(
                        "a joint change must promote several learners: {change:?}, {electorate:?}"
                    )
                })?;
                self.joint += 1;
            }
            MembershipChange::LeaveJoint { .. } => electorate.before.clear(),
        }
        Ok(())
    }

    fn change_role(
        &mut self,
        role: RoleChange,
        voters: &mut BTreeSet<Incarnation>,
    ) -> Result<(), Violation> {
        match role {
            RoleChange::Learner(member) if self.last_state().member(member).is_some() => {
                voters.remove(&member);
            }
            RoleChange::Learner(new) => {
                let first = self.incarnations.insert(new);
                ensure("S18", first, || format!("incarnation {new} was used before"))?;
                self.joined += 1;
            }
            RoleChange::Voter(member) => {
                let stays_learner = self.last_state().role_of(member).stays_learner;
                ensure("S27", !stays_learner, || format!("the learner {member} gets a vote"))?;
                voters.insert(member);
            }
            RoleChange::Removed(member) => {
                voters.remove(&member);
                self.removed += 1;
            }
        }
        Ok(())
    }

    fn apply_entry(
        &mut self,
        time: u64,
        raw: &LogEntry,
        data: &[u8],
        before: &State,
    ) -> Result<State, Violation> {
        let entry = Entry::decode(data)
            .map_err(|error| Violation::new("S14", format!("entry {}: {error}", raw.index)))?;
        let position = Position { index: raw.index, term: raw.term };
        let ctx = ApplyContext {
            schema: &self.model.schema,
            result: None,
            majority_digest: None,
            rules: self.rules,
        };
        let (after, applied) = apply(before, position, &entry, ctx);
        match applied {
            Applied::Done(_) => {}
            Applied::Void | Applied::Duplicate => return Ok(after),
            Applied::Diverged { .. } | Applied::Unreadable(_) => {
                return Err(Violation::new("S14", format!("entry {}: {applied:?}", raw.index)));
            }
        }
        ensure("S9", entry.term == raw.term, || {
            format!("entry {} takes effect in another term", raw.index)
        })?;
        if let Some(request) = entry.body.request() {
            self.check_request(raw.index, request, &entry.body)?;
        }
        self.check_locks(raw.index, &entry.body, &after)?;
        self.confirmed.entry_applied(
            time,
            raw.index,
            &entry.body,
            Transition { before, after: &after },
        )?;
        self.record_sessions(&entry.body, &after);
        self.check_views(raw.index, &entry.body, Transition { before, after: &after })?;
        if let Body::Decision(decision) = &entry.body {
            self.check_revision(position, decision, before, &after)?;
        }
        Ok(after)
    }

    /// Checks that a transaction takes effect only once (S13), and that changes and locks never
    /// take effect after the end of their session.
    fn check_request(
        &mut self,
        index: LogIndex,
        request: &RequestHeader,
        body: &Body,
    ) -> Result<(), Violation> {
        let first = self.applied_txids.insert(request.txid);
        ensure("S13", first, || format!("{} takes effect again at {index}", request.txid))?;
        let closed = matches!(body, Body::Decision(_) | Body::Lock { .. } | Body::Unlock { .. });
        let over = request.session().is_some_and(|session| self.ended_sessions.contains(&session));
        ensure("S12", !(closed && over), || {
            format!("{index} takes effect after the end of its session: {request:?}")
        })
    }

    /// Checks that the revisions have no gap (S7), and remembers the written values.
    fn check_revision(
        &mut self,
        position: Position,
        decision: &Decision,
        before: &State,
        after: &State,
    ) -> Result<(), Violation> {
        let chained = decision.base == before.revision && after.revision.0 == before.revision.0 + 1;
        ensure("S7", chained, || {
            format!("a decision on revision {} leads to revision {}", decision.base, after.revision)
        })?;
        if is_rollback_step(decision) {
            return Ok(());
        }
        let is_rollback = decision.comment.as_ref().is_some_and(|it| it.starts_with("rollback to"));
        ensure("S27", !before.is_read_only || is_rollback, || {
            format!("entry {} changes running while the cluster is read-only", position.index)
        })?;
        let changed = before.members.iter().filter_map(|member| {
            let [old, new] =
                [before, after].map(|it| self.model.digest(&it.view(member.incarnation)));
            (old != new).then_some((position.term, new, member.incarnation))
        });
        let changed: Vec<_> = changed.collect();
        let vetoed = changed.iter().filter_map(|it| self.vetoes.get(it)).any(|by| !by.is_empty());
        ensure("S2", !vetoed || before.policy != Policy::FullySynchronous, || {
            format!("entry {} was rejected by a participant", position.index)
        })?;
        if !changed.is_empty() {
            self.check_validated(position, decision, &changed, before)?;
        }
        // A rollback writes earlier values again.
        if is_rollback {
            return Ok(());
        }
        let old = self.model.values(&before.running.shared);
        for (target, value) in self.model.values(&after.running.shared) {
            if old.get(&target) == Some(&value) {
                continue;
            }

            let author = self.unconfirmed_values.remove(&value);
            if let Some(pending) = &after.confirmed {
                self.unconfirmed_values.insert(value.clone(), pending.owner);
            }
            if author.is_none() || author != decision.request.session() {
                let Position { index, term } = position;
                self.values.entry(value).or_default().push(LogPosition { index, term });
            }
        }
        Ok(())
    }

    /// Checks that nobody changes running while another session has locked it (S10).
    fn check_locks(
        &mut self,
        index: LogIndex,
        body: &Body,
        after: &State,
    ) -> Result<(), Violation> {
        let held = self.locks.last_mut().filter(|span| span.to.is_none());
        let ends = |session: SessionKey| match body {
            Body::Unlock { request, target: LockTarget::Running } => {
                request.session() == Some(session)
            }
            Body::SessionEnd { session: over, .. } => *over == session,
            Body::NodeUp { incarnation, boot, .. } => {
                session.incarnation == *incarnation && session.boot < boot.counter
            }
            Body::NodeDown { incarnation, boot, .. } => session.is_of(*incarnation, *boot),
            Body::Membership { change: MemberChange::Removed { incarnation }, .. } => {
                session.incarnation == *incarnation
            }
            _ => false,
        };
        if let (Some(span), Body::Decision(decision)) = (&held, body) {
            let own = decision.request.session().is_none_or(|session| session == span.session);
            ensure("S10", own || is_rollback_step(decision), || {
                format!("{index} writes past the lock of {:?}", span.session)
            })?;
        }
        match (held, body) {
            (Some(span), Body::Lock { target: LockTarget::Running, .. }) => {
                return Err(Violation::new(
                    "S10",
                    format!("{index} is granted a lock that was already granted at {}", span.from),
                ));
            }
            (None, Body::Lock { request, target: LockTarget::Running }) => {
                let session = request.session().expect("a lock has a session");
                self.locks.push(LockSpan { session, from: index, to: None });
            }
            (Some(span), _) if ends(span.session) => span.to = Some(index),
            _ => {}
        }
        let held = self.locks.last().filter(|span| span.to.is_none());
        let recorded = after.lock(LockTarget::Running).map(|lock| (lock.session, lock.fence));
        ensure("S10", held.map(|span| (span.session, span.from)) == recorded, || {
            format!("after {index}, the state has the wrong lock: {recorded:?}")
        })
    }

    fn record_sessions(&mut self, body: &Body, after: &State) {
        let mut count = |request: &RequestHeader, what| {
            if let Some(session) = request.session() {
                *self.effect_counts.entry((session, what)).or_default() += 1;
            }
        };
        match body {
            Body::Lock { request, target: LockTarget::Running } => count(request, EffectKind::Lock),
            Body::Unlock { request, target: LockTarget::Running } => {
                count(request, EffectKind::Unlock)
            }
            Body::Decision(decision) => match decision.confirmed {
                Some(ConfirmedStep::Confirm { .. }) => {
                    count(&decision.request, EffectKind::Confirm)
                }
                Some(ConfirmedStep::Cancel { .. }) => count(&decision.request, EffectKind::Cancel),
                _ => {}
            },
            Body::SessionEnd { session, .. } => {
                self.ended_sessions.insert(*session);
            }
            Body::NodeDown { incarnation, boot, .. } => {
                self.lost += 1;
                let ended = after
                    .member(*incarnation)
                    .into_iter()
                    .flat_map(|member| &member.ended_sessions);
                let key = |id: &SessionId| (*incarnation, *boot, *id);
                self.ended_sessions.extend(
                    ended.map(|(id, _)| key(id)).map(|(incarnation, boot, id)| SessionKey {
                        incarnation,
                        boot,
                        id,
                    }),
                );
            }
            _ => {}
        }
    }

    /// Returns the fence of the last lock of a session.
    pub(in crate::sim) fn fence_of(&self, session: SessionKey) -> Option<LogIndex> {
        self.locks.iter().rev().find(|span| span.session == session).map(|span| span.from)
    }

    /// Checks a write at `index` that a session made under the lock with this fence: the session
    /// must have held the lock until then (S10, PROTOCOL F24).
    pub(in crate::sim) fn check_lock_held(
        &self,
        fence: LogIndex,
        index: LogIndex,
    ) -> Result<(), Violation> {
        let span = self.locks.iter().find(|span| span.from == fence);
        let held = span.is_some_and(|span| span.to.is_none_or(|to| to > index));
        ensure("S10", held, || {
            format!("{index} was written under the lock {fence}, which had been released")
        })
    }

    /// Checks an acknowledged removal: at some time since `floor`, the value must have been absent
    /// (S7).
    pub(in crate::sim) fn check_absent(
        &self,
        target: EditTarget,
        floor: Revision,
    ) -> Result<(), Violation> {
        let mut since = self.states().take_while(|state| state.revision >= floor);
        let absent =
            since.any(|state| !self.model.values(&state.running.shared).contains_key(&target));
        ensure("S7", absent, || {
            format!("{target:?} was removed, but it was always present since revision {floor}")
        })
    }

    /// Returns all states, newest first.
    pub(in crate::sim) fn states(&self) -> impl Iterator<Item = &State> {
        self.entries.iter().rev().map(|committed| &committed.state).chain([&self.initial])
    }

    /// Returns whether a confirmed commit is pending.
    pub(in crate::sim) fn has_pending_commit(&self) -> bool {
        self.confirmed.is_pending()
    }
}

pub(in crate::sim) fn is_rollback_step(decision: &Decision) -> bool {
    matches!(
        decision.confirmed,
        Some(ConfirmedStep::Cancel { .. } | ConfirmedStep::Rollback { .. })
    )
}
