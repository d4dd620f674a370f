//! Applies log entries that change which data are node-local, and whose they are (PROTOCOL D2, D6).

use super::{Applied, ApplyContext, Effect, add_history_note, deduplicate};
use crate::level::ONE_CANDIDATE;
use crate::replication::entry::{LayoutChange, RequestHeader};
use crate::replication::state::{HistoryRecord, State};
use crate::rules::Rule;
use quorate_model::base::ids::Revision;
use quorate_model::datastore::layout::{DataClass, Layout};
use quorate_model::datastore::running::Running;
use quorate_model::yang::tree::Tree;
use smol_str::SmolStr;
use std::sync::Arc;

/// Applies a change of the layout. It changes the view of no member. But it makes a revision, because
/// changes that were evaluated before it would be divided wrongly.
pub(in crate::replication) fn change_layout(
    state: &mut State,
    request: &RequestHeader,
    change: &LayoutChange,
    ctx: ApplyContext<'_>,
) -> Applied {
    if deduplicate(state, request) {
        return Applied::Duplicate;
    }
    let (schema, mut running) = (state.models(ctx.schema), state.running.clone());
    let comment = match change {
        LayoutChange::Paths(paths) => {
            let layout = match Layout::read(schema, paths) {
                Ok(layout) => layout,
                Err(reason) => return Applied::Unreadable(reason),
            };
            // An empty configuration need not be valid, so no member's view is known to be valid.
            let members =
                if state.revision == Revision(0) { Vec::new() } else { state.member_names() };
            let Ok(moved) = running.with_layout(schema, layout, &members) else {
                return Applied::Void;
            };
            running = moved;
            if !ctx.rules.hold(Rule::CopyAtMove) {
                let others =
                    state.members.iter().filter(|it| it.incarnation != request.txid.incarnation);
                let nothing = Tree::empty(running.shared.seed);
                running = others.fold(running, |all, other| all.with_local(&other.name, &nothing));
            }
            describe_layout(&running)
        }
        LayoutChange::Forget(name)
            if state.member_named(name).is_none() && running.forget(name) =>
        {
            format!("the node-local data of {name} were deleted")
        }
        LayoutChange::Forget(_) => return Applied::Void,
    };
    let effect = set_running(state, running);
    state.applied_requests.insert(request.txid);
    add_history_note(state, request, comment);
    Applied::Done(effect)
}

/// Lets a member keep its node-local data under a new name. Earlier revisions are forgotten, because
/// they have these data under the old one.
pub(in crate::replication) fn rename_member(state: &mut State, old: &str, new: &str) -> Effect {
    if state.running.layout().is_none() || old == new {
        return Effect::default();
    }
    state.confirmed.iter_mut().for_each(|pending| pending.base.rename(old, new));
    let has_level = state.level >= ONE_CANDIDATE;
    if let Some(shared) = state.candidate.as_mut().filter(|it| has_level && it.member == old) {
        Arc::make_mut(shared).member = new.into();
    }
    let mut running = state.running.clone();
    running.rename(old, new);
    let effect = set_running(state, running);
    state.kept_revisions.keep_newest(0);
    state.push_history(HistoryRecord {
        number: 0,
        revision: state.revision,
        txid: None,
        session: None,
        user: SmolStr::default(),
        // The entry has no time.
        at: state.history.back().map(|line| line.at).unwrap_or_default(),
        origin: new.into(),
        comment: Some(format!("{old} was renamed to {new}")),
        message_id: None,
    });
    effect
}

/// Makes a revision, unless running still waits for its first configuration.
fn set_running(state: &mut State, running: Running) -> Effect {
    if state.revision == Revision(0) {
        state.running = running;
        return Effect::default();
    }
    Effect { revision: Some(state.push_revision(running, 0)), has_new_models: false }
}

/// Returns the line for the history. It has a bounded length.
fn describe_layout(running: &Running) -> String {
    match running.layout_paths().iter().filter(|(_, class)| *class == DataClass::Local).count() {
        0 => "layout: everything is shared".to_owned(),
        1 => "layout: 1 node-local path".to_owned(),
        count => format!("layout: {count} node-local paths"),
    }
}
