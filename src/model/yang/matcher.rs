//! Matches values against the pattern of a type, however large its repetitions are.
//!
//! The crate `regex` copies a class for each repetition, so `\w{1,255}` is too large for it. The
//! classes of such a pattern are reduced to ASCII, and to the few other characters that a value needs.

use super::xsd_regex;
use regex::{Regex, RegexBuilder};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

/// The memory of a pattern with reduced classes. It allows 65,535 repetitions.
const REDUCED_BYTES_MAX: usize = 64 << 20;

/// A valid pattern. One from a file of compiled models is compiled at its first use.
#[derive(Default)]
pub(crate) struct PatternMatcher {
    source: Box<str>,
    compiled: OnceLock<Option<CompiledPattern>>,
}

struct CompiledPattern {
    regex: Regex,
    /// The classes of the pattern, if `regex` is only for ASCII.
    classes: Option<Vec<Regex>>,
}

impl PatternMatcher {
    /// Compiles a pattern. Returns `None` if it is not valid in XML Schema, or too large.
    pub(crate) fn new(source: &str) -> Option<Self> {
        Some(Self::of_valid(source)).filter(|matcher| matcher.compiled().is_some())
    }

    /// Returns the matcher of a pattern that `new` has accepted before.
    pub(crate) fn of_valid(source: &str) -> Self {
        Self { source: source.into(), compiled: OnceLock::new() }
    }

    fn compiled(&self) -> Option<&CompiledPattern> {
        self.compiled.get_or_init(|| CompiledPattern::new(&self.source)).as_ref()
    }

    /// Returns whether the pattern is too large to be compiled for all of Unicode.
    pub(crate) fn is_reduced(&self) -> bool {
        self.compiled().is_some_and(|compiled| compiled.classes.is_some())
    }

    /// Returns whether the whole text matches, or `None` if that takes too much memory.
    pub(crate) fn matches(&self, text: &str) -> Option<bool> {
        let CompiledPattern { regex, classes } = self.compiled()?;
        let Some(classes) = classes.as_ref().filter(|_| !text.is_ascii()) else {
            return Some(regex.is_match(text));
        };
        // The pattern cannot distinguish characters that are in the same classes.
        let classes_of = |character: char| -> Vec<bool> {
            classes.iter().map(|it| it.is_match(character.encode_utf8(&mut [0; 4]))).collect()
        };
        let mut examples: BTreeMap<_, _> = ('\0'..='\x7f').map(|it| (classes_of(it), it)).collect();
        let text: String =
            text.chars().map(|it| *examples.entry(classes_of(it)).or_insert(it)).collect();
        if text.is_ascii() {
            return Some(regex.is_match(&text));
        }
        let others: String = examples.into_values().filter(|it| !it.is_ascii()).collect();
        Some(reduced(&self.source, &others)?.is_match(&text))
    }
}

impl CompiledPattern {
    fn new(source: &str) -> Option<Self> {
        if let Some(regex) = xsd_regex::translate(source) {
            return Some(Self { regex, classes: None });
        }
        let mut classes = BTreeSet::new();
        xsd_regex::translate_atoms(source, &mut |atom| {
            classes.insert(atom.clone());
            atom
        })?;
        let classes = classes.iter().map(|class| Regex::new(class).ok()).collect::<Option<_>>()?;
        Some(Self { regex: reduced(source, "")?, classes: Some(classes) })
    }
}

/// Matchers compare by their text, so that equal types can be shared.
impl Ord for PatternMatcher {
    fn cmp(&self, other: &Self) -> Ordering {
        self.source.cmp(&other.source)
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
