//! Access control (RFC 8341).
//!
//! `/nacm` is compiled into the `Rights` of a class of users. Reads get a tree that contains only what
//! the class may read (`readable`), so no other code has to check read access. Changes are checked
//! before they are validated (`write`).

mod actions;
pub mod classes;
pub mod configuration;
mod cursor;
pub mod grants;
mod hidden;
mod notifications;
#[cfg(test)]
mod oracle;
pub mod permissions;
pub mod readable;
pub mod replacing;
pub mod rights;
pub mod rule;
#[cfg(test)]
mod tests;
pub mod write;
