//! Entity tags, timestamps and conditional requests (RFC 8040, 3.4.1; RFC 9110, 13).

use crate::frontend::http::exchange::header;
use crate::frontend::http::reply::HttpReply;
use crate::service::write::resources::ResourceVersion;
use hyper::http::request::Parts;
use quorate_model::base::time::EventTime;
use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_protocols::restconf::media::Encoding;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The conditions in the head of a request.
#[derive(Default, PartialEq)]
pub(in crate::frontend::http) struct Preconditions {
    if_match: Option<String>,
    if_none_match: Option<String>,
    if_unmodified_since: Option<SystemTime>,
    if_modified_since: Option<SystemTime>,
}

impl Preconditions {
    /// Returns the conditions of a request. An invalid date is ignored.
    pub(in crate::frontend::http) fn from_head(head: &Parts) -> Self {
        let date = |name| httpdate::parse_http_date(&header(head, name)?).ok();
        Self {
            if_match: header(head, "if-match").map(Into::into),
            if_none_match: header(head, "if-none-match").map(Into::into),
            if_unmodified_since: date("if-unmodified-since"),
            // This field applies only to reads (RFC 9110, 13.1.3).
            if_modified_since: if head.method.is_safe() { date("if-modified-since") } else { None },
        }
    }

    pub(in crate::frontend::http) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Checks `If-Match` and `If-Unmodified-Since`. The tag of either encoding counts.
    pub(in crate::frontend::http) fn check_unchanged(
        &self,
        version: &ResourceVersion,
    ) -> Result<(), RequestError> {
        // A date counts only if there are no tags (RFC 9110, 13.2.2).
        let is_unchanged = if let Some(tags) = &self.if_match {
            is_listed(tags, version, Encoding::Json) || is_listed(tags, version, Encoding::Xml)
        } else if let Some(since) = self.if_unmodified_since {
            last_modified(version).is_none_or(|modified| modified <= since)
        } else {
            true
        };

        if !is_unchanged {
            return Err(failed("the resource has changed: read it again"));
        }
        Ok(())
    }

    /// Checks all conditions of an edit.
    pub(in crate::frontend::http) fn check_edit(
        &self,
        version: &ResourceVersion,
    ) -> Result<(), RequestError> {
        self.check_unchanged(version)?;

        if self.is_known(version, Encoding::Json) || self.is_known(version, Encoding::Xml) {
            return Err(failed("the resource exists, and If-None-Match excludes it"));
        }
        Ok(())
    }

    /// Returns whether `If-None-Match` or `If-Modified-Since` says that the client has this
    /// version.
    pub(in crate::frontend::http) fn is_known(
        &self,
        version: &ResourceVersion,
        encoding: Encoding,
    ) -> bool {
        if let Some(tags) = &self.if_none_match {
            // Weak tags match here too (RFC 9110, 13.1.2).
            is_listed(&tags.replace("W/", ""), version, encoding)
        } else if let Some(since) = self.if_modified_since {
            last_modified(version).is_some_and(|modified| modified <= since)
        } else {
            false
        }
    }
}

impl HttpReply {
    /// Adds `ETag` and `Last-Modified`.
    pub(in crate::frontend::http) fn with_version(
        self,
        version: Option<ResourceVersion>,
        encoding: Encoding,
    ) -> Self {
        let Some(version) = version else { return self };
        self.with("etag", format!("\"{}\"", entity_tag(&version, encoding)))
            .with_some("last-modified", last_modified(&version).map(httpdate::fmt_http_date))
    }
}

/// Returns a tag without its quotes. Each encoding has its own (RFC 8040, 3.4.1.2).
fn entity_tag(version: &ResourceVersion, encoding: Encoding) -> String {
    let suffix = match encoding {
        Encoding::Json => 'j',
        Encoding::Xml => 'x',
    };
    format!("{:016x}.{suffix}", version.tag)
}

fn is_listed(tags: &str, version: &ResourceVersion, encoding: Encoding) -> bool {
    let current = entity_tag(version, encoding);
    tags.split(',').any(|tag| match tag.trim() {
        "*" => version.exists,
        // A shell easily takes the quotes away, so they are optional.
        tag => tag.trim_matches('"') == current,
    })
}

/// Returns the time of the last change in whole seconds, like the dates of HTTP.
fn last_modified(version: &ResourceVersion) -> Option<SystemTime> {
    let EventTime(microseconds) = version.modified?;
    Some(UNIX_EPOCH + Duration::from_secs(microseconds / 1_000_000))
}

fn failed(message: &str) -> RequestError {
    RequestError::new(ErrorType::Protocol, ErrorTag::OperationFailed, message)
        .tagged("quorate:precondition-failed")
}
