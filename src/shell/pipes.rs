//! The filters that follow a `|`. They see one line at a time, so no output is ever held as a whole.

use crate::base::limits::{SHELL_LAST_BYTES_MAX, SHELL_PATTERN_BYTES_MAX};
use regex::bytes::{Regex, RegexBuilder};
use std::collections::VecDeque;

/// The format of data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum DataFormat {
    #[default]
    Braces,
    /// `set` commands.
    Commands,
    Json,
    Xml,
}

/// The pipes of one command.
#[derive(Debug, Default)]
pub(crate) struct Pipes {
    pub(crate) format: DataFormat,
    pub(crate) is_unpaged: bool,
    pub(super) filters: Vec<LineFilter>,
}

/// A filter, with the state that the lines so far have given it.
#[derive(Debug)]
pub(super) enum LineFilter {
    Match { pattern: Regex, keeps: bool },
    Count(u64),
    Last { limit: usize, lines: VecDeque<String>, bytes: usize },
}

impl LineFilter {
    /// Returns `None` if the pattern is wrong or too large. Its classes, such as `\d`, are ASCII.
    pub(super) fn matching(pattern: &str, keeps: bool) -> Option<Self> {
        let mut builder = RegexBuilder::new(pattern);
        builder
            .unicode(false)
            .size_limit(SHELL_PATTERN_BYTES_MAX)
            .dfa_size_limit(SHELL_PATTERN_BYTES_MAX);
        Some(Self::Match { pattern: builder.build().ok()?, keeps })
    }

    pub(super) fn count() -> Self {
        Self::Count(0)
    }

    pub(super) fn last(limit: usize) -> Self {
        Self::Last { limit, lines: VecDeque::new(), bytes: 0 }
    }

    fn pass(&mut self, line: String) -> Option<String> {
        match self {
            Self::Match { pattern, keeps } => {
                return (pattern.is_match(line.as_bytes()) == *keeps).then_some(line);
            }
            Self::Count(count) => *count += 1,
            Self::Last { limit, lines, bytes } => {
                *bytes += line.len();
                lines.push_back(line);
                while lines.len() > *limit || *bytes > SHELL_LAST_BYTES_MAX && lines.len() > 1 {
                    *bytes -= lines.pop_front().map_or(0, |line| line.len());
                }
            }
        }
        None
    }

    /// Returns the lines that it has held back.
    fn finish(self) -> Vec<String> {
        match self {
            Self::Match { .. } => Vec::new(),
            Self::Count(count) => vec![format!("Count: {count} lines")],
            Self::Last { lines, .. } => lines.into(),
        }
    }
}

impl Pipes {
    /// Returns the line if it is to be printed now.
    pub(crate) fn pass(&mut self, line: String) -> Option<String> {
        self.filters.iter_mut().try_fold(line, |line, filter| filter.pass(line))
    }

    /// Takes the first filter away after its last line, and returns the lines that it has held back.
    /// They must pass the remaining filters. Returns `None` if no filter is left.
    pub(crate) fn end_first(&mut self) -> Option<Vec<String>> {
        (!self.filters.is_empty()).then(|| self.filters.remove(0).finish())
    }
}
