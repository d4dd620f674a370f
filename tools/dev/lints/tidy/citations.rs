//! Finds the labels and documents that comments cite.

use super::{FOREIGN_DOCUMENTS, first_name, places};
use std::collections::BTreeSet;

/// Returns the labels that the protocol defines. A label begins a heading, a bold text at the start
/// of a line, or a row of a table. A heading of one word is a label, too.
pub(crate) fn defined_labels(protocol: &str) -> BTreeSet<String> {
    let label = |line: &str| {
        let heading = line.strip_prefix('#').map(|rest| rest.trim_start_matches('#').trim());
        let start = heading.or(line.strip_prefix("**")).or(line.strip_prefix('|'))?;
        let name = first_name(start.trim_start());
        let is_short = name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit());
        (name.len() > 1 && (is_short || heading == Some(&name))).then_some(name)
    };
    protocol.lines().filter_map(label).collect()
}

/// Returns the labels that a text cites, with their positions. A citation follows the name of the
/// protocol, or is alone in parentheses. An empty label stands for the name of the protocol without
/// a label.
pub(crate) fn cited_labels(text: &str, known: &BTreeSet<String>) -> Vec<(usize, String)> {
    let mut cited = Vec::new();
    for at in places(text, "PROTOCOL") {
        let after = &text[at + "PROTOCOL".len()..];
        if !after.starts_with(".md") {
            let (labels, _) = label_list(after.trim_start_matches(','), known);
            let labels = if labels.is_empty() { vec![String::new()] } else { labels };
            cited.extend(labels.into_iter().map(|label| (at, label)));
        }
    }
    for (at, _) in text.match_indices('(') {
        let inside = text[at + 1..].split(')').next().unwrap_or_default();
        if let (labels, true) = label_list(inside, known) {
            cited.extend(labels.into_iter().map(|label| (at, label)));
        }
    }
    cited
}

/// Returns the labels at the start of a text, for example `L1 to L3, F12`, and whether the text
/// contains nothing else.
fn label_list(text: &str, known: &BTreeSet<String>) -> (Vec<String>, bool) {
    let mut labels: Vec<String> = Vec::new();
    let mut is_range = false;
    for word in text.split_whitespace() {
        if ["to", "and", "//", "///", "//!", "#"].contains(&word) {
            is_range |= word == "to";
            continue;
        }
        let label = first_name(word);
        let number = label.get(1..).and_then(|number| number.parse::<u8>().ok());
        let is_numbered = label.starts_with(|c: char| c.is_ascii_uppercase()) && number.is_some();
        if !is_numbered && !known.contains(&label) {
            return (labels, false);
        }
        if is_range && let Some(first) = labels.last().cloned() {
            let between =
                first[1..].parse().unwrap_or(u8::MAX).saturating_add(1)..number.unwrap_or(0);
            labels.extend(between.map(|number| format!("{}{number}", &label[..1])));
            is_range = false;
        }
        let rest = &word[label.len()..];
        labels.push(label);
        if !["", ","].contains(&rest) {
            return (labels, false);
        }
    }
    let has_labels = !labels.is_empty();
    (labels, has_labels)
}

/// Returns the documents that a text names, with their positions.
pub(crate) fn cited_documents(text: &str) -> Vec<(usize, &str)> {
    let is_part = |c: char| c.is_alphanumeric() || c == '_' || c == '-';
    let files = text.match_indices(".md").filter_map(|(at, end)| {
        let start = text[..at].rfind(|c| !is_part(c)).map_or(0, |before| before + 1);
        let is_file = start < at && !text[at + end.len()..].starts_with(is_part);
        is_file.then(|| (start, &text[start..at + end.len()]))
    });
    let foreign =
        |name: &&'static str| places(text, name).map(|at| (at, *name)).collect::<Vec<_>>();
    files.chain(FOREIGN_DOCUMENTS.iter().flat_map(foreign)).collect()
}
