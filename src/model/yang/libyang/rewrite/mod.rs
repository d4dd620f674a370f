//! Reads the texts of modules, and rewrites the constructs that libyang refuses or cannot survive.

pub(super) mod crashes;
pub(super) mod grouping_copies;
pub(super) mod invalid_utf8;
mod lexer;
pub(super) mod module_text;
pub(super) mod negations;
pub(super) mod outline;
pub(super) mod patterns;
pub(super) mod when_cycles;
pub(crate) mod yin;
