//! Keeps the rights and the readable trees of the classes of users that were active lately.

use super::configuration::Nacm;
use super::readable::Readable;
use super::rights::{Rights, UserClass};
use crate::base::limits::{USER_CLASS_KEPT_MS, USER_CLASSES_MAX};
use crate::base::time::Timestamp;
use crate::datastore::store::Datastore;
use std::sync::Arc;

/// The classes, the least recently used one first. Methods return what they remove, because the caller
/// may have to free it on another thread.
///
/// Invariant: there are at most `USER_CLASSES_MAX` classes. Together they have at most
/// `bytes_max` bytes, unless there is only one.
#[derive(Debug)]
pub struct UserClasses {
    classes: Vec<KeptClass>,
    bytes_max: usize,
}

/// The data of one class.
#[derive(Debug)]
pub struct KeptClass {
    class: UserClass,
    rights: Arc<Rights>,
    running: Option<Readable>,
    candidate: Option<Readable>,
    used: Timestamp,
}

impl UserClasses {
    /// Creates an empty table for this many bytes.
    pub fn new(bytes_max: usize) -> Self {
        Self { classes: Vec::new(), bytes_max }
    }

    /// Returns the rights of a class under this `/nacm`, if they are known.
    pub fn rights(&self, class: &UserClass, nacm: Nacm<'_>) -> Option<Arc<Rights>> {
        let kept =
            self.classes.iter().find(|kept| kept.class == *class && kept.rights.follow_from(nacm));
        kept.map(|kept| Arc::clone(&kept.rights))
    }

    /// Keeps the rights of a class, instead of its earlier ones.
    pub fn keep_rights(
        &mut self,
        now: Timestamp,
        class: UserClass,
        rights: Arc<Rights>,
    ) -> Vec<KeptClass> {
        let mut removed: Vec<_> = self.classes.extract_if(.., |kept| kept.class == class).collect();
        removed.extend(self.push(KeptClass {
            class,
            rights,
            running: None,
            candidate: None,
            used: now,
        }));
        removed
    }

    /// Returns a readable tree for these rights that is similar to that of the datastore.
    pub fn readable(&self, rights: &Arc<Rights>, datastore: Datastore) -> Option<Readable> {
        let kept = self.classes.iter().find(|kept| Arc::ptr_eq(&kept.rights, rights))?;
        let candidate = kept.candidate.as_ref();
        let own = candidate.filter(|_| datastore == Datastore::Candidate);
        own.or(kept.running.as_ref()).or(candidate).cloned()
    }

    /// Keeps a readable tree, if its rights are still kept.
    pub fn keep_readable(
        &mut self,
        now: Timestamp,
        rights: &Arc<Rights>,
        datastore: Datastore,
        readable: Readable,
    ) -> Vec<KeptClass> {
        let at = self.classes.iter().position(|kept| Arc::ptr_eq(&kept.rights, rights));
        let Some(kept) = at.map(|at| self.classes.remove(at)) else { return Vec::new() };
        self.push(match datastore {
            Datastore::Candidate => KeptClass { candidate: Some(readable), used: now, ..kept },
            Datastore::Running | Datastore::Startup => {
                KeptClass { running: Some(readable), used: now, ..kept }
            }
        })
    }

    /// Removes the trees that nobody has read for long. Each of them keeps an old version of the
    /// configuration in memory.
    pub fn remove_unused(&mut self, now: Timestamp) -> Vec<Readable> {
        let unused =
            self.classes.iter_mut().filter(|kept| now.ms_since(kept.used) >= USER_CLASS_KEPT_MS);
        unused.flat_map(|kept| [kept.running.take(), kept.candidate.take()]).flatten().collect()
    }

    fn push(&mut self, kept: KeptClass) -> Vec<KeptClass> {
        self.classes.push(kept);
        let mut removed = Vec::new();
        while self.classes.len() > USER_CLASSES_MAX
            || self.classes.len() > 1 && self.bytes() > self.bytes_max
        {
            removed.push(self.classes.remove(0));
        }
        removed
    }

    fn bytes(&self) -> usize {
        let trees = self.classes.iter().flat_map(|kept| kept.running.iter().chain(&kept.candidate));
        trees.map(|tree| tree.bytes).chain(self.classes.iter().map(|kept| kept.rights.bytes)).sum()
    }
}
