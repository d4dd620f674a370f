//! The JSON type of a union's value that a leafref member accepts.
//!
//! Such a value belongs to the leafref only if its target exists. Otherwise it belongs to a later member
//! (RFC 7950, 9.12), which can have another JSON type (RFC 7951, 6.10).

use super::print::{push_as, push_value};
use crate::yang::schema::{NodeId, Schema, Type, TypeId};
use crate::yang::tree::{ChildRef, Container, ContainerRef, Text};
use std::collections::{BTreeMap, BTreeSet};

/// The values to which the leafrefs of a whole configuration can refer.
#[derive(Default)]
pub struct ReferredValues {
    /// Without it, each target is taken to exist.
    root: Option<Container>,
    by_target: BTreeMap<NodeId, BTreeSet<Text>>,
}

impl ReferredValues {
    pub fn new(root: ContainerRef<'_>) -> Self {
        Self { root: Some(root.to_owned()), by_target: BTreeMap::new() }
    }

    /// Appends a canonical value of a leaf or leaf-list in the form of its type.
    pub fn push(&mut self, out: &mut Vec<u8>, schema: &Schema, node: NodeId, value: &str) {
        match schema.type_of(node).and_then(|id| self.value_type(schema, node, id, value)) {
            Some(id) => push_as(out, Some(schema.type_info(id)), value),
            None => push_value(out, schema, node, value),
        }
    }

    /// Returns the type within `id` that has the value. A member that would change the text does not
    /// count, because an export must load as the same data. The schema has no circular types.
    fn value_type(
        &mut self,
        schema: &Schema,
        node: NodeId,
        id: TypeId,
        value: &str,
    ) -> Option<TypeId> {
        match schema.type_info(id) {
            Type::Union(members) => {
                let member = members.iter().copied().find(|member| {
                    schema.is_exact_value(node, *member, value)
                        && !self.is_target_missing(schema, node, *member, value)
                })?;
                self.value_type(schema, node, member, value)
            }
            Type::Leafref { target_type, .. } => {
                // The paths in a union begin at the leaf that has it.
                let owner = match schema.type_info(*target_type) {
                    Type::Union(_) => target_of(schema, node, id)?,
                    _ => node,
                };
                self.value_type(schema, owner, *target_type, value)
            }
            _ => Some(id),
        }
    }

    fn is_target_missing(
        &mut self,
        schema: &Schema,
        node: NodeId,
        member: TypeId,
        value: &str,
    ) -> bool {
        let Type::Leafref { require_instance: true, .. } = schema.type_info(member) else {
            return false;
        };
        let Some(root) = &self.root else { return false };
        let Some(target) = target_of(schema, node, member) else { return false };

        let values = self.by_target.entry(target).or_insert_with(|| {
            let mut values = BTreeSet::new();
            collect(root.as_ref(), &schema.path_to(Some(target)), &mut values);
            values
        });
        !values.contains(value)
    }
}

/// Returns the node that the path of a leafref in `leaf` names. Its predicates are ignored.
pub(crate) fn target_of(schema: &Schema, leaf: NodeId, leafref: TypeId) -> Option<NodeId> {
    let Type::Leafref { path, module, prefixes, .. } = schema.type_info(leafref) else {
        return None;
    };
    let outside_predicates: String = path.split(['[', ']']).step_by(2).collect();
    let mut at = (!path.trim_start().starts_with('/')).then_some(leaf);
    for step in outside_predicates.split('/').map(str::trim).filter(|step| !step.is_empty()) {
        at = match step.rsplit(':').next()? {
            ".." => schema.node(at?).parent,
            name => match schema.children_named(at, name) {
                [only] => Some(*only),
                namesakes => {
                    let module = match step.split_once(':') {
                        Some((prefix, _)) => {
                            prefixes.iter().find(|(known, _)| **known == *prefix)?.1
                        }
                        None => *module,
                    };
                    Some(*namesakes.iter().find(|id| schema.node(**id).module == module)?)
                }
            },
        };
    }
    at
}

/// Adds the values of all instances at a schema path. The recursion is as deep as the schema.
fn collect(data: ContainerRef<'_>, path: &[NodeId], values: &mut BTreeSet<Text>) {
    let Some((node, rest)) = path.split_first() else { return };
    match data.get(*node) {
        Some(ChildRef::Leaf(value)) => drop(values.insert(Text::new(value))),
        Some(ChildRef::LeafList(list)) => {
            values.extend(list.iter().map(|(_, value)| Text::new(value)))
        }
        Some(ChildRef::Container(inner)) => collect(inner, rest, values),
        Some(ChildRef::List(list)) => {
            list.iter().for_each(|(_, entry)| collect(entry, rest, values))
        }
        Some(ChildRef::Any(_)) | None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::ReferredValues;
    use crate::yang::json::parse::JsonParser;
    use crate::yang::libyang::compile_for_test;

    /// Checks a union that begins with a leafref to `name`, and a leafref to that union.
    #[track_caller]
    fn check(later_members: &str, value: &str, expected: &str) {
        let module = format!(
            "module m {{ yang-version 1.1; namespace m; prefix m;
               leaf name {{ type string; }} leaf number {{ type int8; }}
               leaf own {{ type union {{ type leafref {{ path /m:name; }} {later_members} }} }}
               leaf copy {{ type leafref {{ path /own; }} }} }}"
        );
        let namesake = "module a { namespace a; prefix a; leaf name { type string; } }";
        let schema = compile_for_test(&[("m", &module), ("a", namesake)]);
        let root = JsonParser::file(&schema, r#"{"m:name":"1","m:number":2}"#, None).unwrap();

        for leaf in ["own", "copy"] {
            let node = schema.children_named(None, leaf)[0];
            let mut out = Vec::new();
            ReferredValues::new(root.as_ref()).push(&mut out, &schema, node, value);
            assert_eq!(String::from_utf8(out).unwrap(), expected, "{leaf}");
        }
    }

    #[test]
    fn a_value_without_a_target_has_the_form_of_a_later_member() {
        check("type int8;", "1", r#""1""#);
        check("type int8;", "-3", "-3");
        check("type int64;", "-3", r#""-3""#);
        check("type int8; type boolean;", "true", "true");
        check("type empty;", "", "[null]");
        check("type leafref { path /number; } type string;", "2", "2");
        check("type leafref { path /number; } type string;", "3", r#""3""#);
    }

    #[test]
    fn a_text_that_is_not_a_json_number_keeps_its_quotes() {
        check("type int8;", "+03", r#""+03""#);
    }
}
