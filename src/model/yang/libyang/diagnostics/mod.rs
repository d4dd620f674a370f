//! Turns the errors of libyang and other findings into messages that name a statement.

pub(super) mod errors;
pub mod examination;
pub(super) mod statements;
#[cfg(test)]
mod tests;
