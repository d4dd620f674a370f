//! Finds the nodes of the offered models that may take over the value of a served node.
//!
//! Code that reads such a node before the switch would get its default, and not the configured value.
//! No model says what was renamed, so a new node counts if a removed one resembles it.

use crate::app_protocol::generated_types::Shape;
use quorate_model::yang::schema::{NodeId, Schema};
use std::collections::{BTreeMap, BTreeSet};

/// For each such node, a sentence that names it and its predecessor.
pub(in crate::app_protocol) type Replacements = BTreeMap<NodeId, String>;

/// The differences between the served and the offered models.
struct Comparison<'a> {
    served: &'a Schema,
    offered: &'a Schema,
    removed: Vec<LoneNode<'a>>,
    added: Vec<LoneNode<'a>>,
    /// The nodes that both have, but whose served values the new code cannot read.
    changed: Replacements,
}

/// A node with a value that only one of the schemas has.
struct LoneNode<'a> {
    id: NodeId,
    name: &'a str,
    /// The nearest ancestor that both schemas have, with its number in the offered one.
    ancestor: Option<NodeId>,
    shape: Option<Shape>,
}

/// Returns the replacements in the configuration.
pub(in crate::app_protocol) fn in_configuration(served: &Schema, offered: &Schema) -> Replacements {
    Comparison::below(served, offered, [None, None]).replacements()
}

/// Returns the replacements in the input of an operation, which has these two numbers.
pub(in crate::app_protocol) fn in_input(
    served: &Schema,
    offered: &Schema,
    operation: [NodeId; 2],
) -> Replacements {
    Comparison::below(served, offered, operation.map(Some)).replacements()
}

impl<'a> Comparison<'a> {
    fn below(served: &'a Schema, offered: &'a Schema, roots: [Option<NodeId>; 2]) -> Self {
        let (removed, added) = (Vec::new(), Vec::new());
        let mut found = Self { served, offered, removed, added, changed: Replacements::new() };

        let mut pending = vec![roots];
        while let Some([old_parent, ancestor]) = pending.pop() {
            let mut earlier = map_of(
                readable_children(served, old_parent).map(|id| (served.member_name(id), id)),
            );
            for new in readable_children(offered, ancestor) {
                let Some(old) = earlier.remove(&offered.member_name(new)) else {
                    found.added.extend(LoneNode::all_from(offered, new, ancestor));
                    continue;
                };

                if let Some(change) = found.change(old, new) {
                    found.changed.insert(new, format!("{} {change}", offered.path_names(new)));
                } else {
                    pending.push([Some(old), Some(new)]);
                }
            }

            for old in earlier.into_values() {
                found.removed.extend(LoneNode::all_from(served, old, ancestor));
            }
        }
        found
    }

    /// Says why code for the node `new` cannot read the values of `old`.
    fn change(&self, old: NodeId, new: NodeId) -> Option<&'static str> {
        let sides = [(self.served, old), (self.offered, new)];
        let [old_kind, new_kind] = sides.map(|(schema, id)| {
            (schema.node(id).elements().is_some(), schema.type_of(id).is_some())
        });
        if old_kind != new_kind {
            return Some("becomes another kind of node");
        }

        let [old_keys, new_keys] = sides.map(|(schema, id)| {
            BTreeSet::from_iter(schema.keys(id).iter().map(|key| schema.member_name(*key)))
        });
        if old_keys != new_keys {
            return Some("gets other keys");
        }

        let [old_shape, new_shape] = sides.map(|(schema, id)| shape_of(schema, id));
        match (old_shape?, new_shape?) {
            (Shape::Names(old), Shape::Names(new)) | (Shape::Bits(old), Shape::Bits(new)) => {
                let [old, new] = [old, new].map(BTreeSet::from_iter);
                (!old.is_subset(&new) && !new.is_subset(&old)).then_some("gets other values")
            }
            (_, Shape::Text) => None,
            // JSON has a number of 64 bits as a string.
            (Shape::Int(old), Shape::Int(new)) | (Shape::Uint(old), Shape::Uint(new))
                if old <= new && new < 64 =>
            {
                None
            }
            (old, new) => (old != new).then_some("gets another type"),
        }
    }

    /// An added node replaces a removed one with the same name or ancestor. A removed node that has
    /// no such successor may have become any added one of its type.
    fn replacements(self) -> Replacements {
        let Self { served, offered, removed, added, mut changed } = self;
        let new_names = BTreeSet::from_iter(added.iter().map(|it| it.name));
        let new_ancestors = BTreeSet::from_iter(added.iter().map(|it| it.ancestor));
        let is_orphan = |it: &&LoneNode<'_>| {
            !new_names.contains(it.name) && !new_ancestors.contains(&it.ancestor)
        };

        let by_name = map_of(removed.iter().map(|it| (it.name, it.id)));
        let by_ancestor = map_of(removed.iter().map(|it| (it.ancestor, it.id)));
        let by_ancestor_and_shape =
            map_of(removed.iter().map(|it| ((it.ancestor, &it.shape), it.id)));
        let orphans_by_shape =
            map_of(removed.iter().filter(is_orphan).map(|it| (&it.shape, it.id)));

        for new in &added {
            let old = by_name
                .get(new.name)
                .or_else(|| by_ancestor_and_shape.get(&(new.ancestor, &new.shape)))
                .or_else(|| by_ancestor.get(&new.ancestor))
                .or_else(|| orphans_by_shape.get(&new.shape));
            if let Some(old) = old {
                let (successor, predecessor) =
                    (offered.path_names(new.id), served.path_names(*old));
                changed.insert(new.id, format!("{successor} may replace {predecessor}"));
            }
        }
        changed
    }
}

impl<'a> LoneNode<'a> {
    /// Returns those at and below `top`. The keys of a list stand for its entries.
    fn all_from(schema: &'a Schema, top: NodeId, ancestor: Option<NodeId>) -> Vec<Self> {
        let mut all = Vec::new();
        let mut pending = vec![top];
        while let Some(id) = pending.pop() {
            let node = schema.node(id);
            if !node.is_non_presence_container() && node.list().is_none() {
                all.push(Self { id, name: &node.name, ancestor, shape: shape_of(schema, id) });
            }
            pending.extend(readable_children(schema, Some(id)));
        }
        all
    }
}

/// Returns the children without the state data inside of configuration.
fn readable_children(schema: &Schema, parent: Option<NodeId>) -> impl Iterator<Item = NodeId> {
    let is_configuration = parent.is_none_or(|id| schema.node(id).config);
    let children = schema.children(parent).iter().copied();
    children.filter(move |id| schema.node(*id).config == is_configuration)
}

fn shape_of(schema: &Schema, node: NodeId) -> Option<Shape> {
    schema.type_of(node).map(|id| Shape::for_type(schema, id))
}

/// Collects a map. Each use of `BTreeMap::from_iter` would add its own sorting code to the program.
pub(in crate::app_protocol) fn map_of<K: Ord, V>(
    entries: impl Iterator<Item = (K, V)>,
) -> BTreeMap<K, V> {
    let mut map = BTreeMap::new();
    map.extend(entries);
    map
}

#[cfg(test)]
mod tests {
    use super::in_configuration;
    use quorate_model::yang::libyang::compile_for_test;

    const MODEL: &str = "module m { yang-version 1.1; namespace m; prefix m;
        container a { leaf x { type uint8; } leaf-list tag { type string; } }
        container b { presence on; leaf e { type enumeration { enum on; enum off; } } }
        container c { list l { key k; leaf k { type int8; } leaf v { type boolean; } } } }";
    const X: &str = "leaf x { type uint8; }";

    #[track_caller]
    fn check(edits: &[(&str, &str)], expected: &[&str]) {
        let revised =
            edits.iter().fold(MODEL.to_owned(), |text, (old, new)| text.replace(old, new));
        let [served, offered] = [MODEL, &revised].map(|text| compile_for_test(&[("m", text)]));

        let mut found = Vec::from_iter(in_configuration(&served, &offered).into_values());
        found.sort_unstable();
        assert_eq!(found, expected);
    }

    #[test]
    fn a_renamed_node_replaces_the_old_one() {
        check(&[("leaf x", "leaf y")], &["/m:a/y may replace /m:a/x"]);
        check(&[(X, "leaf y { type string; }")], &["/m:a/y may replace /m:a/x"]);
        check(&[("leaf-list tag", "leaf-list label")], &["/m:a/label may replace /m:a/tag"]);
        check(
            &[("container b", "container d")],
            &["/m:d may replace /m:b", "/m:d/e may replace /m:b/e"],
        );
        check(
            &[("list l", "list n")],
            &["/m:c/n/k may replace /m:c/l/k", "/m:c/n/v may replace /m:c/l/v"],
        );
    }

    #[test]
    fn a_moved_node_replaces_the_old_one() {
        for (moved, expected) in [
            ("key k; leaf x { type int64; }", "/m:c/l/x may replace /m:a/x"),
            ("key k; leaf y { type uint8; }", "/m:c/l/y may replace /m:a/x"),
        ] {
            check(&[(X, ""), ("key k;", moved)], &[expected]);
        }
    }

    #[test]
    fn a_node_with_unreadable_values_replaces_itself() {
        check(&[("uint8", "boolean")], &["/m:a/x gets another type"]);
        check(&[("enum off", "enum down")], &["/m:b/e gets other values"]);
        check(&[("leaf x", "leaf-list x")], &["/m:a/x becomes another kind of node"]);
        check(&[("key k", "key 'k v'")], &["/m:c/l gets other keys"]);
    }

    #[test]
    fn additions_and_removals_replace_nothing() {
        check(&[("key k;", "key k; leaf x { type uint8; }")], &[]);
        check(&[("enum off;", "enum off; enum auto;"), ("uint8", "uint32")], &[]);
        check(&[(X, "")], &[]);
        check(&[(X, "leaf y { config false; type uint8; }")], &[]);
        check(&[(X, ""), ("key k;", "key k; leaf y { type string; }")], &[]);
    }

    #[test]
    fn a_rename_does_not_concern_an_addition_elsewhere() {
        let edits = [("leaf x", "leaf y"), ("key k;", "key k; leaf z { type uint8; }")];
        check(&edits, &["/m:a/y may replace /m:a/x"]);
    }
}
