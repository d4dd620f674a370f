//! Finds the nodes that a user cannot set, because their `when` is false. Forms and completion leave
//! them out.

use crate::base::steps::Steps;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ContainerRef, KeyPath};
use crate::yang::xpath::{Defaults, Evaluator};

/// Returns whether a node has a `when`.
pub fn has_when(schema: &Schema, node: NodeId) -> bool {
    schema.expressions().has_whens(node)
}

/// Returns the children of the container or entry at `path` whose `when` is false in the configuration
/// `root`. A `when` that takes more than the `steps` counts as true.
pub fn excluded_children(
    schema: &Schema,
    root: ContainerRef<'_>,
    path: &KeyPath,
    steps: &Steps<'_>,
) -> Vec<NodeId> {
    let mut evaluator = Evaluator::new(schema, root, Defaults::OfConfiguration).stoppable(steps);
    let parent = evaluator.node_or_dummy_at(path);

    let children = schema.children(path.0.last().map(|(node, _)| *node)).iter().copied();
    children
        .filter(|child| matches!(evaluator.whens_would_hold(parent, *child), Ok(false)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::excluded_children;
    use crate::base::steps::Steps;
    use crate::datastore::apply::tree_of;
    use crate::document::read_fragment;
    use crate::request::edit::path_edit::key_path;
    use crate::yang::libyang::compile_for_test;
    use crate::yang::path_text;
    use crate::yang::tree::Seed;

    #[test]
    fn the_whens_of_nodes_augments_and_cases_count() {
        let model = r#"module m { yang-version 1.1; namespace m; prefix m;
            list port { key name; leaf name { type string; } leaf kind { type string; default copper; }
                container light { when "../kind = 'fibre'"; }
                container more { leaf reach { when "../../kind = 'fibre'"; type int8; } }
                choice power { case poe { when "kind = 'copper'"; leaf watts { type int8; } } } }
            augment /port { when "kind = 'tunnel'"; leaf peer { type string; } } }"#;
        let schema = compile_for_test(&[("m", model)]);
        let xml = "<port xmlns='m'><name>f</name><kind>fibre</kind></port>";
        let tree = tree_of(&schema, Seed(1), &read_fragment(xml, &schema).unwrap()).unwrap();

        for (path, expected) in [
            ("/m:port[name='f']", "watts peer"),
            ("/m:port[name='f']/more", ""),
            ("/m:port[name='new']", "light peer"),
            ("/m:port[name='new']/more", "reach"),
        ] {
            let keys = key_path(&schema, &path_text::parse(&schema, path).unwrap());
            let found = excluded_children(&schema, tree.root.as_ref(), &keys, &Steps::only(10_000));
            let names = Vec::from_iter(found.iter().map(|id| &*schema.node(*id).name));
            assert_eq!(names.join(" "), expected, "{path}");
        }
    }
}
