//! Finds the values of secret leafs in texts that others have written, and removes them.

use super::MASK;
use super::degrees::Secrecy;
use super::escapes::escaped_spans;
use crate::base::limits::{KNOWN_SECRETS_BYTES_MAX, REASON_CHARS_MAX, SECRET_BYTES_MAX};
use crate::base::steps::{Steps, Stopped};
use crate::yang::schema::{NodeId, Schema};
use crate::yang::tree::{ChildRef, ContainerRef, Text};
use std::collections::BTreeSet;
use std::ops::Range;

/// Fewer bytes are too often a part of something else.
const DISTINCT_BYTES_MIN: usize = 4;

/// The memory of a value in a set without its text, roughly.
const BYTES_PER_VALUE: usize = 48;

/// For a longer list, it pays to ask the schema first whether its entries can have secrets.
const SEARCHED_ENTRIES_MAX: usize = 16;

/// Values that must not be shown. When they become too many, the older half is forgotten.
#[derive(Debug, Clone, Default)]
pub struct SecretValues {
    newer: BTreeSet<Text>,
    older: BTreeSet<Text>,
    newer_bytes: usize,
}

impl SecretValues {
    /// Adds a value.
    pub fn insert(&mut self, value: &str) {
        let mut ends = (0..=SECRET_BYTES_MAX.min(value.len())).rev();
        let value = ends.find_map(|end| value.get(..end)).unwrap_or(value);
        if !self.newer.insert(Text::new(value)) {
            return;
        }

        self.newer_bytes += BYTES_PER_VALUE + value.len();
        if self.newer_bytes > KNOWN_SECRETS_BYTES_MAX / 2 {
            self.older = std::mem::take(&mut self.newer);
            self.newer_bytes = 0;
        }
    }

    /// Adds the values of another set.
    pub fn extend(&mut self, other: &Self) {
        other.iter().for_each(|value| self.insert(value));
    }

    /// Returns a text without these values.
    pub fn removed_from(&self, text: &str) -> String {
        masked(text, self.iter())
    }

    /// Removes these values from a whole file, in which a very short value would match by chance.
    pub fn removed_from_file(&self, text: &str) -> String {
        masked(text, self.iter().filter(|value| value.len() >= DISTINCT_BYTES_MIN))
    }

    fn iter(&self) -> impl Iterator<Item = &str> {
        self.older.iter().chain(&self.newer).map(Text::as_str)
    }
}

impl Schema {
    /// Returns whether the value of this leaf must be removed from a text. Flags and the names in the
    /// access rules are common words.
    pub fn has_secret_text(&self, node: NodeId, degree: Secrecy) -> bool {
        self.is_secret(node, degree) && !self.is_flag(node) && !self.is_in_access_rules(node)
    }

    /// Visits each value in `data` for which `has_secret_text` holds. The recursion is as deep as the schema.
    ///
    /// # Errors
    /// `steps` are used up.
    pub fn each_secret(
        &self,
        data: ContainerRef<'_>,
        degree: Secrecy,
        steps: &Steps<'_>,
        visit: &mut dyn FnMut(NodeId, &str),
    ) -> Result<(), Stopped> {
        for (node, child) in data.iter() {
            steps.take(1)?;
            match child {
                ChildRef::Container(inner) => self.each_secret(inner, degree, steps, visit)?,
                ChildRef::List(list) => {
                    if list.len() <= SEARCHED_ENTRIES_MAX
                        || self.has_secrets(node, degree, steps)?
                    {
                        for (_, entry) in list.iter() {
                            self.each_secret(entry, degree, steps, visit)?;
                        }
                    }
                }
                _ if !self.has_secret_text(node, degree) => {}
                ChildRef::Leaf(value) => visit(node, value),
                ChildRef::LeafList(values) => {
                    steps.take_count(values.len())?;
                    values.iter().for_each(|(_, value)| visit(node, value));
                }
                ChildRef::Any(xml) => {
                    xml.split(['<', '>']).step_by(2).for_each(|it| visit(node, it))
                }
            }
        }
        Ok(())
    }

    /// Returns a text without the secrets in these data.
    pub fn without_secrets_of(&self, data: &[ContainerRef<'_>], text: &str) -> String {
        let mut quoted = SecretValues::default();
        let mut visit = |_, value: &str| {
            if is_quoted_in(value, text) {
                quoted.insert(value);
            }
        };

        for content in data {
            let all = Steps::only(u64::MAX);
            self.each_secret(*content, Secrecy::Message, &all, &mut visit).unwrap_or_default();
        }
        quoted.removed_from(text)
    }

    /// Returns whether data at this schema path, or the keys on the way to them, can be secret.
    pub fn may_have_secrets_at(&self, path: &[NodeId]) -> bool {
        let mut keys = path.iter().flat_map(|list| self.keys(*list));
        let tops = path.last().map_or(self.children(None), std::slice::from_ref);
        let all = Steps::only(u64::MAX);

        keys.any(|key| self.has_secret_text(*key, Secrecy::Message))
            || tops.iter().any(|it| self.has_secrets(*it, Secrecy::Message, &all) != Ok(false))
    }

    fn has_secrets(
        &self,
        node: NodeId,
        degree: Secrecy,
        steps: &Steps<'_>,
    ) -> Result<bool, Stopped> {
        let mut pending = vec![node];
        while let Some(id) = pending.pop() {
            steps.take(1)?;
            if self.has_secret_text(id, degree) {
                return Ok(true);
            }
            pending.extend(&self.node(id).children);
        }
        Ok(false)
    }
}

/// Returns whether a text contains a value, or a part that gives it away.
pub fn is_quoted_in(value: &str, text: &str) -> bool {
    !spans_of(value, text).is_empty()
}

fn masked<'a>(text: &str, values: impl Iterator<Item = &'a str>) -> String {
    let mut spans = Vec::from_iter(values.flat_map(|value| spans_of(value, text)));
    spans.sort_by_key(|span| span.start);

    let mut masked = String::with_capacity(text.len());
    let mut end = 0;
    for span in spans {
        if let Some(between) = text.get(end..span.start) {
            masked.extend([between, MASK]);
        }
        end = end.max(span.end);
    }
    masked + text.get(end..).unwrap_or_default()
}

fn spans_of(value: &str, text: &str) -> Vec<Range<usize>> {
    let value = value.trim();
    let matches = |part| text.match_indices(part).map(|(at, it): (usize, &str)| at..at + it.len());
    if value.is_empty() {
        return Vec::new();
    }
    if value.len() < DISTINCT_BYTES_MIN {
        return matches(value).filter(|span| is_whole_word(text, span)).collect();
    }

    // Programs escape these characters in many ways, so the parts between them count too.
    let is_escaped = |it: char| it.is_control() || matches!(it, '\\' | '\'' | '"');
    let is_part = |part: &&str| (DISTINCT_BYTES_MIN..value.len()).contains(&part.len());
    let parts = value.split(is_escaped).filter(is_part);

    let mut spans = escaped_spans(value, text);
    for part in parts.chain([value]) {
        if text.contains(part) {
            spans.extend(matches(part));
        }
        spans.extend(cut_beginning(part, text));
    }
    spans
}

fn is_whole_word(text: &str, span: &Range<usize>) -> bool {
    let before = text.get(..span.start).and_then(|it| it.chars().next_back());
    let behind = text.get(span.end..).and_then(|it| it.chars().next());
    !before.into_iter().chain(behind).any(char::is_alphanumeric)
}

/// Returns the end of a text if that was cut off in the middle of this value.
fn cut_beginning(value: &str, text: &str) -> Option<Range<usize>> {
    if text.len() < REASON_CHARS_MAX {
        return None;
    }

    let lengths = (DISTINCT_BYTES_MIN..value.len().min(text.len() + 1)).rev();
    let beginning = lengths.filter_map(|end| value.get(..end)).find(|it| text.ends_with(it))?;
    Some(text.len() - beginning.len()..text.len())
}

#[cfg(test)]
mod tests {
    use super::{KNOWN_SECRETS_BYTES_MAX, REASON_CHARS_MAX, SecretValues};

    #[track_caller]
    fn check(values: &[&str], text: &str, expected: &str) {
        let mut secrets = SecretValues::default();
        values.iter().for_each(|value| secrets.insert(value));
        assert_eq!(secrets.removed_from(text), expected);
    }

    #[test]
    fn each_occurrence_goes_also_if_values_overlap() {
        check(&["sesame"], "['wg', 'sesame'] xsesamex", "['wg', '***'] x***x");
        check(&["abcdef", "defghi", "cdef"], "<abcdefghi>", "<***>");
        check(&["", " ", "other"], "a b", "a b");
    }

    #[test]
    fn a_short_value_goes_only_as_a_word() {
        check(&["17"], "pin 17, port 8170", "pin ***, port 8170");
    }

    #[test]
    fn a_value_goes_although_it_is_escaped_or_has_lost_its_line_breaks() {
        check(&[r"left\right"], r"'left\\right'", "'***'");
        check(&["first\nsecond\n"], "first second ", "*** *** ");
    }

    #[test]
    fn a_value_goes_also_in_the_quoting_of_python_json_and_rust() {
        check(&[r"ab\cd"], r"['ab\\cd']", "['***']");
        check(&["a'b\"c"], r#"'a\'b"c' "a'b\"c" 'a\\\'b\\"c'"#, r#"'***' "***" '***'"#);
        check(&["abc\tde"], r"'abc\tde' abctde", "'***' ***");
        check(&["grün1"], r"gr\u00fcn1 gr\xfcn1 gr\xc3\xbcn1 gr\u{fc}n1", "*** *** *** ***");
        check(&["k😀y"], r"k\ud83d\ude00y k\U0001f600y", "*** ***");
        check(&["a/b+c"], r"a\/b+c", "***");
        check(&[r"\\\\"], r"a\b", r"a\b");
    }

    #[test]
    fn a_text_that_is_cut_loses_the_beginning_of_a_value() {
        let filler = "-".repeat(REASON_CHARS_MAX - 6);
        check(&["sesame-street"], &format!("{filler}sesame"), &format!("{filler}***"));
        check(&["sesame-street"], "sesame", "sesame");
    }

    #[test]
    fn only_the_newest_values_are_kept() {
        let mut secrets = SecretValues::default();
        for number in 0..KNOWN_SECRETS_BYTES_MAX / 8 {
            secrets.insert(&format!("key-{number}."));
        }
        secrets.insert("last");

        assert_eq!(secrets.removed_from("key-0. last"), "key-0. ***");
    }
}
