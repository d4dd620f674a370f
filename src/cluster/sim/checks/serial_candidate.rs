//! One candidate that handles one request after the other. It must explain every reply that managers get
//! from any member (S34).

use std::collections::{BTreeMap, BTreeSet};

/// A request of a manager. Each value is a number that is written only once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::sim) enum Operation {
    Lock,
    Unlock,
    /// Adds a VRF, which all members share.
    AddVrf(u64),
    /// Sets the host name, which is node-local.
    SetHostname(u64),
    /// Makes the candidate invalid.
    Spoil,
    Validate,
    Commit,
    Discard,
    ReadCandidate,
    ReadRunning,
    /// The cluster ends the session.
    End,
}

/// A request with its sender.
#[derive(Debug, Clone)]
pub(in crate::sim) struct Call {
    pub(in crate::sim) session: u32,
    pub(in crate::sim) member: usize,
    pub(in crate::sim) operation: Operation,
}

/// A reply with a definite outcome.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sim) enum Reply {
    Ok,
    Refused,
    Data { vrfs: Vec<u64>, hostname: Option<u64> },
}

/// The changes in the candidate.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Changes {
    vrfs: Vec<u64>,
    /// A member, and its new host name.
    hostname: Option<(usize, u64)>,
    is_invalid: bool,
}

/// The candidate of RFC 6241, 8.3, with running.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Datastores {
    vrfs: Vec<u64>,
    hostnames: BTreeMap<usize, u64>,
    changes: Changes,
    lock_holder: Option<u32>,
}

impl Datastores {
    fn execute(&mut self, call: &Call) -> Reply {
        let holds_lock = self.lock_holder == Some(call.session);
        let may_change = holds_lock || self.lock_holder.is_none();
        let is_free = self.lock_holder.is_none() && self.changes == Changes::default();
        let has_foreign_hostname =
            self.changes.hostname.as_ref().is_some_and(|(member, _)| *member != call.member);

        match &call.operation {
            Operation::ReadRunning => return self.read(call.member, &Changes::default()),
            Operation::ReadCandidate => return self.read(call.member, &self.changes),
            Operation::Lock if is_free => self.lock_holder = Some(call.session),
            Operation::Unlock | Operation::End if holds_lock => {
                self.lock_holder = None;
                self.changes = Changes::default();
            }
            Operation::AddVrf(name) if may_change => {
                self.changes.vrfs.push(*name);
                self.changes.vrfs.sort_unstable();
            }
            Operation::SetHostname(name) if may_change && !has_foreign_hostname => {
                self.changes.hostname = Some((call.member, *name));
            }
            Operation::Spoil if may_change => self.changes.is_invalid = true,
            Operation::Validate if !self.changes.is_invalid => {}
            Operation::Commit if may_change && !self.changes.is_invalid => {
                let changes = std::mem::take(&mut self.changes);
                self.vrfs.extend(changes.vrfs);
                self.hostnames.extend(changes.hostname);
            }
            Operation::Discard if may_change => self.changes = Changes::default(),
            _ => return Reply::Refused,
        }
        Reply::Ok
    }

    fn read(&self, member: usize, changes: &Changes) -> Reply {
        let edited = changes.hostname.as_ref().filter(|(owner, _)| *owner == member);
        let hostname = edited.map(|(_, name)| name).or(self.hostnames.get(&member));
        let mut vrfs = [self.vrfs.as_slice(), &changes.vrfs].concat();
        vrfs.sort_unstable();
        Reply::Data { vrfs, hostname: hostname.copied() }
    }
}

/// An order of the requests so far that fits all replies.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Explanation {
    datastores: Datastores,
    /// The open requests that have taken effect in this order, with the replies that they must get.
    replies: BTreeMap<u64, Reply>,
}

/// Checks that the requests are linearizable: each takes effect at one moment before its reply.
pub(in crate::sim) struct SerialCandidate {
    explanations: BTreeSet<Explanation>,
    /// The requests that wait for their reply, by their number.
    open: BTreeMap<u64, Call>,
    /// The open requests whose outcome stays unknown.
    unknown: BTreeSet<u64>,
}

impl SerialCandidate {
    pub(in crate::sim) fn new() -> Self {
        let explanations = [Explanation::default()].into();
        Self { explanations, open: BTreeMap::new(), unknown: BTreeSet::new() }
    }

    pub(in crate::sim) fn send(&mut self, number: u64, call: Call) {
        self.open.insert(number, call);
    }

    /// Records that a request may take effect at any later time, or never.
    pub(in crate::sim) fn mark_unknown(&mut self, number: u64) {
        self.unknown.insert(number);
    }

    /// Takes the reply to a request, or `None` for an error that says that nothing has happened.
    ///
    /// # Errors
    /// No order of the requests leads to this reply. The text has the possible ones.
    pub(in crate::sim) fn receive(
        &mut self,
        number: u64,
        reply: Option<&Reply>,
    ) -> Result<(), String> {
        let mut possible = BTreeSet::new();
        let mut fitting = BTreeSet::new();
        for mut explanation in self.continuations() {
            let expected = explanation.replies.remove(&number);
            if expected.as_ref() == reply {
                fitting.insert(explanation);
            }
            possible.extend(expected);
        }

        let call = self.open.remove(&number);
        if fitting.is_empty() {
            return Err(format!("{call:?} gets {reply:?} instead of one of {possible:?}"));
        }
        self.explanations = fitting;
        Ok(())
    }

    /// Records that all sessions are over, so that no request can take effect any more.
    pub(in crate::sim) fn end_all_sessions(&mut self) {
        let datastores = self.continuations().into_iter().map(|explanation| explanation.datastores);
        self.explanations = datastores
            .filter(|datastores| datastores.lock_holder.is_none())
            .map(|datastores| Explanation { datastores, replies: BTreeMap::new() })
            .collect();
        self.open.clear();
        self.unknown.clear();
    }

    /// Continues each explanation with the open requests, in every selection and order.
    fn continuations(&self) -> BTreeSet<Explanation> {
        let mut found = self.explanations.clone();
        let mut unexplored = Vec::from_iter(found.iter().cloned());

        while let Some(before) = unexplored.pop() {
            for (number, call) in &self.open {
                if before.replies.contains_key(number) {
                    continue;
                }
                let mut after = before.clone();
                let reply = after.datastores.execute(call);
                after.replies.insert(*number, reply);

                // Without a reply or an effect, a request explains nothing.
                let is_useless =
                    self.unknown.contains(number) && after.datastores == before.datastores;
                if !is_useless && found.insert(after.clone()) {
                    unexplored.push(after);
                }
            }
        }
        found
    }
}
