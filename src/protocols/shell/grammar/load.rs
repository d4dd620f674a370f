//! Parses the text of `load`: commands, text with braces, JSON or XML.

use super::command::{LoadMode, parse_change};
use super::names::{Reach, shell_error};
use super::parser::{WordParser, WordResult, last_node};
use super::words::{Word, ends_in_quotes, joined_lines, split};
use crate::shell::ShellError;
use quorate_model::base::memory::growth;
use quorate_model::base::text::{LONE_RETURN, line_at};
use quorate_model::datastore::apply::{apply_as_written, tree_of};
use quorate_model::datastore::edit::{DefaultOperation, Edit, EditOperation};
use quorate_model::document::{Operations, read_text_sharing};
use quorate_model::request::edit::path_edit::creation;
use quorate_model::request::edit::path_edit::{PathEdit, combined, key_of};
use quorate_model::request::instances::instance_steps;
use quorate_model::request::instances::part_of;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::Schema;
use quorate_model::yang::tree::{Child, ContainerRef, Seed, Tree};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The edits of a whole configuration that are kept before they are applied, to bound their memory.
const EDITS_AT_ONCE: usize = 2_000;

/// The first line of exported commands.
pub const EXPORT_HEADING: &str = "# quorate export";

/// The content of a text.
#[derive(Debug)]
pub enum Loaded {
    Sequence(Vec<PathEdit>),
    /// For `load override`, this edit replaces everything.
    Edit(Edit),
}

/// Returns the edits of a text. Commands and braces begin at `level`, JSON and XML at the top.
/// Entries in XML that equal those in `running` share their memory.
///
/// # Errors
/// The first error in the text.
pub fn parse(
    schema: &Schema,
    running: &Tree,
    level: &InstancePath,
    mode: LoadMode,
    text: &str,
) -> Result<Loaded, ShellError> {
    let is_document = text.trim_start().starts_with(['{', '<']);
    let text = if is_document { Cow::Borrowed(text) } else { without_block_comments(text)? };
    let text = &*text;
    let document = |operations| {
        // A lack of memory is not caused by the line at which it happens.
        read_text_sharing(text, schema, operations, running).map_err(|error| {
            match growth::take(0) {
                Ok(()) => ShellError::new(error.to_string()),
                Err(refusal) => ShellError::new(refusal.to_string()),
            }
        })
    };
    let refuse = |reason| Err(ShellError::new(reason));
    match (mode, is_document) {
        (LoadMode::Override, _) if !level.0.is_empty() => {
            refuse("this would replace the whole configuration: enter `top` if you want that")
        }
        (LoadMode::Override, _) if has_only_comments(text) => {
            refuse("the text is empty: to delete the whole configuration, load {}")
        }
        (LoadMode::Replace, true) if !level.0.is_empty() => refuse(
            "JSON and XML would replace whole nodes at the top: enter `top` if you want that",
        ),
        (LoadMode::Merge, true) => {
            document(Operations::Allowed(DefaultOperation::Merge)).map(Loaded::Edit)
        }
        (LoadMode::Override, true) => document(Operations::Forbidden).map(Loaded::Edit),
        (LoadMode::Replace, true) => {
            let tree = tree_of(schema, Seed::default(), &document(Operations::Forbidden)?);
            let tree = tree.map_err(|error| shell_error(schema, &[error.into()]))?;
            Ok(Loaded::Sequence(replacements(schema, tree.root.as_ref())))
        }
        (LoadMode::Commands, _) | (_, false) => parse_lines(schema, level, mode, text),
    }
}

/// Removes the comments `/* */` of ConfD and Junos, but not their line ends. They must begin a line,
/// because a value such as a path can begin with the same signs.
fn without_block_comments(text: &str) -> WordResult<Cow<'_, str>> {
    if !text.contains("/*") {
        return Ok(Cow::Borrowed(text));
    }
    let (mut kept, mut rest) = (String::new(), text);
    let mut is_in_quotes = false;
    while !rest.is_empty() {
        let comment = rest.trim_start_matches([' ', '\t']).strip_prefix("/*");
        if let Some(open) = comment.filter(|_| !is_in_quotes) {
            let (comment, after) = open.split_once("*/").ok_or_else(|| {
                let line = line_at(text, text.len() - open.len());
                ShellError::new(format!("line {line}: this comment has no */"))
            })?;
            kept.extend(comment.matches('\n'));
            rest = after;
        } else {
            let (line, after) = rest.split_at(rest.find('\n').map_or(rest.len(), |at| at + 1));
            kept.push_str(line);
            is_in_quotes = ends_in_quotes(line.trim_end(), is_in_quotes);
            rest = after;
        }
    }
    Ok(Cow::Owned(kept))
}

/// Returns whether a text has no content, and is not the export of an empty configuration.
fn has_only_comments(text: &str) -> bool {
    let mut rest = text.trim();
    while let Some((_, after)) = match rest.get(..2) {
        Some("<?") => rest.split_once("?>"),
        Some("<!") => rest.split_once("-->"),
        _ => None,
    } {
        rest = after.trim_start();
    }
    rest != EXPORT_HEADING
        && rest.lines().map(str::trim).all(|line| line.is_empty() || line.starts_with('#'))
}

fn replacements(schema: &Schema, root: ContainerRef<'_>) -> Vec<PathEdit> {
    let mut edits = Vec::new();
    for (node, data) in root.iter().map(|(node, data)| (node, data.to_owned())) {
        let mut add = |selector, data| {
            edits.extend(PathEdit::at(
                InstancePath::default().child(node, selector),
                EditOperation::Replace,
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
) -> WordResult<Loaded> {
    if let Some(at) = text.lines().position(|line| line.trim_end().contains('\r')) {
        return Err(ShellError::new(format!("line {}: {LONE_RETURN}", at + 1)));
    }

    let mut whole = Tree::default();
    let mut reader = StatementReader {
        schema,
        mode,
        level,
        blocks: Vec::new(),
        replaced: BTreeSet::new(),
        edits: Vec::new(),
    };
    for (number, line) in joined_lines(text.lines()) {
        reader.line(&line).map_err(|error| {
            ShellError::new(format!("line {number}: {}", error.messages.concat()))
        })?;
        growth::take(line.len() + reader.edits.last().map_or(0, PathEdit::bytes))
            .map_err(|refusal| ShellError::new(refusal.to_string()))?;

        if mode == LoadMode::Override && reader.edits.len() >= EDITS_AT_ONCE {
            whole = reader.apply_to(&whole)?;
        }
    }
    if !reader.blocks.is_empty() {
        return Err(ShellError::new("a } is missing at the end"));
    }
    Ok(if mode == LoadMode::Override {
        Loaded::Edit(Edit::from_data(
            schema,
            reader.apply_to(&whole)?.root.as_ref(),
            DefaultOperation::Replace,
        ))
    } else {
        Loaded::Sequence(reader.edits)
    })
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
    /// Takes the edits so far, and returns `tree` after them.
    fn apply_to(&mut self, tree: &Tree) -> WordResult<Tree> {
        let edit = combined(self.schema, std::mem::take(&mut self.edits));
        let edited = edit.and_then(|edit| Ok(apply_as_written(self.schema, tree, &edit)?.tree));
        edited.map_err(|error| shell_error(self.schema, &[error]))
    }

    /// Returns whether a line has commands. A node can be called `set`, too, but then a sign follows.
    fn has_commands(&self, words: &[Word]) -> bool {
        let [first, .., last] = words else { return false };
        let is_node = || {
            last.is_separator()
                && !self.schema.children_named(last_node(self.level), &first.text).is_empty()
        };
        self.mode != LoadMode::Replace
            && self.blocks.is_empty()
            && ["set", "delete", "insert"].iter().any(|it| first.is(it))
            && !is_node()
    }

    fn line(&mut self, line: &str) -> WordResult<()> {
        let words = split(line)?;
        if self.mode == LoadMode::Commands || self.has_commands(&words) {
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
                    drop(self.blocks.pop().ok_or_else(|| ShellError::new("this } has no {"))?)
                }
                _ => {
                    return Err(ShellError::new(
                        "a statement must end with ; or {, and a command must be set, delete or insert",
                    ));
                }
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
            return Err(ShellError::new("only a container or an entry can have braces"));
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
