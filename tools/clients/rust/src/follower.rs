//! Calls the functions for changes of the configuration, one after the other.

use crate::applied::AppliedEntries;
use crate::attach::Leftovers;
use crate::attach::Phase;
use crate::catch_panic;
use crate::client::member;
use crate::commit::CommitProgress;
use crate::edit::Edit;
use crate::entry::{Effect, Entry, RawEntry};
use crate::failure::Failure;
use crate::lock;
use crate::message::{ChangeParameters, ChangePart, Changes, Message};
use crate::role::{Permit, Role, RoleFunction};
use crate::session::Session;
use crate::sessions::Sessions;
use crate::whole::WholeFollower;
use crate::writer::Answer;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use serde_path_to_error::Segment;
use std::collections::BTreeMap;
use std::io::ErrorKind;

/// The functions for changes, and the changes that they have begun.
#[derive(Default)]
pub(crate) struct Follower {
    /// One for each subscription, by its index in `attach`.
    pub(crate) subscribers: BTreeMap<usize, Subscriber>,
    pub(crate) after_commit: Option<AfterCommit>,
    pub(crate) sweep: Option<AfterCommit>,
    pub(crate) leftovers: Option<Leftovers>,
    pub(crate) whole: Option<WholeFollower>,
    /// `None` unless the application is active only.
    pub(crate) role: Option<RoleFunction>,
    /// The entries that an abort must undo, by the id of their `prepare`.
    prepared: BTreeMap<u64, Vec<(usize, RawEntry)>>,
    progress: Progress,
}

/// The functions for one subscription.
#[derive(Default)]
pub(crate) struct Subscriber {
    functions: BTreeMap<Phase, ChangeFunction>,
    abort: Option<AbortFunction>,
    applied: AppliedEntries,
    /// True if its items go to `Follower::whole`, too.
    pub(crate) is_part_of_whole: bool,
}

/// Returns its amendments. The error is `Answer::Refused` or `Answer::Failed`.
type ChangeFunction =
    Box<dyn FnMut(&RawEntry, &Transaction<'_>) -> Result<Vec<Edit>, Answer> + Send>;
type AbortFunction = Box<dyn FnMut(&RawEntry) -> Result<(), Failure> + Send>;
type AfterCommit = Box<dyn FnMut(&Transaction<'_>) -> Result<(), Failure> + Send>;

/// The results of the parts of the current request.
#[derive(Default)]
struct Progress {
    first_error: Option<Answer>,
    edits: Vec<Edit>,
    /// `None` in a vote.
    commit: Option<CommitProgress>,
}

/// The change to which an [`Entry`] belongs.
pub struct Transaction<'a> {
    part: &'a ChangePart,
    session: &'a Session,
}

/// One of the two configurations around a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Side {
    /// The configuration without the change.
    Before,
    /// The configuration with the change.
    After,
}

impl Follower {
    /// Follows one session after the other, until the application stops.
    pub(crate) fn run(mut self, sessions: &Sessions) {
        while let Some(session) = sessions.next_to_follow() {
            while let Some(message) = session.next_change() {
                match message {
                    Message::Change(part) => {
                        self.handle(&Transaction { part: &part, session: &session });
                        if let Some(covered) = part.params.lost.filter(|_| part.is_last) {
                            lock(&sessions.losses).end(covered);
                        }
                    }
                    Message::Abort(id) => self.abort(id),
                    Message::Committed(id) => drop(self.forget(id)),
                    Message::Role(news) if news.role == Permit::Standby => self.drop_all(),
                    Message::Role(_) => {
                        if let Some(role) = self.role.as_mut().filter(|_| session.await_turn()) {
                            role.tell(Role::Active);
                        }
                    }
                    // After an error, the reader finds the connection closed.
                    Message::Sync(id) => drop(session.writer.answer(id, &Answer::Done)),
                    _ => unreachable!("the backlog has only messages about changes"),
                }
            }

            self.drop_all();
        }
    }

    /// Ends all that has begun, because the connection has ended or the member is standby.
    fn drop_all(&mut self) {
        // If one of these changes is committed after all, the next whole content shows it.
        while let Some((&id, _)) = self.prepared.last_key_value() {
            self.abort(id);
        }
        self.end_request();

        // Another member goes on with the hardware.
        if let Some(role) = &mut self.role {
            self.subscribers.values_mut().for_each(|it| it.applied = AppliedEntries::default());
            role.tell(Role::Standby);
        }
    }

    /// Handles each part as it arrives, so that a long change needs little memory.
    fn handle(&mut self, transaction: &Transaction<'_>) {
        let part = transaction.part;
        if part.phase == Phase::Commit && self.progress.commit.is_none() {
            let prepared = part.params.question.map(|id| self.forget(id)).unwrap_or_default();
            let has_memory = self.subscribers.values().any(|it| !it.applied.is_empty());
            let defers = part.params.first && has_memory;
            self.progress.commit =
                Some(CommitProgress { prepared, defers, ..CommitProgress::default() });
        }

        for changes in &part.params.changes {
            let result = self.handle_changes(changes, transaction);
            self.progress.note(result);
        }

        if part.is_last {
            if part.phase == Phase::Commit {
                self.complete_commit(transaction);
            } else if let (Some(whole), None) = (&mut self.whole, &self.progress.first_error) {
                self.progress.note(whole.deliver(part.id, part.phase, transaction));
                // The end of the connection aborts what is in this map.
                if part.phase == Phase::Prepare {
                    self.prepared.entry(part.id).or_default();
                }
            }
            self.answer(part.id, transaction.session);
        }
    }

    fn handle_changes(
        &mut self,
        changes: &Changes,
        transaction: &Transaction<'_>,
    ) -> Result<(), Answer> {
        let ChangePart { id, phase, .. } = *transaction.part;
        let subscription = changes.subscription;
        let Some(subscriber) = self.subscribers.get_mut(&subscription) else {
            return Err(Answer::Failed(Failure::new("the application has no such subscription")));
        };
        if let Some(whole) = self.whole.as_mut().filter(|_| subscriber.is_part_of_whole) {
            let items = changes.entries::<Entry>();
            whole
                .items
                .extend(items.map_err(|error| Answer::Failed(unreadable(&changes.path, &error)))?);
        }

        // The agent sends each phase for all subscriptions.
        let Some(function) = subscriber.functions.get_mut(&phase) else { return Ok(()) };
        let entries = changes
            .entries::<RawEntry>()
            .map_err(|error| Answer::Failed(unreadable(&changes.path, &error)))?;

        // A commit applies as much as it can, but a vote ends at the first refusal.
        if phase == Phase::Commit {
            entries.into_iter().for_each(|entry| self.take(subscription, entry, transaction));
        } else if self.progress.first_error.is_none() {
            for entry in entries {
                self.progress.edits.extend(function(&entry, transaction)?);
                if phase == Phase::Prepare && subscriber.abort.is_some() {
                    let prepared = self.prepared.entry(id).or_default();
                    prepared.push((subscription, entry));
                }
            }
        }
        Ok(())
    }

    /// Applies an entry or item of a commit, or keeps it until the deletions are known.
    fn take(&mut self, subscription: usize, entry: RawEntry, transaction: &Transaction<'_>) {
        if let Some(subscriber) = self.subscribers.get_mut(&subscription).filter(|_| entry.lost) {
            subscriber.applied.forget(&entry.path);
        }
        if entry.effect() == Effect::Delete {
            return self.apply(subscription, entry, transaction);
        }

        let Some(commit) = self.progress.commit.as_mut().filter(|it| it.defers) else {
            self.end_deletions(transaction);
            return self.apply(subscription, entry, transaction);
        };
        let subscriber = self.subscribers.get_mut(&subscription);
        if subscriber.is_some_and(|it| it.applied.is_new(&entry))
            || commit.reordered.contains(&subscription)
        {
            commit.reordered.extend(entry.previous.is_some().then_some(subscription));
            commit.deferred.push((subscription, entry));
        }
    }

    /// Deletes the entries that a whole content lacks, and sweeps. It does that only once.
    fn end_deletions(&mut self, transaction: &Transaction<'_>) {
        let Some(commit) = self.progress.commit.as_mut().filter(|it| !it.has_deleted) else {
            return;
        };
        commit.has_deleted = true;

        // Later subscriptions usually depend on earlier ones, so their entries are deleted first.
        let ChangeParameters { first, stale, .. } = *transaction.parameters();
        if !first {
            return;
        }

        let mut deletions = Vec::new();
        for (subscription, Subscriber { applied, .. }) in self.subscribers.iter().rev() {
            deletions.extend(applied.deletions().into_iter().map(|entry| (*subscription, entry)));
        }
        self.apply_all(deletions, transaction);

        if let Some(function) = self.sweep.as_mut().filter(|_| !stale) {
            self.progress.note(transaction.attempt(|| function(transaction)));
        }
    }

    fn apply_all(&mut self, entries: Vec<(usize, RawEntry)>, transaction: &Transaction<'_>) {
        for (subscription, entry) in entries {
            self.apply(subscription, entry, transaction);
        }
    }

    fn apply(&mut self, subscription: usize, entry: RawEntry, transaction: &Transaction<'_>) {
        let Progress { first_error, commit: Some(commit), .. } = &mut self.progress else { return };
        let Some(subscriber) = self.subscribers.get_mut(&subscription) else { return };
        let Some(function) = subscriber.functions.get_mut(&Phase::Commit) else { return };

        let path = (!commit.prepared.is_empty()).then(|| entry.path.clone());
        let apply = |entry: &RawEntry| {
            function(entry, transaction).map(drop).inspect_err(|error| {
                if let Answer::Refused(failure) | Answer::Failed(failure) = error {
                    commit.named.add(entry, &failure.message);
                }
            })
        };
        match subscriber.applied.commit(entry, self.leftovers, apply) {
            Ok(true) => {}
            // No commit ends the `prepare` of this entry.
            Ok(false) => {
                let is_it = |it: &&(usize, RawEntry)| {
                    it.0 == subscription && Some(&it.1.path) == path.as_ref()
                };
                commit.prepared.iter().filter(is_it).for_each(|(_, entry)| subscriber.abort(entry));
            }
            Err(error) => drop(first_error.get_or_insert(error)),
        }
    }

    /// Applies the entries that have waited for the end of the commit.
    fn complete_commit(&mut self, transaction: &Transaction<'_>) {
        self.end_deletions(transaction);
        let deferred = self.progress.commit.as_mut().map(|it| std::mem::take(&mut it.deferred));
        self.apply_all(deferred.unwrap_or_default(), transaction);

        if let Some(whole) = &mut self.whole {
            self.progress.note(whole.deliver(transaction.part.id, Phase::Commit, transaction));
        }
        if let Some(function) = &mut self.after_commit {
            self.progress.note(transaction.attempt(|| function(transaction)));
        }
    }

    fn answer(&mut self, id: u64, session: &Session) {
        let Progress { first_error, edits, commit } = self.end_request();
        if let Some(error) = &first_error
            && let Some(commit) = commit.filter(|it| !it.has_unnamed_failure)
        {
            // After an error, the reader finds the connection closed.
            return drop(session.writer.name_failures(id, error, &commit.named));
        }

        let answer = match first_error {
            Some(error) => {
                self.abort(id);
                error
            }
            None if edits.is_empty() => Answer::Done,
            None => Answer::Edits(edits),
        };

        // After any other error, the reader finds the connection closed.
        let sent = session.writer.answer(id, &answer);
        if sent.is_err_and(|error| error.kind() == ErrorKind::InvalidInput) {
            let failure = Failure::new("its amendment is too long for one message");
            drop(session.writer.answer(id, &Answer::Refused(failure.with_tag("too-big"))));
        }
    }

    fn end_request(&mut self) -> Progress {
        for subscriber in self.subscribers.values_mut() {
            subscriber.applied.end_round();
        }
        if let Some(whole) = &mut self.whole {
            whole.items.clear();
        }
        std::mem::take(&mut self.progress)
    }

    /// Ends a prepared change that is committed, and returns its entries.
    fn forget(&mut self, id: u64) -> Vec<(usize, RawEntry)> {
        if let Some(whole) = &mut self.whole {
            whole.prepared.remove(&id);
        }
        self.prepared.remove(&id).unwrap_or_default()
    }

    fn abort(&mut self, id: u64) {
        if let Some(whole) = &mut self.whole {
            whole.abort(id);
        }

        let prepared = self.prepared.remove(&id).unwrap_or_default();
        for (subscription, entry) in prepared.into_iter().rev() {
            self.subscribers.get_mut(&subscription).into_iter().for_each(|it| it.abort(&entry));
        }
    }
}

impl Subscriber {
    pub(crate) fn set_function<T: DeserializeOwned>(
        &mut self,
        phase: Phase,
        mut function: impl FnMut(Entry<T>, &Transaction<'_>) -> Result<Vec<Edit>, Failure>
        + Send
        + 'static,
    ) {
        let untyped: ChangeFunction = Box::new(move |entry, transaction| {
            let entry = typed(entry).map_err(Answer::Failed)?;
            let path = (phase != Phase::Commit).then(|| entry.path.clone());
            let with_path = |failure: Failure| Failure { path: failure.path.or(path), ..failure };
            transaction.attempt(|| function(entry, transaction).map_err(with_path))
        });
        self.functions.insert(phase, untyped);
    }

    pub(crate) fn set_abort<T: DeserializeOwned>(
        &mut self,
        mut function: impl FnMut(Entry<T>) + Send + 'static,
    ) {
        self.abort = Some(Box::new(move |entry| {
            let entry = typed(entry)?;
            catch_panic(|| function(entry))
        }));
    }

    fn abort(&mut self, entry: &RawEntry) {
        if let Some(Err(error)) = self.abort.as_mut().map(|abort| abort(entry)) {
            tracing::error!(%error, "could not abort a change");
        }
    }
}

impl Progress {
    /// Notes the result of a function that belongs to no entry of a commit.
    fn note(&mut self, result: Result<(), Answer>) {
        if let Err(error) = result {
            self.first_error.get_or_insert(error);
            self.commit.iter_mut().for_each(|commit| commit.has_unnamed_failure = true);
        }
    }
}

impl Transaction<'_> {
    /// Calls a function of the application. Its error is a refusal, and its panic a failure.
    pub(crate) fn attempt<T>(
        &self,
        function: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<T, Answer> {
        if !self.session.await_turn() {
            return Err(Answer::Failed(Failure::new("the member is standby")));
        }
        catch_panic(function).map_err(Answer::Failed)?.map_err(Answer::Refused)
    }

    /// Returns the facts about the change, such as its user and its revision.
    #[must_use]
    pub fn parameters(&self) -> &ChangeParameters {
        &self.part.params
    }

    /// Returns the configuration at `path` without or with the change, as an object from the root.
    ///
    /// # Errors
    /// The path is wrong, or the connection has ended.
    pub fn get(&self, side: Side, path: &str) -> Result<Value, Failure> {
        // The id means nothing on a later connection, so this does not use the `Client`.
        let params = json!({ "question": self.part.id, "side": side, "path": path });
        Ok(member(self.session.request("get", &params)?, "data"))
    }
}

fn typed<T: DeserializeOwned>(entry: &RawEntry) -> Result<Entry<T>, Failure> {
    // `Deserialize` is code of the application, too.
    catch_panic(|| entry.parse())?.map_err(|error| {
        let mut path = entry.path.clone();
        for segment in error.path() {
            if let Segment::Map { key } = segment {
                path = format!("{path}/{key}");
            }
        }
        unreadable(&path, error.inner())
    })
}

fn unreadable(path: &str, error: &serde_json::Error) -> Failure {
    // The error can quote a value that the client has no right to read. Only the log gets it.
    tracing::debug!(path, %error, "data do not fit the type of a function");
    Failure::new(format!("{path} does not fit the type that the application has for it"))
}
