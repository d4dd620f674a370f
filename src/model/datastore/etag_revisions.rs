//! Transaction ids: the revisions in which the root and the containers outside lists last changed.

use super::footprint::named::NamedPath;
use super::running::Running;
use crate::base::ids::Revision;
use crate::base::time::EventTime;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ContainerRef, KeyPath, Tree};
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A container outside lists, or `None` for the root.
pub type VersionedNode = Option<NodeId>;

/// The ids that a client has for some nodes. `None` stands for a text that is no id.
pub type ClientEtags = BTreeMap<VersionedNode, Option<Etag>>;

/// A transaction id. It stands for running as it was at one revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Etag {
    pub revision: Revision,
    /// A part of the lineage, because another history has the same revisions.
    pub lineage: u32,
}

impl Etag {
    /// Returns the id of a revision in the history with this lineage.
    pub fn new(revision: Revision, lineage: u128) -> Self {
        Self { revision, lineage: u32::try_from(lineage >> 96).unwrap_or_default() }
    }

    pub fn parse(text: &str) -> Option<Self> {
        let (revision, lineage) = text.split_once('-')?;
        Some(Self {
            revision: Revision(revision.parse().ok()?),
            lineage: u32::from_str_radix(lineage, 16).ok()?,
        })
    }
}

impl fmt::Display for Etag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:08x}", self.revision, self.lineage)
    }
}

/// The revision of the last change at or below each versioned node, in the view of any member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EtagRevisions {
    /// The revision for all nodes that `changed` lacks.
    since: Revision,
    changed: OrdMap<VersionedNode, Revision>,
}

/// `EtagRevisions` in a form that can be stored.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct NamedEtagRevisions(Revision, Vec<(NamedPath, Revision)>);

impl EtagRevisions {
    /// Returns the etag revisions of data that may all have changed in this revision.
    pub fn since(since: Revision) -> Self {
        Self { since, changed: OrdMap::new() }
    }

    pub fn revision_of(&self, node: VersionedNode) -> Revision {
        self.changed.get(&node).copied().unwrap_or(self.since)
    }

    /// Records the differences between a new revision and the one before it.
    pub fn record(&mut self, schema: &Schema, revision: Revision, before_after: [&Running; 2]) {
        let owners: BTreeSet<_> = before_after.iter().flat_map(|it| it.owners()).collect();
        let local = owners.into_iter().map(|owner| before_after.map(|it| it.local(owner)));
        for trees in local.chain([before_after.map(|it| it.shared.clone())]) {
            // With digests, `known_equal` is exact. So all members get the same result.
            let [before, after] = trees.each_ref().map(|it: &Tree| it.digest(schema));
            if before != after {
                self.record_below(
                    None,
                    revision,
                    trees.each_ref().map(|it| Some(it.root.as_ref())),
                );
            }
        }
    }

    /// The recursion is as deep as the schema.
    fn record_below(
        &mut self,
        node: VersionedNode,
        revision: Revision,
        before_after: [Option<ContainerRef<'_>>; 2],
    ) {
        if matches!(before_after, [Some(before), Some(after)] if before.known_equal(after)) {
            return;
        }
        self.changed.insert(node, revision);
        let [before, after] = before_after;
        for (id, new) in after.into_iter().flat_map(ContainerRef::containers) {
            self.record_below(
                Some(id),
                revision,
                [before.and_then(|it| it.container(id)), Some(new)],
            );
        }
        for (id, old) in before.into_iter().flat_map(ContainerRef::containers) {
            if after.and_then(|it| it.container(id)).is_none() {
                self.record_below(Some(id), revision, [Some(old), None]);
            }
        }
    }

    pub fn named(&self, schema: &Schema) -> NamedEtagRevisions {
        let path = |node| KeyPath(schema.path_to(node).into_iter().map(|id| (id, None)).collect());
        let named = self
            .changed
            .iter()
            .map(|(node, it)| (NamedPath::from_key_path(schema, &path(*node)), *it));
        NamedEtagRevisions(self.since, named.collect())
    }
}

impl NamedEtagRevisions {
    /// Returns the etag revisions of the nodes that the models have.
    pub fn resolve(&self, schema: &Schema) -> EtagRevisions {
        let node = |path: &NamedPath| Some(path.resolve(schema)?.0.last().map(|step| step.0));
        let changed = self.1.iter().filter_map(|(path, revision)| Some((node(path)?, *revision)));
        EtagRevisions { since: self.0, changed: changed.collect() }
    }
}

/// The transaction ids of one revision.
#[derive(Debug, Clone)]
pub struct Versions {
    /// The id of that revision itself.
    pub newest: Etag,
    pub etag_revisions: EtagRevisions,
    /// The time of the last line in the history.
    pub changed_at: EventTime,
}

impl Versions {
    /// Returns the id of a node.
    pub fn etag_of(&self, node: VersionedNode) -> Etag {
        Etag { revision: self.etag_revisions.revision_of(node), ..self.newest }
    }

    /// Returns whether a client with this id knows the node as it is now.
    pub(crate) fn is_current(&self, node: VersionedNode, etag: Option<Etag>) -> bool {
        let unchanged = self.etag_revisions.revision_of(node)..=self.newest.revision;
        etag.is_some_and(|it| it.lineage == self.newest.lineage && unchanged.contains(&it.revision))
    }
}
