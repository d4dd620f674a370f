//! Completion and `?`: turns what the grammar expects into words with their help.

use super::command;
use super::names::{Reach, children, full_name, leads_to_operation, name};
use super::own_commands::{Expanded, OwnCommands};
use super::parser::{NextWord, WordParser, last_node};
use super::words::{printable, quoted, split_unfinished};
use crate::limits::{SHELL_COMPLETIONS_MAX, SHELL_SEARCH_ENTRIES_MAX};
use crate::shell::ShellError;
use crate::shell::editor::line::{fitting_bytes, width};
use crate::shell::output::reports::summary;
use quorate_model::request::edit::path_edit::PathEdit;
use quorate_model::request::instances::content_at;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::{NodeId, OrderedBy, Schema, Type, TypeId};
use quorate_model::yang::tree::{ContainerRef, Key, Text};
use quorate_model::yang::types::short_values::short_value;
use quorate_model::yang::types::words::type_text;
use quorate_model::yang::validate::inactive_nodes::has_when;
use std::collections::BTreeSet;

/// The position in a line at which the user requests completion.
#[derive(Debug)]
pub struct Completing {
    expected: Vec<NextWord>,
    /// The parent of the nodes that can follow, and the edits of the line so far.
    position: Option<(InstancePath, Vec<PathEdit>)>,
    /// The beginning of the last word, and the byte of the line at which it begins.
    typed: String,
    pub start: usize,
}

/// The possible next words.
#[derive(Debug, Default)]
pub struct Completions {
    /// The words with their help.
    words: Vec<(String, String)>,
    /// Descriptions of texts that the user chooses.
    hints: Vec<(String, String)>,
    /// Set if words are left out, with their number if it is known.
    more: Option<Option<usize>>,
}

impl Completing {
    /// Parses the text before the cursor.
    ///
    /// # Errors
    /// An earlier word is wrong.
    pub fn new(
        schema: &Schema,
        own: &OwnCommands,
        level: Option<&InstancePath>,
        line: &str,
    ) -> Result<Self, ShellError> {
        let mut words = split_unfinished(line)?;
        let last = words.pop_if(|last| last.end == line.len() && !last.is_separator());
        let (typed, start) =
            last.map_or((String::new(), line.len()), |last| (last.text, last.start));

        let words = words.rsplit(|word| word.is(";")).next().unwrap_or_default();
        let Expanded { words: replaced, error, next: mut expected } =
            own.expand(schema, level, words);
        let mut parser = WordParser::new(schema, if error.is_some() { words } else { &replaced });
        let result = command::read(&mut parser, level);

        // The words of the product come first.
        expected.append(&mut parser.expected);
        match error.or(result.err()) {
            Some(error) if expected.is_empty() => Err(error),
            Some(_) | None => Ok(Self { expected, position: parser.position, typed, start }),
        }
    }

    /// Returns whether existing entries can be among the words.
    pub fn needs_data(&self, schema: &Schema) -> bool {
        self.expected.iter().any(|expected| match expected {
            NextWord::Value { .. } => true,
            NextWord::Children(parent, _) => {
                let mut all = schema.children(*parent).iter().map(|id| schema.node(*id));
                all.any(|node| node.is_obsolete && node.config)
            }
            NextWord::Keyword(..) | NextWord::Own(..) | NextWord::Free(..) => false,
        })
    }

    /// Returns the parent of the configuration nodes that can follow, if any of them has a `when`, with the
    /// edits of the line so far.
    pub fn conditional_position(&self, schema: &Schema) -> Option<(&InstancePath, &[PathEdit])> {
        let (parent, edits) = self.position.as_ref()?;
        let wanted = NextWord::Children(last_node(parent), Reach::Configuration);
        let has_whens = schema.children(last_node(parent)).iter().any(|id| has_when(schema, *id));
        (has_whens && self.expected.contains(&wanted)).then_some((parent, edits))
    }

    /// Returns the words that begin with the typed text. `root` has the data that the user may read. Of the
    /// `excluded` children of `conditional_position`, and of obsolete nodes, only those with data are offered.
    pub fn completions(
        &self,
        schema: &Schema,
        root: ContainerRef<'_>,
        excluded: &[NodeId],
        forbidden: &BTreeSet<NodeId>,
    ) -> Completions {
        let content =
            self.position.as_ref().and_then(|(parent, _)| content_at(schema, root, &parent.0));
        let is_offered = |id: &NodeId| {
            !excluded.contains(id) && !schema.node(*id).is_obsolete
                || content.is_some_and(|it| it.get(*id).is_some())
        };

        let mut search =
            WordSearch { schema, root, typed: &self.typed, found: Completions::default() };
        for expected in &self.expected {
            match expected {
                NextWord::Keyword(word, help) => search.offer(word, help),
                NextWord::Own(word, help) => search.offer(word, help),
                NextWord::Free(name, help) => {
                    search.found.hints.push(((*name).to_owned(), (*help).to_owned()))
                }
                NextWord::Children(parent, reach) => children(schema, *parent, *reach)
                    .into_iter()
                    .filter(is_offered)
                    .filter(|id| {
                        *reach != Reach::Operations || leads_to_operation(schema, *id, forbidden)
                    })
                    .for_each(|id| search.node(id)),
                NextWord::Value { node, path } => search.value(*node, path),
            }
        }
        search.found.hints.retain(|(name, _)| name != "<Enter>" || self.typed.is_empty());
        search.found
    }

    /// Returns the text that replaces the typed beginning, if all words agree on a longer one.
    pub fn insertion(&self, Completions { words, more, .. }: &Completions) -> Option<String> {
        let ((first, _), others) = words.split_first().filter(|_| more.is_none())?;
        if others.is_empty() {
            return Some(format!("{} ", shown_word(first)));
        }
        let mut common = first.clone();
        while !others.iter().all(|(word, _)| word.starts_with(&common)) {
            common.pop();
        }
        let word = quoted(&common);
        (common.len() > self.typed.len())
            .then(|| word.strip_suffix('"').unwrap_or(&word).to_owned())
    }
}

/// Returns a word as it is typed. The signs of the grammar have no quotes.
fn shown_word(word: &str) -> String {
    if matches!(word, "|" | "[" | "]") { word.to_owned() } else { quoted(word).into_owned() }
}

impl Completions {
    /// Returns one line for each word, cut to this number of columns.
    pub fn lines(&self, columns: usize) -> Vec<String> {
        let words = self.words.iter().map(|(word, help)| (shown_word(word), help));
        let rows: Vec<_> =
            self.hints.iter().map(|(name, help)| (name.clone(), help)).chain(words).collect();
        let widest = rows.iter().map(|(word, _)| width(word)).max().unwrap_or(0).min(columns / 2);
        let line = |(word, help): &(String, &String)| {
            let padded = format!("  {word}{}   ", " ".repeat(widest.saturating_sub(width(word))));
            let kept = fitting_bytes(help.chars(), columns.saturating_sub(width(&padded) + 1));
            (padded + &printable(help.get(..kept).unwrap_or_default())).trim_end().to_owned()
        };
        let last = match self.more {
            Some(Some(number)) => Some(format!("  … and {number} more")),
            Some(None) => Some("  … and maybe more: type more characters".to_owned()),
            None => rows.is_empty().then(|| "  Nothing begins like this here.".to_owned()),
        };
        rows.iter().map(line).chain(last).collect()
    }
}

struct WordSearch<'a> {
    schema: &'a Schema,
    root: ContainerRef<'a>,
    typed: &'a str,
    found: Completions,
}

impl WordSearch<'_> {
    fn offer(&mut self, word: &str, help: &str) {
        let Completions { words, more, .. } = &mut self.found;
        if !word.starts_with(self.typed) || words.iter().any(|(known, _)| known == word) {
            return;
        }
        if words.len() < SHELL_COMPLETIONS_MAX {
            words.push((word.to_owned(), help.to_owned()));
        } else if let Some(number) = more.get_or_insert(Some(0)) {
            *number += 1;
        }
    }

    /// Offers a node. Its module may be typed or left out, if the beginning of its name is unambiguous.
    fn node(&mut self, id: NodeId) {
        let (schema, help) = (self.schema, summary(self.schema, id));
        let (word, own) = (name(schema, id), &schema.node(id).name);
        if self.typed.contains(':') {
            self.offer(&full_name(schema, id), &help);
        } else if own.starts_with(self.typed) {
            let typed = std::mem::take(&mut self.typed);
            self.offer(&word, &help);
            self.typed = typed;
        } else {
            self.offer(&word, &help);
        }
    }

    fn value(&mut self, node: NodeId, path: &InstancePath) {
        let schema = self.schema;
        let Some(type_id) = schema.type_of(node) else { return };
        self.found.hints.push((
            format!("<{}>", schema.node(node).name),
            format!("{}. {}", type_text(schema, type_id), summary(schema, node)),
        ));
        self.entries(path);
        let mut own = path.clone();
        own.0.extend(
            (last_node(path) != Some(node))
                .then_some(InstanceStep { node, selector: Selector::None }),
        );
        self.values_of_type(node, type_id, &own);
    }

    /// Offers the values that a type lists. The schema has no circular types.
    fn values_of_type(&mut self, node: NodeId, type_id: TypeId, path: &InstancePath) {
        let schema = self.schema;
        match schema.type_info(type_id) {
            Type::Boolean => ["false", "true"].into_iter().for_each(|word| self.offer(word, "")),
            Type::Enumeration(names) => names.iter().for_each(|(word, _)| self.offer(word, "")),
            Type::Bits(names) => names.iter().for_each(|(word, _)| self.offer(word, "")),
            Type::Identityref(bases) => {
                for identity in
                    bases.iter().take(1).flat_map(|base| &schema.identity(*base).derived)
                {
                    let identity = schema.identity(*identity);
                    let value =
                        format!("{}:{}", schema.module(identity.module).name, identity.name);
                    if schema.is_value(node, type_id, &value) {
                        self.offer(
                            if self.typed.contains(':') {
                                &value
                            } else {
                                short_value(schema, node, &value)
                            },
                            "",
                        );
                    }
                }
            }
            Type::Union(members) => {
                members.iter().for_each(|it| self.values_of_type(node, *it, path))
            }
            Type::Leafref { path: target, target_type, .. } => {
                match referred_list(schema, path, target) {
                    Some(list) => self.entries(&list),
                    None => self.values_of_type(node, *target_type, path),
                }
            }
            Type::Empty
            | Type::Int { .. }
            | Type::Uint { .. }
            | Type::Decimal64 { .. }
            | Type::String { .. }
            | Type::Binary { .. }
            | Type::InstanceIdentifier { .. }
            | Type::Foreign { .. } => {}
        }
    }

    /// Offers the next key of the entries at the end of `path`, or the values that are set there.
    fn entries(&mut self, path: &InstancePath) {
        let Some((InstanceStep { node, selector }, above)) = path.0.split_last() else { return };
        let Some(parent) = content_at(self.schema, self.root, above) else { return };
        if let Selector::Keys(given) = selector {
            return self.keys(parent, *node, given);
        }
        let values = parent.leaf_list(*node).into_iter().flat_map(|list| list.iter());
        self.scan(*node, values.map(|(_, value)| value).chain(parent.leaf(*node)));
    }

    fn keys(&mut self, parent: ContainerRef<'_>, node: NodeId, given: &[Text]) {
        let schema = self.schema;
        let (Some(list), keys) = (parent.list(node), schema.keys(node)) else { return };
        let Some(&key) = keys.get(given.len()) else { return };
        let has_given = |entry: &ContainerRef<'_>| {
            keys.iter().zip(given).all(|(key, value)| entry.leaf(*key) == Some(value))
        };
        let ranges =
            first_values(schema, key, self.typed).filter(|_| list.order() == OrderedBy::System);
        if ranges.is_none() {
            let entries = list.iter().map(|(_, entry)| entry).take(SHELL_SEARCH_ENTRIES_MAX);
            self.scan(key, entries.filter(has_given).filter_map(|entry| entry.leaf(key)));
            self.found.more =
                self.found.more.or((list.len() > SHELL_SEARCH_ENTRIES_MAX).then_some(None));
        }
        for first in ranges.into_iter().flatten() {
            // No key is a prefix of another one, so this begins at most one byte too early.
            let start = schema.list_key(node, &[given, first.as_slice()].concat());
            let before = Key::from(start.as_bytes().split_last().map_or(&[][..], |(_, rest)| rest));
            let entries = list
                .iter_after(&before)
                .skip_while(|(key, _)| **key < start)
                .map(|(_, entry)| entry);
            let typed = self.typed;
            self.scan(
                key,
                entries
                    .take_while(has_given)
                    .map_while(|entry| entry.leaf(key).filter(|it| it.starts_with(typed))),
            );
        }
        if self.found.more.is_some() && self.typed.is_empty() && keys.len() == 1 {
            self.found.more = Some(Some(list.len().saturating_sub(SHELL_COMPLETIONS_MAX)));
        }
    }

    /// Offers values until there are too many.
    fn scan<'v>(&mut self, node: NodeId, values: impl Iterator<Item = &'v str>) {
        let mut last = None;
        for (read, value) in values.enumerate() {
            if last.replace(value) != Some(value) && value.contains(self.typed) {
                self.offer(short_value(self.schema, node, value), "");
            }
            if self.found.more.is_some() || read == SHELL_SEARCH_ENTRIES_MAX {
                self.found.more = Some(None);
                return;
            }
        }
    }
}

/// Returns the first value of each range of the order of keys whose values begin with `typed`. `None`
/// as a value stands for all keys. Returns `None` if there are no such ranges.
fn first_values(schema: &Schema, key: NodeId, typed: &str) -> Option<Vec<Option<Text>>> {
    let mut properties = schema.type_info(schema.type_of(key)?);
    while let Type::Leafref { target_type, .. } = properties {
        properties = schema.type_info(*target_type);
    }
    if typed.is_empty() {
        Some(vec![None])
    } else if matches!(properties, Type::Uint { .. } | Type::Int { .. }) {
        let first = typed.parse::<i64>().ok().filter(|number| *number > 0)?;
        Some(
            std::iter::successors(Some(first), |it| it.checked_mul(10))
                .map(|it| Some(it.to_string().into()))
                .collect(),
        )
    } else {
        (!matches!(properties, Type::Decimal64 { .. } | Type::Identityref(_)))
            .then(|| vec![Some(typed.into())])
    }
}

/// Returns the path of the list or leaf-list whose entries a leafref at `own` names, if it is a first key
/// or a leaf-list, and if no other list lies on the way.
fn referred_list(schema: &Schema, own: &InstancePath, target: &str) -> Option<InstancePath> {
    let mut path = if target.starts_with('/') { InstancePath::default() } else { own.clone() };
    for segment in target.split('/').map(str::trim).filter(|segment| !segment.is_empty()) {
        if segment == ".." {
            path.0.pop();
            continue;
        }
        let (parent, wanted) = (last_node(&path), segment.rsplit(':').next()?);
        let [node] = *schema.meant_by(parent, wanted) else { return None };
        if let Some(list) = parent.filter(|list| schema.keys(*list).first() == Some(&node)) {
            path.0.pop();
            return Some(path.child(list, Selector::Keys(Vec::new())));
        }
        path = path.child(node, Selector::None);
    }
    schema.node(last_node(&path)?).elements().map(|_| path)
}
