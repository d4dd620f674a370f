//! Matches values against the pattern of a type, however large its repetitions are.
//!
//! The crate `regex` copies a class for each repetition, so `\w{1,255}` is too large for it. The
//! classes of such a pattern are reduced to ASCII, and to the few other characters that a value needs.

use super::xsd_regex;
use regex::{Regex, RegexBuilder};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// The memory of a pattern with reduced classes. It allows 65,535 repetitions.
const REDUCED_BYTES_MAX: usize = 64 << 20;

/// A compiled pattern.
pub(crate) struct PatternMatcher {
    regex: Regex,
    /// The pattern and its classes, if `regex` is only for ASCII.
    reduced: Option<(Box<str>, Vec<Regex>)>,
}

impl PatternMatcher {
    /// Compiles a pattern. Returns `None` if it is not valid in XML Schema, or too large.
    pub(crate) fn new(source: &str) -> Option<Self> {
        if let Some(regex) = xsd_regex::translate(source) {
            return Some(Self { regex, reduced: None });
        }
        let mut classes = BTreeSet::new();
        xsd_regex::translate_atoms(source, &mut |atom| {
            classes.insert(atom.clone());
            atom
        })?;
        let classes = classes.iter().map(|class| Regex::new(class).ok()).collect::<Option<_>>()?;
        Some(Self { regex: reduced(source, "")?, reduced: Some((source.into(), classes)) })
    }

    /// Returns whether the pattern is too large to be compiled for all of Unicode.
    pub(crate) fn is_reduced(&self) -> bool {
        self.reduced.is_some()
    }

    /// Returns whether the whole text matches, or `None` if that takes too much memory.
    pub(crate) fn matches(&self, text: &str) -> Option<bool> {
        let Some((source, classes)) = self.reduced.as_ref().filter(|_| !text.is_ascii()) else {
            return Some(self.regex.is_match(text));
        };
        // The pattern cannot distinguish characters that are in the same classes.
        let classes_of = |character: char| -> Vec<bool> {
            classes.iter().map(|it| it.is_match(character.encode_utf8(&mut [0; 4]))).collect()
        };
        let mut examples: BTreeMap<_, _> = ('\0'..='\x7f').map(|it| (classes_of(it), it)).collect();
        let text: String =
            text.chars().map(|it| *examples.entry(classes_of(it)).or_insert(it)).collect();
        if text.is_ascii() {
            return Some(self.regex.is_match(&text));
        }
        let others: String = examples.into_values().filter(|it| !it.is_ascii()).collect();
        Some(reduced(source, &others)?.is_match(&text))
    }
}

/// Matchers compare by their translated text, so that equal types can be shared.
impl Ord for PatternMatcher {
    fn cmp(&self, other: &Self) -> Ordering {
        self.regex.as_str().cmp(other.regex.as_str())
    }
}

impl PartialOrd for PatternMatcher {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for PatternMatcher {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for PatternMatcher {}

/// Compiles a pattern for texts that contain only ASCII and `others`.
fn reduced(source: &str, others: &str) -> Option<Regex> {
    let mut reduce = |atom| format!(r"[{atom}&&[\x00-\x7F{others}]]");
    let translated = xsd_regex::translate_atoms(source, &mut reduce)?;
    RegexBuilder::new(&translated).size_limit(REDUCED_BYTES_MAX).build().ok()
}
