//! Counts the copies that reads hold until their replies are sent: pages, tables, the results of
//! filters, and lists of changes.
//!
//! Most reads share their data with the datastore, and are not counted. The others have a share of
//! the memory together. Beyond it, they wait for each other.

use super::{lock, memory};
use crate::limits::{FREE_GROWTH_BYTES, READ_COPY_FREE_BYTES, READ_COPY_WAIT_S};
use quorate_model::base::growth::NoMemory;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// The copies of all readers of a node.
pub(crate) struct ReadCopies {
    share: usize,
    /// Says whether so many bytes would leave most of the memory free. Then the share does not matter.
    has_plenty_for: fn(u64) -> bool,
    readers: Mutex<Readers>,
    released: Notify,
}

#[derive(Default)]
struct Readers {
    next_id: u64,
    /// The id and the bytes of each reader that holds a copy. The one that got its copy first is first.
    holding: Vec<(u64, usize)>,
}

/// The copies of one request. They count until this is dropped.
pub(crate) struct CountedCopies {
    all: Arc<ReadCopies>,
    id: u64,
}

/// The answer to a reader that asks for memory.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Granted,
    /// Other readers must give theirs back first.
    Later,
    /// No other reader has any to give back.
    Refused,
}

impl ReadCopies {
    /// Returns the account for the budget of this process.
    pub(crate) fn new() -> Arc<Self> {
        Self::with_share(memory::shares().read_copies(), memory::has_plenty_for)
    }

    fn with_share(share: usize, has_plenty_for: fn(u64) -> bool) -> Arc<Self> {
        Arc::new(Self { share, has_plenty_for, readers: Mutex::default(), released: Notify::new() })
    }

    /// Begins the count for a request.
    pub(crate) fn begin(self: &Arc<Self>) -> Arc<CountedCopies> {
        let mut readers = lock(&self.readers);
        readers.next_id += 1;
        Arc::new(CountedCopies { all: Arc::clone(self), id: readers.next_id })
    }
}

impl CountedCopies {
    /// Counts a copy that exists already, unless other readers have used up the share.
    pub(crate) fn add(&self, bytes: usize) -> Result<(), NoMemory> {
        match self.ask(bytes, true) {
            Verdict::Granted => Ok(()),
            Verdict::Later | Verdict::Refused => Err(NoMemory),
        }
    }

    /// Waits until a new copy fits, and counts it.
    ///
    /// # Errors
    /// It does not even fit alone, or the other readers have kept theirs for too long.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<(), NoMemory> {
        let deadline = Instant::now() + Duration::from_secs(READ_COPY_WAIT_S);
        let asked = u64::try_from(bytes).unwrap_or(u64::MAX);

        loop {
            let released = self.all.released.notified();
            let has_room = asked <= FREE_GROWTH_BYTES || memory::has_room_for(asked);
            match self.ask(bytes, has_room) {
                Verdict::Granted => return Ok(()),
                Verdict::Refused => return Err(NoMemory),
                Verdict::Later => timeout_at(deadline, released).await.or(Err(NoMemory))?,
            }
        }
    }

    fn ask(&self, bytes: usize, has_room: bool) -> Verdict {
        if bytes <= READ_COPY_FREE_BYTES {
            return Verdict::Granted;
        }

        let mut readers = lock(&self.all.readers);
        let total = readers.holding.iter().fold(bytes, |sum, (_, held)| sum.saturating_add(*held));
        let fits = total <= self.all.share
            || (self.all.has_plenty_for)(u64::try_from(total).unwrap_or(u64::MAX));

        // The first reader never waits, because the others may be waiting for it.
        let is_first = readers.holding.first().is_none_or(|(id, _)| *id == self.id);
        if !has_room || !fits && !is_first {
            return if is_first { Verdict::Refused } else { Verdict::Later };
        }

        match readers.holding.iter_mut().find(|(id, _)| *id == self.id) {
            Some((_, held)) => *held = held.saturating_add(bytes),
            None => readers.holding.push((self.id, bytes)),
        }
        Verdict::Granted
    }
}

impl Drop for CountedCopies {
    fn drop(&mut self) {
        lock(&self.all.readers).holding.retain(|(id, _)| *id != self.id);
        self.all.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Instant, NoMemory, READ_COPY_WAIT_S, ReadCopies, Verdict};

    const MIB: usize = 1 << 20;

    #[test]
    fn only_the_first_reader_exceeds_the_share() {
        let all = ReadCopies::with_share(6 * MIB, |_| false);
        let [first, second, third] = [all.begin(), all.begin(), all.begin()];

        assert_eq!([first.add(3 * MIB), second.add(3 * MIB)], [Ok(()); 2]);
        assert_eq!([third.add(MIB), second.add(MIB)], [Err(NoMemory); 2]);
        assert_eq!([first.add(9 * MIB), third.add(100)], [Ok(()); 2]);

        drop(first);
        assert_eq!([third.add(MIB), second.add(9 * MIB)], [Ok(()); 2]);
    }

    #[test]
    fn the_share_does_not_matter_while_most_of_the_memory_is_free() {
        let all = ReadCopies::with_share(MIB, |bytes| bytes <= 10 << 20);
        let readers = [all.begin(), all.begin(), all.begin()];

        assert_eq!(readers.each_ref().map(|it| it.add(4 * MIB)), [Ok(()), Ok(()), Err(NoMemory)]);
    }

    #[test]
    fn a_copy_without_room_waits_only_if_others_can_give_some_back() {
        let all = ReadCopies::with_share(6 * MIB, |_| false);
        let [first, second] = [all.begin(), all.begin()];

        assert_eq!(second.ask(MIB, false), Verdict::Refused);
        first.add(MIB).unwrap();
        assert_eq!(second.ask(MIB, false), Verdict::Later);
    }

    #[tokio::test(start_paused = true)]
    async fn a_reader_waits_for_a_release_but_not_for_ever() {
        let all = ReadCopies::with_share(MIB, |_| false);
        let [first, second] = [all.begin(), all.begin()];
        first.add(MIB).unwrap();

        let began = Instant::now();
        assert_eq!(second.reserve(MIB).await, Err(NoMemory));
        assert_eq!(began.elapsed(), Duration::from_secs(READ_COPY_WAIT_S));

        let (reserved, ()) = tokio::join!(second.reserve(MIB), async { drop(first) });
        assert_eq!(reserved, Ok(()));
    }
}
