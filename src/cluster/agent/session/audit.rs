//! Writes the audit line for each committed change.

use crate::agent::context::AgentContext;
use crate::agent::core::Phase;
use crate::agent::request::access_control::UnauditedChange;
use crate::agent::session::SessionRole;
use crate::limits::{PASSWORD_SEARCH_STEPS, UNLOGGED_CHANGES_MAX};
use crate::logging;
use crate::replication::entry::Body;
use crate::replication::state::history_marks;
use quorate_model::base::advice::shell_operand;
use quorate_model::base::ids::{Incarnation, LogIndex, Revision, TxId};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::running::Running;
use quorate_model::nacm::configuration::{Nacm, changed_rules, has_rules};
use quorate_model::nacm::rule::locks_everybody_out;
use quorate_model::state::audit::AUDIT;
use quorate_model::state::audit::paths::changed_paths;
use quorate_model::yang::tree::Tree;
use smol_str::SmolStr;
use std::collections::VecDeque;

/// Logged if a change is too large to check at once whether it deletes hidden data.
const HIDDEN_DATA_UNKNOWN: &str = "unknown";

/// Details of a change that are available only while its entry is being applied.
#[derive(Clone, Copy)]
struct AuditedChange<'a> {
    /// The shared data before the change. The history does not keep them after a very large change.
    before: &'a Tree,
    hidden_data: Option<&'static str>,
}

impl SessionRole {
    /// Logs the new revision, if this member is its origin. The leader logs it if there is no origin, or if
    /// the origin is disconnected or far behind. Entries that are applied again after a start are not logged.
    pub(in crate::agent) fn audit_commit(
        &mut self,
        ctx: &mut AgentContext,
        index: LogIndex,
        before: &Running,
        body: &Body,
    ) {
        let revision = ctx.state.revision;
        let txid = body.request().map(|request| request.txid);
        let own = (ctx.parameters.incarnation, ctx.parameters.boot.counter);
        let is_origin = txid.is_some_and(|txid| (txid.incarnation, txid.boot) == own);
        // A member can be elected before it is ready. Only a single node leads while it replays its log.
        let leads = ctx.node.is_leader() && (ctx.phase == Phase::Ready || !ctx.peers.is_standalone);
        if !is_origin && !leads {
            return;
        }

        if let Some(txid) = txid.filter(|txid| ctx.peers.is_origin_connected(*txid)) {
            unaudited_changes(ctx, txid.incarnation).push_back(UnauditedChange {
                index,
                revision,
                txid,
            });
            return self.audit_for_origin(ctx, txid.incarnation, UNLOGGED_CHANGES_MAX);
        }

        let change = matches!(body, Body::Decision(_)).then(|| AuditedChange {
            before: &before.shared,
            hidden_data: txid.and_then(|txid| self.hidden_data_effect(ctx, txid, before)),
        });
        self.write_audit_line(ctx, change, revision, txid);
        if let Body::Level { .. } = body {
            logging::warn!(
                "access control is in force now: users without `admin = true` can read, but cannot \
                 change the configuration until rules in /nacm permit it"
            );
        }

        if let Body::Decision(_) = body {
            warn_of_lost_access(ctx, before);
        }

        if changed_rules(&ctx.schema, &before.shared, &ctx.state.running.shared)
            .is_some_and(locks_everybody_out)
        {
            logging::warn!(
                "no rule permits changes of /nacm any more: only a recovery session (root on the \
                 local socket) can change the access rules"
            );
        }
    }

    /// Logs the changes of an origin that is lost or far behind, except for the newest
    /// `keep_count`. If the origin logs such a change too, it gets two audit lines.
    pub(in crate::agent) fn audit_for_origin(
        &self,
        ctx: &mut AgentContext,
        origin: Incarnation,
        keep_count: usize,
    ) {
        while unaudited_changes(ctx, origin).len() > keep_count
            && let Some(UnauditedChange { revision, txid, .. }) =
                unaudited_changes(ctx, origin).pop_front()
        {
            self.log_commit(ctx, revision, Some(txid));
        }
    }

    /// Writes the line for a committed change. It contains no values other than keys.
    pub(super) fn log_commit(&self, ctx: &AgentContext, revision: Revision, txid: Option<TxId>) {
        self.write_audit_line(ctx, None, revision, txid);
    }

    /// Returns whether the newest change has deleted data that its user may not read. Only the
    /// origin knows the user's groups.
    fn hidden_data_effect(
        &self,
        ctx: &mut AgentContext,
        txid: TxId,
        before: &Running,
    ) -> Option<&'static str> {
        let request = &self.pending.get(&txid)?.request;
        let identity = request.session().map(|_| &request.identity)?;
        let requester = ctx.rights_cache.requester(identity)?;

        let steps = Steps::only(ctx.parameters.inline_steps_max);
        let Ok(rights) = requester.rights(&ctx.schema, &before.shared, &steps) else {
            return Some(HIDDEN_DATA_UNKNOWN);
        };
        let bytes_max = ctx.parameters.memory.rights();
        ctx.core.rights_cache.insert(identity, rights.as_ref(), bytes_max);
        let rights = rights.filter(|rights| !rights.may_read_everything())?;

        let after = &ctx.state.running;
        let local = before.owners().map(|name| [before.local(name), after.local(name)]);
        for [old, new] in local.chain([[before.shared.clone(), after.shared.clone()]]) {
            match rights.deletes_hidden([&old, &new], &steps) {
                Ok(false) => {}
                Ok(true) => return Some("deleted"),
                Err(Stopped) => return Some(HIDDEN_DATA_UNKNOWN),
            }
        }
        None
    }

    fn write_audit_line(
        &self,
        ctx: &AgentContext,
        change: Option<AuditedChange<'_>>,
        revision: Revision,
        txid: Option<TxId>,
    ) {
        let paths = || {
            let schema = ctx.state.models(&ctx.schema);
            let after = ctx.state.running_at(revision)?;
            if let Some(before) = ctx.state.running_at(Revision(revision.0.checked_sub(1)?)) {
                return Some(changed_paths(schema, before, after));
            }
            let [before, after] =
                [change?.before, &after.shared].map(|tree| Running::from(tree.clone()));
            Some(changed_paths(schema, &before, &after))
        };

        let line = ctx.state.history.iter().rev().find(|line| line.revision == revision);
        let source = txid.and_then(|txid| self.source_of(txid));
        let stored = line.and_then(|line| line.comment.as_deref());
        let (comment, _) = history_marks::split(stored);
        tracing::info!(
            target: AUDIT,
            user = line.map(|line| line.user.as_str()).filter(|user| !user.is_empty()),
            source = source.map(|source| source.host.as_str()),
            transport = source.map(|source| source.transport),
            transaction = txid.map(tracing::field::display),
            revision = revision.0,
            operation = source.map(|source| source.operation),
            comment,
            result = "ok",
            paths = paths(),
            hidden_data = change.and_then(|change| change.hidden_data),
            unchecked_by = history_marks::unchecked(stored),
            "change committed"
        );
    }
}

/// Warns if the newest commit has deleted all access rules or all passwords. Restoring a partial
/// backup that has lost its export marker does that.
fn warn_of_lost_access(ctx: &AgentContext, before: &Running) {
    let schema = ctx.state.models(&ctx.schema);
    let running = &ctx.state.running;

    // A commit changes the node-local data of one member at most.
    let has_changed =
        |name: &&SmolStr| !before.local_root(name).known_equal(&running.local_root(name));
    let owner = before.owners().chain(running.owners()).find(has_changed);
    let member = owner.map_or(ctx.state.name_of(ctx.parameters.incarnation), SmolStr::as_str);
    let [before, after] = [before, running].map(|data| data.view(member));

    let undo = || {
        let revision = ctx.state.revision.0.saturating_sub(1);
        match owner {
            _ if ctx.state.confirmed.is_some() => "cancel the confirmed commit".to_owned(),
            Some(name) => format!("quorate cluster rollback {revision} {}", shell_operand(name)),
            None => format!("quorate cluster rollback {revision}"),
        }
    };

    let has_rule_lists = |tree| Nacm::from_tree(schema, tree).is_some_and(Nacm::has_rule_lists);
    if has_rules(schema, &before) && !has_rules(schema, &after) {
        logging::warn!(
            undo = undo(),
            "a commit has deleted the access rules: only administrators can write now"
        );
    } else if has_rule_lists(&before) && !has_rule_lists(&after) {
        logging::warn!(
            undo = undo(),
            "a commit has deleted the access rules: only the defaults apply"
        );
    }

    let has_passwords = |tree| schema.has_passwords(tree, &Steps::only(PASSWORD_SEARCH_STEPS)).ok();
    if has_passwords(&after) == Some(false) && has_passwords(&before) == Some(true) {
        logging::warn!(undo = undo(), "a commit has deleted all passwords");
    }
}

fn unaudited_changes(
    ctx: &mut AgentContext,
    origin: Incarnation,
) -> &mut VecDeque<UnauditedChange> {
    let applied = ctx.peers.applied_by(origin);
    let changes = ctx.peers.unaudited_changes.entry(origin).or_default();
    changes.drain(..changes.partition_point(|change| change.index <= applied));
    changes
}
