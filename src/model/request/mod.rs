//! The requests and errors that all client interfaces share, with their filters and edits. They do
//! not depend on XML, on a protocol, or on the published state.

pub mod access;
pub mod app_tag;
pub mod call;
pub mod edit;
pub mod error;
pub mod etags;
pub mod events;
pub mod export_mark;
pub mod filter;
pub mod instances;
pub mod keyed_path;
pub mod operations;
pub mod passwords;
