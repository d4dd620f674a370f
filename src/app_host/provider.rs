//! One provider with its queue, its open reads and its cache.

use super::link::ApplicationLink;
use super::{StateWorker, lock};
use crate::app_protocol::message::ResponseChunk;
use crate::app_protocol::offers::ProviderOffer;
use crate::app_protocol::state::paging::ListChunk;
use crate::app_protocol::state::{FailedProvider, ProvidedState, ProviderAnswer, read_parameters};
use crate::limits::{PROVIDER_CHUNKS_MAX, PROVIDER_FAILURES_LOGGED};
use crate::runtime::clock;
use crate::runtime::computations::fair_queue::{FairQueue, QueuePermit};
use crate::runtime::log_output::rate_limit::LogRateLimit;
use crate::runtime::memory;
use quorate_model::request::filter::demand::KeyValues;
use quorate_model::request::keyed_path::KeyedPath;
use quorate_model::yang::schema::Schema;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::{Semaphore, SetOnce};
use tokio::time::{Instant, timeout_at};

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::service::device::provider";

/// The bytes of JSON that are parsed while one instance is put into a tree, roughly.
const BYTES_PER_INSTANCE: usize = 128;

/// The answer for all identical reads. The first of them that gets a permit asks the provider. If
/// that one gives up, the next one asks again.
struct SharedAnswer {
    answer: SetOnce<Result<ProvidedState, ReadError>>,
    /// The read that asks the provider holds this permit.
    asker: Semaphore,
    was_requested: AtomicBool,
}

/// A node whose state an application returns on request.
pub(super) struct Provider {
    pub(super) offer: ProviderOffer,
    pub(super) link: ApplicationLink,
    worker: StateWorker,
    /// The permits for the reads that the application may have open, shared fairly among users.
    queue: FairQueue,
    is_gone: AtomicBool,
    /// True once a chunk has had entries.
    pub(super) has_sent_entries: AtomicBool,
    /// True once it has sent a cursor, or a key in another form than the canonical one.
    pub(super) has_own_cursors: AtomicBool,
    open: Mutex<BTreeMap<ProviderQuery, Weak<SharedAnswer>>>,
    cache: Mutex<Option<CachedAnswer>>,
    log: Mutex<LogRateLimit>,
}

/// The state that a provider is asked for.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ProviderQuery {
    pub(super) keys: KeyValues,
    pub(super) part: ListPart,
}

/// The entries with those keys that are wanted.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ListPart {
    All,
    Chunk(ListChunk),
    /// So many entries of each instance of the list are enough.
    Beginnings(usize),
}

/// The last answer of a provider with `cache-ms`. Chunks are not cached.
struct CachedAnswer {
    keys: KeyValues,
    expires: Instant,
    state: ProvidedState,
}

/// The reason why a provider has returned no state.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum ReadError {
    #[error("it is not connected")]
    NotConnected,
    #[error("it has disconnected")]
    Disconnected,
    #[error("it was busy with other reads for {deadline_ms} ms")]
    Busy { deadline_ms: u64 },
    #[error("it has not answered within {deadline_ms} ms")]
    Timeout { deadline_ms: u64 },
    /// It has advice for the reader.
    #[error("its answer has more than {mib} MiB: {0}", mib = memory::shares().state() >> 20)]
    TooLong(&'static str),
    #[error("it is ordered, but has not continued after the entry in `after`")]
    Stuck,
    #[error("the entry in `after` does not exist: begin with the first page, and follow the links")]
    NoSuchEntry,
    #[error("other instances of its list have filled its answer: it must heed `keys`")]
    OtherInstances,
    #[error("the page is not complete after {PROVIDER_CHUNKS_MAX} reads")]
    TooManyChunks,
    /// The application has answered with this error.
    #[error("{0}")]
    Failed(String),
    /// Its data do not fit the models.
    #[error("{0}")]
    Invalid(String),
}

impl ReadError {
    /// The advice for a page that is too large.
    pub(super) const SMALLER_PAGES: &str = "ask for fewer entries, with `?limit=100` in RESTCONF";

    /// Returns the form for a reply.
    pub(super) fn for_provider(&self, application: &str, path: &KeyedPath) -> FailedProvider {
        FailedProvider {
            path: path.clone(),
            application: application.to_owned(),
            reason: self.to_string(),
            is_too_large: matches!(self, Self::TooLong(_)),
            is_wrong_request: matches!(self, Self::NoSuchEntry),
        }
    }
}

impl Provider {
    pub(super) fn new(offer: ProviderOffer, link: ApplicationLink, worker: StateWorker) -> Self {
        let queue = FairQueue::new(usize::try_from(offer.parallel).unwrap_or(1), usize::MAX);
        Self {
            offer,
            link,
            worker,
            queue,
            is_gone: AtomicBool::new(false),
            has_sent_entries: AtomicBool::new(false),
            has_own_cursors: AtomicBool::new(false),
            open: Mutex::default(),
            cache: Mutex::default(),
            log: Mutex::new(LogRateLimit::new(PROVIDER_FAILURES_LOGGED)),
        }
    }

    /// Returns whether it provides only some entries of a list.
    pub(super) fn has_keys(&self) -> bool {
        !self.offer.path.keys.0.is_empty()
    }

    /// Returns whether its list can be read in pages. A list of configuration cannot, because the
    /// entries of running have no position in the order of the provider.
    pub(super) fn has_pages(&self) -> bool {
        self.offer.is_ordered && !self.worker.schema.node(self.offer.path.node).config
    }

    pub(super) fn is_connected(&self) -> bool {
        !self.is_gone.load(Ordering::Relaxed)
    }

    /// Lets all waiting and all later reads fail.
    pub(super) fn disconnect(&self) {
        self.is_gone.store(true, Ordering::Relaxed);
        drop(self.worker.computations.with_deferred_drop(lock(&self.cache).take()));
    }

    /// Returns a tree from the root that has at least the state that is asked for.
    pub(super) async fn read(
        &self,
        user: Arc<str>,
        query: ProviderQuery,
    ) -> Result<ProvidedState, FailedProvider> {
        if let Some(tree) = self.cached(&query) {
            return Ok(tree);
        }

        let deadline_ms = self.offer.deadline_ms;
        let deadline = Instant::now() + Duration::from_millis(deadline_ms);
        let shared = self.shared_answer(&query);
        let answer = async {
            tokio::select! {
                biased;
                _ = shared.answer.wait() => {}
                () = self.answer_with_permit(&user, &query, deadline, &shared) => {}
            }
            shared.answer.wait().await
        };

        let error = match timeout_at(deadline, answer).await {
            Ok(Ok(tree)) => return Ok(tree.clone()),
            Ok(Err(error)) => error.clone(),
            Err(_) if !shared.was_requested.load(Ordering::Relaxed) => {
                ReadError::Busy { deadline_ms }
            }
            Err(_) => {
                self.link.count_missed_deadline();
                ReadError::Timeout { deadline_ms }
            }
        };

        Err(self.failure(&error))
    }

    /// Logs an error, and returns it in the form for a reply.
    pub(super) fn failure(&self, error: &ReadError) -> FailedProvider {
        self.record_failure(&error.to_string());
        self.error(error)
    }

    /// Returns an error in the form for a reply.
    pub(super) fn error(&self, error: &ReadError) -> FailedProvider {
        error.for_provider(self.link.name(), &self.offer.path)
    }

    /// Returns advice on how to read less than the answer to `query`.
    fn advice(&self, query: &ProviderQuery) -> &'static str {
        let (schema, node) = (&self.worker.schema, self.offer.path.node);
        if matches!(query.part, ListPart::Chunk(_)) {
            ReadError::SMALLER_PAGES
        } else if self.has_pages() {
            "read this list in pages, with `?limit=1000` in RESTCONF or as a table at the command \
             line, and name one entry of each list above it"
        } else if schema.node(node).list().is_none() || schema.node(node).config {
            "only a state list with an `ordered` provider of its own can be read in pages"
        } else {
            "the application must declare this provider `ordered`, so that it can be read in pages"
        }
    }

    /// Tells the application that the agent has not taken an answer.
    fn notify_invalid(&self, request_id: u64, reason: &str) {
        let path = &self.offer.path.text;
        let params = json!({ "question": request_id, "path": path, "message": reason });
        self.link.hint("invalid", &params.to_string());
    }

    fn record_failure(&self, reason: &str) {
        let application = self.link.name();
        let path = &self.worker.schema.masked_path_text(&self.offer.path.text);

        if self.is_connected() {
            self.link.set_last_error(&format!("could not provide {path}: {reason}"));
        }
        if let Some(suppressed) = lock(&self.log).admit(clock::now()) {
            tracing::warn!(target: LOG_TARGET, application, path, reason, suppressed, "a provider has failed");
        }
    }

    fn shared_answer(&self, query: &ProviderQuery) -> Arc<SharedAnswer> {
        let mut open = lock(&self.open);
        open.retain(|_, answer| answer.strong_count() > 0);
        if let Some(shared) = open.get(query).and_then(Weak::upgrade)
            && !shared.answer.initialized()
        {
            return shared;
        }

        let shared = Arc::new(SharedAnswer {
            answer: SetOnce::new(),
            asker: Semaphore::new(1),
            was_requested: AtomicBool::new(false),
        });
        open.insert(query.clone(), Arc::downgrade(&shared));
        shared
    }

    fn cached(&self, query: &ProviderQuery) -> Option<ProvidedState> {
        let ProviderQuery { keys, part: ListPart::All | ListPart::Beginnings(_) } = query else {
            return None;
        };
        let cache = lock(&self.cache);
        let cached = cache.as_ref()?;

        // An answer for fewer keys contains the entries for more keys.
        let covers = cached.keys.iter().all(|(key, value)| keys.get(key) == Some(value));
        if covers && Instant::now() < cached.expires { Some(cached.state.clone()) } else { None }
    }

    /// Sets the shared answer, once the user has a permit and no identical read is under way.
    async fn answer_with_permit(
        &self,
        user: &Arc<str>,
        query: &ProviderQuery,
        deadline: Instant,
        shared: &SharedAnswer,
    ) {
        loop {
            let Ok(permit) = self.queue.acquire(user).await.map(Arc::new) else {
                unreachable!("the queue has no limit");
            };
            if let Ok(_asker) = shared.asker.try_acquire() {
                if !shared.answer.initialized() {
                    shared.was_requested.store(true, Ordering::Relaxed);
                    // Only the holder of the permit sets the answer.
                    drop(shared.answer.set(self.fetch(query, deadline, &permit).await));
                }
                return;
            }

            // An identical read is under way. Other reads can have the permit until that one ends.
            drop(permit);
            drop(shared.asker.acquire().await);
        }
    }

    async fn fetch(
        &self,
        query: &ProviderQuery,
        deadline: Instant,
        permit: &Arc<QueuePermit>,
    ) -> Result<ProvidedState, ReadError> {
        if !self.is_connected() {
            return Err(ReadError::NotConnected);
        }
        // The read that had the permit before may cover this one.
        if let Some(tree) = self.cached(query) {
            return Ok(tree);
        }

        let tree = self.send_read(query, deadline, permit).await?;
        if self.offer.cache_ms > 0 && query.part == ListPart::All && self.is_connected() {
            let expires = Instant::now() + Duration::from_millis(self.offer.cache_ms);
            let cached = CachedAnswer { keys: query.keys.clone(), expires, state: tree.clone() };
            let old = lock(&self.cache).replace(cached);
            drop(self.worker.computations.with_deferred_drop(old));
        }
        Ok(tree)
    }

    async fn send_read(
        &self,
        query: &ProviderQuery,
        deadline: Instant,
        permit: &Arc<QueuePermit>,
    ) -> Result<ProvidedState, ReadError> {
        let worker = &self.worker;
        let name = self.link.name();
        let path = &self.offer.path;

        let left_ms = deadline.saturating_duration_since(Instant::now()).as_millis().max(1);
        let (paging, chunk) = match &query.part {
            ListPart::All => (String::new(), None),
            ListPart::Chunk(chunk) => (chunk.parameters(), Some(chunk.clone())),
            ListPart::Beginnings(limit) => (format!(",\"limit-each\":{limit}"), None),
        };
        let params = read_parameters(&worker.schema, path, &query.keys, &paging, left_ms);
        let mut pending = self.link.request("read", params);
        // A cancelled read keeps its permit until it is answered, so a provider that hangs gets no
        // more of them.
        pending.keep(Arc::clone(permit));

        let mut answer = ProviderAnswer::new(path.node, path.keys.clone(), worker.seed, chunk);
        let mut total_bytes = 0;
        let mut is_complete = false;
        while !is_complete {
            let chunk = pending.next().await;
            is_complete = matches!(chunk, ResponseChunk::Done(_));
            let text = match chunk {
                ResponseChunk::Part(text) | ResponseChunk::Done(text) => text,
                ResponseChunk::Failed(failure) => return Err(ReadError::Failed(failure.message)),
                ResponseChunk::Gone => return Err(ReadError::Disconnected),
            };

            let bytes = text.len();
            total_bytes += bytes;
            if total_bytes > memory::shares().state() {
                return Err(ReadError::TooLong(self.advice(query)));
            }

            let add = move |schema: &Schema| answer.add(schema, &text).map(|()| answer);
            let added = worker.run(name, bytes, add).await;
            answer = added.map_err(|reason| self.reject(pending.id(), reason))?;
        }

        let bytes = answer.instances() * BYTES_PER_INSTANCE;
        let finished = worker.run(name, bytes, |schema| answer.finish(schema)).await;
        let state = finished.map_err(|reason| self.reject(pending.id(), reason))?;
        if let Some(loss) = &state.loss {
            self.link.report_loss(&worker.schema, loss, Some((pending.id(), &path.text)));
        }
        Ok(state)
    }

    /// Tells the application that its whole answer is invalid, and returns the error for the read.
    fn reject(&self, request_id: u64, reason: String) -> ReadError {
        self.notify_invalid(request_id, &reason);
        ReadError::Invalid(reason)
    }
}
