//! The state of one connection that several threads share.

use crate::failure::Failure;
use crate::limits::{BACKLOG_BYTES_MAX, OPEN_REQUESTS_MAX, READ_AHEAD_BYTES};
use crate::message::Message;
use crate::role::Permit;
use crate::running_call::{Ending, RunningCall};
use crate::writer::Writer;
use crate::{lock, lock_when};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, ErrorKind};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Condvar, Mutex};

/// One connection. Its reader hands responses and changes to the threads that wait for them.
pub(crate) struct Session {
    pub(crate) writer: Writer,
    state: Mutex<SessionState>,
    changed: Condvar,
}

type Response = Result<Box<RawValue>, Failure>;

#[derive(Default)]
struct SessionState {
    is_closed: bool,
    last_id: u64,
    /// Invariant: it is empty once the session is closed.
    open_requests: BTreeMap<u64, SyncSender<Response>>,
    /// The reads, calls and logins for whose answer the agent waits.
    wanted: BTreeSet<u64>,
    /// The calls whose functions can learn of a cancellation. Invariant: each is in `wanted`.
    watched: BTreeMap<u64, RunningCall>,
    /// The messages about changes that the follower has not taken.
    backlog: VecDeque<Message>,
    backlog_bytes: usize,
    /// The last role that has arrived. An ordinary application has none.
    permit: Option<Permit>,
}

impl SessionState {
    fn is_active(&self) -> bool {
        self.permit.is_none_or(|permit| permit == Permit::Active && !self.is_closed)
    }
}

impl Session {
    pub(crate) fn new(writer: Writer) -> Self {
        Self { writer, state: Mutex::default(), changed: Condvar::new() }
    }

    pub(crate) fn is_open(&self) -> bool {
        !lock(&self.state).is_closed
    }

    /// Ends the connection, and lets the open requests fail. The backlog stays.
    pub(crate) fn close(&self) {
        let mut state = lock(&self.state);
        state.is_closed = true;
        state.open_requests.clear();
        state.wanted.clear();
        let watched = std::mem::take(&mut state.watched);

        self.writer.shut_down();
        self.changed.notify_all();
        drop(state);
        for call in watched.into_values() {
            call.end(Ending::Cancelled);
        }
    }

    /// Sends a request once, and waits for its response or for the end of the connection.
    pub(crate) fn request<T: DeserializeOwned>(
        &self,
        method: &str,
        params: &impl Serialize,
    ) -> Result<T, Failure> {
        let (sender, response) = sync_channel(1);
        let id = self.open_request(sender)?;

        if let Err(error) = self.writer.request(id, method, params) {
            let failure = match error.kind() {
                ErrorKind::InvalidInput => error.into(),
                _ => Failure::not_running(),
            };
            self.end_request(id, Err(failure.clone()));
            return Err(failure);
        }

        let Ok(result) = response.recv() else {
            return Err(Failure::outcome_unknown("the session has ended"));
        };
        serde_json::from_str(result?.get())
            .map_err(|error| Failure::outcome_unknown(&format!("cannot read the result ({error})")))
    }

    fn open_request(&self, sender: SyncSender<Response>) -> Result<u64, Failure> {
        let mut state = lock_when(&self.state, &self.changed, |state| {
            state.open_requests.len() < OPEN_REQUESTS_MAX
        });
        if state.is_closed {
            return Err(Failure::not_running());
        }

        state.last_id += 1;
        let id = state.last_id;
        state.open_requests.insert(id, sender);
        // The reader may be pausing because of the backlog.
        self.changed.notify_all();
        Ok(id)
    }

    /// Hands a response to the thread that has sent the request.
    pub(crate) fn end_request(&self, id: u64, response: Response) {
        if let Some(sender) = lock(&self.state).open_requests.remove(&id) {
            // This fails only if that thread has panicked.
            drop(sender.send(response));
            self.changed.notify_all();
        }
    }

    /// Notes that the agent waits for the answer to its request.
    pub(crate) fn want(&self, id: u64) {
        lock(&self.state).wanted.insert(id);
    }

    /// Notes that a request of the agent is answered.
    pub(crate) fn forget(&self, id: u64) {
        self.end(id, Ending::Answered);
    }

    /// Notes that the agent does not wait for an answer any more.
    pub(crate) fn cancel(&self, id: u64) {
        self.end(id, Ending::Cancelled);
    }

    fn end(&self, id: u64, ending: Ending) {
        let mut state = lock(&self.state);
        state.wanted.remove(&id);
        let watched = state.watched.remove(&id);
        drop(state);

        if let Some(call) = watched {
            call.end(ending);
        }
    }

    /// Returns the handle of a call whose function is running.
    pub(crate) fn watch(&self, id: u64) -> RunningCall {
        let new_call = || RunningCall::new(self.writer.clone(), id);
        let mut state = lock(&self.state);
        if !state.wanted.contains(&id) {
            let call = new_call();
            call.end(Ending::Cancelled);
            return call;
        }

        // The reader may be pausing because of the backlog.
        self.changed.notify_all();
        state.watched.entry(id).or_insert_with(new_call).clone()
    }

    pub(crate) fn is_wanted(&self, id: u64) -> bool {
        lock(&self.state).wanted.contains(&id)
    }

    pub(crate) fn set_permit(&self, permit: Permit) {
        lock(&self.state).permit = Some(permit);
        self.changed.notify_all();
    }

    pub(crate) fn is_active(&self) -> bool {
        lock(&self.state).is_active()
    }

    /// Waits while the role is paused. Returns whether a function for changes may begin.
    pub(crate) fn await_turn(&self) -> bool {
        let is_decided =
            |state: &SessionState| state.permit != Some(Permit::Paused) || state.is_closed;
        lock_when(&self.state, &self.changed, is_decided).is_active()
    }

    /// Adds a message to the backlog, when there is room for it.
    pub(crate) fn queue_change(&self, message: Message) -> io::Result<()> {
        // The follower itself may wait for a response, so reading must go on while one is due.
        // Nor may a cancellation or a role wait behind the changes.
        let mut state = lock_when(&self.state, &self.changed, |state| {
            state.backlog_bytes < READ_AHEAD_BYTES
                || !state.open_requests.is_empty()
                || !state.watched.is_empty()
                || state.permit.is_some()
                || state.is_closed
        });
        if state.backlog_bytes > BACKLOG_BYTES_MAX {
            return Err(io::Error::other("too many changes came before a response"));
        }

        state.backlog_bytes += message.bytes();
        state.backlog.push_back(message);
        self.changed.notify_all();
        Ok(())
    }

    /// Takes the oldest message of the backlog. Returns `None` after the last one of the session.
    pub(crate) fn next_change(&self) -> Option<Message> {
        let mut state = lock_when(&self.state, &self.changed, |state| {
            !state.backlog.is_empty() || state.is_closed
        });

        let message = state.backlog.pop_front()?;
        state.backlog_bytes -= message.bytes();
        self.changed.notify_all();
        Some(message)
    }
}
