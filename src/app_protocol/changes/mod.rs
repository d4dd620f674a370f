//! A change of running as the requests `validate`, `prepare` and `commit` contain it.

pub(crate) mod losses;
pub(crate) mod paths;
#[cfg(test)]
pub(super) mod tests;

use self::losses::Losses;
use self::paths::Deletion;
use super::attach::{Attach, ChangeForm, Subscription};
use super::planted_bugs::{Bug, is_planted};
use super::state::key_name;
use crate::limits::APPLICATION_PART_BYTES;
use quorate_model::api::change::{ItemKind, NodeItem, each_deletion, each_item};
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::request::keyed_path::PathKeys;
use quorate_model::yang::changes::{
    ChangedContent, ChangedInstance, Effect, PreviousEntry, Unchanged,
};
use quorate_model::yang::json::print::{JsonPrinter, push_string, push_value};
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{NodeId, Schema};
use quorate_model::yang::tree::diff_for_deletions;
use quorate_model::yang::tree::{Container, Diff, EntriesRef, Tree, diff_within};
use quorate_model::yang::xpath::{
    Baseline, DefaultSearch, EvaluationError, Influences, ReportedTree, RetrievalMode, XpathNode,
};
use std::collections::BTreeSet;

/// A request with a change.
pub(crate) struct ChangeRequest<'a> {
    pub(crate) schema: &'a Schema,
    pub(crate) attach: &'a Attach,
    pub(crate) id: u64,
    pub(crate) method: &'a str,
    /// The other parameters, as for `last_line`. Each part repeats them.
    pub(crate) members: &'a str,
    pub(crate) before: &'a Tree,
    pub(crate) after: &'a Tree,
    /// Set for a full sync. Before it, not even defaults exist.
    pub(crate) full_sync: Option<&'a FullSyncExtras>,
}

/// The deletions and the loss marks that a full sync carries in addition to the configuration.
#[derive(Debug, Clone, Default)]
pub(crate) struct FullSyncExtras {
    /// The nodes of these versions that are no longer configured.
    pub(crate) earlier_versions: Vec<Tree>,
    /// True if only their items count, because the library deletes the entries itself.
    pub(crate) skips_entries: bool,
    pub(crate) repeated: Vec<Deletion>,
    pub(crate) lost: Losses,
}

/// One of the two walks through a change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// A default that goes out of use counts as a deletion.
    Deletions,
    Others,
}

/// An earlier configuration, and its difference from the one after the change.
struct ComparedVersion<'a> {
    tree: &'a Tree,
    difference: Diff,
}

/// Receives a chunk of a long text. An error ends the work.
pub(crate) type ChunkSink<'a> = &'a mut dyn FnMut(Vec<u8>) -> Result<(), Stopped>;

/// Collects the elements of `changes`, and divides them into parts.
struct PartWriter<'a> {
    request: &'a ChangeRequest<'a>,
    sink: ChunkSink<'a>,
    /// The elements of `changes` that no part contains.
    text: Vec<u8>,
    /// The subscription whose element is open in `text`.
    open: Option<usize>,
    /// The deletions so far, with their subscriptions, if one can come from several versions.
    deleted: Option<BTreeSet<(usize, String)>>,
}

/// Writes the entries of one subscription.
struct EntryWriter<'a, 'p, 'w> {
    parts: &'p mut PartWriter<'w>,
    subscription: usize,
    pass: Pass,
    /// The configuration before and after the change, with its defaults.
    before_after: [ReportedTree<'a>; 2],
    path: InstancePath,
    keys: &'a PathKeys,
    influences: &'a Influences,
    /// True if data outside the entries have changed that can change their defaults.
    compares_all: bool,
    /// True if the subscription is for a container. Its defaults are enough to make it exist.
    is_container: bool,
}

/// A container or list entry before and after the change.
type Both = [Option<XpathNode>; 2];

impl ChangeRequest<'_> {
    /// Gives the lines of the parts to `sink`, and returns the rest of `changes` for `last_line`. It
    /// is empty only if the change touches no subscription.
    ///
    /// # Errors
    /// The steps are used up, or `sink` has failed.
    pub(crate) fn write(&self, steps: &Steps<'_>, sink: ChunkSink<'_>) -> Result<Vec<u8>, Stopped> {
        let difference = diff_within(self.before, self.after, steps)?;
        let change = ComparedVersion { tree: self.before, difference };
        let missed = self.missed_versions(steps)?;
        let deleting =
            if self.full_sync.is_some() { &*missed } else { std::slice::from_ref(&change) };

        let may_repeat = self.full_sync.is_some_and(|it| missed.len() + it.repeated.len() > 1);
        let deleted = may_repeat.then(BTreeSet::new);
        let mut parts = PartWriter { request: self, sink, text: Vec::new(), open: None, deleted };
        for (pass, at) in self.order() {
            match pass {
                Pass::Deletions => {
                    parts.repeat_deletions(at)?;
                    deleting.iter().try_for_each(|it| parts.walk(at, pass, it, steps))?;
                }
                Pass::Others => parts.walk(at, pass, &change, steps)?,
            }
        }
        parts.close();
        Ok(parts.text)
    }

    /// Compares the versions whose deletions come with a full sync. After a long absence, their
    /// whole differences would take as much memory as running.
    fn missed_versions(&self, steps: &Steps<'_>) -> Result<Vec<ComparedVersion<'_>>, Stopped> {
        let Some(full_sync) = self.full_sync.filter(|it| !it.earlier_versions.is_empty()) else {
            return Ok(Vec::new());
        };

        // A new value of such a leaf can put a default out of use.
        let mut influential = BTreeSet::new();
        let mut are_known = true;
        for subscription in &self.attach.subscriptions {
            match subscription.influences.anchors() {
                Some(anchors) => influential.extend(anchors.map(|(node, _)| node)),
                None => are_known = false,
            }
        }

        let is_plain = |node| are_known && !influential.contains(&node);
        let mut versions = Vec::new();
        for tree in &full_sync.earlier_versions {
            let difference = diff_for_deletions([tree, self.after], &is_plain, steps)?;
            versions.push(ComparedVersion { tree, difference });
        }
        Ok(versions)
    }

    /// Returns the walks in their order, each with its subscription.
    fn order(&self) -> Vec<(Pass, usize)> {
        let all = 0..self.attach.subscriptions.len();
        let mut order: Vec<_> = if self.attach.deletes_backwards() {
            let deletions = all.clone().rev().map(|at| (Pass::Deletions, at));
            deletions.chain(all.map(|at| (Pass::Others, at))).collect()
        } else {
            all.flat_map(|at| [(Pass::Deletions, at), (Pass::Others, at)]).collect()
        };

        if is_planted(Bug::DeletionsLast) {
            order.sort_by_key(|(pass, _)| *pass == Pass::Deletions);
        }
        order
    }
}

/// Returns the line of a request itself. `members` are its other parameters, each followed by a comma.
pub(crate) fn last_line(id: u64, method: &str, members: &str, changes: &[u8]) -> Vec<u8> {
    line(&format!("\"id\":{id},\"method\":\"{method}\",\"params\":{{{members}"), changes)
}

fn line(head: &str, changes: &[u8]) -> Vec<u8> {
    [b"{\"jsonrpc\":\"2.0\",", head.as_bytes(), b"\"changes\":[", changes, b"]}}\n"].concat()
}

impl PartWriter<'_> {
    /// Writes the entries or items of one subscription that belong to a pass.
    fn walk(
        &mut self,
        at: usize,
        pass: Pass,
        before: &ComparedVersion<'_>,
        steps: &Steps<'_>,
    ) -> Result<(), Stopped> {
        let ChangeRequest { schema, attach, after, full_sync, .. } = *self.request;
        let Some(subscription) = attach.subscriptions.get(at) else { return Ok(()) };
        if subscription.form == ChangeForm::Items {
            return self.items((at, subscription), pass, before, steps);
        }

        if pass == Pass::Deletions && full_sync.is_some_and(|it| it.skips_entries) {
            return Ok(());
        }

        let Subscription { path, keys, influences, .. } = subscription;
        let trees = [before.tree, after];
        let before_after =
            trees.map(|it| ReportedTree::new(schema, it, RetrievalMode::ReportAll, None, steps));
        let mut roots = before_after.each_ref().map(|side| Some(side.root()));
        roots[0].take_if(|_| full_sync.is_some() && pass == Pass::Others);

        let mut entries = EntryWriter {
            parts: self,
            subscription: at,
            pass,
            before_after,
            path: InstancePath::default(),
            keys,
            influences,
            compares_all: false,
            is_container: path.last().is_some_and(|node| schema.node(*node).list().is_none()),
        };
        entries.descend(path, roots, ChangedContent::from_diff(trees, &before.difference))
    }

    fn items(
        &mut self,
        (at, Subscription { path: within, keys, influences, .. }): (usize, &Subscription),
        pass: Pass,
        ComparedVersion { tree: before, difference }: &ComparedVersion<'_>,
        steps: &Steps<'_>,
    ) -> Result<(), Stopped> {
        let ChangeRequest { schema, after, .. } = *self.request;
        let before_after = [*before, after];
        let visit = &mut |item: NodeItem<'_>| {
            steps.take(1)?;
            let is_due = (item.kind == ItemKind::Deleted) == (pass == Pass::Deletions);
            if !is_due || !keys.allow(schema, item.path) || !self.begin(at, pass, item.path)? {
                return Ok(());
            }

            let (op, default) = match item.kind {
                ItemKind::Created => ("created", None),
                ItemKind::Deleted => {
                    let mode = RetrievalMode::ReportAll;
                    let mut reported = ReportedTree::new(schema, after, mode, None, steps);
                    ("deleted", default_at(&mut reported, item.path)?)
                }
                ItemKind::Modified => ("modified", None),
                ItemKind::Moved => ("moved", None),
            };
            self.write_previous(item.path, item.previous);
            self.end_item(item.path, op, [item.old, item.new, default]);
            Ok(())
        };
        match pass {
            Pass::Deletions => {
                each_deletion(
                    schema,
                    ChangedContent::from_diff(before_after, difference),
                    within,
                    steps,
                    visit,
                )?;
            }
            Pass::Others => each_item(schema, before_after, difference, within, visit)?,
        }

        let baseline = Baseline::Known;
        let search =
            DefaultSearch { schema, within, influences, before_after, difference, baseline };
        search.run(steps, &mut |path, [old, new]| {
            let is_due = new.is_none() == (pass == Pass::Deletions);
            if is_due && keys.allow(schema, path) && self.begin(at, pass, path)? {
                self.end_item(path, "default", [old, new, None]);
            }
            Ok(())
        })
    }

    /// Writes the deletions of a subscription that the application gets once more.
    fn repeat_deletions(&mut self, at: usize) -> Result<(), Stopped> {
        let ChangeRequest { attach, full_sync, .. } = *self.request;
        let Some((subscription, full_sync)) = attach.subscriptions.get(at).zip(full_sync) else {
            return Ok(());
        };

        for deletion in full_sync.repeated.iter().filter(|it| it.is_of(subscription)) {
            if self.is_new_deletion(at, &deletion.path) {
                self.separate(at)?;
                self.text.extend_from_slice(deletion.text.as_bytes());
            }
        }
        Ok(())
    }

    fn is_new_deletion(&mut self, at: usize, path: &str) -> bool {
        self.deleted.as_mut().is_none_or(|deleted| deleted.insert((at, path.to_owned())))
    }

    /// Begins the next entry or item of a subscription, up to the value of its `path`. Returns false
    /// for a deletion that is written already.
    fn begin(&mut self, at: usize, pass: Pass, path: &InstancePath) -> Result<bool, Stopped> {
        let path = path_text::print(self.request.schema, path);
        if pass == Pass::Deletions && !self.is_new_deletion(at, &path) {
            return Ok(false);
        }

        self.separate(at)?;
        self.text.extend_from_slice(b"{\"path\":");
        push_string(&mut self.text, &path);
        Ok(true)
    }

    /// Writes what precedes the next entry or item of a subscription.
    fn separate(&mut self, subscription: usize) -> Result<(), Stopped> {
        if self.text.len() >= APPLICATION_PART_BYTES {
            let ChangeRequest { id, method, members, .. } = self.request;
            let head = format!(
                "\"method\":\"part\",\"params\":{{\"request\":{id},\"method\":\"{method}\",{members}"
            );
            self.close();
            (self.sink)(line(&head, &self.text))?;
            self.text.clear();
        }
        match (self.open.replace(subscription), self.request.attach.subscriptions.get(subscription))
        {
            (open, Some(Subscription { text, form, index, .. })) if open != Some(subscription) => {
                let index = index.unwrap_or(subscription);
                let end = if open.is_some() { "]}," } else { "" };
                let name = if *form == ChangeForm::Items { "items" } else { "entries" };
                let head = format!("{end}{{\"subscription\":{index},\"path\":");
                self.text.extend_from_slice(head.as_bytes());
                push_string(&mut self.text, text);
                self.text.extend([",\"", name, "\":["].into_iter().flat_map(str::bytes));
            }
            _ => self.text.push(b','),
        }
        Ok(())
    }

    /// Ends the open element of `changes`.
    fn close(&mut self) {
        if self.open.take().is_some() {
            self.text.extend_from_slice(b"]}");
        }
    }

    /// Writes the member `previous` of the entry at `path`.
    fn write_previous(&mut self, path: &InstancePath, previous: Option<PreviousEntry>) {
        let Some(PreviousEntry(selector)) = previous else { return };
        self.text.extend_from_slice(b",\"previous\":");
        let mut path = path.clone();
        match path.0.pop().zip(selector) {
            Some((own, selector)) => push_string(
                &mut self.text,
                &path_text::print(self.request.schema, &path.child(own.node, selector)),
            ),
            None => self.text.extend_from_slice(b"null"),
        }
    }

    /// Writes the rest of an item. `values` are `old`, `new` and `default`.
    fn end_item(&mut self, path: &InstancePath, op: &str, values: [Option<&str>; 3]) {
        self.text.extend_from_slice(b",\"op\":");
        push_string(&mut self.text, op);
        for (name, value) in [",\"old\":", ",\"new\":", ",\"default\":"].into_iter().zip(values) {
            if let Some((value, step)) = value.zip(path.0.last()) {
                self.text.extend_from_slice(name.as_bytes());
                push_value(&mut self.text, self.request.schema, step.node, value);
            }
        }
        self.text.push(b'}');
    }
}

impl<'a> EntryWriter<'a, '_, '_> {
    /// Follows the rest of the path.
    fn descend(
        &mut self,
        rest: &[NodeId],
        at: Both,
        content: ChangedContent<'a>,
    ) -> Result<(), Stopped> {
        let owner = self.path.0.last().map(|step| step.node);
        let outer = self.compares_all;
        self.compares_all |=
            content.diff.is_some_and(|diff| self.influences.have_changed(owner, diff));
        let visited = self.child(rest, at, content);
        self.compares_all = outer;
        visited
    }

    /// Visits the instances of the next node of the path.
    fn child(
        &mut self,
        rest: &[NodeId],
        at: Both,
        content: ChangedContent<'a>,
    ) -> Result<(), Stopped> {
        let Some((&node, rest)) = rest.split_first() else { return self.entry(at, false, None) };
        let lists @ [old, new] = content.before_after.map(|side| side?.list(node));
        // A list that only one side has belongs to one pass.
        let needed = if self.pass == Pass::Deletions { old } else { new };
        if needed.is_none() && old.or(new).is_some() {
            return Ok(());
        }
        for ((side, parent), list) in self.before_after.iter_mut().zip(at).zip(lists) {
            if let Some(parent) = list.and(old.xor(new)).and(parent).filter(|_| rest.is_empty()) {
                side.share_defaults(parent, node).map_err(stopped)?;
            }
        }
        let mut unchanged = Unchanged::Skipped;
        if self.compares_all && (self.pass == Pass::Others || self.is_container) {
            unchanged = Unchanged::Included;
            self.before_after[0].steps.take_count(old.and(new).map_or(0, EntriesRef::len))?;
        }
        let schema = self.parts.request.schema;
        let is_implied = self.is_container
            && schema.node(node).is_non_presence_container()
            && content.before_after.iter().flatten().all(|side| side.get(node).is_none());
        for instance in content
            .instances(node, unchanged)
            .chain(is_implied.then(|| ChangedInstance::bare(node)))
        {
            self.before_after[0].steps.take(1)?;
            if !self.may_concern_pass(&instance, rest) {
                continue;
            }
            let inner = self.enter(at, &instance)?;
            match rest {
                _ if !self.keys.allow(schema, &self.path) => {}
                [] => self.entry(
                    inner,
                    instance.effect() == Effect::Moved,
                    instance.previous(schema, content),
                )?,
                _ => self.descend(rest, inner, instance.content)?,
            }
            self.leave(inner);
        }
        Ok(())
    }

    /// Returns false if nothing at or below an instance belongs to this pass. Only `entry` can decide
    /// that for a container, because of its defaults.
    fn may_concern_pass(&self, instance: &ChangedInstance<'a>, rest: &[NodeId]) -> bool {
        let [old, new] = instance.content.before_after.map(|side| side.is_some());
        match self.pass {
            _ if self.is_container => true,
            Pass::Deletions => old && !(new && rest.is_empty()),
            Pass::Others => new,
        }
    }

    fn enter(&mut self, mut at: Both, instance: &ChangedInstance<'a>) -> Result<Both, Stopped> {
        self.path.0.push(instance.step(self.parts.request.schema));
        for ((side, at), content) in
            self.before_after.iter_mut().zip(&mut at).zip(instance.content.before_after)
        {
            *at = match (*at, content, instance.key) {
                (Some(parent), Some(entry), Some(key)) => {
                    Some(side.enter_entry(parent, instance.node, key, entry))
                }
                (Some(parent), _, None) if content.is_some() || self.is_container => {
                    side.enter_container(parent, instance.node).map_err(stopped)?
                }
                _ => None,
            };
        }
        Ok(at)
    }

    fn leave(&mut self, entered: Both) {
        self.path.0.pop();
        let before_after =
            self.before_after.iter_mut().zip(entered).filter(|(_, node)| node.is_some());
        before_after.for_each(|(side, _)| side.leave());
    }

    fn entry(
        &mut self,
        entry: Both,
        is_moved: bool,
        previous: Option<PreviousEntry>,
    ) -> Result<(), Stopped> {
        if entry == [None; 2] || entry[1].is_none() != (self.pass == Pass::Deletions) {
            return Ok(());
        }
        if let ([Some(old), Some(new)], [before, after]) = (entry, &mut self.before_after)
            && (self.compares_all || self.is_container)
            && !is_moved
            && before.content(old).map_err(stopped)? == after.content(new).map_err(stopped)?
        {
            return Ok(());
        }
        if !self.parts.begin(self.subscription, self.pass, &self.path)? {
            return Ok(());
        }
        self.parts.write_previous(&self.path, previous);
        let (schema, out) = (self.parts.request.schema, &mut self.parts.text);
        let is_lost = |full_sync: &FullSyncExtras| full_sync.lost.include(schema, &self.path);
        if self.pass == Pass::Others && self.parts.request.full_sync.is_some_and(is_lost) {
            out.extend_from_slice(b",\"lost\":true");
        }
        let Some((own, enclosing)) = self.path.0.split_last() else { return Ok(()) };
        push_keys(out, schema, enclosing, own.node);
        let names: [&[u8]; 2] = [b",\"before\":", b",\"after\":"];
        for ((side, entry), name) in self.before_after.iter_mut().zip(entry).zip(names) {
            let Some(entry) = entry else { continue };
            let (content, defaults) = side.entry_content(entry, own.node).map_err(stopped)?;
            let steps = side.steps;
            out.extend_from_slice(name);
            JsonPrinter { schema, late: &side.late, out, progress: &mut |_| steps.take(1) }
                .members(
                    Some(own.node),
                    content.as_ref(),
                    defaults.as_ref().map(Container::as_ref),
                )?;
        }
        out.extend_from_slice(if is_moved { b",\"moved\":true}" } else { b"}" });
        Ok(())
    }
}

/// Appends the member `keys`, if the path above `list` contains list entries.
fn push_keys(out: &mut Vec<u8>, schema: &Schema, path: &[InstanceStep], list: NodeId) {
    let mut separator: &[u8] = b",\"keys\":{";
    for InstanceStep { node, selector } in path {
        let Selector::Keys(values) = selector else { continue };
        for (key, value) in schema.keys(*node).iter().zip(values) {
            out.extend_from_slice(std::mem::replace(&mut separator, b","));
            push_string(out, &key_name(schema, *key, list));
            out.push(b':');
            push_value(out, schema, *key, value);
        }
    }
    out.extend((separator == b",").then_some(b'}'));
}

/// Returns the default value that is in use at the path of a leaf that is not set.
fn default_at<'a>(
    tree: &mut ReportedTree<'a>,
    path: &InstancePath,
) -> Result<Option<&'a str>, Stopped> {
    let is_leaf = |(last, _): &(&InstanceStep, _)| {
        last.selector == Selector::None && !tree.schema.node(last.node).defaults().is_empty()
    };
    let Some((last, above)) = path.0.split_last().filter(is_leaf) else { return Ok(None) };
    let mut at = tree.root();
    for InstanceStep { node, selector } in above {
        let inner = if let Selector::Keys(values) = selector {
            let key = tree.schema.list_key(*node, values);
            let found = tree.stored(at).list(*node).and_then(|list| list.locate(&key));
            found.map(|(_, key, entry)| tree.enter_entry(at, *node, key, entry))
        } else {
            tree.enter_container(at, *node).map_err(stopped)?
        };
        let Some(inner) = inner else { return Ok(None) };
        at = inner;
    }
    tree.leaf(at, last.node).map_err(stopped)
}

/// Running is valid, so its `when` expressions are within their limits. Only the steps can end.
fn stopped(_: EvaluationError) -> Stopped {
    Stopped
}
