//! The parts of saved replies that are no data: headers of HTTP, framing, and errors.

use crate::limits::MOCK_FILES_MAX;
use quorate_client::Failure;
use quorate_model::xml::{Event, Reader};
use regex::{Captures, Regex};
use serde_json::Value;
use std::collections::BTreeMap;

/// Returns the text with empty lines in place of the headers that `curl -i` saves.
pub(super) fn without_headers(text: &str) -> Option<String> {
    let mut lines = text.strip_prefix("HTTP/")?.split_inclusive('\n');
    let headers = lines.by_ref().take_while(|line| !line.trim().is_empty()).count();

    Some("\n".repeat(headers + 1) + &String::from_iter(lines))
}

/// Returns the first error of a reply of NETCONF or RESTCONF.
pub(super) fn failure(text: &str) -> Option<Failure> {
    let mut leafs = error_in_xml(text).or_else(|| error_in_json(text))?;
    let tag = leafs.remove("error-tag")?;
    let message = leafs.remove("error-message").unwrap_or_else(|| tag.clone());

    Some(Failure { app_tag: leafs.remove("error-app-tag"), ..Failure::new(message).with_tag(tag) })
}

fn error_in_xml(text: &str) -> Option<BTreeMap<String, String>> {
    let mut xml = Reader::new(text.trim().as_bytes()).ok()?;
    let mut open = Vec::new();
    let mut leafs = BTreeMap::new();
    loop {
        match (xml.next().ok()?, &*open) {
            (Event::Start, [] | ["rpc-reply" | "errors" | "rpc-error", ..]) => {
                open.push(xml.name())
            }
            (Event::Start | Event::Eof, _) => return None,
            (Event::Text, [.., "rpc-error", name] | ["errors", "error", name]) => {
                leafs.insert((*name).to_owned(), xml.text().trim().to_owned());
            }
            (Event::Text, _) => {}
            (Event::End, [.., "rpc-error"] | ["errors", "error"]) => return Some(leafs),
            (Event::End, _) => _ = open.pop(),
        }
    }
}

fn error_in_json(text: &str) -> Option<BTreeMap<String, String>> {
    let reply: Value = serde_json::from_str(text).ok()?;
    let error = reply.pointer("/ietf-restconf:errors/error/0")?.as_object()?;
    let texts = error.iter().filter_map(|(name, it)| Some((name.clone(), it.as_str()?.to_owned())));

    Some(texts.collect())
}

/// Returns the replies in the record of a session, or else the text without its heading. Each keeps
/// its line numbers, unless the record has chunks.
pub(super) fn documents(text: &str) -> Result<Vec<String>, regex::Error> {
    if text.trim_start().starts_with(['{', '[']) {
        return Ok(vec![text.to_owned()]);
    }

    let element = |name| {
        Regex::new(&format!(
            r"(?s)<([[:word:].-]+:)?{name}[[:space:]>].*?(</([[:word:].-]+:)?{name}[[:space:]]*>|\z)"
        ))
    };
    let blank = |part: &str| String::from_iter(part.matches('\n'));
    let chunk = Regex::new(r"\r?\n#([0-9]+|#)\r?\n")?;
    let has_chunks = text.trim_end().ends_with("\n##");
    let text = if has_chunks { chunk.replace_all(text, "") } else { text.into() };

    let warning = Regex::new(r"error-severity>[[:space:]]*warning")?;
    let text = element("rpc-error")?.replace_all(&text, |found: &Captures<'_>| {
        let error = found.get_match().as_str();
        if warning.is_match(error) { blank(error) } else { error.to_owned() }
    });

    let mut replies = Vec::new();
    for reply in element("rpc-reply")?.find_iter(&text).take(MOCK_FILES_MAX) {
        replies.push(blank(text.split_at(reply.start()).0) + reply.as_str());
    }

    let is_hello =
        Regex::new(r"<([[:word:].-]+:)?hello[^>]*>[[:space:]]*<([[:word:].-]+:)?capabilities")?
            .is_match(&text);
    if replies.is_empty() && !is_hello {
        let (heading, rest) = text.split_at(text.find('<').unwrap_or_default());
        replies.push(blank(heading) + rest);
    }
    Ok(replies)
}
