//! The command line. Its commands, completions and output all follow from the YANG models.
//!
//! This module turns keys into lines, lines into commands, and data into lines. `frontend::shell`
//! moves the bytes, and carries the commands out as the user of the session.

pub(crate) mod changes;
pub(crate) mod command;
pub(crate) mod complete;
pub(crate) mod events;
pub(crate) mod junos;
pub(crate) mod keys;
pub(crate) mod line;
pub(crate) mod load;
pub(crate) mod names;
mod parser;
mod pipe_grammar;
pub(crate) mod pipes;
pub(crate) mod reports;
pub(crate) mod request;
pub(crate) mod show;
pub(crate) mod table;
#[cfg(test)]
mod tests;
pub(crate) mod words;

/// The error of a `commit` without changes. For an import, it is no error.
pub(crate) const NOTHING_TO_COMMIT: &str = "there is nothing to commit or to confirm";

/// The reason why a command fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ShellFault {
    /// The byte of the line at which the wrong word begins.
    pub(crate) at: Option<usize>,
    /// One line for each error.
    pub(crate) messages: Vec<String>,
}

impl ShellFault {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self { at: None, messages: vec![message.into()] }
    }

    fn at(at: usize, message: impl Into<String>) -> Self {
        Self { at: Some(at), ..Self::new(message) }
    }
}
