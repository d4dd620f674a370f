//! Events (RFC 5277 and RFC 6470): their content, and the part of it that a subscriber gets.

pub mod delivery;
mod edits;
pub mod event;
pub mod feed;
