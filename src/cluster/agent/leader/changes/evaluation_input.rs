//! Collects the input for the evaluation of a change on the head.

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::evaluation::member_views::ChangeView;
use crate::agent::evaluation::results::EvaluatedChange;
use crate::agent::evaluation::subscription_owners::ChangeAuthor;
use crate::agent::evaluation::{Evaluation, EvaluationKind};
use crate::agent::leader::proposals::decision_state;
use crate::agent::request::leader_request::{LeaderRequest, RequestContent, RequestedChange};
use crate::replication::state::State;
use crate::replication::state::participants::ParticipantKind;
use crate::rules::Rule;
use quorate_model::base::ids::Revision;
use quorate_model::request::error::RequestError;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

/// Returns whether an earlier result can be used on the head. For a test, a result on an
/// earlier revision is good enough, unless participants have to be asked: they know only the
/// current data.
pub(in crate::agent::leader) fn is_reusable(
    ctx: &AgentContext,
    test_only: bool,
    earlier: &EvaluatedChange,
) -> bool {
    let Some(head) = decision_state(ctx) else { return false };
    let has_participants = head.members.iter().any(|member| !member.participants.is_empty());
    earlier.base == head.revision && earlier.views.is_current_for(head)
        || test_only && !has_participants
}

/// Returns the change that restores running as it was before the pending confirmed commit. That
/// configuration was valid, and nothing can refuse this change.
pub(in crate::agent::leader) fn rollback_change(
    ctx: &AgentContext,
) -> Option<Arc<EvaluatedChange>> {
    let head = decision_state(ctx)?;
    let restored =
        head.confirmed.as_ref().map(|pending| pending.restored(&head.running, ctx.rules));
    let (views, after) = (
        ChangeView::new(head, &ctx.parameters.name),
        restored.unwrap_or_else(|| head.running.clone()),
    );
    Some(Arc::new(EvaluatedChange::restored(&ctx.schema, head.revision, views, after)))
}

pub(in crate::agent::leader) fn evaluation_kind(
    ctx: &AgentContext,
    request: &LeaderRequest,
    change: &Arc<RequestedChange>,
    earlier: Option<Arc<EvaluatedChange>>,
) -> Result<EvaluationKind, RequestError> {
    let mut restored = None;
    if let RequestedChange::Restore(revision) = &**change {
        let head = ctx.head.state().unwrap_or(&ctx.state);
        let newest = head.revision;
        let message = || match *revision > newest {
            true => format!("there is no revision {revision}: the newest one is {newest}"),
            false => format!("revision {revision} is not kept any more"),
        };
        let kept =
            head.revision_handle(*revision).ok_or_else(|| errors::invalid_value(message()))?;
        restored = Some((kept, view_owner_for(ctx, head, request, Rule::RollbackOfOwn).to_owned()));
    }
    Ok(EvaluationKind::Change { change: Arc::clone(change), restored, earlier })
}

/// Returns the input for evaluating a change on the head once more, or `None` if that is not
/// possible any more.
pub(in crate::agent::leader) fn reevaluation(
    ctx: &AgentContext,
    request: &LeaderRequest,
    earlier: Option<Arc<EvaluatedChange>>,
) -> Option<Evaluation> {
    let RequestContent::Change(change) = &request.content else { return None };
    Some(Evaluation {
        is_amendable: false,
        ..evaluation_on_head(ctx, request, evaluation_kind(ctx, request, change, earlier).ok()?)?
    })
}

/// Returns the input for evaluating a change on the head, or `None` if this node does not lead.
pub(in crate::agent::leader) fn evaluation_on_head(
    ctx: &AgentContext,
    request: &LeaderRequest,
    kind: EvaluationKind,
) -> Option<Evaluation> {
    let head = decision_state(ctx)?;
    let views = ChangeView::new(head, view_owner_for(ctx, head, request, Rule::ViewOfOrigin));
    let requester = request.session().and_then(|_| ctx.rights_cache.requester(&request.identity));
    let is_amendable = head
        .members
        .iter()
        .flat_map(|member| member.participants.iter())
        .any(|participant| participant.rewrites && participant.kind != ParticipantKind::Linked)
        || ctx.validator_instances(head).any(|instance| instance.options.amends);
    Some(Evaluation {
        requester,
        author: ChangeAuthor::for_request(&ctx.schema, head, request),
        is_amendable,
        ..ctx.evaluation_on(head.revision, views, kind)
    })
}

/// Returns the name of the member whose view a request is for. The simulator can break `rule`.
fn view_owner_for<'a>(
    ctx: &'a AgentContext,
    head: &'a State,
    request: &'a LeaderRequest,
    rule: Rule,
) -> &'a str {
    if ctx.rules.hold(rule) { request.view_owner(head) } else { &ctx.parameters.name }
}

/// Returns the view that a request is for as it was at a revision, if that revision is in memory.
pub(in crate::agent::leader) fn view_at(
    ctx: &AgentContext,
    revision: Revision,
    request: &LeaderRequest,
    rule: Rule,
) -> Option<Tree> {
    let head = ctx.head.state().unwrap_or(&ctx.state);
    Some(head.running_at(revision)?.view(view_owner_for(ctx, head, request, rule)))
}
