//! Data in JSON (RFC 7951).

mod any;
pub(crate) mod any_object;
pub(crate) mod notes;
pub(crate) mod parse;
pub(crate) mod print;
pub(crate) mod references;
mod scalar;
pub(crate) mod stream;

/// Removes the line and the column from an error of serde_json. They count from the start of the
/// parsed text, which is often only a part of what the user has written.
pub(crate) fn without_position(error: impl std::fmt::Display) -> String {
    let mut message = error.to_string();
    if message.ends_with(|last: char| last.is_ascii_digit())
        && let Some(start) = message.rfind(" at line ")
    {
        message.truncate(start);
    }
    message
}
