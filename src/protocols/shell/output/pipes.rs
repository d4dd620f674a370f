//! The filters that follow a `|`. They see one line at a time, so no output is ever held as a whole.

use super::show::Lines;
use crate::limits::{
    SHELL_LAST_BYTES_MAX, SHELL_PATTERN_BYTES_MAX, SHELL_PATTERN_CLASSES_MAX,
    SHELL_PATTERN_DEPTH_MAX, SHELL_PATTERN_TEXT_BYTES_MAX, SHELL_SEARCHED_BYTES_MAX,
};
use regex::bytes::{Regex, RegexBuilder};
use std::collections::VecDeque;

/// The format of data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DataFormat {
    #[default]
    Braces,
    /// `set` commands.
    Commands,
    Json,
    Xml,
}

/// The pipes of one command.
#[derive(Debug, Clone, Default)]
pub struct Pipes {
    pub format: DataFormat,
    /// The leafs for a table, which replaces `format`. Without any, the table has all that fit.
    pub table: Option<Vec<String>>,
    pub is_unpaged: bool,
    /// The seconds after which the command is carried out again.
    pub repeat_s: Option<u16>,
    pub(in crate::shell) filters: Vec<LineFilter>,
}

/// A filter, with the state that the lines so far have given it.
#[derive(Debug, Clone)]
pub(in crate::shell) enum LineFilter {
    Match { pattern: Regex, keeps: bool },
    Count(u64),
    Last { limit: usize, lines: VecDeque<String>, bytes: usize },
}

impl LineFilter {
    /// Returns `None` if the pattern is wrong or too large. Its classes, such as `\d`, are ASCII.
    pub(in crate::shell) fn matching(pattern: &str, keeps: bool) -> Option<Self> {
        // The limits of the builder only apply after the whole pattern is parsed.
        if pattern.len() > SHELL_PATTERN_TEXT_BYTES_MAX
            || count_unicode_classes(pattern) > SHELL_PATTERN_CLASSES_MAX
        {
            return None;
        }

        let mut builder = RegexBuilder::new(pattern);
        builder
            .unicode(false)
            .nest_limit(SHELL_PATTERN_DEPTH_MAX)
            .size_limit(SHELL_PATTERN_BYTES_MAX)
            .dfa_size_limit(SHELL_PATTERN_BYTES_MAX);
        Some(Self::Match { pattern: builder.build().ok()?, keeps })
    }

    pub(in crate::shell) fn count() -> Self {
        Self::Count(0)
    }

    pub(in crate::shell) fn last(limit: usize) -> Self {
        Self::Last { limit, lines: VecDeque::new(), bytes: 0 }
    }

    fn pass(&mut self, line: String) -> Option<String> {
        match self {
            Self::Match { pattern, keeps } => {
                let searched =
                    line.as_bytes().get(..SHELL_SEARCHED_BYTES_MAX).unwrap_or(line.as_bytes());
                return (pattern.is_match(searched) == *keeps).then_some(line);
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

/// Returns the number of escapes that can stand for classes of Unicode.
fn count_unicode_classes(pattern: &str) -> usize {
    let mut flags = pattern.split("(?").skip(1).filter_map(|rest| rest.split([':', ')']).next());
    if !flags.any(|flags| flags.contains('u')) {
        return 0;
    }

    let is_class = |pair: &&[u8]| matches!(pair, [b'\\', letter] if b"dDpPwW".contains(letter));
    pattern.as_bytes().windows(2).filter(is_class).count()
}

impl Pipes {
    /// Returns the pipes for lines that another member has filtered already.
    pub(in crate::shell) fn only_paging(&self) -> Self {
        Self { is_unpaged: self.is_unpaged, repeat_s: self.repeat_s, ..Self::default() }
    }

    /// Returns whether any line can be held back.
    pub fn has_filters(&self) -> bool {
        !self.filters.is_empty()
    }

    /// Returns whether filtering can take long.
    pub fn has_pattern(&self) -> bool {
        self.filters.iter().any(|filter| matches!(filter, LineFilter::Match { .. }))
    }

    /// Filters lines that are not the last ones. Returns those to print now.
    pub fn pass(&mut self, lines: Vec<String>) -> Vec<String> {
        let mut pass = |line| self.filters.iter_mut().try_fold(line, |line, it| it.pass(line));
        lines.into_iter().filter_map(&mut pass).collect()
    }

    /// Filters about so many bytes of lines. Returns those to print now, and whether they are the last ones.
    pub fn take(&mut self, lines: &mut Lines, mut bytes: usize) -> (Vec<String>, bool) {
        let mut passed = Vec::new();
        while bytes > 0 {
            match lines.next() {
                Some(line) => {
                    bytes = bytes.saturating_sub(line.len() + 1);
                    passed.extend(
                        self.filters.iter_mut().try_fold(line, |line, filter| filter.pass(line)),
                    );
                }
                None if self.filters.is_empty() => return (passed, true),
                // The lines that the first filter has held back must still pass the others.
                None => *lines = Box::new(self.filters.remove(0).finish().into_iter()),
            }
        }
        (passed, false)
    }
}
