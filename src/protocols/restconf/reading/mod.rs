//! Selects and prints the data that a GET requests.

pub(super) mod fields;
pub mod page;
pub mod print;
pub mod search;
pub mod selection;
