//! The command line. Its commands, completions and output all follow from the YANG models.
//!
//! This module turns keys into lines, lines into commands, and data into lines. `frontend::shell`
//! moves the bytes, and carries the commands out as the user of the session.

pub mod alarms;
pub mod applications;
pub mod changes;
pub mod command;
pub mod complete;
pub mod events;
pub mod junos;
pub mod keys;
pub mod line;
pub mod load;
pub mod names;
pub mod own_commands;
mod parser;
mod pipe_grammar;
pub mod pipes;
pub mod plain_text;
pub mod reports;
pub mod request;
pub mod secrets;
pub mod show;
pub mod table;
#[cfg(test)]
mod tests;
pub mod words;

/// The error of a `commit` without changes. For an import, it is not an error.
pub const NOTHING_TO_COMMIT: &str = "there is nothing to commit or to confirm";

/// The reason why a command fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShellError {
    /// The byte of the line at which the wrong word begins.
    pub at: Option<usize>,
    /// One line for each error.
    pub messages: Vec<String>,
}

impl ShellError {
    pub fn new(message: impl Into<String>) -> Self {
        Self { at: None, messages: vec![message.into()] }
    }

    fn at(at: usize, message: impl Into<String>) -> Self {
        Self { at: Some(at), ..Self::new(message) }
    }
}
