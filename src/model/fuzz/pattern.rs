//! Fuzzes the patterns of XML Schema. A pattern matches the same texts in a filter as in a model.

use super::{Chance, FuzzTarget, run};
use crate::base::limits::XPATH_BYTES_MAX;
use crate::base::steps::Steps;
use crate::datastore::testing::schema;
use crate::yang::schema::PrefixMap;
use crate::yang::tree::Container;
use crate::yang::types::xsd_regex::translate;
use crate::yang::xpath::{
    CompiledExpression, Defaults, Evaluator, ExpressionPrefixes, NameResolution, Unprefixed,
    XpathValue,
};

/// The steps for the matches in a filter.
const STEPS: u64 = 200_000;

const CORPUS: [&str; 8] = [
    "[a-z-[aeiou]]+",
    "[^ab-[b]]?a",
    r"(\d{1,3}\.){3}\d{1,3}",
    r"[0-9a-fA-F]{2}(:[0-9a-fA-F]{2})*",
    r"\i\c*|\s",
    r"\p{IsGreek}\P{Nd}?",
    r"(a|(b|c)+|)*\^$",
    r".{0,2}[\-\]\n]{1,}",
];
const TOKENS: [&str; 16] = [
    "(", ")", "[", "]", "[^", "-", "|", "*", "?", "{", "}", "{99}", "\\", r"\w", r"\p{L}", "\u{e9}",
];
const TEXTS: [&str; 7] = ["", "a", "bcd", "10.0.0.1", "0a:ff", "\u{3b1}", "-\n"];

/// Returns whether each of the texts matches in a filter, or `None` if the filter is refused.
fn matches_in_filter(pattern: &str) -> Option<Vec<bool>> {
    let (schema, prefixes) = (schema(), PrefixMap::default());
    let names = NameResolution {
        prefixes: ExpressionPrefixes::Modules(&prefixes),
        unprefixed: Unprefixed::OfAny,
    };
    let parse = |text| {
        CompiledExpression::parse(&schema, &format!("re-match('{text}', '{pattern}')"), names).ok()
    };
    let expressions: Vec<_> = TEXTS.into_iter().map(parse).collect::<Option<_>>()?;

    let (data, steps) = (Container::default(), Steps::only(STEPS));
    let mut evaluator = Evaluator::new(&schema, data.as_ref(), Defaults::Hidden).stoppable(&steps);
    let root = evaluator.root();
    let mut matches = Vec::new();
    for expression in &expressions {
        let value = evaluator.evaluate(expression, root).ok()?;
        matches.push(matches!(value, XpathValue::Boolean(true)));
    }
    Some(matches)
}

fn check(input: &[u8], _: &mut Chance) -> bool {
    // The longest patterns are cut, so that they fit into a filter.
    let input = &input[..input.len().min(XPATH_BYTES_MAX - 32)];
    let Ok(pattern) = std::str::from_utf8(input) else { return false };
    if pattern.contains('\'') {
        return false;
    }

    // Only a filter limits the cost of the compilation, so it must come first.
    let Some(in_filter) = matches_in_filter(pattern) else { return false };
    let Some(regex) = translate(pattern) else { return false };
    assert_eq!(in_filter, TEXTS.map(|text| regex.is_match(text)));
    true
}

#[test]
#[ignore = "slow"]
fn xsd_patterns() {
    let (name, corpus) = ("xsd_patterns", CORPUS.map(Vec::from).to_vec());
    run(&FuzzTarget { name, corpus, tokens: &TOKENS, cpu_ms_max: 10_000, check: &check });
}
