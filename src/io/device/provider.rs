//! One provider with its queue, its open reads and its cache (APPLICATIONS P14 and P15).

use super::{Worker, lock};
use crate::application::message::Piece;
use crate::application::offers::ProviderOffer;
use crate::application::state::{FailedProvider, ProviderAnswer, read_parameters};
use crate::base::limits::{PROVIDER_ANSWER_BYTES_MAX, PROVIDER_FAILURES_LOGGED};
use crate::io::applications::link::Link;
use crate::io::clock;
use crate::io::rare_line::RareLine;
use crate::management::filter::demand::KeyValues;
use crate::yang::tree::Container;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::{Instant, timeout_at};

/// The bytes of JSON that are parsed in the time in which one instance is put into a tree, roughly.
const BYTES_PER_INSTANCE: usize = 128;

/// The answer for all identical reads. The first of them asks the provider. If that one gives up, the
/// next one asks again.
type SharedAnswer = OnceCell<Result<Container, String>>;

/// A node whose state an application returns on request.
pub(super) struct Provider {
    offer: ProviderOffer,
    pub(super) link: Link,
    worker: Worker,
    /// The reads that the application may have open. It is closed when the application has gone.
    turns: Semaphore,
    open: Mutex<BTreeMap<KeyValues, Weak<SharedAnswer>>>,
    /// The last answer, with its keys and the end of its use.
    cache: Mutex<Option<(KeyValues, Instant, Container)>>,
    log: Mutex<RareLine>,
}

impl Provider {
    pub(super) fn new(offer: ProviderOffer, link: Link, worker: Worker) -> Self {
        let turns = Semaphore::new(usize::try_from(offer.parallel).unwrap_or(1));
        let log = Mutex::new(RareLine::up_to(PROVIDER_FAILURES_LOGGED));
        Self { offer, link, worker, turns, open: Mutex::default(), cache: Mutex::default(), log }
    }

    pub(super) fn is_connected(&self) -> bool {
        !self.turns.is_closed()
    }

    /// Lets all waiting and all later reads fail.
    pub(super) fn disconnect(&self) {
        self.turns.close();
        drop(self.worker.computations.with_deferred_drop(lock(&self.cache).take()));
    }

    /// Returns a tree from the root that has at least the state of the entries with `keys`.
    pub(super) async fn read(&self, keys: KeyValues) -> Result<Container, FailedProvider> {
        let ProviderOffer { node, deadline_ms, .. } = self.offer;
        let deadline = Instant::now() + Duration::from_millis(deadline_ms);
        let shared = self.shared_answer(&keys);
        let reason =
            match timeout_at(deadline, shared.get_or_init(|| self.fetch(&keys, deadline))).await {
                Ok(Ok(tree)) => return Ok(tree.clone()),
                Ok(Err(reason)) => reason.clone(),
                Err(_) => {
                    self.link.note_missed_deadline();
                    format!("it has not answered within {deadline_ms} ms")
                }
            };
        let (application, path) = (self.link.name(), self.worker.schema.path_names(node));
        if self.is_connected() {
            self.link.note_error(&format!("could not provide {path}: {reason}"));
        }
        if let Some(suppressed) = lock(&self.log).admit(clock::now()) {
            tracing::warn!(application, path, reason, suppressed, "a provider has failed");
        }
        Err(FailedProvider { node, application: application.to_owned(), reason })
    }

    fn shared_answer(&self, keys: &KeyValues) -> Arc<SharedAnswer> {
        let mut open = lock(&self.open);
        open.retain(|_, answer| answer.strong_count() > 0);
        let unanswered = open.get(keys).and_then(Weak::upgrade).filter(|it| !it.initialized());
        unanswered.unwrap_or_else(|| {
            let answer = Arc::default();
            open.insert(keys.clone(), Arc::downgrade(&answer));
            answer
        })
    }

    fn cached(&self, keys: &KeyValues) -> Option<Container> {
        let cache = lock(&self.cache);
        let (asked, end, tree) = cache.as_ref()?;
        let covers = asked.iter().all(|(key, value)| keys.get(key) == Some(value));
        (covers && Instant::now() < *end).then(|| tree.clone())
    }

    async fn fetch(&self, keys: &KeyValues, deadline: Instant) -> Result<Container, String> {
        if let Some(tree) = self.cached(keys) {
            return Ok(tree);
        }
        let _turn = self.turns.acquire().await.map_err(|_closed| "it is not connected")?;
        // The read that had the turn before may cover this one.
        if let Some(tree) = self.cached(keys) {
            return Ok(tree);
        }
        let tree = self.ask(keys, deadline).await?;
        if self.offer.cache_ms > 0 && self.is_connected() {
            let end = Instant::now() + Duration::from_millis(self.offer.cache_ms);
            let old = lock(&self.cache).replace((keys.clone(), end, tree.clone()));
            drop(self.worker.computations.with_deferred_drop(old));
        }
        Ok(tree)
    }

    async fn ask(&self, keys: &KeyValues, deadline: Instant) -> Result<Container, String> {
        let (worker, name, node) = (&self.worker, self.link.name(), self.offer.node);
        let left_ms = deadline.saturating_duration_since(Instant::now()).as_millis().max(1);
        let mut asking =
            self.link.ask("read", read_parameters(&worker.schema, node, keys, left_ms));
        let (mut answer, mut bytes) = (ProviderAnswer::new(node, worker.seed), 0);
        loop {
            let (text, is_last) = match asking.next().await {
                Piece::Part(text) => (text, false),
                Piece::Done(text) => (text, true),
                Piece::Failed(failure) => return Err(failure.message),
                Piece::Gone => return Err("it has disconnected".to_owned()),
            };
            bytes += text.len();
            if bytes > PROVIDER_ANSWER_BYTES_MAX {
                return Err(format!(
                    "its answer has more than {} MiB",
                    PROVIDER_ANSWER_BYTES_MAX >> 20
                ));
            }
            let len = text.len();
            answer =
                worker.run(name, len, move |it| answer.add(it, &text).map(|()| answer)).await?;
            if is_last {
                let bytes = answer.instances() * BYTES_PER_INSTANCE;
                return Ok(worker.run(name, bytes, |schema| answer.finish(schema)).await);
            }
        }
    }
}
