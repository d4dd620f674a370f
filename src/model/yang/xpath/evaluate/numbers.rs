//! Numbers (XPath 1.0, 3.5, 4.2 and 4.4): IEEE 754 doubles, written without exponents.

use crate::yang::xpath::syntax::lexer::is_space;

/// Converts a string to a number. The string may consist of a minus sign, digits with at most one
/// point, and white space at both ends. The result for any other string is NaN.
pub(in crate::yang::xpath) fn from_text(text: &str) -> f64 {
    if let Ok(number) = text.parse::<u32>()
        && !text.starts_with('+')
    {
        return f64::from(number);
    }
    let text = text.trim_matches(is_space);
    let digits = text.strip_prefix('-').unwrap_or(text);
    let has_digit = digits.bytes().any(|byte| byte.is_ascii_digit());
    let is_number = has_digit
        && digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
        && digits.bytes().filter(|byte| *byte == b'.').count() <= 1;
    if is_number { text.parse().unwrap_or(f64::NAN) } else { f64::NAN }
}

/// Converts a number to a string, as `string()` does. The string has as few digits as are needed to
/// distinguish the number from all others.
pub(in crate::yang::xpath) fn to_text(number: f64) -> String {
    if number == 0.0 {
        "0".to_owned()
    } else if number.is_infinite() {
        if number > 0.0 { "Infinity".to_owned() } else { "-Infinity".to_owned() }
    } else {
        number.to_string()
    }
}

/// Returns the nearest integer, as `round()` does. If two integers are equally near, this is the
/// greater one.
pub(in crate::yang::xpath) fn round(number: f64) -> f64 {
    if (-0.5..0.0).contains(&number) {
        return -0.0;
    }
    let floor = number.floor();
    if number - floor >= 0.5 { floor + 1.0 } else { floor }
}

/// Converts a count to a number.
pub(in crate::yang::xpath) fn from_count(count: usize) -> f64 {
    u32::try_from(count).map_or(f64::MAX, f64::from)
}
