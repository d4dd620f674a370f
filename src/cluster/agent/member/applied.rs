//! Applies committed entries and snapshots to the replicated state (PROTOCOL N1).

use crate::agent::context::AgentContext;
use crate::agent::evaluation::results::{DecodedEntry, PrecomputedResult};
use crate::agent::member::MemberRole;
use crate::agent::member::feed::append_to_feed;
use crate::agent::member::model_conversion::unreadable_entry_error;
use crate::raft::SnapshotMeta;
use crate::replication::apply::{Applied, ApplyContext, Effect, Position, apply};
use crate::replication::entry::{Body, Entry};
use quorate_model::api::hook::ProposedChange;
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
        ctx: &mut AgentContext,
        meta: &SnapshotMeta,
    ) -> Option<Revision> {
        let received = self.incoming_snapshot.take_if(|received| received.meta == *meta)?;
        let previous = std::mem::replace(&mut ctx.state, received.state);
        ctx.track_level_raise(&previous);
        ctx.previews.clear();
        append_to_feed(ctx, meta.position.index, None);
        self.end_divergence(ctx);
        ctx.applied = meta.position.index;
        self.last_snapshot_index = meta.position.index;
        ctx.applied_term = meta.position.term;
        ctx.node.advance_applied(meta.position.index);
        self.abort_prepared_before(ctx, meta.position.term);
        ctx.info.snapshot_index = meta.position.index;
        ctx.info.join_progress = None;
        ctx.info.headroom = Default::default();
        // The new state shares nothing with the previous one.
        let replaced = previous.measure_memory();
        ctx.info.replaced_bytes += u64::try_from(replaced).unwrap_or_default();
        for member in &previous.members {
            if ctx.state.member(member.incarnation).is_none() {
                ctx.peers.forget_peer(ctx.now, member.incarnation);
            }
        }
        ctx.peers.on_members_changed(&mut ctx.core, &mut ctx.pair);
        Some(previous.revision)
    }

    /// Applies an entry to the replicated state. Returns `None` if that fails: then this member has
    /// diverged, or it stops.
    pub(in crate::agent) fn apply_to_state(
        &mut self,
        ctx: &mut AgentContext,
        position: Position,
        bytes: &[u8],
        mut decoded_entry: Option<DecodedEntry>,
    ) -> Option<AppliedEntry> {
        let has_majority_digest = self.majority_digest.is_some();
        let known = ctx.head.take_in_flight(position).or_else(|| ctx.previews.take(position));
        let (entry, state, applied) = match known {
            Some(ours) => {
                self.forget_conversion_at(ctx, &ours.entry);
                (ours.entry, ours.state, ours.applied)
            }
            None => {
                let result = decoded_entry
                    .as_mut()
                    .and_then(|decoded_entry| precomputed_result(ctx, decoded_entry));
                let entry = decoded_entry
                    .map_or_else(|| Entry::decode(bytes), |decoded_entry| Ok(decoded_entry.entry));
                let entry = entry
                    .map_err(|error| stop_at_entry(ctx, position.index, &error.to_string()))
                    .ok()?;
                self.forget_conversion_at(ctx, &entry);
                let result = result.or_else(|| self.validated_result(ctx, &entry.body));
                let apply_ctx = ApplyContext {
                    schema: &ctx.schema,
                    result: result.as_ref(),
                    majority_digest: self.majority_digest.take(),
                    rules: ctx.rules,
                };
                let (state, applied) = apply(&ctx.state, position, &entry, apply_ctx);
                (entry, state, applied)
            }
        };
        let before = std::mem::replace(&mut ctx.state, state);
        append_to_feed(ctx, position.index, Some((&before, &entry.body, bytes.len())));
        let is_standalone = ctx.peers.is_standalone;
        match applied {
            Applied::Done(effect) => {
                ctx.track_candidate_losses(&before, &entry.body);
                return Some(AppliedEntry { entry, effect: Some(effect) });
            }
            Applied::Void | Applied::Duplicate => {
                return Some(AppliedEntry { entry, effect: None });
            }
            Applied::Diverged { expected, found } if is_standalone => {
                let why = format!("it states the digest {expected}, but the data have {found}");
                stop_at_entry(ctx, position.index, &why);
            }
            Applied::Diverged { expected, .. } if needs_other_models(ctx, &entry) => {
                let reason = format!("its digest {expected} is computed with those models");
                self.on_unknown_models(ctx, position.index, &reason);
            }
            Applied::Diverged { expected, found } => {
                self.diverge(ctx, position.index, expected, found);
            }
            Applied::Unreadable(reason) if !is_standalone && needs_other_models(ctx, &entry) => {
                self.on_unknown_models(ctx, position.index, &reason);
            }
            Applied::Unreadable(reason) if needs_other_models(ctx, &entry) => {
                ctx.halt(unreadable_entry_error(position.index, &reason));
            }
            Applied::Unreadable(reason) => {
                match (&entry.body, is_standalone || has_majority_digest) {
                    // Digests are cached, so a damaged value can pass the check of the digest.
                    (Body::Decision(decision), false) => {
                        let (expected, found) = (decision.result_digest, decision.base_digest);
                        self.diverge(ctx, position.index, expected, found);
                    }
                    _ => stop_at_entry(ctx, position.index, &reason),
                }
            }
        }
        None
    }

    /// Returns the view after a decision, if this member has already computed it to validate the change.
    pub(super) fn validated_result(&self, ctx: &AgentContext, body: &Body) -> Option<Tree> {
        let Body::Decision(decision) = body else { return None };
        let after = self.participants.validated_running(decision.request.txid)?;
        let is_match = ctx.state.previous_schema.is_none()
            && after.digest(&ctx.schema) == decision.result_digest;
        is_match.then(|| after.view(decision.member()))
    }

    /// Notifies the participants of the revision that an entry has created.
    pub(in crate::agent) fn deliver_revision(
        &mut self,
        ctx: &mut AgentContext,
        before: &Running,
        body: &Body,
    ) {
        ctx.info.committed_count = ctx.info.committed_count.saturating_add(1);
        ctx.core.info.headroom.record_change(&ctx.core.state);
        ctx.info.replaced_bytes +=
            ctx.state.kept_revisions.newest().map_or(0, |kept| kept.weight());
        let (user, session) = author(body);
        let change = ProposedChange {
            before: before.view(ctx.own_name()),
            after: self.with_provisional(ctx, ctx.own_view()),
            is_provisional: false,
            user,
            session,
            origin: if let Body::Decision(it) = body { it.origin.clone() } else { "".into() },
        };
        self.notify_participants(ctx, body.request().map(|request| request.txid), change);
    }
}

/// Returns the view after a long entry, if it was computed from the same data when the entry
/// arrived.
fn precomputed_result(ctx: &mut AgentContext, decoded_entry: &mut DecodedEntry) -> Option<Tree> {
    let PrecomputedResult { before, after, index } = decoded_entry.precomputed.take()?;
    if ctx.state.running.digest(&ctx.schema) != before {
        return None;
    }
    // On a leader, the validation index belongs to the head.
    if ctx.head.state().is_none() {
        ctx.indexes.own = index;
    }
    Some(after)
}

/// Returns whether the entry was made under YANG modules that this node does not have.
fn needs_other_models(ctx: &AgentContext, entry: &Entry) -> bool {
    let own = ctx.schema.schema_id;
    let begins = matches!(entry.body, Body::Schema { schema_id, .. } if schema_id != own);
    begins || ctx.state.previous_schema.is_none() && ctx.state.schema_id != own
}

/// Stops this node because it cannot apply the entry at `index`. This entry and all later ones stay
/// in the log unchanged.
fn stop_at_entry(ctx: &mut AgentContext, index: LogIndex, why: &str) {
    ctx.halt(format!("log entry {index} cannot be applied: {why}"));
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
        | Body::PartialLock { .. }
        | Body::Policy { .. }
        | Body::Level { .. }
        | Body::Layout { .. }
        | Body::Toggle { .. }
        | Body::Membership { .. } => (String::new(), None),
    }
}
