//! The command line. Its commands, completions and output all follow from the YANG models.
//!
//! This module turns keys into lines, lines into commands, and data into lines. `frontend::shell`
//! moves the bytes, and carries the commands out as the user of the session.

pub mod editor;
pub mod grammar;
pub mod junos;
pub mod output;
#[cfg(test)]
mod tests;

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
