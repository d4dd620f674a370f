//! Parses expressions into syntax trees, and stores those of a schema.

pub(super) mod ast;
pub(super) mod lexer;
pub(in crate::yang) mod mounted;
pub(super) mod parser;
pub(super) mod repair;
pub(super) mod signatures;
pub(crate) mod stored;
