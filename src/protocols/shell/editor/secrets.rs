//! Keeps passwords off the screen.

use crate::shell::grammar::command;
use crate::shell::grammar::own_commands::OwnCommands;
use crate::shell::grammar::parser::WordParser;
use crate::shell::grammar::words::{Word, split_unfinished};
use quorate_model::request::edit::path_edit::PathEdit;
use quorate_model::yang::path::InstancePath;
use quorate_model::yang::schema::{NodeId, NodeKind, Schema};
use quorate_model::yang::secrets::degrees::Secrecy;
use std::collections::BTreeSet;
use std::ops::Range;

/// The beginning of a `crypt-hash` in clear text (RFC 7317).
const CLEAR_PASSWORD: &str = "$0$";

/// Returns the bytes of a line, which may be unfinished, that are values of secret leafs.
pub fn secrets_in(
    schema: &Schema,
    own: &OwnCommands,
    level: Option<&InstancePath>,
    line: &str,
) -> Vec<Range<usize>> {
    let words = split_unfinished(line).unwrap_or_default();
    let mut secrets = Vec::new();
    for words in words.split(|word| word.is(";")) {
        let words = own.expand(schema, level, words).words;
        let mut parser = WordParser::new(schema, &words);
        // The command reports its errors when it is carried out.
        if command::read(&mut parser, level).is_err() {
            secrets.extend(likely_secrets(schema, parser.unread()));
        }
        secrets.append(&mut parser.secrets);
    }

    // A command of the product can use its arguments in another order, and more than once.
    secrets.retain(|secret| !secret.is_empty());
    secrets.sort_by_key(|secret| secret.start);
    secrets.dedup();
    secrets
}

/// Returns the secrets among words whose position in the models is unknown: they follow a typing error, or
/// come from the history of another level.
fn likely_secrets(schema: &Schema, words: &[Word]) -> Vec<Range<usize>> {
    let pairs = || words.iter().zip(words.iter().skip(1));
    let names = BTreeSet::from_iter(pairs().map(|(name, _)| without_module(name)));
    let mut of_secrets = BTreeSet::new();
    for (number, node) in (0..).zip(&schema.nodes) {
        if names.contains(&*node.name) && schema.is_secret(NodeId(number), Secrecy::Typing) {
            of_secrets.insert(&*node.name);
        }
    }

    let is_secret = |(name, value): &(&Word, &Word)| {
        of_secrets.contains(without_module(name)) || value.text.starts_with(CLEAR_PASSWORD)
    };
    pairs().filter(is_secret).map(|(_, value)| value.start..value.end).collect()
}

fn without_module(word: &Word) -> &str {
    word.text.split_once(':').map_or(&word.text, |(_, name)| name)
}

/// Returns the mandatory secrets that the input of an operation lacks.
pub fn missing_secrets(schema: &Schema, operation: NodeId, input: &[PathEdit]) -> Vec<NodeId> {
    let is_needed = |id: &NodeId| {
        let node = schema.node(*id);
        matches!(&node.kind, NodeKind::Leaf(leaf) if leaf.mandatory) && node.cases.is_empty()
    };
    let needed = schema.node(operation).children.iter().copied().filter(is_needed);
    needed
        .filter(|id| {
            schema.is_secret(*id, Secrecy::Typing) && input.iter().all(|it| it.target.node != *id)
        })
        .collect()
}
