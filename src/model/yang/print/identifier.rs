//! Writes paths as instance-identifiers.

use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::schema::{NodeId, NodeKind, Schema};
use crate::yang::types::PrefixSink;

/// Returns a path as an instance-identifier (RFC 7950, 9.13). `sink` assigns the prefixes of the
/// names and values.
///
/// The grammar has no form for a value that contains both kinds of quotes. Such a value is written
/// as `concat()` of XPath, which is allowed in `error-path` (RFC 6241, 4.3).
pub fn instance_identifier(
    schema: &Schema,
    path: &InstancePath,
    sink: &mut dyn PrefixSink,
) -> String {
    let mut out = String::new();
    for InstanceStep { node: id, selector } in &path.0 {
        out.push('/');
        push_name(&mut out, schema, *id, sink);
        match (selector, &schema.node(*id).kind) {
            (Selector::Keys(values), NodeKind::List(list)) => {
                for (key, value) in list.keys.iter().zip(values) {
                    out.push('[');
                    push_name(&mut out, schema, *key, sink);
                    out.push('=');
                    push_quoted(&mut out, &schema.lexical(*key, value, sink));
                    out.push(']');
                }
            }
            (Selector::Value(value), _) => {
                out.push_str("[.=");
                push_quoted(&mut out, &schema.lexical(*id, value, sink));
                out.push(']');
            }
            (Selector::Position(position), _) => out.push_str(&format!("[{position}]")),
            (Selector::None | Selector::Keys(_), _) => {}
        }
    }
    out
}

fn push_name(out: &mut String, schema: &Schema, id: NodeId, sink: &mut dyn PrefixSink) {
    let node = schema.node(id);
    let module = schema.module(node.module);
    out.push_str(&sink.prefix(&module.namespace, &module.prefix));
    out.push(':');
    out.push_str(&node.name);
}

/// Appends a value as a literal of XPath, or as `concat()` if it contains both kinds of quotes.
pub(in crate::yang) fn push_quoted(out: &mut String, value: &str) {
    let quote = |part: &str| if part.contains('\'') { '"' } else { '\'' };
    if !(value.contains('\'') && value.contains('"')) {
        let quote = quote(value);
        out.extend([quote]);
        out.push_str(value);
        out.push(quote);
        return;
    }
    out.push_str("concat(");
    for (at, part) in value.split_inclusive('\'').flat_map(split_quote).enumerate() {
        let quote = quote(part);
        out.push_str(if at == 0 { "" } else { "," });
        out.push(quote);
        out.push_str(part);
        out.push(quote);
    }
    out.push(')');
}

/// Separates an apostrophe at the end of `part`, because the text before it may contain `"`, and a
/// literal cannot contain both.
fn split_quote(part: &str) -> impl Iterator<Item = &str> {
    let before = part.strip_suffix('\'').unwrap_or(part);
    let apostrophe = part.get(before.len()..).unwrap_or_default();
    [before, apostrophe].into_iter().filter(|part| !part.is_empty())
}
