//! Prints notifications as server-sent events (RFC 8040, 6.4).

use super::media::Encoding;
use quorate_model::base::time::EventTime;
use quorate_model::request::events::notification::{NAMESPACE, notification_at};
use quorate_model::yang::json::stream::JsonStream;
use quorate_model::yang::print::{LateDefaults, print_all};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Child, Container, Tree};
use std::sync::Arc;

/// Returns the event for the notification in `tree`.
pub fn event(schema: &Arc<Schema>, encoding: Encoding, time: EventTime, tree: &Tree) -> Vec<u8> {
    match encoding {
        Encoding::Json => json_event(schema, time, tree),
        Encoding::Xml => xml_event(schema, time, tree),
    }
}

/// Returns the event for the notification at `path`, which has no content.
pub fn empty_event(
    schema: &Arc<Schema>,
    encoding: Encoding,
    time: EventTime,
    path: &str,
) -> Vec<u8> {
    let Some((_, node)) = notification_at(schema, path) else { return Vec::new() };

    let mut tree = Tree::default();
    tree.root.set(node, Child::Container(Container::default()));
    event(schema, encoding, time, &tree)
}

/// Escapes the line breaks in a notification, which would end the field `data` of its event.
pub fn escape_line_breaks(content: &[u8]) -> String {
    String::from_utf8_lossy(content).replace('\r', "&#13;").replace('\n', "\ndata: ")
}

fn xml_event(schema: &Arc<Schema>, time: EventTime, tree: &Tree) -> Vec<u8> {
    let time = time.date_and_time();
    let content = escape_line_breaks(&print_all(schema, tree));
    let event = format!(
        "data: <notification xmlns=\"{NAMESPACE}\">\
         <eventTime>{time}</eventTime>{content}</notification>\n\n"
    );
    event.into()
}

fn json_event(schema: &Arc<Schema>, time: EventTime, tree: &Tree) -> Vec<u8> {
    let mut out = Vec::new();
    JsonStream::new(Arc::clone(schema), None, tree.root.clone(), LateDefaults::default(), None)
        .fill(&mut out, usize::MAX);

    // The time belongs into the same object as the content, so it replaces the opening brace.
    let time = time.date_and_time();
    let start = format!("data: {{\"ietf-restconf:notification\":{{\"eventTime\":\"{time}\",");
    out.splice(..1, start.into_bytes());
    out.extend(b"}\n\n");
    out
}
