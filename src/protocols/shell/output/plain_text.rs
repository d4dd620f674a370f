//! Text of several lines: the output of programs such as `ping`, and pasted PEM.

use super::show::Lines;
use crate::shell::grammar::words::{printable, split};
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_model::yang::schema::{NodeId, Schema, Type};
use std::borrow::Cow;

const TAB_COLUMNS: usize = 8;

/// Turns a stream of text into text whose only control character is the line feed.
#[derive(Debug, Default)]
pub struct PlainText {
    column: usize,
    follows_carriage_return: bool,
}

impl PlainText {
    /// Returns the text for the next chunk of the stream.
    pub fn convert(&mut self, chunk: &str) -> String {
        let mut text = String::with_capacity(chunk.len());
        for character in chunk.chars() {
            match character {
                '\n' if self.follows_carriage_return => {}
                '\n' | '\r' => {
                    text.push('\n');
                    self.column = 0;
                }
                '\t' => {
                    let spaces = TAB_COLUMNS - self.column % TAB_COLUMNS;
                    text.push_str(&" ".repeat(spaces));
                    self.column += spaces;
                }
                other => {
                    text.push_str(&printable(other.encode_utf8(&mut [0; 4])));
                    self.column += 1;
                }
            }
            self.follows_carriage_return = character == '\r';
        }
        text
    }

    /// Returns whether the last line has no line break yet.
    pub fn is_in_line(&self) -> bool {
        self.column > 0
    }
}

/// Returns the lines of a whole text.
pub fn lines_of(text: &str) -> Vec<String> {
    PlainText::default().convert(text).lines().map(str::to_owned).collect()
}

/// The format of a value with line breaks in the output of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LongValues {
    /// In one line, which a script can parse.
    Quoted,
    /// As lines below the name of their leaf.
    Named,
    /// As lines, for an output that has nothing else.
    Bare,
}

/// Returns the lines of an operation's output, without the values that the user has seen.
pub fn with_long_values(
    lines: Lines,
    style: LongValues,
    was_shown: impl Fn(&str) -> bool + Send + 'static,
) -> Lines {
    Box::new(lines.flat_map(move |line| {
        let words = split(&line).unwrap_or_default();
        let [name, value, end] = &*words else { return vec![line] };
        let is_long = value.text.contains('\n');
        let indentation = line.get(..name.start).unwrap_or_default();

        match style {
            _ if !end.is(";") => vec![line],
            _ if was_shown(&value.text) => Vec::new(),
            LongValues::Bare if is_long && indentation.is_empty() => lines_of(&value.text),
            LongValues::Bare | LongValues::Named if is_long => {
                let text = lines_of(&value.text).into_iter();
                let text = text.map(|it| format!("{indentation}    {it}").trim_end().to_owned());
                std::iter::once(format!("{indentation}{}:", name.text)).chain(text).collect()
            }
            LongValues::Quoted | LongValues::Named | LongValues::Bare => vec![line],
        }
    }))
}

/// Returns the value for pasted lines, if `node` has the type `binary`. That is the body of a single
/// PEM block. Several blocks, or one with headers, stay PEM, as on the web page.
pub(in crate::shell) fn pasted_binary<'a>(
    schema: &Schema,
    node: NodeId,
    text: &'a str,
) -> Cow<'a, str> {
    let properties = schema.type_of(node).map(|id| schema.type_info(id));
    if !matches!(properties, Some(Type::Binary { .. })) || !text.contains('\n') {
        return Cow::Borrowed(text);
    }

    let lines = || text.lines().map(str::trim);
    let from_begin = lines().skip_while(|line| !line.starts_with("-----BEGIN ")).skip(1);
    let body = String::from_iter(from_begin.take_while(|line| !line.starts_with("-----END ")));
    Cow::Owned(match text.matches("-----BEGIN ").count() {
        0 => lines().collect(),
        1 if !text.contains("-----END ") => text.to_owned(),
        1 if !body.contains(':') => body,
        _ => BASE64_STANDARD.encode(text),
    })
}
