//! Holds a commit back until the applications in `after` have answered it.

use super::registration::AppRegistration;
use quorate_model::base::ids::Revision;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Orders the commits of one connection after those of other applications.
#[derive(Default)]
pub(super) struct CommitOrder {
    /// The applications that are not waited for until they have answered this revision.
    overtaken: BTreeMap<String, Revision>,
}

impl CommitOrder {
    /// Waits for the applications in `after`, and returns the names of those that it overtakes.
    /// Half of its deadline is left for the commit itself, and for a validation behind it.
    pub(super) async fn wait_for_predecessors(
        &mut self,
        registration: &AppRegistration,
        revision: Revision,
    ) -> Vec<&String> {
        let AppRegistration { registry, attach, record, .. } = registration;
        let deadline = Instant::now() + Duration::from_millis(attach.deadline_ms / 2);
        self.overtaken.retain(|name, missed| !registry.has_answered(name, *missed));

        for name in &attach.after {
            while !self.overtaken.contains_key(name) {
                // Listen before the check, so that no answer in between is missed.
                let progress = registry.signals.progress.notified();
                if registry.has_answered(name, revision) {
                    break;
                }

                registry.skip_merge_pause(name);
                if timeout_at(deadline, progress).await.is_err() {
                    record.set_last_error(&format!(
                        "got revision {} before {name}, which is absent or late",
                        revision.0
                    ));
                    self.overtaken.insert(name.clone(), revision);
                }
            }
        }

        self.overtaken.keys().collect()
    }
}
