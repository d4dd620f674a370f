//! The feed of commits (PROTOCOL N4). The agent only copies pointers and short diffs for it.

use crate::agent::context::AgentContext;
use crate::limits::EVENT_QUEUE_MAX;
use crate::notification::feed::{ConfirmEvent, DataChange, FeedEntry, FeedItem};
use crate::replication::confirmed_commit::{ConfirmedStep, RollbackCause};
use crate::replication::entry::{Body, Decision};
use crate::replication::state::State;
use quorate_model::base::ids::LogIndex;
use std::sync::Arc;

/// The longest encoded diff that an item contains.
const FEED_DIFF_BYTES_MAX: usize = 1 << 10;

/// Adds an item to the feed if the commit history has grown. `cause` is the entry that has led to the
/// state, with the state before it and its size. It is `None` after a snapshot.
pub(in crate::agent) fn append_to_feed(
    ctx: &mut AgentContext,
    index: LogIndex,
    cause: Option<(&State, &Body, usize)>,
) {
    let Some(line) = ctx.state.history.back() else { return };
    let previous = cause.map_or(0, |(before, ..)| before.last_line());
    if line.number <= previous.max(ctx.parameters.last_logged_line) {
        return;
    }
    let entry = cause.map(|(before, body, bytes)| FeedEntry {
        previous,
        bytes: bytes.max(memory_of_change(before, &ctx.state)),
        data: data_change(ctx, before, body),
        confirmed: confirm_event(before, &ctx.state, body),
        changes_cluster: !matches!(
            body,
            Body::Decision(_) | Body::SessionEnd { .. } | Body::NodeDown { .. }
        ),
    });
    let item = FeedItem { line: Arc::clone(line), index, time: ctx.state.event_time, entry };
    ctx.effects.feed.truncate(EVENT_QUEUE_MAX - 1);
    ctx.effects.feed.push(item);
}

/// Returns the bytes that an item keeps in memory, because it holds the revision before.
fn memory_of_change(before: &State, after: &State) -> usize {
    let replaced = after.kept_revisions.newest().filter(|kept| kept.revision == before.revision);
    replaced.map_or(0, |kept| kept.memory)
}

fn data_change(ctx: &AgentContext, before: &State, body: &Body) -> DataChange {
    let only_moves_data = matches!(body, Body::Layout { .. } | Body::NodeUp { .. });
    if before.revision == ctx.state.revision || only_moves_data {
        return DataChange::None;
    }
    if let Body::Schema { .. } = body {
        return DataChange::Converted;
    }
    // The diff of a cancellation is empty, and that of a view has shared and node-local data.
    let has_diff = |it: &Decision| {
        (1..=FEED_DIFF_BYTES_MAX).contains(&it.diff.len()) && before.running.layout().is_none()
    };
    DataChange::Edited {
        diff: if let Body::Decision(it) = body {
            has_diff(it).then(|| Box::from(&*it.diff))
        } else {
            None
        },
        before: before.running.clone(),
        after: ctx.state.running.clone(),
        member: ctx.own_name().into(),
        previous_schema: ctx.state.previous_schema.clone(),
    }
}

/// Returns the event for a change of the pending confirmed commit (RFC 6470). If no session has
/// requested the change, the event names the session of the confirmed commit.
fn confirm_event(before: &State, after: &State, body: &Body) -> Option<ConfirmEvent> {
    let step = if let Body::Decision(decision) = body { decision.confirmed.as_ref() } else { None };
    let (confirm_event, pending) = match (&before.confirmed, &after.confirmed, step) {
        (None, Some(new), _) => ("start", new),
        (Some(old), Some(new), _) if old.generation != new.generation => ("extend", new),
        (Some(old), None, Some(ConfirmedStep::Confirm { .. })) => ("complete", old),
        (Some(old), None, Some(ConfirmedStep::Rollback { cause: RollbackCause::Timeout, .. })) => {
            ("timeout", old)
        }
        (Some(old), None, _) => ("cancel", old),
        (None, None, _) | (Some(_), Some(_), _) => return None,
    };
    let request = body.request().filter(|_| step.is_some());
    let requester = request.and_then(|request| Some((request.user.clone(), request.session()?.id)));
    let owner = || (pending.holder.clone().unwrap_or_default().0, pending.owner.id);
    let session = (confirm_event != "timeout").then(|| requester.unwrap_or_else(owner));
    let (username, session_id) = session.unzip();
    let timeout = after.confirmed.as_ref().map(|pending| pending.timeout_s);
    Some(ConfirmEvent { confirm_event, username, session_id, timeout })
}
