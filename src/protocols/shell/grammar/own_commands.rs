//! The commands that a product defines. Each one stands for a built-in command, and is replaced by
//! that before the grammar sees it. So types, completion and access rules need nothing of their own.

use super::command::{self, OutputSource, ShellCommand};
use super::names::{children, name};
use super::parser::{NextWord, WordParser, WordResult, last_node, matching};
use super::words::{Word, split};
use crate::shell::ShellError;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::{NodeId, Schema};
use std::collections::BTreeSet;

/// The commands of a product.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OwnCommands(Vec<OwnCommand>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct OwnCommand {
    /// Invariant: the first one is a keyword, and each argument is in `run`.
    words: Vec<Word>,
    help: String,
    run: Vec<Word>,
}

/// The words of one command, in which those of the product are replaced.
#[derive(Debug)]
pub(in crate::shell) struct Expanded {
    /// If there is a `error`, missing arguments are placeholders.
    pub(in crate::shell) words: Vec<Word>,
    /// The reason why these words are no whole command of the product, although they begin one.
    pub(in crate::shell) error: Option<ShellError>,
    /// The words that can follow in commands of the product.
    pub(in crate::shell) next: Vec<NextWord>,
}

/// The grammar at one point of a session.
#[derive(Clone, Copy)]
struct Grammar<'a> {
    schema: &'a Schema,
    level: Option<&'a InstancePath>,
}

impl OwnCommands {
    /// Adds a command.
    ///
    /// # Errors
    /// It is malformed whatever the models are, or it repeats another one.
    pub fn add(&mut self, words: &str, help: &str, run: &str) -> Result<(), String> {
        let words = split(words).map_err(|error| error.messages.concat())?;
        let run = split(run).map_err(|error| error.messages.concat())?;

        let is_plain = |word: &Word| {
            let name = argument_name(word).unwrap_or(&word.text);
            let is_allowed = |it: char| it.is_alphanumeric() || matches!(it, '-' | '_' | '.');
            !word.is_quoted && !name.is_empty() && name.chars().all(is_allowed)
        };
        if words.first().is_none_or(|first| argument_name(first).is_some()) {
            return Err("words must begin with a keyword".to_owned());
        }
        if !words.iter().all(is_plain) {
            return Err("a word can have letters, digits, -, _ and a dot".to_owned());
        }

        let count =
            |list: &[Word], name| list.iter().filter(|it| argument_name(it) == Some(name)).count();
        for name in words.iter().chain(&run).filter_map(argument_name) {
            if count(&words, name) != 1 || count(&run, name) == 0 {
                return Err(format!("${name} must be once in words, and be used in run"));
            }
        }

        let command = OwnCommand { words, help: help.to_owned(), run };
        if self.0.iter().any(|other| other.keywords().eq(command.keywords())) {
            return Err("another command has the same words".to_owned());
        }
        self.0.push(command);
        Ok(())
    }

    /// Returns the commands that hide a built-in one or do not fit the models, with the reason.
    pub fn problems(&self, schema: &Schema) -> impl Iterator<Item = String> {
        let grammar = Grammar { schema, level: None };
        self.0.iter().filter_map(move |command| {
            let words = Vec::from_iter(command.words.iter().map(|word| &*word.text)).join(" ");
            if grammar.has(command) {
                return Some(format!("command {words:?} hides a built-in command"));
            }

            let run = command.replaced(&[]);
            let error = command::read(&mut WordParser::new(schema, &run), None).err()?;
            Some(format!("command {words:?} cannot run: {}", error.messages.concat()))
        })
    }

    /// Returns the commands that run none of these operations.
    pub fn without(&self, schema: &Schema, forbidden: &BTreeSet<NodeId>) -> Self {
        let is_forbidden = |command: &&OwnCommand| {
            let run = command.replaced(&[]);
            match command::read(&mut WordParser::new(schema, &run), None) {
                Ok(ShellCommand::Print(OutputSource::Request(path, _), _)) => {
                    last_node(&path).is_some_and(|operation| forbidden.contains(&operation))
                }
                Ok(_) | Err(_) => false,
            }
        };
        Self(self.0.iter().filter(|command| !is_forbidden(command)).cloned().collect())
    }

    /// Replaces a command of the product, also after `run` and `on MEMBER`.
    pub(in crate::shell) fn expand(
        &self,
        schema: &Schema,
        level: Option<&InstancePath>,
        words: &[Word],
    ) -> Expanded {
        let grammar = Grammar { schema, level };
        let mut expanded = Expanded { words: words.to_vec(), error: None, next: Vec::new() };
        let Some((prefix, typed)) =
            self.start_in(grammar, words).and_then(|at| words.split_at_checked(at))
        else {
            expanded.error = self.hint_at_run(grammar, words);
            return expanded;
        };

        // The longest command wins. `open` has those that begin with the `taken` words.
        let mut open = Vec::from_iter(&self.0);
        let mut found = None;
        let mut taken = 0;
        let mut built_in = grammar.next_words(prefix);
        for word in typed.iter().take_while(|word| !word.is_separator()) {
            let matched = match narrowed(&open, taken, word, &built_in) {
                Ok(matched) if matched.is_empty() => break,
                Ok(matched) => matched,
                Err(error) => return Expanded { error: Some(error), ..expanded },
            };

            taken += 1;
            found = matched.iter().copied().find(|it| it.words.len() == taken).or(found);
            open = matched;
            built_in = grammar.next_words(words.get(..prefix.len() + taken).unwrap_or_default());
        }

        open.retain(|command| command.words.len() > taken);
        if taken == typed.len() {
            expanded.next = grammar.own_next(&open, prefix, typed, &built_in);
        }

        if let Some(command) = found {
            let rest = typed.get(command.words.len()..).unwrap_or_default();
            expanded.words = [prefix, &command.replaced(typed), rest].concat();
        } else if let Some(first) = open.first()
            && !grammar.goes_on(words, prefix.len() + taken, &built_in)
        {
            let known = typed.get(..taken).unwrap_or_default();
            let at = typed.get(taken).map(|word| word.start).or(words.last().map(|word| word.end));
            expanded.error =
                Some(ShellError::at(at.unwrap_or(0), expectation(&open, taken, &built_in)));
            if known.iter().zip(first.keywords()).any(|(_, keyword)| keyword.is_none()) {
                expanded.words = [prefix, &first.replaced(known)].concat();
            }
        }
        expanded
    }

    /// Returns the error for a command of the product in configuration mode.
    fn hint_at_run(&self, grammar: Grammar<'_>, words: &[Word]) -> Option<ShellError> {
        let first = words.first().filter(|_| grammar.level.is_some())?;
        self.0.iter().find(|it| it.keyword_at(0) == Some(&first.text))?;

        let names = grammar.names(&grammar.next_words(&[]));
        let is_built_in = names.iter().any(|name| name.starts_with(&first.text));
        let message = format!("in configuration mode, write `run {} ...`", first.text);
        (!is_built_in).then(|| ShellError::at(first.start, message))
    }

    /// Returns the number of words before the position of an operational command, if there is one.
    fn start_in(&self, grammar: Grammar<'_>, words: &[Word]) -> Option<usize> {
        if self.0.is_empty() {
            return None;
        }

        let is_keyword = |at: usize, keyword: &str| {
            let Some((before, [word, ..])) = words.split_at_checked(at) else { return false };
            let names = grammar.names(&grammar.next_words(before));
            let names = Vec::from_iter(names.iter().map(String::as_str));
            !word.is_quoted && matching(&names, &word.text, |name| *name) == [&keyword]
        };
        let start = match grammar.level {
            Some(_) => is_keyword(0, "run").then_some(1)?,
            None => 0,
        };

        let is_own = |word: &Word| self.0.iter().any(|it| it.keyword_at(0) == Some(&word.text));
        let names_member = is_keyword(start, "on") && !words.get(start).is_some_and(is_own);
        Some(if names_member { start + 2 } else { start })
    }
}

impl OwnCommand {
    /// Returns its words, with `None` for each argument.
    fn keywords(&self) -> impl Iterator<Item = Option<&str>> {
        self.words.iter().map(|word| argument_name(word).is_none().then_some(&*word.text))
    }

    fn keyword_at(&self, position: usize) -> Option<&str> {
        self.keywords().nth(position).flatten()
    }

    fn has_argument_at(&self, position: usize) -> bool {
        self.keywords().nth(position) == Some(None)
    }

    /// Returns the built-in command for these words. Missing arguments become placeholders.
    fn replaced(&self, typed: &[Word]) -> Vec<Word> {
        // An error in the other words is marked behind the command.
        let end = typed.iter().take(self.words.len()).next_back().map_or(0, |word| word.end);
        let placeholder = Word { text: "1".to_owned(), is_placeholder: true, ..Word::default() };

        let replace = |word: &Word| {
            if argument_name(word).is_none() {
                return Word { start: end, end, ..word.clone() };
            }

            // With quotes, no argument is taken for a keyword, a bracket or a wildcard.
            let given = self.words.iter().zip(typed).find(|(name, _)| name.text == word.text);
            Word { is_quoted: true, ..given.map_or(&placeholder, |(_, value)| value).clone() }
        };
        self.run.iter().map(replace).collect()
    }
}

impl Grammar<'_> {
    /// Returns what the built-in commands accept after these words.
    fn next_words(self, words: &[Word]) -> Vec<NextWord> {
        let mut parser = WordParser::new(self.schema, words);
        drop(command::read(&mut parser, self.level));
        parser.expected
    }

    /// Returns the keywords and the names of nodes among these words.
    fn names(self, next: &[NextWord]) -> Vec<String> {
        let mut names = Vec::new();
        for word in next {
            match word {
                NextWord::Keyword(keyword, _) => names.push((*keyword).to_owned()),
                NextWord::Children(parent, reach) => {
                    let nodes = children(self.schema, *parent, *reach).into_iter();
                    names.extend(nodes.map(|id| name(self.schema, id).into_owned()));
                }
                NextWord::Own(..) | NextWord::Free(..) | NextWord::Value { .. } => {}
            }
        }
        names
    }

    /// Returns whether the keywords before the first argument are those of a built-in command.
    fn has(self, command: &OwnCommand) -> bool {
        let keywords = Vec::from_iter(command.keywords().map_while(|keyword| keyword));
        // Drivers for Junos send `set cli`, which help does not list.
        if matches!(*keywords, ["set"] | ["set", "cli", ..]) {
            return true;
        }

        keywords.iter().enumerate().all(|(position, keyword)| {
            let next = self.next_words(command.words.get(..position).unwrap_or_default());
            self.names(&next).iter().any(|name| name == keyword)
        })
    }

    /// Returns whether the built-in commands can take the word at this position, or judge it better.
    fn goes_on(self, words: &[Word], position: usize, next: &[NextWord]) -> bool {
        let mut parser = WordParser::new(self.schema, words);
        let is_command = command::read(&mut parser, self.level).is_ok();
        let has_only_keywords = next.iter().all(|word| matches!(word, NextWord::Keyword(..)));
        is_command || !has_only_keywords || words.len() - parser.unread().len() > position
    }

    /// Returns what can follow the `typed` words in these commands.
    fn own_next(
        self,
        commands: &[&OwnCommand],
        prefix: &[Word],
        typed: &[Word],
        built_in: &[NextWord],
    ) -> Vec<NextWord> {
        let position = typed.len();
        let mut next = Vec::new();

        for command in commands {
            let Some(word) = command.words.get(position) else { continue };
            if argument_name(word).is_some() {
                let before = command.run.iter().take_while(|it| !it.is(&word.text)).count();
                let run = command.replaced(typed);
                let words = [prefix, run.get(..before).unwrap_or_default()].concat();
                next.extend(self.next_words(&words).into_iter().filter(is_value));
                continue;
            }

            let mut sharing = commands.to_vec();
            sharing.retain(|it| it.keyword_at(position) == Some(&word.text));
            let ends_here = sharing.iter().find(|it| it.keyword_at(position + 1).is_none());
            let is_built_in =
                |it: &NextWord| matches!(it, NextWord::Keyword(name, _) if *name == word.text);
            let help = match (ends_here, &*sharing) {
                (Some(command), _) => command.help.clone(),
                (None, _) if built_in.iter().any(is_built_in) => continue,
                (None, [only]) => only.help.clone(),
                (None, _) => keywords_at(&sharing, position + 1).join(", "),
            };
            next.push(NextWord::Own(word.text.clone(), help));
        }

        next.dedup();
        next
    }
}

fn argument_name(word: &Word) -> Option<&str> {
    word.text.strip_prefix('$').filter(|_| !word.is_quoted)
}

fn is_value(word: &NextWord) -> bool {
    match word {
        NextWord::Value { .. } => true,
        NextWord::Free(name, _) => *name != "<Enter>",
        NextWord::Keyword(..) | NextWord::Own(..) | NextWord::Children(..) => false,
    }
}

fn keywords_at<'a>(commands: &[&'a OwnCommand], position: usize) -> Vec<&'a str> {
    let mut keywords = Vec::from_iter(commands.iter().filter_map(|it| it.keyword_at(position)));
    keywords.sort_unstable();
    keywords.dedup();
    keywords
}

/// Returns the keywords of these commands and of the built-in ones.
fn all_keywords<'a>(
    commands: &[&'a OwnCommand],
    position: usize,
    built_in: &[NextWord],
) -> Vec<&'a str> {
    let mut keywords = keywords_at(commands, position);
    for word in built_in {
        if let NextWord::Keyword(keyword, _) = word {
            keywords.push(keyword);
        }
    }
    keywords.sort_unstable();
    keywords.dedup();
    keywords
}

/// Returns the commands that have this word at this position.
fn narrowed<'a>(
    commands: &[&'a OwnCommand],
    position: usize,
    word: &Word,
    built_in: &[NextWord],
) -> WordResult<Vec<&'a OwnCommand>> {
    let with = |keyword: &str| {
        Vec::from_iter(
            commands.iter().copied().filter(|it| it.keyword_at(position) == Some(keyword)),
        )
    };
    let exact = if word.is_quoted { Vec::new() } else { with(&word.text) };
    let with_argument =
        Vec::from_iter(commands.iter().copied().filter(|it| it.has_argument_at(position)));

    // Where a value or the name of a node can stand, a word is not an abbreviation of a keyword.
    let is_free = built_in.iter().any(|it| is_value(it) || matches!(it, NextWord::Children(..)));
    if !exact.is_empty() {
        return Ok(exact);
    } else if !with_argument.is_empty() || word.is_quoted || is_free {
        return Ok(with_argument);
    }

    let keywords = all_keywords(commands, position, built_in);
    let meanings = Vec::from_iter(matching(&keywords, &word.text, |it| *it).into_iter().copied());
    match *meanings {
        [only] => Ok(with(only)),
        _ if meanings.iter().all(|keyword| with(keyword).is_empty()) => Ok(Vec::new()),
        _ => {
            let message = format!("\"{}\" can mean {}", word.text, meanings.join(" or "));
            Err(ShellError::at(word.start, message))
        }
    }
}

/// Says what must stand at this position.
fn expectation(commands: &[&OwnCommand], position: usize, built_in: &[NextWord]) -> String {
    let mut arguments = commands.iter().filter_map(|it| argument_name(it.words.get(position)?));
    match arguments.next() {
        Some(name) => format!("the value of {name} is missing"),
        None => {
            format!("expected one of: {}", all_keywords(commands, position, built_in).join(", "))
        }
    }
}
