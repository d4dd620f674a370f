//! The canonical forms that RFC 9911 adds or changes. The offset of the device is zero (`date_time.rs`).

use super::{ValueError, date_time};
use crate::yang::schema::StringForm;

/// The day on which a time is converted.
const SOME_DAY: &str = "2000-01-02T";

impl StringForm {
    /// Returns the canonical form of a text that matches the patterns of the typedef.
    pub(super) fn canonical(self, text: &str) -> Result<String, ValueError> {
        let (value, what) = match self {
            Self::Secret | Self::Hidden => return Ok(text.to_owned()),
            Self::Lowercase => return Ok(text.to_ascii_lowercase()),
            Self::Email => (
                text.rsplit_once('@')
                    .map(|(name, domain)| format!("{name}@{}", domain.to_lowercase())),
                "an email address",
            ),
            Self::Ipv6AndLength => {
                (address_and_length(text), "an IPv6 address with a prefix length")
            }
            Self::DateAndTime => (moment(text), "a date and time"),
            Self::Time => (
                moment(&format!("{SOME_DAY}{text}")).map(|mut it| it.split_off(SOME_DAY.len())),
                "a time",
            ),
            Self::Date => {
                // A day in another time zone is no day in UTC, so it keeps its offset.
                let midnight = text.get(..10).and_then(|day| moment(&format!("{day}T00:00:00")));
                (midnight.map(|_| text.replace("-00:00", "Z")), "a date")
            }
        };
        value.ok_or_else(|| ValueError::about(text, format_args!("is not {what}")))
    }
}

fn address_and_length(text: &str) -> Option<String> {
    let (address, length) = text.split_once('/')?;
    Some(format!("{}/{}", address.parse::<core::net::Ipv6Addr>().ok()?, length.parse::<u8>().ok()?))
}

/// The time zone is optional, and `Z` means that it is unknown.
fn moment(text: &str) -> Option<String> {
    if text.get(SOME_DAY.len()..)?.contains(['Z', '+', '-']) {
        return Some(date_time::canonical(&text.replace('Z', "-00:00"))?.replace("-00:00", "Z"));
    }
    date_time::canonical(&format!("{text}Z")).map(|_| text.to_owned())
}
