//! Values of the integer types and of decimal64 (RFC 7950, 9.2 and 9.3).

use super::{ValueError, decimal};
use crate::yang::schema::Restriction;
use crate::yang::tree::Text;
use smol_str::ToSmolStr;

/// Returns the canonical form of a value of int8 to int64.
pub(super) fn signed(
    text: &str,
    ranges: &[(i64, i64)],
    error: &Restriction,
) -> Result<Text, ValueError> {
    let digits = trimmed(text);
    if !is_integer(digits) {
        return Err(ValueError::about(text, "is not an integer"));
    }
    // `parse` accepts signs and leading zeros, so it fails only if the number does not fit into an
    // `i64`.
    match digits.parse::<i64>() {
        Ok(value) if within(value, ranges) => Ok(written(digits, value)),
        Ok(_) | Err(_) => Err(out_of_range(digits, error)),
    }
}

/// Returns the canonical form of a value of uint8 to uint64.
pub(super) fn unsigned(
    text: &str,
    ranges: &[(u64, u64)],
    error: &Restriction,
) -> Result<Text, ValueError> {
    let digits = trimmed(text);
    if !is_integer(digits) {
        return Err(ValueError::about(text, "is not an integer"));
    }
    let value = match digits.strip_prefix('-') {
        // Unsigned types also accept `-0`.
        Some(zeros) if zeros.bytes().all(|byte| byte == b'0') => Some(0),
        Some(_) => None,
        None => digits.parse::<u64>().ok(),
    };
    match value {
        Some(value) if within(value, ranges) => Ok(written(digits, value)),
        Some(_) | None => Err(out_of_range(digits, error)),
    }
}

/// Returns the canonical form of a decimal64 value. The ranges are in units of 10^-fraction-digits.
pub(super) fn decimal64(
    text: &str,
    fraction_digits: u8,
    ranges: &[(i64, i64)],
    error: &Restriction,
) -> Result<Text, ValueError> {
    match decimal::units(trimmed(text), fraction_digits) {
        Some(units) if within(units, ranges) => {
            Ok(Text::from(decimal::canonical(units, fraction_digits)))
        }
        Some(_) => Err(out_of_range(trimmed(text), error)),
        None => Err(ValueError::about(
            text,
            format_args!("is not a decimal number with at most {fraction_digits} fraction digits"),
        )),
    }
}

/// Returns the canonical form of a number. It usually equals the input, which is faster to copy
/// than to format.
fn written(digits: &str, value: impl ToSmolStr) -> Text {
    let unsigned = digits.strip_prefix('-').unwrap_or(digits);
    match unsigned.as_bytes() {
        [b'1'..=b'9', ..] => Text::new(digits),
        _ => value.to_smolstr(),
    }
}

/// Returns whether the text is an integer in another form than the canonical one, such as `+20` or `007`.
pub(in crate::yang) fn is_unusual_integer(text: &str) -> bool {
    let is_canonical = matches!(
        text.as_bytes(),
        [b'0'..=b'9']
            | [b'-', b'1'..=b'9']
            | [b'1'..=b'9', .., b'0'..=b'9']
            | [b'-', b'1'..=b'9', .., b'0'..=b'9']
    );
    !is_canonical && is_integer(trimmed(text))
}

/// Removes the characters around the text that are white space for `isspace` in C.
fn trimmed(text: &str) -> &str {
    text.trim_matches([' ', '\t', '\n', '\u{b}', '\u{c}', '\r'])
}

fn is_integer(text: &str) -> bool {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether the value is in one of the ranges. If there are no ranges, every value is
/// allowed.
pub(super) fn within<T: PartialOrd + Copy>(value: T, ranges: &[(T, T)]) -> bool {
    ranges.is_empty() || ranges.iter().any(|(least, most)| *least <= value && value <= *most)
}

fn out_of_range(text: &str, error: &Restriction) -> ValueError {
    ValueError::restricted(error, || {
        ValueError::beginning_with(text.len(), format!("{text} is out of range"))
    })
}
