//! Parses the text of `load`: commands, text with braces, JSON or XML.

use super::ShellFault;
use super::changes::instance_steps;
use super::command::{LoadMode, parse_change};
use super::names::{Reach, fault_of};
use super::parser::{WordParser, WordResult, creation};
use super::show::part_of;
use super::words::{Word, split};
use crate::application::edits::{PathEdit, key_of};
use crate::datastore::apply::tree_of;
use crate::datastore::edit::EditOperation;
use crate::netconf::document::read_document;
use crate::yang::build::ParsedContent;
use crate::yang::json::parse::JsonParser;
use crate::yang::path::{InstancePath, Selector};
use crate::yang::schema::Schema;
use crate::yang::tree::{Child, Container, Seed};
use std::collections::BTreeSet;

/// Returns the edits of a text. Commands and braces begin at `level`, JSON and XML at the top.
///
/// # Errors
/// The first error in the text.
pub(crate) fn parse(
    schema: &Schema,
    level: &InstancePath,
    mode: LoadMode,
    text: &str,
) -> Result<Vec<PathEdit>, ShellFault> {
    let root = match text.trim_start().chars().next().filter(|_| mode != LoadMode::Commands) {
        Some('{' | '<') if mode == LoadMode::Replace && !level.0.is_empty() => {
            return Err(ShellFault::new(
                "JSON and XML would replace whole nodes at the top: enter `top` if you want that",
            ));
        }
        Some('{') => JsonParser::new(schema, Seed::default(), ParsedContent::Configuration)
            .object(None, text),
        Some('<') => {
            let edit = read_document(text.as_bytes(), schema)
                .map_err(|it| ShellFault::new(it.to_string()))?;
            tree_of(schema, Seed::default(), &edit).map(|tree| tree.root)
        }
        Some(_) | None => return parse_lines(schema, level, mode, text),
    };
    Ok(edits_of_tree(schema, mode, &root.map_err(|error| fault_of(schema, &[error.into()]))?))
}

fn edits_of_tree(schema: &Schema, mode: LoadMode, root: &Container) -> Vec<PathEdit> {
    let operation =
        if mode == LoadMode::Replace { EditOperation::Replace } else { EditOperation::Merge };
    let mut edits = Vec::new();
    for (node, data) in root.iter().map(|(node, data)| (node, data.to_owned())) {
        let mut add = |selector, data| {
            edits.extend(PathEdit::at(
                InstancePath::default().child(node, selector),
                operation,
                data,
            ))
        };
        if let Child::List(_) = data {
            for step in instance_steps(schema, node, Some(data)) {
                let entry = part_of(schema, root, node, key_of(schema, &step).as_ref());
                add(step.selector, entry);
            }
        } else {
            add(Selector::None, Some(data));
        }
    }
    edits
}

fn parse_lines(
    schema: &Schema,
    level: &InstancePath,
    mode: LoadMode,
    text: &str,
) -> WordResult<Vec<PathEdit>> {
    let mut reader = StatementReader {
        schema,
        mode,
        level,
        blocks: Vec::new(),
        replaced: BTreeSet::new(),
        edits: Vec::new(),
    };
    for (number, line) in (1..).zip(text.lines()) {
        reader.line(line).map_err(|fault| {
            ShellFault::new(format!("line {number}: {}", fault.messages.concat()))
        })?;
    }
    if reader.blocks.is_empty() {
        Ok(reader.edits)
    } else {
        Err(ShellFault::new("a } is missing at the end"))
    }
}

/// The state between two statements.
struct StatementReader<'a> {
    schema: &'a Schema,
    mode: LoadMode,
    level: &'a InstancePath,
    /// The path of each open brace, the outermost first.
    blocks: Vec<InstancePath>,
    /// The nodes that `load replace` has emptied.
    replaced: BTreeSet<InstancePath>,
    edits: Vec<PathEdit>,
}

impl StatementReader<'_> {
    fn line(&mut self, line: &str) -> WordResult<()> {
        let words = split(line)?;
        if self.mode == LoadMode::Commands {
            for command in words.split(|word| word.is(";")).filter(|words| !words.is_empty()) {
                self.edits.extend(parse_change(self.schema, self.level, command)?);
            }
            return Ok(());
        }
        for statement in words.split_inclusive(Word::is_separator) {
            match statement {
                [words @ .., last] if last.is(";") => self.assignments(words)?,
                [words @ .., last] if last.is("{") => self.open(words)?,
                [last] if last.is("}") => {
                    drop(self.blocks.pop().ok_or_else(|| ShellFault::new("this } has no {"))?)
                }
                _ => return Err(ShellFault::new("a statement must end with ; or {")),
            }
        }
        Ok(())
    }

    fn assignments(&mut self, words: &[Word]) -> WordResult<()> {
        let level = self.blocks.last().unwrap_or(self.level);
        for edit in WordParser::new(self.schema, words).assignments(level, Reach::Configuration)? {
            self.add(edit);
        }
        Ok(())
    }

    fn open(&mut self, words: &[Word]) -> WordResult<()> {
        let mut parser = WordParser::new(self.schema, words);
        let path = parser.longer_path(self.blocks.last().unwrap_or(self.level))?;
        if !parser.leads_on(&path) {
            return Err(ShellFault::new("only a container or an entry can have braces"));
        }
        creation(self.schema, path.clone(), EditOperation::Merge)
            .into_iter()
            .for_each(|edit| self.add(edit));
        self.blocks.push(path);
        Ok(())
    }

    /// Adds an edit. For `load replace`, empties the node of an outermost statement before its first edit.
    fn add(&mut self, mut edit: PathEdit) {
        let path = || edit.parent.child(edit.target.node, edit.target.selector.clone());
        if self.mode == LoadMode::Replace && self.blocks.is_empty() && self.replaced.insert(path())
        {
            edit.operation = EditOperation::Replace;
        }
        self.edits.push(edit);
    }
}
