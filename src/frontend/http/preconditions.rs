//! Entity tags, timestamps and conditional requests (RFC 8040, 3.4.1; RFC 9110, 13).

use super::exchange::{HttpReply, header};
use crate::management::error::{ErrorTag, ErrorType, RequestError};
use crate::restconf::media::Encoding;
use crate::service::write::resources::ResourceVersion;
use hyper::http::request::Parts;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The conditions in the head of a request.
#[derive(Default, PartialEq)]
pub(super) struct Preconditions {
    matches: Option<String>,
    matches_none: Option<String>,
    unmodified_since: Option<SystemTime>,
    modified_since: Option<SystemTime>,
}

impl Preconditions {
    pub(super) fn of(head: &Parts) -> Self {
        let time = |name| httpdate::parse_http_date(&header(head, name)?).ok();
        Self {
            matches: header(head, "if-match").map(Into::into),
            matches_none: header(head, "if-none-match").map(Into::into),
            unmodified_since: time("if-unmodified-since"),
            modified_since: time("if-modified-since").filter(|_| head.method.is_safe()),
        }
    }

    /// Checks `If-Match` and `If-Unmodified-Since`. The tag of either encoding counts.
    pub(super) fn check_unchanged(&self, version: &ResourceVersion) -> Result<(), RequestError> {
        let holds = match &self.matches {
            Some(list) => {
                [Encoding::Json, Encoding::Xml].into_iter().any(|it| is_listed(list, version, it))
            }
            None => self
                .unmodified_since
                .zip(modified(version))
                .is_none_or(|(since, modified)| modified <= since),
        };
        holds.then_some(()).ok_or_else(|| failed("the resource has changed: read it again"))
    }

    /// Checks all conditions of an edit.
    pub(super) fn check_edit(&self, version: &ResourceVersion) -> Result<(), RequestError> {
        self.check_unchanged(version)?;
        let is_known =
            self.is_known(version, Encoding::Json) || self.is_known(version, Encoding::Xml);
        if is_known {
            Err(failed("the resource exists, and If-None-Match excludes it"))
        } else {
            Ok(())
        }
    }

    /// Returns whether `If-None-Match` or `If-Modified-Since` says that the client has this version.
    pub(super) fn is_known(&self, version: &ResourceVersion, encoding: Encoding) -> bool {
        match &self.matches_none {
            Some(list) => is_listed(&list.replace("W/", ""), version, encoding),
            None => self
                .modified_since
                .zip(modified(version))
                .is_some_and(|(since, modified)| modified <= since),
        }
    }
}

impl HttpReply {
    /// Adds `ETag` and `Last-Modified`.
    pub(super) fn with_version(self, version: Option<ResourceVersion>, encoding: Encoding) -> Self {
        let Some(version) = version else { return self };
        self.with("etag", format!("\"{}\"", tag(&version, encoding)))
            .with_some("last-modified", modified(&version).map(httpdate::fmt_http_date))
    }
}

fn tag(version: &ResourceVersion, encoding: Encoding) -> String {
    format!("{:016x}.{}", version.tag, if encoding == Encoding::Json { 'j' } else { 'x' })
}

/// A shell easily takes the quotes away, so they are optional.
fn is_listed(list: &str, version: &ResourceVersion, encoding: Encoding) -> bool {
    list.split(',')
        .map(str::trim)
        .any(|it| it == "*" && version.exists || it.trim_matches('"') == tag(version, encoding))
}

fn modified(version: &ResourceVersion) -> Option<SystemTime> {
    Some(UNIX_EPOCH + Duration::from_secs(version.modified?.0 / 1_000_000))
}

fn failed(message: &str) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::OperationFailed, message)
        .tagged("quorate:precondition-failed")
}
