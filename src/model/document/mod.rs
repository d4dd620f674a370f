//! The reader for configuration in a file: XML or JSON, alone or inside the wrappers that other tools
//! save.

pub mod compare;
pub mod confd;
pub mod filter;
pub mod json;
mod malformed_xml;
pub mod nodes;
pub mod patch;
pub mod payload;
#[cfg(any(test, feature = "testing"))]
pub(crate) mod testing;
pub mod xml;

use crate::base::BASE_NAMESPACE;
use crate::base::limits::VALIDATION_ERRORS_MAX;
use crate::base::text::encoding::decode_file;
use crate::base::text::{TextError, line_at};
use crate::datastore::edit::{DefaultOperation, Edit};
pub use crate::document::payload::{Operations, SchemaMismatch};
use crate::document::payload::{read_config, read_config_sharing, read_fitting_config};
use crate::yang::error::DataError;
use crate::yang::json::parse::SkippedMembers;
use crate::yang::path_text;
use crate::yang::print::{PrintProgress, Printer};
use crate::yang::schema::Schema;
use crate::yang::tree::Tree;
use std::io::{self, Write};
use std::sync::Arc;

/// The wrapper of RFC 9195. Its child `CONTENT_DATA` has the data, and the others describe them.
const INSTANCE_DATA_SET: &str = "instance-data-set";
const CONTENT_DATA: &str = "content-data";
/// The names around the data in files of NETCONF, RESTCONF and ConfD.
const WRAPPERS: [&str; 4] = ["config", "data", "rpc-reply", INSTANCE_DATA_SET];
/// The number of wrappers inside each other.
const WRAPPERS_MAX: usize = 3;

/// The reason why a document is not a configuration. It begins with the line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct DocumentError(String);

impl DocumentError {
    fn at(text: &str, offset: usize, reason: &str) -> Self {
        Self(format!("line {}: {reason}", line_at(text, offset)))
    }

    fn from_data_error(text: &str, offset: usize, schema: &Schema, error: &DataError) -> Self {
        let location = error.path.as_ref().map(|path| path_text::print(schema, path) + ": ");
        Self::at(text, offset, &(location.unwrap_or_default() + &error.message))
    }
}

impl From<TextError> for DocumentError {
    fn from(error: TextError) -> Self {
        Self(error.to_string())
    }
}

/// Parses a file with a whole configuration. Operation attributes are not allowed.
pub fn read_document(bytes: &[u8], schema: &Schema) -> Result<Edit, DocumentError> {
    read_text(&decode_file(bytes)?, schema, Operations::Forbidden)
}

/// Parses a configuration file. Entries in XML that equal those in `running` share their memory.
pub fn read_document_sharing(
    bytes: &[u8],
    schema: &Schema,
    running: &Tree,
) -> Result<Edit, DocumentError> {
    read_text_sharing(&decode_file(bytes)?, schema, Operations::Forbidden, running)
}

/// Parses a decoded text like `read_document_sharing`.
pub fn read_text_sharing(
    text: &str,
    schema: &Schema,
    operations: Operations,
    running: &Tree,
) -> Result<Edit, DocumentError> {
    if !text.starts_with('<') {
        return read_text(text, schema, operations);
    }
    xml::read(text, schema, |reader, _| {
        read_config_sharing(reader, schema, operations, Some(running))
    })
}

/// Parses the decoded text of a file.
pub fn read_text(
    text: &str,
    schema: &Schema,
    operations: Operations,
) -> Result<Edit, DocumentError> {
    let content = text.trim_start();
    match content.chars().next() {
        Some('{') => Ok(Edit::from_data(
            schema,
            json::read(text, schema, None)?.as_ref(),
            operations.default_operation(),
        )),
        Some('<') | None => {
            xml::read(text, schema, |reader, _| read_config(reader, schema, operations))
        }
        Some(_) => Err(DocumentError::at(
            text,
            text.len() - content.len(),
            "this is neither XML nor a JSON object",
        )),
    }
}

/// Parses the parts of an XML file that fit the YANG modules. Returns the other parts separately.
///
/// # Errors
/// The document is not well-formed.
pub fn read_fitting(
    bytes: &[u8],
    schema: &Schema,
) -> Result<(Edit, Vec<SchemaMismatch>), DocumentError> {
    xml::read(&decode_file(bytes)?, schema, |reader, text| {
        read_fitting_config(reader, text, schema)
    })
}

/// Parses the parts of an XML or JSON text that fit the YANG modules, and describes the first others.
pub fn read_fitting_document(
    text: &str,
    schema: &Schema,
) -> Result<(Edit, Vec<String>), DocumentError> {
    if !text.trim_start().starts_with('{') {
        let (edit, mismatches) = read_fitting(text.as_bytes(), schema)?;
        return Ok((
            edit,
            mismatches
                .iter()
                .take(VALIDATION_ERRORS_MAX)
                .map(|it| format!("{}: {}", it.path, it.reason))
                .collect(),
        ));
    }
    // The addresses of the skipped members must lie in this text.
    let text = &*malformed_xml::without_last_commas(text);
    let skipped = SkippedMembers::default();
    let edit = Edit::from_data(
        schema,
        json::read(text, schema, Some(&skipped))?.as_ref(),
        DefaultOperation::Merge,
    );
    let line = |(address, error): &(usize, DataError)| {
        DocumentError::at(text, address.saturating_sub(text.as_ptr().addr()), &error.message).0
    };
    Ok((edit, skipped.take().iter().take(VALIDATION_ERRORS_MAX).map(line).collect()))
}

/// Parses the content of a `<config>` element. Operation attributes are allowed.
pub fn read_fragment(xml: &str, schema: &Schema) -> Result<Edit, DocumentError> {
    let operations = Operations::Allowed(DefaultOperation::Merge);
    let read = xml::read(xml, schema, |reader, _| read_config(reader, schema, operations));
    // No user sees this text, so its lines mean nothing.
    read.map_err(|DocumentError(it)| {
        DocumentError(it.split_once(": ").unwrap_or_default().1.to_owned())
    })
}

/// Returns `tree` as a configuration file that `read_document` can read.
pub fn write_document(schema: &Arc<Schema>, tree: &Tree) -> Vec<u8> {
    let mut text = Vec::new();
    // A vector takes all bytes.
    stream_document(schema, tree, &mut text).unwrap_or_default();
    text
}

/// Writes the same file in chunks.
pub fn stream_document(schema: &Arc<Schema>, tree: &Tree, out: &mut dyn Write) -> io::Result<()> {
    let mut printer = Printer::new(Arc::clone(schema), tree);
    let mut piece = format!("<config xmlns=\"{BASE_NAMESPACE}\">").into_bytes();
    while printer.fill(&mut piece, 64 << 10) == PrintProgress::More {
        out.write_all(&piece)?;
        piece.clear();
    }

    piece.extend_from_slice(b"</config>\n");
    out.write_all(&piece)
}

#[cfg(test)]
mod tests {
    use super::read_fitting;
    use crate::yang::libyang::compile_for_test;

    #[test]
    fn the_reason_for_the_log_repeats_no_value() {
        let model = r#"module t { yang-version 1.1; namespace "urn:t"; prefix t;
            leaf n { type uint8; } leaf e { type enumeration { enum a; } } leaf b { type bits { bit a; } } }"#;
        let schema = compile_for_test(&[("t", model)]);
        let text = "<data xmlns='urn:t'><n>47110</n><e>47110</e><b>a 47110</b><x>47110</x></data>";

        let (_, mismatches) = read_fitting(text.as_bytes(), &schema).unwrap();
        let reasons = Vec::from_iter(mismatches.iter().map(|it| &*it.logged_reason));
        let expected = [
            "the value is out of range",
            "the value is not in the enumeration",
            "the value is not valid",
            "there is no node x here",
        ];
        assert_eq!(reasons, expected);
    }

    /// The error of an entry is found at its end.
    #[test]
    fn an_entry_without_its_key_is_set_aside_as_a_whole() {
        let model = r#"module t { yang-version 1.1; namespace "urn:t"; prefix t;
            list l { key k; leaf k { type string; } leaf v { type string; } } }"#;
        let schema = compile_for_test(&[("t", model)]);
        let entry = "<l><v>1</v></l>";
        let text = format!("<data xmlns='urn:t'><l><k>a</k></l>{entry}<l><k>b</k></l></data>");
        let (edit, mismatches) = read_fitting(text.as_bytes(), &schema).unwrap();
        let [mismatch] = &*mismatches else { panic!("{mismatches:#?}") };
        assert_eq!((edit.nodes.len(), &*mismatch.xml), (2, entry));
    }

    /// `old` is not defined any more, and a data converter can write the same container twice.
    #[test]
    fn empty_containers_do_not_contradict_their_siblings() {
        let model = r#"module t { yang-version 1.1; namespace "urn:t"; prefix t;
            leaf other { type string; } container label { leaf text { type string; } }
            choice how { leaf a { type string; } container c { leaf d { type string; } } } }"#;
        let schema = compile_for_test(&[("t", model)]);
        let text = "<data xmlns='urn:t'><other>keep</other><a>1</a><c><old>x</old></c>\
                    <label/><label><text>t</text></label></data>";
        let (edit, mismatches) = read_fitting(text.as_bytes(), &schema).unwrap();
        assert_eq!((edit.nodes.len(), mismatches.len()), (3, 1), "{mismatches:#?}");
    }
}
