//! The digest of a request. With it, the agent distinguishes a repeated request from another
//! request with the same name.

use quorate_model::base::ids::RequestDigest;
use quorate_model::request::passwords::CLEAR;
use quorate_model::xml::{Event, Reader, is_white_space};
use quorate_model::yang::types::rename_prefixes;
use sha2::{Digest as _, Sha256};

/// The markers before the parts of a request in the hashed text. XML does not allow these
/// characters, so no text can be mistaken for another part.
const NAMESPACE: &str = "\u{1}";
const ELEMENT: &str = "\u{2}";
const ATTRIBUTE: &str = "\u{3}";
const VALUE: &str = "\u{4}";
const TEXT: &str = "\u{5}";
const END: &str = "\u{6}";

/// Returns the digest of the content of a valid `<rpc>`: its elements with their attributes and
/// texts.
///
/// The digest ignores the attributes of `<rpc>` itself, except `member`, prefixes of elements and attributes, the
/// order of attributes, comments, and white space between elements. Values are hashed as they are
/// written, with the namespaces of the prefixes in them, because a value can be the name of an
/// identity. A `<commit>` does not contain the changes, so two commits have the same digest even if
/// the candidate has changed. The same holds for requests that differ only in a password in clear
/// text.
pub(super) fn request_digest(message: &[u8], member: Option<&str>) -> RequestDigest {
    let mut hash = Sha256::new();
    let mut put = |part: &str, text: &str| {
        hash.update(part);
        hash.update(text);
    };
    member.into_iter().for_each(|member| put(VALUE, member));
    let Ok(mut reader) = Reader::new(message) else { return RequestDigest::default() };
    let mut has_no_child = false;
    // The message was parsed before, so this loop ends without an error.
    while let Ok(event @ (Event::Start | Event::Text | Event::End)) = reader.next() {
        match event {
            Event::Start => {
                put(NAMESPACE, reader.namespace().unwrap_or_default());
                put(ELEMENT, reader.name());
                if reader.has_attributes() && reader.depth() > 1 {
                    put_attributes(&reader, &mut put);
                }
            }
            Event::Text if is_white_space(reader.text()) => continue,
            // With a digest of a password in clear text, guesses could be tested fast.
            Event::Text if reader.text().starts_with(CLEAR) => put(TEXT, CLEAR),
            Event::Text => {
                put(TEXT, reader.text());
                rename_prefixes(reader.text(), |prefix| {
                    put(NAMESPACE, reader.scope().namespace(prefix)?);
                    None
                });
            }
            // White space is the value of an element that contains nothing else.
            Event::End if has_no_child && is_white_space(reader.text()) => {
                put(TEXT, reader.text());
                put(END, "");
            }
            Event::End | Event::Eof => put(END, ""),
        }
        has_no_child = event == Event::Start;
    }
    let digest: [u8; 32] = hash.finalize().into();
    RequestDigest(digest.first_chunk().copied().unwrap_or_default())
}

fn put_attributes(reader: &Reader<'_>, put: &mut impl FnMut(&str, &str)) {
    let all = reader.attributes();
    let mut all: Vec<(&str, &str, &str)> = all
        .map(|attribute| (attribute.namespace.unwrap_or_default(), attribute.name, attribute.value))
        .collect();
    all.sort_unstable();
    for (namespace, name, value) in all {
        put(NAMESPACE, namespace);
        put(ATTRIBUTE, name);
        put(VALUE, value);
    }
}

#[cfg(test)]
mod tests {
    use super::request_digest;

    #[track_caller]
    fn check(one: &str, other: &str, is_same: bool) {
        let digest = |inner: &str| {
            request_digest(format!("<rpc xmlns='b' message-id='1'>{inner}</rpc>").as_bytes(), None)
        };
        assert_eq!(digest(one) == digest(other), is_same, "{one} {other}");
    }

    #[test]
    fn the_notation_of_a_request_does_not_change_its_digest() {
        check("<a><b>1</b></a>", "\n <a >\n  <b>1</b><!-- x -->\n </a>\n", true);
        check("<a><b/></a>", "<p:a xmlns:p='b'><b xmlns='b'></b></p:a>", true);
        check("<a x='1' y='2'/>", "<a y='2' x='1'/>", true);
        check("<a xmlns:p='u' p:x='1'/>", "<a xmlns:q='u' q:x='&#49;'/>", true);
        check("<a>x&lt;y</a>", "<a><![CDATA[x<y]]></a>", true);
        let rpc = |attributes: &str| {
            request_digest(format!("<rpc {attributes}><a/></rpc>").as_bytes(), None)
        };
        assert_eq!(rpc("message-id='1'"), rpc("age='7' message-id='2'"));
    }

    #[test]
    fn the_content_of_a_request_changes_its_digest() {
        for (one, other) in [
            ("<commit/>", "<commit><confirmed/></commit>"),
            ("<a>1</a>", "<a>2</a>"),
            ("<a>1</a>", "<a> 1</a>"),
            ("<a> </a>", "<a/>"),
            ("<a><b/> </a>", "<a><b> </b></a>"),
            ("<a/>", "<a xmlns='u'/>"),
            ("<a x='1'/>", "<a x='2'/>"),
            ("<a x='1'/>", "<a xmlns:p='u' p:x='1'/>"),
            ("<a><b/><c/></a>", "<a><b><c/></b></a>"),
            ("<a>bc</a>", "<ab>c</ab>"),
            ("<a xmlns:p='u'>p:i</a>", "<a xmlns:p='v'>p:i</a>"),
        ] {
            check(one, other, false);
        }
        check("<a>$0$one</a>", "<a>$0$other</a>", true);
    }
}
