//! Keeps a copy of some entries of a user-ordered list in the order of that list.

use super::entries_ref::{EntriesRef, TreeValue};
use super::{Entries, InsertPosition};
use crate::yang::tree::Key;

impl<V: TreeValue> Entries<V> {
    /// Puts each entry behind its nearest predecessor in `source` that this copy has. The time
    /// grows with the number of `rows`, and not with the length of either list.
    ///
    /// The other entries must already have the order of `source`. Those that it lacks count as
    /// its last ones.
    pub fn place_as_in(&mut self, source: EntriesRef<'_, V>, mut rows: Vec<(Key, V)>) {
        let rank = |key: &Key| source.locate(key).map_or(usize::MAX, |(rank, ..)| rank);

        // At its old place, a moved entry would mislead the search for the others.
        for (key, _) in &rows {
            self.remove(key);
        }
        rows.sort_by_cached_key(|(key, _)| rank(key));

        // The entries before this position come before all remaining rows.
        let mut position = 0;
        for (key, value) in rows {
            let own_rank = rank(&key);
            position = self.partition_point(position, |other| rank(other) < own_rank);
            let previous = position.checked_sub(1).and_then(|last| self.key_at(last)).cloned();
            let place = previous.as_ref().map_or(InsertPosition::First, InsertPosition::After);
            self.insert_at(key, value, place);
            position += 1;
        }
    }

    /// Returns the first position from `start` on whose key is not `is_before`. The strides grow,
    /// so that many rows together cost little more than one pass.
    fn partition_point(&self, mut start: usize, is_before: impl Fn(&Key) -> bool) -> usize {
        let is_before = |position: usize| self.key_at(position).is_some_and(&is_before);
        let mut stride = 1;
        while is_before(start + stride - 1) {
            start += stride;
            stride *= 2;
        }
        while stride > 1 {
            stride /= 2;
            if is_before(start + stride - 1) {
                start += stride;
            }
        }
        start
    }

    fn key_at(&self, position: usize) -> Option<&Key> {
        self.pages.row_at(position).map(|(key, _)| key)
    }
}

#[cfg(test)]
mod tests {
    use crate::yang::schema::OrderedBy;
    use crate::yang::tree::{Entries, Key, Seed, Text};
    use proptest::prelude::*;

    fn row(number: &u16) -> (Key, Text) {
        (Key::from(number.to_be_bytes().to_vec()), number.to_string().into())
    }

    fn list<'a>(numbers: impl Iterator<Item = &'a u16>) -> Entries<Text> {
        Entries::from_rows(OrderedBy::User, Seed(1), numbers.map(row).collect()).unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 16, ..ProptestConfig::default() })]

        #[test]
        fn a_copy_gets_the_order_of_its_source(
            order in Just(Vec::from_iter(0..300_u16)).prop_shuffle(),
            copied in 1..40_u16,
            placed in 1..40_u16,
        ) {
            let is_copied = |number: &&u16| number.is_multiple_of(copied);
            let is_placed = |number: &&u16| number.is_multiple_of(placed);
            let kept = order.iter().filter(is_copied).filter(|number| !is_placed(number));
            let moved = order.iter().rev().filter(is_copied).filter(is_placed);
            let unknown = [1000];
            let mut copy = list(moved.chain(kept).chain(&unknown));

            let rows = order.iter().rev().filter(is_placed).map(row).collect();
            copy.place_as_in(list(order.iter()).as_ref(), rows);

            let expected = order.iter().filter(|number| is_copied(number) || is_placed(number));
            prop_assert!(copy.iter().eq(list(expected.chain(&unknown)).iter()));
        }
    }
}
