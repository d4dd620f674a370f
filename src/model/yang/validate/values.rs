//! Checks the values and keys of data that were written under other models. Validation does not do
//! this, because values are checked when they are read from a request.

use crate::base::steps::{Steps, Stopped};
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::schema::{NodeId, Schema, Type};
use crate::yang::tree::{ChildRef, Container, ContainerRef, Text};
use crate::yang::types::ModuleNames;

/// The steps for one value. Patterns take the longest.
const STEPS_PER_VALUE: usize = 16;

/// Returns an error if a value, a key or the order of a list does not have the form that the schema
/// gives it. Data that `valid` has too are skipped. The recursion is not deeper than the schema.
pub fn check_values(
    schema: &Schema,
    container: ContainerRef<'_>,
    valid: Option<ContainerRef<'_>>,
    steps: &Steps<'_>,
) -> Result<Result<(), DataError>, Stopped> {
    for (id, child) in container.iter() {
        steps.take_count(STEPS_PER_VALUE)?;
        let node = schema.node(id);
        let is_canonical = |value: &str| {
            let prefixes = ModuleNames { schema, default: node.module };
            match node.type_id().map(|type_id| schema.type_info(type_id)) {
                // The canonical value may belong to a later member type than the same text.
                Some(Type::Union(_)) => schema.value_type(id, value).is_some(),
                _ => schema.canonical(id, value, &prefixes).is_ok_and(|it| *it == *value),
            }
        };
        let order = node.elements().map(|elements| elements.order);
        let fits = match child {
            ChildRef::Leaf(value) => {
                valid.and_then(|valid| valid.leaf(id)) == Some(value) || is_canonical(value)
            }
            ChildRef::Container(inner) => {
                let valid = valid.and_then(|valid| valid.container(id));
                if let Err(error) = check_values(schema, inner, valid, steps)? {
                    return Ok(Err(error));
                }
                true
            }
            ChildRef::List(entries) => {
                let valid = valid.and_then(|valid| valid.list(id));
                for (key, valid, entry) in entries.not_shared_with(valid, Container::same, steps)? {
                    if let Err(error) = check_values(schema, entry, valid, steps)? {
                        return Ok(Err(error));
                    }
                    let values = key_values(schema, id, entry);
                    if values.is_none_or(|values| schema.list_key(id, &values) != *key) {
                        return Ok(Err(mismatch_error(schema, id)));
                    }
                }
                order == Some(entries.order())
            }
            ChildRef::LeafList(entries) => {
                let valid = valid.and_then(|valid| valid.leaf_list(id));
                for (key, _, value) in entries.not_shared_with(valid, Text::eq, steps)? {
                    steps.take_count(STEPS_PER_VALUE)?;
                    if !is_canonical(value) || schema.leaf_list_key(id, value) != *key {
                        return Ok(Err(mismatch_error(schema, id)));
                    }
                }
                order == Some(entries.order())
            }
            ChildRef::Any(_) => true,
        };
        if !fits {
            return Ok(Err(mismatch_error(schema, id)));
        }
    }
    Ok(Ok(()))
}

/// Returns the values of the keys of a list entry, if it has all of them.
fn key_values(schema: &Schema, list: NodeId, entry: ContainerRef<'_>) -> Option<Vec<Text>> {
    let value = |key: &NodeId| match entry.get(*key)? {
        ChildRef::Leaf(value) => Some(Text::new(value)),
        ChildRef::Container(_) | ChildRef::List(_) | ChildRef::LeafList(_) | ChildRef::Any(_) => {
            None
        }
    };
    schema.keys(list).iter().map(value).collect()
}

fn mismatch_error(schema: &Schema, id: NodeId) -> DataError {
    let name = &schema.node(id).name;
    let message = format!(
        "{name} was written under other YANG modules, in which it had another type, other keys or \
         another order"
    );
    DataError::new(DataErrorKind::InvalidValue, message)
}

#[cfg(test)]
mod tests {
    use super::check_values;
    use crate::base::steps::{Steps, Stopped};
    use crate::yang::libyang::compile_for_test;
    use crate::yang::schema::Schema;
    use crate::yang::tree::{Seed, Tree};
    use std::sync::Arc;

    const NODES: &str = r#"leaf a { type string; } leaf-list l { type uint16; }
        list e { key k; leaf k { type string; } leaf v { type string; } }
        leaf u { type union { type uint8; type string; } }"#;

    fn schema(nodes: &str) -> Arc<Schema> {
        let start = "module t { yang-version 1.1; namespace \"urn:t\"; prefix t;";
        compile_for_test(&[("t", &format!("{start} {nodes} }}"))])
    }

    /// The nodes have the same numbers under both models.
    fn check(before: &str, after: &str, steps: u64) -> Result<bool, Stopped> {
        let text = "<data xmlns='urn:t'><a>7</a><l>5</l><e><k>1</k><v>2</v></e><u>07</u></data>";
        let earlier = schema(NODES);
        let edit = crate::document::read_document(text.as_bytes(), &earlier).unwrap();
        let tree: Tree = crate::datastore::apply::tree_of(&earlier, Seed(1), &edit).unwrap();
        let now = schema(&NODES.replacen(before, after, 1));
        Ok(check_values(&now, tree.root.as_ref(), None, &Steps::only(steps))?.is_ok())
    }

    #[test]
    fn values_and_keys_must_have_the_form_of_the_current_models() {
        for (before, after, fits) in [
            ("", "", true),
            ("leaf a { type string; }", "leaf a { type uint8; }", true),
            ("leaf a { type string; }", "leaf a { type uint8 { range 8..9; } }", false),
            ("{ type uint16; }", "{ type string; }", false),
            ("{ type uint16; }", "{ type uint16; ordered-by user; }", false),
            ("key k;", "key \"k v\";", false),
            ("type uint8; type string;", "type string;", true),
            ("type uint8; type string;", "type boolean; type uint8 { range 8..9; }", false),
        ] {
            assert_eq!(check(before, after, u64::MAX), Ok(fits), "{after}");
        }
    }

    #[test]
    fn only_the_differences_from_valid_data_are_checked() {
        let earlier = schema(NODES);
        let entry =
            |key| format!("<l xmlns='urn:t'>{key}</l><e xmlns='urn:t'><k>{key}</k><v>1</v></e>");
        let text: String = (0..2000).map(entry).collect();
        let edit = |text: &str| crate::document::read_fragment(text, &earlier).unwrap();
        let valid = crate::datastore::apply::tree_of(&earlier, Seed(1), &edit(&text)).unwrap();

        let now = schema(&NODES.replacen("leaf v { type string; }", "leaf v { type uint8; }", 1));
        for (value, fits) in [("2", true), ("two", false)] {
            let change = edit(&format!("<e xmlns='urn:t'><k>7</k><v>{value}</v></e>"));
            let tree = crate::datastore::apply::apply_edit(&earlier, &valid, &change).unwrap().tree;
            let valid = Some(valid.root.as_ref());
            let checked = check_values(&now, tree.root.as_ref(), valid, &Steps::only(1000));
            assert_eq!(checked.map(|result| result.is_ok()), Ok(fits));
        }
    }

    #[test]
    fn the_check_ends_when_its_steps_are_used_up() {
        assert_eq!(check("", "", 20), Err(Stopped));
    }
}
