//! Values of the types string, binary and bits (RFC 7950, 9.4, 9.8 and 9.7).

use super::ValueError;
use super::number::within;
use crate::yang::schema::{Pattern, Restriction};
use crate::yang::tree::Text;
use base64::Engine;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

/// Base64 with padding. Bits after the last octet are ignored, as in libyang.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::RequireCanonical)
        .with_decode_allow_trailing_bits(true),
);

/// An error names the type instead of a longer pattern.
const SHOWN_PATTERN_BYTES_MAX: usize = 40;
/// The error for a value of the type `crypt-hash`.
pub(super) const NOT_A_PASSWORD: &str =
    "the value is not a password hash: write $0$ in front of a password in clear text";

/// Checks a string. Lengths are in characters.
pub(super) fn string(
    text: &str,
    lengths: &[(u64, u64)],
    length_error: &Restriction,
    patterns: &[Pattern],
    type_name: Option<&str>,
) -> Result<Text, ValueError> {
    if let Some(character) = text.chars().find(|character| !is_yang_character(*character)) {
        let code = u32::from(character);
        return Err(ValueError::new(format!("character U+{code:04X} is not allowed in strings")));
    }
    if !lengths.is_empty() {
        let length = u64::try_from(text.chars().count()).unwrap_or(u64::MAX);
        check_length(length, lengths, length_error)?;
    }
    check_patterns(text, patterns, type_name).map(|()| Text::new(text))
}

/// Checks the patterns of a type.
pub(super) fn check_patterns(
    text: &str,
    patterns: &[Pattern],
    type_name: Option<&str>,
) -> Result<(), ValueError> {
    let is_violated = |pattern: &&Pattern| pattern.matcher.matches(text) != Some(!pattern.invert);
    let Some(pattern) = patterns.iter().find(is_violated) else { return Ok(()) };
    Err(ValueError::restricted(&pattern.error, || {
        let alone = std::slice::from_ref(pattern);
        let type_name = type_name.or(are_of_domains(alone).then_some("domain-name"));
        let verb = if pattern.invert { "matches inverted" } else { "does not match" };
        let error = match type_name.filter(|_| pattern.source.len() > SHOWN_PATTERN_BYTES_MAX) {
            _ if are_of_passwords(alone) => return ValueError::general(NOT_A_PASSWORD),
            Some(name) => format!("is not a valid {name}"),
            None => format!("{verb} pattern \"{}\"", pattern.source),
        };

        // Clients write errors to their logs.
        match are_of_passwords(patterns) {
            true => ValueError::general(format!("the value {error}")),
            false => ValueError::about(text, error),
        }
    }))
}

/// Returns whether the type with these patterns is `inet:domain-name`, or derived from it. The
/// compiled types do not say from which typedefs they are derived.
pub(super) fn are_of_domains(patterns: &[Pattern]) -> bool {
    const DOMAIN_NAME: &str = concat!(
        r"((([a-zA-Z0-9_]([a-zA-Z0-9\-_]){0,61})?[a-zA-Z0-9]\.)*",
        r"([a-zA-Z0-9_]([a-zA-Z0-9\-_]){0,61})?[a-zA-Z0-9]\.?)|\."
    );
    patterns.iter().any(|pattern| !pattern.invert && *pattern.source == *DOMAIN_NAME)
}

/// Returns whether these patterns allow passwords in clear text, as those of `crypt-hash` do (RFC
/// 7317). No other type of a standard allows such values.
pub(super) fn are_of_passwords(patterns: &[Pattern]) -> bool {
    patterns.iter().any(|pattern| pattern.source.trim_start().starts_with("$0$.*"))
}

/// Returns whether YANG allows the character (`yang-char` in RFC 7950, 14). Noncharacters are
/// excluded, and so are control characters that are not white space.
pub(crate) fn is_yang_character(character: char) -> bool {
    let code = u32::from(character);
    match code {
        0x20..=0xFDCF => true,
        0x9 | 0xA | 0xD => true,
        0..0x20 | 0xFDD0..=0xFDEF => false,
        _ => code & 0xFFFE != 0xFFFE,
    }
}

fn check_length(
    length: u64,
    lengths: &[(u64, u64)],
    error: &Restriction,
) -> Result<(), ValueError> {
    match within(length, lengths) {
        true => Ok(()),
        false => Err(ValueError::restricted(error, || {
            ValueError::general(format!("length {length} is out of range"))
        })),
    }
}

/// Returns the canonical form of a base64 text. `text` may contain white space anywhere. Lengths
/// are in octets.
pub(super) fn binary(
    text: &str,
    lengths: &[(u64, u64)],
    error: &Restriction,
) -> Result<Text, ValueError> {
    let packed: String;
    let encoded = if text.bytes().any(|byte| byte.is_ascii_whitespace()) {
        packed = text.split_ascii_whitespace().collect();
        &packed
    } else {
        text
    };
    let octets = BASE64
        .decode(encoded)
        .map_err(|error| ValueError::new(format!("the value is not base64: {error}")))?;
    check_length(u64::try_from(octets.len()).unwrap_or(u64::MAX), lengths, error)?;
    Ok(Text::from(BASE64.encode(octets)))
}

/// Returns the canonical form of a list of bit names: ordered by position. No name may occur twice.
pub(super) fn bits(text: &str, names: &[(Box<str>, u32)]) -> Result<Text, ValueError> {
    let mut set = vec![false; names.len()];
    let is_space = |character| matches!(character, ' ' | '\t' | '\n' | '\u{b}' | '\u{c}' | '\r');
    for word in text.split(is_space).filter(|word| !word.is_empty()) {
        let at = names.iter().position(|(name, _)| **name == *word);
        match at.and_then(|at| set.get_mut(at)) {
            Some(bit) if !*bit => *bit = true,
            Some(_) => return Err(ValueError::new(format!("bit \"{word}\" is listed twice"))),
            None => return Err(ValueError::new(format!("there is no bit \"{word}\""))),
        }
    }
    let explicit: Vec<&str> =
        names.iter().zip(set).filter(|(_, is_set)| *is_set).map(|((name, _), _)| &**name).collect();
    Ok(Text::from(explicit.join(" ")))
}
