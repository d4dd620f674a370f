//! Decides which data are node-local (PROTOCOL D2, D6).

use crate::agent::context::AgentContext;
use crate::agent::errors;
use crate::agent::leader::LeaderRole;
use crate::agent::leader::changes::preconditions::{absent_member, check_not_blocked};
use crate::agent::leader::proposals::propose;
use crate::agent::request::leader_request::LeaderRequest;
use crate::agent::status::pending_commit;
use crate::replication::entry::{AgentTask, Author, Body, LayoutChange};
use crate::replication::state::State;
use quorate_model::datastore::layout::{Layout, LayoutPaths, initial_paths};
use quorate_model::request::error::RequestError;
use smol_str::SmolStr;

impl LeaderRole {
    /// Makes the nodes node-local that the YANG modules mark, once in each term. This only copies data,
    /// so it does not wait for members.
    pub(super) fn adopt_marked_paths(&mut self, ctx: &mut AgentContext) {
        let Some(head) = ctx.head.state().filter(|_| !self.term_state.has_adopted_paths) else {
            return;
        };
        let is_up = head
            .member(ctx.parameters.incarnation)
            .is_some_and(|member| member.boot == ctx.parameters.boot);
        if !is_up || head.confirmed.is_some() {
            return;
        }
        let current = head.running.layout_paths();
        let paths = Layout::fitted(&ctx.schema, &current).paths().clone();
        self.term_state.has_adopted_paths = paths == current || {
            let request = ctx.core.next_request_header(
                Author::Agent(AgentTask::Membership),
                SmolStr::default(),
                ctx.core.now.wall,
            );
            propose(ctx, Body::Layout { request, change: LayoutChange::Paths(paths) }).is_ok()
        };
    }
}

/// Makes the nodes node-local that are marked with `initially-local`, if the cluster has never had a
/// second member. That member must not start with the addresses of the first one.
///
/// # Errors
/// The layout cannot change now, so nobody may join.
pub(super) fn adopt_initial_layout(ctx: &mut AgentContext) -> Result<(), RequestError> {
    let head = ctx.head.expect_state();
    if head.next_incarnation > 2 {
        return Ok(());
    }

    let current = head.running.layout_paths();
    let requested = [current.clone(), initial_paths(&ctx.schema)].concat();
    if requested == current {
        return Ok(());
    }
    let paths = Layout::fitted(&ctx.schema, &requested).paths().clone();
    if paths == current {
        return Ok(());
    }

    // The end of an unconfirmed commit would restore the earlier layout.
    if let Some(pending) = pending_commit(head) {
        return Err(errors::in_use(errors::pending_commit_message(&pending, None)));
    }

    let author = Author::Agent(AgentTask::Membership);
    let request = ctx.core.next_request_header(author, SmolStr::default(), ctx.core.now.wall);
    match propose(ctx, Body::Layout { request, change: LayoutChange::Paths(paths) }) {
        Ok(_) => Ok(()),
        Err(error) => Err(errors::not_proposed(&error)),
    }
}

/// Returns the change for the log, or `None` if the request would change nothing.
pub(super) fn layout_change(
    ctx: &AgentContext,
    request: &LeaderRequest,
    change: LayoutChange,
) -> Result<Option<LayoutChange>, RequestError> {
    let head = ctx.head.state().ok_or_else(errors::no_leader)?;
    // The end of an unconfirmed commit would restore the earlier layout.
    check_not_blocked(head, request.session())?;
    match change {
        LayoutChange::Paths(paths) => {
            Ok(changed_layout(ctx, head, &paths)?.map(LayoutChange::Paths))
        }
        LayoutChange::Forget(name) if head.member_named(&name).is_some() => Err(
            errors::invalid_value(format!("{name} is a member, so its node-local data are in use")),
        ),
        LayoutChange::Forget(name) if head.has_view(&name) => Ok(Some(LayoutChange::Forget(name))),
        LayoutChange::Forget(name) => {
            Err(errors::invalid_value(format!("the cluster has no node-local data of {name}")))
        }
    }
}

fn changed_layout(
    ctx: &AgentContext,
    head: &State,
    changes: &LayoutPaths,
) -> Result<Option<LayoutPaths>, RequestError> {
    let layout = Layout::changed(&ctx.schema, head.running.layout(), changes)
        .map_err(errors::invalid_value)?;
    let paths = layout.paths().clone();
    if paths == head.running.layout_paths() {
        return Ok(None);
    }
    // Edits must reach the members for which they were accepted.
    if let Some(shared) = head.candidate.as_ref().filter(|_| ctx.shares_candidate()) {
        let footprint = shared.candidate.footprint();
        let mut layouts = head.running.layout().into_iter().chain([&layout]);
        if layouts.any(|one| one.has_local_data_in(&ctx.schema, footprint)) {
            return Err(errors::in_use(shared.editors.changes_at(ctx.now.wall).lock_refusal()));
        }
    }
    // A disconnected member may be using provisional data.
    if let Some(member) = absent_member(ctx, head) {
        let why = if ctx.peers.has_diverged(member.incarnation) {
            "has other data than the leader"
        } else {
            "is not connected"
        };
        let message = format!(
            "the layout can change only while all members are there, but {} {why}",
            member.name
        );
        return Err(errors::resource_denied("quorate:member-unreachable", message));
    }
    head.running
        .with_layout(&ctx.schema, layout, &head.member_names())
        .map_err(errors::operation_failed)?;
    Ok(Some(paths))
}
