//! The canonical form of `yang:date-and-time` (RFC 6991).
//!
//! According to RFC 6991, it contains the UTC offset of the device. Here, this offset is always
//! zero, whatever the time zone of the machine is: all members must agree on the values, and
//! daylight saving time must not change data.

use time::format_description::well_known::Rfc3339;
use time::{Date, Month, UtcDateTime};

/// Returns the canonical form: in UTC with `+00:00`, or with the original time and `-00:00` if the
/// time zone is unknown.
///
/// Returns `None` if the text does not have the form of RFC 3339, if there is no such day or time,
/// or if the year in UTC is not in 0 to 9999.
pub(super) fn canonical(text: &str) -> Option<String> {
    let (seconds, fraction, zone) = parts(text)?;
    let in_utc = UtcDateTime::from_unix_timestamp(seconds).ok()?.format(&Rfc3339).ok()?;
    let zone = if zone == "-00:00" { "-00:00" } else { "+00:00" };
    Some(format!("{}{fraction}{zone}", in_utc.trim_end_matches('Z')))
}

/// Returns the microseconds since 1970, or 0 for an earlier time.
pub fn microseconds(text: &str) -> Option<u64> {
    let (seconds, fraction, _) = parts(text)?;
    let fraction = number(&format!("{:0<6}", fraction.trim_start_matches('.')), 0, 6)?;
    Some(u64::try_from(seconds * 1_000_000 + fraction).unwrap_or(0))
}

/// Returns the seconds since 1970, the fraction with its point, and the time zone.
fn parts(text: &str) -> Option<(i64, &str, &str)> {
    let date = text.get(..19)?;
    let year = number(date, 0, 4)?;
    let (month, day) = (number(date, 5, 2)?, number(date, 8, 2)?);
    let (hour, minute, second) = (number(date, 11, 2)?, number(date, 14, 2)?, number(date, 17, 2)?);
    let separators = [(4, b'-'), (7, b'-'), (10, b'T'), (13, b':'), (16, b':')];
    let bytes = date.as_bytes();
    if separators.iter().any(|(at, separator)| bytes.get(*at) != Some(separator)) {
        return None;
    }
    // A leap second has the number 60. It is treated as the first second of the next minute.
    if hour > 23 || minute > 59 || second > 60 {
        return None;
    }
    let rest = text.get(19..)?;
    let (fraction, zone) = rest.split_at_checked(rest.find(['Z', '+', '-'])?)?;
    let digits = fraction.strip_prefix('.').unwrap_or("0");
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number || (!fraction.is_empty() && !fraction.starts_with('.')) {
        return None;
    }
    let offset_minutes = offset(zone)?;
    let seconds =
        midnight(year, month, day)? + hour * 3600 + minute * 60 + second - offset_minutes * 60;
    Some((seconds, fraction, zone))
}

/// Returns the decimal number that consists of `length` ASCII digits at `from`.
fn number(text: &str, from: usize, length: usize) -> Option<i64> {
    let digits = text.get(from..from + length)?;
    digits.bytes().all(|byte| byte.is_ascii_digit()).then(|| digits.parse().ok())?
}

/// Returns the offset in minutes east of UTC.
fn offset(zone: &str) -> Option<i64> {
    if zone == "Z" {
        return Some(0);
    }
    let (hours, minutes) = (number(zone, 1, 2)?, number(zone, 4, 2)?);
    if zone.len() != 6 || zone.as_bytes().get(3) != Some(&b':') || hours > 23 || minutes > 59 {
        return None;
    }
    let east = hours * 60 + minutes;
    Some(if zone.starts_with('-') { -east } else { east })
}

/// Returns the seconds from 1970 to the start of a day, if there is such a day.
fn midnight(year: i64, month: i64, day: i64) -> Option<i64> {
    let month = Month::try_from(u8::try_from(month).ok()?).ok()?;
    let date = Date::from_calendar_date(year.try_into().ok()?, month, day.try_into().ok()?).ok()?;
    Some(date.midnight().as_utc().unix_timestamp())
}

#[cfg(test)]
mod tests {
    use super::canonical;

    #[test]
    fn equal_times_have_one_canonical_form() {
        for (text, expected) in [
            ("2026-11-21T10:00:00Z", Some("2026-11-21T10:00:00+00:00")),
            ("2026-11-21T12:00:00+02:00", Some("2026-11-21T10:00:00+00:00")),
            ("2026-12-31T23:30:00-05:30", Some("2027-01-01T05:00:00+00:00")),
            ("2024-03-01T00:00:00+00:01", Some("2024-02-29T23:59:00+00:00")),
            ("2026-11-21T10:00:00-00:00", Some("2026-11-21T10:00:00-00:00")),
            ("2026-11-21T10:00:00.50Z", Some("2026-11-21T10:00:00.50+00:00")),
            ("2016-12-31T23:59:60Z", Some("2017-01-01T00:00:00+00:00")),
            ("0000-01-01T00:00:00Z", Some("0000-01-01T00:00:00+00:00")),
            ("1969-12-31T23:59:59Z", Some("1969-12-31T23:59:59+00:00")),
            ("0000-01-01T00:00:00+01:00", None),
            ("9999-12-31T23:59:59-01:00", None),
            ("2025-02-29T00:00:00Z", None),
            ("2026-13-01T00:00:00Z", None),
            ("2026-00-01T00:00:00Z", None),
            ("2026-11-00T00:00:00Z", None),
            ("2026-11-21T24:00:00Z", None),
            ("2026-11-21T10:60:00Z", None),
            ("2026-11-21T10:00:00", None),
            ("2026-11-21T10:00:00.Z", None),
            ("2026-11-21T10:00:00x0Z", None),
            ("2026-11-21T10:00:00+24:00", None),
            ("2026-11-21T10:00:00+2:00", None),
            ("2026-11-21T10:00:00+02:00x", None),
            ("2026-11-21T10:00:00Zx", None),
            ("2026-11-21 10:00:00Z", None),
            ("٢026-11-21T10:00:00Z", None),
            ("", None),
        ] {
            assert_eq!(canonical(text).as_deref(), expected, "{text}");
        }
    }
}
