//! The versions of the configuration that a device may hold. They show which deletions its application
//! has missed.

use crate::app_protocol::upgrade::outline::Outline;
use crate::limits::DEVICE_VERSIONS_MAX;
use quorate_model::base::ids::Revision;
use quorate_model::yang::tree::Tree;
use serde::{Deserialize, Serialize};

/// Running at a revision.
#[derive(Debug, Clone)]
pub(crate) struct Version {
    pub(crate) revision: Revision,
    pub(crate) tree: Tree,
}

/// The versions that nobody has compared with running yet. There are none while an application keeps up,
/// so that it holds no earlier revision in memory.
#[derive(Debug, Default)]
pub(super) struct DeviceVersions {
    /// The last one that the application has answered, while it is behind.
    answered: Option<Version>,
    /// Those from before the last full sync, oldest first.
    earlier: Vec<Version>,
    /// Those that only the history has: from before the start of the agent, or released.
    stored: Option<RevisionSpan>,
    /// True if they took too much memory. They are fetched only when the application is back.
    is_released: bool,
    /// True if some are lost.
    has_gap: bool,
    /// True if another process has applied them.
    is_inherited: bool,
    /// The deletions of the revisions before this one have been tried. So many of `earlier` are among them.
    tried_before: Option<Revision>,
    tried_count: usize,
    /// The memory of the versions: the changes during the absence of the application.
    missed_bytes: u64,
    /// The outline of the only version, if the application was away while a switch of models was near.
    pub(super) outline: Option<Outline>,
}

/// The revisions of which a device may hold parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RevisionSpan {
    pub(crate) first: Revision,
    /// `None` if the application was connected, so that it may have got later ones.
    pub(crate) last: Option<Revision>,
}

/// The versions in the form for the disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct StoredVersions {
    /// `None` if the node had no configuration yet.
    revisions: Option<RevisionSpan>,
    has_gap: bool,
    is_inherited: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    outline: Option<Outline>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tried_before: Option<Revision>,
}

impl Version {
    /// A provisional change repeats its revision, so the number is not enough.
    pub(super) fn is(&self, other: &Self) -> bool {
        self.revision == other.revision && self.tree.root.known_equal(&other.tree.root)
    }
}

impl StoredVersions {
    pub(super) fn end_at(&mut self, last: Revision) {
        if let Some(span) = &mut self.revisions {
            span.last.get_or_insert(last.max(span.first));
        }
    }
}

impl DeviceVersions {
    pub(super) fn from_stored(stored: StoredVersions) -> Self {
        let StoredVersions { revisions, has_gap, is_inherited, outline, tried_before } = stored;
        Self { stored: revisions, has_gap, is_inherited, outline, tried_before, ..Self::default() }
    }

    /// Returns the form for the disk. Without versions of its own, the device has `newest`.
    pub(super) fn stored(&self, newest: Option<Revision>, is_connected: bool) -> StoredVersions {
        let held = || self.held().map(|it| it.revision);
        let first = held().chain(self.stored.map(|it| it.first)).min().or(newest);
        let last = match self.stored {
            _ if is_connected => None,
            Some(stored) => stored.last,
            None => held().max().or(newest),
        };

        let revisions = first.map(|first| RevisionSpan { first, last });
        StoredVersions {
            revisions,
            has_gap: self.has_gap,
            is_inherited: self.is_inherited,
            outline: self.outline,
            tried_before: self.tried_before,
        }
    }

    /// Returns whether the device has no other version than running.
    pub(super) fn are_settled(&self) -> bool {
        self.stored.is_none() && !self.has_gap && self.held().next().is_none()
    }

    pub(super) fn history_to_load(&self) -> Option<RevisionSpan> {
        self.stored
    }

    /// Takes the stored versions. Returns false if they are here already.
    pub(super) fn on_history_loaded(
        &mut self,
        versions: Vec<Version>,
        is_complete: bool,
        bytes: u64,
    ) -> bool {
        if self.stored.take().is_none() {
            return false;
        }

        self.has_gap |= !is_complete;
        self.is_released = false;
        self.missed_bytes = self.missed_bytes.saturating_add(bytes);
        let later = std::mem::take(&mut self.earlier);
        self.tried_count = 0;
        for version in versions.into_iter().chain(later) {
            let is_tried = Some(version.revision) < self.tried_before;
            self.keep(version);
            if is_tried {
                self.tried_count = self.earlier.len();
            }
        }
        true
    }

    pub(super) fn answered(&self) -> Option<&Version> {
        self.answered.as_ref()
    }

    pub(super) fn set_answered(&mut self, version: Option<Version>) {
        self.answered = version;
    }

    /// Keeps a version that the application may have applied.
    pub(super) fn keep(&mut self, version: Version) {
        let mut untried = self.earlier.iter().skip(self.tried_count);
        if untried.any(|it| it.tree.root.known_equal(&version.tree.root)) {
            return;
        }
        if self.earlier.len() >= DEVICE_VERSIONS_MAX {
            self.has_gap = true;
            return;
        }
        self.earlier.push(version);
    }

    /// Records that the deletions of all earlier versions are listed, and come with this revision.
    pub(super) fn mark_attempted(&mut self, revision: Revision) {
        (self.tried_before, self.tried_count) = (Some(revision), self.earlier.len());
    }

    /// Ends the series of commits, because the connection has ended or a full sync comes.
    pub(super) fn interrupt(&mut self) {
        self.answered.take().into_iter().for_each(|version| self.keep(version));
    }

    pub(super) fn inherit(&mut self) {
        self.is_inherited = true;
    }

    /// Counts a change that an absent application misses. Past the limit, only the numbers of the
    /// versions stay.
    pub(super) fn count_missed_change(&mut self, bytes: u64, bytes_max: u64) {
        self.interrupt();
        if self.earlier.is_empty() {
            return;
        }

        self.missed_bytes = self.missed_bytes.saturating_add(bytes);
        if self.missed_bytes > bytes_max {
            self.stored = self.stored(None, false).revisions.map(|span| RevisionSpan {
                last: span.last.map(|last| self.held().map(|it| it.revision).fold(last, Ord::max)),
                ..span
            });
            (self.earlier, self.missed_bytes, self.is_released) = (Vec::new(), 0, true);
            self.tried_count = 0;
        }
    }

    pub(super) fn is_released(&self) -> bool {
        self.is_released
    }

    /// Gives up the versions, so that nobody knows which deletions the device lacks.
    pub(super) fn lose(&mut self) {
        *self = Self { has_gap: true, is_inherited: self.is_inherited, ..Self::default() };
    }

    /// Returns all versions that the device may hold, oldest first.
    pub(super) fn held(&self) -> impl Iterator<Item = &Version> {
        self.earlier.iter().chain(&self.answered)
    }

    /// Returns the earlier versions that can differ from `tree`.
    pub(super) fn other_than(&self, tree: &Tree) -> Vec<Tree> {
        differing(self.earlier.iter(), tree)
    }

    /// Returns the earlier versions that can differ from `tree`, and whose deletions are untried.
    pub(super) fn untried(&self, tree: &Tree) -> Vec<Tree> {
        differing(self.earlier.iter().skip(self.tried_count), tree)
    }

    pub(super) fn has_gap(&self) -> bool {
        self.has_gap
    }

    pub(super) fn is_inherited(&self) -> bool {
        self.is_inherited
    }
}

fn differing<'a>(versions: impl Iterator<Item = &'a Version>, tree: &Tree) -> Vec<Tree> {
    versions.map(|it| &it.tree).filter(|it| !it.root.known_equal(&tree.root)).cloned().collect()
}
