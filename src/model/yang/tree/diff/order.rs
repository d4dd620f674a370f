//! Finds the entries of a reordered sequence that keep their place.

/// Returns which pieces keep their place when a sequence is reordered. `pieces` has the old
/// position and the weight of each piece, in the new order. The pieces that stay are a heaviest
/// subsequence that keeps the old order. All others have moved. The positions are distinct.
pub(crate) fn kept(pieces: &[(usize, usize)]) -> Vec<bool> {
    let mut ranks: Vec<usize> = pieces.iter().map(|(position, _)| *position).collect();
    ranks.sort_unstable();
    let mut best = PrefixMax::new(pieces.len());
    let mut predecessors = Vec::with_capacity(pieces.len());
    for (at, (position, weight)) in pieces.iter().enumerate() {
        let rank = ranks.partition_point(|other| other < position);
        let chain = best.up_to(rank);
        predecessors.push(chain.map(|chain| chain.last));
        let weight = chain.map_or(0, |chain| chain.weight).saturating_add(*weight);
        best.raise(rank, Chain { weight, last: at });
    }
    let mut kept = vec![false; pieces.len()];
    let mut next = best.up_to(pieces.len()).map(|chain| chain.last);
    while let Some(at) = next {
        if let Some(slot) = kept.get_mut(at) {
            *slot = true;
        }
        next = predecessors.get(at).copied().flatten();
    }
    kept
}

/// Pieces in the old order. `weight` comes first, so that the heavier of two chains is the greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Chain {
    weight: usize,
    /// The index of the last piece.
    last: usize,
}

/// A Fenwick tree that finds the heaviest chain that ends below a rank.
struct PrefixMax(Vec<Option<Chain>>);

impl PrefixMax {
    fn new(len: usize) -> Self {
        Self(vec![None; len])
    }

    /// Returns the heaviest chain that ends at a rank below `end`.
    fn up_to(&self, end: usize) -> Option<Chain> {
        let mut heaviest = None;
        let mut at = end;
        while at > 0 {
            heaviest = heaviest.max(self.0.get(at - 1).copied().flatten());
            at &= at - 1;
        }
        heaviest
    }

    fn raise(&mut self, rank: usize, chain: Chain) {
        let mut at = rank + 1;
        while let Some(slot) = self.0.get_mut(at - 1) {
            *slot = (*slot).max(Some(chain));
            at += at.isolate_lowest_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::kept;

    #[test]
    fn the_heaviest_chain_in_old_order_stays() {
        for (pieces, expected) in [
            (&[][..], &[][..]),
            (&[(0, 1), (1, 1), (2, 1)], &[true, true, true]),
            (&[(2, 1), (0, 1), (1, 1)], &[false, true, true]),
            (&[(1, 1), (2, 1), (0, 1)], &[true, true, false]),
            (&[(2, 5), (0, 1), (1, 1)], &[true, false, false]),
            (&[(3, 1), (10, 1), (5, 9), (7, 1)], &[true, false, true, true]),
        ] {
            assert_eq!(kept(pieces), expected, "{pieces:?}");
        }
    }
}
