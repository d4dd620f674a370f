//! Repairs two errors of published modules that libyang tolerates: no space after an operator, as in
//! `"a or" + "b"`, and a character in a pattern that should be escaped, or should not.

use super::lexer::{OPERATOR_NAMES, XpathLexer, XpathToken};
use crate::yang::types::xsd_regex;

/// The number of errors that are repaired in one expression.
const REPAIRS_MAX: usize = 256;

/// Returns the expression without these errors, unless it has other tokens that are not valid.
pub(in crate::yang::xpath) fn repaired(text: &str) -> Option<String> {
    let mut text = text.to_owned();
    for _ in 0..REPAIRS_MAX {
        let Some((range, replacement)) = first_error(&text)? else { return Some(text) };
        text.replace_range(range, &replacement);
    }
    None
}

fn first_error(text: &str) -> Option<Option<(std::ops::Range<usize>, String)>> {
    // `open` has the token before each open parenthesis.
    let (mut lexer, mut open, mut last) = (XpathLexer::new(text), Vec::new(), XpathToken::End);
    loop {
        let (at, token) = match lexer.next() {
            Ok((_, XpathToken::End)) => return Some(None),
            Ok(next) => next,
            Err(error) => {
                let rest = text.get(error.position..)?;
                let end =
                    error.position + OPERATOR_NAMES.iter().find(|it| rest.starts_with(**it))?.len();
                return Some(Some((end..end, " ".to_owned())));
            }
        };
        if token == XpathToken::Symbol("(") {
            open.push(last);
        } else if token == XpathToken::Symbol(")") {
            open.pop();
        } else if let (
            XpathToken::Literal(pattern),
            XpathToken::Symbol(","),
            Some(XpathToken::Function("re-match")),
        ) = (token, last, open.last())
            && xsd_regex::translate(pattern).is_none()
        {
            return Some(escaped(pattern))
                .filter(|it| it != pattern)
                .map(|it| Some((at + 1..at + 1 + pattern.len(), it)));
        }
        last = token;
    }
}

/// Returns a pattern of Perl's syntax with the escapes that XML Schema requires and allows.
fn escaped(pattern: &str) -> String {
    let (mut written, mut rest) = (String::new(), pattern.chars().peekable());
    // In a class: whether a range can begin at the last character, and whether one ends at the next.
    let (mut in_class, mut can_begin, mut is_in_range) = (false, false, false);
    while let Some(character) = rest.next() {
        let is_hyphen = in_class && character == '-' && can_begin && rest.peek() != Some(&']');
        let mut is_single = in_class;
        match character {
            '\\' => {
                is_single &= rest.peek().is_some_and(char::is_ascii_punctuation);
                written.extend(
                    rest.peek()
                        .filter(|it| it.is_alphanumeric() || r"\|.?*+(){}-[]^".contains(**it))
                        .map(|_| '\\'),
                );
                written.extend(rest.next());
            }
            '[' | ']' if in_class == (character == ']') => {
                in_class = !in_class;
                written.push(character);
            }
            '[' | ']' => written.extend(['\\', character]),
            '-' if in_class && !is_hyphen => written.push_str(r"\-"),
            _ => written.push(character),
        }
        (can_begin, is_in_range) = (is_single && !is_hyphen && !is_in_range, is_hyphen);
    }
    written
}
