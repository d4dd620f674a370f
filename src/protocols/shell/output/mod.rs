//! Turns data, changes and events into lines and tables.

pub mod alarms;
pub mod applications;
pub mod changes;
pub(in crate::shell) mod data_lines;
pub mod events;
pub mod pipes;
pub mod plain_text;
pub mod reports;
pub mod show;
pub mod table;
