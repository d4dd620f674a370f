//! Parses the text between `<` and `>` of a start tag (XML 1.0, 3.1 and 3.3.3) and of an XML
//! declaration (2.8).

use super::characters;
use memchr::{memchr, memchr3};
use std::borrow::Cow;

/// Returns name and text of the element at the beginning of `source`, if it is a plain element: no
/// attributes, no prefix, no child elements and no references. Most elements of a large message are
/// plain. `source` must not contain a carriage return.
///
/// quick-xml visits each byte of such an element several times, which would take most of the time
/// of reading.
pub(super) fn plain_element(source: &str) -> Option<(&str, &str)> {
    let tag = source.strip_prefix('<')?;
    let name_len = tag.bytes().position(|byte| !characters::is_ascii_in_name(byte))?;
    let (name, behind) = tag.split_at_checked(name_len)?;
    let content = behind.strip_prefix('>')?;
    let text_len = memchr3(b'<', b'&', b'>', content.as_bytes())?;
    let (text, end) = content.split_at_checked(text_len)?;
    let is_plain = name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && end.strip_prefix("</")?.strip_prefix(name)?.starts_with('>');
    is_plain.then_some((name, text))
}

/// Splits the content of a start tag into the name and the rest.
pub(super) fn split_name(content: &str) -> (&str, &str) {
    let end = content.bytes().position(characters::is_space).unwrap_or(content.len());
    content.split_at_checked(end).unwrap_or((content, ""))
}

/// Splits the content of a start tag into prefix, local name and the rest. Returns `None` if the
/// name is not valid.
pub(super) fn split_tag(content: &str) -> Option<(&str, &str, &str)> {
    let end = content.bytes().position(|byte| !characters::is_ascii_in_name(byte));
    if end.is_none() && characters::is_ncname(content) {
        return Some(("", content, ""));
    }
    let (name, rest) = split_name(content);
    let (prefix, name) = split_qname(name)?;
    Some((prefix, name, rest))
}

/// Splits `text` at the first `separator`, which is an ASCII character.
fn split_at(text: &str, separator: u8) -> Option<(&str, &str)> {
    let (before, rest) = text.split_at_checked(memchr(separator, text.as_bytes())?)?;
    Some((before, rest.get(1..)?))
}

/// Splits a qualified name into its prefix, which may be empty, and its local name. Returns `None`
/// if the name is not valid.
pub(super) fn split_qname(name: &str) -> Option<(&str, &str)> {
    let (prefix, local) = match split_at(name, b':') {
        Some((prefix, local)) if characters::is_ncname(prefix) => (prefix, local),
        Some(_) => return None,
        None => ("", name),
    };
    characters::is_ncname(local).then_some((prefix, local))
}

/// Removes the next `name="value"` from the beginning of `rest`, and returns name and raw value.
/// Returns `None` if only white space is left. The error is the reason why the tag is not
/// well-formed.
pub(super) fn next_attribute<'a>(
    rest: &mut &'a str,
) -> Result<Option<(&'a str, &'a str)>, &'static str> {
    let trimmed = super::trim(rest);
    if trimmed.is_empty() {
        *rest = trimmed;
        return Ok(None);
    }
    if !rest.starts_with([' ', '\t', '\n', '\r']) {
        return Err("there is no white space before an attribute");
    }
    let (name, after) = split_at(trimmed, b'=').ok_or("an attribute has no value")?;
    let after = super::trim(after);
    let quote = after.bytes().next().filter(|first| matches!(first, b'"' | b'\''));
    let quote = quote.ok_or("the value of an attribute is not quoted")?;
    let (value, after) = after
        .get(1..)
        .and_then(|open| split_at(open, quote))
        .ok_or("the value of an attribute has no closing quote")?;
    *rest = after;
    Ok(Some((super::trim(name), value)))
}

/// Returns the value of an attribute with references resolved and white space normalized (3.3.3).
/// The error is the reason why the value is not well-formed.
pub(super) fn value(written: &str) -> Result<Cow<'_, str>, &'static str> {
    let special = |word: characters::Word| word.has(b'&') | word.has(b'<') | word.has_below(b' ');
    if !characters::any(written.as_bytes(), special) {
        return Ok(Cow::Borrowed(written));
    }
    let mut value = String::with_capacity(written.len());
    let mut rest = written;
    while let Some(at) = rest.find(['&', '<', '\t', '\n', '\r']) {
        let (clean, special) =
            rest.split_at_checked(at).ok_or("the value of an attribute is not well-formed")?;
        value.push_str(clean);
        if let Some(after) = special.strip_prefix('&') {
            let (name, after) = after.split_once(';').ok_or("a reference has no semicolon")?;
            value.push(characters::reference(name).ok_or("a reference to an unknown entity")?);
            rest = after;
        } else if special.starts_with('<') {
            return Err("the value of an attribute contains <");
        } else {
            value.push(' ');
            rest = special
                .strip_prefix("\r\n")
                .or_else(|| special.get(1..))
                .ok_or("the value of an attribute is not well-formed")?;
        }
    }
    value.push_str(rest);
    Ok(Cow::Owned(value))
}

/// Checks the text between the question marks of an XML declaration. The error is the reason why
/// the declaration is rejected.
pub(super) fn check_declaration(content: &str) -> Result<(), &'static str> {
    const MALFORMED: &str = "the XML declaration is not well-formed";
    let (_, mut rest) = split_name(content);
    let mut expected = ["version", "encoding", "standalone"].iter();
    let mut first = true;
    while let Some((name, value)) = next_attribute(&mut rest)? {
        if !expected.any(|expected| *expected == name) || first != (name == "version") {
            return Err(MALFORMED);
        }
        first = false;
        match name {
            "version" if value.strip_prefix("1.").is_some_and(is_number) => {}
            "encoding"
                if ["utf-8", "utf8", "us-ascii", "ascii"]
                    .iter()
                    .any(|it| value.eq_ignore_ascii_case(it)) => {}
            "encoding" => return Err("the encoding is not UTF-8"),
            "standalone" if matches!(value, "yes" | "no") => {}
            _ => return Err(MALFORMED),
        }
    }
    if first { Err("the XML declaration has no version") } else { Ok(()) }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
