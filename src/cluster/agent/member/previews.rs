//! Applies uncommitted entries to a copy of the state, so that this member can give a receipt (PROTOCOL ACK).
//!
//! A receipt lets the leader answer ok. So it must prove as much as `Applied`: that the entry leads to
//! the digest that it contains. Otherwise a leader with damaged memory could answer ok for a change that
//! has no effect on the others. The result is kept, so each entry is still applied only once.

use crate::agent::context::AgentContext;
use crate::agent::member::MemberRole;
use crate::agent::request::access_control::is_access_data;
use crate::agent::tracking::head::InFlight;
use crate::limits::{PREVIEWS_MAX, RAFT_LARGE_BYTES};
use crate::raft::EntryKind;
use crate::replication::apply::{Applied, ApplyContext, Position, apply};
use crate::replication::entry::{Body, Entry};
use crate::replication::state::State;
use crate::rules::Rule;
use quorate_model::base::ids::LogIndex;
use quorate_model::datastore::running::Running;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{ChildRef, ContainerRef};
use std::collections::VecDeque;

/// The results of the entries after the last applied one, without a gap. Readers do not see them.
#[derive(Default)]
pub(in crate::agent) struct Previews {
    entries: VecDeque<InFlight>,
    /// An entry that cannot be previewed. Later entries get no preview until it is applied.
    blocked_at: LogIndex,
}

impl Previews {
    /// Returns the position of the last entry that has a preview.
    pub(in crate::agent) fn last(&self) -> Option<Position> {
        self.entries.back().map(|preview| preview.position)
    }

    /// Returns the result of the next committed entry. If a later leader has replaced that entry, all
    /// previews are wrong.
    pub(super) fn take(&mut self, position: Position) -> Option<InFlight> {
        let next = self.entries.pop_front().filter(|next| next.position == position);
        if next.is_none() {
            self.clear();
        }
        next
    }

    /// Drops all previews. Call this when the state changes without an entry.
    pub(in crate::agent) fn clear(&mut self) {
        self.entries.clear();
    }
}

impl MemberRole {
    /// Computes the previews of new entries, if this member gives receipts.
    pub(in crate::agent) fn preview_entries(&self, ctx: &mut AgentContext) {
        let is_replaced = |last: Position| ctx.node.term_at(last.index) != Some(last.term);
        if ctx.previews.last().is_some_and(is_replaced) {
            ctx.previews.clear();
        }
        if !ctx.peers.gives_receipts(ctx, self.condition(ctx)) {
            return;
        }

        while ctx.previews.blocked_at <= ctx.applied && ctx.previews.entries.len() < PREVIEWS_MAX {
            let last = ctx.previews.last().map_or(ctx.applied, |last| last.index);
            if last >= ctx.node.last_index() {
                return;
            }

            let next = LogIndex(last.0.saturating_add(1));
            match self.preview(ctx, next) {
                Some(preview) => ctx.previews.entries.push_back(preview),
                None => ctx.previews.blocked_at = next,
            }
        }
    }

    /// Returns `None` if the entry is long, belongs to Raft, does not fit the data, or must be applied
    /// before its ok.
    fn preview(&self, ctx: &AgentContext, index: LogIndex) -> Option<InFlight> {
        let logged = ctx.node.entry(index)?;
        if logged.kind != EntryKind::Normal || !(1..RAFT_LARGE_BYTES).contains(&logged.data.len()) {
            return None;
        }

        let position = Position { index, term: logged.term };
        let entry = Entry::decode(&logged.data).ok()?;
        let result = self.validated_result(ctx, &entry.body);
        let apply_ctx = ApplyContext {
            schema: &ctx.schema,
            result: result.as_ref(),
            majority_digest: None,
            rules: ctx.rules,
        };

        let before = ctx.previews.entries.back().map_or(&ctx.state, |last| &last.state);
        if before.previous_schema.is_some() || !may_apply_late(&entry.body) {
            return None;
        }

        let (state, applied) = apply(before, position, &entry, apply_ctx);
        let is_applied = matches!(applied, Applied::Done(_) | Applied::Void | Applied::Duplicate);
        let is_usable = is_applied
            && !changes_timer(ctx, before, &state)
            && !changes_access(ctx, &before.running, &state.running);
        is_usable.then_some(InFlight { position, entry, state, applied })
    }
}

/// Returns whether a member that loses its leader behaves correctly without having applied this entry.
fn may_apply_late(body: &Body) -> bool {
    match body {
        Body::Decision(_)
        | Body::Candidate { .. }
        | Body::CandidateUpdate { .. }
        | Body::Lock { .. }
        | Body::Unlock { .. }
        | Body::PartialLock { .. }
        | Body::SessionEnd { .. }
        | Body::SessionIds { .. }
        | Body::NodeUp { .. }
        | Body::NodeDown { .. }
        | Body::Token { .. }
        | Body::LearnerToken { .. }
        | Body::Policy { .. }
        | Body::Site { .. }
        | Body::Membership { .. } => true,

        // These affect logins and provisional changes, which work without a leader.
        Body::Logins { .. }
        | Body::Validators { .. }
        | Body::HostKeys { .. }
        | Body::Init { .. }
        | Body::Layout { .. }
        | Body::Level { .. }
        | Body::Schema { .. }
        | Body::Toggle { .. } => false,
    }
}

/// Returns whether a confirmed commit begins, is extended or ends. A member starts and stops its timer
/// when it applies the entry (F30), and falls back by that timer without a leader (U2).
fn changes_timer(ctx: &AgentContext, before: &State, after: &State) -> bool {
    let generation = |state: &State| state.confirmed.as_ref().map(|pending| pending.generation);
    generation(before) != generation(after) && ctx.rules.hold(Rule::TimerBeforeOk)
}

/// Returns whether users, their rights, or what the listeners trust may differ for this member. Such a
/// change must be applied before its ok: if the majority is lost right afterwards, nobody tells this
/// member of the commit, but it still accepts logins.
fn changes_access(ctx: &AgentContext, before: &Running, after: &Running) -> bool {
    let own_part = |running: &Running| running.local_root(ctx.own_name());

    differs_in_access(&ctx.schema, before.shared.root.as_ref(), after.shared.root.as_ref())
        || differs_in_access(&ctx.schema, own_part(before).as_ref(), own_part(after).as_ref())
}

fn differs_in_access(schema: &Schema, before: ContainerRef<'_>, after: ContainerRef<'_>) -> bool {
    let is_same = |node| match (before.get(node), after.get(node)) {
        (Some(ChildRef::Container(one)), Some(ChildRef::Container(other))) => {
            one.known_equal(other)
        }
        _ => false,
    };

    let mut nodes = before.iter().chain(after.iter()).map(|(node, _)| node);
    nodes.any(|node| !is_same(node) && is_access_data(schema, node))
}
