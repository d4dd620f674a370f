//! Turns data into lines, one at a time and in any of the formats.

use super::pipes::DataFormat;
use super::table::is_whole_list;
use crate::shell::grammar::names::{full_name, name, path_text, step_text};
use crate::shell::grammar::words::{escaped, printable_xml, quoted};
use quorate_model::request::edit::path_edit::key_of;
use quorate_model::request::export_mark::ExportMarks;
use quorate_model::request::instances::{
    DataInstance, Instances, begins_module, content_at, part_of,
};
use quorate_model::xml::writer::push_text;
use quorate_model::yang::build::rooted;
use quorate_model::yang::json::any_object::push_any;
use quorate_model::yang::json::references::ReferredValues;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::print::print_all;
use quorate_model::yang::schema::{Schema, Type};
use quorate_model::yang::tree::{Child, ContainerRef, Seed, Tree};
use quorate_model::yang::types::short_values::short_value;
use std::collections::VecDeque;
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
    let has_star = |step: &InstanceStep| matches!(&step.selector, Selector::Keys(keys) if keys.iter().any(|key| key == "*"));
    let steps = path.0.iter().position(has_star).and_then(|last| path.0.get(..=last));
    steps.is_some_and(|steps| content_at(schema, root, steps).is_none())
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

/// A walk through data that can stop after any line.
pub(in crate::shell) struct DataLines {
    schema: Arc<Schema>,
    format: DataFormat,
    /// The containers and entries that are open, the outermost first.
    levels: Vec<OpenLevel>,
    ready: VecDeque<String>,
    referred: ReferredValues,
}

struct OpenLevel {
    instances: Instances,
    /// The beginning of each line of its content.
    prefix: String,
    /// The lines after its content.
    closing: Vec<String>,
}

impl Iterator for DataLines {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        while self.ready.is_empty() {
            let level = self.levels.last_mut()?;
            let prefix = level.prefix.clone();
            match (level.instances.next(), self.format) {
                (None, _) => self.ready.extend(self.levels.pop()?.closing),
                (Some(instance), DataFormat::Braces | DataFormat::Commands) => {
                    self.words(&prefix, instance)
                }
                (Some(instance), DataFormat::Json) => self.json(&prefix, instance),
                (Some(instance), DataFormat::Xml) => self.xml(&prefix, instance),
            }
        }
        self.ready.pop_front()
    }
}

impl DataLines {
    /// Begins a walk through the children of `content`. Each line begins with `prefix`.
    pub(in crate::shell) fn new(
        schema: &Arc<Schema>,
        format: DataFormat,
        prefix: String,
        content: ContainerRef<'_>,
    ) -> Self {
        let mut lines = Self {
            schema: Arc::clone(schema),
            format,
            levels: Vec::new(),
            ready: VecDeque::new(),
            referred: ReferredValues::default(),
        };
        lines.open(content, prefix, Vec::new());
        lines
    }

    /// Makes the children of `content` the next ones. Returns false if there are none to show.
    fn open(&mut self, content: ContainerRef<'_>, prefix: String, closing: Vec<String>) -> bool {
        let shows_keys = matches!(self.format, DataFormat::Json | DataFormat::Xml);
        let instances = Instances::from_children(
            content.iter().filter(|(id, _)| shows_keys || !self.schema.node(*id).is_key()),
        );
        let has_content = !instances.children.is_empty();
        self.levels.extend(has_content.then_some(OpenLevel { instances, prefix, closing }));
        has_content
    }

    fn words(&mut self, prefix: &str, DataInstance { node, data, .. }: DataInstance) {
        let (schema, has_braces) = (Arc::clone(&self.schema), self.format == DataFormat::Braces);
        let end = if has_braces { ";" } else { "" };
        let is_empty =
            matches!(schema.type_of(node).map(|id| schema.type_info(id)), Some(Type::Empty));
        let with = |value: &str| format!("{prefix}{} {}{end}", name(&schema, node), quoted(value));
        let line = match data {
            Child::Leaf(_) if is_empty => format!("{prefix}{}{end}", name(&schema, node)),
            Child::Leaf(value) => with(short_value(&schema, node, &value)),
            Child::Any(xml) => with(&xml),
            Child::Container(content) => {
                let step =
                    InstanceStep { node, selector: schema.selector_of(node, content.as_ref()) };
                let head = format!("{prefix}{}", step_text(&schema, &step));
                match has_braces {
                    true if self.open(
                        content.as_ref(),
                        format!("{prefix}    "),
                        vec![format!("{prefix}}}")],
                    ) =>
                    {
                        head + " {"
                    }
                    false if self.open(content.as_ref(), format!("{head} "), Vec::new()) => return,
                    true | false => head + end,
                }
            }
            Child::List(_) | Child::LeafList(_) => return,
        };
        self.ready.push_back(line);
    }

    fn json(&mut self, prefix: &str, DataInstance { node, data, ends, has_sibling }: DataInstance) {
        let schema = Arc::clone(&self.schema);
        let member = if begins_module(&schema, node) {
            full_name(&schema, node)
        } else {
            schema.node(node).name.to_string()
        };
        let comma = |follows| if follows { "," } else { "" };
        let (indent, head, end) = match ends {
            None => (prefix.to_owned(), format!("{prefix}\"{member}\": "), comma(has_sibling)),
            Some((_, is_last)) => (format!("{prefix}  "), format!("{prefix}  "), comma(!is_last)),
        };
        self.ready
            .extend(matches!(ends, Some((true, _))).then(|| format!("{prefix}\"{member}\": [")));
        let after =
            matches!(ends, Some((_, true))).then(|| format!("{prefix}]{}", comma(has_sibling)));
        let mut value = Vec::new();
        match data {
            Child::Leaf(text) => self.referred.push(&mut value, &schema, node, &text),
            Child::Any(xml) => push_any(&mut value, &schema, node, &xml),
            Child::Container(content) if !content.is_empty() => {
                let closing = std::iter::once(format!("{indent}}}{end}")).chain(after).collect();
                self.open(content.as_ref(), format!("{indent}  "), closing);
                return self.ready.push_back(head + "{");
            }
            Child::Container(_) | Child::List(_) | Child::LeafList(_) => value.extend(b"{}"),
        }
        let value = String::from_utf8_lossy(&value);
        self.ready
            .push_back(head + &escaped(&value, |it| format!("\\u{:04x}", u32::from(it))) + end);
        self.ready.extend(after);
    }

    fn xml(&mut self, prefix: &str, DataInstance { node, data, .. }: DataInstance) {
        let schema = Arc::clone(&self.schema);
        let element = &schema.node(node).name;
        let text = if let Child::Container(content) = data {
            let mut tag = format!("<{element}").into_bytes();
            if begins_module(&schema, node) {
                tag.extend(b" xmlns=\"");
                push_text(&mut tag, &schema.module_of(node).namespace);
                tag.push(b'"');
            }
            let is_open = self.open(
                content.as_ref(),
                format!("{prefix}  "),
                vec![format!("{prefix}</{element}>")],
            );
            tag.extend(if is_open { &b">"[..] } else { b"/>" });
            tag
        } else {
            print_all(
                &schema,
                &Tree {
                    root: rooted(&schema, Seed::default(), &[], node, data),
                    ..Tree::default()
                },
            )
        };
        let text = String::from_utf8_lossy(&text);
        self.ready.push_back(format!("{prefix}{}", printable_xml(&text)));
    }
}
