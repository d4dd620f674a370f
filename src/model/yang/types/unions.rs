//! Chooses the member of a union that gets a text (RFC 7950, 9.12 and RFC 7951, 6.10).
//!
//! A tree stores only the text, which belongs to the first member that has it as a canonical value.
//! So `+20` can be stored as a string beside a number. XML alone would read it as that number, unless
//! a namespace declaration marks it. Unlike an attribute, a declaration disturbs no client.

use super::{
    PrefixResolver, PrefixSink, Strictness, ValueError, ValueScope, is_unusual_integer, text,
};
use crate::xml;
use crate::yang::schema::{NodeId, Schema, Type, TypeId};
use crate::yang::tree::Text;

/// The prefix of the declaration that marks a string in XML.
const STRING_PREFIX: &str = "quorate-string";
/// The namespace of that declaration.
const STRING_NAMESPACE: &str = "urn:quorate:string";

impl Schema {
    /// Returns the canonical form of a value of the union `type_id`.
    pub(super) fn union_value(
        &self,
        type_id: TypeId,
        members: &[TypeId],
        text: &str,
        scope: ValueScope<'_>,
    ) -> Result<Text, ValueError> {
        let mut forms = members
            .iter()
            .filter_map(|id| Some((*id, self.canonical_value(*id, text, scope).ok()?)));
        let Some((first, value)) = forms.next() else {
            return Err(match self.type_name(type_id) {
                _ if self.may_hold_passwords(type_id) => ValueError::general(text::NOT_A_PASSWORD),
                Some(name) => ValueError::about(text, format_args!("is not a valid {name}")),
                None => ValueError::new(format!("no member type of the union accepts \"{text}\"")),
            });
        };
        if value == text {
            return Ok(value);
        }

        // If the reference has no instance, a later member gets the text as it is written.
        if matches!(self.type_info(first), Type::Leafref { require_instance: true, .. }) {
            let is_open = scope.strictness != Strictness::New
                && !self.needs_prefixes(first)
                && forms.any(|(_, form)| form == text);
            return Ok(if is_open { Text::new(text) } else { value });
        }

        if is_unusual_integer(text) && prefers_strings(scope.prefixes) {
            return Ok(self.string_value(type_id, text, scope).unwrap_or(value));
        }
        Ok(value)
    }

    /// Returns the value of the first member that accepts the text as a string of JSON.
    fn string_value(&self, type_id: TypeId, text: &str, scope: ValueScope<'_>) -> Option<Text> {
        let info = self.type_info(type_id);
        if let Type::Union(members) = info {
            members.iter().find_map(|member| self.string_value(*member, text, scope))
        } else if let Type::Leafref { target_type, .. } = info {
            self.string_value(*target_type, text, scope)
        } else if is_json_string(info) {
            self.canonical_value(type_id, text, scope).ok()
        } else {
            None
        }
    }

    /// Returns whether some values of the type are numbers in JSON, and others are strings.
    pub(crate) fn has_numbers_and_strings(&self, type_id: TypeId) -> bool {
        self.has_member(type_id, &is_json_number) && self.has_member(type_id, &is_json_string)
    }

    /// Returns whether the type, or one within its unions and leafrefs, is wanted. The schema has no
    /// circular types.
    pub(in crate::yang) fn has_member(
        &self,
        type_id: TypeId,
        is_wanted: &dyn Fn(&Type) -> bool,
    ) -> bool {
        let info = self.type_info(type_id);
        if let Type::Union(members) = info {
            members.iter().any(|member| self.has_member(*member, is_wanted))
        } else if let Type::Leafref { target_type, .. } = info {
            self.has_member(*target_type, is_wanted)
        } else {
            is_wanted(info)
        }
    }

    /// Marks a canonical value of `node` as a string, if XML would otherwise read it as a number.
    pub(super) fn mark_string(&self, node: NodeId, value: &str, out: &mut dyn PrefixSink) {
        let type_id = self.type_of(node).filter(|_| is_unusual_integer(value));
        let Some(type_id) = type_id.filter(|id| self.has_numbers_and_strings(*id)) else { return };

        let unmarked = xml::Scope::default();
        let scope = ValueScope { prefixes: &unmarked, node, strictness: Strictness::Written };
        if self.canonical_value(type_id, value, scope).is_ok_and(|read| read != value) {
            out.prefix(STRING_NAMESPACE, STRING_PREFIX);
        }
    }
}

/// Paths and commands have values in the form of JSON, so that they can name every stored value.
fn prefers_strings(prefixes: &dyn PrefixResolver) -> bool {
    prefixes.names_inherit() || prefixes.namespace(STRING_PREFIX) == Some(STRING_NAMESPACE)
}

fn is_json_number(info: &Type) -> bool {
    matches!(info, Type::Int { bits: ..64, .. } | Type::Uint { bits: ..64, .. })
}

fn is_json_string(info: &Type) -> bool {
    !is_json_number(info) && !matches!(info, Type::Boolean | Type::Empty)
}

#[cfg(test)]
mod tests {
    use crate::datastore::apply::apply_edit;
    use crate::document::read_document;
    use crate::yang::json::print::object_text;
    use crate::yang::libyang::compile_for_test;
    use crate::yang::print::print_all;
    use crate::yang::schema::Schema;
    use crate::yang::tree::Tree;

    const NODES: &str = "leaf l { type t; } leaf-list items { type t; }
        list entry { key k; leaf k { type t; } }
        leaf copy { type leafref { path ../l; } } leaf path { type instance-identifier; }";

    fn read(schema: &Schema, text: &str) -> Option<Tree> {
        let edit = read_document(text.as_bytes(), schema).ok()?;
        Some(apply_edit(schema, &Tree::default(), &edit).ok()?.tree)
    }

    /// Checks the JSON that each document returns as, and that the data survive both encodings.
    #[track_caller]
    fn check(members: &str, cases: &[(&str, Option<&str>)]) {
        let module = format!(
            "module m {{ yang-version 1.1; namespace m; prefix m;
               typedef t {{ type union {{ {members} }} }} {NODES} }}"
        );
        let schema = compile_for_test(&[("m", &module)]);

        for (document, expected) in cases {
            let tree = read(&schema, document);
            let json = tree.as_ref().map(|tree| object_text(&schema, None, tree.root.as_ref()));
            assert_eq!(json.as_deref(), *expected, "{document}");

            let (Some(tree), Some(json)) = (tree, json) else { continue };
            let xml = String::from_utf8(print_all(&schema, &tree)).unwrap();
            for printed in [json, format!("<config>{xml}</config>")] {
                assert!(read(&schema, &printed).as_ref() == Some(&tree), "{printed}");
            }
        }
    }

    fn unchanged(json: &str) -> (&str, Option<&str>) {
        (json, Some(json))
    }

    #[test]
    fn a_json_string_keeps_its_text() {
        check(
            "type int8; type string;",
            &[
                unchanged(r#"{"m:l":"+20","m:copy":"+20"}"#),
                unchanged(r#"{"m:items":[" 7","+7","-0","-07","007",7,"7 "]}"#),
                unchanged(r#"{"m:entry":[{"k":"+7"},{"k":7}],"m:path":"/m:entry[k='+7']"}"#),
                (r#"{"m:l":"20"}"#, Some(r#"{"m:l":20}"#)),
                (r#"{"m:l":-0}"#, Some(r#"{"m:l":0}"#)),
            ],
        );
        check("type uint8; type enumeration { enum 01; }", &[unchanged(r#"{"m:l":"01"}"#)]);
    }

    #[test]
    fn a_string_that_no_string_member_accepts_may_be_a_number() {
        check(
            "type uint8; type string { pattern '[+-][0-9]+'; }",
            &[(r#"{"m:l":"007"}"#, Some(r#"{"m:l":7}"#)), (r#"{"m:l":"0300"}"#, None)],
        );
    }

    #[test]
    fn the_first_member_that_takes_a_json_string_gets_it() {
        let given = r#"{"m:l":"+20"}"#;
        check("type int64; type string;", &[(given, Some(r#"{"m:l":"20"}"#))]);
        check("type int8; type string; type int64;", &[unchanged(given)]);
    }

    #[test]
    fn xml_has_the_first_member_unless_it_is_marked() {
        let marked = "<l xmlns='m' xmlns:quorate-string='urn:quorate:string'>+20</l>";
        check(
            "type int8; type string;",
            &[
                ("<l xmlns='m'>+20</l>", Some(r#"{"m:l":20}"#)),
                (&marked.replace("urn:quorate:string", "urn:other"), Some(r#"{"m:l":20}"#)),
                (marked, Some(r#"{"m:l":"+20"}"#)),
            ],
        );
    }

    #[test]
    fn a_default_has_the_first_member() {
        let module = "module m { namespace m; prefix m;
            leaf l { type union { type int8; type string; } default +20; } }";
        let schema = compile_for_test(&[("m", module)]);
        assert_eq!(&*schema.node(schema.top[0]).defaults()[0], "20");
    }
}
