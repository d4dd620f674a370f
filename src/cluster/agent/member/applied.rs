//! Applies committed entries and snapshots to the replicated state (PROTOCOL N1).

use crate::agent::evaluated::{ReadEntry, Successor};
use crate::agent::member::MemberRole;
use crate::agent::member::feed::feed;
use crate::agent::member::start::unreadable;
use crate::agent::surroundings::Surroundings;
use crate::raft::SnapshotMeta;
use crate::replication::apply::{Applied, Effect, Knowledge, Position, apply};
use crate::replication::entry::{Body, Entry};
use quorate_model::api::hook::Proposed;
use quorate_model::base::ids::{LogIndex, Revision};
use quorate_model::datastore::running::Running;
use quorate_model::yang::tree::Tree;

/// An entry that this member has applied.
pub(in crate::agent) struct AppliedEntry {
    pub(in crate::agent) entry: Entry,
    /// `None` if the entry was void, or a copy of an earlier one.
    pub(in crate::agent) effect: Option<Effect>,
}

impl MemberRole {
    /// Replaces the state with the received snapshot. Returns the revision before it, or `None` if
    /// this snapshot was not received.
    pub(in crate::agent) fn replace_state(
        &mut self,
        around: &mut Surroundings,
        meta: &SnapshotMeta,
    ) -> Option<Revision> {
        let received = self.incoming.take_if(|received| received.meta == *meta)?;
        let previous = std::mem::replace(&mut around.state, received.state);
        around.follow_raise(&previous);
        around.previews.clear();
        feed(around, meta.position.index, None);
        self.end_divergence(around);
        around.applied = meta.position.index;
        self.received = meta.position.index;
        around.applied_term = meta.position.term;
        around.node.advance_applied(meta.position.index);
        self.end_prepared_before(around, meta.position.term);
        around.facts.snapshot_index = meta.position.index;
        around.facts.join_progress = None;
        around.facts.headroom = Default::default();
        // The new state shares nothing with the previous one.
        let replaced = previous.measure_memory();
        around.facts.replaced_bytes += u64::try_from(replaced).unwrap_or_default();
        for member in &previous.members {
            if around.state.member(member.incarnation).is_none() {
                around.peers.forget_peer(around.now, member.incarnation);
            }
        }
        around.peers.members_changed(&mut around.context, &mut around.pair);
        Some(previous.revision)
    }

    /// Applies an entry to the replicated state. Returns `None` if that fails: then this member has
    /// diverged, or it stops.
    pub(in crate::agent) fn apply_to_state(
        &mut self,
        around: &mut Surroundings,
        position: Position,
        bytes: &[u8],
        mut read: Option<ReadEntry>,
    ) -> Option<AppliedEntry> {
        let is_settled = self.settled.is_some();
        let known = around.head.take(position).or_else(|| around.previews.take(position));
        let (entry, state, applied) = match known {
            Some(ours) => {
                self.forget_conversion_at(around, &ours.entry);
                (ours.entry, ours.state, ours.applied)
            }
            None => {
                let result = read.as_mut().and_then(|read| result_of(around, read));
                let entry = read.map_or_else(|| Entry::decode(bytes), |read| Ok(read.entry));
                let entry = match entry {
                    Ok(entry) => entry,
                    Err(error) => {
                        stop(around, position.index, &error.to_string());
                        return None;
                    }
                };
                self.forget_conversion_at(around, &entry);
                let result = result.or_else(|| self.voted_result(around, &entry.body));
                let knowledge = Knowledge {
                    schema: &around.schema,
                    result: result.as_ref(),
                    settled: self.settled.take(),
                    rules: around.rules,
                };
                let (state, applied) = apply(&around.state, position, &entry, knowledge);
                (entry, state, applied)
            }
        };
        let before = std::mem::replace(&mut around.state, state);
        feed(around, position.index, Some((&before, &entry.body, bytes.len())));
        match applied {
            Applied::Done(effect) => {
                around.follow_candidate(&before, &entry.body);
                return Some(AppliedEntry { entry, effect: Some(effect) });
            }
            Applied::Void | Applied::Known => return Some(AppliedEntry { entry, effect: None }),
            Applied::Diverged { stated, found } if around.peers.alone => {
                let why = format!("it states the digest {stated}, but the data have {found}");
                stop(around, position.index, &why);
            }
            Applied::Diverged { stated, .. } if is_foreign(around, &entry) => {
                let reason = format!("its digest {stated} is computed with those models");
                self.lack_models(around, position.index, &reason);
            }
            Applied::Diverged { stated, found } => {
                self.diverge(around, position.index, stated, found);
            }
            Applied::Unreadable(reason) if !around.peers.alone && is_foreign(around, &entry) => {
                self.lack_models(around, position.index, &reason);
            }
            Applied::Unreadable(reason) if is_foreign(around, &entry) => {
                around.give_up(unreadable(position.index, &reason));
            }
            Applied::Unreadable(reason) => match (&entry.body, around.peers.alone || is_settled) {
                // Digests are cached, so a damaged value can pass the check of the digest.
                (Body::Decision(decision), false) => {
                    self.diverge(
                        around,
                        position.index,
                        decision.result_digest,
                        decision.base_digest,
                    );
                }
                _ => stop(around, position.index, &reason),
            },
        }
        None
    }

    /// Returns the view that a decision leads to, if this member has computed it for the vote on the change.
    pub(super) fn voted_result(&self, around: &Surroundings, body: &Body) -> Option<Tree> {
        let Body::Decision(decision) = body else { return None };
        let after = self.participants.result_of_vote(decision.request.txid)?;
        let fits =
            around.state.former.is_none() && after.digest(&around.schema) == decision.result_digest;
        fits.then(|| after.view(decision.member()))
    }

    /// Tells the participants about the revision that an entry has made.
    pub(in crate::agent) fn deliver_revision(
        &mut self,
        around: &mut Surroundings,
        before: &Running,
        body: &Body,
    ) {
        around.facts.committed = around.facts.committed.saturating_add(1);
        around.context.facts.headroom.follow(&around.context.state);
        around.facts.replaced_bytes += around.state.kept.newest().map_or(0, |kept| kept.weight());
        let (user, session) = author(body);
        let change = Proposed {
            before: before.view(around.own_name()),
            after: self.with_provisional(around, around.own_view()),
            is_provisional: false,
            user,
            session,
            origin: if let Body::Decision(it) = body { it.origin.clone() } else { "".into() },
        };
        self.tell_participants(around, body.request().map(|request| request.txid), change);
    }
}

/// Returns the view that a long entry leads to, if the entry was already applied to the same
/// data when it arrived.
fn result_of(around: &mut Surroundings, read: &mut ReadEntry) -> Option<Tree> {
    let Successor { before, after, index } = read.successor.take()?;
    if around.state.running.digest(&around.schema) != before {
        return None;
    }
    // The index of a leader belongs to its head.
    if around.head.state().is_none() {
        around.indexes.own = index;
    }
    Some(after)
}

/// Returns whether the entry was made under YANG modules that this node does not have.
fn is_foreign(around: &Surroundings, entry: &Entry) -> bool {
    let own = around.schema.schema_id;
    let begins = matches!(entry.body, Body::Schema { schema_id, .. } if schema_id != own);
    begins || around.state.former.is_none() && around.state.schema_id != own
}

/// Ends this node because it cannot apply the entry at `index`. This entry and all later ones
/// stay in the log unchanged.
fn stop(around: &mut Surroundings, index: LogIndex, why: &str) {
    around.give_up(format!("log entry {index} cannot be applied: {why}"));
}

fn author(body: &Body) -> (String, Option<quorate_model::base::ids::SessionId>) {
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
        | Body::CandidateUpdate { .. }
        | Body::HostKeys { .. }
        | Body::Logins { .. }
        | Body::Validators { .. }
        | Body::Site { .. }
        | Body::Partial { .. }
        | Body::Policy { .. }
        | Body::Level { .. }
        | Body::Layout { .. }
        | Body::Switch { .. }
        | Body::Seat { .. } => (String::new(), None),
    }
}
