//! The requests, reads, errors and views that every client interface uses.
//!
//! This module does not depend on XML or on a protocol. `netconf` is one client interface, and
//! others can use the same requests.

pub(crate) mod access;
pub(crate) mod alarms;
pub(crate) mod audit;
pub(crate) mod call;
pub(crate) mod changes;
pub(crate) mod compare;
pub(crate) mod copies;
pub(crate) mod editing;
pub(crate) mod error;
pub(crate) mod etags;
pub(crate) mod export_mark;
pub(crate) mod filter;
pub(crate) mod health;
pub(crate) mod input;
pub(crate) mod instances;
pub(crate) mod keyed_path;
pub(crate) mod member_changes;
pub(crate) mod metrics;
pub(crate) mod notification;
pub(crate) mod operational;
pub(crate) mod pair;
pub(crate) mod passwords;
pub(crate) mod path_edit;
pub(crate) mod read;
pub(crate) mod request;
pub(crate) mod server;
pub(crate) mod split;
pub(crate) mod streams;
#[cfg(test)]
pub(crate) mod test_server;
pub(crate) mod view;
