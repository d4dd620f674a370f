//! Splits the text of a module into tokens (RFC 7950, 6.1).

use std::borrow::Cow;
use std::ops::Range;

/// The kind of a token (RFC 7950, 6.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::yang::libyang) enum TokenKind {
    Word,
    SingleQuoted,
    DoubleQuoted,
    /// A `+` between two quoted strings.
    Plus,
    Semicolon,
    Open,
    Close,
}

pub(in crate::yang::libyang) struct YangToken {
    pub(in crate::yang::libyang) kind: TokenKind,
    /// The range in the text, including quotes.
    pub(in crate::yang::libyang) range: Range<usize>,
}

/// Splits a text into tokens and comments.
pub(in crate::yang::libyang) struct Lexer<'t> {
    text: &'t str,
    at: usize,
    /// True if the last token was a quoted string, so that `+` may follow.
    after_string: bool,
}

impl<'t> Lexer<'t> {
    pub(in crate::yang::libyang) fn new(text: &'t str) -> Self {
        Self { text, at: 0, after_string: false }
    }

    fn rest(&self) -> &'t str {
        self.text.get(self.at..).unwrap_or_default()
    }

    /// Advances by `length` bytes and returns their range.
    fn take(&mut self, length: usize) -> Range<usize> {
        let start = self.at;
        self.at = start.saturating_add(length).min(self.text.len());
        start..self.at
    }

    /// Skips white space and at most one comment, and returns the range of the comment. Returns
    /// `None` if the comment has no end.
    pub(in crate::yang::libyang) fn skip_to_token(&mut self) -> Option<Option<Range<usize>>> {
        let rest = self.rest();
        self.take(rest.len() - rest.trim_ascii_start().trim_start().len());
        let rest = self.rest();
        if rest.starts_with("//") {
            return Some(Some(self.take(rest.find('\n').unwrap_or(rest.len()))));
        }
        match rest.strip_prefix("/*") {
            Some(comment) => Some(Some(self.take(comment.find("*/")?.saturating_add(4)))),
            None => Some(None),
        }
    }

    /// Returns the token that begins here, or `Some(None)` at the end of the text. Returns `None`
    /// if a string has no end.
    pub(in crate::yang::libyang) fn token(&mut self) -> Option<Option<YangToken>> {
        let rest = self.rest();
        let Some(first) = rest.chars().next() else { return Some(None) };
        let (kind, length) = match first {
            ';' => (TokenKind::Semicolon, 1),
            '{' => (TokenKind::Open, 1),
            '}' => (TokenKind::Close, 1),
            '+' if self.after_string => (TokenKind::Plus, 1),
            '\'' => (TokenKind::SingleQuoted, rest.get(1..)?.find('\'')?.saturating_add(2)),
            '"' => (TokenKind::DoubleQuoted, double_quoted(rest)?),
            _ => (TokenKind::Word, word(rest)),
        };
        self.after_string = matches!(kind, TokenKind::SingleQuoted | TokenKind::DoubleQuoted);
        Some(Some(YangToken { kind, range: self.take(length) }))
    }
}

/// Returns the length of the string in double quotes at the beginning of `text`.
fn double_quoted(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let mut at = 1;
    loop {
        at += memchr::memchr2(b'"', b'\\', bytes.get(at..)?)?;
        if bytes.get(at) == Some(&b'"') {
            return Some(at + 1);
        }

        // Skip the backslash and the character that it escapes.
        at += 2;
    }
}

/// Returns the length of the unquoted string at the beginning of `text`.
fn word(text: &str) -> usize {
    let ends = |(at, c): &(usize, char)| {
        let rest = || text.get(*at..).unwrap_or_default();
        c.is_whitespace()
            || matches!(c, ';' | '{' | '}')
            || *c == '/' && *at > 0 && (rest().starts_with("//") || rest().starts_with("/*"))
    };
    let plain = text
        .bytes()
        .take_while(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b':'))
        .count();
    let rest = text.get(plain..).unwrap_or_default().char_indices();
    rest.map(|(at, c)| (plain + at, c)).find(ends).map_or(text.len(), |(at, _)| at)
}

/// Returns the value of a word, or of a string in quotes.
pub(in crate::yang::libyang) fn string_value(token: &str) -> Cow<'_, str> {
    let inside = |quote| token.strip_prefix(quote)?.strip_suffix(quote);
    inside('"').map_or_else(|| inside('\'').unwrap_or(token).into(), |text| unescaped(text).into())
}

/// Returns the value of a string in double quotes (RFC 7950, 6.1.3). Other backslashes stand for
/// themselves (RFC 6020).
fn unescaped(text: &str) -> String {
    let mut characters = text.chars().peekable();
    let mut value = String::new();
    while let Some(character) = characters.next() {
        let next = characters.peek().copied().filter(|_| character == '\\');
        let escaped = next.and_then(|next| match next {
            'n' => Some('\n'),
            't' => Some('\t'),
            '"' | '\\' => Some(next),
            _ => None,
        });
        if escaped.is_some() {
            characters.next();
        }
        value.push(escaped.unwrap_or(character));
    }
    value
}
