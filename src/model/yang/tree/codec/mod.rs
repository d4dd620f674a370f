//! The binary forms of trees and diffs: their encoding for the log and for snapshots, and their
//! digests.

pub(crate) mod decode;
pub(super) mod digest;
pub(crate) mod encode;
pub(super) mod input;
pub(crate) mod names;
