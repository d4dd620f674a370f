//! YANG: the compiled schema, typed data, and the encodings of data.

pub mod any_content;
pub mod build;
pub mod changes;
pub mod chunks;
pub mod error;
pub mod json;
pub mod libyang;
pub mod origin;
pub mod path;
pub mod path_text;
pub mod print;
pub mod schema;
pub mod secrets;
pub mod tree;
pub mod types;
pub mod validate;
pub(crate) mod visibility;
pub mod xpath;
