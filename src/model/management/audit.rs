//! The text of audit lines and traces. It has a limited length, and no secrets.

pub mod paths;
pub mod trace;

use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::path_text;
use crate::yang::schema::{NacmExtension, NodeId, Schema};
use crate::yang::tree::Text;

/// The `tracing` target of audit lines. Each has the fields `user`, `source`, `transport` and
/// `result`, as far as they are known.
pub const AUDIT: &str = "quorate::audit";

/// The `tracing` target of traced requests.
pub const TRACE: &str = "quorate::trace";

/// Stands for a secret.
pub const MASK: &str = "***";

/// Returns whether the values of a node must stay out of the log.
fn is_masked(schema: &Schema, node: NodeId) -> bool {
    let is_hidden =
        |node| schema.is_secret(node) || schema.node(node).nacm == NacmExtension::DefaultDenyAll;

    is_hidden(node) || schema.ancestors(node).any(is_hidden)
}

fn masked_step(schema: &Schema, mut step: InstanceStep) -> InstanceStep {
    match &mut step.selector {
        Selector::Keys(values) => {
            for (key, value) in schema.keys(step.node).iter().zip(values) {
                if is_masked(schema, *key) {
                    *value = Text::new(MASK);
                }
            }
        }
        Selector::Value(value) if is_masked(schema, step.node) => *value = Text::new(MASK),
        Selector::Value(_) | Selector::None | Selector::Position(_) => {}
    }
    step
}

/// Returns the text of a path, without its secret keys.
pub fn masked_path(schema: &Schema, path: &InstancePath) -> String {
    let steps = path.0.iter().map(|step| masked_step(schema, step.clone()));
    path_text::print(schema, &InstancePath(steps.collect()))
}

/// Returns the characters of a text that fit into so many bytes.
pub fn beginning(text: &str, bytes_max: usize) -> &str {
    (0..=bytes_max.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}
