//! Reads the words of a command one after the other. When they run out, the parser notes what it could
//! have read. So one grammar serves for commands, completion and help.

use super::names::{Reach, children, full_name, is_operation, name};
use super::words::Word;
use crate::shell::ShellError;
use crate::shell::output::plain_text::pasted_binary;
use quorate_model::datastore::edit::EditOperation;
use quorate_model::request::edit::path_edit::{PathEdit, creation};
use quorate_model::xml::{Event, Reader};
use quorate_model::yang::build::add_value;
use quorate_model::yang::path::{InstancePath, InstanceStep, Selector};
use quorate_model::yang::schema::SUBSCRIPTIONS;
use quorate_model::yang::schema::{NodeId, NodeKind, Schema, Type};
use quorate_model::yang::secrets::degrees::Secrecy;
use quorate_model::yang::tree::{Child, Seed, Text};
use quorate_model::yang::types::short_values::{parse_value, similar_identities};
use quorate_model::yang::types::words::type_text;
use std::ops::Range;

/// A keyword, its help, and its meaning.
pub(in crate::shell) struct Keyword<T>(
    pub(in crate::shell) &'static str,
    pub(in crate::shell) &'static str,
    pub(in crate::shell) T,
);

/// Something that may follow the last word.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::shell) enum NextWord {
    /// A keyword, with its help.
    Keyword(&'static str, &'static str),
    /// A word of one of the product's commands, with its help.
    Own(String, String),
    /// A text that the user chooses: its name, and its help.
    Free(&'static str, &'static str),
    Children(Option<NodeId>, Reach),
    /// A value of `node`. It is a key, a leaf or a leaf-list at the end of `path`, whose last selector
    /// has the keys before it.
    Value {
        node: NodeId,
        path: InstancePath,
    },
}

pub(in crate::shell) type WordResult<T> = Result<T, ShellError>;

/// The words that are left of one command.
pub(in crate::shell) struct WordParser<'a> {
    pub(in crate::shell) schema: &'a Schema,
    words: &'a [Word],
    /// The byte of the line after the last word.
    end: usize,
    pub(in crate::shell) expected: Vec<NextWord>,
    /// The position of the last name that was expected in a path, and the edits of the line before it.
    pub(in crate::shell) position: Option<(InstancePath, Vec<PathEdit>)>,
    /// The bytes of the line that have passwords or keys.
    pub(in crate::shell) secrets: Vec<Range<usize>>,
}

impl<'a> WordParser<'a> {
    pub(in crate::shell) fn new(schema: &'a Schema, words: &'a [Word]) -> Self {
        let end = words.last().map_or(0, |last| last.end);
        Self { schema, words, end, expected: Vec::new(), position: None, secrets: Vec::new() }
    }

    /// Returns the words that have not been taken.
    pub(in crate::shell) fn unread(&self) -> &'a [Word] {
        self.words
    }

    /// Returns an error at the next word.
    pub(in crate::shell) fn error(&self, message: impl Into<String>) -> ShellError {
        ShellError::at(self.words.first().map_or(self.end, |word| word.start), message)
    }

    /// Returns the next word without taking it, unless it is a separator.
    fn peek(&mut self, expected: impl FnOnce() -> NextWord) -> Option<&'a Word> {
        self.expected.extend(self.words.is_empty().then(expected));
        self.words.first().filter(|word| !word.is_separator())
    }

    fn advance(&mut self) {
        self.words = self.words.get(1..).unwrap_or_default();
    }

    /// Takes the next word if it is exactly this sign or keyword.
    pub(in crate::shell) fn sign(&mut self, sign: &'static str, help: &'static str) -> bool {
        self.peek(|| NextWord::Keyword(sign, help));
        let is_next = self.words.first().is_some_and(|word| word.is(sign));
        is_next.then(|| self.advance()).is_some()
    }

    /// Takes the next word if it is exactly this one, which completion and help do not offer.
    pub(in crate::shell) fn unlisted(&mut self, keyword: &str) -> bool {
        self.words.first().is_some_and(|word| word.is(keyword)).then(|| self.advance()).is_some()
    }

    /// Checks that no word is left.
    pub(in crate::shell) fn finish(&mut self) -> WordResult<()> {
        self.peek(|| NextWord::Free("<Enter>", "Carry out the command."));
        self.words.first().map_or(Ok(()), |word| {
            Err(self.error(format!("\"{}\" is not expected here", word.text)))
        })
    }

    /// Takes the next word if it is one of the keywords, or the beginning of only one.
    pub(in crate::shell) fn maybe_keyword<T: Copy>(
        &mut self,
        keywords: &[Keyword<T>],
    ) -> WordResult<Option<T>> {
        for Keyword(name, help, _) in keywords {
            self.peek(|| NextWord::Keyword(name, help));
        }
        let Some(word) = self.words.first().filter(|word| !word.is_quoted) else { return Ok(None) };
        let found = matching(keywords, &word.text, |keyword| keyword.0);
        match *found {
            [] => Ok(None),
            [Keyword(_, _, meaning)] => {
                self.advance();
                Ok(Some(*meaning))
            }
            _ => Err(self.ambiguous(word, found.iter().map(|keyword| keyword.0.to_owned()))),
        }
    }

    pub(in crate::shell) fn keyword<T: Copy>(&mut self, keywords: &[Keyword<T>]) -> WordResult<T> {
        self.maybe_keyword(keywords)?.ok_or_else(|| {
            let names: Vec<&str> = keywords.iter().map(|keyword| keyword.0).collect();
            self.error(format!("expected one of: {}", names.join(", ")))
        })
    }

    fn ambiguous(&self, word: &Word, meanings: impl Iterator<Item = String>) -> ShellError {
        self.error(format!(
            "\"{}\" can mean {}",
            word.text,
            meanings.collect::<Vec<_>>().join(" or ")
        ))
    }

    /// Takes the next word if `convert` accepts it.
    pub(in crate::shell) fn maybe_free<T>(
        &mut self,
        name: &'static str,
        help: &'static str,
        convert: impl FnOnce(&str) -> Option<T>,
    ) -> Option<T> {
        let value = convert(&self.peek(|| NextWord::Free(name, help))?.text)?;
        self.advance();
        Some(value)
    }

    pub(in crate::shell) fn free<T>(
        &mut self,
        name: &'static str,
        help: &'static str,
        convert: impl FnOnce(&str) -> Option<T>,
    ) -> WordResult<T> {
        self.maybe_free(name, help, convert)
            .ok_or_else(|| self.error(format!("expected {name}. {help}")))
    }

    /// Takes the name of a child of `parent`, if there is a word.
    pub(in crate::shell) fn node(
        &mut self,
        parent: Option<NodeId>,
        reach: Reach,
    ) -> WordResult<Option<NodeId>> {
        let Some(word) = self.peek(|| NextWord::Children(parent, reach)) else { return Ok(None) };
        let schema = self.schema;
        let (module, wanted) = word.text.split_once(':').unwrap_or(("", &word.text));
        let mut nodes = children(schema, parent, reach);
        nodes.retain(|id| module.is_empty() || *schema.module_of(*id).name == *module);
        // The name of a key or of state must not count as the abbreviation of something else.
        let excluded = schema.children_named(parent, wanted).first().filter(|_| module.is_empty());
        nodes.retain(|id| excluded.is_none() || *schema.node(*id).name == *wanted);
        let mut found = matching(&nodes, wanted, |id| &schema.node(*id).name);
        // The nodes about subscriptions take no name and no abbreviation from others.
        let is_other = |id: &NodeId| {
            ![SUBSCRIPTIONS, "ietf-system-capabilities"].contains(&&*schema.module_of(*id).name)
        };
        if found.iter().any(|id| is_other(id)) {
            found.retain(|id| is_other(id));
        }
        let all = found.clone();
        let yields_to = |id: NodeId, other: NodeId| {
            schema.node(other).name == schema.node(id).name && schema.is_preferred(other)
        };
        found.retain(|id| {
            schema.is_preferred(**id) || !all.iter().any(|other| yields_to(**id, **other))
        });
        let reason = match (&*found, excluded.map(|id| schema.node(*id))) {
            ([id], _) => {
                self.advance();
                return Ok(Some(**id));
            }
            ([_, ..], _) => {
                let meaning = |id: &&NodeId| {
                    if *schema.node(**id).name == *wanted {
                        full_name(schema, **id)
                    } else {
                        name(schema, **id).into_owned()
                    }
                };
                return Err(self.ambiguous(word, found.iter().map(meaning)));
            }
            ([], Some(node)) if node.is_key() => "is a key: its value follows the name of the list",
            ([], Some(_)) if reach == Reach::Configuration => "is state: see `show state`",
            ([], None) => {
                let hint = schema.why_no_node(parent, wanted).map(|why| format!(": {why}"));
                &format!("is not known here{}", hint.unwrap_or_default())
            }
            ([], _) => "is not known here",
        };
        Err(self.error(format!("\"{}\" {reason}", word.text)))
    }

    /// Takes a value of `node`, if there is a word. Only completion needs its `path`.
    fn value(
        &mut self,
        node: NodeId,
        path: impl FnOnce() -> InstancePath,
    ) -> WordResult<Option<Text>> {
        let Some(word) = self.peek(|| NextWord::Value { node, path: path() }) else {
            return Ok(None);
        };
        self.value_in_word(node, &word.text).map(Some)
    }

    /// Takes the next word, which has this text for a value of `node`.
    fn value_in_word(&mut self, node: NodeId, text: &str) -> WordResult<Text> {
        let schema = self.schema;
        if let Some(word) = self.words.first().filter(|_| schema.is_secret(node, Secrecy::Typing)) {
            self.secrets.push(word.start..word.end);
        }

        if self.words.first().is_some_and(|word| word.is_placeholder) {
            self.advance();
            return Ok(text.into());
        }

        let value = parse_value(schema, node, &pasted_binary(schema, node, text));
        let value = value.map_err(|error| {
            let values = schema.type_of(node).map(|it| type_text(schema, it)).unwrap_or_default();
            let is_identity = values.contains("identity");
            if is_identity && let Some(names) = suggestion(schema, node, text) {
                let leaf = &schema.node(node).name;
                return self.error(format!("\"{leaf}\" has no such value. Did you mean {names}?"));
            }

            let hint = if is_identity { ", from a module in the setting `modules`" } else { "" };
            self.error(format!("{} ({}: {values}{hint})", error.message, schema.node(node).name))
        })?;
        self.advance();
        Ok(value)
    }

    /// Takes the keys or the value that select an entry of `node`, if there are words.
    pub(in crate::shell) fn selector(
        &mut self,
        parent: &InstancePath,
        node: NodeId,
    ) -> WordResult<Selector> {
        let schema = self.schema;
        if matches!(schema.node(node).kind, NodeKind::LeafList(_)) {
            let value = self.value(node, || parent.child(node, Selector::None))?;
            return Ok(value.map_or(Selector::None, Selector::Value));
        }
        let mut values = Vec::new();
        for key in schema.keys(node) {
            match self.value(*key, || parent.child(node, Selector::Keys(values.clone())))? {
                Some(value) => values.push(value),
                None if values.is_empty() => break,
                None => return Err(self.missing(*key)),
            }
        }
        Ok(if values.is_empty() { Selector::None } else { Selector::Keys(values) })
    }

    /// Skips the name of a list if all its keys follow it.
    pub(in crate::shell) fn skip_before_keys(&mut self, list: NodeId) {
        let is_named = self.words.first().is_some_and(|word| word.is(&name(self.schema, list)));
        if is_named && self.words.len() > self.schema.keys(list).len().max(1) {
            self.advance();
        }
    }

    fn missing(&self, node: NodeId) -> ShellError {
        self.error(format!("the value of {} is missing", self.schema.node(node).name))
    }

    /// Returns whether the last step of a path has children that a path can name.
    pub(in crate::shell) fn leads_on(&self, path: &InstancePath) -> bool {
        path.0.last().is_none_or(|InstanceStep { node, selector }| {
            matches!(selector, Selector::Keys(_))
                || matches!(self.schema.node(*node).kind, NodeKind::Container { .. })
        })
    }

    /// Takes one more step of a path. Returns false if there is none.
    pub(in crate::shell) fn step(
        &mut self,
        path: &mut InstancePath,
        reach: Reach,
    ) -> WordResult<bool> {
        if !self.leads_on(path) {
            return Ok(false);
        }
        self.record_position(path, &[]);
        let Some(node) = self.node(last_node(path), reach)? else { return Ok(false) };
        let selector = self.selector(path, node)?;
        path.0.push(InstanceStep { node, selector });
        Ok(true)
    }

    /// Records the position for completion, if the words have run out.
    fn record_position(&mut self, parent: &InstancePath, edits: &[PathEdit]) {
        if self.words.is_empty() && self.position.is_none() {
            self.position = Some((parent.clone(), edits.to_vec()));
        }
    }

    /// Takes a path below `level`, which may be empty. In state and in tables, `*` stands for all
    /// entries of a list, whose step then has no selector.
    pub(in crate::shell) fn path(
        &mut self,
        level: &InstancePath,
        reach: Reach,
    ) -> WordResult<InstancePath> {
        let takes_wildcards = reach == Reach::Everything || self.requests_table();
        let mut path = level.clone();
        let mut has_wildcard = false;
        let mut leads_on = self.leads_on(&path);

        while leads_on {
            // Conditions can be evaluated only in one entry.
            if !has_wildcard {
                self.record_position(&path, &[]);
            }
            let Some(node) = self.node(last_node(&path), reach)? else { break };

            let is_wildcard = takes_wildcards && self.wildcard(node)?;
            let selector = if is_wildcard { Selector::None } else { self.selector(&path, node)? };
            path.0.push(InstanceStep { node, selector });
            has_wildcard |= is_wildcard;
            leads_on = is_wildcard || self.leads_on(&path);
        }
        Ok(path)
    }

    /// Returns whether `| display table` follows, perhaps abbreviated.
    fn requests_table(&self) -> bool {
        let means = |word: &Word, keyword: &str| !word.is_quoted && keyword.starts_with(&word.text);
        self.words.windows(3).any(|words| {
            matches!(words, [bar, pipe, format]
                if bar.is("|") && means(pipe, "display") && means(format, "table"))
        })
    }

    /// Takes a `*` for each key of `list`, if they follow.
    fn wildcard(&mut self, list: NodeId) -> WordResult<bool> {
        let keys = self.schema.keys(list).len();
        let words = self.words.iter().take_while(|word| !word.is_separator()).take(keys);
        match words.filter(|word| word.is("*")).count() {
            0 => Ok(false),
            stars if stars == keys => {
                self.words = self.words.get(keys..).unwrap_or_default();
                Ok(true)
            }
            _ => {
                let name = &self.schema.node(list).name;
                Err(self.error(format!("write * for all {keys} keys of {name}, or for none")))
            }
        }
    }

    /// Takes a path that goes beyond `level`.
    pub(in crate::shell) fn longer_path(
        &mut self,
        level: &InstancePath,
    ) -> WordResult<InstancePath> {
        let path = self.path(level, Reach::Configuration)?;
        if path == *level { Err(self.error("a path is missing")) } else { Ok(path) }
    }

    /// Takes a path below `level` with values. More paths with values can follow a value: they begin at
    /// its parent. Returns the edits that merge them.
    pub(in crate::shell) fn assignments(
        &mut self,
        level: &InstancePath,
        reach: Reach,
    ) -> WordResult<Vec<PathEdit>> {
        let (mut parent, mut edits) = (level.clone(), Vec::new());
        let (mut ends_with_value, mut follows_password) = (false, false);
        loop {
            self.record_position(&parent, &edits);
            let node = match self.assigned_node(level, &mut parent, reach, &mut edits) {
                Ok(Some(node)) => node,
                Ok(None) => break,
                // The usual error would repeat the second word of the password.
                Err(_) if follows_password => return Err(self.spaces_in_password()),
                Err(error) => return Err(error),
            };

            let schema_node = self.schema.node(node);
            follows_password = self.schema.is_secret(node, Secrecy::Typing);
            ends_with_value = schema_node.list().is_none()
                && !matches!(schema_node.kind, NodeKind::Container { .. });
            if ends_with_value {
                edits.extend(self.values(&parent, node)?);
                continue;
            }
            let selector = self.selector(&parent, node)?;
            parent.0.push(InstanceStep { node, selector });
            if !self.leads_on(&parent) {
                return Err(
                    self.error(format!("the keys of an entry of {} are missing", schema_node.name))
                );
            }
        }
        if !ends_with_value && parent != *level {
            edits.extend(creation(self.schema, parent, EditOperation::Merge));
        }
        Ok(edits)
    }

    fn spaces_in_password(&mut self) -> ShellError {
        self.secrets.extend(self.words.first().map(|word| word.start..self.end));
        self.error("a password with spaces needs double quotes")
    }

    /// Takes the name of a child of `parent`. The whole input of an operation is one line, so there a name
    /// may also be in an ancestor up to `level`, which then becomes the parent.
    fn assigned_node(
        &mut self,
        level: &InstancePath,
        parent: &mut InstancePath,
        reach: Reach,
        edits: &mut Vec<PathEdit>,
    ) -> WordResult<Option<NodeId>> {
        let found = self.node(last_node(parent), reach);
        if found.is_ok() || reach == Reach::Configuration || parent == level {
            return found;
        }
        edits.extend(creation(self.schema, parent.clone(), EditOperation::Merge));
        parent.0.pop();
        self.assigned_node(level, parent, reach, edits).or(found)
    }

    /// Takes the value of a leaf, or one value of a leaf-list, or several between `[` and `]`.
    fn values(&mut self, parent: &InstancePath, node: NodeId) -> WordResult<Option<PathEdit>> {
        let (schema, path) = (self.schema, parent.child(node, Selector::None));
        let required =
            |this: &mut Self| this.value(node, || path.clone())?.ok_or_else(|| this.missing(node));
        let mut data = None;
        match schema.type_of(node).map(|id| schema.type_info(id)) {
            None => {
                let xml =
                    self.free("<xml>", "The content as XML, in double quotes.", any_content)?;
                data = Some(Child::Any(xml.into()));
            }
            Some(_) if matches!(schema.node(node).kind, NodeKind::LeafList(_)) => {
                let values = match self.bracketed_values(node, &path)? {
                    Some(values) => values,
                    None => vec![required(self)?],
                };
                for value in values {
                    add_value(schema, Seed::default(), node, &mut data, value)
                        .map_err(|it| self.error(it.message))?;
                }
            }
            Some(Type::Empty) => data = Some(Child::Leaf(Text::default())),
            Some(_) => data = Some(Child::Leaf(required(self)?)),
        }
        Ok(data.and_then(|data| PathEdit::at(path, EditOperation::Merge, Some(data))))
    }

    /// Takes the values between `[` and `]`, if they follow. The brackets need no spaces. A word with
    /// further brackets, such as `[::1]:80`, is a value as a whole.
    fn bracketed_values(
        &mut self,
        node: NodeId,
        path: &InstancePath,
    ) -> WordResult<Option<Vec<Text>>> {
        let is_plain = |text: &str| !text.strip_suffix(']').unwrap_or(text).contains(['[', ']']);
        let mut first = None;
        if !self.sign("[", "Begin several values.") {
            let word = self.words.first().filter(|word| !word.is_quoted);
            first = word.and_then(|word| word.text.strip_prefix('[')).filter(|it| is_plain(it));
            if first.is_none() {
                return Ok(None);
            }
        }
        let mut values = Vec::new();
        while !self.sign("]", "End the values.") {
            let word = self.peek(|| NextWord::Value { node, path: path.clone() });
            let word = word.ok_or_else(|| self.error("the closing ] is missing"))?;
            let text = first.take().unwrap_or(&word.text);
            let last = text.strip_suffix(']').filter(|_| !word.is_quoted && is_plain(text));
            match last {
                Some("") => self.advance(),
                _ => values.push(self.value_in_word(node, last.unwrap_or(text))?),
            }
            if last.is_some() {
                break;
            }
        }
        Ok(Some(values))
    }

    /// Takes the path of an rpc or action.
    pub(in crate::shell) fn operation(&mut self) -> WordResult<InstancePath> {
        let path = self.path(&InstancePath::default(), Reach::Operations)?;
        let is_complete = last_node(&path).is_some_and(|node| is_operation(self.schema, node));
        if is_complete { Ok(path) } else { Err(self.error("the name of an operation is missing")) }
    }
}

/// Returns the content of an anydata or anyxml node, if `xml` is well-formed.
fn any_content(xml: &str) -> Option<String> {
    let element = format!("<any>{xml}</any>");
    let mut reader = Reader::new(element.as_bytes()).ok()?;
    reader.next().ok()?;
    reader.copy_content().ok().filter(|_| reader.next() == Ok(Event::Eof))
}

pub(in crate::shell) fn last_node(path: &InstancePath) -> Option<NodeId> {
    path.0.last().map(|step| step.node)
}

/// Returns the items with exactly this name or, if there are none, those whose names begin with it.
pub(in crate::shell) fn matching<'i, 'n, T>(
    items: &'i [T],
    wanted: &str,
    name: impl Fn(&T) -> &'n str,
) -> Vec<&'i T> {
    let is_exact = wanted.is_empty() || items.iter().any(|item| name(item) == wanted);
    items
        .iter()
        .filter(|item| if is_exact { name(item) == wanted } else { name(item).starts_with(wanted) })
        .collect()
}

/// Returns some identities that the user may have meant, unless the text is such a name already.
fn suggestion(schema: &Schema, node: NodeId, text: &str) -> Option<String> {
    const NAMES_MAX: usize = 3;

    let mut names = similar_identities(schema, node, text);
    if names.is_empty() || names.contains(&text) {
        return None;
    }

    names.truncate(NAMES_MAX);
    Some(names.join(" or "))
}
