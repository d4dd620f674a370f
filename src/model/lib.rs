//! YANG models, their data, and the requests on them. The other crates of Quorate build on this one.
//!
//! | to learn | begin with |
//! |---|---|
//! | how modules become a schema, and how data are kept and validated | [`yang`] |
//! | how XML or JSON becomes an edit | [`document`] |
//! | what an edit does to a tree | [`datastore`] |
//! | who may read and change what | [`nacm`] |
//! | which requests and errors all front ends have in common | [`request`] |
//! | what a node publishes: its view, operational data and alarms | [`state`] |
//!
//! The code is pure: apart from reading YANG modules, it does no I/O.
//!
//! This crate is internal: programs use `quorate`. An item is `pub` only if another crate needs it,
//! so that the compiler still reports dead code.
#![allow(missing_docs, reason = "a field or variant of an internal type may speak for itself")]

pub mod api;
pub mod base;
pub mod datastore;
pub mod document;
#[cfg(any(test, feature = "testing"))]
pub mod fuzz;
#[cfg(feature = "measure")]
pub mod measure;
pub mod nacm;
pub mod request;
pub mod state;
pub mod vip;
pub mod xml;
pub mod yang;
