//! The lines with which an export names the member whose node-local data it contains, and says that it
//! is partial. They are comments, or metadata in JSON (RFC 7952), so that readers of files ignore them.

use serde_json::json;

const PHRASE: &str = "with the node-local data of member ";
const ANNOTATION: &str = "\"quorate-cluster:member\"";
const PARTIAL_ANNOTATION: &str = "\"quorate-cluster:partial\"";
const USER_PHRASE: &str = "hide from this user, ";
const USER_ANNOTATION: &str = "\"quorate-cluster:user\"";

/// The number of lines at the beginning of a text among which the mark counts.
const HEAD_LINES: usize = 10;

/// The number of bytes at the beginning of a request among which the mark counts.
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

/// The marks of one export. There is no default, so that no parser can forget them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportMarks {
    /// The member whose node-local data it has.
    pub member: Option<String>,
    pub partial: Option<PartialMark>,
}

/// The mark of an export that may lack hidden data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartialMark {
    /// The user who made it. Standard replies and the exports of earlier versions name none.
    pub user: Option<String>,
}

impl ExportMarks {
    /// The marks of data that are not an export.
    pub const NONE: Self = Self { member: None, partial: None };

    /// Returns the marks of a file.
    pub fn from_text(text: &str) -> Self {
        Self { member: marked_member(text), partial: partial_mark(text.lines().take(HEAD_LINES)) }
    }

    /// Returns the marks of the export or the reply in a request.
    pub fn from_request(message: &[u8]) -> Self {
        let head = message.get(..HEAD_BYTES).unwrap_or(message);

        // Few requests have a mark, and each edit comes here.
        let may_have_mark = memchr::memchr3(b'!', b'@', b'\t', head).is_some()
            || memchr::memmem::find(head, PARTIAL_NAMESPACE.as_bytes()).is_some();
        if !may_have_mark {
            return Self::NONE;
        }

        // The envelope can have any number of lines.
        let head = String::from_utf8_lossy(head);
        Self { member: marked_member(&head), partial: partial_mark(head.lines()) }
    }

    /// Returns the lines for commands and for text with braces.
    pub fn in_text(&self) -> Vec<String> {
        self.phrases().map(|phrase| format!("# {phrase}")).collect()
    }

    /// Returns the lines for XML.
    pub fn in_xml(&self) -> Vec<String> {
        // A comment must not contain two hyphens in a row.
        self.phrases()
            .map(|phrase| format!("<!-- {} -->", phrase.replace("--", "-\\u002d")))
            .collect()
    }

    /// Returns the first member of the outermost JSON object, if there is a mark.
    pub fn in_json(&self) -> Option<String> {
        let mut annotations = Vec::new();
        if let Some(name) = &self.member {
            annotations.push(format!("{ANNOTATION}: {}", json!(name)));
        }
        if let Some(PartialMark { user }) = &self.partial {
            annotations.push(format!("{PARTIAL_ANNOTATION}: true"));
            annotations
                .extend(user.iter().map(|name| format!("{USER_ANNOTATION}: {}", json!(name))));
        }

        (!annotations.is_empty()).then(|| format!("\"@\": {{{}}}", annotations.join(", ")))
    }

    fn phrases(&self) -> impl Iterator<Item = String> {
        let member = self.member.iter().map(|name| format!("{PHRASE}{}", json!(name)));
        let partial = self.partial.iter().map(|mark| match &mark.user {
            Some(name) => format!("{PARTIAL}, {}", json!(name)),
            None => PARTIAL.to_owned(),
        });
        member.chain(partial)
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
    leading_string(rest)
}

fn partial_mark<'a>(mut lines: impl Iterator<Item = &'a str> + Clone) -> Option<PartialMark> {
    if !lines.clone().any(has_partial_mark) {
        return None;
    }

    let rest = lines.find_map(|line| match line.split_once(USER_ANNOTATION) {
        Some((_, rest)) => rest.trim_start().strip_prefix(':'),
        None => Some(line.split_once(USER_PHRASE)?.1),
    });
    Some(PartialMark { user: rest.and_then(leading_string) })
}

/// Parses the JSON string with which a text begins.
fn leading_string(text: &str) -> Option<String> {
    serde_json::Deserializer::from_str(text).into_iter().next()?.ok()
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

#[cfg(test)]
mod tests {
    use super::{ExportMarks, PartialMark, marked_member};

    fn marks(name: &str) -> ExportMarks {
        let name = Some(name.to_owned());
        ExportMarks { member: name.clone(), partial: Some(PartialMark { user: name }) }
    }

    fn text_mark(name: &str) -> String {
        marks(name).in_text().join("\n")
    }

    fn xml_mark(name: &str) -> String {
        marks(name).in_xml().concat()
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
                assert_eq!(ExportMarks::from_text(&text), marks(name), "{text}");
            }
            assert_eq!(xml_mark(name).matches("--").count(), 4);
        }
    }

    #[test]
    fn export_marker_inside_a_value_is_ignored() {
        assert_eq!(marked_member(&format!("set motd '{}'", text_mark("n1"))), None);
        let json = serde_json::json!({ "m:motd": json_mark("n1") });
        assert_eq!(marked_member(&json.to_string()), None);
    }
}
