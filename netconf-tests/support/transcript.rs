//! Compares the output of a command with that in a document, where `...` stands for any text.

/// Returns whether an output is the expected one, apart from numbers, units of time, and alignment.
pub(crate) fn is_as_shown(expected: &str, output: &str) -> bool {
    fits(&plain(expected), &plain(output))
}

fn plain(text: &str) -> String {
    let word = |word: &str| match word.trim_matches(|it: char| it.is_ascii_punctuation()) {
        "ms" | "s" | "min" => "time".to_owned(),
        bare if bare.starts_with(|it: char| it.is_ascii_digit()) && !word.ends_with("...") => {
            "number".to_owned()
        }
        _ => word.to_owned(),
    };
    text.split_whitespace().map(word).collect::<Vec<_>>().join(" ")
}

fn fits(pattern: &str, text: &str) -> bool {
    let Some((start, pattern)) = pattern.split_once("...") else { return pattern == text };
    let Some(text) = text.strip_prefix(start.trim_end()) else { return false };
    (0..=text.len())
        .filter_map(|skipped| text.get(skipped..))
        .any(|rest| fits(pattern.trim_start(), rest))
}
