//! Finds the configuration in an XML file.

use super::{CONTENT_DATA, DocumentError, INSTANCE_DATA_SET, WRAPPERS, WRAPPERS_MAX};
use crate::base::BASE_NAMESPACE;
use crate::base::memory::growth;
use crate::document::payload::PayloadError;
use crate::xml::{Event, Reader, XmlError, is_white_space};
use crate::yang::schema::Schema;
use std::borrow::Cow;

/// A file can have several top-level elements, so it gets a root. That adds no line.
const ROOT: &str = "<quorate-file>";
const ROOT_END: &str = "</quorate-file>";
/// A shorter export gets that root too, which gives clearer errors about its end.
const COPIED_BYTES_MAX: usize = 1 << 20;

/// Calls `content` with a reader in front of the top-level nodes, and with the text of this reader.
pub fn read<T>(
    text: &str,
    schema: &Schema,
    content: impl FnOnce(&mut Reader<'_>, &[u8]) -> Result<T, PayloadError>,
) -> Result<T, DocumentError> {
    let text = with_root(text)?;
    let malformed = |error| describe(&text, error);
    let start = data_start(&text, schema).map_err(malformed)?;
    let mut reader = Reader::new(text.as_bytes()).map_err(malformed)?;
    let mut set_depth = None;
    while reader.position() < start {
        if reader.next().map_err(malformed)? == Event::Start && reader.name() == INSTANCE_DATA_SET {
            set_depth = Some(reader.depth());
        }
    }
    let data = content(&mut reader, text.as_bytes()).map_err(|error| match error {
        PayloadError::Xml(error) => malformed(error),
        PayloadError::Data(error) => {
            DocumentError::from_data_error(&text, reader.position(), schema, &error)
        }
    })?;
    loop {
        let is_in_set = Some(reader.depth()) == set_depth;
        match next_content(&mut reader).map_err(malformed)? {
            Event::Eof => return Ok(data),
            Event::End => {}
            Event::Start if is_in_set && reader.name() != CONTENT_DATA => {
                reader.skip().map_err(malformed)?
            }
            Event::Start | Event::Text => {
                let reason = "there is more content after the end of the configuration";
                return Err(DocumentError::at(&text, reader.position(), reason));
            }
        }
    }
}

/// Returns the text inside `ROOT`, without its declaration and the end mark of NETCONF 1.0.
fn with_root(text: &str) -> Result<Cow<'_, str>, DocumentError> {
    // An export has a root already, and a full agent has no memory for a copy of it.
    let is_export = text.starts_with(&format!("<config xmlns=\"{BASE_NAMESPACE}\">"))
        && text.trim_end().ends_with("</config>");
    if is_export && text.len() > COPIED_BYTES_MAX {
        return Ok(text.into());
    }

    let declared = crate::base::text::encoding::at_declaration(text);
    let content = declared.and_then(|(xml, _)| xml.split_once("?>")).map_or(text, |(_, rest)| rest);

    growth::take(text.len()).map_err(|refusal| DocumentError(refusal.to_string()))?;
    let lines: String = text.strip_suffix(content).unwrap_or_default().matches('\n').collect();
    Ok([ROOT, &lines, content.trim_end().trim_end_matches("]]>]]>"), ROOT_END].concat().into())
}

/// Returns the position after the start tag of the innermost wrapper.
fn data_start(text: &str, schema: &Schema) -> Result<usize, XmlError> {
    let mut reader = Reader::new(text.as_bytes())?;
    reader.next()?;
    let mut start = reader.position();
    for _ in 0..WRAPPERS_MAX {
        let is_wrapper = next_content(&mut reader)? == Event::Start
            && WRAPPERS.contains(&reader.name())
            && schema.child(None, reader.namespace().or(Some("")), reader.name()).found().is_none();
        if !is_wrapper || reader.name() == INSTANCE_DATA_SET && !find_content_data(&mut reader)? {
            break;
        }
        start = reader.position();
    }
    Ok(start)
}

fn find_content_data(reader: &mut Reader<'_>) -> Result<bool, XmlError> {
    while next_content(reader)? == Event::Start {
        if reader.name() == CONTENT_DATA {
            return Ok(true);
        }
        reader.skip()?;
    }
    Ok(false)
}

/// Returns the next event that is not white space.
fn next_content(reader: &mut Reader<'_>) -> Result<Event, XmlError> {
    match reader.next()? {
        Event::Text if is_white_space(reader.text()) => reader.next(),
        event @ (Event::Start | Event::Text | Event::End | Event::Eof) => Ok(event),
    }
}

fn describe(text: &str, error: XmlError) -> DocumentError {
    let (position, reason) = match error {
        XmlError::Limit { position, what, max } => (position, format!("more than {max} {what}")),
        XmlError::Malformed { position, .. } if position + ROOT_END.len() >= text.len() => {
            (position, "not well-formed: the text ends inside an element".to_owned())
        }
        XmlError::Malformed { position, reason } => (
            position,
            format!("not well-formed: {}", reason.replace(&format!("`{ROOT_END}`"), "no end tag")),
        ),
    };
    DocumentError::at(text, position, &reason)
}
