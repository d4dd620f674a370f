//! The text of audit lines and traces. It has a limited length, and no secrets.

pub mod paths;
pub mod trace;

use crate::yang::path::InstancePath;
use crate::yang::schema::Schema;
use crate::yang::secrets::degrees::Secrecy;

/// The `tracing` target of audit lines. Each has the fields `user`, `source`, `transport` and
/// `result`, as far as they are known.
pub const AUDIT: &str = "quorate::audit";

/// The `tracing` target of traced requests.
pub const TRACE: &str = "quorate::trace";

/// Returns the text of a path for the log, without its secret keys.
pub fn masked_path(schema: &Schema, path: &InstancePath) -> String {
    schema.masked_path(path, Secrecy::Log)
}

/// Returns the characters of a text that fit into so many bytes.
pub fn beginning(text: &str, bytes_max: usize) -> &str {
    (0..=bytes_max.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}
