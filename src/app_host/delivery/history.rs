//! Finds the paths of a change, and the revisions that an application had before the start of the agent.

use crate::app_protocol::attach::{Attach, ChangePhase};
use crate::app_protocol::changes::paths::{ChangedPaths, PathQuery};
use crate::app_protocol::delivery::{
    BackgroundQuery, Event, HistoryQuery, LoadedVersions, RevisionSpan, Version,
};
use crate::app_protocol::upgrade::outline::Outline;
use crate::runtime::computations::Computations;
use crate::runtime::handle::AgentHandle;
use crate::runtime::memory;
use quorate_cluster::agent::event::{Answer, SessionEvent};
use quorate_cluster::replication::state::revisions;
use quorate_model::base::ids::Revision;
use quorate_model::base::steps::{Steps, Stopped};
use quorate_model::datastore::running::Running;
use quorate_model::request::operations::RevisionName;
use quorate_model::state::view::NodePhase;
use quorate_model::yang::schema::Schema;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// No absent application may hold more, so the count can stop here.
const MEASURED_BYTES_MAX: usize = 64 << 20;
/// The computing steps between two checks of the memory.
const STEPS_PER_MEMORY_CHECK: u64 = 32 << 10;
/// The time before the only further attempt to compute a revision that did not fit.
const PAUSE_FOR_MEMORY: Duration = Duration::from_secs(2);

/// The revisions of running, and the threads that compare them.
#[derive(Clone)]
pub(crate) struct RunningHistory {
    pub(crate) agent: AgentHandle,
    pub(crate) schema: Arc<Schema>,
    pub(crate) computations: Computations,
}

/// An earlier revision, and the handle from which it was loaded.
struct ComputedRevision {
    handle: revisions::RevisionHandle,
    running: Running,
    /// The memory of the process before the first revision of the walk.
    size_at_start: u64,
}

impl RunningHistory {
    /// Returns whether the node has the data of its cluster.
    pub(super) fn has_caught_up(&self) -> bool {
        self.agent.view().cluster.phase == NodePhase::Ready
    }

    pub(super) async fn changed_paths(
        &self,
        attach: &Arc<Attach>,
        query: PathQuery,
    ) -> ChangedPaths {
        let (schema, own) = (Arc::clone(&self.schema), Arc::clone(attach));
        self.computations.work(&Arc::from(&*attach.name), move || query.run(&schema, &own)).await
    }

    /// Returns the event that answers a background query.
    pub(super) async fn answer(
        &self,
        attach: &Arc<Attach>,
        background_query: BackgroundQuery,
    ) -> Event {
        match background_query {
            BackgroundQuery::LoadHistory(query) => {
                Event::HistoryLoaded(self.load_history(attach, query).await)
            }
            BackgroundQuery::Outline(version) => {
                Event::OutlineComputed(self.outline(attach, version).await)
            }
            BackgroundQuery::Pending(mark, query) => {
                Event::PendingFound(mark, self.changed_paths(attach, query).await)
            }
        }
    }

    /// Returns the versions that the device may hold.
    pub(super) async fn load_history(
        &self,
        attach: &Arc<Attach>,
        query: HistoryQuery,
    ) -> LoadedVersions {
        let HistoryQuery { span: RevisionSpan { first, last }, outline, newest } = query;
        if !attach.has(ChangePhase::Commit) {
            return LoadedVersions {
                versions: Vec::new(),
                is_complete: true,
                newest: None,
                bytes: 0,
            };
        }

        let (first, last) = match self.renamed_revision(attach, first, outline).await {
            Some(renamed) => (renamed, Some(renamed)),
            None => (first, last),
        };

        // A version matters only if the next one lacks some of its nodes.
        let (mut found, mut later, mut is_complete) = (Vec::new(), newest.clone(), true);
        let mut walk = None;
        for revision in (first.0..=last.unwrap_or(newest.revision).min(newest.revision).0).rev() {
            let next = self.version_before(&mut walk, Revision(revision), &attach.name).await;
            let Some(version) = next else {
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
        let (own, running) = (found.clone(), newest.tree.clone());
        let measure = move || {
            own.iter().map(|it| it.tree.bytes_not_shared_with(&running, MEASURED_BYTES_MAX)).sum()
        };
        let bytes: usize = self.computations.work(&Arc::from(&*attach.name), measure).await;
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        LoadedVersions { versions: found, is_complete, newest: is_behind.then_some(newest), bytes }
    }

    /// Returns the revision after `held`, if a switch of models has made it without any deletion.
    async fn renamed_revision(
        &self,
        attach: &Arc<Attach>,
        held: Revision,
        outline: Option<Outline>,
    ) -> Option<Revision> {
        let outline = outline?;
        if self.version_at(held, &attach.name).await.is_some() {
            return None;
        }

        let next = Revision(held.0.checked_add(1)?);
        let converted = self.version_at(next, &attach.name).await?;
        (self.outline(attach, converted).await == outline).then_some(next)
    }

    async fn outline(&self, attach: &Arc<Attach>, version: Version) -> Outline {
        let own = Arc::clone(attach);
        let compute = move || Outline::new(&own, &version.tree);
        self.computations.work(&Arc::from(&*attach.name), compute).await
    }

    /// Returns the view of this member at a revision, if the history has it and the memory suffices.
    async fn version_at(&self, revision: Revision, application: &str) -> Option<Version> {
        self.version_before(&mut None, revision, application).await
    }

    /// Returns the view at one of several revisions, which are loaded newest first. Revisions from
    /// the disk would otherwise each take the memory of all changes since then.
    async fn version_before(
        &self,
        walk: &mut Option<ComputedRevision>,
        revision: Revision,
        application: &str,
    ) -> Option<Version> {
        let answer = self
            .agent
            .request(SessionEvent::EarlierRevision(RevisionName::Number(revision.0)))
            .await?;
        let Answer::EarlierRevision(_, handle) = answer else { return None };
        let size_at_start = walk.as_ref().map_or_else(memory::size, |it| it.size_at_start);
        let rest = match walk.take() {
            Some(later) => handle.shortened_by(&later.handle, &later.running),
            None => handle.clone(),
        };

        let running = match self.compute(rest.clone(), size_at_start, application).await {
            Ok(running) => running?,
            Err(Stopped) => {
                // A large request may have held the memory.
                sleep(PAUSE_FOR_MEMORY).await;
                self.compute(rest, size_at_start, application).await.ok()??
            }
        };

        let (own, member) = (running.clone(), self.agent.view().cluster.node_name.clone());
        let tree = self.computations.work(&Arc::from(application), move || own.view(&member)).await;

        *walk = Some(ComputedRevision { handle, running, size_at_start });
        Some(Version { revision, tree })
    }

    /// Loads the revision of a handle, if it can be read. It leaves memory for the delivery that
    /// follows, which cannot be refused.
    async fn compute(
        &self,
        handle: revisions::RevisionHandle,
        size_at_start: u64,
        application: &str,
    ) -> Result<Option<Running>, Stopped> {
        let schema = Arc::clone(&self.schema);
        let compute = move || {
            let grant = || {
                if memory::is_exhausted_since(size_at_start) { 0 } else { STEPS_PER_MEMORY_CHECK }
            };
            handle.load(&schema, &Steps::granted_by(&grant)).map(Result::ok)
        };
        self.computations.work(&Arc::from(application), compute).await
    }
}
