//! Raises stored data to the oldest feature level that this program serves (PROTOCOL M6).

use crate::agent::context::AgentContext;
use crate::agent::leader::candidate::candidate_at_level_raise;
use crate::agent::leader::proposals::propose;
use crate::agent::leader::timeouts::roll_back;
use crate::level::OLDEST;
use crate::logging;
use crate::replication::confirmed_commit::{ConfirmedStep, RollbackCause};
use crate::replication::entry::{AgentTask, Author, Body};
use crate::rules::Rule;
use smol_str::SmolStr;

/// Proposes the raise if it is needed. Unlike `finish-upgrade`, this waits for no lock and for no
/// member, because nobody is served before it.
pub(in crate::agent) fn raise_stored_level(ctx: &mut AgentContext) {
    let Some(head) = ctx.head.state().filter(|head| head.level < OLDEST) else { return };
    let stored = head.level;

    // The entries of a boot are void before its `NodeUp`.
    let own = head.member(ctx.parameters.incarnation);
    let is_up = own.is_some_and(|own| own.boot == ctx.parameters.boot);
    if !is_up || !ctx.rules.hold(Rule::StoredLevelRises) {
        return;
    }

    // A later rollback could restore a configuration without the first access rules.
    roll_back(ctx, RollbackCause::Restart);
    if ctx.head.expect_state().confirmed.is_some() {
        return;
    }

    let author = Author::Agent(AgentTask::Membership);
    let request = ctx.core.next_request_header(author, SmolStr::default(), ctx.core.now.wall);
    let candidate = candidate_at_level_raise(ctx, OLDEST);
    if propose(ctx, Body::Level { request, level: OLDEST, candidate }).is_ok() {
        logging::info!(
            from = stored.0,
            to = OLDEST.0,
            "raising the feature level of the stored data"
        );
    }
}

/// Returns whether an entry may be written before the raise. A snapshot of the stored level could
/// lack the effect of any other entry.
pub(super) fn may_precede_raise(body: &Body) -> bool {
    if let Body::Decision(decision) = body {
        return matches!(decision.confirmed, Some(ConfirmedStep::Rollback { .. }));
    }
    matches!(
        body,
        Body::Schema { .. } | Body::NodeUp { .. } | Body::NodeDown { .. } | Body::Level { .. }
    )
}
