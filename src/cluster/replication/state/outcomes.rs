//! Maps each transaction in the commit history to the revision that it created.

use super::window::Window;
use quorate_model::base::ids::{Revision, TxId};

/// The number of high-water marks. Origins that share a mark only cause needless searches.
const BUCKETS: usize = 8;

/// The committed transactions with their revisions, so that a repeated request is recognized. It is a queue,
/// which is cheap to copy. A new transaction is above its origin's high-water mark, and needs no search.
///
/// Invariant: no transaction occurs twice, and none is above the high-water mark of its bucket.
#[derive(Debug, Clone, Default)]
pub struct CommittedTransactions {
    oldest_first: Window<(TxId, Revision)>,
    high_water_marks: [Option<TxId>; BUCKETS],
}

impl CommittedTransactions {
    pub(crate) fn get(&self, txid: &TxId) -> Option<&Revision> {
        self.high_water_marks.get(bucket_of(txid))?.filter(|mark| txid <= mark)?;
        self.oldest_first
            .iter()
            .rev()
            .find(|(known, _)| known == txid)
            .map(|(_, revision)| revision)
    }

    pub(crate) fn contains_key(&self, txid: &TxId) -> bool {
        self.get(txid).is_some()
    }

    pub(crate) fn insert(&mut self, txid: TxId, revision: Revision) {
        self.remove(&txid);
        self.oldest_first.push_back((txid, revision));

        if let Some(mark) = self.high_water_marks.get_mut(bucket_of(&txid)) {
            *mark = Some(txid).max(*mark);
        }
    }

    /// Removes a transaction. This is quick only for the oldest transaction.
    pub(crate) fn remove(&mut self, txid: &TxId) {
        if self.oldest_first.front().is_some_and(|(oldest, _)| oldest == txid) {
            self.oldest_first.pop_front();
        } else if self.contains_key(txid) {
            let others = self.oldest_first.iter().filter(|(known, _)| known != txid);
            self.oldest_first = others.copied().collect();
        }
    }

    #[cfg(any(test, feature = "sim"))]
    pub(crate) fn len(&self) -> usize {
        self.oldest_first.len()
    }

    /// Returns all transactions sorted by id, as a snapshot stores them.
    pub(crate) fn sorted(&self) -> Vec<(TxId, Revision)> {
        let mut all = Vec::from_iter(self.oldest_first.iter().copied());
        all.sort_unstable();
        all
    }
}

fn bucket_of(txid: &TxId) -> usize {
    usize::try_from(txid.incarnation.0).unwrap_or_default() % BUCKETS
}

impl FromIterator<(TxId, Revision)> for CommittedTransactions {
    fn from_iter<I: IntoIterator<Item = (TxId, Revision)>>(items: I) -> Self {
        let mut all = Vec::from_iter(items);
        all.sort_by_key(|(_, revision)| *revision);

        let mut transactions = Self::default();
        for (txid, revision) in all {
            transactions.insert(txid, revision);
        }
        transactions
    }
}

impl PartialEq for CommittedTransactions {
    fn eq(&self, other: &Self) -> bool {
        self.oldest_first == other.oldest_first || self.sorted() == other.sorted()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::base::ids::Incarnation;
    use std::collections::BTreeMap;

    #[test]
    fn it_behaves_like_a_map_for_transactions_in_any_order() {
        let mut transactions = CommittedTransactions::default();
        let mut map = BTreeMap::new();
        for step in 0..2000 {
            let txid =
                TxId { incarnation: Incarnation(step % 11), boot: step % 2, seq: step * 3 % 7 };
            assert_eq!(transactions.get(&txid), map.get(&txid));

            if step % 3 == 0 {
                transactions.remove(&txid);
                map.remove(&txid);
            } else {
                transactions.insert(txid, Revision(step));
                map.insert(txid, Revision(step));
            }
        }

        assert_eq!(transactions.sorted(), Vec::from_iter(map.clone()));
        assert_eq!(transactions, CommittedTransactions::from_iter(map));
    }
}
