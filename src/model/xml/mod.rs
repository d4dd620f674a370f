//! Reads and writes XML 1.0 with namespaces. Documents with a document type declaration are
//! rejected, and only the five predefined entities are known.

mod attributes;
mod characters;
mod copy;
pub(crate) mod element;
pub(crate) mod reader;
mod scope;
pub mod writer;

pub use reader::{Attribute, ElementContent, Event, Reader, XmlError};
pub use scope::Scope;
pub use writer::Writer;

/// The namespace of the prefix `xml`.
pub(crate) const XML_NAMESPACE: &str = "http://www.w3.org/XML/1998/namespace";
/// The namespace of the prefix `xmlns`, which cannot be declared.
const XMLNS_NAMESPACE: &str = "http://www.w3.org/2000/xmlns/";

/// Returns whether the text contains only XML white space (XML 1.0, 2.3).
pub fn is_white_space(text: &str) -> bool {
    text.bytes().all(characters::is_space)
}

/// Returns the text without XML white space at its beginning and end.
pub fn trim(text: &str) -> &str {
    // This also removes form feeds, which XML does not allow anywhere.
    text.trim_ascii()
}

/// Returns the offset of the first character that XML does not allow (XML 1.0, 2.2).
pub fn first_forbidden(text: &str) -> Option<usize> {
    characters::first_forbidden(text)
}

/// Returns whether the text is a name without a colon (Namespaces in XML, 3).
pub(crate) fn is_ncname(text: &str) -> bool {
    characters::is_ncname(text)
}
