//! Repairs values that a device has measured or read, so that they fit their type: rounds numbers,
//! and replaces the characters that YANG and XML forbid (RFC 7950, 9.3.4 and 9.4).

use super::scalar::scalar_of;
use crate::yang::error::{DataError, DataErrorKind};
use crate::yang::schema::{NodeId, Schema, Type};
use crate::yang::tree::Text;
use crate::yang::types::is_yang_character;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The bytes of an escape such as `\u001b`.
const UNICODE_ESCAPE_BYTES: usize = 6;

/// Returns the repaired form of a value that the type of `node` has refused with `error`.
///
/// # Errors
/// The type refuses the repaired value too, or there is nothing to repair.
pub(super) fn repaired_scalar(
    schema: &Schema,
    node: NodeId,
    json: &str,
    error: DataError,
) -> Result<Text, DataError> {
    if let Cow::Owned(replaced) = with_allowed_characters(json, char::REPLACEMENT_CHARACTER) {
        return scalar_of(schema, node, &replaced);
    }

    let digits = fraction_digits(schema, node);
    if is_not_finite(json) && !digits.is_empty() {
        let message = format!("{} is not a finite number", json.trim_matches('"'));
        return Err(DataError::new(DataErrorKind::InvalidValue, message));
    }

    // In a union, the member with the most digits loses the least.
    let number = json.trim_matches('"').trim_ascii();
    let mut result = Err(error);
    for number in digits.iter().rev().filter_map(|digits| rounded(number, *digits)) {
        result = result.or_else(|_| scalar_of(schema, node, &number));
    }
    result
}

/// Returns whether a JSON value stands for NaN or an infinity, which JSON lacks.
pub(super) fn is_not_finite(json: &str) -> bool {
    let word = json.trim_matches('"').trim_start_matches(['+', '-']);
    ["nan", "inf", "infinity"].iter().any(|name| word.eq_ignore_ascii_case(name))
}

/// Returns a JSON text in which `replacement` stands for each character that YANG forbids, and for
/// each half of a surrogate pair that stands alone.
pub fn with_allowed_characters(json: &str, replacement: char) -> Cow<'_, str> {
    let is_suspect = |character: char| character == '\\' || character >= '\u{FDD0}';
    let mut replaced = String::new();
    let mut copied = 0;
    let mut position = 0;

    while let Some(distance) = json.get(position..).and_then(|rest| rest.find(is_suspect)) {
        let start = position + distance;
        let (is_allowed, bytes) = first_character(json.get(start..).unwrap_or_default());
        position = start + bytes;
        if !is_allowed {
            replaced.push_str(json.get(copied..start).unwrap_or_default());
            replaced.push(replacement);
            copied = position;
        }
    }

    if copied == 0 {
        return json.into();
    }
    (replaced + json.get(copied..).unwrap_or_default()).into()
}

/// Returns whether YANG allows the first character or escape of a JSON text, and its length.
fn first_character(json: &str) -> (bool, usize) {
    let decoded = |bytes: usize| {
        let character = serde_json::from_str(&format!("\"{}\"", json.get(..bytes)?)).ok()?;
        Some((is_yang_character(character), bytes))
    };

    match json.as_bytes() {
        [b'\\', b'u', ..] => decoded(UNICODE_ESCAPE_BYTES)
            .or_else(|| decoded(2 * UNICODE_ESCAPE_BYTES))
            .unwrap_or((false, UNICODE_ESCAPE_BYTES)),
        [b'\\', escaped, ..] => (!matches!(escaped, b'b' | b'f'), 2),
        _ => json.chars().next().map_or((true, 1), |own| (is_yang_character(own), own.len_utf8())),
    }
}

/// Returns the fraction digits of the numeric types that a node can have.
fn fraction_digits(schema: &Schema, node: NodeId) -> BTreeSet<u8> {
    let digits = |member: &Type| {
        if let Type::Decimal64 { fraction_digits, .. } = member {
            return Some(*fraction_digits);
        }
        matches!(member, Type::Int { .. } | Type::Uint { .. }).then_some(0)
    };
    schema.member_types(node).into_iter().filter_map(digits).collect()
}

/// Returns whether the node can have a decimal64.
pub(super) fn has_decimals(schema: &Schema, node: NodeId) -> bool {
    fraction_digits(schema, node).last().is_some_and(|most| *most > 0)
}

/// Rounds a decimal number, a half away from zero, and returns it as a JSON number. It works on the
/// digits, because `f64` has too few of them. Returns `None` for any other text, and for a number
/// that no type can hold.
fn rounded(number: &str, fraction_digits: u8) -> Option<String> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let sign = if mantissa.starts_with('-') { "-" } else { "" };
    let unsigned = mantissa.strip_prefix(['-', '+']).unwrap_or(mantissa);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let all = [whole, fraction].concat();
    if all.is_empty() || !all.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }

    let significant = all.trim_start_matches('0');
    let dropped = i64::try_from(fraction.len()).ok()?
        - i64::from(exponent.parse::<i32>().ok()?)
        - i64::from(fraction_digits);
    let kept = i64::try_from(significant.len()).ok()? - dropped;
    let Some(kept) = usize::try_from(kept).ok().filter(|_| !significant.is_empty()) else {
        return Some("0".to_owned());
    };

    let mut digits = significant.bytes().map(|byte| byte - b'0').chain(std::iter::repeat(0));
    let append = |units: u64, digit: u8| units.checked_mul(10)?.checked_add(digit.into());
    let units = digits.by_ref().take(kept).try_fold(0, append)?;
    let units = units.checked_add(u64::from(digits.next()? >= 5))?;
    Some(format!("{sign}{units}e-{fraction_digits}"))
}

#[cfg(test)]
mod tests {
    use super::{rounded, with_allowed_characters};

    #[test]
    fn a_number_is_rounded_by_its_digits() {
        for (number, digits, expected) in [
            ("-3.0103", 2, Some("-301e-2")),
            ("2.675", 2, Some("268e-2")),
            ("+0.999", 2, Some("100e-2")),
            ("0.005", 2, Some("1e-2")),
            ("0.0009", 2, Some("0")),
            ("-41.5", 0, Some("-42e-0")),
            ("1.", 1, Some("10e-1")),
            ("1.25E+1", 0, Some("13e-0")),
            ("5e-324", 18, Some("0")),
            ("0e2000000000", 1, Some("0")),
            ("18446744073709551614.7", 0, Some("18446744073709551615e-0")),
            ("18446744073709551615.7", 0, None),
            ("1e2000000000", 1, None),
            ("NaN", 1, None),
            ("0x10", 0, None),
            ("1,5", 1, None),
            ("--1", 1, None),
            (".", 1, None),
            ("", 1, None),
        ] {
            assert_eq!(rounded(number, digits).as_deref(), expected, "{number}");
        }
    }

    #[test]
    fn only_forbidden_characters_are_replaced() {
        for (json, expected) in [
            (r#""\u001b[32m\u0000\b\f""#, r#""?[32m???""#),
            (r#""\n\r\t\u0009\"\\b\\u0000\u007f""#, r#""\n\r\t\u0009\"\\b\\u0000\u007f""#),
            (r#""\udc80\ud83d\ude00\ud83d\u0041\ud83d""#, r#""?\ud83d\ude00?\u0041?""#),
            ("[\"ä\u{FFFF}😀\u{FDD0}\\ufffe\"]", "[\"ä?😀??\"]"),
        ] {
            assert_eq!(with_allowed_characters(json, '?'), expected);
        }
    }
}
