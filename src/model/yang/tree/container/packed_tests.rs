//! Compares packed trees with unpacked ones, on both sides of each limit of packing.

use crate::base::limits::{PACKED_BYTES_MAX, PACKED_DEPTH_MAX, PACKED_ENTRIES_MAX};
use crate::yang::schema::NodeId;
use crate::yang::tree::laws::edits;
use crate::yang::tree::model_tests::{
    CONTAINER, ITEMS, LEAF_A, LIST, ModelContent, ModelNode, SEED, TestNames, USER_LIST, build,
    edit_tree, key, read,
};
use crate::yang::tree::{
    Child, ChildRef, Container, ContainerRef, EntriesRef, ListEntries, Tree, TreeValue,
    apply_encoded, diff, encode_diff, encode_difference,
};
use proptest::prelude::*;

/// Returns a copy in which nothing is packed.
fn unpacked(content: ContainerRef<'_>) -> Container {
    let mut copy = Container::default();
    for (node, child) in content.iter() {
        let child = match child {
            ChildRef::Container(inner) => Child::Container(unpacked(inner)),
            ChildRef::List(list) => {
                let mut entries = ListEntries::new(list.order(), SEED);
                for (key, entry) in list.iter() {
                    entries.insert_as_it_is(key.clone(), unpacked(entry));
                }
                Child::List(entries)
            }
            other => other.to_owned(),
        };
        copy.set(node, child);
    }
    copy
}

/// Checks that both forms of two trees look alike, and have the same digests and differences.
fn check(old: &Container, new: &Container) {
    let forms = |root: &Container| {
        [root.clone(), unpacked(root.as_ref())].map(|root| Tree { root, seed: SEED })
    };
    let [old, new] = [old, new].map(forms);
    check_readers(new[0].root.as_ref(), new[1].root.as_ref());
    assert!(new[0] == new[1] && diff(&new[0], &new[1]).is_empty());

    for (from, to) in [(0, 0), (0, 1), (1, 0)] {
        let bytes = encode_diff(&diff(&old[from], &new[to]), &TestNames);
        assert_eq!(encode_difference(&old[from], &new[to], &TestNames), bytes);
        for base in &old {
            let made = apply_encoded(&bytes, &TestNames, base).unwrap();
            assert_eq!(read(made.root.as_ref()), read(new[1].root.as_ref()));
        }
    }
    assert_eq!(new[0].digest(&TestNames), new[1].digest(&TestNames));
}

fn check_readers(packed: ContainerRef<'_>, open: ContainerRef<'_>) {
    for node in (0..10).map(NodeId) {
        assert!(packed.iter_from(node).map(|it| it.0).eq(open.iter_from(node).map(|it| it.0)));
        match (packed.get(node), open.get(node)) {
            (Some(ChildRef::Container(a)), Some(ChildRef::Container(b))) => check_readers(a, b),
            (Some(ChildRef::List(a)), Some(ChildRef::List(b))) => {
                check_entries(a, b, check_readers)
            }
            (Some(ChildRef::LeafList(a)), Some(ChildRef::LeafList(b))) => {
                check_entries(a, b, |a, b| assert_eq!(a, b))
            }
            (a, b) => assert_eq!(format!("{a:?}"), format!("{b:?}")),
        }
    }
}

fn check_entries<'a, V: TreeValue>(
    packed: EntriesRef<'a, V>,
    open: EntriesRef<'a, V>,
    check_entry: fn(V::Ref<'a>, V::Ref<'a>),
) {
    assert_eq!((packed.len(), packed.order()), (open.len(), open.order()));

    let mut keys = Vec::from_iter(open.iter().map(|it| it.0.clone()).chain([0, 3, 200].map(key)));
    keys.sort();
    keys.dedup();
    let mut find = open.finder(keys.len());
    for key in &keys {
        assert!(packed.iter_after(key).map(|it| it.0).eq(open.iter_after(key).map(|it| it.0)));
        assert_eq!(packed.locate(key).map(|it| it.0), open.locate(key).map(|it| it.0));
        match (packed.get(key), find(key)) {
            (Some(a), Some(b)) => check_entry(a, b),
            (a, b) => assert!(a.is_none() && b.is_none()),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "slow"]
    fn packing_changes_nothing_that_can_be_read(first in edits(80), second in edits(30)) {
        let mut old = Container::default();
        first.iter().for_each(|edit| edit_tree(&mut old, &edit.route, &edit.action));
        let mut new = old.clone();
        second.iter().for_each(|edit| edit_tree(&mut new, &edit.route, &edit.action));
        check(&old, &new);
    }
}

#[test]
fn an_entry_changes_its_form_at_each_limit() {
    let leaf = |len: usize| ModelContent::from([(LEAF_A, ModelNode::Text("x".repeat(len)))]);
    let inside = |content| ModelContent::from([(CONTAINER, ModelNode::Inner(content))]);
    let keys = |count: usize| (0..=u8::MAX).rev().take(count).map(key);
    let list = |node, count| {
        ModelContent::from([(
            node,
            ModelNode::List(keys(count).map(|key| (key, leaf(1))).collect()),
        )])
    };
    let items = |count| {
        ModelContent::from([(
            ITEMS,
            ModelNode::Items(keys(count).map(|key| (key, "v".into())).collect()),
        )])
    };

    let cases: [(usize, &dyn Fn(usize) -> ModelContent); 5] = [
        (PACKED_BYTES_MAX, &|len| inside(leaf(len))),
        (PACKED_DEPTH_MAX, &|depth| (0..depth).fold(leaf(1), |content, _| inside(content))),
        (PACKED_ENTRIES_MAX, &|count| list(LIST, count)),
        (PACKED_ENTRIES_MAX, &|count| list(USER_LIST, count)),
        (PACKED_ENTRIES_MAX, &items),
    ];
    for (limit, entry) in cases {
        let root = |size| build(&[(LIST, ModelNode::List(vec![(key(1), entry(size))]))].into());
        let is_packed = |size| {
            root(size).list(NodeId(LIST)).unwrap().get(&key(1)).unwrap().to_owned().is_packed()
        };
        assert!(is_packed(limit - 15) && !is_packed(limit + 1));

        for size in limit - 15..=limit + 1 {
            check(&root(size), &root(size + 1));
            check(&root(size + 1), &root(size));
        }
    }
}
