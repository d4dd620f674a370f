//! The paths of a change, for the list of what an application has not applied.

use super::{ChangeRequest, FullSyncExtras, last_line};
use crate::app_protocol::attach::{Attach, ChangeForm, Subscription};
use crate::limits::{CHANGED_NODES_MAX, UNAPPLIED_PATHS_MAX};
use quorate_model::base::cluster::unapplied::UnappliedChange;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::yang::path::InstanceStep;
use quorate_model::yang::path_text;
use quorate_model::yang::schema::{NodeKind, Schema};
use quorate_model::yang::tree::Tree;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};

/// The first entries and items of a change.
#[derive(Debug, Default)]
pub(crate) struct ChangedPaths {
    pub(crate) deletions: Vec<Deletion>,
    pub(crate) has_more_deletions: bool,
    pub(crate) others: Vec<(String, UnappliedChange)>,
    pub(crate) has_more_others: bool,
    /// The deletions inside entries that still exist. No `commit` can state them.
    pub(crate) inner: Vec<Deletion>,
    /// The answer to `PathQuery::Touched`.
    pub(crate) touched: Option<TouchedPaths>,
    /// The answer to `PathQuery::Nodes`.
    pub(crate) nodes: Option<ChangedNodes>,
}

/// The nodes that have changed inside modified entries.
#[derive(Debug, Default)]
pub(crate) struct ChangedNodes {
    pub(crate) by_entry: BTreeMap<String, BTreeSet<String>>,
    /// True if there are too many. Then none is listed.
    pub(crate) has_more: bool,
}

/// The listed paths that a change concerns.
#[derive(Debug, Default)]
pub(crate) struct TouchedPaths {
    /// Those at, above or below one of its entries and items.
    pub(crate) overlapped: BTreeSet<String>,
    /// Those that it has as entries.
    pub(crate) entries: BTreeSet<String>,
}

/// A deleted entry or item.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Deletion {
    pub(crate) path: String,
    /// The path of its subscription.
    pub(crate) subscription: String,
    pub(crate) is_item: bool,
    /// Its JSON in a `commit`. If that is empty, the deletion cannot be sent again.
    pub(crate) text: String,
}

/// A query for the paths of a change.
#[derive(Debug)]
pub(crate) enum PathQuery {
    /// All paths between two configurations.
    All([Tree; 2]),
    /// The nodes of earlier versions that a configuration lacks, or only those with these paths.
    Deleted { versions: Vec<Tree>, after: Tree, only: Option<BTreeSet<String>> },
    /// All paths between any of these versions and a configuration.
    Pending { versions: Vec<Tree>, after: Tree },
    /// The deleted nodes, with those inside entries.
    Missed { versions: Vec<Tree>, after: Tree },
    /// The changed nodes inside all modified entries or only these, and the answer to another query.
    Nodes {
        versions: Vec<Tree>,
        after: Tree,
        only: Option<BTreeSet<String>>,
        other: Option<Box<Self>>,
    },
    /// Those of these paths that a change concerns, and the answer to another query.
    Touched { before_after: [Tree; 2], listed: BTreeSet<String>, other: Option<Box<Self>> },
}

#[derive(Deserialize)]
struct PrintedLine<'a> {
    #[serde(borrow)]
    params: PrintedParameters<'a>,
}

#[derive(Deserialize)]
struct PrintedParameters<'a> {
    #[serde(borrow)]
    changes: Vec<PrintedSubscription<'a>>,
}

#[derive(Deserialize)]
struct PrintedSubscription<'a> {
    path: String,
    #[serde(borrow, alias = "items")]
    entries: Vec<&'a RawValue>,
}

#[derive(Deserialize)]
struct PrintedElement {
    path: String,
    op: Option<String>,
    #[serde(alias = "old")]
    before: Option<IgnoredAny>,
    #[serde(alias = "new")]
    after: Option<IgnoredAny>,
}

impl Deletion {
    /// Returns whether it belongs to this subscription.
    pub(in crate::app_protocol) fn is_of(&self, subscription: &Subscription) -> bool {
        self.subscription == subscription.text
            && self.is_item == (subscription.form == ChangeForm::Items)
    }
}

impl PathQuery {
    /// Returns the paths. It reads them from the text of a `commit`, so that they are exactly those
    /// that the application gets. That takes as long as printing them.
    pub(crate) fn run(&self, schema: &Schema, attach: &Attach) -> ChangedPaths {
        let (before, after, missed) = match self {
            Self::All([before, after]) => (before, after, None),
            Self::Pending { versions, after } => return pending(schema, attach, versions, after),
            Self::Missed { versions, after } => return missed(schema, attach, versions, after),
            Self::Touched { before_after, listed, other } => {
                let paths = other.as_ref().map(|it| it.run(schema, attach)).unwrap_or_default();
                return ChangedPaths {
                    touched: touched(schema, attach, before_after, listed),
                    ..paths
                };
            }
            Self::Nodes { versions, after, only, other } => {
                let paths = other.as_ref().map(|it| it.run(schema, attach)).unwrap_or_default();
                let nodes = changed_nodes(schema, attach, versions, after, only.as_ref());
                let too_many = ChangedNodes { has_more: true, ..ChangedNodes::default() };
                return ChangedPaths { nodes: Some(nodes.unwrap_or(too_many)), ..paths };
            }
            Self::Deleted { versions, after, .. } => {
                let earlier_versions = versions.clone();
                (
                    after,
                    after,
                    Some(FullSyncExtras { earlier_versions, ..FullSyncExtras::default() }),
                )
            }
        };

        let mut paths = ChangedPaths::default();
        let mut add = |subscription: &str, text: &str| self.add(subscription, text, &mut paths);
        // An error only says that no more paths are needed.
        each_element(schema, attach, [before, after], missed.as_ref(), &mut add)
            .unwrap_or_default();
        paths
    }

    /// Adds the path of an entry or item. The deletions come first.
    fn add(&self, subscription: &str, text: &str, paths: &mut ChangedPaths) -> Result<(), Stopped> {
        let element = PrintedElement::parse(text)?;
        match (element.change(), self) {
            (UnappliedChange::Delete, Self::Deleted { only: Some(only), .. })
                if !only.contains(&element.path) =>
            {
                Ok(())
            }
            (UnappliedChange::Delete, _) => paths.add_deletion(Deletion {
                path: element.path,
                subscription: subscription.to_owned(),
                is_item: element.op.is_some(),
                text: text.to_owned(),
            }),
            (change, Self::All(_)) => paths.add_other(element.path, change),
            _ => Err(Stopped),
        }
    }
}

/// Visits the text of each entry and item of a `commit`, with the path of its subscription.
fn each_element(
    schema: &Schema,
    attach: &Attach,
    [before, after]: [&Tree; 2],
    full_sync: Option<&FullSyncExtras>,
    visit: &mut dyn FnMut(&str, &str) -> Result<(), Stopped>,
) -> Result<(), Stopped> {
    let attach = &attach.clone().with_newest_protocol();
    let (id, method, members) = (0, "commit", "");
    let request = ChangeRequest { schema, attach, id, method, members, before, after, full_sync };

    let mut read = |line: Vec<u8>| {
        let PrintedLine { params } = serde_json::from_slice(&line).map_err(|_invalid| Stopped)?;
        params.changes.iter().try_for_each(|PrintedSubscription { path, entries }| {
            entries.iter().try_for_each(|text| visit(path, text.get()))
        })
    };
    let rest = request.write(&Steps::only(u64::MAX), &mut read)?;
    read(last_line(id, method, members, &rest))
}

/// Answers `PathQuery::Touched`. Its cost depends on the change, and not on the length of the list.
fn touched(
    schema: &Schema,
    attach: &Attach,
    [before, after]: &[Tree; 2],
    listed: &BTreeSet<String>,
) -> Option<TouchedPaths> {
    let mut touched = TouchedPaths::default();
    let mut visit = |_: &str, text: &str| {
        let PrintedElement { path, op, .. } = PrintedElement::parse(text)?;
        let above = path.match_indices('/').filter_map(|(end, _)| listed.get(path.get(..end)?));
        let later = listed.range(path.clone()..).take_while(|it| it.starts_with(&path));
        touched.overlapped.extend(above.chain(later.filter(|it| lies_in(it, &path))).cloned());
        touched.entries.extend(listed.get(&path).filter(|_| op.is_none()).cloned());
        Ok(())
    };
    each_element(schema, attach, [before, after], None, &mut visit).ok()?;
    Some(touched)
}

/// Answers `PathQuery::Nodes`.
fn changed_nodes(
    schema: &Schema,
    attach: &Attach,
    versions: &[Tree],
    after: &Tree,
    only: Option<&BTreeSet<String>>,
) -> Result<ChangedNodes, Stopped> {
    let (mut by_entry, mut count) = (BTreeMap::<String, BTreeSet<String>>::new(), 0);
    let mut count_one = || {
        count += 1;
        if count > CHANGED_NODES_MAX { Err(Stopped) } else { Ok(()) }
    };

    let mut as_entries = attach.clone();
    as_entries.subscriptions.retain(|it| it.form == ChangeForm::Entries);
    for version in versions {
        each_element(schema, &as_entries, [version, after], None, &mut |_, text| {
            let element = PrintedElement::parse(text)?;
            let is_wanted = only.is_none_or(|only| only.contains(&element.path));
            if is_wanted && element.change() == UnappliedChange::Modify {
                count_one()?;
                by_entry.entry(element.path).or_default();
            }
            Ok(())
        })?;

        each_element(schema, &entries_as_items(attach), [version, after], None, &mut |_, text| {
            let PrintedElement { path, op, .. } = PrintedElement::parse(text)?;
            let mut above = path.match_indices('/').filter_map(|(end, _)| path.get(..end));
            above.try_for_each(|entry| match by_entry.get_mut(entry) {
                Some(nodes) if op.as_deref() != Some("moved") => {
                    nodes.insert(path.clone());
                    count_one()
                }
                Some(_) | None => Ok(()),
            })
        })?;
    }
    Ok(ChangedNodes { by_entry, has_more: false })
}

/// Returns the registration with only its subscriptions for entries, and these in the form of items.
fn entries_as_items(attach: &Attach) -> Attach {
    let mut as_items = attach.clone();
    as_items.subscriptions.retain(|it| it.form == ChangeForm::Entries);
    as_items.subscriptions.iter_mut().for_each(|it| it.form = ChangeForm::Items);
    as_items
}

/// Answers `PathQuery::Pending`. A path can occur twice.
fn pending(schema: &Schema, attach: &Attach, versions: &[Tree], after: &Tree) -> ChangedPaths {
    let mut all = ChangedPaths::default();
    for version in versions {
        if all.deletions.len() + all.others.len() >= UNAPPLIED_PATHS_MAX {
            all.has_more_others = true;
            break;
        }

        let paths = PathQuery::All([version.clone(), after.clone()]).run(schema, attach);
        all.deletions.extend(paths.deletions);
        all.others.extend(paths.others);
        all.has_more_others |= paths.has_more_others;
    }
    all
}

/// Answers `PathQuery::Missed`. A leaf inside an entry does not count, because the entry shows that it is gone.
fn missed(schema: &Schema, attach: &Attach, versions: &[Tree], after: &Tree) -> ChangedPaths {
    let query =
        PathQuery::Deleted { versions: versions.to_vec(), after: after.clone(), only: None };
    let mut paths = query.run(schema, attach);

    let as_items = entries_as_items(attach);
    let is_inner = |item: &Deletion| {
        let steps = path_text::parse(schema, &item.path).map(|path| path.0).unwrap_or_default();
        let is_below = |it: &Subscription| item.is_of(it) && steps.len() > it.path.len();
        let is_leaf = |it: &InstanceStep| matches!(schema.node(it.node).kind, NodeKind::Leaf(_));
        as_items.subscriptions.iter().any(is_below) && !steps.last().is_some_and(is_leaf)
    };
    let is_listed = |item: &Deletion| {
        let mut listed = paths.deletions.iter().map(|it| &it.path);
        listed.any(|it| lies_in(it, &item.path) || lies_in(&item.path, it))
    };

    let items = query.run(schema, &as_items).deletions.into_iter();
    let inner = items.filter(|it| is_inner(it) && !is_listed(it));
    paths.inner = inner.map(|it| Deletion { text: String::new(), ..it }).collect();
    paths
}

/// Returns whether a path is `outer`, or one below it.
fn lies_in(path: &str, outer: &str) -> bool {
    path.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl ChangedPaths {
    fn add_deletion(&mut self, deletion: Deletion) -> Result<(), Stopped> {
        if self.deletions.len() >= UNAPPLIED_PATHS_MAX {
            self.has_more_deletions = true;
            self.has_more_others = true;
            return Err(Stopped);
        }
        self.deletions.push(deletion);
        Ok(())
    }

    fn add_other(&mut self, path: String, change: UnappliedChange) -> Result<(), Stopped> {
        // A new entry stands for its content.
        let last = self.others.last().filter(|(_, change)| *change == UnappliedChange::Create);
        if last.is_some_and(|(outer, _)| outer.ends_with(']') && lies_in(&path, outer)) {
            return Ok(());
        }

        if self.others.len() >= UNAPPLIED_PATHS_MAX {
            self.has_more_others = true;
            return Err(Stopped);
        }
        self.others.push((path, change));
        Ok(())
    }
}

impl PrintedElement {
    fn parse(text: &str) -> Result<Self, Stopped> {
        serde_json::from_str(text).map_err(|_invalid| Stopped)
    }

    fn change(&self) -> UnappliedChange {
        match (self.op.as_deref(), &self.before, &self.after) {
            (Some("deleted"), ..) | (None | Some("default"), _, None) => UnappliedChange::Delete,
            (Some("created"), ..) | (None, None, _) => UnappliedChange::Create,
            _ => UnappliedChange::Modify,
        }
    }
}
