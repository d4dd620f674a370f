//! Tests the laws of the data tree with random histories of edits, and compares it with a simple
//! model.

use super::codec::decode::{DecodeError, apply_in_parts, check_in_parts};
use super::model_tests::{
    ANY, LEAF_A, LEAF_B, ModelAction, ModelContent, ModelEdit, ModelPosition, ModelStep, PRESENCE,
    SEED, TestNames, build, edit_model, edit_tree, read,
};
use super::{
    Container, ContainerRef, Tree, TreeDecoder, decode_diff, diff, encode_diff, encode_difference,
    encode_tree,
};
use crate::base::ids::Digest;
use proptest::prelude::*;

pub(super) fn edits(len: usize) -> impl Strategy<Value = Vec<ModelEdit>> {
    let number = || prop_oneof![0..6_u8, any::<u8>()];
    let spot = move || {
        prop_oneof![
            Just(ModelPosition::First),
            Just(ModelPosition::Last),
            number().prop_map(ModelPosition::Before),
            number().prop_map(ModelPosition::After),
        ]
    };
    let way = prop_oneof![
        1 => Just(ModelStep::Container),
        1 => Just(ModelStep::Presence),
        3 => Just(ModelStep::List),
        3 => Just(ModelStep::UserList),
    ];
    let text = prop_oneof!["[ab]{0,3}", "[a-zäö]{20,40}"];
    let action = prop_oneof![
        3 => (prop_oneof![Just(LEAF_A), Just(LEAF_B), Just(ANY)], text)
            .prop_map(|(node, text)| ModelAction::Set(node, text)),
        2 => (LEAF_A..=PRESENCE).prop_map(ModelAction::Delete),
        1 => Just(ModelAction::Presence),
        4 => number().prop_map(ModelAction::Item),
        2 => number().prop_map(ModelAction::RemoveItem),
        4 => (number(), spot()).prop_map(|(number, spot)| ModelAction::UserItem(number, spot)),
        2 => number().prop_map(ModelAction::RemoveUserItem),
        3 => number().prop_map(ModelAction::RemoveEntry),
        3 => number().prop_map(ModelAction::RemoveUserEntry),
        3 => (number(), spot()).prop_map(|(number, spot)| ModelAction::MoveUserEntry(number, spot)),
    ];
    let edit = (prop::collection::vec((way, number()), 0..4), action)
        .prop_map(|(way, action)| ModelEdit { route: way, action });
    prop::collection::vec(edit, 0..len)
}

fn tree(root: Container) -> Tree {
    Tree { root, seed: SEED }
}

fn encoded(tree: &Tree) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_tree(tree, &TestNames, &mut |chunk| bytes.extend_from_slice(chunk));
    bytes
}

fn decoded(bytes: &[u8], chunk_len: usize) -> Result<Tree, DecodeError> {
    let mut decoder = TreeDecoder::new(&TestNames, SEED);
    bytes.chunks(chunk_len).try_for_each(|chunk| decoder.push(chunk))?;
    decoder.finish()
}

fn digest(content: ContainerRef<'_>) -> Digest {
    tree(content.to_owned()).digest(&TestNames)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "slow"]
    fn a_tree_has_the_content_that_its_edits_produce(edits in edits(60)) {
        let (mut content, mut model) = (Container::default(), ModelContent::new());
        for edit in &edits {
            let before = (content.clone(), read(content.as_ref()));
            edit_tree(&mut content, &edit.route, &edit.action);
            edit_model(&mut model, &edit.route, &edit.action);
            prop_assert_eq!(&read(content.as_ref()), &model);
            prop_assert_eq!(read(before.0.as_ref()), before.1);
        }
        prop_assert!(build(&model) == content);
    }

    #[test]
    #[ignore = "slow"]
    fn a_diff_turns_the_old_tree_into_the_new_one(first in edits(80), second in edits(30)) {
        let mut old = Container::default();
        for edit in &first {
            edit_tree(&mut old, &edit.route, &edit.action);
        }
        let mut new = old.clone();
        for edit in &second {
            edit_tree(&mut new, &edit.route, &edit.action);
        }
        // Test once with shared subtrees and once without.
        for (old, new) in [(old.clone(), new.clone()), (build(&read(old.as_ref())), new.clone())] {
            let (old, new) = (tree(old), tree(new));
            prop_assert!(diff(&old, &old).is_empty());
            prop_assert_eq!(diff(&old, &new).is_empty(), old == new);
            prop_assert_eq!(read(old.root.as_ref()) == read(new.root.as_ref()), old == new);
            for (from, to) in [(&old, &new), (&new, &old)] {
                let diff = diff(from, to);
                let made = diff.apply(from).expect("the diff fits");
                prop_assert_eq!(read(made.root.as_ref()), read(to.root.as_ref()));
                let bytes = encode_diff(&diff, &TestNames);
                let read_back = decode_diff(&bytes, &TestNames, SEED).expect("a complete record");
                prop_assert!(read_back.apply(from).expect("the diff fits") == *to);
                prop_assert_eq!(&encode_difference(from, to, &TestNames), &bytes);
                for part_bytes in [1, 40] {
                    let made = apply_in_parts(&bytes, part_bytes, &TestNames, from);
                    prop_assert!(made.expect("the diff fits") == *to);

                    for record in [&bytes[..], &bytes[..bytes.len() / 2]] {
                        let whole = decode_diff(record, &TestNames, SEED).map(drop);
                        prop_assert_eq!(check_in_parts(record, part_bytes, &TestNames), whole);
                    }
                }
                prop_assert_eq!(encode_diff(&read_back, &TestNames), bytes);
            }
        }
    }

    #[test]
    #[ignore = "slow"]
    fn equal_trees_have_equal_digests(first in edits(80), second in edits(20)) {
        let (mut content, mut seen) = (Container::default(), Vec::new());
        for (at, edit) in first.iter().chain(&second).enumerate() {
            // A digest that was computed between two edits must not be used after the next edit.
            if at % 3 == 0 {
                seen.push((digest(content.as_ref()), content.clone()));
            }
            edit_tree(&mut content, &edit.route, &edit.action);
        }
        seen.push((digest(content.as_ref()), content.clone()));
        for (known, content) in &seen {
            let model = read(content.as_ref());
            prop_assert_eq!(digest(build(&model).as_ref()), *known);
            prop_assert_eq!(digest(content.as_ref()), *known);
            for (other_digest, other) in &seen {
                prop_assert_eq!(read(other.as_ref()) == model, other_digest == known);
                prop_assert_eq!(other == content, other_digest == known);
            }
        }
        // Compare trees whose digests are known.
        let (old, new) = (tree(seen[0].1.clone()), tree(content));
        let rebuilt = tree(build(&read(new.root.as_ref())));
        rebuilt.digest(&TestNames);
        prop_assert!(diff(&new, &rebuilt).is_empty());
        let made = diff(&old, &rebuilt).apply(&old).expect("the diff fits");
        prop_assert_eq!(made.digest(&TestNames), new.digest(&TestNames));
    }

    #[test]
    #[ignore = "slow"]
    fn a_tree_can_be_decoded_from_its_bytes(edits in edits(80), chunk_len in 1_usize..200) {
        let mut content = Container::default();
        for edit in &edits {
            edit_tree(&mut content, &edit.route, &edit.action);
        }
        let tree = tree(content);
        let bytes = encoded(&tree);
        prop_assert!(decoded(&bytes, chunk_len).expect("a complete record") == tree);
        let cut = bytes.len().saturating_sub(chunk_len);
        prop_assert_eq!(decoded(&bytes[..cut], 7).err(), Some(DecodeError::Truncated));
        let more = [&bytes[..], &[0]].concat();
        prop_assert_eq!(decoded(&more, more.len()).err(), Some(DecodeError::Trailing));
    }

    #[test]
    fn damaged_bytes_never_cause_a_panic(
        edits in edits(60),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
    ) {
        let mut content = Container::default();
        for edit in &edits {
            edit_tree(&mut content, &edit.route, &edit.action);
        }
        let tree = tree(content);
        let empty = Tree::empty(SEED);
        let mut tree_bytes = encoded(&tree);
        let mut diff_bytes = encode_diff(&diff(&empty, &tree), &TestNames);
        for (at, byte) in &damage {
            let (at_tree, at_diff) = (at.index(tree_bytes.len()), at.index(diff_bytes.len()));
            tree_bytes[at_tree] = *byte;
            diff_bytes[at_diff] = *byte;
        }
        if let Ok(other) = decoded(&tree_bytes, 64) {
            prop_assert!(decoded(&encoded(&other), 1000) == Ok(other));
        }
        if let Ok(other) = decode_diff(&diff_bytes, &TestNames, SEED) {
            drop((other.apply(&empty), other.apply(&tree), other.roots(10)));
        }
    }

    #[test]
    fn arbitrary_bytes_never_cause_a_panic(mut bytes in prop::collection::vec(0..14_u8, 0..100)) {
        if let Some(first) = bytes.first_mut() {
            *first = 1;
        }
        drop((decoded(&bytes, 10), decode_diff(&bytes, &TestNames, SEED)));
    }
}
