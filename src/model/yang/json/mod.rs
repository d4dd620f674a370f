//! Data in JSON (RFC 7951).

mod any;
pub mod any_object;
mod any_verbatim;
mod bytes;
pub mod parse;
pub mod print;
pub mod references;
pub mod repair;
mod scalar;
pub mod state_extras;
pub mod stream;

/// Removes the line and the column from an error of serde_json. They count from the start of the
/// parsed text, which is often only a part of what the user has written.
pub fn without_position(error: impl std::fmt::Display) -> String {
    let mut message = error.to_string();
    if message.ends_with(|last: char| last.is_ascii_digit())
        && let Some(start) = message.rfind(" at line ")
    {
        message.truncate(start);
    }
    message
}
