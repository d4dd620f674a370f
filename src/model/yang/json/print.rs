//! Writes data as JSON (RFC 7951).
//!
//! The content of anydata and anyxml is a string with its XML, as the protocol for applications
//! documents it. `any_object.rs` has the form for people and files.

use crate::base::steps::Stopped;
use crate::yang::print::LateDefaults;
use crate::yang::schema::{ForeignText, NodeId, Schema, Type};
use crate::yang::tree::{ChildRef, ContainerRef};

/// Receives the text after each node, and may take it away. An error ends the printing.
pub type AfterNode<'a> = &'a mut dyn FnMut(&mut Vec<u8>) -> Result<(), Stopped>;

/// A printer that appends to a text. Its recursion is at most as deep as the schema.
pub struct JsonPrinter<'a> {
    pub schema: &'a Schema,
    /// The defaults that the data still lack.
    pub late: &'a LateDefaults,
    pub out: &'a mut Vec<u8>,
    pub progress: AfterNode<'a>,
}

impl JsonPrinter<'_> {
    /// Writes the content of a container, a list entry or an operation as an object. `None` is the
    /// root.
    ///
    /// # Errors
    /// `progress` has ended the printing.
    pub fn object(&mut self, owner: Option<NodeId>, data: ContainerRef<'_>) -> Result<(), Stopped> {
        self.members(owner, data, None)
    }

    /// Writes the data like `object`, and adds the children of `defaults` that the data lack.
    pub fn members(
        &mut self,
        owner: Option<NodeId>,
        data: ContainerRef<'_>,
        defaults: Option<ContainerRef<'_>>,
    ) -> Result<(), Stopped> {
        let module = owner.map(|owner| self.schema.node(owner).module);
        let missing = defaults.into_iter().flat_map(ContainerRef::iter);
        let missing = missing.filter(|(id, _)| data.get(*id).is_none());
        self.out.push(b'{');
        for (at, (id, child)) in data.iter().chain(missing).enumerate() {
            let node = self.schema.node(id);
            self.out.extend_from_slice(if at == 0 { b"\"" } else { b",\"" });
            if module != Some(node.module) {
                self.out.extend_from_slice(self.schema.module(node.module).name.as_bytes());
                self.out.push(b':');
            }
            self.out.extend_from_slice(node.name.as_bytes());
            self.out.extend_from_slice(b"\":");
            self.child(id, child, defaults.and_then(|_| self.late.for_node(id)))?;
        }
        self.out.push(b'}');
        (self.progress)(self.out)
    }

    fn child(
        &mut self,
        id: NodeId,
        child: ChildRef<'_>,
        defaults: Option<ContainerRef<'_>>,
    ) -> Result<(), Stopped> {
        match child {
            ChildRef::Leaf(value) => push_value(self.out, self.schema, id, value),
            ChildRef::Any(xml) => push_string(self.out, xml),
            ChildRef::Container(data) => self.members(Some(id), data, defaults)?,
            ChildRef::List(list) => {
                let defaults =
                    if self.late.are_for(list) { self.late.for_node(id) } else { defaults };
                self.out.push(b'[');
                for (at, (_, entry)) in list.iter().enumerate() {
                    self.out.extend((at > 0).then_some(b','));
                    self.members(Some(id), entry, defaults)?;
                }
                self.out.push(b']');
            }
            ChildRef::LeafList(list) => {
                self.out.push(b'[');
                for (at, (_, value)) in list.iter().enumerate() {
                    self.out.extend((at > 0).then_some(b','));
                    push_value(self.out, self.schema, id, value);
                    (self.progress)(self.out)?;
                }
                self.out.push(b']');
            }
        }
        Ok(())
    }
}

/// Returns the content of a container, a list entry or an operation as an object. `None` is the
/// root.
pub fn object_text(schema: &Schema, owner: Option<NodeId>, data: ContainerRef<'_>) -> String {
    let (mut out, late) = (Vec::new(), LateDefaults::default());
    let mut printer = JsonPrinter { schema, late: &late, out: &mut out, progress: &mut |_| Ok(()) };
    // Only `progress` can end the printing.
    printer.object(owner, data).unwrap_or_default();
    String::from_utf8(out).unwrap_or_default()
}

/// Appends a canonical value of a leaf or leaf-list in the form of its type (RFC 7951, 6).
pub fn push_value(out: &mut Vec<u8>, schema: &Schema, node: NodeId, value: &str) {
    push_as(out, schema.value_type(node, value).map(|id| schema.type_info(id)), value);
}

/// Appends a canonical value of a type that is no union and no leafref.
#[inline]
pub(super) fn push_as(out: &mut Vec<u8>, info: Option<&Type>, value: &str) {
    match info {
        Some(Type::Boolean | Type::Int { bits: ..64, .. } | Type::Uint { bits: ..64, .. }) => {
            out.extend_from_slice(value.as_bytes());
        }
        Some(Type::Empty) => out.extend_from_slice(b"[null]"),
        Some(
            Type::InstanceIdentifier { .. }
            | Type::Foreign { text: ForeignText::NodeInstanceIdentifier, .. },
        ) => push_string(out, &without_repeated_modules(value)),
        Some(_) | None => push_string(out, value),
    }
}

/// Appends a string with its quotes.
pub fn push_string(out: &mut Vec<u8>, text: &str) {
    if text.bytes().all(|byte| byte >= b' ' && byte != b'"' && byte != b'\\') {
        out.push(b'"');
        out.extend_from_slice(text.as_bytes());
        out.push(b'"');
    } else {
        // Writing a string into memory cannot fail.
        serde_json::to_writer(out, text).unwrap_or_default();
    }
}

/// Returns a canonical instance-identifier with module names only where the module changes (RFC
/// 7951, 6.11).
fn without_repeated_modules(canonical: &str) -> String {
    let (mut out, mut module, mut rest) = (String::new(), "", canonical);
    while let Some(first) = rest.chars().next() {
        out.push(first);
        rest = rest.get(first.len_utf8()..).unwrap_or_default();
        if let ('\'' | '"', Some((literal, behind))) = (first, rest.split_once(first)) {
            out.extend([literal]);
            out.push(first);
            rest = behind;
        } else if let ('/' | '[', Some((prefix, name))) = (first, rest.split_once(':'))
            && !prefix.contains(['=', ']'])
        {
            if prefix == module {
                rest = name;
            } else if first == '/' {
                module = prefix;
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::{push_value, without_repeated_modules};
    use crate::yang::libyang::compile_for_test;

    #[track_caller]
    fn check(type_statement: &str, value: &str, expected: &str) {
        let module = format!("module m {{ namespace m; prefix m; leaf l {{ {type_statement} }} }}");
        let (schema, mut out) = (compile_for_test(&[("m", &module)]), Vec::new());
        push_value(&mut out, &schema, schema.top[0], value);
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }

    #[test]
    fn values_have_the_form_of_their_type() {
        check("type int32;", "-5", "-5");
        check("type uint64 { range 0..9; }", "5", "\"5\"");
        check("type decimal64 { fraction-digits 1; }", "1.5", "\"1.5\"");
        check("type boolean;", "true", "true");
        check("type empty;", "", "[null]");
        check("type string;", "a\"\\\né", r#""a\"\\\né""#);
        check("type union { type uint8; type string; }", "255", "255");
        check("type union { type uint8; type string; }", "256", "\"256\"");
    }

    #[test]
    fn an_instance_identifier_names_a_module_only_where_it_changes() {
        let canonical = "/a:x/a:l[a:k='/a:z'][a:j=\"'\"]/b:y/b:m[2]/b:v[.='b:w']";
        let expected = "/a:x/l[k='/a:z'][j=\"'\"]/b:y/m[2]/v[.='b:w']";
        assert_eq!(without_repeated_modules(canonical), expected);
    }
}
