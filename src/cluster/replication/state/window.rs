//! A queue whose versions share their items, even those in the part that grows.

use std::fmt;
use std::sync::{Arc, OnceLock};

const CHUNK_ITEMS: usize = 64;

type Chunk<T> = [OnceLock<T>; CHUNK_ITEMS];

/// A queue that is cheap to clone and then change, which `apply` does for each entry. Clones share their
/// chunks, and the first clone that appends takes the free slot. A persistent vector would copy two chunks.
///
/// Invariant: the slots from `start` to `start + len` are set, and `start` lies in the first chunk.
#[derive(Clone)]
pub struct Window<T> {
    chunks: Arc<Vec<Arc<Chunk<T>>>>,
    start: usize,
    len: usize,
}

impl<T> Window<T> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Returns an item, counted from the oldest one.
    pub(crate) fn get(&self, index: usize) -> Option<&T> {
        let at = (index < self.len).then(|| self.start + index)?;
        self.chunks.get(at / CHUNK_ITEMS)?.get(at % CHUNK_ITEMS)?.get()
    }

    pub(crate) fn front(&self) -> Option<&T> {
        self.get(0)
    }

    pub(crate) fn back(&self) -> Option<&T> {
        self.get(self.len.checked_sub(1)?)
    }

    /// Returns the items, oldest first.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> + Clone {
        (0..self.len).filter_map(|index| self.get(index))
    }
}

impl<T: Clone> Window<T> {
    pub fn push_back(&mut self, item: T) {
        let at = self.start + self.len;
        if at == self.chunks.len() * CHUNK_ITEMS {
            Arc::make_mut(&mut self.chunks)
                .push(Arc::new([const { OnceLock::new() }; CHUNK_ITEMS]));
        }
        let Some(slot) = self.chunks.last().and_then(|it| it.get(at % CHUNK_ITEMS)) else {
            unreachable!("the last chunk has the next place")
        };
        match slot.set(item) {
            Ok(()) => self.len += 1,
            Err(item) => {
                self.detach();
                self.push_back(item);
            }
        }
    }

    /// Removes the oldest item. Its memory stays in use until the rest of its chunk goes, or until `detach`.
    pub(crate) fn pop_front(&mut self) -> Option<T> {
        let item = self.front()?.clone();
        (self.start, self.len) = (self.start + 1, self.len - 1);
        if self.start == CHUNK_ITEMS {
            Arc::make_mut(&mut self.chunks).remove(0);
            self.start = 0;
        }
        Some(item)
    }

    /// Frees the removed items, and stops sharing later items with the other versions.
    pub(crate) fn detach(&mut self) {
        let (own, last) = (self.start..self.start + self.len, self.chunks.len().saturating_sub(1));
        let chunks = Arc::make_mut(&mut self.chunks).iter_mut().enumerate();
        for (number, chunk) in chunks.filter(|(number, _)| [0, last].contains(number)) {
            let copy = |at| chunk.get(at).filter(|_| own.contains(&(number * CHUNK_ITEMS + at)));
            *chunk = Arc::new(std::array::from_fn(|at| copy(at).cloned().unwrap_or_default()));
        }
    }
}

impl<T> Default for Window<T> {
    fn default() -> Self {
        Self { chunks: Arc::default(), start: 0, len: 0 }
    }
}

impl<T: Clone> FromIterator<T> for Window<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut window = Self::default();
        items.into_iter().for_each(|item| window.push_back(item));
        window
    }
}

impl<T: PartialEq> PartialEq for Window<T> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<T: fmt::Debug> fmt::Debug for Window<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::Window;
    use crate::raft::SplitMix64;
    use std::collections::VecDeque;
    use std::sync::Arc;

    #[test]
    #[ignore = "slow"]
    fn each_version_equals_a_queue_of_its_own() {
        let mut chance = SplitMix64::new(1);
        let mut versions = vec![(Window::default(), VecDeque::new()); 3];
        for item in 0..5_000 {
            let [from, to] = [3, 3].map(|it| usize::try_from(chance.below(it)).unwrap());
            let (mut window, mut queue) = versions[from].clone();
            match chance.below(20) {
                0 => window.detach(),
                1..=7 => assert_eq!(window.pop_front(), queue.pop_front()),
                _ => {
                    window.push_back(item);
                    queue.push_back(item);
                }
            }
            versions[to] = (window, queue);
            for (window, queue) in &versions {
                assert!(window.iter().eq(queue) && window.back() == queue.back());
            }
        }
        assert!(versions[0].0.len() > 128);
    }

    #[test]
    fn a_detached_version_holds_only_its_own_items() {
        let [removed, later] = [1, 2].map(Arc::new);
        let mut window = Window::from_iter([Arc::clone(&removed), Arc::new(0)]);
        window.pop_front();
        window.detach();
        let mut next = window.clone();
        next.detach();
        next.push_back(Arc::clone(&later));
        drop(next);
        assert_eq!([&removed, &later].map(Arc::strong_count), [1, 1]);
    }
}
