//! YANG: the compiled schema, typed data, and the encodings of data.

pub mod any_content;
pub mod build;
pub mod changes;
mod endpoints;
pub mod error;
pub mod excluded;
pub mod hashes;
pub mod json;
pub mod libyang;
mod lookup;
mod matcher;
pub mod mounts;
pub mod origin;
pub mod path;
pub mod path_text;
pub mod pieces;
pub mod prefixes;
pub mod print;
mod rows;
pub mod schema;
pub(crate) mod secrets;
pub mod tree;
pub mod types;
pub mod validate;
pub(crate) mod visibility;
pub mod xpath;
pub(crate) mod xsd_regex;
