//! The rows of the validation index, and searches in them.
//!
//! A row consists of a hash and the keys of the lists on the path to a node. So the rows of one value
//! are adjacent, and among them those in one list entry. Rows are only hints: the node itself is always
//! checked, too.

use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{Entries, Key, KeyPath, Seed};
use siphasher::sip::SipHasher13;
use std::collections::BTreeSet;
use std::hash::Hasher;

/// Marks a length that does not fit into one byte. The length follows as a `usize`.
const LONG: u8 = u8::MAX;
/// Is greater than any encoded key.
const AFTER_ALL: [u8; 2] = [LONG, u8::MAX];
/// The cost of one search in computation steps.
const STEPS_PER_SEEK: usize = 4;

/// The rows of one tree.
#[derive(Debug, Clone, Copy)]
pub(in crate::yang) struct Rows<'a> {
    pub(in crate::yang) all: &'a Entries<()>,
    pub(in crate::yang) seed: Seed,
    /// The leafs and leaf-lists whose stored values have rows.
    pub(in crate::yang) leafs: &'a BTreeSet<NodeId>,
}

/// Returns the hash of the rows of `node` with these values.
pub(in crate::yang) fn hash<'v>(
    seed: Seed,
    node: NodeId,
    values: impl IntoIterator<Item = &'v str>,
) -> u64 {
    let mut hasher = SipHasher13::new_with_key(&seed.0.to_le_bytes());
    hasher.write_u32(node.0);
    for value in values {
        hasher.write_usize(value.len());
        hasher.write(value.as_bytes());
    }
    hasher.finish()
}

impl<'a> Rows<'a> {
    /// Returns the hash of a value, or `None` if a leaf can have this value without a row.
    pub(in crate::yang) fn hash_of(
        self,
        schema: &Schema,
        leaf: NodeId,
        value: &str,
    ) -> Option<u64> {
        let is_default = schema.node(leaf).defaults().iter().any(|it| **it == *value);
        (!is_default && self.leafs.contains(&leaf)).then(|| hash(self.seed, leaf, [value]))
    }

    /// Returns the keys of the first row with this hash that are not less than `from`.
    fn seek(self, hash: u64, from: &[u8]) -> Option<&'a [u8]> {
        let hash = hash.to_be_bytes();
        let mut before = [&hash, from].concat();
        if let Some(less) = before.pop().and_then(|last| last.checked_sub(1)) {
            before.push(less);
            before.extend(AFTER_ALL);
        }
        self.all.iter_after(&before.into()).next()?.0.as_bytes().strip_prefix(&hash)
    }

    /// Returns the entries within the one with the keys `scope` that meet all demands. Their lists must
    /// lie on one path of the schema.
    pub(in crate::yang) fn search(
        self,
        scope: &[u8],
        mut demands: Vec<RowDemand>,
    ) -> RowSearch<'a> {
        demands.sort_by_key(|demand| std::cmp::Reverse(demand.lists));
        let scope = first_keys(scope, demands.first().map_or(0, |it| it.lists)).to_vec();
        let cursor = |it: RowDemand| RowCursor {
            lists: it.lists,
            heads: it.hashes.into_iter().map(|hash| (None, hash)).collect(),
        };
        RowSearch {
            rows: self,
            cursors: demands.into_iter().map(cursor).collect(),
            from: scope.clone(),
            scope,
            steps: 0,
        }
    }
}

/// Demands an entry that contains a row with one of these hashes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::yang) struct RowDemand {
    /// The number of keys that identify the entry.
    pub(in crate::yang) lists: usize,
    pub(in crate::yang) hashes: Vec<u64>,
}

/// The position of a search in the rows of one demand.
struct RowCursor<'a> {
    lists: usize,
    /// The keys of the next row of each hash, or `None` before the first search.
    heads: BTreeSet<(Option<&'a [u8]>, u64)>,
}

impl<'a> RowCursor<'a> {
    /// Advances to the first entry whose keys are not less than `from`.
    fn seek(&mut self, rows: Rows<'a>, from: &[u8], steps: &mut usize) -> Option<&'a [u8]> {
        loop {
            let (head, hash) = *self.heads.first()?;
            if let Some(head) = head.filter(|head| *head >= from) {
                return Some(first_keys(head, self.lists));
            }
            *steps += STEPS_PER_SEEK;
            self.heads.pop_first();
            self.heads.extend(rows.seek(hash, from).map(|head| (Some(head), hash)));
        }
    }
}

/// Yields the encoded keys of entries. Each demand skips to the entry that the others have reached, so
/// the rarest value determines the cost.
pub(in crate::yang) struct RowSearch<'a> {
    rows: Rows<'a>,
    /// The one for the innermost list comes first.
    cursors: Vec<RowCursor<'a>>,
    scope: Vec<u8>,
    from: Vec<u8>,
    steps: usize,
}

impl RowSearch<'_> {
    /// Returns the computation steps since the last call.
    pub(in crate::yang) fn take_steps(&mut self) -> usize {
        std::mem::take(&mut self.steps)
    }
}

impl<'a> Iterator for RowSearch<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let (innermost, others) = self.cursors.split_first_mut()?;
        let mut at = innermost.seek(self.rows, &self.from, &mut self.steps)?;
        'entries: while at.starts_with(&self.scope) {
            for other in &mut *others {
                let wanted = first_keys(at, other.lists);
                let found = other.seek(self.rows, wanted, &mut self.steps)?;
                if found != wanted {
                    at = innermost.seek(self.rows, found, &mut self.steps)?;
                    continue 'entries;
                }
            }
            self.from = [at, &AFTER_ALL].concat();
            return Some(at);
        }
        None
    }
}

/// Appends a key to encoded keys. Each of them is preceded by its length.
pub(in crate::yang) fn push_key(keys: &mut Vec<u8>, key: &Key) {
    let bytes = key.as_bytes();
    match u8::try_from(bytes.len()) {
        Ok(len) if len != LONG => keys.push(len),
        _ => {
            keys.push(LONG);
            keys.extend_from_slice(&bytes.len().to_be_bytes());
        }
    }
    keys.extend_from_slice(bytes);
}

/// Returns the encoded keys of a path.
pub(in crate::yang) fn keys_of(path: &KeyPath) -> Vec<u8> {
    let mut keys = Vec::new();
    path.0.iter().filter_map(|(_, key)| key.as_ref()).for_each(|key| push_key(&mut keys, key));
    keys
}

/// Splits the first key off.
fn split_key(keys: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = keys.split_first()?;
    if *len != LONG {
        return rest.split_at_checked(usize::from(*len));
    }
    let (len, rest) = rest.split_first_chunk()?;
    rest.split_at_checked(usize::from_be_bytes(*len))
}

/// Returns the first `count` keys, or all if there are fewer.
pub(in crate::yang) fn first_keys(keys: &[u8], count: usize) -> &[u8] {
    let rest = (0..count).try_fold(keys, |rest, _| Some(split_key(rest)?.1));
    keys.get(..keys.len() - rest.map_or(0, <[u8]>::len)).unwrap_or(keys)
}

/// Returns the key that follows those of `scope`.
pub(in crate::yang) fn key_after(keys: &[u8], scope: &[u8]) -> Option<Key> {
    Some(split_key(keys.strip_prefix(scope)?)?.0.into())
}

/// Returns the path towards `node`, as far as there are keys for its lists.
pub(in crate::yang) fn path_from_keys(
    schema: &Schema,
    node: Option<NodeId>,
    mut keys: &[u8],
) -> KeyPath {
    let step = |id: NodeId| {
        if schema.node(id).elements().is_none() {
            return Some((id, None));
        }
        let (key, rest) = split_key(keys)?;
        keys = rest;
        Some((id, Some(key.into())))
    };
    KeyPath(schema.path_to(node).into_iter().map_while(step).collect())
}

/// Returns the number of keys that identify an instance of `node`. `None` is the root.
pub(in crate::yang) fn lists_to(schema: &Schema, node: Option<NodeId>) -> usize {
    let up = std::iter::successors(node, |id| schema.node(*id).parent);
    up.filter(|id| schema.node(*id).elements().is_some()).count()
}
