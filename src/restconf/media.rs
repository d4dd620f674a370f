//! The media types of requests and replies (RFC 8040, 5.2).

use super::fault::HttpFault;

/// The value of `Accept-Patch`.
pub(crate) const PATCH_TYPES: &str = "application/yang-data+json, application/yang-data+xml, application/yang-patch+json, application/yang-patch+xml";

/// The encoding of data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Encoding {
    #[default]
    Json,
    Xml,
}

/// The type of a request's body.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct BodyType {
    pub(crate) encoding: Encoding,
    pub(crate) is_patch: bool,
}

impl BodyType {
    /// Parses a `Content-Type`. An HTML form can send none of these types.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (encoding, is_patch) = match text
            .split(';')
            .next()?
            .trim()
            .to_ascii_lowercase()
            .strip_prefix("application/")?
        {
            "yang-data+json" | "json" => (Encoding::Json, false),
            "yang-data+xml" | "xml" => (Encoding::Xml, false),
            "yang-patch+json" => (Encoding::Json, true),
            "yang-patch+xml" => (Encoding::Xml, true),
            _ => return None,
        };
        Some(Self { encoding, is_patch })
    }
}

impl Encoding {
    /// Returns the `Content-Type` of data.
    pub(crate) fn media_type(self) -> &'static str {
        match self {
            Self::Json => "application/yang-data+json",
            Self::Xml => "application/yang-data+xml",
        }
    }

    /// Returns the encoding that `Accept` prefers (RFC 9110, 12.5.1). Among equals, that is this one.
    pub(crate) fn or_accepted(self, accept: &str) -> Result<Self, HttpFault> {
        let weight = |encoding: Self| {
            let named = accept
                .split(',')
                .filter(|it| BodyType::parse(it).is_some_and(|it| it.encoding == encoding));
            let any = accept.split(',').filter(|it| {
                matches!(it.split(';').next().map(str::trim), Some("" | "*/*" | "application/*"))
            });
            let named = named.map(quality).reduce(f32::max);
            (named.or_else(|| any.map(quality).reduce(f32::max)).unwrap_or(0.0), named.is_some())
        };
        let other = if self == Self::Json { Self::Xml } else { Self::Json };
        let best = if weight(other) > weight(self) { other } else { self };
        let refusal = || {
            HttpFault::invalid("accept application/yang-data+json or application/yang-data+xml")
                .with_status(406)
        };
        (weight(best).0 > 0.0).then_some(best).ok_or_else(refusal)
    }
}

fn quality(range: &str) -> f32 {
    range.split(';').find_map(|it| it.trim().strip_prefix("q=")?.parse().ok()).unwrap_or(1.0)
}
