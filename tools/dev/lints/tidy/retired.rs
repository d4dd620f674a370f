//! Finds words in names that an engineer would not understand without a glossary.

/// Each retired word, with the ordinary one.
const RETIRED: &[(&str, &str)] = &[
    ("enrolment", "registration"),
    ("footing", "rollback state"),
    ("misfit", "schema mismatch"),
    ("occasion", "trigger"),
    ("parting", "close reason"),
    ("patience", "timeout"),
    ("recipe", "options"),
    ("shelf", "spill file"),
    ("shelved", "spilled"),
    ("shelving", "spill"),
    ("surroundings", "context"),
    ("turnout", "required validators"),
];

/// Returns a retired word of a line of code, in the singular, with the ordinary word for it.
pub(crate) fn retired_word(code: &str) -> Option<(&'static str, &'static str)> {
    let capitals = code.match_indices(char::is_uppercase).map(|(at, _)| at);
    let after_separator =
        code.match_indices(|c: char| !c.is_alphabetic()).map(|(at, c)| at + c.len());
    let mut starts = capitals
        .filter(|at| code[..*at].ends_with(char::is_lowercase))
        .chain(after_separator)
        .chain([0]);

    starts.find_map(|at| {
        let begins = |word: &str| {
            code.get(at..at + word.len()).is_some_and(|text| text.eq_ignore_ascii_case(word))
        };
        RETIRED.iter().copied().find(|(word, _)| begins(word))
    })
}

#[test]
fn retired_words_are_found_in_each_kind_of_name() {
    let word = |code| retired_word(code).map(|(word, _)| word);
    assert_eq!(word("turnout: u32,"), Some("turnout"));
    assert_eq!(word("fn find_misfits()"), Some("misfit"));
    assert_eq!(word("struct ModelRecipe;"), Some("recipe"));
    assert_eq!(word("const JOIN_PATIENCE_MS"), Some("patience"));
    assert_eq!(word("is_departing || DEPARTING"), None);
}
