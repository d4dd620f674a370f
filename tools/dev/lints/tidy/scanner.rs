//! Separates Rust code from its comments and literals.

/// Replaces comments, strings and characters by blanks. Keeps the line breaks.
pub(crate) fn blank(text: &str) -> String {
    code_and_comments(text).0
}

/// Returns the code and the comments of a text. Both have the line breaks of the text. Strings and
/// characters are in neither.
pub(crate) fn code_and_comments(text: &str) -> (String, String) {
    let mut out = String::with_capacity(text.len());
    let mut comments = String::new();
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        let comment = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if rest.starts_with("/*") {
            rest.find("*/").map_or(rest.len(), |at| at + 2)
        } else {
            0
        };
        let skipped = if comment > 0 {
            comment
        } else if let Some(raw) = raw_string(rest) {
            raw
        } else if c == '"' {
            quoted(rest, '"')
        } else if c == '\'' {
            character(rest)
        } else {
            0
        };
        let (part, after) = rest.split_at(skipped.max(c.len_utf8()));
        let ends = part.chars().filter(|c| *c == '\n');
        if skipped == 0 {
            out.push(c);
        } else {
            out.extend(ends.clone());
            out.push(' ');
        }
        if comment > 0 {
            comments.push_str(part);
        } else {
            comments.extend(ends);
        }
        rest = after;
    }
    (out, comments)
}

/// Returns the length of the raw string at the start of the text.
fn raw_string(text: &str) -> Option<usize> {
    let after = text.strip_prefix("br").or_else(|| text.strip_prefix('r'))?;
    let hashes = after.len() - after.trim_start_matches('#').len();
    let start = text.len() - after.len() + hashes + 1;
    after[hashes..].starts_with('"').then_some(())?;
    let end = format!("\"{}", "#".repeat(hashes));
    Some(text[start..].find(&end).map_or(text.len(), |at| start + at + end.len()))
}

/// Returns the length of the quoted text at the start of the text.
fn quoted(text: &str, quote: char) -> usize {
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            c if c == quote => return at + 1,
            _ => {}
        }
    }
    text.len()
}

/// Returns the length of the character literal at the start of the text, or 0 for a lifetime.
fn character(text: &str) -> usize {
    let mut chars = text.chars().skip(1);
    match (chars.next(), chars.next()) {
        (Some('\\'), _) => quoted(text, '\''),
        (Some(c), Some('\'')) => 2 + c.len_utf8(),
        _ => 0,
    }
}
