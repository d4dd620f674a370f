//! The media types of requests and replies (RFC 8040, 5.2).

use super::error::HttpError;

/// The value of `Accept-Patch`.
pub const PATCH_TYPES: &str = "application/yang-data+json, application/yang-data+xml, \
                                      application/yang-patch+json, application/yang-patch+xml";

/// The encoding of data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Encoding {
    #[default]
    Json,
    Xml,
}

/// The type of a request's body.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BodyType {
    pub encoding: Encoding,
    pub is_patch: bool,
}

impl BodyType {
    /// Parses a `Content-Type`. An HTML form can send none of these types.
    pub fn parse(text: &str) -> Option<Self> {
        let media_type = without_parameters(text).to_ascii_lowercase();
        match media_type.strip_prefix("application/")? {
            "yang-data+json" | "json" => Some(Self { encoding: Encoding::Json, is_patch: false }),
            "yang-data+xml" | "xml" => Some(Self { encoding: Encoding::Xml, is_patch: false }),
            "yang-patch+json" => Some(Self { encoding: Encoding::Json, is_patch: true }),
            "yang-patch+xml" => Some(Self { encoding: Encoding::Xml, is_patch: true }),
            _ => None,
        }
    }
}

impl Encoding {
    /// Returns the `Content-Type` of data.
    pub fn media_type(self) -> &'static str {
        match self {
            Self::Json => "application/yang-data+json",
            Self::Xml => "application/yang-data+xml",
        }
    }

    /// Returns the encoding that `Accept` prefers (RFC 9110, 12.5.1), or `self` if both are equal.
    ///
    /// # Errors
    /// The client accepts neither encoding.
    pub fn or_accepted(self, accept: &str) -> Result<Self, HttpError> {
        let other = match self {
            Self::Json => Self::Xml,
            Self::Xml => Self::Json,
        };
        let best = if other.preference(accept) > self.preference(accept) { other } else { self };

        if best.preference(accept).quality > 0.0 {
            Ok(best)
        } else {
            let message = "accept application/yang-data+json or application/yang-data+xml";
            Err(HttpError::invalid(message).with_status(406))
        }
    }

    fn preference(self, accept: &str) -> Preference {
        // A range that names the type overrides the wildcards, even with a lower quality.
        let names_this =
            |range: &str| BodyType::parse(range).is_some_and(|named| named.encoding == self);
        if let Some(quality) = best_quality(accept, names_this) {
            return Preference { quality, is_named: true };
        }

        let quality = best_quality(accept, is_wildcard).unwrap_or(0.0);
        Preference { quality, is_named: false }
    }
}

/// The rank of an encoding in `Accept`. The fields are compared in their order.
#[derive(PartialEq, PartialOrd)]
struct Preference {
    quality: f32,
    /// False if only a wildcard matches.
    is_named: bool,
}

/// Returns the highest quality among the media ranges that match.
fn best_quality(accept: &str, matches: impl Fn(&str) -> bool) -> Option<f32> {
    accept.split(',').filter(|range| matches(range)).map(quality).reduce(f32::max)
}

fn quality(range: &str) -> f32 {
    range
        .split(';')
        .find_map(|parameter| parameter.trim().strip_prefix("q=")?.parse().ok())
        .unwrap_or(1.0)
}

fn is_wildcard(range: &str) -> bool {
    matches!(without_parameters(range), "" | "*/*" | "application/*")
}

fn without_parameters(media_type: &str) -> &str {
    media_type.split(';').next().unwrap_or_default().trim()
}
