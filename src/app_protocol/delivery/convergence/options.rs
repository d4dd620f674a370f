//! The promises of an application that decide how its device returns to running.

use crate::app_protocol::attach::{Attach, ChangeForm, ChangePhase, Leftovers};
use crate::app_protocol::changes::paths::Deletion;
use crate::limits::{COMMIT_HANGS_MS, ITEM_REPAIRS_MAX};
use quorate_model::state::view::Repairs;

/// The options of the last connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct DeliveryOptions {
    /// False if the application gets no `commit`.
    pub(super) applies: bool,
    pub(super) repairs: Repairs,
    /// The number of periodic repairs for one failure, if it is limited.
    pub(super) periodic_repairs_max: Option<u32>,
    pub(super) leftovers: Leftovers,
    /// True if it remembers the applied entries, and deletes those that a full sync lacks.
    pub(super) remembers_entries: bool,
    /// True if a failed entry waits for a repair or its own next change. Otherwise a program that
    /// remembers entries repeats it with each commit.
    pub(super) lets_failures_wait: bool,
    /// True if only a repair ends a failure, and no start.
    pub(super) needs_repair: bool,
    pub(super) hang_ms: u64,
    pub(in crate::app_protocol::delivery) is_active_only: bool,
    /// The subscriptions, each as a deletion of unknown nodes.
    pub(super) roots: Vec<Deletion>,
}

impl DeliveryOptions {
    /// Returns the options of an application on the socket.
    pub(crate) fn from_attach(attach: &Attach) -> Self {
        let roots = attach.subscriptions.iter().map(|it| Deletion {
            path: it.text.clone(),
            subscription: it.text.clone(),
            is_item: it.form == ChangeForm::Items,
            text: String::new(),
        });
        let roots: Vec<_> = roots.collect();

        // Every item comes again with a repair, so a hook could restart its daemon each minute.
        let is_limited = attach.wants_retries.is_none() && roots.iter().any(|it| it.is_item);
        let is_periodic = attach.wants_retries != Some(false);
        Self {
            applies: attach.has(ChangePhase::Commit),
            repairs: if is_periodic { Repairs::Periodic } else { Repairs::OnDemand },
            periodic_repairs_max: is_limited.then_some(ITEM_REPAIRS_MAX),
            leftovers: attach.leftovers,
            remembers_entries: attach.instance.is_some(),
            lets_failures_wait: attach.lets_failures_wait(),
            needs_repair: false,
            hang_ms: COMMIT_HANGS_MS.max(attach.deadline_ms),
            is_active_only: attach.is_active_only,
            roots,
        }
    }

    /// Returns the options of a linked participant with these paths. It has no deletions to miss,
    /// because it starts with the agent.
    pub(crate) fn for_linked(paths: &[String], deadline_ms: u64, can_repair: bool) -> Self {
        let root = |path: &str| Deletion { path: path.to_owned(), ..Deletion::default() };
        let roots = paths.iter().map(|path| root(path)).chain(paths.is_empty().then(|| root("/")));
        Self {
            applies: true,
            repairs: if can_repair { Repairs::Periodic } else { Repairs::Never },
            periodic_repairs_max: None,
            leftovers: Leftovers::Sweep,
            remembers_entries: false,
            lets_failures_wait: false,
            needs_repair: can_repair,
            hang_ms: COMMIT_HANGS_MS.max(deadline_ms),
            is_active_only: false,
            roots: roots.collect(),
        }
    }

    /// Returns whether the answer to each commit covers all that has failed before.
    pub(super) fn repeats_all_failures(&self) -> bool {
        self.remembers_entries
            && !self.lets_failures_wait
            && self.roots.iter().all(|it| !it.is_item)
    }

    /// Returns whether a new process can leave parts of earlier entries in the device.
    pub(super) fn may_keep_leftovers(&self) -> bool {
        matches!(self.leftovers, Leftovers::Try | Leftovers::Report | Leftovers::Send)
    }

    /// Returns whether its hook does not get the deletion of an entry that this process has never applied.
    pub(super) fn skips_unknown_deletions(&self) -> bool {
        self.remembers_entries
            && matches!(self.leftovers, Leftovers::Try | Leftovers::Report | Leftovers::Sweep)
    }

    /// Returns whether it gets each missed deletion once.
    pub(super) fn tries_deletions(&self) -> bool {
        self.leftovers == Leftovers::Try
    }

    /// Returns whether the application removes leftovers itself, or gets their deletions until they succeed.
    pub(super) fn removes_leftovers(&self) -> bool {
        matches!(self.leftovers, Leftovers::Send | Leftovers::Sweep)
    }
}
