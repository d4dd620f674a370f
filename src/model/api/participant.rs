//! Participants: application code that takes part in every change of running.
//!
//! First, the participants that a change concerns validate and prepare it. Each of them can refuse
//! the change, which aborts it for all. Then the agent makes the change durable, and the
//! participants commit it. From then on, nothing can stop it.
//!
//! All hooks of one participant are called one after the other, on a thread of its own.

use super::change::{Change, Configuration};
use std::time::Duration;

/// The reason why a participant refuses a change. The client that requested the change receives
/// this text, whatever its access rights are. So the text must not contain secret data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Refusal(pub String);

/// The reason why a participant could not apply a change that it had prepared. The change remains
/// in the configuration. The text is for operators.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Alarm(pub String);

/// The hooks that the agent calls for each change. The default implementations agree and do
/// nothing.
///
/// `start` is called once. Then the agent calls these hooks for each change that concerns the
/// participant: `rewrite` (if the registration asks for it), `validate`, `prepare`, and either
/// `commit` or `abort`. `validate` is also called alone, when a client sends `<validate>`. A
/// `commit` without a `prepare` before it is a change that cannot be refused, such as a rollback.
///
/// Changes that do not concern the participant can be committed between `prepare` and `commit`. So
/// both hooks get the same data below its paths, but other data can differ.
///
/// A panic counts as a refusal, or as an alarm in `commit`.
pub trait Participant: Send + 'static {
    /// Receives the whole configuration, before NETCONF opens. Every later revision that concerns
    /// the participant is passed to `commit`, exactly once and in order. `start` is called again if
    /// the node takes over all data from another member, if its cluster switches to new models, or if
    /// the participant is thousands of revisions behind.
    ///
    /// The participant is asked about changes as soon as `start` returns. `start` may take long:
    /// the node takes part in its cluster in the meantime.
    ///
    /// If a member hears from no other member after its start, it calls `start` after 5 seconds
    /// with the configuration that it has. So an application can set up the links between the
    /// members. [`Configuration::is_stale`] is true then.
    fn start(&mut self, configuration: &Configuration) {
        let _ = configuration;
    }

    /// Like `start`, but can fail. The agent calls this method, whose default calls `start`.
    ///
    /// # Errors
    /// The device differs from the configuration. That has the same effect as a failed `commit`.
    fn try_start(&mut self, configuration: &Configuration) -> Result<(), Alarm> {
        self.start(configuration);
        Ok(())
    }

    /// Returns additional edits for the change before it is validated, or `None`. The text is the
    /// content of `<config>` in an `<edit-config>`, and may contain operation attributes.
    ///
    /// # Errors
    /// A refusal aborts the change.
    fn rewrite(&mut self, change: &Change) -> Result<Option<String>, Refusal> {
        let _ = change;
        Ok(None)
    }

    /// Checks whether the change is valid for the participant. It must reserve nothing, because the
    /// change may never be committed.
    ///
    /// # Errors
    /// A refusal aborts the change.
    fn validate(&mut self, change: &Change) -> Result<(), Refusal> {
        let _ = change;
        Ok(())
    }

    /// Reserves what `commit` needs, so that it cannot fail.
    ///
    /// # Errors
    /// A refusal aborts the change.
    fn prepare(&mut self, change: &Change) -> Result<(), Refusal> {
        let _ = change;
        Ok(())
    }

    /// Applies the change. It is durable, and can no longer be refused.
    ///
    /// # Errors
    /// An alarm tells operators that the application does not run with the current configuration.
    /// Nothing is rolled back.
    fn commit(&mut self, change: &Change) -> Result<(), Alarm>;

    /// Releases everything that `prepare` has reserved, because the change will not be committed.
    fn abort(&mut self) {}

    /// Returns true if the participant can have prepared several changes at once. Concurrent clients then get
    /// several times as many commits. It is asked once, and has no effect together with `rewrite`.
    ///
    /// A change is validated and prepared on top of those that are prepared, even if the participant has just
    /// refused one of them. Each call of `prepare`, also one that refuses, ends with one other call:
    /// `commit` ends the oldest one, and `abort` the newest. A `commit` without a `prepare`, and `start`,
    /// come only when nothing is prepared.
    fn has_pipeline(&self) -> bool {
        false
    }

    /// Returns true if the participant implements `repair`. It is asked once.
    fn can_repair(&self) -> bool {
        false
    }

    /// Makes the device equal to the whole configuration, which includes removing what is no longer
    /// configured. After a failed `commit` or `try_start`, the agent calls this until it succeeds: after a
    /// second, and then with pauses of up to a minute. It goes on with that after a restart. It is never
    /// called while a change is prepared.
    ///
    /// Without it, the alarm of a failed `commit` stays until the next successful start, or until an
    /// operator ends it.
    ///
    /// # Errors
    /// The device still differs from the configuration.
    fn repair(&mut self, configuration: &Configuration) -> Result<(), Alarm> {
        let _ = configuration;
        Err(Alarm("the participant does not implement repair".to_owned()))
    }
}

/// The registration of a participant: which changes it takes part in, and how.
#[derive(Debug, Clone)]
pub struct Registration {
    /// The name of the participant in errors and in the log.
    pub name: String,
    /// Schema paths such as `/ietf-interfaces:interfaces/interface`. A node name has a module name
    /// if it is the first one or if its module differs from that of its parent.
    ///
    /// A change concerns the participant if it is at, above or below one of these paths. If there
    /// are none, every change concerns it.
    pub paths: Vec<String>,
    /// Participants with a lower priority are called first. If priorities are equal, the order of
    /// registration counts.
    pub priority: i32,
    /// The time limit for each call of `rewrite`, `validate` and `prepare`. If a call takes longer,
    /// the change is refused in the name of the participant.
    pub deadline: Duration,
    /// True if the agent calls `rewrite`.
    pub rewrites: bool,
    /// True if the ok of a client of this node waits until `commit` has returned, up to `deadline`.
    /// If `commit` fails or is late, the reply is still ok, with the attribute `applied="false"`.
    pub is_awaited: bool,
}

impl Registration {
    /// Creates a registration for every change, with priority 0, the default deadline of 5 seconds,
    /// and without `rewrite`.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            paths: Vec::new(),
            priority: 0,
            deadline: Duration::from_millis(crate::base::limits::PARTICIPANT_DEADLINE_MS),
            rewrites: false,
            is_awaited: true,
        }
    }

    /// Adds a path. The participant then takes part only in changes at, above or below the paths
    /// that were added.
    #[must_use]
    pub fn path(mut self, path: impl Into<String>) -> Self {
        self.paths.push(path.into());
        self
    }

    /// Sets the priority.
    #[must_use]
    pub fn priority(mut self, priority: i32) -> Self {
        self.priority = priority;
        self
    }

    /// Sets the deadline.
    #[must_use]
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline;
        self
    }

    /// Lets the ok of clients wait for `commit`, which is the default.
    #[must_use]
    pub fn awaited(mut self) -> Self {
        self.is_awaited = true;
        self
    }

    /// Lets no ok wait for `commit`, as for a participant that only logs changes.
    #[must_use]
    pub fn unawaited(mut self) -> Self {
        self.is_awaited = false;
        self
    }

    /// Lets the agent call `rewrite`.
    #[must_use]
    pub fn rewriting(mut self) -> Self {
        self.rewrites = true;
        self
    }
}
