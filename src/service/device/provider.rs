//! One provider with its queue, its open reads and its cache (APPLICATIONS P14 and P15).

use super::{StateWorker, lock};
use crate::application::message::ResponsePiece;
use crate::application::offers::ProviderOffer;
use crate::application::state::{FailedProvider, ProvidedState, ProviderAnswer, read_parameters};
use crate::base::limits::{PROVIDER_ANSWER_BYTES_MAX, PROVIDER_FAILURES_LOGGED};
use crate::management::filter::demand::KeyValues;
use crate::runtime::clock;
use crate::runtime::rare_line::RareLine;
use crate::service::applications::link::ApplicationLink;
use crate::service::fair_queue::{FairQueue, QueuePermit};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::{Semaphore, SetOnce};
use tokio::time::{Instant, timeout_at};

/// The bytes of JSON that are parsed in the time in which one instance is put into a tree, roughly.
const BYTES_PER_INSTANCE: usize = 128;

/// The answer for all identical reads. The first of them that gets a turn asks the provider. If that
/// one gives up, the next one asks again.
struct SharedAnswer {
    answer: SetOnce<Result<ProvidedState, String>>,
    /// The read that asks the provider holds this permit.
    asker: Semaphore,
    was_asked: AtomicBool,
}

/// A node whose state an application returns on request.
pub(super) struct Provider {
    pub(super) offer: ProviderOffer,
    pub(super) link: ApplicationLink,
    worker: StateWorker,
    /// The reads that the application may have open. The users take turns.
    turns: FairQueue,
    is_gone: AtomicBool,
    open: Mutex<BTreeMap<KeyValues, Weak<SharedAnswer>>>,
    /// The last answer, with its keys and the end of its use.
    cache: Mutex<Option<(KeyValues, Instant, ProvidedState)>>,
    log: Mutex<RareLine>,
}

impl Provider {
    pub(super) fn new(offer: ProviderOffer, link: ApplicationLink, worker: StateWorker) -> Self {
        let turns = FairQueue::new(usize::try_from(offer.parallel).unwrap_or(1), usize::MAX);
        let (is_gone, open, cache) = Default::default();
        let log = Mutex::new(RareLine::up_to(PROVIDER_FAILURES_LOGGED));
        Self { offer, link, worker, turns, is_gone, open, cache, log }
    }

    pub(super) fn is_connected(&self) -> bool {
        !self.is_gone.load(Ordering::Relaxed)
    }

    /// Lets all waiting and all later reads fail.
    pub(super) fn disconnect(&self) {
        self.is_gone.store(true, Ordering::Relaxed);
        drop(self.worker.computations.with_deferred_drop(lock(&self.cache).take()));
    }

    /// Returns a tree from the root that has at least the state of the entries with `keys`.
    pub(super) async fn read(
        &self,
        user: Arc<str>,
        keys: KeyValues,
    ) -> Result<ProvidedState, FailedProvider> {
        if let Some(tree) = self.cached(&keys) {
            return Ok(tree);
        }
        let deadline_ms = self.offer.deadline_ms;
        let deadline = Instant::now() + Duration::from_millis(deadline_ms);
        let shared = self.shared_answer(&keys);
        let answer = async {
            tokio::select! {
                biased;
                _ = shared.answer.wait() => {}
                () = self.answer_in_turn(&user, &keys, deadline, &shared) => {}
            }
            shared.answer.wait().await
        };
        let reason = match timeout_at(deadline, answer).await {
            Ok(Ok(tree)) => return Ok(tree.clone()),
            Ok(Err(reason)) => reason.clone(),
            Err(_) if !shared.was_asked.load(Ordering::Relaxed) => {
                format!("it was busy with other reads for {deadline_ms} ms")
            }
            Err(_) => {
                self.link.note_missed_deadline();
                format!("it has not answered within {deadline_ms} ms")
            }
        };
        self.note_failure(&reason);
        Err(FailedProvider {
            path: self.offer.path.clone(),
            application: self.link.name().to_owned(),
            reason,
        })
    }

    /// Tells the application that the agent has not taken all of an answer.
    fn tell_invalid(&self, question: u64, reason: &str) {
        let path = &self.offer.path.text;
        self.link.hint(
            "invalid",
            &json!({ "question": question, "path": path, "message": reason }).to_string(),
        );
    }

    fn note_failure(&self, reason: &str) {
        let (application, path) = (self.link.name(), &self.offer.path.text);
        if self.is_connected() {
            self.link.note_error(&format!("could not provide {path}: {reason}"));
        }
        if let Some(suppressed) = lock(&self.log).admit(clock::now()) {
            tracing::warn!(application, path, reason, suppressed, "a provider has failed");
        }
    }

    fn shared_answer(&self, keys: &KeyValues) -> Arc<SharedAnswer> {
        let mut open = lock(&self.open);
        open.retain(|_, answer| answer.strong_count() > 0);
        let unanswered =
            open.get(keys).and_then(Weak::upgrade).filter(|it| !it.answer.initialized());
        unanswered.unwrap_or_else(|| {
            let (answer, was_asked) = Default::default();
            let answer = Arc::new(SharedAnswer { answer, asker: Semaphore::new(1), was_asked });
            open.insert(keys.clone(), Arc::downgrade(&answer));
            answer
        })
    }

    fn cached(&self, keys: &KeyValues) -> Option<ProvidedState> {
        let cache = lock(&self.cache);
        let (asked, end, tree) = cache.as_ref()?;
        let covers = asked.iter().all(|(key, value)| keys.get(key) == Some(value));
        (covers && Instant::now() < *end).then(|| tree.clone())
    }

    /// Sets the shared answer, when it is the user's turn and no identical read is asking.
    async fn answer_in_turn(
        &self,
        user: &Arc<str>,
        keys: &KeyValues,
        deadline: Instant,
        shared: &SharedAnswer,
    ) {
        loop {
            let Ok(turn) = self.turns.enter(user).await.map(Arc::new) else {
                unreachable!("the queue has no limit");
            };
            if let Ok(_asker) = shared.asker.try_acquire() {
                if !shared.answer.initialized() {
                    shared.was_asked.store(true, Ordering::Relaxed);
                    // Only the holder of the permit sets the answer.
                    drop(shared.answer.set(self.fetch(keys, deadline, &turn).await));
                }
                return;
            }
            drop(turn);
            drop(shared.asker.acquire().await);
        }
    }

    async fn fetch(
        &self,
        keys: &KeyValues,
        deadline: Instant,
        turn: &Arc<QueuePermit>,
    ) -> Result<ProvidedState, String> {
        if !self.is_connected() {
            return Err("it is not connected".to_owned());
        }
        // The read that had the turn before may cover this one.
        if let Some(tree) = self.cached(keys) {
            return Ok(tree);
        }
        let tree = self.ask(keys, deadline, turn).await?;
        if self.offer.cache_ms > 0 && self.is_connected() {
            let end = Instant::now() + Duration::from_millis(self.offer.cache_ms);
            let old = lock(&self.cache).replace((keys.clone(), end, tree.clone()));
            drop(self.worker.computations.with_deferred_drop(old));
        }
        Ok(tree)
    }

    async fn ask(
        &self,
        keys: &KeyValues,
        deadline: Instant,
        turn: &Arc<QueuePermit>,
    ) -> Result<ProvidedState, String> {
        let (worker, name, path) = (&self.worker, self.link.name(), &self.offer.path);
        let left_ms = deadline.saturating_duration_since(Instant::now()).as_millis().max(1);
        let mut asking =
            self.link.ask("read", read_parameters(&worker.schema, path, keys, left_ms));
        asking.keep(Arc::clone(turn));
        let (mut answer, mut bytes) =
            (ProviderAnswer::new(path.node, path.keys.clone(), worker.seed), 0);
        loop {
            let (text, is_last) = match asking.next().await {
                ResponsePiece::Part(text) => (text, false),
                ResponsePiece::Done(text) => (text, true),
                ResponsePiece::Failed(failure) => return Err(failure.message),
                ResponsePiece::Gone => return Err("it has disconnected".to_owned()),
            };
            bytes += text.len();
            if bytes > PROVIDER_ANSWER_BYTES_MAX {
                return Err(format!(
                    "its answer has more than {} MiB",
                    PROVIDER_ANSWER_BYTES_MAX >> 20
                ));
            }
            let (len, tell) =
                (text.len(), |reason: &String| self.tell_invalid(asking.id(), reason));
            answer = worker
                .run(name, len, move |it| answer.add(it, &text).map(|()| answer))
                .await
                .inspect_err(tell)?;
            if is_last {
                let bytes = answer.instances() * BYTES_PER_INSTANCE;
                let state = worker
                    .run(name, bytes, |schema| answer.finish(schema))
                    .await
                    .inspect_err(tell)?;
                if let Some(reason) = &state.loss {
                    tell(reason);
                    self.note_failure(reason);
                }
                return Ok(state);
            }
        }
    }
}
