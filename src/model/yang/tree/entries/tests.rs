//! Tests `Entries`, the entries of a list or leaf-list. Makes the same random edits in `Entries`
//! and in a plain vector. Then checks that both have the same content, that the shape of the tree
//! of pages is that of newly built `Entries`, and that the differences between two versions turn
//! the old one into the new one.

use super::{Entries, EntriesBuilder, InsertPosition};
use crate::base::steps::Steps;
use crate::yang::schema::OrderedBy;
use crate::yang::tree::diff::rows::RowOfBoth;
use crate::yang::tree::key::KeyBuilder;
use crate::yang::tree::pages::{BtreeBody, BtreeNode, Pages, level};
use crate::yang::tree::{Key, Seed};
use proptest::prelude::*;
use std::sync::LazyLock;

const SEED: Seed = Seed(7);

/// Ascending keys. Every third key has a high level, so that a few keys make a tall tree.
static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
    let key = |number: u64| {
        let mut builder = KeyBuilder::default();
        builder.push_uint(number);
        builder.finish()
    };
    let tall = |number: &u64| match level(SEED, &key(*number)) {
        0 => number.is_multiple_of(100),
        1 => number.is_multiple_of(20),
        _ => true,
    };
    (0..40_000).filter(tall).map(key).take(600).collect()
});

fn key(number: u32) -> Key {
    KEYS[usize::try_from(number).unwrap() % KEYS.len()].clone()
}

#[test]
fn the_keys_of_these_tests_make_a_tall_tree() {
    assert!(KEYS.len() >= 600, "{}", KEYS.len());
    assert!(
        built(OrderedBy::System, &(0..600).map(|n| (n, n)).collect::<Vec<_>>()).pages().height()
            > 2
    );
}

/// Returns the shape: the level and the first key of each node. A node comes before its children.
fn shape<V>(pages: &Pages<V>) -> Vec<(usize, Key)> {
    fn walk<V>(node: &BtreeNode<V>, shape: &mut Vec<(usize, Key)>) {
        shape.push((node.level(), node.first_key().expect("no node is empty").clone()));
        if let BtreeBody::Inner(inner) = &node.body {
            let below: usize = inner.children.iter().map(|(_, child)| child.len()).sum();
            assert_eq!(below, node.len());
            for (first, child) in &inner.children {
                assert_eq!(Some(first), child.first_key());
                assert_eq!(child.level() + 1, node.level());
                walk(child, shape);
            }
        }
    }
    let mut all = Vec::new();
    if let Some(root) = &pages.root {
        walk(root, &mut all);
    }
    all
}

fn built(order: OrderedBy, rows: &[(u32, u32)]) -> Entries<u32> {
    let mut builder = EntriesBuilder::new(order, SEED);
    for (number, value) in rows {
        assert!(builder.push(key(*number), *value));
    }
    builder.finish()
}

/// Checks that the entries are these rows, and that they have the same shape as entries that were
/// built in one go.
#[track_caller]
fn check(entries: &Entries<u32>, rows: &[(u32, u32)]) {
    let expected: Vec<(Key, u32)> =
        rows.iter().map(|(number, value)| (key(*number), *value)).collect();
    let found: Vec<(Key, u32)> = entries.iter().map(|(key, value)| (key.clone(), *value)).collect();
    assert_eq!(found, expected);
    for (rank, (key, value)) in expected.iter().enumerate() {
        assert_eq!(entries.locate(key), Some((rank, key, value)));
    }
    assert_eq!(entries.len(), rows.len());
    assert_eq!(entries.is_empty(), rows.is_empty());
    let built = built(entries.order(), rows);
    assert_eq!(shape(entries.pages()), shape(built.pages()));
    assert_eq!(entries.anchors_for_test(), built.anchors_for_test());
    for (at, (key, value)) in expected.iter().enumerate() {
        assert_eq!(entries.get(key), Some(value));
        if at % 7 == 0 {
            assert!(
                entries
                    .iter_after(key)
                    .map(|(key, _)| key)
                    .eq(expected[at + 1..].iter().map(|(key, _)| key))
            );
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum EntriesEdit {
    Insert(u32),
    Remove(u32),
    First(u32),
    Before(u32, u32),
    After(u32, u32),
}

/// Makes the edit in the entries and in the rows.
fn edit(entries: &mut Entries<u32>, rows: &mut Vec<(u32, u32)>, edit: EntriesEdit, value: u32) {
    let place = |rows: &mut Vec<(u32, u32)>, number, anchor: Option<(u32, usize)>| {
        let fits = anchor.is_none_or(|(anchor, _)| {
            anchor != number && rows.iter().any(|(other, _)| *other == anchor)
        });
        if fits {
            rows.retain(|(other, _)| *other != number);
            let at = anchor.map_or(0, |(anchor, add)| {
                rows.iter().position(|(other, _)| *other == anchor).unwrap() + add
            });
            rows.insert(at, (number, value));
        }
        fits
    };
    match edit {
        EntriesEdit::Insert(number) => {
            entries.insert(key(number), value);
            let at = rows.iter().position(|(other, _)| *other == number);
            match (at, entries.order()) {
                (Some(at), _) => rows[at].1 = value,
                (None, OrderedBy::User) => rows.push((number, value)),
                (None, OrderedBy::System) => {
                    let at = rows.partition_point(|(other, _)| *other < number);
                    rows.insert(at, (number, value));
                }
            }
        }
        EntriesEdit::Remove(number) => {
            let removed = entries.remove(&key(number));
            let at = rows.iter().position(|(other, _)| *other == number);
            assert_eq!(removed, at.map(|at| rows.remove(at).1));
        }
        EntriesEdit::First(number) => {
            assert!(entries.insert_at(key(number), value, InsertPosition::First));
            place(rows, number, None);
        }
        EntriesEdit::Before(number, anchor) => {
            let done = entries.insert_at(key(number), value, InsertPosition::Before(&key(anchor)));
            assert_eq!(done, place(rows, number, Some((anchor, 0))));
        }
        EntriesEdit::After(number, anchor) => {
            let done = entries.insert_at(key(number), value, InsertPosition::After(&key(anchor)));
            assert_eq!(done, place(rows, number, Some((anchor, 1))));
        }
    }
}

/// Returns the old entries after the differences have been applied to them.
fn patched(old: &Entries<u32>, new: &Entries<u32>) -> Entries<u32> {
    let difference = old.difference(new, PartialEq::eq, &Steps::only(u64::MAX)).unwrap();
    let mut result = old.clone();
    let mut last = None;
    for RowOfBoth { key, before, after } in difference.entries {
        assert!(last < Some(key), "ascending");
        last = Some(key);
        assert_eq!(old.get(key), before);
        match after {
            Some(value) => result.insert(key.clone(), *value),
            None => drop(result.remove(key)),
        }
    }
    for placed in difference.placed {
        let value = *result.get(&placed.key).expect("a placed entry exists");
        let place = placed.after.as_ref().map_or(InsertPosition::First, InsertPosition::After);
        assert!(result.insert_at(placed.key.clone(), value, place));
    }
    result
}

fn number() -> impl Strategy<Value = u32> {
    prop_oneof![0..40_u32, 0..600_u32]
}

fn system_edits() -> impl Strategy<Value = Vec<EntriesEdit>> {
    let edit = prop_oneof![
        2 => number().prop_map(EntriesEdit::Insert),
        1 => number().prop_map(EntriesEdit::Remove),
    ];
    prop::collection::vec(edit, 0..500)
}

fn user_edits() -> impl Strategy<Value = Vec<EntriesEdit>> {
    let edit = prop_oneof![
        2 => number().prop_map(EntriesEdit::Insert),
        2 => number().prop_map(EntriesEdit::Remove),
        1 => number().prop_map(EntriesEdit::First),
        2 => (number(), number()).prop_map(|(number, anchor)| EntriesEdit::Before(number, anchor)),
        2 => (number(), number()).prop_map(|(number, anchor)| EntriesEdit::After(number, anchor)),
    ];
    prop::collection::vec(edit, 0..500)
}

/// Makes the edits on `begin` rows and checks many of the steps. Then removes all rows.
fn check_history(order: OrderedBy, begin: u32, edits: &[EntriesEdit]) {
    let mut rows: Vec<(u32, u32)> = (0..begin).map(|number| (number * 2, number)).collect();
    let mut entries = built(order, &rows);
    let before = entries.clone();
    for (at, one) in (0_u32..).zip(edits) {
        let (old, old_rows) = (entries.clone(), rows.clone());
        edit(&mut entries, &mut rows, *one, at + 1000);
        if at % 4 == 0 {
            check(&patched(&old, &entries), &rows);
        }
        if at % 16 == 0 {
            check(&entries, &rows);
            check(&old, &old_rows);
        }
    }
    check(&entries, &rows);
    check(&patched(&before, &entries), &rows);
    check(
        &patched(&entries, &before),
        &(0..begin).map(|number| (number * 2, number)).collect::<Vec<_>>(),
    );
    while let Some((number, _)) = rows.get(rows.len() / 2).copied() {
        edit(&mut entries, &mut rows, EntriesEdit::Remove(number), 0);
        if rows.len().is_multiple_of(16) {
            check(&entries, &rows);
        }
    }
    assert_eq!(entries.iter().count(), 0);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "slow"]
    fn the_shape_of_entries_in_key_order_depends_only_on_their_content(
        begin in prop_oneof![Just(0), 0..300_u32],
        edits in system_edits(),
    ) {
        check_history(OrderedBy::System, begin, &edits);
    }

    #[test]
    #[ignore = "slow"]
    fn the_shape_of_entries_in_user_order_depends_only_on_their_content(
        begin in prop_oneof![Just(0), 0..300_u32],
        edits in user_edits(),
    ) {
        check_history(OrderedBy::User, begin, &edits);
    }
}

impl crate::yang::tree::EntryValue for u32 {}
