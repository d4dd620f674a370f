//! Counts the copies that reads hold until their replies are sent: pages, tables, the results of
//! filters, and lists of changes.
//!
//! Most reads share their data with the datastore, and are not counted. The others have a share of
//! the memory together. Beyond it, they wait for each other, except for a paused client.

use crate::limits::{
    FREE_GROWTH_BYTES, READ_COPY_EXCLUSIVE_MS, READ_COPY_FREE_BYTES, READ_COPY_WAIT_S,
};
use crate::runtime::lock;
use crate::runtime::memory;
use quorate_model::base::memory::growth::NoMemory;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

const EXCLUSIVE_PERIOD: Duration = Duration::from_millis(READ_COPY_EXCLUSIVE_MS);

/// The copies of all readers of a node.
pub(crate) struct ReadCopies {
    share: usize,
    /// Returns whether so many bytes leave most of the memory free. Then the share does not matter.
    has_plenty_for: fn(u64) -> bool,
    /// Returns whether so many more bytes leave enough memory for writers.
    has_margin_for: fn(u64) -> bool,
    readers: Mutex<Readers>,
    released: Notify,
}

#[derive(Default)]
struct Readers {
    next_id: u64,
    /// The reader that got its copy first is first.
    holders: Vec<HeldCopies>,
}

struct HeldCopies {
    id: u64,
    bytes: usize,
    /// The time of its last copy.
    since: Instant,
}

/// The copies of one request. They count until this is dropped.
pub(crate) struct CountedCopies {
    all: Arc<ReadCopies>,
    id: u64,
}

/// The result of a reader's request for memory.
#[derive(Debug, PartialEq, Eq)]
enum Reservation {
    Granted,
    /// Other readers must release their memory first.
    MustWait,
    /// No other reader has memory to release.
    Refused,
}

impl ReadCopies {
    /// Returns the account for the budget of this process.
    pub(crate) fn new() -> Arc<Self> {
        let share = memory::shares().read_copies();
        Self::with_share(share, memory::has_plenty_for, memory::has_margin_for)
    }

    fn with_share(
        share: usize,
        has_plenty_for: fn(u64) -> bool,
        has_margin_for: fn(u64) -> bool,
    ) -> Arc<Self> {
        let (readers, released) = Default::default();
        Arc::new(Self { share, has_plenty_for, has_margin_for, readers, released })
    }

    /// Returns whether so many more bytes fit in addition to those that readers hold.
    fn fits(&self, bytes: usize, holders: &[HeldCopies]) -> bool {
        let wide = |bytes: usize| u64::try_from(bytes).unwrap_or(u64::MAX);
        let add = |sum: usize, held: &HeldCopies| sum.saturating_add(held.bytes);

        let total = holders.iter().fold(bytes, add);
        if total <= self.share || (self.has_plenty_for)(wide(total)) {
            return true;
        }

        // A client can stay at a pager for hours. Its copy is in the size of the process by now.
        let recent =
            holders.iter().filter(|held| held.since.elapsed() < EXCLUSIVE_PERIOD).fold(bytes, add);
        (recent == bytes || recent <= self.share) && (self.has_margin_for)(wide(recent))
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
        match self.try_reserve(bytes, true) {
            Reservation::Granted => Ok(()),
            Reservation::MustWait | Reservation::Refused => Err(NoMemory),
        }
    }

    /// Waits until a new copy fits, and counts it.
    ///
    /// # Errors
    /// It does not even fit alone, or the other readers have kept theirs for too long.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<(), NoMemory> {
        let deadline = Instant::now() + Duration::from_secs(READ_COPY_WAIT_S);
        let requested = u64::try_from(bytes).unwrap_or(u64::MAX);

        loop {
            let released = self.all.released.notified();
            let has_space = requested <= FREE_GROWTH_BYTES || memory::has_space_for(requested);
            match self.try_reserve(bytes, has_space) {
                Reservation::Granted => return Ok(()),
                Reservation::Refused => return Err(NoMemory),
                Reservation::MustWait if Instant::now() >= deadline => return Err(NoMemory),
                // The exclusive period of another reader also ends without a notification.
                Reservation::MustWait => {
                    timeout(EXCLUSIVE_PERIOD / 2, released).await.unwrap_or_default()
                }
            }
        }
    }

    fn try_reserve(&self, bytes: usize, has_space: bool) -> Reservation {
        if bytes <= READ_COPY_FREE_BYTES {
            return Reservation::Granted;
        }

        let mut readers = lock(&self.all.readers);
        let fits = self.all.fits(bytes, &readers.holders);

        // The first reader never waits, because the others may be waiting for it.
        let is_first = readers.holders.first().is_none_or(|held| held.id == self.id);
        if !has_space || !fits && !is_first {
            return if is_first { Reservation::Refused } else { Reservation::MustWait };
        }

        let since = Instant::now();
        match readers.holders.iter_mut().find(|held| held.id == self.id) {
            Some(held) => (held.bytes, held.since) = (held.bytes.saturating_add(bytes), since),
            None => readers.holders.push(HeldCopies { id: self.id, bytes, since }),
        }
        Reservation::Granted
    }
}

impl Drop for CountedCopies {
    fn drop(&mut self) {
        lock(&self.all.readers).holders.retain(|held| held.id != self.id);
        self.all.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Duration, EXCLUSIVE_PERIOD, Instant, NoMemory, READ_COPY_WAIT_S, ReadCopies, Reservation,
    };

    const MIB: usize = 1 << 20;

    #[test]
    fn only_the_first_reader_exceeds_the_share() {
        let all = ReadCopies::with_share(6 * MIB, |_| false, |_| false);
        let [first, second, third] = [all.begin(), all.begin(), all.begin()];

        assert_eq!([first.add(3 * MIB), second.add(3 * MIB)], [Ok(()); 2]);
        assert_eq!([third.add(MIB), second.add(MIB)], [Err(NoMemory); 2]);
        assert_eq!([first.add(9 * MIB), third.add(100)], [Ok(()); 2]);

        drop(first);
        assert_eq!([third.add(MIB), second.add(9 * MIB)], [Ok(()); 2]);
    }

    #[test]
    fn the_share_does_not_matter_while_most_of_the_memory_is_free() {
        let all = ReadCopies::with_share(MIB, |bytes| bytes <= 10 << 20, |_| false);
        let readers = [all.begin(), all.begin(), all.begin()];

        assert_eq!(readers.each_ref().map(|it| it.add(4 * MIB)), [Ok(()), Ok(()), Err(NoMemory)]);
    }

    #[test]
    fn copy_without_space_waits_only_if_others_can_release_memory() {
        let all = ReadCopies::with_share(6 * MIB, |_| false, |_| false);
        let [first, second] = [all.begin(), all.begin()];

        assert_eq!(second.try_reserve(MIB, false), Reservation::Refused);
        first.add(MIB).unwrap();
        assert_eq!(second.try_reserve(MIB, false), Reservation::MustWait);
    }

    #[tokio::test(start_paused = true)]
    async fn a_reader_waits_for_a_release_but_not_for_ever() {
        let all = ReadCopies::with_share(MIB, |_| false, |_| false);
        let [first, second] = [all.begin(), all.begin()];
        first.add(MIB).unwrap();

        let began = Instant::now();
        assert_eq!(second.reserve(MIB).await, Err(NoMemory));
        assert_eq!(began.elapsed(), Duration::from_secs(READ_COPY_WAIT_S));

        let (reserved, ()) = tokio::join!(second.reserve(MIB), async { drop(first) });
        assert_eq!(reserved, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn paused_reader_does_not_block_the_others() {
        let all = ReadCopies::with_share(MIB, |_| false, |_| true);
        let [paused, second, third] = [all.begin(), all.begin(), all.begin()];
        paused.add(9 * MIB).unwrap();

        let began = Instant::now();
        assert_eq!(second.reserve(2 * MIB).await, Ok(()));
        assert_eq!((began.elapsed(), third.add(MIB)), (EXCLUSIVE_PERIOD, Err(NoMemory)));

        drop(second);
        assert_eq!(third.add(MIB), Ok(()));
    }
}
