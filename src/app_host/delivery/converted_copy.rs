//! Gives the applications on trial the configuration in the form for the offered models (PROTOCOL K6).

use super::record::ApplicationRecord;
use super::registry::{Registry, RegistryState};
use crate::app_protocol::attach::Attach;
use crate::app_protocol::delivery::{Event, FullConfig, NewRevision, Version};
use crate::runtime::tasks::spawn_blocking;
use crate::runtime::{lock, memory};
use quorate_cluster::replication::apply::models::renumbered;
use quorate_model::api::hook::ProposedChange;
use quorate_model::base::memory::growth;
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::Tree;
use std::sync::Arc;

/// The result of the last dry run, for the view of this member.
#[derive(Clone, Default)]
pub(crate) enum ConvertedCopy {
    #[default]
    Untried,
    /// The dry run has failed, has lacked memory, or would lose data.
    Failed,
    Converted(Version),
    /// The data fit as they are. They have the numbers of the served models until an application needs them.
    Unchanged(Version, Arc<Schema>),
}

/// The second record of an application that is or was on trial. Its first record goes on with the served
/// models, as that of an absent application, because the firmware may be taken back.
pub(super) struct TrialRecord {
    pub(super) record: Arc<ApplicationRecord>,
    pub(super) attach: Arc<Attach>,
    /// The copy that the record has got last.
    given: Option<Version>,
}

impl TrialRecord {
    pub(super) fn new(record: Arc<ApplicationRecord>, attach: Arc<Attach>) -> Self {
        Self { record, attach, given: None }
    }

    /// Passes on a copy. After the first one, the hooks get only what differs.
    fn follow(&mut self, copy: &ConvertedCopy, is_stale: bool) {
        let version = match (copy, &self.attach.trial) {
            (ConvertedCopy::Converted(version), _) => version,
            (ConvertedCopy::Failed, Some(trial)) => {
                self.record.handle(Event::ConversionFailed(trial.replaced.clone()));
                return;
            }
            (ConvertedCopy::Untried | ConvertedCopy::Failed | ConvertedCopy::Unchanged(..), _) => {
                return;
            }
        };

        let Version { revision, tree } = version.clone();
        match self.given.replace(version.clone()) {
            None => {
                let content = FullConfig { revision, tree, is_stale };
                self.record.handle(Event::FullConfig { content, call: None, is_concerned: true });
            }
            Some(given) if given.revision != revision || !given.tree.root.same(&tree.root) => {
                let change = Arc::new(unsigned_change(given.tree, tree));
                // Two copies share nothing, so no more than one change may wait.
                let mut new = NewRevision::new(revision, Arc::clone(&change), u64::MAX);
                new.merged_since = Some(change);
                self.record.handle(Event::Committed(new));
            }
            Some(_) => {}
        }
        self.record.handle(Event::Converted(revision));
    }
}

impl Registry {
    /// Takes the result of a dry run. This can block the thread.
    pub(crate) fn take_copy(&self, copy: ConvertedCopy) {
        lock(&self.state).copy = copy;
        self.hand_out_copy();
    }

    /// Gives a new application on trial the last copy.
    pub(super) fn hand_out_copy_soon(&self) {
        let registry = self.clone();
        // The task needs no owner: it only computes, and holds nothing but the registry.
        drop(spawn_blocking(move || registry.hand_out_copy()));
    }

    fn hand_out_copy(&self) {
        let (copy, is_needed) = {
            let state = lock(&self.state);
            (state.copy.clone(), state.known.values().any(|it| it.trial.is_some()))
        };
        if !is_needed {
            return;
        }

        if let ConvertedCopy::Unchanged(version, served) = copy {
            let converted = memory::with_growth_limit(|| for_offered(&version, &served));
            let mut state = lock(&self.state);
            if matches!(&state.copy, ConvertedCopy::Unchanged(last, _) if last.revision == version.revision)
            {
                state.copy = converted.map_or(ConvertedCopy::Failed, ConvertedCopy::Converted);
            }
        }

        let RegistryState { known, copy, newest, .. } = &mut *lock(&self.state);
        let is_stale = newest.as_ref().is_some_and(|newest| newest.is_stale);
        for trial in known.values_mut().filter_map(|it| it.trial.as_mut()) {
            trial.follow(copy, is_stale);
        }
        self.signals.changed.notify_one();
    }
}

fn for_offered(Version { revision, tree }: &Version, served: &Schema) -> Option<Version> {
    growth::take(tree.bytes_not_shared_with(&Tree::empty(tree.seed), usize::MAX)).ok()?;
    let tree = renumbered(tree, served, served.offered.get()?).ok()?;
    Some(Version { revision: *revision, tree })
}

/// Returns a change without an author.
fn unsigned_change(before: Tree, after: Tree) -> ProposedChange {
    ProposedChange {
        before,
        after,
        user: String::new(),
        session: None,
        origin: Default::default(),
        is_provisional: false,
    }
}
