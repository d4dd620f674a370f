//! Events (RFC 5277 and RFC 6470): their content, and the part of it that a subscriber gets.

mod edits;
pub mod event;
pub mod feed;
pub mod shown;
