//! The partial locks on running (RFC 5717). A check costs as much as the change, however many locks there are.

use super::footprint::lies_in;
use super::footprint::named::NamedPath;
use crate::base::ids::{SessionKey, TxId};
use crate::base::limits::{EVALUATION_STEPS_AT_ONCE, FOOTPRINT_ROOTS_MAX};
use crate::base::steps::Steps;
use crate::base::time::WallTime;
use crate::yang::schema::Schema;
use crate::yang::tree::{ChildRef, KeyPath, Tree, diff_within};
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::collections::BTreeSet;
use std::sync::Arc;

/// All partial locks. A copy is cheap.
///
/// Invariant: `nodes` and `sessions` are indexes of `locks`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartialLocks {
    last_id: u32,
    locks: OrdMap<u32, Arc<PartialLock>>,
    nodes: OrdSet<(KeyPath, u32)>,
    sessions: OrdSet<(SessionKey, u32)>,
}

/// One lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartialLock {
    pub grant: LockGrant,
    /// The nodes that were selected, and have not been deleted since.
    pub nodes: BTreeSet<KeyPath>,
}

/// The request for which a lock was granted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockGrant {
    pub session: SessionKey,
    pub txid: TxId,
    pub user: SmolStr,
    pub at: WallTime,
}

/// A request for a lock or for its end. `P` is the form of a path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartialStep<P> {
    Lock(Vec<P>),
    Unlock(u32),
}

/// `PartialLocks` in a form that can be stored.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct NamedLocks(u32, Vec<(u32, LockGrant, Vec<NamedPath>)>);

impl PartialLocks {
    /// Returns the locks with their ids.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &PartialLock)> {
        self.locks.iter().map(|(id, lock)| (*id, &**lock))
    }

    /// Returns each session that has locks, once.
    pub fn owners(&self) -> impl Iterator<Item = SessionKey> {
        let next = |last: &SessionKey| {
            self.sessions.range((*last, u32::MAX)..).map(|it| it.0).find(|it| it != last)
        };
        std::iter::successors(self.sessions.get_min().map(|it| it.0), next)
    }

    /// Returns the locks of one session with their ids.
    pub fn held_by(&self, session: SessionKey) -> impl Iterator<Item = (u32, &PartialLock)> {
        let ids = self.sessions.range((session, 0)..=(session, u32::MAX));
        ids.filter_map(|(_, id)| Some((*id, self.get(*id)?)))
    }

    pub fn get(&self, id: u32) -> Option<&PartialLock> {
        self.locks.get(&id).map(|lock| &**lock)
    }

    /// Returns the number of locked nodes.
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Adds a lock with the next free id.
    pub fn grant(&mut self, lock: PartialLock) {
        self.last_id = self.last_id.wrapping_add(1);
        while self.locks.contains_key(&self.last_id) {
            self.last_id = self.last_id.wrapping_add(1);
        }
        self.insert(self.last_id, lock);
    }

    fn insert(&mut self, id: u32, lock: PartialLock) {
        self.nodes.extend(lock.nodes.iter().map(|path| (path.clone(), id)));
        self.sessions.insert((lock.grant.session, id));
        self.locks.insert(id, Arc::new(lock));
    }

    pub fn release(&mut self, id: u32) {
        let Some(lock) = self.locks.remove(&id) else { return };
        self.sessions.remove(&(lock.grant.session, id));
        for path in &lock.nodes {
            self.nodes.remove(&(path.clone(), id));
        }
    }

    /// Releases the locks of the sessions that have ended.
    pub fn release_all(&mut self, has_ended: impl Fn(SessionKey) -> bool) {
        let ended = self.sessions.iter().filter(|(session, _)| has_ended(*session));
        Vec::from_iter(ended.map(|(_, id)| *id)).into_iter().for_each(|id| self.release(id));
    }

    /// Returns the locked nodes at, above and below `path`, each with the id of its lock.
    fn overlapping<'a>(&'a self, path: &KeyPath) -> impl Iterator<Item = &'a (KeyPath, u32)> {
        let parents =
            (0..path.0.len()).map(|length| KeyPath(path.0.iter().take(length).cloned().collect()));
        let above =
            parents.flat_map(|parent| self.nodes.range((parent.clone(), 0)..=(parent, u32::MAX)));
        above.chain(
            self.nodes.range((path.clone(), 0)..).take_while(|(node, _)| lies_in(&node.0, &path.0)),
        )
    }

    /// Returns a lock of another session that protects a part of the subtree at `path`.
    pub fn other_than(&self, session: SessionKey, path: &KeyPath) -> Option<&LockGrant> {
        self.overlapping(path)
            .filter_map(|(_, id)| Some(&self.get(*id)?.grant))
            .find(|it| it.session != session)
    }

    /// Returns a locked node that differs between two trees, and its lock, for which `counts` is true. All
    /// differences lie in `changed`.
    pub fn violated(
        &self,
        changed: &[KeyPath],
        [before, after]: [&Tree; 2],
        counts: impl Fn(SessionKey) -> bool,
    ) -> Option<(&KeyPath, &LockGrant)> {
        changed.iter().find_map(|root| {
            let mut locked =
                self.overlapping(root).filter_map(|(node, id)| Some((node, &self.get(*id)?.grant)));
            locked.find(|(node, it)| {
                counts(it.session) && (lies_in(&root.0, &node.0) || differs(node, before, after))
            })
        })
    }

    /// Takes the nodes that a session has deleted out of its locks.
    pub fn forget_deleted(
        &mut self,
        schema: &Schema,
        session: SessionKey,
        [before, after]: [&Tree; 2],
    ) {
        let mut touched = Vec::new();
        match diff_within(before, after, &Steps::only(EVALUATION_STEPS_AT_ONCE)) {
            Ok(diff) => touched.extend(
                diff.roots(FOOTPRINT_ROOTS_MAX).iter().flat_map(|it| self.overlapping(it)).cloned(),
            ),
            Err(_) => touched.extend(
                self.held_by(session)
                    .flat_map(|(id, it)| it.nodes.iter().map(move |node| (node.clone(), id))),
            ),
        }
        for entry @ (node, id) in touched.iter().filter(|(node, _)| !exists(schema, after, node)) {
            if let Some(lock) = self.locks.get_mut(id).filter(|it| it.grant.session == session) {
                Arc::make_mut(lock).nodes.remove(node);
                self.nodes.remove(entry);
            }
        }
    }

    pub fn named(&self, schema: &Schema) -> NamedLocks {
        let paths = |lock: &PartialLock| {
            lock.nodes.iter().map(|it| NamedPath::from_key_path(schema, it)).collect()
        };
        NamedLocks(
            self.last_id,
            self.iter().map(|(id, lock)| (id, lock.grant.clone(), paths(lock))).collect(),
        )
    }
}

impl NamedLocks {
    /// Returns the locks, with the nodes that the models have.
    pub fn resolve(self, schema: &Schema) -> PartialLocks {
        let mut all = PartialLocks { last_id: self.0, ..PartialLocks::default() };
        for (id, grant, paths) in self.1 {
            all.insert(
                id,
                PartialLock {
                    grant,
                    nodes: paths.iter().filter_map(|it| it.resolve(schema)).collect(),
                },
            );
        }
        all
    }
}

/// Returns whether a node exists. A container without `presence` exists as long as its parent does.
pub fn exists(schema: &Schema, tree: &Tree, path: &KeyPath) -> bool {
    let mut stored = path.clone();
    let is_implied =
        |node| schema.node_checked(node).is_some_and(|it| it.is_non_presence_container());
    while stored.0.pop_if(|(node, _)| is_implied(*node)).is_some() {}
    tree.has(&stored)
}

fn differs(path: &KeyPath, before: &Tree, after: &Tree) -> bool {
    let Some(((node, _), parent)) = path.0.split_last() else { return before != after };
    let [old, new] = [before, after].map(|tree| tree.content_at(parent)?.get(*node));
    match (old, new) {
        (Some(ChildRef::Leaf(old)), Some(ChildRef::Leaf(new))) => old != new,
        (Some(ChildRef::Any(old)), Some(ChildRef::Any(new))) => old != new,
        _ => {
            before.has(path) != after.has(path)
                || before.content_at(&path.0) != after.content_at(&path.0)
        }
    }
}
