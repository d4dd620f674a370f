//! The progress and the cancellation of an operation.

use crate::functions::spawn_or_warn;
use crate::writer::Writer;
use crate::{catch_panic, lock};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

/// An operation that is running. Its function gets it from [`current_call`](crate::current_call),
/// and can hand clones to other threads.
///
/// ```no_run
/// use quorate_client::{Application, current_call};
/// use std::time::Duration;
///
/// let application = Application::new("fans").operation("/acme:test-fans", |_| {
///     let call = current_call()?;
///     for fan in 1..=4 {
///         call.progress(&format!("testing fan {fan}\n"));
///         if call.wait(Duration::from_secs(1)) {
///             break;
///         }
///     }
///     Ok(serde_json::Value::Null)
/// });
/// ```
#[derive(Clone)]
pub struct RunningCall(Arc<SharedCall>);

struct SharedCall {
    writer: Writer,
    id: u64,
    state: Mutex<CallState>,
    ended: Condvar,
}

#[derive(Default)]
struct CallState {
    ending: Option<Ending>,
    /// Invariant: it is empty once the call has ended.
    on_cancel: Vec<Box<dyn FnOnce() + Send>>,
}

/// The reason why the agent does not wait for a request any more.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    Answered,
    Cancelled,
}

impl RunningCall {
    pub(crate) fn new(writer: Writer, id: u64) -> Self {
        Self(Arc::new(SharedCall { writer, id, state: Mutex::default(), ended: Condvar::new() }))
    }

    /// Shows text in the CLI and on the web page at once. It needs its own line breaks. Other
    /// clients get only the output. After a cancellation or the answer, this does nothing.
    pub fn progress(&self, text: &str) {
        let is_open = lock(&self.0.state).ending.is_none();
        if is_open {
            // The end of the connection comes as a cancellation.
            drop(self.0.writer.progress(self.0.id, text));
        }
    }

    /// Returns whether nobody waits any more: after Ctrl-C, the deadline, or the end of the
    /// session or connection.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        lock(&self.0.state).ending == Some(Ending::Cancelled)
    }

    /// Sleeps for this time, or until the call is cancelled or answered. Returns whether it is
    /// cancelled.
    #[must_use]
    pub fn wait(&self, time: Duration) -> bool {
        let is_open = |state: &mut CallState| state.ending.is_none();
        let waited = self.0.ended.wait_timeout_while(lock(&self.0.state), time, is_open);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.ending == Some(Ending::Cancelled)
    }

    /// Lets `function` run on another thread at a cancellation, or here if that has happened already.
    pub fn on_cancel(&self, function: impl FnOnce() + Send + 'static) {
        let mut state = lock(&self.0.state);
        match state.ending {
            None => state.on_cancel.push(Box::new(function)),
            Some(Ending::Answered) => {}
            Some(Ending::Cancelled) => {
                drop(state);
                function();
            }
        }
    }

    /// Wakes those who wait. The session calls this once.
    pub(crate) fn end(&self, ending: Ending) {
        let mut state = lock(&self.0.state);
        state.ending = Some(ending);
        let functions = std::mem::take(&mut state.on_cancel);
        drop(state);
        self.0.ended.notify_all();

        if ending == Ending::Answered || functions.is_empty() {
            return;
        }
        // The reader of the connection must not wait for them.
        spawn_or_warn(move || {
            for function in functions {
                if catch_panic(function).is_err() {
                    tracing::error!("a function for a cancellation has panicked");
                }
            }
        });
    }
}
