//! Splits a line into words, and writes any text so that it is one harmless word again.

use crate::shell::ShellError;
use quorate_model::base::text::is_printable_ascii;
use std::borrow::Cow;
use std::iter::Peekable;
use std::str::CharIndices;

/// The characters that are a word of their own, even without spaces around them.
const SEPARATORS: [char; 4] = [';', '|', '{', '}'];

/// The escape for a line break in a quoted word.
pub const LINE_BREAK: &str = "\\n";

/// A word of a line, without its quotes and escapes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Word {
    pub(in crate::shell) text: String,
    /// The bytes of the line that it takes.
    pub(in crate::shell) start: usize,
    pub(in crate::shell) end: usize,
    /// True if it has quotes, so that it is neither a keyword nor a separator.
    pub(in crate::shell) is_quoted: bool,
    /// True if its closing quote is missing.
    pub(in crate::shell) is_open: bool,
    /// True if it stands for an argument that is not known yet, and so fits every type.
    pub(in crate::shell) is_placeholder: bool,
}

impl Word {
    /// Returns whether this is the given sign or keyword.
    pub fn is(&self, sign: &str) -> bool {
        !self.is_quoted && self.text == sign
    }

    pub(in crate::shell) fn is_separator(&self) -> bool {
        !self.is_quoted && self.text.starts_with(SEPARATORS)
    }
}

/// Returns the words of a line. A line that begins with `#` has none.
///
/// # Errors
/// If an escape is unknown, or if a quote is not closed.
pub fn split(line: &str) -> Result<Vec<Word>, ShellError> {
    let words = split_unfinished(line)?;
    match words.last() {
        Some(last) if last.is_open => Err(ShellError::at(last.start, "the closing \" is missing")),
        Some(last) if !last.is_quoted && last.text.ends_with("-----") => {
            match words.iter().find(|word| word.is("-----BEGIN")) {
                Some(pem) => Err(ShellError::at(pem.start, "PEM needs double quotes around it")),
                None => Ok(words),
            }
        }
        Some(_) | None => Ok(words),
    }
}

/// Splits a line that is still being typed into words. Its last quote may be open.
pub(in crate::shell) fn split_unfinished(line: &str) -> Result<Vec<Word>, ShellError> {
    let mut words = Vec::new();
    let mut characters = line.char_indices().peekable();
    while let Some((start, first)) = characters.next() {
        let mut word = Word { start, ..Word::default() };
        match first {
            '#' if words.is_empty() => break,
            ' ' | '\t' => continue,
            '"' => read_quoted(&mut characters, &mut word)?,
            '[' if characters.peek().is_some_and(|(_, it)| *it == '"') => word.text.push(first),
            _ if SEPARATORS.contains(&first) => word.text.push(first),
            _ => {
                while characters.next_if(|(_, it)| !ends_word(*it)).is_some() {}
                let end = characters.peek().map_or(line.len(), |(at, _)| *at);
                line.get(start..end).unwrap_or_default().clone_into(&mut word.text);
            }
        }
        word.end = characters.peek().map_or(line.len(), |(at, _)| *at);
        if word.is_quoted && characters.peek().is_some_and(|(_, it)| !ends_word(*it) && *it != ']')
        {
            return Err(ShellError::at(word.end, "a space must follow the closing \""));
        }
        words.push(word);
    }
    Ok(words)
}

/// Returns whether a line ends inside quotes, so that its last word goes on in the next line.
/// `is_continued` says the same of the line before it.
pub fn ends_in_quotes(line: &str, is_continued: bool) -> bool {
    if !line.contains('"') {
        return is_continued;
    }

    let line = if is_continued { Cow::Owned(format!("\"{line}")) } else { Cow::Borrowed(line) };
    split_unfinished(&line).is_ok_and(|words| words.last().is_some_and(|last| last.is_open))
}

/// Returns the lines with their numbers. Those of a value with line breaks become one line.
pub fn joined_lines<'a>(
    lines: impl Iterator<Item = &'a str>,
) -> impl Iterator<Item = (usize, Cow<'a, str>)> {
    let mut lines = (1..).zip(lines);
    std::iter::from_fn(move || {
        let (number, first) = lines.next()?;
        let mut joined = Cow::Borrowed(first);

        let mut is_open = ends_in_quotes(first, false);
        while is_open && let Some((_, next)) = lines.next() {
            joined.to_mut().extend([LINE_BREAK, next]);
            is_open = ends_in_quotes(next, true);
        }
        Some((number, joined))
    })
}

fn ends_word(character: char) -> bool {
    matches!(character, ' ' | '\t') || SEPARATORS.contains(&character)
}

fn read_quoted(
    characters: &mut Peekable<CharIndices<'_>>,
    word: &mut Word,
) -> Result<(), ShellError> {
    word.is_quoted = true;
    while let Some((at, character)) = characters.next() {
        word.text.push(match character {
            '"' => return Ok(()),
            '\\' => unescape(&mut characters.by_ref().map(|(_, it)| it)).ok_or_else(|| {
                ShellError::at(at, r#"the escapes are \", \\, \n, \r, \t and \u{HEX}"#)
            })?,
            other => other,
        });
    }
    word.is_open = true;
    Ok(())
}

/// Reads what follows a backslash.
fn unescape(rest: &mut impl Iterator<Item = char>) -> Option<char> {
    match rest.next()? {
        'n' => Some('\n'),
        'r' => Some('\r'),
        't' => Some('\t'),
        'u' => {
            let digits: String = rest.take_while(|it| *it != '}').collect();
            char::from_u32(u32::from_str_radix(digits.strip_prefix('{')?, 16).ok()?)
        }
        other => Some(other).filter(|it| matches!(it, '"' | '\\')),
    }
}

/// Returns whether a character could control a terminal, or make a text look like another one.
pub(in crate::shell) fn is_dangerous(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
}

/// Returns the text with each dangerous character replaced by its `escape`.
pub(in crate::shell) fn escaped(text: &str, escape: impl Fn(char) -> String) -> Cow<'_, str> {
    if is_printable_ascii(text) || !text.contains(is_dangerous) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        if is_dangerous(character) { out.push_str(&escape(character)) } else { out.push(character) }
    }
    Cow::Owned(out)
}

/// Returns the text in a form that is safe for a terminal.
pub fn printable(text: &str) -> Cow<'_, str> {
    escaped(text, |character| character.escape_default().to_string())
}

/// Returns XML with the same meaning that is safe for a terminal.
pub fn printable_xml(xml: &str) -> Cow<'_, str> {
    escaped(xml, |it| format!("&#x{:x};", u32::from(it)))
}

/// Returns the word that `split` turns into this text.
pub fn quoted(text: &str) -> Cow<'_, str> {
    let is_special = |it: char| {
        it.is_whitespace() || ends_word(it) || is_dangerous(it) || matches!(it, '"' | '\\' | '?')
    };
    // Most values have only these characters, which are much quicker to check.
    let is_usual = |byte: u8| matches!(byte, b'-'..=b':' | b'A'..=b'Z' | b'_' | b'a'..=b'z');
    let is_plain = text.bytes().all(is_usual)
        || !(text.contains(is_special) || text.starts_with(['#', '[']) || text.ends_with(']'));
    if is_plain && !text.is_empty() {
        return Cow::Borrowed(text);
    }
    Cow::Owned(format!("\"{}\"", printable(&text.replace('\\', "\\\\").replace('"', "\\\""))))
}

/// Returns a line that has these words.
pub(in crate::shell) fn line_of(words: &[Word]) -> String {
    let text = |word: &Word| match quoted(&word.text) {
        _ if !word.is_quoted => word.text.clone(),
        plain if plain == word.text => format!("\"{plain}\""),
        escaped => escaped.into_owned(),
    };
    words.iter().map(text).collect::<Vec<_>>().join(" ")
}
