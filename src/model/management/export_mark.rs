//! The lines with which an export names the member whose node-local data it contains, and says that it
//! is partial. They are comments, or metadata in JSON (RFC 7952), so that readers of files ignore them.

use serde_json::json;

const PHRASE: &str = "with the node-local data of member ";
const ANNOTATION: &str = "\"quorate-cluster:member\"";
const PARTIAL_ANNOTATION: &str = "\"quorate-cluster:partial\"";

/// The number of lines at the beginning of a text among which the mark counts.
const HEAD_LINES: usize = 10;

/// The same in bytes, for the message of a request.
const HEAD_BYTES: usize = 2048;

/// Says that an export is partial.
pub const PARTIAL: &str =
    "this export is partial: it lacks what the access rules hide from this user";

/// A reply in XML declares this namespace if it is partial. Parsers show no attribute or child for that,
/// and ncclient keeps it when it cuts the data out of the reply.
pub const PARTIAL_NAMESPACE: &str = "urn:quorate:partial";

/// The prefix that is declared for it.
pub const PARTIAL_PREFIX: &str = "partial";

/// A partial reply in JSON begins with this text. Its mark is the tab, because an annotation would
/// change what clients parse.
pub const PARTIAL_JSON_START: &str = "{\"ietf-restconf:data\":\t";

/// The marks of one export.
#[derive(Debug, Clone, Copy)]
pub struct ExportMarks<'a> {
    /// The member whose node-local data it has.
    pub member: Option<&'a str>,
    pub is_partial: bool,
}

impl ExportMarks<'_> {
    /// Returns the lines for commands and for text with braces.
    pub fn in_text(self) -> Vec<String> {
        self.phrases().map(|phrase| format!("# {phrase}")).collect()
    }

    /// Returns the lines for XML.
    pub fn in_xml(self) -> Vec<String> {
        // A comment must not contain two hyphens in a row.
        self.phrases()
            .map(|phrase| format!("<!-- {} -->", phrase.replace("--", "-\\u002d")))
            .collect()
    }

    /// Returns the first member of the outermost JSON object, if there is a mark.
    pub fn in_json(self) -> Option<String> {
        let member = self.member.map(|name| format!("{ANNOTATION}: {}", json!(name)));
        let partial = self.is_partial.then(|| format!("{PARTIAL_ANNOTATION}: true"));
        let annotations = Vec::from_iter(member.into_iter().chain(partial)).join(", ");
        (!annotations.is_empty()).then(|| format!("\"@\": {{{annotations}}}"))
    }

    fn phrases(self) -> impl Iterator<Item = String> {
        let member = self.member.map(|name| format!("{PHRASE}{}", json!(name)));
        member.into_iter().chain(self.is_partial.then(|| PARTIAL.to_owned()))
    }
}

/// Returns the member that a text names, also after another tool has indented it anew.
pub fn marked_member(text: &str) -> Option<String> {
    let is_json = text.trim_start().starts_with('{');
    let is_xml = text.trim_start().starts_with('<');

    let rest = text.lines().take(HEAD_LINES).find_map(|line| {
        if is_json {
            line.split_once(ANNOTATION)?.1.trim_start().strip_prefix(':')
        } else if is_xml {
            line.split("<!-- ").skip(1).find_map(|comment| comment.strip_prefix(PHRASE))
        } else {
            line.trim_start().strip_prefix("# ")?.strip_prefix(PHRASE)
        }
    })?;
    serde_json::Deserializer::from_str(rest).into_iter().next()?.ok()
}

/// Returns whether a text says that it is partial.
pub fn is_marked_partial(text: &str) -> bool {
    text.lines().take(HEAD_LINES).any(has_partial_mark)
}

fn has_partial_mark(text: &str) -> bool {
    let marks = [
        format!("# {PARTIAL}"),
        format!("<!-- {PARTIAL}"),
        PARTIAL_ANNOTATION.to_owned(),
        format!("=\"{PARTIAL_NAMESPACE}\""),
        PARTIAL_JSON_START.to_owned(),
    ];
    marks.iter().any(|mark| text.contains(mark))
}

/// Returns the member that the export in a request names.
pub fn marked_in_request(message: &[u8]) -> Option<String> {
    let head = head_of(message);
    // Few requests have a mark, and each edit comes here.
    memchr::memchr2(b'!', b'@', head)?;
    marked_member(&String::from_utf8_lossy(head))
}

/// Returns whether the export or the reply in a request says that it is partial.
pub fn is_partial_in_request(message: &[u8]) -> bool {
    // The envelope can have any number of lines.
    has_partial_mark(&String::from_utf8_lossy(head_of(message)))
}

fn head_of(message: &[u8]) -> &[u8] {
    message.get(..HEAD_BYTES).unwrap_or(message)
}

#[cfg(test)]
mod tests {
    use super::{ExportMarks, marked_member};

    fn marks(name: &str) -> ExportMarks<'_> {
        ExportMarks { member: Some(name), is_partial: true }
    }

    fn text_mark(name: &str) -> String {
        marks(name).in_text().join("\n")
    }

    fn xml_mark(name: &str) -> String {
        marks(name).in_xml().remove(0)
    }

    fn json_mark(name: &str) -> String {
        marks(name).in_json().unwrap()
    }

    #[test]
    fn every_name_is_read_back_from_every_format() {
        for name in ["n1", "a---b-", "rack \"7\" -->"] {
            let texts = [
                format!("# quorate export\r\n{}\r\nset a b", text_mark(name)),
                format!("<config>{}<a/></config>", xml_mark(name)),
                format!("{{{}, \"m:a\": 1}}", json_mark(name)),
            ];
            for text in texts {
                assert_eq!(marked_member(&text).as_deref(), Some(name), "{text}");
            }
            assert_eq!(xml_mark(name).matches("--").count(), 2);
        }
    }

    #[test]
    fn a_value_is_no_mark() {
        assert_eq!(marked_member(&format!("set motd '{}'", text_mark("n1"))), None);
        let json = serde_json::json!({ "m:motd": json_mark("n1") });
        assert_eq!(marked_member(&json.to_string()), None);
    }
}
