//! The lines for the data at a path, in any of the formats.

use super::data_lines::DataLines;
use super::pipes::DataFormat;
use super::table::is_whole_list;
use crate::shell::grammar::names::path_text;
use quorate_model::request::edit::path_edit::key_of;
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::request::filter::Filter;
use quorate_model::request::filter::subtree::SubtreeBuilder;
use quorate_model::request::instances::{content_at, part_of};
use quorate_model::yang::build::rooted;
use quorate_model::yang::json::references::ReferredValues;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{ContainerRef, Seed};
use std::sync::Arc;

/// The lines that a command prints. They are made only when they are read.
pub type Lines = Box<dyn Iterator<Item = String> + Send>;

/// Returns the lines for the data at `path`. Braces show the content of a container or entry. The other
/// formats begin at the top, so that their text can be loaded anywhere.
pub fn data_lines(
    schema: &Arc<Schema>,
    root: ContainerRef<'_>,
    path: &InstancePath,
    format: DataFormat,
) -> Lines {
    // After a `*`, the filter has selected the parts of the entries.
    let wildcard = path.0.iter().position(|step| is_whole_list(schema, step));
    let steps = wildcard.and_then(|last| path.0.get(..=last)).unwrap_or(&path.0);

    let shown = || {
        let Some((last, above)) = steps.split_last() else { return Some(root.to_owned()) };
        let is_relative = format == DataFormat::Braces;
        if let Some(content) = content_at(schema, root, steps).filter(|_| is_relative) {
            return Some(content.to_owned());
        }
        let part = part_of(
            schema,
            content_at(schema, root, above)?,
            last.node,
            key_of(schema, last).as_ref(),
        )?;
        Some(rooted(
            schema,
            Seed::default(),
            if is_relative { &[] } else { above },
            last.node,
            part,
        ))
    };
    let (prefix, opening, closing) = match format {
        DataFormat::Braces => ("", None, None),
        DataFormat::Commands => ("set ", None, None),
        DataFormat::Json => ("  ", Some("{"), Some("}")),
        DataFormat::Xml => ("", None, None),
    };
    let mut lines =
        DataLines::new(schema, format, prefix.to_owned(), shown().unwrap_or_default().as_ref());
    if path.0.is_empty() {
        lines.referred = ReferredValues::new(root);
    }
    Box::new(opening.map(str::to_owned).into_iter().chain(lines).chain(closing.map(str::to_owned)))
}

/// Returns whether a path has the key `*`, and no entry has it. The user has meant all entries then.
pub fn lacks_entry_named_star(
    schema: &Schema,
    root: ContainerRef<'_>,
    path: &InstancePath,
) -> bool {
    let steps = path.0.iter().position(has_star).and_then(|last| path.0.get(..=last));
    steps.is_some_and(|steps| content_at(schema, root, steps).is_none())
}

fn has_star(step: &InstanceStep) -> bool {
    matches!(&step.selector, Selector::Keys(keys) if keys.iter().any(|key| key == "*"))
}

/// Returns a filter for at least the data that the output for `path` needs, unless that is everything.
pub fn filter_for(schema: &Schema, path: &InstancePath) -> Option<Filter> {
    let mut builder = SubtreeBuilder::new(schema);
    for step in &path.0 {
        if has_star(step) || is_whole_list(schema, step) {
            builder.start(vec![step.node]);
            break;
        }
        builder.start_step(step);
    }

    while builder.end() {}
    (!path.0.is_empty()).then(|| Filter::Subtree(builder.finish()))
}

/// Adds the marks to the lines of a whole configuration, which must not be empty.
pub fn with_export_marks(mut lines: Lines, marks: &ExportMarks, format: DataFormat) -> Lines {
    let opening = if format == DataFormat::Json { lines.next() } else { None };
    let marks = match format {
        DataFormat::Braces | DataFormat::Commands => marks.in_text(),
        DataFormat::Json => Vec::from_iter(marks.in_json().map(|member| format!("  {member},"))),
        DataFormat::Xml => marks.in_xml(),
    };
    Box::new(opening.into_iter().chain(marks).chain(lines))
}

/// Returns the beginning of a command for a child of `parent`.
pub(in crate::shell) fn command_prefix(
    schema: &Schema,
    command: &str,
    parent: &InstancePath,
) -> String {
    let space = if parent.0.is_empty() { "" } else { " " };
    format!("{command} {}{space}", path_text(schema, parent))
}
