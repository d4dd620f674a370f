//! Applies committed entries and snapshots to the replicated state (PROTOCOL N1).

use crate::agent::asked::RequestContent;
use crate::agent::effects::NextStart;
use crate::agent::evaluated::{ReadEntry, Successor};
use crate::agent::member::start::unreadable;
use crate::agent::{Agent, Phase};
use crate::api::hook::Proposed;
use crate::base::advice::shell_operand;
use crate::base::ids::{LogIndex, Revision, TxId};
use crate::base::rules::Rule;
use crate::base::time::Now;
use crate::datastore::running::Running;
use crate::raft::{CommittedEntry, EntryToApply, SnapshotMeta};
use crate::replication::apply::{Applied, Effect, Knowledge, Position, apply};
use crate::replication::confirmed::ConfirmedStep;
use crate::replication::entry::{Body, Entry, Seat};
use crate::replication::message::Control;
use crate::yang::tree::Tree;

/// An entry that this member has applied.
pub(in crate::agent) struct AppliedEntry {
    pub(in crate::agent) entry: Entry,
    /// `None` if the entry was void, or a copy of an earlier one.
    pub(in crate::agent) effect: Option<Effect>,
}

impl Agent {
    /// Applies committed and durable entries.
    pub(in crate::agent) fn apply_all(&mut self, now: Now, committed: &[EntryToApply]) {
        let revision = self.state.revision;
        committed.iter().for_each(|it| self.apply_committed(now, it));
        // Followers keep the validation index current, so that a new leader can validate at once.
        // The index of a leader belongs to its head, which is newer than this revision.
        let follows = self.phase == Phase::Ready && self.head.state().is_none();
        if follows && self.state.revision != revision {
            self.follow_with_index();
        }
    }

    /// Applies a committed and durable entry, unless an earlier entry could not be applied.
    pub(in crate::agent) fn apply_committed(&mut self, now: Now, committed: &EntryToApply) {
        if !self.takes_part()
            || self.member.holds_back(committed)
            || self.stays_for_others(committed)
        {
            return;
        }
        let position = Position { index: committed.index, term: committed.term };
        match &committed.entry {
            CommittedEntry::Data(bytes) => {
                let read = self.member.take_read_entry(bytes);
                self.apply_entry(now, position, bytes, read);
            }
            CommittedEntry::Membership(change) => {
                self.apply_role_changes(change);
                self.apply_entry(now, position, change.context(), None);
                self.members_changed();
            }
            // The rank of the served models rises (PROTOCOL K4).
            CommittedEntry::Empty => self.view_is_stale = true,
        }
        if !self.takes_part() || self.member.holds_back(committed) {
            return;
        }
        self.applied = committed.index;
        self.applied_term = committed.term;
        self.node.advance_applied(committed.index);
        if committed.entry == CommittedEntry::Empty
            && committed.term == self.node.term()
            && self.node.is_leader()
        {
            self.look_around(now);
            let is_witness = self.is_witness(self.parameters.incarnation);
            if !is_witness || !self.rules.hold(Rule::WitnessDecidesNothing) {
                self.begin_to_lead(now);
            }
        }
        self.end_prepared_before(now, committed.term);
        self.finish_unchanged(now);
        self.pass_on(now);
        self.finish_reads();
        self.release_barriers(now);
        self.pass_on(now);
    }

    /// Replaces the state with a snapshot. If the snapshot shows that requests of this node are
    /// committed, answers them.
    pub(in crate::agent) fn install(&mut self, now: Now, meta: &SnapshotMeta) {
        let was_diverged = self.is_diverged;
        let Some(previous) = self.replace_state(now, meta) else {
            return self.give_up("installed a snapshot that was not received".to_owned());
        };
        self.watch_confirmed(now);
        self.finish_decided(now, previous);
        self.pass_on(now);

        let has_other_data = was_diverged || previous != self.state.revision;
        self.participants_follow_snapshot(now, has_other_data);
        self.pass_on(now);
        self.look_after_own_record(now);
        self.prepare_early(now);
        self.finish_unchanged(now);
        self.pass_on(now);
        self.finish_reads();
        self.view_is_stale = true;
    }

    /// Replaces the state with the received snapshot. Returns the revision before it, or `None` if
    /// this snapshot was not received.
    fn replace_state(&mut self, now: Now, meta: &SnapshotMeta) -> Option<Revision> {
        let received = self.member.incoming.take_if(|received| received.meta == *meta)?;
        let previous = std::mem::replace(&mut self.state, received.state);
        self.feed(meta.position.index, None);
        self.end_divergence(now);
        self.applied = meta.position.index;
        self.member.received = meta.position.index;
        self.applied_term = meta.position.term;
        self.node.advance_applied(meta.position.index);
        self.end_prepared_before(now, meta.position.term);
        self.facts.snapshot_index = meta.position.index;
        self.facts.join_progress = None;
        for member in &previous.members {
            if self.state.member(member.incarnation).is_none() {
                self.peers.forget_peer(now, member.incarnation);
            }
        }
        self.members_changed();
        Some(previous.revision)
    }

    /// Finishes the requests that a snapshot shows to be committed. `previous` is the revision before it.
    fn finish_decided(&mut self, now: Now, previous: Revision) {
        let own = self.session.pending_ids();
        let decided = |txid: &TxId| {
            self.state.outcomes.contains_key(txid) || self.state.applied_requests.contains(txid)
        };
        let decided: Vec<TxId> = own.into_iter().filter(decided).collect();
        let candidate = decided.iter().any(|txid| self.session.commits_candidate(*txid));
        self.candidate_follows(candidate);
        for txid in decided {
            let revision = self.state.outcomes.get(&txid).copied();
            if let Some(revision) = revision.filter(|revision| *revision > previous) {
                self.log_commit(revision, Some(txid));
            }
            self.committed(now, txid, self.applied, revision.is_some());
        }
    }

    /// Does for this node what the entries that the snapshot replaces would have done: closes ended
    /// sessions, takes session-ids, and continues the start.
    fn look_after_own_record(&mut self, now: Now) {
        let own = self.parameters.incarnation;
        let record = self.state.member(own).cloned();
        let Some(record) = record.filter(|record| record.boot == self.parameters.boot) else {
            return;
        };
        self.close_ended_sessions();
        self.pass_on(now);
        self.has_session_ids();
        if record.up {
            self.is_up(now);
            self.ready_when_started(now);
        } else {
            self.announce(now);
        }
    }

    /// Applies an entry. `read` is the decoded entry, if it was decoded when it arrived.
    fn apply_entry(&mut self, now: Now, position: Position, bytes: &[u8], read: Option<ReadEntry>) {
        let applied = self.apply_to_state(now, position, bytes, read);
        self.pass_on(now);

        match applied {
            Some(AppliedEntry { entry, effect: Some(effect) }) => {
                self.took_effect(now, position, &entry, effect)
            }
            Some(AppliedEntry { entry, effect: None }) => {
                tracing::debug!(index = position.index.0, "log entry had no effect");
                if let Some(request) = entry.body.request() {
                    // Forget the request, so that the leader can decide another copy of it.
                    self.leader.forget_request(request.txid);
                }
            }
            None => {}
        }
    }

    /// Applies an entry to the replicated state. Returns `None` if that fails: then this member has
    /// diverged, or it stops.
    fn apply_to_state(
        &mut self,
        now: Now,
        position: Position,
        bytes: &[u8],
        mut read: Option<ReadEntry>,
    ) -> Option<AppliedEntry> {
        let is_settled = self.member.settled.is_some();
        let (entry, state, applied) = match self.head.take(position) {
            Some(ours) => (ours.entry, ours.state, ours.applied),
            None => {
                let result = read.as_mut().and_then(|read| self.result_of(read));
                let entry = read.map_or_else(|| Entry::decode(bytes), |read| Ok(read.entry));
                let entry = match entry {
                    Ok(entry) => entry,
                    Err(error) => {
                        self.stop(position.index, &error.to_string());
                        return None;
                    }
                };
                let result = result.or_else(|| self.voted_result(&entry.body));
                let knowledge = Knowledge {
                    schema: &self.schema,
                    result: result.as_ref(),
                    settled: self.member.settled.take(),
                    rules: self.rules,
                };
                let (state, applied) = apply(&self.state, position, &entry, knowledge);
                (entry, state, applied)
            }
        };
        let before = std::mem::replace(&mut self.state, state);
        self.feed(position.index, Some((&before, &entry.body, bytes.len())));
        match applied {
            Applied::Done(effect) => {
                self.switchover.follow_candidate(&before, &entry.body);
                return Some(AppliedEntry { entry, effect: Some(effect) });
            }
            Applied::Void | Applied::Known => return Some(AppliedEntry { entry, effect: None }),
            Applied::Diverged { stated, found } if self.peers.alone => {
                let why = format!("it states the digest {stated}, but the data have {found}");
                self.stop(position.index, &why);
            }
            Applied::Diverged { stated, .. } if self.is_foreign(&entry) => {
                let reason = format!("its digest {stated} is computed with those models");
                self.lack_models(now, position.index, &reason);
            }
            Applied::Diverged { stated, found } => {
                self.diverge(now, position.index, stated, found);
            }
            Applied::Unreadable(reason) if !self.peers.alone && self.is_foreign(&entry) => {
                self.lack_models(now, position.index, &reason);
            }
            Applied::Unreadable(reason) if self.is_foreign(&entry) => {
                self.give_up(unreadable(position.index, &reason));
            }
            Applied::Unreadable(reason) => match (&entry.body, self.peers.alone || is_settled) {
                // Digests are cached, so a damaged value can pass the check of the digest.
                (Body::Decision(decision), false) => {
                    self.diverge(now, position.index, decision.result_digest, decision.base_digest);
                }
                _ => self.stop(position.index, &reason),
            },
        }
        None
    }

    /// Returns the view that a long entry leads to. This is quick if the entry was already applied to the
    /// same data when it arrived.
    fn result_of(&mut self, read: &mut ReadEntry) -> Option<Tree> {
        let (running, Body::Decision(decision)) = (&self.state.running, &read.entry.body) else {
            return None;
        };
        let Some(Successor { before, after, index }) = read.successor.take() else {
            return read.diff.take()?.apply(&running.view(decision.member())).ok();
        };
        if running.digest(&self.schema) != before {
            return None;
        }
        // The index of a leader belongs to its head.
        if self.head.state().is_none() {
            self.indexes.own = index;
        }
        Some(after)
    }

    /// Returns the view that a decision leads to, if this member has computed it for the vote on the change.
    fn voted_result(&self, body: &Body) -> Option<Tree> {
        let Body::Decision(decision) = body else { return None };
        let after = self.member.participants.result_of_vote(decision.request.txid)?;
        let fits =
            self.state.former.is_none() && after.digest(&self.schema) == decision.result_digest;
        fits.then(|| after.view(decision.member()))
    }

    /// Returns whether the entry was made under YANG modules that this node does not have.
    fn is_foreign(&self, entry: &Entry) -> bool {
        let own = self.schema.schema_id;
        let begins = matches!(entry.body, Body::Schema { schema_id, .. } if schema_id != own);
        begins || self.state.former.is_none() && self.state.schema_id != own
    }

    /// Ends this node because it cannot apply the entry at `index`. This entry and all later ones
    /// stay in the log unchanged.
    fn stop(&mut self, index: LogIndex, why: &str) {
        self.give_up(format!("log entry {index} cannot be applied: {why}"));
    }

    fn took_effect(&mut self, now: Now, position: Position, entry: &Entry, effect: Effect) {
        let txid = entry.body.request().map(|request| request.txid);
        let committed_candidate = txid.is_some_and(|txid| self.session.commits_candidate(txid));
        let changed_data = effect.revision.is_some();
        if effect.has_new_models {
            // The entries before this one belong to the earlier YANG modules. After a new snapshot,
            // this node needs neither those entries nor those modules.
            self.effects.snapshot_wanted = true;
            self.candidate_follows(true);
        } else if self.state.revision == Revision(0) {
            // The first access rules make no revision.
            self.candidate_follows(false);
        }

        if let Some((revision, before)) = effect.revision {
            if undoes(&entry.body) {
                self.overtake_slots(now, revision);
                self.pass_on(now);
            }
            self.audit(position.index, revision, &before.shared, &entry.body);
            self.candidate_follows(committed_candidate);
            self.note_undone(&entry.body);
            self.deliver_revision(now, &before, &entry.body);
            tracing::debug!(revision = revision.0, index = position.index.0, "revision committed");
        }
        if let Some(why) = self.state.level.too_new_for(self.parameters.newest_level) {
            return self.give_up(why);
        }
        self.view_is_stale = true;
        self.watch_confirmed(now);
        if let Some(txid) = txid {
            if let Body::Init { .. } = entry.body {
                self.is_founded(now, txid);
            }
            self.leader.forget_request(txid);
            self.committed(now, txid, position.index, changed_data);
            self.pass_on(now);
        }
        self.look_after_sessions(now, &entry.body);
        self.look_after_seats(now, &entry.body);
        self.pass_on(now);
        self.prepare_early(now);
        self.next_work(now);
        self.pass_on(now);
        self.progress(now, &entry.body);
    }

    /// Tells the participants about the revision that an entry has made.
    fn deliver_revision(&mut self, now: Now, before: &Running, body: &Body) {
        self.facts.committed = self.facts.committed.saturating_add(1);
        let (user, session) = author(body);
        let change = Proposed {
            before: before.view(self.own_name()),
            after: self.with_provisional(self.own_view()),
            is_provisional: false,
            user,
            session,
            origin: if let Body::Decision(it) = body { it.origin.clone() } else { "".into() },
        };
        self.tell_participants(now, body.request().map(|request| request.txid), change);
    }

    /// Handles ended sessions of this node, and starts and losses of members.
    fn look_after_sessions(&mut self, now: Now, body: &Body) {
        let own = self.parameters.incarnation;
        match body {
            Body::SessionEnd { session, request } if session.incarnation == own => {
                if session.boot == self.parameters.boot.counter {
                    self.ended_by_log(*session, request.session().map(|by| by.id));
                    self.pass_on(now);
                }
            }
            Body::NodeDown { incarnation, boot, .. }
                if *incarnation == own && *boot == self.parameters.boot.counter =>
            {
                self.close_ended_sessions();
                self.pass_on(now);
                tracing::warn!(
                    "the cluster had lost contact with this node, so it has released the locks of \
                     this node's sessions, and undone their unconfirmed commits"
                );
                self.announce(now);
            }
            Body::NodeUp { incarnation, .. } => self.begin_contact(now, *incarnation),
            Body::NodeDown { incarnation, .. } | Body::SessionIds { incarnation, .. } => {
                tracing::debug!(member = incarnation.0, "member is down or has new session-ids");
            }
            Body::Schema { .. }
            | Body::Decision(_)
            | Body::Lock { .. }
            | Body::Unlock { .. }
            | Body::SessionEnd { .. }
            | Body::Init { .. }
            | Body::Token { .. }
            | Body::LearnerToken { .. }
            | Body::Candidate { .. }
            | Body::HostKeys { .. }
            | Body::Logins { .. }
            | Body::Partial { .. }
            | Body::Policy { .. }
            | Body::Level { .. }
            | Body::Layout { .. }
            | Body::Switch { .. }
            | Body::Seat { .. } => {}
        }
    }

    fn look_after_seats(&mut self, now: Now, body: &Body) {
        if let Body::Seat { change: Seat::Joined { .. }, .. } = body
            && self.node.is_leader()
        {
            self.effects.snapshot_wanted = true;
        }
        let Body::Seat { change: Seat::Removed { incarnation }, .. } = body else {
            if let Body::NodeUp { .. } | Body::Level { .. } = body {
                self.members_changed();
            }
            return;
        };
        if *incarnation == self.parameters.incarnation {
            return self.was_removed();
        }
        self.member.hurry_commit_index();
        if self.node.is_leader() {
            self.say_goodbye(*incarnation);
        }
        self.peers.forget_peer(now, *incarnation);
    }

    /// Ends this node because it was removed from the cluster. If a client of this node has
    /// requested the removal, answers it first.
    pub(in crate::agent) fn was_removed(&mut self) {
        let own = Control::Remove(self.parameters.incarnation);
        let is_it = |content: &RequestContent| matches!(content, RequestContent::Control(body) if **body == own);
        let leaving = self.session.pending_with(is_it);
        if self.parameters.seeds.count > 0 && self.takes_part() && !self.session.wants_to_leave() {
            let next = NextStart::JoinAgain(self.parameters.incarnation);
            return self.end_for(
                next,
                "this node was removed, and its return through the seeds is prepared",
            );
        }
        for txid in leaving {
            self.succeed(txid);
        }
        if self.session.leaves_for_reset() {
            return self.reset_to_factory();
        }
        self.effects.removed = true;
        let name = &self.parameters.name;
        self.give_up(format!(
            "this node was removed from its cluster. To add it again, start it with --join, \
             --token and --discard-local-data. If the cluster still has a member {name}, first run \
             `quorate cluster remove {}` there",
            shell_operand(name)
        ));
    }

    /// Starts the timer of a new confirmed commit. Each member counts from the time at which it has
    /// applied the commit.
    fn watch_confirmed(&mut self, now: Now) {
        let generation = self.state.confirmed.as_ref().map(|pending| pending.generation);
        if self.confirmed_since.map(|(watched, _)| watched) != generation {
            self.confirmed_since = generation.map(|generation| (generation, now.monotonic));
        }
    }
}

/// Returns whether an entry that makes a revision does so without a vote.
fn undoes(body: &Body) -> bool {
    let Body::Decision(decision) = body else { return true };
    matches!(
        decision.confirmed,
        Some(ConfirmedStep::Cancel { .. } | ConfirmedStep::Rollback { .. })
    )
}

fn author(body: &Body) -> (String, Option<crate::base::ids::SessionId>) {
    match body {
        Body::Decision(decision) => {
            let request = &decision.request;
            (request.user.to_string(), request.session().map(|session| session.id))
        }
        Body::SessionEnd { request, session } => (request.user.to_string(), Some(session.id)),
        Body::NodeUp { .. }
        | Body::NodeDown { .. }
        | Body::SessionIds { .. }
        | Body::Schema { .. }
        | Body::Lock { .. }
        | Body::Unlock { .. }
        | Body::Init { .. }
        | Body::Token { .. }
        | Body::LearnerToken { .. }
        | Body::Candidate { .. }
        | Body::HostKeys { .. }
        | Body::Logins { .. }
        | Body::Partial { .. }
        | Body::Policy { .. }
        | Body::Level { .. }
        | Body::Layout { .. }
        | Body::Switch { .. }
        | Body::Seat { .. } => (String::new(), None),
    }
}
