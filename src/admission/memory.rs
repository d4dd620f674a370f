//! The memory budget for all messages that were received and are not processed yet.
//!
//! No message waits for memory. When the budget is used up, an unfinished message is refused, so
//! that the others can finish. This message belongs to the user whose unfinished messages have the
//! highest sum of size times age. So a client that sends much more slowly than the others loses its
//! memory when they need it. A user gains nothing if it divides its messages among several
//! sessions.
//!
//! Messages of administrators are refused last, and a part of the memory is reserved for them.

use super::Episode;
use crate::limits::RECEIVED_ADMINISTRATORS_PART;
use quorate_model::base::limits::RECEIVED_FREE_BYTES;
use quorate_model::base::time::Timestamp;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The identifier of a holder of memory: a session, the queue of an SSH channel, or a connection to
/// a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HolderId(u64);

/// The sender of the messages that a holder has received.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    Member,
    Administrator(Arc<str>),
    User(Arc<str>),
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member => f.write_str("another member"),
            Self::Administrator(name) | Self::User(name) => f.write_str(name),
        }
    }
}

/// The messages that a holder has received.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Received {
    pub(crate) bytes: usize,
    /// True if the message is complete. It is then being processed and cannot be refused.
    pub(crate) is_complete: bool,
}

/// A message that must be refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refuse {
    pub(crate) id: HolderId,
    pub(crate) owner: Owner,
    pub(crate) bytes: usize,
    /// True if none was refused in the last minute. Only then, a warning is logged.
    pub(crate) is_first: bool,
}

/// The budget and its holders.
#[derive(Debug)]
pub(crate) struct MemoryBudget {
    limit: usize,
    /// Invariant: this is the sum of the counted bytes of all holders.
    used: Used,
    next: u64,
    holders: BTreeMap<HolderId, Holder>,
    episode: Episode,
}

/// The bytes of all holders, and of those that belong to ordinary users.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Used {
    all: usize,
    by_users: usize,
}

#[derive(Debug)]
struct Holder {
    owner: Owner,
    received: Received,
    /// The time since which the received bytes have not decreased. This is about the time when the
    /// message began.
    since: Timestamp,
    /// True if the holder was told to free its memory, which takes a moment.
    is_refused: bool,
    /// True for the queue of an SSH channel. Its bytes are on their way to a session.
    is_queue: bool,
    /// True if no other message used memory when the last one was refused.
    was_alone: bool,
}

impl Holder {
    /// Returns the bytes that count against the budget. Short messages do not count, so they are
    /// always received.
    fn counted(&self) -> usize {
        let is_free = self.is_refused || self.received.bytes <= RECEIVED_FREE_BYTES;
        if is_free { 0 } else { self.received.bytes }
    }

    fn is_of_user(&self) -> bool {
        matches!(self.owner, Owner::User(_))
    }

    fn can_be_refused(&self) -> bool {
        !self.received.is_complete && self.counted() > 0
    }

    /// Returns the received bytes, multiplied by the milliseconds for which they have used the
    /// memory.
    fn burden(&self, now: Timestamp) -> usize {
        let ms = usize::try_from(now.ms_since(self.since)).unwrap_or(usize::MAX);
        self.counted().saturating_mul(ms.saturating_add(1))
    }
}

impl MemoryBudget {
    /// Returns an unused budget of `limit` bytes.
    pub(crate) fn new(limit: usize) -> Self {
        let (holders, episode) = (BTreeMap::new(), Episode::default());
        Self { limit, used: Used::default(), next: 0, holders, episode }
    }

    /// Adds a holder without any messages.
    pub(crate) fn enter(&mut self, owner: Owner) -> HolderId {
        let id = HolderId(self.next);
        self.next = self.next.saturating_add(1);
        let received = Received::default();
        self.holders.insert(
            id,
            Holder {
                owner,
                received,
                since: Timestamp(0),
                is_refused: false,
                is_queue: false,
                was_alone: false,
            },
        );
        id
    }

    /// Records the received bytes of a holder. Returns a message to refuse if the budget is
    /// exceeded. Call `next_refusal` for more.
    pub(crate) fn hold(
        &mut self,
        now: Timestamp,
        id: HolderId,
        received: Received,
    ) -> Option<Refuse> {
        self.change(id, |holder| {
            let before = holder.received.bytes;
            if received.bytes < before || before <= RECEIVED_FREE_BYTES {
                holder.since = now;
            }
            // A refused message can still grow for a moment. If it becomes complete, it is
            // processed after all.
            holder.is_refused &= received.bytes >= before && !received.is_complete;
            holder.received = received;
        });
        self.next_refusal(now)
    }

    /// Chooses a message to refuse while the budget is exceeded. Complete messages are never
    /// refused.
    pub(crate) fn next_refusal(&mut self, now: Timestamp) -> Option<Refuse> {
        let is_full = self.used.all > self.limit;
        if !is_full && self.used.by_users <= self.limit_for_users() {
            return None;
        }
        let unfinished = || self.holders.iter().filter(|(_, holder)| holder.can_be_refused());
        let mut burdens: BTreeMap<&Owner, usize> = BTreeMap::new();
        for (_, holder) in unfinished() {
            let burden = burdens.entry(&holder.owner).or_default();
            *burden = burden.saturating_add(holder.burden(now));
        }
        let (id, holder) = unfinished()
            .filter(|(_, holder)| is_full || holder.is_of_user())
            .max_by_key(|(id, holder)| {
                let owner_bytes = burdens.get(&holder.owner);
                (holder.is_of_user(), owner_bytes, holder.burden(now), **id)
            })?;
        let (id, owner, bytes) = (*id, holder.owner.clone(), holder.counted());
        let was_alone = self.holders.iter().all(|(other, it)| {
            *other == id || it.counted() == 0 || it.is_queue && it.owner == owner
        });
        self.change(id, |holder| (holder.is_refused, holder.was_alone) = (true, was_alone));
        Some(Refuse { id, owner, bytes, is_first: self.episode.begins(now) })
    }

    /// Refuses the message of a holder because the process is short of memory, unless it is short,
    /// complete, or that of a member.
    pub(crate) fn refuse(&mut self, now: Timestamp, id: HolderId) -> Option<Refuse> {
        let is_client = |holder: &&Holder| holder.owner != Owner::Member && !holder.is_queue;
        let holder = self.holders.get(&id).filter(is_client).filter(|it| it.can_be_refused())?;
        let owner = holder.owner.clone();
        let bytes = holder.counted();

        self.change(id, |holder| (holder.is_refused, holder.was_alone) = (true, false));
        Some(Refuse { id, owner, bytes, is_first: self.episode.begins(now) })
    }

    fn limit_for_users(&self) -> usize {
        self.limit.saturating_sub(self.limit / RECEIVED_ADMINISTRATORS_PART)
    }

    /// Records that a holder is the queue of an SSH channel.
    pub(crate) fn set_queue(&mut self, id: HolderId) {
        self.change(id, |holder| holder.is_queue = true);
    }

    /// Returns the limit that the refused message of a holder has exceeded by itself, or `None` if
    /// it may fit at another time.
    pub(crate) fn exceeded_limit(&self, id: HolderId) -> Option<usize> {
        let holder = self.holders.get(&id)?;
        let limit = if holder.is_of_user() { self.limit_for_users() } else { self.limit };
        (holder.was_alone || holder.received.bytes > limit).then_some(limit)
    }

    /// Returns whether a holder must drop its message.
    pub(crate) fn is_refused(&self, id: HolderId) -> bool {
        self.holders.get(&id).is_some_and(|holder| holder.is_refused)
    }

    /// Removes a holder and frees its part of the budget.
    pub(crate) fn leave(&mut self, id: HolderId) {
        self.change(id, |holder| holder.received = Received::default());
        self.holders.remove(&id);
    }

    /// Changes a holder, and updates the used bytes.
    fn change(&mut self, id: HolderId, change: impl FnOnce(&mut Holder)) {
        let Some(holder) = self.holders.get_mut(&id) else { return };
        let before = holder.counted();
        change(holder);
        let after = holder.counted();
        let recount = |used: usize| used.saturating_sub(before).saturating_add(after);
        self.used.all = recount(self.used.all);
        if holder.is_of_user() {
            self.used.by_users = recount(self.used.by_users);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{MemoryBudget, Owner, Received, Used};
    use crate::limits::RECEIVED_ADMINISTRATORS_PART;
    use quorate_model::base::limits::RECEIVED_FREE_BYTES;
    use quorate_model::base::time::Timestamp;

    const MIB: usize = 1 << 20;

    /// Returns the owner for a name: `M` is a member, other capital letters are administrators, and
    /// lower-case letters are users.
    fn owner(name: char) -> Owner {
        match name {
            'M' => Owner::Member,
            'A'..='Z' => Owner::Administrator(name.to_string().into()),
            _ => Owner::User(name.to_string().into()),
        }
    }

    /// The index of a holder, its received MiB, and `COMPLETE` if the message is complete.
    type Holding = (u64, usize, bool);
    const COMPLETE: bool = true;
    const PART: bool = false;

    /// Receives messages for holders with these owners, one after the other. Each step has a pause
    /// in milliseconds before it. Checks that the messages in `refused` are refused in this order.
    /// The budget for users is 90 MiB.
    #[track_caller]
    fn check(owners: &str, steps: &[(u64, Holding)], refused: &[u64]) {
        let limit = 90 * MIB / (RECEIVED_ADMINISTRATORS_PART - 1) * RECEIVED_ADMINISTRATORS_PART;
        let mut memory = MemoryBudget::new(limit);
        let holders: Vec<_> = owners.chars().map(|name| memory.enter(owner(name))).collect();
        let mut now = Timestamp(0);
        let mut all = Vec::new();
        for (pause_ms, (holder, mib, is_complete)) in steps {
            now = now.plus_ms(*pause_ms);
            let received = Received { bytes: mib * MIB, is_complete: *is_complete };
            let id = holders[usize::try_from(*holder).unwrap()];
            let mut next = memory.hold(now, id, received);
            while let Some(refuse) = next {
                all.push(refuse.id.0);
                next = memory.next_refusal(now);
            }
        }
        assert_eq!(all, refused);
        for id in holders {
            memory.leave(id);
        }
        assert_eq!((memory.used, memory.holders.len()), (Used::default(), 0));
    }

    #[test]
    fn the_largest_of_simultaneous_messages_is_refused() {
        check("abc", &[(0, (0, 30, PART)), (0, (1, 40, PART)), (0, (2, 20, PART))], &[]);
        check("abc", &[(0, (0, 30, PART)), (0, (1, 40, PART)), (0, (2, 21, PART))], &[1]);
        check("abc", &[(0, (0, 30, PART)), (0, (1, 40, PART)), (0, (2, 60, PART))], &[2]);
        check("a", &[(0, (0, 91, PART))], &[0]);
    }

    /// Clients that rarely send a byte cannot block a client that sends more than each of them.
    #[test]
    fn slow_messages_are_refused_in_favour_of_a_faster_one() {
        let mut steps = vec![(0, (0, 29, PART)), (0, (1, 29, PART)), (0, (2, 29, PART))];
        steps.extend((0..30).map(|turn| (2_000, (turn % 3, 29, PART))));
        steps.extend([(0, (3, 10, PART)), (5_000, (3, 60, PART)), (5_000, (3, 80, PART))]);
        check("abcd", &steps, &[2, 1, 0]);
        steps.push((0, (3, 80, COMPLETE)));
        check("abcd", &steps, &[2, 1, 0]);
    }

    /// A slow message is refused only if others need the memory.
    #[test]
    fn a_long_message_over_a_slow_link_is_received() {
        let slow = |mib| (60_000, (0, usize::try_from(mib).unwrap(), PART));
        let mut steps: Vec<_> = (1..=80).map(slow).collect();
        check("ab", &steps, &[]);
        steps.push((0, (1, 11, PART)));
        check("ab", &steps, &[0]);
    }

    #[test]
    fn many_messages_of_one_user_count_together() {
        let mut steps: Vec<_> = (0..8).map(|holder| (0, (holder, 10, PART))).collect();
        steps.extend([(10, (8, 10, PART)), (10, (8, 20, PART)), (10, (8, 30, PART))]);
        check("aaaaaaaab", &steps, &[7, 6]);
    }

    #[test]
    fn a_complete_message_is_never_refused() {
        check("abc", &[(0, (0, 80, COMPLETE)), (9, (1, 5, PART)), (0, (2, 6, PART))], &[2]);
        check("ab", &[(0, (0, 89, COMPLETE)), (0, (1, 5, COMPLETE))], &[]);
    }

    #[test]
    fn a_part_of_the_memory_is_reserved_for_administrators() {
        let users = [(0, (0, 45, COMPLETE)), (0, (1, 45, COMPLETE))];
        check("abA", &[&users[..], &[(0, (2, 30, PART))]].concat(), &[]);
        check("abA", &[&users[..], &[(0, (2, 31, PART))]].concat(), &[2]);
        check("abc", &[&users[..], &[(0, (2, 1, PART))]].concat(), &[2]);
    }

    #[test]
    fn messages_of_administrators_are_refused_last() {
        let steps =
            [(0, (0, 45, PART)), (0, (1, 10, PART)), (0, (2, 80, PART)), (0, (2, 115, PART))];
        check("abA", &steps, &[0, 1]);
        check("MbA", &[(0, (0, 40, COMPLETE)), (0, (1, 1, PART)), (0, (2, 81, PART))], &[1, 2]);
    }

    #[test]
    fn a_refused_message_that_still_grows_is_not_refused_twice() {
        check("ab", &[(0, (0, 91, PART)), (0, (0, 92, PART)), (0, (1, 89, PART))], &[0]);
        check("ab", &[(0, (0, 91, PART)), (0, (0, 92, COMPLETE)), (0, (1, 1, PART))], &[0, 1]);
        check("a", &[(0, (0, 91, PART)), (0, (0, 1, PART)), (0, (0, 91, PART))], &[0, 0]);
    }

    /// The age of a message counts from its own start, even if the same client sent others before.
    #[test]
    fn a_processed_message_frees_its_memory() {
        check("ab", &[(0, (0, 80, COMPLETE)), (0, (0, 0, PART)), (0, (1, 80, PART))], &[]);
        let next = [(0, (0, 80, COMPLETE)), (9_000, (0, 20, PART)), (0, (1, 30, PART))];
        check("ab", &[&next[..], &[(0, (1, 71, PART))]].concat(), &[1]);
        let idle = [(0, (0, 80, COMPLETE)), (0, (0, 0, PART)), (9_000, (0, 20, PART))];
        check("ab", &[&idle[..], &[(0, (1, 71, PART))]].concat(), &[1]);
    }

    #[test]
    fn short_messages_are_always_received() {
        let mut memory = MemoryBudget::new(0);
        for _ in 0..1000 {
            let id = memory.enter(owner('a'));
            let received = Received { bytes: RECEIVED_FREE_BYTES, is_complete: false };
            assert_eq!(memory.hold(Timestamp(0), id, received), None);
        }
        let id = memory.enter(owner('b'));
        let received = Received { bytes: RECEIVED_FREE_BYTES + 1, is_complete: false };
        assert!(memory.hold(Timestamp(0), id, received).is_some_and(|refuse| refuse.id == id));
    }
}
