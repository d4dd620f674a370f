//! The requests, reads, errors and views that every client interface uses.
//!
//! This module does not depend on XML or on a protocol. `netconf` is one client interface, and
//! others can use the same requests.

pub mod access;
pub mod alarms;
pub mod app_tag;
mod application_state;
pub mod audit;
pub mod call;
pub mod changes;
pub mod compare;
pub mod copies;
pub mod draft;
pub mod editing;
pub mod editors;
pub mod error;
pub mod etags;
pub mod export_mark;
pub mod failures;
pub mod filter;
pub mod flip;
pub mod health;
pub mod input;
pub mod instances;
pub mod keyed_path;
pub mod member_changes;
pub mod member_facts;
pub mod metrics;
pub mod notification;
pub mod operational;
pub mod pair;
pub mod passwords;
pub mod path_edit;
pub mod read;
pub mod request;
pub mod server;
pub mod split;
pub mod streams;
pub mod subscriptions;
pub mod successor;
#[cfg(any(test, feature = "testing"))]
pub mod test_server;
pub mod undone;
pub mod view;
