//! The line editor, with its history. The line takes one row of the screen, and scrolls sideways if it
//! is longer. So the editor never has to know how a terminal wraps lines.

use super::keys::{Motion, TerminalKey};
use crate::limits::{SHELL_HISTORY_BYTES_MAX, SHELL_HISTORY_LINES_MAX, SHELL_LINE_BYTES_MAX};
use crate::shell::grammar::words::{escaped, printable, split_unfinished};
use std::collections::VecDeque;
use std::ops::Range;
use unicode_width::UnicodeWidthChar;

/// The line that is being typed.
#[derive(Debug, Default)]
pub struct LineEditor {
    text: String,
    /// Invariant: `cursor` and `first_shown` are at the boundaries of characters.
    cursor: usize,
    first_shown: usize,
    /// True if characters were lost because the line is too long.
    is_cut: bool,
    erased: String,
    /// The earlier lines, the newest first. They can contain passwords, so they are never stored.
    history: VecDeque<String>,
    /// The number of the earlier line that is shown, and the line that was typed before.
    recalled: Option<(usize, String)>,
    search: Option<String>,
    /// The row on the screen, and the column of the cursor.
    drawn: (String, usize),
    /// True if a program reads the echo, and compares it with what it has sent.
    is_plain: bool,
}

/// Returns the columns that a printable text takes.
pub fn width(text: &str) -> usize {
    text.chars().filter_map(UnicodeWidthChar::width).sum()
}

/// Returns how many bytes of the characters fit into this number of columns.
pub(in crate::shell) fn fitting_bytes(
    characters: impl Iterator<Item = char>,
    columns: usize,
) -> usize {
    let mut used = 0;
    let fits = |character: &char| {
        used += width(&printable(character.encode_utf8(&mut [0; 4])));
        used <= columns
    };
    characters.take_while(fits).map(char::len_utf8).sum()
}

impl LineEditor {
    /// Echoes each character once from now on, whatever the width of the screen.
    pub fn echo_plainly(&mut self) {
        self.is_plain = true;
    }

    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    pub fn before_cursor(&self) -> &str {
        self.text.get(..self.cursor).unwrap_or_default()
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the text with a star for each byte of the `secrets`, so that all positions stay.
    fn shown(&self, secrets: &[Range<usize>]) -> String {
        let mut shown = self.text.clone();
        for secret in secrets.iter().filter(|it| self.text.get((*it).clone()).is_some()) {
            shown.replace_range(secret.clone(), &"*".repeat(secret.len()));
        }
        shown
    }

    fn after_cursor(&self) -> &str {
        self.text.get(self.cursor..).unwrap_or_default()
    }

    /// Returns whether a `?` or a tab asks for help here. In quotes, comments and searches, they are characters.
    pub fn takes_help(&self) -> bool {
        let before = self.before_cursor();
        let is_open = split_unfinished(before)
            .map_or(true, |words| words.last().is_some_and(|it| it.is_open));
        !is_open && !before.trim_start().starts_with('#') && self.search.is_none()
    }

    /// Carries out a key that changes the line or moves the cursor. Ignores other keys.
    pub fn edit(&mut self, key: TerminalKey) {
        if self.goes_on_searching(key) {
            return;
        }
        match key {
            TerminalKey::Character(character) => {
                self.replace(self.cursor, character.encode_utf8(&mut [0; 4]))
            }
            TerminalKey::Yank => self.replace(self.cursor, &self.erased.clone()),
            TerminalKey::Move(motion) => self.cursor = self.target_of(motion),
            TerminalKey::Erase(motion) => self.erase(motion),
            TerminalKey::EndOrDelete => self.erase(Motion::Right),
            TerminalKey::Older => self.recall(self.recalled.as_ref().map_or(0, |(at, _)| at + 1)),
            TerminalKey::Newer => match self.recalled.take_if(|(at, _)| *at == 0) {
                Some((_, typed)) => self.show(typed),
                None => self.recall(self.recalled.as_ref().map_or(usize::MAX, |(at, _)| at - 1)),
            },
            TerminalKey::Search => self.search = Some(String::new()),
            TerminalKey::Enter
            | TerminalKey::Tab
            | TerminalKey::Cancel
            | TerminalKey::ClearScreen
            | TerminalKey::Resize(_) => {}
        }
    }

    /// Replaces the text from the byte `from` up to the cursor.
    pub fn replace(&mut self, from: usize, new: &str) {
        if self.text.len() + new.len() > SHELL_LINE_BYTES_MAX {
            self.is_cut = true;
        } else if self.before_cursor().is_char_boundary(from) {
            self.text.replace_range(from..self.cursor, new);
            (self.cursor, self.first_shown) = (from + new.len(), self.first_shown.min(from));
        }
    }

    fn erase(&mut self, motion: Motion) {
        let target = self.target_of(motion);
        let (from, to) = (target.min(self.cursor), target.max(self.cursor));
        let erased: String = self.text.drain(from..to).collect();
        if !matches!(motion, Motion::Left | Motion::Right) {
            self.erased = erased;
        }
        (self.cursor, self.first_shown) = (from, self.first_shown.min(from));
        self.is_cut &= !self.is_empty();
    }

    fn target_of(&self, motion: Motion) -> usize {
        let (before, after) = (self.before_cursor(), self.after_cursor());
        let in_word = |it: char| it != ' ';
        match motion {
            Motion::Left => self.cursor - before.chars().next_back().map_or(0, char::len_utf8),
            Motion::Right => self.cursor + after.chars().next().map_or(0, char::len_utf8),
            Motion::WordLeft => before.trim_end().trim_end_matches(in_word).len(),
            Motion::WordRight => {
                self.text.len() - after.trim_start().trim_start_matches(in_word).len()
            }
            Motion::Home => 0,
            Motion::End => self.text.len(),
        }
    }

    /// Carries out a key that belongs to a search. Any other key ends the search.
    fn goes_on_searching(&mut self, key: TerminalKey) -> bool {
        let Some(mut wanted) = self.search.take() else { return false };
        let shown = self.recalled.as_ref().map(|(at, _)| *at).filter(|_| !wanted.is_empty());
        let from = if let TerminalKey::Character(character) = key {
            wanted.extend((wanted.len() < SHELL_LINE_BYTES_MAX).then_some(character));
            shown.unwrap_or(0)
        } else if key == TerminalKey::Erase(Motion::Left) {
            wanted.pop();
            0
        } else if key == TerminalKey::Search {
            shown.map_or(0, |at| at + 1)
        } else {
            return false;
        };
        let found = self.history.iter().skip(from).position(|line| line.contains(&wanted));
        self.recall(found.map_or(usize::MAX, |found| from + found));
        self.search = Some(wanted);
        true
    }

    /// Shows the earlier line with this number, if there is one.
    fn recall(&mut self, number: usize) {
        let Some(line) = self.history.get(number).cloned() else { return };
        let typed = self.recalled.take().map_or_else(|| self.text.clone(), |(_, typed)| typed);
        self.recalled = Some((number, typed));
        self.show(line);
    }

    fn show(&mut self, text: String) {
        (self.cursor, self.first_shown, self.text) = (text.len(), 0, text);
    }

    /// Adds a line to the history.
    pub fn remember(&mut self, line: &str) {
        if line.trim().is_empty() || self.history.front().is_some_and(|last| last == line) {
            return;
        }
        self.history.push_front(line.to_owned());
        let mut bytes = 0;
        let fitting = self.history.iter().take_while(|line| {
            bytes += line.len();
            bytes <= SHELL_HISTORY_BYTES_MAX
        });
        self.history.truncate(fitting.count().min(SHELL_HISTORY_LINES_MAX));
    }

    /// Takes the line, and begins a new one. Returns `None` if it was too long.
    pub fn take(&mut self) -> Option<String> {
        (self.cursor, self.first_shown, self.recalled) = (0, 0, None);
        let text = std::mem::take(&mut self.text);
        (!std::mem::take(&mut self.is_cut)).then_some(text)
    }

    /// Appends the bytes that bring the row on the screen up to date. The last column stays free,
    /// because terminals differ in when they wrap.
    pub fn draw(
        &mut self,
        prompt: &str,
        columns: usize,
        secrets: &[Range<usize>],
        out: &mut String,
    ) {
        if self.is_plain && self.cursor == self.text.len() && self.search.is_none() {
            self.put_row(self.whole_row(prompt, secrets), out);
            self.drawn.1 = width(&self.drawn.0);
            return;
        }

        let text = self.shown(secrets);
        let search = self.search.as_ref().map(|wanted| format!("(search) {}: ", printable(wanted)));
        let prompt = search.as_deref().unwrap_or(prompt);
        let kept = fitting_bytes(prompt.chars().rev(), columns / 2);
        let mut row = prompt.get(prompt.len() - kept..).unwrap_or_default().to_owned();
        let free_columns = columns.saturating_sub(width(&row) + 2);
        let before = text.get(..self.cursor).unwrap_or_default();
        let first_for = |columns| self.cursor - fitting_bytes(before.chars().rev(), columns);
        if first_for(free_columns) == 0 {
            self.first_shown = 0;
        } else if !(first_for(free_columns)..self.cursor).contains(&self.first_shown) {
            self.first_shown = first_for(free_columns / 2);
        }
        // It may lie among the stars for one character.
        while !self.text.is_char_boundary(self.first_shown) {
            self.first_shown += 1;
        }
        row.extend((self.first_shown > 0).then_some('<'));
        let column = width(&row)
            + width(&printable(text.get(self.first_shown..self.cursor).unwrap_or_default()));
        let rest = text.get(self.first_shown..).unwrap_or_default();
        row +=
            &printable(rest.get(..fitting_bytes(rest.chars(), free_columns)).unwrap_or_default());
        let back = width(&row).saturating_sub(column);
        self.put_row(row, out);
        if back > 0 {
            *out += &format!("\x1b[{back}D");
        }
        self.drawn.1 = column;
    }

    /// Writes the whole line, and moves to the next row.
    pub fn leave_row(&mut self, prompt: &str, secrets: &[Range<usize>], out: &mut String) {
        self.search = None;
        self.put_row(self.whole_row(prompt, secrets), out);
        *out += "\r\n";
        self.forget_row();
    }

    fn whole_row(&self, prompt: &str, secrets: &[Range<usize>]) -> String {
        let text = self.shown(secrets);
        let is_harmless = |it: char| it == '\t' || !it.is_control();
        let echo = escaped(&text, |it| match self.is_plain && is_harmless(it) {
            true => it.to_string(),
            false => it.escape_default().to_string(),
        });
        format!("{prompt}{echo}")
    }

    /// Erases the row after the terminal has got a new width, for which it has wrapped the row.
    pub fn erase_row(&mut self, columns: usize, out: &mut String) {
        if let rows @ 1.. = self.drawn.1 / columns {
            *out += &format!("\x1b[{rows}A");
        }
        *out += "\r\x1b[J";
        self.forget_row();
    }

    /// Records that the cursor is at the beginning of an empty row.
    pub fn forget_row(&mut self) {
        self.drawn = Default::default();
    }

    /// Writes a row. Typing at its end gives a plain echo, as programs such as expect need it.
    fn put_row(&mut self, row: String, out: &mut String) {
        let (drawn, column) = &self.drawn;
        match row.strip_prefix(drawn.as_str()).filter(|_| *column == width(drawn)) {
            Some(added) => *out += added,
            None => *out += &format!("\r\x1b[K{row}"),
        }
        self.drawn.0 = row;
    }
}
