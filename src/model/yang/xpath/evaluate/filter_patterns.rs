//! The patterns of `re-match()` in filters. A client chooses them, so the memory for their compilation
//! is limited, and a match counts its steps and can be stopped.

use super::yang_functions::{PATTERN_STEPS, PATTERNS_MAX};
use super::{EvaluationError, Evaluator};
use crate::base::limits::{
    FILTER_PATTERN_BYTES_MAX, FILTER_PATTERN_CLASSES_MAX, FILTER_PATTERN_MEMORY_MAX,
};
use crate::yang::types::xsd_regex;
use regex_automata::Anchored;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{self, WhichCaptures};
use regex_automata::util::start;
use std::collections::BTreeMap;

/// The steps for parsing an escape for a class, such as `\w`.
const STEPS_PER_CLASS: usize = 2_000;
/// The steps for parsing a byte of the translation.
const STEPS_PER_BYTE: usize = 8;
/// The bytes of an automaton that are built in one step.
const BYTES_PER_STEP: usize = 8;
/// The states of an automaton that are followed in one step.
const STATES_PER_STEP: usize = 16;
/// The bytes of the transitions that a pattern remembers.
const TRANSITIONS_BYTES: usize = 512 << 10;

/// The compiled patterns of one evaluation, by their text.
pub(in crate::yang::xpath) type FilterPatterns = BTreeMap<String, Box<FilterPattern>>;

/// An automaton that computes each transition when it first needs it.
#[derive(Debug)]
pub(in crate::yang::xpath) struct FilterPattern {
    automaton: DFA,
    transitions: Cache,
}

impl Evaluator<'_> {
    /// Returns whether the whole text matches a pattern of a filter.
    pub(in crate::yang::xpath) fn matches_in_filter(
        &mut self,
        source: &str,
        text: &str,
    ) -> Result<bool, EvaluationError> {
        let unsupported = || EvaluationError::Pattern(source.to_owned());
        let (key, mut pattern) = match self.filter_patterns.remove_entry(source) {
            Some(known) => known,
            None => (source.to_owned(), self.compile_pattern(source)?.ok_or_else(unsupported)?),
        };

        let is_match = pattern.matches(text, self)?.ok_or_else(unsupported)?;
        self.filter_patterns.insert(key, pattern);
        Ok(is_match)
    }

    /// Compiles a pattern. Returns `None` if it is not supported.
    fn compile_pattern(
        &mut self,
        source: &str,
    ) -> Result<Option<Box<FilterPattern>>, EvaluationError> {
        // This is more than a filter gets on the thread of its session.
        self.charge(PATTERN_STEPS)?;
        let Some(translated) = translated(source) else { return Ok(None) };
        self.charge(count_classes(source) * STEPS_PER_CLASS + translated.len() * STEPS_PER_BYTE)?;

        let kept_bytes: usize = self.filter_patterns.values().map(|it| it.bytes()).sum();
        if self.filter_patterns.len() >= PATTERNS_MAX || kept_bytes > FILTER_PATTERN_MEMORY_MAX {
            self.filter_patterns.clear();
        }

        let Some(pattern) = FilterPattern::new(&translated) else { return Ok(None) };
        self.charge(pattern.bytes() / BYTES_PER_STEP)?;
        Ok(Some(Box::new(pattern)))
    }
}

impl FilterPattern {
    fn new(translated: &str) -> Option<Self> {
        let states = thompson::Config::new()
            .nfa_size_limit(Some(FILTER_PATTERN_MEMORY_MAX))
            .which_captures(WhichCaptures::None);
        // A large automaton gets the memory for a few transitions, even if that is more.
        let lazy = DFA::config().cache_capacity(TRANSITIONS_BYTES).skip_cache_capacity_check(true);

        let automaton = DFA::builder().configure(lazy).thompson(states).build(translated).ok()?;
        Some(Self { transitions: automaton.create_cache(), automaton })
    }

    fn bytes(&self) -> usize {
        self.automaton.get_nfa().memory_usage() + self.transitions.memory_usage()
    }

    /// Returns whether the whole text matches, or `None` if the automaton gives up.
    fn matches(
        &mut self,
        text: &str,
        evaluator: &mut Evaluator<'_>,
    ) -> Result<Option<bool>, EvaluationError> {
        let Self { automaton, transitions } = self;
        let steps = automaton.get_nfa().states().len().div_ceil(STATES_PER_STEP);
        let anchored = start::Config::new().anchored(Anchored::Yes);
        let Ok(mut state) = automaton.start_state(transitions, &anchored) else { return Ok(None) };

        for byte in text.bytes() {
            if state.is_dead() {
                return Ok(Some(false));
            }

            // Known transitions were counted with the text. A new one can follow all states.
            let is_known = !state.is_tagged()
                && !automaton.next_state_untagged(transitions, state, byte).is_unknown();
            if !is_known {
                evaluator.charge(steps)?;
            }

            let Ok(next) = automaton.next_state(transitions, state, byte) else { return Ok(None) };
            state = next;
        }
        Ok(automaton.next_eoi_state(transitions, state).ok().map(|end| end.is_match()))
    }
}

/// Translates a pattern in linear time. Returns `None` if it is not valid, or too large to be parsed.
pub(in crate::yang::xpath) fn translated(source: &str) -> Option<String> {
    if source.len() > FILTER_PATTERN_BYTES_MAX || count_classes(source) > FILTER_PATTERN_CLASSES_MAX
    {
        return None;
    }

    let translated = xsd_regex::translate_atoms(source, &mut |atom| atom)?;
    (translated.len() <= FILTER_PATTERN_BYTES_MAX).then_some(translated)
}

/// Returns the number of escapes that stand for large classes.
fn count_classes(source: &str) -> usize {
    let is_class = |pair: &&[u8]| matches!(pair, [b'\\', letter] if b"cCdDiIpPwW".contains(letter));
    source.as_bytes().windows(2).filter(is_class).count()
}

#[cfg(test)]
mod tests {
    use super::{FILTER_PATTERN_CLASSES_MAX, FILTER_PATTERN_MEMORY_MAX, translated, xsd_regex};
    use crate::base::steps::{Steps, Stopped};
    use crate::yang::libyang::compile_for_test;
    use crate::yang::tree::Container;
    use crate::yang::xpath::{Defaults, EvaluationError, Evaluator};

    /// Gives `test` an evaluator with so many steps.
    fn check(steps: u64, test: impl FnOnce(&mut Evaluator<'_>)) {
        let schema = compile_for_test(&[("m", "module m { namespace urn:m; prefix m; }")]);
        let root = Container::default();
        let steps = Steps::only(steps);
        test(&mut Evaluator::new(&schema, root.as_ref(), Defaults::Hidden).stoppable(&steps));
    }

    #[test]
    fn a_filter_matches_the_same_texts_as_a_model() {
        let patterns =
            ["", "a|ab", "(a|)b{2,3}", ".*b", r"\w+", r"\d*", "[a-z-[b]]*", "[a-[a]]", r"\i\c*"];
        let texts = ["", "a", "ab", "abb", "bbbb", "é", "éb", "\u{663}1", "a\nb", "a b"];
        check(u64::MAX, |evaluator| {
            for pattern in patterns {
                let regex = xsd_regex::translate(pattern).unwrap();
                for text in texts {
                    let found = evaluator.matches_in_filter(pattern, text);
                    assert_eq!(found, Ok(regex.is_match(text)), "{pattern} {text:?}");
                }
            }
        });
    }

    #[test]
    fn a_compilation_and_a_match_count_their_steps() {
        let stopped = Err(EvaluationError::Stopped(Stopped));
        check(100_000, |it| assert_eq!(it.matches_in_filter(r"\w{99}", "a"), stopped));

        let (pattern, text) = ("[ab]*a[ab]{1000}", "a".repeat(5_000));
        check(50_000, |it| assert_eq!(it.matches_in_filter(pattern, "a"), Ok(false)));
        check(50_000, |it| assert_eq!(it.matches_in_filter(pattern, &text), stopped));
        check(1_000_000, |it| assert_eq!(it.matches_in_filter(pattern, &text), Ok(true)));
    }

    #[test]
    fn the_memory_for_patterns_is_limited() {
        assert!(translated(&r"\w".repeat(FILTER_PATTERN_CLASSES_MAX)).is_some());
        assert!(translated(&r"\w".repeat(FILTER_PATTERN_CLASSES_MAX + 1)).is_none());
        assert!(translated(&".".repeat(30_000)).is_none());

        check(u64::MAX, |evaluator| {
            let huge = r"\w{9999}";
            let refused = Err(EvaluationError::Pattern(huge.to_owned()));
            assert_eq!(evaluator.matches_in_filter(huge, ""), refused);

            for count in 150..160 {
                assert_eq!(evaluator.matches_in_filter(&format!(r"\w{{{count}}}"), ""), Ok(false));
                let kept: usize = evaluator.filter_patterns.values().map(|it| it.bytes()).sum();
                assert!(kept < 2 * FILTER_PATTERN_MEMORY_MAX, "{kept}");
            }
        });
    }
}
