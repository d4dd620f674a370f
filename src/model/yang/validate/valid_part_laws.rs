//! Random tests of `valid_part`: nothing is lost, nothing is invented, and the result is valid.

use super::Before;
use super::tests::settle_indexed;
use super::valid_part::valid_part;
use crate::base::steps::Steps;
use crate::yang::libyang::compile_for_test;
use crate::yang::schema::Schema;
use crate::yang::tree::{ChildRef, ContainerRef, Seed, Tree};
use proptest::collection::vec;
use proptest::prelude::*;
use std::collections::BTreeSet;

const MODEL: &str = r#"module v { yang-version 1.1; namespace "urn:v"; prefix v;
    list a { key k; leaf k { type uint8; } leaf x { type uint8; must ". > 2"; }
      leaf to { type leafref { path "/b/k"; } } must "not(/gone) or k > 3";
      must "k < 6 or /m"; container in { leaf y { type uint8; must "../../x or /m"; }
        leaf z { type uint8; mandatory true; } } }
    list b { key k; ordered-by user; leaf k { type uint8; } leaf x { type uint8; mandatory true; }
      leaf to { type leafref { path "/a/k"; } } must "not(/gone) or k < 3";
      list c { key k; min-elements 1; leaf k { type uint8; } leaf v { type uint8; must ". < 7"; }
         must "/m or k > 4"; } }
    leaf gone { type uint8; must "false()"; }
    leaf m { type uint8; must "not(/gone)"; }
    container p { presence "p"; leaf q { type leafref { path "/a/k"; } mandatory true; }
      leaf-list r { type leafref { path "/b/k"; } max-elements 2; } }
    container s { leaf host { type uint8; mandatory true; must "not(/m) or . < 8"; }
      leaf other { type uint8; } must "not(other) or /a"; }
    choice ch { case one { leaf o1 { type uint8; } leaf o2 { type uint8; mandatory true; } }
      case two { leaf t1 { type uint8; must "/m"; } } } }"#;

/// Random choices, which end with zeros.
struct Choices<'a>(std::slice::Iter<'a, u8>);

impl Choices<'_> {
    fn below(&mut self, bound: u8) -> u8 {
        self.0.next().map_or(0, |byte| byte % bound)
    }

    /// Returns a leaf, or nothing.
    fn leaf(&mut self, name: &str) -> String {
        let value = self.below(12);
        if value < 3 { String::new() } else { format!("<{name}>{}</{name}>", value - 3) }
    }

    /// Returns up to `most` entries with different keys, each with the content that `inner` makes.
    fn list(&mut self, name: &str, most: u8, inner: fn(&mut Self) -> String) -> String {
        let keys: BTreeSet<u8> = (0..self.below(most + 1)).map(|_| self.below(9)).collect();
        let entry = |key| format!("<{name}><k>{key}</k>{}</{name}>", inner(self));
        keys.into_iter().map(entry).collect()
    }

    fn content(&mut self) -> String {
        let mut content = self.list("a", 9, |it| {
            let (x, to, y, z) = (it.leaf("x"), it.leaf("to"), it.leaf("y"), it.leaf("z"));
            format!("{x}{to}<in>{y}{z}</in>")
        });
        content += &self
            .list("b", 9, |it| it.leaf("x") + &it.leaf("to") + &it.list("c", 4, |it| it.leaf("v")));
        content += &(self.leaf("gone") + &self.leaf("m"));
        if self.below(2) == 1 {
            let entries: BTreeSet<u8> = (0..self.below(5)).map(|_| self.below(9)).collect();
            let entries: String = entries.iter().map(|entry| format!("<r>{entry}</r>")).collect();
            content += &format!("<p>{}{entries}</p>", self.leaf("q"));
        }
        content += &format!("<s>{}{}</s>", self.leaf("host"), self.leaf("other"));
        content
            + &if self.below(2) == 1 { self.leaf("t1") } else { self.leaf("o1") + &self.leaf("o2") }
    }
}

/// Adds a line for each node in the container.
fn list_nodes(container: ContainerRef<'_>, at: &str, nodes: &mut BTreeSet<String>) {
    for (id, child) in container.iter() {
        let at = format!("{at}/{id:?}");
        match child {
            ChildRef::Leaf(value) => drop(nodes.insert(format!("{at}={value}"))),
            ChildRef::Container(inner) => list_nodes(inner, &at, nodes),
            ChildRef::List(entries) => {
                for (key, entry) in entries.iter() {
                    list_nodes(entry, &format!("{at}[{key:?}]"), nodes);
                }
            }
            ChildRef::LeafList(entries) => {
                nodes.extend(entries.iter().map(|(key, _)| format!("{at}[{key:?}]")));
            }
            ChildRef::Any(_) => {}
        }
    }
}

fn nodes_of(tree: &Tree) -> BTreeSet<String> {
    let mut nodes = BTreeSet::new();
    list_nodes(tree.root.as_ref(), "", &mut nodes);
    nodes
}

fn tree(schema: &Schema, content: &str) -> Tree {
    let text = format!("<data xmlns=\"urn:v\">{content}</data>");
    let edit = crate::document::read_document(text.as_bytes(), schema).unwrap();
    crate::datastore::apply::tree_of(schema, Seed(1), &edit).unwrap()
}

/// `part` of the necessary steps are available, in eighths.
fn check(schema: &Schema, whole: &Tree, initial: &Tree, part: u64) {
    let steps = Steps::only(u64::MAX);
    drop(valid_part(schema, whole, initial, &steps));
    let available = (u64::MAX - steps.left()).saturating_mul(part) / 8;
    let Ok(found) = valid_part(schema, whole, initial, &Steps::only(available)) else { return };
    let (before, left) = (nodes_of(whole), nodes_of(&found.tree));
    let mut all = left.clone();
    for removed in &found.removed {
        let above = removed.path.0.split_last().map_or(&[][..], |(_, above)| above);
        let step = |(id, key): &(_, Option<_>)| match key {
            Some(key) => format!("/{id:?}[{key:?}]"),
            None => format!("/{id:?}"),
        };
        list_nodes(
            removed.part.root.as_ref(),
            &above.iter().map(step).collect::<String>(),
            &mut all,
        );
    }
    let lost: Vec<_> = before.difference(&all).collect();
    assert!(lost.is_empty(), "lost: {lost:?}");
    let given = nodes_of(initial);
    assert!(left.iter().all(|node| before.contains(node) || given.contains(node)), "invented");
    for known in [Before::Unknown, Before::MayBeIncomplete] {
        let errors = settle_indexed(schema, &found.tree, known, &found.tree).err();
        assert_eq!(errors.unwrap_or_default(), found.missing, "{known:?}");
    }
}

/// A node that was put back may be what the configuration lacked.
#[test]
fn nothing_is_reported_as_missing_that_was_put_back() {
    let schema = compile_for_test(&[("v", MODEL)]);
    // A random test has found this case: a host, which was removed together with its neighbour.
    let stored = [190, 10, 60, 87, 2, 135, 3, 128, 60, 39];
    let [whole, initial] =
        [&stored[..], &[]].map(|it| tree(&schema, &Choices(it.iter()).content()));
    check(&schema, &whole, &initial, 15);
}

proptest! {
    #[test]
    #[ignore = "slow"]
    fn random_data_are_neither_lost_nor_invalid(
        stored in vec(any::<u8>(), 0..300),
        initial in vec(any::<u8>(), 0..100),
        part in 1_u64..16,
    ) {
        let schema = compile_for_test(&[("v", MODEL)]);
        let [whole, initial] =
            [&stored, &initial].map(|it| tree(&schema, &Choices(it.iter()).content()));
        let nothing = tree(&schema, "");
        // An initial configuration is only used if it is valid.
        let is_valid = settle_indexed(&schema, &nothing, Before::Unknown, &initial).is_ok();
        check(&schema, &whole, if is_valid { &initial } else { &nothing }, part);
    }
}
