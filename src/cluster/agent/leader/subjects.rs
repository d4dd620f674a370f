//! Collects the input for the evaluation of a change on the head.

use crate::agent::asked::{LeaderRequest, RequestContent, RequestedChange};
use crate::agent::evaluated::Evaluated;
use crate::agent::evaluation::owners::Author;
use crate::agent::evaluation::{Evaluation, Subject};
use crate::agent::fault;
use crate::agent::leader::proposals::to_decide_on;
use crate::agent::surroundings::AgentContext;
use crate::agent::views::Views;
use crate::replication::state::{FIRST_APPLICATION, State};
use crate::rules::Rule;
use quorate_model::base::ids::Revision;
use quorate_model::management::error::RequestError;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

/// Returns whether an earlier result can be used on the head. For a test, a result on an
/// earlier revision is good enough, unless participants have to be asked: they know only the
/// current data.
pub(super) fn is_reusable(ctx: &AgentContext, test_only: bool, earlier: &Evaluated) -> bool {
    let Some(head) = to_decide_on(ctx) else { return false };
    let has_participants = head.members.iter().any(|member| !member.participants.is_empty());
    earlier.base == head.revision && earlier.views.hold_for(head) || test_only && !has_participants
}

/// Returns the change that restores running as it was before the pending confirmed commit. That
/// configuration was valid, and nothing can refuse this change.
pub(super) fn undone(ctx: &AgentContext) -> Option<Arc<Evaluated>> {
    let head = to_decide_on(ctx)?;
    let restored = head.confirmed.as_ref().map(|it| it.restored(&head.running, ctx.rules));
    let (views, after) =
        (Views::new(head, &ctx.parameters.name), restored.unwrap_or_else(|| head.running.clone()));
    Some(Arc::new(Evaluated::restored(&ctx.schema, head.revision, views, after)))
}

pub(super) fn subject(
    ctx: &AgentContext,
    request: &LeaderRequest,
    change: &Arc<RequestedChange>,
    earlier: Option<Arc<Evaluated>>,
) -> Result<Subject, RequestError> {
    let mut restored = None;
    if let RequestedChange::Restore(revision) = &**change {
        let head = ctx.head.state().unwrap_or(&ctx.state);
        let newest = head.revision;
        let message = || match *revision > newest {
            true => format!("there is no revision {revision}: the newest one is {newest}"),
            false => format!("revision {revision} is not kept any more"),
        };
        let kept =
            head.revision_handle(*revision).ok_or_else(|| fault::invalid_value(message()))?;
        restored = Some((kept, member_for(ctx, head, request, Rule::RollbackOfOwn).to_owned()));
    }
    Ok(Subject::Change { change: Arc::clone(change), restored, earlier })
}

/// Returns the input for evaluating a change on the head once more, or `None` if that is not
/// possible any more.
pub(super) fn evaluation_of(
    ctx: &AgentContext,
    request: &LeaderRequest,
    earlier: Option<Arc<Evaluated>>,
) -> Option<Evaluation> {
    let RequestContent::Change(change) = &request.content else { return None };
    Some(Evaluation {
        is_amendable: false,
        ..evaluation_on_head(ctx, request, subject(ctx, request, change, earlier).ok()?)?
    })
}

/// Returns the input for evaluating a change on the head, or `None` if this node does not lead.
pub(super) fn evaluation_on_head(
    ctx: &AgentContext,
    request: &LeaderRequest,
    subject: Subject,
) -> Option<Evaluation> {
    let head = to_decide_on(ctx)?;
    let views = Views::new(head, member_for(ctx, head, request, Rule::ViewOfOrigin));
    let requester = request.session().and_then(|_| ctx.rights.requester(&request.identity));
    let is_amendable = head
        .members
        .iter()
        .flat_map(|it| it.participants.iter())
        .any(|it| it.rewrites && it.number >= FIRST_APPLICATION)
        || ctx.validator_copies(head).any(|copy| copy.options.amends);
    Some(Evaluation {
        requester,
        author: Author::for_request(&ctx.schema, head, request),
        is_amendable,
        ..ctx.evaluation_on(head.revision, views, subject)
    })
}

/// Returns the name of the member whose view a request is for. The simulator can break `rule`.
fn member_for<'a>(
    ctx: &'a AgentContext,
    head: &'a State,
    request: &'a LeaderRequest,
    rule: Rule,
) -> &'a str {
    if ctx.rules.hold(rule) { request.member(head) } else { &ctx.parameters.name }
}

/// Returns the view that a request is for as it was at a revision, if that revision is in memory.
pub(super) fn view_at(
    ctx: &AgentContext,
    revision: Revision,
    request: &LeaderRequest,
    rule: Rule,
) -> Option<Tree> {
    let head = ctx.head.state().unwrap_or(&ctx.state);
    Some(head.running_at(revision)?.view(member_for(ctx, head, request, rule)))
}
