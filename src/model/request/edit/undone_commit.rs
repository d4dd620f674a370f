//! A candidate whose base contains a confirmed commit that has been undone (RFC 6241, 8.4.1).

use super::changes::{ChangeKind, TreeChange, changes, moves};
use super::path_edit::{combined, key_of};
use crate::base::ids::Revision;
use crate::base::limits::EVALUATION_STEPS_AT_ONCE;
use crate::base::steps::Steps;
use crate::datastore::candidate::Candidate;
use crate::datastore::edit::explicit_data::ExplicitData;
use crate::datastore::footprint::Footprint;
use crate::request::instances::{content_at, instance_steps, part_of};
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{KeyPath, Tree, diff};
use crate::yang::validate::preview;

/// The steps to find the nodes of the undone commit whose `when` the later edits have made false.
const PREVIEW_STEPS_MAX: u64 = 16 * EVALUATION_STEPS_AT_ONCE;

/// Returns a candidate on `running` that has only the edits of `edited`. Entries and containers in
/// which they have written are created again, without their other content.
pub fn edits_alone(
    schema: &Schema,
    edited: &Candidate,
    revision: Revision,
    running: &Tree,
) -> Candidate {
    // Such edits have replaced the whole datastore.
    if let ExplicitData::Everything = edited.explicit() {
        return with_base(schema, edited, revision, running);
    }

    // Against this tree, a value that an edit has set counts even if the undone commit had it too.
    let is_conditional =
        |path: &KeyPath| path.0.iter().any(|(node, _)| !schema.node(*node).whens.is_empty());
    let is_retracted = |path: &KeyPath| is_conditional(path) && !edited.explicit().has(path);
    let written = edited.written_values(schema).filter(|path| !is_retracted(path));
    let mut start = Candidate::new(edited.base_revision(), edited.base());
    start.delete(schema, edited.deletions().chain(written));

    let attempt = || {
        let later = changes(schema, start.tree(), edited.tree()).ok()?;

        // The undone commit may be large, and only a move depends on its order.
        let has_moves = later.iter().any(|change| matches!(change.kind, ChangeKind::Moved { .. }));
        let tried = if has_moves { edited.base() } else { running };
        let undone = UndoneOrder::detect(schema, running, tried)?;
        let kept = later.into_iter().filter_map(|change| undone.independent(change));
        let edit = combined(schema, kept.flat_map(|it| it.edits(schema))).ok()?;

        let mut result = Candidate::new(revision, running);
        result.delete(schema, edited.deletions());
        result.restore(schema, &edit).ok()?;
        result.drop_noop_edits(schema);
        Some(result)
    };
    attempt().unwrap_or_else(|| edited.yielding_to(schema, revision, running))
}

/// The effect of the undone commit on the lists that the user orders.
struct UndoneOrder<'a> {
    schema: &'a Schema,
    running: &'a Tree,
    tried: &'a Tree,
    /// The lists whose earlier entries it has moved.
    reordered: Vec<(InstancePath, NodeId)>,
}

impl<'a> UndoneOrder<'a> {
    fn detect(schema: &'a Schema, running: &'a Tree, tried: &'a Tree) -> Option<Self> {
        let mut order = Self { schema, running, tried, reordered: Vec::new() };
        for TreeChange { parent, node, kind } in moves(schema, running, tried).ok()? {
            let ChangeKind::Moved { entry, .. } = kind else { continue };
            let list = (parent, node);
            if order.has(running, &list, &entry) && order.reordered.last() != Some(&list) {
                order.reordered.push(list);
            }
        }
        Some(order)
    }

    /// Returns a later change in a form that brings nothing of the undone commit back, if there is one.
    fn independent(&self, change: TreeChange) -> Option<TreeChange> {
        let ChangeKind::Moved { entry, mut after } = change.kind else { return Some(change) };
        let list = (change.parent, change.node);

        // Trees do not show which entries an edit has moved, so the two orders cannot be told apart.
        let is_old = self.has(self.tried, &list, &entry);
        if is_old && (self.reordered.contains(&list) || !self.has(self.running, &list, &entry)) {
            return None;
        }

        // An entry of the undone commit is gone, so the nearest earlier one marks the place.
        let is_gone =
            |it: &Selector| self.has(self.tried, &list, it) && !self.has(self.running, &list, it);
        if let Some(gone) = after.take_if(|it| is_gone(it)) {
            let content = content_at(self.schema, self.tried.root.as_ref(), &list.0.0)?;
            let all = part_of(self.schema, content, list.1, None);
            let earlier = instance_steps(self.schema, list.1, all).map(|step| step.selector);
            after = earlier
                .take_while(|it| *it != gone)
                .filter(|it| !is_gone(it) && *it != entry)
                .last();
        }

        let (parent, node) = list;
        Some(TreeChange { parent, node, kind: ChangeKind::Moved { entry, after } })
    }

    fn has(&self, tree: &Tree, (parent, node): &(InstancePath, NodeId), entry: &Selector) -> bool {
        let key = key_of(self.schema, &InstanceStep { node: *node, selector: entry.clone() });
        let content = content_at(self.schema, tree.root.as_ref(), &parent.0);
        content.is_some_and(|it| part_of(self.schema, it, *node, key.as_ref()).is_some())
    }
}

/// Returns a candidate on `running` whose commit applies all that `edited` shows, including the
/// undone commit.
pub fn with_base(
    schema: &Schema,
    edited: &Candidate,
    revision: Revision,
    running: &Tree,
) -> Candidate {
    // The commit removes nodes with a false `when` only if running has them. If the steps are used up,
    // it names the others in an error.
    let stays = |path: &KeyPath| Ok(edited.explicit().has(path) || running.has(path));
    let steps = Steps::only(PREVIEW_STEPS_MAX);
    let tree = preview(schema, [edited.base(), edited.tree()], &stays, &|_| true, &steps);
    let tree = tree.unwrap_or_else(|_| edited.tree().clone());

    let mut footprint = edited.footprint().clone();
    footprint.union(&Footprint::from_diff(schema, running, &diff(running, &tree)));
    Candidate::from_parts(revision, running.clone(), tree, footprint, edited.explicit().clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datastore::apply::apply_edit;
    use crate::datastore::testing::{edit, schema, show, tree};

    /// Checks what is left of `later` on `running`, after the commit `undone` is taken back.
    #[track_caller]
    fn check(running: &str, undone: &str, later: &str, expected: &str) {
        let (schema, running) = (schema(), tree(running));
        let tried = apply_edit(&schema, &running, &edit(undone)).unwrap().tree;
        let mut edited = Candidate::new(Revision(2), &tried);
        edited.edit(&schema, &edit(later)).unwrap();

        let committed = |candidate: Candidate| {
            let rebased = candidate.rebase(&schema, Revision(4), &running).unwrap();
            assert_eq!(show(&schema, &rebased), show(&schema, candidate.tree()));
            show(&schema, &rebased)
        };
        assert_eq!(committed(edits_alone(&schema, &edited, Revision(3), &running)), expected);
        assert_eq!(
            committed(with_base(&schema, &edited, Revision(3), &running)),
            show(&schema, edited.tree())
        );
    }

    #[test]
    fn later_edits_stay_even_where_the_undone_commit_had_written() {
        check("", "c{x=1}", "c{d=1}", "c{d=1}");
        check("c{x=0}", "c{x=1}", "c{x=2}", "c{x=2}");
        check("c{x=0}", "c{x=1}", "c{x=1}", "c{x=1}");
        check("c{x=0}", "c{x=1}", "c{x:delete}", "");
        check("c{x=0}", "c{x:delete}", "c{x:remove d=1}", "c{d=1}");
        check("c{x=0}", "c{x:delete}", "c{d=1}", "c{x=0 d=1}");
    }

    #[test]
    fn an_entry_of_the_undone_commit_keeps_only_the_data_of_later_edits() {
        check("", "c{l[a]{v=1}}", "c{l[a]{in{a=1}}}", "c{l[a]{in{a=1}}}");
        check("", "c{l[a]{v=1 in{a=1}}}", "c{l[a]{v:delete}}", "");
        check("", "c{l[a]{v=1}}", "c{l[a] x=1}", "c{x=1}");
    }

    #[test]
    fn the_order_of_the_undone_commit_does_not_return() {
        let running = "c{u[a] u[b] u[c]}";
        check(running, "c{u[x]}", "c{u[d]}", "c{u[a] u[b] u[c] u[d]}");
        check(running, "c{u[x]}", "c{u[c]@first}", "c{u[c] u[a] u[b]}");
        check(running, "c{u[c]@first}", "c{u[d]@first}", "c{u[d] u[a] u[b] u[c]}");
        check(running, "c{u[x]@after=a}", "c{u[d]@after=x}", "c{u[a] u[d] u[b] u[c]}");
        check(running, "c{u[x]@first}", "c{u[d]@after=x}", "c{u[d] u[a] u[b] u[c]}");
        check(running, "c{u[c]@first}", "c{u[a]@last}", running);
    }
}
