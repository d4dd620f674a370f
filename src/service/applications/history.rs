//! Finds the paths of a change, and the revisions that an application had before the start of the agent.

use crate::application::attach::{Attach, ChangePhase};
use crate::application::changed_paths::{ChangedPaths, PathQuery};
use crate::application::convergence::{RevisionSpan, Version};
use crate::application::outline::Outline;
use crate::device::record::ApplicationRecord;
use crate::service::SessionService;
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_model::base::ids::Revision;
use quorate_model::base::steps::Steps;
use quorate_model::management::request::RevisionName;
use quorate_model::management::view::NodePhase;
use std::sync::Arc;

impl SessionService {
    /// Returns whether the node has the data of its cluster.
    pub(super) fn has_caught_up(&self) -> bool {
        self.cluster().phase == NodePhase::Ready
    }

    pub(super) async fn changed_paths(
        &self,
        attach: &Arc<Attach>,
        query: PathQuery,
    ) -> ChangedPaths {
        let (schema, own) = (Arc::clone(&self.server.schema), Arc::clone(attach));
        self.computations.work(&Arc::from(&*attach.name), move || query.run(&schema, &own)).await
    }

    /// Gives the record the versions that the device may hold since before the start of the agent,
    /// unless it has them.
    pub(super) async fn recall_versions(&self, record: &ApplicationRecord, attach: &Arc<Attach>) {
        let Some(RevisionSpan { first, last }) = record.with(|it, _| it.to_recall()) else {
            return;
        };
        let Some(newest) = self.applications.newest().map(|it| it.version()) else { return };
        if !attach.has(ChangePhase::Commit) {
            return record.with(|it, _| it.recalled(Vec::new(), true, None));
        }

        let (first, last) = match self.renamed_revision(record, attach, first).await {
            Some(renamed) => (renamed, Some(renamed)),
            None => (first, last),
        };

        // A version matters only if the next one lacks some of its nodes.
        let (mut found, mut later, mut is_complete) = (Vec::new(), newest.clone(), true);
        for revision in (first.0..=last.unwrap_or(newest.revision).min(newest.revision).0).rev() {
            let Some(version) = self.version_at(Revision(revision), &attach.name).await else {
                is_complete = false;
                break;
            };
            if attach.may_be_concerned(&version.tree, &later.tree) {
                let (versions, after) = (vec![version.tree.clone()], later.tree);
                let paths = self.changed_paths(attach, PathQuery::Missed { versions, after }).await;
                if !paths.deletions.is_empty() || !paths.inner.is_empty() {
                    found.push(version.clone());
                }
            }
            later = version;
        }

        // The oldest one shows what the device lacks.
        found.push(later);
        found.retain(|it| attach.may_be_concerned(&it.tree, &newest.tree));
        found.reverse();
        let is_behind = !is_complete || !found.is_empty();
        record.with(|it, _| it.recalled(found, is_complete, is_behind.then_some(newest)));
    }

    /// Notes the outline of what the device of an absent application holds, if a switch of models is
    /// near. That switch can make the earlier revisions unreadable.
    pub(super) async fn note_outline(&self, record: &ApplicationRecord, attach: &Arc<Attach>) {
        if self.server.offered().is_some()
            && let Some(newest) = self.applications.newest()
            && record.with(|it, _| it.needs_outline())
        {
            let outline = self.outline(attach, newest.version()).await;
            record.with(|it, _| it.set_outline(outline));
        }
    }

    /// Returns the revision after `held`, if a switch of models has made it without any deletion.
    async fn renamed_revision(
        &self,
        record: &ApplicationRecord,
        attach: &Arc<Attach>,
        held: Revision,
    ) -> Option<Revision> {
        let outline = record.with(|it, _| it.outline())?;
        if self.version_at(held, &attach.name).await.is_some() {
            return None;
        }

        let next = Revision(held.0.checked_add(1)?);
        let converted = self.version_at(next, &attach.name).await?;
        (self.outline(attach, converted).await == outline).then_some(next)
    }

    async fn outline(&self, attach: &Arc<Attach>, version: Version) -> Outline {
        let own = Arc::clone(attach);
        let compute = move || Outline::of(&own, &version.tree);
        self.computations.work(&Arc::from(&*attach.name), compute).await
    }

    /// Returns the view of this member at a revision, if the history has it.
    async fn version_at(&self, revision: Revision, application: &str) -> Option<Version> {
        let answer =
            self.agent.ask(SessionEvent::Earlier(RevisionName::Number(revision.0))).await?;
        let Answer::Earlier(_, recall) = answer else { return None };

        let (schema, member) = (Arc::clone(&self.server.schema), self.cluster().node_name.clone());
        let compute = move || {
            let running = recall.compute(&schema, &Steps::only(u64::MAX)).ok()?.ok()?;
            Some(Version { revision, tree: running.view(&member) })
        };
        self.computations.work(&Arc::from(application), compute).await
    }
}
