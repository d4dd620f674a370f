//! The options for the functions that handle changes.

use super::{Application, milliseconds};
use std::time::Duration;

/// # Options for changes
impl Application {
    /// Lets no change be prepared before the last one has been committed or aborted.
    #[must_use]
    pub fn serial(mut self) -> Self {
        self.attach.serial = true;
        self
    }

    /// Sets its place in a vote. Lower numbers are asked first, and the default is 0.
    #[must_use]
    pub fn priority(mut self, priority: i32) -> Self {
        self.attach.priority = priority;
        self
    }

    /// Sets the time for each vote, login and awaited commit: 5 s by default, and at most 60 s.
    #[must_use]
    pub fn deadline(mut self, time: Duration) -> Self {
        self.attach.deadline_ms = Some(milliseconds(time));
        self
    }

    /// Lets the ok of a client wait until this application has applied the change. That is the
    /// default, unless revisions are merged.
    #[must_use]
    pub fn awaited(mut self) -> Self {
        self.lists.options.wait = Some(true);
        self
    }

    /// Lets no ok wait for this application, as for one that only logs changes.
    #[must_use]
    pub fn unawaited(mut self) -> Self {
        self.lists.options.wait = Some(false);
        self
    }

    /// Lets changes go on without its vote while it is away. By default, they are refused.
    #[must_use]
    pub fn advisory(mut self) -> Self {
        self.lists.options.advisory = true;
        self
    }

    /// After a failed commit, lets the agent send the whole content periodically until it is applied.
    /// By default, an application with items gets it six times, and any other one without a limit.
    #[must_use]
    pub fn retry(mut self) -> Self {
        self.lists.options.retry = Some(true);
        self
    }

    /// Lets the agent repeat a failed commit only on demand.
    #[must_use]
    pub fn no_retry(mut self) -> Self {
        self.lists.options.retry = Some(false);
        self
    }

    /// Lets another application apply each commit before this one gets it.
    #[must_use]
    pub fn after(mut self, application: impl Into<String>) -> Self {
        self.attach.after.push(application.into());
        self
    }

    /// Lets an application that only commits get the changes of this time as one: at most 10 s.
    #[must_use]
    pub fn merge(mut self, time: Duration) -> Self {
        self.attach.merge_ms = milliseconds(time);
        self
    }
}
