//! The changes of a confirmed commit. They return to the private candidate if the commit is undone.

use super::PrivateCandidate;
use crate::service::retention::Retained;
use crate::service::write::requests::Accepted;
use quorate_model::base::ids::Revision;
use quorate_model::datastore::candidate::Candidate;
use quorate_model::request::edit::editing::{edit_between, updated};
use quorate_model::request::error::RequestError;
use quorate_model::request::operations::RevisionName;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

/// The changes that a session has committed since its confirmed commit began.
pub(super) struct UnconfirmedChanges {
    changes: Retained<Candidate>,
    bytes: usize,
    /// The revision that the first of these commits has made.
    revision: Revision,
    /// The commit was still pending at this revision.
    checked: Revision,
}

impl PrivateCandidate<'_> {
    /// Empties the candidate after a commit that needs a confirmation, and keeps its changes aside.
    pub(super) async fn set_aside(&mut self, accepted: &Accepted) {
        let changes = std::mem::take(&mut self.candidate);
        let bytes = std::mem::take(&mut self.bytes);

        if !accepted.confirms {
            // This begins a new confirmed commit, so the last one has ended.
            self.unconfirmed = None;
        }
        if changes.footprint().is_empty() {
            return;
        }

        if let Some(mut earlier) = self.unconfirmed.take() {
            // If the earlier changes are released, a rollback must not bring back only the later ones.
            if let Some(first) = earlier.changes.with(Candidate::clone) {
                let before = RevisionName::Number(earlier.revision.0.saturating_sub(1));
                let (revision, base) = match self.view_at(before).await {
                    Ok(found) => found,
                    // The history may no longer have that revision.
                    Err(_) => (first.base_revision(), first.base().clone()),
                };

                let both = self.joined(revision, base, first, changes).await;
                earlier.changes = self.retain(both, 0);
                earlier.bytes = earlier.bytes.saturating_add(bytes);
            }
            self.unconfirmed = Some(earlier);
        } else if let Some(revision) = accepted.revision {
            let changes = self.retain(changes, 0);
            let first = UnconfirmedChanges { changes, bytes, revision, checked: revision };
            self.unconfirmed = Some(Box::new(first));
        }
    }

    /// Takes back the changes of a confirmed commit that has been undone, and returns whether there
    /// are any. Where the session has edited the same data since then, its newer values count.
    pub(crate) async fn take_back_undone(&mut self) -> bool {
        let Some(kept) = &mut self.unconfirmed else { return false };
        let cluster = self.session.service.cluster();
        if cluster.revision <= kept.checked.0 {
            return false;
        }
        kept.checked = Revision(cluster.revision);

        let undoing = RevisionName::Undoing(kept.revision.0);
        let Ok((revision, base)) = self.view_at(undoing).await else {
            // Another session has confirmed it, unless it is still pending.
            if cluster.confirmed.is_none() {
                self.unconfirmed = None;
            }
            return false;
        };
        let Some(undone) = self.unconfirmed.take() else { return false };
        let Some(changes) = undone.changes.into_inner().filter(|_| self.resume().is_ok()) else {
            self.lose_edits();
            return false;
        };

        self.candidate = self.joined(revision, base, changes, self.candidate.clone()).await;
        self.bytes = self.bytes.saturating_add(undone.bytes);
        self.has_changes()
    }

    /// Returns a candidate on `base` with the changes of both, or `later` if they do not fit
    /// together.
    async fn joined(
        &self,
        revision: Revision,
        base: Tree,
        earlier: Candidate,
        later: Candidate,
    ) -> Candidate {
        let schema = Arc::clone(self.session.schema());
        let join = move || {
            let both = with_changes_of(&schema, Candidate::new(revision, &base), &earlier, &later);
            both.unwrap_or(later)
        };
        self.session.work(join).await
    }
}

fn with_changes_of(
    schema: &Schema,
    mut result: Candidate,
    earlier: &Candidate,
    later: &Candidate,
) -> Result<Candidate, RequestError> {
    for part in [earlier, later].into_iter().filter(|part| part.is_modified()) {
        let next = updated(schema, part, result.base_revision(), result.tree())?;
        result.restore(schema, &edit_between(schema, result.tree(), next.tree())?)?;
        for root in next.footprint().roots() {
            result.touch(root);
        }
    }
    Ok(result)
}
