//! Replaces patterns that are valid in XML Schema, but that libyang refuses, or that make it crash:
//! those with blocks of characters, subtraction, or the escapes for the characters of XML names,
//! and those that repeat a long group very often.
//!
//! The replacement accepts every value, so that libyang does not refuse the default values of the
//! module. It also contains the original pattern, so that this can be restored. Characters that
//! have a meaning in patterns are written as other characters there.

use crate::yang::types::pattern_matcher::PatternMatcher;

/// The characters after this one stand for those in `REPLACED`. They are for private use, in the
/// last plane of Unicode, so no module is expected to contain them.
const FIRST: char = '\u{10FF00}';
const REPLACED: &str = r"\[](){}*+?|^$.-";
/// The beginning of a pattern that matches every value.
const ANY: &str = "[^\u{10FF00}]*|";
/// The beginning of a pattern that matches every value, and marks a typedef (`compile/typedefs.rs`).
pub(in crate::yang::libyang) const MARK: &str = "[^\u{10FF00}]*|\u{10FF00}";
/// The beginning of a pattern that matches no value.
const NONE: &str = "\u{10FF00}";

/// PCRE2 copies a group for each repetition, and its code can have 64 KiB. A class of 5 characters takes 33 bytes.
const EXPANDED_LENGTH_MAX: usize = 8000;

/// Returns the replacement for a pattern, or `None` if libyang gets the pattern itself.
pub(in crate::yang::libyang) fn stand_in(pattern: &str) -> Option<String> {
    let is_special = ["\\i", "\\I", "\\c", "\\C", "{Is", "-[", "\\$"];
    let is_special = is_special.iter().any(|part| pattern.contains(part))
        || expanded_length(pattern) > EXPANDED_LENGTH_MAX;
    // libyang reports the errors in patterns that are not valid.
    (is_special && PatternMatcher::new(pattern).is_some())
        .then(|| ANY.chars().chain(pattern.chars().map(replaced)).collect())
}

/// Returns about how long a pattern is with each group written as often as it can be repeated.
fn expanded_length(pattern: &str) -> usize {
    let (mut outer, mut length) = (Vec::new(), 0_usize);
    for (at, character) in pattern.char_indices() {
        if character == '(' {
            outer.push(std::mem::take(&mut length));
        } else if character == ')' {
            let bounds = pattern.get(at..).and_then(|it| it.strip_prefix("){")?.split_once('}'));
            let numbers = bounds.into_iter().flat_map(|(bounds, _)| bounds.split(','));
            let count = numbers.filter_map(|number| number.parse().ok()).max().unwrap_or(1);
            length = length.saturating_mul(count).saturating_add(outer.pop().unwrap_or(0));
        }
        length = length.saturating_add(1);
    }
    length
}

/// Changes a pattern of `stand_in` so that it still accepts every value with `invert-match`.
pub(in crate::yang::libyang) fn inverted(stand_in: &str) -> String {
    stand_in.replacen(ANY, NONE, 1)
}

/// Returns the pattern as the module has it, from the one that libyang has read.
pub(in crate::yang::libyang) fn original(pattern: Box<str>) -> Box<str> {
    match pattern.strip_prefix(ANY).or_else(|| pattern.strip_prefix(NONE)) {
        Some(replaced) => replaced.chars().map(restored).collect::<String>().into(),
        None => pattern,
    }
}

fn replaced(character: char) -> char {
    let at = REPLACED.chars().position(|other| other == character);
    at.and_then(|at| (FIRST..).nth(at.saturating_add(1))).unwrap_or(character)
}

fn restored(character: char) -> char {
    let first = u32::from(FIRST).saturating_add(1);
    let at = u32::from(character).checked_sub(first).and_then(|at| usize::try_from(at).ok());
    at.and_then(|at| REPLACED.chars().nth(at)).unwrap_or(character)
}

#[cfg(test)]
mod tests {
    use super::{inverted, original, stand_in};

    #[test]
    fn the_original_pattern_can_be_restored() {
        for pattern in [
            r"\i\c*",
            r"[\i-[:]][\c-[:]]*",
            r"\P{IsBasicLatin}+",
            r"[\p{L}-[A-Z]]+",
            r"[\d-[5]]+",
            r"\${2}",
            r"\\\p{IsCyrillic}\p{IsCyrillic}",
        ] {
            let written = stand_in(pattern).unwrap();
            assert!(!written.contains('\\'), "{written}");
            assert_eq!(&*original(inverted(&written).into()), pattern);
            assert_eq!(&*original(written.into()), pattern);
        }
        for pattern in [r"[a-z]+\d", r"\p{IsKlingon}", "a-[", ""] {
            assert_eq!(stand_in(pattern), None);
            assert_eq!(&*original(pattern.into()), pattern);
        }
    }

    #[test]
    fn the_default_value_of_a_module_fits_its_replaced_patterns() {
        crate::yang::libyang::compile_for_test(&[(
            "m",
            r#"module m { yang-version 1.1; namespace "urn:m"; prefix m;
                leaf a { default "abc"; type string {
                    pattern '[0-9]+-[0-9]+' { error-message "no ranges"; modifier invert-match; }
                    pattern '\i\c*' { error-message "a name"; }
                    pattern '[a-z]*'; } } }"#,
        )]);
    }
}
