//! The content of `<url>` (RFC 6241, 8.8).

use super::invalid_value;
use crate::base::limits::URL_NAME_BYTES_MAX;
use crate::request::error::RequestError;
use percent_encoding::percent_decode_str;

/// Returns the name in `file:///NAME`. It never leads out of a directory. Scripts also write fewer slashes.
pub(crate) fn file_of(url: &str) -> Result<String, RequestError> {
    let Some((_, path)) =
        url.split_once(':').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("file"))
    else {
        return Err(invalid_value("the only scheme is file: write file:///NAME"));
    };
    let starts = ["//localhost/", "///", "//", "/"];
    let name =
        percent_decode_str(starts.iter().find_map(|it| path.strip_prefix(it)).unwrap_or(path))
            .decode_utf8();
    let is_plain = |name: &str| {
        (1..=URL_NAME_BYTES_MAX).contains(&name.len())
            && !name.starts_with('.')
            && !name.contains(|it: char| it == '/' || it.is_control())
    };
    name.ok().filter(|it| is_plain(it)).map(Into::into).ok_or_else(|| {
        invalid_value(format!(
            "the URL must be file:///NAME, where NAME has no directory, no dot at its beginning, and 1 to {URL_NAME_BYTES_MAX} bytes"
        ))
    })
}
