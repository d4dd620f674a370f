//! Calls the functions for reads, operations, logins and notifications.

use crate::failure::Failure;
use crate::limits::THREADS_MAX;
use crate::message::Request;
use crate::running_call::RunningCall;
use crate::session::Session;
use crate::subscribers::SubscriberFunctions;
use crate::writer::{Answer, Rows};
use crate::{catch_panic, spawn};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The functions that the reader of one connection calls or starts.
#[derive(Default)]
pub(crate) struct Functions {
    /// By their path.
    pub(crate) providers: BTreeMap<String, Responder>,
    /// By their path.
    pub(crate) operations: BTreeMap<String, Responder>,
    /// By the name of their proof.
    pub(crate) logins: BTreeMap<String, Responder>,
    /// In the order of `notifications` in `attach`.
    pub(crate) listeners: Vec<Listener>,
    pub(crate) subscribers: SubscriberFunctions,
    pub(crate) connected: Option<Arc<dyn Fn() + Send + Sync>>,
    /// Each running responder holds a clone.
    running: Arc<()>,
}

/// Gets the parameters of a request. It either sends the answer, or returns an error.
pub(crate) type Responder = Arc<dyn Fn(&Value, Reply<'_>) -> Result<(), Failure> + Send + Sync>;

/// A function for notifications.
pub(crate) struct Listener {
    pub(crate) wanted: String,
    pub(crate) receive: Box<dyn FnMut(&Value) + Send>,
}

/// The way to answer one request, on the connection on which it came.
#[derive(Clone, Copy)]
pub(crate) struct Reply<'a> {
    session: &'a Arc<Session>,
    id: u64,
    /// The most entries that a read asks for.
    limit: Option<u64>,
}

thread_local! {
    /// Each operation has a thread of its own.
    static AFTER_REPLY: RefCell<Vec<Box<dyn FnOnce()>>> = RefCell::default();
    /// The connection and the id of the operation whose function runs on this thread.
    static CURRENT_CALL: RefCell<Option<(Arc<Session>, u64)>> = RefCell::default();
}

/// Returns the operation whose function runs on this thread, also if that is a typed one.
///
/// # Errors
/// This thread does not run the function of an operation.
pub fn current_call() -> Result<RunningCall, Failure> {
    let (session, id) = CURRENT_CALL
        .with_borrow(Clone::clone)
        .ok_or_else(|| Failure::new("only the function of an operation has a current call"))?;
    Ok(session.watch(id))
}

/// Lets `function` run when the client's reply has left, for example to reset the device. Call this
/// in the function of an operation, on its thread. If that fails, `function` does not run.
pub fn after_reply(function: impl FnOnce() + 'static) {
    AFTER_REPLY.with_borrow_mut(|functions| functions.push(Box::new(function)));
}

impl Functions {
    pub(crate) fn on_connect(&self) {
        if let Some(connected) = self.connected.clone() {
            spawn_or_warn(move || connected());
        }
    }

    pub(crate) fn on_read(&self, session: &Arc<Session>, request: Request) {
        let provider = request.text("path").and_then(|path| self.providers.get(path));
        self.start(provider, session, request);
    }

    pub(crate) fn on_call(&self, session: &Arc<Session>, request: Request) {
        let operation = request.text("operation").and_then(|path| self.operations.get(path));
        self.start(operation, session, request);
    }

    pub(crate) fn on_login(&self, session: &Arc<Session>, request: Request) {
        let check = request.text("proof").and_then(|proof| self.logins.get(proof));
        self.start(check, session, request);
    }

    pub(crate) fn on_notification(&mut self, notification: &Value) {
        let Some(Value::Array(matches)) = notification.get("matches") else { return };

        for (index, Listener { wanted, receive }) in self.listeners.iter_mut().enumerate() {
            if matches.contains(&index.into()) && catch_panic(|| receive(notification)).is_err() {
                tracing::error!(wanted, "a function for notifications has panicked");
            }
        }
    }

    /// Answers a request on a new thread.
    fn start(&self, responder: Option<&Responder>, session: &Arc<Session>, request: Request) {
        let Request { id, params } = request;
        let responder = match responder {
            Some(responder) if Arc::strong_count(&self.running) <= THREADS_MAX => responder,
            _ => {
                let reason = "the application has no function for this path, \
                              or too many of them are running";
                return Reply { session, id, limit: None }.refuse(Failure::new(reason));
            }
        };

        session.want(id);
        let responder = Arc::clone(responder);
        let session = Arc::clone(session);
        let running = Arc::clone(&self.running);
        let untold = Arc::clone(&self.subscribers.untold);
        spawn_or_warn(move || {
            let _running = running;
            if let Some(client) = params.get("session").and_then(Value::as_u64) {
                untold.wait_for(client);
            }

            let limit = params.get("limit").and_then(Value::as_u64);
            let reply = Reply { session: &session, id, limit };
            if let Ok(Err(failure)) | Err(failure) = catch_panic(|| responder(&params, reply)) {
                reply.refuse(failure);
                AFTER_REPLY.take();
            }
            session.forget(id);

            let functions = AFTER_REPLY.take();
            if !functions.is_empty() {
                // If the agent is gone, so is the client.
                drop(session.request::<Value>("await-reply", &json!({ "question": id })));
            }
            functions.into_iter().for_each(|function| function());
        });
    }
}

impl Reply<'_> {
    pub(crate) fn send(self, answer: &Answer) -> Result<(), Failure> {
        Ok(self.session.writer.answer(self.id, answer)?)
    }

    /// Runs the function of an operation, and sends its output.
    pub(crate) fn send_output(
        self,
        run: impl FnOnce() -> Result<Value, Failure>,
    ) -> Result<(), Failure> {
        CURRENT_CALL.set(Some((Arc::clone(self.session), self.id)));
        let output = run();
        CURRENT_CALL.take();

        // The end of the connection is no cancellation from here on.
        self.session.forget(self.id);
        self.send(&Answer::Output(output?))
    }

    /// Sends state. An array is divided, so it may be longer than one message.
    pub(crate) fn send_data(self, data: Value) -> Result<(), Failure> {
        let Value::Array(entries) = data else { return self.send(&Answer::Data(data)) };

        self.send_rows(|rows| {
            for entry in entries {
                rows.add(&entry)?;
            }
            Ok(())
        })
    }

    pub(crate) fn send_rows(
        self,
        write: impl FnOnce(&mut Rows<'_>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let is_wanted = || self.session.is_wanted(self.id);
        let mut rows = self.session.writer.rows(self.id);
        rows.is_wanted = &is_wanted;
        rows.room = self.limit;

        match write(&mut rows) {
            Err(failure) if !rows.has_overflowed => Err(failure),
            Ok(()) | Err(_) => Ok(rows.finish()?),
        }
    }

    fn refuse(self, failure: Failure) {
        // Without a connection, nobody waits for the answer.
        drop(self.send(&Answer::Refused(failure)));
    }
}

/// Starts a thread, or logs why that is not possible.
pub(crate) fn spawn_or_warn(work: impl FnOnce() + Send + 'static) {
    if let Err(error) = spawn(work) {
        tracing::warn!(%error, "could not start a thread for an application");
    }
}
