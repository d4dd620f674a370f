//! Parses and completes commands.

pub mod command;
pub mod complete;
pub mod load;
pub mod names;
pub mod own_commands;
pub(super) mod parser;
pub(super) mod pipe_grammar;
pub mod request;
pub mod words;
