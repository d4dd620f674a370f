//! Matches values against the pattern of a type, however large its repetitions are.
//!
//! The crate `regex` copies a class for each repetition, so `\w{1,255}` is too large for it. The
//! classes of such a pattern are reduced to ASCII, and to the few other characters that a value needs.

use super::xsd_regex;
use regex::{Regex, RegexBuilder};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// The memory of a pattern with reduced classes. It allows 65,535 repetitions.
const REDUCED_BYTES_MAX: usize = 64 << 20;
/// The memory of such a pattern that is kept for further values. It is so much lower that the result
/// for a value does not depend on earlier values.
const KEPT_BYTES_MAX: usize = REDUCED_BYTES_MAX / 4;

/// One character for each combination of the classes of a pattern.
type Examples = BTreeMap<Vec<bool>, char>;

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
    /// The pattern for the other characters so far. Without it, each value would need a compilation.
    widened: Mutex<Option<Arc<WidenedPattern>>>,
}

/// A pattern with reduced classes, for texts that consist of the examples.
struct WidenedPattern {
    regex: Regex,
    examples: Examples,
}

impl PatternMatcher {
    /// Compiles a pattern. Returns `None` if it is not valid in XML Schema, or too large.
    pub(crate) fn new(source: &str) -> Option<Self> {
        Some(Self::from_valid(source)).filter(|matcher| matcher.compiled().is_some())
    }

    /// Returns the matcher of a pattern that `new` has accepted before.
    pub(crate) fn from_valid(source: &str) -> Self {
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
        let CompiledPattern { regex, classes, widened } = self.compiled()?;
        let Some(classes) = classes.as_ref().filter(|_| !text.is_ascii()) else {
            return Some(regex.is_match(text));
        };

        let kept = || widened.lock().unwrap_or_else(PoisonError::into_inner);
        let known = kept().clone();
        let (regex, mut examples) = match &known {
            Some(known) => (&known.regex, known.examples.clone()),
            None => (regex, ascii_examples(classes)),
        };
        let count = examples.len();
        let replaced = with_examples(text, classes, &mut examples);
        if examples.len() == count {
            return Some(regex.is_match(&replaced));
        }

        if let Some(regex) = reduced(&self.source, &others(&examples), KEPT_BYTES_MAX) {
            let is_match = regex.is_match(&replaced);
            *kept() = Some(Arc::new(WidenedPattern { regex, examples }));
            return Some(is_match);
        }

        let mut own = ascii_examples(classes);
        let replaced = with_examples(text, classes, &mut own);
        Some(reduced(&self.source, &others(&own), REDUCED_BYTES_MAX)?.is_match(&replaced))
    }
}

fn classes_of(character: char, classes: &[Regex]) -> Vec<bool> {
    classes.iter().map(|class| class.is_match(character.encode_utf8(&mut [0; 4]))).collect()
}

fn ascii_examples(classes: &[Regex]) -> Examples {
    ('\0'..='\x7f').map(|it| (classes_of(it, classes), it)).collect()
}

/// Replaces each character by its example, and adds those that are missing. The pattern cannot
/// distinguish characters that are in the same classes.
fn with_examples(text: &str, classes: &[Regex], examples: &mut Examples) -> String {
    text.chars().map(|it| *examples.entry(classes_of(it, classes)).or_insert(it)).collect()
}

/// Returns the examples that are not ASCII.
fn others(examples: &Examples) -> String {
    examples.values().filter(|it| !it.is_ascii()).collect()
}

impl CompiledPattern {
    fn new(source: &str) -> Option<Self> {
        if let Some(regex) = xsd_regex::translate(source) {
            return Some(Self { regex, classes: None, widened: Mutex::default() });
        }
        let mut classes = BTreeSet::new();
        xsd_regex::translate_atoms(source, &mut |atom| {
            classes.insert(atom.clone());
            atom
        })?;
        let classes = classes.iter().map(|class| Regex::new(class).ok()).collect::<Option<_>>()?;
        let regex = reduced(source, "", REDUCED_BYTES_MAX)?;
        Some(Self { regex, classes: Some(classes), widened: Mutex::default() })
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
fn reduced(source: &str, others: &str, bytes_max: usize) -> Option<Regex> {
    let mut reduce = |atom| format!(r"[{atom}&&[\x00-\x7F{others}]]");
    let translated = xsd_regex::translate_atoms(source, &mut reduce)?;
    RegexBuilder::new(&translated).size_limit(bytes_max).build().ok()
}

#[cfg(test)]
mod tests {
    use super::{Arc, PatternMatcher};

    #[test]
    fn a_large_pattern_is_compiled_again_only_for_a_new_kind_of_character() {
        let matcher = PatternMatcher::new(r"\w{1,255}\d").unwrap();
        let check = |text, expected| {
            assert_eq!(matcher.matches(text), Some(expected), "{text}");
            matcher.compiled().unwrap().widened.lock().unwrap().clone()
        };
        assert!(check("é\u{663}", true).is_none(), "ASCII has examples for both");

        let matcher = PatternMatcher::new(r"\w{1,255}[é-ü]ж?").unwrap();
        let check = |text, expected| {
            assert_eq!(matcher.matches(text), Some(expected), "{text}");
            matcher.compiled().unwrap().widened.lock().unwrap().clone().unwrap()
        };
        let first = check("aé", true);
        assert!(Arc::ptr_eq(&first, &check("ñü", true)));
        assert!(Arc::ptr_eq(&first, &check("üa", false)));

        let second = check("aж", false);
        assert!(!Arc::ptr_eq(&first, &second));
        assert!(Arc::ptr_eq(&second, &check("жüж", true)));
    }
}
