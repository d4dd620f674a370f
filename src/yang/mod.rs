//! YANG: the compiled schema, typed data, and the encodings of data.

pub(crate) mod any_content;
pub(crate) mod build;
pub(crate) mod changes;
mod endpoints;
pub(crate) mod error;
pub(crate) mod json;
pub(crate) mod libyang;
mod lookup;
mod matcher;
pub(crate) mod mounts;
pub(crate) mod origin;
pub(crate) mod path;
pub(crate) mod path_text;
pub(crate) mod prefixes;
pub(crate) mod print;
mod rows;
pub(crate) mod schema;
pub(crate) mod secrets;
pub(crate) mod tree;
pub(crate) mod types;
pub(crate) mod validate;
pub(crate) mod visibility;
pub(crate) mod xpath;
pub(crate) mod xsd_regex;
