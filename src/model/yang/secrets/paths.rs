//! Removes secret keys from paths.

use super::degrees::Secrecy;
use super::{MASK, node_ids};
use crate::yang::path::{InstancePath, InstanceStep, Selector};
use crate::yang::path_text;
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::Text;
use std::collections::BTreeSet;

/// The quotes around the value of a key. JSON and the log put a backslash before a double one.
const QUOTES: [&str; 3] = ["'", "\"", "\\\""];

/// The names of the lists and leaf-lists with secret keys, for texts in which paths stand anywhere.
pub struct SecretLists<'a>(BTreeSet<(&'a str, &'a str)>);

impl Schema {
    /// Returns the text of a path, without its secret keys.
    pub fn masked_path(&self, path: &InstancePath, degree: Secrecy) -> String {
        let steps = path.0.iter().map(|step| self.masked_step(step.clone(), degree));
        path_text::print(self, &InstancePath(steps.collect()))
    }

    /// Masks the secret keys of a path in a message. A path that these models lack loses all keys.
    pub fn masked_path_text(&self, text: &str) -> String {
        let Some(path) = path_text::parse(self, text) else {
            return with_masked_keys(text, |_, _| true);
        };

        let has_secret =
            |step: &InstanceStep| self.masked_step(step.clone(), Secrecy::Message) != *step;
        if path.0.iter().any(has_secret) {
            self.masked_path(&path, Secrecy::Message)
        } else {
            text.to_owned()
        }
    }

    pub(crate) fn masked_step(&self, mut step: InstanceStep, degree: Secrecy) -> InstanceStep {
        match &mut step.selector {
            Selector::Keys(values) => {
                for (key, value) in self.keys(step.node).iter().zip(values) {
                    if self.is_secret(*key, degree) {
                        *value = Text::new(MASK);
                    }
                }
            }
            Selector::Value(value) if self.is_secret(step.node, degree) => *value = Text::new(MASK),
            Selector::Value(_) | Selector::None | Selector::Position(_) => {}
        }
        step
    }
}

impl<'a> SecretLists<'a> {
    /// Finds those whose keys only their names make secret. Other outputs mask the others already.
    pub fn by_their_names(schema: &'a Schema) -> Self {
        let name = |id: NodeId| &*schema.node(id).name;
        let is_guessed = |id: NodeId| {
            schema.is_secret(id, Secrecy::Diagnostics) && !schema.is_secret(id, Secrecy::Log)
        };

        let mut names = BTreeSet::new();
        for list in node_ids(schema).filter(|id| schema.node(*id).elements().is_some()) {
            let keys = schema.keys(list).iter().filter(|key| is_guessed(**key));
            names.extend(keys.map(|key| (name(list), name(*key))));

            if schema.type_of(list).is_some() && is_guessed(list) {
                names.insert((name(list), "."));
            }
        }
        Self(names)
    }

    /// Returns a text without the values of these keys.
    pub fn masked(&self, text: &str) -> String {
        with_masked_keys(text, |list, key| self.0.contains(&(list, key)))
    }
}

/// Masks each predicate for whose list and key `is_secret` holds.
fn with_masked_keys(text: &str, is_secret: impl Fn(&str, &str) -> bool) -> String {
    let is_in_name = |character: char| character.is_alphanumeric() || "-_.".contains(character);
    let mut masked = String::with_capacity(text.len());
    let mut rest = text;
    let mut list = "";

    while let Some((before, inside)) = rest.split_once('[') {
        masked.extend([before, "["]);
        rest = inside;
        if before != "]" {
            list = before.rsplit(|it| !is_in_name(it)).next().unwrap_or_default();
        }

        let after_name = inside.trim_start_matches(|it| is_in_name(it) || it == ':');
        let name = inside.strip_suffix(after_name).unwrap_or_default();
        let Some(value) = after_name.strip_prefix('=') else { continue };
        let Some(behind) = behind_value(value) else { continue };

        if is_secret(list, name.rsplit(':').next().unwrap_or(name)) {
            masked.extend([name, "='", MASK, "'"]);
        } else {
            masked.push_str(inside.strip_suffix(behind).unwrap_or_default());
        }
        rest = behind;
    }
    masked + rest
}

/// Returns the text from the bracket that ends the value of a key. A value that is cut ends with its line.
fn behind_value(text: &str) -> Option<&str> {
    let ending = match QUOTES.iter().find(|quote| text.starts_with(**quote)) {
        Some(quote) => format!("{quote}]"),
        None if text.starts_with("concat(") => ")]".to_owned(),
        None => return None,
    };

    let line = text.split('\n').next().unwrap_or_default();
    text.get(line.find(&ending).map_or(line.len(), |at| at + ending.len() - 1)..)
}

#[cfg(test)]
mod tests {
    use super::SecretLists;
    use crate::yang::libyang::compile_for_test;
    use crate::yang::schema::Schema;
    use std::sync::Arc;

    fn schema() -> Arc<Schema> {
        let model = "module m { yang-version 1.1; namespace m; prefix m;
            list grant { key 'name token'; leaf name { type string; } leaf token { type string; } }
            list user { key hash; leaf hash { type string; } leaf-list pin { type string; } } }";
        compile_for_test(&[("m", model)])
    }

    #[test]
    fn a_key_that_is_named_like_a_secret_is_masked_anywhere_in_a_text() {
        let schema = schema();
        let lists = SecretLists::by_their_names(&schema);

        for (text, expected) in [
            ("at /m:grant[name='a'][token='x]y'] [1]", "at /m:grant[name='a'][token='***'] [1]"),
            (r#""/m:grant[token=\"it's\"]/name""#, r#""/m:grant[token='***']/name""#),
            (r#"/m:grant[token=concat('a"', "'")]"#, "/m:grant[token='***']"),
            ("/m:user[hash='h']/pin[.='x']", "/m:user[hash='h']/pin[.='***']"),
            ("/m:grant[token='cut\nnext", "/m:grant[token='***'\nnext"),
            ("other[token='t'] [a=1] [", "other[token='t'] [a=1] ["),
        ] {
            assert_eq!(lists.masked(text), expected);
        }
    }

    #[test]
    fn a_message_guesses_no_secret_from_a_name_but_trusts_no_unknown_path() {
        let schema = schema();
        let known = "/m:grant[token='t'][name='a']";

        assert_eq!(schema.masked_path_text(known), known);
        assert_eq!(schema.masked_path_text("/m:new[id='7']/x"), "/m:new[id='***']/x");
    }
}
